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

/// What happens to one transaction and its sender.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Scenario {
    Commits,
    /// The producer fails after this percentage of the records, and the same process continues.
    Fails(u64),
    /// The transaction commits but the response is lost, and the same process continues.
    ResponseLost,
    /// The owner crashes after this percentage of the records, and another takes over.
    OwnerDies(u64),
    /// The owner crashes while the commit is in flight, and the commit succeeds.
    OwnerDiesCommitting,
    /// The owner stalls after this percentage of the records, and another takes over until it
    /// wakes.
    OwnerStalls(u64),
}

#[derive(Clone, Debug)]
struct Tick {
    scenario: Scenario,
    batch_size: u64,
    /// Whether the next intent is committed with the batch, as it is at high rates.
    pipelined: bool,
    hands_over: bool,
    returns: bool,
    cancel: bool,
    /// Whether a stalled owner regains the topic, with its stale in-memory state.
    wakes: bool,
}

fn tick() -> impl Strategy<Value = Tick> {
    let scenario = prop_oneof![
        20 => Just(Scenario::Commits),
        1 => (0u64..101).prop_map(Scenario::Fails),
        1 => Just(Scenario::ResponseLost),
        1 => (0u64..101).prop_map(Scenario::OwnerDies),
        1 => Just(Scenario::OwnerDiesCommitting),
        1 => (0u64..101).prop_map(Scenario::OwnerStalls),
    ];
    let rarely = |weight| prop::bool::weighted(weight);
    let chances = (rarely(0.03), rarely(0.003), rarely(0.003), rarely(0.2));
    (scenario, 1u64..15, any::<bool>(), chances).prop_map(
        |(scenario, batch_size, pipelined, (hands_over, returns, cancel, wakes))| Tick {
            scenario,
            batch_size,
            pipelined,
            hands_over,
            returns,
            cancel,
            wakes,
        },
    )
}

/// A record on the target.
#[derive(Clone, Copy, Debug)]
struct TargetRecord {
    dlq_offset: i64,
    committed: bool,
}

/// The process that sends.
struct Owner {
    account: Account,
    index: SentIndex,
    canary: Canary,
    /// The dead letters that the recorded intent covers and that are not yet sent or skipped.
    intended: Vec<i64>,
    batches: u32,
}

