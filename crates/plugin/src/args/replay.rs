//! Flags for the other parts of a DLQReplay spec: the target, the steps and the safety overrides.

use super::values::{distinct, rate, seconds, step_size, variant};
use clap::Args;
use clap::builder::PossibleValuesParser;
use redrive_api::{
    DLQReplaySpec, ErrorHeaders, KeyHash, OnUnsendable, Partitioning, ProblemKind, RecordTime,
    Strategy, Target, Tolerance,
};
use serde_json::{Value, json};

#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "Sending")]
pub struct TargetFlags {
    /// Send to this topic instead of the queue's replay topic or each message's source topic. A
    /// copy includes the messages that were already replayed elsewhere
    #[arg(long, value_name = "TOPIC", value_parser = super::values::not_blank)]
    pub to: Option<String>,
    /// Send to each message's source topic, although the queue has a replay topic
    #[arg(long, conflicts_with = "to")]
    pub to_source: bool,
    /// With --to: group whose progress shows that a message has settled
    #[arg(long, alias = "group-id", requires = "to", hide_short_help = true)]
    pub group: Option<String>,
    /// Choose the partition by source (the original partition) or by key
    #[arg(long, value_name = "BY", value_parser = variant::<Partitioning>, hide_short_help = true)]
    pub partitioning: Option<Partitioning>,
    /// Hash that maps a key to a partition: murmur2, crc32 or fnv1a
    #[arg(long, value_name = "HASH", value_parser = variant::<KeyHash>, hide_short_help = true)]
    pub key_hash: Option<KeyHash>,
    /// Timestamp of a replayed record: now or original
    #[arg(long, value_name = "WHICH", value_parser = variant::<RecordTime>, hide_short_help = true)]
    pub timestamp: Option<RecordTime>,
    /// Whether to keep or drop the __dlq.errors.* headers [default: keep with --to, else drop]
    #[arg(long, value_name = "WHAT", value_parser = variant::<ErrorHeaders>, hide_short_help = true)]
    pub error_headers: Option<ErrorHeaders>,
}

impl TargetFlags {
    pub fn target(&self) -> Option<Target> {
        let target = Target {
            topic: self.to.clone(),
            to_source: self.to_source,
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
pub struct StepFlags {
    /// Maximum messages per second [default: 100]
    #[arg(long, value_name = "N", value_parser = rate)]
    #[arg(aliases = ["pace", "messages-per-second"])]
    pub rate: Option<i32>,
    /// canary (start with a small step) or all-at-once [default: canary]
    #[arg(long, value_name = "HOW", value_parser = variant::<Strategy>)]
    pub strategy: Option<Strategy>,
    /// Messages in the first step [default: 10]
    #[arg(long, alias = "initial-step-size", value_name = "N", value_parser = step_size)]
    pub first_step: Option<i32>,
    /// Maximum messages per step [default: 1000]
    #[arg(long, alias = "max-step-size", value_name = "N", value_parser = step_size)]
    pub max_step: Option<i32>,
    /// Time that consumers have to finish a step, such as 5m [default: 60s, or longer if the
    /// application commits rarely]
    #[arg(long, alias = "step-timeout-seconds", value_name = "TIME", value_parser = seconds)]
    pub step_timeout: Option<i32>,
    /// Keep sending while no more than this many messages return, such as 20 or 5% [default: 0]
    #[arg(
        long,
        alias = "max-returned",
        value_name = "N|N%",
        allow_negative_numbers = true
    )]
    pub tolerate: Option<Tolerance>,
}

impl StepFlags {
    pub fn apply(&self, spec: &mut DLQReplaySpec) {
        spec.messages_per_second = self.rate.unwrap_or(spec.messages_per_second);
        spec.strategy = self.strategy.unwrap_or(spec.strategy);
        let canary = &mut spec.canary;
        canary.initial_step_size = self.first_step.unwrap_or(canary.initial_step_size);
        canary.max_step_size = self.max_step.unwrap_or(canary.max_step_size);
        canary.step_timeout_seconds = self.step_timeout.unwrap_or(canary.step_timeout_seconds);
        canary.max_returned = self.tolerate.unwrap_or(canary.max_returned);
    }
}

// These flags can still be set after the preview. This is not a doc comment because clap would use
// it as the command's help.
#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "Reason and overrides")]
pub struct Overrides {
    /// Reason to record in the log
    #[arg(long, value_name = "TEXT")]
    pub reason: Option<String>,
    /// Allow another group to receive the messages too; can be repeated
    #[arg(long, alias = "allow-other-readers", value_name = "GROUP")]
    pub allow_reader: Vec<String>,
    /// Skip messages that cannot be sent safely, and send the others
    #[arg(long)]
    pub skip_unsendable: bool,
    /// Go ahead despite this type of problem, which a blocked preview names; can be repeated
    #[arg(long, value_name = "PROBLEM", value_delimiter = ',', value_parser = allowable_problems())]
    pub allow: Vec<String>,
    /// If an original is gone, send the application's copy although it may differ or lack fields
    #[arg(long)]
    pub allow_inexact_copies: bool,
    /// Send messages that the group has not committed past, although it may receive them twice
    #[arg(long, hide_short_help = true)]
    pub allow_uncommitted: bool,
    /// Confirm that this source topic was not recreated
    #[arg(
        long,
        alias = "trust-sources",
        value_name = "TOPIC",
        hide_short_help = true
    )]
    pub trust_source: Vec<String>,
}

impl Overrides {
    pub fn apply(&self, spec: &mut DLQReplaySpec) {
        spec.reason = self
            .reason
            .clone()
            .filter(|reason| !reason.trim().is_empty())
            .or(spec.reason.take());
        extend_distinct(&mut spec.allow, &self.allow);
        extend_distinct(&mut spec.allow_other_readers, &self.allow_reader);
        extend_distinct(&mut spec.trust_sources, &self.trust_source);
        spec.allow_inexact_copies |= self.allow_inexact_copies;
        spec.allow_uncommitted |= self.allow_uncommitted;
        if self.skip_unsendable {
            spec.on_unsendable = OnUnsendable::Skip;
        }
    }

    /// Returns a merge patch with the spec fields that these overrides change.
    pub fn patch(&self, spec: &DLQReplaySpec) -> Value {
        let mut updated = spec.clone();
        self.apply(&mut updated);
        let before = json!(spec);
        let after = json!(updated);
        let changed = after
            .as_object()
            .into_iter()
            .flatten()
            .filter(|(field, value)| before[field] != **value);
        changed
            .map(|(field, value)| (field.clone(), value.clone()))
            .collect()
    }
}

/// The overrides of a dismissal or a reopening.
#[derive(Args)]
pub struct DismissalFlags {
    /// Reason to record in the log
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
    /// Go ahead despite this type of problem, which a blocked preview names
    #[arg(long, value_name = "PROBLEM", value_parser = [ProblemKind::FilterSuspect.name()])]
    allow: Vec<String>,
}

impl DismissalFlags {
    pub fn apply(&self, spec: &mut DLQReplaySpec) {
        Overrides {
            reason: self.reason.clone(),
            allow: self.allow.clone(),
            ..Overrides::default()
        }
        .apply(spec);
    }
}

fn allowable_problems() -> PossibleValuesParser {
    PossibleValuesParser::new(ProblemKind::allowable().map(ProblemKind::name))
}

fn extend_distinct(list: &mut Vec<String>, more: &[String]) {
    let new: Vec<_> = distinct(more)
        .into_iter()
        .filter(|item| !list.contains(item))
        .collect();
    list.extend(new);
}
