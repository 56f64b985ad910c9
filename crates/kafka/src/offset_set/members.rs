//! Stores the members of an offset set as a Roaring bitmap, or as a short list of ranges.
//!
//! Even the smallest bitmap takes about 400 bytes, and each replay that is decoded from the ledger
//! has a dozen sets. Most of those are a few ranges that never change again.

use either::Either;
use roaring::RoaringTreemap;
use std::borrow::Cow;
use std::ops::RangeInclusive;

/// More ranges than this would take as much memory as a bitmap.
const MAX_RANGES: usize = 24;

#[derive(Clone, Debug)]
pub(super) enum Members {
    /// The first and last member of each run, in ascending order. Any change converts the list to a
    /// bitmap.
    Ranges(Box<[(u64, u64)]>),
    Bitmap(Box<RoaringTreemap>),
}

impl Default for Members {
    fn default() -> Self {
        Self::Ranges(Box::default())
    }
}

impl From<RoaringTreemap> for Members {
    fn from(bitmap: RoaringTreemap) -> Self {
        Self::Bitmap(Box::new(bitmap))
    }
}

impl PartialEq for Members {
    fn eq(&self, other: &Self) -> bool {
        self.bitmap() == other.bitmap()
    }
}

impl Members {
    pub fn bitmap(&self) -> Cow<'_, RoaringTreemap> {
        match self {
            Self::Bitmap(bitmap) => Cow::Borrowed(bitmap),
            Self::Ranges(ranges) => {
                let mut bitmap = RoaringTreemap::new();
                for &(first, last) in ranges {
                    bitmap.insert_range(first..=last);
                }
                Cow::Owned(bitmap)
            }
        }
    }

    pub fn bitmap_mut(&mut self) -> &mut RoaringTreemap {
        match self {
            Self::Bitmap(bitmap) => bitmap,
            Self::Ranges(_) => {
                *self = self.bitmap().into_owned().into();
                self.bitmap_mut()
            }
        }
    }

    /// Converts a bitmap to a list of ranges, if it has few.
    pub fn shrink_to_fit(&mut self) {
        let ranges: Vec<_> = self
            .ranges()
            .take(MAX_RANGES + 1)
            .map(RangeInclusive::into_inner)
            .collect();
        if ranges.len() <= MAX_RANGES {
            *self = Self::Ranges(ranges.as_slice().into());
        }
    }

    pub fn contains(&self, member: u64) -> bool {
        match self {
            Self::Bitmap(bitmap) => bitmap.contains(member),
            Self::Ranges(ranges) => ranges
                .iter()
                .any(|&(first, last)| (first..=last).contains(&member)),
        }
    }

    pub fn len(&self) -> u64 {
        match self {
            Self::Bitmap(bitmap) => bitmap.len(),
            Self::Ranges(ranges) => ranges.iter().map(|(first, last)| last - first + 1).sum(),
        }
    }

    pub fn is_empty(&self) -> bool {
        match self {
            Self::Bitmap(bitmap) => bitmap.is_empty(),
            Self::Ranges(ranges) => ranges.is_empty(),
        }
    }

    pub fn first(&self) -> Option<u64> {
        match self {
            Self::Bitmap(bitmap) => bitmap.min(),
            Self::Ranges(ranges) => ranges.first().map(|(first, _)| *first),
        }
    }

    pub fn last(&self) -> Option<u64> {
        match self {
            Self::Bitmap(bitmap) => bitmap.max(),
            Self::Ranges(ranges) => ranges.last().map(|(_, last)| *last),
        }
    }

    /// Counts the members up to and including `limit`.
    pub fn len_up_to(&self, limit: u64) -> u64 {
        match self {
            Self::Bitmap(bitmap) => bitmap.rank(limit),
            Self::Ranges(ranges) => {
                let started = ranges.iter().take_while(|(first, _)| *first <= limit);
                started
                    .map(|&(first, last)| last.min(limit) - first + 1)
                    .sum()
            }
        }
    }

    pub fn nth(&self, mut rank: u64) -> Option<u64> {
        let ranges = match self {
            Self::Bitmap(bitmap) => return bitmap.select(rank),
            Self::Ranges(ranges) => ranges,
        };
        for &(first, last) in ranges {
            if rank <= last - first {
                return Some(first + rank);
            }
            rank -= last - first + 1;
        }
        None
    }

    pub fn iter(&self) -> impl Iterator<Item = u64> + '_ {
        match self {
            Self::Bitmap(bitmap) => Either::Left(bitmap.iter()),
            Self::Ranges(ranges) => {
                Either::Right(ranges.iter().flat_map(|&(first, last)| first..=last))
            }
        }
    }

    /// Iterates over the maximal runs of consecutive members, in ascending order.
    pub fn ranges(&self) -> impl Iterator<Item = RangeInclusive<u64>> + '_ {
        match self {
            Self::Bitmap(bitmap) => Either::Left(ranges_of(bitmap)),
            Self::Ranges(ranges) => Either::Right(ranges.iter().map(|&(first, last)| first..=last)),
        }
    }
}

/// Roaring splits each member into two 32-bit halves, so a run that spans two values of the high
/// half has to be joined.
fn ranges_of(bitmap: &RoaringTreemap) -> impl Iterator<Item = RangeInclusive<u64>> + '_ {
    let parts = bitmap.bitmaps().flat_map(|(high, lows)| {
        let member = move |low: &u32| (u64::from(high) << 32) | u64::from(*low);
        let mut lows = lows.iter();
        std::iter::from_fn(move || {
            lows.next_range()
                .map(|range| (member(range.start()), member(range.end())))
        })
    });
    let mut parts = parts.peekable();
    std::iter::from_fn(move || {
        let (first, mut last) = parts.next()?;
        while let Some((_, next_last)) = parts.next_if(|(next_first, _)| *next_first == last + 1) {
            last = next_last;
        }
        Some(first..=last)
    })
}
