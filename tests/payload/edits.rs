//! Edits messages of every format, and checks what the consumer receives.

use super::gateway::Gateway;
use super::{RegistryScenario, with_key};
use crate::plugin::user::assert_contains;
use crate::support::registry::{Format, Framing, Registry, Schema, order};
use crate::support::{accept, base64, until};
use base64::{Engine, prelude::BASE64_STANDARD};
use redrive::api::DlqReason;
use serde_json::{Value, json};
use std::io::Write;

#[tokio::test]
async fn one_rule_fixes_500_avro_messages() {
    let topic = "payload-edit";
    let (shop, registry) = tokio::join!(RegistryScenario::start(topic), Registry::shared());
    let RegistryScenario { scenario, user } = &shop;
    let orders = |currency| {
        (0..500)
            .map(|id| order(id, currency))
            .chain([order(500, "EUR")])
            .collect::<Vec<_>>()
    };
    let mut records = registry
        .serialize(
            topic,
            &Schema::avro_order(),
            Framing::Confluent,
            &orders("chf"),
        )
        .await;
    records.push(json!({"value": base64("{\"total\":")}));
    shop.fail(&records).await;
    shop.configure(
        json!({"schemaRegistry": {"url": registry.confluent_url()}}),
        DlqReason::SchemasAvailable,
    )
    .await;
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
    let replay = user
        .json(&format!("replay {topic} {edit} {flags}"), 0)
        .await;
    let status = &replay["status"];
    assert_eq!(
        [
            &status["progress"]["settled"],
            &status["progress"]["skipped"]
        ],
        [501, 1]
    );
    let sent = scenario
        .clients
        .read(topic, "read_committed")
        .await
        .split_off(records.len());
    let values = sent
        .iter()
        .map(|record| record.value.as_deref().expect("a value"));
    assert_eq!(
        registry.deserialize_avro(topic, values).await,
        orders("CHF")
    );
    let digest = status["preview"]["edit"]["digest"]
        .as_str()
        .expect("a digest");
    for record in &sent {
        assert_eq!(record.header("redrive.edited").as_deref(), Some(digest));
        assert_eq!(record.header("fixed").as_deref(), Some("yes"));
    }

    let logged = &user.json(&format!("log {topic}"), 0).await["items"][0]["edit"];
    assert_eq!(
        (&logged["digest"], &logged["description"]),
        (&json!(digest), &json!("1 rule and 1 header"))
    );
    let metrics = scenario
        .operator
        .get("/metrics")
        .await
        .expect("the metrics");
    assert!(
        metrics.contains("redrive_messages_sent_with_edit_total 501"),
        "{metrics}"
    );
    until(
        "the Event",
        || scenario.events("Editing"),
        |notes| notes.iter().any(|note| note.contains(digest)),
    )
    .await;
}

/// The values that replays have written.
async fn replayed(shop: &RegistryScenario) -> Vec<Vec<u8>> {
    let records = shop
        .scenario
        .clients
        .read(&shop.scenario.name, "read_committed")
        .await;
    let sent = records
        .into_iter()
        .filter(|record| record.header("redrive.replay").is_some());
    sent.map(|record| record.value.expect("a value")).collect()
}

fn with_header(value: &[u8], name: &str, text: &str) -> Value {
    json!({"value": BASE64_STANDARD.encode(value), "headers": [[name, base64(text)]]})
}

