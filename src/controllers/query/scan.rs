//! The selected dead letters in the order of their times, for as long as a page may take.
//!
//! Kafka reads forwards only. So each round reads a window of each partition, from either end, and merges the windows. They
//! begin small, as most lists are short and records may be large, and grow while rounds are quick.

use super::cursor::Cursor;
use super::error::QueryError;
use super::page::Page;
use super::queue::Queue;
use crate::api::dlq_query::Order;
use crate::api::{PartitionRanges, Selection};
use crate::kafka::admin::OffsetSpec;
use crate::kafka::offset_set::parse_ranges;
use crate::kafka::{Isolation, Span, TopicPartition};
use crate::ledger::dead_letter::DeadLetter;
use crate::scan::scanner::incremental::{Checked, Slot, Stepwise};
use crate::scan::scope::ObserveError;
use crate::scan::select::Matcher;
use std::collections::{BinaryHeap, VecDeque};
use tokio::time::{Duration, Instant, timeout_at};

/// After this time a page ends with what it has.
const PAGE_TIME: Duration = Duration::from_millis(1200);
const QUICK_ROUND: Duration = Duration::from_millis(250);
/// Offsets in the windows of all partitions together.
const FIRST_WINDOW: usize = 128;
const LARGEST_WINDOW: usize = 16_384;
/// Bytes of the copies in them.
const COPIES: usize = 4 << 20;

pub struct Scan<'a> {
    queue: &'a Queue<'a>,
    pub pass: Stepwise<'a>,
    /// What is not judged yet.
    cursor: Cursor,
    /// What is not read yet. What lies between the two is in `lanes` and `round`.
    unread: Cursor,
    /// By the cursor's spans.
    lanes: Vec<VecDeque<Slot>>,
    round: Option<Round>,
    window: usize,
    scanned: i64,
    deadline: Instant,
}

/// Merged offsets: the lane of each, and whether it is among `checked`.
struct Round {
    steps: VecDeque<(usize, bool)>,
    checked: Checked,
}

/// How far a scan has come.
pub struct Position {
    cursor: Option<String>,
    scanned: i64,
    remaining: i64,
    pub unsearchable: u64,
}

impl Position {
    pub fn page<A>(&self, answer: A) -> Page<A> {
        Page { answer, cursor: self.cursor.clone(), scanned: self.scanned, remaining: self.remaining }
    }
}

impl<'a> Scan<'a> {
    pub async fn begin(
        queue: &'a Queue<'a>,
        selection: &Selection,
        order: Order,
        cursor: Option<&str>,
    ) -> Result<Self, QueryError> {
        let mut pass = queue.stepwise(Matcher::new(Some(selection))?);
        let cursor = Cursor::new(order, spans(queue, selection).await?, cursor)?;
        pass.begin(&queue.spans).await?;
        let (lanes, unread) = (cursor.spans.iter().map(|_| VecDeque::new()).collect(), cursor.clone());
        let deadline = Instant::now() + PAGE_TIME;
        Ok(Self { queue, pass, cursor, unread, lanes, round: None, window: FIRST_WINDOW, scanned: 0, deadline })
    }

    /// None at the end of the topic, or of the page's time.
    pub async fn next(&mut self) -> Result<Option<DeadLetter>, ObserveError> {
        loop {
            if let Some(letter) = self.next_of_round() {
                return Ok(Some(letter));
            }
            self.round = None;
            self.round = match self.scanned {
                _ if self.cursor.remaining() == 0 => None,
                // Every page has to get further.
                0 => Some(self.read_round().await?),
                _ if Instant::now() >= self.deadline => None,
                _ => timeout_at(self.deadline, self.read_round()).await.ok().transpose()?,
            };
            if self.round.is_none() {
                return Ok(None);
            }
        }
    }

    pub fn position(&self) -> Position {
        let (cursor, remaining) = (self.cursor.text(), self.cursor.remaining());
        Position { cursor, remaining, scanned: self.scanned, unsearchable: self.pass.unsearchable() }
    }

    fn next_of_round(&mut self) -> Option<DeadLetter> {
        let round = self.round.as_mut()?;
        while let Some((lane, is_chosen)) = round.steps.pop_front() {
            self.cursor.advance(lane);
            self.scanned += 1;
            if is_chosen && let Some(letter) = self.pass.judge_next(&mut round.checked) {
                return Some(letter);
            }
        }
        None
    }

