//! Tracks which replays this process has run since it last took each dead-letter topic over from
//! another process. The ledger's last claim cannot show that, because it may have been made for
//! another replay or for a preview.

use crate::kafka::TopicId;
use crate::ledger::Claim;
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
                    replays: HashSet::new(),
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

    /// Forgets a replay whose end is in the ledger, because it never resumes.
    pub fn forget_replay(&self, topic: TopicId, uid: &str) {
        if let Some(ownership) = self.0.lock().get_mut(&topic) {
            ownership.replays.remove(uid);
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
    fn forgetting_a_replay_keeps_the_others() {
        let ownerships = Ownerships::default();
        let topic = TopicId::from_u128(1);
        ownerships.register_replay(topic, "finished");
        ownerships.register_replay(topic, "running");
        ownerships.forget_replay(topic, "finished");
        assert!(!ownerships.has_run(topic, "finished") && ownerships.has_run(topic, "running"));
    }
}
