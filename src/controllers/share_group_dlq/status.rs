//! Tells what was found and done: the status, written only if it says anything new, and then Events of it.

use super::CONTROLLER;
use super::apply::Applied;
use super::plan::{Action, Next, Plan, Reason, StatusPart, Verdict, is_pending};
use crate::api::conditions::{self, ConditionStatus};
use crate::api::{BrokerStatus, Condition, ShareGroupDLQ, ShareGroupDLQStatus, Time, TopicOrigin, TopicStatus};
use crate::controllers::context::Context;
use crate::kafka::topic_id_text;
use crate::runtime::apply_status;
use kube::Resource;
use std::collections::BTreeSet;

/// Writes the status where it differs from what was `told`, by one server-side apply. Returns the object as written.
pub async fn report(
    context: &Context,
    object: &ShareGroupDLQ,
    told: Option<&ShareGroupDLQStatus>,
    plan: &Plan,
    applied: &Applied,
) -> Result<Option<ShareGroupDLQ>, kube::Error> {
    let verdict = verdict(plan, applied);
    count(context, &verdict);
    let status = status(object, plan, applied);
    let written = match told == Some(&status) {
        true => None,
        false => Some(apply_status(&context.client, object, None, &status).await?),
    };
    let condition = |type_| conditions::find(&status.conditions, type_);
    // A warning that Ready shows has its Event by Degraded.
    let reason = verdict.ready().reason;
    let has_event = !is_pending(reason) && !Reason::GRAVE.contains(&reason);
    if let Some(ready) = condition(conditions::READY).filter(|_| has_event) {
        tell(context, object, told, ready, plan.next == Next::BackOff);
    }
    if let Some(degraded) = condition(conditions::DEGRADED) {
        warn(context, object, told, degraded);
    }
    Ok(written)
}

/// The status as it is to be.
pub fn status(object: &ShareGroupDLQ, plan: &Plan, applied: &Applied) -> ShareGroupDLQStatus {
    status_at(object, plan, applied, &Time(jiff::Timestamp::now()))
}

fn verdict(plan: &Plan, applied: &Applied) -> Verdict {
    match &applied.failure {
        Some((action, error)) => plan.verdict.clone().after_failure(action, error),
        None => plan.verdict.clone(),
    }
}

/// What differs from the one before only in times can't come about: times of conditions move with their status alone.
fn status_at(object: &ShareGroupDLQ, plan: &Plan, applied: &Applied, now: &Time) -> ShareGroupDLQStatus {
    let verdict = verdict(plan, applied);
    let mut status = object.status.clone().unwrap_or_default();
    let generation = object.metadata.generation;
    status.observed_generation = generation;
    let degraded = conditions::find(&status.conditions, conditions::DEGRADED);
    let is_known = degraded.is_some_and(|before| before.status != "Unknown");
    for told in verdict.conditions() {
        // A warning stands until Kafka can be looked at again.
        if is_known && told.type_ == conditions::DEGRADED && told.status == ConditionStatus::Unknown {
            continue;
        }
        conditions::set(&mut status.conditions, told.type_, told.status, told.reason, &told.message, generation, now);
    }
    if let Some(broker) = &plan.broker {
        // One that was made on the way is told at once: idle objects are not to be written for it.
        let ledger_topic_id = broker.ledger_topic_id.clone().or(applied.ledger.map(topic_id_text));
        status.broker = Some(BrokerStatus { ledger_topic_id, ..broker.clone() });
    }
    status.topic = topic(status.topic, plan, applied);
    status.backlog = updated(status.backlog, &plan.backlog);
    status.retained_by = updated(status.retained_by, &plan.retained_by);
    status.sources = plan.sources.clone().unwrap_or(status.sources);
    status.group_configs = group_configs(status.group_configs, plan, applied);
    status
}

fn topic(before: Option<TopicStatus>, plan: &Plan, applied: &Applied) -> Option<TopicStatus> {
    if let Some((name, id)) = plan.created_topic().zip(applied.created) {
        let (name, id) = (name.to_owned(), Some(topic_id_text(id)));
        return Some(TopicStatus { name, id, origin: Some(TopicOrigin::Created), ..Default::default() });
    }
    // Of what failed it is not known whether the topic was changed; what comes after that was not done.
    let undone = plan.actions.iter().skip(applied.done);
    match applied.failure.is_some() && undone.into_iter().any(Action::concerns_topic) {
        true => before,
        false => updated(before, &plan.topic),
    }
}

/// Where a change failed it may have been made all the same: then both count.
fn group_configs(before: Vec<String>, plan: &Plan, applied: &Applied) -> Vec<String> {
    match (&plan.group_configs, &applied.failure) {
        (None, _) => before,
        (Some(now), None) => now.clone(),
        (Some(now), Some(_)) => now.iter().cloned().chain(before).collect::<BTreeSet<_>>().into_iter().collect(),
    }
}

fn updated<T: Clone>(before: Option<T>, told: &StatusPart<T>) -> Option<T> {
    match told {
        StatusPart::AsBefore => before,
        StatusPart::Gone => None,
        StatusPart::Now(now) => Some(now.clone()),
    }
}

fn count(context: &Context, verdict: &Verdict) {
    let ready = verdict.ready();
    if !ready.is_true() && !is_pending(ready.reason) {
        context.metrics.failed(CONTROLLER, &ready.reason.to_string());
    }
}

