//! Does the group still need the message? Pure.
//!
//! It may not if it has received the message again since the failure, and has not failed on it again. That happens after a
//! rewind, through another replay, or when a script resends a dead letter.

use crate::api::dlq_query::RedeliveryCause;
use crate::message::selected::SelectedDeadLetter;
use crate::time::Millis;

use crate::kafka::{Coordinates, TopicId, TopicPartition};
use crate::ledger::dead_letter::DeadLetter;
use crate::ledger::{Delivery, PartitionMap, Position, PositionSet, Rewind};
use crate::message::Message;
use crate::message::resolve::Fingerprint;
use std::collections::BTreeMap;

/// Limits the resent dead letters that are remembered to about 40 MiB.
const MAX_RESENT: usize = 200_000;
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Need {
    Yes,
    /// A later dead letter stands for the same message.
    No,
    Unknown(Redelivery),
}

/// The evidence that the group may have processed a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Redelivery {
    pub cause: RedeliveryCause,
    /// The record through which the group receives the message again.
    pub record: Coordinates,
    /// `namespace/name` of the replay that wrote it, if one did.
    pub replay: Option<String>,
}

/// Everything that is known about how a queue's messages reached its group again.
///
/// A dead letter does not name its topic's ID, so the positions that come from dead letters have a nil one.
#[derive(Clone, Debug, Default)]
pub struct Redeliveries {
    /// Rises whenever the answer for an existing dead letter may have changed.
    pub revision: u64,
    failed: PositionSet,
    /// Each rewind with the records that have failed since.
    rewinds: Vec<(Rewind, PositionSet)>,
    /// In ledger order, by the partition of their origins.
    deliveries: PartitionMap<Vec<Delivery>>,
    delivered_origins: PositionSet,
    /// The latest failure whose headers name each earlier one.
    resent: BTreeMap<Coordinates, Resent>,
}

#[derive(Clone, Debug)]
struct Resent {
    source: (i32, i64),
    /// How many failures its headers name. A copy of a copy names more.
    depth: usize,
    /// The topic of its dead letter, which may belong to another queue of the group.
    dlq_id: TopicId,
    dead_letter: (i32, i64),
    key_hash: Option<u64>,
    content: Fingerprint,
}

impl Resent {
    /// After a migration, a replayed record can land on a position that older headers name.
    fn predates_replayed_record(&self, message: &Message) -> bool {
        let Some(replayed) =
            message.replayed.as_ref().filter(|replayed| replayed.replay.group == message.dead_letter.group)
        else {
            return false;
        };
        let (partition, offset) = self.dead_letter;
        replayed.replay.dlq_id == self.dlq_id
            && replayed.replay.dlq_ends.get(&partition).is_some_and(|end| offset < *end)
    }

    fn is_at(&self, record: &Coordinates) -> bool {
        self.source == (record.partition, record.offset)
    }

    /// After a migration, a copy can land on the position that its own headers name. It then stands only for the dead letters
    /// from before the migration.
    fn stands_for(&self, message: &Message) -> bool {
        let DeadLetter { partition, offset, ref source, .. } = message.dead_letter;
        if self.is_at(source.record()) {
            return !message.is_source_current && self.dead_letter != (partition, offset);
        }
        !self.predates_replayed_record(message)
    }

    /// Orders the copies of one failure. Each queue of the group must arrive at the same order, whichever topic it reads first.
    fn rank(&self) -> (usize, (i32, i64)) {
        (self.depth, self.source)
    }
}

