//! What a plan has to tell, and the conditions made of it.

use super::Action;
use crate::api::DlqReason as Reason;
use crate::api::conditions::{self, ConditionStatus};
use crate::connect::ConnectError;
use crate::controllers::share_group_dlq::apply::error::ApplyError;
use crate::controllers::share_group_dlq::strimzi::client::KafkaTopicError;
use crate::kafka::admin::AdminError;
use crate::kafka::oauth::TokenError;

/// Kafka's code for a topic name that it does not allow, or that differs from another's only in `.` and `_`.
const INVALID_TOPIC: i16 = 17;

/// Whether it says that a change is on its way.
pub fn is_pending(reason: Reason) -> bool {
    matches!(reason, Reason::Creating | Reason::Changing)
}

fn of_trouble(error: &AdminError) -> Reason {
    match error {
        AdminError::Unreachable { .. } | AdminError::UseConnection(_) => Reason::KafkaUnreachable,
        AdminError::Authenticate { .. } | AdminError::GetToken(TokenError::BeTrusted { .. }) => Reason::KafkaAuthFailed,
        AdminError::TrustBroker { .. } | AdminError::GetToken(TokenError::TrustEndpoint { .. }) => {
            Reason::SecretInvalid
        }
        AdminError::GetToken(_) => Reason::KafkaUnreachable,
        AdminError::NotAuthorized { .. } => Reason::NotAuthorized,
        _ => Reason::KafkaRefused,
    }
}

fn way_out(error: &AdminError) -> &'static str {
    match error {
        AdminError::Unreachable { .. } | AdminError::UseConnection(_) => {
            " See that spec.kafka.bootstrapServers names brokers of the cluster, that these and the addresses they advertise can be reached from the operator, and that spec.kafka.tls and spec.kafka.sasl are as the listener wants them."
        }
        AdminError::Authenticate { .. } => {
            " See that the Secrets of spec.kafka.sasl and spec.kafka.tls.clientSecret hold what the brokers know of this user."
        }
        AdminError::TrustBroker { .. } => {
            " To trust another CA, put its certificate into a Secret and name that in spec.kafka.tls.caSecret."
        }
        AdminError::GetToken(error) => way_to_a_token(error),
        _ => "",
    }
}

fn way_to_a_token(error: &TokenError) -> &'static str {
    match error {
        TokenError::ReachEndpoint { .. } => {
            " See that spec.kafka.sasl.oauth.tokenEndpoint can be reached from the operator."
        }
        TokenError::TrustEndpoint { .. } => {
            " See that spec.kafka.sasl.oauth.caSecret holds the certificate of the CA that signed that server's, and that this names the address."
        }
        TokenError::BeTrusted { .. } => {
            " See that spec.kafka.sasl.secret holds the client's id and secret, and that the client may have tokens by client credentials, with spec.kafka.sasl.oauth.scope and audience where these are given."
        }
        TokenError::ReadToken { .. } => {
            " See that spec.kafka.sasl.oauth.tokenEndpoint is the authorization server's token endpoint."
        }
    }
}

/// What it takes to get out of a state, for kstatus.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outlook {
    Good,
    /// Another try may mend it.
    Waiting,
    /// Somebody has to change something.
    Stuck,
}

/// One condition that counts towards Ready.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    pub status: ConditionStatus,
    pub reason: Reason,
    pub message: String,
    pub outlook: Outlook,
}

impl Finding {
    pub fn good(reason: Reason, message: impl Into<String>) -> Self {
        Self { status: ConditionStatus::True, reason, message: message.into(), outlook: Outlook::Good }
    }

    pub fn waiting(reason: Reason, message: impl Into<String>) -> Self {
        Self { status: ConditionStatus::False, reason, message: message.into(), outlook: Outlook::Waiting }
    }

    /// What is wrong with Kafka; tried again later and later.
    pub fn trouble(error: &AdminError) -> Self {
        Self::waiting(of_trouble(error), format!("{error}.{} It is tried again by itself", way_out(error)))
    }

