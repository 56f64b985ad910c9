//! Splices a draft into JSON text, which keeps its whitespace, escapes and number formats.

use super::draft::{Draft, Member};
use crate::decode::plain_length;
use crate::quote;

/// A member of an array or object in the original text.
struct Span<'a> {
    /// What is between the previous member or the opening bracket and this member.
    gap: &'a str,
    /// The name in quotes. It is empty for an item, and so is `colon`.
    name: &'a str,
    /// The colon with the whitespace around it.
    colon: &'a str,
    value: &'a str,
}

/// `original` must be valid JSON without surrounding whitespace, or empty for a new value.
pub fn write(draft: &Draft<'_>, original: &str, out: &mut String) {
    match draft {
        Draft::Original(_) => out.push_str(original),
        Draft::Scalar(value) => value.write_json(out),
        Draft::Array(items) => write_members(
            items,
            if original.starts_with('[') {
                original
            } else {
                "[]"
            },
            out,
        ),
        Draft::Object(fields) => write_members(
            fields,
            if original.starts_with('{') {
                original
            } else {
                "{}"
            },
            out,
        ),
    }
}

/// A new member is laid out like the last original one.
fn write_members(members: &[Member<'_>], original: &str, out: &mut String) {
    let (spans, closing) = split(original);
    out.push_str(&original[..1]);
    for (index, member) in members.iter().enumerate() {
        let span = member.find_in(&spans);
        let model = match span {
            _ if index == 0 => spans.first(),
            Some(span) if span.gap.contains(',') => Some(span),
            _ => spans.last(),
        };
        let gap = model.map_or("", |model| model.gap);
        if index > 0 && !gap.contains(',') {
            out.push(',');
        }
        out.push_str(gap);
        if let Some(span) = span {
            out.push_str(span.name);
            out.push_str(span.colon);
        } else if original.starts_with('{') {
            out.push_str(&quote(&member.name));
            out.push_str(spans.last().map_or(":", |last| last.colon));
        }
        write(&member.value, span.map_or("", |span| span.value), out);
    }
    out.push_str(closing);
}

/// Returns the members of a container, and the text after the last one.
fn split(container: &str) -> (Vec<Span<'_>>, &str) {
    let is_object = container.starts_with('{');
    let mut spans = Vec::new();
    let mut rest = &container[1..];
    loop {
        let (gap, member) = rest.split_at(separator_length(rest));
        if member.len() == 1 {
            return (spans, rest);
        }
        let (name, after_name) = member.split_at(if is_object { value_length(member) } else { 0 });
        let (colon, after_colon) = after_name.split_at(separator_length(after_name));
        let (value, after_value) = after_colon.split_at(value_length(after_colon));
        spans.push(Span {
            gap,
            name,
            colon,
            value,
        });
        rest = after_value;
    }
}

fn separator_length(text: &str) -> usize {
    text.bytes()
        .take_while(|byte| matches!(byte, b',' | b':' | ..=b' '))
        .count()
}

/// Returns the length of the value that the text starts with.
fn value_length(text: &str) -> usize {
    let bytes = text.as_bytes();
    if !matches!(bytes[0], b'"' | b'[' | b'{') {
        return bytes
            .iter()
            .take_while(|byte| !matches!(byte, b',' | b']' | b'}' | ..=b' '))
            .count();
    }
    let mut depth = 0_usize;
    let mut end = 0;
    loop {
        match bytes[end] {
            b'"' => end = closing_quote(bytes, end + 1),
            b'[' | b'{' => depth += 1,
            b']' | b'}' => depth -= 1,
            _ => {}
        }
        end += 1;
        if depth == 0 {
            return end;
        }
    }
}

fn closing_quote(bytes: &[u8], mut position: usize) -> usize {
    loop {
        position += plain_length(&bytes[position..]);
        if bytes[position] == b'"' {
            return position;
        }
        position += 2;
    }
}
