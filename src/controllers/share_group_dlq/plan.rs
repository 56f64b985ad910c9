//! Every rule of the controller: from the object and what was observed to what is to be done and what is to be told.
//! No client, no clock, no `async`.
//!
//! The order of safety: a group is pointed to a topic only once the topic was *seen* to accept its dead letters. So a
//! topic that is changed is looked at again, and the group's turn comes on a later pass.

mod backlog;
mod checks;
mod config_validation;
mod config_values;
mod cycle;
pub mod deletion;
#[cfg(test)]
pub mod fixtures;
mod group;
mod limits;
mod losses;
mod provisioner;
mod replicas;
mod source_ids;
mod strimzi_topic;
#[cfg(test)]
mod tests;
mod topic;
pub mod topic_name;
mod unlisted_group;
mod warnings;

pub use crate::api::DlqReason as Reason;
pub use checks::{Finding, Outlook, Verdict, Warning, is_pending};
pub use config_values::listed;
pub use group::{group_keys, to_try};
pub use limits::late;
pub use topic::topic_keys;

use super::observe::related_objects::Peer;
use super::observe::snapshot::{KafkaSeen, Observed, Seen};
use super::strimzi::kafka_topic::Declaration;
use crate::api::{
    ACCEPT_CLUSTER, ACCEPT_LEDGER, AS_CLI, Backlog, BrokerStatus, Provisioner, ShareGroupDLQ, ShareGroupDLQStatus,
    SourceStatus, Time, TopicStatus,
};
use crate::kafka::admin::{ConfigChange, NewTopic, TopicLookup};
use crate::kafka::{TopicId, parse_topic_id, topic_id_text};
use crate::queue::loss::Cause;
use kube::ResourceExt;

/// One change of Kafka, or of what stands for a topic in Kubernetes; safe to repeat.
#[derive(Clone, Debug, PartialEq)]
pub enum Action {
    CreateTopic(NewTopic),
    GrowPartitions {
        topic: String,
        count: i32,
    },
    AlterTopic {
        topic: String,
        changes: Vec<ConfigChange>,
        drift: bool,
    },
    AlterGroup {
        group: String,
        changes: Vec<ConfigChange>,
        drift: bool,
    },
    /// By id: a topic made anew under the name is another one.
    DeleteTopic {
        topic: String,
        id: TopicId,
    },
    /// Writes down in the ledger that the topic is Redrive's, whichever object asks later.
    OwnTopic {
        topic: String,
        id: TopicId,
        adopted: bool,
    },
    /// Makes or changes it.
    ApplyKafkaTopic(Box<Declaration>),
    /// By uid: one made anew under the name is another one.
    DeleteKafkaTopic {
        version: &'static str,
        name: String,
        uid: String,
    },
}

impl Action {
    pub fn concerns_topic(&self) -> bool {
        !matches!(self, Self::AlterGroup { .. } | Self::OwnTopic { .. })
    }

    pub fn concerns_group(&self) -> bool {
        matches!(self, Self::AlterGroup { .. })
    }
}

/// When to look again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// A change is on its way.
    Soon,
    /// Another program is at work: later and later, up to the resync.
    Await,
    /// Kafka is in trouble: later and later.
    BackOff,
    /// All is done that can be done now.
    Resync,
}

/// What is to be done and told.
#[derive(Clone, Debug, PartialEq)]
pub struct Plan {
    pub actions: Vec<Action>,
    pub verdict: Verdict,
    /// Parts of the status; `None`: nothing new is known, what was told before stays.
    pub broker: Option<BrokerStatus>,
    pub topic: StatusPart<TopicStatus>,
    pub backlog: StatusPart<Backlog>,
    /// `None`: as before.
    pub sources: Option<Vec<SourceStatus>>,
    /// The configs of the group that are ours to take back; `None`: as before.
    pub group_configs: Option<Vec<String>>,
    pub retained_by: StatusPart<String>,
    /// What is to be told of a topic that others deleted.
    pub loss: Option<Loss>,
    /// Whether a topic that is created now can be written down in the ledger: not in one that is none of ours.
    pub has_ledger: bool,
    pub next: Next,
}

