//! Gathers the facts about a batch of dead letters from Kafka, and turns each into a [`Message`].

mod rules;
mod sources;
pub mod trace;

use self::rules::Rules;
pub use self::sources::Sources;
use self::trace::Tracer;
use super::record_summary::{RecordSummary, SummaryOptions};
use crate::error::ScanError;
use crate::kafka::Coordinates;
use crate::kafka::TopicId;
use crate::kafka::reader::{Fetched, Fetcher};
use crate::kafka::record::Record;
use crate::ledger::dead_letter::DeadLetter;
use crate::ledger::{Links, Position};
use crate::message::Message;
use crate::message::resolve::Fingerprint;
use crate::past::{Loaded, Past};
use crate::queue::scope::Scope;
use crate::queue::topics::{TopicInfo, look_up};
use crate::time::{Millis, now};
use bytes::BytesMut;
use std::collections::{BTreeMap, BTreeSet};

/// Anyone who can write a dead letter can name any source, and each source costs memory and a
/// metadata lookup.
pub const MAX_SOURCE_TOPICS: usize = 1000;
pub const MAX_SOURCE_PARTITIONS: usize = 50_000;

/// Which original records to fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fetch {
    All,
    /// Only those that a state depends on, which is normally few or none.
    Needed,
}

/// Summaries of the records at the dead letters' source coordinates.
#[derive(Default)]
pub struct Originals {
    pub committed: Fetched<RecordSummary>,
    /// Records of open or aborted transactions.
    pub uncommitted: Fetched<RecordSummary>,
}

impl Originals {
    pub fn get(&self, source: &Coordinates) -> Option<&RecordSummary> {
        self.committed
            .get(source)
            .or_else(|| self.uncommitted.get(source))
    }
}

pub struct Classifier<'a> {
    pub scope: &'a Scope<'a>,
    pub past: &'a Past,
    /// The topics that were looked up so far.
    pub topics: BTreeMap<String, TopicInfo>,
    /// Whether to look up when a returned message first failed, which costs a fetch for each of its
    /// returns.
    pub traces_first_failure: bool,
    now: Millis,
    committed: Fetcher,
    uncommitted: Fetcher,
    tracer: Tracer,
}

impl<'a> Classifier<'a> {
    pub fn new(scope: &'a Scope<'a>, past: &'a Past) -> Self {
        Self {
            scope,
            past,
            topics: BTreeMap::new(),
            traces_first_failure: false,
            now: now(),
            committed: scope
                .format
                .fetcher(Fetcher::read_committed(scope.settings)),
            uncommitted: scope.format.fetcher(Fetcher::new(scope.settings)),
            tracer: Tracer::new(
                scope.admin,
                scope.settings,
                scope.dead_letter_topic,
                scope.format,
            ),
        }
    }

