//! The pass in single steps, for a DLQQuery: it has its own order and stops anywhere, yet has to select as a preview does.

use super::{Candidate, Glimpse, Matcher, ObserveError, Originals, Pass, Past, Scope, TopicFacts, Wanted};
use crate::kafka::admin::TopicLookup;
use crate::kafka::reader::Fetcher;
use crate::kafka::record::Record;
use crate::kafka::{Coordinates, Span};
use crate::ledger::dead_letter::DeadLetter;
use crate::scan::format;
use crate::scan::resolve::{Fingerprint, Found, Payload, fingerprint};
use crate::scan::result::Earlier;
use bytes::BytesMut;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use tokio::sync::Notify;

pub struct Stepwise<'a> {
    pass: Pass<'a>,
    letters: Fetcher,
    /// The only topics whose records are shown or searched.
    sources: &'a BTreeSet<String>,
}

/// One offset of the dead-letter topic. It is chosen if it matches as far as a dead letter tells by itself.
#[derive(Default)]
pub struct Slot {
    /// None where there is no record.
    pub time: Option<i64>,
    candidate: Option<Box<Candidate>>,
}

/// Chosen ones with their originals, still to be judged.
pub struct Checked {
    candidates: std::vec::IntoIter<Candidate>,
    originals: Originals,
}

/// A dead letter with what was kept of the record that a replay would send for it.
pub struct Opened<T> {
    pub letter: DeadLetter,
    pub found: Found,
    pub record: Option<T>,
    /// Of the copy in the dead letter.
    pub copy: Option<Fingerprint>,
    /// The replay that sent or dismissed the message, by this dead letter or another.
    pub earlier: Option<Earlier>,
    /// Whether the source topic may not be read.
    pub is_closed: bool,
}

impl Slot {
    /// Bytes of the copy that it holds.
    pub fn size(&self) -> usize {
        self.candidate.as_ref().and_then(|candidate| candidate.copy.as_ref()).map_or(0, Record::size)
    }

    pub fn is_chosen(&self) -> bool {
        self.candidate.is_some()
    }
}

impl<'a> Stepwise<'a> {
    pub fn new(at: &'a Scope<'a>, matcher: Matcher, past: &'a Past, sources: &'a BTreeSet<String>) -> Self {
        Self { pass: Pass::new(at, matcher, past), letters: Fetcher::new(at.settings), sources }
    }

    /// Finds out which messages are excluded.
    pub async fn begin(&mut self, spans: &[Span]) -> Result<(), ObserveError> {
        self.pass.look_at_excluded(self.pass.matcher.excluded(spans)).await
    }

    /// One for each place in the dead-letter topic. None where their copies take more than `room` bytes.
    pub async fn read(&mut self, places: &[Coordinates], room: usize) -> Result<Option<Vec<Slot>>, ObserveError> {
        let (shared, full) = (Mutex::new((&mut self.pass, 0)), Notify::new());
        let choose = |record: Record, memory: &mut BytesMut| {
            let (pass, taken) = &mut *shared.lock();
            let detach = |one: Candidate| Candidate { copy: one.copy.map(|copy| copy.detached(memory)), ..one };
            let slot =
                Slot { time: Some(record.timestamp), candidate: pass.choose_one(&record).map(detach).map(Box::new) };
            *taken += slot.size();
            if *taken > room {
                full.notify_one();
            }
            slot
        };
        let mut found = tokio::select! {
            biased;
            () = full.notified() => return Ok(None),
            found = self.letters.fetch_as(places, choose) => found?,
        };
        Ok(Some(places.iter().map(|place| found.take(place).unwrap_or_default()).collect()))
    }

    /// Looks at the originals of those that are chosen.
    pub async fn check(&mut self, slots: Vec<Slot>) -> Result<Checked, ObserveError> {
        let candidates: Vec<_> = slots.into_iter().filter_map(|slot| Some(*slot.candidate?)).collect();
        self.look_up_sources(&candidates).await?;
        Ok(Checked { originals: self.pass.evidence(&candidates).await?, candidates: candidates.into_iter() })
    }

