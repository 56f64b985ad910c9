//! Secured connections: every authentication method, its misconfigurations, and credential
//! rotation.

mod certificates;
mod cloud;
mod plaintext;
mod secret_formats;
mod strimzi;
mod user_input;

use crate::replay::failover::three_brokers;
use crate::support::secured::{PASSWORD, SecuredKafka, USER};
use crate::support::tokens::{CLIENT_ID, CLIENT_SECRET, TokenServer};
use crate::support::{Operator, Scenario, accept, message, reason, until};
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use kube::api::{Patch, PatchParams};
use redrive::api::{DLQReplayStatus, ShareGroupDLQ, conditions};
use redrive::kafka::admin::Admin;
use redrive::kafka::settings::Settings;
use serde_json::{Value, json};

/// A scenario on a secured broker, with Secrets for its CA, client certificate and user.
struct World {
    scenario: Scenario,
    secured: SecuredKafka,
}

impl World {
    async fn begin(name: &str) -> Self {
        Self::begin_on(SecuredKafka::shared().await, name).await
    }

    async fn begin_on(secured: SecuredKafka, name: &str) -> Self {
        let world = Self {
            scenario: Scenario::start_on(secured.kafka, name).await,
            secured,
        };
        let SecuredKafka {
            ca,
            other_ca,
            client,
            ..
        } = &world.secured;
        world
            .put_strings("ca", json!({"ca.crt": ca, "ca.p12": "binary"}))
            .await;
        world
            .put_strings("other-ca", json!({"ca.crt": other_ca}))
            .await;
        world
            .put_strings(
                "client",
                json!({"user.crt": client.certificate, "user.key": client.key}),
            )
            .await;
        world
            .put_strings("user", json!({"username": USER, "password": PASSWORD}))
            .await;
        world
    }

    async fn put_strings(&self, name: &str, data: Value) {
        self.put_labeled(name, data, json!({})).await;
    }

    async fn put_labeled(&self, name: &str, data: Value, labels: Value) {
        self.put_secret(
            name,
            json!({"metadata": {"labels": labels}, "stringData": data}),
        )
        .await;
    }

    /// Applies a Secret with raw bytes, as `kubectl create secret --from-file` does.
    async fn put_files(&self, name: &str, files: &[(&str, &[u8])]) {
        let data = files
            .iter()
            .map(|(key, bytes)| (*key, json!(k8s_openapi::ByteString(bytes.to_vec()))));
        self.put_secret(name, json!({"data": data.collect::<Value>()}))
            .await;
    }

    async fn put_secret(&self, name: &str, mut secret: Value) {
        let api: Api<Secret> = Api::namespaced(
            crate::support::Cluster::shared().await.client().await,
            &self.scenario.namespace,
        );
        secret["apiVersion"] = json!("v1");
        secret["kind"] = json!("Secret");
        secret["metadata"]["name"] = json!(name);
        api.patch(
            name,
            &PatchParams::apply("test").force(),
            &Patch::Apply(secret),
        )
        .await
        .expect("the Secret is accepted");
    }

    /// Applies a ShareGroupDLQ with its own group and this `spec.kafka`.
    async fn apply(&self, name: &str, kafka: &Value) {
        let spec = json!({"kafka": kafka, "groupId": format!("{}-{name}", self.scenario.name), "topic": {"create": "Always"}});
        let object = json!({
            "apiVersion": "redrive.dev/v1alpha1", "kind": "ShareGroupDLQ", "metadata": {"name": name}, "spec": spec,
        });
        self.scenario
            .dlqs()
            .patch(
                name,
                &PatchParams::apply("test").force(),
                &Patch::Apply(object),
            )
            .await
            .expect("the object is accepted");
    }

    /// Waits until Ready has the expected reason, and returns its message.
    async fn until_ready_is(&self, name: &str, expected: &str) -> String {
        self.until_ready_says(name, expected, "").await
    }

    /// Waits until Ready has the expected reason and its message contains `phrase`.
    async fn until_ready_says(&self, name: &str, expected: &str, phrase: &str) -> String {
        let get = async || {
            ready(
                &self
                    .scenario
                    .dlqs()
                    .get(name)
                    .await
                    .expect("the ShareGroupDLQ"),
            )
            .unwrap_or_default()
        };
        let matches =
            |ready: &ReadyReport| ready.reason == expected && ready.message.contains(phrase);
        until(&format!("{name}: {expected}, {phrase}"), get, matches)
            .await
            .message
    }

