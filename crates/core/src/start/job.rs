//! Builds the engine's job, either from a fresh scan or from the ledger entries of a replay that
//! has already started.

use super::Environment;
use super::edit;
use super::error::StartError;
use super::object::{has_started, name, reason_of};
use crate::api::outcome::Reason;
use crate::api::{
    Action, DLQReplay, DLQReplaySpec, DlqRef, OnInterruption, OnUnsendable, Partitioning,
    ProblemKind,
};
use crate::engine::accounting::Account;
use crate::engine::canary::Policy;
use crate::engine::canary::consumer_wait::ConsumerWait;
use crate::engine::settle::offsets::SettlingKind;
use crate::engine::settle::returns::SentIndex;
use crate::engine::settle::sampler::SettlingGroup;
use crate::engine::{Job, Route, TargetPartitions};
use crate::kafka::TopicId;
use crate::kafka::admin::AdminError;
use crate::kafka::offset_set::PartitionSets;
use crate::ledger::ReplayHistory;
use crate::ledger::{Destination, History, Ledger, Lineage, PositionSet, ReplayIndex, Start};
use crate::payload::prepare::Provenance;
use crate::preview::observe::PreviewObservation;
use crate::preview::plan::{self, PreviewPlan};
use crate::queue::Queue;
use crate::queue::handle::QueueHandle;
use crate::queue::routing::Routing;
use crate::queue::topics::TopicInfo;
use crate::scan::newer_records::applies_tombstones;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Builds the job of a replay that starts now. `start` holds the fields that come from the object
/// alone.
pub async fn new_job(
    env: &Environment,
    queue: &Queue,
    spec: &DLQReplaySpec,
    start: Start,
    ledger: Ledger,
    observed: &PreviewObservation,
    planned: PreviewPlan,
) -> Result<Job, StartError> {
    let record_topics = observed.record_topics();
    let target = start.destination.topic.clone();
    let routing = Routing::new(spec, queue.replay_topic.as_ref());
    let targets = observed.scan.by_target(routing);
    let mut ids = BTreeMap::new();
    let mut partitions = BTreeMap::new();
    for (name, info) in &observed.topics {
        // The scan also looked up topics without selected messages. Changes to those must not
        // affect the replay.
        let is_involved = targets.contains_key(name) || record_topics.contains(name);
        if is_involved && let Some(topic) = info.found() {
            ids.insert(name.clone(), topic.id);
            partitions.insert(name.clone(), topic.partitions.len() as i32);
        }
    }
    // A dismissal sends nothing, so it needs no settling group.
    let is_dismissal = spec.action == Action::Dismiss;
    let settling_group = if is_dismissal {
        None
    } else {
        planned.settling_group
    };
    // With another target, or when replayed messages are sent again, a redundant dead letter may
    // still be open.
    let includes_replayed = spec
        .selection
        .as_ref()
        .is_some_and(|selection| selection.includes_closed());
    let closes_redundant =
        (is_dismissal && !spec.reopen) || (target.is_none() && !includes_replayed);
    let mut copies = observed.scan.without_headers(&observed.format);
    copies.subtract(&planned.skipped);
    let start = Start {
        needs_headers: !is_dismissal
            && observed.format.sends_copies_without_headers()
            && copies.count() == 0,
        selected: observed.scan.selected.clone(),
        skipped: planned.skipped,
        replaced: observed.scan.from_other_topics.clone(),
        redundant: if closes_redundant {
            observed.scan.redundant.clone()
        } else {
            PartitionSets::new()
        },
        originals: if is_dismissal {
            Default::default()
        } else {
            observed.scan.originals.clone()
        },
        siblings: observed.siblings.clone(),
        topics: ids.clone(),
        destination: Destination {
            is_elsewhere: target.is_some_and(|target| !observed.is_source(&target)),
            replay_topics: if is_dismissal {
                BTreeMap::new()
            } else {
                replay_topics(routing, observed)
            },
            ..start.destination
        },
        has_compacted_target: targets
            .keys()
            .filter_map(|name| observed.topics.get(name))
            .any(TopicInfo::is_compacted),
        tracks_settlement: settling_group.is_some(),
        is_failure_route_unknown: !plan::returns::is_route_known(routing, observed),
        settling_group: settling_group.unwrap_or_default(),
        ..start
    };
    let settling_group = find_settling_group(queue, &start).await?;
    let inputs = JobInputs {
        lineage: observed.lineage.clone(),
        ids,
        partitions,
        settling_group,
        policy: planned.policy,
        is_resumed: false,
        is_cancelled: false,
        origins: observed.scan.origins().cloned(),
    };
    let queue_handle = queue.bind(ledger, observed.dead_letter_topic.id);
    job(
        env,
        queue,
        spec,
        queue_handle,
        start,
        &observed.history,
        inputs,
    )
    .await
}

