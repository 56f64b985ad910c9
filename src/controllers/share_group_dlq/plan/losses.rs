//! What brokers would drop, by the rule of [`crate::queue::loss`], in the terms of a ShareGroupDLQ.

use super::{Finding, Reason};
use crate::api::ShareGroupDLQ;
use crate::controllers::share_group_dlq::observe::snapshot::Seen;
use crate::kafka::admin::ConfigChange;
use crate::kafka::config;
use crate::queue::loss::{self, Cause, Facts, Loss};

/// As the topic is now.
pub fn by(cause: Cause, object: &ShareGroupDLQ, seen: &Seen) -> Option<Loss> {
    after(&[], object, seen).into_iter().find(|loss| loss.cause == cause)
}

/// Once the topic has these changes, and the group is pointed to it.
pub fn after(changes: &[ConfigChange], object: &ShareGroupDLQ, seen: &Seen) -> Vec<Loss> {
    let configs = seen.topic_configs.clone().and_then(Result::ok).unwrap_or_default().after(changes);
    loss::losses(&Facts {
        share_version: seen.cluster.share_version,
        brokers: &seen.cluster.brokers,
        users: &seen.cluster.surroundings.broker_users,
        group: &object.spec.group_id,
        sources: &seen.sources,
        topic_name: &seen.topic_name,
        topic: &seen.topic,
        configs: Some(&configs),
    })
}

/// Where the loss lies in a config that the spec can set: its name, and the finding.
pub fn unfit(loss: &Loss) -> Option<(&'static str, Finding)> {
    let (name, reason) = match loss.cause {
        Cause::Compacted => (config::CLEANUP, Reason::CompactedTopic),
        Cause::TooSmall => (config::MAX_MESSAGE, Reason::MessageSizeTooSmall),
        _ => return None,
    };
    let by_spec = "Or set the same in spec.topic.config, with spec.topic.adopt true for a topic that was here before";
    Some((name, Finding::stuck(reason, format!("{loss}\n{by_spec}"))))
}

/// What is lost of a topic that is as declared. What the ACLs suggest is a guess, and only warned of.
pub fn remaining(object: &ShareGroupDLQ, seen: &Seen) -> Option<Finding> {
    after(&[], object, seen).iter().find_map(|loss| match loss.cause {
        Cause::BelowMinInSync | Cause::NoLeader => Some(Finding::waiting(Reason::UnderReplicated, loss.to_string())),
        _ => unfit(loss).map(|(_, finding)| finding),
    })
}
