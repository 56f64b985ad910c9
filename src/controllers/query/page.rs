//! One page of an answer, and how it is made to fit a status.

use super::error::QueryError;
use crate::api::PartitionRanges;
use crate::api::dlq_query::{LARGEST_ANSWER, Recipient};
use crate::kafka::offset_set::PartitionSets;
use serde::Serialize;

/// Bytes of JSON in a page, however well they compress.
const LARGEST_JSON: usize = 4 << 20;
/// Bytes of the ranges in one row.
const RANGES: usize = 512;

pub struct Page<A = String> {
    pub answer: A,
    pub cursor: Option<String>,
    pub scanned: i64,
    pub remaining: i64,
}

/// The page of `rows` rows, or of half as many until it fits; sealed where there is a recipient.
pub fn fit<A: Serialize>(
    to: Option<&Recipient>,
    mut rows: usize,
    page_of: impl Fn(usize) -> Page<A>,
) -> Result<Page, QueryError> {
    loop {
        let Page { answer, cursor, scanned, remaining } = page_of(rows);
        if let Some(answer) = encode(to, &answer)? {
            return Ok(Page { answer, cursor, scanned, remaining });
        }
        rows /= 2;
        if rows == 0 {
            return Err(QueryError::FitPage);
        }
    }
}

fn encode(to: Option<&Recipient>, answer: &impl Serialize) -> Result<Option<String>, QueryError> {
    let json = serde_json::to_string(answer)?;
    let text = match to {
        _ if json.len() > LARGEST_JSON => return Ok(None),
        Some(recipient) => recipient.seal(json.as_bytes())?,
        None => json,
    };
    Ok(Some(text).filter(|text| text.len() <= LARGEST_ANSWER))
}

/// As many as fit a row, and whether these are all.
pub fn first_ranges(sets: &PartitionSets) -> (Vec<PartitionRanges>, bool) {
    let (mut room, mut are_all, mut list) = (RANGES, true, Vec::new());
    for (&partition, set) in sets {
        let (ranges, is_whole) = set.ranges_within(room);
        (room, are_all) = (room.saturating_sub(ranges.len()), are_all && is_whole);
        list.extend((!ranges.is_empty()).then_some(PartitionRanges { partition, ranges }));
    }
    (list, are_all)
}
