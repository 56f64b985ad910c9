//! Keeps in-memory state for each object between reconciles, for one leadership term. Losing it
//! costs an extra reconcile. At worst, Redrive forgets that it owns a topic whose creation Kafka
//! never confirmed.

use crate::api::{ShareGroupDLQ, ShareGroupDLQStatus};
use crate::controllers::queue::share::apply::Applied;
use crate::controllers::queue::share::apply::error::CreationOutcome;
use crate::controllers::queue::share::observe::snapshot::{InSync, RecentActivity};
use crate::controllers::queue::share::plan::{Check, KafkaAction, Plan, Reason, Requeue, Restores};
use crate::runtime::NamespacedName;
use kube::ResourceExt;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::time::{Duration, Instant};

/// How long brokers may keep describing the old state after a change.
const PROPAGATION_DELAY: Duration = Duration::from_secs(3);
/// How long a topic may take to appear after an unconfirmed create request. If it appears later,
/// another client may have created it.
const CREATION_TIMEOUT: Duration = Duration::from_secs(60);

/// When Redrive changed the topic or the group.
#[derive(Clone, Copy)]
struct ChangeTime {
    at: Instant,
    /// The generation of the spec that caused the change.
    generation: Option<i64>,
}

/// A create request that Kafka did not confirm.
struct UnconfirmedCreation {
    topic: String,
    requested_at: Instant,
}

/// A value that holds only for one generation of the spec.
#[derive(Default)]
struct ForGeneration<T> {
    value: T,
    generation: Option<i64>,
}

#[derive(Default)]
struct ObjectState {
    uid: Option<String>,
    topic_changed: Option<ChangeTime>,
    group_changed: Option<ChangeTime>,
    creation: Option<UnconfirmedCreation>,
    /// What matched the spec when Kafka was last observed. The conditions lose this while Kafka is
    /// unreachable.
    in_sync: ForGeneration<InSync>,
    /// The configs that were restored to the spec's values.
    restores: Option<ForGeneration<Restores>>,
    /// The latest resourceVersion that the watch delivered.
    watched_version: u64,
    /// The last status written, kept until the watch delivers it.
    written: Option<Box<Written>>,
}

impl ObjectState {
    /// Returns the restores for the object's spec. A new spec starts over, because it may be the
    /// fix.
    fn restores(&mut self, object: &ShareGroupDLQ) -> &mut Restores {
        let generation = object.metadata.generation;
        self.restores
            .take_if(|restores| restores.generation != generation);

        let resume = || ForGeneration {
            value: Restores::resume(object, jiff::Timestamp::now().as_millisecond()),
            generation,
        };
        &mut self.restores.get_or_insert_with(resume).value
    }
}

struct Written {
    /// The resourceVersion that the write produced.
    version: u64,
    status: ShareGroupDLQStatus,
}

#[derive(Default)]
pub struct ObjectStates {
    objects: Mutex<HashMap<NamespacedName, ObjectState>>,
}

impl ObjectStates {
    /// Returns the object with the last written status, if `object` predates that write.
    pub fn latest(&self, object: &ShareGroupDLQ) -> Option<Box<ShareGroupDLQ>> {
        self.with_state(object, |state| {
            let written = state
                .written
                .as_ref()
                .filter(|written| written.version > version_of(object))?;
            let mut latest = object.with_status(written.status.clone());
            latest.metadata.resource_version = Some(written.version.to_string());
            Some(Box::new(latest))
        })
    }

    pub fn record_watch_event(&self, object: &ShareGroupDLQ) {
        self.with_state(object, |state| {
            state.watched_version = version_of(object);
            state
                .written
                .take_if(|written| written.version <= state.watched_version);
        });
    }

    pub fn record_status_write(&self, written: &ShareGroupDLQ) {
        let version = version_of(written);
        self.with_state(written, |state| {
            let status = || written.status.clone().unwrap_or_default();
            state.written = (version > state.watched_version).then(|| {
                Box::new(Written {
                    version,
                    status: status(),
                })
            });
        });
    }

