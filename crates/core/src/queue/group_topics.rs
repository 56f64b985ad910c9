//! The dead-letter topics of one group. A script's copy may fail into any of them.

use super::Queue;
use super::scope::Scope;
use super::topics::{look_up, readable};
use crate::error::ScanError;
use crate::format::Format;
use crate::kafka::{LogRange, TopicId};
use std::collections::{BTreeMap, BTreeSet};

pub struct GroupTopic {
    pub id: TopicId,
    pub name: String,
    pub format: Format,
    pub log: BTreeMap<i32, LogRange>,
}

impl GroupTopic {
    pub fn own(queue: &Queue, id: TopicId, log: BTreeMap<i32, LogRange>) -> Self {
        Self {
            id,
            name: queue.dead_letter_topic.clone(),
            format: queue.format.clone(),
            log,
        }
    }

    /// Returns the readable topics of the group's other queues. Only those in the same namespace
    /// are trusted.
    pub async fn others(queue: &Queue) -> Result<Vec<Self>, ScanError> {
        let mut others =
            queue
                .services()
                .directory
                .find(&queue.cluster_id, &queue.group, &BTreeSet::new());
        others.retain(|other| {
            other.namespace == queue.connector.namespace && other.topic != queue.dead_letter_topic
        });
        let mut infos = look_up(
            &queue.admin,
            &others.iter().map(|other| other.topic.clone()).collect(),
        )
        .await?;

        let mut topics = Vec::new();
        for other in others {
            let Some(info) = infos.remove(&other.topic).filter(|info| info.is_readable()) else {
                continue;
            };
            let Some(id) = info.found().map(|found| found.id) else {
                continue;
            };
            let log = readable(info.log_ranges, other.format.isolation());
            topics.push(Self {
                id,
                name: other.topic,
                format: other.format,
                log,
            });
        }
        Ok(topics)
    }

    pub fn scope<'a>(&'a self, queue: &'a Queue) -> Scope<'a> {
        Scope {
            dead_letter_topic: &self.name,
            format: &self.format,
            ..Scope::new(queue)
        }
    }
}