impl Plan {
    /// The name of the topic it creates.
    pub fn created_topic(&self) -> Option<&str> {
        self.actions.iter().find_map(|action| match action {
            Action::CreateTopic(new) => Some(new.name.as_str()),
            _ => None,
        })
    }
}

/// An Event of a topic that others deleted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Loss {
    pub reason: &'static str,
    pub message: String,
}

/// A part of the status that may also have ceased to exist.
#[derive(Clone, Debug, PartialEq)]
pub enum StatusPart<T> {
    AsBefore,
    Gone,
    Now(T),
}

/// Why nothing may be changed for the object at present.
#[derive(Clone, Debug, PartialEq)]
pub enum Hold {
    Suspended,
    Rival(String),
}

/// Makes the plan for one object.
pub fn plan(object: &ShareGroupDLQ, observed: &Observed) -> Plan {
    match &observed.kafka {
        KafkaSeen::NotAsked(error) => untouched(object, Finding::unconnected(error), Next::BackOff),
        KafkaSeen::Trouble(error) => untouched(object, Finding::trouble(error), Next::BackOff),
        KafkaSeen::Seen(seen) => with_kafka(object, observed, seen),
    }
}

/// Whether configs or partitions of the topic are to be changed by Kafka's own API.
pub fn alters_topic(object: &ShareGroupDLQ, observed: &Observed) -> bool {
    let alters = |action: &Action| matches!(action, Action::AlterTopic { .. } | Action::GrowPartitions { .. });
    plan(object, observed).actions.iter().any(alters)
}

/// A plan that changes nothing because Kafka can't be judged or must not be touched.
fn untouched(object: &ShareGroupDLQ, finding: Finding, next: Next) -> Plan {
    let suspended = object.spec.suspend;
    let verdict = Verdict::without_kafka(finding, suspended);
    Plan {
        actions: vec![],
        verdict,
        broker: None,
        topic: StatusPart::AsBefore,
        backlog: StatusPart::AsBefore,
        sources: None,
        group_configs: None,
        retained_by: StatusPart::AsBefore,
        loss: None,
        has_ledger: false,
        next,
    }
}

fn with_kafka(object: &ShareGroupDLQ, observed: &Observed, seen: &Seen) -> Plan {
    if let Some(changed) = other_cluster(object, seen) {
        return untouched(object, changed, Next::Resync);
    }
    let broker = Some(broker_status(object, observed, seen));
    let retained_by = deletion::retained_by(observed);
    let supported = supported(object, seen);
    if !supported.is_true() {
        let plan = untouched(object, supported, Next::Resync);
        return Plan { broker, retained_by, ..plan };
    }
    let hold = hold(object, observed);
    let (topic, group, mut actions) = judge(object, observed, seen, hold.as_ref());
    let awaits_others = awaits_others(object, &topic, &actions);
    let lacks: Vec<_> = actions.iter().filter_map(topic::lack).collect();
    if hold.is_some() {
        actions.clear();
    }
    let pending = is_pending(topic.reason) && !awaits_others;
    let topic_finding = if actions.is_empty() && pending { topic::held(topic, hold.as_ref(), &lacks) } else { topic };
    let next = next(hold.as_ref(), awaits_others, pending);
    let verdict = Verdict {
        supported,
        topic: deletion::with_caution(topic_finding, object, seen),
        group,
        conflict: hold.as_ref().and_then(conflict),
        warnings: warnings::of(object, observed, seen),
        suspended: object.spec.suspend,
        summary: summary(object, seen),
    };
    let changes_topic = actions.iter().any(Action::concerns_topic);
    let group_configs = group::ours(object, seen, &verdict.group, &actions);
    if hold.is_none() {
        actions.extend(topic::own(object, observed, seen));
    }
    let topic = topic::status(object, observed, seen, changes_topic);
    let backlog = match topic::holds_none(object, observed, seen, &verdict.topic) {
        true => StatusPart::Gone,
        false => backlog::status(object, seen, observed.now),
    };
    let sources = Some(source_ids::status(object, observed, seen));
    let loss = loss(object, seen);
    let has_ledger = seen.cluster.hidden_ledger.is_none() && remembered_ledger(object, seen) == seen.cluster.ledger;
    Plan { actions, verdict, broker, topic, backlog, sources, group_configs, retained_by, loss, has_ledger, next }
}

