//! What others do to Kafka behind the operator's back.

use super::{GROUPS, Queues, TOPICS};
use crate::simulation::rng::Dice;
use crate::simulation::kafka::configs::{Configs, DELIVERIES, SEGMENT};
use crate::simulation::system::{now, tell};
use crate::simulation::world::World;
use redrive::kafka::config::{CONSENT, COPY, RETENTION, TOPIC_NAME};

const OF_TOPICS: [(&str, &str); 2] = [(CONSENT, "false"), (RETENTION, "2419200000")];
const OF_GROUPS: [(&str, &str); 3] = [(TOPIC_NAME, "dlq.elsewhere"), (COPY, "false"), (DELIVERIES, "9")];

impl World<Queues> {
    pub(super) fn others_act(&mut self) {
        let (name, group) = (self.dice.pick(&TOPICS), self.dice.pick(&GROUPS));
        self.plot.disturbed_at = now();
        match (self.dice.within(0..9), self.kafka.topics.get_mut(name)) {
            (0..2, _) => self.kafka.produce(),
            (2..4, _) => {
                meddle(group, self.kafka.group_configs.entry(group.into()).or_default(), &OF_GROUPS, &mut self.dice)
            }
            (4..6, Some(topic)) => meddle(name, &mut topic.configs, &OF_TOPICS, &mut self.dice),
            (6, Some(topic)) => {
                let partitions = topic.partitions.len() + 1;
                tell(format!("others grow {name} to {partitions} partitions"));
                self.kafka.grow(name, partitions).expect("these are more");
            }
            (7, Some(_)) => {
                tell(format!("others delete {name}"));
                self.kafka.delete_topic(name);
            }
            _ => self.make_topic(name),
        }
    }

    /// With a config that no spec names, and that tells it from a topic that a broker has made.
    pub(super) fn make_topic(&mut self, name: &str) {
        let (partitions, consents) = (self.dice.pick(&[1, 2]), self.dice.one_in(2));
        tell(format!("others make a new {name} with {partitions} partitions; it takes dead letters: {consents}"));
        self.kafka.create_topic(name, partitions);
        self.kafka.configure_topic(name, CONSENT, consents);
        self.kafka.configure_topic(name, SEGMENT, 1 << 24);
    }
}

/// Only with what is set: else it could not be told from a config that the operator has failed to take back.
fn meddle(of: &str, configs: &mut Configs, changes: &[(&str, &str)], dice: &mut Dice) {
    let (name, value) = dice.pick(changes);
    if configs.remove(name).is_some() {
        configs.extend(dice.one_in(2).then(|| (name.into(), value.into())));
        tell(format!("others configure {of}, which then has {configs:?}"));
    }
}
