//! Identifies the messages that earlier replays sent or dismissed from source topics that have since been recreated.
//!
//! The ledger knows messages by offset, and two earlier topics of one name can have held different messages at the same
//! offset. The payloads embedded in their dead letters distinguish them. Those are only read when a dead letter is ambiguous.

use super::format;
use super::identity::MessageSet;
use super::resolve::{Fingerprint, PayloadSource, fingerprint};
use super::scope::{ScanError, Scope};
use crate::kafka::Coordinates;
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::reader::Fetcher;
use crate::kafka::record::Record;
use crate::ledger::Candidate;
use bytes::BytesMut;
use std::collections::HashMap;
use std::sync::Arc;

/// Dead letters per fetch.
const FETCH_SIZE: usize = 10_000;

/// The fingerprints of the messages that each replay handled, by replay UID.
#[derive(Default)]
pub struct HandledFingerprints(HashMap<Arc<str>, ReplayFingerprints>);

#[derive(Default)]
struct ReplayFingerprints {
    messages: MessageSet,
    /// Retention has deleted some of the dead letters, so any message may have been among them.
    is_incomplete: bool,
}

impl HandledFingerprints {
    /// Reads the dead letters that a replay sent or dismissed, unless they were read before.
    pub async fn read(&mut self, scope: &Scope<'_>, candidate: Candidate<'_>) -> Result<(), ScanError> {
        if !self.0.contains_key(&candidate.replay.uid) {
            self.0.insert(candidate.replay.uid.clone(), read_fingerprints(scope, candidate.dlq_offsets).await?);
        }
        Ok(())
    }

    /// Whether the replay handled this message, or `None` if that cannot be determined.
    pub fn contains(&self, candidate: &Candidate<'_>, source: &Coordinates, fingerprint: &Fingerprint) -> Option<bool> {
        let ReplayFingerprints { messages, is_incomplete } = self.0.get(&candidate.replay.uid)?;
        let is_present = messages.contains(source, PayloadSource::Embedded, Some(fingerprint));
        let may_be_missing = *is_incomplete || messages.contains(source, PayloadSource::Unavailable, None);
        (is_present || !may_be_missing).then_some(is_present)
    }
}

async fn read_fingerprints(scope: &Scope<'_>, dead_letters: &PartitionSets) -> Result<ReplayFingerprints, ScanError> {
    let fetcher = Fetcher::new(scope.settings);
    let mut fingerprints = ReplayFingerprints::default();
    for (partition, offsets) in dead_letters {
        let mut coordinates =
            offsets.iter().map(|offset| Coordinates::new(scope.dead_letter_topic, *partition, offset));
        for _ in 0..offsets.len().div_ceil(FETCH_SIZE as u64) {
            let batch: Vec<_> = coordinates.by_ref().take(FETCH_SIZE).collect();
            let mut fetched = fetcher.fetch_as(&batch, identify).await?;
            batch.iter().for_each(|at| fingerprints.add(fetched.take(at).flatten()));
        }
    }
    Ok(fingerprints)
}

impl ReplayFingerprints {
    fn add(&mut self, message: Option<(Coordinates, Option<Fingerprint>)>) {
        self.is_incomplete |= message.is_none();
        if let Some((source, fingerprint)) = message {
            let payload = if fingerprint.is_some() { PayloadSource::Embedded } else { PayloadSource::Unavailable };
            self.messages.insert(&source, payload, fingerprint.as_ref());
        }
    }
}

/// The source coordinates of a dead letter, and the fingerprint of its embedded payload if it has one.
fn identify(record: Record, _: &mut BytesMut) -> Option<(Coordinates, Option<Fingerprint>)> {
    let dead_letter = format::parse(&record).ok()?;
    Some((dead_letter.source, dead_letter.has_payload.then(|| fingerprint(&record))))
}
