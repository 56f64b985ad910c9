//! Why a preview cannot be taken or a replay cannot start.

use crate::api::outcome::Reason;
use crate::engine::ownership::claim::OwnershipError;
use crate::error::ScanError;
use crate::kafka::admin::AdminError;
use crate::ledger::LedgerError;
use crate::preview::plan::TokenError;

#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error(transparent)]
    Scan(#[from] ScanError),
    #[error(transparent)]
    Admin(#[from] AdminError),
    #[error(transparent)]
    ReadLedger(#[from] LedgerError),
    #[error(transparent)]
    Token(#[from] TokenError),
    #[error(transparent)]
    Recovery(#[from] OwnershipError),
    #[error("{0}")]
    ClusterNotReady(String),
    #[error(
        "spec.kafka of the queue now points at Kafka cluster {current}, but this replay started \
         on {original}, whose ledger records what was sent. Point spec.kafka back at that cluster"
    )]
    ClusterChanged { original: String, current: String },
    #[error(
        "spec.format or spec.custom of the queue has changed since this replay began, so it could \
         send other records than were previewed. Cancel it and replay the rest, or undo the change"
    )]
    MappingChanged,
    #[error(
        "DLQReplay {replay} has not recorded yet what it last sent to {topic}, and a failure of \
         those records would look like a new message. This waits for at most five minutes"
    )]
    Unrecorded { replay: String, topic: String },
}

impl StartError {
    pub fn reason(&self) -> Reason {
        if self.is_unreachable() {
            Reason::KafkaUnreachable
        } else if matches!(self, Self::Unrecorded { .. }) {
            Reason::WaitingForReplay
        } else {
            Reason::DLQNotReady
        }
    }

    /// Whether a retry would only read the same records and fail again.
    pub fn is_terminal(&self) -> bool {
        matches!(
            self,
            Self::Scan(
                ScanError::InvalidEdit(_)
                    | ScanError::MaskedFilter(_)
                    | ScanError::SlowFilter(_)
                    | ScanError::SlowEdit { .. }
                    | ScanError::TooManySources { .. }
                    | ScanError::ReplayNotFound(_)
                    | ScanError::DismissalNotFound(_)
            )
        )
    }

    /// Whether retries fail until a user corrects the queue's schemas or its registry settings.
    pub fn is_payload_config_invalid(&self) -> bool {
        matches!(
            self,
            Self::Scan(ScanError::LoadSchemas(error) | ScanError::LoadEditSchemas(error)) if !error.is_transient()
        )
    }

    /// The cause, for a status. It mentions the retries only if they alone can help.
    pub fn message(&self) -> String {
        if self.is_payload_config_invalid() {
            self.to_string()
        } else {
            format!("{self}. Retrying automatically")
        }
    }

    /// Whether Kafka did not respond, as opposed to responding with an error.
    fn is_unreachable(&self) -> bool {
        match self {
            Self::Scan(error) => error.is_unreachable(),
            Self::Admin(error) => error.is_unreachable(),
            Self::ReadLedger(error) => error.is_unreachable(),
            Self::Token(_)
            | Self::Recovery(_)
            | Self::ClusterNotReady(_)
            | Self::ClusterChanged { .. }
            | Self::Unrecorded { .. }
            | Self::MappingChanged => false,
        }
    }
}
