//! Every format and framing decodes to the same fields, so that one filter works for all.

use super::gateway::Gateway;
use super::{RegistryScenario, with_key};
use crate::support::registry::{Framing, Registry, Schema, order};
use crate::support::until;
use redrive::api::DlqReason;
use serde_json::{Map, Value, json};

/// A float cannot hold this ID, and would round it to the other order's.
const ID: i64 = (1 << 53) + 1;

/// Returns the orders in the given encoding, keyed by `name`. Only the first matches the filter.
async fn orders(topic: &str, name: &str, schema: &Schema, framing: Framing) -> Vec<Value> {
    let values = [order(ID, "CHF"), order(ID - 1, "CHF"), order(ID, "EUR")];
    let records = Registry::shared()
        .await
        .serialize(&format!("{topic}-{name}"), schema, framing, &values)
        .await;
    records
        .into_iter()
        .map(|record| with_key(record, name))
        .collect()
}

/// Asserts that a list and an export find exactly one order of each named encoding.
async fn assert_filters(shop: &RegistryScenario, names: &[&str]) {
    let keys = format!(r#"$key | test("^({})$")"#, names.join("|"));
    let filter = format!(
        r#".id == {ID} and .total.currency == "CHF" and .total.cents == 1230 and .iban == null"#
    );
    let messages = shop
        .messages(&format!("--where '{keys}' --where '{filter}'"))
        .await;
    let mut found: Vec<_> = messages
        .iter()
        .map(|message| message["key"]["text"].as_str().expect("a key"))
        .collect();
    found.sort_unstable();
    assert_eq!(
        found,
        names,
        "all messages: {:#}",
        json!(shop.messages("").await)
    );

    let export = format!(
        "export {} --where '{keys}' --where '{filter}' 2>notes",
        shop.scenario.name
    );
    let exported = shop.user.run(&export, 0).await;
    assert_eq!(exported.lines().count(), names.len(), "{exported}");
    for line in exported.lines() {
        let value = &serde_json::from_str::<Value>(line).expect("JSON")["value"];
        assert_eq!(
            [&value["id"], &value["total"]["currency"]],
            [&json!(ID), &json!("CHF")],
            "{line}"
        );
    }
}

#[tokio::test]
async fn registry_formats_decode_and_filter() {
    let topic = "payload-formats";
    let (shop, registry, gateway) = tokio::join!(
        RegistryScenario::start(topic),
        Registry::shared(),
        Gateway::start()
    );
    let mut records = Vec::new();
    for (name, schema, framing) in [
        ("avro", Schema::avro_order(), Framing::Confluent),
        ("proto", Schema::protobuf_order(), Framing::Confluent),
        ("json", Schema::json_order(), Framing::Confluent),
        ("guid-avro", Schema::avro_order(), Framing::ConfluentGuid),
        (
            "guid-proto",
            Schema::protobuf_order(),
            Framing::ConfluentGuid,
        ),
        (
            "header-avro",
            Schema::avro_order(),
            Framing::ApicurioHeaders,
        ),
        (
            "header-proto",
            Schema::protobuf_order(),
            Framing::ApicurioHeaders,
        ),
        (
            "long-proto",
            Schema::protobuf_order(),
            Framing::ApicurioLongPrefix,
        ),
        (
            "short-avro",
            Schema::avro_order(),
            Framing::ApicurioShortPrefix,
        ),
    ] {
        records.extend(orders(topic, name, &schema, framing).await);
    }
    shop.fail(&records).await;

    shop.create("Secret", "ca", gateway.ca_secret()).await;
    shop.configure(gateway.spec("open"), DlqReason::SchemasAvailable)
        .await;
    assert_filters(&shop, &["avro", "guid-avro", "guid-proto", "json", "proto"]).await;

    let url = registry.apicurio_url();
    shop.configure(
        json!({"schemaRegistry": {"url": url}}),
        DlqReason::SchemasAvailable,
    )
    .await;
    assert_filters(
        &shop,
        &[
            "avro",
            "header-avro",
            "header-proto",
            "json",
            "long-proto",
            "proto",
        ],
    )
    .await;

    shop.configure(
        json!({"schemaRegistry": {"url": url, "idType": "GlobalId"}}),
        DlqReason::SchemasAvailable,
    )
    .await;
    assert_filters(&shop, &["header-avro", "long-proto", "short-avro"]).await;
}

#[tokio::test]
async fn config_map_schemas_decode_and_filter() {
    let topic = "payload-local";
    let (shop, registry) = tokio::join!(RegistryScenario::start(topic), Registry::shared());
    let avro = Schema::avro_order();
    let protobuf = Schema::protobuf_order();
    let mut records = orders(topic, "avro", &avro, Framing::None).await;
    records.extend(orders(topic, "proto", &protobuf, Framing::None).await);
    shop.fail(&records).await;
    let spec = |key: &str| {
        let config_map = json!({"name": "schemas", "key": key});
        json!({"schemas": [{"topic": topic, "configMap": config_map, "messageType": "shop.Order"}]})
    };

    shop.user
        .expect_output(
            &format!("dismiss {topic} --where '$malformed'"),
            1,
            &["may be valid with the right schema"],
        )
        .await;

    let condition = shop
        .configure(spec("order.avsc"), DlqReason::PayloadConfigInvalid)
        .await;
    assert!(
        condition
            .message
            .contains("ConfigMap schemas does not exist"),
        "{condition:?}"
    );
    shop.user
        .run(&format!("messages {topic} --where '.id > 0'"), 1)
        .await;
    let error = shop.messages("").await[0]["decodedValue"]["error"].to_string();
    assert!(
        error.contains("ConfigMap schemas does not exist"),
        "{error}"
    );

    let files = avro.files.iter().chain(&protobuf.files);
    let data: Map<_, _> = files
        .map(|(name, text)| (name.to_string(), json!(text)))
        .collect();
    let binary_data = json!({"order.binpb": registry.descriptor_set(&protobuf).await});
    shop.create(
        "ConfigMap",
        "schemas",
        json!({"data": data, "binaryData": binary_data}),
    )
    .await;
    for (key, name) in [
        ("order.avsc", "avro"),
        ("order.proto", "proto"),
        ("order.binpb", "proto"),
    ] {
        shop.configure(spec(key), DlqReason::SchemasAvailable).await;
        assert_filters(&shop, &[name]).await;
    }

    shop.scenario.apply_dlq(json!({})).await;
    let conditions = || async {
        json!(
            shop.scenario
                .dlqs()
                .get(topic)
                .await
                .expect("the queue")
                .conditions()
        )
    };
    until("SchemasReady to go", conditions, |all| {
        !all.to_string().contains("SchemasReady")
    })
    .await;
}
