//! Reads the signs that somebody handled a queue's dead letters before it was declared.

use crate::api::dlq_query::TopicHistory;
use crate::evidence::need::topic_history;
use crate::queue::Queue;
use crate::scan::past::Past;
use crate::scan::result::ScanResult;
use crate::scan::scope::ScanError;
use crate::time::Millis;

pub struct Adoption {
    pub namespace: String,
    pub declared_at: Millis,
    /// It covers the selected messages.
    pub history: TopicHistory,
    /// Whether dead letters show that somebody has resent some.
    pub has_resent: bool,
}

pub async fn observe(queue: &Queue, past: &Past, scan: &ScanResult) -> Result<Option<Adoption>, ScanError> {
    let (Some(declared_at), Some(oldest)) = (queue.declared_at, scan.oldest_before_queue) else { return Ok(None) };
    let topic = &queue.dead_letter_topic;
    let readers = queue.admin.readers(&[topic.clone()].into()).await?;
    Ok(Some(Adoption {
        namespace: queue.connector.namespace.clone(),
        declared_at,
        history: topic_history(topic, &queue.group, scan.before_queue.count(), oldest, &readers),
        has_resent: past.redeliveries.has_resent(),
    }))
}
