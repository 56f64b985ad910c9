//! Lets the viewers of a queue share its analysis.
//!
//! An answer is reused for ten times as long as it took, so that any number of open pages keep the
//! operator busy for about a tenth of its time.

use super::Analysis;
use crate::api::Selection;
use crate::cache::{Lookup, Slot};
use crate::query::error::QueryError;
use std::collections::VecDeque;
use std::sync::Arc;
use tokio::time::{Duration, Instant};

const REUSE_FACTOR: u32 = 10;
const MIN_REUSE: Duration = Duration::from_secs(2);
const MAX_REUSE: Duration = Duration::from_secs(30);
/// A page asks about the open messages, about its period, and about what has returned.
const MAX_SELECTIONS: usize = 4;

type AnalysisSlot = Slot<Arc<Analysis>>;

/// The analyses of one queue, the one that was asked for last at the back.
#[derive(Default)]
pub struct SharedAnalyses(parking_lot::Mutex<VecDeque<(Selection, AnalysisSlot)>>);

impl SharedAnalyses {
    /// Returns a recent analysis, or else the result of `analyze`. Concurrent callers wait for that.
    pub async fn get_or_analyze(
        &self,
        selection: Selection,
        analyze: impl Future<Output = Result<Analysis, QueryError>>,
    ) -> Result<Arc<Analysis>, QueryError> {
        let refresh = match self.slot(selection).look_up().await {
            Lookup::Fresh(analysis) => return Ok(analysis),
            Lookup::Stale(refresh) => refresh,
        };
        let started = Instant::now();
        let analysis = Arc::new(analyze.await?);
        let duration = started.elapsed();
        let reuse = (duration * REUSE_FACTOR).clamp(MIN_REUSE, MAX_REUSE);
        Ok(refresh.store(analysis, reuse.saturating_sub(duration)))
    }

    fn slot(&self, selection: Selection) -> AnalysisSlot {
        let mut slots = self.0.lock();
        let known = slots.iter().position(|(known, _)| *known == selection);
        let (selection, slot) = known
            .and_then(|index| slots.remove(index))
            .unwrap_or((selection, AnalysisSlot::default()));
        if slots.len() == MAX_SELECTIONS {
            slots.pop_front();
        }
        slots.push_back((selection, slot.clone()));
        slot
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::future::join_all;
    use std::cell::Cell;

    #[tokio::test]
    async fn ten_viewers_share_one_analysis_of_each_selection() {
        let (shared, analyses) = (SharedAnalyses::default(), Cell::new(0));
        let analyze = async || {
            tokio::task::yield_now().await;
            analyses.set(analyses.get() + 1);
            Ok(Analysis::default())
        };
        let view = |viewer: usize| {
            let selection = Selection {
                include_replayed: viewer < 5,
                ..Selection::default()
            };
            shared.get_or_analyze(selection, analyze())
        };
        assert!(join_all((0..10).map(view)).await.iter().all(Result::is_ok));
        assert_eq!(analyses.get(), 2);
    }
}