impl Redeliveries {
    /// Previews, queries, the open count and automatic replay all decide with this function.
    pub fn need(&self, message: &Message) -> Need {
        let dead_letter = &message.dead_letter;
        let source = dead_letter.source.record();
        let of_source = self.resent.get(source).filter(|resent| resent.stands_for(message));
        let origin = message.replayed.as_ref().map(|replayed| &replayed.origin.at);
        let of_origin = || origin.and_then(|at| self.resent.get(at).filter(|resent| !resent.is_at(at)));
        if let Some(resent) = of_source.or_else(of_origin).filter(|resent| resent.key_hash == dead_letter.key_hash) {
            // A copy from before the message's last replay may be closed already, so it cannot stand for the message.
            let follows_source = resent.source.0 == source.partition && resent.source.1 > source.offset;
            let is_later = of_source.is_some() || (follows_source && !message.is_from_replay_topic());
            // Applications also forward headers to new events, so only an equal value makes it the same message.
            if is_later && message.embedded == Some(resent.content) {
                return Need::No;
            }
            let topic = if of_source.is_some() { &source.topic } else { message.origin().topic };
            let record = Coordinates::new(topic, resent.source.0, resent.source.1);
            return Need::Unknown(Redelivery { cause: RedeliveryCause::Resent, record, replay: None });
        }
        let replays = message
            .taken_back_by()
            .map(|action| &action.replay)
            .into_iter()
            .chain(message.replayed.as_ref().map(|replayed| &replayed.replay));
        let last_sent_at = replays.map(|replay| replay.started_at).max();
        let rewind =
            || self.rewind_of([message.source(), message.origin()], (dead_letter.partition, dead_letter.offset));
        self.delivery(message.identity(), last_sent_at).or_else(rewind).map_or(Need::Yes, Need::Unknown)
    }

    /// Whether evidence against a selected message has turned up since `earlier`, with which it was selected.
    pub fn has_new_evidence(&self, earlier: &Self, selected: &SelectedDeadLetter) -> bool {
        let source = selected.source.record();
        let records = [Position::new(source, selected.source_id), selected.origin()];
        let has_evidence = |known: &Self| {
            known.resent.contains_key(source)
                || selected.replayed_from.as_ref().is_some_and(|origin| known.resent.contains_key(&origin.at))
                || known.delivery(selected.origin(), None).is_some()
                || known.rewind_of(records, (selected.partition, selected.offset)).is_some()
        };
        self.revision > 0 && has_evidence(self) && !has_evidence(earlier)
    }

    pub fn has_resent(&self) -> bool {
        !self.resent.is_empty()
    }

    /// The records that have a dead letter.
    pub fn failed(&self) -> &PositionSet {
        &self.failed
    }

    pub fn delivery_count(&self) -> u64 {
        self.deliveries
            .iter()
            .flat_map(|(_, deliveries)| deliveries)
            .map(|delivery| delivery.sent.target_offsets.len())
            .sum()
    }

    /// Ignores the positions from `end` on.
    pub fn highest_failure(&self, at: &TopicPartition, end: i64) -> Option<i64> {
        self.failed.of_any_id(&at.topic, at.partition).find_map(|(_, offsets)| match offsets.last() {
            Some(last) if last >= end => offsets.within(0, end).last(),
            last => last,
        })
    }

