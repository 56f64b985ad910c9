//! Yields the selected dead letters in timestamp order, until a page's time is up.
//!
//! Kafka only reads forward, so each round reads a window from one end of every partition and
//! merges the windows. Windows start small, because most lists are short and records may be large,
//! and grow while rounds are fast.

use super::cursor::Cursor;
use super::error::QueryError;
use super::page::{Contents, Page};
use super::snapshot::Snapshot;
use super::superseded;
use crate::api::dlq_query::Order;
use crate::api::{FilterReport, PartitionRanges, Selection};
use crate::error::ScanError;
use crate::kafka::admin::OffsetSpec;
use crate::kafka::offset_set::parse_ranges;
use crate::kafka::{Isolation, Span, TopicPartition};
use crate::message::Message;
use crate::scan::scanner::Audience;
use crate::scan::scanner::incremental::{CandidateBatch, IncrementalScanner, OffsetSlot};
use crate::scan::select::Matcher;
use std::collections::{BinaryHeap, VecDeque};
use tokio::time::{Duration, Instant, timeout_at};

/// After this time, a page ends with the rows that it has.
const PAGE_TIMEOUT: Duration = Duration::from_millis(1200);
/// A text search usually reads the whole topic for a few rows. Each new page would start with small
/// windows again, which read the same record batches several times, so its page may take this long
/// while it has no row.
const EMPTY_SEARCH_TIMEOUT: Duration = Duration::from_secs(5);
/// Window sizes count the offsets of all partitions together.
const INITIAL_WINDOW: usize = 128;
const MAX_WINDOW: usize = 16_384;
/// About one fetch of dead letters. More would take memory without saving requests.
const MAX_PARTITION_WINDOW: usize = 4096;
/// Limits the embedded payloads held in the windows.
const MAX_BUFFERED_BYTES: usize = 4 << 20;

pub struct OrderedScan<'a> {
    snapshot: &'a Snapshot<'a>,
    pub scanner: IncrementalScanner<'a>,
    /// The offsets that have not been evaluated yet.
    cursor: Cursor,
    /// The offsets that have not been read yet. Those read but not evaluated are in `buffers` and
    /// `round`.
    unread: Cursor,
    /// One buffer for each of the cursor's spans.
    buffers: Vec<VecDeque<OffsetSlot>>,
    round: Option<Round>,
    window: usize,
    scanned: i64,
    started: Instant,
    timeout: Duration,
}

/// A merged run of offsets.
struct Round {
    steps: VecDeque<MergedOffset>,
    candidates: CandidateBatch,
}

struct MergedOffset {
    /// The index of the buffer that the offset came from.
    buffer: usize,
    /// Whether the offset has an entry in [`Round::candidates`].
    has_candidate: bool,
}

/// The progress of a scan.
#[derive(Clone)]
pub struct ScanPosition {
    pub cursor: Option<String>,
    scanned: i64,
    remaining: i64,
    pub unsearchable: u64,
    /// The report on the filters. Only a sealed answer may include it, because it can name fields
    /// of messages.
    pub filters: Option<FilterReport>,
}

impl ScanPosition {
    pub fn page<A>(&self, answer: A) -> Page<A> {
        Page {
            answer,
            cursor: self.cursor.clone(),
            scanned: self.scanned,
            remaining: self.remaining,
            contents: Contents::default(),
        }
    }
}

impl<'a> OrderedScan<'a> {
    pub async fn start(
        snapshot: &'a Snapshot<'a>,
        selection: &Selection,
        order: Order,
        cursor: Option<&str>,
    ) -> Result<Self, QueryError> {
        let mut scanner = snapshot.scanner(Matcher::new(Some(selection))?).await?;
        if selection.skip_superseded || selection.skip_republished {
            scanner.exclude(
                &superseded::find(snapshot, selection, cursor.is_none())
                    .await?
                    .messages,
            );
        }
        let mut cursor = Cursor::new(order, selected_spans(snapshot, selection).await?, cursor)?;
        cursor.skip(
            cursor
                .spans
                .iter()
                .map(|span| scanner.gaps(*span))
                .collect(),
        );
        scanner.load_exclusions(&snapshot.spans).await?;
        let buffers = cursor.spans.iter().map(|_| VecDeque::new()).collect();
        let unread = cursor.clone();
        Ok(Self {
            snapshot,
            scanner,
            cursor,
            unread,
            buffers,
            round: None,
            window: INITIAL_WINDOW,
            scanned: 0,
            started: Instant::now(),
            timeout: if selection.contains.is_empty() {
                PAGE_TIMEOUT
            } else {
                EMPTY_SEARCH_TIMEOUT
            },
        })
    }

