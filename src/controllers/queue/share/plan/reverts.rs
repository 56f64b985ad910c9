//! Detects a dead-letter config that another client keeps reverting. Each reconcile restores it, so
//! the queue looks healthy, but brokers drop dead letters from each revert until the next
//! reconcile.

use super::{Check, Checks, KafkaAction, Reason};
use crate::api::{Condition, Provisioner, ShareGroupDLQ, conditions};
use crate::connect::strimzi::client::KafkaTopicLookup;
use crate::controllers::queue::share::observe::snapshot::{KafkaState, ShareQueueObservation};
use crate::kafka::admin::ConfigChange;
use crate::kafka::config;

const MINUTE_MS: i64 = 60_000;
/// The number of restores within [`WINDOW_MS`] that counts as a pattern. Two could be a user who
/// tries a change twice.
const THRESHOLD: usize = 3;
/// The window covers tools that run as rarely as every 30 minutes. Strimzi's Topic Operator runs
/// every 2 minutes.
const WINDOW_MS: i64 = 75 * MINUTE_MS;
/// The shortest quiet period. It outlasts the 5 minutes that the alert waits.
const MIN_QUIET_MS: i64 = 10 * MINUTE_MS;
/// The configs without which brokers drop dead letters or their payloads, the most harmful first.
const DEAD_LETTER_CONFIGS: [&str; 4] = [
    config::DLQ_ENABLED,
    config::CLEANUP,
    config::TOPIC_NAME,
    config::COPY_RECORD,
];

/// The dead-letter configs that Redrive restored for the current spec.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Restores {
    topic: History,
    group: History,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct History {
    /// The times of the last [`THRESHOLD`] restores, oldest first, in milliseconds since the epoch.
    times: Vec<i64>,
    /// The config that was written last.
    config: Option<ConfigChange>,
}

impl Restores {
    /// Continues from the status, so that a restart or failover does not report the queue as Ready.
    pub fn resume(object: &ShareGroupDLQ, now: i64) -> Self {
        let history = |type_| match reported(object, type_) {
            Some(_) => History {
                times: vec![now; THRESHOLD],
                config: None,
            },
            None => History::default(),
        };
        Self {
            topic: history(conditions::TOPIC_READY),
            group: history(conditions::GROUP_CONFIGURED),
        }
    }

    /// Records a completed action.
    pub fn record(&mut self, action: &KafkaAction, now: i64) {
        match action {
            KafkaAction::AlterTopic { changes, drift, .. } => {
                self.topic.record(changes, *drift, now)
            }
            KafkaAction::ApplyKafkaTopic(desired) => {
                self.topic
                    .record(&desired.config_changes, desired.drift, now)
            }
            KafkaAction::AlterGroup { changes, drift, .. } => {
                self.group.record(changes, *drift, now)
            }
            _ => {}
        }
    }
}

impl History {
    fn record(&mut self, changes: &[ConfigChange], drift: bool, now: i64) {
        let written = DEAD_LETTER_CONFIGS
            .iter()
            .find_map(|name| changes.iter().find(|change| change.name == *name));
        let Some(written) = written else { return };
        // A config that is reverted before Redrive sees it applied does not count as drift, but it
        // is written twice.
        let is_restore = drift || self.config.as_ref() == Some(written);
        self.config = Some(written.clone());
        if !is_restore {
            return;
        }
        let has_recovered =
            quiet_period(&self.times).is_some() && self.unfinished_quiet_period(now).is_none();
        if has_recovered {
            self.times.clear();
        }
        if self.times.len() == THRESHOLD {
            self.times.remove(0);
        }
        self.times.push(now);
    }

    /// Returns the length of the quiet period while the config counts as being reverted.
    fn unfinished_quiet_period(&self, now: i64) -> Option<i64> {
        let last = self.times.last()?;
        quiet_period(&self.times).filter(|quiet| now - last < *quiet)
    }
}

/// If the restores are a pattern, returns how long the config must stay untouched for the pattern
/// to end. That is twice the longest interval, so that the queue does not become Ready between two
/// runs of a slow tool.
fn quiet_period(times: &[i64]) -> Option<i64> {
    if times.len() < THRESHOLD || times.last()? - times.first()? > WINDOW_MS {
        return None;
    }
    let longest_interval = times
        .array_windows()
        .map(|[before, after]| after - before)
        .max()?;
    Some((2 * longest_interval).clamp(MIN_QUIET_MS, WINDOW_MS))
}

