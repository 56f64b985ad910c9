//! Finds the fields that have certain `confluent:tags` in Avro and JSON schemas.
//!
//! In a JSON Schema, a tag applies to the property whose schema leads to it, also through `oneOf`,
//! `items` or a `$ref`.

use crate::Value;
use std::collections::{BTreeMap, BTreeSet};

/// Stands for a whole document, which has no name.
const ROOT: &str = "*";

#[derive(Default)]
pub struct TaggedNames {
    /// The fields and definitions with a tag of their own.
    tagged: Vec<String>,
    /// For each name, those that have its tags too.
    heirs: BTreeMap<String, Vec<String>>,
}

impl TaggedNames {
    pub fn add_schema(&mut self, schema: &Value, is_wanted: &dyn Fn(&str) -> bool) {
        self.add(schema, ROOT, is_wanted);
    }

    /// Returns the names. They include `*` if a tag applies to fields of any name.
    pub fn finish(mut self) -> BTreeSet<String> {
        let mut names = BTreeSet::new();
        while let Some(name) = self.tagged.pop() {
            self.tagged
                .extend(self.heirs.remove(&name).unwrap_or_default());
            names.insert(name);
        }
        names
    }

    fn add(&mut self, schema: &Value, name: &str, is_wanted: &dyn Fn(&str) -> bool) {
        let members = match schema {
            Value::Object(members) => members,
            Value::Array(items) => {
                return items
                    .iter()
                    .for_each(|item| self.add(item, name, is_wanted));
            }
            _ => return,
        };

        for (keyword, value) in members.iter() {
            match (keyword, value) {
                ("confluent:tags", Value::Array(tags))
                    if tags.iter().filter_map(Value::as_str).any(is_wanted) =>
                {
                    self.tagged.push(name.into())
                }
                ("$ref", Value::String(target)) => self.inherit(name, last_segment(target)),
                ("$id" | "$anchor", Value::String(alias)) => {
                    self.inherit(last_segment(alias), name)
                }
                ("properties" | "definitions" | "$defs", Value::Object(named)) => {
                    for (name, schema) in named.iter() {
                        self.add(schema, name, is_wanted);
                    }
                }
                ("fields", Value::Array(fields)) => {
                    for field in fields.iter() {
                        let own_name = field.get("name").and_then(Value::as_str);
                        self.add(field, own_name.unwrap_or(name), is_wanted);
                    }
                }
                _ => self.add(value, name, is_wanted),
            }
        }
    }

    fn inherit(&mut self, heir: &str, name: &str) {
        self.heirs.entry(name.into()).or_default().push(heir.into());
    }
}

fn last_segment(reference: &str) -> &str {
    reference.rsplit(['/', '#']).next().unwrap_or(reference)
}
