//! The job of a run, from a look at what is so now or from what the ledger has of a replay that was begun.

use super::queue::{Queue, StartError, place};
use crate::api::outcome::Reason;
use crate::api::{Action, DLQReplay, DLQReplaySpec, OnInterruption, OnUnsendable, Partitioning};
use crate::controllers::context::Context;
use crate::controllers::replay::preview::observe::Observed;
use crate::controllers::replay::preview::plan::{self, Planned};
use crate::controllers::replay::status::next::{reason_of, was_begun};
use crate::engine::accounting::Account;
use crate::engine::canary::Policy;
use crate::engine::canary::consumer_wait::ConsumerWait;
use crate::engine::settle::returns::SentIndex;
use crate::engine::settle::sampler::Settler;
use crate::engine::{Job, Route, TargetPartitions};
use crate::kafka::TopicId;
use crate::kafka::admin::AdminError;
use crate::kafka::offset_set::{PartitionSets, by_partition};
use crate::ledger::{Destination, History, Ledger, Start};
use crate::queue::location::Place;
use crate::scan::prepare::Provenance;
use crate::scan::result::Survey;
use kube::ResourceExt;
use std::collections::{BTreeMap, BTreeSet};

/// The job of a replay that begins now. `start` has what is known of it from the object alone.
pub async fn new_job(
    context: &Context,
    queue: &Queue,
    spec: &DLQReplaySpec,
    start: Start,
    ledger: Ledger,
    observed: &Observed,
    planned: Planned,
) -> Result<Job, StartError> {
    let came_from = |topic: &String| observed.survey.letters.keys().any(|partition| partition.topic == *topic);
    let target = start.destination.topic.clone();
    // Others were looked at whose messages are not selected: what becomes of these is no matter.
    let ours = observed.topics.iter().filter(|(name, _)| target.as_ref() == Some(*name) || came_from(name));
    let topics = ours.filter_map(|(name, facts)| Some((name.clone(), facts.found()?)));
    let (ids, partitions) = topics
        .map(|(name, topic)| ((name.clone(), topic.id), (name, topic.partitions.len() as i32)))
        .unzip::<_, _, BTreeMap<_, _>, BTreeMap<_, _>>();
    // Nobody need settle what is not sent.
    let settling_group = planned.settling_group.filter(|_| spec.action != Action::Dismiss);
    // Towards another topic, or beside replayed ones that go again, a dead letter that is passed over may still be open.
    let takes_replayed = spec.selection.as_ref().is_some_and(|selection| selection.include_replayed);
    let is_plain = target.is_none() && (!takes_replayed || spec.action == Action::Dismiss);
    let start = Start {
        selected: observed.survey.selected.clone(),
        skipped: planned.skipped,
        replaced: replaced(&observed.survey),
        redundant: if is_plain { observed.survey.redundant.clone() } else { PartitionSets::new() },
        topics: ids.clone(),
        destination: Destination {
            is_elsewhere: target.is_some_and(|target| !came_from(&target)),
            ..start.destination
        },
        settling_group: settling_group.clone().unwrap_or_default(),
        ..start
    };
    let settler = settler(queue, settling_group.as_deref()).await?;
    let known = Known { ids, partitions, settler, policy: planned.policy, begun: false, is_cancelled: false };
    let place = place(queue, ledger, observed.dead_letter_topic.id);
    Ok(job(context, queue, spec, place, start, &observed.history, known))
}

/// A replay that is in the ledger already goes on, or ends, from what is recorded there, whatever is so now.
pub async fn begun_before(
    context: &Context,
    queue: &Queue,
    object: &DLQReplay,
    spec: &DLQReplaySpec,
    uid: &str,
) -> Result<Option<Job>, StartError> {
    let found = queue.admin.cluster_id().await?;
    if was_begun(object) && !queue.cluster.is_empty() && found != queue.cluster {
        return Err(StartError::MeetOtherCluster { begun: queue.cluster.clone(), found });
    }
    let Some(ledger) = Ledger::find(&queue.admin, &context.config.ledger_topic).await? else { return Ok(None) };
    let Some(place) = find_start(queue, ledger, uid).await? else { return Ok(None) };
    let history = place.history().await?;
    let Some(mut start) = history.replays.get(uid).and_then(|replay| replay.start.clone()) else { return Ok(None) };
    if start.destination.is_source() {
        start.destination = destination(spec);
    }
    tracing::info!(replay = %object.name_any(), "found in the ledger: it was begun by an earlier owner");
    let known = known_of(queue, object, &start).await?;
    Ok(Some(job(context, queue, spec, place, start, &history, known)))
}