    pub fn sources(&self) -> Sources<'_> {
        Sources {
            past: self.past,
            topics: &self.topics,
            now: self.now,
        }
    }

    pub fn rules(&self, loaded: Loaded<'a>) -> Rules<'_> {
        Rules {
            group: self.scope.group,
            target: self.scope.copies_to(),
            past: self.past,
            loaded,
            sources: self.sources(),
        }
    }

    /// Loads only the replays that may have handled these dead letters, or written the records that
    /// failed.
    pub async fn load_links(&self, dead_letters: &[DeadLetter]) -> Result<Links<'a>, ScanError> {
        let ids: Vec<_> = dead_letters.iter().map(DeadLetter::id).collect();
        self.past.load_dead_letters(&ids).await?;
        Ok(self
            .past
            .lineage
            .load(&Vec::from_iter(dead_letters.iter().map(any_source)))
            .await?)
    }

    /// Takes all steps for a caller that needs only the states. Each dead letter comes with the
    /// fingerprint of its record.
    pub async fn classify_only(
        &mut self,
        batch: Vec<(DeadLetter, Fingerprint)>,
    ) -> Result<Vec<Message>, ScanError> {
        let (dead_letters, fingerprints): (Vec<_>, Vec<_>) = batch.into_iter().unzip();
        let loaded = self.load(&dead_letters).await?;
        let options = SummaryOptions {
            fingerprint: true,
            hashes: false,
            max_bytes: usize::MAX,
        };
        let summarize = |record: &Record| RecordSummary::new(record, None, options);
        let originals = self
            .fetch_originals(loaded, &dead_letters, Fetch::All, summarize)
            .await?;
        self.classify(
            loaded,
            dead_letters,
            |index| Some(fingerprints[index]),
            &originals,
            Fetch::All,
        )
        .await
    }

    /// Loads the past of a batch, and looks up its topics.
    pub async fn load(&mut self, dead_letters: &[DeadLetter]) -> Result<Loaded<'a>, ScanError> {
        let ids: Vec<_> = dead_letters.iter().map(DeadLetter::id).collect();
        self.past.load_dead_letters(&ids).await?;
        let loaded = self
            .past
            .load(&Vec::from_iter(dead_letters.iter().map(any_source)))
            .await?;
        let mut names = BTreeSet::new();
        for source in dead_letters.iter().map(|dead_letter| &dead_letter.source) {
            names.insert(source.record().topic.as_str());
            if source.is_found() || !source.is_known() {
                names.extend(source.topic());
            }
        }

        let mut new_topics: BTreeSet<_> = names
            .into_iter()
            .filter(|name| !self.topics.contains_key(*name))
            .map(str::to_owned)
            .collect();
        if !new_topics.is_empty() && self.topics.len() + new_topics.len() > MAX_SOURCE_TOPICS {
            return Err(ScanError::TooManySources {
                topics: MAX_SOURCE_TOPICS,
                partitions: MAX_SOURCE_PARTITIONS,
            });
        }
        new_topics.extend(self.related_topics(loaded.links, dead_letters));
        self.topics
            .extend(look_up(self.scope.admin, &new_topics).await?);
        Ok(loaded)
    }

    /// Returns the main sources and the targets that have not been looked up yet.
    fn related_topics(&self, links: Links<'_>, dead_letters: &[DeadLetter]) -> BTreeSet<String> {
        let main_topics =
            dead_letters
                .iter()
                .filter_map(|dead_letter| match dead_letter.source.position() {
                    Some(source) => Some(links.main_topic(source)),
                    None => dead_letter.source.topic().map(Into::into),
                });
        // Collecting would sort all the names before it drops the repeated ones.
        let mut distinct = BTreeSet::new();
        distinct.extend(main_topics);
        let routing = self.scope.routing();
        let names = distinct
            .iter()
            .flat_map(|topic| [topic.to_string(), routing.target_of(topic).into_owned()]);
        names
            .filter(|name| !self.topics.contains_key(name))
            .collect()
    }

    /// Fetches the records at the source coordinates. An offset within the log may still hold none,
    /// because it is a transaction marker or compaction has removed it.
    pub async fn fetch_originals(
        &self,
        loaded: Loaded<'a>,
        dead_letters: &[DeadLetter],
        fetch: Fetch,
        summarize: impl Fn(&Record) -> RecordSummary + Sync,
    ) -> Result<Originals, ScanError> {
        let rules = self.rules(loaded);
        let wanted = dead_letters
            .iter()
            .filter(|dead_letter| rules.fetches(dead_letter, fetch));
        let sources: Vec<_> = wanted
            .map(|dead_letter| dead_letter.source.stored_at())
            .collect();
        let summarize = |record: Record, _: &mut BytesMut| summarize(&record);
        let stable: Vec<_> = sources
            .iter()
            .copied()
            .filter(|source| rules.sources.is_stable(source))
            .collect();
        let committed = self.committed.fetch_as(stable, summarize).await?;
        if committed.count() == sources.len() {
            return Ok(Originals {
                committed,
                ..Originals::default()
            });
        }

        let others: Vec<_> = sources
            .into_iter()
            .filter(|source| committed.get(source).is_none())
            .collect();
        let uncommitted = self.uncommitted.fetch_as(others, summarize).await?;
        Ok(Originals {
            committed,
            uncommitted,
        })
    }

    /// Identifies the message of each dead letter and decides its state. `embedded` computes the
    /// fingerprint of the embedded payload at an index, which is often not needed.
    pub async fn classify(
        &mut self,
        loaded: Loaded<'a>,
        dead_letters: Vec<DeadLetter>,
        embedded: impl Fn(usize) -> Option<Fingerprint>,
        originals: &Originals,
        fetch: Fetch,
    ) -> Result<Vec<Message>, ScanError> {
        let rules = self.rules(loaded);
        let identify = |(index, dead_letter)| {
            rules.identify(dead_letter, || embedded(index), originals, fetch)
        };
        let mut messages: Vec<_> = dead_letters.into_iter().enumerate().map(identify).collect();
        self.trace_origins(loaded.links, &mut messages).await?;
        let origins: Vec<_> = messages
            .iter()
            .filter(|message| message.replayed.is_some())
            .map(Message::origin)
            .collect();
        let loaded = Loaded {
            actions: self.past.index.load(&origins).await?,
            ..loaded
        };
        self.recheck_log_starts(loaded, &messages, originals, fetch)
            .await?;
        let rules = self.rules(loaded);
        for message in messages.iter_mut() {
            rules.decide(message, originals, fetch);
        }
        Ok(messages)
    }

    /// Follows the ledger where one step does not lead to the origin, or to the first failure.
    async fn trace_origins(
        &mut self,
        loaded: Links<'_>,
        messages: &mut [Message],
    ) -> Result<(), ScanError> {
        let lineage = &*self.past.lineage;
        let mut traced = Vec::new();
        let mut links = Vec::new();
        for (index, message) in messages
            .iter()
            .enumerate()
            .filter(|(_, message)| message.replayed.is_some())
        {
            let Some(link) = loaded.of(message.source()) else {
                continue;
            };
            if link.origin().is_none() || (self.traces_first_failure && message.returns() > 0) {
                traced.push(index);
                links.push((link, message.source().into()));
            }
        }
        let traces = self.tracer.trace(lineage, self.scope.group, links).await?;
        for (index, trace) in traced.into_iter().zip(traces) {
            if let Some(replayed) = &mut messages[index].replayed {
                replayed.origin = trace.origin;
                replayed.is_origin_known = trace.is_origin_known;
                replayed.first_failed_at = trace.first_failed_at;
            }
        }
        Ok(())
    }

    /// A record that was deleted between the topic's lookup and the fetch looks like a marker,
    /// which would close its message.
    async fn recheck_log_starts(
        &mut self,
        loaded: Loaded<'a>,
        messages: &[Message],
        originals: &Originals,
        fetch: Fetch,
    ) -> Result<(), ScanError> {
        let rules = self.rules(loaded);
        let markers = messages
            .iter()
            .filter(|message| rules.is_marker(message, originals, fetch));
        let names = markers
            .map(|message| message.dead_letter.source.record().topic.clone())
            .collect();
        for (name, latest) in look_up(self.scope.admin, &names).await? {
            if let Some(topic) = self.topics.get_mut(&name) {
                advance_log_starts(topic, &latest);
            }
        }
        Ok(())
    }
}

