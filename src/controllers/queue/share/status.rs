//! Builds the status from the plan and its result, and writes it.

use super::apply::Applied;
use super::plan::{Checks, KafkaAction, Plan};
use crate::api::{
    BrokerStatus, Recording, ShareGroupDLQ, ShareGroupDLQStatus, Time, TopicOrigin, TopicStatus,
};
use crate::controllers::context::Context;
use crate::controllers::queue::common::status::set_conditions;
use crate::kafka::topic_id_text;
use crate::runtime::apply_status;
use kube::ResourceExt;
use std::collections::BTreeSet;

/// The status lists what Redrive has changed in Kafka, so it is written even if the object was
/// edited meanwhile. A former leader gets a conflict instead of replacing the list of a newer spec.
pub async fn write(
    context: &Context,
    object: &ShareGroupDLQ,
    status: &ShareGroupDLQStatus,
) -> Result<ShareGroupDLQ, kube::Error> {
    let conflict =
        match apply_status(&context.client, object, object.resource_version(), status).await {
            Err(kube::Error::Api(response)) if response.is_conflict() => response,
            result => return result,
        };

    let api = context.namespaced::<ShareGroupDLQ>(&object.namespace().unwrap_or_default());
    let stored = api.get(&object.name_any()).await?.status;
    if stored.is_some_and(|stored| stored.observed_generation > status.observed_generation) {
        return Err(kube::Error::Api(conflict));
    }
    apply_status(&context.client, object, None, status).await
}

/// Returns the desired status.
pub fn build(object: &ShareGroupDLQ, plan: &Plan, applied: &Applied) -> ShareGroupDLQStatus {
    build_at(object, plan, applied, &Time(jiff::Timestamp::now()))
}

pub fn final_checks(plan: &Plan, applied: &Applied) -> Checks {
    match &applied.failure {
        Some((action, error)) => plan.checks.clone().after_failure(action, error),
        None => plan.checks.clone(),
    }
}

fn build_at(
    object: &ShareGroupDLQ,
    plan: &Plan,
    applied: &Applied,
    now: &Time,
) -> ShareGroupDLQStatus {
    let checks = final_checks(plan, applied);
    let mut status = object.status.clone().unwrap_or_default();
    set_conditions(&mut status, &checks, object.metadata.generation, now);
    if let Some(broker) = &plan.broker {
        // Include a ledger that this pass created, so that recording it does not take another
        // status write.
        let ledger_topic_id = broker
            .ledger_topic_id
            .clone()
            .or(applied.ledger.map(topic_id_text));
        status.broker = Some(BrokerStatus {
            ledger_topic_id,
            ..broker.clone()
        });
    }
    status.topic = topic(status.topic, plan, applied);
    status.recording = recording(status.recording, plan, applied);
    status.backlog = plan.backlog.apply(status.backlog);
    status.retained_by = plan.retained_by.apply(status.retained_by);
    plan.stages.apply(object, &mut status);
    status.sources = plan.sources.clone().unwrap_or(status.sources);
    status.group_configs = group_configs(status.group_configs, plan, applied);
    status
}

fn topic(before: Option<TopicStatus>, plan: &Plan, applied: &Applied) -> Option<TopicStatus> {
    if let Some((name, id)) = plan.created_topic().zip(applied.created) {
        return Some(TopicStatus {
            name: name.to_owned(),
            id: Some(topic_id_text(id)),
            origin: Some(TopicOrigin::Created),
            ..Default::default()
        });
    }
    // The failed action may or may not have changed the topic, and later actions did not run.
    let mut unfinished = plan.actions.iter().skip(applied.completed);
    if applied.failure.is_some() && unfinished.any(KafkaAction::concerns_topic) {
        return before;
    }
    plan.topic.apply(before)
}

/// The plan counts on its actions to start the recording.
fn recording(
    before: Option<Box<Recording>>,
    plan: &Plan,
    applied: &Applied,
) -> Option<Box<Recording>> {
    let Some(mut planned) = plan.recording.clone() else {
        return before;
    };
    if applied.failure.is_some() && before.is_none_or(|before| before.since.is_none()) {
        planned.since = None;
    }
    Some(planned)
}