    /// Returns a `spec.kafka` that gets OAuth tokens from this path of the token server.
    fn token(&self, tokens: &TokenServer, path: &str) -> Value {
        let oauth = json!({"tokenEndpoint": tokens.url(path), "scope": "kafka", "caSecret": {"name": "ca"}});
        json!({
            "bootstrapServers": self.secured.address("TOKEN"),
            "sasl": {"mechanism": "OAUTHBEARER", "secret": {"name": "oauth"}, "oauth": oauth, "allowPlaintext": true},
        })
    }

    async fn token_server(&self) -> TokenServer {
        self.put_strings(
            "oauth",
            json!({"username": CLIENT_ID, "password": CLIENT_SECRET}),
        )
        .await;
        TokenServer::start(&self.secured.server).await
    }

    fn scram(&self) -> Value {
        json!({
            "bootstrapServers": self.secured.address("SCRAM"),
            "tls": {"caSecret": {"name": "ca"}},
            "sasl": {"mechanism": "SCRAM-SHA-512", "secret": {"name": "user"}},
        })
    }
}

#[derive(Debug, Default)]
struct ReadyReport {
    reason: String,
    message: String,
}

fn ready(dlq: &ShareGroupDLQ) -> Option<ReadyReport> {
    let ready = conditions::find(&dlq.status.as_ref()?.conditions, "Ready")?;
    Some(ReadyReport {
        reason: ready.reason.clone(),
        message: ready.message.clone(),
    })
}

/// Sets the value at each JSON pointer. A null removes the field.
fn with(mut kafka: Value, change: &[(&str, Value)]) -> Value {
    for (path, value) in change {
        let (parent, field) = path.rsplit_once('/').expect("a path");
        let parent = kafka
            .pointer_mut(parent)
            .and_then(Value::as_object_mut)
            .expect("the parent");
        if value.is_null() {
            parent.remove(field);
        } else {
            parent.insert(field.into(), value.clone());
        }
    }
    kafka
}

#[tokio::test]
async fn replay_works_over_tls_and_scram() {
    let name = "connections-scram";
    let world = World::begin(name).await;
    let scenario = &world.scenario;
    scenario.apply_dlq(json!({"kafka": world.scram()})).await;
    scenario.until_dlq("Ready", "True").await;
    scenario.clients.produce(name, 30, 2).await;
    scenario.reject_until(30).await;
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay(
            "try",
            json!({"action": "Replay", "messagesPerSecond": 1000}),
        )
        .await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    scenario.assert_status_matches_kafka("try", &status).await;
    let log = scenario.operator.log();
    let objects = format!("{:?} {:?}", scenario.dlqs().get(name).await, status);
    assert!(log.contains("leading"), "{log}");
    assert!(
        !log.contains(PASSWORD) && !objects.contains(PASSWORD),
        "the password leaked"
    );
}

#[tokio::test]
async fn replay_works_across_oauth_token_renewals() {
    let name = "connections-token";
    let world = World::begin(name).await;
    let scenario = &world.scenario;
    let tokens = world.token_server().await;
    scenario
        .apply_dlq(json!({"kafka": world.token(&tokens, "/token")}))
        .await;
    scenario.until_dlq("Ready", "True").await;
    scenario.clients.produce(name, 40, 2).await;
    scenario.reject_until(40).await;
    scenario.start_consumer(accept()).await;
    // The replay is slow enough to outlast several tokens and the broker's reauthentication
    // interval.
    scenario
        .create_replay("try", json!({"action": "Replay", "messagesPerSecond": 2}))
        .await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    scenario.assert_status_matches_kafka("try", &status).await;
    let requests = tokens.requests();
    assert!(
        (3..60).contains(&requests.len()),
        "tokens are reused until they expire, but {} were requested",
        requests.len()
    );
    assert!(
        requests
            .iter()
            .all(|form| form == "grant_type=client_credentials&scope=kafka"),
        "{requests:?}"
    );
    let log = scenario.operator.log();
    let objects = format!("{:?} {:?}", scenario.dlqs().get(name).await, status);
    let is_hidden = |text: &str| !text.contains("s3cret") && !text.contains("eyJ");
    assert!(
        log.contains("leading") && is_hidden(&log) && is_hidden(&objects),
        "a secret leaked"
    );
}

