//! Formats durations, numbers and untrusted text.

use jiff::{SignedDuration, Timestamp};
use redrive_api::text::with_separators;
use redrive_api::{Cause, Time, Tolerance};
use serde_json::Value;

pub use redrive_api::text::{capitalize, counted, is_unsafe_char, pluralize, shell_quote};

/// Formats an age for a table column, as kubectl does: `12m`.
pub fn age(time: Timestamp, now: Timestamp) -> String {
    let (count, unit) = largest_unit(now.duration_since(time));
    format!("{count}{}", &unit[..1])
}

/// Formats an age for a sentence: `12 min ago`.
pub fn ago(time: Timestamp, now: Timestamp) -> String {
    format!("{} ago", duration(now.duration_since(time)))
}

/// Formats a time in UTC, with the date unless it is today.
pub fn clock(time: Timestamp, now: Timestamp) -> String {
    let is_today = time.strftime("%F").to_string() == now.strftime("%F").to_string();
    time.strftime(if is_today { "%T" } else { "%b %-d, %T" })
        .to_string()
}

/// Formats a time as the filters take it: `2026-11-30T08:00:00Z`.
pub fn exact_time(time: Timestamp) -> String {
    time.strftime("%FT%TZ").to_string()
}

/// Returns `None` for the epoch, which the operator reports if a record's timestamp is out of
/// range, as one in microseconds is.
pub fn valid_time(time: &Time) -> Option<Timestamp> {
    (time.0 != Timestamp::UNIX_EPOCH).then_some(time.0)
}

/// Replaces the times of messages that [`valid_time`] rejects with null.
pub fn without_unknown_times(mut data: Value) -> Value {
    match &mut data {
        Value::Array(items) => items
            .iter_mut()
            .for_each(|item| *item = without_unknown_times(item.take())),
        Value::Object(fields) => {
            for (name, value) in fields {
                let is_unknown = name.ends_with("At") && *value == "1970-01-01T00:00:00Z";
                *value = if is_unknown {
                    Value::Null
                } else {
                    without_unknown_times(value.take())
                };
            }
        }
        _ => {}
    }
    data
}

/// Formats a duration with a single unit: `12 min`.
pub fn duration(time: SignedDuration) -> String {
    let (count, unit) = largest_unit(time);
    format!("{count} {unit}")
}

fn largest_unit(time: SignedDuration) -> (i64, &'static str) {
    match time.as_secs().max(0) {
        seconds @ ..120 => (seconds, "s"),
        seconds @ 120..7200 => (seconds / 60, "min"),
        seconds @ 7200..172_800 => (seconds / 3600, "h"),
        seconds => (seconds / 86_400, "days"),
    }
}

/// Formats a number with thousands separators: `1,204`.
pub fn number(count: i64) -> String {
    with_separators(count)
}

/// Returns the cause as `--cause` spells it.
pub fn cause(cause: Cause) -> &'static str {
    match cause {
        Cause::Rejected => "rejected",
        Cause::DeliveryLimit => "delivery-limit",
        Cause::Other => "other",
    }
}

/// Formats ` by alice`, or an empty string if the user is unknown.
pub fn by_user(user: Option<&str>) -> String {
    user.map(|user| format!(" by {user}")).unwrap_or_default()
}

/// Returns ` (or 5 messages, if that is more)` if a percentage of so few messages would be less
/// than the tolerance allows.
pub fn tolerance_minimum(tolerance: Tolerance, messages: i64) -> String {
    let minimum = tolerance.allowed(0);
    if !tolerance.is_percentage()
        || minimum == 0
        || tolerance.allowed(messages.cast_unsigned()) > minimum
    {
        return String::new();
    }
    format!(" (or {}, if that is more)", counted(minimum, "message"))
}

/// Drops the prefix that all service accounts share, which would fill a table's cell:
/// `shop:deployer`.
pub fn short_user(user: &str) -> &str {
    user.strip_prefix("system:serviceaccount:").unwrap_or(user)
}

pub fn needs_escape(c: char) -> bool {
    is_unsafe_char(c) && c != '\n'
}

/// Escapes the remaining unsafe characters, because JSON itself escapes only the first 32 control
/// characters.
pub fn escape_json(json: &str) -> String {
    let mut text = String::with_capacity(json.len());
    for c in json.chars() {
        if needs_escape(c) {
            text += &format!("\\u{:04x}", u32::from(c));
        } else {
            text.push(c);
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duration_uses_one_unit() {
        for (seconds, expected) in [
            (-5, "0 s"),
            (119, "119 s"),
            (120, "2 min"),
            (7200, "2 h"),
            (172_800, "2 days"),
        ] {
            assert_eq!(duration(SignedDuration::from_secs(seconds)), expected);
        }
    }

    #[test]
    fn number_separates_thousands() {
        assert_eq!(
            [0, 999, 1004, 12_000_030].map(number),
            ["0", "999", "1,004", "12,000,030"]
        );
    }

    #[test]
    fn plural_fits_any_integer() {
        assert_eq!(
            [
                counted(1_usize, "pod"),
                counted(257_u64, "pod"),
                counted(-100_000, "pod")
            ],
            ["1 pod", "257 pods", "-100,000 pods"]
        );
        let texts = [0, 1].map(|count| pluralize(count, "message<|s> <is|are> in <topic>"));
        assert_eq!(texts, ["messages are in <topic>", "message is in <topic>"]);
    }

    #[test]
    fn shell_quote_escapes_special_characters() {
        assert_eq!(
            ["shop", "it's", "", "$(id)"].map(shell_quote),
            ["shop", r"'it'\''s'", "''", "'$(id)'"]
        );
        assert_eq!(["=a", "a\tb"].map(shell_quote), ["'=a'", r"'a'$'\x09''b'"]);
    }
}
