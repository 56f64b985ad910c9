//! The results of a plan's checks, and the conditions derived from them.

use crate::api::conditions::{self, ConditionStatus};
use crate::api::{DlqReason as Reason, QueueKind};
use crate::connect::ConnectError;
use crate::kafka::admin::AdminError;
use crate::kafka::oauth::TokenError;
use redrive_core::verify::{Statement, Verdict};
use std::fmt::Display;

/// Returns whether the reason means that a change is in flight.
pub fn is_pending(reason: Reason) -> bool {
    matches!(reason, Reason::Creating | Reason::Changing)
}

pub fn reason_for(error: &AdminError) -> Reason {
    match error {
        AdminError::Unreachable { .. } | AdminError::Slow(_) | AdminError::Connection(_) => {
            Reason::KafkaUnreachable
        }
        AdminError::AuthenticationFailed { .. }
        | AdminError::Token(TokenError::ClientRejected { .. } | TokenError::IdentityRejected(_)) => {
            Reason::KafkaAuthFailed
        }
        AdminError::UntrustedBroker { .. }
        | AdminError::Token(TokenError::UntrustedEndpoint { .. }) => Reason::SecretInvalid,
        AdminError::Token(_) => Reason::KafkaUnreachable,
        AdminError::NotAuthorized { .. } => Reason::NotAuthorized,
        _ => Reason::KafkaRefused,
    }
}

fn remedy(error: &AdminError) -> &'static str {
    match error {
        AdminError::Unreachable { .. } | AdminError::Connection(_) => {
            " Check that spec.kafka.bootstrapServers lists brokers of the cluster, that the \
             operator can reach them and their advertised addresses, and that spec.kafka.tls and \
             spec.kafka.sasl match the listener."
        }
        AdminError::AuthenticationFailed { .. } => {
            " Check that the Secrets in spec.kafka.sasl and spec.kafka.tls.clientSecret hold valid \
             credentials for this user."
        }
        AdminError::UntrustedBroker { .. } => {
            " To trust another CA, put its certificate in a Secret and reference it in \
             spec.kafka.tls.caSecret."
        }
        AdminError::Slow(_) => {
            " If this lasts, check the load on the broker and the network to it."
        }
        AdminError::Token(error) => token_remedy(error),
        _ => "",
    }
}

fn token_remedy(error: &TokenError) -> &'static str {
    match error {
        TokenError::Unreachable { .. } => {
            " Check that the operator can reach spec.kafka.sasl.oauth.tokenEndpoint."
        }
        TokenError::UntrustedEndpoint { .. } => {
            " Check that spec.kafka.sasl.oauth.caSecret holds the CA that signed the server's \
             certificate, and that the certificate covers the endpoint's host."
        }
        TokenError::ClientRejected { .. } => {
            " Check that spec.kafka.sasl.secret holds the client ID and secret, and that the \
             client may use the client credentials grant with spec.kafka.sasl.oauth.scope and \
             audience, if set."
        }
        TokenError::IdentityUnavailable(_) | TokenError::IdentityRejected(_) => "",
        TokenError::InvalidResponse { .. } => {
            " Check that spec.kafka.sasl.oauth.tokenEndpoint is the authorization server's token \
             endpoint."
        }
    }
}

/// Determines the kstatus conditions `Reconciling` and `Stalled`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Health {
    Healthy,
    /// A retry may resolve the problem.
    Progressing,
    /// A user has to change something.
    Stalled,
}

/// The result of one check that contributes to Ready.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Check {
    pub status: ConditionStatus,
    pub reason: Reason,
    pub message: String,
    pub health: Health,
}

impl Check {
    pub fn passed(reason: Reason, message: impl Into<String>) -> Self {
        Self {
            status: ConditionStatus::True,
            reason,
            message: message.into(),
            health: Health::Healthy,
        }
    }

    pub fn progressing(reason: Reason, message: impl Into<String>) -> Self {
        Self {
            status: ConditionStatus::False,
            reason,
            message: message.into(),
            health: Health::Progressing,
        }
    }

    /// Describes a Kafka error. All are retried with backoff, but missing support needs a user to
    /// act first.
    pub fn kafka_error(error: &AdminError) -> Self {
        if error.is_unsupported() {
            return Self::not_supported(error);
        }
        Self::progressing(
            reason_for(error),
            format!("{error}.{} Redrive will retry", remedy(error)),
        )
    }

    pub fn not_supported(cause: impl Display) -> Self {
        let message = format!(
            "this Kafka service is not supported: {cause}. A ShareGroupDLQ needs the API of \
             Apache Kafka 4.4, and a ConsumerGroupDLQ that of 3.6"
        );
        Self::stalled(Reason::NotSupported, message)
    }

