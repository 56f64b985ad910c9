//! The interface through which a replay learns of other queues.

use super::format::Format;
use crate::api::DlqRef;
use std::collections::BTreeSet;

/// The operator implements this with its cache of queues, which may be stale.
pub trait Directory: Send + Sync {
    /// Returns the queues of a Kafka cluster that have this group or one of these topics, in a stable order.
    fn find(&self, cluster_id: &str, group: &str, topics: &BTreeSet<String>) -> Vec<DeclaredQueue>;
}

#[derive(Clone, Debug)]
pub struct DeclaredQueue {
    pub namespace: String,
    pub reference: DlqRef,
    pub group: String,
    pub topic: String,
    pub format: Format,
}