/// The ledger records the target of each source, so that a change to the queue cannot redirect a
/// replay that has started.
fn replay_topics(routing: Routing<'_>, observed: &PreviewObservation) -> BTreeMap<String, String> {
    let Some(replay_topic) = routing.replay_topic() else {
        return BTreeMap::new();
    };
    let mut sources = observed.scan.main_topics();
    if replay_topic.fixed_name().is_some() && !observed.scan.without_source.is_empty() {
        sources.insert(observed.dead_letter_topic.name.clone());
    }
    sources
        .into_iter()
        .map(|source| (source.clone(), replay_topic.for_source(&source)))
        .collect()
}

/// Builds the job of a replay that is already in the ledger. It resumes or ends from its entries,
/// without a new scan.
pub async fn resumed_job(
    env: &Environment,
    queue: &Queue,
    object: &DLQReplay,
    spec: &DLQReplaySpec,
    uid: &str,
) -> Result<Option<Job>, StartError> {
    let cluster = queue.admin.cluster_id().await?;
    if has_started(object) && !queue.cluster_id.is_empty() && cluster != queue.cluster_id {
        return Err(StartError::ClusterChanged {
            original: queue.cluster_id.clone(),
            current: cluster,
        });
    }
    let Some(ledger) = Ledger::find(&queue.admin, &queue.services().ledger.topic).await? else {
        return Ok(None);
    };
    // The topic on which it started may since have been deleted or recreated.
    let snapshot = queue.read_ledger(Some(&ledger)).await?;
    let Some(topic) = snapshot.find_start(uid).await? else {
        // An unreadable entry may be the replay's start.
        if !queue.dead_letter_topic.is_empty()
            && let Some(topic) = queue.admin.topic(&queue.dead_letter_topic).await?.found()
        {
            snapshot.history(topic.id).await?;
        }
        return Ok(None);
    };
    let queue_handle = queue.bind(ledger, topic);
    let history = snapshot.history(topic).await?;
    let Some(mut start) = history
        .started(uid)
        .await?
        .map(|replay| replay.start().clone())
    else {
        return Ok(None);
    };
    if start.destination.is_source() {
        start.destination = destination(spec);
    }
    tracing::info!(replay = %name(object), "found the replay in the ledger; an earlier owner started it");
    let inputs = resumed_inputs(queue, object, &start, snapshot.lineage()).await?;
    Ok(Some(
        job(env, queue, spec, queue_handle, start, &history, inputs).await?,
    ))
}

/// Builds a job from the ledger alone. It serves only to watch what was sent, because the spec is
/// gone.
pub async fn watch_job(
    env: &Environment,
    queue: &Queue,
    handle: QueueHandle,
    dlq_ref: DlqRef,
    start: Start,
    history: &History,
) -> Result<Job, StartError> {
    let object = DLQReplay::new(&start.name, DLQReplaySpec::preview_of(dlq_ref));
    let inputs = resumed_inputs(queue, &object, &start, Arc::default()).await?;
    job(env, queue, &object.spec, handle, start, history, inputs).await
}

