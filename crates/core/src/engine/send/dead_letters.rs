//! Rereads the selected dead letters in the order in which they are sent. Only their offsets stay
//! in memory for the whole replay.

use super::parse::Parser;
use super::reorder::Reorder;
use super::unsendable::UnsendableReason;
use crate::engine::Job;
use crate::error::ScanError;
use crate::kafka::admin::{Admin, AdminError, BrokerError, OffsetSpec, TopicLookup};
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::reader::{Order, ReadError, Reader};
use crate::kafka::record::Record;
use crate::kafka::settings::Settings;
use crate::kafka::{Isolation, TopicId, TopicPartition};
use crate::memory::{ClusterMemory, Share};
use crate::message::original::PositionClaim;
use crate::message::selected::SelectedDeadLetter;
use futures::FutureExt;
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

const REORDER_GROWTH_BYTES: usize = 4 << 20;
/// More room would still save passes, but a replay should stay under 200 MiB.
const MAX_REORDER_GROWTHS: usize = 7;
/// A selection of more separate ranges is read together with the dead letters between them.
const MAX_SPANS: usize = 10_000;

#[derive(Debug, thiserror::Error)]
pub enum ReadDeadLettersError {
    #[error("cannot read the dead-letter topic: {0}")]
    ReadTopic(#[from] ReadError),
    #[error("cannot look up the dead-letter topic: {0}")]
    Admin(#[from] AdminError),
    #[error("cannot trace a returned message to its origin: {0}")]
    Trace(#[from] Box<ScanError>),
    #[error("cannot read the start offset of {partition}: {broker_error}")]
    ReadStart {
        partition: TopicPartition,
        broker_error: BrokerError,
    },
    #[error("topic {topic} was deleted or recreated since the replay was previewed")]
    TopicGone { topic: String },
    #[error("cannot describe topic {topic}: grant Describe on it")]
    DescribeDenied { topic: String },
}

/// A selected dead letter that has not been sent or skipped yet.
#[derive(Clone, Debug)]
pub struct PendingDeadLetter {
    pub partition: i32,
    pub offset: i64,
    /// Milliseconds since the epoch, or 0 if the dead letter is gone.
    pub timestamp: i64,
    /// The parsed dead letter, or why it is no longer usable.
    pub parsed: Result<ParsedDeadLetter, UnsendableReason>,
}

#[derive(Clone, Debug)]
pub struct ParsedDeadLetter {
    pub dead_letter: Arc<SelectedDeadLetter>,
    pub claim: PositionClaim,
}

/// Yields the selected dead letters in order, a few at a time.
pub struct DeadLetterReader {
    admin: Admin,
    settings: Settings,
    topic: String,
    topic_id: TopicId,
    /// `None` until the first read, and after an error.
    reader: Option<Reader>,
    /// The previous reader failed with an offset out of range.
    was_out_of_range: bool,
    /// The offsets that have not been read yet in this pass.
    unread: PartitionSets,
    /// The offsets that are no longer in the log.
    deleted: PartitionSets,
    /// Records that were read but not parsed yet, which can take further fetches.
    unparsed: Vec<Record>,
    parser: Parser,
    /// `None` for a dismissal, whose order does not matter.
    reorder: Option<Reorder>,
    memory: ClusterMemory,
    /// The memory that `reorder` has grown by.
    spare: Vec<Share>,
    buffered: VecDeque<PendingDeadLetter>,
}

impl DeadLetterReader {
    /// `unread` holds the dead-letter offsets that remain to be sent.
    pub fn new(job: &Job, mut unread: PartitionSets) -> Self {
        unread.remove_empty_partitions();
        let is_all_unread = unread.count() == job.start.selected.count();
        let origins = if is_all_unread {
            job.origins.as_ref()
        } else {
            None
        };

        Self {
            admin: job.queue.admin.clone(),
            settings: job.queue.settings.clone(),
            topic: job.dead_letter_topic.clone(),
            topic_id: job.queue.dead_letter_topic_id,
            reader: None,
            was_out_of_range: false,
            reorder: (!job.start.dismisses).then(|| Reorder::new(unread.count(), origins)),
            memory: job.memory.clone(),
            spare: Vec::new(),
            unread,
            deleted: PartitionSets::new(),
            unparsed: Vec::new(),
            parser: Parser::new(job),
            buffered: VecDeque::new(),
        }
    }

    /// Returns up to `count` dead letters after the first `skip`. Cancel-safe: whatever was read
    /// stays buffered.
    pub async fn peek(
        &mut self,
        skip: usize,
        count: usize,
    ) -> Result<Vec<PendingDeadLetter>, ReadDeadLettersError> {
        self.read_ahead(skip + count).await?;
        Ok(self
            .buffered
            .iter()
            .skip(skip)
            .take(count)
            .cloned()
            .collect())
    }

    /// Reads until `count` dead letters are buffered or none are left.
    pub async fn read_ahead(&mut self, count: usize) -> Result<(), ReadDeadLettersError> {
        while self.read_step(count).await? {}
        Ok(())
    }

    /// Does one step of [`Self::read_ahead`], with at most one fetch, because millions of
    /// unselected records may come first. Returns false once there is nothing more to read.
    pub async fn read_step(&mut self, count: usize) -> Result<bool, ReadDeadLettersError> {
        if self.buffered.len() >= count {
            return Ok(false);
        }
        if self
            .reorder
            .as_mut()
            .is_some_and(|reorder| reorder.release(&mut self.buffered))
        {
            return Ok(true);
        }
        if let Some((partition, offset)) = self.next_deleted() {
            self.buffered.push_back(PendingDeadLetter {
                partition,
                offset,
                timestamp: 0,
                parsed: Err(UnsendableReason::DeadLetterDeleted),
            });
        } else if !self.unparsed.is_empty() {
            self.buffer_unparsed().await?;
        } else if !self.unread.is_empty() {
            self.fetch_next().await?;
        } else {
            return Ok(self.end_pass());
        }
        Ok(true)
    }

    /// Returns whether that has buffered more dead letters or started another pass.
    fn end_pass(&mut self) -> bool {
        let Some(reorder) = &mut self.reorder else {
            return false;
        };
        self.unread = reorder.end_pass();
        self.reader = None;
        if reorder.release(&mut self.buffered) || !self.unread.is_empty() {
            return true;
        }
        self.spare.clear();
        false
    }

    fn next_deleted(&mut self) -> Option<(i32, i64)> {
        let (partition, offset) = self
            .deleted
            .iter()
            .find_map(|(partition, set)| Some((*partition, set.first()?)))?;
        self.deleted.remove(partition, offset);
        Some((partition, offset))
    }

    /// Removes the first `count` buffered dead letters.
    pub fn take(&mut self, count: usize) {
        self.buffered.drain(..count.min(self.buffered.len()));
    }

    /// Removes the first `count` buffered dead letters, except for those in `unsent`, which come
    /// next.
    pub fn take_except(&mut self, count: usize, unsent: &PartitionSets) {
        let is_unsent =
            |pending: &PendingDeadLetter| unsent.contains(pending.partition, pending.offset);
        let kept: Vec<_> = self
            .buffered
            .drain(..count.min(self.buffered.len()))
            .filter(is_unsent)
            .collect();
        kept.into_iter()
            .rev()
            .for_each(|pending| self.buffered.push_front(pending));
    }

    async fn fetch_next(&mut self) -> Result<(), ReadDeadLettersError> {
        let Some(reader) = &mut self.reader else {
            return self.open().await;
        };
        match reader.next_batch().await {
            Some(Ok(mut records)) => {
                self.was_out_of_range = false;
                records.retain(|record| self.unread.remove(record.partition, record.offset));
                self.unparsed = records;
            }
            // Retention probably overtook the reader, and reopening finds out what is gone. A
            // second failure means that the offset is past the log end, because a leader lags
            // briefly or the log was truncated, and is reported.
            Some(Err(ReadError::OffsetOutOfRange { .. }))
                if !std::mem::replace(&mut self.was_out_of_range, true) =>
            {
                self.reader = None
            }
            Some(Err(error)) => {
                self.reader = None;
                self.check_topic().await?;
                return Err(error.into());
            }
            // The reader is at its end, so compaction or deletion has removed the remaining offsets
            // from within the log.
            None => self.deleted = std::mem::take(&mut self.unread),
        }
        Ok(())
    }

    /// Opens a reader for the unread offsets. Those below the log start offset have been deleted.
    async fn open(&mut self) -> Result<(), ReadDeadLettersError> {
        let partitions = self.check_topic().await?;
        let starts = self
            .admin
            .offsets(
                &partitions,
                OffsetSpec::Earliest,
                Isolation::ReadUncommitted,
            )
            .await?;
        for (partition, start) in starts {
            let start = start.map_err(|broker_error| ReadDeadLettersError::ReadStart {
                partition: partition.clone(),
                broker_error,
            })?;
            let unread = self.unread.partition_mut(partition.partition);
            let deleted = unread.within(0, start);
            unread.subtract(&deleted);
            self.deleted
                .partition_mut(partition.partition)
                .union_with(&deleted);
        }
        self.unread.remove_empty_partitions();
        let spans = self.unread.runs_or_spans(MAX_SPANS);
        let reader = Reader::open(
            &self.settings,
            &self.topic,
            spans,
            Isolation::ReadUncommitted,
            Order::ByTime,
        );
        self.reader = Some(reader);
        Ok(())
    }

    /// Returns the partitions to read. Fails if the topic ID has changed, because the offsets then
    /// hold other records.
    async fn check_topic(&self) -> Result<BTreeSet<TopicPartition>, ReadDeadLettersError> {
        let lookup = self
            .admin
            .topics(&BTreeSet::from([self.topic.clone()]))
            .await?
            .remove(&self.topic);
        match lookup {
            Some(TopicLookup::Found(topic)) if topic.id == self.topic_id => {
                let unread = topic
                    .partitions
                    .iter()
                    .filter(|partition| self.unread.contains_key(&partition.id));
                Ok(unread
                    .map(|partition| TopicPartition::new(&self.topic, partition.id))
                    .collect())
            }
            Some(TopicLookup::NotAuthorized) => Err(ReadDeadLettersError::DescribeDenied {
                topic: self.topic.clone(),
            }),
            _ => Err(ReadDeadLettersError::TopicGone {
                topic: self.topic.clone(),
            }),
        }
    }

    async fn buffer_unparsed(&mut self) -> Result<(), ReadDeadLettersError> {
        let parsed = self
            .parser
            .parse(&self.unparsed)
            .boxed()
            .await
            .map_err(Box::new)?;
        self.unparsed.clear();
        let Some(reorder) = &mut self.reorder else {
            self.buffered.extend(parsed);
            return Ok(());
        };
        if reorder.is_nearly_full()
            && self.spare.len() < MAX_REORDER_GROWTHS
            && let Some(share) = self.memory.spare(REORDER_GROWTH_BYTES)
        {
            self.spare.push(share);
            reorder.grow(REORDER_GROWTH_BYTES);
        }
        for pending in parsed {
            reorder.push(pending, &mut self.buffered);
        }
        Ok(())
    }
}
