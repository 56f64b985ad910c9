//! Finds queues of both kinds. A kind that is not installed, or that the user may not see, never
//! hides the other one.

use super::queue::QueueObject;
use super::text::closest_match;
use super::{Cluster, QueueId, QueueView, Scope};
use crate::args::{TypedName, short_name};
use crate::failure::{Failure, FailureKind, unless_forbidden};
use kube::ResourceExt;
use redrive_api::QueueKind::{self, ConsumerGroupDLQ, ShareGroupDLQ};
use redrive_api::{DLQReplay, DLQReplaySpec, DlqRef};
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The namespaces and names that queues of both kinds had when they were last looked up. Commands
/// and links for a ShareGroupDLQ name its kind only then.
#[derive(Clone, Default)]
pub(super) struct AmbiguousNames(Arc<Mutex<BTreeSet<NamespacedQueue>>>);

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct NamespacedQueue {
    namespace: String,
    name: String,
}

impl AmbiguousNames {
    fn record(&self, namespace: &str, name: &str, is_ambiguous: bool) {
        let key = NamespacedQueue {
            namespace: namespace.into(),
            name: name.into(),
        };
        if is_ambiguous {
            self.lock().insert(key);
        } else {
            self.lock().remove(&key);
        }
    }

    fn id(&self, namespace: &str, dlq_ref: DlqRef) -> QueueId {
        let key = NamespacedQueue {
            namespace: namespace.into(),
            name: dlq_ref.name.clone(),
        };
        QueueId {
            is_ambiguous: self.lock().contains(&key),
            dlq_ref,
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeSet<NamespacedQueue>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub struct QueueList {
    pub queues: Vec<QueueView>,
    /// The kind that is missing because the user may not list it.
    pub forbidden: Option<QueueKind>,
}

impl Cluster {
    pub async fn queues(&self, scope: Scope) -> Result<Vec<QueueView>, Failure> {
        Ok(self.queue_list(scope).await?.queues)
    }

    /// Also returns the kind that the user may not list.
    pub(super) async fn list_queues(
        &self,
        scope: Scope,
    ) -> Result<(Vec<QueueObject>, Option<QueueKind>), Failure> {
        let (share, consumer) =
            tokio::join!(self.list(scope, "queues"), self.list(scope, "queues"));
        let share = share.map(|all| all.into_iter().map(QueueObject::share).collect());
        let consumer = consumer.map(|all| all.into_iter().map(QueueObject::consumer).collect());
        combine(share, consumer)
    }

    pub(super) fn views(&self, objects: Vec<QueueObject>) -> Vec<QueueView> {
        let mut seen = BTreeSet::new();
        for queue in objects.iter().map(QueueObject::resource) {
            let (namespace, name) = (queue.queue_namespace(), queue.queue_name());
            self.ambiguous
                .record(namespace, name, !seen.insert((namespace, name)));
        }
        objects
            .into_iter()
            .map(|object| self.view(object))
            .collect()
    }

    pub async fn queue(&self, queue: &DlqRef) -> Result<QueueView, Failure> {
        match self.get_queue(queue.kind, &queue.name).await {
            Ok(object) => Ok(self.view(object)),
            Err(failure) => Err(self.with_queue_hint(failure, &queue.name).await),
        }
    }

    /// Finds the queue that a user named. Fails if the name has no kind and both kinds have it.
    pub async fn find_queue(&self, typed: &TypedName) -> Result<QueueView, Failure> {
        match self.look_up(typed).await {
            Ok(object) => Ok(self.view(object)),
            Err(failure) => Err(self.with_queue_hint(failure, &typed.name).await),
        }
    }

    /// Like [`Self::find_queue`], for operations that need no permission to get the queue. If the
    /// user cannot see it, a name without a kind is a ShareGroupDLQ's.
    pub async fn identify_queue(&self, typed: &TypedName) -> Result<QueueId, Failure> {
        let kind = match self.look_up(typed).await {
            Ok(object) => object.resource().queue_kind(),
            Err(failure) if failure.is_invisible() => typed.kind.unwrap_or_default(),
            Err(failure) => return Err(failure),
        };
        Ok(self.queue_id(&DlqRef {
            kind,
            name: typed.name.clone(),
        }))
    }

    pub fn queue_id(&self, queue: &DlqRef) -> QueueId {
        self.ambiguous.id(&self.namespace, queue.clone())
    }

    pub fn queue_of(&self, replay: &DLQReplay) -> QueueId {
        self.ambiguous.id(
            &replay.namespace().unwrap_or_default(),
            replay.spec.dlq_ref.clone(),
        )
    }

    /// Finds out whether commands for this queue have to name its kind. If that fails, they ask for
    /// it when they are run.
    pub(super) async fn check_ambiguity(&self, queue: &DlqRef) {
        if queue.kind == ShareGroupDLQ {
            let has_twin = self.get_queue(ConsumerGroupDLQ, &queue.name).await.is_ok();
            self.ambiguous
                .record(&self.namespace, &queue.name, has_twin);
        }
    }

    /// Returns the spec that previews every open message, in steps that suit the queue.
    pub async fn preview_spec(&self, queue: &DlqRef) -> Result<DLQReplaySpec, Failure> {
        if queue.kind == ConsumerGroupDLQ
            && let Some(view) = unless_forbidden(self.queue(queue).await)?
        {
            return Ok(view.preview_spec());
        }
        // The preview blocks a timeout that is too short for the format.
        Ok(DLQReplaySpec::preview_of(queue.clone()))
    }

    /// See [`QueueView::delay_warning`]. A user who may not see the queue gets none.
    pub async fn delay_warning(&self, spec: &DLQReplaySpec) -> Result<Option<String>, Failure> {
        let (queue, replays) =
            tokio::join!(self.queue(&spec.dlq_ref), self.replays(Scope::Namespace));
        let replays = unless_forbidden(replays)?.unwrap_or_default();
        Ok(unless_forbidden(queue)?.and_then(|queue| queue.delay_warning(&replays)))
    }

    pub(super) async fn get_either_kind(&self, typed: &TypedName) -> Result<QueueObject, Failure> {
        let name = &typed.name;
        let (share, consumer) = tokio::join!(
            self.get_queue(ShareGroupDLQ, name),
            self.get_queue(ConsumerGroupDLQ, name)
        );
        self.ambiguous
            .record(&self.namespace, name, share.is_ok() && consumer.is_ok());
        choose(typed, share, consumer)
    }

    async fn get_queue(&self, kind: QueueKind, name: &str) -> Result<QueueObject, Failure> {
        match kind {
            ShareGroupDLQ => self.get(name, "queue").await.map(QueueObject::share),
            ConsumerGroupDLQ => self.get(name, "queue").await.map(QueueObject::consumer),
        }
    }

    fn view(&self, object: QueueObject) -> QueueView {
        let id = self.ambiguous.id(
            object.resource().queue_namespace(),
            object.resource().dlq_ref(),
        );
        QueueView::new(object, id)
    }

    async fn with_queue_hint(&self, failure: Failure, name: &str) -> Failure {
        if failure.kind != FailureKind::NotFound {
            return failure;
        }
        match self.queue_hint(name).await {
            Some(hint) => failure.kind.with_message(format!("{failure}{hint}")),
            None => self
                .ensure_namespace_exists()
                .await
                .err()
                .unwrap_or(failure),
        }
    }

    /// Suggests the other kind, the queue of a group or topic, a replay, a similar name or another
    /// namespace. Users who cannot list queues get no hint.
    async fn queue_hint(&self, name: &str) -> Option<String> {
        let local = self.queues(Scope::Namespace).await.ok()?;
        if let Some(other) = local
            .iter()
            .find(|queue| queue.name() == name)
            .map(QueueView::id)
        {
            return Some(format!(
                " There is one of the other kind: {}/{name}.",
                short_name(other.kind)
            ));
        }
        if let Some(queue) = local
            .iter()
            .find(|queue| queue.group_id() == name || queue.topic() == Some(name))
        {
            let role = if queue.group_id() == name {
                "group"
            } else {
                "dead-letter topic"
            };
            return Some(format!(
                " That is the {role} of the queue {}.",
                queue.id().label()
            ));
        }
        if !self.is_for_dashboard && self.get::<DLQReplay>(name, "replay").await.is_ok() {
            return Some(format!(
                " That is a replay:   {}",
                self.command(&format!("status {name}"))
            ));
        }
        if let Some(similar) = closest_match(name, local.iter().map(|queue| queue.name().into())) {
            return Some(format!(" Did you mean {similar}?"));
        }
        let share = self
            .other_namespace_hint::<redrive_api::ShareGroupDLQ>(name)
            .await;
        share.or(self
            .other_namespace_hint::<redrive_api::ConsumerGroupDLQ>(name)
            .await)
    }
}

fn choose<T>(
    typed: &TypedName,
    share: Result<T, Failure>,
    consumer: Result<T, Failure>,
) -> Result<T, Failure> {
    let name = &typed.name;
    match (typed.kind, share, consumer) {
        (Some(ShareGroupDLQ), result, _) | (Some(ConsumerGroupDLQ), _, result) => result,
        (None, Ok(_), Ok(_)) => Err(FailureKind::Ambiguous.with_message(format!(
            "Both a ShareGroupDLQ and a ConsumerGroupDLQ are named {name}. Specify sgdlq/{name} \
             or cgdlq/{name}."
        ))),
        // After any other error, the name may belong to both.
        (None, Ok(queue), Err(other)) | (None, Err(other), Ok(queue)) => {
            if other.is_invisible() {
                Ok(queue)
            } else {
                Err(other)
            }
        }
        (None, Err(share), Err(consumer)) => Err(more_relevant(share, consumer)),
    }
}

/// Returns the queues of both kinds, and the kind that the user may not list.
fn combine<T>(
    share: Result<Vec<T>, Failure>,
    consumer: Result<Vec<T>, Failure>,
) -> Result<(Vec<T>, Option<QueueKind>), Failure> {
    let (listed, missing, failure) = match (share, consumer) {
        (Ok(share), Ok(consumer)) => {
            return Ok((share.into_iter().chain(consumer).collect(), None));
        }
        (Err(share), Err(consumer)) => return Err(more_relevant(share, consumer)),
        (Ok(share), Err(failure)) => (share, ConsumerGroupDLQ, failure),
        (Err(failure), Ok(consumer)) => (consumer, ShareGroupDLQ, failure),
    };
    if !failure.is_invisible() {
        return Err(failure);
    }
    Ok((
        listed,
        (failure.kind == FailureKind::Forbidden).then_some(missing),
    ))
}

fn more_relevant(share: Failure, consumer: Failure) -> Failure {
    let is_real_error = share.is_invisible() && !consumer.is_invisible();
    if is_real_error || share.kind == FailureKind::NotInstalled {
        consumer
    } else {
        share
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use FailureKind::*;

    type Lookup = Result<QueueKind, FailureKind>;

    fn resolve(name: &str, share: Lookup, consumer: Lookup) -> Lookup {
        let [share, consumer] =
            [share, consumer].map(|result| result.map_err(|kind| kind.with_message("")));
        choose(&TypedName::parse(name).expect("a name"), share, consumer)
            .map_err(|failure| failure.kind)
    }

    #[test]
    fn plain_name_is_the_only_visible_queue() {
        for absent in [NotFound, NotInstalled, Forbidden] {
            assert_eq!(
                resolve("a", Ok(ShareGroupDLQ), Err(absent)),
                Ok(ShareGroupDLQ)
            );
            assert_eq!(
                resolve("a", Err(absent), Ok(ConsumerGroupDLQ)),
                Ok(ConsumerGroupDLQ)
            );
            assert_eq!(resolve("a", Err(NotFound), Err(absent)), Err(NotFound));
            assert_eq!(resolve("a", Err(Forbidden), Err(absent)), Err(Forbidden));
        }
    }

    #[test]
    fn plain_name_is_never_guessed() {
        assert_eq!(
            resolve("a", Ok(ShareGroupDLQ), Ok(ConsumerGroupDLQ)),
            Err(Ambiguous)
        );
        assert_eq!(
            resolve("a", Ok(ShareGroupDLQ), Err(Unavailable)),
            Err(Unavailable)
        );
        assert_eq!(
            resolve("a", Err(NotFound), Err(Unavailable)),
            Err(Unavailable)
        );
    }

    #[test]
    fn qualified_name_ignores_the_other_kind() {
        assert_eq!(
            resolve("sgdlq/a", Ok(ShareGroupDLQ), Ok(ConsumerGroupDLQ)),
            Ok(ShareGroupDLQ)
        );
        assert_eq!(
            resolve("cgdlq/a", Err(Unavailable), Ok(ConsumerGroupDLQ)),
            Ok(ConsumerGroupDLQ)
        );
        assert_eq!(
            resolve("cgdlq/a", Ok(ShareGroupDLQ), Err(Forbidden)),
            Err(Forbidden)
        );
    }

    #[test]
    fn list_survives_a_missing_kind_but_not_an_outage() {
        let without = |kind: FailureKind| {
            combine(Ok(vec![1]), Err(kind.with_message(""))).map_err(|error| error.kind)
        };
        assert_eq!(without(NotInstalled), Ok((vec![1], None)));
        assert_eq!(without(Forbidden), Ok((vec![1], Some(ConsumerGroupDLQ))));
        assert_eq!(without(Unavailable), Err(Unavailable));
    }
}