/// A failed change may still have taken effect, so after a failure both the old and the new names
/// are tracked.
fn group_configs(before: Vec<String>, plan: &Plan, applied: &Applied) -> Vec<String> {
    match (&plan.group_configs, &applied.failure) {
        (None, _) => before,
        (Some(planned), None) => planned.clone(),
        (Some(planned), Some(_)) => planned
            .iter()
            .cloned()
            .chain(before)
            .collect::<BTreeSet<_>>()
            .into_iter()
            .collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::Condition;
    use crate::api::conditions::{self, ConditionStatus};
    use crate::controllers::queue::share::observe::snapshot::KafkaObservation;
    use crate::controllers::queue::share::plan::{fixtures, plan};
    use crate::kafka::admin::{AdminError, BrokerError};
    use jiff::{SignedDuration, Timestamp};

    fn at(second: i64) -> Time {
        Time(Timestamp::UNIX_EPOCH + SignedDuration::from_secs(second))
    }

    fn status_of(object: &ShareGroupDLQ, applied: &Applied, second: i64) -> ShareGroupDLQStatus {
        let plan = plan(object, &fixtures::in_sync());
        build_at(object, &plan, applied, &at(second))
    }

    #[test]
    fn idle_status_is_stable() -> Result<(), serde_json::Error> {
        let mut object = fixtures::object();
        let written = serde_json::to_value(status_of(&object, &Applied::default(), 1))?;
        object.status = Some(serde_json::from_value(written)?);
        assert_eq!(
            Some(status_of(&object, &Applied::default(), 1000)),
            object.status
        );
        assert!(conditions::is_true(
            &object.status.unwrap_or_default().conditions,
            conditions::READY
        ));
        Ok(())
    }

    #[test]
    fn warning_survives_kafka_outage() {
        let mut object = fixtures::object();
        let degraded = |object: &ShareGroupDLQ| {
            let plan = plan(object, &fixtures::unreachable());
            let status = build_at(object, &plan, &Applied::default(), &at(2));
            conditions::find(&status.conditions, conditions::DEGRADED).cloned()
        };
        let content = |condition: Option<Condition>| {
            condition.map(|condition| (condition.status, condition.reason))
        };
        assert_eq!(
            content(degraded(&object)),
            Some(("Unknown".into(), "KafkaUnreachable".into()))
        );
        let conditions = &mut object.status.get_or_insert_default().conditions;
        conditions::set(
            conditions,
            conditions::DEGRADED,
            ConditionStatus::True,
            "LedgerLost",
            "why",
            Some(1),
            &at(1),
        );
        let before = conditions::find(conditions, conditions::DEGRADED).cloned();
        assert_eq!(degraded(&object), before);
    }

    #[test]
    fn failed_change_keeps_topic_status() {
        let mut object = fixtures::object();
        let mut observed = fixtures::in_sync();
        object.spec.topic.adopt = true;
        object.spec.topic.partitions = Some(6);
        let KafkaObservation::Reached(kafka) = &mut observed.kafka else {
            panic!("expected Kafka to be reachable")
        };
        kafka.topic_configs = Some(Ok(fixtures::configs(&[])));
        let plan = plan(&object, &observed);
        let origin = |applied: &Applied| {
            build_at(&object, &plan, applied, &at(1))
                .topic
                .and_then(|topic| topic.origin)
        };
        assert_eq!(
            origin(&Applied {
                completed: plan.actions.len(),
                ..Applied::default()
            }),
            Some(TopicOrigin::Adopted)
        );
        let rejected = AdminError::Rejected {
            action: "".into(),
            broker_error: BrokerError {
                code: 29,
                message: String::new(),
            },
        };
        let failure = Some((plan.actions[0].clone(), rejected.into()));
        assert_eq!(
            origin(&Applied {
                failure,
                ..Applied::default()
            }),
            None
        );
    }

    #[test]
    fn created_topic_is_recorded_with_its_id() {
        let object = fixtures::object();
        let observed = fixtures::without_topic();
        let plan = plan(&object, &observed);
        let applied = Applied {
            created: Some(fixtures::TOPIC_ID),
            completed: 1,
            ..Default::default()
        };
        let status = build_at(&object, &plan, &applied, &at(1));
        let topic = status.topic.unwrap_or_default();
        assert_eq!(
            (topic.name.as_str(), topic.origin),
            ("dlq.orders", Some(TopicOrigin::Created))
        );
        assert_eq!(topic.id, Some(topic_id_text(fixtures::TOPIC_ID)));
    }
}
