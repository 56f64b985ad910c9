//! Warns about a group that Kafka does not list. Either its consumers have not started or
//! `spec.groupId` is mistyped.

use super::{Reason, Warning};
use crate::api::ShareGroupDLQ;
use crate::controllers::queue::share::observe::snapshot::{KafkaState, ShareQueueObservation};
use crate::kafka::share_groups::GroupKind;
use kube::ResourceExt;
use redrive_core::typos::{is_likely_typo, normalized};

/// How long consumers deployed together with the object may take to join.
const JOIN_GRACE_PERIOD_MS: i64 = 5 * 60_000;
/// The CRD's limits on `status.broker.groupsWithoutDLQ`.
const MAX_GROUPS: usize = 20;
const MAX_NAME_LEN: usize = 249;

/// Returns as many of the groups without a queue as a status can list.
pub fn first_uncovered(observed: &ShareQueueObservation) -> Vec<String> {
    let fits = |group: &&String| (1..=MAX_NAME_LEN).contains(&group.len());
    observed
        .uncovered_groups
        .iter()
        .filter(fits)
        .take(MAX_GROUPS)
        .cloned()
        .collect()
}

/// Declaring a queue before its consumers start is normal, so this warns only if the user may have
/// meant another group.
pub fn warning(
    object: &ShareGroupDLQ,
    observed: &ShareQueueObservation,
    kafka: &KafkaState,
) -> Option<Warning> {
    let group = &object.spec.group_id;
    if kafka.cluster.groups.contains_key(group) {
        return None;
    }
    let similar = quoted(&similar_groups(group, kafka));
    let unconfigured = quoted(&first_uncovered(observed));
    let is_overdue = object
        .creation_timestamp()
        .is_some_and(|created| observed.now - created.0.as_millisecond() > JOIN_GRACE_PERIOD_MS);
    let is_suspicious = similar.is_some() || (is_overdue && unconfigured.is_some());
    let similar = similar
        .map(|similar| format!(" Did you mean {similar}?"))
        .unwrap_or_default();
    let unconfigured = unconfigured
        .map(|groups| format!(" Share groups without a dead-letter topic: {groups}."))
        .unwrap_or_default();
    let message = format!(
        "Kafka lists no group {group:?}.{similar}{unconfigured} If spec.groupId is mistyped, \
         create a new ShareGroupDLQ with the consumers' group.id. If it is correct, start the \
         consumers, or grant the operator Describe on the group"
    );
    is_suspicious.then_some(Warning {
        reason: Reason::GroupNotSeen,
        message,
    })
}

/// A group that already has a dead-letter topic counts only if it differs in just case or
/// punctuation, because declaring `orders-2` next to `orders-1` is normal.
fn similar_groups(group: &str, kafka: &KafkaState) -> Vec<String> {
    let lacks_dlq = |other: &str| kafka.cluster.inventory.without_dlq.contains(other);
    let is_similar = |other: &&String| {
        normalized(group).eq(normalized(other))
            || (lacks_dlq(other) && is_likely_typo(group, other))
    };
    let share_groups = kafka
        .cluster
        .groups
        .iter()
        .filter(|(_, kind)| **kind == GroupKind::Share)
        .map(|(other, _)| other);
    let mut similar: Vec<_> = share_groups
        .filter(|other| other.len() <= MAX_NAME_LEN)
        .filter(is_similar)
        .cloned()
        .collect();
    similar.sort();
    similar.truncate(MAX_GROUPS);
    similar
}

fn quoted(groups: &[String]) -> Option<String> {
    (!groups.is_empty()).then(|| {
        groups
            .iter()
            .map(|group| format!("{group:?}"))
            .collect::<Vec<_>>()
            .join(", ")
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controllers::queue::common::plan::to_time;
    use crate::controllers::queue::share::plan::fixtures;
    use std::sync::Arc;

    #[test]
    fn warns_only_if_group_id_may_be_mistyped() {
        // Each row has the existing group, whether it has a dead-letter topic, the object's age,
        // and whether to warn.
        for (live, has_dlq, age, expected) in [
            ("ORDERS", true, 0, true),
            ("order", false, 0, true),
            ("odrers", false, 0, true),
            ("prod.orders", false, 0, true),
            ("orders-2", true, 0, false),
            ("billing", false, 0, false),
            ("billing", false, 2 * JOIN_GRACE_PERIOD_MS, true),
            ("billing", true, 2 * JOIN_GRACE_PERIOD_MS, false),
            ("orders", false, 2 * JOIN_GRACE_PERIOD_MS, false),
        ] {
            let mut object = fixtures::object();
            let mut kafka = fixtures::kafka();
            let mut observed = fixtures::in_sync();
            object.metadata.creation_timestamp = to_time(observed.now - age);
            let cluster = Arc::make_mut(&mut kafka.cluster);
            cluster.groups = [(live.to_owned(), GroupKind::Share)].into();
            if !has_dlq {
                Arc::make_mut(&mut cluster.inventory.without_dlq).insert(live.to_owned());
                observed.uncovered_groups.push(live.to_owned());
            }

            let mentions_group =
                warning(&object, &observed, &kafka).map(|warning| warning.message.contains(live));
            assert_eq!(
                mentions_group,
                expected.then_some(true),
                "{live} {has_dlq} {age}"
            );
        }
    }
}