    /// The offsets at which a scan from the oldest message stops.
    pub fn ends(&self) -> String {
        self.cursor.ends()
    }

    /// Stops at the [`Self::ends`] of an earlier page. Call it before reading.
    pub fn end_at(&mut self, ends: &str) -> Result<(), QueryError> {
        self.cursor.end_at(ends)?;
        self.unread = self.cursor.clone();
        Ok(())
    }

    /// Returns `None` at the end of the topic or when the page's time is up.
    pub async fn next(&mut self) -> Result<Option<Message>, ScanError> {
        loop {
            if let Some(message) = self.next_in_round() {
                self.timeout = PAGE_TIMEOUT;
                return Ok(Some(message));
            }
            self.round = None;
            if self.cursor.is_finished() {
                return Ok(None);
            }
            let deadline = self.started + self.timeout;
            // The first round has no deadline, so that every page makes progress.
            let round = if self.scanned == 0 {
                self.read_round().await?
            } else if Instant::now() >= deadline {
                return Ok(None);
            } else {
                let Ok(round) = timeout_at(deadline, self.read_round()).await else {
                    return Ok(None);
                };
                round?
            };
            self.round = Some(round);
        }
    }

    pub fn is_finished(&self) -> bool {
        self.cursor.is_finished()
    }

    pub fn position(&self) -> ScanPosition {
        ScanPosition {
            cursor: self.cursor.text(),
            remaining: self.cursor.remaining(),
            scanned: self.scanned,
            unsearchable: self.scanner.unsearchable(),
            filters: self.scanner.filter_report(Audience::Sealed),
        }
    }

    fn next_in_round(&mut self) -> Option<Message> {
        let round = self.round.as_mut()?;
        while let Some(step) = round.steps.pop_front() {
            self.cursor.advance(step.buffer);
            self.scanned += 1;
            if step.has_candidate
                && let Some(message) = self.scanner.evaluate_next(&mut round.candidates)
            {
                return Some(message);
            }
        }
        None
    }

    async fn read_round(&mut self) -> Result<Round, ScanError> {
        let started = Instant::now();
        while !self.fill_buffers().await? {
            self.window = self.window.div_ceil(8);
        }
        let has_room = self.buffered_bytes() < MAX_BUFFERED_BYTES / 4;
        let merged = self.merge();
        let steps = merged
            .iter()
            .map(|(index, slot)| MergedOffset {
                buffer: *index,
                has_candidate: slot.has_candidate(),
            })
            .collect();
        let candidates = self
            .scanner
            .classify(merged.into_iter().map(|(_, slot)| slot).collect())
            .await?;
        // The next round must fit the page even if its time grows with its size.
        let growth = if has_room && started.elapsed() * 5 < self.timeout {
            4
        } else {
            1
        };
        self.window = (self.window * growth)
            .min(MAX_WINDOW)
            .min(MAX_PARTITION_WINDOW * self.buffers.len());
        Ok(Round { steps, candidates })
    }

    fn buffered_bytes(&self) -> usize {
        self.buffers.iter().flatten().map(OffsetSlot::size).sum()
    }

