//! Matches a record against the filters on its key, headers and value. Pure.

use crate::api::{self, KeyEncoding};
use crate::error::ParseSelectionError;
use crate::format::REDRIVE_PREFIX;
use crate::format::broker::CONTEXT_PREFIX;
use crate::kafka::record::Record;
use crate::scan::select::{Filter, search};
use base64::Engine;
use base64::prelude::BASE64_STANDARD_NO_PAD;
use redrive_payload::filter::Root;
use redrive_payload::{
    DecodeError, DecodedMessage, EvalError, Exact, Format, Masks, Outcome, Part, RawSearch, Search,
};
use std::collections::BTreeSet;

#[derive(Clone, Debug, Default)]
pub struct ContentMatcher {
    keys: Keys,
    headers: Vec<(String, Exact)>,
    in_payload: Option<RawSearch>,
    pub(super) filters: Vec<redrive_payload::Filter>,
    pub(super) searches: Vec<Search>,
}

#[derive(Clone, Debug, Default)]
enum Keys {
    #[default]
    Any,
    Bytes(BTreeSet<Vec<u8>>),
    Displayed(Exact),
}

/// What the content filters say about a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ContentVerdict {
    Match,
    Miss(Filter),
    /// An expression failed, or the value cannot be decoded. The reason holds no payload data.
    Failed(Filter, String),
    /// An expression ran out of time, which fails the whole scan.
    TooSlow(EvalError),
    /// The result depends on headers, which an embedded payload lacks.
    Unknown,
}

impl ContentVerdict {
    pub fn miss(&self) -> Option<Filter> {
        match self {
            Self::Miss(filter) | Self::Failed(filter, _) => Some(*filter),
            Self::TooSlow(_) => Some(Filter::WhereFailed),
            Self::Match | Self::Unknown => None,
        }
    }
}

impl ContentMatcher {
    pub fn new(selection: &api::Selection) -> Result<Self, ParseSelectionError> {
        // These errors go into a status, so they must not quote an expression's constants.
        let filter = |(index, text): (usize, &String)| {
            redrive_payload::Filter::parse(text).map_err(|error| {
                ParseSelectionError::InvalidWhere {
                    index,
                    source: error.redacted(),
                }
            })
        };
        let text_search = |(index, text): (usize, &String)| {
            Search::new(text)
                .map_err(|source| ParseSelectionError::InvalidContains { index, source })
        };
        let header =
            |header: &api::HeaderMatch| (header.name.clone(), Exact::new([header.value.as_str()]));
        Ok(Self {
            keys: parse_keys(selection)?,
            headers: selection.headers.iter().map(header).collect(),
            in_payload: search("payloadContains", selection.payload_contains.as_deref())?,
            filters: selection
                .r#where
                .iter()
                .enumerate()
                .map(filter)
                .collect::<Result<_, _>>()?,
            searches: selection
                .contains
                .iter()
                .enumerate()
                .map(text_search)
                .collect::<Result<_, _>>()?,
        })
    }

    pub fn is_empty(&self) -> bool {
        matches!(self.keys, Keys::Any)
            && self.headers.is_empty()
            && self.in_payload.is_none()
            && self.filters.is_empty()
            && self.searches.is_empty()
    }

    /// Names the first masked value that a filter tests, which would silently match nothing.
    pub fn masked_value(&self, masks: &Masks) -> Option<String> {
        if !matches!(self.keys, Keys::Any) && masks.covers(&Root::Key.into()) {
            return Some("the key".into());
        }
        let header = self
            .headers
            .iter()
            .find(|(name, _)| masks.covers_header(name));
        let path = self
            .filters
            .iter()
            .find_map(|filter| filter.masked_path(masks));
        header
            .map(|(name, _)| format!("the header {name}"))
            .or(path.map(|path| path.redacted()))
    }

    /// Whether matching may decode this part of a record, and so needs its schema.
    pub fn decodes(&self, part: Part) -> bool {
        let mut reads = self.filters.iter().map(redrive_payload::Filter::reads);
        !self.searches.is_empty()
            || match part {
                Part::Key => {
                    matches!(self.keys, Keys::Displayed(_)) || reads.any(|reads| reads.key)
                }
                Part::Value => reads.any(|reads| reads.value),
            }
    }

    /// The first filter that rejects the message whatever its hidden parts hold, among all but
    /// `where` and `contains`.
    pub fn exact_miss(&self, message: &DecodedMessage<'_>, lacks_headers: bool) -> Option<Filter> {
        self.exact_misses(message, lacks_headers)
            .find(|filter| *filter != Filter::Hidden)
    }