#[tokio::test]
async fn oauth_errors_are_reported_until_fixed() {
    let world = World::begin("connections-no-token").await;
    let tokens = world.token_server().await;
    world
        .put_strings(
            "other-client",
            json!({"username": CLIENT_ID, "password": "other s3cret"}),
        )
        .await;
    let good = world.token(&tokens, "/token");
    let with_endpoint = |path: &str| world.token(&tokens, path);
    let in_cluster = |id: &str| {
        with(
            good.clone(),
            &[(
                "/sasl/oauth/extensions",
                json!({"identityPoolId": "pool-1", "logicalCluster": id}),
            )],
        )
    };
    let closed_port = json!(format!(
        "https://127.0.0.1:{}/token",
        crate::support::free_port()
    ));
    let plain = json!(tokens.url("/token").replace("https", "http"));
    let table = [
        (
            "client",
            with(
                good.clone(),
                &[("/sasl/secret/name", json!("other-client"))],
            ),
            "KafkaAuthFailed",
            "invalid_client (unknown client)",
        ),
        (
            "token-ca",
            with(
                good.clone(),
                &[("/sasl/oauth/caSecret/name", json!("other-ca"))],
            ),
            "SecretInvalid",
            "sasl.oauth.caSecret",
        ),
        (
            "no-token-ca",
            with(
                good.clone(),
                &[("/sasl/oauth/caSecret/name", json!("absent"))],
            ),
            "SecretMissing",
            "spec.kafka.sasl.oauth.caSecret",
        ),
        (
            "nobody",
            with(good.clone(), &[("/sasl/oauth/tokenEndpoint", closed_port)]),
            "KafkaUnreachable",
            "sasl.oauth.tokenEndpoint",
        ),
        (
            "http",
            with(good.clone(), &[("/sasl/oauth/tokenEndpoint", plain)]),
            "KafkaUnreachable",
            "cannot get a token from http:",
        ),
        (
            "page",
            with_endpoint("/page"),
            "KafkaUnreachable",
            "no valid token",
        ),
        (
            "extension",
            in_cluster("lkc-2"),
            "KafkaAuthFailed",
            "there is no cluster lkc-2",
        ),
        (
            "old",
            with_endpoint("/old"),
            "KafkaAuthFailed",
            "rejected the token",
        ),
        (
            "no-mechanism",
            with(
                good.clone(),
                &[("/bootstrapServers", json!(world.secured.address("PLAIN")))],
            ),
            "KafkaAuthFailed",
            "only PLAIN",
        ),
    ];
    for (name, kafka, ..) in &table {
        world.apply(name, kafka).await;
    }
    for (name, _, reason, phrase) in &table {
        let message = world.until_ready_is(name, reason).await;
        assert!(message.contains(phrase), "{name}: {message}");
        assert!(!message.contains("s3cret"), "{name}: {message}");
    }
    world
        .put_strings(
            "other-client",
            json!({"username": CLIENT_ID, "password": CLIENT_SECRET}),
        )
        .await;
    world
        .put_strings("absent", json!({"ca.crt": world.secured.ca}))
        .await;
    world.apply("page", &good).await;
    world.apply("extension", &in_cluster("lkc-1")).await;
    for name in ["client", "no-token-ca", "page", "extension"] {
        world.until_ready_is(name, "Ready").await;
    }
    assert!(
        !world.scenario.operator.log().contains("s3cret"),
        "a secret is in the log"
    );
}

/// Waits until the cluster lists exactly these brokers.
async fn until_live(admin: &Admin, brokers: &[i32]) {
    let get = async || admin.cluster().await.map(|cluster| cluster.brokers);
    let are_live = |live: &Result<Vec<i32>, _>| live.as_deref().is_ok_and(|live| live == brokers);
    drop(until(&format!("brokers {brokers:?}"), get, are_live).await);
}

