//! Builds what a user may see of a record. Whatever cannot be checked is hidden.

use super::named::Masker;
use super::scrub::Scrubber;
use super::{Mask, Masks};
use crate::{DecodeError, Decoded, DecodedMessage, Encoding, Format, Note, Text, Value};

/// A record without its masked values. Its bytes are the text of what is left, and not the record's
/// own.
#[derive(Clone)]
pub struct MaskedRecord {
    pub(crate) masks: Masks,
    pub(crate) key: Decoded,
    pub(crate) value: Decoded,
    /// Every header in order, including those with the same name.
    pub(crate) headers: Value,
    /// The value's true size, unless that would give away the length of a hidden part.
    pub(crate) size: Option<usize>,
    raw_key: Option<String>,
    raw_value: Option<String>,
    raw_headers: Vec<(Text, Option<Text>)>,
    /// For each mask, whether the record has what it names.
    matched: Vec<bool>,
}

impl MaskedRecord {
    pub(super) fn new(masks: &Masks, message: &DecodedMessage<'_>) -> Self {
        Self::with_secrets_of(masks, message, None)
    }

    /// Masks a new version of a message, in which the masked values of the `earlier` one must not
    /// show either.
    pub fn after_replacement(
        masks: &Masks,
        message: &DecodedMessage<'_>,
        earlier: &DecodedMessage<'_>,
    ) -> Self {
        Self::with_secrets_of(masks, message, Some(earlier))
    }

    fn with_secrets_of(
        masks: &Masks,
        message: &DecodedMessage<'_>,
        earlier: Option<&DecodedMessage<'_>>,
    ) -> Self {
        let mut masker = Masker::new(masks);
        if let Some(earlier) = earlier {
            masker.hide_parts(earlier);
        }
        let [mut value, mut key, mut headers] = masker.hide_parts(message);
        masker.secrets.finish();

        // The masked values of such a message are unknown, so its key and headers could hold any of
        // them.
        if masker.is_unreadable(message.value())
            && let Value::Object(headers) = &mut headers
        {
            for part in headers
                .iter_mut()
                .map(|(_, header)| header)
                .chain([&mut value, &mut key])
            {
                *part = masks.placeholder.blank(part.type_());
            }
        }
        if !masker.secrets.is_empty() || masks.list.iter().any(Mask::is_pattern) {
            let mut scrubber = Scrubber::new(masks, &masker.secrets);
            for part in [&mut value, &mut key, &mut headers] {
                scrubber.scrub(part, 0);
            }
        }

        let raw_value = message
            .raw_value()
            .map(|_| text_of(&value, message.value().format));
        let raw_key = message
            .raw_key()
            .map(|_| text_of(&key, message.key().format));
        Self {
            masks: masks.clone(),
            size: (message.value().value.is_err() || !value.has_hidden_part())
                .then(|| message.size()),
            key: raw_key.as_ref().map_or_else(Decoded::null, |_| {
                shown(message.key(), key, message.raw_key())
            }),
            value: raw_value.as_ref().map_or_else(Decoded::null, |_| {
                shown(message.value(), value, message.raw_value())
            }),
            raw_key,
            raw_value,
            raw_headers: header_texts(&headers),
            headers,
            matched: masker.matched,
        }
    }

    pub fn message(&self) -> DecodedMessage<'_> {
        let headers = self
            .raw_headers
            .iter()
            .map(|(name, value)| (name.as_bytes(), value.as_ref().map(|v| v.as_bytes())));
        let [key, value] =
            [&self.raw_key, &self.raw_value].map(|text| text.as_ref().map(String::as_bytes));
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
            Note::InvalidUtf8
                | Note::LeadingWhitespace
                | Note::TrailingWhitespace
                | Note::Encoding(Encoding::Latin1)
        )
    };
    let mut notes: Vec<_> = real.notes.iter().copied().filter(is_harmless).collect();
    let value = match &real.value {
        Ok(_) => Ok(value),
        Err(error) => {
            notes.push(Note::Hidden(bytes.map_or(0, <[u8]>::len)));
            Err(match *error {
                DecodeError::Malformed { format, defect, .. } => {
                    DecodeError::MalformedAndHidden { format, defect }
                }
                _ => error.clone(),
            })
        }
    };
    Decoded {
        schema_id: real.schema_id,
        notes,
        ..Decoded::new(real.format, value)
    }
}

fn text_of(value: &Value, format: Format) -> String {
    match value {
        Value::Hidden(hidden) => text_of(&hidden.shown(), Format::Text),
        Value::String(text) if format != Format::Json => text.to_string(),
        _ => value.to_json(),
    }
}

fn header_texts(headers: &Value) -> Vec<(Text, Option<Text>)> {
    let Value::Object(headers) = headers.displayed() else {
        unreachable!("a mask names each header, and not all of them")
    };
    headers
        .into_iter()
        .map(|(name, value)| (name, value.as_str().map(Text::from)))
        .collect()
}
