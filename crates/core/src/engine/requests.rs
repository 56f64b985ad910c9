//! Derives the live controls of a running replay from its DLQReplay and queue. No I/O.

use crate::api::{DLQReplaySpec, DlqReason, Kafka, QueueResource, conditions};

/// The state of the queue, as far as it affects a replay.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DlqState {
    #[default]
    Ready,
    /// The queue is not ready, but nothing suggests that dead letters are being lost.
    Unknown,
    /// A message that fails now may not become a dead letter.
    LosingDeadLetters,
    Deleted,
}

/// The inputs that can change while a replay runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Requests {
    pub suspend: bool,
    pub cancel: bool,
    pub per_second: u64,
    pub dlq: DlqState,
    /// The operator is shutting down, so the replay finishes its batch and hands over.
    pub release: bool,
    /// Another queue is waiting, so an automatic run ends after its current step.
    pub give_way: bool,
}

impl Requests {
    /// Whether the run is to send no new record.
    pub fn stops_sending(&self) -> bool {
        self.suspend || self.cancel || self.release || self.dlq == DlqState::Deleted
    }
}

/// `is_held` says whether a pause of the queue holds the replay.
pub fn from_spec(spec: &DLQReplaySpec, dlq: DlqState, is_held: bool) -> Requests {
    Requests {
        suspend: spec.suspend || is_held,
        cancel: spec.cancel,
        per_second: u64::from(spec.messages_per_second.unsigned_abs()),
        dlq,
        release: false,
        give_way: false,
    }
}

/// The Kafka cluster ID and the `spec.kafka` that was verified to reach it. `None` until the
/// current spec has been verified.
pub fn verified_connection(dlq: &dyn QueueResource) -> Option<(&str, &Kafka)> {
    let supported = conditions::find(dlq.conditions(), conditions::SUPPORTED)?;
    let is_verified =
        supported.status == "True" && supported.observed_generation == dlq.object_meta().generation;
    let cluster = dlq.queue_status()?.broker.as_ref()?.cluster_id.as_deref()?;
    is_verified.then_some((cluster, dlq.kafka()))
}

/// Classifies the queue. `None` means that it was deleted.
pub fn dlq_state(dlq: Option<&dyn QueueResource>) -> DlqState {
    let Some(dlq) = dlq else {
        return DlqState::Deleted;
    };
    let conditions = dlq.conditions();
    let is_losing = |type_: &&str| {
        let failed =
            conditions::find(conditions, type_).filter(|condition| condition.status == "False");
        failed.is_some_and(|condition| DlqReason::is_data_loss(&condition.reason))
    };
    if conditions::is_usable(conditions) {
        DlqState::Ready
    } else if [
        conditions::SUPPORTED,
        conditions::TOPIC_READY,
        conditions::GROUP_CONFIGURED,
    ]
    .iter()
    .any(is_losing)
    {
        DlqState::LosingDeadLetters
    } else {
        DlqState::Unknown
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::ShareGroupDLQ;
    use crate::api::{Condition, ShareGroupDLQSpec, ShareGroupDLQStatus, Time};
    use serde_json::json;

    fn dlq(type_: &str, ready: &str, reason: &str) -> ShareGroupDLQ {
        let kafka = Kafka {
            bootstrap_servers: Some("kafka:9092".into()),
            ..Kafka::default()
        };
        let spec: ShareGroupDLQSpec =
            serde_json::from_value(json!({"kafka": kafka, "groupId": "orders"})).expect("a spec");
        let mut dlq = ShareGroupDLQ::new("orders", spec);
        let condition = |type_: &str, status: &str, reason: &str| Condition {
            type_: type_.into(),
            status: status.into(),
            reason: reason.into(),
            message: String::new(),
            observed_generation: None,
            last_transition_time: Time(Default::default()),
        };
        let conditions = vec![
            condition("Ready", ready, reason),
            condition(type_, ready, reason),
        ];
        dlq.status = Some(ShareGroupDLQStatus {
            conditions,
            ..Default::default()
        });
        dlq
    }

    #[test]
    fn only_dropped_dead_letters_count_as_losing() {
        let rows = [
            ("True", "Exists", DlqState::Ready),
            ("False", "TopicMissing", DlqState::LosingDeadLetters),
            ("False", "NotEnabledForGroups", DlqState::LosingDeadLetters),
            ("False", "ConfigReverted", DlqState::LosingDeadLetters),
            ("False", "Changing", DlqState::Unknown),
            ("Unknown", "KafkaUnreachable", DlqState::Unknown),
        ];
        for (ready, reason, expected) in rows {
            assert_eq!(
                dlq_state(Some(&dlq("TopicReady", ready, reason))),
                expected,
                "{reason}"
            );
        }
        for (reason, expected) in [
            ("ConfigReverted", DlqState::LosingDeadLetters),
            ("InvalidConfig", DlqState::Unknown),
        ] {
            assert_eq!(
                dlq_state(Some(&dlq("GroupConfigured", "False", reason))),
                expected,
                "{reason}"
            );
        }
        assert_eq!(dlq_state(None), DlqState::Deleted);
    }
}