/// Where the replay of that uid began. Mostly at today's dead-letter topic, whose history is needed anyway.
async fn find_start(queue: &Queue, ledger: Ledger, uid: &str) -> Result<Option<Place>, StartError> {
    if !queue.dead_letter_topic.is_empty()
        && let Some(topic) = queue.admin.topic(&queue.dead_letter_topic).await?.found()
    {
        let today = place(queue, ledger.clone(), topic.id);
        if today.history().await?.replays.contains_key(uid) {
            return Ok(Some(today));
        }
    }
    // Its topic may be gone by now, or be another one under the same name.
    let topic = ledger.find_start(&queue.admin, &queue.settings, uid).await?;
    Ok(topic.map(|topic| place(queue, ledger, topic)))
}

async fn known_of(queue: &Queue, object: &DLQReplay, start: &Start) -> Result<Known, StartError> {
    let names: BTreeSet<String> = start.topics.keys().cloned().collect();
    let settler = settler(queue, Some(&start.settling_group)).await?;
    let groups = settler.iter().map(|settler| settler.group.clone()).collect();
    let (topics, configs) = tokio::try_join!(queue.admin.topics(&names), queue.admin.group_configs(&groups))?;
    let partitions =
        topics.into_iter().filter_map(|(name, lookup)| Some((name, lookup.found()?.partitions.len() as i32)));
    let configs = configs.into_values().find_map(Result::ok);
    Ok(Known {
        ids: start.topics.clone(),
        partitions: partitions.collect(),
        settler,
        policy: plan::policy(&object.spec, configs.as_ref()),
        begun: true,
        is_cancelled: reason_of(object) == Some(Reason::Cancelled),
    })
}

/// What of the topics and the group a job is made with.
struct Known {
    ids: BTreeMap<String, TopicId>,
    partitions: BTreeMap<String, i32>,
    settler: Option<Settler>,
    policy: Policy,
    begun: bool,
    is_cancelled: bool,
}

fn job(
    context: &Context,
    queue: &Queue,
    spec: &DLQReplaySpec,
    place: Place,
    start: Start,
    history: &History,
    known: Known,
) -> Job {
    let named = Some(&start.dead_letter_topic).filter(|topic| !topic.is_empty());
    let dead_letter_topic = named.unwrap_or(&queue.dead_letter_topic).clone();
    let provenance = Provenance {
        dead_letter_topic: dead_letter_topic.clone(),
        replay: format!("{}/{}/{}", start.namespace, start.name, start.uid),
    };
    let route = Route {
        provenance,
        target: start.destination.topic.clone(),
        partitioning: if start.destination.by_key { Partitioning::Key } else { Partitioning::Source },
        key_hash: start.destination.key_hash.unwrap_or_default(),
        keep_time: start.destination.original_time,
        keep_error_headers: start.destination.error_headers && !start.dismisses,
        ids: known.ids,
        places: TargetPartitions::new(known.partitions),
        replaced: start.replaced.clone(),
    };
    Job {
        known: told(history, &start),
        place,
        leadership: context.leadership.clone(),
        corrections: context.corrections.clone(),
        cluster: queue.cluster.clone(),
        dead_letter_topic,
        group: queue.group.clone(),
        settler: known.settler,
        route,
        policy: known.policy,
        consumer_wait: ConsumerWait::of(&spec.canary),
        index: history.index_of_current(&start.group, start.destination.topic.as_deref(), &start.topics),
        start,
        begun: known.begun,
        is_cancelled: known.is_cancelled,
        skip: spec.on_unsendable == OnUnsendable::Skip,
        resume: spec.on_interruption == OnInterruption::Resume,
        quotes_token: spec.preview_token.is_some(),
        include_replayed: spec.selection.as_ref().is_some_and(|selection| selection.include_replayed),
    }
}

/// What was sent so far, as the ledger has it.
fn told(history: &History, start: &Start) -> (Account, SentIndex) {
    let (mut account, mut index) = (Account::new(start.selected.clone(), start.skipped.clone()), SentIndex::default());
    if let Some(replay) = history.replays.get(&start.uid) {
        account.learn(replay, &mut index);
        if history.is_open(replay) {
            account.in_doubt = replay.open_letters();
        }
    }
    (account, index)
}

/// Letters whose message was in a source topic that is another one today.
fn replaced(survey: &Survey) -> PartitionSets {
    let mut all = survey.replaced.clone();
    by_partition::add(&mut all, &survey.replaced_with_copy);
    all
}

async fn settler(queue: &Queue, group: Option<&str>) -> Result<Option<Settler>, AdminError> {
    match group.filter(|group| !group.is_empty()) {
        Some(group) => Ok(Some(Settler::find(&queue.admin, group).await?)),
        None => Ok(None),
    }
}

pub fn destination(spec: &DLQReplaySpec) -> Destination {
    let Some(target) = &spec.target else { return Destination::default() };
    Destination {
        topic: target.topic.clone(),
        by_key: target.partitioning == Partitioning::Key,
        error_headers: target.keeps_error_headers(),
        is_elsewhere: false,
        key_hash: plan::key_hash(spec),
        original_time: target.keeps_time(),
    }
}
