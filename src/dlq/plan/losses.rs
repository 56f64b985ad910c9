//! What brokers would drop, by the rule of [`crate::kafka::loss`], in the terms of a ShareGroupDLQ.

use crate::api::ShareGroupDLQ;
use crate::dlq::observed::Seen;
use crate::kafka::admin::ConfigChange;
use crate::kafka::loss::{self, Cause, Facts, Loss};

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