    /// Describes connection settings that could not be resolved. This is retried, because a Secret
    /// may be created later.
    pub fn connect_error(error: &ConnectError) -> Self {
        let reason = match error {
            ConnectError::LoginWithoutTls => {
                return Self::stalled(Reason::CredentialsInClearText, error.to_string());
            }
            ConnectError::SecretNotFound { .. }
            | ConnectError::ClusterCaNotFound { .. }
            | ConnectError::KeyNotFound { .. } => Reason::SecretMissing,
            ConnectError::Forbidden { .. } => Reason::NotAuthorized,
            ConnectError::InvalidLogin { .. } => Reason::KafkaAuthFailed,
            ConnectError::ApiServerUnavailable { .. } => Reason::ApiServerUnavailable,
            ConnectError::InvalidValue { .. } | ConnectError::InvalidTls { .. } => {
                Reason::SecretInvalid
            }
            ConnectError::ClusterNotFound { .. }
            | ConnectError::ListenerNotFound { .. }
            | ConnectError::ListenerNotReady { .. }
            | ConnectError::InvalidEndpoint { .. }
            | ConnectError::OauthMissing
            | ConnectError::NoConnection => Reason::KafkaUnreachable,
        };
        Self::progressing(reason, format!("{error}. Redrive will retry"))
    }

    pub fn stalled(reason: Reason, message: impl Into<String>) -> Self {
        Self {
            status: ConditionStatus::False,
            reason,
            message: message.into(),
            health: Health::Stalled,
        }
    }

    pub fn verified(verdict: &Verdict) -> Self {
        let (status, reason, message) = verdict.condition();
        Self {
            status,
            ..Self::passed(reason, message)
        }
    }

    /// Makes a failed check leave the Ready condition True, although the queue cannot be used.
    pub fn tolerated(self) -> Self {
        Self {
            health: Health::Healthy,
            ..self
        }
    }

    pub fn is_tolerated(&self) -> bool {
        !self.is_true() && self.health == Health::Healthy
    }

    /// Describes a check that could not run because of `cause`.
    fn unknown(cause: &Self) -> Self {
        Self {
            status: ConditionStatus::Unknown,
            ..cause.clone()
        }
    }

    pub fn is_true(&self) -> bool {
        self.status == ConditionStatus::True
    }
}

/// A missing topic or broker may appear without a change to the spec.
impl From<Statement> for Check {
    fn from(Statement { reason, message }: Statement) -> Self {
        match reason {
            Reason::TopicMissing | Reason::UnderReplicated => Self::progressing(reason, message),
            _ => Self::stalled(reason, message),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Warning {
    pub reason: Reason,
    pub message: String,
}

impl From<&Statement> for Warning {
    fn from(statement: &Statement) -> Self {
        Self {
            reason: statement.reason,
            message: statement.message.clone(),
        }
    }
}

/// Everything that the object's conditions report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Checks {
    pub kind: QueueKind,
    pub supported: Check,
    pub topic: Check,
    pub group: Check,
    /// The Replayable condition. Ready stays True without it.
    pub replayable: Check,
    /// Whether the group reads any replay topic, in which case their name is not mistyped.
    pub reads_replay_topic: bool,
    /// The Verified condition. A contradiction leaves Ready True, so that it fails no release.
    pub verified: Check,
    /// The SchemasReady condition, which only a queue with `spec.payload` has. Ready does not
    /// depend on it.
    pub schemas: Option<Check>,
    pub conflict: Option<Check>,
    pub warnings: Vec<Warning>,
    pub suspended: bool,
    /// Ready's message while it is True.
    pub summary: String,
}

/// A desired condition, without its transition time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlannedCondition {
    pub type_: &'static str,
    pub status: ConditionStatus,
    pub reason: Reason,
    pub message: String,
}

impl Checks {
    /// Reports the topic and group as unknown because of `cause`.
    pub fn without_kafka(cause: Check, kind: QueueKind, suspended: bool) -> Self {
        let topic = Check::unknown(&cause);
        let group = Check::unknown(&cause);
        Self {
            kind,
            replayable: Check::unknown(&cause),
            reads_replay_topic: false,
            verified: Check::unknown(&cause),
            supported: cause,
            topic,
            group,
            schemas: None,
            conflict: None,
            warnings: vec![],
            suspended,
            summary: String::new(),
        }
    }

    /// Returns whether the queue can be used, or else the first failed check.
    pub fn ready(&self) -> Check {
        let checks = [
            self.conflict.as_ref(),
            Some(&self.supported),
            Some(&self.topic),
            Some(&self.group),
        ];
        let failed = checks
            .into_iter()
            .flatten()
            .filter(|check| !check.is_true());
        // Fixing anything else is pointless in a queue of the wrong kind.
        let first_failed = failed
            .min_by_key(|check| (check.is_tolerated(), check.reason != Reason::NotAShareGroup));
        match first_failed {
            Some(first_failed) => Check {
                status: ConditionStatus::False,
                ..first_failed.clone()
            },
            None => self.ready_when_passing(),
        }
    }

    /// Whether a warning with this reason becomes that of Ready, so that `kubectl get` shows it.
    pub fn is_severe(&self, reason: Reason) -> bool {
        Reason::SEVERE_WARNINGS.contains(&reason)
            || reason == self.verified.reason
            || is_of_replay_topic(reason)
    }

