//! The request that a preview is planned for.

use crate::api::{self, Preview};
use crate::kafka::partitioner::KeyHash;
use crate::queue::routing::{ReservedTopics, Routing};
use jiff::Timestamp;

pub struct PreviewRequest<'a> {
    pub spec: &'a api::DLQReplaySpec,
    /// The group that the dead letters belong to.
    pub group: &'a str,
    /// The namespace of the queue.
    pub namespace: &'a str,
    /// The tool that applies the queue's manifest, if any.
    pub tool: Option<api::DeploymentTool>,
    pub routing: Routing<'a>,
    pub reserved: ReservedTopics<'a>,
    pub now: Timestamp,
    /// The preview that is being re-evaluated, if any.
    pub earlier: Option<&'a Preview>,
    /// True if the new preview replaces the earlier one, false if it verifies the earlier one
    /// before a replay.
    pub replaces_earlier: bool,
    /// The replay that is running on the same dead-letter topic, if any.
    pub running_replay: Option<&'a str>,
    pub pause: Option<&'a api::Pause>,
    /// Whether automatic replay asked for the preview, so that no user reads its warnings.
    pub is_automatic: bool,
}

impl PreviewRequest<'_> {
    pub(super) fn queue_address(&self) -> api::QueueAddress<'_> {
        api::QueueAddress {
            namespace: self.namespace,
            queue: &self.spec.dlq_ref,
            tool: self.tool,
        }
    }

    /// Whether the token includes the ledger's ID. It does not if the earlier preview was taken
    /// before the ledger existed.
    pub(super) fn token_includes_ledger(&self) -> bool {
        self.earlier
            .is_none_or(|preview| preview.ledger_as_of.is_some())
    }

    /// Whether the preview being verified reported the topic as missing. That preview told the user
    /// to create the topic, so doing so must not invalidate its token. A replacement preview does
    /// include the new topic.
    pub(super) fn was_missing(&self, topic: &str) -> bool {
        if self.replaces_earlier {
            return false;
        }
        self.earlier.is_some_and(|preview| {
            preview
                .targets
                .iter()
                .any(|target| target.topic == topic && !target.exists)
        })
    }
}

/// Returns `spec.target.topic`.
pub fn target_topic(spec: &api::DLQReplaySpec) -> Option<&String> {
    spec.target
        .as_ref()
        .and_then(|target| target.topic.as_ref())
}

pub fn key_hash(spec: &api::DLQReplaySpec) -> Option<KeyHash> {
    Some(match spec.target.as_ref()?.key_hash? {
        api::KeyHash::Murmur2 => KeyHash::Murmur2,
        api::KeyHash::Crc32 => KeyHash::Crc32,
        api::KeyHash::Fnv1a => KeyHash::Fnv1a,
    })
}
