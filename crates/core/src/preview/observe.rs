//! Reads everything from Kafka that a preview is based on. It evaluates nothing, and changes and
//! creates nothing.

mod adoption;
mod application;
mod audience;
mod dormant;
mod groups;
mod layouts;
#[cfg(test)]
pub mod samples;
mod source_headers;
mod subjects;

pub use self::adoption::Adoption;
pub use self::application::ObservedApplication;
use self::audience::Audience;
pub use self::groups::{GroupInfo, dead_letter_topic_of};
pub use self::subjects::SubjectChange;
use crate::api;
use crate::backlog::{Attempts, Backlogs, OpenMessages, held_back};
use crate::error::ScanError;
use crate::format::Format;
use crate::kafka::LogRange;
use crate::kafka::admin::share_groups::ShareOffsets;
use crate::kafka::admin::{GroupVisibility, Topic};
use crate::kafka::share_groups::Reader as GroupReader;
use crate::kafka::{Span, TopicPartition};
use crate::ledger::Siblings;
use crate::ledger::{Candidates, DeadLetterActions, StartedReplay};
use crate::ledger::{History, Ledger, Lineage};
use crate::message::lookups::Lookups;
use crate::originals;
use crate::past::same_original;
use crate::past::{Past, Recorded, closed_by};
use crate::payload::edit::{EditKey, Editor, queue_name};
use crate::queue::Queue;
use crate::queue::internal_topics::{RequiredTopic, UncreatableTopic, uncreatable_topics};
use crate::queue::replayable::{Verification, verification};
use crate::queue::routing::Routing;
use crate::queue::scope::Scope;
use crate::queue::topics::{
    TopicInfo, find_dead_letter_topic, full_spans, has_original_timestamps, log_ranges, look_up,
    readable,
};
use crate::scan::newer_records::{NewerRecordSearch, Superseded};
use crate::scan::result::ScanResult;
use crate::scan::scanner::{CopiesOf, Scanner};
use crate::scan::select::Matcher;
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// How long a preview waits for the number of open messages, which is normally known already.
const COUNT_TIMEOUT: Duration = Duration::from_secs(10);

pub struct ObserveRequest<'a> {
    pub scope: Scope<'a>,
    pub matcher: Matcher,
    /// The offsets of the dead-letter topic to scan, or `None` for all current ones.
    pub bounds: Option<Vec<Span>>,
    /// The settling group, if the spec names one.
    pub settling_group: Option<&'a str>,
    pub is_automatic: bool,
    /// See [`originals::LookupRequest::continues`].
    pub is_first_preview: bool,
    /// An edit to try on the selected messages, and the key that opens its new value.
    pub edit: Option<(&'a api::Edit, &'a EditKey)>,
}

/// The state of Kafka that a preview is planned from.
pub struct PreviewObservation {
    pub cluster_id: String,
    pub dead_letter_topic: Topic,
    pub format: Format,
    /// Whether the dead letters' timestamps are those of their original records.
    pub has_original_timestamps: bool,
    /// Set if an application writes the dead letters.
    pub application: Option<ObservedApplication>,
    /// Set if selected messages failed before the queue was declared.
    pub adoption: Option<Adoption>,
    /// Whether the ledger or some of its entries are lost, and no user has accepted that.
    pub is_ledger_lost: bool,
    /// The requested bounds, even if retention has since deleted part of them.
    pub bounds: Vec<Span>,
    pub ledger: Option<Ledger>,
    pub history: Arc<History>,
    /// The replays that may have handled a selected message.
    pub earlier: Candidates,
    /// The replay that `selection.remainderOf` names.
    pub remainder_of: Option<StartedReplay>,
    pub lineage: Arc<Lineage>,
    pub scan: ScanResult,
    /// Set if originals were searched for.
    pub lookups: Option<Arc<Lookups>>,
    pub siblings: Siblings,
    pub subject_changes: Vec<SubjectChange>,
    /// `None` if the queue's open messages could not be counted in time.
    pub others: Option<OtherMessages>,
    /// The messages whose key has a newer record. They are selected unless the selection has
    /// `skipSuperseded`.
    pub superseded: Superseded,
    /// For an automatic replay, all messages that its policy selects, and that policy.
    pub attempts: Option<(Attempts, Arc<api::AutoReplay>)>,
    /// The topics that dead letters name, and the target.
    pub topics: BTreeMap<String, TopicInfo>,
    /// If copies without headers are selected, the names of the headers that a consumer could need,
    /// by source topic. A topic is missing if it has no record to tell from.
    pub source_headers: BTreeMap<String, BTreeSet<String>>,
    /// The groups that read the targets.
    pub readers: Vec<GroupReader>,
    pub group_visibility: GroupVisibility,
    /// The records of the dead-letter topic that an open transaction hides.
    pub held_back: u64,
    /// The readers that seem abandoned: they have no members and are more than a day behind.
    pub dormant: BTreeSet<String>,
    /// The queue's own group and the candidates for settling.
    pub groups: BTreeMap<String, GroupInfo>,
    /// The dead-letter topics of those groups.
    pub dead_letter_topics: BTreeMap<String, TopicInfo>,
    /// By broker.
    pub verification: BTreeMap<i32, Verification>,
    /// Set if earlier replays used another prefix for their transactional ID.
    pub prefix_conflict: Option<String>,
    /// Topics that a replay needs and that the cluster would refuse to create.
    pub uncreatable_topics: Vec<UncreatableTopic>,
}

