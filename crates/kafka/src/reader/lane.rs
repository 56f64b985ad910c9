//! One partition on its way: its log piece by piece, and the patience with its leader.

use super::ReadError;
use super::aborted::Aborted;
use super::batch::Batch;
use super::batch_error::BatchError;
use super::cursor::{Cursor, Wanted};
use super::source::{Given, Source, Trouble, Want};
use crate::Coordinates;
use crate::record::Record;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// Between two tries. There is nothing to wait on but time: mostly an election is on.
const PAUSE: Duration = Duration::from_millis(100);
/// How long brokers may take to hear of a new topic.
const HEARD_OF_WITHIN: Duration = Duration::from_secs(3);
/// As many bytes are read through rather than jumped: a jump costs another request.
const GAP_BYTES: i64 = 128 << 10;
/// The least that is asked for at a time.
const LEAST: usize = 16 << 10;
/// How large a record is taken to be before any was seen.
const FIRST_GUESS: i64 = 1000;
/// How long a quota may let nothing through. A batch that is larger than some ten seconds of it never comes.
const THROTTLED_PATIENCE: Duration = Duration::from_secs(120);

/// What to make of offsets that are not in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outside {
    /// Those to come are waited for; one that was deleted is an error.
    Matters,
    /// There is no record, and that is all.
    IsEmpty,
}

/// How a partition is read.
#[derive(Clone, Copy)]
pub(super) struct Manner {
    pub outside: Outside,
    /// Bytes of one piece.
    pub most: usize,
    /// How long nothing may come while something is still to come.
    pub patience: Duration,
}

pub(super) struct Lane {
    source: Arc<Source>,
    topic: String,
    partition: i32,
    cursor: Cursor,
    manner: Manner,
    /// Bytes from one offset to the next, as last seen.
    each: i64,
}

/// Batches of one partition with something wanted in them.
pub(super) struct Piece {
    topic: String,
    partition: i32,
    wanted: Wanted,
    /// What lies below it was given before.
    from: i64,
    batches: VecDeque<Batch>,
}

/// For how long nothing has come, and why.
struct Silence {
    since: Instant,
    fault: Option<String>,
    /// Answers that a quota has left empty.
    throttled: u32,
}

impl Lane {
    pub(super) fn new(source: &Arc<Source>, topic: &str, partition: i32, cursor: Cursor, manner: Manner) -> Self {
        Self { source: Arc::clone(source), topic: topic.into(), partition, cursor, manner, each: FIRST_GUESS }
    }

    fn at(&self) -> Coordinates {
        Coordinates::new(&self.topic, self.partition, self.cursor.position())
    }

    /// The next piece; none once all that is wanted was there. Not to be dropped before it has ended, or a piece is lost.
    pub(super) async fn next(&mut self) -> Result<Option<Piece>, ReadError> {
        let mut silence = Silence { since: Instant::now(), fault: None, throttled: 0 };
        while !self.cursor.is_done() {
            let at = self.at();
            match self.source.fetch(&at, self.want(silence.throttled)).await {
                Ok(given) => {
                    let end = given.end;
                    let piece = self.take(given).map_err(|source| ReadError::ReadBatch { at: self.at(), source })?;
                    if piece.is_some() {
                        return Ok(piece);
                    }
                    if self.cursor.position() > at.offset {
                        (silence.since, silence.throttled) = (Instant::now(), 0);
                    } else if self.manner.outside == Outside::IsEmpty && at.offset >= end {
                        self.look_outside(&at).await?;
                    }
                }
                Err(Trouble::OutOfRange) if self.manner.outside == Outside::IsEmpty => self.look_outside(&at).await?,
                Err(trouble) => silence.bear(trouble, &at).await?,
            }
            silence.check(self.manner.patience, at)?;
        }
        Ok(None)
    }

