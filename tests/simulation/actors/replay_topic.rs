//! Runs in which a healthy group reads the source too, so that the queue has a replay topic.

use super::consumer::Consumer;
use super::{Actors, Kind};
use crate::applications::framework::Framework;
use crate::kafka::consumer_group::{CLASSIC, ConsumerGroup};
use crate::kafka::share_group::ConsumerBehavior;
use crate::kafka::{GROUP, Kafka, OTHER_GROUP, REPLAY_TOPIC, SOURCE};
use crate::rng::Rng;
use crate::system::trace;
use crate::world::World;
use redrive::api::ReplayTopic;
use serde_json::{Value, json};

/// Returns the queue's replay topic, if the run has one. The model has no retry topics for it.
pub fn deploy(consumer: &Consumer, kafka: &mut Kafka, rng: &mut Rng) -> Option<ReplayTopic> {
    if !rng.one_in(3)
        || !consumer.has_coordinates()
        || consumer.framework() == Some(Framework::SpringRetryTopics)
    {
        return None;
    }
    match consumer {
        Consumer::Share { .. } => kafka.add_other_group(ConsumerBehavior::Accepts, false, false),
        Consumer::Application(_) => {
            _ = kafka
                .consumer_groups
                .insert(OTHER_GROUP.into(), ConsumerGroup::new(CLASSIC, SOURCE))
        }
    }
    let name = rng.pick(&["{topic}.billing.replay", REPLAY_TOPIC]);
    trace(format!("the replay topic is {name}"));
    Some(ReplayTopic::new(name).expect("a valid name"))
}

impl<K: Kind> World<Actors<K>> {
    /// The consumer starts at the end of the topic, so it never receives what was sent there
    /// before.
    pub(super) fn subscribe(&mut self) {
        if self.workload.replay_topic.is_none() || self.workload.facts.is_subscribed {
            return;
        }
        self.wait_until("the replay topic exists", |world| {
            world.kafka.topics.contains_key(REPLAY_TOPIC)
        });
        let sent = self
            .kafka
            .logs(REPLAY_TOPIC)
            .iter()
            .map(|log| log.end)
            .sum::<i64>();
        assert_eq!(
            sent, 0,
            "reaches its group: records were sent to the replay topic before the group read it"
        );
        trace("the consumer subscribes to the replay topic");
        self.workload.facts.is_subscribed = true;
        self.workload
            .consumer
            .subscribe_to_replay_topic(&mut self.kafka);
    }

    /// Returns the fields with which a user chooses where a replay goes.
    pub(super) fn choose_target(&mut self) -> Value {
        if self.workload.replay_topic.is_none() {
            return json!({"target": (!self.workload.consumer.has_coordinates()).then(|| json!({"topic": SOURCE}))});
        }
        match self.rng.index(5) {
            0 => json!({"target": {"toSource": true}, "allowOtherReaders": [OTHER_GROUP]}),
            1 if self.workload.facts.is_subscribed => json!({"target": {"topic": REPLAY_TOPIC}}),
            _ => json!({}),
        }
    }

    /// Removes the replay topic from the queue for a while, or restores it.
    pub(super) fn set_replay_topic(&mut self, is_set: bool) {
        trace(if is_set {
            "the user restores the replay topic"
        } else {
            "the user removes the replay topic"
        });
        let replay_topic = if is_set {
            self.workload.replay_topic.clone()
        } else {
            None
        };
        self.api
            .queues
            .edit(GROUP, |spec| spec.replay_topic = replay_topic.clone());
        self.api
            .consumer_queues
            .edit(GROUP, |spec| spec.replay_topic = replay_topic);
    }
}