    /// Secrets may come later, and are read again by and by.
    pub fn unconnected(error: &ConnectError) -> Self {
        let reason = match error {
            ConnectError::FindSecret { .. } | ConnectError::FindKey { .. } => Reason::SecretMissing,
            ConnectError::GetLeave { .. } => Reason::NotAuthorized,
            ConnectError::AskApiServer { .. } => Reason::ApiServerUnavailable,
            ConnectError::UseValue { .. } | ConnectError::UseTls { .. } => Reason::SecretInvalid,
            ConnectError::FindCluster { .. }
            | ConnectError::FindListener { .. }
            | ConnectError::AwaitAddress { .. }
            | ConnectError::ParseEndpoint { .. }
            | ConnectError::FindOauth
            | ConnectError::FindConnection => Reason::KafkaUnreachable,
        };
        Self::waiting(reason, format!("{error}. It is looked at again by itself"))
    }

    pub fn stuck(reason: Reason, message: impl Into<String>) -> Self {
        Self { status: ConditionStatus::False, reason, message: message.into(), outlook: Outlook::Stuck }
    }

    /// What can't be judged because of `cause`.
    fn unknown(cause: &Self) -> Self {
        Self { status: ConditionStatus::Unknown, ..cause.clone() }
    }

    pub fn is_true(&self) -> bool {
        self.status == ConditionStatus::True
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Warning {
    pub reason: Reason,
    pub message: String,
}

/// All that is told of an object in its conditions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verdict {
    pub supported: Finding,
    pub topic: Finding,
    pub group: Finding,
    pub conflict: Option<Finding>,
    pub warnings: Vec<Warning>,
    pub suspended: bool,
    /// Ready's message while it is True.
    pub summary: String,
}

/// A condition as it is to be, still without its times.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlannedCondition {
    pub type_: &'static str,
    pub status: ConditionStatus,
    pub reason: Reason,
    pub message: String,
}

impl Verdict {
    /// Nothing is known of topic and group because of `cause`.
    pub fn without_kafka(cause: Finding, suspended: bool) -> Self {
        let (topic, group) = (Finding::unknown(&cause), Finding::unknown(&cause));
        Self { supported: cause, topic, group, conflict: None, warnings: vec![], suspended, summary: String::new() }
    }

    /// The verdict when `action` was refused or could not be carried out.
    pub fn after_failure(self, action: &Action, error: &ApplyError) -> Self {
        match error {
            ApplyError::ChangeKafka(error) => self.after_refusal(action, error),
            ApplyError::WriteKafkaTopic(KafkaTopicError::MeetOthers { .. }) => self,
            ApplyError::WriteKafkaTopic(error @ KafkaTopicError::GetLeave { .. }) => {
                Self { topic: Finding::stuck(Reason::NotAuthorized, error.to_string()), ..self }
            }
            ApplyError::WriteKafkaTopic(error @ KafkaTopicError::Write { .. }) => {
                let message = format!("{error}. It is tried again by itself");
                Self { topic: Finding::waiting(Reason::TopicOperatorSilent, message), ..self }
            }
            ApplyError::WriteKafkaTopic(error) => {
                Self { topic: Finding::stuck(Reason::InvalidConfig, error.to_string()), ..self }
            }
        }
    }

    fn after_refusal(mut self, action: &Action, error: &AdminError) -> Self {
        let reason = match (of_trouble(error), error) {
            // The topic is there, or soon will be: the next look tells.
            (_, AdminError::TopicExists { .. } | AdminError::AwaitLeaders { .. }) => return self,
            (_, AdminError::AwaitCreation { .. }) => {
                let message = format!("{error}. It is looked for by itself");
                return Self { topic: Finding::waiting(Reason::Creating, message), ..self };
            }
            (Reason::KafkaUnreachable | Reason::KafkaAuthFailed | Reason::SecretInvalid, _) => {
                return self.cut_off(error);
            }
            (Reason::KafkaRefused, _) => Reason::InvalidConfig,
            (reason, _) => reason,
        };
        let failed = match error.refusal() {
            Some(refusal) if refusal.is_passing() => {
                Finding::waiting(Reason::KafkaRefused, format!("{error}. It is tried again by itself"))
            }
            Some(refusal) if refusal.code == INVALID_TOPIC => Finding::stuck(
                Reason::InvalidTopicName,
                format!("{error}. Delete this ShareGroupDLQ and make one with another spec.topic.name"),
            ),
            _ if reason == Reason::InvalidConfig && action.concerns_topic() => Finding::stuck(
                reason,
                format!("{error}. Set in spec.topic a value that Kafka takes for what it names, or leave that out"),
            ),
            _ => Finding::stuck(reason, error.to_string()),
        };
        if action.concerns_topic() {
            self.topic = failed;
        } else {
            self.group = failed;
        }
        self
    }

