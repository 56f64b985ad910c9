//! The service that the guides describe: a topic of orders, and the groups that read it.

use super::reader::Names;
use crate::support::frameworks::JavaApplication;
use crate::support::{Kafka, Scenario, accept, base64, until};
use serde_json::{Value, json};
use std::ops::Range;

/// The orders whose amount has a decimal comma.
pub const MALFORMED: [usize; 3] = [1029, 1064, 1101];

pub fn is_swiss(id: usize) -> bool {
    id * 37 % 11 < 2
}

pub fn amount(id: usize) -> usize {
    10 + id * 7 % 90
}

fn order(id: usize) -> String {
    let amount = if MALFORMED.contains(&id) {
        r#""12,50""#.into()
    } else {
        format!("{}.5", amount(id))
    };
    let currency = if is_swiss(id) {
        "CHF"
    } else {
        ["EUR", "USD"][id % 2]
    };
    format!(r#"{{"id":{id},"amount":{amount},"currency":"{currency}"}}"#)
}

/// The Spring service fails on the Swiss ones until it is fixed.
fn payment(id: usize) -> String {
    let iban = if is_swiss(id) {
        "null"
    } else {
        r#""DE89370400440532013000""#
    };
    format!(
        r#"{{"id":{id},"customer":"customer-{}","iban":{iban}}}"#,
        id % 37
    )
}

/// Returns consumer rules that give these orders the verdict, unless they are edited.
pub fn failing(ids: impl IntoIterator<Item = usize>, verdict: &str) -> Value {
    let rules = Vec::from_iter(
        ids.into_iter()
            .map(|id| json!({"then": verdict, "value": base64(&order(id))})),
    );
    json!({"default": "ACCEPT", "rules": rules})
}

pub struct GuideShop {
    /// The scenario, whose name is also that of the group and its queue.
    pub scenario: Scenario,
    pub names: Names,
    pub topic: String,
}

impl GuideShop {
    pub async fn without_queue(tag: &str, group: &str) -> Self {
        Self::on(Kafka::shared().await, tag, group).await
    }

    /// The topic has one partition, so that lists have the same order in every run.
    pub async fn on(kafka: &'static Kafka, tag: &str, group: &str) -> Self {
        let mut names = Names::tagged(tag);
        names.insert(&names.actual("kafka.shop.svc:9092"), &kafka.proxied());
        let topic = names.actual("orders");
        kafka.clients().create_topic(&topic, 1, json!({})).await;

        let mut scenario = Scenario::start_with_topic(kafka, &names.actual("shop"), 1).await;
        scenario.name = names.actual(group);
        Self {
            scenario,
            names,
            topic,
        }
    }

    pub async fn with_share_group(tag: &str, group: &str) -> Self {
        let shop = Self::without_queue(tag, group).await;
        shop.start_share_group().await;
        shop
    }

    /// Starts a share consumer, with a queue like the one that `create` gives a new group.
    pub async fn start_share_group(&self) {
        let Scenario { clients, name, .. } = &self.scenario;
        let spec = json!({
            "copyRecords": true,
            "topic": {"config": {"retention.ms": "2592000000"}},
        });
        self.scenario.apply_dlq(spec).await;
        self.scenario.until_dlq("Ready", "True").await;
        clients
            .start_share_consumer(name, name, &self.topic, accept())
            .await;
    }

    pub async fn start_spring(&self) -> JavaApplication {
        let Scenario {
            clients,
            kafka,
            name,
            ..
        } = &self.scenario;
        clients
            .create_topic(&self.names.actual("orders-dlt"), 1, json!({}))
            .await;
        JavaApplication::deploy(
            "spring",
            name,
            &[
                ("bootstrap", &kafka.direct()),
                ("topic", &self.topic),
                ("group", name),
            ],
        )
    }

    pub async fn deploy(&self, rules: Value) {
        self.scenario
            .clients
            .change_rules(&self.scenario.name, rules)
            .await;
    }

    /// Produces orders, and waits until the share group has finished with them.
    pub async fn order(&self, ids: Range<usize>) {
        self.produce(ids, order).await;
        let offsets = || {
            self.scenario
                .clients
                .request("shareOffsets", json!({"group": self.scenario.name}))
        };
        until("the group to finish", offsets, |offsets| {
            offsets[0]["lag"] == 0
        })
        .await;
    }

    /// Produces payments, and waits until the Spring service has committed them.
    pub async fn pay(&self, ids: impl Iterator<Item = usize>) {
        let last = self.produce(ids, payment).await;
        let offsets = || {
            self.scenario
                .clients
                .request("consumerOffsets", json!({"group": self.scenario.name}))
        };
        until("the group to commit", offsets, |offsets| {
            offsets[0]["offset"].as_i64() > Some(last)
        })
        .await;
    }

    /// Returns the last offset.
    pub async fn produce(
        &self,
        ids: impl Iterator<Item = usize>,
        value: fn(usize) -> String,
    ) -> i64 {
        let record =
            |id: usize| json!({"key": base64(&format!("order-{id}")), "value": base64(&value(id))});
        let records = Vec::from_iter(ids.map(record));
        let sent = self
            .scenario
            .clients
            .request("produce", json!({"topic": self.topic, "records": records}))
            .await;
        sent[records.len() - 1]["offset"]
            .as_i64()
            .expect("an offset")
    }

    /// Produces these orders while the consumer rejects the Swiss ones. No others may be open.
    pub async fn reject_swiss(&self, ids: Range<usize>) {
        let swiss = Vec::from_iter(ids.clone().filter(|id| is_swiss(*id)));
        self.deploy(failing(swiss.clone(), "REJECT")).await;
        self.order(ids).await;
        self.until_open(swiss.len()).await;
    }

    pub async fn until_open(&self, count: usize) {
        self.scenario.until_open(&self.scenario.name, count).await;
    }

    /// Asserts that a share consumer accepts exactly these orders, once each.
    pub async fn assert_processed(&self, consumer: &str, ids: impl Iterator<Item = usize>) {
        let expected = Vec::from_iter(ids.map(|id| Some(id as u64)));
        let consumer = self.names.actual(consumer);
        let accepted = || self.scenario.clients.accepted(&consumer);
        let accepted = until("every order", accepted, |values| {
            values.len() >= expected.len()
        })
        .await;

        let mut actual = Vec::from_iter(
            accepted
                .iter()
                .map(|value| value.parse::<Value>().ok()?["id"].as_u64()),
        );
        actual.sort();
        assert_eq!(actual, expected, "{consumer}");
    }
}
