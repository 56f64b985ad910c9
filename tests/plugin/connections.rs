//! The plugin connects wherever kubectl does. Each case runs both on the same kubeconfig,
//! environment and flags.

use super::user::{CTRL_C, User, assert_contains};
use crate::support::apply::merge_patch;
use crate::support::tokens::{TlsListener, unsigned_jwt};
use crate::support::{Cluster, until};
use axum::routing::{get, post};
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

/// An HTTP proxy that tunnels every CONNECT to one local port, whatever host it names.
struct HttpProxy {
    address: String,
    tunnels: Arc<AtomicUsize>,
}

impl HttpProxy {
    async fn start(target: u16) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let proxy = Self {
            address: listener.local_addr().expect("its address").to_string(),
            tunnels: Arc::default(),
        };
        let tunnels = proxy.tunnels.clone();
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tunnels.fetch_add(1, Ordering::SeqCst);
                tokio::spawn(tunnel(client, target));
            }
        });
        proxy
    }

    fn was_used(&self) -> bool {
        self.tunnels.swap(0, Ordering::SeqCst) > 0
    }
}

async fn tunnel(client: TcpStream, target: u16) -> std::io::Result<()> {
    let mut client = BufReader::new(client);
    let mut line = String::new();
    while client.read_line(&mut line).await? > "\r\n".len() {}
    let mut server = TcpStream::connect(("127.0.0.1", target)).await?;
    client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
    tokio::io::copy_bidirectional(&mut client, &mut server)
        .await
        .map(drop)
}

/// Starts an OpenID provider that exchanges any refresh token for `id_token`, and returns its URL.
async fn start_issuer(id_token: String) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let url = format!("http://{}", listener.local_addr().expect("its address"));
    let discovery = json!({"token_endpoint": format!("{url}/token")}).to_string();
    let tokens =
        json!({"access_token": "a", "token_type": "Bearer", "id_token": id_token}).to_string();
    let app = axum::Router::new()
        .route(
            "/.well-known/openid-configuration",
            get(|| async { discovery }),
        )
        .route(
            "/token",
            post(|| async { ([("content-type", "application/json")], tokens) }),
        );
    tokio::spawn(async move { axum::serve(listener, app).await.expect("the issuer runs") });
    url
}

/// Terminates TLS for a plain `kubectl proxy` with a self-signed CA certificate, which rustls
/// rejects as a server's own. Returns the port and the certificate.
async fn start_gateway(target: u16) -> (u16, String) {
    let mut params = rcgen::CertificateParams::new(vec!["127.0.0.1".into()]).expect("parameters");
    params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    let key = rcgen::KeyPair::generate().expect("a key");
    let certificate = params.self_signed(&key).expect("a certificate").pem();
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let port = listener.local_addr().expect("its address").port();
    let mut listener = TlsListener::new(listener, &certificate, &key.serialize_pem(), None);
    tokio::spawn(async move {
        loop {
            let (mut client, _) = axum::serve::Listener::accept(&mut listener).await;
            let mut server = TcpStream::connect(("127.0.0.1", target))
                .await
                .expect("kubectl proxy listens");
            tokio::spawn(
                async move { tokio::io::copy_bidirectional(&mut client, &mut server).await },
            );
        }
    });
    (port, certificate)
}

struct ConnectionCase {
    environment: String,
    cluster: Value,
    /// Replaces the administrator's certificate, unless it is null.
    user: Value,
    flags: String,
    succeeds: bool,
    is_proxied: bool,
}

fn case(environment: &str, cluster: &Value, flags: &str) -> ConnectionCase {
    let (environment, flags) = (environment.into(), flags.into());
    ConnectionCase {
        environment,
        cluster: cluster.clone(),
        user: Value::Null,
        flags,
        succeeds: true,
        is_proxied: false,
    }
}

fn login(user: Value) -> ConnectionCase {
    ConnectionCase {
        user,
        ..case("", &json!({}), "")
    }
}

