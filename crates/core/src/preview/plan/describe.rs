//! Describes the selection and target in words, so that a user can confirm what was understood.

use super::input::PreviewRequest;
use crate::api::text::counted;
use crate::api::{
    Cause, ClosedState, DLQReplaySpec, Operation, PreviewTarget, QueueKind, Selection, clip,
};
use crate::scan::result::ScanResult;
use std::fmt::Display;

/// The limit for each half of the description.
const MAX_CHARS: usize = 500;

/// Returns text such as "every dead letter of the group". `earlier` is the name of the replay in
/// `remainderOf`, which may hold its UID.
pub fn criteria(spec: &DLQReplaySpec, earlier: Option<&str>, scan: &ScanResult) -> String {
    let mut selection = spec.selection.clone().unwrap_or_default();
    selection.remainder_of = earlier.map(str::to_owned).or(selection.remainder_of);
    let mut filters = describe_filters(&selection, spec.dlq_ref.kind);
    if scan.skipped.already_handled() > 0 {
        filters = filters.replacen("every ", "every remaining ", 1);
    }
    clip(&filters, MAX_CHARS)
}

/// Adds the target to the `criteria`.
pub fn selection(
    request: &PreviewRequest<'_>,
    criteria: &str,
    scan: &ScanResult,
    targets: &[PreviewTarget],
) -> String {
    let target = match destination(targets) {
        _ if request.spec.reopen => "to be reopened".into(),
        _ if request.spec.operation() == Operation::Dismiss => "to be dismissed".into(),
        Some(topics) if request.routing.replay_topic().is_some() => {
            format!("to the replay topic {topics}")
        }
        _ => describe_target(scan, targets),
    };
    format!("{criteria}, {}", clip(&target, MAX_CHARS))
}

pub fn destination(targets: &[PreviewTarget]) -> Option<String> {
    let (first, rest) = targets.split_first()?;
    Some(if rest.is_empty() {
        first.topic.clone()
    } else {
        format!("{} and {} more", first.topic, rest.len())
    })
}

/// Omits keys, header values, expressions and payload search text, because the description appears
/// in Events.
fn describe_filters(selection: &Selection, kind: QueueKind) -> String {
    let if_any = |count: usize, phrase: &str| (count > 0).then(|| phrase.to_owned());
    let period = selection.dead_lettered.clone().unwrap_or_default();
    let parts = [
        selection
            .remainder_of
            .as_ref()
            .map(|replay| format!("left by {replay}")),
        if_any(
            selection.offsets.len() + selection.source_offsets.len(),
            "at the given offsets",
        ),
        if_any(
            selection.exclude_offsets.len() + selection.exclude_source_offsets.len(),
            "outside the excluded offsets",
        ),
        selection.returned.map(|returned| {
            if returned {
                "that returned from a replay"
            } else {
                "that did not return from a replay"
            }
            .into()
        }),
        selection.unconfirmed.then(|| "that are unconfirmed".into()),
        closed(selection),
        selection
            .skip_superseded
            .then(|| "without a newer record of their key in their partition".into()),
        any_of(
            "that",
            &Vec::from_iter(selection.causes.iter().map(failure)),
        ),
        any_of("from topic", &selection.source_topics),
        any_of("from partition", &selection.source_partitions),
        period.from.map(|time| format!("since {}", time.0)),
        period.until.map(|time| format!("before {}", time.0)),
        selection
            .skip_republished
            .then(|| "without a later copy in their source topic".into()),
        selection
            .min_deliveries
            .map(|count| format!("with {count} or more deliveries")),
        attempts(selection),
        selection
            .message_contains
            .as_ref()
            .map(|text| format!("with {text:?} in the broker's error")),
        selection.error_contains.as_ref().map(|text| match kind {
            QueueKind::ShareGroupDLQ => format!("with {text:?} in the broker's error"),
            QueueKind::ConsumerGroupDLQ => "with the given text in their exception".into(),
        }),
        if_any(selection.keys.len(), "with the given keys"),
        if_any(selection.headers.len(), "with the given headers"),
        if_any(selection.r#where.len(), "that match the given expressions"),
        if_any(
            selection.contains.len() + selection.payload_contains.iter().len(),
            "that contain the given text",
        ),
    ];
    let (clauses, phrases): (Vec<_>, Vec<_>) = parts
        .into_iter()
        .flatten()
        .partition(|part| part.starts_with("that "));
    let parts = [phrases.join(" and "), clauses.join(" and ")]
        .join(" ")
        .trim()
        .to_owned();
    let mut text = if parts.is_empty() {
        "every dead letter of the group".into()
    } else {
        format!("dead letters {parts}")
    };
    if selection.include_replayed && selection.closed_state().is_none() {
        text += ", including those already replayed or dismissed";
    }
    if let Some(limit) = selection.limit {
        text += &format!(", limited to the oldest {limit}");
    }
    text
}

fn closed(selection: &Selection) -> Option<String> {
    Some(match (selection.closed_state()?, &selection.dismissed_by) {
        (_, Some(dismissal)) => format!("that {dismissal} dismissed"),
        (ClosedState::Dismissed, None) => "that were dismissed".into(),
        (ClosedState::Replayed, None) => "that were already replayed".into(),
    })
}

fn failure(cause: &Cause) -> &'static str {
    match cause {
        Cause::Rejected => "were rejected",
        Cause::DeliveryLimit => "reached the delivery limit",
        Cause::Other => "failed in another way",
    }
}

