//! Edits many messages by one rule, and reads the result with another party's deserializer.

use super::Shop;
use crate::plugin::user::assert_contains;
use crate::support::registry::{Framing, Registry, Schema, order};
use crate::support::{accept, base64, until};
use redrive::api::DlqReason;
use serde_json::json;

#[tokio::test]
async fn one_rule_fixes_500_avro_messages() {
    let topic = "payload-edit";
    let (shop, registry) = tokio::join!(Shop::start(topic), Registry::shared());
    let Shop { scenario, user } = &shop;
    let orders = |currency| (0..500).map(|id| order(id, currency)).chain([order(500, "EUR")]).collect::<Vec<_>>();
    let mut records = registry.serialize(topic, &Schema::avro_order(), Framing::Confluent, &orders("chf")).await;
    records.push(json!({"value": base64("{\"total\":")}));
    shop.fail(&records).await;
    shop.configure(json!({"schemaRegistry": {"url": registry.confluent_url()}}), DlqReason::SchemasAvailable).await;
    scenario.start_consumer(accept()).await;

    let edit = "--edit '.total.currency |= ascii_upcase'";
    let blocked = user.run(&format!("preview {topic} {edit}"), 4).await;
    let expected = [
        "edit: 500 changed, 1 unchanged, 1 that cannot be edited",
        r#"- .total.currency: "chf" + .total.currency: "CHF""#,
        "0@501 cannot be edited",
        "add --skip-unsendable",
    ];
    assert_contains(&blocked, &expected);

    let flags = "--skip-unsendable --set-header fixed=yes --first-step 1000 --rate 10000 --yes";
    let replay = user.json(&format!("replay {topic} {edit} {flags}"), 0).await;
    let status = &replay["status"];
    assert_eq!([&status["progress"]["settled"], &status["progress"]["skipped"]], [501, 1]);
    let sent = scenario.clients.read(topic, "read_committed").await.split_off(records.len());
    let values = sent.iter().map(|record| record.value.as_deref().expect("a value"));
    assert_eq!(registry.deserialize_avro(topic, values).await, orders("CHF"));
    let digest = status["preview"]["edit"]["digest"].as_str().expect("a digest");
    for record in &sent {
        assert_eq!(record.header("redrive.edited").as_deref(), Some(digest));
        assert_eq!(record.header("fixed").as_deref(), Some("yes"));
    }

    let logged = &user.json(&format!("log {topic}"), 0).await["items"][0]["edit"];
    assert_eq!((&logged["digest"], &logged["description"]), (&json!(digest), &json!("1 rule and 1 header")));
    let metrics = scenario.operator.get("/metrics").await.expect("the metrics");
    assert!(metrics.contains("redrive_messages_sent_with_edit_total 501"), "{metrics}");
    until("the Event", || scenario.events("Editing"), |notes| notes.iter().any(|note| note.contains(digest))).await;
}