    /// Returns false and keeps nothing if the windows would take too much memory. One record per
    /// partition always fits.
    async fn fill_buffers(&mut self) -> Result<bool, ScanError> {
        let unfinished = (0..self.buffers.len())
            .filter(|index| self.cursor.has_more(*index))
            .count();
        let window = self.window.div_ceil(unfinished.max(1));
        let max_bytes = if window == 1 {
            usize::MAX
        } else {
            MAX_BUFFERED_BYTES
                .saturating_sub(self.buffered_bytes())
                .max(MAX_BUFFERED_BYTES / unfinished.max(1))
        };
        let mut indexes = Vec::new();
        let mut offsets = Vec::new();
        let mut unread = self.unread.clone();
        for (index, slots) in self.buffers.iter().enumerate() {
            let partition = unread.spans[index].partition;
            for offset in (slots.len()..window).map_while(|_| unread.advance(index)) {
                indexes.push(index);
                offsets.push(self.snapshot.coordinates(partition, offset));
            }
        }
        let Some(slots) = self.scanner.read(&offsets, max_bytes).await? else {
            return Ok(false);
        };
        self.unread = unread;
        for (index, slot) in indexes.into_iter().zip(slots) {
            self.buffers[index].push_back(slot);
        }
        Ok(true)
    }

    /// Merges the buffers until one runs empty whose partition has unread offsets, because its next
    /// record may come first.
    fn merge(&mut self) -> Vec<(usize, OffsetSlot)> {
        let mut heads: BinaryHeap<_> = (0..self.buffers.len())
            .filter_map(|index| self.head(index))
            .collect();
        let mut merged = Vec::new();
        while let Some((_, index)) = heads.pop() {
            merged.extend(self.buffers[index].pop_front().map(|slot| (index, slot)));
            match self.head(index) {
                Some(head) => heads.push(head),
                None if self.unread.has_more(index) => break,
                None => {}
            }
        }
        merged
    }

    /// The max-heap key of a buffer's first slot. An offset without a record sorts first, so that
    /// it is skipped at once.
    fn head(&self, index: usize) -> Option<(i64, usize)> {
        let rank = |time: i64| {
            if self.cursor.order == Order::Newest {
                time
            } else {
                time.saturating_neg()
            }
        };
        Some((
            self.buffers[index].front()?.time.map_or(i64::MAX, rank),
            index,
        ))
    }
}

/// Narrows each partition to the offsets in which the selection can match.
pub async fn selected_spans(
    snapshot: &Snapshot<'_>,
    selection: &Selection,
) -> Result<Vec<Span>, ScanError> {
    // A message that sourceOffsets names can be anywhere.
    let offsets = if selection.source_offsets.is_empty() {
        selection.offsets.as_slice()
    } else {
        &[]
    };
    let mut spans: Vec<_> = snapshot
        .spans
        .iter()
        .map(|span| narrow(offsets, *span))
        .collect();
    let Some(since) = selection
        .dead_lettered
        .as_ref()
        .and_then(|period| period.from.as_ref())
    else {
        return Ok(spans);
    };
    let partition =
        |span: &Span| TopicPartition::new(snapshot.scope.dead_letter_topic, span.partition);
    let partitions = spans.iter().map(partition).collect();
    let since = OffsetSpec::AtTime(since.0.as_millisecond().max(0));
    let start_offsets = snapshot
        .scope
        .admin
        .offsets(&partitions, since, Isolation::ReadUncommitted)
        .await?;
    for span in &mut spans {
        // A partition whose offset lookup failed is read in full.
        if let Some(&Ok(first)) = start_offsets.get(&partition(span)) {
            span.from = if first < 0 {
                span.until
            } else {
                first.clamp(span.from, span.until)
            };
        }
    }
    Ok(spans)
}

/// Narrows the span to the first and last selected offset. The matcher has already validated the
/// ranges.
fn narrow(offsets: &[PartitionRanges], span: Span) -> Span {
    if offsets.is_empty() {
        return span;
    }
    let selected = offsets
        .iter()
        .filter(|entry| entry.partition == span.partition);
    let ranges: Vec<_> = selected
        .flat_map(|entry| parse_ranges(&entry.ranges))
        .flatten()
        .collect();
    let from = ranges
        .iter()
        .map(|range| *range.start())
        .min()
        .unwrap_or(0)
        .clamp(span.from, span.until);
    let until = ranges
        .iter()
        .map(|range| range.end().saturating_add(1))
        .max()
        .unwrap_or(0)
        .clamp(from, span.until);
    Span {
        from,
        until,
        ..span
    }
}
