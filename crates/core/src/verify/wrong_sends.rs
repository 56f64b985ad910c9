//! Opens the messages again that a wrong mapping has closed.
//!
//! Say that a mapping took a retry count for the offset, so a replay sent `orders-0@3` for a dead
//! letter of `orders-0@17`. Once the mapping is corrected, the ledger and the dead letter disagree.
//! The new mapping could be the wrong one, so the records decide: the message becomes unconfirmed
//! only if its copy matches the record that is named now better than the one that was sent.

use crate::error::ScanError;
use crate::format::Format;
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::reader::{Fetched, Fetcher};
use crate::kafka::record::Record;
use crate::kafka::{Coordinates, TopicId};
use crate::ledger::dead_letter::DeadLetter;
use crate::ledger::{Candidates, Move, StartedReplay, Unconfirmed};
use crate::message::Answer;
use crate::message::belonging::Match;
use crate::message::original::PositionClaim;
use crate::message::resolve::{Fingerprint, RecordInfo, fingerprint};
use crate::queue::Queue;
use crate::queue::topics::look_up;
use std::collections::BTreeSet;

const PER_FETCH: usize = 5000;
const MAX_LISTED: usize = 1000;

/// What one replay has sent by mistake.
#[derive(Debug, Default)]
pub struct WrongSends {
    pub replay: String,
    /// The dead letters that are open again.
    pub dead_letters: PartitionSets,
    /// The first of the records that went out in their place.
    pub records: BTreeSet<Coordinates>,
}

/// A dead letter as the mapping reads it now, and what the ledger says was sent for it.
struct PastSend {
    dead_letter: DeadLetter,
    copy: Fingerprint,
    origin: Coordinates,
    replayed: Coordinates,
}

/// Checks the `doubtful` dead letters, and records the wrong sends in the ledger. Also returns the
/// dead letters that must be checked again, because their replay has not ended.
pub async fn reopen(
    queue: &Queue,
    dlq_id: TopicId,
    doubtful: &PartitionSets,
) -> Result<(Vec<WrongSends>, PartitionSets), ScanError> {
    let (mut found, mut postponed) = (Vec::new(), PartitionSets::new());
    let Some(ledger) = queue.intact_ledger().await? else {
        return Ok((found, postponed));
    };
    let handle = queue.bind(ledger, dlq_id);
    let history = handle.history().await?;
    let candidates = history.candidates(doubtful, []).await?;

    for (replay, dead_letters) in last_senders(&candidates, &queue.group, doubtful) {
        if replay.end.is_none() {
            postponed.add(&dead_letters);
            continue;
        }
        let wrong = find_in(queue, &replay, &dead_letters).await?;
        if !wrong.dead_letters.is_empty() {
            let add_wrong = |mut entry: Unconfirmed| {
                entry.wrong_record.add(&wrong.dead_letters);
                Some(entry)
            };
            handle
                .revise_unconfirmed(&replay.start().uid, add_wrong)
                .await?;
            found.push(wrong);
        }
    }
    Ok((found, postponed))
}

/// Returns each replay with those of the dead letters that it was the last to send.
fn last_senders(
    candidates: &Candidates,
    group: &str,
    dead_letters: &PartitionSets,
) -> Vec<(StartedReplay, PartitionSets)> {
    let mut replays: Vec<_> = candidates.iter().collect();
    replays.retain(|replay| replay.is_for_group(group) && replay.start().closes_messages());
    replays.sort_by_key(|replay| std::cmp::Reverse(replay.start_order()));

    let mut left = dead_letters.clone();
    let mut senders = Vec::new();
    for replay in replays {
        let mut sent = replay.sent().intersection(&left);
        left.subtract(&sent);
        if let Some(entry) = &replay.unconfirmed {
            sent.subtract(&entry.wrong_record);
        }
        if !sent.is_empty() {
            senders.push((replay, sent));
        }
    }
    senders
}