/// Returns the condition if it reports a reverted config for the current spec.
pub fn reported<'a>(object: &'a ShareGroupDLQ, type_: &str) -> Option<&'a Condition> {
    conditions::find(object.conditions(), type_).filter(|condition| {
        condition.reason == Reason::ConfigReverted.to_string()
            && condition.observed_generation == object.metadata.generation
    })
}

/// Fails the check of a topic or group whose config keeps being reverted. The plan's actions still
/// restore it.
pub fn report(
    checks: Checks,
    object: &ShareGroupDLQ,
    observed: &ShareQueueObservation,
    kafka: &KafkaState,
) -> Checks {
    let check = |check: Check, type_: &str, history: &History| {
        // A restore in flight must not change the reason, because that would reset the alert's
        // timer.
        let is_replaceable = check.is_true() || check.reason == Reason::Changing;
        if !is_replaceable {
            return check;
        }
        let Some(quiet) = history.unfinished_quiet_period(observed.now) else {
            return check;
        };

        let message = match (&history.config, reported(object, type_)) {
            (Some(config), _) => message(object, kafka, type_, config, quiet),
            (None, Some(before)) => before.message.clone(),
            (None, None) => return check,
        };
        Check::stalled(Reason::ConfigReverted, message)
    };
    let restores = &observed.recent.restores;
    Checks {
        topic: check(checks.topic, conditions::TOPIC_READY, &restores.topic),
        group: check(checks.group, conditions::GROUP_CONFIGURED, &restores.group),
        ..checks
    }
}

fn message(
    object: &ShareGroupDLQ,
    kafka: &KafkaState,
    type_: &str,
    config: &ConfigChange,
    quiet: i64,
) -> String {
    let setting = super::format_changes(std::slice::from_ref(config));
    let (resource, remedy) = if type_ == conditions::GROUP_CONFIGURED {
        let remedy = format!(
            "Find the tool or script that manages the group's configs, and set {setting} there"
        );
        (format!("group {}", object.spec.group_id), remedy)
    } else {
        (
            format!("topic {}", kafka.topic_name),
            topic_remedy(object, kafka, &setting),
        )
    };
    let harm = if config.name == config::COPY_RECORD {
        "ignore spec.copyRecords"
    } else {
        "drop dead letters"
    };
    format!(
        "another client keeps reverting {} of {resource}. Redrive restores it each time, but \
         until it does, brokers {harm}. {remedy}. This clears after {} minutes without a revert, \
         or when the spec changes",
        config.name,
        (quiet + MINUTE_MS - 1) / MINUTE_MS
    )
}

