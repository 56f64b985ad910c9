//! How far a ledger has been read. Pure.

use crate::contents::Generation;
use redrive_kafka::Span;
use std::collections::BTreeMap;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LedgerCursor {
    /// The generation of the contents, or `None` before the first read.
    pub generation: Option<Generation>,
    /// The range of each ledger partition that has been read.
    read: BTreeMap<i32, Span>,
}

impl LedgerCursor {
    pub fn new(generation: Generation) -> Self {
        Self {
            generation: Some(generation),
            read: BTreeMap::new(),
        }
    }

    /// Starts each partition that is new at the beginning of its span.
    pub fn add_partitions(&mut self, spans: &[Span]) {
        for span in spans {
            let empty = Span {
                until: span.from,
                ..*span
            };
            self.read.entry(span.partition).or_insert(empty);
        }
    }

    pub fn advance(&mut self, partition: i32, until: i64) {
        if let Some(read) = self.read.get_mut(&partition) {
            read.until = until;
        }
    }

    /// Whether a ledger with these spans still holds everything that was read. Compaction moves
    /// neither end of a log.
    pub fn is_prefix_of(&self, spans: &[Span]) -> bool {
        spans
            .iter()
            .all(|span| match self.read.get(&span.partition) {
                Some(read) => read.from == span.from && read.until <= span.until,
                None => true,
            })
    }

    /// Whether each partition has been read up to exactly this offset.
    pub fn is_at(&self, ends: &BTreeMap<i32, i64>) -> bool {
        ends.iter().all(|(partition, end)| {
            self.read
                .get(partition)
                .is_some_and(|read| read.until == *end)
        })
    }

    pub fn has_read(&self, partition: i32, offset: i64) -> bool {
        self.read
            .get(&partition)
            .is_some_and(|read| offset < read.until)
    }

    /// Returns the parts of the spans that have not been read.
    pub fn unread(&self, spans: &[Span]) -> Vec<Span> {
        let mut unread = Vec::new();
        for span in spans {
            let from = self
                .read
                .get(&span.partition)
                .map_or(span.from, |read| read.until);
            if from < span.until {
                unread.push(Span { from, ..*span });
            }
        }
        unread
    }

    /// Returns the last offset that was read from some partition, or `None` if nothing was read.
    pub fn last_read(&self) -> Option<Span> {
        let read = self.read.values().find(|read| read.from < read.until)?;
        Some(Span {
            from: read.until - 1,
            ..*read
        })
    }
}