fn proxy_cases(proxy: &str, port: u16) -> Vec<ConnectionCase> {
    let loopback = json!({});
    // Go never uses a proxy from the environment for loopback. This address is not loopback, but
    // Linux connects it there.
    let remote =
        json!({"server": format!("https://0.0.0.0:{port}"), "tls-server-name": "localhost"});
    let proxied = |case| ConnectionCase {
        is_proxied: true,
        ..case
    };
    vec![
        case(&format!("HTTPS_PROXY=http://{proxy}"), &loopback, ""),
        case(
            &format!("HTTPS_PROXY=http://{proxy} NO_PROXY=0.0.0.0"),
            &remote,
            "",
        ),
        case(
            &format!("https_proxy=http://{proxy} no_proxy='.example, 0.0.0.0/8,'"),
            &remote,
            "",
        ),
        proxied(case(
            &format!("HTTPS_PROXY=http://{proxy} NO_PROXY=127.0.0.1,"),
            &remote,
            "",
        )),
        proxied(case(
            &format!("HTTPS_PROXY={proxy} NO_PROXY=0.0.0.0:1"),
            &remote,
            "",
        )),
        proxied(case(
            "NO_PROXY=127.0.0.1",
            &json!({"proxy-url": format!("http://{proxy}")}),
            "",
        )),
    ]
}

fn flag_cases(port: u16, token: &str) -> Vec<ConnectionCase> {
    let plain = json!({});
    let untrusted = json!({"certificate-authority-data": null});
    let server = format!("https://127.0.0.1:{port}");
    let fails = |case| ConnectionCase {
        succeeds: false,
        ..case
    };
    vec![
        case("", &plain, "--request-timeout 20s"),
        case(
            "",
            &json!({"server": "https://127.0.0.1:1"}),
            &format!("-s {server}"),
        ),
        fails(case("", &plain, "--server https://127.0.0.1:1")),
        fails(case("", &untrusted, "")),
        case("", &untrusted, "--insecure-skip-tls-verify"),
        case("", &untrusted, "--certificate-authority ca.crt"),
        ConnectionCase {
            user: json!({"token": "wrong"}),
            ..case("", &plain, &format!("--token {token}"))
        },
        fails(ConnectionCase {
            user: json!({"token": token}),
            ..case("", &plain, "--token wrong")
        }),
        fails(case("", &plain, "--as nobody --as-uid 1")),
        fails(case("", &plain, "--user nobody")),
        case(
            "KUBECONFIG=absent",
            &plain,
            &format!(
                "--server {server} --token {token} --certificate-authority ca.crt -n kr-connect"
            ),
        ),
    ]
}

/// Issues a certificate without extensions, as MicroK8s does. OpenSSL 3.2 and later make it version
/// 3 all the same.
const VERSION_1_CERTIFICATE: &str = "
openssl req -new -newkey rsa:2048 -nodes -keyout v1.key -subj /O=system:masters/CN=v1 |
  openssl x509 -req -CA ca.crt -CAkey ca.key -set_serial 1 -days 1 -out v1.crt";

async fn login_cases(user: &User, token: &str) -> Vec<ConnectionCase> {
    user.shell(VERSION_1_CERTIFICATE, 0).await;
    let read = |name| std::fs::read_to_string(user.path(name)).expect("the file was copied");
    let credential = |name: &str, status: Value| {
        let api_version = "client.authentication.k8s.io/v1";
        user.write(
            name,
            &json!({"apiVersion": api_version, "kind": "ExecCredential", "status": status})
                .to_string(),
        );
        json!({"exec": {"apiVersion": api_version, "interactiveMode": "Never", "command": "cat", "args": [name]}})
    };
    let oidc = json!({
        "client-id": "a", "client-secret": "b", "refresh-token": "c", "id-token": unsigned_jwt(&json!({"exp": 1})),
        "idp-issuer-url": start_issuer(token.into()).await,
    });
    user.write("token", &format!("{token}\r\n"));
    vec![
        login(json!({"tokenFile": "token"})),
        ConnectionCase {
            succeeds: false,
            ..login(json!({"token": format!("{token}\n")}))
        },
        ConnectionCase {
            succeeds: false,
            ..login(credential(
                "exec-line-break",
                json!({"token": format!("{token}\n")}),
            ))
        },
        login(json!({"client-certificate": "v1.crt", "client-key": "v1.key"})),
        login(json!({"auth-provider": {"name": "oidc", "config": oidc}})),
        login(credential(
            "exec-certificate",
            json!({"clientCertificateData": read("admin.crt"), "clientKeyData": read("admin.key")}),
        )),
        login(credential(
            "exec-v1",
            json!({"clientCertificateData": read("v1.crt"), "clientKeyData": read("v1.key")}),
        )),
        // An expired credential is renewed for every request.
        login(credential(
            "exec-expired",
            json!({"token": token, "expirationTimestamp": "2020-01-01T00:00:00Z"}),
        )),
    ]
}

