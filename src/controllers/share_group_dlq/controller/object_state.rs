//! What is remembered of an object between two reconciles of one term. Losing it costs a look, and at worst the knowledge
//! that a topic whose creation Kafka never answered is Redrive's.

use crate::api::{ShareGroupDLQ, ShareGroupDLQStatus};
use crate::controllers::share_group_dlq::apply::Applied;
use crate::controllers::share_group_dlq::apply::error::Creation;
use crate::controllers::share_group_dlq::observe::snapshot::{InOrder, Recent};
use crate::controllers::share_group_dlq::plan::{Action, Next, Plan};
use crate::runtime::backoff;
use kube::ResourceExt;
use parking_lot::{Mutex, MutexGuard};
use std::collections::HashMap;
use std::collections::hash_map::DefaultHasher;
use std::hash::{Hash, Hasher};
use std::time::{Duration, Instant};

/// How long brokers may answer a describe with what was before a change.
const CHANGE_SETTLES: Duration = Duration::from_secs(3);
/// How long a topic may take to be seen whose creation Kafka did not answer. One that comes later may be somebody else's.
const CREATION_SETTLES: Duration = Duration::from_secs(60);

type Name = (String, String);

/// When, and for which generation of the spec.
type Changed = (Instant, Option<i64>);

#[derive(Default)]
struct Remembered {
    uid: Option<String>,
    failures: u32,
    topic_changed: Option<Changed>,
    group_changed: Option<Changed>,
    /// The topic whose creation Kafka did not answer, and since when.
    creation: Option<(String, Instant)>,
    /// When Kafka was last looked at, in milliseconds since the epoch.
    look: Option<i64>,
    /// What was in order then, for which generation of the spec. The conditions forget it while Kafka is away.
    in_order: (InOrder, Option<i64>),
    /// The newest resourceVersion that the watch has brought since it began.
    arrived: u64,
    /// The status written last, until the watch brings it.
    written: Option<Box<Written>>,
}

struct Written {
    /// The resourceVersion it got.
    version: u64,
    status: ShareGroupDLQStatus,
}

#[derive(Default)]
pub struct Memory {
    objects: Mutex<HashMap<Name, Remembered>>,
}

impl Memory {
    /// The object with the status written last, where it is older than that.
    pub fn newer(&self, object: &ShareGroupDLQ) -> Option<Box<ShareGroupDLQ>> {
        self.on(object, |known| {
            let written = known.written.as_ref().filter(|written| written.version > version_of(object))?;
            Some(Box::new(object.with_status(written.status.clone())))
        })
    }

    /// The watch has brought the object.
    pub fn arrived(&self, object: &ShareGroupDLQ) {
        self.on(object, |known| {
            known.arrived = version_of(object);
            known.written.take_if(|written| written.version <= known.arrived);
        });
    }

    pub fn wrote(&self, written: &ShareGroupDLQ) {
        let version = version_of(written);
        self.on(written, |known| {
            let status = || written.status.clone().unwrap_or_default();
            known.written = (version > known.arrived).then(|| Box::new(Written { version, status: status() }));
        });
    }

    /// What came of the plan's actions.
    pub fn changed(&self, object: &ShareGroupDLQ, plan: &Plan, applied: &Applied) {
        let now = Some((Instant::now(), object.metadata.generation));
        let done = &plan.actions[..applied.done];
        let (topic, group) = (done.iter().any(Action::concerns_topic), done.iter().any(Action::concerns_group));
        let in_order = InOrder { topic: plan.verdict.topic.is_true(), group: plan.verdict.group.is_true() };
        self.on(object, |known| {
            // Otherwise Kafka could not be looked at.
            if plan.next != Next::BackOff {
                known.in_order = (in_order, object.metadata.generation);
            }
            known.topic_changed = if topic { now } else { known.topic_changed };
            known.group_changed = if group { now } else { known.group_changed };
            if let Some((Action::CreateTopic(new), error)) = &applied.failure {
                known.creation = match error.of_creation() {
                    Creation::Unanswered => Some((new.name.clone(), Instant::now())),
                    Creation::AsBefore => known.creation.take(),
                    Creation::Refused => None,
                };
            }
        });
    }

    /// Kafka has answered, at that time in milliseconds since the epoch.
    pub fn looked(&self, object: &ShareGroupDLQ, at: i64) {
        self.on(object, |known| known.look = Some(at));
    }

    /// What was changed so lately that brokers may still answer what was before. What differs from a newer spec is to be changed.
    pub fn recent(&self, object: &ShareGroupDLQ) -> Recent {
        let lately = |changed: Option<Changed>| {
            changed.is_some_and(|(at, of)| at.elapsed() < CHANGE_SETTLES && of == object.metadata.generation)
        };
        self.on(object, |known| {
            let (topic, group) = (lately(known.topic_changed), lately(known.group_changed));
            let creation = known.creation.as_ref().filter(|(_, since)| since.elapsed() < CREATION_SETTLES);
            let in_order = Some(known.in_order).filter(|(_, of)| *of == object.metadata.generation);
            let (creation, in_order) = (creation.map(|(topic, _)| topic.clone()), in_order.unwrap_or_default().0);
            Recent { topic, group, creation, look: known.look, in_order }
        })
    }

