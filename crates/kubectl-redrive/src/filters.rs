//! From flags to `spec.selection`.

use crate::arguments::Filters;
use crate::error::Failure;
use jiff::{SignedDuration, Timestamp};
use redrive_api::{Cause, HeaderMatch, PartitionRanges, Period, Selection, Time};
use std::collections::BTreeMap;

/// None: every open message.
pub fn selection(filters: &Filters, now: Timestamp) -> Result<Option<Selection>, Failure> {
    let selection = Selection {
        offsets: offsets(&filters.messages)?,
        causes: filters.cause.iter().map(|cause| parse_cause(cause)).collect::<Result<_, _>>()?,
        source_topics: filters.source_topic.clone(),
        dead_lettered: period(filters, now)?,
        keys: filters.key.clone(),
        headers: filters.header.iter().map(|header| parse_header(header)).collect::<Result<_, _>>()?,
        limit: filters.limit,
        ..Selection::default()
    };
    Ok((selection != Selection::default()).then_some(selection))
}

fn parse_cause(text: &str) -> Result<Cause, Failure> {
    let known = [Cause::Rejected, Cause::DeliveryLimit, Cause::Other];
    let found =
        known.into_iter().find(|cause| cause.to_string().eq_ignore_ascii_case(&text.replace(['-', '_', ' '], "")));
    found.ok_or_else(|| Failure(format!("--cause {text}: it is rejected, delivery-limit or other")))
}

fn parse_header(text: &str) -> Result<HeaderMatch, Failure> {
    let parts = text.split_once('=').filter(|(name, _)| !name.is_empty());
    let (name, value) = parts.ok_or_else(|| Failure(format!("--header {text}: write NAME=VALUE")))?;
    Ok(HeaderMatch { name: name.into(), value: value.into() })
}

fn offsets(messages: &[String]) -> Result<Vec<PartitionRanges>, Failure> {
    let mut of = BTreeMap::<i32, Vec<String>>::new();
    for message in messages {
        let parts = message.split_once('@').map(|(partition, offset)| (partition.parse(), offset.parse::<u64>()));
        let Some((Ok(partition), Ok(offset))) = parts else {
            return Err(Failure(format!("--message {message}: write partition@offset, such as 0@4711")));
        };
        of.entry(partition).or_default().push(offset.to_string());
    }
    Ok(of.into_iter().map(|(partition, offsets)| PartitionRanges { partition, ranges: offsets.join(",") }).collect())
}

fn period(filters: &Filters, now: Timestamp) -> Result<Option<Period>, Failure> {
    let read = |flag: &str, text: &Option<String>| text.as_ref().map(|text| parse_time(flag, text, now)).transpose();
    let (from, until) = (read("--since", &filters.since)?, read("--until", &filters.until)?);
    Ok((from.is_some() || until.is_some()).then_some(Period { from, until }))
}

/// A moment, or how long ago it was.
fn parse_time(flag: &str, text: &str, now: Timestamp) -> Result<Time, Failure> {
    if let Ok(time) = text.parse::<Timestamp>() {
        return Ok(Time(time));
    }
    let ago = text.parse::<SignedDuration>().ok().or_else(|| days(text));
    let time = ago.filter(|ago| ago.is_positive()).and_then(|ago| now.checked_sub(ago).ok());
    time.map(Time)
        .ok_or_else(|| Failure(format!("{flag} {text}: write how long ago, such as 2h or 3d, or 2026-11-30T08:00:00Z")))
}

fn days(text: &str) -> Option<SignedDuration> {
    let days: i64 = text.strip_suffix('d')?.parse().ok()?;
    days.checked_mul(24).map(SignedDuration::from_hours)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn now() -> Timestamp {
        "2026-12-24T12:00:00Z".parse().expect("a time")
    }

    #[test]
    fn flags_become_a_selection() {
        let text = |words: &[&str]| words.iter().map(|word| (*word).to_owned()).collect::<Vec<_>>();
        let filters = Filters {
            cause: text(&["rejected", "delivery-limit"]),
            header: text(&["tenant=acme=1"]),
            since: Some("3d".into()),
            messages: text(&["0@4711", "1@2", "0@12"]),
            ..Filters::default()
        };
        let selection = selection(&filters, now()).expect("they can be read").expect("there are some");
        assert_eq!(selection.causes, [Cause::Rejected, Cause::DeliveryLimit]);
        assert_eq!(selection.headers, [HeaderMatch { name: "tenant".into(), value: "acme=1".into() }]);
        let from = selection.dead_lettered.and_then(|period| period.from).expect("a beginning");
        assert_eq!(from.0.to_string(), "2026-12-21T12:00:00Z");
        let ranges: Vec<_> = selection.offsets.iter().map(|of| (of.partition, of.ranges.as_str())).collect();
        assert_eq!(ranges, [(0, "4711,12"), (1, "2")]);
    }

    #[test]
    fn no_flags_are_every_open_message() {
        assert_eq!(selection(&Filters::default(), now()).expect("nothing to read"), None);
    }

    #[test]
    fn what_can_not_be_read_is_told_with_the_form() {
        let message = |filters| selection(&filters, now()).expect_err("it is refused").to_string();
        assert!(message(Filters { since: Some("yesterday".into()), ..Filters::default() }).contains("2h or 3d"));
        assert!(message(Filters { messages: vec!["4711".into()], ..Filters::default() }).contains("0@4711"));
        assert!(message(Filters { header: vec!["tenant".into()], ..Filters::default() }).contains("NAME=VALUE"));
        assert!(message(Filters { cause: vec!["broken".into()], ..Filters::default() }).contains("rejected"));
    }
}
