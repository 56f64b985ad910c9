//! Lets a queue go on logging in without TLS if it did so before `sasl.allowPlaintext` existed.
//! That lasts until its `spec.kafka` changes.

use crate::api::{Kafka, QueueResource, Sasl, conditions};
use crate::kafka::settings::SENT_IN_CLEAR;
use sha2::{Digest, Sha256};

pub fn needs_tls(kafka: &Kafka) -> bool {
    kafka.sasl.as_ref().is_some_and(Sasl::needs_tls)
}

/// Whether the queue has already sent its login without TLS, with its current `spec.kafka`.
pub fn has_logged_in(queue: &dyn QueueResource) -> bool {
    let broker = queue.queue_status().and_then(|it| it.broker.as_ref());
    if let Some(recorded) = broker.and_then(|broker| broker.plaintext_login.as_ref()) {
        return *recorded == digest(queue.kafka());
    }
    // A status from 0.4 has only the warning, which is written after Kafka was reached.
    conditions::find(queue.conditions(), conditions::DEGRADED).is_some_and(|degraded| {
        degraded.observed_generation == queue.object_meta().generation
            && degraded.message.contains(SENT_IN_CLEAR)
    })
}

/// Returns `status.broker.plaintextLogin` for a queue that has reached Kafka.
pub fn record(queue: &dyn QueueResource, cleartext_warning: Option<&str>) -> Option<String> {
    let is_plaintext = cleartext_warning.is_some_and(|warning| warning.contains(SENT_IN_CLEAR));
    (is_plaintext && needs_tls(queue.kafka())).then(|| digest(queue.kafka()))
}

fn digest(kafka: &Kafka) -> String {
    hex::encode(Sha256::digest(serde_json::json!(kafka).to_string()))
}
