//! Messages without a position that have several dead letters, a script's copy or a late return.

use super::{FAILED, ORDERS, ParsingScenario, STOPPED, order, record};
use crate::frameworks::handmade::{
    RECOVERER, fail_records, replayed, start_consumer, write_dead_letters,
};
use crate::frameworks::{ReplayTotals, counts};
use crate::plugin::user::assert_contains;
use crate::support::{GroupScenario, base64, reason, until};
use serde_json::json;

impl ParsingScenario {
    /// Returns the address of one of an order's dead letters.
    async fn address_of(&self, id: usize) -> String {
        let text = format!(r#""id": {id},"#);
        let dead_letters = self.scenario.dead_letters().await;
        let found = dead_letters
            .iter()
            .find(|record| {
                String::from_utf8_lossy(record.value.as_deref().unwrap()).contains(&text)
            })
            .unwrap();
        format!("{}@{}", found.partition, found.offset)
    }
}

#[tokio::test]
async fn second_dead_letter_closes_with_the_first() {
    let shop = ParsingScenario::start("og-twice", "plain", 1).await;
    write_dead_letters(
        &shop.scenario,
        vec![json!({"value": base64(&order(10))})],
        "none",
    )
    .await;
    shop.shorten_grace_period().await;
    shop.scenario.until_open(FAILED + 1).await;
    shop.fix();

    let message = format!("--message {}", shop.address_of(10).await);
    for (verb, open) in [("dismiss", FAILED - 1), ("reopen", FAILED + 1)] {
        let command = format!("{verb} og-twice {message} --reason test -y");
        shop.user.expect_output(&command, 0, &["1 message"]).await;
        shop.scenario.until_open(open).await;
    }

    assert_contains(&shop.replay(&message, 0).await, &["6 other"]);
    shop.scenario.until_open(FAILED - 1).await;
    shop.replay("", 0).await;
    shop.assert_received_all_but(&[]);
    shop.scenario.until_open(0).await;
}

#[tokio::test]
async fn identical_record_is_unconfirmed_and_can_be_sent() {
    let shop = ParsingScenario::open("og-identical", "plain", 1).await;
    shop.produce(
        &shop.name,
        vec![record(3, "k3"), record(3, "k3"), record(10, "k10")],
    )
    .await;
    shop.scenario.until_committed().await;
    shop.create().await;
    shop.shorten_grace_period().await;
    shop.fix();

    assert_contains(&shop.replay("", 0).await, &["unconfirmed"]);
    assert_eq!(shop.received().len(), 2);
    shop.scenario.until_open(1).await;
    shop.replay("--unconfirmed", 0).await;
    assert_eq!(
        Vec::from_iter(shop.received().iter().map(|seen| &seen[2])),
        ["k3", "k10", "k3"]
    );
}

#[tokio::test]
async fn late_return_stops_the_replay() {
    let shop = ParsingScenario::start("og-late", "late", 1).await;
    assert_contains(&shop.replay("", STOPPED).await, &["failed again"]);
    assert_eq!(shop.received().len(), ORDERS - FAILED);
}

#[tokio::test]
async fn return_after_the_end_corrects_the_result_and_the_log() {
    let shop = ParsingScenario::start("og-after", "late", 1).await;
    shop.shorten_grace_period().await;
    shop.scenario
        .replay("all", json!({"strategy": "AllAtOnce"}), "AllSettled")
        .await;

    let status = async || shop.scenario.base.replay("all").await.status.unwrap();
    let status = until("the returns", status, |status| counts(status).returned == 7).await;
    assert_eq!(reason(&status), "MessagesReturned");
    assert_eq!(
        counts(&status),
        ReplayTotals {
            sent: 7,
            settled: 0,
            returned: 7
        }
    );
    shop.user
        .expect_output(
            "status all",
            STOPPED,
            &["7 failed again", "gracePeriodSeconds"],
        )
        .await;
    shop.user.shell("kubectl delete dlqreplay all", 0).await;
    shop.user
        .expect_output("log og-after", 0, &["7 failed again"])
        .await;

    shop.fix();
    shop.replay("", 0).await;
    shop.assert_received_all_but(&[]);
}

#[tokio::test]
async fn copy_without_its_key_counts_as_republished() {
    let scenario = GroupScenario::start("og-keyless").await;
    fail_records(&scenario, RECOVERER, 2).await;
    let copy = json!({"topic": "og-keyless", "records": [{"value": base64("v0")}]});
    scenario.base.clients.request("produce", copy).await;
    start_consumer(&scenario, "og-keyless", "og-keyless").await;
    scenario.apply_queue(json!({})).await;

    scenario
        .replay(
            "all",
            json!({"selection": {"skipRepublished": true}}),
            "AllSettled",
        )
        .await;
    let sent = replayed(&scenario).await;
    assert_eq!(Vec::from_iter(sent.iter().map(|(value, _)| value)), ["v1"]);
}
