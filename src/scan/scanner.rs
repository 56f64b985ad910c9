//! One pass over the dead-letter topic: chooses dead letters, and looks at the record each of them stands for.
//!
//! Memory follows the batch: of the originals only a glimpse is kept, however large they are.

pub mod incremental;
#[cfg(test)]
mod tests;

use super::classify::Past;
use super::fingerprints::TakenCopies;
use super::format;
use super::prepare;
use super::record_summary::{Glimpse, Wanted};
use super::resolve::{self, Fingerprint, Found, LetterFacts, Payload};
use super::result::{Earlier, Entry, Survey};
use super::scope::{ObserveError, Scope};
use super::select::{Filter, Matcher};
use super::selected::Letter;
use super::topics::{TopicFacts, look_up};
use crate::kafka::offset_set::{PartitionSets, by_partition};
use crate::kafka::reader::{Fetched, Fetcher, Order, Reader};
use crate::kafka::record::{Header, Headers, Record};
use crate::kafka::{Coordinates, Isolation, Span};
use crate::ledger::dead_letter::{Cause, DeadLetter};
use crate::runtime::Millis;
use crate::runtime::now;
use bytes::BytesMut;
use std::collections::BTreeMap;
use std::sync::OnceLock;

/// The longest name of a topic.
const LONGEST_NAME: usize = 249;
/// Anybody who may write a dead letter can name a source, and each takes memory and a look.
const MOST_TOPICS: usize = 1000;
const MOST_PARTITIONS: usize = 50_000;

pub struct Pass<'a> {
    at: &'a Scope<'a>,
    matcher: Matcher,
    past: &'a Past,
    committed: Fetcher,
    all: Fetcher,
    taken_copies: TakenCopies,
    now: i64,
    /// Dead letters that were left out because their messages were sent by way of earlier ones.
    answered: PartitionSets,
    /// What a header that no record has may have been meant to be.
    near_header: OnceLock<String>,
    pub survey: Survey,
    pub topics: BTreeMap<String, TopicFacts>,
}

/// A dead letter of which everything matches that it tells itself.
struct Candidate {
    letter: DeadLetter,
    /// The message as the dead letter holds it: without headers.
    copy: Option<Record>,
    earlier: Option<Earlier>,
    /// Bytes of its context headers that would be sent along.
    context: usize,
}

/// The originals of a batch that are there.
struct Originals {
    committed: Fetched<Glimpse>,
    /// Of transactions that are open or were aborted.
    others: Fetched<Glimpse>,
    /// Of the copies too.
    wanted: Wanted,
}

impl Originals {
    fn get(&self, source: &Coordinates) -> Option<&Glimpse> {
        self.committed.get(source).or_else(|| self.others.get(source))
    }
}

impl<'a> Pass<'a> {
    pub fn new(at: &'a Scope<'a>, matcher: Matcher, past: &'a Past) -> Self {
        let (committed, all) = (Fetcher::of_committed(at.settings), Fetcher::new(at.settings));
        let (survey, topics) = (Survey::default(), BTreeMap::new());
        Self {
            at,
            matcher,
            past,
            committed,
            all,
            taken_copies: TakenCopies::default(),
            now: now(),
            answered: PartitionSets::new(),
            near_header: OnceLock::new(),
            survey,
            topics,
        }
    }

    pub async fn over(&mut self, spans: Vec<Span>) -> Result<(), ObserveError> {
        self.look_at_excluded(self.matcher.excluded(&spans)).await?;
        // A limit asks for the oldest first, and so does a message that came back: by what was before it is known.
        let by_time = self.matcher.limit().is_some() || self.past.has_origins();
        let order = if by_time { Order::ByTime } else { Order::ByPartition };
        let (settings, topic) = (self.at.settings, self.at.dead_letter_topic);
        let mut reader = Reader::open(settings, topic, spans, Isolation::ReadUncommitted, order);
        while let Some(batch) = reader.next_batch().await {
            let candidates = self.choose(batch?);
            self.look_up_sources(&candidates).await?;
            let originals = self.evidence(&candidates).await?;
            for candidate in candidates {
                if self.matcher.limit().is_some_and(|limit| self.survey.messages >= limit) {
                    return Ok(());
                }
                self.add(candidate, &originals);
            }
            self.check_sources()?;
        }
        self.survey.misses.near_header = self.near_header.take();
        Ok(())
    }