struct World {
    policy: Policy,
    selected: i64,
    target: Vec<TargetRecord>,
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
            intended: Vec::new(),
            batches: 0,
        };
        let target = Vec::new();
        let ledger = vec![LedgerEntry::Start(start)];
        Self {
            policy,
            selected,
            target,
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

    /// Models recovery: messages that have an intent but no outcome become uncertain if they are on
    /// the target.
    fn take_over(&mut self) {
        let history = self.history();
        let Some(replay) = history.replay(UID).in_memory() else {
            return;
        };
        let open = replay.unresolved();
        let is_open = |dlq_offset: i64| open.values().any(|set| set.contains(dlq_offset));
        let aborted = self
            .target
            .iter()
            .enumerate()
            .filter(|(_, record)| !record.committed && is_open(record.dlq_offset));
        let moves = moves(
            &aborted
                .map(|(offset, record)| (record.dlq_offset, offset as i64))
                .collect::<Vec<_>>(),
        );
        if !moves.is_empty() {
            let step = replay.intent.as_ref().map_or(0, |intent| intent.step);
            let number = replay.uncertain.len() as u32;
            let unlocated = PartitionSets::new();
            self.ledger.push(LedgerEntry::Uncertain(Uncertain {
                uid: UID.into(),
                step,
                number,
                moves,
                unlocated,
                at: 0,
            }));
        }
    }

    /// Continues in the same process with a new producer.
    fn rejoin(&mut self) {
        self.take_over();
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
        owner.intended.clear();
        owner.batches = next_batch_number(&replay).max(owner.batches + 1);
    }

    /// Switches to a new process that knows only the ledger, and returns the previous owner.
    fn replace_owner(&mut self) -> Option<Owner> {
        self.take_over();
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
            intended: Vec::new(),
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
        if self.finished {
            return;
        }
        if tick.wakes
            && let Some(owner) = self.stalled.take()
        {
            self.owner = owner;
            return self.rejoin();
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
                self.owner.intended.clear();
            }
            CanaryAction::Send { .. } if self.owner.intended.is_empty() => self.intend(),
            CanaryAction::Send { at_most } => self.send(at_most, tick),
            CanaryAction::Finish(_) => self.end(),
            CanaryAction::Watch | CanaryAction::Pause | CanaryAction::Hold => {}
        }
    }

    /// Covers only part of a step, so that a step has several intents.
    fn next_intent(&self, skip: usize, at_most: u64) -> (Vec<i64>, Intent) {
        let pending: Vec<i64> = dlq_offsets(&self.owner.account.remaining())
            .into_iter()
            .skip(skip)
            .take(at_most.min(20) as usize)
            .collect();
        let (step, size) = self
            .owner
            .canary
            .step()
            .map_or((0, 0), |step| (step.number, step.size));
        let dlq_offsets = sets(pending.clone());
        (
            pending,
            Intent {
                uid: UID.into(),
                step,
                size,
                dlq_offsets,
                ..Intent::default()
            },
        )
    }

    fn intend(&mut self) {
        let rest = self
            .owner
            .canary
            .step()
            .map_or(0, |step| step.size - step.sent - step.left_out);
        let (pending, intent) = self.next_intent(0, rest);
        self.ledger.push(LedgerEntry::Intent(intent));
        self.owner.intended = pending;
    }

    fn send(&mut self, at_most: u64, tick: &Tick) {
        let size = tick
            .batch_size
            .min(at_most)
            .min(self.owner.intended.len() as u64) as usize;
        let batch: Vec<i64> = self.owner.intended.iter().take(size).copied().collect();
        let (skipped, sendable): (Vec<i64>, Vec<i64>) = batch
            .iter()
            .partition(|dlq_offset| *dlq_offset % UNSENDABLE == 0);
        let left = at_most - size as u64;
        let runs_out = size == self.owner.intended.len() && tick.pipelined && left > 0;
        let pipelined = runs_out.then(|| self.next_intent(size, left));
        let append_count = match tick.scenario {
            Scenario::Fails(percent)
            | Scenario::OwnerDies(percent)
            | Scenario::OwnerStalls(percent) => sendable.len() as u64 * percent / 100,
            _ => sendable.len() as u64,
        };
        let first = self.target.len();
        let committed = matches!(
            tick.scenario,
            Scenario::Commits | Scenario::ResponseLost | Scenario::OwnerDiesCommitting
        );
        let appended = sendable
            .iter()
            .take(append_count as usize)
            .map(|dlq_offset| TargetRecord {
                dlq_offset: *dlq_offset,
                committed,
            });
        self.target.extend(appended);
        let placements: Vec<_> = sendable
            .iter()
            .enumerate()
            .map(|(i, dlq_offset)| (*dlq_offset, (first + i) as i64))
            .collect();
        if committed {
            self.ledger.push(LedgerEntry::Outcome(Outcome {
                uid: UID.into(),
                step: self.owner.canary.step().map_or(0, |step| step.number),
                batch: self.owner.batches,
                moves: moves(&placements),
                skipped: sets(skipped.clone()),
                at: 0,
            }));
            self.ledger.extend(
                pipelined
                    .iter()
                    .map(|(_, intent)| LedgerEntry::Intent(intent.clone())),
            );
        }
        match tick.scenario {
            Scenario::Commits => self.note_sent(
                &placements,
                &skipped,
                size,
                pipelined.map(|(pending, _)| pending),
            ),
            Scenario::Fails(_) | Scenario::ResponseLost => self.rejoin(),
            Scenario::OwnerDies(_) | Scenario::OwnerDiesCommitting => drop(self.replace_owner()),
            Scenario::OwnerStalls(_) => self.stalled = self.replace_owner(),
        }
    }

    fn note_sent(
        &mut self,
        placements: &[(i64, i64)],
        skipped: &[i64],
        size: usize,
        pipelined: Option<Vec<i64>>,
    ) {
        let owner = &mut self.owner;
        for moved in moves(placements) {
            owner.account.add_sent(&moved);
            owner.index.add(&moved);
        }
        owner.account.add_skipped(&sets(skipped.to_vec()));
        owner.intended.drain(..size);
        owner.batches += 1;
        owner
            .canary
            .record_batch(placements.len() as u64, skipped.len() as u64, 0);
        owner.intended = pipelined.unwrap_or_else(|| std::mem::take(&mut owner.intended));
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
        let committed = sets(
            self.target
                .iter()
                .filter(|record| record.committed)
                .map(|record| record.dlq_offset),
        );
        prop_assert_eq!(
            replay.sent(),
            committed,
            "the ledger lists exactly what was committed"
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
        if self.finished {
            let appended = sets(
                self.target
                    .iter()
                    .filter(|record| !record.committed)
                    .map(|record| record.dlq_offset),
            );
            prop_assert_eq!(
                &replay.uncertain_offsets(),
                &appended,
                "exactly the aborted records are uncertain"
            );
        }
        Ok(())
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1_000))]

    /// In any history: no message is on the target twice, the ledger lists exactly what was
    /// committed, aborted records are uncertain, nothing is sent after the end, the counts add up,
    /// and the replay finishes.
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
            let before = (world.finished, world.target.len());
            world.advance(tick);
            // A violation is never undone, so one after a successful commit is still caught by the
            // final check.
            if tick.scenario != Scenario::Commits {
                world.check()?;
            }
            prop_assert!(!before.0 || world.target.len() == before.1, "nothing is sent after the end");
        }
        let quiet = Tick {
            scenario: Scenario::Commits,
            batch_size: 100,
            pipelined: true,
            hands_over: false,
            returns: false,
            cancel: false,
            wakes: false,
        };
        (0..2_000).for_each(|_| world.advance(&quiet));
        world.check()?;
        prop_assert!(world.finished, "it ends");
    }
}
