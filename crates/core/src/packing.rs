//! Keeps a queue's part of the ledger as small as its retention: packs finished automatic runs, and
//! expires the packs that nothing depends on any more. See docs/design/ledger.md.
//!
//! A packer fences earlier ones before it reads what it will replace. No replay writes to a
//! finished run, so packers and replays need not fence each other.
//!
//! Say that 60 runs ended over an hour ago. One *pack* replaces their entries, and answers every
//! lookup as they did. It *expires* once Kafka has deleted the records that those runs name.

mod expiry;

use crate::backlog::Backlogs;
use crate::error::ScanError;
use crate::kafka::TopicId;
use crate::kafka::sender::{OutgoingRecord, SendError, TransactionalProducer};
use crate::ledger::{
    FormatMarker, History, Ledger, LedgerEntry, LedgerError, LedgerSnapshot, PackRequest, Rewrite,
};
use crate::queue::Queue;
use crate::time::{Millis, now};
use futures::future::try_join_all;
use std::collections::BTreeSet;

#[derive(Debug, thiserror::Error)]
pub enum PackingError {
    #[error(transparent)]
    Ledger(#[from] LedgerError),
    #[error(transparent)]
    Scan(#[from] ScanError),
    #[error(transparent)]
    Send(#[from] SendError),
    #[error("the ledger does not yet show what was just written to it")]
    WriteNotVisible,
    #[error(
        "old runs name the topic {topic}, which the queue's Kafka user may not describe. Grant it \
         Describe on that topic"
    )]
    TopicHidden { topic: String },
    #[error("{0}")]
    PrefixChanged(String),
    #[error("another queue may still need old runs, and its messages cannot be counted")]
    NeighborNotCounted,
}

/// How a round of packing has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PackingOutcome {
    /// The topic has no runs and no packs.
    Idle,
    /// Nothing more is due.
    Done,
    /// Packs are due to expire, but a queue that may need them cannot be counted.
    WaitsForNeighbor,
    /// The caller stopped the round, and more may be due.
    Stopped,
}

/// What the packer needs to know about the objects that this operator serves on its Kafka cluster.
pub trait Installation: Sync {
    /// Whether a DLQReplay has this UID.
    fn has_replay(&self, uid: &str) -> bool;

    fn dead_letter_topics(&self) -> BTreeSet<TopicId>;

    /// Returns the other queues that have the packer's dead-letter topic, or any of these sources.
    fn neighbors(&self, sources: &BTreeSet<String>) -> Vec<Neighbor>;
}

pub struct Neighbor {
    /// The queue's `namespace/name`, which only the log may show.
    pub name: String,
    /// `None` if its connection is not known.
    pub queue: Option<Queue>,
}

pub struct Packer<'a> {
    pub queue: &'a Queue,
    pub dlq_id: TopicId,
    pub installation: &'a dyn Installation,
    pub backlogs: &'a Backlogs,
    /// Runs that have ended by this time are due.
    pub ended_by: Millis,
    /// Whether packs stay while a neighbor cannot be counted. Floors make it safe not to wait.
    pub waits_for_neighbors: bool,
}

