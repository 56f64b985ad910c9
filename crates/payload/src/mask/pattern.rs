//! Finds sensitive values by their form, whatever field they are in.

use regex::Regex;
use std::ops::{Range, RangeInclusive};
use std::sync::LazyLock;

const CARD_DIGITS: RangeInclusive<usize> = 13..=19;
/// Only the last group of a card number may be shorter. That rules out dates and lists of small
/// numbers.
const MIN_GROUP_DIGITS: usize = 4;
const GROUP_SEPARATORS: [char; 3] = [' ', '-', '\u{a0}'];

static EMAIL: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"\w[\w.%+'-]*@([\w-]+\.)+\p{Alphabetic}{2,}").expect("the pattern is valid")
});

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pattern {
    CardNumber,
    Email,
}

impl Pattern {
    /// Calls `found` for each match. Matches can overlap.
    pub(super) fn find(self, text: &str, found: impl FnMut(Range<usize>)) {
        match self {
            Self::CardNumber if may_have_card(text) => cards(text).for_each(found),
            Self::Email if text.contains('@') => EMAIL
                .find_iter(text)
                .map(|email| email.range())
                .for_each(found),
            _ => {}
        }
    }
}

fn may_have_card(text: &str) -> bool {
    text.len() >= *CARD_DIGITS.start()
        && text.bytes().filter(u8::is_ascii_digit).count() >= *CARD_DIGITS.start()
}

/// A card number starts and ends with a whole run of digits.
fn cards(text: &str) -> impl Iterator<Item = Range<usize>> {
    let is_digit = |index: usize| text.as_bytes()[index].is_ascii_digit();
    let starts = (0..text.len())
        .filter(move |&index| is_digit(index) && (index == 0 || !is_digit(index - 1)));
    starts.filter_map(|start| Some(start..start + card_length(&text[start..])?))
}

/// Returns the length in bytes of the card number that the text starts with.
fn card_length(text: &str) -> Option<usize> {
    let mut digits = [0; *CARD_DIGITS.end()];
    let (mut count, mut rest) = (0, text);
    loop {
        let (group, after) = rest.split_at(rest.bytes().take_while(u8::is_ascii_digit).count());
        for digit in group.bytes() {
            *digits.get_mut(count)? = u32::from(digit - b'0');
            count += 1;
        }

        if has_issuer(&digits[..count]) && passes_luhn(&digits[..count]) {
            return Some(text.len() - after.len());
        }
        if group.len() < MIN_GROUP_DIGITS {
            return None;
        }
        rest = after.strip_prefix(GROUP_SEPARATORS)?;
    }
}

/// Whether some network issues numbers with this prefix and length. None here starts with 1 or 20,
/// as timestamps do.
fn has_issuer(digits: &[u32]) -> bool {
    let prefix = digits
        .iter()
        .take(4)
        .fold(0, |prefix, digit| 10 * prefix + digit);
    matches!(
        (prefix, digits.len()),
        // Visa
        (4000..=4999, 13 | 16 | 19)
        // Mastercard
        | (2221..=2720 | 5100..=5599, 16)
        // American Express
        | (3400..=3499 | 3700..=3799, 15)
        // Diners Club
        | (3000..=3059 | 3095 | 3600..=3699 | 3800..=3999, 14 | 16)
        // Mir and JCB
        | (2200..=2204 | 3528..=3589, 16..=19)
        // Maestro, Discover, UnionPay and RuPay
        | (5000..=5099 | 5600..=5899 | 6000..=6999 | 8100..=8299, 16..=19)
    )
}

fn passes_luhn(digits: &[u32]) -> bool {
    let weighted = digits
        .iter()
        .rev()
        .zip([1, 2].iter().cycle())
        .map(|(digit, weight)| digit * weight);
    weighted
        .map(|product| product / 10 + product % 10)
        .sum::<u32>()
        % 10
        == 0
}
