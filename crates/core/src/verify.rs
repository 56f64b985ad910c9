//! Checks a queue's spec against what Kafka shows. See docs/reference/verification.md.
//!
//! Each field of a spec is a *claim*. `sourceTopics: [orders]` claims that the group reads
//! `orders`. The group's offsets there confirm that, and members that read only `payments`
//! *contradict* it. Without either, or if ACLs hide them, the claim is unknown.
//!
//! - `rules` and `share_group` judge the claims, without I/O.
//! - `evidence` gathers what they need. For that, `positions` compares sampled dead letters with the
//!   records that they name, and `related` looks at the group's other topics.
//! - `setup` finds what keeps a ShareGroupDLQ from being Ready.
//! - `wrong_sends` opens the messages again that a wrong mapping has closed.

mod evidence;
pub mod inspector;
pub mod positions;
mod related;
pub mod retry_topics;
mod rules;
pub mod setup;
pub mod share_group;
pub mod wrong_sends;

pub use self::evidence::{Counted, Evidence, Lookups, Subject, Verifier, has_seen_topic};
pub use self::related::{OtherTopic, Related, retrying_group};
pub use self::rules::{Claims, RENAME, judge, names_ledger};
use crate::api::DlqReason;
use crate::api::conditions::ConditionStatus;

/// The operator finds this out when it connects, and `check -f` from the spec alone.
pub const LOGIN_WITHOUT_TLS: &str = "Redrive does not log in, because the password or token would \
    be sent without TLS. Use a listener with TLS and set spec.kafka.tls: {}, which neither an \
    empty tls: nor SASL_SSL:// replaces. Only on a trusted network, set \
    spec.kafka.sasl.allowPlaintext: true instead";

/// What the condition `Verified` reports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    Confirmed,
    /// Says what evidence is missing.
    Unknown(Statement),
    /// Has at least one contradiction, the most basic first.
    Contradicted(Vec<Statement>),
}

/// A contradiction names the field, what was seen, and the value that would fit. Many can read a
/// status, so it never has a value from a record, or the name of another tenant's topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Statement {
    pub reason: DlqReason,
    pub message: String,
}

impl Verdict {
    pub fn awaiting(message: impl Into<String>) -> Self {
        Self::Unknown(Statement::new(DlqReason::AwaitingEvidence, message))
    }

    /// Returns the status, reason and message of the condition, with one contradiction on each line.
    pub fn condition(&self) -> (ConditionStatus, DlqReason, String) {
        let (status, statements) = match self {
            Self::Confirmed => {
                let message = "what Kafka shows agrees with the spec".into();
                return (ConditionStatus::True, DlqReason::Verified, message);
            }
            Self::Unknown(missing) => (ConditionStatus::Unknown, std::slice::from_ref(missing)),
            Self::Contradicted(all) => (ConditionStatus::False, all.as_slice()),
        };
        let lines: Vec<_> = statements.iter().map(|it| it.message.as_str()).collect();
        let first = statements.first();
        let reason = first.map_or(DlqReason::AwaitingEvidence, |first| first.reason);
        (status, reason, lines.join("\n"))
    }

    pub fn contradictions(&self) -> &[Statement] {
        match self {
            Self::Contradicted(contradictions) => contradictions,
            Self::Confirmed | Self::Unknown(_) => &[],
        }
    }

    pub fn contradiction(&self, reason: DlqReason) -> Option<&Statement> {
        self.contradictions()
            .iter()
            .find(|found| found.reason == reason)
    }
}

impl Statement {
    pub fn new(reason: DlqReason, message: impl Into<String>) -> Self {
        Self {
            reason,
            message: message.into(),
        }
    }
}