impl Packer<'_> {
    /// Commits one transaction after another, until nothing is due or `should_stop` says so. A
    /// queue without packs or due runs makes no request.
    pub async fn run(
        &self,
        should_stop: impl Fn() -> bool,
    ) -> Result<PackingOutcome, PackingError> {
        match self.run_round(should_stop).await {
            Err(PackingError::NeighborNotCounted) => Ok(PackingOutcome::WaitsForNeighbor),
            result => result,
        }
    }

    async fn run_round(
        &self,
        should_stop: impl Fn() -> bool,
    ) -> Result<PackingOutcome, PackingError> {
        let queue = self.queue;
        let follower = queue
            .services()
            .ledgers
            .follower(&queue.settings, &queue.admin);
        let Some(ledger) = follower.ledger().filter(Ledger::is_writable) else {
            return Ok(PackingOutcome::Idle);
        };
        let snapshot = follower.latest(&ledger).await?;
        if !snapshot.needs_packer(self.dlq_id) {
            return Ok(PackingOutcome::Idle);
        }
        if self.awaits_repair(&ledger, &snapshot) {
            return Ok(PackingOutcome::Done);
        }

        let history = snapshot.history(self.dlq_id).await?;
        if snapshot.has_format_marker() {
            self.mark(&ledger, &snapshot, [self.dlq_id].into()).await?;
        }
        if self.plan(&ledger, &history).await?.is_none() {
            return Ok(PackingOutcome::Done);
        }

        let mut topics = snapshot.dead_letter_topics();
        // From the first marker on, each queue has its own packer write one.
        if !snapshot.has_format_marker() {
            topics.extend(self.installation.dead_letter_topics());
        }
        self.mark(&ledger, &snapshot, topics).await?;
        drop((snapshot, history));
        self.rewrite(&ledger, should_stop).await
    }

    async fn rewrite(
        &self,
        ledger: &Ledger,
        should_stop: impl Fn() -> bool,
    ) -> Result<PackingOutcome, PackingError> {
        let id = self
            .queue
            .services()
            .ledger
            .packing_transactional_id(self.dlq_id);
        let producer = TransactionalProducer::take_over(&self.queue.settings, &id).await?;
        // Reading this marker back shows that the broker has every pack of the fenced packers.
        let marker = format_marker().outgoing(ledger, self.dlq_id);
        let (mut producer, mut snapshot) = self.commit(producer, ledger, vec![marker]).await?;

        while !self.awaits_repair(ledger, &snapshot) {
            let history = snapshot.history(self.dlq_id).await?;
            let Some(rewrite) = self.plan(ledger, &history).await? else {
                break;
            };
            drop((snapshot, history));

            let records = rewrite.records(&ledger.topic, self.dlq_id);
            (producer, snapshot) = self.commit(producer, ledger, records).await?;
            log_rewrite(&self.queue.dead_letter_topic, &rewrite);
            if should_stop() {
                return Ok(PackingOutcome::Stopped);
            }
        }
        Ok(PackingOutcome::Done)
    }

    /// The queue's conditions report a damaged ledger, and a repair may need the entries as they
    /// are.
    fn awaits_repair(&self, ledger: &Ledger, snapshot: &LedgerSnapshot) -> bool {
        self.queue.has_lost_ledger(Some(ledger))
            || self.queue.has_lost_entries(snapshot, self.dlq_id)
            || snapshot.unreadable(self.dlq_id).is_some()
    }

    async fn plan(
        &self,
        ledger: &Ledger,
        history: &History,
    ) -> Result<Option<Rewrite>, PackingError> {
        let request = PackRequest {
            ended_by: self.ended_by,
            is_in_use: &|uid| self.installation.has_replay(uid),
            now: now(),
        };
        let rewrite = match history.plan_packs(&request).await? {
            Some(packs) => Some(packs),
            None => Box::pin(expiry::plan(self, ledger, history)).await?,
        };

        // A packer with another prefix would not be fenced, and could overwrite this one's pack.
        let spec = &self.queue.services().ledger;
        if rewrite.is_some()
            && let Some(conflict) = history
                .claim
                .as_ref()
                .and_then(|it| spec.prefix_conflict(it))
        {
            return Err(PackingError::PrefixChanged(conflict));
        }
        Ok(rewrite)
    }

    /// Commits the records, and returns a snapshot that has them.
    async fn commit(
        &self,
        producer: TransactionalProducer,
        ledger: &Ledger,
        records: Vec<OutgoingRecord>,
    ) -> Result<(TransactionalProducer, LedgerSnapshot), PackingError> {
        let (producer, written) = producer.transact(records).await?;
        let snapshot = self.queue.read_ledger(Some(ledger)).await?;
        if !written
            .iter()
            .all(|at| snapshot.has_read(at.to.partition, at.offset))
        {
            return Err(PackingError::WriteNotVisible);
        }
        Ok((producer, snapshot))
    }

    /// Writes a format marker for each of these dead-letter topics that has none.
    async fn mark(
        &self,
        ledger: &Ledger,
        snapshot: &LedgerSnapshot,
        topics: BTreeSet<TopicId>,
    ) -> Result<(), LedgerError> {
        let marker = format_marker();
        let mut writes = Vec::new();
        for dlq in topics {
            if !snapshot.is_marked(dlq) {
                writes.push(ledger.append(&self.queue.admin, dlq, &marker, now()));
            }
        }
        try_join_all(writes).await.map(drop)
    }
}

fn format_marker() -> LedgerEntry {
    LedgerEntry::Format(FormatMarker { at: now() })
}

fn log_rewrite(topic: &str, rewrite: &Rewrite) {
    let replaced = rewrite.replaced_entries();
    if let [LedgerEntry::Digest(_)] = rewrite.entries.as_slice() {
        tracing::info!(
            topic,
            packs = replaced,
            "expired packs, because Kafka has deleted their records"
        );
    } else {
        tracing::info!(
            topic,
            packs = rewrite.entries.len(),
            entries = replaced,
            "packed finished automatic runs"
        );
    }
}
