//! Ownership of a dead-letter topic: the right to write its ledger entries, and so to replay its
//! messages, because nothing is sent without a committed intent.
//!
//! Safety relies only on Kafka's producer fencing. A new owner fences the previous one
//! (`InitProducerId`), writes a claim, reads the ledger up to that claim, and then recovers every
//! open intent. A fenced owner can still send the batch of its last intent, but those messages are
//! recorded as sent or uncertain by then.

use super::recovery;
use super::registry::Ownerships;
use crate::kafka::TopicId;
use crate::kafka::sender::{Acknowledgment, Rejection, SendError, TransactionalProducer};
use crate::leadership::Leadership;
use crate::ledger::{
    Claim, DEFAULT_TRANSACTIONAL_ID_PREFIX, History, Ledger, LedgerEntry, LedgerError,
};
use crate::queue::handle::QueueHandle;
use crate::time::now;
use futures::FutureExt;
use std::sync::Arc;

#[derive(Debug, thiserror::Error)]
pub enum OwnershipError {
    #[error("the lease was lost")]
    LeaseLost,
    #[error(
        "another installation of the operator, {other}, uses this dead-letter topic with the same \
         ledger. Remove one of the two, or give each its own Kafka cluster"
    )]
    OtherInstallation { other: String },
    #[error("{0}")]
    PrefixChanged(String),
    #[error(
        "the ledger shows that {operator} took over with lease term {term}, but this operator \
         holds term {held}. If no other operator is the leader, the lease was rolled back, for \
         example by a restore of the API server's data. In that case delete the lease; the \
         operators recreate it"
    )]
    StaleTerm {
        operator: String,
        term: u64,
        held: u64,
    },
    #[error("the ledger does not yet show the entry that was just written to it")]
    WriteNotVisible,
    #[error("the dead-letter topic has to be claimed again")]
    NotOwner,
    #[error(transparent)]
    Send(#[from] SendError),
    #[error(transparent)]
    Ledger(#[from] LedgerError),
}

/// The writer of one dead-letter topic's ledger entries, while this process owns it.
pub struct Owner {
    queue: QueueHandle,
    leadership: Leadership,
    producer: TransactionalProducer,
}

impl Owner {
    /// Fences every earlier owner, claims the topic and recovers the messages that were in flight.
    ///
    /// Also returns the ledger history and the previous claim.
    pub async fn acquire(
        queue: &QueueHandle,
        leadership: &Leadership,
        ownerships: &Ownerships,
    ) -> Result<(Owner, Arc<History>, Option<Claim>), OwnershipError> {
        require_lease(leadership)?;
        let topic = queue.dead_letter_topic_id;
        let spec = &queue.connector.services.ledger;
        let producer =
            TransactionalProducer::take_over(&queue.settings, &spec.transactional_id(topic))
                .await?;
        let owner = Owner {
            queue: queue.clone(),
            leadership: leadership.clone(),
            producer,
        };

        let history = queue.history().await?;
        let previous_claim = history.claim.clone();
        check_claim(previous_claim.as_ref(), leadership)?;
        if let Some(conflict) = previous_claim
            .as_ref()
            .and_then(|claim| spec.prefix_conflict(claim))
        {
            return Err(OwnershipError::PrefixChanged(conflict));
        }
        // The previous claim must be noted before the new one is written. If the commit's response
        // is lost, a retry finds its own claim instead of the previous one.
        ownerships.note_claim(topic, previous_claim.as_ref(), leadership.identity());
        let mut entries = vec![(topic, owner.claim())];
        entries.extend(recovery::resolve_aborted(queue, &history).boxed().await);
        drop(history);

        let (owner, history) = owner.record_and_read(entries).await?;
        // Two installations with different prefixes can both have found no claim. The later one
        // gives the topic back.
        if previous_claim.is_none()
            && let Some(first) = &history.first_claim
            && let Some(conflict) = spec.prefix_conflict(first)
        {
            let restored = LedgerEntry::Claim(first.clone());
            owner.record(vec![(topic, restored)]).await?;
            return Err(OwnershipError::PrefixChanged(conflict));
        }

        let known = ownerships.revoke_producer(topic);
        let entries = recovery::close_open_intents(queue, &history, known)
            .boxed()
            .await;
        if entries.is_empty() {
            return Ok((owner, history, previous_claim));
        }
        drop(history);
        let (owner, history) = owner.record_and_read(entries).await?;
        Ok((owner, history, previous_claim))
    }

    /// Fails if the ledger has a claim with a higher lease term. Unlike acquiring ownership, this
    /// fences no producer.
    pub async fn check_term(
        queue: &QueueHandle,
        leadership: &Leadership,
    ) -> Result<(), OwnershipError> {
        let history = queue.history().await?;
        check_claim(history.claim.as_ref(), leadership)
    }

    /// Commits ledger entries, each with the dead-letter topic that it is about.
    pub async fn record(
        self,
        entries: Vec<(TopicId, LedgerEntry)>,
    ) -> Result<(Owner, Vec<Acknowledgment>), OwnershipError> {
        require_lease(&self.leadership)?;
        let ledger = &self.queue.ledger;
        let records = entries
            .iter()
            .map(|(topic, entry)| entry.outgoing(ledger, *topic))
            .collect();
        let committed = self.producer.transact(records).await;
        let (producer, written) = committed.map_err(|error| classify_send_error(ledger, error))?;
        Ok((Owner { producer, ..self }, written))
    }

    /// Commits the entries, and returns a history that has them and so all earlier ones. An isolated
    /// broker can return one that does not.
    async fn record_and_read(
        self,
        entries: Vec<(TopicId, LedgerEntry)>,
    ) -> Result<(Owner, Arc<History>), OwnershipError> {
        let (owner, written) = self.record(entries).await?;
        let snapshot = owner.queue.read_ledger().await?;
        if !written
            .iter()
            .all(|at| snapshot.has_read(at.to.partition, at.offset))
        {
            return Err(OwnershipError::WriteNotVisible);
        }
        let history = snapshot.history(owner.queue.dead_letter_topic_id).await?;
        Ok((owner, history))
    }

    fn claim(&self) -> LedgerEntry {
        let prefix = &self.queue.connector.services.ledger.transactional_id_prefix;
        LedgerEntry::Claim(Claim {
            transactional_id_prefix: (prefix != DEFAULT_TRANSACTIONAL_ID_PREFIX)
                .then(|| prefix.clone()),
            operator: self.leadership.identity().into(),
            installation: self.leadership.installation().into(),
            term: self.leadership.term(),
            at: now(),
        })
    }
}

fn classify_send_error(ledger: &Ledger, error: SendError) -> OwnershipError {
    if error.rejection() == Some(Rejection::Topic) {
        let topic = ledger.topic.clone();
        return LedgerError::Recreated { topic }.into();
    }
    error.into()
}

fn require_lease(leadership: &Leadership) -> Result<(), OwnershipError> {
    if leadership.is_held() {
        Ok(())
    } else {
        Err(OwnershipError::LeaseLost)
    }
}

/// Lease terms are comparable only within one installation. Between two installations, the later
/// one continues until the run has found the other's claim twice (see `takeover`).
fn check_claim(claim: Option<&Claim>, leadership: &Leadership) -> Result<(), OwnershipError> {
    match claim {
        Some(claim)
            if claim.installation == leadership.installation()
                && claim.term > leadership.term() =>
        {
            Err(OwnershipError::StaleTerm {
                operator: claim.operator.clone(),
                term: claim.term,
                held: leadership.term(),
            })
        }
        _ => Ok(()),
    }
}