    fn exact_misses(
        &self,
        message: &DecodedMessage<'_>,
        lacks_headers: bool,
    ) -> impl Iterator<Item = Filter> {
        let headers = if lacks_headers {
            &[]
        } else {
            self.headers.as_slice()
        };
        let header_misses = headers
            .iter()
            .filter_map(|(name, expected)| header_miss(message, name, expected));
        let text_miss = std::iter::once_with(|| {
            (!self.matches_raw_text(message))
                .then(|| unless_hidden(message.hides_anything(), Filter::PayloadContains))
        });

        self.key_miss(message)
            .into_iter()
            .chain(header_misses)
            .chain(text_miss.flatten())
    }

    /// Applies `where` and `contains` to a message without an [exact miss](Self::exact_miss). A
    /// filter that rejects it outweighs one that has no answer, so that only messages that might
    /// have matched are reported.
    pub fn verdict(&self, message: &DecodedMessage<'_>, lacks_headers: bool) -> ContentVerdict {
        let mut is_unknown = lacks_headers && !self.headers.is_empty();
        let mut is_hidden =
            message.is_masked() && self.exact_misses(message, lacks_headers).next().is_some();
        let mut failure = None;
        let decode_error = || message.value().value.as_ref().err();
        let undecodable = || {
            decode_error()
                .map(|error| ContentVerdict::Failed(Filter::Undecodable, error.to_string()))
        };
        for filter in &self.filters {
            if lacks_headers && needs_headers(filter, message) {
                is_unknown = true;
                continue;
            }
            match filter.evaluate(message) {
                Outcome::Match => {}
                Outcome::NoMatch => return ContentVerdict::Miss(Filter::Where),
                Outcome::Error(error) if error.is_too_slow() => {
                    return ContentVerdict::TooSlow(error);
                }
                Outcome::Error(error) => {
                    failure = Some(ContentVerdict::Failed(
                        Filter::WhereFailed,
                        error.to_string(),
                    ))
                }
                Outcome::Hidden => is_hidden = true,
                Outcome::Undecodable => failure = undecodable(),
            }
        }
        if !self.searches.iter().all(|search| search.is_match(message)) {
            // A malformed value is searched as it is displayed, but one without its schema may hide
            // the text.
            if !message.is_value_verbatim()
                && decode_error().is_some_and(|error| !error.is_malformed())
            {
                failure = undecodable();
            } else if message.hides_anything() {
                is_hidden = true;
            } else {
                return ContentVerdict::Miss(Filter::Contains);
            }
        }
        let failure = failure.or(is_hidden.then_some(ContentVerdict::Miss(Filter::Hidden)));
        failure.unwrap_or(if is_unknown {
            ContentVerdict::Unknown
        } else {
            ContentVerdict::Match
        })
    }

    /// A header name of the record that differs from a requested one only by case or a typo.
    pub fn similar_header(&self, record: &Record) -> Option<String> {
        let requested = || self.headers.iter().map(|(name, _)| name.as_str());
        let is_similar = |name: &&str| {
            let resembles = |expected: &str| {
                expected.len().abs_diff(name.len()) <= 4
                    && strsim::osa_distance(&expected.to_lowercase(), &name.to_lowercase()) <= 2
            };
            requested().all(|expected| expected != *name) && requested().any(resembles)
        };
        record
            .headers
            .iter()
            .filter_map(|header| str::from_utf8(header.key).ok())
            .find(is_similar)
            .map(str::to_owned)
    }

    fn key_miss(&self, message: &DecodedMessage<'_>) -> Option<Filter> {
        let is_match = match (&self.keys, message.raw_key()) {
            (Keys::Any, _) => true,
            (_, None) => false,
            _ if message.hides(Part::Key) => return Some(Filter::Hidden),
            // A masked record has only the text of such a key.
            (Keys::Bytes(_), _)
                if message.is_masked()
                    && matches!(message.key().format, Format::Avro | Format::Protobuf) =>
            {
                return Some(Filter::Hidden);
            }
            (Keys::Bytes(keys), Some(key)) => keys.contains(key),
            (Keys::Displayed(keys), Some(key)) => {
                keys.matches_bytes(key) || keys.matches_decoded(message.key())
            }
        };
        (!is_match).then_some(Filter::Keys)
    }