    /// A rewind over the origin also delivers a message that last failed in another partition, such as one of a replay topic.
    fn rewind_of(&self, [source, origin]: [Position<'_>; 2], dead_letter: (i32, i64)) -> Option<Redelivery> {
        let is_elsewhere = origin.partition() != source.partition();
        self.rewind(source, dead_letter).or_else(|| self.rewind(origin, dead_letter).filter(|_| is_elsewhere))
    }

    fn rewind(&self, source: Position<'_>, (partition, offset): (i32, i64)) -> Option<Redelivery> {
        let (rewind, failed_since) = self.rewinds.iter().rfind(|(rewind, _)| rewind.covers(source))?;
        let record = Coordinates::new(source.topic, source.partition, source.offset);
        // Without a topic ID, a later failure of the record counts as another message, so this one must not be sent as well.
        let is_needed_again = !source.id.is_nil() && failed_since.contains(any_id(&record));
        (rewind.follows(partition, offset) && !is_needed_again).then_some(Redelivery {
            cause: RedeliveryCause::Rewound,
            record,
            replay: None,
        })
    }

    /// Only the latest delivery counts, because a message that failed on that one is open whatever came before.
    /// `last_sent_at` is the start of the replay whose record failed, if any.
    fn delivery(&self, origin: Position<'_>, last_sent_at: Option<Millis>) -> Option<Redelivery> {
        if origin.id.is_nil() || !self.delivered_origins.contains(origin) {
            return None;
        }
        let mut deliveries = self.deliveries.get(origin.partition())?.iter();
        let Delivery { replay, sent } =
            deliveries.rfind(|delivery| delivery.sent.origins_or_sources().1.contains(origin.offset))?;
        let offset = sent.target_offsets.nth(sent.origins_or_sources().1.rank_of(origin.offset)?)?;
        let record = Coordinates::new(&sent.target.topic, sent.target.partition, offset);
        let has_failed_since = self.failed.contains(any_id(&record)) || last_sent_at >= Some(replay.started_at);
        (!has_failed_since).then(|| Redelivery {
            cause: RedeliveryCause::Replayed,
            record,
            replay: Some(replay.name.clone()),
        })
    }

    pub fn has_rewind(&self, rewind: &Rewind) -> bool {
        self.rewinds.iter().any(|(known, _)| known == rewind)
    }

    /// The dead letters after each new rewind must then be added again.
    pub fn set_rewinds(&mut self, rewinds: Vec<Rewind>) {
        let mut known = std::mem::take(&mut self.rewinds);
        for rewind in rewinds {
            let index = known.iter().position(|(known, _)| *known == rewind);
            self.rewinds.push((rewind, index.map(|index| known.swap_remove(index).1).unwrap_or_default()));
        }
        self.revision += 1;
    }

    /// Applies a rewind before the dead letters after it have been read.
    pub fn add_rewind(&mut self, rewind: Rewind) {
        self.rewinds.push((rewind, PositionSet::default()));
        self.revision += 1;
    }

    pub fn set_deliveries(&mut self, deliveries: Vec<Delivery>) {
        self.deliveries = PartitionMap::default();
        self.delivered_origins = PositionSet::default();
        for delivery in deliveries {
            let (partition, origins) = delivery.sent.origins_or_sources();
            self.delivered_origins.add(partition, origins);
            self.deliveries.get_or_default(partition).push(delivery);
        }
        self.revision += 1;
    }

    /// Must see every dead letter of the group. `is_replayed` says whether a replay wrote the record that failed.
    pub fn add_failure(&mut self, dead_letter: &DeadLetter, is_replayed: bool) {
        let Some(source) = dead_letter.source.position().map(any_id) else { return };
        let has_failed_before = !self.failed.insert(source);
        for (rewind, failed_since) in &mut self.rewinds {
            if !rewind.follows(dead_letter.partition, dead_letter.offset) && failed_since.insert(source) {
                self.revision += u64::from(has_failed_before);
            }
        }
        self.revision += u64::from(is_replayed && !self.deliveries.is_empty());
    }

    /// Notes that the headers of a dead letter with this `content` also name the `earlier` failures. It is in the topic `dlq_id`.
    pub fn add_resent(
        &mut self,
        dlq_id: TopicId,
        dead_letter: &DeadLetter,
        content: Fingerprint,
        earlier: Vec<Coordinates>,
    ) {
        let source = dead_letter.source.record();
        let resent = Resent {
            source: (source.partition, source.offset),
            depth: earlier.len(),
            dlq_id,
            dead_letter: (dead_letter.partition, dead_letter.offset),
            key_hash: dead_letter.key_hash,
            content,
        };
        if earlier.iter().skip(1).any(|earlier| earlier == source)
            && !self.resent.contains_key(source)
            && self.resent.len() < MAX_RESENT
        {
            self.resent.insert(source.clone(), resent.clone());
            self.revision += 1;
        }
        for earlier in earlier.into_iter().filter(|earlier| earlier.topic == source.topic && earlier != source) {
            // Each message must keep a dead letter that nothing replaces, even if the headers form a cycle.
            if self.resent.get(source).is_some_and(|other| !other.is_at(source)) || self.resent.len() >= MAX_RESENT {
                return;
            }
            let mut latest = resent.clone();
            // A script that ran twice made two copies of one dead letter.
            if let Some(mut other) = self.resent.remove(&earlier).filter(|other| other.source != resent.source) {
                if other.rank() > latest.rank() {
                    std::mem::swap(&mut other, &mut latest);
                }
                self.resent
                    .entry(Coordinates::new(&source.topic, other.source.0, other.source.1))
                    .or_insert(latest.clone());
            }
            self.resent.insert(earlier, latest);
            self.revision += 1;
        }
    }

    /// A dead letter that retention has deleted no longer stands for an earlier one.
    pub fn forget_deleted(&mut self, dlq_id: TopicId, is_deleted: impl Fn((i32, i64)) -> bool) {
        let before = self.resent.len();
        self.resent.retain(|_, resent| resent.dlq_id != dlq_id || !is_deleted(resent.dead_letter));
        self.revision += u64::from(self.resent.len() != before);
    }
}

fn any_id(record: &Coordinates) -> Position<'_> {
    Position::new(record, TopicId::nil())
}
