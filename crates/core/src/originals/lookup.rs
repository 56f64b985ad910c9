//! Looks up the originals of a set of dead letters in one search.
//!
//! Only records that a producer wrote are candidates. A record that Redrive has sent stands for the
//! original that its replay recorded, and shows that a later dead letter with its value has
//! returned.

use super::choice::Wanted;
use super::retention::retained_since;
use super::search::{Candidate, OriginalSearch, WINDOWS};
use crate::error::ScanError;
use crate::format::content::ContentHash;
use crate::kafka::reader::Fetcher;
use crate::kafka::{Coordinates, TopicId, TopicPartition};
use crate::ledger::dead_letter::DeadLetterId;
use crate::ledger::{Ledger, Link, Position, StartedReplay, Verdict};
use crate::message::Return;
use crate::message::lookups::{Lookup, Lookups, Miss, Original};
use crate::message::timeline::{Age, Timeline};
use crate::queue::Queue;
use crate::queue::topics::{TopicInfo, look_up};
use crate::time::Millis;
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// What the reader of a search takes at most, and for each record of a small source.
const READER_BYTES: usize = 32 << 20;
const BYTES_PER_RECORD: usize = 1 << 10;

/// What came of reading beyond the smallest window.
#[derive(Clone, Copy, Debug)]
pub enum Widening {
    /// Nothing more was read.
    None,
    Fruitless,
    Successful,
}

/// The topics in which a queue's originals can be.
pub struct Sources {
    pub queue: Queue,
    pub dlq_id: TopicId,
    pub topics: BTreeMap<String, TopicInfo>,
    committed: BTreeMap<TopicPartition, i64>,
    timelines: BTreeMap<String, Timeline>,
}

/// A record with a wanted value that one of the queue's replays has sent.
struct SentRecord {
    record: Candidate,
    /// The return that a dead letter of this record would be.
    returned: Return,
}

type Sends = HashMap<ContentHash, Vec<SentRecord>>;

/// The recorded originals of sent records, by topic, each with the value that it is a candidate
/// for.
type OriginalsByTopic = BTreeMap<String, Vec<(ContentHash, Coordinates)>>;

impl Sources {
    pub async fn read(
        queue: &Queue,
        dlq_id: TopicId,
        timelines: BTreeMap<String, Timeline>,
    ) -> Result<Self, ScanError> {
        let Queue { admin, group, .. } = queue;

        // A consumer that commits only its successes has no offset on a topic whose messages all
        // fail.
        let (offsets, assigned) = tokio::try_join!(
            queue.settlement.offsets(admin, group),
            admin.partition_owners(group)
        )?;
        let committed: BTreeMap<_, _> = offsets
            .into_iter()
            .filter_map(|(at, offset)| Some((at, offset.start?)))
            .collect();
        let mut names = BTreeSet::from_iter(queue.declared_sources.iter().cloned());
        if names.is_empty() {
            names.extend(
                committed
                    .keys()
                    .chain(assigned.keys())
                    .map(|partition| partition.topic.clone()),
            );
            names.extend(queue.sources.iter().map(|source| source.topic.clone()));
        }
        names.retain(|name| {
            *name != queue.dead_letter_topic && !queue.settlement.is_retry_topic(name)
        });

        Ok(Self {
            queue: queue.clone(),
            dlq_id,
            topics: look_up(admin, &names).await?,
            committed,
            timelines,
        })
    }

