//! Why a preview cannot be taken or a replay cannot start.

use crate::api::outcome::Reason;
use crate::controllers::replay::preview::plan::MakeTokenError;
use crate::engine::ownership::claim::OwnError;
use crate::kafka::admin::AdminError;
use crate::ledger::LedgerError;
use crate::scan::scope::ObserveError;

#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error(transparent)]
    Observe(#[from] ObserveError),
    #[error(transparent)]
    AskKafka(#[from] AdminError),
    #[error(transparent)]
    ReadLedger(#[from] LedgerError),
    #[error(transparent)]
    MakeToken(#[from] MakeTokenError),
    #[error(transparent)]
    ClearUp(#[from] OwnError),
    #[error("{0}")]
    WaitForCluster(String),
    #[error(
        "spec.kafka of the ShareGroupDLQ now points at Kafka cluster {current}, but this replay started on {original}, whose ledger records what was sent. Point spec.kafka back at that cluster"
    )]
    MeetOtherCluster { original: String, current: String },
}

impl StartError {
    pub fn reason(&self) -> Reason {
        if self.is_unreachable() { Reason::KafkaUnreachable } else { Reason::DLQNotReady }
    }

    /// Whether Kafka did not respond, as opposed to responding with an error.
    fn is_unreachable(&self) -> bool {
        match self {
            Self::Observe(error) => error.is_unreachable(),
            Self::AskKafka(error) => error.is_unreachable(),
            Self::ReadLedger(error) => error.is_unreachable(),
            Self::MakeToken(_) | Self::ClearUp(_) | Self::WaitForCluster(_) | Self::MeetOtherCluster { .. } => false,
        }
    }
}