#[tokio::test]
async fn client_survives_loss_of_only_bootstrap_broker() {
    let (kafka, _guard) = three_brokers().await;
    let all = kafka.direct();
    let admin = Admin::connect(&Settings::plaintext(
        all.split(',').next().expect("an address"),
    ));
    until_live(&admin, &[1, 2, 3]).await;
    kafka.kill(0);
    until_live(&admin, &[2, 3]).await;
    kafka.restart(0).await;
    until_live(&admin, &[1, 2, 3]).await;
}

#[tokio::test]
async fn every_authentication_method_connects() {
    let world = World::begin("connections-ways").await;
    let tls = json!({"bootstrapServers": world.secured.address("TLS"), "tls": {"caSecret": {"name": "ca", "key": "ca.crt"}}});
    let mutual = json!({
        "bootstrapServers": world.secured.address("MUTUAL"),
        "tls": {"caSecret": {"name": "ca"}, "clientSecret": {"name": "client"}},
    });
    let plain = json!({
        "bootstrapServers": world.secured.address("PLAIN"), "sasl": {"mechanism": "PLAIN", "secret": {"name": "user"}, "allowPlaintext": true},
    });
    let scram_256 = with(
        world.scram(),
        &[("/sasl/mechanism", json!("SCRAM-SHA-256"))],
    );
    // During a CA rollover, the Secret holds both certificates.
    world
        .put_strings(
            "rollover",
            json!({"ca.crt": world.secured.other_ca, "next.crt": world.secured.ca}),
        )
        .await;
    let rollover = json!({"bootstrapServers": world.secured.address("TLS"), "tls": {"caSecret": {"name": "rollover"}}});
    let methods = [
        ("tls", tls),
        ("mutual", mutual),
        ("plain", plain),
        ("scram-256", scram_256),
        ("rollover", rollover),
    ];
    for (name, kafka) in &methods {
        world.apply(name, kafka).await;
    }
    for (name, _) in methods {
        world.until_ready_is(name, "Ready").await;
    }

    let system_roots = json!({"bootstrapServers": world.secured.address("TLS"), "tls": {}});
    world.apply("system", &system_roots).await;
    world.until_ready_is("system", "SecretInvalid").await;
    world.scenario.operator.terminate();
    world.scenario.operator.until_exited().await;
    let _operator = Operator::start_trusting(&world.scenario.namespace, &world.secured.ca).await;
    world.until_ready_is("system", "Ready").await;
}

#[tokio::test]
async fn strimzi_cluster_and_binding_supply_the_connection() {
    let world = World::begin("connections-others").await;
    let address = world.secured.address("SCRAM");
    world
        .apply(
            "strimzi",
            &json!({
                "strimziCluster": {"name": "our"}, "sasl": {"mechanism": "SCRAM-SHA-512", "secret": {"name": USER}},
            }),
        )
        .await;
    let message = world.until_ready_is("strimzi", "KafkaUnreachable").await;
    assert!(message.contains("there is no Kafka our"), "{message}");
    let cluster = crate::support::Cluster::shared().await;
    crate::support::strimzi::install_kafka(
        cluster,
        &world.scenario.namespace,
        "scram",
        true,
        &address,
    )
    .await;
    let get = || async {
        ready(
            &world
                .scenario
                .dlqs()
                .get("strimzi")
                .await
                .expect("the ShareGroupDLQ"),
        )
        .unwrap_or_default()
        .message
    };
    until("the missing CA Secret to be reported", get, |message| {
        message.contains("no Secret our-cluster-ca-cert")
    })
    .await;
    world
        .put_strings(
            "our-cluster-ca-cert",
            json!({"ca.crt": world.secured.ca, "ca.password": "x"}),
        )
        .await;
    world
        .put_labeled(
            USER,
            json!({"password": PASSWORD}),
            json!({"strimzi.io/cluster": "our"}),
        )
        .await;
    world.until_ready_is("strimzi", "Ready").await;

    let binding = json!({
        "type": "kafka", "bootstrapServers": address, "securityProtocol": "SASL_SSL", "saslMechanism": "SCRAM-SHA-512",
        "user": USER, "password": PASSWORD, "ssl.truststore.crt": world.secured.ca,
    });
    world.put_strings("bound", binding).await;
    world
        .apply("bound", &json!({"bindingSecret": {"name": "bound"}}))
        .await;
    world.until_ready_is("bound", "Ready").await;
    let client = &world.secured.client;
    let mutual = json!({
        "type": "kafka", "bootstrapServers": world.secured.address("MUTUAL"), "securityProtocol": "SSL",
        "ssl.truststore.crt": world.secured.ca, "ssl.keystore.crt": client.certificate, "ssl.keystore.key": client.key,
    });
    world.put_strings("bound-mutual", mutual).await;
    world
        .apply(
            "bound-mutual",
            &json!({"bindingSecret": {"name": "bound-mutual"}}),
        )
        .await;
    world.until_ready_is("bound-mutual", "Ready").await;
    world
        .put_strings(
            "half",
            json!({"bootstrapServers": address, "securityProtocol": "SASL_SSL", "saslMechanism": "GSSAPI"}),
        )
        .await;
    world
        .apply("half", &json!({"bindingSecret": {"name": "half"}}))
        .await;
    let message = world.until_ready_is("half", "SecretInvalid").await;
    assert!(
        message.contains("saslMechanism of Secret half must be one of PLAIN"),
        "{message}"
    );
}