    /// Searches the smallest window for every dead letter, and wider ones for those without a
    /// match.
    pub async fn look_up(
        &self,
        wanted: &[Wanted],
        may_widen: bool,
    ) -> Result<(Lookups, Widening), ScanError> {
        let share = self.queue.memory().request(self.reader_bytes());
        share.granted().await;

        let Queue {
            admin,
            settings,
            group,
            ..
        } = &self.queue;
        let retained = retained_since(admin, &self.topics).await?;
        let topics = Vec::from_iter(self.topics.iter().filter(|(name, _)| {
            self.queue.is_replay_topic(name)
                || wanted.iter().any(|wanted| wanted.may_come_from(name))
        }));
        let contents = Vec::from_iter(wanted.iter().map(|wanted| wanted.content));
        let mut search = OriginalSearch::new(admin, settings, topics, &self.committed, contents);
        let mut sends = Sends::new();

        let times = BTreeSet::from_iter(wanted.iter().map(|wanted| wanted.time));
        let unread = search.read_around(&times, WINDOWS[0]).await?;
        self.replace_sends(&mut search, &mut sends).await?;

        let (mut past_limit, nearby): (Vec<_>, Vec<_>) = wanted
            .iter()
            .partition(|wanted| unread.contains(&wanted.time));
        let mut widening = Widening::None;
        if may_widen {
            let unread;
            (widening, unread) = self
                .widen(nearby, &mut search, &mut sends, &retained)
                .await?;
            past_limit.extend(unread);
        }

        let past_limit = BTreeSet::from_iter(past_limit.iter().map(|wanted| wanted.id));
        let mut lookups = Lookups::default();
        for wanted in wanted {
            let original = match self.choose(wanted, &search, &retained) {
                _ if past_limit.contains(&wanted.id) => Err(Miss::PastLimit),
                Err(Miss::NoMatch) if !may_widen => Err(Miss::NotNearby),
                original => original,
            };
            let returned = last_send(wanted, &sends, search.candidates(wanted.content));
            lookups.0.insert(wanted.id, Lookup { original, returned });
            tokio::task::coop::consume_budget().await;
        }

        tracing::info!(
            group,
            ?widening,
            dead_letters = wanted.len(),
            found = lookups.originals().count(),
            records = search.records_read(),
            "searched for originals"
        );
        Ok((lookups, widening))
    }

