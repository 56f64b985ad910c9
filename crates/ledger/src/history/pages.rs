//! Pages through a group's replays from the newest to the oldest, and reads only the blocks of one
//! page.

use super::History;
use crate::{LedgerError, StartedReplay};
use std::cmp::Reverse;
use std::collections::BTreeMap;

impl History {
    /// Returns up to `limit` replays of `group`, starting with `first`, and the number of all that
    /// are not newer than that.
    pub async fn page(
        &self,
        group: &str,
        first: Option<&StartedReplay>,
        limit: usize,
    ) -> Result<(Vec<StartedReplay>, usize), LedgerError> {
        let mut page = Page {
            group,
            first: first.map(sort_key),
            limit,
            replays: BTreeMap::new(),
            total: 0,
        };
        page.add(self.recent_and(std::iter::empty()));

        let archive = &self.finished.archive;
        let mut blocks: Vec<_> = archive.iter().collect();
        blocks.sort_by_key(|(_, block)| Reverse(block.last_start));
        for (id, block) in blocks {
            if block.replays_of(group) == 0
                || first.is_some_and(|first| block.first_start > first.start().at)
            {
                continue;
            }
            if page.ends_after(block.last_start) {
                page.total += block.replays_of(group);
                continue;
            }
            self.finished.load(&self.source, [id].into()).await?;
            page.add(
                self.archived([id].into_iter())
                    .filter_map(StartedReplay::new),
            );
        }
        Ok((page.replays.into_values().collect(), page.total))
    }
}

/// Sorts the newest replay first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct SortKey {
    started_at: Reverse<i64>,
    uid: String,
}

fn sort_key(replay: &StartedReplay) -> SortKey {
    SortKey {
        started_at: Reverse(replay.start().at),
        uid: replay.start().uid.clone(),
    }
}

struct Page<'a> {
    group: &'a str,
    first: Option<SortKey>,
    limit: usize,
    replays: BTreeMap<SortKey, StartedReplay>,
    total: usize,
}

impl Page<'_> {
    fn add(&mut self, replays: impl Iterator<Item = StartedReplay>) {
        for replay in replays.filter(|replay| replay.is_for_group(self.group)) {
            let key = sort_key(&replay);
            if self.first.as_ref().is_none_or(|first| key >= *first) {
                self.total += 1;
                self.replays.insert(key, replay);
            }
            if self.replays.len() > self.limit {
                self.replays.pop_last();
            }
        }
    }

    /// Whether the page is full of replays that started after this time.
    fn ends_after(&self, time: i64) -> bool {
        self.replays.len() == self.limit
            && self
                .replays
                .values()
                .next_back()
                .is_some_and(|last| last.start().at > time)
    }
}