fn topic_remedy(object: &ShareGroupDLQ, kafka: &KafkaState, setting: &str) -> String {
    if let Some(Ok(KafkaTopicLookup::Found { topic, .. })) = &kafka.kafka_topic {
        return format!(
            "Set {setting} in the manifest from which KafkaTopic {} is applied, for example in Git",
            topic.name
        );
    }
    let remedy = format!(
        "Set {setting} in the tool that manages the topic, such as Terraform or a Strimzi \
         KafkaTopic"
    );
    if object.spec.topic.provisioner == Provisioner::KafkaTopic {
        return remedy;
    }
    let requirement = match object.spec.kafka.strimzi_cluster {
        Some(_) => {
            "the operator may get and list kafkatopics in this namespace and in the Kafka cluster's"
        }
        None => "spec.kafka.strimziCluster is set",
    };
    format!("{remedy}. Redrive can find a KafkaTopic only if {requirement}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::conditions::ConditionStatus;
    use crate::controllers::queue::common::plan::to_time;
    use crate::controllers::queue::share::plan::{Plan, fixtures, plan};

    fn alter_topic(name: &str, drift: bool) -> KafkaAction {
        KafkaAction::AlterTopic {
            topic: "dlq.orders".into(),
            changes: vec![ConfigChange::set(name, "true")],
            drift,
        }
    }

    fn restored(action: &KafkaAction, minutes: &[i64]) -> Restores {
        let mut restores = Restores::default();
        for minute in minutes.iter() {
            restores.record(action, minute * MINUTE_MS);
        }
        restores
    }

    fn plan_at(object: &ShareGroupDLQ, kafka: KafkaState, restores: Restores, minute: i64) -> Plan {
        let mut observed = fixtures::observed(kafka);
        observed.recent.restores = restores;
        observed.now = minute * MINUTE_MS;
        plan(object, &observed)
    }

    fn ready_at(restores: Restores, minute: i64) -> Check {
        plan_at(&fixtures::object(), fixtures::kafka(), restores, minute)
            .checks
            .ready()
    }

    #[test]
    fn repeated_restores_fail_until_quiet() {
        for (name, minutes, now, is_reverted) in [
            ("one drift", &[0][..], 0, false),
            ("two drifts", &[0, 2], 2, false),
            ("Strimzi", &[0, 2, 4], 13, true),
            ("Strimzi, fixed", &[0, 2, 4], 14, false),
            ("Strimzi, for long", &[0, 2, 4, 6, 8, 10], 19, true),
            ("between runs of a slow tool", &[0, 30, 60], 95, true),
            ("slow tool, fixed", &[0, 30, 60], 120, false),
            ("unrelated drifts", &[0, 40, 80], 80, false),
            ("one drift after recovery", &[0, 2, 4, 20], 20, false),
        ] {
            let ready = ready_at(
                restored(&alter_topic(config::DLQ_ENABLED, true), minutes),
                now,
            );
            assert_eq!(
                ready.reason == Reason::ConfigReverted,
                is_reverted,
                "{name}"
            );
        }
    }

    #[test]
    fn only_restores_of_dead_letter_configs_count() {
        assert!(
            ready_at(
                restored(&alter_topic(config::RETENTION, true), &[0, 1, 2]),
                2
            )
            .is_true()
        );
        let never_seen_applied = alter_topic(config::DLQ_ENABLED, false);
        assert!(
            ready_at(restored(&never_seen_applied, &[0, 1, 2]), 2).is_true(),
            "the first write is no restore"
        );
        assert_eq!(
            ready_at(restored(&never_seen_applied, &[0, 1, 2, 3]), 3).reason,
            Reason::ConfigReverted
        );
    }

    #[test]
    fn reverted_group_config_is_named() {
        let changes = vec![ConfigChange::set(config::TOPIC_NAME, "dlq.orders")];
        let ready = ready_at(
            restored(
                &KafkaAction::AlterGroup {
                    group: "orders".into(),
                    changes,
                    drift: true,
                },
                &[0, 1, 2],
            ),
            2,
        );
        assert_eq!(ready.reason, Reason::ConfigReverted);
        assert!(
            ready
                .message
                .contains("errors.deadletterqueue.topic.name=dlq.orders"),
            "{}",
            ready.message
        );
    }

    #[test]
    fn restoring_continues_under_the_same_reason() {
        let mut object = fixtures::object();
        object.spec.topic.adopt = true;
        let kafka = KafkaState {
            topic_configs: Some(Ok(fixtures::configs(&[]))),
            ..fixtures::kafka()
        };
        let plan = plan_at(
            &object,
            kafka,
            restored(&alter_topic(config::DLQ_ENABLED, true), &[0, 2, 4]),
            6,
        );
        assert_eq!(plan.checks.ready().reason, Reason::ConfigReverted);
        assert!(
            matches!(plan.actions[..], [KafkaAction::AlterTopic { .. }]),
            "{:?}",
            plan.actions
        );
    }

    #[test]
    fn reason_survives_restart_but_not_new_spec() {
        let mut object = fixtures::object();
        let conditions = &mut object.status.get_or_insert_default().conditions;
        let time = to_time(0).expect("a time");
        conditions::set(
            conditions,
            conditions::TOPIC_READY,
            ConditionStatus::False,
            "ConfigReverted",
            "why",
            Some(1),
            &time,
        );
        let ready = |object: &ShareGroupDLQ, minute| {
            plan_at(
                object,
                fixtures::kafka(),
                Restores::resume(object, 0),
                minute,
            )
            .checks
            .ready()
        };
        assert_eq!(
            ready(&object, 9),
            Check::stalled(Reason::ConfigReverted, "why")
        );
        assert!(ready(&object, 10).is_true());
        object.metadata.generation = Some(2);
        assert!(ready(&object, 0).is_true());
    }
}
