//! What a user and the ShareGroupDLQ ask of a running replay, from their objects. Pure.

use crate::api::{DLQReplaySpec, DlqReason, Kafka, ShareGroupDLQ, conditions};

/// How the ShareGroupDLQ stands, as far as a replay of it cares.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DlqState {
    #[default]
    Ready,
    /// Not known at the moment; nothing suggests that failures get lost.
    Unknown,
    /// A failure would get lost now.
    Losing,
    Gone,
}

/// What the user and the cluster ask for at this moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Requests {
    pub suspend: bool,
    pub cancel: bool,
    pub per_second: u64,
    pub dlq: DlqState,
    /// The operator stops: finish the slice, hand over.
    pub release: bool,
}

pub fn of(spec: &DLQReplaySpec, dlq: DlqState) -> Requests {
    Requests {
        suspend: spec.suspend,
        cancel: spec.cancel,
        per_second: u64::from(spec.messages_per_second.unsigned_abs()),
        dlq,
        release: false,
    }
}

/// The id of the Kafka cluster, and the way to it that the ShareGroupDLQ was seen to lead there.
pub fn way(dlq: &ShareGroupDLQ) -> Option<(&str, &Kafka)> {
    let supported = conditions::find(dlq.conditions(), conditions::SUPPORTED)?;
    let is_seen = supported.status == "True" && supported.observed_generation == dlq.metadata.generation;
    let cluster = dlq.status.as_ref()?.broker.as_ref()?.cluster_id.as_deref()?;
    is_seen.then_some((cluster, &dlq.spec.kafka))
}

/// How the ShareGroupDLQ stands. None: there is none any more.
pub fn state(dlq: Option<&ShareGroupDLQ>) -> DlqState {
    let Some(dlq) = dlq else { return DlqState::Gone };
    let conditions = dlq.conditions();
    let losing = |type_: &&str| {
        let found = conditions::find(conditions, type_).filter(|condition| condition.status == "False");
        found.is_some_and(|condition| DlqReason::LOSING.iter().any(|reason| reason.to_string() == condition.reason))
    };
    if conditions::is_true(conditions, conditions::READY) {
        DlqState::Ready
    } else if [conditions::SUPPORTED, conditions::TOPIC_READY].iter().any(losing) {
        DlqState::Losing
    } else {
        DlqState::Unknown
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::{Condition, ShareGroupDLQSpec, ShareGroupDLQStatus, Time};
    use serde_json::json;

    fn dlq(ready: &str, topic_reason: &str) -> ShareGroupDLQ {
        let kafka = Kafka { bootstrap_servers: Some("kafka:9092".into()), ..Kafka::default() };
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
        let conditions = vec![condition("Ready", ready, topic_reason), condition("TopicReady", ready, topic_reason)];
        dlq.status = Some(ShareGroupDLQStatus { conditions, ..Default::default() });
        dlq
    }

    #[test]
    fn only_what_loses_dead_letters_spoils_a_running_step() {
        let rows = [
            ("True", "Exists", DlqState::Ready),
            ("False", "TopicMissing", DlqState::Losing),
            ("False", "NotEnabledForGroups", DlqState::Losing),
            ("False", "Changing", DlqState::Unknown),
            ("Unknown", "KafkaUnreachable", DlqState::Unknown),
        ];
        for (ready, reason, expected) in rows {
            assert_eq!(state(Some(&dlq(ready, reason))), expected, "{reason}");
        }
        assert_eq!(state(None), DlqState::Gone);
    }
}
