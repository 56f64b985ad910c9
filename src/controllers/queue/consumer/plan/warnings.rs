//! Collects warnings: problems that leave the object Ready but may lose dead letters or surprise a
//! user.

use super::duplicates;
use crate::api::{
    Backlog, ConsumerGroupDLQ, DeadLetterFormat, DlqReason as Reason, QueueResource, Recording,
};
use crate::controllers::queue::common::observe::snapshot::OpenCount;
use crate::controllers::queue::common::plan::checks::Warning;
use crate::controllers::queue::common::plan::identity::{
    ledger_hidden, ledger_lost, ledger_unreadable,
};
use crate::controllers::queue::common::plan::{
    durability, expiry, masks, recording, replayable, schemas, stuck_fields, uncounted,
};
use crate::controllers::queue::consumer::observe::{ConsumerQueueObservation, KafkaState};
use crate::kafka::config;
use redrive_core::queue::samples::FormatSample;
use redrive_core::verify::Claims;

/// Returns the warnings, most severe first. The first one provides the reason of the Degraded
/// condition.
pub fn collect(
    object: &ConsumerGroupDLQ,
    observed: &ConsumerQueueObservation,
    kafka: &KafkaState,
    backlog: Option<&Backlog>,
    recording: Option<&Recording>,
) -> Vec<Warning> {
    let state = kafka.state();
    let cleartext = kafka.cluster.cleartext_warning.clone();
    let warnings = [
        ledger_lost(object, &state),
        ledger_unreadable(&state),
        ledger_hidden(&state),
        configs_hidden(kafka),
        uncounted::failing(&state),
        format_pending(object, kafka),
        unreadable_records(object, kafka),
        compacted(kafka),
        backlog.and_then(|backlog| expiry::expires_soon(object, &state, backlog, observed.now)),
        cleartext.map(|message| Warning {
            reason: Reason::CredentialsInClearText,
            message,
        }),
        schemas::cleartext_credentials(object),
        masks::error_text_masked(object),
        masks::less_protected(&observed.schemas),
        masks::unused(&observed.schemas),
        observed.duplicate.as_deref().map(duplicates::warning),
        size_below_source(kafka),
        backlog.and_then(|backlog| expiry::messages_lost(object, backlog)),
        recording::warning(object, recording),
        backlog.and_then(|backlog| uncounted::expired(&state, backlog)),
        stuck_fields::warning(object, false),
        uncounted::held_back(&state),
        uncounted::unowned(object, &state, |group| {
            kafka.cluster.groups.contains_key(group)
        }),
        durability::too_few_replicas(&state),
        coordinates_missing(object, kafka),
        schemas::unavailable(object, &observed.schemas),
        replayable::hidden_readers(&state),
        uncounted::unclean_election(&state),
    ];
    warnings.into_iter().flatten().collect()
}

/// Such records may stand for failed messages, which no other number or list includes.
fn unreadable_records(object: &ConsumerGroupDLQ, kafka: &KafkaState) -> Option<Warning> {
    let OpenCount::Counted { summary, .. } = &kafka.backlog.as_ref()?.open else {
        return None;
    };
    // The failures of a cycle are reported with their cause.
    if kafka.evidence.has_cycle {
        return None;
    }
    let message = format!(
        "some records in {} do not have format {}, so they are not counted, listed or replayed \
         (for example {}). If another application writes them, give it its own topic",
        kafka.topic_name,
        object.spec.format,
        summary.first_unreadable.as_ref()?
    );
    Some(Warning {
        reason: Reason::FormatMismatch,
        message,
    })
}

fn format_pending(object: &ConsumerGroupDLQ, kafka: &KafkaState) -> Option<Warning> {
    (object.is_format_pending() && !kafka.evidence.samples.formats.is_empty()).then(|| Warning {
        reason: Reason::FormatPending,
        message: format!(
            "the queue was created before its first dead letter, so it does not know their \
             format. To detect it, run: {}",
            Claims::of(object).detect_format_command()
        ),
    })
}

fn coordinates_missing(object: &ConsumerGroupDLQ, kafka: &KafkaState) -> Option<Warning> {
    // Only the newest record counts, so that the warning ends once the headers are turned on.
    let is_missing = object.spec.format == DeadLetterFormat::Connect
        && *kafka.evidence.samples.formats.first()? == FormatSample::WithoutCoordinates;
    is_missing.then(|| Warning {
        reason: Reason::CoordinatesMissing,
        message: format!(
            "the newest dead letter does not say where it came from or why it failed, so its \
             original may not be found. Set errors.deadletterqueue.context.headers.enable=true on \
             the connector. If no connector writes the topic, run: {}",
            Claims::of(object).detect_format_command()
        ),
    })
}

fn configs_hidden(kafka: &KafkaState) -> Option<Warning> {
    (kafka.topic.found().is_some() && kafka.topic_configs.is_none()).then(|| Warning {
        reason: Reason::NotAuthorized,
        message: format!(
            "the configs of {} cannot be read, so it is unknown when its dead letters expire. \
             Grant the operator DescribeConfigs on the topic",
            kafka.topic_name
        ),
    })
}

fn compacted(kafka: &KafkaState) -> Option<Warning> {
    config::compacts(kafka.topic_configs.as_ref()?.value(config::CLEANUP)?).then(|| Warning {
        reason: Reason::CompactedTopic,
        message: format!(
            "{} is compacted, so Kafka keeps only the last dead letter of each key, and rejects \
             those without a key. Set {}=delete on the topic",
            kafka.topic_name,
            config::CLEANUP
        ),
    })
}

/// Equal limits are Kafka's default, so they raise no warning even though a stack trace makes a
/// record larger.
fn size_below_source(kafka: &KafkaState) -> Option<Warning> {
    let name = config::MAX_MESSAGE;
    let limit = kafka.topic_configs.as_ref()?.number(name)?;
    let limits = kafka
        .source_configs
        .iter()
        .filter_map(|(topic, configs)| Some((configs.number(name)?, topic)));
    let (largest, source) = limits.max()?;
    (limit < largest).then(|| Warning {
        reason: Reason::MessageSizeBelowSource,
        message: format!(
            "{name} of {} is {limit}, below that of {source} ({largest}), so the application \
             cannot dead-letter its largest messages. Raise it, and leave room for a stack trace",
            kafka.topic_name
        ),
    })
}
