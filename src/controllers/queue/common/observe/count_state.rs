//! Decides when one queue is counted again, and whether its last count is provisional. This module
//! does no I/O.

use super::count_inputs::CountInputs;
use super::snapshot::{OpenCount, OpenSummary};
use crate::runtime::backoff;
use redrive_core::backlog::COMPACTION_CHECK_INTERVAL;
use std::collections::BTreeSet;
use tokio::time::{Duration, Instant};

/// A count that started this recently is current, even if more dead letters have arrived. Without
/// this, a busy queue would be counted in a loop and would always be provisional.
const FRESH_FOR: Duration = Duration::from_secs(10);
/// The pause between counts of a large queue. A running replay changes the ledger all the time, and
/// counting without a pause would halve its speed. Ledger changes must still show within five
/// seconds.
const PAUSE: Duration = Duration::from_secs(2);
const MAX_OFFSETS_WITHOUT_PAUSE: i64 = 10_000;
/// Fewer consecutive failures are normal, for example while a broker restarts.
const REPORTED_FAILURES: u32 = 3;

#[derive(Default)]
pub struct CountState {
    last: Option<Finished>,
    running: Option<CountAttempt>,
    failed: Option<Failed>,
    /// Set from the end of a count until a reconcile has reported it.
    is_unreported: bool,
}

struct CountAttempt {
    inputs: CountInputs,
    started_at: Instant,
}

struct Failed {
    times: u32,
    retry_at: Instant,
    cause: String,
}

struct Finished {
    attempt: CountAttempt,
    ended_at: Instant,
    summary: OpenSummary,
}

impl CountState {
    pub fn needed_sources(&self) -> BTreeSet<String> {
        self.last
            .as_ref()
            .map(|last| last.summary.needed_sources.clone())
            .unwrap_or_default()
    }

    pub fn is_due(&self, inputs: &CountInputs, now: Instant) -> bool {
        if self.running.is_some() {
            return false;
        }
        if let Some(Failed { retry_at, .. }) = self.failed {
            return now >= retry_at;
        }
        let Some(last) = &self.last else { return true };
        if self.is_fresh(inputs, now) {
            return false;
        }
        let may_be_compacted =
            inputs.needs_compacted_source() && now - last.ended_at > COMPACTION_CHECK_INTERVAL;
        // Only another count shows whether a transaction stays open.
        last.summary.held_back > 0 || may_be_compacted || !last.attempt.inputs.covers(inputs)
    }

    /// Returns when a failed count is due again, unless its retry has started.
    pub fn retry_at(&self) -> Option<Instant> {
        if self.running.is_some() {
            return None;
        }
        self.failed.as_ref().map(|failed| failed.retry_at)
    }

    /// Returns when the count may begin.
    pub fn start(&mut self, inputs: CountInputs, now: Instant) -> Instant {
        let offsets: i64 = inputs.spans.iter().map(|span| span.until - span.from).sum();
        let started_at = match &self.last {
            Some(last) if offsets > MAX_OFFSETS_WITHOUT_PAUSE => now.max(last.ended_at + PAUSE),
            _ => now,
        };
        self.running = Some(CountAttempt { inputs, started_at });
        started_at
    }

    pub fn finish(&mut self, result: Result<OpenSummary, String>, now: Instant) {
        let Some(attempt) = self.running.take() else {
            return;
        };
        match result {
            Ok(summary) => {
                let last = Some(Finished {
                    attempt,
                    ended_at: now,
                    summary,
                });
                *self = Self {
                    last,
                    is_unreported: true,
                    ..Self::default()
                };
            }
            Err(cause) => {
                let times = self
                    .failed
                    .as_ref()
                    .map_or(1, |failed| failed.times.saturating_add(1));
                self.failed = Some(Failed {
                    times,
                    retry_at: now + backoff(times),
                    cause,
                });
            }
        }
    }

    /// A quick check of the sources does not make the count provisional, or it would cause two
    /// status writes for no change.
    pub fn report(&mut self, inputs: &CountInputs, now: Instant) -> OpenCount {
        if let Some(failed) = self
            .failed
            .as_ref()
            .filter(|failed| failed.times >= REPORTED_FAILURES)
        {
            return OpenCount::Failing(failed.cause.clone());
        }
        let Some(last) = &self.last else {
            return OpenCount::Counting;
        };
        let is_behind =
            !last.attempt.inputs.has_same_records(inputs) && !self.is_fresh(inputs, now);
        let is_slow = self
            .running
            .as_ref()
            .is_some_and(|running| now - running.started_at > FRESH_FOR);
        let is_provisional = is_behind || is_slow || self.failed.is_some();
        let summary = last.summary.clone();
        self.is_unreported = false;
        OpenCount::Counted {
            summary,
            is_provisional,
        }
    }

    /// Whether the last count has just finished. Only moved offsets can then wait for the next
    /// resync.
    fn is_fresh(&self, inputs: &CountInputs, now: Instant) -> bool {
        let Some(Finished { attempt, .. }) = &self.last else {
            return false;
        };
        self.is_unreported
            && now - attempt.started_at < FRESH_FOR
            && attempt.inputs.matches_ignoring_offsets(inputs)
    }
}

