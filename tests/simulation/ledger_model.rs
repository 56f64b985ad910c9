//! Runs the ledger and canary rules together through random histories: owners that crash or stall
//! at any point, lost responses, and unsendable messages. Kafka is modeled as a list of records and
//! the ledger as a list of entries.

use crate::support::packing::InMemory;
use proptest::prelude::*;
use redrive::kafka::offset_set::{OffsetSet, PartitionSets};
use redrive::kafka::{TopicId, TopicPartition};
use redrive::ledger::{
    End, History, Intent, LedgerEntry, Move, Outcome, Release, Start, Uncertain,
};
use redrive_core::engine::accounting::{Account, next_batch_number};
use redrive_core::engine::canary::{Canary, CanaryAction, ControlRequest, Observation, Policy};
use redrive_core::engine::settle::offsets::Settlement;
use redrive_core::engine::settle::returns::SentIndex;
use std::collections::BTreeMap;

const UID: &str = "u";
/// Every dead letter whose offset is divisible by this is unsendable.
const UNSENDABLE: i64 = 17;

/// What happens to one batch and its sender.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Scenario {
    Succeeds,
    /// A broker rejects what follows this percentage of the records.
    Rejected(u64),
    /// This percentage of the records is written, the others are delayed, and no response comes.
    /// The same process continues.
    Unclear(u64),
    /// The outcome commits but the response is lost, and the same process continues.
    ResponseLost,
    /// Like `Unclear`, but the owner crashes, and another takes over.
    OwnerDies(u64),
    /// The owner crashes while the outcome's commit is in flight, and the commit succeeds.
    OwnerDiesCommitting,
    /// Like `Unclear`, but the owner stalls, and another takes over until it wakes.
    OwnerStalls(u64),
}

#[derive(Clone, Debug)]
struct Tick {
    scenario: Scenario,
    batch_size: u64,
    /// Whether the next intent is committed with the outcome, as it is at high rates.
    pipelined: bool,
    hands_over: bool,
    returns: bool,
    cancel: bool,
    /// Whether a stalled owner regains the topic, with its stale in-memory state.
    wakes: bool,
    /// Whether the delayed records arrive.
    delivers_late: bool,
}

fn tick() -> impl Strategy<Value = Tick> {
    let scenario = prop_oneof![
        20 => Just(Scenario::Succeeds),
        1 => (0u64..101).prop_map(Scenario::Rejected),
        1 => (0u64..101).prop_map(Scenario::Unclear),
        1 => Just(Scenario::ResponseLost),
        1 => (0u64..101).prop_map(Scenario::OwnerDies),
        1 => Just(Scenario::OwnerDiesCommitting),
        1 => (0u64..101).prop_map(Scenario::OwnerStalls),
    ];
    let rarely = |weight| prop::bool::weighted(weight);
    let chances = (
        rarely(0.03),
        rarely(0.003),
        rarely(0.003),
        rarely(0.2),
        rarely(0.1),
    );
    (scenario, 1u64..15, any::<bool>(), chances).prop_map(
        |(scenario, batch_size, pipelined, (hands_over, returns, cancel, wakes, delivers_late))| {
            Tick {
                scenario,
                batch_size,
                pipelined,
                hands_over,
                returns,
                cancel,
                wakes,
                delivers_late,
            }
        },
    )
}

/// A record on the target.
#[derive(Clone, Copy, Debug)]
struct TargetRecord {
    dlq_offset: i64,
    /// Whether it arrived after its batch was recovered.
    is_late: bool,
}

struct Batch {
    intent: Intent,
    skipped: PartitionSets,
}

/// The process that sends.
struct Owner {
    account: Account,
    index: SentIndex,
    canary: Canary,
    /// The next batch, if its intent was committed with the last outcome.
    intended: Option<Batch>,
    batches: u32,
}

struct World {
    policy: Policy,
    selected: i64,
    target: Vec<TargetRecord>,
    /// The dead letters whose records are still on their way.
    delayed: Vec<i64>,
    /// The dead letters whose records were ever delayed, or that a lost owner was about to send.
    doubtful: PartitionSets,
    ledger: Vec<LedgerEntry>,
    owner: Owner,
    stalled: Option<Owner>,
    resumes: bool,
    finished: bool,
    returned: u64,
}

fn sets(dlq_offsets: impl IntoIterator<Item = i64>) -> PartitionSets {
    let set: OffsetSet = dlq_offsets.into_iter().collect();
    if set.is_empty() {
        PartitionSets::new()
    } else {
        PartitionSets::from([(0, set)])
    }
}

