//! A format that has no preset.

use super::handmade::{commit, replayed, start_consumer, write_dead_letters};
use super::incident::fast_queue;
use super::{ReplayTotals, counts};
use crate::support::{GroupScenario, base64};
use redrive::api::SettlementStrength;
use serde_json::json;

#[tokio::test]
async fn mapping_locates_filters_and_strips() {
    let name = "fw-custom";
    let scenario = GroupScenario::start(name).await;
    let clients = &scenario.base.clients;
    clients.produce(name, 3, 1).await;
    commit(&scenario, name, name, 3).await;
    let dead_letter = |offset: i64, service: &str| {
        let headers = [
            ("from", format!("kafka://topic/{name}")),
            ("from-partition", "0".into()),
            ("from-offset", offset.to_string()),
            ("service", service.into()),
            ("failure", "Billing.NoIban".into()),
            ("retry-count", "3".into()),
            ("tenant", "acme".into()),
        ];
        let (key, value) = (base64(&format!("k{offset}")), base64(&format!("v{offset}")));
        json!({"key": key, "value": value, "partition": 0, "headers": headers.map(|(name, value)| (name, base64(&value)))})
    };
    let records = vec![
        dead_letter(0, "billing"),
        dead_letter(1, "shipping"),
        dead_letter(2, "billing"),
    ];
    write_dead_letters(&scenario, records, "none").await;
    // Only a copy has headers to strip.
    clients
        .request(
            "deleteRecords",
            json!({"topic": name, "partition": 0, "before": 1}),
        )
        .await;
    start_consumer(&scenario, name, name).await;

    let mut queue = fast_queue("Custom");
    queue["custom"] = json!({
        "topic": {"header": "from", "trimPrefix": "kafka://topic/"},
        "partition": {"header": "from-partition"},
        "offset": {"header": "from-offset"},
        "owner": {"header": "service", "value": "billing"},
        "error": {"class": ["failure"]},
        "strip": ["retry-"],
        "copy": "Exact",
    });
    scenario.apply_queue(queue).await;
    scenario.until_open(2).await;
    let status = scenario.replay("all", json!({}), "AllSettled").await;
    assert_eq!(
        counts(&status),
        ReplayTotals {
            sent: 2,
            settled: 2,
            returned: 0
        }
    );
    let preview = status.preview.expect("a preview");
    assert_eq!(preview.settlement, Some(SettlementStrength::NoFailureSeen));
    assert_eq!(preview.sample[0].message, "Billing.NoIban");
    let copy = ("v0".into(), vec!["tenant".into()]);
    let original = ("v2".into(), vec!["app.id".into(), "app.null".into()]);
    assert_eq!(replayed(&scenario).await, [copy, original]);
}