    /// Searches the value, the key and the header values, except for the headers that brokers and
    /// replays add.
    fn matches_raw_text(&self, message: &DecodedMessage<'_>) -> bool {
        let Some(text) = &self.in_payload else {
            return true;
        };
        let headers = message.raw_headers().iter();
        let from_producer = headers.filter(|(key, _)| {
            !key.starts_with(REDRIVE_PREFIX) && !key.starts_with(CONTEXT_PREFIX)
        });
        let parts = [message.raw_value(), message.raw_key()]
            .into_iter()
            .chain(from_producer.map(|(_, value)| *value));
        parts.flatten().any(|bytes| text.is_match(bytes))
    }
}

fn header_miss(message: &DecodedMessage<'_>, name: &str, expected: &Exact) -> Option<Filter> {
    let mut named = message
        .raw_headers()
        .iter()
        .filter(|(key, _)| *key == name.as_bytes())
        .peekable();
    let filter = if named.peek().is_some() {
        Filter::HeaderValues
    } else {
        Filter::HeaderNames
    };
    let is_match = named
        .filter_map(|(_, value)| *value)
        .any(|value| expected.matches_header(value));
    (!is_match).then(|| unless_hidden(message.hides_header(name), filter))
}

fn unless_hidden(is_hidden: bool, filter: Filter) -> Filter {
    if is_hidden { Filter::Hidden } else { filter }
}

/// Binary data in an unknown format may be valid with a schema ID that was in a header, so it must
/// not count as `$malformed`.
fn needs_headers(filter: &redrive_payload::Filter, embedded: &DecodedMessage<'_>) -> bool {
    let reads = filter.reads();
    reads.headers || (reads.value && matches!(embedded.value().value, Err(DecodeError::Binary)))
}

