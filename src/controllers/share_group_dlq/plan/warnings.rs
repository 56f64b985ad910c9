//! What does not make the object unready, but may lose dead letters or surprise.

use super::{Reason, Warning, cycle, limits, losses, replicas, unlisted_group};
use crate::api::{ACCEPT_LEDGER, AS_CLI, ShareGroupDLQ};
use crate::controllers::share_group_dlq::observe::related_objects::Peer;
use crate::controllers::share_group_dlq::observe::snapshot::{Observed, Seen};
use crate::kafka::config;
use crate::kafka::topic_id_text;
use crate::queue::internal_topics::Needed;
use crate::queue::loss::{Cause, grant_command};
use kube::ResourceExt;
use std::collections::{BTreeMap, BTreeSet};

/// The gravest first: its reason is the condition's.
pub fn of(object: &ShareGroupDLQ, observed: &Observed, seen: &Seen) -> Vec<Warning> {
    let rules = [
        barred(object, seen),
        unmade(seen, Reason::InternalTopicMissing, &[Needed::GroupOffsets, Needed::ShareState, Needed::Transactions]),
        unlisted_group::warning(object, observed, seen),
        ledger_lost(object, seen),
        unmade(seen, Reason::LedgerUnavailable, &[Needed::Ledger]),
        ledger_hidden(seen),
        sources_hidden(object, seen),
        replicas::lagging(seen),
        acls_hidden(seen),
        doubted(object, seen),
        prefixes_differ(seen),
        going_round(object, seen),
        limits::expiring(seen),
        exposed(seen),
        limits::smaller(object, seen),
        limits::briefer(seen),
        shared(object, observed, seen),
    ];
    rules.into_iter().flatten().collect()
}

fn going_round(object: &ShareGroupDLQ, seen: &Seen) -> Option<Warning> {
    let group = &object.spec.group_id;
    let others: Vec<_> =
        seen.cluster.surroundings.routes.iter().filter(|route| route.group != *group).cloned().collect();
    let way = cycle::back(&seen.topic_name, &seen.sources, &others)?;
    let steps = way.iter().map(|route| format!("group {} reads them, with {}", route.group, route.dead_letter_topic));
    let returns = match way.last()?.dead_letter_topic == seen.topic_name {
        true => " too".to_owned(),
        false => format!(", which {group} reads"),
    };
    Some(Warning {
        reason: Reason::DeadLetterCycle,
        message: format!(
            "dead letters of {group} go to {}; {}{returns}: a message that keeps failing goes round without end. Give one of \
             these groups another dead-letter topic, or stop it from reading that one and delete its offsets there",
            seen.topic_name,
            steps.collect::<Vec<_>>().join("; ")
        ),
    })
}

/// Kafka does not say whether a topic that may not be described exists: that the ledger is lost would be a guess.
fn ledger_hidden(seen: &Seen) -> Option<Warning> {
    let ledger = seen.cluster.hidden_ledger.as_ref()?;
    let message = format!(
        "the operator may not describe topic {ledger}, which records what was replayed: no replay begins. Grant it \
         Describe, DescribeConfigs, Read and Write on the topic, and Create where it does not exist yet"
    );
    Some(Warning { reason: Reason::NotAuthorized, message })
}

/// One topic that may not be described hides the whole group. Topic and group are seen to all the same.
fn sources_hidden(object: &ShareGroupDLQ, seen: &Seen) -> Option<Warning> {
    let why = seen.hidden_sources.as_ref()?;
    let message = format!("what group {} reads is not known: {why}", object.spec.group_id);
    Some(Warning { reason: Reason::NotAuthorized, message })
}

fn ledger_lost(object: &ShareGroupDLQ, seen: &Seen) -> Option<Warning> {
    if seen.cluster.hidden_ledger.is_some() {
        return None;
    }
    let remembered = super::remembered_ledger(object, seen)?;
    let found = seen.cluster.ledger;
    if found == Some(remembered) {
        return None;
    }
    let way_out = found.map_or_else(|| super::none_after(remembered), topic_id_text);
    let remembered = topic_id_text(remembered);
    let way_out = format!(
        "Accept that: kubectl -n {} annotate sharegroupdlq {} --overwrite {AS_CLI} {ACCEPT_LEDGER}={way_out}",
        object.namespace().unwrap_or_default(),
        object.name_any()
    );
    Some(Warning {
        reason: Reason::LedgerLost,
        message: format!(
            "the ledger that was here had topic id {remembered} and is gone: what was replayed before is not known any \
             more, so no replay begins; once another is accepted, what was replayed before may be sent again. {way_out}"
        ),
    })
}

