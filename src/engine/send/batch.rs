//! One slice: the records of one transaction, made before it begins, and the ledger's account of them.

use super::dead_letters::{Found, Letters, LettersError, PendingLetter};
use super::moves::{Moves, Sent};
use super::route::{Limits, Route};
use super::unsendable::{Unsendable, Why, letters_of};
use crate::kafka::offset_set::{PartitionSets, by_partition};
use crate::kafka::reader::{Fetched, Fetcher, ReadError};
use crate::kafka::record::Record;
use crate::kafka::sender::{Acknowledged, Outgoing};
use crate::kafka::settings::Settings;
use crate::kafka::{Coordinates, TopicPartition};
use crate::ledger::Move;
use crate::scan::prepare::RecordBuilder;
use crate::scan::resolve::fingerprint;
use crate::scan::selected::Letter;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A slice holds about this many bytes of keys, values and headers at most.
const MOST_BYTES: usize = 32 << 20;
/// What is fetched for a slice at a time is given up beyond this, and fewer messages are asked for.
const TOO_MANY_BYTES: usize = 2 * MOST_BYTES;
/// How large a message is taken to be before any is known.
const FIRST_GUESS: usize = 64 << 10;

#[derive(Debug, thiserror::Error)]
pub enum SliceError {
    #[error("the original messages can't be read: {0}")]
    FetchOriginals(#[from] ReadError),
    #[error(transparent)]
    ReadLetters(#[from] LettersError),
}

/// What a slice is made by.
#[derive(Clone, Copy)]
pub struct Routing<'r> {
    pub route: &'r Route,
    pub limits: &'r Limits,
    /// Records of the slice in one partition, if there is a limit.
    pub most_in_partition: Option<usize>,
}

/// Records ready to be sent, their letters in the same order, and the letters that can't be sent.
#[derive(Default)]
pub struct Slice {
    pub letters: Vec<Arc<Letter>>,
    pub records: Vec<Outgoing>,
    pub unsendable: Vec<Unsendable>,
    bytes: usize,
}

impl Slice {
    /// The letters it deals with.
    pub fn len(&self) -> usize {
        self.letters.len() + self.unsendable.len()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub fn skipped(&self) -> PartitionSets {
        letters_of(&self.unsendable)
    }

    /// All that is about to be sent.
    pub fn offsets(&self) -> PartitionSets {
        by_partition::of(self.letters.iter().map(|letter| (letter.partition, letter.offset)))
    }

    /// How many more it takes, wherever they go. None once a partition is nearly full: each few would cost a fetch.
    fn room(&self, most_in_partition: usize) -> Option<usize> {
        let mut counts: BTreeMap<&TopicPartition, usize> = BTreeMap::new();
        self.records.iter().for_each(|record| *counts.entry(&record.to).or_default() += 1);
        let room = most_in_partition - counts.into_values().max().unwrap_or(0);
        (room > most_in_partition / 4).then_some(room)
    }
}

/// The letters still to be dealt with, and the slices made of them.
pub struct SliceBuilder {
    letters: Letters,
    fetcher: Fetcher,
    /// The next slice, made while the one before was on its way.
    ahead: Option<Slice>,
    /// Bytes of a message, as far as is known, rather too many than too few.
    each: usize,
    /// What brokers have refused, and why.
    refused: BTreeMap<(i32, i64), Why>,
}

impl SliceBuilder {
    pub fn new(settings: &Settings, letters: Letters) -> Self {
        let (fetcher, refused) = (Fetcher::new(settings), BTreeMap::new());
        Self { letters, fetcher, ahead: None, each: FIRST_GUESS, refused }
    }

    /// Begins again with the letters that are left.
    pub fn restart(&mut self, settings: &Settings, letters: Letters) {
        (self.letters, self.ahead) = (letters, None);
        self.fetcher.reopen(settings);
    }

    pub async fn peek(&mut self, skip: usize, count: usize) -> Result<Vec<PendingLetter>, LettersError> {
        self.letters.peek(skip, count).await
    }

    /// See [`Letters::read_towards`].
    pub async fn read_towards(&mut self, count: usize) -> Result<bool, LettersError> {
        self.letters.read_towards(count).await
    }

    /// From now on this one counts as not sendable.
    pub fn refuse(&mut self, letter: &Letter, why: Why) {
        self.refused.insert((letter.partition, letter.offset), why);
    }

    /// The next slice, of `size` letters at most.
    pub async fn next(&mut self, routing: Routing<'_>, size: usize) -> Result<Slice, SliceError> {
        match self.ahead.take().filter(|slice| slice.len() <= size && !slice.is_empty()) {
            Some(slice) => Ok(slice),
            None => self.make(routing, 0, size).await,
        }
    }

    /// Makes the slice after one of `current` letters, which is not done with yet, and reads the letters of the one after that.
    pub async fn prepare(&mut self, routing: Routing<'_>, current: usize, size: usize) -> Result<(), SliceError> {
        self.ahead = Some(self.make(routing, current, size).await?);
        self.letters.read_ahead(current + 2 * size).await?;
        Ok(())
    }

