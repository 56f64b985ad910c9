//! Finds copies of a message's masked values in its other text.

use std::cell::Cell;
use std::ops::Range;

use super::scrub::Span;

/// A shorter value occurs inside other text by chance, and the gap that it left there would give it
/// away. So it is found only where it is the whole text.
const MIN_PART_BYTES: usize = 6;
/// Bounds the comparisons for one message. Beyond it, every text that starts like a masked value is
/// hidden from there on.
const MAX_STEPS: usize = 1 << 20;
const BYTES_PER_STEP: usize = 64;

#[derive(Default)]
pub struct Secrets {
    /// The masked values, which [`Self::finish`] sorts.
    values: Vec<MaskedText>,
    /// A bit for a hash of the first bytes of each value, which spares the search at most
    /// positions.
    starts: [u64; 4],
    steps: Cell<usize>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct MaskedText {
    normalized: Vec<u8>,
    /// What is shown in place of the value.
    shown: String,
}

impl Secrets {
    pub fn add(&mut self, text: &str, shown: &str) {
        let normalized: Vec<_> = significant(text).map(|(_, byte)| byte).collect();
        if let Some(start) = normalized.get(..MIN_PART_BYTES) {
            let bit = hash(start);
            self.starts[bit / 64] |= 1 << (bit % 64);
        }
        if !normalized.is_empty() {
            self.values.push(MaskedText {
                normalized,
                shown: shown.to_owned(),
            });
        }
    }

    pub fn finish(&mut self) {
        self.values.sort_unstable();
        self.values
            .dedup_by(|later, earlier| later.normalized == earlier.normalized);
    }

    pub fn is_empty(&self) -> bool {
        self.values.is_empty()
    }

    /// Returns what to show for a text that is a masked value as a whole.
    pub fn whole(&self, text: &str) -> Option<&str> {
        let normalized = || significant(text).map(|(_, byte)| byte);
        let index = self
            .values
            .binary_search_by(|value| value.normalized.iter().copied().cmp(normalized()))
            .ok()?;
        Some(&self.values[index].shown)
    }

    /// Returns the masked values that are part of the text. `placeholder` is shown for those that
    /// overlap.
    pub fn find(&self, text: &str, placeholder: &str, buffer: &mut Vec<u8>) -> Vec<Span> {
        if text.len() < MIN_PART_BYTES || self.is_empty() {
            return Vec::new();
        }
        buffer.clear();
        buffer.extend(significant(text).map(|(_, byte)| byte));
        let mut found: Vec<(Range<usize>, &str)> = Vec::new();
        for (start, window) in buffer.windows(MIN_PART_BYTES).enumerate() {
            let bit = hash(window);
            if self.starts[bit / 64] & (1 << (bit % 64)) == 0 {
                continue;
            }
            let Some((length, shown)) = self.longest_at(&buffer[start..], placeholder) else {
                continue;
            };
            match found.last_mut() {
                Some((last, _)) if start + length <= last.end => {}
                Some((last, last_shown)) if start < last.end => {
                    last.end = start + length;
                    *last_shown = placeholder;
                }
                _ => found.push((start..start + length, shown)),
            }
        }
        if found.is_empty() {
            return Vec::new();
        }
        let positions: Vec<_> = significant(text).map(|(position, _)| position).collect();
        let spans = found.into_iter().map(|(range, shown)| Span {
            range: positions[range.start]..positions[range.end - 1] + 1,
            shown: shown.into(),
            mask: None,
        });
        spans.collect()
    }

    /// Returns the length of the longest masked value that the text starts with, and what to show
    /// for it.
    fn longest_at<'s>(&'s self, text: &[u8], placeholder: &'s str) -> Option<(usize, &'s str)> {
        let start = &text[..MIN_PART_BYTES];
        let first = self
            .values
            .partition_point(|value| value.normalized.as_slice() < start);
        let mut longest = None;
        for MaskedText { normalized, shown } in self.values[first..]
            .iter()
            .take_while(|value| value.normalized.starts_with(start))
        {
            self.steps
                .set(self.steps.get() + 1 + normalized.len().min(text.len()) / BYTES_PER_STEP);
            if self.steps.get() > MAX_STEPS {
                return Some((text.len(), placeholder));
            }
            if text.starts_with(normalized) {
                longest = Some((normalized.len(), shown.as_str()));
            }
        }
        longest
    }
}

/// Yields the bytes that count and their positions, so that `4111 1111` and `4111-1111` are both
/// found as `41111111`.
fn significant(text: &str) -> impl Iterator<Item = (usize, u8)> {
    text.bytes()
        .map(|byte| byte.to_ascii_lowercase())
        .enumerate()
        .filter(|(_, byte)| !matches!(byte, b' ' | b'-'))
}

fn hash(start: &[u8]) -> usize {
    usize::from(
        start[0].wrapping_mul(7)
            ^ start[2].wrapping_mul(31)
            ^ start[MIN_PART_BYTES - 1].wrapping_mul(101),
    )
}
