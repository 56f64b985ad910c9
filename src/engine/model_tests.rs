//! The rules of the ledger and of the steps together, run through random histories: owners that die at any point, or
//! are stopped and wake, answers that get lost, messages that can't be sent. Kafka is a list of records here, the ledger a
//! list of entries.

use super::accounting::Account;
use super::canary::{Action, Canary, Observation, Policy, Request};
use super::settle::offsets::Standing;
use super::settle::returns::SentIndex;
use super::steps::next_slice;
use crate::kafka::offset_set::by_partition::count;
use crate::kafka::offset_set::{OffsetSet, PartitionSets};
use crate::kafka::{TopicId, TopicPartition};
use crate::ledger::{End, Entry, History, Intent, Move, Outcome, Release, Start, Uncertain};
use proptest::prelude::*;
use std::collections::BTreeMap;

const UID: &str = "u";
/// Letters that can't be sent: every one divisible by this.
const UNSENDABLE: i64 = 17;

/// What happens to one transaction and to who sends it.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Fate {
    Commits,
    /// The producer fails after so many records, in percent; the same process goes on.
    Fails(u64),
    /// It commits, but the answer is lost; the same process goes on.
    AnswerIsLost,
    /// The owner dies after so many records, and another takes over.
    OwnerDies(u64),
    /// The owner dies with the commit on its way, and it arrives.
    OwnerDiesCommitting,
    /// The owner is stopped after so many records, and another takes over until it wakes.
    OwnerIsStopped(u64),
}

#[derive(Clone, Debug)]
struct Turn {
    fate: Fate,
    slice: u64,
    /// Whether the next intent is recorded with the slice, as at a high pace.
    ahead: bool,
    hands_over: bool,
    returns: bool,
    cancel: bool,
    /// An owner that was stopped owns the topic again, with what it knew.
    wakes: bool,
}

fn turn() -> impl Strategy<Value = Turn> {
    let fate = prop_oneof![
        20 => Just(Fate::Commits),
        1 => (0u64..101).prop_map(Fate::Fails),
        1 => Just(Fate::AnswerIsLost),
        1 => (0u64..101).prop_map(Fate::OwnerDies),
        1 => Just(Fate::OwnerDiesCommitting),
        1 => (0u64..101).prop_map(Fate::OwnerIsStopped),
    ];
    let rarely = |weight| prop::bool::weighted(weight);
    let chances = (rarely(0.03), rarely(0.003), rarely(0.003), rarely(0.2));
    (fate, 1u64..15, any::<bool>(), chances).prop_map(|(fate, slice, ahead, (hands_over, returns, cancel, wakes))| {
        Turn { fate, slice, ahead, hands_over, returns, cancel, wakes }
    })
}

/// A record on the target.
#[derive(Clone, Copy, Debug)]
struct Landed {
    letter: i64,
    committed: bool,
}

/// The process that sends.
struct Owner {
    account: Account,
    index: SentIndex,
    canary: Canary,
    /// Letters whose intent is recorded and which are not dealt with.
    intended: Vec<i64>,
    slices: u32,
}

struct World {
    policy: Policy,
    selected: i64,
    target: Vec<Landed>,
    ledger: Vec<Entry>,
    owner: Owner,
    stopped: Option<Owner>,
    resumes: bool,
    over: bool,
    returned: u64,
}

fn sets(letters: impl IntoIterator<Item = i64>) -> PartitionSets {
    let set: OffsetSet = letters.into_iter().collect();
    if set.is_empty() { PartitionSets::new() } else { PartitionSets::from([(0, set)]) }
}

fn letters(of: &PartitionSets) -> Vec<i64> {
    of.values().flat_map(OffsetSet::iter).collect()
}

fn moves(landed: &[(i64, i64)]) -> Vec<Move> {
    if landed.is_empty() {
        return Vec::new();
    }
    let place = || TopicPartition::new("orders", 0);
    vec![Move {
        letter_partition: 0,
        letters: landed.iter().map(|(letter, _)| *letter).collect(),
        source: place(),
        source_id: TopicId::default(),
        source_offsets: landed.iter().map(|(letter, _)| *letter).collect(),
        target: place(),
        target_id: TopicId::default(),
        target_offsets: landed.iter().map(|(_, offset)| *offset).collect(),
        attempt: 1,
    }]
}

impl World {
    fn new(policy: Policy, selected: i64, resumes: bool) -> Self {
        let start = Start { uid: UID.into(), selected: sets(0..selected), ..Start::default() };
        let account = Account::new(start.selected.clone(), PartitionSets::new());
        let canary = Canary::new(policy, count(&account.remaining()), true);
        let owner = Owner { account, index: SentIndex::default(), canary, intended: Vec::new(), slices: 0 };
        let (target, ledger) = (Vec::new(), vec![Entry::Start(start)]);
        Self { policy, selected, target, ledger, owner, stopped: None, resumes, over: false, returned: 0 }
    }

    fn history(&self) -> History {
        let mut history = History::default();
        self.ledger.iter().for_each(|entry| history.add(entry.clone()));
        history
    }

