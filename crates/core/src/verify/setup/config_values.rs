//! Validates config entries and compares their values.

use crate::kafka::admin::{ConfigChange, Configs};
use std::collections::{BTreeMap, BTreeSet};

/// Returns the reason that a config entry is invalid, regardless of what Kafka would accept.
pub fn syntax_error(name: &str, value: &str) -> Option<&'static str> {
    let is_name_char =
        |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'.';
    if !((1..=128).contains(&name.len()) && name.bytes().all(is_name_char)) {
        Some("Kafka config names consist of lowercase letters, digits and dots")
    } else if name.starts_with("errors.deadletterqueue.") {
        Some("errors.deadletterqueue.* is set by Redrive")
    } else if value.len() > 1024 || !value.is_ascii() {
        // Kafka accepts non-ASCII digits but returns them as ASCII, so the value would never
        // compare equal.
        Some("Kafka config values must be ASCII and at most 1024 characters long")
    } else {
        None
    }
}

/// Returns the valid entries.
pub fn valid_entries(configs: &BTreeMap<String, String>) -> impl Iterator<Item = (&str, &str)> {
    let all = configs
        .iter()
        .map(|(name, value)| (name.as_str(), value.as_str()));
    all.filter(|(name, value)| syntax_error(name, value).is_none())
}

/// Returns the changes needed for `configs` to contain all of `desired`.
pub fn changes<'a>(
    configs: &Configs,
    desired: impl IntoIterator<Item = (&'a str, &'a str)>,
) -> Vec<ConfigChange> {
    let differs = |(name, value): &(&str, &str)| {
        !configs
            .value(name)
            .is_some_and(|actual| is_same(actual, value))
    };
    desired
        .into_iter()
        .filter(differs)
        .map(|(name, value)| ConfigChange::set(name, value))
        .collect()
}

/// Compares values by meaning, because brokers normalize numbers, booleans and lists. List order is
/// ignored, and all other values are case-sensitive.
fn is_same(actual: &str, desired: &str) -> bool {
    let actual = actual.trim();
    let desired = desired.trim();
    actual == desired
        || is_same_number(actual, desired)
        || is_same_boolean(actual, desired)
        || items(actual) == items(desired)
}

fn is_same_number(actual: &str, desired: &str) -> bool {
    match (actual.parse::<i64>(), desired.parse::<i64>()) {
        (Ok(actual), Ok(desired)) => actual == desired,
        _ => decimal(actual).is_some_and(|actual| decimal(desired) == Some(actual)),
    }
}

/// Parses a number as Java does, with an optional type suffix.
fn decimal(text: &str) -> Option<f64> {
    let digits = text.strip_suffix(['d', 'D', 'f', 'F']).unwrap_or(text);
    digits
        .parse::<f64>()
        .ok()
        .filter(|number| number.is_finite())
}

fn is_same_boolean(actual: &str, desired: &str) -> bool {
    ["true", "false"]
        .iter()
        .any(|value| actual.eq_ignore_ascii_case(value) && desired.eq_ignore_ascii_case(value))
}

fn items(text: &str) -> BTreeSet<&str> {
    text.split(',')
        .map(str::trim)
        .filter(|item| !item.is_empty())
        .collect()
}

/// Returns the names that an earlier spec set and the current one omits. These are reset to their
/// defaults.
pub fn removed_names<'a>(
    before: &'a [String],
    spec: &'a BTreeMap<String, String>,
) -> impl Iterator<Item = &'a str> {
    before
        .iter()
        .filter(|name| !spec.contains_key(*name))
        .map(String::as_str)
}

/// Formats the changes as comma-separated `name=value` pairs.
pub fn format_changes(changes: &[ConfigChange]) -> String {
    let item = |change: &ConfigChange| match &change.value {
        Some(value) => format!("{}={value}", change.name),
        None => format!("{} (default)", change.name),
    };
    changes.iter().map(item).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equivalent_values_compare_equal() {
        for (actual, desired, same) in [
            ("5", "5", true),
            ("5", "05", true),
            ("true", "TRUE", true),
            ("delete, compact", "delete,compact", true),
            ("5", "6", false),
            ("", "dlq.orders", false),
            ("delete", "delete,compact", false),
            ("compact,delete", "delete, compact,delete", true),
            ("0.5", "0.50", true),
            ("0.5", ".5", true),
            ("0.5", "0.05", false),
            ("1.0E-4", "0.0001", true),
            ("9007199254740993", "9007199254740992", false),
            (" zstd", "zstd", true),
            ("dlq.Orders", "dlq.orders", false),
        ] {
            assert_eq!(is_same(actual, desired), same, "{actual} and {desired}");
        }
    }
}