async fn resumed_inputs(
    queue: &Queue,
    object: &DLQReplay,
    start: &Start,
    lineage: Arc<Lineage>,
) -> Result<JobInputs, StartError> {
    let names: BTreeSet<String> = start.topics.keys().cloned().collect();
    let settling_group = find_settling_group(queue, start).await?;
    let is_application = settling_group
        .as_ref()
        .is_some_and(|settling| settling.kind == SettlingKind::Application);
    let groups = settling_group
        .iter()
        .filter(|settling| settling.kind == SettlingKind::Share)
        .map(|settling| settling.group.clone())
        .collect();
    let (topics, configs) = tokio::try_join!(
        queue.admin.topics(&names),
        queue.admin.group_configs(&groups)
    )?;
    let partitions = topics
        .into_iter()
        .filter_map(|(name, lookup)| Some((name, lookup.found()?.partitions.len() as i32)));
    let configs = configs.into_values().find_map(Result::ok);
    Ok(JobInputs {
        lineage,
        ids: start.topics.clone(),
        partitions: partitions.collect(),
        settling_group,
        policy: plan::policy(&object.spec, configs.as_ref(), is_application),
        is_resumed: true,
        is_cancelled: reason_of(object) == Some(Reason::Cancelled),
        origins: None,
    })
}

/// The parts of a job that are determined differently for a new and a resumed replay.
struct JobInputs {
    lineage: Arc<Lineage>,
    ids: BTreeMap<String, TopicId>,
    partitions: BTreeMap<String, i32>,
    settling_group: Option<SettlingGroup>,
    policy: Policy,
    is_resumed: bool,
    is_cancelled: bool,
    origins: Option<PositionSet>,
}

async fn job(
    env: &Environment,
    queue: &Queue,
    spec: &DLQReplaySpec,
    queue_handle: QueueHandle,
    start: Start,
    history: &History,
    inputs: JobInputs,
) -> Result<Job, StartError> {
    let recorded = history.replay(&start.uid).await?;
    let route = route(
        queue,
        spec,
        &start,
        inputs.ids,
        TargetPartitions::new(inputs.partitions),
    );
    let tracker = env
        .backlogs
        .tracker(queue, queue_handle.dead_letter_topic_id);
    let mut policy = inputs.policy;
    if let Some(group) = &inputs.settling_group
        && group.kind == SettlingKind::Application
        && let Some(rule) = &group.commit_rule
    {
        // What is sent just after one commit has to outlast the wait for the next.
        let interval = i64::from(rule.interval_seconds) * 1000;
        policy.step_timeout = policy.step_timeout.max(interval + interval / 4);
    }
    if start.automatic {
        // Nobody watches an automatic run, so it sends nothing while any of its messages is
        // unsettled.
        policy.needs_whole_step = true;
        policy.recent_successes = tracker
            .traffic
            .measure(queue)
            .map_or(0, |traffic| traffic.recent_successes());
    }
    Ok(Job {
        prior_progress: recorded_progress(history, recorded.as_deref(), &start),
        prior_pace: None,
        editor: edit::for_job(env, queue, queue_handle.dead_letter_topic_id, spec, &start),
        earlier: Arc::new(ReplayIndex::new(
            history,
            queue_handle.dead_letter_topic_id,
            &queue.group,
            None,
        )),
        directory: queue.services().directory.clone(),
        memory: queue.memory(),
        origins: inputs.origins,
        tracker,
        declared_queue: queue.clone(),
        trusted_sources: spec.trust_sources.clone(),
        queue: queue_handle,
        leadership: env.leadership.clone(),
        corrections: env.corrections.clone(),
        ownerships: env.ownerships.clone(),
        cluster_id: queue.cluster_id.clone(),
        dead_letter_topic: route.provenance.dead_letter_topic.clone(),
        group: queue.group.clone(),
        settling_group: inputs.settling_group,
        route,
        policy,
        consumer_wait: ConsumerWait::from_spec(&spec.canary),
        lineage: inputs.lineage,
        checks_newer_records: checks_newer_records(queue, spec, &start),
        skips_superseded: spec
            .selection
            .as_ref()
            .is_some_and(|selection| selection.skip_superseded),
        start,
        is_started: inputs.is_resumed,
        is_cancelled: inputs.is_cancelled,
        canceled_by: Arc::default(),
        skip_unsendable: spec.on_unsendable == OnUnsendable::Skip,
        resume_on_interruption: spec.on_interruption == OnInterruption::Resume,
        has_preview_token: spec.preview_token.is_some(),
        include_replayed: spec
            .selection
            .as_ref()
            .is_some_and(|selection| selection.may_resend()),
    })
}

