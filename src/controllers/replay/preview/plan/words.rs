//! Selection and target in words. The API server drops a field that a template left empty, so only this shows what was understood.

use crate::api::{Action, DLQReplaySpec, PreviewTarget, Selection, clip};
use crate::scan::result::Survey;
use std::fmt::Display;

/// Of each half, in characters.
const LONGEST: usize = 500;

/// "every dead letter of the group, back to orders"
pub fn selection(spec: &DLQReplaySpec, survey: &Survey, targets: &[PreviewTarget]) -> String {
    let which = which(&spec.selection.clone().unwrap_or_default());
    let to = if spec.action == Action::Dismiss { "to be dismissed".into() } else { where_to(survey, targets) };
    let which = if survey.left_out_before() > 0 { which.replacen("every ", "every remaining ", 1) } else { which };
    format!("{}, {}", clip(&which, LONGEST), clip(&to, LONGEST))
}

pub fn destination(targets: &[PreviewTarget]) -> Option<String> {
    let (first, rest) = targets.split_first()?;
    Some(if rest.is_empty() { first.topic.clone() } else { format!("{} and {} more", first.topic, rest.len()) })
}

/// Without the keys and texts asked for: this goes into Events.
fn which(asked: &Selection) -> String {
    let named = |count: usize, words: &str| (count > 0).then(|| words.to_owned());
    let period = asked.dead_lettered.clone().unwrap_or_default();
    let parts = [
        named(asked.offsets.len(), "at chosen offsets"),
        named(asked.exclude_offsets.len(), "outside the excluded offsets"),
        any_of("with cause", &asked.causes),
        any_of("from topic", &asked.source_topics),
        any_of("from partition", &asked.source_partitions),
        period.from.map(|time| format!("since {}", time.0)),
        period.until.map(|time| format!("before {}", time.0)),
        asked.min_deliveries.map(|count| format!("with {count} or more deliveries")),
        asked.max_attempts.map(|count| format!("with fewer than {count} earlier replays")),
        asked.message_contains.as_ref().map(|text| format!("with {text:?} in the broker's error")),
        asked.error_contains.as_ref().map(|text| format!("with {text:?} in the broker's error")),
        named(asked.keys.len(), "with the keys named"),
        named(asked.headers.len(), "with the headers named"),
        asked.payload_contains.as_ref().map(|_| "that contain the text named".into()),
    ];
    let parts = parts.into_iter().flatten().collect::<Vec<_>>().join(" and ");
    let all = if parts.is_empty() { "every dead letter of the group".into() } else { format!("dead letters {parts}") };
    let again = named(asked.include_replayed.into(), ", also those replayed or dismissed before");
    let limit = asked.limit.map(|limit| format!(", the oldest {limit} at most"));
    [Some(all), again, limit].into_iter().flatten().collect()
}

fn any_of(words: &str, values: &[impl Display]) -> Option<String> {
    let values: Vec<_> = values.iter().map(ToString::to_string).collect();
    (!values.is_empty()).then(|| format!("{words} {}", values.join(" or ")))
}

/// With the readers of another topic than the messages are from: those get them for the first time.
fn where_to(survey: &Survey, targets: &[PreviewTarget]) -> String {
    match targets {
        [one] if survey.letters.keys().any(|source| source.topic != one.topic) => {
            let readers = one.groups.iter().filter(|group| group.will_receive).map(|group| group.group_id.as_str());
            match readers.collect::<Vec<_>>().join(", ") {
                none if none.is_empty() => format!("to {}", one.topic),
                readers => format!("to {}, which is read by {readers}", one.topic),
            }
        }
        _ => destination(targets).map_or("of which there are none".into(), |topics| format!("back to {topics}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kafka::TopicPartition;
    use serde_json::json;

    #[test]
    fn who_reads_another_topic_than_the_messages_are_from_is_told() {
        let mut survey = Survey::default();
        survey.letters.insert(TopicPartition::new("orders", 0), [].into());
        let to = |topic: &str| {
            let group = json!({"groupId": "billing", "type": "Share", "members": 1, "willReceive": true});
            let target = json!({
                "topic": topic, "exists": true, "authorized": true, "messages": 3, "liveConsumers": 1, "groups": [group],
            });
            where_to(&survey, &[serde_json::from_value(target).expect("a target")])
        };
        assert_eq!([to("payments"), to("orders")], ["to payments, which is read by billing", "back to orders"]);
    }

    #[test]
    fn a_selection_is_told_without_the_content_it_asks_for() {
        let asked = json!({"causes": ["Rejected"], "keys": ["secret"], "limit": 5});
        let told = "dead letters with cause Rejected and with the keys named, the oldest 5 at most";
        assert_eq!(which(&serde_json::from_value(asked).expect("a selection")), told);
    }
}