    pub fn record_applied(&self, object: &ShareGroupDLQ, plan: &Plan, applied: &Applied) {
        let generation = object.metadata.generation;
        let now = Some(ChangeTime {
            at: Instant::now(),
            generation,
        });
        let completed = &plan.actions[..applied.completed];
        let is_in_sync = |check: &Check| check.is_true() || check.reason == Reason::ConfigReverted;
        let in_sync = InSync {
            topic: is_in_sync(&plan.checks.topic),
            group: is_in_sync(&plan.checks.group),
        };
        self.with_state(object, |state| {
            for action in completed {
                state
                    .restores(object)
                    .record(action, jiff::Timestamp::now().as_millisecond());
            }
            // A plan that backs off did not observe Kafka.
            if plan.requeue != Requeue::BackOff {
                state.in_sync = ForGeneration {
                    value: in_sync,
                    generation,
                };
            }
            if completed.iter().any(KafkaAction::concerns_topic) {
                state.topic_changed = now;
            }
            if completed.iter().any(KafkaAction::concerns_group) {
                state.group_changed = now;
            }
            if let Some((KafkaAction::CreateTopic(new), error)) = &applied.failure {
                state.creation = match error.creation_outcome() {
                    CreationOutcome::Unconfirmed => Some(UnconfirmedCreation {
                        topic: new.name.clone(),
                        requested_at: Instant::now(),
                    }),
                    CreationOutcome::Inconclusive => state.creation.take(),
                    CreationOutcome::Rejected => None,
                };
            }
        });
    }

    /// Returns how long brokers may still hide a change that an older spec caused. Until then, a
    /// config that the new spec has removed could look as if it needed no reset.
    pub fn wait_for_older_spec(&self, object: &ShareGroupDLQ) -> Option<Duration> {
        self.with_state(object, |state| {
            [state.topic_changed, state.group_changed]
                .into_iter()
                .flatten()
                .filter(|changed| changed.generation != object.metadata.generation)
                .filter_map(|changed| PROPAGATION_DELAY.checked_sub(changed.at.elapsed()))
                .filter(|wait| !wait.is_zero())
                .max()
        })
    }

    /// Returns the recent activity for the object's current spec.
    pub fn recent(&self, object: &ShareGroupDLQ) -> RecentActivity {
        let generation = object.metadata.generation;
        let is_recent = |changed: Option<ChangeTime>| {
            changed.is_some_and(|changed| {
                changed.at.elapsed() < PROPAGATION_DELAY && changed.generation == generation
            })
        };
        self.with_state(object, |state| {
            let restores = state.restores(object).clone();
            let creation = state
                .creation
                .as_ref()
                .filter(|creation| creation.requested_at.elapsed() < CREATION_TIMEOUT);
            let in_sync = if state.in_sync.generation == generation {
                state.in_sync.value
            } else {
                InSync::default()
            };

            RecentActivity {
                topic_changed: is_recent(state.topic_changed),
                group_changed: is_recent(state.group_changed),
                unconfirmed_creation: creation.map(|creation| creation.topic.clone()),
                in_sync,
                restores,
                ..RecentActivity::default()
            }
        })
    }

    pub fn forget(&self, namespace: &str, name: &str) {
        self.objects
            .lock()
            .remove(&NamespacedName::new(namespace, name));
    }

    /// Runs `update` on the object's state. The state is reset if the object was recreated.
    fn with_state<T>(
        &self,
        object: &ShareGroupDLQ,
        update: impl FnOnce(&mut ObjectState) -> T,
    ) -> T {
        let name = NamespacedName::of(object);
        let mut objects = self.objects.lock();
        let state = objects.entry(name).or_default();
        if state.uid != object.uid() {
            *state = ObjectState {
                uid: object.uid(),
                ..Default::default()
            };
        }
        update(state)
    }
}

