//! Records when faults kept the operators from watching Kafka, and decides from that whether
//! Redrive can have missed an offset reset, or had to leave a message uncertain. See "Offset
//! resets" and "Sends" in docs/design/simulation.md.

use crate::replays::oracle::WrittenRecord;
use crate::system::{Millis, now};
use kube::ResourceExt;
use redrive::api::DLQReplay;
use std::collections::BTreeSet;
use std::ops::Range;

/// How long Redrive waits before it repeats a request that has failed.
const RETRY_TIME: Millis = 2000;
/// The undisturbed time in which a leader takes over a watch, or samples the group and records what
/// it saw.
const WATCH_TIME: Millis = 3000;

#[derive(Default)]
pub struct Outages {
    /// The periods in which a fault could hold up an operator's requests.
    delays: Vec<Range<Millis>>,
    /// The periods in which a user or a broker could end the retries of a batch.
    retry_bans: Vec<Range<Millis>>,
    terms: Vec<LeaseTerm>,
    pub has_clock_jumped: bool,
}

struct LeaseTerm {
    number: u64,
    /// Ends at [`Millis::MAX`] while the operator still leads.
    period: Range<Millis>,
}

#[derive(Clone)]
pub struct OffsetReset {
    pub at: Millis,
    /// The UIDs of the replays that had ended, and whose status already said that the group was
    /// empty. Any later leader can tell from that status what happened.
    idle_replays: BTreeSet<String>,
}

impl OffsetReset {
    pub fn now<'r>(replays: impl Iterator<Item = &'r DLQReplay>) -> Self {
        let idle = replays.filter(|replay| {
            let status = replay.status.as_ref();
            let watch = status.and_then(|status| status.watch.as_ref());
            watch.is_some_and(|watch| watch.idle_group_epoch.is_some())
        });
        Self {
            at: now(),
            idle_replays: idle.filter_map(|replay| replay.uid()).collect(),
        }
    }
}

impl Outages {
    /// Records a fault that holds up requests from now on. A duration of 0 fails them once.
    pub fn add_delay(&mut self, duration: Millis) {
        self.delays.push(now()..now() + duration + RETRY_TIME);
    }

    /// Records a pause, a cancel, a deletion or a rejection that lasts from now on.
    pub fn forbid_retries(&mut self, duration: Millis) {
        self.retry_bans.push(now()..now() + duration + RETRY_TIME);
    }

    pub fn has_delay_in(&self, period: &Range<Millis>) -> bool {
        overlaps(&self.delays, period)
    }

    pub fn forbids_retries_in(&self, period: &Range<Millis>) -> bool {
        overlaps(&self.retry_bans, period)
    }

    /// Records the term of the operator that leads now, if one does.
    pub fn set_leader(&mut self, term: Option<u64>) {
        if let Some(last) = self.terms.last_mut() {
            if Some(last.number) == term {
                return;
            }
            last.period.end = last.period.end.min(now());
        }
        if let Some(number) = term {
            self.terms.push(LeaseTerm {
                number,
                period: now()..Millis::MAX,
            });
        }
    }

    /// Whether the reset fell between two leaders' watches of a record. Either the next leader had
    /// not taken over yet, or the last one stopped before it could record the reset.
    pub fn handover_may_hide(&self, reset: &OffsetReset, send: &WrittenRecord<'_>) -> bool {
        if reset.idle_replays.contains(send.replay()) {
            return false;
        }
        let Some(LeaseTerm { number, period }) = self.term_at(reset.at) else {
            return true;
        };

        // A leader that has not noticed its successor can still send.
        let takeover = period.start.max(send.origin.at)..reset.at;
        let was_taking_over = *number != send.origin.term && !self.has_time_to_watch(takeover);
        let stopped_too_soon =
            period.end != Millis::MAX && !self.has_time_to_watch(reset.at..period.end);
        was_taking_over || stopped_too_soon
    }

    /// Whether delays left an operator enough of the period to sample the group.
    pub fn has_time_to_watch(&self, period: Range<Millis>) -> bool {
        const STEP: usize = 10;
        let mut undisturbed = period
            .step_by(STEP)
            .filter(|at| !self.delays.iter().any(|delay| delay.contains(at)));
        undisturbed.nth(WATCH_TIME as usize / STEP).is_some()
    }

    /// Whether one operator has led since `start`, and no fault has held it up.
    pub fn is_undisturbed_since(&self, start: Millis) -> bool {
        let term = self.term_at(start);
        term.is_some_and(|term| term.period.end == Millis::MAX)
            && self.delays.iter().all(|delay| delay.end <= start)
    }

    fn term_at(&self, at: Millis) -> Option<&LeaseTerm> {
        self.terms.iter().find(|term| term.period.contains(&at))
    }
}

fn overlaps(periods: &[Range<Millis>], other: &Range<Millis>) -> bool {
    periods
        .iter()
        .any(|period| period.start <= other.end && other.start < period.end)
}
