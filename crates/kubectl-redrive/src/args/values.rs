//! Parsers and helpers for flag values.

use serde::de::DeserializeOwned;
use serde_json::json;
use std::collections::BTreeSet;

/// A value of one of the API's enums, written `DeliveryLimit`, `delivery-limit` or `DELIVERY_LIMIT`.
pub fn variant<T: DeserializeOwned>(text: &str) -> Result<T, String> {
    let capital =
        |word: &str| word.split_at_checked(1).map(|(first, rest)| first.to_uppercase() + &rest.to_lowercase());
    let name: String = text.split(['-', '_', ' ']).map(|word| capital(word).unwrap_or(word.into())).collect();
    let read = serde_json::from_value(json!(name)).or_else(|_| serde_json::from_value(json!(text)));
    read.map_err(|error| error.to_string().replace("unknown variant", "there is no").replace('`', ""))
}

/// `90`, `90s`, `5m`.
pub fn seconds(text: &str) -> Result<i32, &'static str> {
    let span = || text.parse::<jiff::SignedDuration>().ok()?.as_secs().try_into().ok();
    text.parse()
        .ok()
        .or_else(span)
        .filter(|seconds| *seconds > 0)
        .ok_or("write a second or more, such as 90s, 5m or 2h")
}

/// The API server refuses a list that has a value twice.
pub fn distinct<T: Clone + Ord>(values: &[T]) -> Vec<T> {
    BTreeSet::from_iter(values).into_iter().cloned().collect()
}