    /// Reads ever wider windows for the dead letters without a match. Also returns those whose
    /// window was past the limit.
    async fn widen<'w>(
        &self,
        mut missing: Vec<&'w Wanted>,
        search: &mut OriginalSearch<'_>,
        sends: &mut Sends,
        retained: &BTreeMap<String, Millis>,
    ) -> Result<(Widening, Vec<&'w Wanted>), ScanError> {
        let records_before = search.records_read();
        let mut past_limit = Vec::new();
        let mut has_found = false;
        for window in &WINDOWS[1..] {
            missing.retain(|wanted| {
                self.choose(wanted, search, retained).err() == Some(Miss::NoMatch)
            });
            if missing.is_empty() {
                break;
            }
            let times = missing.iter().map(|wanted| wanted.time).collect();
            let unread = search.read_around(&times, *window).await?;
            self.replace_sends(search, sends).await?;
            past_limit.extend(missing.extract_if(.., |wanted| unread.contains(&wanted.time)));
            has_found |= missing
                .iter()
                .any(|wanted| self.choose(wanted, search, retained).is_ok());
        }

        let widening = if has_found {
            Widening::Successful
        } else if search.records_read() > records_before {
            Widening::Fruitless
        } else {
            Widening::None
        };
        Ok((widening, past_limit))
    }

    fn reader_bytes(&self) -> usize {
        let logs = self
            .topics
            .values()
            .flat_map(|topic| topic.log_ranges.values());
        let records: i64 = logs.map(|log| log.end - log.start).sum();
        READER_BYTES.min(BYTES_PER_RECORD.saturating_mul(records as usize))
    }

    /// Chooses the original, unless a topic that may hold it is unreadable or was recreated since.
    fn choose(
        &self,
        wanted: &Wanted,
        search: &OriginalSearch<'_>,
        retained: &BTreeMap<String, Millis>,
    ) -> Result<Original, Miss> {
        let mut complete_since = None;
        for (name, topic) in &self.topics {
            if !wanted.may_come_from(name) || self.queue.is_replay_topic(name) {
                continue;
            }
            if topic.is_read_denied() {
                return Err(Miss::ReadDenied);
            }
            let age = self
                .timelines
                .get(name)
                .map(|timeline| timeline.age(wanted.time));
            if matches!(age, Some(Age::Earlier | Age::DuringRecreation { .. })) {
                return Err(Miss::Deleted);
            }
            complete_since = complete_since
                .max(retained.get(name))
                .max(search.compacted_until.get(name.as_str()));
        }

        wanted.choose(
            &search.by_content[&wanted.content],
            complete_since.copied().unwrap_or(Millis::MIN),
        )
    }

    /// Replaces the candidates that replays wrote with their originals.
    ///
    /// A header does not prove that a replay wrote a record, because services forward headers, so
    /// the ledger decides. The ledger is read after the sources, so that it has every send that was
    /// seen there.
    async fn replace_sends(
        &self,
        search: &mut OriginalSearch<'_>,
        sends: &mut Sends,
    ) -> Result<(), ScanError> {
        let mut records = search.by_content.values().flat_map(|found| &found.list);
        if !records.any(|record| record.seems_replayed) {
            return Ok(());
        }

        let queue = &self.queue;
        let ledger = Ledger::find(&queue.admin, &queue.services().ledger.topic).await?;
        let snapshot = queue.read_ledger(ledger.as_ref()).await?;
        let lineage = snapshot.lineage();
        let history = snapshot.history(self.dlq_id).await?;

        let mut originals = OriginalsByTopic::new();
        for (content, candidates) in &mut search.by_content {
            let replayed = Vec::from_iter(
                candidates
                    .list
                    .extract_if(.., |record| record.seems_replayed),
            );
            for mut record in replayed {
                let position = Position::new(&record.at, self.id_of(&record.at.topic));
                let Some(link) = lineage.load(&[position]).await?.of(position) else {
                    candidates.add(Candidate {
                        seems_replayed: false,
                        ..record
                    });
                    continue;
                };
                if link.replay.group != queue.group || link.replay.dlq_id != self.dlq_id {
                    continue;
                }

                let replay = history.started(&link.replay.uid).await?;
                if let Some(at) = replay
                    .as_ref()
                    .and_then(|it| self.recorded_original(it, &link))
                {
                    let of_topic = originals.entry(at.topic.clone()).or_default();
                    of_topic.push((*content, at));
                }
                // The record's timestamp comes from the operator's clock, which may be ahead. It
                // must not rule out a return that the replay has seen.
                if replay.is_some_and(|replay| has_returned(&replay, &link)) {
                    record.timestamp = 0;
                }
                let returned = Return {
                    replay: link.replay.clone(),
                    record: record.at.clone(),
                    count: link.sent().attempt,
                };
                let of_value = sends.entry(*content).or_default();
                of_value.push(SentRecord { record, returned });
            }
        }

        self.add_originals(search, &originals).await
    }

    /// Fetches recorded originals, which may be outside the windows, and makes them candidates.
    async fn add_originals(
        &self,
        search: &mut OriginalSearch<'_>,
        originals: &OriginalsByTopic,
    ) -> Result<(), ScanError> {
        let fetcher = Fetcher::new(&self.queue.settings);
        for (topic, originals) in originals {
            let positions = Vec::from_iter(originals.iter().map(|(_, at)| at));
            let fetched = fetcher
                .fetch_as(positions, |record, _| Candidate::new(topic, &record))
                .await?;
            for (content, at) in originals {
                if let Some(original) = fetched.get(at) {
                    let candidates = search.by_content.entry(*content).or_default();
                    candidates.add(original.clone());
                }
            }
        }
        Ok(())
    }

    /// Returns the original that a replay found for a record that it sent, unless that topic was
    /// recreated since.
    fn recorded_original(&self, replay: &StartedReplay, link: &Link) -> Option<Coordinates> {
        let (partition, offset) = link.dead_letter()?;
        let start = replay.start();
        let at = &start.originals.get(DeadLetterId { partition, offset })?.at;

        let is_same_topic = *start.topics.get(&at.topic)? == self.id_of(&at.topic);
        is_same_topic.then(|| at.clone())
    }

    /// Returns the topic's ID, or nil if the topic cannot be read.
    pub fn id_of(&self, name: &str) -> TopicId {
        let topic = self
            .topics
            .get(name)
            .filter(|topic| topic.is_readable())
            .and_then(TopicInfo::found);
        topic.map(|topic| topic.id).unwrap_or_default()
    }
}

fn has_returned(replay: &StartedReplay, link: &Link) -> bool {
    let Some((partition, offset)) = link.dead_letter() else {
        return false;
    };
    matches!(replay.verdict(partition, offset), Verdict::Returned)
}

/// Returns the latest send that the dead letter can have returned from, unless a newer record
/// explains it too.
fn last_send(wanted: &Wanted, sends: &Sends, candidates: &[Candidate]) -> Option<Return> {
    let DeadLetterId { partition, offset } = wanted.id;
    let started_before_failure = |sent: &SentRecord| {
        let end = sent.returned.replay.dlq_ends.get(&partition);
        end.is_some_and(|end| *end <= offset)
    };
    let last = sends
        .get(&wanted.content)?
        .iter()
        .filter(|sent| wanted.may_copy(&sent.record) && started_before_failure(sent))
        .map(|sent| &sent.returned)
        .max_by_key(|returned| (returned.replay.started_at, returned.count))?;

    let is_newer = |record: &Candidate| record.timestamp > last.replay.started_at;
    if wanted.possible(candidates).into_iter().any(is_newer) {
        return None;
    }
    Some(last.clone())
}
