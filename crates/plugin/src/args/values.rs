//! Parsers and helpers for flag values.

use serde::de::DeserializeOwned;
use serde_json::json;
use std::collections::BTreeSet;

/// Parses an API enum value written as `DeliveryLimit`, `delivery-limit` or `DELIVERY_LIMIT`.
pub fn variant<T: DeserializeOwned>(text: &str) -> Result<T, String> {
    let capitalize = |word: &str| {
        word.split_at_checked(1)
            .map(|(first, rest)| first.to_uppercase() + &rest.to_lowercase())
    };
    let name: String = text
        .split(['-', '_', ' '])
        .map(|word| capitalize(word).unwrap_or(word.into()))
        .collect();
    let parsed =
        serde_json::from_value(json!(name)).or_else(|_| serde_json::from_value(json!(text)));
    parsed.map_err(|error| {
        error
            .to_string()
            .replace("unknown variant", "unknown value")
            .replace('`', "")
    })
}

/// Parses a positive duration such as `90`, `90s` or `5m`.
pub fn seconds(text: &str) -> Result<i32, &'static str> {
    let span = || {
        text.parse::<jiff::SignedDuration>()
            .ok()?
            .as_secs()
            .try_into()
            .ok()
    };
    text.parse()
        .ok()
        .or_else(span)
        .filter(|seconds| *seconds > 0)
        .ok_or("expected a positive duration in seconds, minutes or hours, such as 90s, 5m or 2h")
}

/// Parses messages per second, such as `100`, `10/s` or `1k`.
pub fn rate(text: &str) -> Result<i32, &'static str> {
    let text = text.trim().to_lowercase();
    let count = text
        .strip_suffix("/s")
        .or(text.strip_suffix("/sec"))
        .unwrap_or(&text);
    let (digits, factor) = count
        .strip_suffix('k')
        .map_or((count, 1), |thousands| (thousands, 1000));
    let rate = digits
        .parse::<i32>()
        .ok()
        .and_then(|number| number.checked_mul(factor));
    rate.filter(|rate| (1..=1_000_000).contains(rate))
        .ok_or("expected 1 to 1000000 messages per second, such as 100, 10/s or 1k")
}

pub fn step_size(text: &str) -> Result<i32, &'static str> {
    match text.trim().parse() {
        Ok(size @ 1..=1_000_000) => Ok(size),
        _ => Err("expected 1 to 1000000 messages"),
    }
}

/// Sorts and deduplicates values, because the API server rejects lists with duplicates.
pub fn distinct<T: Clone + Ord>(values: &[T]) -> Vec<T> {
    BTreeSet::from_iter(values).into_iter().cloned().collect()
}

/// Refuses what an unset shell variable leaves.
pub fn not_blank(text: &str) -> Result<String, &'static str> {
    if text.trim().is_empty() {
        return Err("the text is empty or blank");
    }
    Ok(text.into())
}
