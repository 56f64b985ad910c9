//! A registry that is down, slow, behind a login, or missing an ID.

use super::gateway::{Gateway, PASSWORD, PRIVATE_BODY, TOKEN, USERNAME};
use super::{RegistryScenario, with_key};
use crate::plugin::user::assert_contains;
use crate::support::registry::{Framing, Registry, Schema, order};
use crate::support::secured::CertificateAndKey;
use crate::support::tokens::{CLIENT_ID, CLIENT_SECRET, TokenServer};
use crate::support::{accept, free_port, until};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use redrive::api::DlqReason::{PayloadConfigInvalid, SchemaRegistryUnavailable, SchemasAvailable};
use serde_json::json;

const FILTER: &str = r#"--where '.total.currency == "CHF"'"#;
const UNKNOWN_ID: u32 = 70_000;

/// Starts a queue with three Avro dead letters: one that matches [`FILTER`], one that doesn't, and
/// one with [`UNKNOWN_ID`].
async fn start(name: &str) -> (RegistryScenario, Gateway) {
    let (shop, registry, gateway) = tokio::join!(
        RegistryScenario::start(name),
        Registry::shared(),
        Gateway::start()
    );
    let values = [order(1, "CHF"), order(2, "EUR")];
    let mut records = registry
        .serialize(name, &Schema::avro_order(), Framing::Confluent, &values)
        .await;
    let unknown = [&[0][..], &UNKNOWN_ID.to_be_bytes(), &[2, 6]].concat();
    records.push(with_key(
        json!({"value": BASE64_STANDARD.encode(unknown)}),
        "unknown",
    ));
    shop.fail(&records).await;
    shop.create("Secret", "ca", gateway.ca_secret()).await;
    (shop, gateway)
}

#[tokio::test]
async fn outage_fails_filters_but_not_lists_or_plain_replays() {
    let name = "payload-outage";
    let (shop, gateway) = start(name).await;
    let RegistryScenario { scenario, user } = &shop;

    scenario
        .apply_dlq(json!({"payload": gateway.spec("slow")}))
        .await;
    user.expect_output(
        &format!("messages {name} {FILTER}"),
        1,
        &["did not respond in time"],
    )
    .await;

    let down = json!({"schemaRegistry": {"url": format!("http://127.0.0.1:{}", free_port())}});
    shop.configure(down, SchemaRegistryUnavailable).await;
    let events = || scenario.events("SchemaRegistryUnavailable");
    until("a warning Event", events, |notes| !notes.is_empty()).await;
    let checks = user.json(&format!("check {name}"), 1).await;
    let schemas = checks["items"]
        .as_array()
        .expect("findings")
        .iter()
        .find(|finding| finding["what"] == "schemas");
    assert_eq!(schemas.expect("a row for the schemas")["verdict"], "Failed");

    let messages = shop.messages("").await;
    assert_eq!(messages.len(), 3);
    for decoded in messages.iter().map(|message| &message["decodedValue"]) {
        assert_eq!(decoded["schemaUnavailable"], true, "{decoded}");
        assert!(
            decoded["error"].to_string().contains("unreachable"),
            "{decoded}"
        );
    }

    user.expect_output(
        &format!("export {name}"),
        1,
        &["Could not decode 0@0", "unreachable", "--raw"],
    )
    .await;
    assert_eq!(
        user.run(&format!("export {name} --raw 2>notes"), 0)
            .await
            .lines()
            .count(),
        3
    );

    // If the outage counted as malformed, this would dismiss every message.
    scenario
        .create_replay(
            "malformed",
            json!({"action": "Dismiss", "selection": {"where": ["$malformed"]}}),
        )
        .await;
    let names_the_cause = |status: &_| json!(status).to_string().contains("schema registry");
    let waiting = scenario
        .until_replay("malformed", "the cause", names_the_cause)
        .await
        .status
        .expect("a status");
    assert!(
        waiting.preview.is_none() && waiting.progress.is_none(),
        "{waiting:?}"
    );
    scenario
        .replays()
        .delete("malformed", &Default::default())
        .await
        .expect("the dismissal is deleted");

    scenario.start_consumer(accept()).await;
    scenario
        .create_replay("all", json!({"action": "Replay"}))
        .await;
    let (reason, status) = scenario.until_finished("all").await;
    assert_eq!(
        status.progress.map(|progress| progress.sent),
        Some(3),
        "{reason}"
    );
    let records = scenario.clients.read(name, "read_committed").await;
    let values: Vec<_> = records.iter().map(|record| &record.value).collect();
    assert_eq!(values[..3], values[3..], "the original bytes are sent");
}

