//! Plans a preview: turns observed state into what a replay would do and what would go wrong. It
//! does no I/O.

mod describe;
mod edit;
mod input;
pub mod problems;
pub mod returns;
mod summary;
mod targets;
#[cfg(test)]
mod tests;
mod truncate;

pub use input::{PreviewRequest, key_hash, target_topic};
pub use problems::ledger_unwritable_message;

use super::left_out;
use super::observe::PreviewObservation;
use super::token::{self, TokenInput};
use crate::api::text::MAX_TOPIC_NAME_BYTES;
use crate::api::{self, Preview, Problem, Time};
use crate::engine::canary::Policy;
use crate::kafka::admin::Configs;
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::{Span, TopicId};
use crate::message::Message;
use crate::pace::locks::Redelivery;
use crate::scan::result::{EarlierReplay, Received, ScanResult};
use crate::scan::select;
use crate::signed;
use serde_json::json;
use std::collections::BTreeMap;

/// A preview, and the additional data needed to run it.
pub struct PreviewPlan {
    pub preview: Preview,
    /// The group whose progress shows that a message has settled, if there is one.
    pub settling_group: Option<String>,
    pub policy: Policy,
    /// Dead letters that the replay skips because their messages cannot be sent.
    pub skipped: PartitionSets,
}

#[derive(Debug, thiserror::Error)]
#[error("failed to compute the preview token: {0}")]
pub struct TokenError(#[from] serde_json::Error);

pub fn plan(
    request: &PreviewRequest<'_>,
    observed: &PreviewObservation,
) -> Result<PreviewPlan, TokenError> {
    let settling_group = targets::settling_group(request, observed);
    let settling = settling_group
        .as_ref()
        .and_then(|group| observed.groups.get(group));
    let application = if settling_group.as_deref() == Some(request.group) {
        observed.application.as_ref()
    } else {
        None
    };

    let commits_offsets = application.is_some_and(|application| !application.rule.is_share_group);
    let policy = policy(
        request.spec,
        settling.map(|group| &group.configs),
        commits_offsets,
    );
    let targets = targets::targets(request, observed, settling_group.as_deref());
    let problems::Evaluation {
        problems,
        skipped,
        sendable,
        holds,
    } = problems::find(&problems::RuleInput {
        request,
        observed,
        targets: &targets,
        policy,
        settling_group: settling_group.as_deref(),
    });
    let problems = truncate::problems(problems);
    let earlier = &observed.remainder_of;
    let earlier_name = earlier.as_ref().map(|replay| replay.start().name.as_str());
    let criteria = describe::criteria(request.spec, earlier_name, &observed.scan);
    let selection = describe::selection(request, &criteria, &observed.scan, &targets);
    let includes_ledger = observed.ledger.is_some() && request.token_includes_ledger();
    let mut preview = Preview {
        token: token(request, observed)?,
        taken_at: Time(request.now),
        evaluation_time: Time(request.now),
        quotes: None,
        ledger_as_of: includes_ledger.then_some(Time(request.now)),
        mapping_digest: mapping_digest(request, observed).map(Into::into),
        bounds: observed.bounds.iter().map(bounds).collect(),
        left_out: None,
        selected_offsets: Vec::new(),
        holds: holds.to_status(),
        summary: String::new(),
        scope: None,
        sendable: Some(signed(sendable)),
        selection: Some(selection),
        criteria: Some(criteria),
        selection_version: Some(api::SELECTION_VERSION),
        format: observed.format.name(),
        settlement: application
            .map(|application| returns::strength(request.routing, observed, application)),
        without_coordinates: Some(signed(observed.scan.without_source.count()))
            .filter(|count| *count > 0),
        replay_topic: request
            .routing
            .replay_topic()
            .map(|replay_topic| replay_topic.name.clone()),
        found_originals: Some(signed(observed.scan.readable_originals()))
            .filter(|count| *count > 0),
        destination: describe::destination(&targets),
        messages: signed(observed.scan.messages),
        entries: signed(observed.scan.dead_letters),
        other_open: observed.others.map(|others| signed(others.open)),
        other_unconfirmed: observed
            .others
            .map(|others| signed(others.unconfirmed))
            .filter(|count| *count > 0),
        last_failure_time: last_failure_time(observed),
        received: observed.scan.earlier.received.as_ref().map(received),
        reopening: request
            .spec
            .selects_dismissed()
            .then_some(observed.scan.reopening),
        filters: observed
            .scan
            .matching
            .filters
            .clone()
            .map(without_unchecked_paths),
        edit: observed.scan.edit.as_ref().map(edit::preview),
        breakdown: breakdown(&observed.scan),
        already_replayed: already_replayed(&observed.scan),
        payload: Some(payload(&observed.scan)),
        sample: observed
            .scan
            .samples
            .iter()
            .map(|sample| sample_message(request, sample))
            .collect(),
        problems,
        targets: truncate::targets(targets),
    };
    preview.scope = Some(summary::scope(
        &observed.scan,
        &preview,
        &skipped,
        request.running_replay,
    ));
    preview.summary = summary::summary(&preview);
    Ok(PreviewPlan {
        preview,
        settling_group,
        policy,
        skipped,
    })
}

/// Returns the blocking problems whose type was not already blocking in an earlier preview.
pub fn new_blocking<'a>(before: &[Problem], after: &'a [Problem]) -> Vec<&'a Problem> {
    let was_blocking = |problem: &Problem| {
        before
            .iter()
            .any(|old| old.blocking && old.name() == problem.name())
    };
    after
        .iter()
        .filter(|problem| problem.blocking && !was_blocking(problem))
        .collect()
}

