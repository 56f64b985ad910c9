//! Limits concurrent previews and starts per Kafka cluster, so that an unresponsive cluster does
//! not delay the others.

use crate::api::QueueResource;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Most large ones only wait for memory, and must leave permits for the small ones.
const MAX_CONCURRENT_PER_CLUSTER: usize = 64;

/// One semaphore per cluster ID.
#[derive(Default)]
pub struct ClusterLimits(Mutex<HashMap<String, Arc<Semaphore>>>);

impl ClusterLimits {
    /// Waits for a permit for the queue's cluster.
    pub async fn acquire(&self, dlq: &dyn QueueResource) -> Option<OwnedSemaphorePermit> {
        let broker = dlq.queue_status().and_then(|status| status.broker.as_ref());
        let cluster = broker
            .and_then(|broker| broker.cluster_id.clone())
            .unwrap_or_default();
        let semaphore = self
            .0
            .lock()
            .entry(cluster)
            .or_insert_with(|| Arc::new(Semaphore::new(MAX_CONCURRENT_PER_CLUSTER)))
            .clone();
        // Acquiring fails only if the semaphore is closed, which never happens.
        semaphore.acquire_owned().await.ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::ShareGroupDLQ;
    use futures::FutureExt;
    use serde_json::json;

    fn dlq(cluster: &str) -> ShareGroupDLQ {
        let object = json!({
            "metadata": {"name": "orders"}, "spec": {"kafka": {}, "groupId": "orders"},
            "status": {"broker": {"clusterId": cluster}},
        });
        serde_json::from_value(object).expect("a ShareGroupDLQ")
    }

    #[test]
    fn busy_cluster_does_not_block_others() {
        let limits = ClusterLimits::default();
        let acquire = |cluster| limits.acquire(&dlq(cluster)).now_or_never();
        let mut permits: Vec<_> = (0..MAX_CONCURRENT_PER_CLUSTER)
            .map(|_| acquire("dead").expect("a permit"))
            .collect();
        assert!(acquire("dead").is_none(), "the cluster is at its limit");
        assert!(acquire("alive").is_some());
        permits.pop();
        assert!(acquire("dead").is_some());
    }
}
