//! The bytes of a message, for reading.

const BYTES_A_LINE: usize = 16;
/// Deeper levels are not indented further, so that the text stays near the size of the payload.
const DEEPEST: usize = 20;

/// The bytes as text, unless they are binary. `is_cut`: the last character may be incomplete.
pub fn text(bytes: &[u8], is_cut: bool) -> Option<&str> {
    let text = match str::from_utf8(bytes) {
        Err(error) if is_cut && error.error_len().is_none() => str::from_utf8(&bytes[..error.valid_up_to()]),
        whole => whole,
    };
    text.ok().filter(|text| !text.contains(|c| c < '\x07'))
}

/// On one line: text as it is, anything else as `0x` and hexadecimal digits.
pub fn line(bytes: &[u8], is_cut: bool) -> String {
    let shown = text(bytes, is_cut).map_or_else(|| format!("0x{}", digits(bytes, "")), crate::format::text::harmless);
    if is_cut { shown + "…" } else { shown }
}

/// JSON indented, other text as it is, anything else as [`hex`].
pub fn pretty(bytes: &[u8]) -> String {
    match text(bytes, false) {
        Some(json) if serde_json::from_str::<serde::de::IgnoredAny>(json).is_ok() => indented(json),
        Some(text) => text.into(),
        None => hex(bytes),
    }
}

/// Offsets, bytes and their letters.
pub fn hex(bytes: &[u8]) -> String {
    let letter = |byte: &u8| if matches!(byte, b' '..=b'~') { char::from(*byte) } else { '.' };
    let line = |(index, bytes): (usize, &[u8])| {
        let letters: String = bytes.iter().map(letter).collect();
        format!("{:08x}  {:<47}  {letters}", index * BYTES_A_LINE, digits(bytes, " "))
    };
    bytes.chunks(BYTES_A_LINE).enumerate().map(line).collect::<Vec<_>>().join("\n")
}

fn digits(bytes: &[u8], between: &str) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().join(between)
}

/// Changes white space only. Parsing and printing would round numbers and drop repeated keys, and either may be the very fault.
fn indented(json: &str) -> String {
    let (mut out, mut depth, mut chars) = (String::new(), 0, json.chars());
    let new_line = |depth: usize| format!("\n{}", "  ".repeat(depth.min(DEEPEST)));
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
    fn json_keeps_its_numbers_its_order_and_its_repeated_keys() {
        let shown = pretty(br#"{"z":12.50, "z":123456789012345678901234,"a":[ ]}"#);
        assert_eq!(shown, "{\n  \"z\": 12.50,\n  \"z\": 123456789012345678901234,\n  \"a\": []\n}");
    }

    #[test]
    fn text_cut_within_a_character_is_still_text() {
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
        fn json_is_indented_as_serde_does_it(json in any_json()) {
            prop_assert_eq!(pretty(json.to_string().as_bytes()), format!("{json:#}"));
        }
    }
}
