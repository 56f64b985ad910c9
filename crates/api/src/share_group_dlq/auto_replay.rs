//! `spec.autoReplay` of a ShareGroupDLQ.

use super::{Delay, schema};
use crate::{Canary, Cause, Selection, Tolerance};
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// Label on a DLQReplay that the operator created for `spec.autoReplay`. Its value numbers the runs
/// of a queue.
pub const AUTO_REPLAY_RUN: &str = "redrive.dev/auto-replay-run";

/// The upper bound of `spec.autoReplay.maxAttempts`.
pub const MAX_AUTO_ATTEMPTS: u32 = 100;

/// The fields of [`AutoReplaySelection`].
const SUPPORTED_FILTERS: [&str; 5] = [
    "causes",
    "sourceTopics",
    "sourcePartitions",
    "errorContains",
    "minDeliveries",
];

/// Replays failed messages automatically, with exponential backoff.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(
    rename_all = "camelCase",
    expecting = "its settings, or {} for the defaults"
)]
#[schemars(transform = tolerate_returns_by_default, transform = check_delays, transform = reject_switches)]
pub struct AutoReplay {
    /// How long a message waits after it fails, such as 30s or 5m. Its wait doubles with each
    /// attempt. At most one replay starts in this time.
    #[serde(default = "default_delay")]
    #[schemars(with = "schema::Duration")]
    pub delay: Delay,

    /// Upper limit of the delay, at most 168h. While over 5% of the traffic fails, a message's last
    /// attempt waits this long.
    #[serde(default = "default_max_delay")]
    #[schemars(with = "schema::Duration")]
    pub max_delay: Delay,

    /// A message that has returned from this many replays is parked: it stays open until a user
    /// replays or dismisses it.
    #[serde(default = "default_max_attempts")]
    #[schemars(with = "i32", range(min = 1, max = MAX_AUTO_ATTEMPTS))]
    pub max_attempts: u32,

    /// Also retries the unconfirmed messages whose only doubt is that the group may have processed
    /// them already. Set this if the consumer is idempotent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub retry_unconfirmed: bool,

    /// Filters that a message must all match. causes defaults to [DeliveryLimit], because a reject
    /// is the consumer's verdict.
    #[serde(default)]
    #[schemars(schema_with = "selection_schema")]
    pub selection: AutoReplaySelection,

    /// Step sizes, timeouts, and how many messages may return in each replay.
    #[serde(default = "default_canary")]
    pub canary: Canary,

    /// Upper limit of the retry budget in messages per second; 1000000 means unlimited. The budget
    /// starts at a fifth of the live traffic, and grows while the consumer keeps up.
    #[serde(default = "crate::dlq_replay::default_rate")]
    #[schemars(range(min = 1, max = 1000000))]
    pub messages_per_second: i32,

    /// Other groups that are allowed to receive the replayed messages. Any other group that reads a
    /// source topic blocks automatic replay. A trailing * matches a prefix.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(with = "Vec<schema::GroupId>", length(min = 1, max = 64), extend("x-kubernetes-list-type" = "set"))]
    pub allow_other_readers: Vec<String>,
}

impl AutoReplay {
    /// Returns the delay for a message that has returned `failures` times.
    pub fn delay_after(&self, failures: u32) -> Delay {
        self.delay.doubled(failures, self.max_delay)
    }

    /// Returns the selection of a DLQReplay or DLQQuery that matches the parked messages.
    pub fn parked(&self) -> Selection {
        Selection {
            min_attempts: Some(self.max_attempts.cast_signed()),
            ..self.selection.to_selection()
        }
    }
}

fn default_delay() -> Delay {
    Delay::from_secs(60)
}

fn default_max_delay() -> Delay {
    Delay::from_secs(3600)
}

fn default_max_attempts() -> u32 {
    5
}

/// With 100%, only a step of five or more that returns entirely stops a replay.
fn default_canary() -> Canary {
    Canary {
        max_returned: Tolerance::BasisPoints(10_000),
        ..Canary::default()
    }
}

