//! The operator's figures, in OpenMetrics.

mod objects;

use crate::api::{DLQReplay, ShareGroupDLQ};
use objects::{Objects, Stores, Watched};
use prometheus_client::encoding::{EncodeLabelSet, EncodeLabelValue, text};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use std::fmt;
use std::sync::Arc;

/// How a reconcile ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, EncodeLabelValue)]
pub enum Outcome {
    /// Looked, and nothing was to be done.
    Unchanged,
    /// Changed Kafka or the status.
    Changed,
    /// Ended early; the errors are counted by kind beside it.
    Failed,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ReconcileLabels {
    controller: String,
    outcome: Outcome,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ErrorLabels {
    controller: String,
    kind: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct QueryLabels {
    question: String,
    reason: String,
}

/// All figures; clones count into the same ones.
#[derive(Clone)]
pub struct Metrics {
    registry: Arc<Registry>,
    reconciles: Family<ReconcileLabels, Counter>,
    errors: Family<ErrorLabels, Counter>,
    sent: Counter,
    settled: Counter,
    returned: Counter,
    queries: Family<QueryLabels, Counter>,
    answer_bytes: Counter,
    objects: Objects,
    leader: Gauge,
}

impl Default for Metrics {
    fn default() -> Self {
        let mut registry = Registry::with_prefix("redrive");
        let (reconciles, errors, objects) = (Family::default(), Family::default(), Objects::default());
        let (sent, settled, returned, leader) =
            (Counter::default(), Counter::default(), Counter::default(), Gauge::default());
        registry.register("reconciles", "Reconciles, by controller and outcome", reconciles.clone());
        registry.register("errors", "Errors, by controller and kind", errors.clone());
        registry.register("messages_sent", "Messages sent by replays", sent.clone());
        registry.register("messages_settled", "Replayed messages a consumer has settled", settled.clone());
        registry.register("messages_returned", "Replayed messages that came back as dead letters", returned.clone());
        let (queries, answer_bytes) = (Family::default(), Counter::default());
        registry.register("queries", "DLQQueries that ended, by question and reason", queries.clone());
        registry.register("query_answer_bytes", "Bytes of the answers to DLQQueries", answer_bytes.clone());
        registry.register_collector(Box::new(objects.clone()));
        registry.register("leader", "1 while this process leads", leader.clone());
        let registry = Arc::new(registry);
        Self { registry, reconciles, errors, sent, settled, returned, queries, answer_bytes, objects, leader }
    }
}

impl Metrics {
    pub fn reconciled(&self, controller: &str, outcome: Outcome) {
        self.reconciles.get_or_create(&ReconcileLabels { controller: controller.into(), outcome }).inc();
    }

    /// `kind` is the name of an error variant or of a condition's reason.
    pub fn failed(&self, controller: &str, kind: &str) {
        self.errors.get_or_create(&ErrorLabels { controller: controller.into(), kind: kind.into() }).inc();
    }

    pub fn sent(&self, messages: u64) {
        self.sent.inc_by(messages);
    }

    pub fn settled(&self, messages: u64) {
        self.settled.inc_by(messages);
    }

    pub fn returned(&self, messages: u64) {
        self.returned.inc_by(messages);
    }

    pub fn answered(&self, question: &str, reason: &str, bytes: usize) {
        self.queries.get_or_create(&QueryLabels { question: question.into(), reason: reason.into() }).inc();
        self.answer_bytes.inc_by(bytes as u64);
    }

    /// These have their figures told for as long as this process leads.
    pub fn watch_queues(&self, stores: Stores<ShareGroupDLQ>) {
        self.objects.watched().queues = stores;
    }

    /// As [`Self::watch_queues`].
    pub fn watch_replays(&self, stores: Stores<DLQReplay>) {
        self.objects.watched().replays = stores;
    }

    /// Who does not lead does not look either: another process tells the backlogs then, and sums would count them twice.
    pub fn leads(&self, leading: bool) {
        self.leader.set(leading.into());
        if !leading {
            *self.objects.watched() = Watched::default();
        }
    }

    /// All figures as OpenMetrics text.
    pub fn encode(&self) -> Result<String, fmt::Error> {
        let mut page = String::new();
        text::encode(&mut page, &self.registry)?;
        Ok(page)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kube::core::DeserializeGuard;
    use kube::runtime::{reflector, watcher::Event};

    fn queue(supported: &str) -> DeserializeGuard<ShareGroupDLQ> {
        let condition = serde_json::json!({
            "type": "Supported", "status": supported, "reason": "Any", "message": "", "lastTransitionTime": "2026-01-01T00:00:00Z",
        });
        let queue = serde_json::json!({
            "metadata": {"name": "orders", "namespace": "shop"},
            "spec": {"kafka": {"bootstrapServers": "kafka:9092"}, "groupId": "orders"},
            "status": {"conditions": [condition], "backlog": {"messages": 40}},
        });
        DeserializeGuard(Ok(serde_json::from_value(queue).expect("a ShareGroupDLQ")))
    }

    #[test]
    fn figures_appear_under_their_names() -> Result<(), fmt::Error> {
        let metrics = Metrics::default();
        metrics.reconciled("sharegroupdlq", Outcome::Changed);
        metrics.failed("sharegroupdlq", "KafkaUnreachable");
        metrics.sent(12);
        let (store, mut watch) = reflector::store();
        metrics.watch_queues(vec![store]);
        watch.apply_watcher_event(&Event::Apply(queue("True")));
        metrics.leads(true);
        let page = metrics.encode()?;
        for line in [
            r#"redrive_reconciles_total{controller="sharegroupdlq",outcome="Changed"} 1"#,
            r#"redrive_errors_total{controller="sharegroupdlq",kind="KafkaUnreachable"} 1"#,
            "redrive_messages_sent_total 12",
            r#"redrive_backlog_messages{namespace="shop",name="orders"} 40"#,
            "redrive_leader 1",
        ] {
            assert!(page.contains(line), "{line} is not in\n{page}");
        }
        watch.apply_watcher_event(&Event::Apply(queue("False")));
        assert!(!metrics.encode()?.contains("orders"));
        watch.apply_watcher_event(&Event::Apply(queue("True")));
        metrics.leads(false);
        assert!(!metrics.encode()?.contains("orders"), "another process has the backlogs now");
        Ok(())
    }
}