/// An Event when Ready says something else, and again for each failed look while Kafka is away: those count up one series.
fn tell(context: &Context, object: &ShareGroupDLQ, told: Option<&ShareGroupDLQStatus>, ready: &Condition, again: bool) {
    let is_good = ready.status == "True";
    if !again && !is_news(told, ready, is_good) {
        return;
    }
    let (object, reason, message) = (object.object_ref(&()), &ready.reason, ready.message.as_str());
    match is_good {
        true => context.events.normal(&object, reason, "Reconcile", message),
        false if again => context.events.trouble(&object, reason, "Reconcile", message),
        false => context.events.warning(&object, reason, "Reconcile", message),
    }
}

/// An Event when Degraded says something else: Ready stays as it is.
fn warn(context: &Context, object: &ShareGroupDLQ, told: Option<&ShareGroupDLQStatus>, degraded: &Condition) {
    if degraded.status == "True" && is_news(told, degraded, false) {
        context.events.warning(&object.object_ref(&()), &degraded.reason, "Warn", degraded.message.as_str());
    }
}

/// An object in which all is well from the first has Events of what was made for it.
fn is_news(told: Option<&ShareGroupDLQStatus>, now: &Condition, is_good: bool) -> bool {
    let before = told.and_then(|status| conditions::find(&status.conditions, &now.type_));
    before.map_or(!is_good, |before| words(before) != words(now))
}

fn words(condition: &Condition) -> [&str; 3] {
    [&condition.status, &condition.reason, &condition.message]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controllers::share_group_dlq::observe::snapshot::KafkaSeen;
    use crate::controllers::share_group_dlq::plan::{fixtures, plan};
    use crate::kafka::admin::{AdminError, Refusal};
    use jiff::{SignedDuration, Timestamp};

    fn at(second: i64) -> Time {
        Time(Timestamp::UNIX_EPOCH + SignedDuration::from_secs(second))
    }

    fn told(object: &ShareGroupDLQ, applied: &Applied, second: i64) -> ShareGroupDLQStatus {
        let plan = plan(object, &fixtures::in_order());
        status_at(object, &plan, applied, &at(second))
    }

    #[test]
    fn an_idle_object_has_the_same_status_later() -> Result<(), serde_json::Error> {
        let mut object = fixtures::object();
        let written = serde_json::to_value(told(&object, &Applied::default(), 1))?;
        object.status = Some(serde_json::from_value(written)?);
        assert_eq!(Some(told(&object, &Applied::default(), 1000)), object.status);
        assert!(conditions::is_true(&object.status.unwrap_or_default().conditions, conditions::READY));
        Ok(())
    }

    #[test]
    fn a_warning_stays_told_while_kafka_is_away() {
        let mut object = fixtures::object();
        let degraded = |object: &ShareGroupDLQ| {
            let plan = plan(object, &fixtures::unreachable());
            let status = status_at(object, &plan, &Applied::default(), &at(2));
            conditions::find(&status.conditions, conditions::DEGRADED).cloned()
        };
        let words = |told: Option<Condition>| told.map(|told| (told.status, told.reason));
        assert_eq!(words(degraded(&object)), Some(("Unknown".into(), "KafkaUnreachable".into())));
        let conditions = &mut object.status.get_or_insert_default().conditions;
        conditions::set(conditions, conditions::DEGRADED, ConditionStatus::True, "LedgerLost", "why", Some(1), &at(1));
        let before = conditions::find(conditions, conditions::DEGRADED).cloned();
        assert_eq!(degraded(&object), before);
    }

    #[test]
    fn a_topic_whose_change_was_not_reached_stays_as_it_was_told() {
        let (mut object, mut observed) = (fixtures::object(), fixtures::in_order());
        object.spec.topic.adopt = true;
        object.spec.topic.partitions = Some(6);
        let KafkaSeen::Seen(seen) = &mut observed.kafka else { panic!("Kafka was seen") };
        seen.topic_configs = Some(Ok(fixtures::configs(&[])));
        let plan = plan(&object, &observed);
        let told = |applied: &Applied| status_at(&object, &plan, applied, &at(1)).topic.and_then(|topic| topic.origin);
        assert_eq!(told(&Applied { done: plan.actions.len(), ..Applied::default() }), Some(TopicOrigin::Adopted));
        let refused = AdminError::Refused { action: "".into(), refusal: Refusal { code: 29, message: String::new() } };
        let failure = Some((plan.actions[0].clone(), refused.into()));
        assert_eq!(told(&Applied { failure, ..Applied::default() }), None);
    }

    #[test]
    fn a_created_topic_is_known_by_its_id() {
        let (object, observed) = (fixtures::object(), fixtures::without_topic());
        let plan = plan(&object, &observed);
        let applied = Applied { created: Some(fixtures::TOPIC_ID), done: 1, ..Default::default() };
        let status = status_at(&object, &plan, &applied, &at(1));
        let topic = status.topic.unwrap_or_default();
        assert_eq!((topic.name.as_str(), topic.origin), ("dlq.orders", Some(TopicOrigin::Created)));
        assert_eq!(topic.id, Some(topic_id_text(fixtures::TOPIC_ID)));
    }
}
