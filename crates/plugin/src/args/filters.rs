//! Filter flags, which build `spec.selection`. Each flag also accepts its field name as an alias.

use super::address::{Address, dead_letter_offsets, source_offsets};
use super::values::{distinct, not_blank, variant};
use crate::failure::Failure;
use clap::{Args, value_parser};
use jiff::{Timestamp, tz::TimeZone};
use redrive_api::{Cause, ClosedState, HeaderMatch, KeyEncoding, Period, Selection, Time};
use redrive_payload::{Filter, FilterError, Search, SearchError};

/// The limit of the API for `selection.where` and `selection.contains`.
const MAX_REPEATS: usize = 16;

#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "Filters (all must match; default: every open message)")]
pub struct Filters {
    /// Failure cause in a share group: rejected, delivery-limit or other
    #[arg(long, alias = "causes", value_delimiter = ',', value_parser = variant::<Cause>)]
    pub cause: Vec<Cause>,
    /// Condition in jq syntax, such as '.total.currency == "CHF"'; can be repeated
    #[arg(long, value_name = "EXPR", value_parser = expression)]
    pub r#where: Vec<String>,
    /// Text in the displayed value, key or a header, ignoring case and layout; can be repeated
    #[arg(long, alias = "payload-contains", value_name = "TEXT", value_parser = search_text, allow_negative_numbers = true)]
    pub contains: Vec<String>,
    /// Exact key, as displayed; can be repeated
    #[arg(long, alias = "keys", allow_negative_numbers = true)]
    pub key: Vec<String>,
    /// Encoding of --key: text, hex or base64
    #[arg(long, value_name = "HOW", requires = "key", value_parser = variant::<KeyEncoding>, hide_short_help = true)]
    pub key_encoding: Option<KeyEncoding>,
    /// Header that the message must have
    #[arg(long, alias = "headers", value_name = "NAME=VALUE", value_parser = header)]
    pub header: Vec<HeaderMatch>,
    /// Dead-lettered since: 2h, 3d, 08:00, yesterday, "2026-11-30 08:00" (local),
    /// 2026-11-30T08:00Z. For Connect and Streams: produced since
    #[arg(long, alias = "since-time", value_name = "TIME")]
    pub since: Option<String>,
    /// Dead-lettered before this time, in the format of --since
    #[arg(long, value_name = "TIME")]
    pub until: Option<String>,
    /// Only these messages: 0@4711, 0@10-19,1@7, or orders-1@81 from a consumer's log
    #[arg(
        long,
        alias = "offsets",
        value_name = "P@OFFSET",
        value_delimiter = ','
    )]
    pub message: Vec<Address>,
    /// Exclude these messages, in the format of --message
    #[arg(
        long,
        alias = "exclude-offsets",
        value_name = "P@OFFSET",
        value_delimiter = ','
    )]
    pub exclude: Vec<Address>,
    /// Source topic
    #[arg(
        long,
        alias = "source-topics",
        value_name = "TOPIC",
        value_delimiter = ',',
        value_parser = not_blank
    )]
    pub source_topic: Vec<String>,
    /// Source partition
    #[arg(
        long,
        alias = "source-partitions",
        value_name = "N",
        value_delimiter = ',',
        hide_short_help = true
    )]
    pub source_partition: Vec<i32>,
    /// Text in the broker's error message, or in an application's exception or stack trace
    #[arg(long, alias = "message-contains", value_name = "TEXT", value_parser = not_blank)]
    pub error_contains: Option<String>,
    /// Minimum delivery count in a share group
    #[arg(long, value_name = "N", hide_short_help = true)]
    pub min_deliveries: Option<i32>,
    /// Skip messages that have returned from this many replays
    #[arg(long, value_name = "N", hide_short_help = true)]
    pub max_attempts: Option<i32>,
    /// Only messages that have returned from this many replays or more, such as parked ones
    #[arg(long, value_name = "N", hide_short_help = true)]
    pub min_attempts: Option<i32>,
    /// Only messages that returned from a replay
    #[arg(long, conflicts_with = "skip_returned")]
    pub returned: bool,
    /// Skip messages that returned from a replay
    #[arg(long)]
    pub skip_returned: bool,
    /// Only the unsent and returned messages of this replay
    #[arg(long, value_name = "REPLAY", value_parser = super::replay_name, hide_short_help = true)]
    pub remainder_of: Option<String>,
    /// Only messages that may or may not have been processed
    #[arg(long)]
    pub unconfirmed: bool,
    /// Skip messages whose key has a newer record in the source partition
    #[arg(long)]
    pub skip_superseded: bool,
    /// Skip messages that a script has already copied back to the source topic
    #[arg(long, hide_short_help = true)]
    pub skip_republished: bool,
    /// Include replayed and dismissed messages; a replay sends them AGAIN
    #[arg(long)]
    pub include_replayed: bool,
    /// Only closed messages in this state: replayed or dismissed [default: open ones]. A replay
    /// sends them AGAIN
    #[arg(long, value_parser = variant::<ClosedState>, conflicts_with = "unconfirmed")]
    pub state: Option<ClosedState>,

    /// Only the messages that this dismissal closed
    #[arg(long, value_name = "DISMISSAL", value_parser = super::replay_name, hide_short_help = true)]
    pub dismissed_by: Option<String>,

    /// Maximum number of messages. A replay or export takes the oldest; a list shows the newest
    /// (default 20)
    #[arg(long, value_name = "N", value_parser = value_parser!(i32).range(1..=1_000_000_000))]
    pub limit: Option<i32>,
}