impl PreviewObservation {
    /// Whether selected messages came from the topic. One without coordinates may have come from
    /// any that the group reads.
    pub fn is_source(&self, topic: &str) -> bool {
        let is_read = self
            .application
            .as_ref()
            .is_some_and(|application| application.sources.contains(topic));
        (is_read && !self.scan.without_source.is_empty())
            || self
                .scan
                .selected_by_source
                .keys()
                .any(|source| source.topic == topic)
    }

    /// The topics that the selected messages are read from, whose IDs the token and the ledger
    /// record. A message without a position is identified in the dead-letter topic.
    pub fn record_topics(&self) -> BTreeSet<&String> {
        let mut topics: BTreeSet<_> = self
            .scan
            .selected_by_source
            .keys()
            .map(|source| &source.topic)
            .collect();
        if !self.scan.without_source.is_empty() || !self.scan.originals.is_empty() {
            topics.insert(&self.dead_letter_topic.name);
        }
        topics
    }
}

/// The open messages that are not selected.
#[derive(Clone, Copy, Debug, Default)]
pub struct OtherMessages {
    pub open: u64,
    pub unconfirmed: u64,
}

pub async fn observe(
    request: ObserveRequest<'_>,
    backlogs: &Backlogs,
    queue: &Queue,
) -> Result<PreviewObservation, ScanError> {
    let ObserveRequest {
        mut scope,
        matcher,
        bounds,
        settling_group,
        is_automatic,
        is_first_preview,
        edit,
    } = request;
    let admin = scope.admin;
    let services = queue.services();
    let cluster = admin.cluster().await?;
    let dead_letter_topic = find_dead_letter_topic(&scope).await?;
    let ledger = Ledger::find(admin, &services.ledger.topic).await?;
    // The log comes first, so that the ledger explains every returned message in it.
    let log = log_ranges(admin, &dead_letter_topic).await?;
    let held_back = held_back(&log, scope.format.isolation());
    let log = readable(log, scope.format.isolation());
    select_open_for_own_group(&mut scope, settling_group).await?;
    let snapshot = queue.read_ledger(ledger.as_ref()).await?;
    let is_ledger_lost = queue.has_lost_ledger(ledger.as_ref())
        || queue.has_lost_entries(&snapshot, dead_letter_topic.id);
    let recorded = Recorded::read(&scope, dead_letter_topic.id, snapshot).await?;
    let (mut past, committed) = add_redeliveries(recorded, backlogs, queue, &log).await?;
    past.closed = backlogs.closed(queue, &past);
    keep_unsent_skips(&mut scope, &past.history);
    let bounds = bounds.unwrap_or_else(|| full_spans(&log));
    let spans = clip(&bounds, &log);
    let finds_originals = queue.finds_originals && !is_automatic;
    if finds_originals {
        let request = originals::LookupRequest {
            queue,
            past: &past,
            actions: past.index.load_retained().await?,
            spans: &spans,
            matcher: &matcher,
            continues: is_first_preview,
            sibling_spans: &full_spans(&log),
            takes_closed: scope.copies_to().is_some() || matcher.includes_replayed(),
        };
        let cache = backlogs.originals(queue, dead_letter_topic.id);
        let lookups = Box::pin(cache.update(request)).await?;
        past.set_lookups(lookups, &queue.group);
    }

    let scans_all = matcher.selects_all()
        && scope.copies_to().is_none()
        && spans == clip(&full_spans(&log), &log);
    let commits = scope.settlement.commits().is_some();
    let scope = Scope {
        committed: Some(&committed),
        passed_before: application::passed_before(queue).await?,
        ..scope
    };
    let name = queue_name(
        &queue.connector.namespace,
        dead_letter_topic.id,
        &queue.group,
    );
    let editor = edit
        .map(|(edit, key)| Editor::new(edit, key, &name, &queue.masks))
        .transpose()?;
    let (mut scanner, skipped) =
        Box::pin(scan(&scope, matcher.clone(), editor, &past, spans.clone())).await?;
    Box::pin(scanner.check_filters(clip(&full_spans(&log), &log))).await?;
    let adoption = Box::pin(adoption::observe(queue, &mut scanner, is_automatic)).await?;
    let topics = scanner.classifier.topics;
    let mut scan = scanner.result;
    let layouts = &mut scan.keys.added_partitions;
    Box::pin(layouts::add_neighbors(scope.settings, &topics, layouts)).await?;
    let returned_from = scan.earlier.replayed_by.keys().map(String::as_str);
    let returned_from = Vec::from_iter(returned_from);
    let earlier = past
        .history
        .candidates(&scan.selected, returned_from)
        .await?;
    let remainder_of = match matcher.remainder_of() {
        Some(name) => past.history.find(scope.group, name).await?,
        None => None,
    };
    let with_original = Vec::from_iter(past.lookups.found().map(|(id, _)| id));
    let actions = past.index.load_ids(with_original).await?;
    let siblings = same_original::siblings(&past.lookups, actions, &scan.selected);
    let leaves_some = scan.skipped.unconfirmed + scan.skipped.in_doubt > 0
        || siblings.iter().any(|sibling| !sibling.is_duplicate);
    let others = if scans_all && !leaves_some {
        Some(OtherMessages::default())
    } else {
        backlogs
            .count_within(queue, COUNT_TIMEOUT)
            .await
            .map(|open| other_messages(&open, &scan, open_duplicates(&siblings, actions)))
    };
    let targets = targets(&scope, &scan);
    let superseded = match skipped {
        Some(skipped) => skipped,
        None => superseded(&scope, &scan, &topics, &past.lineage).await?,
    };
    let partitions = partitions(&topics, &targets);
    let (audience, mut uncreatable_topics, verification, has_original_timestamps) = tokio::try_join!(
        Box::pin(Audience::observe(
            queue,
            &scope,
            settling_group,
            &targets,
            &partitions
        )),
        async { Ok(uncreatable_topics(admin, &services.ledger).await?) },
        async { Ok(verification(admin).await?) },
        has_original_timestamps(&scope),
    )?;
    queue
        .connector
        .name_ledger_manager(&mut uncreatable_topics)
        .await;
    uncreatable_topics.retain(|topic| !commits || topic.kind != RequiredTopic::ShareState);
    let Audience {
        readers,
        dormant,
        groups,
        group_visibility,
        dead_letter_topics,
        application,
    } = audience;
    let source_headers =
        Box::pin(source_headers::sample(&scope, &scan, application.as_ref())).await?;
    Ok(PreviewObservation {
        format: scope
            .format
            .with_recognizable_copies(scan.without_source.is_empty()),
        lookups: finds_originals.then(|| past.lookups.clone()),
        siblings,
        subject_changes: Box::pin(subjects::observe(&scope, &scan)).await,
        has_original_timestamps,
        application,
        adoption,
        cluster_id: cluster.id,
        attempts: attempts(backlogs, queue, is_automatic).await?,
        source_headers,
        dormant,
        verification,
        prefix_conflict: past
            .history
            .claim
            .as_ref()
            .and_then(|claim| services.ledger.prefix_conflict(claim)),
        group_visibility,
        held_back,
        dead_letter_topics,
        uncreatable_topics,
        groups,
        dead_letter_topic,
        bounds,
        is_ledger_lost,
        ledger,
        history: past.history.clone(),
        earlier,
        remainder_of,
        lineage: past.lineage.clone(),
        scan,
        // An open transaction may hide others.
        others: others.filter(|others| others.open > 0 || held_back == 0),
        superseded,
        topics,
        readers,
    })
}

