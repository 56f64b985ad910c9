//! What goes wrong for other teams, while a bystander has an incident with a correct manifest.

use super::incident::{Incident, RESYNC};
use super::service::ensure_topic;
use super::setups::NEIGHBOR_DEAD_LETTERS;
use crate::api_server::kafka_spec;
use crate::kafka::log::record;
use crate::kafka::{Kafka, OTHER_GROUP, TopicFault};
use crate::system::{Millis, now};
use crate::world::World;
use redrive::api::ConsumerGroupDLQ;
use serde_json::json;

pub const STRANGER_QUEUE: &str = "stranger";
/// One resembles a dead-letter topic of the source, and one has a conventional name for the group's.
const SIMILAR_TOPICS: [&str; 2] = ["orders-eu-dlt", "billing-dlq"];
const DRAIN_TIMEOUT: Millis = 2 * RESYNC;

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Mishap {
    Nothing,
    SimilarTopics(TopicFault),
    /// There are more than any reader's limit.
    ManySimilarTopics,
    /// Another queue on the same connection has such a dead-letter topic.
    QueueTopic(TopicFault),
    LostSecret,
}

impl Mishap {
    pub fn all() -> Vec<Self> {
        let mut all = vec![Self::Nothing, Self::ManySimilarTopics, Self::LostSecret];
        for fault in [
            TopicFault::Damaged,
            TopicFault::Leaderless,
            TopicFault::Stalled,
        ] {
            all.extend([Self::SimilarTopics(fault), Self::QueueTopic(fault)]);
        }
        all
    }
}

/// Keeps the similar topics growing, so that every reader has to fetch from them.
pub fn write_to_similar_topics(kafka: &mut Kafka) {
    for topic in SIMILAR_TOPICS {
        ensure_topic(kafka, topic);
        kafka.logs(topic)[0].append_plain(record(Some("theirs".into()), now()));
    }
}

impl World<Incident> {
    /// The bystander must drain as if nothing had happened, without a hold or a complaint.
    pub fn run_as_bystander(&mut self, mishap: Mishap) {
        let manifest = self.workload.setup.manifest.clone();
        self.workload.findings.is_correct = true;
        self.apply(&manifest);
        self.cause(mishap);
        self.run_incident();
        self.run_until(DRAIN_TIMEOUT, Self::is_healed);
        self.check_drained();
        self.check_deliveries();
        self.run_for(RESYNC);
        self.check_verified();
    }

    fn cause(&mut self, mishap: Mishap) {
        let mut spec = json!({
            "kafka": kafka_spec(),
            "groupId": OTHER_GROUP,
            "format": "Spring",
            "topic": {"name": NEIGHBOR_DEAD_LETTERS},
        });
        let faults = &mut self.kafka.topic_faults;
        match mishap {
            Mishap::Nothing => {}
            Mishap::SimilarTopics(fault) => {
                faults.extend(SIMILAR_TOPICS.map(|topic| (topic.into(), fault)));
            }
            Mishap::ManySimilarTopics => {
                for index in 0..120 {
                    self.kafka.create_topic(&format!("orders-{index}-dlt"), 1);
                }
            }
            Mishap::QueueTopic(fault) => _ = faults.insert(NEIGHBOR_DEAD_LETTERS.into(), fault),
            Mishap::LostSecret => {
                spec["kafka"]["sasl"] =
                    json!({"mechanism": "SCRAM-SHA-256", "secret": {"name": "lost"}})
            }
        }
        let spec = serde_json::from_value(spec).expect("a spec");
        let queue = ConsumerGroupDLQ::new(STRANGER_QUEUE, spec);
        self.api.consumer_queues.create(queue, STRANGER_QUEUE);
    }
}
