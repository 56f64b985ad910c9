//! Warns about failed messages that the open count does not include.
//!
//! The messages have no count, because each change would publish another Event.

use super::{Reason, Warning};
use crate::api::{Backlog, DeadLetterFormat, QueueResource};
use crate::controllers::queue::common::observe::snapshot::{OpenCount, QueueState};
use crate::kafka::config::UNCLEAN_ELECTION;
use redrive_core::format::is_reader_of_topic;

pub fn expired(kafka: &QueueState<'_>, backlog: &Backlog) -> Option<Warning> {
    let message = format!(
        "Kafka deleted dead letters from {} that nobody had replayed or dismissed. Their \
         originals may still be in the source topic, so look up the failures in the consumer's \
         log. Raise the dead-letter topic's retention",
        kafka.topic_name
    );
    backlog.expired.map(|_| Warning {
        reason: Reason::MessagesExpired,
        message,
    })
}

pub fn failing(kafka: &QueueState<'_>) -> Option<Warning> {
    let OpenCount::Failing(cause) = &kafka.backlog?.open else {
        return None;
    };
    let message = format!(
        "the open messages cannot be counted, so new failures raise no alert: {cause}. Redrive \
         will retry"
    );
    Some(Warning {
        reason: Reason::CountFailing,
        message,
    })
}

pub fn held_back(kafka: &QueueState<'_>) -> Option<Warning> {
    kafka.summary()?.is_held_back_for_long.then(|| Warning {
        reason: Reason::CountHeldBack,
        message: format!(
            "the open count is held back, because a producer has left a transaction open on {}. \
             Later dead letters appear when it ends or times out",
            kafka.topic_name
        ),
    })
}

/// Names an owner only if Kafka lists such a group, because a wrong mapping can take the name from
/// a header with payload data.
pub fn unowned(
    object: &dyn QueueResource,
    kafka: &QueueState<'_>,
    is_listed: impl Fn(&str) -> bool,
) -> Option<Warning> {
    let owners = &kafka.summary()?.other_owners;
    if owners.count() == 0 {
        return None;
    }
    if owners.iter().all(|(owner, _)| is_reader_of_topic(owner)) {
        let message = format!(
            "no queue counts or replays some dead letters in {}, because they come from outside \
             spec.sourceTopics. If the application reads that topic too, add it there. Otherwise \
             create a queue for the application that does",
            kafka.topic_name
        );
        return Some(Warning {
            reason: Reason::OtherOwner,
            message,
        });
    }
    let names = owners.iter().map(|(owner, _)| owner.trim_matches('"'));
    let listed = names
        .flat_map(|name| [name.to_owned(), format!("connect-{name}")])
        .find(|group| is_listed(group));
    let owner = listed.map_or("another group".into(), |group| format!("group {group:?}"));
    let remedy = match object.application().map(|spec| spec.format) {
        None => {
            "Create a ShareGroupDLQ for that group with this topic. If the group has moved to \
             another, this warning ends when retention deletes them"
        }
        Some(DeadLetterFormat::Connect) => {
            "Check spec.groupId and spec.connector. If the topic is shared, create a queue for \
             each connector"
        }
        Some(DeadLetterFormat::Custom) => {
            "Check spec.groupId and the owner in spec.custom. If the topic is shared, create a \
             queue for each group"
        }
        Some(_) => {
            "Check spec.groupId. If both groups write to this topic, create a queue for each. If \
             that group does not, its service has forwarded its retry headers, and a replay would \
             send the wrong records: recover these messages by hand"
        }
    };
    let message = format!(
        "no queue counts or replays some dead letters in {}, because they name {owner}. {remedy}",
        kafka.topic_name
    );
    Some(Warning {
        reason: Reason::OtherOwner,
        message,
    })
}

pub fn unclean_election(kafka: &QueueState<'_>) -> Option<Warning> {
    kafka
        .topic_configs?
        .is_true(UNCLEAN_ELECTION)
        .then(|| Warning {
            reason: Reason::UncleanElection,
            message: format!(
                "an unclean election in {} would lose its newest dead letters. Set \
             {UNCLEAN_ELECTION}=false on the topic",
                kafka.topic_name
            ),
        })
}
