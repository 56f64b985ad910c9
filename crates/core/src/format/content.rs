//! Compares a value with a copy that an application has written. Pure.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

/// Larger JSON is compared by its bytes alone.
const MAX_PARSED_BYTES: usize = 256 << 10;

/// Hashes a value so that JSON gives the same result after it was parsed and written again.
pub fn content_hash(bytes: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    let is_json = bytes.len() <= MAX_PARSED_BYTES && matches!(bytes.trim_ascii_start().first(), Some(b'{' | b'['));
    match is_json.then(|| serde_json::from_slice(bytes).ok()).flatten() {
        Some(json) => hash_json(&json, &mut hasher),
        // A writer that stores the value as text has replaced the bytes that are not UTF-8.
        None => String::from_utf8_lossy(bytes).hash(&mut hasher),
    }
    hasher.finish()
}

/// JavaScript writes `1.0` as `1`, so numbers count by their value.
fn hash_json(json: &serde_json::Value, hasher: &mut DefaultHasher) {
    match json {
        serde_json::Value::Number(number) => match number.as_i64() {
            Some(integer) => integer.to_string().hash(hasher),
            None => number.as_f64().map(|number| number.to_string()).unwrap_or_default().hash(hasher),
        },
        serde_json::Value::Array(items) => items.iter().for_each(|item| hash_json(item, hasher)),
        serde_json::Value::Object(members) => {
            for (name, value) in BTreeMap::from_iter(members) {
                name.hash(hasher);
                hash_json(value, hasher);
            }
        }
        other => other.hash(hasher),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_keeps_its_hash_when_it_is_written_again() {
        assert_eq!(content_hash(br#"{"a": 1.0, "b": ["\u00e9"]}"#), content_hash(r#"{"b":["é"],"a":1}"#.as_bytes()));
        assert_ne!(content_hash(br#"{"id":9007199254740993}"#), content_hash(br#"{"id":9007199254740992}"#));
        assert_eq!(content_hash(b"caf\xe9"), content_hash("caf\u{fffd}".as_bytes()));
    }
}
