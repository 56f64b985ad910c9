//! The rules by which a target topic accepts or rejects a record. Pure.

use crate::kafka::admin::Configs;
use crate::kafka::config;
use crate::kafka::record::{BATCH_OVERHEAD, Codec, Compressed};
use crate::kafka::sender::OutgoingRecord;

#[derive(Clone, Copy, Debug)]
pub struct TargetLimits {
    /// The topic's `max.message.bytes`, which applies to a whole record batch.
    pub max_batch_bytes: usize,
    /// A compacted topic rejects records without a key.
    pub requires_key: bool,
    /// False if the broker decompresses what it receives, so that compression does not help a
    /// record fit.
    pub keeps_compression: bool,
}

/// Why a target topic would reject a record.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LimitViolation {
    #[error("it is {bytes} bytes, and {topic} accepts at most {limit} (max.message.bytes)")]
    TooLarge {
        topic: String,
        bytes: usize,
        limit: usize,
    },
    #[error("it has no key, and {topic} is compacted")]
    MissingKey { topic: String },
    #[error("it only fits compressed, and compression failed: {0}")]
    CompressionFailed(String),
}

impl TargetLimits {
    /// `default_max_bytes` applies if the configs have no `max.message.bytes`.
    pub fn new(configs: &Configs, default_max_bytes: usize) -> Self {
        let max_bytes = configs
            .number(config::MAX_MESSAGE)
            .and_then(|bytes| usize::try_from(bytes).ok());
        Self {
            max_batch_bytes: max_bytes.unwrap_or(default_max_bytes),
            requires_key: configs.value(config::CLEANUP).is_some_and(config::compacts),
            keeps_compression: configs.value(config::COMPRESSION) != Some("uncompressed"),
        }
    }

    pub fn fits(&self, batch_bytes: usize) -> bool {
        batch_bytes <= self.max_batch_bytes
    }

    /// Returns the record in a form that the topic accepts, compressing it if it is too large
    /// otherwise.
    pub fn fit(
        &self,
        mut record: OutgoingRecord,
        original_codec: Option<Codec>,
    ) -> Result<OutgoingRecord, LimitViolation> {
        if self.keeps_compression && !self.fits(record.batch_bytes()) {
            let max_bytes = self.max_batch_bytes.saturating_sub(BATCH_OVERHEAD);
            let compressed = Compressed::compress(
                record.key.as_deref(),
                record.value.as_deref(),
                &record.headers,
                original_codec,
                max_bytes,
            );
            record.compressed =
                Some(Box::new(compressed.map_err(|error| {
                    LimitViolation::CompressionFailed(error.to_string())
                })?));
        }
        self.check(&record)?;
        Ok(record)
    }

    fn check(&self, record: &OutgoingRecord) -> Result<(), LimitViolation> {
        let topic = &record.to.topic;
        let bytes = record.batch_bytes();
        if !self.fits(bytes) {
            return Err(LimitViolation::TooLarge {
                topic: topic.clone(),
                bytes,
                limit: self.max_batch_bytes,
            });
        }
        if self.requires_key && record.key.is_none() {
            return Err(LimitViolation::MissingKey {
                topic: topic.clone(),
            });
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures;
    use crate::kafka::TopicPartition;
    use std::sync::Arc;

    fn record(key: Option<&'static str>, value_bytes: usize) -> OutgoingRecord {
        OutgoingRecord::new(
            Arc::new(TopicPartition::new("small", 0)),
            key.map(Into::into),
            Some(vec![0; value_bytes].into()),
        )
    }

    #[test]
    fn rejects_oversized_and_keyless_records() {
        let configs = fixtures::configs(&[
            (config::MAX_MESSAGE, "100"),
            (config::CLEANUP, "compact,delete"),
        ]);
        let limits = TargetLimits::new(&configs, usize::MAX);
        assert_eq!(limits.check(&record(Some("k"), 10)), Ok(()));
        assert_eq!(
            limits.check(&record(None, 10)),
            Err(LimitViolation::MissingKey {
                topic: "small".into()
            })
        );
        assert!(matches!(
            limits.check(&record(Some("k"), 60)),
            Err(LimitViolation::TooLarge { limit: 100, .. })
        ));
    }

    #[test]
    fn compresses_to_fit_unless_the_broker_decompresses() {
        let fit = |compression| {
            let limits = TargetLimits::new(
                &fixtures::configs(&[(config::COMPRESSION, compression)]),
                2000,
            );
            limits.fit(record(None, 10_000), None)
        };
        assert!(fit("producer").is_ok_and(|record| record.compressed.is_some()));
        assert!(matches!(
            fit("uncompressed"),
            Err(LimitViolation::TooLarge { limit: 2000, .. })
        ));
    }
}
