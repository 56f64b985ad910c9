//! Builds what a user may see of a record. Whatever cannot be checked is hidden.

use super::secrets::Secrets;
use super::{HIDDEN, Mask, Masks, Target, placeholder, with_type};
use crate::filter::{Root, Step};
use crate::{DecodeError, Decoded, DecodedMessage, Encoding, Format, MAX_DEPTH, Note, Text, Value};

/// A record without its masked values. Its bytes are the text of what is left, and not the record's own.
#[derive(Clone)]
pub struct MaskedRecord {
    pub(crate) masks: Masks,
    pub(crate) key: Decoded,
    pub(crate) value: Decoded,
    /// The size of the masked value, or the true size of one that cannot be decoded.
    pub(crate) size: usize,
    raw_key: Option<String>,
    raw_value: Option<String>,
    headers: Vec<(Text, Option<Text>)>,
    /// For each mask, whether the record has what it names.
    matched: Vec<bool>,
}

impl MaskedRecord {
    pub(super) fn new(masks: &Masks, message: &DecodedMessage<'_>) -> Self {
        Self::with_secrets_of(masks, message, None)
    }

    /// Masks a new version of a message, in which the masked values of the `earlier` one must not show either.
    pub fn after_replacement(masks: &Masks, message: &DecodedMessage<'_>, earlier: &DecodedMessage<'_>) -> Self {
        Self::with_secrets_of(masks, message, Some(earlier))
    }

    fn with_secrets_of(masks: &Masks, message: &DecodedMessage<'_>, earlier: Option<&DecodedMessage<'_>>) -> Self {
        let mut masker = Masker::new(&masks.0);
        if let Some(earlier) = earlier {
            masker.hide_parts(earlier);
        }
        let [mut value, mut key, mut headers] = masker.hide_parts(message);
        masker.secrets.finish();
        let is_unreadable = masker.is_unreadable(message.value());
        // The masked values of such a message are unknown, so its key and headers could hold any of them.
        if is_unreadable {
            value = HIDDEN.into();
            key = HIDDEN.into();
            hide_each(&mut headers);
        }
        if !masker.secrets.is_empty() {
            [&mut value, &mut key, &mut headers].into_iter().for_each(|part| masker.scrub(part));
        }
        let raw_value = message.raw_value().map(|_| text_of(&value, message.value().format));
        let raw_key = message.raw_key().map(|_| text_of(&key, message.key().format));
        let Value::Object(headers) = headers else { unreachable!("a mask names each header, and not all of them") };
        let header = |(name, value): (Text, Value)| (name, value.as_str().map(Text::from));
        Self {
            masks: masks.clone(),
            size: match message.value().value {
                Ok(_) => raw_value.as_ref().map_or(0, String::len),
                Err(_) => message.size(),
            },
            key: raw_key.as_ref().map_or_else(Decoded::null, |_| shown(message.key(), key, message.raw_key())),
            value: raw_value
                .as_ref()
                .map_or_else(Decoded::null, |_| shown(message.value(), value, message.raw_value())),
            raw_key,
            raw_value,
            headers: headers.into_iter().map(header).collect(),
            matched: masker.matched,
        }
    }

    pub fn message(&self) -> DecodedMessage<'_> {
        let headers = self.headers.iter().map(|(name, value)| (name.as_bytes(), value.as_ref().map(|v| v.as_bytes())));
        let [key, value] = [&self.raw_key, &self.raw_value].map(|text| text.as_ref().map(String::as_bytes));
        DecodedMessage::new(key, value, headers).of_masked(self)
    }

    /// For each mask, whether the record has what it names.
    pub fn matched(&self) -> &[bool] {
        &self.matched
    }
}

/// Keeps the format, and what the notes and the error say without depending on a hidden value.
fn shown(real: &Decoded, value: Value, bytes: Option<&[u8]>) -> Decoded {
    let is_harmless = |note: &Note| {
        !matches!(
            note,
            Note::InvalidUtf8 | Note::LeadingWhitespace | Note::TrailingWhitespace | Note::Encoding(Encoding::Latin1)
        )
    };
    let mut notes: Vec<_> = real.notes.iter().copied().filter(is_harmless).collect();
    let value = match &real.value {
        Ok(_) => Ok(value),
        Err(error) => {
            notes.push(Note::Hidden(bytes.map_or(0, <[u8]>::len)));
            Err(match *error {
                DecodeError::Malformed { format, defect, .. } => DecodeError::MalformedAndHidden { format, defect },
                _ => error.clone(),
            })
        }
    };
    Decoded { schema_id: real.schema_id, notes, ..Decoded::new(real.format, value) }
}

