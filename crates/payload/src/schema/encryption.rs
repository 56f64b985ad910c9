//! Finds the fields that Confluent's `ENCRYPT` rule covers. Their values are ciphertext, which a
//! consumer could not decrypt after an edit.

use super::tags::TaggedNames;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, LazyLock};

use regex::Regex;

use super::avro::parse_json;
use crate::Value;

/// A field of a `.proto` file with its options.
static PROTO_FIELD: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"(\w+)\s*=\s*\d+\s*\[([^;]*field_meta[^;]*);").expect("the pattern is valid")
});

/// What a registry says about the encryption of a schema's fields.
#[derive(Clone, Debug, Default)]
pub struct Encryption {
    /// The tags of each `ENCRYPT` rule. A rule without tags covers every field.
    pub rules: Vec<Vec<String>>,
    /// The tags that the schema's metadata gives to fields, by a pattern such as `**.ssn`.
    pub tags: BTreeMap<String, Vec<String>>,
}

/// Fields go by their names alone, so a field that only has the name of an encrypted one cannot be
/// edited either.
#[derive(Clone, Debug, Default)]
pub enum EncryptedFields {
    #[default]
    None,
    Named(Arc<BTreeSet<String>>),
    All,
}

impl Encryption {
    pub(super) fn fields<'a>(&self, texts: impl Iterator<Item = &'a str>) -> EncryptedFields {
        if self.rules.is_empty() {
            return EncryptedFields::None;
        }
        let tagged = self
            .tags
            .iter()
            .filter(|(_, tags)| tags.iter().any(|tag| self.covers(tag)));
        let mut names: BTreeSet<_> = tagged
            .filter_map(|(pattern, _)| pattern.rsplit('.').next())
            .map(str::to_owned)
            .collect();
        let mut inline = TaggedNames::default();
        for text in texts {
            match parse_json(text) {
                Ok(json) => inline.add_schema(&json, &|tag| self.covers(tag)),
                Err(_) => {
                    let fields = PROTO_FIELD.captures_iter(text);
                    let tagged =
                        fields.filter(|field| field[2].split('"').any(|tag| self.covers(tag)));
                    names.extend(tagged.map(|field| field[1].to_owned()));
                }
            }
        }
        names.extend(inline.finish());

        // The tags may be in a form that is not read here, such as a compiled descriptor.
        if names.is_empty()
            || names.iter().any(|name| name.contains('*'))
            || self.rules.iter().any(Vec::is_empty)
        {
            return EncryptedFields::All;
        }
        EncryptedFields::Named(Arc::new(names.iter().map(|name| normalize(name)).collect()))
    }

    fn covers(&self, tag: &str) -> bool {
        self.rules.iter().flatten().any(|other| other == tag)
    }
}

impl EncryptedFields {
    /// Whether a new value below these field names is or contains an encrypted field.
    pub fn cover<'a>(
        &self,
        mut names: impl Iterator<Item = &'a str>,
        value: impl FnOnce() -> Value,
    ) -> bool {
        match self {
            Self::None => false,
            Self::Named(encrypted) => {
                names.any(|name| encrypted.contains(&normalize(name)))
                    || has_field(&value(), encrypted)
            }
            Self::All => true,
        }
    }
}

fn has_field(value: &Value, names: &BTreeSet<String>) -> bool {
    match value {
        Value::Array(items) => items.iter().any(|item| has_field(item, names)),
        Value::Object(object) => object
            .iter()
            .any(|(name, value)| names.contains(&normalize(name)) || has_field(value, names)),
        _ => false,
    }
}

/// Protobuf's `card_number` is also known as `cardNumber`.
fn normalize(name: &str) -> String {
    name.replace('_', "").to_lowercase()
}