impl Filters {
    /// Returns `None` if no filter is set, which selects every open message. Pass the result
    /// through `QueueView::resolve`, because only the queue knows the name of its
    /// dead-letter topic.
    pub fn selection(&self, now: Timestamp) -> Result<Option<Selection>, Failure> {
        let selection = Selection {
            offsets: dead_letter_offsets(&self.message),
            exclude_offsets: dead_letter_offsets(&self.exclude),
            source_offsets: source_offsets(&self.message),
            exclude_source_offsets: source_offsets(&self.exclude),
            remainder_of: self.remainder_of.clone(),
            returned: (self.returned || self.skip_returned).then_some(self.returned),
            unconfirmed: self.unconfirmed,
            skip_superseded: self.skip_superseded,
            skip_republished: self.skip_republished,
            causes: distinct(&self.cause),
            r#where: repeated("--where", &self.r#where)?,
            contains: repeated("--contains", &self.contains)?,
            error_contains: self.error_contains.clone(),
            min_deliveries: self.min_deliveries,
            max_attempts: self.max_attempts,
            min_attempts: self.min_attempts,
            source_topics: distinct(&self.source_topic),
            source_partitions: distinct(&self.source_partition),
            dead_lettered: self.period(now)?,
            keys: distinct(&self.key),
            key_encoding: self.key_encoding,
            headers: self.header.clone(),
            include_replayed: self.include_replayed,
            state: self.state,
            dismissed_by: self.dismissed_by.clone(),
            limit: self.limit,
            ..Selection::default()
        };
        Ok((selection != Selection::default()).then_some(selection))
    }

    /// Whether a flag selects messages other than the pending and the lost ones.
    pub fn chooses_state(&self) -> bool {
        self.include_replayed
            || self.unconfirmed
            || self.state.is_some()
            || self.dismissed_by.is_some()
    }

    fn period(&self, now: Timestamp) -> Result<Option<Period>, Failure> {
        let parse = |flag, text: &Option<String>| {
            text.as_ref()
                .map(|text| time(flag, text.trim(), now))
                .transpose()
        };
        match (
            parse("--since", &self.since)?,
            parse("--until", &self.until)?,
        ) {
            (None, None) => Ok(None),
            (Some(from), Some(until)) if from >= until => Err(Failure::new(
                "--since must be earlier than --until, as in --since 3h --until 1h.",
            )),
            (from, until) => Ok(Some(Period { from, until })),
        }
    }
}

fn expression(text: &str) -> Result<String, FilterError> {
    Filter::parse(text).map(|filter| filter.to_string())
}

pub(super) fn search_text(text: &str) -> Result<String, SearchError> {
    Search::new(text).map(|_| text.to_owned())
}

fn repeated(flag: &str, values: &[String]) -> Result<Vec<String>, Failure> {
    if values.len() > MAX_REPEATS {
        return Err(Failure::new(format!(
            "{flag} can be given at most {MAX_REPEATS} times. Combine or remove some."
        )));
    }
    Ok(values.to_vec())
}

fn header(text: &str) -> Result<HeaderMatch, &'static str> {
    let (name, value) = text
        .split_once('=')
        .filter(|(name, _)| !name.is_empty())
        .ok_or("expected NAME=VALUE")?;
    Ok(HeaderMatch {
        name: name.into(),
        value: value.into(),
    })
}

fn time(flag: &str, text: &str, now: Timestamp) -> Result<Time, Failure> {
    let hint = "expected a duration, such as 2h or 3d, or a time, such as 08:00, yesterday or \
                2026-11-30T08:00Z";
    super::time::parse(text, now, TimeZone::system())
        .map(Time)
        .ok_or_else(|| Failure::new(format!("{flag} {text}: {hint}.")))
}
