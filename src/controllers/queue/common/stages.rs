//! The stages that follow the plan of either kind of queue: its replay topics, its pause and its
//! automatic replay.

use super::observe::CountService;
use super::observe::snapshot::OpenCount;
use super::plan::StatusUpdate;
use super::plan::checks::Checks;
use super::{auto_replay, replay_topic};
use crate::api::text::capitalize;
use crate::api::{
    AutoReplayStatus, DLQReplay, Pause, QueueResource, ReplayTopicStatus, ShareGroupDLQStatus, clip,
};
use crate::controllers::context::Context;
use crate::controllers::queue_cache::QueueKey;
use crate::runtime::object::if_exists;
use std::time::Duration;

/// Keeps `status.auto` narrow enough for a column of `kubectl get`.
const MAX_AUTO_CHARS: usize = 60;

/// What a plan leaves for the stages, and what they add to the status.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Stages {
    /// The count behind `status.backlog`. It is set only for a queue with automatic replay.
    count: Option<Box<OpenCount>>,
    /// Set for a queue with a replay topic.
    replay_topic_inputs: Option<Box<replay_topic::Inputs>>,
    /// `None` keeps the current value.
    replay_topics: Option<Vec<ReplayTopicStatus>>,
    pause: StatusUpdate<Box<Pause>>,
    auto_replay: StatusUpdate<Box<AutoReplayStatus>>,
    /// When automatic replay needs the next reconcile.
    pub next_run: Option<Duration>,
}

impl Stages {
    pub fn new(
        count: Option<Box<OpenCount>>,
        replay_topic_inputs: Option<Box<replay_topic::Inputs>>,
    ) -> Self {
        Self {
            count,
            replay_topic_inputs,
            ..Self::default()
        }
    }

    pub async fn run(
        &mut self,
        context: &Context,
        counts: &CountService,
        object: &dyn QueueResource,
        checks: &mut Checks,
    ) {
        let inputs = self.replay_topic_inputs.as_deref();
        self.replay_topics =
            replay_topic::reconcile(context, &counts.access, object, inputs, checks).await;

        let pause = find_pause(context, object).await;
        if auto_replay::applies_to(object) {
            let (count, is_ready) = (self.count.as_deref(), checks.ready().is_true());
            let stage = auto_replay::reconcile(context, object, count, is_ready, pause.is_some());
            (self.auto_replay, self.next_run) = Box::pin(stage).await;
        }
        self.pause = pause.map_or(StatusUpdate::Clear, StatusUpdate::Set);
    }

    pub fn apply(&self, object: &dyn QueueResource, status: &mut ShareGroupDLQStatus) {
        if let Some(topics) = &self.replay_topics {
            status.replay_topics = topics.clone();
        }
        status.auto_replay = self.auto_replay.apply(status.auto_replay.take());
        status.pause = self.pause.apply(status.pause.take());
        status.auto = Some(match &status.pause {
            Some(pause) => clip(&capitalize(&pause.to_string()), MAX_AUTO_CHARS),
            None if object.is_suspended() => "Suspended".into(),
            None if object.auto_replay().is_some() => "On".into(),
            None => "Off".into(),
        });
    }
}

/// The cache of DLQReplays is empty just after a restart, so only the API server can say that a
/// reported pause has ended.
async fn find_pause(context: &Context, object: &dyn QueueResource) -> Option<Box<Pause>> {
    if let Some(pause) = context.replays.pause(QueueKey::of(object)) {
        return Some(pause.into());
    }
    let reported = object.queue_status()?.pause.as_ref()?;
    let api = context.namespaced::<DLQReplay>(object.queue_namespace());
    match Box::pin(if_exists(api.get(&reported.name))).await {
        Ok(stored) => {
            let stored = stored.filter(|stored| stored.spec.dlq_ref == object.dlq_ref())?;
            stored.as_pause().map(Box::new)
        }
        Err(error) => {
            tracing::warn!(%error, "cannot check whether the pause has ended");
            Some(reported.clone())
        }
    }
}
