//! Hides the values that a mask names by path or by field, and remembers them so that their copies
//! can be found.

use super::placeholder::Placeholder;
use super::secrets::Secrets;
use super::{Mask, Masks, Target};
use crate::filter::{Root, Step};
use crate::value::{Shown, Type};
use crate::{Decoded, DecodedMessage, Hidden, MAX_DEPTH, Note, Text, Value};

/// A mask, by its index, and the steps that lead from some value to what it hides.
type Pending<'m> = (usize, &'m [Step]);

pub struct Masker<'m> {
    masks: &'m [Mask],
    placeholder: Placeholder,
    /// For each mask, whether a message had what it names.
    pub matched: Vec<bool>,
    pub secrets: Secrets,
    /// Protobuf shows the fields that its schema lacks by their numbers, which no mask names.
    has_unknown_fields: bool,
}

impl<'m> Masker<'m> {
    pub fn new(Masks { list, placeholder }: &'m Masks) -> Self {
        let matched = vec![false; list.len()];
        Self {
            masks: list,
            placeholder: *placeholder,
            matched,
            secrets: Secrets::default(),
            has_unknown_fields: false,
        }
    }

    /// A tombstone, or plain text such as XML or CSV, has no fields by which a mask could find its
    /// value.
    pub fn is_unreadable(&self, value: &Decoded) -> bool {
        let names_fields = |mask: &Mask| match &mask.target {
            Target::Path(path) => path.root == Root::Value && !path.steps.is_empty(),
            Target::Field(_) => true,
            Target::Pattern(_) => false,
        };
        match &value.value {
            Ok(Value::String(_) | Value::Number(_) | Value::Null) => {
                self.masks.iter().any(names_fields)
            }
            Ok(_) => false,
            Err(_) => true,
        }
    }

    /// Returns the value, the key and the headers without what the masks name.
    pub fn hide_parts(&mut self, message: &DecodedMessage<'_>) -> [Value; 3] {
        let placeholder = self.placeholder;
        let blank = || placeholder.blank(Type::String);
        let decoded = |part: &Decoded| part.value.clone().unwrap_or_else(|_| blank());
        let headers = message.raw_headers().iter().map(|(name, value)| {
            let name = String::from_utf8_lossy(name);
            (
                Text::from(&*name),
                value.map_or(Value::Null, |value| {
                    header_text(&name, value).map_or_else(blank, Value::from)
                }),
            )
        });
        self.has_unknown_fields = [message.value(), message.key()].iter().any(|part| {
            part.notes
                .iter()
                .any(|note| matches!(note, Note::UnknownFields(_)))
        });
        let mut parts = [
            decoded(message.value()),
            decoded(message.key()),
            Value::Object(headers.collect()),
        ];
        if self.masks.iter().all(Mask::is_pattern) && !self.has_unknown_fields {
            return parts;
        }

        for (part, root) in parts
            .iter_mut()
            .zip([Root::Value, Root::Key, Root::Headers])
        {
            let pending =
                self.masks
                    .iter()
                    .enumerate()
                    .filter_map(|(index, mask)| match &mask.target {
                        Target::Path(path) if path.root == root => {
                            Some((index, path.steps.as_slice()))
                        }
                        _ => None,
                    });
            self.visit(part, &Vec::from_iter(pending), 0);
        }
        parts
    }

    /// Returns whether it hid anything.
    fn visit(&mut self, value: &mut Value, pending: &[Pending<'m>], depth: usize) -> bool {
        let arrived = pending.iter().filter(|(_, steps)| steps.is_empty());
        if let Some((strictest, _)) = arrived
            .clone()
            .min_by_key(|(index, _)| self.masks[*index].keep_last)
        {
            arrived.for_each(|(index, _)| self.matched[*index] = true);
            return self.hide(value, Some(*strictest));
        }
        let mut has_hidden = false;
        match value {
            Value::Array(items) => {
                let into_item = |&(index, steps): &Pending<'m>| {
                    (index, steps.strip_prefix(&[Step::Each]).unwrap_or(steps))
                };
                let pending = Vec::from_iter(pending.iter().map(into_item));
                for item in items {
                    has_hidden |= self.visit(item, &pending, depth + 1);
                }
            }
            Value::Object(object) => {
                for (name, value) in object.iter_mut() {
                    has_hidden |= if self.has_unknown_fields && name.starts_with('#') {
                        self.hide(value, None)
                    } else {
                        self.visit(value, &self.below_field(pending, name), depth + 1)
                    };
                }
            }
            Value::String(text) if text.trim_start().starts_with(['{', '[']) => {
                has_hidden = self.visit_json(value, pending, depth);
            }
            // A value of the wrong shape may hold in any form what the mask expects below it.
            Value::String(_) | Value::Number(_) if !pending.is_empty() => {
                has_hidden = self.hide(value, None)
            }
            _ => {}
        }
        has_hidden
    }

