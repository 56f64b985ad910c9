//! Reads the members of a JSON object without changing their bytes. Pure.

use crate::api::FieldEncoding;
use base64::Engine;
use base64::engine::general_purpose::{STANDARD_PAD_INDIFFERENT, URL_SAFE_PAD_INDIFFERENT};
use serde::de::{DeserializeOwned, IgnoredAny};

/// The members of an object in their order, each with its value's own text.
pub struct Object<'j> {
    text: &'j str,
    pub members: Vec<(String, &'j str)>,
}

impl<'j> Object<'j> {
    pub fn from_bytes(bytes: &'j [u8]) -> Option<Self> {
        Self::parse(str::from_utf8(bytes).ok()?.trim_start_matches('\u{feff}'))
    }

    pub fn parse(text: &'j str) -> Option<Self> {
        let mut rest = text
            .trim_ascii_start()
            .strip_prefix('{')?
            .trim_ascii_start();
        let mut members = Vec::new();
        while !rest.starts_with('}') {
            if !members.is_empty() {
                rest = rest.strip_prefix(',')?;
            }
            let (name, _) = next(&mut rest)?;
            rest = rest.strip_prefix(':')?;
            members.push((name, next::<IgnoredAny>(&mut rest)?.1));
        }
        (rest.trim_ascii_end() == "}").then_some(Self { text, members })
    }

    /// Looks up a path such as `.error.message`. A name may contain dots, and the last of a
    /// repeated name counts.
    pub fn get(&self, path: &str) -> Option<&'j str> {
        let path = path.strip_prefix('.')?;
        self.members.iter().rev().find_map(|(name, value)| {
            match path.strip_prefix(name.as_str())? {
                "" => Some(*value),
                rest if rest.starts_with('.') => Self::parse(value)?.get(rest),
                _ => None,
            }
        })
    }

    /// Returns the bytes of the key or value that a field holds. The inner `None` stands for null.
    pub fn decode(&self, path: &str, encoding: FieldEncoding) -> Option<Option<Vec<u8>>> {
        let bytes = match (encoding, self.get(path)?) {
            (FieldEncoding::Surrounding, _) => self.without(&path[1..])?.into_bytes(),
            (_, "null") => return Some(None),
            (FieldEncoding::Inline, json) => json.into(),
            (FieldEncoding::String, json) => string(json)?.into_bytes(),
            (FieldEncoding::Base64, json) => {
                let text = string(json)?.replace(['\r', '\n'], "");
                STANDARD_PAD_INDIFFERENT
                    .decode(&text)
                    .or_else(|_| URL_SAFE_PAD_INDIFFERENT.decode(&text))
                    .ok()?
            }
        };
        Some(Some(bytes))
    }

    /// Returns the object's text without one member and its comma.
    fn without(&self, name: &str) -> Option<String> {
        let index = self.members.iter().rposition(|(other, _)| other == name)?;
        let end_of = |index: usize| {
            let value = self.members[index].1;
            value.as_ptr().addr() - self.text.as_ptr().addr() + value.len()
        };
        let rest = &self.text[end_of(index)..];
        if index > 0 {
            return Some([&self.text[..end_of(index - 1)], rest].concat());
        }
        // The name of the first member starts at the first quote.
        let rest = rest.trim_start();
        Some(
            [
                &self.text[..self.text.find('"')?],
                rest.strip_prefix(',').unwrap_or(rest).trim_start(),
            ]
            .concat(),
        )
    }
}

pub fn string(json: &str) -> Option<String> {
    serde_json::from_str(json).ok()
}

/// Returns the content of a string, and the JSON of anything else but null.
pub fn text(json: &str) -> Option<String> {
    (json != "null").then(|| string(json).unwrap_or_else(|| json.into()))
}

