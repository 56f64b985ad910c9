//! A set of offsets in one partition. It is compact in memory and in the ledger, whether the
//! offsets are contiguous or scattered.

mod encoding;
mod members;
mod partition_sets;

pub use partition_sets::PartitionSets;

use self::members::Members;
use roaring::RoaringTreemap;
use std::fmt;
use std::ops::RangeInclusive;

/// A set of non-negative offsets. Negative values, which Kafka uses for "none" and "latest", are
/// never members.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct OffsetSet(Members);

impl Eq for OffsetSet {}

/// An error in a textual list of offsets.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParseOffsetsError {
    #[error("\"{0}\" is neither an offset nor a range of offsets such as 0-9")]
    InvalidRange(String),
    #[error("the range \"{0}\" ends before it starts")]
    ReversedRange(String),
}

impl OffsetSet {
    pub fn new() -> Self {
        Self::default()
    }

    /// Builds the same set as `collect`, and is several times faster if the offsets mostly ascend.
    pub fn from_vec(mut offsets: Vec<i64>) -> Self {
        offsets.sort_unstable();
        offsets.dedup();
        let members = offsets
            .into_iter()
            .filter_map(|offset| u64::try_from(offset).ok());
        Self(
            RoaringTreemap::from_sorted_iter(members)
                .expect("the members ascend")
                .into(),
        )
    }

    /// Returns whether the offset was newly added. A negative offset is never added.
    pub fn insert(&mut self, offset: i64) -> bool {
        u64::try_from(offset).is_ok_and(|offset| self.0.bitmap_mut().insert(offset))
    }

    /// Adds `range` and returns how many offsets were newly added.
    pub fn insert_range(&mut self, range: RangeInclusive<i64>) -> u64 {
        let Ok(last) = u64::try_from(*range.end()) else {
            return 0;
        };
        let first = u64::try_from(*range.start()).unwrap_or(0);
        self.0.bitmap_mut().insert_range(first..=last)
    }

    pub fn remove(&mut self, offset: i64) -> bool {
        u64::try_from(offset).is_ok_and(|offset| self.0.bitmap_mut().remove(offset))
    }

    pub fn contains(&self, offset: i64) -> bool {
        u64::try_from(offset).is_ok_and(|offset| self.0.contains(offset))
    }

    pub fn len(&self) -> u64 {
        self.0.len()
    }

    /// Estimates the memory in bytes.
    pub fn size(&self) -> usize {
        2 * self.0.bitmap().serialized_size()
    }

    /// Reduces the memory of a set that is kept for a long time and is not expected to change.
    pub fn shrink_to_fit(&mut self) {
        self.0.shrink_to_fit();
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn first(&self) -> Option<i64> {
        self.0.first().map(as_offset)
    }

    pub fn last(&self) -> Option<i64> {
        self.0.last().map(as_offset)
    }

    /// Iterates in ascending order.
    pub fn iter(&self) -> impl Iterator<Item = i64> + '_ {
        self.0.iter().map(as_offset)
    }

    /// Returns the zero-based rank of an offset, or `None` if it is not a member.
    pub fn rank_of(&self, offset: i64) -> Option<u64> {
        let offset = u64::try_from(offset).ok()?;
        self.0
            .contains(offset)
            .then(|| self.0.len_up_to(offset) - 1)
    }

    /// Returns the member with the given zero-based rank.
    pub fn nth(&self, rank: u64) -> Option<i64> {
        self.0.nth(rank).map(as_offset)
    }

    pub fn union_with(&mut self, other: &Self) {
        // A union copies each container that it touches, which is slow for the few offsets of a
        // typical ledger entry.
        const FEW: u64 = 4;
        if other.len() <= FEW {
            self.0.bitmap_mut().extend(other.0.iter());
        } else {
            *self.0.bitmap_mut() |= other.0.bitmap().as_ref();
        }
    }

    pub fn subtract(&mut self, other: &Self) {
        *self.0.bitmap_mut() -= other.0.bitmap().as_ref();
    }

    pub fn intersection(&self, other: &Self) -> Self {
        Self((self.0.bitmap().as_ref() & other.0.bitmap().as_ref()).into())
    }