async fn superseded(
    scope: &Scope<'_>,
    scan: &ScanResult,
    topics: &BTreeMap<String, TopicInfo>,
    lineage: &Lineage,
) -> Result<Superseded, ScanError> {
    let mut messages = Cow::Borrowed(&scan.keys.messages);
    // The group's newer records are in the source, whichever topic its messages come through.
    let mut live_topics = match scope.copies_to() {
        None => scan.main_topics(),
        Some(target) => BTreeSet::from([target.to_owned()]),
    };
    if let Routing::Topic(target) = scope.routing()
        && topics.get(target).is_some_and(TopicInfo::is_compacted)
    {
        live_topics.insert(target.to_owned());
        messages = Cow::Owned(messages.with_target(target));
    }
    let search = NewerRecordSearch::Stateful(&live_topics);
    messages.superseded(scope, topics, lineage, search).await
}

/// Samples the group, so that a rewind since the last poll counts too. Returns the offsets that the
/// group has passed.
async fn add_redeliveries(
    recorded: Recorded,
    backlogs: &Backlogs,
    queue: &Queue,
    log: &BTreeMap<i32, LogRange>,
) -> Result<(Past, ShareOffsets), ScanError> {
    let tracker = backlogs.tracker(queue, recorded.dlq_id);
    tracker.ensure_sources(queue).await?;
    tracker.find_other_topics(queue, Duration::ZERO).await?;
    // The sample is compared with the failures, so those are read first.
    tracker.read(queue, &recorded, log).await?;
    let passed = tracker.sample(queue).await?;
    let redeliveries = tracker.read(queue, &recorded, log).await?;
    Ok((Past::new(recorded, redeliveries), passed))
}

