//! Kafka's names of the configs that matter here. Those of dead letters are KIP-1191's.

/// Broker: whether brokers create missing dead-letter topics.
pub const AUTO_CREATE: &str = "errors.deadletterqueue.auto.create.topics.enable";
/// Broker: what names of dead-letter topics must begin with; empty: anything.
pub const PREFIX: &str = "errors.deadletterqueue.topic.name.prefix";
/// Broker: the largest batch that a topic takes which has no limit of its own, in bytes.
pub const LARGEST_MESSAGE: &str = "message.max.bytes";
/// Broker: whether the authorizer leaves to everybody what no ACL is for.
pub const OPEN_WITHOUT_ACL: &str = "allow.everyone.if.no.acl.found";
/// Topic: its consent to receive dead letters.
pub const CONSENT: &str = "errors.deadletterqueue.group.enable";
/// Group: where its dead letters go.
pub const TOPIC_NAME: &str = "errors.deadletterqueue.topic.name";
/// Group: whether a dead letter holds a copy of key and value.
pub const COPY: &str = "errors.deadletterqueue.copy.record.enable";
/// Topic: delete, compact or both.
pub const CLEANUP: &str = "cleanup.policy";
/// Whether a value of [`CLEANUP`] compacts: brokers can't write dead letters, which may have no key, to such a topic.
pub fn compacts(policy: &str) -> bool {
    policy.split(',').any(|item| item.trim().eq_ignore_ascii_case("compact"))
}
/// Topic: the largest batch it takes, in bytes.
pub const MAX_MESSAGE: &str = "max.message.bytes";
/// Topic: how brokers store batches; with `uncompressed` they unpack each one.
pub const COMPRESSION: &str = "compression.type";
/// Topic: how long records are kept, in milliseconds; -1: for ever.
pub const RETENTION: &str = "retention.ms";
/// Topic: how many replicas have to be in sync for it to take records.
pub const IN_SYNC: &str = "min.insync.replicas";
/// Topic: whether a replica that lags behind may become the leader.
pub const UNCLEAN_ELECTION: &str = "unclean.leader.election.enable";
/// Group: where it begins in a partition that it has no place in.
pub const OFFSET_RESET: &str = "share.auto.offset.reset";