#[cfg(test)]
mod tests {
    use super::super::count_inputs::SourceLog;
    use super::*;
    use crate::kafka::Span;

    fn inputs(until: i64, source_start: i64) -> CountInputs {
        let log = SourceLog {
            starts: vec![Some(source_start)],
            ..SourceLog::default()
        };
        CountInputs {
            spans: vec![Span {
                partition: 0,
                from: 0,
                until,
            }],
            needed_sources: [("orders".to_owned(), Some(log))].into(),
            ..CountInputs::default()
        }
    }

    fn count(count: u64, is_provisional: bool) -> OpenCount {
        OpenCount::Counted {
            summary: OpenSummary {
                count,
                ..OpenSummary::default()
            },
            is_provisional,
        }
    }

    /// Returns the state after a count of 5 that has not been reported.
    fn counted(inputs: &CountInputs, now: Instant) -> CountState {
        let mut state = CountState::default();
        assert!(state.is_due(inputs, now));
        state.start(inputs.clone(), now);
        assert!(!state.is_due(inputs, now));
        assert_eq!(state.report(inputs, now), OpenCount::Counting);
        state.finish(
            Ok(OpenSummary {
                count: 5,
                ..OpenSummary::default()
            }),
            now,
        );
        state
    }

    #[test]
    fn retry_is_scheduled_for_when_it_is_due() {
        let now = Instant::now();
        let mut state = counted(&inputs(5, 0), now);
        assert_eq!(state.retry_at(), None);

        state.start(inputs(6, 0), now);
        state.finish(Err("timed out".into()), now);
        let retry_at = now + backoff(1);
        assert_eq!(state.retry_at(), Some(retry_at));
        assert!(state.is_due(&inputs(6, 0), retry_at));

        state.start(inputs(6, 0), retry_at);
        assert_eq!(state.retry_at(), None);
    }

    #[test]
    fn only_changes_cause_a_count() {
        let now = Instant::now();
        let state = counted(&inputs(5, 0), now);
        let later = now + Duration::from_hours(24);
        assert!(!state.is_due(&inputs(5, 0), later));
        assert!(!state.is_due(
            &CountInputs {
                needed_sources: [].into(),
                ..inputs(5, 0)
            },
            later
        ));
        assert!(state.is_due(&inputs(6, 0), later));
        assert!(state.is_due(&inputs(5, 1), later));
        assert!(state.is_due(
            &CountInputs {
                ledger_revision: 1,
                ..inputs(5, 0)
            },
            now
        ));
    }

    #[test]
    fn busy_queue_is_not_counted_in_a_loop() {
        let now = Instant::now();
        let mut state = counted(&inputs(5, 0), now);
        assert!(!state.is_due(&inputs(6, 0), now));
        assert_eq!(state.report(&inputs(6, 0), now), count(5, false));
        assert!(state.is_due(&inputs(6, 0), now));
        state.start(inputs(6, 0), now);
        assert_eq!(state.report(&inputs(6, 0), now), count(5, true));
    }

    #[test]
    fn only_large_queues_pause_between_counts() {
        let now = Instant::now();
        let large = inputs(1_000_000, 0);
        assert_eq!(CountState::default().start(large.clone(), now), now);
        assert_eq!(counted(&large, now).start(large.clone(), now), now + PAUSE);
        assert_eq!(
            counted(&large, now).start(large, now + 3 * PAUSE),
            now + 3 * PAUSE
        );
        assert_eq!(counted(&inputs(5, 0), now).start(inputs(6, 0), now), now);
    }

    #[test]
    fn source_check_is_provisional_only_if_slow_or_failed() {
        let now = Instant::now();
        let mut state = counted(&inputs(5, 0), now);
        state.start(inputs(5, 1), now);
        assert_eq!(state.report(&inputs(5, 1), now), count(5, false));
        assert_eq!(
            state.report(&inputs(5, 1), now + 2 * FRESH_FOR),
            count(5, true)
        );
        state.finish(Err("timed out".into()), now);
        assert_eq!(state.report(&inputs(5, 1), now), count(5, true));
        assert!(!state.is_due(&inputs(5, 1), now));
        assert!(state.is_due(&inputs(5, 1), now + backoff(1)));
    }

    #[test]
    fn compacted_source_is_checked_periodically() {
        let now = Instant::now();
        let log = SourceLog {
            is_compacted: true,
            ..SourceLog::default()
        };
        let inputs = CountInputs {
            needed_sources: [("orders".to_owned(), Some(log))].into(),
            ..inputs(5, 0)
        };
        let state = counted(&inputs, now);
        assert!(!state.is_due(&inputs, now + COMPACTION_CHECK_INTERVAL / 2));
        assert!(state.is_due(&inputs, now + COMPACTION_CHECK_INTERVAL * 2));
    }
}
