//! Which dead-letter topics this process owns without a break, and the replays it has had in hand since it does. The last claim in
//! the ledger does not tell: it may have been made for another replay, or for a preview.

use crate::kafka::TopicId;
use crate::ledger::Claim;
use parking_lot::{Mutex, MutexGuard};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

/// Clones share what is noted.
#[derive(Clone, Default)]
pub struct Ownerships(Arc<Mutex<HashMap<TopicId, Ownership>>>);

#[derive(Default)]
struct Ownership {
    /// Of the owner before.
    claim: Option<Claim>,
    /// Uids of replays.
    in_hand: HashSet<String>,
}

impl Ownerships {
    /// To be called whenever the process that is called `identity` has claimed a topic, with the claim that stood before.
    pub fn begin(&self, topic: TopicId, before: Option<&Claim>, identity: &str) {
        if let Some(claim) = before.filter(|claim| claim.operator != identity) {
            self.all().insert(topic, Ownership { claim: Some(claim.clone()), in_hand: HashSet::new() });
        }
    }

    /// From now on this process runs the replay.
    pub fn take_up(&self, topic: TopicId, uid: &str) {
        self.all().entry(topic).or_default().in_hand.insert(uid.to_owned());
    }

    pub fn has_in_hand(&self, topic: TopicId, uid: &str) -> bool {
        self.all().get(&topic).is_some_and(|ownership| ownership.in_hand.contains(uid))
    }

    /// The claim of the last other owner of the topic.
    pub fn before(&self, topic: TopicId) -> Option<Claim> {
        self.all().get(&topic).and_then(|ownership| ownership.claim.clone())
    }

    fn all(&self) -> MutexGuard<'_, HashMap<TopicId, Ownership>> {
        self.0.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replay_is_in_hand_until_another_process_has_had_the_topic() {
        let (ownerships, topic) = (Ownerships::default(), TopicId::from_u128(1));
        let claim = |operator: &str| Claim { operator: operator.into(), installation: "i".into(), term: 1, at: 0 };
        ownerships.begin(topic, Some(&claim("a")), "b");
        assert!(!ownerships.has_in_hand(topic, "r"), "whatever else the topic was claimed for");
        ownerships.take_up(topic, "r");
        ownerships.begin(topic, Some(&claim("b")), "b");
        assert!(ownerships.has_in_hand(topic, "r") && !ownerships.has_in_hand(TopicId::from_u128(2), "r"));
        assert_eq!(ownerships.before(topic).map(|claim| claim.operator).as_deref(), Some("a"));
        ownerships.begin(topic, Some(&claim("c")), "b");
        assert!(!ownerships.has_in_hand(topic, "r"));
    }
}
