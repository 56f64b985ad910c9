//! A manifest that is wrong about a dead-letter topic, a source topic or a retry topic.

use super::service::{Deployment, HeaderStyle, OrderService, all_but, produce_orders};
use super::{
    custom_queue, replayed_keys, until_contradicted, until_held, until_unconfirmed, until_verified,
    with_auto_replay,
};
use crate::frameworks::incident::fast_queue;
use crate::plugin::user::User;
use crate::support::{GroupScenario, resync_often, until};
use redrive::api::{QueueResource, conditions};
use serde_json::json;

const FAILED: [usize; 2] = [3, 7];

#[tokio::test]
async fn new_dead_letter_topic_after_an_upgrade_of_spring_is_named() {
    let name = "vf-renamed";
    let scenario = GroupScenario::start(name).await;
    let (old, new) = (format!("{name}.DLT"), &scenario.dead_letter_topic);
    scenario.base.clients.create_topic(&old, 2, json!({})).await;
    let service = Deployment::of(&scenario, HeaderStyle::Spring, &FAILED).start(&scenario);
    service.write_dead_letters_to(&old);
    service.take(&scenario, 0..5).await;

    let mut queue = with_auto_replay(fast_queue("Spring"));
    queue["topic"] = json!({"name": old});
    scenario.apply_queue(queue.clone()).await;
    service.until_processed(0..5).await;
    until_verified(&scenario, name).await;

    service.write_dead_letters_to(new);
    service.take(&scenario, 5..10).await;
    until_contradicted(&scenario, "TopicMismatch", &[new]).await;

    queue["topic"] = json!({"name": new});
    scenario.apply_named_queue("new", queue).await;
    service.until_processed(0..10).await;
    until_verified(&scenario, "new").await;
    until_verified(&scenario, name).await;
}

#[tokio::test]
async fn dead_letter_topic_that_was_always_wrong_leads_to_the_right_one() {
    resync_often();
    let name = "vf-elsewhere";
    let scenario = GroupScenario::start(name).await;
    let (wrong, right) = (format!("{name}.DLT"), &scenario.dead_letter_topic);
    let _service = OrderService::after(&scenario, HeaderStyle::Spring, 0..10, &FAILED).await;

    scenario
        .apply_queue(json!({"topic": {"name": wrong}}))
        .await;
    let ready = async || {
        let queue = scenario.queue(name).await;
        let ready = conditions::find(queue.conditions(), conditions::READY);
        ready.map(|ready| ready.message.clone()).unwrap_or_default()
    };
    until("the other topic", ready, |message| message.contains(right)).await;

    scenario
        .base
        .clients
        .create_topic(&wrong, 2, json!({}))
        .await;
    scenario
        .until_reason(name, conditions::READY, "TopicMismatch")
        .await;
    until_contradicted(&scenario, "TopicMismatch", &[right]).await;
}

#[tokio::test]
async fn failures_that_circle_through_the_dead_letter_topic_are_unconfirmed() {
    let name = "vf-circle";
    let scenario = GroupScenario::start(name).await;
    let deployment = Deployment {
        subscription: format!("^{name}.*"),
        ..Deployment::of(&scenario, HeaderStyle::Spring, &FAILED.repeat(2))
    };
    let service = deployment.start(&scenario);
    produce_orders(&scenario, name, 0..10).await;
    service.until_processed(0..10).await;

    scenario
        .apply_queue(with_auto_replay(fast_queue("Spring")))
        .await;
    until_contradicted(&scenario, "DeadLetterCycle", &[&scenario.dead_letter_topic]).await;
    until_unconfirmed(&scenario, FAILED.len()).await;
    assert_eq!(scenario.preview("all", json!({})).await.messages, 0);
    assert_eq!(replayed_keys(&scenario).await, [""; 0]);
    assert_eq!(service.processed(), Vec::from_iter(0..10));
}

#[tokio::test]
async fn messages_that_a_typo_in_the_source_topics_parked_are_sent_after_the_correction() {
    let name = "vf-sources";
    let scenario = GroupScenario::start(name).await;
    let service = OrderService::after(&scenario, HeaderStyle::Spring, 0..10, &FAILED).await;

    let mut queue = with_auto_replay(fast_queue("Spring"));
    queue["sourceTopics"] = json!(["vf-suorces"]);
    scenario.apply_queue(queue.clone()).await;
    until_held(&scenario, "UnknownSource").await;
    until_contradicted(
        &scenario,
        "SourceTopicMismatch",
        &["spec.sourceTopics", name],
    )
    .await;
    assert_eq!(service.processed(), all_but(0..10, &FAILED));

    queue["sourceTopics"] = json!([name]);
    scenario.apply_queue(queue).await;
    service.until_processed(0..10).await;
    scenario.until_open(0).await;
    until_verified(&scenario, name).await;
}