    pub fn succeeded(&self, object: &ShareGroupDLQ) {
        self.on(object, |known| known.failures = 0);
    }

    /// How long to wait after one more failure in a row.
    pub fn failed(&self, object: &ShareGroupDLQ) -> Duration {
        let failures = self.on(object, |known| {
            known.failures = known.failures.saturating_add(1);
            known.failures
        });
        spread(backoff(failures), object, failures)
    }

    pub fn forget(&self, namespace: &str, name: &str) {
        self.objects().remove(&(namespace.to_owned(), name.to_owned()));
    }

    /// An object made anew under the same name starts without a past.
    fn on<T>(&self, object: &ShareGroupDLQ, act: impl FnOnce(&mut Remembered) -> T) -> T {
        let name = (object.namespace().unwrap_or_default(), object.name_any());
        let mut objects = self.objects();
        let known = objects.entry(name).or_default();
        if known.uid != object.uid() {
            *known = Remembered { uid: object.uid(), ..Default::default() };
        }
        act(known)
    }

    fn objects(&self) -> MutexGuard<'_, HashMap<Name, Remembered>> {
        self.objects.lock()
    }
}

/// One resource's versions are ordered numbers (Kubernetes API concepts, since 1.35).
fn version_of(object: &ShareGroupDLQ) -> u64 {
    object.resource_version().and_then(|version| version.parse().ok()).unwrap_or(0)
}

/// Up to a tenth less, different for each object, so that they don't come all at once.
fn spread(wait: Duration, object: &ShareGroupDLQ, round: u32) -> Duration {
    let mut hasher = DefaultHasher::new();
    (object.uid(), round).hash(&mut hasher);
    let share = u32::try_from(hasher.finish() % 100).unwrap_or(0);
    wait - wait * share / 1000
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controllers::share_group_dlq::plan::{fixtures, plan};
    use crate::kafka::admin::{AdminError, Refusal};

    #[test]
    fn what_was_written_counts_until_the_watch_brings_it() {
        let memory = Memory::default();
        let mut object = fixtures::object();
        object.metadata.resource_version = Some("7".into());
        let mut written = object.clone();
        written.metadata.resource_version = Some("10".into());
        written.status.get_or_insert_default().observed_generation = Some(5);
        memory.wrote(&written);
        assert_eq!(memory.newer(&object).and_then(|newer| newer.status), written.status);
        object.metadata.resource_version = Some("11".into());
        assert!(memory.newer(&object).is_none());
        memory.arrived(&object);
        object.metadata.resource_version = Some("7".into());
        memory.wrote(&written);
        assert!(memory.newer(&object).is_none(), "the watch has brought what is newer");
    }

    #[test]
    fn an_unanswered_creation_is_remembered_until_kafka_refuses_it() {
        let (memory, object, topic) = (Memory::default(), fixtures::object(), "dlq.orders".to_owned());
        let plan = plan(&object, &fixtures::without_topic());
        let create = plan.actions[0].clone();
        let unanswered = AdminError::AwaitCreation { topic: topic.clone() };
        let exists = AdminError::TopicExists { topic: topic.clone() };
        let refusal = Refusal { code: 29, message: String::new() };
        let refused = AdminError::Refused { action: "create it".into(), refusal };
        for (error, remembered) in [(exists.clone(), false), (unanswered, true), (exists, true), (refused, false)] {
            let failure = Some((create.clone(), error.into()));
            memory.changed(&object, &plan, &Applied { failure, ..Applied::default() });
            assert_eq!(memory.recent(&object).creation, remembered.then(|| topic.clone()));
        }
    }

    #[test]
    fn what_was_in_order_stays_known_while_kafka_is_away() {
        let (memory, mut object) = (Memory::default(), fixtures::object());
        let seen = plan(&object, &fixtures::in_order());
        memory.changed(&object, &seen, &Applied::default());
        let all = InOrder { topic: true, group: true };
        assert_eq!(memory.recent(&object).in_order, all);
        let unseen = plan(&object, &fixtures::unreachable());
        memory.changed(&object, &unseen, &Applied::default());
        assert_eq!(memory.recent(&object).in_order, all);
        object.metadata.generation = Some(2);
        assert_eq!(memory.recent(&object).in_order, InOrder::default(), "of another spec nothing is known");
    }

    #[test]
    fn a_new_object_of_the_same_name_has_no_past() {
        let memory = Memory::default();
        let mut object = fixtures::object();
        memory.failed(&object);
        let grown = Action::GrowPartitions { topic: "dlq.orders".into(), count: 3 };
        let plan = Plan { actions: vec![grown], ..plan(&object, &fixtures::in_order()) };
        memory.changed(&object, &plan, &Applied { done: 1, ..Applied::default() });
        let recent = memory.recent(&object);
        assert_eq!((recent.topic, recent.group), (true, false));
        object.metadata.generation = Some(2);
        assert_eq!(memory.recent(&object), Recent::default(), "a newer spec is carried out at once");
        object.metadata.uid = Some("another".into());
        assert_eq!(memory.recent(&object), Recent::default());
        assert!(memory.failed(&object) <= backoff(1));
    }
}