    /// Messages so far of which it can't be told whether they match.
    pub fn unsearchable(&self) -> u64 {
        self.pass.survey.unmatched + self.pass.survey.closed.values().sum::<u64>()
    }

    /// The next of them, if it is selected.
    pub fn judge_next(&mut self, checked: &mut Checked) -> Option<DeadLetter> {
        let (candidate, before) = (checked.candidates.next()?, self.pass.survey.messages);
        let letter = candidate.letter.clone();
        self.pass.add(candidate, &checked.originals);
        (self.pass.survey.messages > before).then_some(letter)
    }

    /// For each place the message of its dead letter, whatever the selection; none where the group has none there.
    pub async fn open<T: Clone + Send>(
        &mut self,
        places: &[Coordinates],
        keep: impl Fn(&Record) -> T + Sync,
    ) -> Result<Vec<Option<Opened<T>>>, ObserveError> {
        let read = |record: Record, _: &mut BytesMut| {
            let letter = format::read(&record).ok().filter(|letter| letter.group == self.pass.at.group)?;
            let copy = letter.has_copy.then(|| fingerprint(&record));
            Some((Candidate { letter, copy: None, earlier: None, context: 0 }, (copy, keep(&record))))
        };
        let mut letters = self.letters.fetch_as(places, read).await?;
        let are_there: Vec<_> = places.iter().map(|at| letters.get(at).is_some_and(Option::is_some)).collect();
        let (candidates, copies): (Vec<_>, Vec<_>) = places.iter().filter_map(|at| letters.take(at)?).unzip();
        self.look_up_sources(&candidates).await?;
        let sources = candidates.iter().map(|candidate| &candidate.letter.source);
        let sources: Vec<_> = sources.filter(|source| self.pass.can_be_read(source)).collect();
        let wanted = Wanted { fingerprint: true, hashes: false, room: usize::MAX };
        let read = |record: Record, _: &mut BytesMut| (Glimpse::of(&record, None, wanted), keep(&record));
        let originals = self.pass.all.fetch_as(sources, read).await?;
        let mut opened = Vec::new();
        for (Candidate { letter, .. }, (copy, kept)) in candidates.into_iter().zip(copies) {
            let there = originals.get(&letter.source);
            let found = self.pass.find(&letter, copy, there.map(|(facts, _)| facts));
            let record = match found.payload {
                Payload::Original => there.map(|(_, original)| original.clone()),
                Payload::Copy => Some(kept),
                Payload::Unavailable => None,
            };
            let is_closed = self.pass.topics.get(&letter.source.topic).is_some_and(TopicFacts::is_closed);
            let earlier = self.earlier(&letter, found, copy).await?;
            opened.push(Opened { letter, found, record, copy, earlier, is_closed });
        }
        let mut opened = opened.into_iter();
        Ok(are_there.into_iter().map(|is_there| if is_there { opened.next() } else { None }).collect())
    }

    async fn earlier(
        &mut self,
        letter: &DeadLetter,
        found: Found,
        copy: Option<Fingerprint>,
    ) -> Result<Option<Earlier>, ObserveError> {
        let own = self.pass.past.earlier(letter);
        if own.is_none() && found.replaced && copy.is_some() {
            self.pass.read_taken_copies(letter).await?;
        }
        Ok(own.or_else(|| self.pass.earlier_of_message(letter, found, copy)))
    }

    /// A forged dead letter can name any topic that the operator may read. Those that are not the group's stay closed.
    async fn look_up_sources(&mut self, candidates: &[Candidate]) -> Result<(), ObserveError> {
        for Candidate { letter, .. } in candidates {
            if !self.sources.contains(&letter.source.topic) {
                let closed = TopicFacts { lookup: TopicLookup::NotAuthorized, configs: None, extents: BTreeMap::new() };
                self.pass.topics.insert(letter.source.topic.clone(), closed);
            }
        }
        self.pass.look_up_sources(candidates).await
    }
}
