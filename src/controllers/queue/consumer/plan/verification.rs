//! Applies the rules of [`verify`] to a ConsumerGroupDLQ.

use crate::api::{ConsumerGroupDLQ, DlqReason as Reason, QueueResource, conditions};
use crate::controllers::queue::common::plan::checks::{Check, Warning};
use crate::controllers::queue::common::plan::replayable::with_obstacles;
use crate::controllers::queue::consumer::observe::KafkaState;
use redrive_core::verify::{self, Claims, Evidence, Statement, Verdict};

pub fn verdict(object: &ConsumerGroupDLQ, evidence: &Evidence) -> Verdict {
    match (
        verify::judge(&Claims::of(object), evidence),
        last_verdict(object),
    ) {
        (Verdict::Unknown(missing), _) if missing.reason == Reason::GroupNotSeen => {
            Verdict::Unknown(missing)
        }
        // Retention deletes the evidence, but the spec stays as right as it was.
        (Verdict::Unknown(_), Some(Verdict::Confirmed)) => Verdict::Confirmed,
        // A restart or a slow broker must not end a contradiction.
        (Verdict::Unknown(_), Some(last)) if evidence.are_positions_pending => last,
        (verdict, _) => verdict,
    }
}

/// Returns the stored verdict on the current spec, if it confirmed that or faulted its mapping.
fn last_verdict(object: &ConsumerGroupDLQ) -> Option<Verdict> {
    let verified = conditions::find(object.conditions(), conditions::VERIFIED)
        .filter(|verified| verified.observed_generation == object.metadata.generation)?;
    if verified.status == "True" {
        return Some(Verdict::Confirmed);
    }
    let reason = [
        Reason::PositionMismatch,
        Reason::CopyMismatch,
        Reason::OwnerMismatch,
    ]
    .into_iter()
    .find(|reason| reason.to_string() == verified.reason)?;
    let message = verified.message.clone();
    Some(Verdict::Contradicted(vec![Statement { reason, message }]))
}

/// Returns what the verdict adds to Degraded. TopicReady reports a topic that cannot be read at all.
pub fn warnings(verdict: &Verdict) -> Vec<Warning> {
    match verdict {
        Verdict::Unknown(missing) if missing.reason == Reason::GroupNotSeen => vec![missing.into()],
        _ => verdict
            .contradictions()
            .iter()
            .filter(|found| !matches!(found.reason, Reason::FormatMismatch | Reason::SameAsSource))
            .map(Warning::from)
            .collect(),
    }
}

/// Adds the contradictions that block every replay to the Replayable condition.
pub fn with_blockers(
    replayable: &Check,
    verdict: &Verdict,
    kafka: &KafkaState,
    object: &ConsumerGroupDLQ,
) -> Check {
    let related = &kafka.evidence.related;
    let mut retry_topics = object.spec.retry_topics.iter();
    let lacks_retry_topic = retry_topics.any(|retry| related.missing.contains(&retry.name));
    let reason = if related.retrying_group.is_some() {
        Reason::TopicMismatch
    } else if lacks_retry_topic {
        Reason::RetryTopicMismatch
    } else {
        return replayable.clone();
    };
    with_obstacles(
        replayable,
        Vec::from_iter(verdict.contradiction(reason).map(Warning::from)),
    )
}
