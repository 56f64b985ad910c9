//! Where the dead letters of a ShareGroupDLQ are, and why a replay of them can not begin.

use crate::api::SourceStatus;
use crate::api::outcome::Reason;
use crate::controllers::replay::preview::plan::MakeTokenError;
use crate::engine::ownership::claim::OwnError;
use crate::kafka::TopicId;
use crate::kafka::admin::{Admin, AdminError};
use crate::kafka::settings::Settings;
use crate::ledger::{Ledger, LedgerError};
use crate::queue::location::{Place, Source};
use crate::scan::scope::ObserveError;

/// Where the dead letters of a ShareGroupDLQ are.
#[derive(Clone)]
pub struct Queue {
    pub admin: Admin,
    pub settings: Settings,
    /// Where both come from.
    pub source: Source,
    pub dead_letter_topic: String,
    pub group: String,
    /// The id of the Kafka cluster.
    pub cluster: String,
    /// What is known of the topics that the group reads.
    pub sources: Vec<SourceStatus>,
    /// The ledger's topic id, as it was seen before.
    pub remembered_ledger: Option<String>,
    /// The one that a user has accepted, whatever it has lost.
    pub accepted_ledger: Option<String>,
    /// Whether some DLQReplay tells of messages that it sent or dismissed: then the ledger has entries.
    pub was_used: bool,
    /// The replay that is under way there.
    pub under_way: Option<String>,
}

pub fn place(queue: &Queue, ledger: Ledger, dead_letter_topic: TopicId) -> Place {
    let (admin, settings) = (queue.admin.clone(), queue.settings.clone());
    Place { admin, settings, source: queue.source.clone(), ledger, dead_letter_topic }
}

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
        "spec.kafka of the ShareGroupDLQ leads to Kafka cluster {found} now, and this replay was begun on {begun}, where the ledger has what was sent. Lead it back there"
    )]
    MeetOtherCluster { begun: String, found: String },
}

impl StartError {
    pub fn reason(&self) -> Reason {
        if self.is_unreachable() { Reason::KafkaUnreachable } else { Reason::DLQNotReady }
    }

    /// Whether Kafka did not answer, rather than answered something that stands in the way.
    fn is_unreachable(&self) -> bool {
        match self {
            Self::Observe(error) => error.is_unreachable(),
            Self::AskKafka(error) => error.is_unreachable(),
            Self::ReadLedger(error) => error.is_unreachable(),
            Self::MakeToken(_) | Self::ClearUp(_) | Self::WaitForCluster(_) | Self::MeetOtherCluster { .. } => false,
        }
    }
}