    /// Masks JSON inside a string, as envelopes have it.
    fn visit_json(&mut self, value: &mut Value, pending: &[Pending<'m>], depth: usize) -> bool {
        let text = value.as_str().unwrap_or_default();
        let parsed = if depth < MAX_DEPTH {
            Value::parse_json(text).ok()
        } else {
            None
        };
        let Some(mut inner) = parsed else {
            let text = text.to_lowercase();
            let is_named =
                |mask: &Mask| matches!(&mask.target, Target::Field(name) if text.contains(name));
            return (!pending.is_empty() || self.masks.iter().any(is_named))
                && self.hide(value, None);
        };

        let has_hidden = self.visit(&mut inner, pending, depth + 1);
        if has_hidden {
            *value = Hidden::value(Type::String, Shown::Json(inner), None);
        }
        has_hidden
    }

    /// A flattened name such as `card.pan` also counts as that path.
    fn below_field(&self, pending: &[Pending<'m>], name: &str) -> Vec<Pending<'m>> {
        let mut below = self.below_name(pending, name);
        if name.contains('.') {
            let step = |mut pending: Vec<Pending<'m>>, part| {
                let mut next = self.below_name(&pending, part);
                pending.retain(|(_, steps)| steps.is_empty());
                next.append(&mut pending);
                next
            };
            below.extend(name.split('.').fold(pending.to_vec(), step));
            below.sort_unstable_by_key(|(index, steps)| (*index, steps.len()));
            below.dedup();
        }
        below
    }

    fn below_name(&self, pending: &[Pending<'m>], name: &str) -> Vec<Pending<'m>> {
        let is_name = |lowercase: &str| {
            if name.is_ascii() {
                name.eq_ignore_ascii_case(lowercase)
            } else {
                name.to_lowercase() == lowercase
            }
        };
        let by_path = pending.iter().filter_map(|&(index, steps)| match steps {
            [Step::Field(wanted), ..] if !is_name(wanted) => None,
            _ => Some((index, steps.get(1..)?)),
        });
        let by_name =
            self.masks
                .iter()
                .enumerate()
                .filter_map(|(index, mask)| match &mask.target {
                    Target::Field(wanted) if is_name(wanted) => Some((index, &[][..])),
                    _ => None,
                });
        by_path.chain(by_name).collect()
    }

    /// Returns whether there was anything to hide. Null stays, because it is a common cause of
    /// failures.
    fn hide(&mut self, value: &mut Value, mask: Option<usize>) -> bool {
        if *value == Value::Null {
            return false;
        }
        let keep_last = mask.map_or(0, |index| self.masks[index].keep_last);
        let shown = self
            .placeholder
            .keeping(keep_last, scalar_text(value).unwrap_or_default());
        self.remember(value, &shown);
        self.placeholder.hide(value, shown, mask);
        true
    }

    fn remember(&mut self, value: &Value, shown: &str) {
        match value {
            Value::Array(items) => items.iter().for_each(|item| self.remember(item, shown)),
            Value::Object(object) => object
                .iter()
                .for_each(|(_, value)| self.remember(value, shown)),
            _ => scalar_text(value)
                .into_iter()
                .for_each(|text| self.secrets.add(text, shown)),
        }
    }
}

fn scalar_text(value: &Value) -> Option<&str> {
    match value {
        Value::Number(number) => Some(number.as_str()),
        _ => value.as_str(),
    }
}

/// Returns `None` for binary data, and for the exception that a record carries after it was resent
/// by hand.
fn header_text<'v>(name: &str, value: &'v [u8]) -> Option<&'v str> {
    let is_exception = || {
        let name = name.to_lowercase();
        name.contains("exception") || name.contains("error")
    };
    let text = str::from_utf8(value)
        .ok()
        .filter(|text| !text.contains(crate::decode::is_binary));
    text.filter(|text| !(text.contains(' ') && is_exception()))
}
