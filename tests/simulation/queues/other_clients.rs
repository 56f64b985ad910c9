//! Other Kafka clients, which change topics and configs without the operator's knowledge.

use super::{GROUPS, Queues, TOPICS};
use crate::kafka::configs::{Configs, DELIVERY_COUNT_LIMIT, SEGMENT_BYTES};
use crate::rng::Rng;
use crate::system::{now, trace};
use crate::world::World;
use redrive::kafka::config::{COPY_RECORD, DLQ_ENABLED, RETENTION, TOPIC_NAME};

const TOPIC_DRIFT: [(&str, &str); 2] = [(DLQ_ENABLED, "false"), (RETENTION, "2419200000")];
const GROUP_DRIFT: [(&str, &str); 3] = [
    (TOPIC_NAME, "dlq.elsewhere"),
    (COPY_RECORD, "false"),
    (DELIVERY_COUNT_LIMIT, "9"),
];

impl World<Queues> {
    pub(super) fn run_client_action(&mut self) {
        let name = self.rng.pick(&TOPICS);
        let group = self.rng.pick(&GROUPS);
        self.workload.last_action_at = now();
        self.workload.client_actions += 1;
        match (self.rng.within(0..9), self.kafka.topics.get_mut(name)) {
            (0..2, _) => self.kafka.produce(),
            (2..4, _) => drift_config(
                group,
                self.kafka.group_configs.entry(group.into()).or_default(),
                &GROUP_DRIFT,
                &mut self.rng,
            ),
            (4..6, Some(topic)) => {
                drift_config(name, &mut topic.configs, &TOPIC_DRIFT, &mut self.rng)
            }
            (6, Some(topic)) => {
                let partitions = topic.partitions.len() + 1;
                trace(format!(
                    "another client expands {name} to {partitions} partitions"
                ));
                self.kafka
                    .expand(name, partitions)
                    .expect("the partition count increases");
            }
            (7, Some(_)) => {
                trace(format!("another client deletes {name}"));
                self.kafka.delete_topic(name);
            }
            _ => self.create_external_topic(name),
        }
    }

    /// Creates a topic with a config that no spec sets, which distinguishes it from a topic that a
    /// broker auto-created.
    pub(super) fn create_external_topic(&mut self, name: &str) {
        let partitions = self.rng.pick(&[1, 2]);
        let dlq_enabled = self.rng.one_in(2);
        trace(format!(
            "another client creates {name} with {partitions} partitions; DLQ-enabled: \
             {dlq_enabled}"
        ));
        self.kafka.create_topic(name, partitions);
        self.kafka.configure_topic(name, DLQ_ENABLED, dlq_enabled);
        self.kafka.configure_topic(name, SEGMENT_BYTES, 1 << 24);
    }
}

/// Changes or removes a config, but only one that is already set. A newly set config would look
/// like one that the operator failed to unset.
fn drift_config(resource: &str, configs: &mut Configs, changes: &[(&str, &str)], rng: &mut Rng) {
    let (name, value) = rng.pick(changes);
    if configs.remove(name).is_some() {
        if rng.one_in(2) {
            configs.insert(name.into(), value.into());
        }
        trace(format!(
            "another client sets the configs of {resource} to {configs:?}"
        ));
    }
}