/// Builds the canary policy from the spec and the settling group's configs. `is_application` says
/// that it is a consumer group that writes its own dead letters.
pub fn policy(
    spec: &api::DLQReplaySpec,
    configs: Option<&Configs>,
    is_application: bool,
) -> Policy {
    let redelivery = Redelivery::of(configs);
    let size = |size: i32| u64::from(size.unsigned_abs());
    Policy {
        initial_step: size(spec.canary.initial_step_size),
        recent_successes: 0,
        max_step: size(spec.canary.max_step_size),
        step_timeout: i64::from(spec.canary.step_timeout_seconds) * 1000,
        redelivery_time: if is_application {
            0
        } else {
            redelivery.longest_time()
        },
        lock: redelivery.lock,
        needs_whole_step: is_application,
        max_returned: spec.canary.max_returned,
        all_at_once: spec.strategy == api::Strategy::AllAtOnce,
    }
}

fn token(
    request: &PreviewRequest<'_>,
    observed: &PreviewObservation,
) -> Result<String, serde_json::Error> {
    let id = |name: &String| {
        if request.was_missing(name) {
            return None;
        }
        Some(observed.topics.get(name)?.found()?.id)
    };
    let targets = observed.scan.by_target(request.routing);
    let names = observed
        .record_topics()
        .into_iter()
        .chain(target_topic(request.spec))
        .chain(targets.keys());
    let source_topics: BTreeMap<String, Option<TopicId>> =
        names.map(|name| (name.clone(), id(name))).collect();
    let includes_replayed = request
        .spec
        .selection
        .as_ref()
        .is_some_and(api::Selection::may_resend);
    let ledger = if request.token_includes_ledger() {
        observed.ledger.as_ref().map(|ledger| ledger.id)
    } else {
        None
    };
    token::token(&TokenInput {
        cluster_id: &observed.cluster_id,
        group: request.group,
        ledger,
        dead_letter_topic: observed.dead_letter_topic.id,
        source_topics: &source_topics,
        selection: &json!(request.spec.selection),
        target: &json!(request.spec.target),
        bounds: &observed.bounds,
        offsets: &observed.scan.selected,
        replayed: includes_replayed.then_some(&observed.scan.earlier.replayed_by),
        edit: request.spec.edit.as_ref(),
        replay_topic: request
            .routing
            .replay_topic()
            .map(|replay_topic| replay_topic.name.as_str()),
        originals: observed.scan.originals.clone(),
        mapping_digest: mapping_digest(request, observed),
    })
}