/// The resourceVersions of one resource are ordered numbers (Kubernetes API concepts, since 1.35).
fn version_of(object: &ShareGroupDLQ) -> u64 {
    object
        .resource_version()
        .and_then(|version| version.parse().ok())
        .unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controllers::queue::share::plan::{fixtures, plan};
    use crate::kafka::admin::{AdminError, BrokerError};

    #[test]
    fn written_status_is_used_until_watch_catches_up() {
        let states = ObjectStates::default();
        let mut object = fixtures::object();
        object.metadata.resource_version = Some("7".into());
        let mut written = object.clone();
        written.metadata.resource_version = Some("10".into());
        written.status.get_or_insert_default().observed_generation = Some(5);
        states.record_status_write(&written);
        assert_eq!(
            states.latest(&object).and_then(|latest| latest.status),
            written.status
        );
        object.metadata.resource_version = Some("11".into());
        assert!(states.latest(&object).is_none());
        states.record_watch_event(&object);
        object.metadata.resource_version = Some("7".into());
        states.record_status_write(&written);
        assert!(
            states.latest(&object).is_none(),
            "the watch has delivered a newer version"
        );
    }

    #[test]
    fn unconfirmed_creation_is_kept_until_rejected() {
        let states = ObjectStates::default();
        let object = fixtures::object();
        let topic = "dlq.orders".to_owned();
        let plan = plan(&object, &fixtures::without_topic());
        let create = plan.actions[0].clone();
        let unconfirmed = AdminError::CreationUnconfirmed {
            topic: topic.clone(),
        };
        let exists = AdminError::TopicExists {
            topic: topic.clone(),
        };
        let broker_error = BrokerError {
            code: 29,
            message: String::new(),
        };
        let rejected = AdminError::Rejected {
            action: "create it".into(),
            broker_error,
        };
        for (error, is_kept) in [
            (exists.clone(), false),
            (unconfirmed, true),
            (exists, true),
            (rejected, false),
        ] {
            let failure = Some((create.clone(), error.into()));
            states.record_applied(
                &object,
                &plan,
                &Applied {
                    failure,
                    ..Applied::default()
                },
            );
            assert_eq!(
                states.recent(&object).unconfirmed_creation,
                is_kept.then(|| topic.clone())
            );
        }
    }

    #[test]
    fn only_a_new_spec_waits_for_the_last_change() {
        let states = ObjectStates::default();
        let mut object = fixtures::object();
        let create = plan(&object, &fixtures::without_topic());
        states.record_applied(
            &object,
            &create,
            &Applied {
                completed: 1,
                ..Applied::default()
            },
        );
        assert_eq!(states.wait_for_older_spec(&object), None);

        object.metadata.generation = Some(2);
        assert!(states.wait_for_older_spec(&object).is_some());
    }

    #[test]
    fn in_sync_state_survives_kafka_outage() {
        let states = ObjectStates::default();
        let mut object = fixtures::object();
        let healthy = plan(&object, &fixtures::in_sync());
        states.record_applied(&object, &healthy, &Applied::default());
        let all = InSync {
            topic: true,
            group: true,
        };
        assert_eq!(states.recent(&object).in_sync, all);
        let outage = plan(&object, &fixtures::unreachable());
        states.record_applied(&object, &outage, &Applied::default());
        assert_eq!(states.recent(&object).in_sync, all);
        object.metadata.generation = Some(2);
        assert_eq!(
            states.recent(&object).in_sync,
            InSync::default(),
            "nothing is known about a new spec"
        );
    }

    #[test]
    fn recreated_object_starts_with_empty_state() {
        let states = ObjectStates::default();
        let mut object = fixtures::object();
        let grown = KafkaAction::GrowPartitions {
            topic: "dlq.orders".into(),
            count: 3,
        };
        let plan = Plan {
            actions: vec![grown],
            ..plan(&object, &fixtures::in_sync())
        };
        states.record_applied(
            &object,
            &plan,
            &Applied {
                completed: 1,
                ..Applied::default()
            },
        );
        let recent = states.recent(&object);
        assert_eq!((recent.topic_changed, recent.group_changed), (true, false));
        object.metadata.generation = Some(2);
        assert_eq!(
            states.recent(&object),
            RecentActivity::default(),
            "a new spec is applied at once"
        );
        object.metadata.uid = Some("another".into());
        assert_eq!(states.recent(&object), RecentActivity::default());
    }
}
