//! The topics that share groups have offsets for: asked of one group at a time, as that is dear for their coordinators, and
//! no more often than it may have changed.

use crate::kafka::admin::{Admin, AdminError};
use crate::kafka::share_groups::ShareGroup;
use parking_lot::{Mutex, MutexGuard};
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Offsets set or deleted by hand leave no trace in the group: they are seen after this time, or a later one where there are many
/// groups, so that no more than a question in [`PACE`] is asked for it.
const FRESH: Duration = Duration::from_secs(300);
const PACE: Duration = Duration::from_secs(3);

struct Known {
    /// Of the group when it was asked: it rises with every member that comes, goes or subscribes to something else.
    epoch: i32,
    asked: Instant,
    topics: BTreeSet<String>,
}

/// By cluster id and group; clones share it.
#[derive(Clone, Default)]
pub struct GroupTopics(Arc<Mutex<HashMap<(String, String), Known>>>);

impl GroupTopics {
    /// `anew`: what is known already is not enough.
    pub async fn of(
        &self,
        admin: &Admin,
        (cluster, id): (&str, &str),
        group: &ShareGroup,
        anew: bool,
    ) -> Result<BTreeSet<String>, AdminError> {
        let key = (cluster.to_owned(), id.to_owned());
        let lasting = FRESH.max(PACE * u32::try_from(self.known().len()).unwrap_or(u32::MAX));
        let fresh = |known: &&Known| known.epoch == group.epoch && known.asked.elapsed() < lasting;
        if let Some(known) = self.known().get(&key).filter(fresh).filter(|_| !anew) {
            return Ok(known.topics.clone());
        }
        let topics = Box::pin(admin.share_group_places(id)).await?;
        let mut known = self.known();
        known.retain(|_, known| known.asked.elapsed() < 2 * lasting);
        known.insert(key, Known { epoch: group.epoch, asked: Instant::now(), topics: topics.clone() });
        Ok(topics)
    }

    fn known(&self) -> MutexGuard<'_, HashMap<(String, String), Known>> {
        self.0.lock()
    }
}