/// Returns the finished scanner, and the messages that `skipSuperseded` left out if it is set.
async fn scan<'a>(
    scope: &'a Scope<'a>,
    matcher: Matcher,
    editor: Option<Editor>,
    past: &'a Past,
    spans: Vec<Span>,
) -> Result<(Scanner<'a>, Option<Superseded>), ScanError> {
    let republished = if matcher.skips_republished() {
        Some(
            Box::pin(
                Scanner::new(scope, matcher.clone(), past)
                    .await?
                    .find_republished(&spans),
            )
            .await?,
        )
    } else {
        None
    };
    let mut scanner = Scanner::new(scope, matcher.clone(), past).await?;
    if let Some(republished) = &republished {
        scanner.exclude(&republished.dead_letters).await?;
    } else {
        scanner.copies_of = CopiesOf::BeforeQueue;
    }
    let mut skipped = None;
    if matcher.skips_superseded() {
        let mut earlier = Scanner::new(scope, matcher, past).await?;
        let superseded = skipped.insert(earlier.find_superseded(&spans).await?);
        scanner.exclude_superseded(earlier, superseded).await?;
    }
    if let Some(editor) = editor {
        scanner.try_edit(editor.into());
    }
    if let Some(target) = scope.routing().fixed_target() {
        scanner
            .classifier
            .topics
            .extend(look_up(scope.admin, &BTreeSet::from([target.to_string()])).await?);
    }
    scanner.scan(spans).await?;
    scanner.result.republished = republished;
    Ok((scanner, skipped))
}

async fn attempts(
    backlogs: &Backlogs,
    queue: &Queue,
    is_automatic: bool,
) -> Result<Option<(Attempts, Arc<api::AutoReplay>)>, ScanError> {
    if !is_automatic {
        return Ok(None);
    }
    let open = Box::pin(backlogs.count(queue)).await?;
    Ok(queue
        .auto_replay
        .clone()
        .map(|policy| (open.attempts.clone(), policy)))
}