fn text_of(value: &Value, format: Format) -> String {
    match value {
        Value::String(text) if format != Format::Json || text == HIDDEN => text.to_string(),
        _ => value.to_json(),
    }
}

fn hide_each(headers: &mut Value) {
    if let Value::Object(headers) = headers {
        headers.iter_mut().for_each(|(_, value)| *value = HIDDEN.into());
    }
}

/// A mask, by its index, and the steps that lead from some value to what it hides.
type Pending<'m> = (usize, &'m [Step]);

struct Masker<'m> {
    masks: &'m [Mask],
    matched: Vec<bool>,
    secrets: Secrets,
    buffer: Vec<u8>,
    /// Protobuf shows the fields that its schema lacks by their numbers, which no mask names.
    has_unknown_fields: bool,
}

impl<'m> Masker<'m> {
    fn new(masks: &'m [Mask]) -> Self {
        let matched = vec![false; masks.len()];
        Self { masks, matched, secrets: Secrets::default(), buffer: Vec::new(), has_unknown_fields: false }
    }

    /// A tombstone, or plain text such as XML or CSV, has no fields by which a mask could find its value.
    fn is_unreadable(&self, value: &Decoded) -> bool {
        let names_fields = |mask: &Mask| match &mask.target {
            Target::Path(path) => path.root == Root::Value && !path.steps.is_empty(),
            Target::Field(_) => true,
        };
        match &value.value {
            Ok(Value::String(_) | Value::Number(_) | Value::Null) => self.masks.iter().any(names_fields),
            Ok(_) => false,
            Err(_) => true,
        }
    }

    /// Returns the value, the key and the headers without what the masks name.
    fn hide_parts(&mut self, message: &DecodedMessage<'_>) -> [Value; 3] {
        let decoded = |part: &Decoded| part.value.clone().unwrap_or_else(|_| HIDDEN.into());
        let headers = message.raw_headers().iter().map(|(name, value)| {
            let name = String::from_utf8_lossy(name);
            (Text::from(&*name), value.map_or(Value::Null, |value| header_text(&name, value)))
        });
        self.has_unknown_fields = [message.value(), message.key()]
            .iter()
            .any(|part| part.notes.iter().any(|note| matches!(note, Note::UnknownFields(_))));
        let mut parts = [decoded(message.value()), decoded(message.key()), Value::Object(headers.collect())];
        for (part, root) in parts.iter_mut().zip([Root::Value, Root::Key, Root::Headers]) {
            let pending = self.masks.iter().enumerate().filter_map(|(index, mask)| match &mask.target {
                Target::Path(path) if path.root == root => Some((index, path.steps.as_slice())),
                _ => None,
            });
            self.visit(part, &Vec::from_iter(pending), 0);
        }
        parts
    }