    fn check_sources(&self) -> Result<(), ObserveError> {
        if self.topics.len() > MOST_TOPICS || self.survey.letters.len() > MOST_PARTITIONS {
            return Err(ObserveError::LimitSources { topics: MOST_TOPICS, partitions: MOST_PARTITIONS });
        }
        Ok(())
    }

    /// Whoever excludes a dead letter means its message, and that may have others, before this one too.
    async fn look_at_excluded(&mut self, spans: Vec<Span>) -> Result<(), ObserveError> {
        let (settings, topic) = (self.at.settings, self.at.dead_letter_topic);
        let mut reader = Reader::open(settings, topic, spans, Isolation::ReadUncommitted, Order::ByPartition);
        while let Some(batch) = reader.next_batch().await {
            let excluded: Vec<_> = batch?.iter().filter_map(|record| self.read_excluded(record)).collect();
            self.look_up_sources(&excluded).await?;
            let originals = self.originals(&excluded).await?;
            excluded.iter().for_each(|candidate| self.exclude(candidate, &originals));
        }
        Ok(())
    }

    fn read_excluded(&self, record: &Record) -> Option<Candidate> {
        let letter = format::read(record).ok().filter(|letter| letter.group == self.at.group)?;
        self.matcher.matches_source(&letter.source).then(|| self.candidate(letter, record, None))
    }

    fn exclude(&mut self, candidate: &Candidate, originals: &Originals) {
        let Candidate { letter, copy, .. } = candidate;
        let copy = copy.as_ref().map(resolve::fingerprint);
        let found = self.find(letter, copy, originals.get(&letter.source));
        let copy = copy.filter(|_| found.payload == Payload::Copy);
        let origin = self.past.origin(letter).filter(|_| !found.replaced);
        self.survey.exclude(letter, found.payload, copy.as_ref(), origin);
    }

    fn choose(&mut self, batch: Vec<Record>) -> Vec<Candidate> {
        batch.into_iter().filter_map(|record| self.choose_one(&record)).collect()
    }

    fn choose_one(&mut self, record: &Record) -> Option<Candidate> {
        let letter = match format::read(record) {
            Ok(letter) if letter.group == self.at.group => letter,
            Ok(_) => {
                self.survey.of_other_groups += 1;
                return None;
            }
            Err(error) => {
                self.survey.leave_out_unreadable(error);
                return None;
            }
        };
        if let Some(filter) = self.matcher.miss(&letter) {
            self.survey.misses.add(filter, &letter);
            return None;
        }
        if self.past.is_in_doubt(&letter) {
            self.survey.in_doubt += 1;
            return None;
        }
        let earlier = self.past.earlier(&letter);
        if let Some(earlier) = earlier.as_ref().filter(|_| !self.matcher.includes_replayed()) {
            self.survey.leave_out_replayed(earlier);
            return None;
        }
        Some(self.candidate(letter, record, earlier))
    }

    fn candidate(&self, letter: DeadLetter, record: &Record, earlier: Option<Earlier>) -> Candidate {
        let content =
            || Record { key: record.key.clone(), value: record.value.clone(), headers: Headers::default(), ..*record };
        let copy = letter.has_copy.then(content);
        Candidate { copy, earlier, letter, context: self.context(record) }
    }

    fn context(&self, record: &Record) -> usize {
        if !self.at.keeps_error_headers {
            return 0;
        }
        prepare::context(record).map(Header::framed_size).sum()
    }