    /// Fences, and clears up what was begun and has no outcome: what of it is on the target is uncertain.
    fn take_over(&mut self) {
        let history = self.history();
        let Some(replay) = history.replays.get(UID) else { return };
        let open = replay.open_letters();
        let is_open = |letter: i64| open.values().any(|set| set.contains(letter));
        let found = self.target.iter().enumerate().filter(|(_, one)| !one.committed && is_open(one.letter));
        let moves = moves(&found.map(|(offset, one)| (one.letter, offset as i64)).collect::<Vec<_>>());
        if !moves.is_empty() {
            let (step, number) = (replay.intent.as_ref().map_or(0, |of| of.step), replay.uncertain.len() as u32);
            let unlocated = PartitionSets::new();
            self.ledger.push(Entry::Uncertain(Uncertain { uid: UID.into(), step, number, moves, unlocated, at: 0 }));
        }
    }

    /// The same process, with a new producer.
    fn rejoin(&mut self) {
        self.take_over();
        let history = self.history();
        let Some(replay) = history.replays.get(UID) else { return };
        let owner = &mut self.owner;
        let left_out = |account: &Account| count(&account.uncertain) + count(&account.skipped);
        let before = left_out(&owner.account);
        let new = owner.account.learn(replay, &mut owner.index);
        let sent = new.iter().map(|one| one.letters.len()).sum();
        owner.canary.record_slice(sent, left_out(&owner.account) - before, 0);
        owner.intended.clear();
        owner.slices = next_slice(replay).max(owner.slices + 1);
    }

    /// Another process, which knows the ledger alone. Gives the one before.
    fn replace_owner(&mut self) -> Option<Owner> {
        self.take_over();
        let history = self.history();
        let replay = history.replays.get(UID)?;
        let mut account = Account::new(sets(0..self.selected), PartitionSets::new());
        let mut index = SentIndex::default();
        account.learn(replay, &mut index);
        if !(replay.released || self.resumes) {
            self.end();
        }
        let already = account.already(replay, 0);
        let canary = Canary::resume(self.policy, self.selected.unsigned_abs(), true, already, 0);
        let slices = next_slice(replay);
        let owner = Owner { account, index, canary, intended: Vec::new(), slices };
        Some(std::mem::replace(&mut self.owner, owner))
    }

    fn end(&mut self) {
        let (reason, message, counts) = (String::new(), String::new(), BTreeMap::new());
        self.ledger.push(Entry::End(End { uid: UID.into(), reason, message, counts, at: 0 }));
        self.over = true;
    }

    fn live(&mut self, turn: &Turn) {
        if self.over {
            return;
        }
        if turn.wakes
            && let Some(owner) = self.stopped.take()
        {
            self.owner = owner;
            return self.rejoin();
        }
        if turn.hands_over {
            self.ledger.push(Entry::Release(Release { uid: UID.into(), at: 0 }));
            drop(self.replace_owner());
            return;
        }
        self.returned += u64::from(turn.returns && count(&self.owner.account.sent) > 0);
        // Consumers that take everything at once: what is of interest here is the sending.
        let sent = self.owner.canary.step().filter(|step| step.end.is_none()).map_or(0, |step| step.sent);
        let standing = Standing { settled: sent, ..Standing::default() };
        let observation = Observation {
            returned: self.returned,
            standing,
            earlier: Standing::default(),
            dlq_ready: true,
            blind: false,
        };
        match self.owner.canary.next(&observation, Request { suspend: false, cancel: turn.cancel }, 0) {
            Action::BeginStep { number, size } => {
                self.owner.canary.record_begun(number, size, 0);
                self.owner.intended.clear();
            }
            Action::Send { .. } if self.owner.intended.is_empty() => self.intend(),
            Action::Send { at_most } => self.send(at_most, turn),
            Action::Finish(_) => self.end(),
            Action::Watch | Action::Pause | Action::Hold => {}
        }
    }

    /// A few of the step's letters, so that a step has several intents.
    fn next_intent(&self, skip: usize, at_most: u64) -> (Vec<i64>, Intent) {
        let due: Vec<i64> =
            letters(&self.owner.account.remaining()).into_iter().skip(skip).take(at_most.min(20) as usize).collect();
        let (step, size) = self.owner.canary.step().map_or((0, 0), |step| (step.number, step.size));
        let letters = sets(due.clone());
        (due, Intent { uid: UID.into(), step, size, letters, ..Intent::default() })
    }

    fn intend(&mut self) {
        let rest = self.owner.canary.step().map_or(0, |step| step.size - step.sent - step.left_out);
        let (due, intent) = self.next_intent(0, rest);
        self.ledger.push(Entry::Intent(intent));
        self.owner.intended = due;
    }

