//! The frozen set's dead letters, read again from the dead-letter topic in the order in which they are sent: oldest
//! first. Only their offsets are held in memory for the whole replay.

use super::unsendable::Why;
use crate::engine::Job;
use crate::kafka::admin::{Admin, AdminError, OffsetSpec, Refusal, TopicLookup};
use crate::kafka::offset_set::{OffsetSet, PartitionSets, by_partition};
use crate::kafka::reader::{Order, ReadError, Reader};
use crate::kafka::record::{Header, HeadersWriter, Record};
use crate::kafka::settings::Settings;
use crate::kafka::{Isolation, Span, TopicId, TopicPartition};
use crate::ledger::Replayed;
use crate::scan::format::{self, MOST_CONTEXT};
use crate::scan::prepare::context;
use crate::scan::resolve::{Fingerprint, fingerprint};
use crate::scan::selected::Letter;
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

#[derive(Debug, thiserror::Error)]
pub enum LettersError {
    #[error("the dead-letter topic can't be read: {0}")]
    ReadTopic(#[from] ReadError),
    #[error("the dead-letter topic can't be looked up: {0}")]
    AskKafka(#[from] AdminError),
    #[error("the start of {partition} can't be read: {refusal}")]
    ReadStart { partition: TopicPartition, refusal: Refusal },
    #[error("topic {topic} was deleted or made anew since the replay was previewed")]
    LoseTopic { topic: String },
    #[error("topic {topic} can't be looked at: grant Describe on it")]
    SeeTopic { topic: String },
}

/// One of the frozen set's dead letters.
#[derive(Clone, Debug)]
pub struct PendingLetter {
    pub partition: i32,
    pub offset: i64,
    /// What it says, or why that can't be had any more.
    pub found: Result<Found, Why>,
}

#[derive(Clone, Debug)]
pub struct Found {
    pub letter: Arc<Letter>,
    /// Of the copy of the message, if it holds one.
    pub copy: Option<Fingerprint>,
}

/// Gives the letters in order, a few at a time.
pub struct Letters {
    admin: Admin,
    settings: Settings,
    topic: String,
    id: TopicId,
    /// None once all is read, and before the first record is wanted.
    reader: Option<Reader>,
    /// The last one found an offset out of the log.
    is_astray: bool,
    /// Not read yet.
    wanted: PartitionSets,
    /// Not there any more.
    lost: PartitionSets,
    index: Replayed,
    /// Those whose source topic was made anew since: at their places there may be copies of other messages.
    replaced: PartitionSets,
    /// None where they are not sent along.
    error_headers: Option<HeadersWriter>,
    ready: VecDeque<PendingLetter>,
}

impl Letters {
    /// `wanted`: the dead-letter offsets still to be dealt with.
    pub fn of(job: &Job, mut wanted: PartitionSets) -> Self {
        wanted.retain(|_, set| !set.is_empty());
        Self {
            admin: job.place.admin.clone(),
            settings: job.place.settings.clone(),
            topic: job.dead_letter_topic.clone(),
            id: job.place.dead_letter_topic,
            reader: None,
            is_astray: false,
            wanted,
            lost: PartitionSets::new(),
            index: job.index.clone(),
            replaced: job.route.replaced.clone(),
            error_headers: job.route.keep_error_headers.then(HeadersWriter::default),
            ready: VecDeque::new(),
        }
    }

    /// The `count` letters after the first `skip`, or fewer where there are no more. Cancel-safe: what was read stays ready.
    pub async fn peek(&mut self, skip: usize, count: usize) -> Result<Vec<PendingLetter>, LettersError> {
        self.read_ahead(skip + count).await?;
        Ok(self.ready.iter().skip(skip).take(count).cloned().collect())
    }

    /// Has so many letters ready, or all where there are no more.
    pub async fn read_ahead(&mut self, count: usize) -> Result<(), LettersError> {
        while self.read_towards(count).await? {}
        Ok(())
    }

    /// The same, but for one answer of Kafka at a time: there may be millions of others before those that are wanted. False
    /// once all is ready.
    pub async fn read_towards(&mut self, count: usize) -> Result<bool, LettersError> {
        if self.ready.len() >= count {
            return Ok(false);
        }
        if let Some((partition, offset)) = self.next_lost() {
            self.ready.push_back(PendingLetter { partition, offset, found: Err(Why::LoseLetter) });
        } else if self.wanted.is_empty() {
            return Ok(false);
        } else {
            self.read_on().await?;
        }
        Ok(true)
    }

    fn next_lost(&mut self) -> Option<(i32, i64)> {
        let (partition, set) = self.lost.iter_mut().find(|(_, set)| !set.is_empty())?;
        let offset = set.first()?;
        set.remove(offset);
        Some((*partition, offset))
    }

    /// Takes the first `count` of the letters that were peeked at.
    pub fn take(&mut self, count: usize) {
        self.ready.drain(..count.min(self.ready.len()));
    }

    /// The same, but for those of `left`: they stay, and come next.
    pub fn take_but(&mut self, count: usize, left: &PartitionSets) {
        let stays = |due: &PendingLetter| left.get(&due.partition).is_some_and(|set| set.contains(due.offset));
        let staying: Vec<_> = self.ready.drain(..count.min(self.ready.len())).filter(stays).collect();
        staying.into_iter().rev().for_each(|due| self.ready.push_front(due));
    }

    async fn read_on(&mut self) -> Result<(), LettersError> {
        if self.reader.is_none() {
            return self.open().await;
        }
        let batch = match &mut self.reader {
            Some(reader) => reader.next_batch().await,
            None => None,
        };
        match batch {
            Some(Ok(records)) => {
                self.is_astray = false;
                records.into_iter().for_each(|record| self.note(record));
            }
            // Retention was faster. What is gone is found out by opening it again. If that does not help it is beyond the end: a
            // leader may lag for a moment, and a log that has lost its last part is told.
            Some(Err(ReadError::FindOffset { .. })) if !std::mem::replace(&mut self.is_astray, true) => {
                self.reader = None
            }
            Some(Err(error)) => {
                self.reader = None;
                self.check_topic().await?;
                return Err(error.into());
            }
            // What has not come up to here is not there: compaction or deletion took it, inside the log.
            None => self.lost = std::mem::take(&mut self.wanted),
        }
        Ok(())
    }

    /// Opens a reader for what is still in the log; what is below the log start is lost.
    async fn open(&mut self) -> Result<(), LettersError> {
        let partitions = self.check_topic().await?;
        let starts = self.admin.offsets(&partitions, OffsetSpec::Earliest, Isolation::ReadUncommitted).await?;
        for (at, start) in starts {
            let start = start.map_err(|refusal| LettersError::ReadStart { partition: at.clone(), refusal })?;
            let Some(wanted) = self.wanted.get_mut(&at.partition) else { continue };
            let lost = wanted.within(0, start);
            wanted.subtract(&lost);
            self.lost.entry(at.partition).or_default().union_with(&lost);
        }
        self.wanted.retain(|_, set| !set.is_empty());
        let spans = self.wanted.iter().filter_map(|(partition, set)| span(*partition, set)).collect();
        let reader = Reader::open(&self.settings, &self.topic, spans, Isolation::ReadUncommitted, Order::ByTime);
        self.reader = Some(reader);
        Ok(())
    }

    /// Under another id it is another topic, with other records at these offsets.
    async fn check_topic(&self) -> Result<BTreeSet<TopicPartition>, LettersError> {
        let found = self.admin.topics(&BTreeSet::from([self.topic.clone()])).await?.remove(&self.topic);
        match found {
            Some(TopicLookup::Found(topic)) if topic.id == self.id => {
                let wanted = topic.partitions.iter().filter(|partition| self.wanted.contains_key(&partition.id));
                Ok(wanted.map(|partition| TopicPartition::new(&self.topic, partition.id)).collect())
            }
            Some(TopicLookup::NotAuthorized) => Err(LettersError::SeeTopic { topic: self.topic.clone() }),
            _ => Err(LettersError::LoseTopic { topic: self.topic.clone() }),
        }
    }

    fn note(&mut self, record: Record) {
        let (partition, offset) = (record.partition, record.offset);
        if self.want_no_more(partition, offset) {
            let found = self.found(record);
            self.ready.push_back(PendingLetter { partition, offset, found });
        }
    }

    fn want_no_more(&mut self, partition: i32, offset: i64) -> bool {
        let Some(wanted) = self.wanted.get_mut(&partition) else { return false };
        let was_wanted = wanted.remove(offset);
        if wanted.is_empty() {
            self.wanted.remove(&partition);
        }
        was_wanted
    }

    fn found(&mut self, record: Record) -> Result<Found, Why> {
        let letter = format::read(&record).map_err(Why::ReadLetter)?;
        let copy = letter.has_copy.then(|| fingerprint(&record));
        let is_replaced = by_partition::contains(&self.replaced, letter.partition, letter.offset);
        let attempt = if is_replaced { 1 } else { self.index.attempt_of(&letter.source) + 1 };
        let mut letter = Letter::new(letter, attempt);
        if let Some(writer) = &mut self.error_headers {
            if record.framed_size() > MOST_CONTEXT
                && context(&record).map(Header::framed_size).sum::<usize>() > MOST_CONTEXT
            {
                return Err(Why::KeepContext);
            }
            context(&record).for_each(|header| writer.push(header));
            letter.error_headers = writer.take();
        }
        Ok(Found { letter: Arc::new(letter), copy })
    }
}

fn span(partition: i32, set: &OffsetSet) -> Option<Span> {
    Some(Span { partition, from: set.first()?, until: set.last()? + 1 })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controllers::replay::preview::observe::samples;
    use std::collections::BTreeMap;

    fn letters() -> Letters {
        let settings = Settings::plaintext("nowhere:9092");
        Letters {
            admin: Admin::connect(&settings),
            settings,
            topic: "dlq.orders".into(),
            id: TopicId::nil(),
            reader: None,
            is_astray: false,
            wanted: PartitionSets::new(),
            lost: PartitionSets::new(),
            index: samples::sent_to(7).index_of_current("orders", None, &BTreeMap::new()),
            replaced: by_partition::of([(0, 1)]),
            error_headers: None,
            ready: VecDeque::new(),
        }
    }

    #[test]
    fn a_message_whose_topic_was_made_anew_has_not_the_attempts_of_the_one_in_its_place() {
        let told = [("topic", "orders"), ("partition", "0"), ("offset", "7"), ("group", "orders")];
        let told = told.map(|(name, value)| (format!("__dlq.errors.{name}"), value));
        for (offset, attempt) in [(1, 1), (2, 2)] {
            let headers = told.iter().map(|(key, value)| Header::new(key, Some(value.as_bytes()))).collect();
            let record = Record { partition: 0, offset, timestamp: 0, key: None, value: None, headers, codec: None };
            assert_eq!(letters().found(record).expect("a dead letter").letter.attempt, attempt);
        }
    }
}
