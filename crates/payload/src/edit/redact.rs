//! Removes from a rule what could be payload data, so that it can be kept for good.

use jaq_core::load::lex::{Tok, Token};
use jaq_core::load::span;

use crate::filter::syntax::tokenize;

/// The most digits that a number or name may have and still be kept. The limit admits factors,
/// indexes and versions.
const MAX_DIGITS: usize = 4;

/// Returns the rule on one line, without its strings, and without the numbers and names that have
/// many digits.
pub fn redact(rule: &str) -> String {
    let Ok(tokens) = tokenize(rule) else {
        return "…".into();
    };
    let mut pieces = Vec::new();
    flatten(&tokens, &mut pieces);

    let (mut redacted, mut end) = (String::new(), None);
    for (original, kept) in pieces {
        let range = span(rule, original);
        if end.replace(range.end).is_some_and(|end| end < range.start) {
            redacted.push(' ');
        }
        redacted.push_str(kept);
    }
    redacted
}

/// Lists the text of each token, and what is kept of it.
fn flatten<'a>(tokens: &[Token<&'a str>], pieces: &mut Vec<(&'a str, &'a str)>) {
    for Token(text, kind) in tokens {
        match kind {
            // A block's tokens include its closing bracket, but not its opening one.
            Tok::Block(inner) => {
                pieces.push((&text[..1], &text[..1]));
                flatten(inner, pieces);
            }
            Tok::Str(_) => pieces.push((text, "\"…\"")),
            _ if text.bytes().filter(u8::is_ascii_digit).count() > MAX_DIGITS => {
                pieces.push((text, "…"))
            }
            _ => pieces.push((text, text)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_structure_is_kept() {
        for (rule, expected) in [
            (
                ".amount *= 100 | del(.items[0], .note)",
                ".amount *= 100 | del(.items[0], .note)",
            ),
            (r#".to = "a@example.org \(.id + "x")""#, r#".to = "…""#),
            (
                r#". + {pan: 4111111111111111, "CH93 0076": -1.5}"#,
                r#". + {pan: …, "…": -1.5}"#,
            ),
            (
                "del(.cards.c4111111111111111)\n  | .n = 1",
                "del(.cards…) | .n = 1",
            ),
            (r#".to = "a@exam"#, "…"),
        ] {
            assert_eq!(redact(rule), expected);
        }
    }
}