/// A preview from before tokens covered the mapping has no digest, and keeps its token.
fn mapping_digest<'a>(
    request: &PreviewRequest<'_>,
    observed: &'a PreviewObservation,
) -> Option<&'a str> {
    match request.earlier {
        Some(earlier) if earlier.mapping_digest.is_none() => None,
        _ => observed.format.mapping_digest(),
    }
}

fn last_failure_time(observed: &PreviewObservation) -> Option<Time> {
    if observed.has_original_timestamps {
        return None;
    }
    observed.scan.newest_failure.map(to_second)
}

fn to_second(millis: i64) -> Time {
    Time(crate::time::to_second(millis))
}

fn without_unchecked_paths(mut report: api::FilterReport) -> api::FilterReport {
    report.missing_paths.retain(|missing| !missing.unchecked);
    report
}

fn bounds(span: &Span) -> api::Bounds {
    api::Bounds {
        partition: span.partition,
        from: span.from,
        until: span.until,
    }
}

fn breakdown(scan: &ScanResult) -> Vec<api::BreakdownRow> {
    let row = |(group, count): (crate::scan::result::BreakdownGroup, u64)| api::BreakdownRow {
        source_topic: group.source_topic,
        cause: select::cause(group.cause),
        hour: to_second(group.hour),
        count: signed(count),
    };
    scan.breakdown
        .most_frequent(api::KEPT_PREVIEW_ROWS)
        .into_iter()
        .map(row)
        .collect()
}

fn already_replayed(scan: &ScanResult) -> Option<api::AlreadyReplayed> {
    let last = scan.earlier.last.as_ref()?;
    Some(api::AlreadyReplayed {
        messages: signed(scan.earlier.selected_again()),
        last_time: Some(to_second(last.at)),
        last_replay: Some(last.replay.name.clone()),
    })
}

fn received(received: &Received) -> api::Received {
    api::Received {
        messages: signed(received.dead_letters.count()),
        replay: received.replay.clone(),
        offsets: left_out::first_ranges(&received.dead_letters).0,
    }
}

fn payload(scan: &ScanResult) -> api::Payload {
    api::Payload {
        original: signed(scan.payloads.original),
        copy_only: signed(scan.payloads.embedded_only),
        unavailable: signed(scan.payloads.unavailable.count() + scan.positions.replaced.count()),
    }
}

fn sample_message(request: &PreviewRequest<'_>, sample: &Message) -> api::SampleMessage {
    let dead_letter = &sample.dead_letter;
    api::SampleMessage {
        partition: dead_letter.partition,
        offset: dead_letter.offset,
        source: Some(
            dead_letter
                .source
                .topic_alone()
                .map_or_else(|| dead_letter.source.stored_at().to_string(), Into::into),
        ),
        origin: sample
            .replayed
            .as_ref()
            .map(|replayed| replayed.origin.at.to_string()),
        target: api::clip(
            &request.routing.target_of(sample.main_topic()),
            MAX_TOPIC_NAME_BYTES,
        ),
        cause: select::cause(dead_letter.cause),
        message: api::clip(&dead_letter.message, api::MAX_QUOTED_CHARS),
        deliveries: dead_letter.deliveries,
        attempt: i32::try_from(sample.returns() + 1).unwrap_or(i32::MAX),
        dead_lettered_at: to_second(dead_letter.timestamp),
        replayed_at: EarlierReplay::of(sample).map(|earlier| to_second(earlier.at)),
    }
}
