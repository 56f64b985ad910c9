//! Small pieces of text: ages, numbers, and what others have written.

use jiff::{SignedDuration, Timestamp};
use redrive_api::Cause;

/// For a column, as kubectl writes it: `12m`.
pub fn age(time: Timestamp, now: Timestamp) -> String {
    let (count, unit) = largest_unit(now.duration_since(time));
    format!("{count}{}", &unit[..1])
}

/// For a sentence: `12 min ago`.
pub fn ago(time: Timestamp, now: Timestamp) -> String {
    format!("{} ago", span(now.duration_since(time)))
}

/// `12 min`.
pub fn span(time: SignedDuration) -> String {
    let (count, unit) = largest_unit(time);
    format!("{count} {unit}")
}

fn largest_unit(time: SignedDuration) -> (i64, &'static str) {
    match time.as_secs().max(0) {
        seconds @ ..120 => (seconds, "s"),
        seconds @ 120..7200 => (seconds / 60, "min"),
        seconds @ 7200..172_800 => (seconds / 3600, "h"),
        seconds => (seconds / 86_400, "days"),
    }
}

/// `1,204`.
pub fn number(count: i64) -> String {
    match count / 1000 {
        0 => count.to_string(),
        thousands => format!("{},{:03}", number(thousands), (count % 1000).abs()),
    }
}

/// `1 message`, `1,204 messages`.
pub fn counted(count: i64, what: &str) -> String {
    format!("{} {what}{}", number(count), if count == 1 { "" } else { "s" })
}

/// As `--cause` takes it.
pub fn cause(cause: Cause) -> &'static str {
    match cause {
        Cause::Rejected => "rejected",
        Cause::DeliveryLimit => "delivery-limit",
        Cause::Other => "other",
    }
}

/// A message of the operator, with a capital letter unless it begins with the name of a field or an object.
pub fn sentence(message: &str) -> String {
    let is_word = message.split([' ', ':', ',']).next().is_some_and(|word| word.chars().all(char::is_lowercase));
    match message.split_at_checked(1) {
        Some((first, rest)) if is_word => first.to_uppercase() + rest,
        _ => message.into(),
    }
}

/// Text of others on one line, with nothing in it that steers a terminal.
pub fn harmless(text: &str) -> String {
    text.replace(['\n', '\r', '\t'], " ").replace(steers, "·")
}

/// Control characters, and the marks that turn the direction of the text after them.
pub fn steers(c: char) -> bool {
    c.is_control()
        || matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// As a shell takes it for one word.
pub fn quoted(word: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_./:@=,+".contains(c);
    match !word.is_empty() && word.chars().all(is_plain) {
        true => word.into(),
        false => format!("'{}'", word.replace('\'', r"'\''")),
    }
}

/// The name that was meant, if one is near.
pub fn nearest(name: &str, there: impl Iterator<Item = String>) -> Option<String> {
    let near = there.map(|one| (strsim::jaro_winkler(name, &one), one)).filter(|(nearness, _)| *nearness > 0.8);
    near.max_by(|(a, _), (b, _)| a.total_cmp(b)).map(|(_, one)| one)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_span_has_one_unit() {
        for (seconds, expected) in [(-5, "0 s"), (119, "119 s"), (120, "2 min"), (7200, "2 h"), (172_800, "2 days")] {
            assert_eq!(span(SignedDuration::from_secs(seconds)), expected);
        }
    }

    #[test]
    fn thousands_are_set_apart() {
        assert_eq!([0, 999, 1004, 12_000_030].map(number), ["0", "999", "1,004", "12,000,030"]);
    }

    #[test]
    fn text_of_others_moves_nothing() {
        assert_eq!(
            harmless("fixed\x1b[2J in\n2.4 \u{202e}gpj\u{9b} Müller 你好"),
            "fixed·[2J in 2.4 ·gpj· Müller 你好"
        );
    }

    #[test]
    fn a_printed_word_can_be_pasted() {
        assert_eq!(["shop", "it's", "", "$(id)"].map(quoted), ["shop", r"'it'\''s'", "''", "'$(id)'"]);
    }
}
