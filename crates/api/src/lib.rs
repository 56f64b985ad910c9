//! Redrive's custom resources: types, schemas with CEL rules, conditions, and the advice that a
//! status gives. This crate does no I/O.
//!
//! A [`ShareGroupDLQ`] or [`ConsumerGroupDLQ`] declares a queue. A [`DLQQuery`] reads it, and a
//! [`DLQReplay`] previews a replay and then runs it. Each [`Problem`] of a preview has its
//! [`Remedy`]s, and [`Advice`] says what to do once the replay has ended.
//!
//! ```
//! use redrive_api::{Advice, DLQReplay, DLQReplaySpec, Leftovers};
//!
//! let replay = DLQReplay::new("orders-first", DLQReplaySpec::preview_of("orders"));
//! for step in Advice::new(&replay, "orders", Leftovers::at_end(&replay)).steps {
//!     println!("{}: kubectl redrive {}", step.description, step.command);
//! }
//! ```

mod approval;
pub mod conditions;
pub mod consumer_group_dlq;
mod crds;
pub mod dlq_query;
pub mod dlq_replay;
mod links;
mod managers;
pub mod outcome;
mod queue;
mod reference;
mod replay_topic;
mod schema;
pub mod share_group_dlq;
pub mod text;

pub use approval::*;
pub use consumer_group_dlq::*;
pub use crds::{PrintCrdError, crd_files, crds, crds_yaml};
pub use dlq_query::DLQQuery;
pub use dlq_replay::*;
pub use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
pub use links::{FailureReference, Link, trace_id};
pub use managers::{DeploymentTool, QueueAddress, is_field_stuck, trim_managed_fields};
pub use queue::{DlqRef, QueueKind, QueueResource};
pub use reference::{reference, reference_pages};
pub use replay_topic::{ReplayTopic, ReplayTopicStatus};
pub use share_group_dlq::*;

/// Annotation on a queue: the ID of a Kafka cluster to accept in place of the recorded one.
pub const ACCEPT_CLUSTER: &str = "redrive.dev/accept-cluster";

/// Annotation on a queue: the topic ID of a ledger to accept in place of the recorded one. If the
/// ledger no longer exists, the value is `none-after-` followed by the recorded ID.
pub const ACCEPT_LEDGER: &str = "redrive.dev/accept-ledger";

/// Annotation on a ShareGroupDLQ. If `true`, deletion leaves the topic and group configs alone and
/// does not wait for Kafka.
pub const ORPHAN: &str = "redrive.dev/orphan";

/// Annotation on a ConsumerGroupDLQ whose topic was empty when `create` tried to detect its format.
pub const FORMAT_PENDING: &str = "redrive.dev/format-pending";

/// Label on generated replays and queries. A replay that was waiting would otherwise run after a
/// restore.
pub const EXCLUDE_FROM_BACKUP: &str = "velero.io/exclude-from-backup";

/// Added to every `kubectl patch` and `kubectl annotate` command that a status suggests. Flux
/// treats changes by a field manager whose name starts with `kubectl` as drift and reverts them.
pub const FIELD_MANAGER_FLAG: &str = "--field-manager=redrive-cli";

/// Annotation on a DLQReplay: the user who requested the replay, as recorded by the API server.
pub const REPLAY_REQUESTED_BY: &str = "redrive.dev/replay-requested-by";

/// Annotation on a DLQReplay with an edit: the user who created it, as recorded by the API server.
pub const EDITED_BY: &str = "redrive.dev/edited-by";

/// Maximum characters of external text (a broker error, a dead letter's cause) that a status list
/// quotes.
pub const MAX_QUOTED_CHARS: usize = 256;

/// Truncates `text` to `max` characters, ending it with an ellipsis if anything was removed.
/// The API server rejects the whole status if one value is longer than its schema allows.
pub fn clip(text: &str, max: usize) -> String {
    if text.chars().count() <= max {
        return text.to_owned();
    }
    text.chars()
        .take(max.saturating_sub(1))
        .chain(['…'])
        .collect()
}

#[cfg(test)]
mod tests {
    use super::clip;

    #[test]
    fn clip_truncates_at_character_boundary() {
        for (text, max, expected) in [
            ("", 3, ""),
            ("abc", 3, "abc"),
            ("abcd", 3, "ab…"),
            ("äöüß", 3, "äö…"),
        ] {
            assert_eq!(clip(text, max), expected, "{text} to {max}");
        }
    }
}
