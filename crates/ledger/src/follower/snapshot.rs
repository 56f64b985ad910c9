//! What a follower had read at one time.

use super::cursor::LedgerCursor;
use crate::contents::{Contents, Generation, UnreadableEntry};
use crate::reread::EntrySource;
use crate::{History, LedgerError, LedgerSummary, Lineage};
use redrive_kafka::{Coordinates, TopicId, topic_id_text};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The contents of a ledger at one time. The default is that of a cluster without a ledger.
#[derive(Default)]
pub struct LedgerSnapshot {
    pub(super) contents: Arc<Contents>,
    /// The first record of an open transaction that hides later entries.
    pub(super) held_back_at: Option<Coordinates>,
    pub(super) cursor: LedgerCursor,
    pub(super) source: EntrySource,
}

impl LedgerSnapshot {
    /// Whether committed entries may be missing. Nothing may be sent from such a snapshot.
    pub fn is_provisional(&self) -> bool {
        self.held_back_at.is_some()
    }

    pub fn has_read(&self, partition: i32, offset: i64) -> bool {
        self.cursor.has_read(partition, offset)
    }

    /// Returns the ledger's generation, or `None` without a ledger.
    pub fn generation(&self) -> Option<Generation> {
        self.contents.generation
    }

    /// Fails if an entry about this dead-letter topic is unreadable. Those about other topics make
    /// no difference.
    pub async fn history(&self, dlq: TopicId) -> Result<Arc<History>, LedgerError> {
        if let Some(entry) = self.unreadable(dlq) {
            return Err(entry.into());
        }
        let Some(history) = self.contents.histories.get(&dlq) else {
            return Ok(Arc::default());
        };
        if !history.has_evicted() {
            return Ok(history.clone());
        }

        let history = history.with_source(&self.source);
        history.load_essentials().await?;
        Ok(Arc::new(history))
    }

    pub fn unreadable(&self, dlq: TopicId) -> Option<&UnreadableEntry> {
        self.contents.unreadable(dlq)
    }

    /// Whether the follower saw the ledger lose entries, and no entry about this dead-letter topic
    /// says so yet.
    pub fn has_unrecorded_loss(&self, dlq: TopicId) -> bool {
        self.contents.unrecorded_losses.contains(&dlq)
    }

    /// Returns the annotation value that accepts the latest loss of entries, if there was one.
    /// Records that were deleted while no follower was running have no entry, and need the ledger's
    /// ID.
    pub fn required_acceptance(&self, dlq: TopicId) -> Option<String> {
        let recorded = self
            .contents
            .histories
            .get(&dlq)
            .and_then(|history| history.loss.as_ref()?.accept_with.clone());
        let truncated = self
            .generation()
            .filter(|generation| generation.deleted > 0);
        recorded.or(truncated.map(|generation| topic_id_text(generation.id)))
    }

    /// Returns the UIDs of the topic's replays that have an [open intent](History::open_intents).
    pub fn replays_in_flight(&self, dlq: TopicId) -> Vec<String> {
        let history = self.contents.histories.get(&dlq);
        let open = history
            .into_iter()
            .flat_map(|history| history.open_intents());
        open.map(|(_, intent)| intent.uid.clone()).collect()
    }

    pub fn has_format_marker(&self) -> bool {
        !self.contents.marked.is_empty()
    }

    pub fn is_marked(&self, dlq: TopicId) -> bool {
        self.contents.marked.contains(&dlq)
    }

    /// Whether the topic has runs to pack, packs to expire, or a format marker to write.
    pub fn needs_packer(&self, dlq: TopicId) -> bool {
        let has_runs = |history: &Arc<History>| history.pack_count() + history.unpacked_runs() > 0;
        (self.has_format_marker() && !self.is_marked(dlq))
            || self.contents.histories.get(&dlq).is_some_and(has_runs)
    }

    /// Estimates the bytes that the topic's packs add each day, if it has any.
    pub fn pack_bytes_per_day(&self, dlq: TopicId) -> Option<u64> {
        self.contents.histories.get(&dlq)?.pack_bytes_per_day()
    }

    /// Returns every dead-letter topic that has an entry.
    pub fn dead_letter_topics(&self) -> BTreeSet<TopicId> {
        let with_history = self.contents.histories.keys().copied();
        with_history.chain(self.summary().owned_topics()).collect()
    }

    pub fn lineage(&self) -> Arc<Lineage> {
        Arc::new(Lineage::new(self.contents.clone(), self.source.clone()))
    }

    pub fn summary(&self) -> &LedgerSummary {
        &self.contents.summary
    }

    /// Returns the dead-letter topic on which the replay with this UID started, even if that topic
    /// no longer exists.
    pub async fn find_start(&self, uid: &str) -> Result<Option<TopicId>, LedgerError> {
        for (dlq, history) in &self.contents.histories {
            let replay = if history.has_evicted() {
                history.with_source(&self.source).replay(uid).await?
            } else {
                history.replay(uid).await?
            };
            if replay.is_some() {
                return Ok(Some(*dlq));
            }
        }
        Ok(None)
    }
}