/// A replay can be paused for hours, so what its preview found may be out of date.
fn checks_newer_records(queue: &Queue, spec: &DLQReplaySpec, start: &Start) -> bool {
    // Behind a replay topic, only the source shows whether the group keeps state.
    let may_hold_state = start.has_compacted_target
        || !start.destination.replay_topics.is_empty()
        || applies_tombstones(&queue.format);
    start.automatic || (may_hold_state && !spec.allows(ProblemKind::NewerRecordSameKey))
}

fn route(
    queue: &Queue,
    spec: &DLQReplaySpec,
    start: &Start,
    ids: BTreeMap<String, TopicId>,
    partitions: TargetPartitions,
) -> Route {
    let dead_letter_topic = if start.dead_letter_topic.is_empty() {
        &queue.dead_letter_topic
    } else {
        &start.dead_letter_topic
    }
    .clone();
    let provenance = Provenance {
        dead_letter_topic,
        replay: format!("{}/{}/{}", start.namespace, start.name, start.uid),
        group: if start.settling_group.is_empty() {
            &start.group
        } else {
            &start.settling_group
        }
        .clone(),
        format: queue.format.with_recognizable_copies(start.has_found_all()),
    };
    Route {
        provenance,
        target: start.destination.topic.clone(),
        replay_topics: start.destination.replay_topics.clone(),
        partitioning: if start.destination.by_key {
            Partitioning::Key
        } else {
            Partitioning::Source
        },
        key_hash: start.destination.key_hash.unwrap_or_default(),
        keep_timestamp: start.destination.original_time,
        keep_error_headers: start.destination.error_headers && !start.dismisses,
        allows_inexact_copies: spec.allow_inexact_copies,
        needs_headers: start.needs_headers
            && !start.destination.is_elsewhere
            && !spec.allows(ProblemKind::HeadersLost),
        ids,
        partitions,
        replaced: start.replaced.clone(),
    }
}

/// What the ledger records as sent so far.
fn recorded_progress(
    history: &History,
    replay: Option<&ReplayHistory>,
    start: &Start,
) -> (Account, SentIndex) {
    let mut account = Account::new(start.selected.clone(), start.skipped.clone());
    let mut index = SentIndex::default();
    if let Some(replay) = replay {
        account.update_from_ledger(replay, &mut index);
        if history.needs_recovery(replay) {
            account.in_doubt = replay.unresolved();
        }
    }
    (account, index)
}

async fn find_settling_group(
    queue: &Queue,
    start: &Start,
) -> Result<Option<SettlingGroup>, AdminError> {
    if start.settling_group.is_empty() {
        return Ok(None);
    }
    SettlingGroup::find(queue, &start.settling_group, &start.targets())
        .await
        .map(Some)
}

pub fn destination(spec: &DLQReplaySpec) -> Destination {
    let Some(target) = &spec.target else {
        return Destination::default();
    };
    Destination {
        topic: target.topic.clone(),
        replay_topics: BTreeMap::new(),
        by_key: target.partitioning == Partitioning::Key,
        error_headers: target.keeps_error_headers(),
        is_elsewhere: false,
        key_hash: plan::key_hash(spec),
        original_time: target.keeps_time(),
    }
}
