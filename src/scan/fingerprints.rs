//! Which messages earlier replays have sent or dismissed of source topics that were made anew.
//!
//! The ledger knows them by their offsets, and two old topics of one name can have had different messages at the same offset.
//! The copies in their dead letters tell them apart. They are read only where a dead letter raises the question.

use super::format;
use super::identity::Messages;
use super::resolve::{Fingerprint, Payload, fingerprint};
use super::scope::{ObserveError, Scope};
use crate::kafka::Coordinates;
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::reader::Fetcher;
use crate::kafka::record::Record;
use crate::ledger::Taken;
use bytes::BytesMut;
use std::collections::HashMap;
use std::sync::Arc;

/// Dead letters that are read at a time.
const BATCH: usize = 10_000;

/// By the replay's uid.
#[derive(Default)]
pub struct TakenCopies(HashMap<Arc<str>, Copies>);

#[derive(Default)]
struct Copies {
    messages: Messages,
    /// Retention has taken dead letters, and any message may have been among them.
    are_some_gone: bool,
}

impl TakenCopies {
    /// Reads the dead letters that a replay has taken, once.
    pub async fn read(&mut self, at: &Scope<'_>, taken: Taken<'_>) -> Result<(), ObserveError> {
        if !self.0.contains_key(&taken.by.uid) {
            self.0.insert(taken.by.uid.clone(), copies(at, taken.letters).await?);
        }
        Ok(())
    }

    /// Whether the replay has taken this message. None where that can't be told.
    pub fn has(&self, taken: &Taken<'_>, source: &Coordinates, copy: &Fingerprint) -> Option<bool> {
        let Copies { messages, are_some_gone } = self.0.get(&taken.by.uid)?;
        let is_there = messages.has(source, Payload::Copy, Some(copy));
        let may_be_hidden = *are_some_gone || messages.has(source, Payload::Unavailable, None);
        (is_there || !may_be_hidden).then_some(is_there)
    }
}

async fn copies(at: &Scope<'_>, letters: &PartitionSets) -> Result<Copies, ObserveError> {
    let (fetcher, mut copies) = (Fetcher::new(at.settings), Copies::default());
    for (partition, offsets) in letters {
        let mut places = offsets.iter().map(|offset| Coordinates::new(at.dead_letter_topic, *partition, offset));
        for _ in 0..offsets.len().div_ceil(BATCH as u64) {
            let batch: Vec<_> = places.by_ref().take(BATCH).collect();
            let mut found = fetcher.fetch_as(&batch, message).await?;
            batch.iter().for_each(|place| copies.add(found.take(place).flatten()));
        }
    }
    Ok(copies)
}

impl Copies {
    fn add(&mut self, message: Option<(Coordinates, Option<Fingerprint>)>) {
        self.are_some_gone |= message.is_none();
        if let Some((source, copy)) = message {
            let payload = if copy.is_some() { Payload::Copy } else { Payload::Unavailable };
            self.messages.add(&source, payload, copy.as_ref());
        }
    }
}

/// Where the message of a dead letter was, and its copy if it holds one.
fn message(record: Record, _: &mut BytesMut) -> Option<(Coordinates, Option<Fingerprint>)> {
    let letter = format::read(&record).ok()?;
    Some((letter.source, letter.has_copy.then(|| fingerprint(&record))))
}
