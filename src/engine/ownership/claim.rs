//! Owning a dead-letter topic: the one producer that may send its messages, and the ledger that says what was sent.
//!
//! Safety rests on Kafka's fencing alone. A new owner first cuts the old one off (`InitProducerId`), only then reads
//! the ledger, and then finds out what became of everything that was begun and has no outcome. Nothing is ever aborted
//! or sent again by an owner that met an error: it drops its producer and becomes a new owner.

use super::recovery::{self, RecoverError};
use crate::kafka::sender::{Acknowledged, Outgoing, Refused, SendError, Sender};
use crate::ledger::{Claim, Entry, History, Ledger, LedgerError};
use crate::queue::location::Place;
use crate::runtime::Leadership;
use crate::runtime::now;
use std::sync::Arc;

#[derive(Debug, thiserror::Error)]
pub enum OwnError {
    #[error("the lease was lost")]
    LoseLease,
    #[error(
        "another installation of the operator, {other}, works on this dead-letter topic with the same ledger; only one may: remove one of the two, or give each a Kafka cluster of its own"
    )]
    MeetOther { other: String },
    #[error(
        "by the ledger {operator} has taken over with term {term} of the lease, and here it is term {held}: where no other operator leads, the lease is older than it was, as after a restore of the API server's data. Then delete it: the operators make it anew"
    )]
    MeetNewer { operator: String, term: u64, held: u64 },
    #[error("the ledger does not show yet what was just written to it")]
    ReadClaim,
    #[error("topic {topic} was deleted or made anew while messages were on their way to it")]
    LoseTarget { topic: String },
    #[error(transparent)]
    Send(#[from] SendError),
    #[error(transparent)]
    Ledger(#[from] LedgerError),
    #[error(transparent)]
    Recover(#[from] RecoverError),
}

/// The producer of one dead-letter topic while this process owns it.
pub struct Owner {
    place: Place,
    leadership: Leadership,
    sender: Sender,
}

impl Owner {
    /// Fences every earlier owner, reads what they did, claims the topic and clears up what they left open.
    ///
    /// Gives, beside the history, the claim that stood before this one. `largest_batch` is what all targets take, in bytes.
    pub async fn take(
        place: &Place,
        leadership: &Leadership,
        largest_batch: usize,
    ) -> Result<(Owner, Arc<History>, Option<Claim>), OwnError> {
        held(leadership)?;
        let id = format!("redrive.{}.{}", place.ledger.topic, place.dead_letter_topic);
        let sender = Sender::own_for(&place.settings, &id, largest_batch).await?;
        let (predecessor, open) = {
            let history = place.history().await?;
            (history.claim.clone(), recovery::find_open(&history))
        };
        check_claim(predecessor.as_ref(), leadership)?;
        // Before the claim: should the answer to its commit get lost, the next try finds it in place of the other one.
        let ownerships = &place.source.context.ownerships;
        ownerships.begin(place.dead_letter_topic, predecessor.as_ref(), leadership.identity());
        let mut owner = Owner { place: place.clone(), leadership: leadership.clone(), sender };
        let mut entries = vec![owner.claim()];
        if !open.is_empty() {
            entries.extend(recovery::resolve(&owner.place, open).await?);
        }
        owner = owner.record(entries).await?;
        // Read again rather than merged: what is reported is what the ledger says.
        let history = place.history().await?;
        // Without the new claim it is what a broker has that was cut off from the others, and may lack more.
        if history.claim == predecessor {
            return Err(OwnError::ReadClaim);
        }
        Ok((owner, history, predecessor))
    }

    /// Whether the ledger has nobody of a higher term, without cutting anybody off.
    pub async fn check_rank(place: &Place, leadership: &Leadership) -> Result<(), OwnError> {
        let history = place.history().await?;
        check_claim(history.claim.as_ref(), leadership)
    }

    /// Commits entries of the ledger, and nothing else, in one transaction.
    pub async fn record(self, entries: Vec<Entry>) -> Result<Owner, OwnError> {
        let (owner, _) = self.send(Vec::new(), move |_| entries).await?;
        Ok(owner)
    }

    /// Sends records and, in the same transaction, the entries that tell of them.
    pub async fn send(
        self,
        records: Vec<Outgoing>,
        entries: impl FnOnce(&[Acknowledged]) -> Vec<Entry> + Send + 'static,
    ) -> Result<(Owner, Vec<Acknowledged>), OwnError> {
        held(&self.leadership)?;
        let Owner { place, leadership, sender } = self;
        let (ledger, topic) = (place.ledger.clone(), place.dead_letter_topic);
        let closing = move |acknowledged: &[Acknowledged]| {
            entries(acknowledged).iter().map(|entry| entry.outgoing(&ledger, topic)).collect()
        };
        let sent = sender.transact(records, closing).await;
        let (sender, acknowledged, _) = sent.map_err(|error| name_lost_topic(&place.ledger, error))?;
        Ok((Owner { place, leadership, sender }, acknowledged))
    }

    fn claim(&self) -> Entry {
        Entry::Claim(Claim {
            operator: self.leadership.identity().into(),
            installation: self.leadership.installation().into(),
            term: self.leadership.term(),
            at: now(),
        })
    }
}

/// A ledger that is gone is another matter than a target that is.
fn name_lost_topic(ledger: &Ledger, error: SendError) -> OwnError {
    match &error {
        SendError::Refuse { target, .. } if target.topic == ledger.topic && error.refusal() == Some(Refused::Topic) => {
            LedgerError::KeepTopic { topic: ledger.topic.clone() }.into()
        }
        SendError::Refuse { target, refusal, .. } if refusal.is_unknown() => {
            OwnError::LoseTarget { topic: target.topic.clone() }
        }
        _ => error.into(),
    }
}

fn held(leadership: &Leadership) -> Result<(), OwnError> {
    if leadership.is_held() { Ok(()) } else { Err(OwnError::LoseLease) }
}

/// Terms of one installation can be compared. Of two installations the one that came last goes on until it meets the
/// other's claim again: `fenced twice by another installation` is decided by who counts it, the run.
fn check_claim(claim: Option<&Claim>, leadership: &Leadership) -> Result<(), OwnError> {
    match claim {
        Some(claim) if claim.installation == leadership.installation() && claim.term > leadership.term() => {
            Err(OwnError::MeetNewer { operator: claim.operator.clone(), term: claim.term, held: leadership.term() })
        }
        _ => Ok(()),
    }
}