    /// Returns the members in `from..until`.
    pub fn within(&self, from: i64, until: i64) -> Self {
        let clamp = |offset: i64| u64::try_from(offset).unwrap_or(0);
        // Trim a clone instead of intersecting, because a set of the whole range could be far
        // larger than this one.
        let mut within = self.0.bitmap().into_owned();
        within.remove_range(..clamp(from));
        within.remove_range(clamp(until)..);
        Self(within.into())
    }

    /// Counts the members in `from..until`.
    pub fn len_within(&self, from: i64, until: i64) -> u64 {
        let below = |offset: i64| {
            u64::try_from(offset.saturating_sub(1)).map_or(0, |last| self.0.len_up_to(last))
        };
        below(until).saturating_sub(below(from))
    }

    /// Counts the members that are not in `other`.
    pub fn len_without(&self, other: &Self) -> u64 {
        self.0.bitmap().difference_len(&other.0.bitmap())
    }

    pub fn is_disjoint(&self, other: &Self) -> bool {
        self.0.bitmap().is_disjoint(&other.0.bitmap())
    }

    /// Iterates over the maximal runs of consecutive members, in ascending order.
    pub fn ranges(&self) -> impl Iterator<Item = RangeInclusive<i64>> + '_ {
        self.0
            .ranges()
            .map(|range| as_offset(*range.start())..=as_offset(*range.end()))
    }

    /// Formats the set as ranges, such as `0-9,12`.
    pub fn to_ranges(&self) -> String {
        self.ranges_within(usize::MAX).0
    }

    /// Formats as many leading ranges as fit in `max_bytes`, and returns whether all of them did.
    pub fn ranges_within(&self, max_bytes: usize) -> (String, bool) {
        let mut text = String::new();
        for range in self.ranges() {
            let range = range_text(&range);
            let comma = usize::from(!text.is_empty());
            if text.len() + comma + range.len() > max_bytes {
                return (text, false);
            }
            if comma == 1 {
                text.push(',');
            }
            text.push_str(&range);
        }
        (text, true)
    }

    /// Parses the output of [`to_ranges`](Self::to_ranges). Ranges may be in any order, and spaces
    /// and empty input are allowed.
    pub fn parse(text: &str) -> Result<Self, ParseOffsetsError> {
        let mut set = Self::new();
        for range in parse_ranges(text)? {
            set.insert_range(range);
        }
        Ok(set)
    }
}

/// Parses "0-9,12" without building a set. User input may span all possible offsets, and such a set
/// would exhaust memory.
pub fn parse_ranges(text: &str) -> Result<Vec<RangeInclusive<i64>>, ParseOffsetsError> {
    text.split(',')
        .map(str::trim)
        .filter(|part| !part.is_empty())
        .map(parse_range)
        .collect()
}

fn as_offset(member: u64) -> i64 {
    member.cast_signed()
}

fn range_text(range: &RangeInclusive<i64>) -> String {
    if range.start() == range.end() {
        range.start().to_string()
    } else {
        format!("{}-{}", range.start(), range.end())
    }
}

fn parse_range(text: &str) -> Result<RangeInclusive<i64>, ParseOffsetsError> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    let number = |digits: &str| {
        let digits = digits.trim();
        match digits.parse::<i64>() {
            Ok(offset) if digits.bytes().all(|byte| byte.is_ascii_digit()) => Ok(offset),
            _ => Err(ParseOffsetsError::InvalidRange(text.to_owned())),
        }
    };
    let range = number(first)?..=number(last)?;
    if range.is_empty() {
        Err(ParseOffsetsError::ReversedRange(text.to_owned()))
    } else {
        Ok(range)
    }
}

impl fmt::Display for OffsetSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.to_ranges())
    }
}

impl FromIterator<i64> for OffsetSet {
    fn from_iter<I: IntoIterator<Item = i64>>(offsets: I) -> Self {
        let members = offsets
            .into_iter()
            .filter_map(|offset| u64::try_from(offset).ok());
        Self(RoaringTreemap::from_iter(members).into())
    }
}

#[cfg(test)]
mod tests;
