//! How many previews and starts are worked on at the same time: so many for each Kafka cluster, as one that does not answer is to
//! hold up no other.

use crate::api::ShareGroupDLQ;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

const AT_ONCE: usize = 16;

/// By the id of the cluster.
#[derive(Default)]
pub struct ClusterLimits(Mutex<HashMap<String, Arc<Semaphore>>>);

impl ClusterLimits {
    /// Waits for its turn at the cluster of the ShareGroupDLQ. The turn ends when what is returned is dropped.
    pub async fn at(&self, dlq: &ShareGroupDLQ) -> Option<OwnedSemaphorePermit> {
        let broker = dlq.status.as_ref().and_then(|status| status.broker.as_ref());
        let cluster = broker.and_then(|broker| broker.cluster_id.clone()).unwrap_or_default();
        let turns = {
            let mut known = self.0.lock();
            known.entry(cluster).or_insert_with(|| Arc::new(Semaphore::new(AT_ONCE))).clone()
        };
        // An error would mean that it was closed, which nobody does.
        turns.acquire_owned().await.ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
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
    fn one_cluster_holds_up_no_other() {
        let limits = ClusterLimits::default();
        let at = |cluster| limits.at(&dlq(cluster)).now_or_never();
        let mut turns: Vec<_> = (0..AT_ONCE).map(|_| at("dead").expect("a turn")).collect();
        assert!(at("dead").is_none(), "it waits");
        assert!(at("alive").is_some());
        turns.pop();
        assert!(at("dead").is_some());
    }
}
