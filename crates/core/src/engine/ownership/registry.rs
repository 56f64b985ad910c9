//! Tracks which replays this process has run since it last took each dead-letter topic over from
//! another process. The ledger's last claim cannot show that, because it may have been made for
//! another replay or for a preview.
//!
//! It also keeps what this process knows about its last batch, which outlives a run and a term.

use crate::kafka::TopicId;
use crate::kafka::offset_set::PartitionSets;
use crate::ledger::{Claim, Move};
use parking_lot::Mutex;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

/// Clones share the same state.
#[derive(Clone, Default)]
pub struct Ownerships(Arc<Mutex<HashMap<TopicId, Ownership>>>);

#[derive(Default)]
struct Ownership {
    /// The claim of the previous owner.
    previous_claim: Option<Claim>,
    /// The UIDs of the unfinished replays that this process has run since the takeover.
    replays: HashSet<String>,
    last_batch: Option<LastBatch>,
    /// Whether a recovery has read `last_batch`, so that its producer may start no other.
    is_revoked: bool,
}

/// What became of a producer's last batch. Any other message of its open intent was not written,
/// and never will be.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LastBatch {
    pub producer_id: i64,
    pub acknowledged: Vec<Move>,
    /// The dead letters whose records may have been written, or may still be.
    pub unclear: PartitionSets,
}

impl Ownerships {
    /// Must be called whenever the process named `identity` claims a topic, with the claim that it
    /// replaces.
    pub fn note_claim(&self, topic: TopicId, previous: Option<&Claim>, identity: &str) {
        if let Some(claim) = previous.filter(|claim| claim.operator != identity) {
            self.0.lock().insert(
                topic,
                Ownership {
                    previous_claim: Some(claim.clone()),
                    ..Ownership::default()
                },
            );
        }
    }

    /// Registers that this process now runs the replay.
    pub fn register_replay(&self, topic: TopicId, uid: &str) {
        self.0
            .lock()
            .entry(topic)
            .or_default()
            .replays
            .insert(uid.to_owned());
    }

    /// Must be called before an intent names the producer, and with no intent open.
    pub fn register_producer(&self, topic: TopicId, producer_id: i64) {
        let mut topics = self.0.lock();
        let ownership = topics.entry(topic).or_default();
        ownership.is_revoked = false;
        ownership.last_batch = Some(LastBatch {
            producer_id,
            ..LastBatch::default()
        });
    }

    /// Must be called before a batch is sent, with all of it as unclear, and again with the result.
    /// Returns whether the producer may still send.
    pub fn note_batch(&self, topic: TopicId, batch: LastBatch) -> bool {
        let mut topics = self.0.lock();
        let ownership = topics.entry(topic).or_default();
        match &mut ownership.last_batch {
            Some(last) if last.producer_id == batch.producer_id => *last = batch,
            _ => return false,
        }
        !ownership.is_revoked
    }

    /// Keeps this process's producer from starting another batch, and returns its last one.
    pub fn revoke_producer(&self, topic: TopicId) -> Option<LastBatch> {
        let mut topics = self.0.lock();
        let ownership = topics.get_mut(&topic)?;
        ownership.is_revoked = true;
        ownership.last_batch.clone()
    }

    /// Forgets a replay whose end is in the ledger, because it never resumes.
    pub fn forget_replay(&self, topic: TopicId, uid: &str) {
        if let Some(ownership) = self.0.lock().get_mut(&topic) {
            ownership.replays.remove(uid);
            ownership.last_batch = None;
        }
    }

    /// Whether this process has run the replay and no other process has owned the topic since.
    pub fn has_run(&self, topic: TopicId, uid: &str) -> bool {
        self.0
            .lock()
            .get(&topic)
            .is_some_and(|ownership| ownership.replays.contains(uid))
    }

    /// The claim of the last other process that owned the topic.
    pub fn previous_claim(&self, topic: TopicId) -> Option<Claim> {
        self.0
            .lock()
            .get(&topic)
            .and_then(|ownership| ownership.previous_claim.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn takeover_by_another_process_clears_replays() {
        let ownerships = Ownerships::default();
        let topic = TopicId::from_u128(1);
        let claim = |operator: &str| Claim {
            operator: operator.into(),
            installation: "i".into(),
            term: 1,
            at: 0,
            transactional_id_prefix: None,
        };
        ownerships.note_claim(topic, Some(&claim("a")), "b");
        assert!(
            !ownerships.has_run(topic, "r"),
            "a claim alone registers no replay"
        );
        ownerships.register_replay(topic, "r");
        ownerships.note_claim(topic, Some(&claim("b")), "b");
        assert!(ownerships.has_run(topic, "r") && !ownerships.has_run(TopicId::from_u128(2), "r"));
        assert_eq!(
            ownerships
                .previous_claim(topic)
                .map(|claim| claim.operator)
                .as_deref(),
            Some("a")
        );
        ownerships.note_claim(topic, Some(&claim("c")), "b");
        assert!(!ownerships.has_run(topic, "r"));
    }

    #[test]
    fn producer_sends_nothing_once_a_recovery_has_relied_on_it() {
        let ownerships = Ownerships::default();
        let topic = TopicId::from_u128(1);
        let batch = |producer_id| LastBatch {
            producer_id,
            unclear: PartitionSets::from_pairs([(0, 5)]),
            ..LastBatch::default()
        };
        ownerships.register_producer(topic, 7);
        assert!(ownerships.note_batch(topic, batch(7)));
        assert_eq!(ownerships.revoke_producer(topic), Some(batch(7)));
        assert!(!ownerships.note_batch(topic, batch(7)));

        ownerships.register_producer(topic, 8);
        assert!(!ownerships.note_batch(topic, batch(7)));
        assert!(ownerships.note_batch(topic, batch(8)));
    }

    #[test]
    fn forgetting_a_replay_keeps_the_others() {
        let ownerships = Ownerships::default();
        let topic = TopicId::from_u128(1);
        ownerships.register_replay(topic, "finished");
        ownerships.register_replay(topic, "running");
        ownerships.forget_replay(topic, "finished");
        assert!(!ownerships.has_run(topic, "finished") && ownerships.has_run(topic, "running"));
    }
}
