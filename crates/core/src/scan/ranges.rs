//! Splits a batch of dead letters into ranges, so that work can be done once for each. Pure.

use crate::kafka::Coordinates;
use crate::ledger::dead_letter::DeadLetter;
use foldhash::fast::FixedState;
use std::collections::HashMap;

/// The dead letters of a batch that share their own partition and that of their record.
pub struct Range<'a> {
    pub dlq_partition: i32,
    /// The record of the first member.
    pub source: &'a Coordinates,
    /// The members, with their indexes in the batch. There is at least one.
    pub members: Vec<(usize, &'a DeadLetter)>,
}

pub fn split<'a>(dead_letters: impl IntoIterator<Item = &'a DeadLetter>) -> Vec<Range<'a>> {
    let mut ranges: Vec<Range<'a>> = Vec::new();
    let mut numbers = HashMap::with_hasher(FixedState::default());
    for (index, dead_letter) in dead_letters.into_iter().enumerate() {
        let source = dead_letter.source.stored_at();
        let key = (dead_letter.partition, source.partition, &source.topic);
        let number = *numbers.entry(key).or_insert(ranges.len());
        if number == ranges.len() {
            ranges.push(Range {
                dlq_partition: dead_letter.partition,
                source,
                members: Vec::new(),
            });
        }
        ranges[number].members.push((index, dead_letter));
    }
    ranges
}