#[tokio::test]
async fn connection_errors_are_reported_until_fixed() {
    let world = World::begin("connections-wrong").await;
    world
        .put_strings(
            "wrong",
            json!({"username": USER, "password": "wrong horse"}),
        )
        .await;
    world
        .put_strings(
            "line",
            json!({"username": USER, "password": format!("{PASSWORD}\nmore")}),
        )
        .await;
    world
        .put_strings("no-certificate", json!({"ca.crt": "nothing"}))
        .await;
    let address = |listener: &str| json!(world.secured.address(listener));
    let tls = json!({"bootstrapServers": address("TLS"), "tls": {"caSecret": {"name": "ca"}}});
    let plaintext = json!({"bootstrapServers": world.secured.kafka.direct()});
    let scram = |change: &[(&str, Value)]| with(world.scram(), change);
    let table = [
        (
            "password",
            scram(&[("/sasl/secret", json!({"name": "wrong"}))]),
            "KafkaAuthFailed",
            "spec.kafka.sasl",
        ),
        (
            "line-break",
            scram(&[("/sasl/secret", json!({"name": "line"}))]),
            "SecretInvalid",
            "several lines",
        ),
        (
            "mechanism",
            scram(&[
                ("/bootstrapServers", address("PLAIN")),
                ("/tls", Value::Null),
            ]),
            "KafkaAuthFailed",
            "only PLAIN",
        ),
        (
            "ca",
            scram(&[("/tls/caSecret/name", json!("other-ca"))]),
            "SecretInvalid",
            "spec.kafka.tls.caSecret",
        ),
        (
            "pem",
            scram(&[("/tls/caSecret/name", json!("no-certificate"))]),
            "SecretInvalid",
            "no PEM certificate",
        ),
        (
            "secret",
            scram(&[("/sasl/secret/name", json!("absent"))]),
            "SecretMissing",
            "no Secret absent",
        ),
        (
            "key",
            scram(&[("/sasl/secret/passwordKey", json!("pass"))]),
            "SecretMissing",
            "it has password, username",
        ),
        (
            "certificate",
            with(tls.clone(), &[("/bootstrapServers", address("MUTUAL"))]),
            "KafkaAuthFailed",
            "requires a client certificate: set spec.kafka.tls.clientSecret",
        ),
        (
            "plain-at-tls",
            with(plaintext.clone(), &[("/bootstrapServers", address("TLS"))]),
            "KafkaUnreachable",
            "spec.kafka.tls",
        ),
        (
            "tls-at-plain",
            with(
                tls,
                &[("/bootstrapServers", json!(world.secured.kafka.direct()))],
            ),
            "KafkaUnreachable",
            "plaintext listener",
        ),
        (
            "no-user",
            with(plaintext, &[("/bootstrapServers", address("PLAIN"))]),
            "KafkaUnreachable",
            "spec.kafka.sasl",
        ),
    ];
    for (name, kafka, ..) in &table {
        world.apply(name, kafka).await;
    }
    for (name, _, reason, phrase) in &table {
        let message = world.until_ready_is(name, reason).await;
        assert!(message.contains(phrase), "{name}: {message}");
        assert!(!message.contains("horse"), "{name}: {message}");
    }
    world
        .put_strings("wrong", json!({"username": USER, "password": PASSWORD}))
        .await;
    world
        .put_strings("absent", json!({"username": USER, "password": PASSWORD}))
        .await;
    world
        .put_strings("no-certificate", json!({"ca.crt": world.secured.ca}))
        .await;
    for name in ["password", "secret", "pem"] {
        world.until_ready_is(name, "Ready").await;
    }
    let log = world.scenario.operator.log();
    assert!(!log.contains("horse"), "a password is in the log");
}