fn dlq_offsets(sets: &PartitionSets) -> Vec<i64> {
    sets.values().flat_map(OffsetSet::iter).collect()
}

fn moves(appended: &[(i64, i64)]) -> Vec<Move> {
    if appended.is_empty() {
        return Vec::new();
    }
    let partition = || TopicPartition::new("orders", 0);
    vec![Move {
        dlq_order: Vec::new(),
        origins: None,
        dlq_partition: 0,
        dlq_offsets: appended.iter().map(|(dlq_offset, _)| *dlq_offset).collect(),
        source: partition(),
        source_id: TopicId::default(),
        source_offsets: appended.iter().map(|(dlq_offset, _)| *dlq_offset).collect(),
        target: partition(),
        target_id: TopicId::default(),
        target_offsets: appended.iter().map(|(_, offset)| *offset).collect(),
        attempt: 1,
    }]
}

impl World {
    fn new(policy: Policy, selected: i64, resumes: bool) -> Self {
        let start = Start {
            uid: UID.into(),
            selected: sets(0..selected),
            ..Start::default()
        };
        let account = Account::new(start.selected.clone(), PartitionSets::new());
        let canary = Canary::new(policy, account.remaining().count(), true);
        let owner = Owner {
            account,
            index: SentIndex::default(),
            canary,
            intended: None,
            batches: 0,
        };
        let target = Vec::new();
        let ledger = vec![LedgerEntry::Start(start)];
        Self {
            policy,
            selected,
            target,
            delayed: Vec::new(),
            doubtful: PartitionSets::new(),
            ledger,
            owner,
            stalled: None,
            resumes,
            finished: false,
            returned: 0,
        }
    }

    fn history(&self) -> History {
        let mut history = History::default();
        self.ledger
            .iter()
            .for_each(|entry| history.add(entry.clone()));
        history
    }

    /// Models recovery: the messages of an open intent are sent if they are on the target, and
    /// otherwise uncertain, unless this process knows that it has not `attempted` them.
    fn take_over(&mut self, attempted: bool) {
        let history = self.history();
        let Some((replay, intent)) = history.open_intents().next() else {
            return;
        };
        let mut unlocated = replay.unresolved();
        let records = self.target.iter().map(|record| record.dlq_offset).zip(0..);
        let found: Vec<_> = records
            .filter(|(dlq_offset, _)| unlocated.remove(0, *dlq_offset))
            .collect();
        if attempted && unlocated.count() > 0 {
            self.ledger.push(LedgerEntry::Uncertain(Uncertain {
                uid: UID.into(),
                step: intent.step,
                number: replay.uncertain.len() as u32,
                moves: Vec::new(),
                unlocated,
                planned: Vec::new(),
                at: 0,
            }));
        }
        self.close(
            intent,
            next_batch_number(replay),
            &found,
            PartitionSets::new(),
        );
    }

    fn close(&mut self, intent: &Intent, batch: u32, sent: &[(i64, i64)], skipped: PartitionSets) {
        let outcome = Outcome {
            uid: UID.into(),
            step: intent.step,
            batch,
            moves: moves(sent),
            skipped,
            at: 0,
        };
        if !sent.is_empty() || outcome.skipped.count() > 0 {
            self.ledger.push(LedgerEntry::Outcome(outcome));
        }
        if (sent.len() as u64) < intent.dlq_offsets.count() {
            self.ledger.push(LedgerEntry::Intent(intent.withdrawn()));
        }
    }

    /// Continues in the same process with a new producer.
    fn rejoin(&mut self, attempted: bool) {
        self.take_over(attempted);
        let history = self.history();
        let Some(replay) = history.replay(UID).in_memory() else {
            return;
        };
        let owner = &mut self.owner;
        let left_out = |account: &Account| account.uncertain.count() + account.skipped.count();
        let before = left_out(&owner.account);
        let new = owner.account.update_from_ledger(&replay, &mut owner.index);
        let sent = new.iter().map(|moved| moved.dlq_offsets.len()).sum();
        owner
            .canary
            .record_batch(sent, left_out(&owner.account) - before, 0);
        owner.intended = None;
        owner.batches = next_batch_number(&replay).max(owner.batches + 1);
    }

