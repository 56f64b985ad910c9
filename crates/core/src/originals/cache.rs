//! Keeps a queue's lookups, so that a query, a preview and its replay search only once for each
//! dead letter.

use super::choice::Wanted;
use super::lookup::{Sources, Widening};
use crate::error::ScanError;
use crate::format::content::ContentHash;
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::reader::Order;
use crate::kafka::record::Record;
use crate::kafka::task;
use crate::kafka::{Span, TopicId};
use crate::ledger::DeadLetterActions;
use crate::ledger::dead_letter::{DeadLetter, DeadLetterId};
use crate::message::lookups::{Lookups, Miss};
use crate::message::resolve::KeyDigest;
use crate::past::Past;
use crate::past::closed::offsets_of;
use crate::past::closed_by;
use crate::queue::Queue;
use crate::queue::scope::Scope;
use crate::queue::stream::{DeadLetterStream, Kept};
use crate::scan::select::Matcher;
use parking_lot::Mutex;
use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use tokio::sync::oneshot;

/// Keeps the cache, a search and a replay's ledger entry each within a few tens of megabytes.
pub const MAX_DEAD_LETTERS: usize = 100_000;
const MAX_SPANS: usize = 10_000;
/// If an application changes its copies, each new dead letter would have the whole source read.
const MAX_FRUITLESS_WIDENINGS: u32 = 2;

pub struct LookupRequest<'a> {
    pub queue: &'a Queue,
    pub past: &'a Past,
    /// Of all retained dead letters.
    pub actions: DeadLetterActions<'a>,
    /// The offsets of the dead-letter topic that may be selected.
    pub spans: &'a [Span],
    pub matcher: &'a Matcher,
    /// Whether dead letters that were replayed or dismissed may be selected.
    pub takes_closed: bool,
    /// Whether to search again for what was past a limit. Only a new preview does, so that its
    /// replay finds the same.
    pub continues: bool,
    /// Where to look for other dead letters with the same values. A replay must know those even if
    /// it does not select them.
    pub sibling_spans: &'a [Span],
}

#[derive(Default)]
pub struct OriginalCache {
    /// Held during an update, so that only one search runs at a time.
    updating: Arc<tokio::sync::Mutex<()>>,
    state: Arc<Mutex<CachedLookups>>,
}

#[derive(Default)]
struct CachedLookups {
    /// The source topics that were searched. All lookups are dropped when these change.
    topic_ids: BTreeMap<String, TopicId>,
    lookups: Arc<Lookups>,
    /// The offsets that have a lookup or need none.
    done: PartitionSets,
    /// The values of the dead letters that have a lookup.
    contents: BTreeMap<DeadLetterId, ContentHash>,
    /// How many searches in a row have read wider windows and found nothing there.
    fruitless_widenings: u32,
}

impl Kept for Wanted {
    fn holds_response(&self) -> bool {
        false
    }
}

impl OriginalCache {
    pub fn latest(&self) -> Arc<Lookups> {
        self.state.lock().lookups.clone()
    }

    /// Looks up the dead letters that are new. If the call is canceled, its search goes on for the
    /// next caller.
    pub async fn update(&self, request: LookupRequest<'_>) -> Result<Arc<Lookups>, ScanError> {
        let updating = self.updating.clone().lock_owned().await;
        let sources = Sources::read(
            request.queue,
            request.past.dlq_id,
            request.past.timelines.clone(),
        )
        .await?;
        self.state.lock().prepare(&sources, &request);
        let wanted = self.find_wanted(&request).await?;
        if wanted.is_empty() {
            return Ok(self.latest());
        }

        let may_widen =
            request.insists() || self.state.lock().fruitless_widenings < MAX_FRUITLESS_WIDENINGS;
        let state = self.state.clone();
        let (sender, receiver) = oneshot::channel();
        let search = task::spawn(async move {
            let result = sources
                .look_up(&wanted, may_widen)
                .await
                .map(|(lookups, widening)| state.lock().add(&wanted, lookups, widening));
            drop(updating);
            if let Err(Err(error)) = sender.send(result) {
                tracing::warn!(%error, sources.queue.group, "cannot search for originals");
            }
        });
        search.detach();
        receiver
            .await
            .expect("the search for originals has panicked")
    }

    /// Returns the oldest dead letters that need a lookup and their possible siblings, as many as
    /// there is room for.
    async fn find_wanted(&self, request: &LookupRequest<'_>) -> Result<Vec<Wanted>, ScanError> {
        let LookupRequest { spans, matcher, .. } = *request;
        let selectable = if matcher.reads_only_addressed() {
            offsets_of(&matcher.addressed(spans))
        } else {
            offsets_of(spans)
        };
        let room = MAX_DEAD_LETTERS.saturating_sub(self.latest().0.len());
        let in_time = |wanted: &Wanted| matcher.matches_time(wanted.time);
        let mut wanted = self.read_wanted(request, selectable, room, in_time).await?;

        let mut others = offsets_of(request.sibling_spans);
        let mut contents: HashSet<_> = self.state.lock().contents.values().copied().collect();
        for Wanted { id, content, .. } in &wanted {
            others.remove(id.partition, id.offset);
            contents.insert(*content);
        }
        let has_same_value = |other: &Wanted| contents.contains(&other.content);
        let room = room - wanted.len();
        wanted.extend(
            self.read_wanted(request, others, room, has_same_value)
                .await?,
        );
        Ok(wanted)
    }

