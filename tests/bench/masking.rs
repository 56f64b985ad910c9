//! Exports 1 KiB JSON messages with and without masks.

use super::filtering::json_order;
use super::{DEFAULT_LAYOUT, env_number, fill_with, print_comparison, start_scenario};
use crate::query::{new_pager, round_trip, run_query};
use crate::support::{Scenario, until};
use bytes::Bytes;
use redrive::api::dlq_query::{ExportQuestion, MessagesQuestion};
use serde_json::{Value, json};
use std::time::{Duration, Instant};

#[tokio::test]
#[ignore = "benchmark: run with make bench"]
async fn export_with_masks() {
    // Many more would measure the limit on bytes per minute instead.
    let count = env_number("BENCH_LETTERS", 20_000);
    let scenario = start_scenario("bench-masking", 2, 1).await;
    fill_with(&scenario, count, order_with_card, DEFAULT_LAYOUT).await;
    let masks = json!({"mask": [{"path": ".payment.iban", "keepLast": 4}, {"field": "email"}, {"path": "$headers.authorization"}]});
    let patterns =
        json!({"mask": [{"pattern": "CardNumber", "keepLast": 4}, {"pattern": "Email"}]});
    // The first export warms up the broker and the operator.
    export(&scenario, count, json!({"columns": [".orderId"]})).await;
    for (label, payload) in [("three masks", masks), ("both patterns", patterns)] {
        let masked = export(&scenario, count, payload).await;
        let plain = export(&scenario, count, json!({"columns": [".orderId"]})).await;
        print_comparison(
            &format!("exporting {count} JSON messages with {label} vs. without"),
            masked,
            plain,
        );
    }
}

/// Each pattern has a match in every message.
fn order_with_card(index: usize) -> Bytes {
    let mut order: Value = serde_json::from_slice(&json_order(index)).expect("JSON");
    order["payment"]["card"] = json!("4012888888881881");
    order["email"] = json!(format!("customer{index}@example.com"));
    order.to_string().into()
}

async fn export(scenario: &Scenario, count: usize, payload: Value) -> Duration {
    let has_masks = payload.get("mask").is_some();
    let kafka = json!({"bootstrapServers": scenario.kafka.direct()});
    scenario
        .apply_dlq(json!({"kafka": kafka, "topic": {"partitions": 1}, "payload": payload}))
        .await;
    let is_masked = async || {
        run_query::<MessagesQuestion>(scenario, json!({"limit": 1}))
            .await
            .messages[0]
            .masked
    };
    until("the new spec", is_masked, |is_masked| {
        *is_masked == has_masks
    })
    .await;
    let mut pager = new_pager::<ExportQuestion>(scenario, json!({}));
    let (mut exported, mut elapsed) = (0, Duration::ZERO);
    while let Some(query) = pager.next_query() {
        // Decrypting a page takes the client as long with masks as without, which would make them
        // look cheaper.
        let start = Instant::now();
        let answered = round_trip(scenario, &query).await;
        elapsed += start.elapsed();
        pager.take(&answered).expect("the query succeeds");
        exported += pager.answer.as_ref().map_or(0, |page| page.messages.len());
    }
    assert_eq!(exported, count + 2);
    elapsed
}