async fn find_in(
    queue: &Queue,
    replay: &StartedReplay,
    dead_letters: &PartitionSets,
) -> Result<WrongSends, ScanError> {
    let mut wrong = WrongSends {
        replay: replay.start().name.clone(),
        ..WrongSends::default()
    };
    // A dead letter that had no position was sent as its copy, or as the record with that value.
    let moves = replay
        .sent_moves()
        .filter(|sent| sent.source.topic != queue.dead_letter_topic);
    for sent in moves {
        let is_doubtful = |(_, (offset, _)): &(usize, (i64, i64))| {
            dead_letters.contains(sent.dlq_partition, *offset)
        };
        let ranked: Vec<_> = sent.pairs().enumerate().filter(is_doubtful).collect();
        for ranked in ranked.chunks(PER_FETCH) {
            let sends = read_sends(queue, sent, ranked).await?;
            let records = read_records(queue, &sends).await?;
            for send in sends.into_iter().filter(|send| send.is_wrong(&records)) {
                send.dead_letter.id().add_to(&mut wrong.dead_letters);
                if wrong.records.len() < MAX_LISTED {
                    wrong.records.insert(send.origin);
                }
            }
        }
    }
    Ok(wrong)
}

/// `ranked` holds the rank, the dead-letter offset and the target offset of some of the messages.
async fn read_sends(
    queue: &Queue,
    sent: &Move,
    ranked: &[(usize, (i64, i64))],
) -> Result<Vec<PastSend>, ScanError> {
    let at = |offset| Coordinates::new(&queue.dead_letter_topic, sent.dlq_partition, offset);
    let wanted: Vec<_> = ranked.iter().map(|(_, (offset, _))| at(*offset)).collect();
    let parse = |record: Record| Some((queue.format.parse(&record).ok()?, fingerprint(&record)));
    let mut parsed = queue
        .format
        .fetcher(Fetcher::read_committed(&queue.settings))
        .fetch_as(&wanted, |record, _| parse(record))
        .await?;

    let (partition, origins) = sent.origins_or_sources();
    let send = |&(rank, (offset, target)): &(usize, (i64, i64))| {
        let (dead_letter, copy) = parsed.take(&at(offset))??;
        Some(PastSend {
            dead_letter,
            copy,
            origin: Coordinates::new(
                partition.topic,
                partition.partition,
                origins.nth(rank as u64)?,
            ),
            replayed: Coordinates::new(&sent.target.topic, sent.target.partition, target),
        })
    };
    Ok(ranked.iter().filter_map(send).collect())
}

async fn read_records(queue: &Queue, sends: &[PastSend]) -> Result<Fetched<RecordInfo>, ScanError> {
    let mut wanted = BTreeSet::new();
    for send in sends {
        wanted.extend([
            send.dead_letter.source.record(),
            &send.origin,
            &send.replayed,
        ]);
    }
    let names = wanted.iter().map(|at| at.topic.clone()).collect();
    let topics = look_up(&queue.admin, &names).await?;
    wanted.retain(|at| {
        topics
            .get(&at.topic)
            .is_some_and(|topic| topic.is_readable() && topic.contains(at))
    });
    let fetcher = Fetcher::new(&queue.settings);
    Ok(fetcher
        .fetch_as(wanted, |record, _| info(&queue.format, &record))
        .await?)
}

fn info(format: &Format, record: &Record) -> RecordInfo {
    RecordInfo {
        marks: format.marks(record),
        ..RecordInfo::new(record, true)
    }
}

impl PastSend {
    /// The replayed record may be the copy itself, and it outlasts the origin. The origin has no
    /// edit, and has its own timestamp.
    fn is_wrong(&self, records: &Fetched<RecordInfo>) -> bool {
        let match_at = |at| {
            records
                .get(at)
                .map_or(Match::Unknown, |record| self.compare(record))
        };
        let named = match_at(self.dead_letter.source.record());
        named >= Match::Likely && named > match_at(&self.origin).max(match_at(&self.replayed))
    }

    fn compare(&self, record: &RecordInfo) -> Match {
        let dead_letter = &self.dead_letter;
        let claim = PositionClaim::new(dead_letter, dead_letter.has_payload.then_some(self.copy));
        match claim.check(record) {
            Answer::Yes => Match::Same,
            Answer::No => Match::Other,
            Answer::Unknown if claim.timestamp.is_some() => Match::Likely,
            Answer::Unknown => Match::of(&dead_letter.marks, &record.marks),
        }
    }
}
