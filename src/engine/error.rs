//! What can stop a run, and what that means for the replay.

use super::ownership::claim::OwnError;
use super::ownership::recovery::RecoverError;
use super::send::batch::SliceError;
use super::send::dead_letters::LettersError;
use super::send::route::FindTargetError;
use super::send::unsendable::{self, Unsendable};
use super::settle::sampler::WatchError;
use crate::api::outcome::Reason;
use crate::kafka::admin::{AdminError, Refusal};
use crate::kafka::reader::ReadError;
use crate::kafka::sender::Refused;
use crate::ledger::LedgerError;

#[derive(Debug, thiserror::Error)]
pub enum RunError {
    #[error(transparent)]
    Own(#[from] OwnError),
    #[error(transparent)]
    Watch(#[from] WatchError),
    #[error(transparent)]
    Letters(#[from] LettersError),
    #[error(transparent)]
    Slice(#[from] SliceError),
    #[error(transparent)]
    FindTarget(#[from] FindTargetError),
    #[error("{}", unsendable::explain(found))]
    MeetUnsendable { found: Vec<Unsendable> },
    /// A broker refuses a record of a slice, which is left out: the others are sent again, one by one.
    #[error("a record was refused and is left out")]
    LeaveOut,
    #[error("the records sent to {topic} are not there: it was deleted or made anew")]
    LoseRecords { topic: String },
    #[error("the ledger {topic} was deleted or made anew in the middle of the replay")]
    LoseLedger { topic: String },
}

/// What an error means for the replay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Meaning {
    /// Try again: nothing is lost, and nothing more is sent before it works.
    Wait,
    /// Try again at once.
    Again,
    LostLease,
    End(Reason),
}

impl RunError {
    /// Why nobody else could be fenced off, where Kafka does not allow it: a sentence with the way out.
    pub fn lacks_right(&self) -> Option<String> {
        let Self::Own(OwnError::Send(error)) = self else { return None };
        let transactional_id = error.lacks_id()?;
        Some(format!(
            "NotFenceable: no right to the transactional id {transactional_id}, so nothing is sent; grant Write and Describe on transactional ids with the prefix redrive. to the ShareGroupDLQ's Kafka user, then make a new DLQReplay"
        ))
    }

    /// Whether Kafka has answered, and a right is missing.
    pub fn is_denied(&self) -> bool {
        match self {
            Self::Watch(error) => denies_watching(error),
            Self::Own(error) => denies_owning(error),
            Self::Slice(SliceError::FetchOriginals(error)) => denies_reading(error),
            Self::Letters(error) | Self::Slice(SliceError::ReadLetters(error)) => denies_letters(error),
            _ => false,
        }
    }

    /// The topic that was deleted or made anew, if that is what went wrong.
    pub fn lost_topic(&self) -> Option<&str> {
        match self {
            Self::Watch(WatchError::LoseTopic { topic })
            | Self::Letters(LettersError::LoseTopic { topic })
            | Self::Slice(SliceError::ReadLetters(LettersError::LoseTopic { topic }))
            | Self::LoseRecords { topic } => Some(topic),
            _ => None,
        }
    }

    pub fn meaning(&self) -> Meaning {
        use Meaning::{Again, End, Wait};
        match self {
            _ if self.lost_topic().is_some() => End(Reason::TargetChanged),
            Self::Own(error) => of_owning(error),
            Self::Watch(WatchError::MissDeadLetters { .. }) => End(Reason::Unsettled),
            Self::LoseRecords { .. } => End(Reason::TargetChanged),
            Self::LoseLedger { .. } => End(Reason::LedgerLost),
            Self::FindTarget(_) | Self::MeetUnsendable { .. } => End(Reason::Failed),
            Self::LeaveOut => Again,
            Self::Watch(_) | Self::Letters(_) | Self::Slice(_) => Wait,
        }
    }
}

fn of_owning(error: &OwnError) -> Meaning {
    match error {
        OwnError::LoseLease | OwnError::MeetNewer { .. } => Meaning::LostLease,
        OwnError::MeetOther { .. } => Meaning::End(Reason::Failed),
        OwnError::LoseTarget { .. } => Meaning::End(Reason::TargetChanged),
        // Sending the same again would be refused again.
        OwnError::Send(error) => match error.refusal() {
            Some(Refused::Topic) => Meaning::End(Reason::TargetChanged),
            Some(Refused::Record | Refused::Other) => Meaning::End(Reason::Failed),
            // A right can be granted again.
            Some(Refused::Permission) | None => Meaning::Wait,
        },
        OwnError::Ledger(LedgerError::KeepTopic { .. }) => Meaning::End(Reason::LedgerLost),
        OwnError::ReadClaim | OwnError::Ledger(_) | OwnError::Recover(_) => Meaning::Wait,
    }
}

fn denies_asking(error: &AdminError) -> bool {
    error.refusal().is_some_and(Refusal::is_not_authorized)
}

fn denies_reading(error: &ReadError) -> bool {
    match error {
        ReadError::AskOffsets { source, .. } => denies_asking(source),
        ReadError::ReadPartition { refusal, .. } => refusal.is_not_authorized(),
        other => matches!(other, ReadError::Authorize { .. }),
    }
}

fn denies_watching(error: &WatchError) -> bool {
    match error {
        WatchError::AskKafka(error) => denies_asking(error),
        WatchError::ReadDeadLetters(error) => denies_reading(error),
        WatchError::ReadOffsets { refusal, .. } => refusal.is_not_authorized(),
        other => matches!(other, WatchError::SeeTopic { .. }),
    }
}

fn denies_letters(error: &LettersError) -> bool {
    match error {
        LettersError::AskKafka(error) => denies_asking(error),
        LettersError::ReadTopic(error) => denies_reading(error),
        LettersError::ReadStart { refusal, .. } => refusal.is_not_authorized(),
        other => matches!(other, LettersError::SeeTopic { .. }),
    }
}

fn denies_owning(error: &OwnError) -> bool {
    use OwnError::{Ledger, Recover};
    match error {
        OwnError::Send(error) => error.lacks_id().is_some() || error.refusal() == Some(Refused::Permission),
        Ledger(LedgerError::ReadTopic(error)) | Recover(RecoverError::ScanTarget(error)) => denies_reading(error),
        Ledger(LedgerError::AskOffsets { refusal, .. }) => refusal.is_not_authorized(),
        Ledger(LedgerError::AuthorizeTopic { .. }) | Recover(RecoverError::SeeTopic { .. }) => true,
        Recover(RecoverError::AskKafka(error)) => denies_asking(error),
        _ => false,
    }
}