    /// Half as much for each answer that was `throttled`: a quota gives all that is asked for, or nothing.
    fn want(&self, throttled: u32) -> Want {
        let most = i64::try_from(self.manner.most).unwrap_or(i64::MAX) / self.each;
        let near = self.cursor.ahead(GAP_BYTES / self.each, most.max(1));
        // Batches are fetched whole, and not all records are of the same size.
        let bytes = usize::try_from(near * self.each * 5 / 4).unwrap_or(self.manner.most);
        let bytes = bytes.min(self.manner.most).checked_shr(throttled).unwrap_or(0);
        let wait = if self.manner.outside == Outside::Matters { PAUSE } else { Duration::ZERO };
        Want { most: bytes.clamp(LEAST.min(self.manner.most), self.manner.most), wait }
    }

    fn take(&mut self, given: Given) -> Result<Option<Piece>, BatchError> {
        let Given { mut log, aborted, .. } = given;
        let (from, bytes) = (self.cursor.position(), log.len());
        let mut aborted = Aborted::new(aborted);
        let mut batches = VecDeque::new();
        while let Some(batch) = Batch::cut(&mut log)? {
            let is_hidden = aborted.hides(&batch)? || batch.is_control();
            self.cursor.reach(batch.last + 1);
            if !is_hidden && self.cursor.wanted().has_any(batch.base.max(from), batch.last) {
                batches.push_back(batch);
            }
        }
        if let Some(batch) = batches.back() {
            let offsets = (batch.last + 1 - from).max(1);
            self.each = (i64::try_from(bytes).unwrap_or(i64::MAX) / offsets).clamp(1, GAP_BYTES);
        }
        let (topic, wanted) = (self.topic.clone(), self.cursor.wanted().clone());
        let piece = Piece { topic, partition: self.partition, wanted, from, batches };
        Ok(Some(piece).filter(|piece| !piece.batches.is_empty()))
    }

    /// Below the log start everything is gone; past the end nothing ever was. A leader that was just elected may not know its end
    /// yet, but does not answer this question before it does.
    async fn look_outside(&mut self, at: &Coordinates) -> Result<(), ReadError> {
        let (start, end) = self.source.ends(at).await?;
        self.cursor.reach(if at.offset >= end { i64::MAX } else { start });
        Ok(())
    }
}

impl Piece {
    /// The records of the next batch; none after the last.
    pub(super) fn next_records(&mut self) -> Option<Result<Vec<Record>, ReadError>> {
        let batch = self.batches.pop_front()?;
        let mut records = Vec::new();
        let wants = |offset| offset >= self.from && self.wanted.contains(offset);
        let read = batch.read(self.partition, wants, |record| records.push(record));
        let at = || Coordinates::new(&self.topic, self.partition, batch.base);
        Some(read.map(|()| records).map_err(|source| ReadError::ReadBatch { at: at(), source }))
    }
}

impl Silence {
    /// Waits where another try may help.
    async fn bear(&mut self, trouble: Trouble, at: &Coordinates) -> Result<(), ReadError> {
        match trouble {
            Trouble::Lasting(error) => return Err(error),
            Trouble::OutOfRange => return Err(ReadError::FindOffset { at: at.clone() }),
            Trouble::Missing if self.since.elapsed() >= HEARD_OF_WITHIN => {
                return Err(ReadError::FindTopic { at: at.clone() });
            }
            Trouble::Missing => {}
            Trouble::Throttled => (self.throttled, self.fault) = (self.throttled + 1, None),
            Trouble::Passing(why) => self.fault = Some(why),
        }
        sleep(PAUSE).await;
        Ok(())
    }

    fn check(&self, patience: Duration, at: Coordinates) -> Result<(), ReadError> {
        let waited = self.since.elapsed();
        let patience = if self.throttled > 0 { patience.max(THROTTLED_PATIENCE) } else { patience };
        match waited < patience {
            true => Ok(()),
            false if self.throttled > 0 && self.fault.is_none() => Err(ReadError::AwaitQuota { at }),
            false => Err(ReadError::AwaitRecords { at, waited, fault: self.fault.clone() }),
        }
    }
}
