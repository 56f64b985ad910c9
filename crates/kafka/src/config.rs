//! Names of the Kafka configs that Redrive uses. KIP-1191 defines the dead-letter configs.

/// Broker: whether brokers create missing dead-letter topics.
pub const AUTO_CREATE: &str = "errors.deadletterqueue.auto.create.topics.enable";
/// Broker: the required prefix of dead-letter topic names. An empty prefix allows any name.
pub const PREFIX: &str = "errors.deadletterqueue.topic.name.prefix";
/// Broker: the default limit on the size of a record batch, in bytes.
pub const BROKER_MAX_MESSAGE: &str = "message.max.bytes";
/// Broker: the replicas of a topic that asks for no number.
pub const DEFAULT_REPLICATION_FACTOR: &str = "default.replication.factor";
/// Broker: whether resources without any ACL are open to every principal.
pub const OPEN_WITHOUT_ACL: &str = "allow.everyone.if.no.acl.found";
/// Topic: whether it is DLQ-enabled, so that it may receive dead letters.
pub const DLQ_ENABLED: &str = "errors.deadletterqueue.group.enable";
/// Group: its dead-letter topic.
pub const TOPIC_NAME: &str = "errors.deadletterqueue.topic.name";
/// Group: whether dead letters embed the original key and value.
pub const COPY_RECORD: &str = "errors.deadletterqueue.copy.record.enable";
/// Topic: delete, compact or both.
pub const CLEANUP: &str = "cleanup.policy";
/// Topic: the limit on the size of a record batch, in bytes.
pub const MAX_MESSAGE: &str = "max.message.bytes";
/// Topic: how brokers store record batches. With `uncompressed`, they decompress each one.
pub const COMPRESSION: &str = "compression.type";
/// Topic: how long records are retained, in milliseconds. -1 means forever.
pub const RETENTION: &str = "retention.ms";
/// Topic: the size at which a partition loses its oldest records.
pub const RETENTION_BYTES: &str = "retention.bytes";
/// Topic: how many replicas must be in sync for writes to succeed.
pub const MIN_IN_SYNC: &str = "min.insync.replicas";
/// Topic: whether an out-of-sync replica may become the leader.
pub const UNCLEAN_ELECTION: &str = "unclean.leader.election.enable";
/// Group: where it starts in a partition for which it has no offset.
pub const OFFSET_RESET: &str = "share.auto.offset.reset";
/// Group config: whether the group sees the records of aborted transactions.
pub const ISOLATION_LEVEL: &str = "share.isolation.level";

/// Whether a `cleanup.policy` value enables compaction. A compacted topic rejects dead letters that
/// have no key.
pub fn compacts(policy: &str) -> bool {
    policy
        .split(',')
        .any(|item| item.trim().eq_ignore_ascii_case("compact"))
}
