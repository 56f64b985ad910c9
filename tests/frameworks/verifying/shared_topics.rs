//! Two services that write to one dead-letter topic, and the queues that `create` makes for them.

use super::service::{Deployment, HeaderStyle, OrderService, all_but};
use super::{
    custom_queue, replayed_keys, until_contradicted, until_held, until_verified, with_auto_replay,
};
use crate::frameworks::incident::fast_queue;
use crate::frameworks::shapes::shorten_waits;
use crate::plugin::user::{User, assert_contains};
use crate::support::{GroupScenario, base64};
use serde_json::json;
use std::ops::Range;

const ORDERS: Range<usize> = 0..40;
const FAILED: [usize; 2] = [3, 7];
const REFUNDS: Range<usize> = 100..112;
/// At the offsets of these refunds, the first service has healthy orders.
const FAILED_REFUNDS: [usize; 3] = [102, 105, 109];
/// Staging fails more often than production, and once on the same order.
const FAILED_IN_STAGING: [usize; 4] = [2, 5, 7, 9];

#[derive(Clone, Copy, PartialEq)]
enum SecondFails {
    BeforeCreate,
    AfterCreate,
}

/// The scenario's own service, which has taken its orders, and a second one that has not.
struct Neighbors {
    scenario: GroupScenario,
    user: User,
    first: OrderService,
    second: OrderService,
    /// The second service's topic, group and queue.
    second_name: String,
}

impl Neighbors {
    async fn start(name: &str, suffix: &str, style: HeaderStyle, failures: [&[usize]; 2]) -> Self {
        let scenario = GroupScenario::start(name).await;
        let second_name = format!("{name}-{suffix}");
        let second = Deployment::of(&scenario, style, failures[1])
            .on_new_topic(&scenario, &second_name)
            .await
            .start(&scenario);
        Self {
            first: OrderService::after(&scenario, style, ORDERS, failures[0]).await,
            user: User::in_namespace(name).await,
            scenario,
            second,
            second_name,
        }
    }

    async fn try_create(&self, group: &str, code: i32) -> String {
        let topic = &self.scenario.dead_letter_topic;
        let servers = self.scenario.base.kafka.direct();
        let flags = format!("--dead-letter-topic {topic} --bootstrap-server {servers} --yes");
        self.user
            .run(&format!("create {group} {flags}"), code)
            .await
    }

    async fn create(&self, group: &str) {
        self.try_create(group, 0).await;
        shorten_waits(&self.user, group).await;
        let spec = self.scenario.queue(group).await.spec;
        assert_eq!(spec.source_topics, [group]);
        assert!(spec.retry_topics.is_empty(), "{:?}", spec.retry_topics);
    }

    /// Replays one queue after the other. Each service must get its own failures and no others.
    async fn assert_each_gets_its_own(&self, when: SecondFails, orders: Range<usize>) {
        let (scenario, name) = (&self.scenario, &self.scenario.base.name);
        if when == SecondFails::AfterCreate {
            self.create(name).await;
        }
        self.second.take(scenario, orders.clone()).await;
        if when == SecondFails::BeforeCreate {
            self.create(name).await;
        }

        let before = self.second.processed();
        self.user.run(&format!("replay {name} --yes"), 0).await;
        self.first.until_processed(ORDERS).await;
        scenario.until_open(0).await;
        assert_eq!(self.second.processed(), before);

        let second = &self.second_name;
        self.create(second).await;
        self.user.run(&format!("replay {second} --yes"), 0).await;
        self.second.until_processed(orders).await;
        assert_eq!(replayed_keys(scenario).await, ["order-3", "order-7"]);
        until_verified(scenario, name).await;
        until_verified(scenario, second).await;
    }
}

async fn with_refunds(name: &str) -> Neighbors {
    Neighbors::start(
        name,
        "refunds",
        HeaderStyle::Uri,
        [&FAILED, &FAILED_REFUNDS],
    )
    .await
}

async fn with_staging(name: &str, style: HeaderStyle) -> Neighbors {
    Neighbors::start(name, "staging", style, [&FAILED, &FAILED_IN_STAGING]).await
}

#[tokio::test]
async fn second_service_fails_before_create() {
    let shop = with_refunds("vf-two-before").await;
    shop.assert_each_gets_its_own(SecondFails::BeforeCreate, REFUNDS)
        .await;
}

#[tokio::test]
async fn second_service_fails_after_create() {
    let shop = with_refunds("vf-two-after").await;
    shop.assert_each_gets_its_own(SecondFails::AfterCreate, REFUNDS)
        .await;
}

#[tokio::test]
async fn staging_fails_before_create() {
    let shop = with_staging("vf-copy-before", HeaderStyle::TopicOnly).await;
    shop.assert_each_gets_its_own(SecondFails::BeforeCreate, ORDERS)
        .await;
}

#[tokio::test]
async fn staging_fails_after_create() {
    let shop = with_staging("vf-copy-after", HeaderStyle::Headers).await;
    shop.assert_each_gets_its_own(SecondFails::AfterCreate, ORDERS)
        .await;
}

