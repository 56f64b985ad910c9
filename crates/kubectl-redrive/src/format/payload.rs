//! Formats keys, values and headers for display.

use super::text::sanitize;

const BYTES_PER_LINE: usize = 16;
/// Indentation is capped so that deep nesting cannot make the output much larger than the payload.
const MAX_INDENT_DEPTH: usize = 20;

/// Returns the bytes as text, or `None` if they are binary. If `is_truncated`, the last character may be incomplete.
pub fn text(bytes: &[u8], is_truncated: bool) -> Option<&str> {
    let text = match str::from_utf8(bytes) {
        Err(error) if is_truncated && error.error_len().is_none() => str::from_utf8(&bytes[..error.valid_up_to()]),
        result => result,
    };
    text.ok().filter(|text| !text.contains(|c| c < '\x07'))
}

/// Formats the bytes on one line: text as is, binary data as `0x` and hex digits.
pub fn line(bytes: &[u8], is_truncated: bool) -> String {
    let shown = text(bytes, is_truncated).map_or_else(|| format!("0x{}", hex_digits(bytes, "")), sanitize);
    if is_truncated { shown + "…" } else { shown }
}

/// Indents JSON, leaves other text as is, and formats binary data with [`hex`].
pub fn pretty(bytes: &[u8]) -> String {
    match text(bytes, false) {
        Some(json) if serde_json::from_str::<serde::de::IgnoredAny>(json).is_ok() => indent_json(json),
        Some(text) => text.into(),
        None => hex(bytes),
    }
}

/// Formats a hex dump with offsets and an ASCII column.
pub fn hex(bytes: &[u8]) -> String {
    let to_ascii = |byte: &u8| if matches!(byte, b' '..=b'~') { char::from(*byte) } else { '.' };
    let line = |(index, bytes): (usize, &[u8])| {
        let ascii: String = bytes.iter().map(to_ascii).collect();
        format!("{:08x}  {:<47}  {ascii}", index * BYTES_PER_LINE, hex_digits(bytes, " "))
    };
    bytes.chunks(BYTES_PER_LINE).enumerate().map(line).collect::<Vec<_>>().join("\n")
}

fn hex_digits(bytes: &[u8], separator: &str) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().join(separator)
}

/// Changes only whitespace. Reserializing would round numbers and drop duplicate keys, and either may be what broke the
/// consumer.
fn indent_json(json: &str) -> String {
    let mut out = String::new();
    let mut depth = 0;
    let mut chars = json.chars();
    let new_line = |depth: usize| format!("\n{}", "  ".repeat(depth.min(MAX_INDENT_DEPTH)));
    while let Some(c) = chars.next() {
        let is_first = out.ends_with(['{', '[']);
        match c {
            ' ' | '\t' | '\n' | '\r' => continue,
            '}' | ']' if is_first => depth -= 1,
            '}' | ']' => {
                depth -= 1;
                out += &new_line(depth);
            }
            _ if is_first || out.ends_with(',') => out += &new_line(depth),
            _ => {}
        }
        out.push(c);
        match c {
            '{' | '[' => depth += 1,
            ':' => out.push(' '),
            '"' => copy_string(&mut chars, &mut out),
            _ => {}
        }
    }
    out
}

fn copy_string(chars: &mut std::str::Chars<'_>, out: &mut String) {
    while let Some(c) = chars.next() {
        out.push(c);
        match c {
            '\\' => out.extend(chars.next()),
            '"' => return,
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;
    use serde_json::Value;

    #[test]
    fn pretty_preserves_numbers_order_and_duplicate_keys() {
        let shown = pretty(br#"{"z":12.50, "z":123456789012345678901234,"a":[ ]}"#);
        assert_eq!(shown, "{\n  \"z\": 12.50,\n  \"z\": 123456789012345678901234,\n  \"a\": []\n}");
    }

    #[test]
    fn truncated_utf8_is_text() {
        assert_eq!([line(b"M\xc3", true), line(b"M\xc3", false), line(b"\0a", false)], ["M…", "0x4dc3", "0x0061"]);
    }

    fn any_json() -> impl Strategy<Value = Value> {
        let text = r#"[a ,:"\\{}\[\]ü]{0,6}"#;
        let leaf = prop_oneof![any::<i64>().prop_map(Value::from), text.prop_map(Value::from)];
        leaf.prop_recursive(4, 32, 4, move |inner| {
            let object = prop::collection::vec((text, inner.clone()), 0..4).prop_map(Value::from_iter);
            prop_oneof![object, prop::collection::vec(inner, 0..4).prop_map(Value::from)]
        })
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]
        #[test]
        fn indentation_matches_serde(json in any_json()) {
            prop_assert_eq!(pretty(json.to_string().as_bytes()), format!("{json:#}"));
        }
    }
}