#[tokio::test]
async fn json_schema_and_encrypt_rule_stop_an_edit() {
    let topic = "payload-contracts";
    let (shop, registry, gateway) = tokio::join!(
        RegistryScenario::start(topic),
        Registry::shared(),
        Gateway::start()
    );
    let mut records = Vec::new();
    for (name, schema) in [
        ("json", Schema::json_order()),
        ("avro", Schema::avro_order()),
    ] {
        let subject = format!("{topic}-{name}");
        records.extend(
            registry
                .serialize(&subject, &schema, Framing::Confluent, &[order(1, "CHF")])
                .await,
        );
    }
    shop.fail(&records).await;
    shop.create("Secret", "ca", gateway.ca_secret()).await;
    shop.configure(gateway.spec("encrypting"), DlqReason::SchemasAvailable)
        .await;
    shop.scenario.start_consumer(accept()).await;

    for (message, rule, cause) in [
        (
            "0@0",
            ".id |= tostring",
            "breaks the keyword type of its JSON Schema",
        ),
        (
            "0@0",
            "del(.total)",
            "breaks the keyword required of its JSON Schema",
        ),
        ("0@1", r#".iban = "CH93""#, "ENCRYPT rule covers the field"),
    ] {
        let replay = format!("replay {topic} --message {message} --edit '{rule}' --yes");
        shop.user.expect_output(&replay, 4, &[cause]).await;
    }
    assert_eq!(replayed(&shop).await.len(), 0);

    shop.user
        .expect_output(
            &format!("replay {topic} --edit '.id = 2' --yes"),
            0,
            &[
                r#"not checked against the schema's CEL rule "hasId""#,
                "Done: 2 processed.",
            ],
        )
        .await;
    let sent = replayed(&shop).await;
    assert_eq!(
        serde_json::from_slice::<Value>(&sent[0][5..]).expect("JSON"),
        order(2, "CHF")
    );
    assert_eq!(
        registry
            .deserialize_avro(topic, [sent[1].as_slice()].into_iter())
            .await,
        [order(2, "CHF")]
    );
}

#[tokio::test]
async fn json_schema_defaults_to_draft_7_and_only_warns_of_formats() {
    let topic = "payload-draft";
    let (shop, registry) = tokio::join!(RegistryScenario::start(topic), Registry::shared());
    let properties = json!({"pair": {"items": [{"type": "integer"}]}, "day": {"format": "date"}});
    let text = json!({"title": "Visit", "type": "object", "properties": properties}).to_string();
    let schema = Schema {
        format: Format::Json,
        files: vec![("visit.json", text)],
        message: None,
    };
    let value = json!({"day": "2026-01-31", "pair": [1]});
    shop.fail(
        &registry
            .serialize(topic, &schema, Framing::Confluent, &[value])
            .await,
    )
    .await;
    shop.configure(
        json!({"schemaRegistry": {"url": registry.confluent_url()}}),
        DlqReason::SchemasAvailable,
    )
    .await;
    shop.scenario.start_consumer(accept()).await;

    let replay = |rule: &str| format!("replay {topic} --edit '{rule}' --yes");
    shop.user
        .expect_output(
            &replay(r#".pair[0] = "x""#),
            4,
            &["breaks the keyword type"],
        )
        .await;
    shop.user
        .expect_output(
            &replay(r#".day = "31.1.""#),
            0,
            &[".day does not have the format", "Done: 1 processed."],
        )
        .await;
    assert_eq!(
        serde_json::from_slice::<Value>(&replayed(&shop).await[0][5..]).expect("JSON"),
        json!({"day": "31.1.", "pair": [1]})
    );
}

#[tokio::test]
async fn branch_of_an_avro_union_is_found_and_kept() {
    let topic = "payload-union";
    let (shop, registry) = tokio::join!(RegistryScenario::start(topic), Registry::shared());
    let branches = ["shop.Created", "shop.Cancelled"];
    let union = branches.map(
        |name| json!({"type": "record", "name": name, "fields": [{"name": "id", "type": "int"}]}),
    );
    let fields = json!([{"name": "event", "type": union}, {"name": "last", "type": branches}]);
    let text = json!({"type": "record", "name": "shop.Change", "fields": fields}).to_string();
    let schema = Schema {
        format: Format::Avro,
        files: vec![("change.avsc", text)],
        message: None,
    };
    let event = |branch: usize, id: i64| json!({"-type": branches[branch], "id": id});
    let values: Vec<_> = (0..120)
        .map(|n| json!({"event": event(usize::from(n % 4 == 0), 1), "last": event(0, 2)}))
        .collect();
    let records = registry
        .serialize(topic, &schema, Framing::Confluent, &values)
        .await;
    shop.scenario
        .clients
        .request("produce", json!({"topic": topic, "records": records}))
        .await;
    let rules =
        json!({"default": "ACCEPT", "rules": [{"then": "REJECT", "value": records[0]["value"]}]});
    shop.scenario.start_consumer(rules).await;
    shop.scenario.until_open(topic, 30).await;
    let offsets = || {
        shop.scenario
            .clients
            .request("shareOffsets", json!({"group": topic}))
    };
    until("the group to finish", offsets, |offsets| {
        offsets[0]["lag"] == 0
    })
    .await;
    shop.configure(
        json!({"schemaRegistry": {"url": registry.confluent_url()}}),
        DlqReason::SchemasAvailable,
    )
    .await;

    let findings = shop.user.json(&format!("why {topic}"), 0).await["findings"].take();
    let filter = findings[0]["where"].as_str().expect("a finding");
    assert_contains(filter, &["@type", "shop.Cancelled"]);
    let replay =
        format!("replay {topic} --where '{filter}' --edit '.last = .event' --first-step 30 --yes");
    shop.user
        .expect_output(&replay, 0, &["Done: 30 processed."])
        .await;
    assert_eq!(
        Vec::from_iter(replayed(&shop).await.iter().map(|value| &value[5..])),
        [[2, 2, 2, 2]; 30]
    );
}

#[tokio::test]
async fn values_and_keys_without_a_schema_are_taken_for_what_they_are() {
    let topic = "payload-plain";
    let shop = RegistryScenario::start(topic).await;
    let user = &shop.user;
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::default());
    gzip.write_all(br#"{"packed":true}"#)
        .expect("the value is compressed");
    let records = [
        json!({"key": BASE64_STANDARD.encode(42_i64.to_be_bytes()), "value": base64(r#"{"items":[{"qty":0},{"qty":7}]}"#)}),
        with_header(
            &gzip.finish().expect("a gzip stream"),
            "content-encoding",
            "gzip",
        ),
        with_key(
            json!({"value": base64("{1:F01BANKBEBBAXXX}{2:I103}")}),
            "x;=1+1",
        ),
        with_header(b"\xa1aacabc", "content-type", "application/cbor"),
    ];
    shop.fail(&records).await;
    shop.scenario.start_consumer(accept()).await;

    for (flags, expected) in [
        ("--key 42", &[0][..]),
        ("--where .packed", &[1]),
        ("--where '$malformed'", &[]),
    ] {
        let messages = shop.messages(flags).await;
        assert_eq!(
            Vec::from_iter(messages.iter().map(|message| &message["offset"])),
            expected,
            "{flags}"
        );
    }
    user.expect_output(
        &format!("export {topic} --message 0@2 -o csv"),
        0,
        &[r#","x;=1+1","#],
    )
    .await;
    user.expect_output(&format!("message {topic} 0@0 -o yaml"), 0, &["offset: 0"])
        .await;
    let substitute = format!(r#"replay {topic} --message 0@3 --edit '. |= sub("abc"; "x")' --yes"#);
    user.expect_output(&substitute, 4, &["CBOR"]).await;
    let blocked = user
        .run(
            &format!("preview {topic} --message 0@1,0@3 --edit '.packed = false'"),
            4,
        )
        .await;
    assert!(
        blocked.contains("compressed") && !blocked.contains("redrive edit"),
        "{blocked}"
    );

    let rule = "(.items[] | select(.qty == 0) | .qty) = 1";
    user.run(&format!("replay {topic} --key 42 --edit '{rule}' --yes"), 0)
        .await;
    assert_eq!(
        replayed(&shop).await,
        [br#"{"items":[{"qty":1},{"qty":7}]}"#]
    );
}

#[tokio::test]
async fn diff_of_a_truncated_value_shows_every_change() {
    let topic = "payload-diff";
    let shop = RegistryScenario::start(topic).await;
    let note = "n".repeat(300);
    let start = |currency, status| {
        format!(
            r#"{{"currency":"{currency}","a":"{note}","status":"{status}","b":"{note}","iban":"CH93"#
        )
    };
    shop.fail(&[json!({"value": base64(&start("chf", "new"))})])
        .await;
    shop.scenario.start_consumer(accept()).await;
    let repaired = start("EUR", "PAID") + r#"0076"}"#;
    shop.user.write("repaired.json", &repaired);

    let mut edit = shop
        .user
        .run_on_terminal(&format!("edit {topic} 0@0 --file repaired.json"));
    assert_contains(
        &edit.wait_for("[y/N]").await,
        &["chf", "EUR", "new", "PAID", "CH930076"],
    );
    edit.press("y\n");
    edit.wait_for_exit(0).await;
    assert_eq!(replayed(&shop).await, [repaired.as_bytes()]);
}

#[tokio::test]
async fn schema_with_a_syntax_error_is_reported_at_once() {
    let topic = "payload-syntax";
    let shop = RegistryScenario::start(topic).await;
    let RegistryScenario { scenario, user } = &shop;
    shop.fail(&[json!({"value": BASE64_STANDARD.encode([2])})])
        .await;
    let schema = "{\"type\": \"record\", \"name\": \"Order\",\n \"fields\": [{\"name\": \"id\" \
                  \"type\": \"int\"}]}";
    shop.create(
        "ConfigMap",
        "broken",
        json!({"data": {"order.avsc": schema}}),
    )
    .await;
    shop.create(
        "ConfigMap",
        "valid",
        json!({"data": {"order.avsc": schema.replace("\"id\"", "\"id\",")}}),
    )
    .await;
    let spec = |name| json!({"schemas": [{"topic": topic, "configMap": {"name": name, "key": "order.avsc"}}]});
    shop.configure(spec("broken"), DlqReason::PayloadConfigInvalid)
        .await;

    user.expect_output(&format!("messages {topic}"), 0, &["order.avsc", "line 2"])
        .await;
    for flags in ["--where '.id == 1'", "--edit '.id = 2'"] {
        let output = user.run(&format!("preview {topic} {flags}"), 1).await;
        assert_eq!(output.matches("order.avsc").count(), 1, "{output}");
        assert_contains(&output, &["line 2", "Nothing was changed."]);
        assert!(
            !output.contains("Retrying") && !output.contains("Timed out"),
            "{output}"
        );
    }

    // A manifest may be applied before its schema, so its preview is still taken after the
    // correction.
    scenario
        .create_replay("declared", json!({"selection": {"where": [".id == 1"]}}))
        .await;
    scenario
        .until_replay("declared", "the cause", |status| {
            json!(status).to_string().contains("order.avsc")
        })
        .await;
    shop.configure(spec("valid"), DlqReason::SchemasAvailable)
        .await;
    assert_eq!(scenario.until_previewed("declared").await.messages, 1);
}