fn barred(object: &ShareGroupDLQ, seen: &Seen) -> Option<Warning> {
    let loss = losses::by(Cause::Barred, object, seen)?;
    Some(Warning { reason: Reason::BrokersNotAuthorized, message: loss.to_string() })
}

fn doubted(object: &ShareGroupDLQ, seen: &Seen) -> Option<Warning> {
    let (topic, cluster) = (&seen.topic_name, &seen.cluster);
    let users = cluster.surroundings.broker_users.doubted(topic, &cluster.brokers);
    (!users.is_empty() && barred(object, seen).is_none()).then(|| Warning {
        reason: Reason::BrokerRightsUnclear,
        message: format!(
            "{} may act as a broker (All on the cluster), but may not write to {topic}. If that is the brokers' user, every dead \
             letter is lost. In that case: {}",
            users.join(" or "),
            grant_command(&users, topic)
        ),
    })
}

fn unmade(seen: &Seen, reason: Reason, needed: &[Needed]) -> Option<Warning> {
    // Where a group has joined or read, the topic for that is there, though ACLs hide it.
    let is_there = |needed| match needed {
        Needed::GroupOffsets => !seen.cluster.groups.is_empty(),
        Needed::ShareState => !seen.sources.is_empty(),
        Needed::Transactions | Needed::Ledger => false,
    };
    let obstacles = seen.cluster.surroundings.obstacles.iter().filter(|of| needed.contains(&of.needed));
    let messages: Vec<_> =
        obstacles.filter(|of| of.is_certain || !is_there(of.needed)).map(|of| of.message.as_str()).collect();
    (!messages.is_empty()).then(|| Warning { reason, message: messages.join("\n") })
}

fn exposed(seen: &Seen) -> Option<Warning> {
    Some(Warning { reason: Reason::CredentialsInClearText, message: seen.cluster.exposure.clone()? })
}

fn acls_hidden(seen: &Seen) -> Option<Warning> {
    let why = seen.cluster.surroundings.broker_users.hidden()?;
    let message = format!("whether the brokers themselves may write dead letters is not known: {why}");
    Some(Warning { reason: Reason::NotAuthorized, message })
}

fn prefixes_differ(seen: &Seen) -> Option<Warning> {
    let prefixes: BTreeSet<_> = seen.cluster.brokers.values().map(|broker| broker.prefix.as_str()).collect();
    (prefixes.len() > 1).then(|| Warning {
        reason: Reason::PrefixDiffersBetweenBrokers,
        message: format!(
            "the brokers' {} differ ({}): whether a dead letter is kept may depend on the broker. Set the same on all, \
             one that the names of all dead-letter topics begin with",
            config::PREFIX,
            prefixes.iter().map(|prefix| format!("'{prefix}'")).collect::<Vec<_>>().join(", ")
        ),
    })
}

/// By a ShareGroupDLQ, or without one.
fn shared(object: &ShareGroupDLQ, observed: &Observed, seen: &Seen) -> Option<Warning> {
    let declared = observed.peers.iter().filter_map(|peer| match peer {
        Peer::Sharer { name, group, .. } => Some((group, name)),
        Peer::Rival { .. } | Peer::Unplaced { .. } => None,
    });
    let declared = declared.collect::<BTreeMap<_, _>>();
    let is_other = |group: &String| *group != object.spec.group_id && !declared.contains_key(group);
    let routes = seen.cluster.surroundings.routes.iter().filter(|route| route.dead_letter_topic == seen.topic_name);
    let undeclared = routes.map(|route| &route.group).filter(|group| is_other(group));
    let sharers = declared.values().map(ToString::to_string);
    let sharers: Vec<_> = sharers.chain(undeclared.map(|group| format!("group {group}"))).collect();
    (!sharers.is_empty()).then(|| Warning {
        reason: Reason::SharedTopic,
        message: format!(
            "{} also send dead letters to {}: the backlog counts those too. To count them apart, replay what is open, \
             then give each group a topic of its own",
            sharers.join(", "),
            seen.topic_name
        ),
    })
}