    /// Switches to a new process that knows only the ledger, and returns the previous owner.
    fn replace_owner(&mut self) -> Option<Owner> {
        self.take_over(true);
        let history = self.history();
        let replay = history.replay(UID).in_memory()?;
        let mut account = Account::new(sets(0..self.selected), PartitionSets::new());
        let mut index = SentIndex::default();
        account.update_from_ledger(&replay, &mut index);
        if !(replay.released || self.resumes) {
            self.end();
        }
        let already = account.prior_progress(&replay, 0);
        let canary = Canary::resume(self.policy, self.selected.unsigned_abs(), true, already, 0);
        let batches = next_batch_number(&replay);
        let owner = Owner {
            account,
            index,
            canary,
            intended: None,
            batches,
        };
        Some(std::mem::replace(&mut self.owner, owner))
    }

    fn end(&mut self) {
        let end = End {
            uid: UID.into(),
            ..End::default()
        };
        self.ledger.push(LedgerEntry::End(end));
        self.finished = true;
    }

    fn advance(&mut self, tick: &Tick) {
        if tick.delivers_late {
            let late = self.delayed.drain(..);
            self.target.extend(late.map(|dlq_offset| TargetRecord {
                dlq_offset,
                is_late: true,
            }));
        }
        if self.finished {
            return;
        }
        // A batch whose intent is committed follows at once.
        if let Some(batch) = self.owner.intended.take() {
            return self.send(batch, tick);
        }
        if tick.wakes
            && let Some(owner) = self.stalled.take()
        {
            self.owner = owner;
            return self.rejoin(true);
        }
        if tick.hands_over {
            self.ledger.push(LedgerEntry::Release(Release {
                uid: UID.into(),
                at: 0,
            }));
            drop(self.replace_owner());
            return;
        }
        self.returned += u64::from(tick.returns && self.owner.account.sent.count() > 0);
        // The consumers settle everything immediately, because this model is about sending.
        let sent = self
            .owner
            .canary
            .step()
            .filter(|step| step.end.is_none())
            .map_or(0, |step| step.sent);
        let settlement = Settlement {
            settled: sent,
            ..Settlement::default()
        };
        let observation = Observation {
            returned: self.returned,
            returned_in_step: 0,
            current: settlement,
            earlier: Settlement::default(),
            dlq_ready: true,
            extends_deadline: false,
        };
        match self.owner.canary.next(
            &observation,
            ControlRequest {
                suspend: false,
                cancel: tick.cancel,
            },
            0,
        ) {
            CanaryAction::BeginStep { number, size } => {
                self.owner.canary.record_step_started(number, size, 0);
            }
            CanaryAction::Send { at_most } => {
                let batch = self.intend(tick.batch_size.min(at_most), 0);
                self.send(batch, tick);
            }
            CanaryAction::Finish(_) => self.end(),
            CanaryAction::BeginPart => unreachable!("the model divides no step"),
            CanaryAction::Watch | CanaryAction::Pause | CanaryAction::Hold => {}
        }
    }

    /// Commits the intent for the `size` remaining dead letters that follow the first `skip`.
    fn intend(&mut self, size: u64, skip: u64) -> Batch {
        let remaining = dlq_offsets(&self.owner.account.remaining()).into_iter();
        let next = remaining.skip(skip as usize).take(size as usize);
        let (skipped, sendable): (Vec<_>, Vec<_>) = next.partition(|it| it % UNSENDABLE == 0);
        let step = self.owner.canary.step().expect("a step");
        let intent = Intent {
            uid: UID.into(),
            step: step.number,
            size: step.size,
            dlq_offsets: sets(sendable),
            producer_id: Some(1),
            ..Intent::default()
        };
        self.ledger.push(LedgerEntry::Intent(intent.clone()));
        Batch {
            intent,
            skipped: sets(skipped),
        }
    }