    async fn read_wanted(
        &self,
        request: &LookupRequest<'_>,
        mut unread: PartitionSets,
        room: usize,
        is_wanted: impl Fn(&Wanted) -> bool,
    ) -> Result<Vec<Wanted>, ScanError> {
        let LookupRequest { queue, past, .. } = *request;
        unread.subtract(&self.state.lock().done);
        if !request.takes_closed {
            unread.subtract(&past.closed.skippable);
        }
        unread.remove_empty_partitions();

        let scope = Scope::new(queue);
        let mut stream =
            DeadLetterStream::new(&scope, unread.runs_or_spans(MAX_SPANS), Order::ByTime);
        let mut wanted = Vec::new();
        while wanted.len() < room {
            let batch = stream.next_batch(|record, parsed| match parsed {
                Ok(dead_letter)
                    if dead_letter.group == queue.group && !dead_letter.source.is_known() =>
                {
                    if !dead_letter.id().is_in(&unread) || request.skips_as_closed(dead_letter.id())
                    {
                        return None;
                    }
                    let wanted = describe(queue, &dead_letter, &record);
                    is_wanted(&wanted).then_some((dead_letter, wanted))
                }
                _ => {
                    let mut state = self.state.lock();
                    state.done.insert(record.partition, record.offset);
                    None
                }
            });
            let Some(batch) = batch.await? else { break };
            wanted.extend(batch.into_iter().map(|(_, wanted)| wanted));
        }
        wanted.truncate(room);
        Ok(wanted)
    }
}

impl LookupRequest<'_> {
    /// A new preview of certain messages searches as far as it can, whatever came of other
    /// searches.
    fn insists(&self) -> bool {
        self.continues && self.matcher.names_dead_letters()
    }

    fn skips_as_closed(&self, id: DeadLetterId) -> bool {
        !self.takes_closed && closed_by(self.actions, id.partition, id.offset).is_some()
    }
}

impl CachedLookups {
    /// Drops the lookups that are outdated or should be retried, and in a large cache also those of
    /// closed dead letters.
    fn prepare(&mut self, sources: &Sources, request: &LookupRequest<'_>) {
        let topic_ids = sources
            .topics
            .keys()
            .map(|name| (name.clone(), sources.id_of(name)))
            .collect();
        if self.topic_ids != topic_ids {
            *self = Self {
                topic_ids,
                ..Self::default()
            };
        }

        let count = self.lookups.0.len();
        let mut dropped = Vec::new();
        for (&id, lookup) in &self.lookups.0 {
            let is_past_limit =
                count >= MAX_DEAD_LETTERS || matches!(lookup.original, Err(Miss::PastLimit));
            let makes_room = count >= MAX_DEAD_LETTERS / 10 && request.skips_as_closed(id);
            let searches_further =
                request.insists() && matches!(lookup.original, Err(Miss::NotNearby));
            if (request.continues && is_past_limit) || searches_further || makes_room {
                dropped.push(id);
            }
        }
        for id in dropped {
            Arc::make_mut(&mut self.lookups).0.remove(&id);
            self.done.remove(id.partition, id.offset);
            self.contents.remove(&id);
        }
    }

    fn add(&mut self, wanted: &[Wanted], lookups: Lookups, widening: Widening) -> Arc<Lookups> {
        match widening {
            Widening::None => {}
            Widening::Fruitless => self.fruitless_widenings += 1,
            Widening::Successful => self.fruitless_widenings = 0,
        }
        for Wanted { id, content, .. } in wanted {
            id.add_to(&mut self.done);
            self.contents.insert(*id, *content);
        }
        Arc::make_mut(&mut self.lookups).0.extend(lookups.0);
        self.lookups.clone()
    }
}

fn describe(queue: &Queue, dead_letter: &DeadLetter, record: &Record) -> Wanted {
    let topic = dead_letter.source.topic().filter(|topic| {
        queue.format.assumed_topic() != Some(topic)
            && !queue.settlement.is_retry_topic(topic)
            && !queue.is_replay_topic(topic)
    });
    Wanted {
        id: dead_letter.id(),
        time: dead_letter.timestamp,
        content: ContentHash::of(record),
        key: KeyDigest::from_record(record),
        is_key_exact: dead_letter.is_exact,
        topic: topic.map(Into::into),
    }
}
