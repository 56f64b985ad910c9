//! Renders values as JSON, and text so that nothing in it is invisible.

use std::borrow::Cow;
use std::fmt::Write;

use super::Value;

/// Indentation is capped so that deep nesting cannot make the output much larger than the payload.
const MAX_INDENT_DEPTH: usize = 20;

/// Renders text as a JSON string, which is also a jq string.
pub fn quote(text: &str) -> String {
    let mut out = String::with_capacity(text.len() + 2);
    write_string(text, &mut out);
    out
}

/// Returns the text as is, or as a JSON string if it has leading or trailing whitespace or an
/// invisible character, such as a byte-order mark or a line break.
pub fn visible(text: &str) -> Cow<'_, str> {
    if text.trim().len() < text.len() || text.contains(is_invisible) {
        quote(text).into()
    } else {
        text.into()
    }
}

/// Whether a character has no glyph, looks like a plain space or reorders text. The zero-width
/// joiner and non-joiner don't count, because emoji and several scripts need them.
fn is_invisible(c: char) -> bool {
    c.is_control()
        || matches!(
            c,
            '\u{a0}' | '\u{ad}' | '\u{61c}' | '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{feff}'
        )
        || matches!(c, '\u{2028}'..='\u{202f}' | '\u{2060}'..='\u{2069}')
}

/// Writes compact JSON if `depth` is `None`, and indented JSON otherwise.
pub(super) fn write_value(value: &Value, depth: Option<usize>, out: &mut String) {
    match value {
        Value::Null => out.push_str("null"),
        Value::Bool(value) => out.push_str(if *value { "true" } else { "false" }),
        Value::Number(number) => out.push_str(number.as_str()),
        Value::String(text) => write_string(text, out),
        Value::Hidden(hidden) => write_value(&hidden.shown(), depth, out),
        Value::Array(items) => write_members(
            ['[', ']'],
            items.iter().map(|item| (None, item)),
            depth,
            out,
        ),
        Value::Object(object) => {
            write_members(
                ['{', '}'],
                object.iter().map(|(name, value)| (Some(name), value)),
                depth,
                out,
            );
        }
    }
}

fn write_members<'a>(
    [open, close]: [char; 2],
    members: impl ExactSizeIterator<Item = (Option<&'a str>, &'a Value)>,
    depth: Option<usize>,
    out: &mut String,
) {
    let inner_depth = depth.map(|depth| depth + 1);
    let count = members.len();
    out.push(open);
    for (index, (name, value)) in members.enumerate() {
        if index > 0 {
            out.push(',');
        }
        write_line_break(inner_depth, out);
        if let Some(name) = name {
            write_string(name, out);
            out.push_str(if depth.is_some() { ": " } else { ":" });
        }
        write_value(value, inner_depth, out);
    }
    if count > 0 {
        write_line_break(depth, out);
    }
    out.push(close);
}

fn write_line_break(depth: Option<usize>, out: &mut String) {
    if let Some(depth) = depth {
        out.push('\n');
        out.extend(std::iter::repeat_n("  ", depth.min(MAX_INDENT_DEPTH)));
    }
}

fn write_string(text: &str, out: &mut String) {
    out.push('"');
    let mut rest = text;
    while let Some(position) = rest
        .bytes()
        .position(|byte| matches!(byte, ..b' ' | b'"' | b'\\' | 0x7f..))
    {
        out.push_str(&rest[..position]);
        let mut chars = rest[position..].chars();
        match chars.next().expect("a character starts at the position") {
            '"' => out.push_str("\\\""),
            '\\' => out.push_str("\\\\"),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            c if is_invisible(c) => {
                write!(out, "\\u{:04x}", u32::from(c)).expect("writing to a string cannot fail")
            }
            c => out.push(c),
        }
        rest = chars.as_str();
    }
    out.push_str(rest);
    out.push('"');
}