#[tokio::test]
async fn plugin_and_kubectl_have_the_same_outcome() {
    let cluster = Cluster::shared().await;
    cluster.create_namespace("kr-connect").await;
    let user = User::in_namespace("kr-connect").await;
    let set_up = format!(
        "cp '{}'/{{ca,admin}}.{{crt,key}} .; kubectl create serviceaccount ana
         kubectl create clusterrolebinding kr-connect --clusterrole cluster-admin --serviceaccount \
         kr-connect:ana",
        cluster.dir().display()
    );
    user.shell(&set_up, 0).await;
    let token = user
        .shell("kubectl create token ana", 0)
        .await
        .trim()
        .to_owned();
    let base: Value = user
        .shell("kubectl config view --raw --minify -o json", 0)
        .await
        .parse()
        .expect("JSON");
    let proxy = HttpProxy::start(cluster.port()).await;
    let plain_port = crate::support::free_port();
    let plain_proxy = user.on_terminal(&format!("exec kubectl proxy --port {plain_port}"));
    plain_proxy.wait_for("Starting to serve").await;
    let (gateway_port, certificate) = start_gateway(plain_port).await;
    user.write("gateway.crt", &certificate);
    let gateway = json!({
        "server": format!("https://127.0.0.1:{gateway_port}"), "certificate-authority": "gateway.crt", "certificate-authority-data": null,
    });
    let mut cases = proxy_cases(&proxy.address, cluster.port());
    cases.extend(flag_cases(cluster.port(), &token));
    cases.extend(login_cases(&user, &token).await);
    cases.push(case("", &gateway, ""));
    for ConnectionCase {
        environment,
        cluster,
        user: login,
        flags,
        succeeds,
        is_proxied,
    } in cases
    {
        let mut config = base.clone();
        config["clusters"][0]["cluster"] =
            merge_patch(&base["clusters"][0]["cluster"], cluster.clone());
        if !login.is_null() {
            config["users"][0]["user"] = login.clone();
        }
        for command in ["get sgdlq", "redrive queues"] {
            // kubectl saves a refreshed token in the file.
            user.write("case.json", &config.to_string());
            let script = format!("KUBECONFIG=case.json {environment} kubectl {command} {flags}");
            let output = user.shell(&script, i32::from(!succeeds)).await;
            assert_eq!(
                proxy.was_used(),
                is_proxied,
                "{script} with {cluster} and {login}"
            );
            assert_eq!(
                output.contains("kr-connect namespace")
                    || output.contains("in namespace kr-connect"),
                succeeds,
                "{output}"
            );
            assert!(!output.contains(&token), "{output}");
        }
    }
    plain_proxy.press(CTRL_C);
}

#[tokio::test]
async fn proxy_is_private_and_ends_with_the_plugin() {
    Cluster::shared().await.create_namespace("kr-proxy").await;
    let user = User::in_namespace("kr-proxy").await;
    let dashboard = user.on_terminal(
        "mkdir t; echo $$ >pid; TMPDIR=$PWD/t HTTPS_PROXY=127.0.0.1:1 exec kubectl redrive \
         dashboard",
    );
    dashboard.wait_for("The dashboard acts as admin").await;
    assert_eq!(
        user.shell("stat -c %a t/*; test -S t/*/proxy", 0).await,
        "700\n"
    );
    user.shell("kill -KILL $(cat pid)", 0).await;
    let left = || {
        user.shell(
            "ls t; grep -las \"$PWD/t/redrive-[0-9a-f]\" /proc/[0-9]*/cmdline || true",
            0,
        )
    };
    until(
        "the proxy and its socket to be gone",
        left,
        String::is_empty,
    )
    .await;
}

#[tokio::test]
async fn request_timeout_limits_the_wait() {
    let silent = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let user = User::without_cluster();
    let server = silent.local_addr().expect("its address");
    let output = user
        .run(
            &format!("--server http://{server} --request-timeout 200ms"),
            1,
        )
        .await;
    assert_contains(&output, &["timed out"]);
}