    async fn read_round(&mut self) -> Result<Round, ObserveError> {
        let began = Instant::now();
        while !self.fill_lanes().await? {
            self.window = self.window.div_ceil(8);
        }
        let has_room = self.held() < COPIES / 4;
        let merged = self.merge();
        let steps = merged.iter().map(|(lane, slot)| (*lane, slot.is_chosen())).collect();
        let checked = self.pass.check(merged.into_iter().map(|(_, slot)| slot).collect()).await?;
        let growth = if has_room && began.elapsed() < QUICK_ROUND { 4 } else { 1 };
        self.window = (self.window * growth).min(LARGEST_WINDOW);
        Ok(Round { steps, checked })
    }

    fn held(&self) -> usize {
        self.lanes.iter().flatten().map(Slot::size).sum()
    }

    /// False, and nothing is read, where the windows take too much memory. One record of each partition always fits.
    async fn fill_lanes(&mut self) -> Result<bool, ObserveError> {
        let open = (0..self.lanes.len()).filter(|lane| self.cursor.has_more(*lane)).count();
        let window = self.window.div_ceil(open.max(1));
        let room = if window == 1 { usize::MAX } else { COPIES.saturating_sub(self.held()).max(COPIES / open.max(1)) };
        let (mut lanes, mut places, mut unread) = (Vec::new(), Vec::new(), self.unread.clone());
        for (lane, slots) in self.lanes.iter().enumerate() {
            let partition = unread.spans[lane].partition;
            for offset in (slots.len()..window).map_while(|_| unread.advance(lane)) {
                lanes.push(lane);
                places.push(self.queue.place(partition, offset));
            }
        }
        let Some(slots) = self.pass.read(&places, room).await? else { return Ok(false) };
        self.unread = unread;
        for (lane, slot) in lanes.into_iter().zip(slots) {
            self.lanes[lane].push_back(slot);
        }
        Ok(true)
    }

    /// Until a partition that has more runs out: its next record may be the next of all.
    fn merge(&mut self) -> Vec<(usize, Slot)> {
        let mut heads: BinaryHeap<_> = (0..self.lanes.len()).filter_map(|lane| self.head(lane)).collect();
        let mut merged = Vec::new();
        while let Some((_, lane)) = heads.pop() {
            merged.extend(self.lanes[lane].pop_front().map(|slot| (lane, slot)));
            match self.head(lane) {
                Some(head) => heads.push(head),
                None if self.unread.has_more(lane) => break,
                None => {}
            }
        }
        merged
    }

    /// The greatest comes first. An offset without a record is passed at once.
    fn head(&self, lane: usize) -> Option<(i64, usize)> {
        let rank = |time: i64| if self.cursor.order == Order::Newest { time } else { time.saturating_neg() };
        Some((self.lanes[lane].front()?.time.map_or(i64::MAX, rank), lane))
    }
}

/// Of each partition the part in which the selection can match at all.
async fn spans(queue: &Queue<'_>, selection: &Selection) -> Result<Vec<Span>, ObserveError> {
    let mut spans: Vec<_> = queue.spans.iter().map(|span| around(&selection.offsets, *span)).collect();
    let Some(since) = selection.dead_lettered.as_ref().and_then(|period| period.from.as_ref()) else {
        return Ok(spans);
    };
    let partition = |span: &Span| TopicPartition::new(queue.scope.dead_letter_topic, span.partition);
    let (all, since) = (spans.iter().map(partition).collect(), OffsetSpec::AtTime(since.0.as_millisecond().max(0)));
    let firsts = queue.scope.admin.offsets(&all, since, Isolation::ReadUncommitted).await?;
    for span in &mut spans {
        // A partition that does not tell is read whole.
        if let Some(&Ok(first)) = firsts.get(&partition(span)) {
            span.from = if first < 0 { span.until } else { first.clamp(span.from, span.until) };
        }
    }
    Ok(spans)
}

/// From the first to the last of the offsets, which the matcher has found readable.
fn around(offsets: &[PartitionRanges], span: Span) -> Span {
    if offsets.is_empty() {
        return span;
    }
    let ours = offsets.iter().filter(|of| of.partition == span.partition);
    let ranges: Vec<_> = ours.flat_map(|of| parse_ranges(&of.ranges)).flatten().collect();
    let from = ranges.iter().map(|range| *range.start()).min().unwrap_or(0).clamp(span.from, span.until);
    let until = ranges.iter().map(|range| range.end().saturating_add(1)).max().unwrap_or(0).clamp(from, span.until);
    Span { from, until, ..span }
}
