//! Gathers the facts about a batch of dead letters from Kafka, and turns each into a [`Message`].

mod originals;
mod rules;
mod sources;
pub mod trace;
mod untouched;

pub use self::originals::Originals;
use self::originals::{FetchPlan, Fetchers};
use self::rules::Rules;
pub use self::sources::Sources;
use self::trace::Tracer;
use super::record_summary::{RecordSummary, SummaryOptions};
use crate::error::ScanError;
use crate::kafka::TopicId;
use crate::kafka::record::Record;
use crate::ledger::dead_letter::{DeadLetter, Source};
use crate::ledger::{Links, Origin, Position};
use crate::message::Message;
use crate::message::resolve::Fingerprint;
use crate::past::{Loaded, Past};
use crate::queue::scope::Scope;
use crate::queue::topics::{TopicInfo, look_up};
use crate::time::{Millis, now};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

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

pub struct Classifier<'a> {
    pub scope: &'a Scope<'a>,
    pub past: &'a Past,
    /// The topics that were looked up so far.
    pub topics: BTreeMap<String, TopicInfo>,
    /// Whether to look up when a returned message first failed, which costs a fetch for each of its
    /// returns.
    pub traces_first_failure: bool,
    now: Millis,
    fetchers: Arc<Fetchers>,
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
            fetchers: Arc::new(Fetchers::new(scope)),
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

    /// Loads only the replays that may have written the records that failed.
    pub async fn load_links(&self, dead_letters: &[DeadLetter]) -> Result<Links<'a>, ScanError> {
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
        let loaded = self
            .past
            .load(ids, &Vec::from_iter(dead_letters.iter().map(any_source)))
            .await?;
        let mut names = BTreeSet::new();
        for run in dead_letters.chunk_by(have_same_topics) {
            let source = &run[0].source;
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
        // Only the records of a replay topic can have different main topics.
        let examples = dead_letters.chunk_by(have_same_topics).flat_map(|run| {
            if links.is_replay_topic(&run[0].source.stored_at().topic) {
                run
            } else {
                &run[..1]
            }
        });
        let main_topics = examples.filter_map(|dead_letter| match dead_letter.source.position() {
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

    pub fn plan_fetch(
        &self,
        loaded: Loaded<'a>,
        dead_letters: &[DeadLetter],
        fetch: Fetch,
    ) -> FetchPlan {
        FetchPlan::new(
            self.fetchers.clone(),
            self.rules(loaded),
            dead_letters,
            fetch,
        )
    }

    /// Fetches the records at the source coordinates.
    pub async fn fetch_originals(
        &self,
        loaded: Loaded<'a>,
        dead_letters: &[DeadLetter],
        fetch: Fetch,
        summarize: impl Fn(&Record) -> RecordSummary + Sync,
    ) -> Result<Originals, ScanError> {
        self.plan_fetch(loaded, dead_letters, fetch)
            .fetch(dead_letters, summarize)
            .await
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
        let untouched = match fetch {
            Fetch::All => untouched::find(rules, &dead_letters, &embedded, originals),
            Fetch::Needed => vec![None; dead_letters.len()],
        };
        let identify = |(index, dead_letter): (usize, DeadLetter)| match untouched[index] {
            Some(untouched) => untouched.into_message(dead_letter),
            None => rules.identify(dead_letter, || embedded(index), originals, fetch),
        };
        let mut messages: Vec<_> = dead_letters.into_iter().enumerate().map(identify).collect();
        if untouched.iter().all(Option::is_some) {
            return Ok(messages);
        }

        self.trace_origins(loaded.links, &mut messages).await?;
        let rules = self.rules(loaded);
        let unconfirmed: Vec<_> = messages
            .iter()
            .filter_map(|message| rules.unconfirmed_record(message))
            .collect();
        let records: Vec<_> = messages
            .iter()
            .filter(|message| message.replayed.is_some())
            .map(Message::origin)
            .chain(unconfirmed.iter().map(Origin::position))
            .collect();
        let loaded = Loaded {
            actions: loaded
                .actions
                .dead_letters()
                .load_messages(&records)
                .await?,
            ..loaded
        };
        self.recheck_log_starts(loaded, &messages, originals, fetch)
            .await?;
        let rules = self.rules(loaded);
        for (message, untouched) in messages.iter_mut().zip(untouched) {
            if untouched.is_none() {
                rules.decide(message, originals, fetch);
            }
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
            let Message {
                dead_letter,
                replayed,
                ..
            } = &mut messages[index];
            if let Some(replayed) = replayed {
                replayed.origin = trace.origin;
                replayed.is_origin_known = trace.is_origin_known;
                replayed.first_failed_at = trace.first_failed_at;
                let same_error = trace
                    .previous_error
                    .filter(|(error, _)| *error == dead_letter.message);
                replayed.has_error_since = same_error.map(|(_, since)| since);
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

fn have_same_topics(one: &DeadLetter, other: &DeadLetter) -> bool {
    matches!((&one.source, &other.source), (Source::Known(one), Source::Known(other)) if one.topic == other.topic)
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