    /// Returns whether it hid anything.
    fn visit(&mut self, value: &mut Value, pending: &[Pending<'m>], depth: usize) -> bool {
        let arrived = pending.iter().filter(|(_, steps)| steps.is_empty());
        if let Some(keep_last) = arrived.clone().map(|(index, _)| self.masks[*index].keep_last).min() {
            arrived.for_each(|(index, _)| self.matched[*index] = true);
            return self.hide(value, keep_last);
        }
        let mut has_hidden = false;
        match value {
            Value::Array(items) => {
                let into_item =
                    |&(index, steps): &Pending<'m>| (index, steps.strip_prefix(&[Step::Each]).unwrap_or(steps));
                let pending = Vec::from_iter(pending.iter().map(into_item));
                for item in items {
                    has_hidden |= self.visit(item, &pending, depth + 1);
                }
            }
            Value::Object(object) => {
                for (name, value) in object.iter_mut() {
                    has_hidden |= if self.has_unknown_fields && name.starts_with('#') {
                        self.hide(value, 0)
                    } else {
                        self.visit(value, &self.below_field(pending, name), depth + 1)
                    };
                }
            }
            Value::String(text) if text.trim_start().starts_with(['{', '[']) => {
                has_hidden = self.visit_json(value, pending, depth);
            }
            // A value of the wrong shape may hold in any form what the mask expects below it.
            Value::String(_) | Value::Number(_) if !pending.is_empty() => has_hidden = self.hide(value, 0),
            _ => {}
        }
        has_hidden
    }

    /// Masks JSON inside a string, as envelopes have it.
    fn visit_json(&mut self, value: &mut Value, pending: &[Pending<'m>], depth: usize) -> bool {
        let text = value.as_str().unwrap_or_default();
        let Some(mut inner) = Value::parse_json(text).ok().filter(|_| depth < MAX_DEPTH) else {
            let text = text.to_lowercase();
            let is_named = |mask: &Mask| matches!(&mask.target, Target::Field(name) if text.contains(name));
            return (!pending.is_empty() || self.masks.iter().any(is_named)) && self.hide(value, 0);
        };
        let has_hidden = self.visit(&mut inner, pending, depth + 1);
        if has_hidden {
            *value = inner.to_json().into();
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
            if name.is_ascii() { name.eq_ignore_ascii_case(lowercase) } else { name.to_lowercase() == lowercase }
        };
        let by_path = pending.iter().filter_map(|&(index, steps)| match steps {
            [Step::Field(wanted), ..] if !is_name(wanted) => None,
            _ => Some((index, steps.get(1..)?)),
        });
        let by_name = self.masks.iter().enumerate().filter_map(|(index, mask)| match &mask.target {
            Target::Field(wanted) if is_name(wanted) => Some((index, &[][..])),
            _ => None,
        });
        by_path.chain(by_name).collect()
    }

    /// Returns whether there was anything to hide. Null stays, because it is a common cause of failures.
    fn hide(&mut self, value: &mut Value, keep_last: usize) -> bool {
        if *value == Value::Null {
            return false;
        }
        let shown = scalar_text(value).map_or_else(|| HIDDEN.into(), |text| placeholder(text, keep_last));
        self.remember(value, &shown);
        *value = with_type(shown, value);
        true
    }

    fn remember(&mut self, value: &Value, shown: &str) {
        match value {
            Value::Array(items) => items.iter().for_each(|item| self.remember(item, shown)),
            Value::Object(object) => object.iter().for_each(|(_, value)| self.remember(value, shown)),
            _ => scalar_text(value).into_iter().for_each(|text| self.secrets.add(text, shown)),
        }
    }

    /// Removes the copies of masked values.
    fn scrub(&mut self, value: &mut Value) {
        match value {
            Value::Array(items) => items.iter_mut().for_each(|item| self.scrub(item)),
            Value::Object(object) => {
                for (name, value) in object.iter_mut() {
                    if let Some(shown) = self.secrets.remove_from(name, &mut self.buffer) {
                        *name = shown.into();
                    }
                    self.scrub(value);
                }
            }
            // What a mask keeps of its value must not depend on the other masked values.
            Value::String(text) if is_placeholder(text, self.masks) => {}
            Value::String(text) => {
                let whole = self.secrets.whole(text).map(str::to_owned);
                if let Some(shown) = whole.or_else(|| self.secrets.remove_from(text, &mut self.buffer)) {
                    *value = shown.into();
                }
            }
            Value::Number(number) => {
                if let Some(shown) = self.secrets.remove_from(number.as_str(), &mut self.buffer) {
                    *value = with_type(if shown.starts_with(HIDDEN) { shown } else { HIDDEN.into() }, value);
                }
            }
            Value::Null | Value::Bool(_) => {}
        }
    }
}

fn is_placeholder(text: &str, masks: &[Mask]) -> bool {
    let Some(rest) = text.strip_prefix(HIDDEN) else { return false };
    let kept = super::TYPE_SUFFIXES.iter().find_map(|(_, suffix)| rest.strip_suffix(suffix)).unwrap_or(rest);
    kept.is_empty() || masks.iter().any(|mask| mask.keep_last == kept.chars().count())
}

fn scalar_text(value: &Value) -> Option<&str> {
    match value {
        Value::Number(number) => Some(number.as_str()),
        _ => value.as_str(),
    }
}

/// Hides binary data, and the exception that a record carries after it was resent by hand.
fn header_text(name: &str, value: &[u8]) -> Value {
    let is_exception = || {
        let name = name.to_lowercase();
        name.contains("exception") || name.contains("error")
    };
    let text = str::from_utf8(value).ok().filter(|text| !text.contains(crate::decode::is_binary));
    text.filter(|text| !(text.contains(' ') && is_exception())).unwrap_or(HIDDEN).into()
}