    fn cut_off(self, error: &AdminError) -> Self {
        let without = Self::without_kafka(Finding::trouble(error), self.suspended);
        Self { conflict: self.conflict, warnings: self.warnings, ..without }
    }

    /// The worst of what Ready sums up.
    pub fn ready(&self) -> Finding {
        let parts = [self.conflict.as_ref(), Some(&self.supported), Some(&self.topic), Some(&self.group)];
        let worst = parts.into_iter().flatten().find(|part| !part.is_true());
        match worst {
            Some(worst) => Finding { status: ConditionStatus::False, ..worst.clone() },
            None => self.as_declared(),
        }
    }

    fn as_declared(&self) -> Finding {
        match self.warnings.iter().find(|warning| Reason::GRAVE.contains(&warning.reason)) {
            Some(grave) => Finding::good(grave.reason, grave.message.clone()),
            None => Finding::good(Reason::Ready, self.summary.clone()),
        }
    }

    /// Every condition, in the order in which they are read.
    pub fn conditions(&self) -> Vec<PlannedCondition> {
        let mut ready = self.ready();
        if self.suspended && self.conflict.is_none() {
            // It rests, as asked: to GitOps tools it has neither failed nor is it at work.
            ready.outlook = Outlook::Good;
        }
        let told = |type_, finding: &Finding| PlannedCondition {
            type_,
            status: finding.status,
            reason: finding.reason,
            message: finding.message.clone(),
        };
        vec![
            told(conditions::READY, &ready),
            told(conditions::SUPPORTED, &self.supported),
            told(conditions::TOPIC_READY, &self.topic),
            told(conditions::GROUP_CONFIGURED, &self.group),
            self.degraded(),
            self.suspension(),
            PlannedCondition::reconciling(&ready),
            PlannedCondition::stalled(&ready),
        ]
    }

    /// Without Kafka nothing is known of warnings either.
    fn degraded(&self) -> PlannedCondition {
        if self.warnings.is_empty() && !self.supported.is_true() {
            let Finding { reason, message, .. } = self.supported.clone();
            return PlannedCondition { type_: conditions::DEGRADED, status: ConditionStatus::Unknown, reason, message };
        }
        let messages: Vec<_> = self.warnings.iter().map(|warning| warning.message.as_str()).collect();
        PlannedCondition {
            type_: conditions::DEGRADED,
            status: ConditionStatus::from(!self.warnings.is_empty()),
            reason: self.warnings.first().map_or(Reason::NoWarnings, |warning| warning.reason),
            message: messages.join("\n"),
        }
    }

    fn suspension(&self) -> PlannedCondition {
        let (reason, message) = match self.suspended {
            true => (Reason::Suspended, "nothing is changed in Kafka while spec.suspend is true"),
            false => (Reason::NotSuspended, ""),
        };
        PlannedCondition {
            type_: conditions::SUSPENDED,
            status: ConditionStatus::from(self.suspended),
            reason,
            message: message.into(),
        }
    }
}

/// What kstatus reads, made of Ready's outlook.
impl PlannedCondition {
    fn reconciling(ready: &Finding) -> Self {
        Self::kstatus(conditions::RECONCILING, ready, Outlook::Waiting, Reason::Progressing, Reason::UpToDate)
    }

    fn stalled(ready: &Finding) -> Self {
        Self::kstatus(conditions::STALLED, ready, Outlook::Stuck, ready.reason, Reason::NotStalled)
    }

    fn kstatus(type_: &'static str, ready: &Finding, outlook: Outlook, yes: Reason, no: Reason) -> Self {
        let holds = ready.outlook == outlook;
        let (reason, message) = if holds { (yes, ready.message.clone()) } else { (no, String::new()) };
        Self { type_, status: holds.into(), reason, message }
    }
}