    fn send(&mut self, at_most: u64, turn: &Turn) {
        let size = turn.slice.min(at_most).min(self.owner.intended.len() as u64) as usize;
        let slice: Vec<i64> = self.owner.intended.iter().take(size).copied().collect();
        let (skipped, sendable): (Vec<i64>, Vec<i64>) = slice.iter().partition(|letter| *letter % UNSENDABLE == 0);
        let left = at_most - size as u64;
        let runs_out = size == self.owner.intended.len() && turn.ahead && left > 0;
        let ahead = runs_out.then(|| self.next_intent(size, left));
        let landing = match turn.fate {
            Fate::Fails(percent) | Fate::OwnerDies(percent) | Fate::OwnerIsStopped(percent) => {
                sendable.len() as u64 * percent / 100
            }
            _ => sendable.len() as u64,
        };
        let first = self.target.len();
        let committed = matches!(turn.fate, Fate::Commits | Fate::AnswerIsLost | Fate::OwnerDiesCommitting);
        let landed = sendable.iter().take(landing as usize).map(|letter| Landed { letter: *letter, committed });
        self.target.extend(landed);
        let places: Vec<_> = sendable.iter().enumerate().map(|(i, letter)| (*letter, (first + i) as i64)).collect();
        if committed {
            let (step, slice) = (self.owner.canary.step().map_or(0, |step| step.number), self.owner.slices);
            let (moves, skipped) = (moves(&places), sets(skipped.clone()));
            self.ledger.push(Entry::Outcome(Outcome { uid: UID.into(), step, slice, moves, skipped, at: 0 }));
            self.ledger.extend(ahead.iter().map(|(_, intent)| Entry::Intent(intent.clone())));
        }
        match turn.fate {
            Fate::Commits => self.note_sent(&places, &skipped, size, ahead.map(|(due, _)| due)),
            Fate::Fails(_) | Fate::AnswerIsLost => self.rejoin(),
            Fate::OwnerDies(_) | Fate::OwnerDiesCommitting => drop(self.replace_owner()),
            Fate::OwnerIsStopped(_) => self.stopped = self.replace_owner(),
        }
    }

    fn note_sent(&mut self, places: &[(i64, i64)], skipped: &[i64], size: usize, ahead: Option<Vec<i64>>) {
        let owner = &mut self.owner;
        for one in moves(places) {
            owner.account.add_sent(&one);
            owner.index.add(&one);
        }
        owner.account.add_skipped(&sets(skipped.to_vec()));
        owner.intended.drain(..size);
        owner.slices += 1;
        owner.canary.record_slice(places.len() as u64, skipped.len() as u64, 0);
        owner.intended = ahead.unwrap_or_else(|| std::mem::take(&mut owner.intended));
    }

    fn check(&self) -> Result<(), TestCaseError> {
        let mut seen = BTreeMap::<i64, u32>::new();
        for one in &self.target {
            *seen.entry(one.letter).or_default() += 1;
        }
        let twice: Vec<_> = seen.iter().filter(|(_, times)| **times > 1).collect();
        prop_assert!(twice.is_empty(), "on the target more than once: {twice:?}");
        let history = self.history();
        let Some(replay) = history.replays.get(UID) else { return Ok(()) };
        let committed = sets(self.target.iter().filter(|one| one.committed).map(|one| one.letter));
        prop_assert_eq!(replay.sent(), committed, "the ledger lists exactly what was committed");
        let account = &self.owner.account;
        let parts = [&account.sent, &account.uncertain, &account.skipped, &account.remaining()].map(count);
        prop_assert_eq!(parts.iter().sum::<u64>(), count(&account.selected), "sums add up: {:?}", parts);
        if self.over {
            let appended = sets(self.target.iter().filter(|one| !one.committed).map(|one| one.letter));
            prop_assert_eq!(&replay.uncertain_letters(), &appended, "what was cut off is uncertain, and nothing else");
        }
        Ok(())
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1_000))]

    /// Whatever happens to owners, answers and records: no message is on the target twice, the ledger lists exactly what was
    /// committed, what was cut off is uncertain, nothing is sent after the end, sums add up, and it ends.
    #[test]
    fn no_message_is_sent_twice_and_none_unlisted_in_any_history(
        selected in 1i64..150,
        all_at_once in any::<bool>(),
        resumes in any::<bool>(),
        turns in prop::collection::vec(turn(), 1..120),
    ) {
        let policy =
            Policy { initial_step: 10, max_step: 40, step_timeout: 60_000, redelivery_time: 1, all_at_once, most_in_partition: None };
        let mut world = World::new(policy, selected, resumes);
        for turn in &turns {
            let before = (world.over, world.target.len());
            world.live(turn);
            // What goes well now and wrong later is seen at the end: nothing of it is ever undone.
            if turn.fate != Fate::Commits {
                world.check()?;
            }
            prop_assert!(!before.0 || world.target.len() == before.1, "nothing is sent after the end");
        }
        let (hands_over, returns, cancel, wakes) = (false, false, false, false);
        let calm = Turn { fate: Fate::Commits, slice: 100, ahead: true, hands_over, returns, cancel, wakes };
        (0..2_000).for_each(|_| world.live(&calm));
        world.check()?;
        prop_assert!(world.over, "it ends");
    }
}