fn any_source(dead_letter: &DeadLetter) -> Position<'_> {
    Position::new(dead_letter.source.record(), TopicId::nil())
}

/// The log ends stay as they are, because nothing beyond them was fetched.
fn advance_log_starts(topic: &mut TopicInfo, latest: &TopicInfo) {
    let is_same_topic = topic.found().map(|found| found.id) == latest.found().map(|found| found.id);
    for (partition, range) in &mut topic.log_ranges {
        let start = match latest.log_ranges.get(partition) {
            Some(latest) if is_same_topic => latest.start.min(range.end),
            _ => range.end,
        };
        range.start = start.max(range.start);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures;
    use crate::kafka::TopicId;
    use crate::kafka::admin::{Topic, TopicLookup};

    #[test]
    fn records_deleted_during_a_scan_leave_the_log() {
        let log = |offsets| fixtures::topic_info("orders", offsets, &[]);
        let recreated = TopicLookup::Found(Topic {
            id: TopicId::from_u128(2),
            ..fixtures::topic("orders")
        });
        let rows = [
            (log(0..20), 0..10),
            (log(4..20), 4..10),
            (log(15..20), 10..10),
            (
                TopicInfo {
                    lookup: recreated,
                    ..log(0..20)
                },
                10..10,
            ),
        ];
        for (latest, expected) in rows {
            let mut topic = log(0..10);
            advance_log_starts(&mut topic, &latest);
            assert_eq!(
                topic.log_ranges[&0].start..topic.log_ranges[&0].end,
                expected
            );
        }
    }
}
