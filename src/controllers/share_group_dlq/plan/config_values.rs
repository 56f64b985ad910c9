//! When a config has the value that is asked for.

use crate::kafka::admin::{ConfigChange, Configs};
use std::collections::{BTreeMap, BTreeSet};

/// What is wrong with a config of the spec, whatever Kafka would say.
pub fn mistake(name: &str, value: &str) -> Option<&'static str> {
    let is_of_names = |letter: u8| letter.is_ascii_lowercase() || letter.is_ascii_digit() || letter == b'.';
    if !((1..=128).contains(&name.len()) && name.bytes().all(is_of_names)) {
        Some("names of Kafka configs are lower-case letters, digits and dots")
    } else if name.starts_with("errors.deadletterqueue.") {
        Some("errors.deadletterqueue.* is set by Redrive")
    } else if value.len() > 1024 || !value.is_ascii() {
        // Kafka takes digits of other scripts, but answers them in another spelling.
        Some("values of Kafka configs are ASCII letters, digits and signs, at most 1024")
    } else {
        None
    }
}

/// Those without a mistake.
pub fn sound(configs: &BTreeMap<String, String>) -> impl Iterator<Item = (&str, &str)> {
    let all = configs.iter().map(|(name, value)| (name.as_str(), value.as_str()));
    all.filter(|(name, value)| mistake(name, value).is_none())
}

/// What has to change for `configs` to have all of `wanted`.
pub fn changes<'a>(configs: &Configs, wanted: impl IntoIterator<Item = (&'a str, &'a str)>) -> Vec<ConfigChange> {
    let differs = |(name, value): &(&str, &str)| !configs.value(name).is_some_and(|is| is_same(is, value));
    wanted.into_iter().filter(differs).map(|(name, value)| ConfigChange::set(name, value)).collect()
}

/// Brokers answer some values in another spelling than they were given: numbers, booleans, and lists, whose order says nothing.
/// Everything else is told apart by case.
fn is_same(is: &str, wanted: &str) -> bool {
    let (is, wanted) = (is.trim(), wanted.trim());
    is == wanted || is_same_number(is, wanted) || is_same_boolean(is, wanted) || items(is) == items(wanted)
}

fn is_same_number(is: &str, wanted: &str) -> bool {
    match (is.parse::<i64>(), wanted.parse::<i64>()) {
        (Ok(is), Ok(wanted)) => is == wanted,
        _ => decimal(is).is_some_and(|is| decimal(wanted) == Some(is)),
    }
}

/// As Java reads one, where a letter for its type may follow.
fn decimal(text: &str) -> Option<f64> {
    let digits = text.strip_suffix(['d', 'D', 'f', 'F']).unwrap_or(text);
    digits.parse::<f64>().ok().filter(|number| number.is_finite())
}

fn is_same_boolean(is: &str, wanted: &str) -> bool {
    ["true", "false"].iter().any(|value| is.eq_ignore_ascii_case(value) && wanted.eq_ignore_ascii_case(value))
}

fn items(text: &str) -> BTreeSet<&str> {
    text.split(',').map(str::trim).filter(|item| !item.is_empty()).collect()
}

/// Of the names that an earlier spec set, those that have left it: they go back to their defaults, as what leaves a manifest does.
pub fn left<'a>(before: &'a [String], spec: &'a BTreeMap<String, String>) -> impl Iterator<Item = &'a str> {
    before.iter().filter(|name| !spec.contains_key(*name)).map(String::as_str)
}

/// The changes as a reader likes them: `name=value`, separated by commas.
pub fn listed(changes: &[ConfigChange]) -> String {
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
    fn spelling_makes_no_difference() {
        for (is, wanted, same) in [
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
            assert_eq!(is_same(is, wanted), same, "{is} and {wanted}");
        }
    }
}
