//! The interface through which a replay learns of other queues.

use crate::api::DlqRef;
use crate::format::Format;
use std::collections::BTreeSet;

/// The operator implements this with its cache of queues, which may be stale.
pub trait Directory: Send + Sync {
    /// Returns the queues of a Kafka cluster that have this group or one of these topics, in a
    /// stable order.
    fn find(&self, cluster_id: &str, group: &str, topics: &BTreeSet<String>) -> Vec<DeclaredQueue>;

    /// Returns `own`, and those of `topics` that are a queue's dead-letter topic.
    fn dead_letter_topics(
        &self,
        cluster_id: &str,
        own: &str,
        topics: &BTreeSet<String>,
    ) -> BTreeSet<String> {
        self.find(cluster_id, "", topics)
            .into_iter()
            .map(|queue| queue.topic)
            .chain([own.to_owned()])
            .collect()
    }
}

#[derive(Clone, Debug)]
pub struct DeclaredQueue {
    pub namespace: String,
    pub reference: DlqRef,
    pub group: String,
    pub topic: String,
    pub format: Format,
}