    fn send(&mut self, Batch { intent, skipped }: Batch, tick: &Tick) {
        use Scenario::*;
        let mut written = dlq_offsets(&intent.dlq_offsets);
        let unwritten = match tick.scenario {
            Rejected(percent) | Unclear(percent) | OwnerDies(percent) | OwnerStalls(percent) => {
                written.split_off(written.len() * percent as usize / 100)
            }
            Succeeds | ResponseLost | OwnerDiesCommitting => Vec::new(),
        };
        let placements: Vec<_> = written
            .iter()
            .copied()
            .zip(self.target.len() as i64..)
            .collect();
        let records = written.into_iter();
        self.target.extend(records.map(|dlq_offset| TargetRecord {
            dlq_offset,
            is_late: false,
        }));

        let mut next = None;
        if matches!(tick.scenario, Unclear(_) | OwnerDies(_) | OwnerStalls(_)) {
            self.doubtful.add(&sets(unwritten.clone()));
            self.delayed.extend(unwritten);
        } else {
            self.close(&intent, self.owner.batches, &placements, skipped.clone());
            let size = intent.dlq_offsets.count() + skipped.count();
            let step = self.owner.canary.step().expect("a step");
            let left = step.size.saturating_sub(step.sent + step.left_out + size);
            if tick.pipelined && unwritten.is_empty() && left > 0 {
                next = Some(self.intend(tick.batch_size.min(left), size));
            }
        }

        match tick.scenario {
            Succeeds | Rejected(_) => self.note_sent(&placements, &skipped, next),
            Unclear(_) => self.rejoin(true),
            ResponseLost => self.rejoin(false),
            OwnerDies(_) | OwnerDiesCommitting => {
                if let Some(batch) = next {
                    self.doubtful.add(&batch.intent.dlq_offsets);
                }
                drop(self.replace_owner());
            }
            OwnerStalls(_) => self.stalled = self.replace_owner(),
        }
    }

    fn note_sent(
        &mut self,
        placements: &[(i64, i64)],
        skipped: &PartitionSets,
        next: Option<Batch>,
    ) {
        let owner = &mut self.owner;
        for moved in moves(placements) {
            owner.account.add_sent(&moved);
            owner.index.add(&moved);
        }
        owner.account.add_skipped(skipped);
        owner.batches += 1;
        owner
            .canary
            .record_batch(placements.len() as u64, skipped.count(), 0);
        owner.intended = next;
    }

    /// The dead letters whose records arrived before any recovery of their batch.
    fn written_in_time(&self) -> PartitionSets {
        let in_time = self.target.iter().filter(|record| !record.is_late);
        sets(in_time.map(|record| record.dlq_offset))
    }

    fn check(&self) -> Result<(), TestCaseError> {
        let mut seen = BTreeMap::<i64, u32>::new();
        for record in &self.target {
            *seen.entry(record.dlq_offset).or_default() += 1;
        }
        let twice: Vec<_> = seen.iter().filter(|(_, times)| **times > 1).collect();
        prop_assert!(twice.is_empty(), "on the target more than once: {twice:?}");
        let history = self.history();
        let Some(replay) = history.replay(UID).in_memory() else {
            return Ok(());
        };
        prop_assert_eq!(
            replay.sent(),
            self.written_in_time(),
            "the ledger lists exactly what was written in time"
        );
        prop_assert_eq!(
            dlq_offsets(&replay.uncertain_offsets()),
            dlq_offsets(&self.doubtful),
            "exactly the messages that may still arrive are uncertain"
        );
        let account = &self.owner.account;
        let parts = [
            &account.sent,
            &account.uncertain,
            &account.skipped,
            &account.remaining(),
        ]
        .map(PartitionSets::count);
        prop_assert_eq!(
            parts.iter().sum::<u64>(),
            account.selected.count(),
            "sums add up: {:?}",
            parts
        );
        Ok(())
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1_000))]

    /// In any history: no message is on the target twice, the ledger lists exactly what was
    /// written in time, late records are uncertain, nothing else is written after the end, the
    /// counts add up, and the replay finishes.
    #[test]
    fn no_message_is_sent_twice_or_unrecorded(
        selected in 1i64..150,
        all_at_once in any::<bool>(),
        resumes in any::<bool>(),
        ticks in prop::collection::vec(tick(), 1..120),
    ) {
        let policy =
            Policy { lock: 30_000, initial_step: 10, max_step: 40, recent_successes: 0, step_timeout: 60_000, redelivery_time: 1, needs_whole_step: false, all_at_once, max_returned: Default::default() };
        let mut world = World::new(policy, selected, resumes);
        for tick in &ticks {
            let before = world.finished.then(|| world.written_in_time());
            world.advance(tick);
            // A violation is never undone, so one after a successful batch is still caught by the
            // final check.
            if tick.scenario != Scenario::Succeeds {
                world.check()?;
            }
            prop_assert!(before.is_none_or(|it| it == world.written_in_time()), "nothing is sent after the end");
        }
        let quiet = Tick {
            scenario: Scenario::Succeeds,
            batch_size: 100,
            pipelined: true,
            hands_over: false,
            returns: false,
            cancel: false,
            wakes: false,
            delivers_late: true,
        };
        (0..2_000).for_each(|_| world.advance(&quiet));
        world.check()?;
        prop_assert!(world.finished, "it ends");
    }
}
