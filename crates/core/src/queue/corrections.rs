//! Records drift in dead-letter configs that this process has reverted. Brokers dropped dead
//! letters while the drift lasted, and a replay that checks Kafka only afterward could not detect
//! that.

use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;

/// The latest correction for each group and topic. Clones share the data.
#[derive(Clone, Default)]
pub struct Corrections(Arc<Mutex<HashMap<CorrectedResource, Correction>>>);

/// A group or a topic in one Kafka cluster.
#[derive(PartialEq, Eq, Hash)]
struct CorrectedResource {
    cluster_id: String,
    name: String,
}

impl CorrectedResource {
    fn new(cluster_id: &str, name: &str) -> Self {
        Self {
            cluster_id: cluster_id.to_owned(),
            name: name.to_owned(),
        }
    }
}

struct Correction {
    /// Milliseconds since the epoch.
    at: i64,
    /// What was wrong, as a clause in the past tense.
    description: String,
}

impl Corrections {
    /// Records a correction. Call it before changing Kafka, so that anyone who sees the corrected
    /// config also sees the record.
    pub fn record(&self, cluster: &str, name: &str, description: String) {
        let resource = CorrectedResource::new(cluster, name);
        let at = jiff::Timestamp::now().as_millisecond();
        self.0
            .lock()
            .insert(resource, Correction { at, description });
    }

    /// Describes the correction of a group or topic at or after `since`, in milliseconds since the
    /// epoch.
    pub fn since(&self, cluster: &str, name: &str, since: i64) -> Option<String> {
        let corrections = self.0.lock();
        let correction = corrections.get(&CorrectedResource::new(cluster, name));
        correction
            .filter(|correction| correction.at >= since)
            .map(|correction| correction.description.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn correction_is_visible_to_earlier_replays() {
        let corrections = Corrections::default();
        corrections.record("one", "orders", "it was off".into());
        assert_eq!(
            corrections.since("one", "orders", 0).as_deref(),
            Some("it was off")
        );
        assert_eq!(corrections.since("one", "orders", i64::MAX), None);
        assert_eq!(
            (
                corrections.since("two", "orders", 0),
                corrections.since("one", "payments", 0)
            ),
            (None, None)
        );
    }
}
