//! What a replay is to do, fixed when it begins.

use super::accounting::Account;
use super::canary::Policy;
use super::canary::consumer_wait::ConsumerWait;
use super::send::batch::Routing;
use super::send::route::{Limits, Route};
use super::settle::returns::SentIndex;
use super::settle::sampler::Settler;
use crate::kafka::TopicId;
use crate::ledger::{Replayed, Start};
use crate::queue::corrections::Corrections;
use crate::queue::location::Place;
use crate::runtime::Leadership;
use crate::runtime::Millis;
use std::collections::{BTreeMap, BTreeSet};

pub struct Job {
    pub place: Place,
    pub leadership: Leadership,
    pub corrections: Corrections,
    /// The id of the Kafka cluster.
    pub cluster: String,
    /// The dead-letter topic's name.
    pub dead_letter_topic: String,
    /// The share group whose dead letters these are.
    pub group: String,
    /// The group whose progress settles a message; None: nobody is asked.
    pub settler: Option<Settler>,
    pub route: Route,
    pub policy: Policy,
    pub consumer_wait: ConsumerWait,
    pub start: Start,
    /// What earlier owners have sent, as far as the ledger had it.
    pub known: (Account, SentIndex),
    /// Whether the ledger knows it: an earlier owner has begun it.
    pub begun: bool,
    /// Whether the user was told so by an earlier owner, which did not live to see what became of the last messages.
    pub is_cancelled: bool,
    /// Whether another owner may carry on after an interruption.
    pub resume: bool,
    /// Whether the user has named the preview's token, and with it this very set of messages.
    pub quotes_token: bool,
    /// Whether messages that can't be sent are left out rather than stop it.
    pub skip: bool,
    pub include_replayed: bool,
    /// What the ledger knew of earlier replays when the selection was looked at.
    pub index: Replayed,
}

impl Job {
    pub(super) fn routing<'r>(&'r self, limits: &'r Limits) -> Routing<'r> {
        Routing { route: &self.route, limits, most_in_partition: self.policy.most_in_partition }
    }

    /// The group and the dead-letter topic that the messages are from.
    pub(super) fn queue(&self) -> (&str, TopicId) {
        (&self.group, self.place.dead_letter_topic)
    }

    /// Every topic that must stay what it is, with its id.
    pub(super) fn topics(&self) -> BTreeMap<String, TopicId> {
        let mut topics = self.route.ids.clone();
        topics.insert(self.dead_letter_topic.clone(), self.place.dead_letter_topic);
        topics
    }

    /// Whether a message that fails has to come back as a dead letter. Of another share group than the one that failed
    /// AllAtOnce does not ask for any.
    pub(super) fn counts_on_dead_letters(&self) -> bool {
        let of_own = |settler: &Settler| settler.group == self.group || !self.policy.all_at_once;
        self.settler.as_ref().is_some_and(|settler| settler.is_share() && of_own(settler))
    }

    /// Why failures may have got lost while nobody looked, if this process has seen to that since.
    pub(super) fn find_corrected(&self, since: Millis) -> Option<String> {
        let group = self.settler.as_ref().filter(|_| self.counts_on_dead_letters()).map(|settler| &settler.group);
        let mut of = group.into_iter().chain([&self.dead_letter_topic]);
        of.find_map(|of| self.corrections.since(&self.cluster, of, since))
    }

    /// The topics that messages go to.
    pub(super) fn targets(&self) -> BTreeSet<String> {
        match &self.route.target {
            Some(target) => BTreeSet::from([target.clone()]),
            None => self.route.ids.keys().cloned().collect(),
        }
    }
}
