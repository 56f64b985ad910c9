//! A queue of the wrong kind, and a share group whose queue cannot take effect.

use super::service::{HeaderStyle, OrderService};
use super::{VERIFIED, until_contradicted, until_share_reason};
use crate::plugin::user::{User, assert_contains};
use crate::queue::KafkaAdmin;
use crate::support::{GroupScenario, Scenario, reject, until};
use redrive::api::conditions;
use serde_json::json;

/// Starts a share consumer that rejects everything, and waits until it has rejected two records.
async fn lose_messages(scenario: &Scenario) {
    let Scenario { name, clients, .. } = scenario;
    let reset = "share.auto.offset.reset";
    clients
        .configure("GROUP", name, reset, Some("earliest"))
        .await;
    clients.produce(name, 2, 1).await;
    scenario.start_consumer(reject()).await;
    let log = || clients.request("seen", json!({"name": name}));
    until("the rejections", log, |log| {
        log["deliveries"][1].is_object()
    })
    .await;
}

#[tokio::test]
async fn share_queue_for_a_spring_service_names_the_other_kind() {
    let scenario = GroupScenario::start("vf-not-shared").await;
    let _service = OrderService::after(&scenario, HeaderStyle::Spring, 0..4, &[2]).await;
    scenario.base.apply_dlq(json!({})).await;
    let verified = until_share_reason(&scenario.base, VERIFIED, "NotAShareGroup").await;
    assert_eq!(verified.status, "False");
    assert_contains(&verified.message, &["ConsumerGroupDLQ"]);
}

#[tokio::test]
async fn consumer_queue_for_a_share_group_names_the_other_kind_and_keeps_the_warning() {
    // A status lists only the first groups in the alphabet.
    let name = "a-vf-shared";
    let scenario = GroupScenario::start(name).await;
    lose_messages(&scenario.base).await;
    scenario.apply_queue(json!({})).await;
    until_contradicted(&scenario, "NotAConsumerGroup", &["ShareGroupDLQ"]).await;

    scenario
        .base
        .apply_dlq(json!({"groupId": "vf-unrelated"}))
        .await;
    let other = scenario.base.until_dlq(conditions::READY, "True").await;
    let broker = other.status.and_then(|status| status.broker);
    let groups = broker.unwrap_or_default().groups_without_dlq;
    assert!(groups.contains(&name.into()), "{groups:?}");
}

#[tokio::test]
async fn typo_in_a_group_config_says_that_failures_are_lost() {
    let scenario = Scenario::start("vf-config").await;
    lose_messages(&scenario).await;
    let typo = "share.delivery.count.limt";
    scenario
        .apply_dlq(json!({"groupConfig": {typo: "3"}}))
        .await;
    let ready = until_share_reason(&scenario, conditions::READY, "InvalidConfig").await;
    assert_eq!(ready.status, "False");
    assert_contains(&ready.message, &[typo, "are lost"]);
    let user = User::in_namespace(&scenario.namespace).await;
    user.expect_output("check", 1, &["queue FAIL vf-config:", typo])
        .await;

    let correct = json!({"groupConfig": {"share.delivery.count.limit": "3"}});
    scenario.apply_dlq(correct).await;
    let ready = until_share_reason(&scenario, conditions::READY, "Ready").await;
    assert!(!ready.message.contains("are lost"), "{}", ready.message);
    user.run("check", 0).await;
    user.expect_output("check vf-confg", 1, &["Did you mean vf-config?"])
        .await;
    user.expect_output("check -n vf-confg", 1, &["There is no namespace vf-confg"])
        .await;
    scenario.clients.produce(&scenario.name, 1, 1).await;
    until(
        "a dead letter",
        || scenario.dead_letters(),
        |records| !records.is_empty(),
    )
    .await;
}

#[tokio::test]
async fn topic_name_as_the_group_leads_to_the_group_that_reads_it() {
    let scenario = Scenario::start("vf-namesake").await;
    let Scenario { name, clients, .. } = &scenario;
    // A status lists only the first groups in the alphabet.
    let group = "a-thumbnailer";
    clients
        .start_share_consumer(group, group, name, reject())
        .await;
    scenario.apply_dlq(json!({})).await;
    let verified = until_share_reason(&scenario, VERIFIED, "GroupNotSeen").await;
    assert_eq!(verified.status, "False");
    assert_contains(&verified.message, &[&format!("Did you mean {group:?}?")]);
}

#[tokio::test]
async fn selection_of_a_topic_that_the_share_group_does_not_read_is_named() {
    let scenario = Scenario::start("vf-unread").await;
    lose_messages(&scenario).await;
    let selecting = |topic: &str| json!({"autoReplay": {"selection": {"sourceTopics": [topic]}}});
    scenario.apply_dlq(selecting("vf-unraed")).await;
    let ready = until_share_reason(&scenario, conditions::READY, "SourceTopicMismatch").await;
    let phrases = ["spec.autoReplay.selection.sourceTopics", &scenario.name];
    assert_contains(&ready.message, &phrases);

    scenario.apply_dlq(selecting(&scenario.name)).await;
    until_share_reason(&scenario, VERIFIED, "Verified").await;
}