    async fn look_up_sources(&mut self, candidates: &[Candidate]) -> Result<(), ObserveError> {
        let names = candidates.iter().map(|candidate| &candidate.letter.source.topic);
        let new = names.filter(|name| !self.topics.contains_key(*name)).cloned().collect();
        self.topics.extend(look_up(self.at.admin, &new).await?);
        Ok(())
    }

    /// Reads all that is needed to judge the candidates, and gives their originals.
    async fn evidence(&mut self, candidates: &[Candidate]) -> Result<Originals, ObserveError> {
        let originals = self.originals(candidates).await?;
        for Candidate { letter, copy, earlier, .. } in candidates {
            let Some(copy) = copy.as_ref().filter(|_| earlier.is_none()) else { continue };
            let is_asked = self.past.taken_of_remade(letter).next().is_some();
            if is_asked && self.find(letter, Some(resolve::fingerprint(copy)), originals.get(&letter.source)).replaced {
                self.read_taken_copies(letter).await?;
            }
        }
        Ok(originals)
    }

    async fn read_taken_copies(&mut self, letter: &DeadLetter) -> Result<(), ObserveError> {
        for taken in self.past.taken_of_remade(letter).collect::<Vec<_>>() {
            self.taken_copies.read(self.at, taken).await?;
        }
        Ok(())
    }

    /// What is there now at the candidates' sources. A lock that timed out over a transaction marker leaves a dead letter
    /// of no message, and compaction takes messages away, so being in the log is not enough.
    async fn originals(&self, candidates: &[Candidate]) -> Result<Originals, ObserveError> {
        let sources = || candidates.iter().map(|candidate| &candidate.letter.source).filter(|at| self.can_be_read(at));
        let wanted = self.wanted(candidates);
        let glimpse = |record: Record, _: &mut BytesMut| self.glimpse(&record, wanted);
        let committed = self.committed.fetch_as(sources().filter(|at| self.is_stable(at)), glimpse).await?;
        let others = self.all.fetch_as(sources().filter(|at| committed.get(at).is_none()), glimpse).await?;
        Ok(Originals { committed, others, wanted })
    }

    fn wanted(&self, candidates: &[Candidate]) -> Wanted {
        let context = candidates.iter().map(|candidate| candidate.context.min(format::MOST_CONTEXT)).max().unwrap_or(0);
        let smallest = self.topics.values().filter_map(TopicFacts::most_bytes).min();
        Wanted {
            fingerprint: candidates.iter().any(|candidate| candidate.copy.is_some()),
            hashes: self.at.may_go_by_key,
            room: smallest
                .map_or(usize::MAX, |most| (most as usize).saturating_sub(self.added(LONGEST_NAME) + context)),
        }
    }

    /// Bytes that a replay adds to a record from a topic with a name of that length.
    fn added(&self, source: usize) -> usize {
        prepare::most_added([self.at.dead_letter_topic.len(), source, self.at.replay.len()])
    }

    fn glimpse(&self, original: &Record, wanted: Wanted) -> Glimpse {
        let miss = self.matcher.content_miss(original);
        if miss == Some(Filter::HeaderNames)
            && self.near_header.get().is_none()
            && let Some(name) = self.matcher.near_header(original)
        {
            self.near_header.get_or_init(|| name);
        }
        Glimpse::of(original, miss, wanted)
    }

    fn can_be_read(&self, source: &Coordinates) -> bool {
        self.topics.get(&source.topic).is_some_and(|facts| facts.is_readable() && facts.holds(source))
    }

    fn is_stable(&self, source: &Coordinates) -> bool {
        let extent = self.topics.get(&source.topic).and_then(|facts| facts.extents.get(&source.partition));
        extent.is_some_and(|extent| source.offset < extent.stable)
    }

