//! When the oldest open dead letter of a topic came. Kafka tells the time at an offset only with the record, so each is read once.

use crate::kafka::admin::Topic;
use crate::kafka::reader::{Fetcher, ReadError};
use crate::kafka::settings::Settings;
use crate::kafka::{Coordinates, TopicId};
use crate::runtime::InUse;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::Semaphore;

/// How many topics are read at a time: each takes connections of its own.
const AT_ONCE: usize = 4;

/// By partition, the offset of its first open dead letter.
pub type FirstOpen = BTreeMap<i32, i64>;

/// Clones share what was read.
#[derive(Clone)]
pub struct OpenTimes {
    known: InUse<TopicId, (FirstOpen, Option<i64>)>,
    readers: Arc<Semaphore>,
}

impl Default for OpenTimes {
    fn default() -> Self {
        Self { known: InUse::default(), readers: Arc::new(Semaphore::new(AT_ONCE)) }
    }
}

impl OpenTimes {
    /// In milliseconds since the epoch.
    pub async fn oldest(
        &self,
        settings: &Settings,
        topic: &Topic,
        first: &FirstOpen,
    ) -> Result<Option<i64>, ReadError> {
        if let Some((_, time)) = self.known.get(&topic.id).filter(|(of, _)| of == first) {
            return Ok(time);
        }
        let _permit = self.readers.acquire().await;
        let wanted: Vec<_> =
            first.iter().map(|(partition, offset)| Coordinates::new(&topic.name, *partition, *offset)).collect();
        let times = Fetcher::new(settings).fetch_as(&wanted, |record, _| record.timestamp).await?;
        let time = times.iter().map(|(_, time)| *time).filter(|time| *time >= 0).min();
        self.known.put(topic.id, (first.clone(), time));
        Ok(time)
    }
}