fn parse_keys(selection: &api::Selection) -> Result<Keys, ParseSelectionError> {
    let encoding = selection.key_encoding.unwrap_or_default();
    let decode: fn(&str) -> Option<Vec<u8>> = match encoding {
        _ if selection.keys.is_empty() => return Ok(Keys::Any),
        KeyEncoding::Text => {
            return Ok(Keys::Displayed(Exact::new(
                selection.keys.iter().map(String::as_str),
            )));
        }
        // Tools print hex with 0x, spaces, colons or UUID dashes, and base64 in either alphabet,
        // padded or not.
        KeyEncoding::Hex => |digits| {
            hex::decode(
                digits
                    .to_lowercase()
                    .replace("0x", "")
                    .replace([':', '-'], ""),
            )
            .ok()
        },
        KeyEncoding::Base64 => |digits| {
            BASE64_STANDARD_NO_PAD
                .decode(
                    digits
                        .trim_end_matches('=')
                        .replace('-', "+")
                        .replace('_', "/"),
                )
                .ok()
        },
    };
    let parse = |(index, text): (usize, &String)| {
        decode(&text.replace(char::is_whitespace, ""))
            .ok_or(ParseSelectionError::InvalidKey { index, encoding })
    };
    selection
        .keys
        .iter()
        .enumerate()
        .map(parse)
        .collect::<Result<_, _>>()
        .map(Keys::Bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn verdict(selection: &Value, value: Option<&[u8]>, lacks_headers: bool) -> ContentVerdict {
        let matcher =
            ContentMatcher::new(&serde_json::from_value(selection.clone()).expect("a selection"));
        let matcher = matcher.expect("a valid selection");
        let headers: [redrive_payload::Header<'_>; 4] = [
            (b"tenant", Some(b"acme")),
            (b"tenant", Some(b"other")),
            (b"trace", None),
            (b"id", Some(b"\0\x07")),
        ];
        let headers = if lacks_headers {
            Vec::new()
        } else {
            headers.to_vec()
        };

        let message = DecodedMessage::new(Some(b"k1"), value, headers);
        matcher.exact_miss(&message, lacks_headers).map_or_else(
            || matcher.verdict(&message, lacks_headers),
            ContentVerdict::Miss,
        )
    }

    #[test]
    fn content_filters_match_original_and_embedded_payload() {
        let tenant = |value: &str| json!({"name": "tenant", "value": value});
        let table = [
            (json!({}), true, Some(true)),
            (json!({"keys": ["k0", "k1"]}), true, Some(true)),
            (json!({"keys": ["k"]}), false, Some(false)),
            (
                json!({"keys": ["0x6B 31"], "keyEncoding": "Hex"}),
                true,
                Some(true),
            ),
            (
                json!({"keys": ["azE"], "keyEncoding": "Base64"}),
                true,
                Some(true),
            ),
            (json!({"payloadContains": "K1"}), true, Some(true)),
            (json!({"payloadContains": "k2"}), false, Some(false)),
            (json!({"headers": [tenant("acme")]}), true, None),
            (json!({"headers": [tenant("other")]}), true, None),
            (json!({"headers": [tenant("none")]}), false, None),
            (
                json!({"headers": [tenant("acme"), {"name": "trace", "value": ""}]}),
                false,
                None,
            ),
            (
                json!({"headers": [{"name": "id", "value": "0x0007"}]}),
                true,
                None,
            ),
            (
                json!({"keys": ["k1"], "headers": [tenant("acme")]}),
                true,
                None,
            ),
            (
                json!({"keys": ["k"], "headers": [tenant("acme")]}),
                false,
                Some(false),
            ),
            (
                json!({"where": [". == null", "$key == \"k1\""]}),
                true,
                Some(true),
            ),
            (
                json!({"where": ["$headers.tenant != \"other\""]}),
                false,
                None,
            ),
            (
                json!({"where": ["$headers.tenant == \"other\"", "$size > 0"]}),
                false,
                Some(false),
            ),
            (json!({"contains": ["K1", "k2"]}), false, Some(false)),
        ];
        for (selection, by_original, by_embedded) in table {
            let embedded = verdict(&selection, None, true);
            let embedded =
                (embedded != ContentVerdict::Unknown).then_some(embedded == ContentVerdict::Match);
            let original = verdict(&selection, None, false) == ContentVerdict::Match;
            assert_eq!(
                (original, embedded),
                (by_original, by_embedded),
                "{selection}"
            );
        }
    }

    #[test]
    fn failures_count_only_if_nothing_else_rejects() {
        let avro = b"\0\0\0\0\x2b\x02\xff";
        let table: [(Value, &[u8], Filter); 6] = [
            (
                json!({"where": [".a.b == 1"]}),
                br#"{"a":"x"}"#,
                Filter::WhereFailed,
            ),
            (
                json!({"where": [".a.b == 1", "$size < 2"]}),
                br#"{"a":"x"}"#,
                Filter::Where,
            ),
            (
                json!({"where": [".a == null"]}),
                br#"{"a":"#,
                Filter::Undecodable,
            ),
            (
                json!({"where": [".a == null"], "contains": ["b"]}),
                br#"{"x":"#,
                Filter::Contains,
            ),
            (json!({"where": ["$malformed"]}), avro, Filter::Where),
            (json!({"contains": ["CHF"]}), avro, Filter::Undecodable),
        ];
        for (selection, value, expected) in table {
            assert_eq!(
                verdict(&selection, Some(value), false).miss(),
                Some(expected),
                "{selection}"
            );
        }
    }

    #[test]
    fn hidden_content_neither_matches_nor_misses() {
        let masks = Masks::new(vec![redrive_payload::Mask::field("pan", 4)]).for_matching();
        let headers: [redrive_payload::Header<'_>; 2] =
            [(b"card", Some(b"41112222")), (b"tenant", Some(b"acme"))];
        let real = DecodedMessage::new(
            Some(b"k-41112222"),
            Some(br#"{"id":1,"pan":41112222}"#),
            headers,
        );
        for (selection, expected) in [
            (json!({"keys": ["k-****2222"]}), Some(Filter::Hidden)),
            (json!({"keys": ["k-41112222"]}), Some(Filter::Hidden)),
            (
                json!({"keys": ["k-41112222"], "where": [".id == 2"]}),
                Some(Filter::Where),
            ),
            (
                json!({"headers": [{"name": "card", "value": "****2222"}]}),
                Some(Filter::Hidden),
            ),
            (
                json!({"headers": [{"name": "tenant", "value": "other"}]}),
                Some(Filter::HeaderValues),
            ),
            (json!({"contains": ["****"]}), Some(Filter::Hidden)),
            (json!({"contains": ["k-2222"]}), Some(Filter::Hidden)),
            (json!({"payloadContains": "number"}), Some(Filter::Hidden)),
            (
                json!({"contains": ["2222"], "payloadContains": "acme"}),
                None,
            ),
        ] {
            let matcher = ContentMatcher::new(
                &serde_json::from_value(selection.clone()).expect("a selection"),
            );
            let matcher = matcher.expect("a valid selection");
            let miss = masks.read(&real, |shown| {
                matcher
                    .exact_miss(shown, false)
                    .or(matcher.verdict(shown, false).miss())
            });
            assert_eq!(miss, expected, "{selection}");
        }
    }

    #[test]
    fn embedded_binary_is_not_malformed() {
        let selection = json!({"where": ["$malformed"]});
        let verdicts = [false, true]
            .map(|lacks_headers| verdict(&selection, Some(b"\x02\x00\xff\x01"), lacks_headers));
        assert_eq!(verdicts, [ContentVerdict::Match, ContentVerdict::Unknown]);
    }
}