    fn add(&mut self, candidate: Candidate, originals: &Originals) {
        let letter = &candidate.letter;
        let there = originals.get(&letter.source);
        if there.is_none() && self.is_phantom(letter) {
            self.survey.phantoms += 1;
            return self.survey.note_redundant(letter);
        }
        let copy = candidate.copy.as_ref().map(resolve::fingerprint);
        let found = self.find(letter, copy, there);
        // Where a message was before its topic was made anew a copy of another one may be.
        let attempts = if found.replaced { 0 } else { self.past.attempts(letter) };
        if !self.matcher.matches_attempts(attempts) {
            return self.survey.misses.add(Filter::MaxAttempts, letter);
        }
        let of_copy = |copy| Glimpse::of(copy, self.matcher.copy_miss(copy), originals.wanted);
        let record =
            if found.payload == Payload::Original { there.copied() } else { candidate.copy.as_ref().map(of_copy) };
        if !self.matches_content(&candidate, found.payload, record) {
            return;
        }
        let earlier = candidate.earlier.clone().or_else(|| self.earlier_of_message(letter, found, copy));
        if let Some(earlier) = earlier.as_ref().filter(|_| !self.matcher.includes_replayed()) {
            self.survey.note_redundant(letter);
            return self.survey.leave_out_replayed(earlier);
        }
        let origin = self.past.origin(letter).filter(|_| !found.replaced);
        if origin.is_some_and(|origin| !self.matcher.includes_replayed() && self.was_answered(letter, origin)) {
            return;
        }
        let earlier = earlier.or_else(|| self.past.came_back(letter).filter(|_| !found.replaced));
        let message = letter.message.clone();
        let entry = Entry { message: &message, earlier, origin, ..self.examine(&candidate, found, record, originals) };
        self.survey.add(Letter::new(candidate.letter, attempts + 1), entry);
    }

    /// The replay that sent or dismissed the message by another of its dead letters.
    fn earlier_of_message(&self, letter: &DeadLetter, found: Found, copy: Option<Fingerprint>) -> Option<Earlier> {
        if !found.replaced {
            return self.past.earlier_of_message(letter);
        }
        self.past.earlier_of_replaced(letter, |taken| self.taken_copies.has(taken, &letter.source, &copy?))
    }