#[tokio::test]
async fn typo_in_the_selection_of_automatic_replay_is_named() {
    let name = "vf-selection";
    let scenario = GroupScenario::start(name).await;
    let service = OrderService::after(&scenario, HeaderStyle::Spring, 0..10, &FAILED).await;

    let mut queue = with_auto_replay(fast_queue("Spring"));
    queue["autoReplay"]["selection"] = json!({"sourceTopics": ["vf-selectoin"]});
    scenario.apply_queue(queue.clone()).await;
    let phrases = ["spec.autoReplay.selection.sourceTopics", name];
    until_contradicted(&scenario, "SourceTopicMismatch", &phrases).await;

    queue["autoReplay"]["selection"]["sourceTopics"] = json!([name]);
    scenario.apply_queue(queue).await;
    service.until_processed(0..10).await;
    until_verified(&scenario, name).await;
}

/// A service that hands its failures to a retry topic, and the worker that fails on them again.
struct RetryChain {
    scenario: GroupScenario,
    service: OrderService,
    worker: OrderService,
    /// The retry topic, and its worker's group.
    retry: String,
}

impl RetryChain {
    async fn start(scenario: GroupScenario, suffix: &str) -> Self {
        let retry = format!("{}{suffix}", scenario.base.name);
        let worker = Deployment::of(&scenario, HeaderStyle::Forwarding, &FAILED)
            .on_new_topic(&scenario, &retry)
            .await
            .start(&scenario);
        let service = Deployment::of(&scenario, HeaderStyle::Headers, &FAILED).start(&scenario);
        service.write_dead_letters_to(&retry);
        service.take(&scenario, 0..10).await;
        worker.until_committed(&FAILED).await;
        Self {
            scenario,
            service,
            worker,
            retry,
        }
    }
}

#[tokio::test]
async fn missing_or_mistyped_retry_topic_is_named() {
    let name = "vf-chain";
    let chain = RetryChain::start(GroupScenario::start(name).await, ".later").await;
    let RetryChain {
        scenario, retry, ..
    } = &chain;
    let phrases = ["spec.retryTopics", retry];

    let mut queue = custom_queue();
    scenario.apply_queue(queue.clone()).await;
    until_contradicted(scenario, "RetryTopicMismatch", &phrases).await;

    queue["retryTopics"] = json!([{"name": "vf-chain.latr", "groupId": retry}]);
    scenario.apply_queue(queue.clone()).await;
    until_contradicted(scenario, "RetryTopicMismatch", &phrases[..1]).await;

    queue["retryTopics"][0]["name"] = json!(retry);
    scenario.apply_queue(queue).await;
    until_verified(scenario, name).await;
    scenario.replay("all", json!({}), "AllSettled").await;
    chain.service.until_processed(0..10).await;
    assert_eq!(chain.worker.processed(), [0_usize; 0]);
}

#[tokio::test]
async fn retry_topic_as_the_dead_letter_topic_is_named() {
    let chain = RetryChain::start(GroupScenario::start("vf-early").await, "-retry").await;
    let mut queue = custom_queue();
    queue["topic"] = json!({"name": chain.retry});
    chain.scenario.apply_queue(queue).await;
    let phrases = ["spec.topic.name", "retry topic"];
    until_contradicted(&chain.scenario, "TopicMismatch", &phrases).await;
}

#[tokio::test]
async fn create_declares_the_topic_that_only_failures_pass_through() {
    let name = "vf-moving";
    let scenario = GroupScenario::start(name).await;
    // Staging has the orders that will fail too, and so has its own retry topic.
    let mut staging = Vec::new();
    for (suffix, orders) in [("staging", 0..10), ("staging-retry", 3..4)] {
        let service = Deployment::of(&scenario, HeaderStyle::Headers, &[])
            .on_new_topic(&scenario, &format!("{name}-{suffix}"))
            .await
            .start(&scenario);
        service.take(&scenario, orders).await;
        staging.push(service);
    }
    let chain = RetryChain::start(scenario, ".later").await;
    let scenario = &chain.scenario;

    let servers = scenario.base.kafka.direct();
    let create = format!("create {name} --bootstrap-server {servers} --yes");
    User::in_namespace(name).await.run(&create, 0).await;
    let declared = scenario.queue(name).await.spec.retry_topics;
    let names = Vec::from_iter(declared.iter().map(|retry| &retry.name));
    assert_eq!(names, [&chain.retry]);
    until_verified(scenario, name).await;
}

#[tokio::test]
async fn copied_manifest_is_reported_until_one_queue_is_deleted() {
    let name = "vf-copied";
    let scenario = GroupScenario::start(name).await;
    let service = Deployment::of(&scenario, HeaderStyle::Spring, &FAILED).start(&scenario);
    let queue = with_auto_replay(fast_queue("Spring"));
    scenario.apply_queue(queue.clone()).await;
    scenario.apply_named_queue("copy", queue).await;
    service.take(&scenario, 0..10).await;
    service.until_processed(0..10).await;

    for (queue, other) in [(name, "copy"), ("copy", name)] {
        let warning = scenario
            .until_reason(queue, conditions::DEGRADED, "ResourceConflict")
            .await;
        assert!(warning.contains(&format!("{name}/{other} ")), "{warning}");
    }
    let user = User::in_namespace(name).await;
    user.expect_output(&format!("show {name}"), 0, &["does not stop the other"])
        .await;
    assert_eq!(replayed_keys(&scenario).await.len(), FAILED.len());

    user.shell("kubectl delete cgdlq copy", 0).await;
    scenario
        .until_reason(name, conditions::DEGRADED, "NoWarnings")
        .await;
}
