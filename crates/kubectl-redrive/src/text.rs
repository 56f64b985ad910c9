//! Small pieces of text: ages, counts, names that are near, and what others have written.

use jiff::{SignedDuration, Timestamp};
use redrive_api::Time;
use std::env;
use std::io::{IsTerminal, stdout};

/// As kubectl writes it: one unit, the largest that says something.
pub fn age(time: &Time, now: Timestamp) -> String {
    span(now.duration_since(time.0))
}

pub fn span(time: SignedDuration) -> String {
    let seconds = time.as_secs().max(0);
    match seconds {
        0..120 => format!("{seconds}s"),
        120..10_800 => format!("{}m", seconds / 60),
        10_800..172_800 => format!("{}h", seconds / 3600),
        _ => format!("{}d", seconds / 86_400),
    }
}

/// `1 message`, `2 messages`.
pub fn counted(count: i64, what: &str) -> String {
    if count == 1 { format!("1 {what}") } else { format!("{count} {what}s") }
}

/// What others have written stays text: nothing in it moves the cursor or colours the terminal.
pub fn harmless(text: &str) -> String {
    text.chars().map(|c| if c.is_control() || is_mark(c) { '\u{b7}' } else { c }).collect()
}

/// Marks that turn the direction of the text after them.
fn is_mark(c: char) -> bool {
    matches!(c, '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// The name that was meant, if one is near.
pub fn nearest<'n>(name: &str, there: &'n [String]) -> Option<&'n String> {
    let near = there.iter().map(|one| (strsim::jaro_winkler(name, one), one));
    near.filter(|(nearness, _)| *nearness > 0.8).max_by(|(a, _), (b, _)| a.total_cmp(b)).map(|(_, one)| one)
}

/// Columns of the terminal; without one there is room for all.
pub fn width() -> usize {
    match terminal_size::terminal_size() {
        Some((terminal_size::Width(width), _)) if stdout().is_terminal() => usize::from(width).clamp(40, 200),
        _ => 200,
    }
}

/// A colour beside the word that says the same, where there is a terminal that wants any.
pub fn red(text: &str) -> String {
    coloured("31", text)
}

pub fn green(text: &str) -> String {
    coloured("32", text)
}

fn coloured(code: &str, text: &str) -> String {
    let wanted = stdout().is_terminal() && env::var_os("NO_COLOR").is_none_or(|value| value.is_empty());
    if wanted { format!("\x1b[{code}m{text}\x1b[0m") } else { text.into() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_age_has_one_unit() {
        let rows =
            [(-5, "0s"), (59, "59s"), (119, "119s"), (120, "2m"), (10_799, "179m"), (10_800, "3h"), (172_800, "2d")];
        for (seconds, expected) in rows {
            assert_eq!(span(SignedDuration::from_secs(seconds)), expected);
        }
    }

    #[test]
    fn text_of_others_moves_nothing() {
        assert_eq!(harmless("fixed\x1b[2J in\n2.4 \u{202e}gpj"), "fixed·[2J in·2.4 ·gpj");
        assert_eq!(harmless("Müller 你好"), "Müller 你好");
    }

    #[test]
    fn a_mistyped_name_is_known() {
        let there = ["payments", "orders"].map(String::from);
        assert_eq!(nearest("payment", &there), Some(&there[0]));
        assert_eq!(nearest("refunds", &there), None);
    }
}