#[tokio::test]
async fn replay_survives_ca_and_password_rotation() {
    let name = "connections-turned";
    let world = World::begin_on(SecuredKafka::start("").await, name).await;
    let scenario = &world.scenario;
    scenario.apply_dlq(json!({"kafka": world.scram()})).await;
    scenario.until_dlq("Ready", "True").await;
    scenario.clients.produce(name, 40, 2).await;
    scenario.reject_until(40).await;
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay("try", json!({"action": "Replay", "messagesPerSecond": 4}))
        .await;
    scenario.until_sent("try", 4).await;
    // The rotation kills the broker, which could leave a commit hanging (docs/limits.md).
    scenario.pause_between_transactions("try").await;
    world.secured.rotate_credentials("another").await;
    scenario
        .patch_replay("try", json!({"suspend": false}))
        .await;
    let is_waiting = |phrase: &'static str| {
        move |status: &DLQReplayStatus| {
            reason(status) == "KafkaUnreachable" && message(status).contains(phrase)
        }
    };
    scenario
        .until_replay("try", "the CA error", is_waiting("is not trusted"))
        .await;
    world
        .put_strings("ca", json!({"ca.crt": world.secured.other_ca}))
        .await;
    scenario
        .until_replay(
            "try",
            "the password error",
            is_waiting("rejected the credentials"),
        )
        .await;
    world
        .put_strings("user", json!({"username": USER, "password": "another"}))
        .await;
    let has_resumed = |status: &DLQReplayStatus| reason(status) != "KafkaUnreachable";
    let replay = scenario
        .until_replay("try", "the replay to resume", has_resumed)
        .await;
    assert_eq!(
        replay.status.and_then(|status| status.completion_time),
        None,
        "the replay is still running"
    );
    scenario
        .patch_replay("try", json!({"messagesPerSecond": 1000}))
        .await;
    let (reason, status) = scenario.until_finished("try").await;
    let progress = status.progress.clone().unwrap_or_default();
    assert_eq!(
        progress.sent + progress.uncertain,
        40,
        "{reason}: {}",
        message(&status)
    );
    scenario.assert_status_matches_kafka("try", &status).await;
}

#[tokio::test]
async fn cleanup_works_after_secrets_are_deleted() {
    let name = "connections-parting";
    let world = World::begin(name).await;
    let scenario = &world.scenario;
    scenario
        .apply_dlq(json!({"kafka": world.scram(), "deletionPolicy": "Delete"}))
        .await;
    scenario.until_dlq("Ready", "True").await;
    let client = crate::support::Cluster::shared().await.client().await;
    let secrets: Api<Secret> = Api::namespaced(client, name);
    for secret in ["user", "ca"] {
        secrets
            .delete(secret, &Default::default())
            .await
            .expect("the delete succeeds");
    }
    world.until_ready_is(name, "SecretMissing").await;
    scenario
        .dlqs()
        .delete(name, &Default::default())
        .await
        .expect("the delete succeeds");
    let gone = async || {
        scenario
            .dlqs()
            .get_opt(name)
            .await
            .expect("a response")
            .is_none()
    };
    until("the object to be gone", gone, |gone| *gone).await;
    let topic = json!({"topic": scenario.dead_letter_topic()});
    let gone = async || {
        scenario
            .clients
            .try_request("describeTopic", topic.clone())
            .await
            .is_err()
    };
    until("the topic to be gone", gone, |gone| *gone).await;
}