    pub fn put_back(&mut self, slice: Slice) {
        self.ahead = Some(slice);
    }

    /// The first `count` letters are done with, but for the `unsent` among them.
    pub fn done(&mut self, count: usize, unsent: &PartitionSets) {
        self.letters.take_but(count, unsent);
        if !unsent.is_empty() {
            // It would overtake them.
            self.ahead = None;
        }
    }

    /// Bit by bit, as how large the messages are is seen only when they are there.
    async fn make(&mut self, routing: Routing<'_>, skip: usize, size: usize) -> Result<Slice, SliceError> {
        let mut slice = Slice::default();
        while slice.len() < size && slice.bytes < MOST_BYTES {
            let fitting = (MOST_BYTES - slice.bytes).div_ceil(self.each);
            let Some(room) = routing.most_in_partition.map_or(Some(size), |most| slice.room(most)) else { break };
            let count = fitting.min(room).clamp(1, size - slice.len());
            let due = self.letters.peek(skip + slice.len(), count).await?;
            if due.is_empty() {
                break;
            }
            let (before, count) = (slice.bytes, due.len());
            let Some(payloads) = self.fetch(routing.route, &due).await? else {
                self.each = TOO_MANY_BYTES / count;
                continue;
            };
            self.add(routing, due, payloads, &mut slice);
            // Falls slowly: a few small messages say little of the next.
            self.each = ((slice.bytes - before) / count).max(self.each / 8).max(64);
        }
        Ok(slice)
    }

    fn add(&self, routing: Routing<'_>, due: Vec<PendingLetter>, mut payloads: Payloads<'_>, slice: &mut Slice) {
        let mut maker = RecordBuilder::new(&routing.route.provenance);
        for PendingLetter { partition, offset, found } in due {
            let refused = self.refused.get(&(partition, offset)).cloned().map_or(Ok(()), Err);
            let made = refused.and(found).and_then(|found| {
                let record = record(routing, &mut maker, &found.letter, payloads.take(&found))?;
                Ok((found.letter, record))
            });
            match made {
                Ok((letter, record)) => {
                    slice.bytes += record.size();
                    slice.letters.push(letter);
                    slice.records.push(record);
                }
                Err(why) => slice.unsendable.push(Unsendable { partition, offset, why }),
            }
        }
    }

    /// The originals, and the copies of those that are gone or differ. None where several take far more memory than the messages
    /// before them let expect.
    async fn fetch<'r>(&self, route: &'r Route, due: &[PendingLetter]) -> Result<Option<Payloads<'r>>, SliceError> {
        let most = if due.len() > 1 { TOO_MANY_BYTES } else { usize::MAX };
        let found = || due.iter().filter_map(|due| due.found.as_ref().ok());
        let sources = found().map(|found| &found.letter.source).filter(|source| route.knows_source(source));
        let Some(originals) = self.fetcher.fetch_within(sources, most).await? else { return Ok(None) };
        let mut payloads = Payloads::new(originals, route);
        found().for_each(|found| payloads.look_at(found));
        let Some(copies) = self.fetcher.fetch_within(&payloads.wanted, most).await? else { return Ok(None) };
        payloads.copies = copies;
        Ok(Some(payloads))
    }
}

/// Where the message of a letter is to be had.
#[derive(Debug)]
enum Payload {
    Original(Record),
    Copy(Record),
}

struct Payloads<'r> {
    originals: Fetched<Record>,
    copies: Fetched<Record>,
    /// Where the copies are that are to be sent.
    wanted: BTreeSet<Coordinates>,
    route: &'r Route,
}

impl<'r> Payloads<'r> {
    fn new(originals: Fetched<Record>, route: &'r Route) -> Self {
        Self { originals, copies: Fetched::default(), wanted: BTreeSet::new(), route }
    }

    fn at(&self, letter: &Letter) -> Coordinates {
        Coordinates::new(&self.route.provenance.dead_letter_topic, letter.partition, letter.offset)
    }

    /// Wants the copy where the original is gone or is another record: the topic was made anew since.
    fn look_at(&mut self, found: &Found) {
        let Some(copy) = found.copy else { return };
        let fits = |original: &Record| !self.route.is_replaced(&found.letter) && fingerprint(original) == copy;
        if !self.originals.get(&found.letter.source).is_some_and(fits) {
            self.wanted.insert(self.at(&found.letter));
        }
    }

    fn take(&mut self, found: &Found) -> Result<Payload, Why> {
        let at = found.copy.map(|_| self.at(&found.letter)).filter(|at| self.wanted.contains(at));
        if let Some(at) = at {
            // Only the very record that was read there before is the copy.
            let copy = self.copies.take(&at).filter(|copy| found.copy == Some(fingerprint(copy)));
            return copy.map(Payload::Copy).ok_or(Why::LoseLetter);
        }
        let original = &found.letter.source;
        match self.originals.take(original) {
            None => Err(Why::MissRecord { original: original.clone() }),
            Some(_) if self.route.is_replaced(&found.letter) => Err(Why::MeetOther { original: original.clone() }),
            Some(record) => Ok(Payload::Original(record)),
        }
    }
}

