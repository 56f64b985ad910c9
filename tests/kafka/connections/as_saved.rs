//! Secrets as shells and editors leave them, and what is told of credentials.

use super::*;
use crate::support::base64;

type Save = fn(&str) -> Vec<u8>;

const WAYS_TO_SAVE: [(&str, Save); 3] = [
    ("echo", |text| format!("{text}\n").into()),
    ("notepad", |text| format!("\u{feff}{text}\n").replace('\n', "\r\n").into()),
    ("powershell", |text| format!("\u{feff}{text}\r\n").encode_utf16().flat_map(u16::to_le_bytes).collect()),
];

impl World {
    /// With CA and client certificate from the Secret of that name.
    pub(super) fn mutual(&self, secret: &str) -> Value {
        let tls = json!({"caSecret": {"name": secret, "key": "ca.crt"}, "clientSecret": {"name": secret}});
        json!({"bootstrapServers": self.secured.address("MUTUAL"), "tls": tls})
    }
}

#[tokio::test]
async fn secrets_are_taken_with_line_breaks_marks_and_joined_files() {
    let world = World::begin("connections-saved").await;
    let Secured { ca, other_ca, client: (certificate, key), .. } = &world.secured;
    let servers = format!("SASL_SSL://{0},\n {0} ", world.secured.address("SCRAM"));
    let (joined, ca_first) = (other_ca.trim().to_owned() + ca, ca.clone() + certificate);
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
    for (name, save) in WAYS_TO_SAVE {
        let files = values.map(|(key, text)| (key, save(text)));
        world.put_files(name, &files.each_ref().map(|(key, bytes)| (*key, &bytes[..]))).await;
        let scram = with(world.scram(), &[("/sasl/secret/name", json!(name)), ("/bootstrapServers", json!(servers))]);
        for (way, kafka) in
            [("scram", scram), ("mutual", world.mutual(name)), ("bound", json!({"bindingSecret": {"name": name}}))]
        {
            world.apply(&format!("{name}-{way}"), &kafka).await;
            world.until_ready_is(&format!("{name}-{way}"), "Ready").await;
        }
    }
}

#[tokio::test]
async fn what_is_odd_about_refused_credentials_is_told_without_showing_them() {
    let world = World::begin("connections-odd").await;
    let table = [
        ("space", format!("{PASSWORD} "), "The password ends in a space"),
        ("quotes", format!("\"{PASSWORD}\""), "The password stands in quotes"),
        ("twice", base64(PASSWORD), "The password looks like base64"),
    ];
    for (name, password, words) in table {
        world.put(name, json!({"username": USER, "password": password})).await;
        world.apply(name, &with(world.scram(), &[("/sasl/secret/name", json!(name))])).await;
        let told = world.until_told(name, "KafkaAuthFailed", words).await;
        assert!(!told.contains(PASSWORD) && !told.contains(&password), "{told}");
    }
    world.put("slip", json!({"bootstrapServers": world.secured.address("PLAIN"), "securityProtocol": "TLS"})).await;
    world.apply("slip", &json!({"bindingSecret": {"name": "slip"}})).await;
    world.until_told("slip", "SecretInvalid", "securityProtocol of Secret slip is none of").await;
}

#[tokio::test]
async fn a_password_or_token_without_tls_is_warned_of() {
    let world = World::begin("connections-clear").await;
    let (tokens, address) = (world.token_server().await, world.secured.address("PLAIN"));
    let plain = json!({"bootstrapServers": address, "sasl": {"mechanism": "PLAIN", "secret": {"name": "user"}}});
    let binding = json!({
        "bootstrapServers": address, "securityProtocol": "SASL_PLAINTEXT", "saslMechanism": "PLAIN",
        "username": USER, "password": PASSWORD,
    });
    world.put("bound", binding).await;
    let table = [
        ("plain", plain, true),
        ("bound", json!({"bindingSecret": {"name": "bound"}}), true),
        ("token", world.token(&tokens, "/token"), true),
        ("scram", world.scram(), false),
    ];
    for (name, kafka, is_clear) in table {
        world.apply(name, &kafka).await;
        world.until_ready_is(name, "Ready").await;
        let status = world.story.dlqs().get(name).await.expect("it").status.expect("a status");
        let degraded = conditions::find(&status.conditions, "Degraded").expect("the condition");
        assert_eq!(degraded.message.contains("clear text"), is_clear, "{name}: {degraded:?}");
    }
}

#[tokio::test]
async fn a_client_secret_with_signs_works_whether_the_server_decodes_it_or_not() {
    let world = World::begin("connections-literal").await;
    let tokens = world.token_server().await;
    for path in ["token", "literal"] {
        world.apply(path, &world.token(&tokens, &format!("/{path}"))).await;
        world.until_ready_is(path, "Ready").await;
    }
}