fn judge(
    object: &ShareGroupDLQ,
    observed: &Observed,
    seen: &Seen,
    hold: Option<&Hold>,
) -> (Finding, Finding, Vec<Action>) {
    let (topic, topic_actions) = provisioner::judge(object, observed, seen);
    let (group, mut actions) = group::judge(object, observed, seen, &topic, hold);
    // A group is changed beside its topic only if others changed it: whatever is refused of the topic is not to hold that up.
    actions.extend(topic_actions);
    (topic, group, actions)
}

fn next(hold: Option<&Hold>, awaits_others: bool, pending: bool) -> Next {
    match hold {
        None if awaits_others => Next::Await,
        None if pending => Next::Soon,
        _ => Next::Resync,
    }
}

/// A topic that was there at the last look, and is gone or another one now.
fn loss(object: &ShareGroupDLQ, seen: &Seen) -> Option<Loss> {
    let before = told_of(object, seen)?;
    let held = before.backlog.as_ref()?.messages;
    let id = before.topic.as_ref()?.id.as_deref().and_then(parse_topic_id)?;
    let is_lost = match &seen.topic {
        TopicLookup::Found(topic) => topic.id != id,
        TopicLookup::Missing => true,
        TopicLookup::NotAuthorized | TopicLookup::Invalid => false,
    };
    let name = &seen.topic_name;
    let (reason, message) = match held {
        0 => (
            "TopicDeleted",
            format!(
                "topic {name} was deleted by others. It had no dead letters when it was last looked at; any since then are lost"
            ),
        ),
        _ => ("DeadLettersLost", format!("topic {name} was deleted by others, and about {held} dead letters with it")),
    };
    is_lost.then_some(Loss { reason, message })
}

/// Where dead letters go, and what could not be looked at for the warnings. Without Describe on a topic Kafka leaves it out of
/// the group's offsets without a word, so nobody can tell a group that reads nothing from one whose topics are hidden.
fn summary(object: &ShareGroupDLQ, seen: &Seen) -> String {
    let group = &object.spec.group_id;
    let summary = format!("dead letters of {group} go to {}", seen.topic_name);
    let unread: Vec<_> = seen.sources.iter().filter(|topic| !seen.source_configs.contains_key(*topic)).collect();
    if !unread.is_empty() {
        let unread = unread.into_iter().map(String::as_str).collect::<Vec<_>>().join(", ");
        return format!(
            "{summary}. Whether it keeps messages as large and as long as {unread} is not known: the configs can't be read. Grant \
             the operator DescribeConfigs there"
        );
    }
    if !seen.cluster.groups.contains_key(group) {
        return format!(
            "{summary}, once there is such a group: Kafka lists none of that name. If its consumers run, their group.id is not \
             spec.groupId (see status.broker.groupsWithoutDLQ), or the operator lacks Describe on the group"
        );
    }
    if seen.sources.is_empty() {
        return format!(
            "{summary}. No topic is seen that {group} reads, so sizes and retention are not compared: it reads none, or the \
             operator lacks Describe there"
        );
    }
    summary
}

/// Whether there is nothing to do but wait until Strimzi's topic operator has done its part, or brokers are back.
fn awaits_others(object: &ShareGroupDLQ, topic: &Finding, actions: &[Action]) -> bool {
    let is_theirs = object.spec.topic.provisioner == Provisioner::KafkaTopic || topic.reason == Reason::UnderReplicated;
    is_theirs && topic.outlook == Outlook::Waiting && !actions.iter().any(Action::concerns_topic)
}

fn supported(object: &ShareGroupDLQ, seen: &Seen) -> Finding {
    let level = seen.cluster.share_version;
    match losses::by(Cause::ShareVersion, object, seen) {
        Some(loss) => Finding::stuck(Reason::ShareVersionTooLow, loss.to_string()),
        None => Finding::good(Reason::Supported, format!("share.version is {level}, every broker answers")),
    }
}

