//! Hides what no name leads to: the copies of masked values, and the matches of patterns.

use std::cmp::Reverse;
use std::ops::Range;

use super::secrets::Secrets;
use super::{Masks, Target};
use crate::value::{Shown, Type};
use crate::{Hidden, MAX_DEPTH, Value};

/// A part of a text to hide.
pub struct Span {
    pub range: Range<usize>,
    pub shown: String,
    /// The index of the mask whose pattern matches it. A copy has none.
    pub mask: Option<usize>,
}

pub struct Scrubber<'a> {
    masks: &'a Masks,
    secrets: &'a Secrets,
    buffer: Vec<u8>,
}

impl<'a> Scrubber<'a> {
    pub fn new(masks: &'a Masks, secrets: &'a Secrets) -> Self {
        Self {
            masks,
            secrets,
            buffer: Vec::new(),
        }
    }

    pub fn scrub(&mut self, value: &mut Value, depth: usize) {
        match value {
            Value::Array(items) => items
                .iter_mut()
                .for_each(|item| self.scrub(item, depth + 1)),
            Value::Object(object) => {
                let mut has_hidden_name = false;
                for (name, value) in object.iter_mut() {
                    if let Some(spans) = self.find(name, name) {
                        *name = replace(name, &spans).into();
                        has_hidden_name = true;
                    }
                    self.scrub(value, depth + 1);
                }
                if has_hidden_name {
                    *value =
                        Hidden::value(Type::Object, Shown::Object(std::mem::take(object)), None);
                }
            }
            Value::String(text) => {
                if let Some(hidden) = self.scrub_text(text, depth) {
                    *value = hidden;
                }
            }
            Value::Number(number) => {
                // The digits of a fraction often pass for a card number.
                let text = number.as_str();
                let Some(spans) = self.find(text, text.split('.').next().unwrap_or(text)) else {
                    return;
                };
                let placeholder = self.masks.placeholder;
                let shown = if spans[0].range.start == 0 {
                    replace(text, &spans)
                } else {
                    placeholder.as_str().into()
                };
                placeholder.hide(value, shown, pattern_of(&spans));
            }
            Value::Hidden(hidden) => hidden
                .json_mut()
                .into_iter()
                .for_each(|inner| self.scrub(inner, depth + 1)),
            Value::Null | Value::Bool(_) => {}
        }
    }

    fn scrub_text(&mut self, text: &str, depth: usize) -> Option<Value> {
        if let Some(shown) = self.secrets.whole(text) {
            return Some(Hidden::value(Type::String, Shown::Text(shown.into()), None));
        }
        let spans = self.find(text, text)?;
        let mask = pattern_of(&spans);

        // The other fields of an envelope's JSON stay readable through `fromjson`.
        if mask.is_some()
            && depth < MAX_DEPTH
            && let Ok(mut inner @ (Value::Array(_) | Value::Object(_))) = Value::parse_json(text)
        {
            self.scrub(&mut inner, depth + 1);
            return inner
                .has_hidden_part()
                .then(|| Hidden::value(Type::String, Shown::Json(inner), mask));
        }
        Some(Hidden::value(
            Type::String,
            Shown::Text(replace(text, &spans).into()),
            mask,
        ))
    }

    /// Returns the copies in `text` and the patterns in its `start`, if there are any. Both are
    /// found before either is removed, because a copy may be only a part of a match.
    fn find(&mut self, text: &str, start: &str) -> Option<Vec<Span>> {
        let placeholder = self.masks.placeholder;
        let mut spans = self
            .secrets
            .find(text, placeholder.as_str(), &mut self.buffer);
        for (index, mask) in self.masks.list.iter().enumerate() {
            let Target::Pattern(pattern) = mask.target else {
                continue;
            };
            pattern.find(start, |range| {
                let shown = placeholder.keeping(mask.keep_last, &text[range.clone()]);
                spans.push(Span {
                    range,
                    shown,
                    mask: Some(index),
                });
            });
        }
        (!spans.is_empty()).then(|| without_overlaps(spans, placeholder.as_str()))
    }
}

/// Of two spans with the same range, a copy wins, and then the one that shows less.
fn without_overlaps(mut spans: Vec<Span>, placeholder: &str) -> Vec<Span> {
    spans.sort_by_key(|span| {
        (
            span.range.start,
            Reverse(span.range.end),
            span.mask.is_some(),
            span.shown.len(),
        )
    });
    spans.dedup_by(|next, span| {
        let overlaps = next.range.start < span.range.end;
        if overlaps && next.range.end > span.range.end {
            let range = span.range.start..next.range.end;
            *span = Span {
                range,
                shown: placeholder.into(),
                mask: span.mask.and(next.mask),
            };
        }
        overlaps
    });
    spans
}

/// Returns one of their masks, unless some span is a copy.
fn pattern_of(spans: &[Span]) -> Option<usize> {
    spans
        .iter()
        .map(|span| span.mask)
        .reduce(Option::and)
        .flatten()
}

fn replace(text: &str, spans: &[Span]) -> String {
    let (mut shown, mut done) = (String::new(), 0);
    for span in spans {
        shown.extend([&text[done..span.range.start], &span.shown]);
        done = span.range.end;
    }
    shown + &text[done..]
}
