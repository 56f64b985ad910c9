//! `spec.message`: one whole message, in parts where it is large, and what was done with it.

use super::error::QueryError;
use super::messages::{excerpts, place, row};
use super::page::{Page, fit};
use super::queue::Queue;
use super::returned::{letter_sent_to, moves};
use super::time;
use crate::api::dlq_query::{Attempt, Content, MessageAnswer, MessageHeader, MessageQuestion, Place, Recipient};
use crate::kafka::Coordinates;
use crate::kafka::offset_set::by_partition;
use crate::kafka::record::{Header, Record};
use crate::ledger::dead_letter::DeadLetter;
use crate::ledger::{Move, ReplayHistory, Start};
use crate::scan::resolve::Payload;
use crate::scan::scanner::incremental::{Opened, Stepwise};
use crate::scan::select::Matcher;

/// Bytes of a message in one part. A quarter of it fits a page where nothing compresses.
const PART: usize = 700 << 10;
/// Returns of a message that are followed back.
const RETURNS: usize = 20;

pub async fn answer(queue: &Queue<'_>, asked: &MessageQuestion, to: &Recipient) -> Result<Page, QueryError> {
    let at = queue.place(asked.partition, asked.offset);
    let missing = |why| QueryError::FindMessage { group: queue.scope.group.into(), at: at.clone(), why };
    check_place(queue, &at).map_err(missing)?;
    let mut pass = queue.stepwise(Matcher::default());
    let opened = pass.open(std::slice::from_ref(&at), Record::clone).await?.pop().flatten();
    let opened = opened.ok_or_else(|| missing("what is there is of another group, or no dead letter".into()))?;
    let mut whole = whole(queue, &opened);
    if asked.cursor.is_none() {
        whole.attempts = attempts(queue, &mut pass, &opened).await?;
    }
    let size = whole.contents().map(|content| content.size).sum();
    let from = asked.cursor.as_deref().map_or(Ok(0), |cursor| read_cursor(cursor, size))?;
    fit(Some(to), PART.min(size - from), |bytes| {
        let cursor = (from + bytes < size).then(|| format!("{}/{size}", from + bytes));
        Page { answer: part(whole.clone(), from, bytes), cursor, scanned: 1, remaining: 0 }
    })
}

fn check_place(queue: &Queue<'_>, at: &Coordinates) -> Result<(), String> {
    match queue.spans.iter().find(|span| span.partition == at.partition) {
        None => Err(format!("the last partition is {}", queue.spans.len().saturating_sub(1))),
        Some(span) if at.offset < span.from => Err(format!("Kafka has deleted all before offset {}", span.from)),
        Some(span) if at.offset >= span.until => Err(format!("the partition ends before offset {}", span.until)),
        Some(_) => Ok(()),
    }
}

fn whole(queue: &Queue<'_>, opened: &Opened<Record>) -> MessageAnswer {
    let record = opened.record.as_ref();
    let original = record.filter(|_| opened.found.payload == Payload::Original);
    let header = |header: Header<'_>| MessageHeader {
        name: String::from_utf8_lossy(header.key).into(),
        value: header.value.map(|value| Content::excerpt(value, usize::MAX)),
    };
    MessageAnswer {
        message: row(queue, opened, record.map(|record| excerpts(record, usize::MAX, usize::MAX))),
        produced_at: original.filter(|record| record.timestamp >= 0).map(|record| time(record.timestamp)),
        headers: original.iter().flat_map(|record| record.headers.iter()).map(header).collect(),
        attempts: Vec::new(),
    }
}

/// `from/size`. With another size the message lost its headers, or all, and the parts would not fit together.
fn read_cursor(cursor: &str, size: usize) -> Result<usize, QueryError> {
    match cursor.split_once('/').map(|(from, of)| (from.parse::<usize>(), of.parse::<usize>())) {
        Some((Ok(_), Ok(of))) if of != size => Err(QueryError::KeepMessage),
        Some((Ok(from), Ok(_))) if from <= size => Ok(from),
        _ => Err(QueryError::ParseCursor),
    }
}

fn part(mut answer: MessageAnswer, mut skip: usize, mut room: usize) -> MessageAnswer {
    for content in answer.contents() {
        skip -= content.bytes.drain(..skip.min(content.size)).len();
        content.bytes.truncate(room);
        room -= content.bytes.len();
    }
    answer
}

/// The ledger leads from a record that a replay sent to the dead letter before, and that names the record before.
async fn attempts(
    queue: &Queue<'_>,
    pass: &mut Stepwise<'_>,
    opened: &Opened<Record>,
) -> Result<Vec<Attempt>, QueryError> {
    let mut attempts = attempts_at(queue, &queue.place(opened.letter.partition, opened.letter.offset), None);
    let mut later = Some(opened.letter.clone()).filter(|_| !opened.found.replaced);
    for _ in 0..RETURNS {
        let Some(letter) = later else { break };
        let Some(before) = letter_before(queue, &letter) else { break };
        attempts.splice(..0, attempts_at(queue, &before, Some(&place(&letter.source))));
        later = pass.open(&[before], |_| ()).await?.pop().flatten().map(|opened| opened.letter);
    }
    attempts.sort_by_key(|attempt| attempt.at.0);
    Ok(attempts)
}

fn letter_before(queue: &Queue<'_>, letter: &DeadLetter) -> Option<Coordinates> {
    let (_, replay) = queue.replay(&queue.past.came_back(letter)?.uid).ok()?;
    letter_sent_to(queue, replay, &letter.source)
}

/// What was done with one dead letter. `failed`: the record of it that is known to have come back.
fn attempts_at(queue: &Queue<'_>, at: &Coordinates, failed: Option<&Place>) -> Vec<Attempt> {
    let attempt = |(start, replay): (&Start, &ReplayHistory)| {
        let target = moves(replay).find_map(|of| target_of(of, at));
        (target.is_some() || by_partition::contains(&replay.dismissed(), at.partition, at.offset)).then(|| Attempt {
            replay: start.name.clone(),
            by: start.requested_by.clone(),
            reason: start.reason.clone(),
            at: time(start.at),
            came_back: failed.is_some() && target.as_ref() == failed,
            target,
            cut_off: replay.uncertain_moves().any(|(of, ..)| target_of(of, at).is_some()),
        })
    };
    queue.replays().filter_map(attempt).collect()
}

fn target_of(of: &Move, letter: &Coordinates) -> Option<Place> {
    let rank = of.letters.rank_of(letter.offset).filter(|_| of.letter_partition == letter.partition)?;
    Some(Place { topic: of.target.topic.clone(), partition: of.target.partition, offset: of.target_offsets.nth(rank)? })
}