/// Another cluster behind the same address is not touched before somebody says that it is meant.
fn other_cluster(object: &ShareGroupDLQ, seen: &Seen) -> Option<Finding> {
    let known = object.status.as_ref()?.broker.as_ref()?.cluster_id.as_ref()?;
    let id = &seen.cluster.id;
    if known == id || object.annotations().get(ACCEPT_CLUSTER) == Some(id) {
        return None;
    }
    let (name, namespace) = (object.name_any(), object.namespace().unwrap_or_default());
    Some(Finding::stuck(
        Reason::ClusterChanged,
        format!(
            "the Kafka cluster is {id}, it was {known}: nothing is changed there. If that is meant: \
             kubectl annotate sharegroupdlq {name} -n {namespace} --overwrite {AS_CLI} {ACCEPT_CLUSTER}={id}"
        ),
    ))
}

fn hold(object: &ShareGroupDLQ, observed: &Observed) -> Option<Hold> {
    let winner = observed.peers.iter().find_map(|peer| match peer {
        Peer::Rival { name, wins: true, .. } => Some(Hold::Rival(name.clone())),
        _ => None,
    });
    winner.or(object.spec.suspend.then_some(Hold::Suspended))
}

fn conflict(hold: &Hold) -> Option<Finding> {
    let Hold::Rival(winner) = hold else { return None };
    let message = format!(
        "{winner} is older and has the same group of the same Kafka cluster, so nothing is changed for this one. \
         Delete this one: that removes nothing in Kafka. Or it takes over once the older one is gone"
    );
    Some(Finding::stuck(Reason::ResourceConflict, message))
}

fn broker_status(object: &ShareGroupDLQ, observed: &Observed, seen: &Seen) -> BrokerStatus {
    let cluster = &seen.cluster;
    BrokerStatus {
        cluster_id: Some(cluster.id.clone()),
        share_version: Some(cluster.share_version.into()),
        topic_name_prefix: Some(topic_name::prefix(&cluster.brokers, &observed.required_prefix).to_owned()),
        auto_create_topics: Some(cluster.brokers.values().all(|broker| broker.auto_create)),
        ledger_topic_id: remembered_ledger(object, seen).map(topic_id_text),
        groups_without_dlq: unlisted_group::without_dlq(object, seen),
    }
}

/// What the annotation that accepts another ledger says where there is none any more: of that one alone, as the next may be lost too.
pub(super) fn none_after(lost: TopicId) -> String {
    format!("none-after-{}", topic_id_text(lost))
}

/// What was told before of the cluster that is seen now: another one that was accepted since has other topics.
fn told_of<'o>(object: &'o ShareGroupDLQ, seen: &Seen) -> Option<&'o ShareGroupDLQStatus> {
    let cluster = |status: &&ShareGroupDLQStatus| status.broker.as_ref()?.cluster_id.clone();
    object.status.as_ref().filter(|status| cluster(status).is_none_or(|id| id == seen.cluster.id))
}

/// The ledger as it was first seen, until a user accepts another: a new one knows nothing of what was replayed before.
pub(super) fn remembered_ledger(object: &ShareGroupDLQ, seen: &Seen) -> Option<TopicId> {
    let found = seen.cluster.ledger;
    let broker = told_of(object, seen).and_then(|status| status.broker.as_ref());
    let before = broker.and_then(|broker| parse_topic_id(broker.ledger_topic_id.as_deref()?));
    if seen.cluster.hidden_ledger.is_some() {
        return before;
    }
    let accepted = object.annotations().get(ACCEPT_LEDGER).is_some_and(|id| match found {
        Some(found) => parse_topic_id(id) == Some(found),
        None => before.is_some_and(|lost| *id == none_after(lost)),
    });
    if accepted { found } else { before.or(found) }
}

/// In whole seconds, as Kubernetes keeps times: a finer one would differ from what was written.
pub(super) fn time(milliseconds: i64) -> Option<Time> {
    jiff::Timestamp::from_second(milliseconds.div_euclid(1000)).ok().map(Time)
}