fn attempts(selection: &Selection) -> Option<String> {
    let times = |count: i32| counted(count, "time");
    let how_often = match (
        selection.min_attempts.unwrap_or(0),
        selection.max_attempts.map(|limit| limit - 1),
    ) {
        (0, None) => return None,
        (0, Some(0)) => return Some("that were never replayed".into()),
        (0, Some(max)) => format!("at most {}", times(max)),
        (min, None) => format!("at least {}", times(min)),
        (min, Some(max)) if min == max => times(min),
        (min, Some(max)) => format!("{min} to {}", times(max)),
    };
    Some(format!("that were replayed {how_often}"))
}

fn any_of(phrase: &str, values: &[impl Display]) -> Option<String> {
    let values: Vec<_> = values.iter().map(ToString::to_string).collect();
    (!values.is_empty()).then(|| format!("{phrase} {}", values.join(" or ")))
}

/// For a target other than the source topic, also lists the groups that read it, because the
/// messages are new to them.
fn describe_target(scan: &ScanResult, targets: &[PreviewTarget]) -> String {
    match targets {
        [target]
            if !scan.without_topic().is_empty()
                || scan
                    .main_topics()
                    .iter()
                    .any(|topic| *topic != target.topic) =>
        {
            let readers = target
                .groups
                .iter()
                .filter(|group| group.will_receive)
                .map(|group| group.group_id.as_str());
            let readers = readers.collect::<Vec<_>>().join(", ");
            if readers.is_empty() {
                format!("to {}", target.topic)
            } else {
                format!("to {}, which is read by {readers}", target.topic)
            }
        }
        [] if scan.messages > 0 => "to a topic that has yet to be named".into(),
        _ => destination(targets).map_or("of which there are none".into(), |topics| {
            format!("back to {topics}")
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kafka::TopicPartition;
    use serde_json::json;

    #[test]
    fn readers_are_listed_only_for_another_topic() {
        let mut scan = ScanResult::default();
        scan.selected_by_source
            .insert(TopicPartition::new("orders", 0), [].into());
        let to = |topic: &str| {
            let group =
                json!({"groupId": "billing", "type": "Share", "members": 1, "willReceive": true});
            let target = json!({
                "topic": topic, "exists": true, "authorized": true, "messages": 3, "liveConsumers": 1, "groups": [group],
            });
            describe_target(&scan, &[serde_json::from_value(target).expect("a target")])
        };
        assert_eq!(
            [to("payments"), to("orders")],
            ["to payments, which is read by billing", "back to orders"]
        );
    }

    #[test]
    fn description_omits_keys() {
        let selection = json!({"causes": ["Rejected"], "keys": ["secret"], "limit": 5});
        let expected =
            "dead letters with the given keys that were rejected, limited to the oldest 5";
        assert_eq!(
            describe_filters(
                &serde_json::from_value(selection).expect("a selection"),
                QueueKind::ShareGroupDLQ
            ),
            expected
        );
    }
}