fn check_delays(schema: &mut Schema) {
    // The fields' own pattern reports a malformed duration, on which these rules would add only
    // conversion errors.
    let rule = |check: &str, field: &str, message: &str| {
        let is_malformed =
            "[self.delay, self.maxDelay].exists(text, !text.matches('^([0-9]+[hms])+$'))";
        json!({"rule": format!("{is_malformed} || {check}"), "fieldPath": field, "message": message})
    };
    let rules = [
        rule(
            "duration(self.delay) >= duration('1s')",
            ".delay",
            "delay must be at least 1s",
        ),
        rule(
            "duration(self.maxDelay) >= duration(self.delay)",
            ".maxDelay",
            "maxDelay must be at least delay; they default to 1h and 1m",
        ),
        rule(
            "duration(self.maxDelay) <= duration('168h')",
            ".maxDelay",
            "maxDelay must be at most 168h",
        ),
    ];
    schema.insert("x-kubernetes-validations".into(), json!(rules));
}

/// The API server may drop an unknown field with only a warning, so `enabled: false` would turn
/// automatic replay on.
fn reject_switches(schema: &mut Schema) {
    let Some(properties) = schema.get_mut("properties").and_then(Value::as_object_mut) else {
        return;
    };
    let message = "to turn automatic replay off, remove autoReplay, or set spec.suspend";
    for name in ["enabled", "suspend"] {
        let field = json!({
            "type": "boolean",
            "description": "Not allowed. Automatic replay is on whenever autoReplay is set.",
            "x-kubernetes-validations": [{"rule": "false", "message": message}],
        });
        properties.insert(name.into(), field);
    }
}

/// Without this, setting any other field of `canary` would reset the tolerance to a DLQReplay's
/// default of 0.
fn tolerate_returns_by_default(schema: &mut Schema) {
    if let Some(field) = schema.pointer_mut("/properties/canary/properties/maxReturned") {
        field["default"] = json!(default_canary().max_returned);
        field["description"] = json!(
            "How many messages may be dead-lettered again before a replay stops: a count such as \
             20, or a percentage such as 5%. With a percentage, the replay also stops once five \
             or more messages in a row have returned as whole steps, unless the group has just \
             processed more live records than that."
        );
    }
}

/// The filters of a [`Selection`] that need only the dead letter, so that counting the waiting
/// messages reads no payloads.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq, Hash)]
#[serde(rename_all = "camelCase")]
pub struct AutoReplaySelection {
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub causes: Vec<Cause>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub source_topics: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub source_partitions: Vec<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error_contains: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_deliveries: Option<i32>,
}

impl AutoReplaySelection {
    /// Fills in the default cause.
    pub fn to_selection(&self) -> Selection {
        let Self {
            causes,
            source_topics,
            source_partitions,
            error_contains,
            min_deliveries,
        } = self.clone();
        Selection {
            causes: if causes.is_empty() {
                vec![Cause::DeliveryLimit]
            } else {
                causes
            },
            source_topics,
            source_partitions,
            error_contains,
            min_deliveries,
            ..Selection::default()
        }
    }
}

/// Declares the other filters of a DLQReplay in order to reject them. The API server may drop an
/// unknown field with only a warning, and a policy that lost a filter would send more than its
/// author intended.
fn selection_schema(generator: &mut SchemaGenerator) -> Schema {
    let mut schema = Selection::json_schema(generator);
    let message = format!(
        "automatic replay filters only by {}",
        SUPPORTED_FILTERS.join(", ")
    );
    for (name, field) in schema
        .get_mut("properties")
        .and_then(Value::as_object_mut)
        .into_iter()
        .flatten()
    {
        if let Some(keywords) = field.as_object_mut()
            && !SUPPORTED_FILTERS.contains(&name.as_str())
        {
            keywords.remove("default");
            keywords.insert(
                "description".into(),
                json!("Not allowed in automatic replay."),
            );
            keywords.insert(
                "x-kubernetes-validations".into(),
                json!([{"rule": "false", "message": message}]),
            );
        }
    }
    schema
}