/// Counts the dead letters that the open count takes for messages, but that close with the selected
/// ones.
fn open_duplicates(siblings: &Siblings, actions: DeadLetterActions<'_>) -> u64 {
    let duplicates = siblings
        .iter()
        .filter(|sibling| sibling.is_duplicate)
        .map(|sibling| sibling.id);
    duplicates
        .filter(|id| closed_by(actions, id.partition, id.offset).is_none())
        .count() as u64
}

fn other_messages(open: &OpenMessages, scan: &ScanResult, duplicates: u64) -> OtherMessages {
    let others = open
        .messages
        .count_without(&scan.seen)
        .saturating_sub(duplicates);
    let unconfirmed = open
        .unconfirmed
        .saturating_sub(scan.earlier.unconfirmed)
        .min(others);
    OtherMessages {
        open: others,
        unconfirmed,
    }
}

/// Dead letters that were in doubt at the preview stay skipped only while an unfinished replay has
/// yet to send them. Once it has sent them or ended, the ledger decides about them.
fn keep_unsent_skips(scope: &mut Scope<'_>, history: &History) {
    let in_doubt = &mut scope.skipped.in_doubt;
    if in_doubt.is_empty() {
        return;
    }
    let mut resolved = in_doubt.clone();
    resolved.subtract(&history.unsent(scope.group));
    in_doubt.subtract(&resolved);
}

/// Clips the bounds to the log, because retention may have deleted their beginning.
fn clip(bounds: &[Span], log: &BTreeMap<i32, LogRange>) -> Vec<Span> {
    let clipped = bounds.iter().filter_map(|span| {
        let range = log.get(&span.partition)?;
        Some(Span {
            from: span.from.max(range.start),
            until: span.until.min(range.end),
            ..*span
        })
    });
    clipped.filter(|span| span.from < span.until).collect()
}

fn targets(scope: &Scope<'_>, scan: &ScanResult) -> BTreeSet<String> {
    let routing = scope.routing();
    scan.by_target(routing)
        .into_keys()
        .chain(routing.fixed_target().map(str::to_owned))
        .collect()
}

/// A topic that the queue's group reads stands for the source, so a message that the group already
/// has is not selected for it.
async fn select_open_for_own_group(
    scope: &mut Scope<'_>,
    settling_group: Option<&str>,
) -> Result<(), ScanError> {
    let Some(send) = &mut scope.send else {
        return Ok(());
    };
    let Some(target) = send.copies_to else {
        return Ok(());
    };
    let is_for_own_group = match settling_group {
        Some(group) => group == scope.group,
        None => {
            let readers = scope
                .admin
                .readers(&BTreeSet::from([target.to_owned()]))
                .await?;
            readers
                .iter()
                .any(|reader| reader.group == scope.group && reader.members > 0)
        }
    };
    if is_for_own_group {
        send.copies_to = None;
    }
    Ok(())
}

fn partitions(
    topics: &BTreeMap<String, TopicInfo>,
    names: &BTreeSet<String>,
) -> BTreeSet<TopicPartition> {
    let existing = names.iter().filter_map(|topic| topics.get(topic)?.found());
    let partitions = |topic: &Topic| {
        topic
            .partitions
            .iter()
            .map(|p| TopicPartition::new(&topic.name, p.id))
            .collect::<Vec<_>>()
    };
    existing.flat_map(partitions).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bounds_are_clipped_to_the_log() {
        let range = |start, end| LogRange {
            start,
            end,
            stable: end,
        };
        let log = BTreeMap::from([(0, range(5, 100)), (1, range(40, 40)), (2, range(0, 8))]);
        let bounds = [(0, 0, 40), (1, 0, 40), (2, 0, 10), (3, 0, 10)];
        let bounds = bounds.map(|(partition, from, until)| Span {
            partition,
            from,
            until,
        });
        let clipped: Vec<_> = clip(&bounds, &log)
            .into_iter()
            .map(|s| (s.partition, s.from, s.until))
            .collect();
        assert_eq!(clipped, [(0, 5, 40), (2, 0, 8)]);
    }
}