#[tokio::test]
async fn login_missing_id_and_wrong_addresses() {
    let name = "payload-login";
    let (shop, gateway) = start(name).await;
    let RegistryScenario { scenario, user } = &shop;
    let login = |secret: &str| {
        let mut spec = gateway.spec("login");
        spec["schemaRegistry"]["secret"] = json!({"name": secret});
        spec
    };
    shop.create(
        "Secret",
        "basic",
        json!({"stringData": {"username": USERNAME, "password": PASSWORD}}),
    )
    .await;
    shop.create(
        "Secret",
        "bearer",
        json!({"stringData": {"token": format!("{TOKEN}\n")}}),
    )
    .await;
    shop.create(
        "Secret",
        "wrong",
        json!({"stringData": {"token": "expired"}}),
    )
    .await;

    for secret in ["basic", "bearer"] {
        shop.configure(login(secret), SchemasAvailable).await;
        assert_eq!(shop.messages(FILTER).await.len(), 1, "{secret}");
    }
    let probes = gateway.requests(&format!("/login/subjects/{name}-value"));
    assert_eq!(
        probes, 2,
        "each login checks once whether the unknown ID may only be hidden from it"
    );
    let references = gateway.requests("/login/subjects/") - probes;
    assert_eq!(
        references, 2,
        "each login fetches the schema once, and then uses the cache"
    );
    let missing = shop.messages("--where '$malformed'").await;
    assert_eq!(missing.len(), 1);
    assert_eq!(
        missing[0]["decodedValue"]["schemaId"],
        UNKNOWN_ID.to_string()
    );

    let mut untrusted = gateway.spec("open");
    untrusted["schemaRegistry"]
        .as_object_mut()
        .expect("an object")
        .remove("caSecret");
    let mut reported = String::new();
    for (spec, cause) in [
        (gateway.spec("login"), "requires a login"),
        (login("wrong"), "denied access"),
        (login("absent"), "no Secret absent"),
        (untrusted, "caSecret"),
        (gateway.spec("moved"), "redirect"),
        (gateway.spec("website"), "unexpected response (200"),
        (gateway.spec("mistyped"), "unexpected response (404"),
    ] {
        reported += &shop.configure(spec, PayloadConfigInvalid).await.message;
        let output = user.run(&format!("messages {name} {FILTER}"), 1).await;
        assert_contains(&output, &[cause]);
        reported += &output;
    }
    reported += &shop
        .configure(gateway.spec("endless"), PayloadConfigInvalid)
        .await
        .message;
    assert_eq!(gateway.requests("/redirect-target/"), 0);

    let metrics = scenario
        .operator
        .get("/metrics")
        .await
        .expect("the metrics");
    for outcome in ["Ok", "NotFound", "Denied", "Invalid"] {
        assert!(metrics.contains(&format!(
            r#"redrive_schema_registry_requests_total{{outcome="{outcome}"}}"#
        )));
    }
    reported += &scenario.operator.log();
    for private in [PRIVATE_BODY, PASSWORD, TOKEN] {
        assert!(!reported.contains(private), "{private} is in {reported}");
    }
}

#[tokio::test]
async fn contexts_rate_limits_hidden_subjects_and_other_logins() {
    let name = "payload-vendors";
    let (shop, gateway) = start(name).await;
    for behavior in ["contexts", "limited"] {
        shop.configure(gateway.spec(behavior), SchemasAvailable)
            .await;
        assert_eq!(shop.messages(FILTER).await.len(), 1, "{behavior}");
    }

    shop.create(
        "Secret",
        "client",
        json!({"stringData": {"username": CLIENT_ID, "password": CLIENT_SECRET}}),
    )
    .await;
    let mut spec = gateway.spec("karapace");
    spec["schemaRegistry"]["secret"] = json!({"name": "client"});
    shop.configure(spec, SchemasAvailable).await;
    assert_eq!(shop.messages("--where '$malformed'").await.len(), 0);

    let issued = rcgen::generate_simple_self_signed(["127.0.0.1".into()]).expect("a certificate");
    let (certificate, key) = (issued.cert.pem(), issued.signing_key.serialize_pem());
    let mutual = Gateway::requiring_certificate(&certificate).await;
    shop.create("Secret", "mutual-ca", mutual.ca_secret()).await;
    shop.create(
        "Secret",
        "own",
        json!({"stringData": {"user.crt": certificate, "user.key": key}}),
    )
    .await;
    let tokens = TokenServer::start(&CertificateAndKey { certificate, key }).await;
    let mut spec = mutual.spec("oauth");
    let registry = &mut spec["schemaRegistry"];
    registry["caSecret"] = json!({"name": "mutual-ca"});
    registry["secret"] = json!({"name": "client"});
    registry["clientSecret"] = json!({"name": "own"});
    registry["oauth"] = json!({"tokenEndpoint": tokens.url("/token"), "caSecret": {"name": "own"}, "extensions": {"logicalCluster": "lsrc-1"}});
    shop.configure(spec, SchemasAvailable).await;
    assert_eq!(shop.messages(FILTER).await.len(), 1);
}