fn record(
    routing: Routing<'_>,
    maker: &mut RecordBuilder<'_>,
    letter: &Letter,
    payload: Result<Payload, Why>,
) -> Result<Outgoing, Why> {
    let payload = payload?;
    let (Payload::Original(record) | Payload::Copy(record)) = &payload;
    let to = routing.route.choose(letter, record.key.as_deref())?;
    let (codec, timestamp) =
        (record.codec, Some(record.timestamp).filter(|time| routing.route.keep_time && *time >= 0));
    let record = match payload {
        Payload::Original(original) => Outgoing { timestamp, ..maker.of_original(letter, original, to) },
        Payload::Copy(copy) => maker.of_copy(letter, copy, to),
    };
    Ok(routing.limits.fit(record, codec)?)
}

/// What is left of a slice that was cut short.
pub fn unsent(letters: &[Arc<Letter>], acknowledged: &[Acknowledged]) -> PartitionSets {
    let mut sent = acknowledged.iter().map(|one| one.place).peekable();
    let unsent = letters.iter().enumerate().filter(|(place, _)| sent.next_if_eq(place).is_none());
    by_partition::of(unsent.map(|(_, letter)| (letter.partition, letter.offset)))
}

/// The ledger's account of a slice: those of its letters that were acknowledged, and where.
pub fn moves(route: &Route, letters: &[Arc<Letter>], acknowledged: &[Acknowledged]) -> Vec<Move> {
    let mut moves = Moves::new(route.topic_ids());
    for acknowledged in acknowledged {
        let letter = &letters[acknowledged.place];
        moves.add(Sent {
            letter_partition: letter.partition,
            letter_offset: letter.offset,
            source: &letter.source,
            to: &acknowledged.to,
            offset: acknowledged.offset,
            attempt: letter.attempt,
        });
    }
    moves.finish()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::send::route::samples;
    use crate::ledger::dead_letter::Cause;

    fn source() -> Coordinates {
        Coordinates::new("orders", 0, 7)
    }

    fn record(value: &str) -> Record {
        let value = Some(value.as_bytes().to_vec().into());
        Record { partition: 0, offset: 7, timestamp: -1, key: None, value, headers: Default::default(), codec: None }
    }

    fn found(copy: Option<&str>) -> Found {
        let letter = Letter {
            partition: 1,
            offset: 9,
            timestamp: 100_000,
            source: source(),
            cause: Cause::Rejected,
            deliveries: None,
            attempt: 1,
            has_copy: copy.is_some(),
            error_headers: Default::default(),
        };
        Found { letter: Arc::new(letter), copy: copy.map(|value| fingerprint(&record(value))) }
    }

    /// What is sent: `O`riginal, `C`opy, or why not. `there`: the copy that is read when it is wanted.
    fn chosen(original: Option<&str>, copy: Option<&str>, there: Option<&str>, is_replaced: bool) -> String {
        let mut route = samples::route();
        if is_replaced {
            route.replaced.insert(1, [9].into_iter().collect());
        }
        let found = found(copy);
        let originals = original.map(|value| (source(), record(value))).into_iter().collect();
        let mut payloads = Payloads::new(originals, &route);
        payloads.look_at(&found);
        let copies = payloads.wanted.iter().filter_map(|at| Some((at.clone(), record(there?))));
        payloads.copies = copies.collect();
        match payloads.take(&found) {
            Ok(Payload::Original(_)) => "O".into(),
            Ok(Payload::Copy(_)) => "C".into(),
            Err(Why::MissRecord { .. }) => "missing".into(),
            Err(Why::MeetOther { .. }) => "other".into(),
            Err(Why::LoseLetter) => "lost".into(),
            Err(other) => other.to_string(),
        }
    }

    #[test]
    fn the_original_is_sent_unless_it_is_gone_or_another_one_and_else_the_very_copy_that_was_read_before() {
        let table = [
            (Some("a"), None, None, false, "O"),
            (Some("a"), None, None, true, "other"),
            (None, None, None, false, "missing"),
            (None, Some("a"), Some("a"), false, "C"),
            (Some("a"), Some("a"), Some("a"), false, "O"),
            (Some("a"), Some("a"), Some("a"), true, "C"),
            (Some("b"), Some("a"), Some("a"), false, "C"),
            (Some("b"), Some("a"), None, false, "lost"),
            (Some("b"), Some("a"), Some("other"), false, "lost"),
        ];
        for (original, copy, there, is_replaced, expected) in table {
            assert_eq!(chosen(original, copy, there, is_replaced), expected, "{original:?} {copy:?} {is_replaced}");
        }
    }
}
