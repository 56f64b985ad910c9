//! From flags to the rest of a DLQReplay's spec: where to, in which steps, and what a person has decided.

use super::values::{distinct, seconds, variant};
use clap::{Args, value_parser};
use redrive_api::{DLQReplaySpec, ErrorHeaders, KeyHash, OnUnsendable, Partitioning, RecordTime, Strategy, Target};
use serde_json::{Value, json};

#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "Sending")]
pub struct Destination {
    /// Send to this topic, not back to where each message came from
    #[arg(long, value_name = "TOPIC")]
    pub to: Option<String>,
    /// With --to: the group whose progress says that a message is done
    #[arg(long, alias = "group-id", requires = "to", hide_short_help = true)]
    pub group: Option<String>,
    /// source (the partition it had) or key
    #[arg(long, value_name = "BY", value_parser = variant::<Partitioning>, hide_short_help = true)]
    pub partitioning: Option<Partitioning>,
    /// How a key leads to a partition: murmur2, crc32 or fnv1a
    #[arg(long, value_name = "HASH", value_parser = variant::<KeyHash>, hide_short_help = true)]
    pub key_hash: Option<KeyHash>,
    /// The time of a replayed record: now or original
    #[arg(long, value_name = "WHICH", value_parser = variant::<RecordTime>, hide_short_help = true)]
    pub timestamp: Option<RecordTime>,
    /// The headers __dlq.errors.*: keep or drop [default: keep with --to, else drop]
    #[arg(long, value_name = "WHAT", value_parser = variant::<ErrorHeaders>, hide_short_help = true)]
    pub error_headers: Option<ErrorHeaders>,
}

impl Destination {
    pub fn target(&self) -> Option<Target> {
        let target = Target {
            topic: self.to.clone(),
            group_id: self.group.clone(),
            partitioning: self.partitioning.unwrap_or_default(),
            key_hash: self.key_hash,
            timestamp: self.timestamp,
            error_headers: self.error_headers,
        };
        (target != Target::default()).then_some(target)
    }
}

#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "Sending")]
pub struct Steps {
    /// Messages a second at most [default: 100]
    #[arg(long, alias = "messages-per-second", value_name = "N", value_parser = value_parser!(i32).range(1..=1_000_000))]
    pub pace: Option<i32>,
    /// canary (a few first) or all-at-once [default: canary]
    #[arg(long, value_name = "HOW", value_parser = variant::<Strategy>)]
    pub strategy: Option<Strategy>,
    /// Messages in the first step [default: 10]
    #[arg(long, alias = "initial-step-size", value_name = "N", value_parser = value_parser!(i32).range(1..=1_000_000))]
    pub first_step: Option<i32>,
    /// Messages in a step at most [default: 1000]
    #[arg(long, alias = "max-step-size", value_name = "N", value_parser = value_parser!(i32).range(1..=1_000_000))]
    pub max_step: Option<i32>,
    /// How long consumers have for a step, such as 5m [default: 60s]
    #[arg(long, alias = "step-timeout-seconds", value_name = "TIME", value_parser = seconds)]
    pub step_timeout: Option<i32>,
}

impl Steps {
    pub fn apply(&self, spec: &mut DLQReplaySpec) {
        spec.messages_per_second = self.pace.unwrap_or(spec.messages_per_second);
        spec.strategy = self.strategy.unwrap_or(spec.strategy);
        let canary = &mut spec.canary;
        canary.initial_step_size = self.first_step.unwrap_or(canary.initial_step_size);
        canary.max_step_size = self.max_step.unwrap_or(canary.max_step_size);
        canary.step_timeout_seconds = self.step_timeout.unwrap_or(canary.step_timeout_seconds);
    }
}

// What can still be said once the preview is there. No doc comment: clap would take it for the command's help.
#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "Deciding")]
pub struct Decisions {
    /// Why, in your words; kept in the log
    #[arg(long, value_name = "TEXT")]
    pub reason: Option<String>,
    /// Another group that may get the messages too; repeat it for several
    #[arg(long, alias = "allow-other-readers", value_name = "GROUP")]
    pub allow_reader: Vec<String>,
    /// Leave out messages that can't be sent, and send the others
    #[arg(long)]
    pub skip_unsendable: bool,
    /// You know that this source topic was not made anew
    #[arg(long, alias = "trust-sources", value_name = "TOPIC", hide_short_help = true)]
    pub trust_source: Vec<String>,
}

impl Decisions {
    pub fn apply(&self, spec: &mut DLQReplaySpec) {
        spec.reason = self.reason.clone().filter(|reason| !reason.trim().is_empty()).or(spec.reason.take());
        add(&mut spec.allow_other_readers, &self.allow_reader);
        add(&mut spec.trust_sources, &self.trust_source);
        if self.skip_unsendable {
            spec.on_unsendable = OnUnsendable::Skip;
        }
    }

    /// The fields of that spec which they change.
    pub fn patch(&self, spec: &DLQReplaySpec) -> Value {
        let mut decided = spec.clone();
        self.apply(&mut decided);
        let (before, after) = (json!(spec), json!(decided));
        let changed = after.as_object().into_iter().flatten().filter(|(field, value)| before[field] != **value);
        changed.map(|(field, value)| (field.clone(), value.clone())).collect()
    }
}

fn add(list: &mut Vec<String>, more: &[String]) {
    let new: Vec<_> = distinct(more).into_iter().filter(|one| !list.contains(one)).collect();
    list.extend(new);
}
