//! Secrets as shells and editors save them, and the hints and warnings about credentials.

use super::*;
use crate::support::base64;
use crate::support::secured::CertificateAndKey;

type Encode = fn(&str) -> Vec<u8>;

const FILE_ENCODINGS: [(&str, Encode); 3] = [
    ("echo", |text| format!("{text}\n").into()),
    ("notepad", |text| {
        format!("\u{feff}{text}\n").replace('\n', "\r\n").into()
    }),
    ("powershell", |text| {
        format!("\u{feff}{text}\r\n")
            .encode_utf16()
            .flat_map(u16::to_le_bytes)
            .collect()
    }),
];

impl World {
    /// Returns a `spec.kafka` for mutual TLS, with the CA and client certificate from this Secret.
    pub(super) fn mutual(&self, secret: &str) -> Value {
        let tls = json!({"caSecret": {"name": secret, "key": "ca.crt"}, "clientSecret": {"name": secret}});
        json!({"bootstrapServers": self.secured.address("MUTUAL"), "tls": tls})
    }
}

#[tokio::test]
async fn secrets_tolerate_newlines_boms_and_joined_files() {
    let world = World::begin("connections-saved").await;
    let SecuredKafka {
        ca,
        other_ca,
        client: CertificateAndKey { certificate, key },
        ..
    } = &world.secured;
    let servers = format!("SASL_SSL://{0},\n {0} ", world.secured.address("SCRAM"));
    let joined = other_ca.trim().to_owned() + ca;
    let ca_first = ca.clone() + certificate;
    let values = [
        ("bootstrapServers", servers.as_str()),
        ("securityProtocol", "sasl_ssl "),
        ("saslMechanism", "scram-sha-512"),
        ("username", USER),
        ("password", PASSWORD),
        ("ssl.truststore.crt", &ca.replace('\n', "\n  ")),
        ("ca.crt", &joined),
        ("tls.crt", &ca_first),
        ("tls.key", key),
    ];
    for (name, encode) in FILE_ENCODINGS {
        let files = values.map(|(key, text)| (key, encode(text)));
        world
            .put_files(
                name,
                &files.each_ref().map(|(key, bytes)| (*key, &bytes[..])),
            )
            .await;
        let scram = with(
            world.scram(),
            &[
                ("/sasl/secret/name", json!(name)),
                ("/bootstrapServers", json!(servers)),
            ],
        );
        for (method, kafka) in [
            ("scram", scram),
            ("mutual", world.mutual(name)),
            ("bound", json!({"bindingSecret": {"name": name}})),
        ] {
            world.apply(&format!("{name}-{method}"), &kafka).await;
            world
                .until_ready_is(&format!("{name}-{method}"), "Ready")
                .await;
        }
    }
}

#[tokio::test]
async fn password_hints_do_not_reveal_the_password() {
    let world = World::begin("connections-odd").await;
    let table = [
        (
            "space",
            format!("{PASSWORD} "),
            "The password ends in a space",
        ),
        (
            "quotes",
            format!("\"{PASSWORD}\""),
            "The password is in quotes",
        ),
        ("twice", base64(PASSWORD), "The password looks like base64"),
    ];
    for (name, password, phrase) in table {
        world
            .put_strings(name, json!({"username": USER, "password": password}))
            .await;
        world
            .apply(
                name,
                &with(world.scram(), &[("/sasl/secret/name", json!(name))]),
            )
            .await;
        let message = world
            .until_ready_says(name, "KafkaAuthFailed", phrase)
            .await;
        assert!(
            !message.contains(PASSWORD) && !message.contains(&password),
            "{message}"
        );
    }
    world
        .put_strings(
            "slip",
            json!({"bootstrapServers": world.secured.address("PLAIN"), "securityProtocol": "TLS"}),
        )
        .await;
    world
        .apply("slip", &json!({"bindingSecret": {"name": "slip"}}))
        .await;
    world
        .until_ready_says(
            "slip",
            "SecretInvalid",
            "securityProtocol of Secret slip must be one of",
        )
        .await;
}

#[tokio::test]
async fn credentials_without_tls_get_a_warning() {
    let world = World::begin("connections-clear").await;
    let tokens = world.token_server().await;
    let address = world.secured.address("PLAIN");
    let plain = json!({"bootstrapServers": address, "sasl": {"mechanism": "PLAIN", "secret": {"name": "user"}, "allowPlaintext": true}});
    let binding = json!({
        "bootstrapServers": address, "securityProtocol": "SASL_PLAINTEXT", "saslMechanism": "PLAIN",
        "username": USER, "password": PASSWORD,
    });
    world.put_strings("bound", binding).await;
    let table = [
        ("plain", plain, true),
        ("bound", json!({"bindingSecret": {"name": "bound"}}), true),
        ("token", world.token(&tokens, "/token"), true),
        ("scram", world.scram(), false),
    ];
    for (name, kafka, is_cleartext) in table {
        world.apply(name, &kafka).await;
        world.until_ready_is(name, "Ready").await;
        let status = world
            .scenario
            .dlqs()
            .get(name)
            .await
            .expect("the ShareGroupDLQ")
            .status
            .expect("a status");
        let degraded = conditions::find(&status.conditions, "Degraded").expect("the condition");
        assert_eq!(
            degraded.message.contains("clear text"),
            is_cleartext,
            "{name}: {degraded:?}"
        );
    }
}

#[tokio::test]
async fn client_secret_works_with_and_without_url_decoding() {
    let world = World::begin("connections-literal").await;
    let tokens = world.token_server().await;
    for path in ["token", "literal"] {
        world
            .apply(path, &world.token(&tokens, &format!("/{path}")))
            .await;
        world.until_ready_is(path, "Ready").await;
    }
}
