//! Which messages earlier replays have sent of source topics that were made anew.
//!
//! The ledger knows them by their offsets, and two old topics of one name can have had different messages at the same offset.
//! The copies in their dead letters tell them apart. They are read only where a dead letter raises the question.

use super::{ObserveError, Scope};
use crate::kafka::Coordinates;
use crate::kafka::dead_letter;
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::reader::Fetcher;
use crate::kafka::record::Record;
use crate::replay::messages::original::{Fingerprint, Payload, fingerprint};
use crate::replay::preview::distinct::Messages;
use bytes::BytesMut;
use std::collections::HashMap;

/// Dead letters that are read at a time.
const BATCH: usize = 10_000;

/// By the replay's uid. None where some of its dead letters are gone: any message may have been among them.
#[derive(Default)]
pub struct SentCopies(HashMap<String, Option<Messages>>);

impl SentCopies {
    /// Reads the dead letters that a replay has taken, once.
    pub async fn read(&mut self, at: &Scope<'_>, uid: &str, taken: &PartitionSets) -> Result<(), ObserveError> {
        if !self.0.contains_key(uid) {
            self.0.insert(uid.into(), messages(at, taken).await?);
        }
        Ok(())
    }

    /// Whether it is certain that the replay has not sent this message.
    pub fn rules_out(&self, uid: &str, source: &Coordinates, copy: &Fingerprint) -> bool {
        let Some(Some(sent)) = self.0.get(uid) else { return false };
        // A dead letter without a copy may have been of any message at its place.
        !sent.has(source, Payload::Copy, Some(copy)) && !sent.has(source, Payload::Copy, None)
    }
}

async fn messages(at: &Scope<'_>, letters: &PartitionSets) -> Result<Option<Messages>, ObserveError> {
    let (fetcher, mut sent) = (Fetcher::new(at.settings), Messages::default());
    for (partition, offsets) in letters {
        let mut places = offsets.iter().map(|offset| Coordinates::new(at.dead_letter_topic, *partition, offset));
        for _ in 0..offsets.len().div_ceil(BATCH as u64) {
            let batch: Vec<_> = places.by_ref().take(BATCH).collect();
            let mut found = fetcher.fetch_as(&batch, message).await?;
            for place in &batch {
                let Some((source, copy)) = found.take(place).flatten() else { return Ok(None) };
                sent.add(&source, Payload::Copy, copy.as_ref());
            }
        }
    }
    Ok(Some(sent))
}

/// Where the message of a dead letter was, and its copy if it holds one.
fn message(record: Record, _: &mut BytesMut) -> Option<(Coordinates, Option<Fingerprint>)> {
    let letter = dead_letter::read(&record).ok()?;
    Some((letter.source, letter.has_copy.then(|| fingerprint(&record))))
}