#[tokio::test]
async fn failures_of_staging_alone_make_no_queue_for_production() {
    let name = "vf-copy-alone";
    let shop = Neighbors::start(
        name,
        "staging",
        HeaderStyle::Headers,
        [&[], &FAILED_IN_STAGING],
    )
    .await;
    shop.second.take(&shop.scenario, ORDERS).await;
    let rejection = shop.try_create(name, 1).await;
    assert_contains(&rejection, &["topics that this group does not read"]);
}

#[tokio::test]
async fn failures_of_a_busy_staging_do_not_hide_those_of_production() {
    let failures = Vec::from_iter(ORDERS);
    let name = "vf-copy-busy";
    let shop = Neighbors::start(name, "staging", HeaderStyle::Headers, [&FAILED, &failures]).await;
    shop.second.take(&shop.scenario, ORDERS).await;
    shop.create(name).await;
    shop.user.run(&format!("replay {name} --yes"), 0).await;
    shop.first.until_processed(ORDERS).await;
    assert_eq!(replayed_keys(&shop.scenario).await, ["order-3", "order-7"]);
}

#[tokio::test]
async fn constant_topic_holds_the_failures_of_a_second_service() {
    let name = "vf-constant";
    let shop = with_refunds(name).await;
    let scenario = &shop.scenario;
    let mut queue = with_auto_replay(fast_queue("Custom"));
    queue["custom"] = json!({
        "topic": {"value": name},
        "partition": {"header": "original-partition"},
        "offset": {"header": "original-offset"},
    });
    scenario.apply_queue(queue.clone()).await;
    shop.first.until_processed(ORDERS).await;

    shop.second.take(scenario, REFUNDS).await;
    let fields = ["spec.custom.topic", "original-destination"];
    until_contradicted(scenario, "PositionMismatch", &fields).await;
    until_held(scenario, "PositionsDisputed").await;

    queue["custom"]["topic"] =
        json!({"header": "original-destination", "trimPrefix": "kafka://topic/"});
    queue["sourceTopics"] = json!([name]);
    scenario.apply_queue(queue).await;
    scenario.until_open(0).await;
    assert_eq!(replayed_keys(scenario).await, ["order-3", "order-7"]);
    assert_eq!(shop.first.processed(), Vec::from_iter(ORDERS));
    assert_eq!(shop.second.processed(), all_but(REFUNDS, &FAILED_REFUNDS));
}

#[tokio::test]
async fn failures_of_a_group_that_is_gone_are_not_sent_as_ours() {
    let name = "vf-gone-group";
    let scenario = GroupScenario::start(name).await;
    let service = OrderService::after(&scenario, HeaderStyle::WithGroup, 0..1, &FAILED).await;
    // The other group's dead letters surround ours, so that the ends of the topic show none of ours.
    let fail_in_other_group = async |orders: Range<usize>| {
        let records = Vec::from_iter(orders.map(|id| {
            let headers = json!([
                ["source-topic", base64(name)],
                ["source-partition", base64("0")],
                ["source-offset", base64(&id.to_string())],
                ["consumer-group", base64("long-gone")],
            ]);
            json!({"key": base64(&format!("order-{id}")), "partition": 0, "headers": headers})
        }));
        let request = json!({"topic": scenario.dead_letter_topic, "records": records});
        scenario.base.clients.request("produce", request).await;
    };
    fail_in_other_group(0..1).await;
    service.take(&scenario, 1..ORDERS.end).await;
    fail_in_other_group(10..ORDERS.end).await;

    let mut queue = with_auto_replay(custom_queue());
    scenario.apply_queue(queue.clone()).await;
    until_contradicted(&scenario, "OwnerMismatch", &["consumer-group"]).await;
    service.until_processed(ORDERS).await;

    queue["custom"]["owner"] = json!({"header": "consumer-group"});
    scenario.apply_queue(queue).await;
    scenario.until_open(0).await;
    assert_eq!(replayed_keys(&scenario).await, ["order-3", "order-7"]);
    assert_eq!(service.processed(), Vec::from_iter(ORDERS));
}

#[tokio::test]
async fn queue_of_another_reader_is_told_to_check_its_group() {
    let name = "vf-other-reader";
    let scenario = GroupScenario::start(name).await;
    let healthy = Deployment::of(&scenario, HeaderStyle::Spring, &[]);
    let failing = Deployment {
        group: format!("{name}-billing"),
        failures: FAILED.into(),
        ..healthy.clone()
    };
    let (healthy, _failing) = (healthy.start(&scenario), failing.start(&scenario));
    healthy.take(&scenario, ORDERS).await;

    let mut queue = with_auto_replay(fast_queue("Custom"));
    queue["custom"] = json!({
        "topic": {"header": "kafka_dlt-original-topic"},
        "partition": {"header": "kafka_dlt-original-partition", "encoding": "BigEndian"},
        "offset": {"header": "kafka_dlt-original-offset", "encoding": "BigEndian"},
    });
    scenario.apply_queue(queue).await;
    until_contradicted(&scenario, "OwnerMismatch", &["spec.groupId"]).await;
    until_held(&scenario, "PositionsDisputed").await;
    assert_eq!(healthy.processed(), Vec::from_iter(ORDERS));
}