    fn ready_when_passing(&self) -> Check {
        let mut warnings = self.warnings.iter();
        if let Some(severe) = warnings.find(|warning| self.is_severe(warning.reason)) {
            return Check::passed(severe.reason, severe.message.clone());
        }
        let replayable = &self.replayable;
        let may_be_mistyped = is_of_replay_topic(replayable.reason) && !self.reads_replay_topic;
        if replayable.status == ConditionStatus::False && may_be_mistyped {
            return Check::passed(replayable.reason, replayable.message.clone());
        }
        Check::passed(Reason::Ready, self.summary.clone())
    }

    /// Returns all conditions in display order.
    pub fn conditions(&self) -> Vec<PlannedCondition> {
        let mut ready = self.ready();
        let replayable = self.replayable(&ready);
        if ready.is_tolerated() {
            ready.status = ConditionStatus::True;
        }
        if self.suspended && self.conflict.is_none() {
            // Suspension is intentional, so GitOps tools should see the object as neither failed
            // nor progressing.
            ready.health = Health::Healthy;
        }
        let planned = |type_, check: &Check| PlannedCondition {
            type_,
            status: check.status,
            reason: check.reason,
            message: check.message.clone(),
        };
        let mut all = vec![
            planned(conditions::READY, &ready),
            planned(conditions::SUPPORTED, &self.supported),
            planned(conditions::TOPIC_READY, &self.topic),
            planned(conditions::GROUP_CONFIGURED, &self.group),
            planned(conditions::REPLAYABLE, &replayable),
            planned(conditions::VERIFIED, &self.verified),
            self.degraded(),
            self.suspension(),
            PlannedCondition::reconciling(&ready),
            PlannedCondition::stalled(&ready),
        ];
        // Redrive does not configure an application's group, so only Ready reports its problems.
        all.retain(|condition| {
            self.kind == QueueKind::ShareGroupDLQ || condition.type_ != conditions::GROUP_CONFIGURED
        });
        all.extend(
            self.schemas
                .as_ref()
                .map(|schemas| planned(conditions::SCHEMAS_READY, schemas)),
        );
        all
    }

    /// A replay waits while its queue is not ready, whatever Kafka permits.
    fn replayable(&self, ready: &Check) -> Check {
        if self.replayable.is_true() && !ready.is_true() {
            Check::unknown(ready)
        } else {
            self.replayable.clone()
        }
    }

    /// Degraded is unknown if Kafka could not be checked for warnings.
    fn degraded(&self) -> PlannedCondition {
        if self.warnings.is_empty() && !self.supported.is_true() {
            let Check {
                reason, message, ..
            } = self.supported.clone();
            return PlannedCondition {
                type_: conditions::DEGRADED,
                status: ConditionStatus::Unknown,
                reason,
                message,
            };
        }
        let messages: Vec<_> = self
            .warnings
            .iter()
            .map(|warning| warning.message.as_str())
            .collect();
        PlannedCondition {
            type_: conditions::DEGRADED,
            status: ConditionStatus::from(!self.warnings.is_empty()),
            reason: self
                .warnings
                .first()
                .map_or(Reason::NoWarnings, |warning| warning.reason),
            message: messages.join("\n"),
        }
    }

    fn suspension(&self) -> PlannedCondition {
        let (reason, message) = match self.kind {
            _ if !self.suspended => (Reason::NotSuspended, ""),
            QueueKind::ShareGroupDLQ => (
                Reason::Suspended,
                "Redrive changes nothing in Kafka while spec.suspend is true",
            ),
            QueueKind::ConsumerGroupDLQ => (
                Reason::Suspended,
                "Redrive replays nothing automatically while spec.suspend is true",
            ),
        };
        PlannedCondition {
            type_: conditions::SUSPENDED,
            status: ConditionStatus::from(self.suspended),
            reason,
            message: message.into(),
        }
    }
}

/// The kstatus conditions, derived from the health of Ready.
impl PlannedCondition {
    fn reconciling(ready: &Check) -> Self {
        Self::kstatus(
            conditions::RECONCILING,
            ready,
            Health::Progressing,
            Reason::Progressing,
            Reason::UpToDate,
        )
    }

    fn stalled(ready: &Check) -> Self {
        Self::kstatus(
            conditions::STALLED,
            ready,
            Health::Stalled,
            ready.reason,
            Reason::NotStalled,
        )
    }

    fn kstatus(
        type_: &'static str,
        ready: &Check,
        health: Health,
        true_reason: Reason,
        false_reason: Reason,
    ) -> Self {
        let is_set = ready.health == health;
        let (reason, message) = if is_set {
            (true_reason, ready.message.clone())
        } else {
            (false_reason, String::new())
        };
        Self {
            type_,
            status: is_set.into(),
            reason,
            message,
        }
    }
}

fn is_of_replay_topic(reason: Reason) -> bool {
    matches!(
        reason,
        Reason::ReplayTopicMissing | Reason::ReplayTopicUnread
    )
}
