//! What each followed ledger costs.

use crate::kafka::{TopicId, topic_id_text};
use crate::ledger::LedgerUsage;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::metrics::MetricType;
use std::collections::BTreeMap;
use std::fmt;

type UsageValue = fn(&LedgerUsage) -> Option<f64>;

const GAUGES: [(&str, &str, UsageValue); 3] = [
    (
        "ledger_size_bytes",
        "Estimated size of the finished replays and packs in a ledger, before compression.",
        |usage| Some(usage.size_bytes as f64),
    ),
    (
        "ledger_memory_bytes",
        "Estimated memory that a ledger takes in the operator.",
        |usage| Some(usage.memory_bytes as f64),
    ),
    (
        "ledger_full_read_seconds",
        "How long the last read of a ledger from its start took.",
        |usage| Some(usage.full_read_time?.as_secs_f64()),
    ),
];

pub fn encode(encoder: &mut DescriptorEncoder, ledgers: &[(TopicId, LedgerUsage)]) -> fmt::Result {
    // A ledger is followed once for each address and CA that queues use for its cluster.
    let mut by_id = BTreeMap::<TopicId, LedgerUsage>::new();
    for (id, usage) in ledgers {
        let total = by_id.entry(*id).or_default();
        total.size_bytes = total.size_bytes.max(usage.size_bytes);
        total.memory_bytes += usage.memory_bytes;
        total.full_read_time = total.full_read_time.max(usage.full_read_time);
    }

    for (name, help, value) in GAUGES {
        let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
        for (id, usage) in &by_id {
            if let Some(value) = value(usage) {
                let labels = [("ledger_id", topic_id_text(*id))];
                family.encode_family(&labels)?.encode_gauge(&value)?;
            }
        }
    }
    Ok(())
}