    /// What is to be said of the `record` that would be sent, or of its absence.
    fn examine(
        &self,
        candidate: &Candidate,
        found: Found,
        record: Option<Glimpse>,
        originals: &Originals,
    ) -> Entry<'static> {
        let (letter, source) = (&candidate.letter, &candidate.letter.source);
        let (there, target) = (originals.get(source), self.target_of(letter));
        let time = record.filter(|_| found.payload == Payload::Original).map(|record| record.facts.timestamp);
        let huge_context = candidate.context > format::MOST_CONTEXT;
        let added = self.added(source.topic.len()) + if huge_context { 0 } else { candidate.context };
        let is_guess = found.replaced && record.is_none() && !self.past.is_source_other(letter);
        let is_ahead = [letter.timestamp].into_iter().chain(time).any(|time| resolve::is_implausible(time, self.now));
        Entry {
            key: record.and_then(|record| record.facts.key).filter(|_| !found.replaced),
            copy: record.and_then(|record| record.facts.content).filter(|_| found.payload == Payload::Copy),
            time,
            newer_time: there.filter(|_| is_guess).map(|record| record.facts.timestamp),
            follows: record.and_then(|record| self.follows(source, record.hashes?)),
            superseded: there.is_none() && self.is_gap(letter) && self.is_compacted(source),
            aborted: time.is_some() && originals.committed.get(source).is_none() && self.is_stable(source),
            implausible: is_ahead || resolve::is_too_early(letter.timestamp),
            expires_soon: time.is_some_and(|time| self.expires_soon(letter, time)),
            too_large: record.zip(target).is_some_and(|(record, target)| !record.fits(target, added)),
            huge_context,
            keyless: record.is_some_and(|record| record.facts.key.is_none())
                && target.is_some_and(TopicFacts::is_compacted),
            ..Entry::new(found)
        }
    }

    /// Which of the hashes lead to the partition that the message was in.
    fn follows(&self, source: &Coordinates, hashes: [u32; 3]) -> Option<[bool; 3]> {
        let partitions = self.topics.get(&source.topic)?.extents.len() as u32;
        (partitions > 1).then(|| hashes.map(|hash| (hash % partitions).cast_signed() == source.partition))
    }

    /// Whether key, headers and payload match, as far as they can be looked at.
    fn matches_content(&mut self, candidate: &Candidate, payload: Payload, record: Option<Glimpse>) -> bool {
        if let Some(filter) = record.and_then(|record| record.miss) {
            self.survey.misses.add(filter, &candidate.letter);
            return false;
        }
        let by_copy = || candidate.copy.as_ref().and_then(|copy| self.matcher.matches_copy(copy));
        let is_hidden = self.matcher.asks_for_content() && payload != Payload::Original && by_copy().is_none();
        if is_hidden {
            let source = &candidate.letter.source;
            let may_be_there = |facts: &TopicFacts| facts.is_hidden() || facts.holds(source);
            let facts = self.topics.get(&source.topic);
            let is_closed = facts.is_some_and(|facts| facts.is_closed() && may_be_there(facts));
            self.survey.leave_out_unmatched(source, is_closed);
        }
        !is_hidden
    }

    /// Whether the message was sent to the target by way of the dead letter that it had before it came back as this one.
    fn was_answered(&mut self, letter: &DeadLetter, origin: (i32, i64)) -> bool {
        let earlier = self.past.earlier_of_origin(origin);
        let was_answered = earlier.is_some() || by_partition::contains(&self.answered, origin.0, origin.1);
        if let Some(earlier) = &earlier {
            self.survey.leave_out_replayed(earlier);
        }
        if was_answered {
            self.answered.entry(letter.partition).or_default().insert(letter.offset);
        }
        was_answered
    }

    fn find(&self, letter: &DeadLetter, copy: Option<Fingerprint>, there: Option<&Glimpse>) -> Found {
        let facts = self.topics.get(&letter.source.topic);
        let past_end = facts.is_some_and(|facts| facts.ends_before(&letter.source));
        let source_is_other = past_end || self.past.is_source_other(letter);
        let source_is_same = self.past.is_source_same(letter);
        let claim = LetterFacts { at: letter.timestamp, copy, source_is_other, source_is_same };
        resolve::find(claim, there.map(|record| &record.facts), self.now)
    }

    fn target_of(&self, letter: &DeadLetter) -> Option<&TopicFacts> {
        self.topics.get(self.at.target.unwrap_or(&letter.source.topic))
    }

    /// Whether finding no record means that the offset holds none. A dead letter with a copy was somebody's message all the same.
    fn is_gap(&self, letter: &DeadLetter) -> bool {
        self.can_be_read(&letter.source) && !letter.has_copy
    }

    /// A lock that timed out over a transaction's marker leaves a dead letter of nobody's message.
    fn is_phantom(&self, letter: &DeadLetter) -> bool {
        self.is_gap(letter) && letter.cause == Cause::DeliveryLimit && !self.is_compacted(&letter.source)
    }

    fn is_compacted(&self, source: &Coordinates) -> bool {
        self.topics.get(&source.topic).is_some_and(TopicFacts::is_compacted)
    }

    /// Whether retention takes the original within the last tenth of its time.
    fn expires_soon(&self, letter: &DeadLetter, timestamp: Millis) -> bool {
        let retention = self.topics.get(&letter.source.topic).and_then(TopicFacts::retention);
        retention.is_some_and(|retention| timestamp >= 0 && self.now - timestamp >= retention - retention / 10)
    }
}
