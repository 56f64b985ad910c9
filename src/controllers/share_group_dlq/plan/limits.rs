//! Where a dead-letter topic keeps less than the topics its messages come from, or is about to lose what it keeps.

use super::{Reason, Warning};
use crate::api::ShareGroupDLQ;
use crate::controllers::share_group_dlq::observe::snapshot::Seen;
use crate::kafka::admin::Configs;
use crate::kafka::admin::TopicLookup;
use crate::kafka::config;

/// Of the topic's retention: what is left of it when a warning is due.
const LAST_PART: i64 = 10;

const MINUTE: i64 = 60_000;

/// A retention of fifty years or more is a way to write "for ever".
const FOR_EVER: i64 = 50 * 365 * 24 * 60 * MINUTE;

/// Bytes that a dead letter may take beside its copy: the longest names that a group and a topic can have are in its headers.
const HEADERS: i64 = 2048;

/// The limit of a topic that is to be made for copies. With that of the source topics, which is the default everywhere, a copy
/// that just fits is lost for its headers, and with it the rest of what the broker was writing.
pub fn room(object: &ShareGroupDLQ, seen: &Seen) -> Option<(String, String)> {
    if !object.spec.copy_records {
        return None;
    }
    let of_sources = seen.source_configs.values().filter_map(|configs| configs.number(config::MAX_MESSAGE));
    let of_brokers = seen.cluster.brokers.values().filter_map(|broker| broker.largest_message);
    let largest = of_sources.chain(of_brokers).max()?;
    Some((config::MAX_MESSAGE.to_owned(), largest.saturating_add(HEADERS).min(i32::MAX.into()).to_string()))
}

/// A copy that does not fit is left out by the broker, without a word; one that fits only without its headers is lost, and with
/// it the rest of what the broker was writing.
pub fn smaller(object: &ShareGroupDLQ, seen: &Seen) -> Option<Warning> {
    if !object.spec.copy_records {
        return None;
    }
    let limit = configs(seen)?.number(config::MAX_MESSAGE)?;
    let needs = |of_source: i64| of_source.saturating_add(HEADERS).min(i32::MAX.into());
    let larger = above(seen, config::MAX_MESSAGE, |of_source| needs(of_source) > limit)?;
    let of_sources = seen.source_configs.iter().filter(|(topic, _)| **topic != seen.topic_name);
    let largest = of_sources.filter_map(|(_, configs)| configs.number(config::MAX_MESSAGE)).max()?;
    Some(Warning {
        reason: Reason::MessageSizeBelowSource,
        message: format!(
            "{name} of {topic} is {limit}, too little for copies of what {larger} takes, and their headers: the largest messages \
             are dead-lettered without a copy, or lost. Set {name}: \"{enough}\" in spec.topic.config",
            name = config::MAX_MESSAGE,
            topic = seen.topic_name,
            enough = needs(largest)
        ),
    })
}

/// Dead letters that go while the messages they name are still there.
pub fn briefer(seen: &Seen) -> Option<Warning> {
    let kept = kept_for(seen)?;
    let longer = above(seen, config::RETENTION, |of_source| of_source < 0 || of_source > kept)?;
    Some(Warning {
        reason: Reason::RetentionBelowSource,
        message: format!(
            "{name} of {topic} is {kept}, below that of {longer}: dead letters are deleted while their messages are still \
             there. Set {name} in spec.topic.config to the largest of these, -1 keeps them for ever",
            name = config::RETENTION,
            topic = seen.topic_name
        ),
    })
}

/// Records from before this time, in milliseconds since the epoch, are in the last tenth of their retention. In whole minutes, so that
/// those who look at the same time ask Kafka for the same. None where nothing is deleted by age.
pub fn late(configs: &Configs, now: i64) -> Option<i64> {
    let kept = retention(configs)?;
    Some(now.saturating_sub(kept - kept / LAST_PART).div_euclid(MINUTE) * MINUTE)
}

/// Without a figure that changes with time: a status is written only when it says anything new.
pub fn expiring(seen: &Seen) -> Option<Warning> {
    let kept = kept_for(seen)?;
    let letters = seen.backlog.as_ref().filter(|letters| !letters.going.is_empty())?;
    let which = match letters.not_replayed_going {
        Some(0) => return None,
        Some(_) => "that no replay has sent or dismissed",
        None => "(it is not known whether they were replayed)",
    };
    Some(Warning {
        reason: Reason::BacklogExpiresSoon,
        message: format!(
            "Kafka soon deletes dead letters of {topic} {which}: they are in the last tenth of {name} ({kept}). Replay or \
             dismiss them, or raise {name} in spec.topic.config",
            topic = seen.topic_name,
            name = config::RETENTION
        ),
    })
}

/// The retention of the dead-letter topic.
pub fn kept_for(seen: &Seen) -> Option<i64> {
    retention(configs(seen)?)
}

fn configs(seen: &Seen) -> Option<&Configs> {
    match (&seen.topic, &seen.topic_configs) {
        (TopicLookup::Found(_), Some(Ok(configs))) => Some(configs),
        _ => None,
    }
}

/// In milliseconds; none where nothing is deleted by age.
fn retention(configs: &Configs) -> Option<i64> {
    let deletes = configs.value(config::CLEANUP).is_none_or(|policy| policy.contains("delete"));
    configs.number(config::RETENTION).filter(|kept| deletes && (0..FOR_EVER).contains(kept))
}

/// The source topics whose value of a config is too much, listed with it.
fn above(seen: &Seen, name: &str, too_much: impl Fn(i64) -> bool) -> Option<String> {
    let of_source = seen.source_configs.iter().filter_map(|(topic, configs)| Some((topic, configs.number(name)?)));
    let told: Vec<_> = of_source
        .filter(|(topic, value)| too_much(*value) && **topic != seen.topic_name)
        .map(|(topic, value)| format!("{topic} ({value})"))
        .collect();
    (!told.is_empty()).then(|| told.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controllers::share_group_dlq::plan::fixtures::configs;

    #[test]
    fn what_is_late_has_a_tenth_of_its_retention_left_by_whole_minutes() {
        let late = |kept: &str, policy: &str, now| {
            late(&configs(&[(config::RETENTION, kept), (config::CLEANUP, policy)]), now)
        };
        let hour = 60 * MINUTE;
        assert_eq!(late("3600000", "delete", hour + MINUTE / 2), Some(6 * MINUTE));
        assert_eq!(late("3600000", "delete", hour + MINUTE), Some(7 * MINUTE));
        assert_eq!((late("-1", "delete", hour), late("3600000", "compact", hour)), (None, None));
    }
}
