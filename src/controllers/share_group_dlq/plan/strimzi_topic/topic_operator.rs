//! What the topic operator makes of a KafkaTopic that is as it should be, and when it counts as silent.

use crate::api::conditions::{self, ConditionStatus};
use crate::api::{DlqReason as Reason, ShareGroupDLQ};
use crate::controllers::share_group_dlq::plan::Finding;
use crate::controllers::share_group_dlq::strimzi::kafka_topic::{KafkaTopic, OperatorSays};

/// How long it may say nothing of a change, in milliseconds. It watches KafkaTopics, so it mostly answers within a second; one
/// that starts anew, or is taken over by another, takes half a minute.
const ANSWERS: i64 = 60_000;
/// How long what differs in Kafka alone may stay so, in milliseconds. It does not watch Kafka: it looks every 120 s
/// (STRIMZI_FULL_RECONCILIATION_INTERVAL_MS), and takes a while.
const MENDS: i64 = 180_000;
/// Its reasons for what another try may mend.
const PASSING: [&str; 3] = ["KafkaError", "InternalError", "InterruptedException"];

const WAY_OUT: &str = "See that Strimzi's Topic Operator (entityOperator.topicOperator of the Kafka resource) runs and watches \
                       this namespace, and that the KafkaTopic is not paused (strimzi.io/pause-reconciliation, \
                       strimzi.io/managed). Read docs/how-to/strimzi.md before you set watchedNamespace: Strimzi may delete its \
                       Entity Operator";

/// Nothing where the topic is as the KafkaTopic says. `behind`: Kafka's topic is not as declared; `exists`: there is one.
pub fn says(object: &ShareGroupDLQ, now: i64, of: &KafkaTopic, behind: bool, exists: bool) -> Option<Finding> {
    match &of.told {
        OperatorSays::NotReady { reason, message } => Some(refused(of, reason, message)),
        OperatorSays::Nothing if now - of.written > ANSWERS => {
            let message = format!(
                "the topic operator has said nothing of KafkaTopic {} as it is now, for more than {} s. {WAY_OUT}",
                of.name,
                ANSWERS / 1000
            );
            Some(Finding::waiting(Reason::TopicOperatorSilent, message))
        }
        OperatorSays::Nothing => Some(waited_for(of, exists)),
        OperatorSays::Ready if !behind => None,
        OperatorSays::Ready if now - differs_since(object, now).max(of.written) > MENDS => {
            let message = format!(
                "topic {} is not as its KafkaTopic {} says, for more than {} s, though the topic operator says that it is \
                 ready. {WAY_OUT}",
                of.topic,
                of.name,
                MENDS / 1000
            );
            Some(Finding::waiting(Reason::TopicOperatorSilent, message))
        }
        OperatorSays::Ready => Some(waited_for(of, exists)),
    }
}

/// Of a KafkaTopic that is being deleted.
pub fn going(now: i64, of: &KafkaTopic) -> Finding {
    let since = of.deleted.unwrap_or(now);
    let going = format!("KafkaTopic {} is being deleted", of.name);
    match now - since > ANSWERS {
        true => Finding::waiting(
            Reason::TopicOperatorSilent,
            format!(
                "{going}, for more than {} s, and the topic operator does not let it go. {WAY_OUT}",
                ANSWERS / 1000
            ),
        ),
        false => Finding::waiting(Reason::Creating, format!("{going}: it is waited for")),
    }
}

fn waited_for(of: &KafkaTopic, exists: bool) -> Finding {
    let (reason, what) = if exists { (Reason::Changing, "bring") } else { (Reason::Creating, "make") };
    let as_it_says = if exists { " to what it says" } else { "" };
    let message =
        format!("KafkaTopic {} is written; the topic operator is to {what} topic {}{as_it_says}", of.name, of.topic);
    Finding::waiting(reason, message)
}

fn refused(of: &KafkaTopic, reason: &str, message: &str) -> Finding {
    let said = if message.is_empty() { "it does not say why" } else { message };
    let told = format!(
        "the topic operator says of KafkaTopic {} that it is not ready: {reason}: {said}. Correct spec.topic, or what it names",
        of.name
    );
    match PASSING.contains(&reason) {
        true => Finding::waiting(Reason::TopicOperatorRefused, told),
        false => Finding::stuck(Reason::TopicOperatorRefused, told),
    }
}

/// Since when the object has been told that its topic is not ready, in milliseconds.
fn differs_since(object: &ShareGroupDLQ, now: i64) -> i64 {
    let told = object.status.as_ref().and_then(|status| conditions::find(&status.conditions, conditions::TOPIC_READY));
    let not_ready = told.filter(|told| told.status == ConditionStatus::False.as_str());
    not_ready.map_or(now, |told| told.last_transition_time.0.as_millisecond())
}