/// Takes one value and the whitespace around it from `text`. Also returns the value's own text.
fn next<'j, T: DeserializeOwned>(text: &mut &'j str) -> Option<(T, &'j str)> {
    let start = text.trim_ascii_start();
    let mut values = serde_json::Deserializer::from_str(start).into_iter();
    let value = values.next()?.ok()?;
    let (json, rest) = start.split_at(values.byte_offset());
    *text = rest.trim_ascii_start();
    Some((value, json))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;
    use serde_json::{Value, json};

    #[test]
    fn finds_nested_dotted_and_repeated_names() {
        let object =
            Object::parse(r#"{"a": {"b": 1.50}, "kafka.topic": "t", "a.c": 2, "n": 1, "n": 3}"#)
                .unwrap();
        let found = [".a.b", ".kafka.topic", ".a.c", ".n", ".a.x", ".kafka", "a"]
            .map(|path| object.get(path));
        assert_eq!(
            found,
            [
                Some("1.50"),
                Some("\"t\""),
                Some("2"),
                Some("3"),
                None,
                None,
                None
            ]
        );
    }

    #[test]
    fn deep_nesting_needs_no_stack() {
        let text = format!(
            r#"{{"payload": {}{}, "offset": 7}}"#,
            "[".repeat(500_000),
            "]".repeat(500_000)
        );
        assert_eq!(Object::parse(&text).unwrap().get(".offset"), Some("7"));
    }

    fn any_json() -> impl Strategy<Value = Value> {
        let leaf = prop_oneof![
            any::<i64>().prop_map(Value::from),
            ".{0,12}".prop_map(Value::from),
            Just(json!(true))
        ];
        leaf.prop_recursive(3, 16, 4, |inner| {
            prop::collection::btree_map("[a-z\"{},]{1,4}", inner, 0..4)
                .prop_map(|members| json!(members))
        })
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(46), ..ProptestConfig::default() })]

        #[test]
        fn every_encoding_returns_the_original_bytes(value in any_json(), bytes: Vec<u8>, is_pretty: bool) {
            let inline = if is_pretty { format!("{value:#}") } else { value.to_string() };
            let base64 = STANDARD_PAD_INDIFFERENT.encode(&bytes);
            let text = format!(r#"{{"m": {{"i": {inline}, "s": {}, "b": "{base64}"}}}}"#, json!(inline));
            let object = Object::parse(&text).unwrap();
            prop_assert_eq!(object.decode(".m.i", FieldEncoding::Inline), Some(Some(inline.clone().into_bytes())));
            prop_assert_eq!(object.decode(".m.s", FieldEncoding::String), Some(Some(inline.into_bytes())));
            prop_assert_eq!(object.decode(".m.b", FieldEncoding::Base64), Some(Some(bytes)));
        }

        #[test]
        fn removing_an_added_member_restores_the_object(
            members in prop::collection::vec(any_json(), 0..4),
            added in any_json(),
            place: prop::sample::Index,
            separator in prop_oneof![Just(","), Just(", ")],
        ) {
            let mut members: Vec<_> = members.iter().zip(0..).map(|(value, name)| format!(r#""{name}":{value}"#)).collect();
            let original = format!("{{{}}}", members.join(separator));
            members.insert(place.index(members.len() + 1), format!(r#""dlq":{added}"#));
            let text = format!("{{{}}}", members.join(separator));
            let restored = Object::parse(&text).unwrap().decode(".dlq", FieldEncoding::Surrounding);
            prop_assert_eq!(restored, Some(Some(original.into_bytes())));
        }

        #[test]
        fn damaged_text_is_refused_or_read(value in any_json(), cut: prop::sample::Index, path in "(\\.[a-z]{1,2}){1,3}") {
            let mut bytes = json!({"a": value}).to_string().into_bytes();
            bytes.remove(cut.index(bytes.len()));
            let is_object = serde_json::from_slice::<Value>(&bytes).is_ok_and(|value| value.is_object());
            let object = Object::from_bytes(&bytes);
            prop_assert!(object.is_some() || !is_object);
            if let Some(object) = object {
                prop_assert!(object.decode(&path, FieldEncoding::Surrounding).is_none() || object.get(&path).is_some());
            }
        }
    }
}
