//! Rules for `spec.format` and `spec.custom`.

use super::{Claims, Evidence, RECENT, RENAME, owner_field};
use crate::api::{DeadLetterFormat, DlqReason as Reason};
use crate::format::is_reader_of_topic;
use crate::queue::positions::{Correction, MappingFault, PositionReport};
use crate::queue::samples::{SampledFailure, Writer};
use crate::verify::Statement;

pub(super) fn other_format(claims: &Claims<'_>, evidence: &Evidence) -> Vec<Statement> {
    let spec = claims.spec;
    let (Some((cause, writer)), false) = (evidence.samples.mismatch(), evidence.is_source_topic)
    else {
        return Vec::new();
    };
    let corrections = evidence
        .position_report()
        .map_or(&[][..], |it| &it.unreadable);
    let remedy = match writer {
        Some(Writer::Application(found)) if spec.custom.is_some() => {
            format!("They have format {found}. Remove spec.custom, and set spec.format: {found}")
        }
        Some(Writer::Application(found)) => {
            format!("They have format {found}. Set spec.format: {found}")
        }
        Some(Writer::Broker) => {
            "Brokers wrote them for a share group. Use a ShareGroupDLQ instead".into()
        }
        None if !corrections.is_empty() => match settings(corrections) {
            Some(settings) => settings,
            None => format!("Correct {}. {}", fields(corrections), infer(claims)),
        },
        None => {
            let fields = if spec.custom.is_some() {
                "spec.custom and spec.topic.name"
            } else {
                "spec.topic.name"
            };
            format!(
                "They have no other known format either. Check {fields}. To infer a mapping for \
                 format: Custom, run: {}",
                claims.detect_format_command()
            )
        }
    };
    let message = format!(
        "the oldest and newest records in {} do not have format {} ({cause}). {remedy}",
        spec.topic.name, spec.format
    );
    vec![Statement::new(Reason::FormatMismatch, message)]
}

/// A dead letter with another owner is the group's if it has the group's ID, if its owner is really
/// a topic, or if no other group reads its source.
pub(super) fn own_failures_as_those_of_others(
    claims: &Claims<'_>,
    evidence: &Evidence,
) -> Vec<Statement> {
    let (spec, samples) = (claims.spec, &evidence.samples);
    let (Some(field), true) = (owner_field(spec), samples.failures.is_empty()) else {
        return Vec::new();
    };
    let group = &spec.group_id;
    let default_name = match group.strip_prefix("connect-") {
        Some(connector) if spec.connector.is_some() => connector,
        _ => group,
    };
    let read = evidence.read_topics(claims);
    let is_own = |failure: &SampledFailure| {
        let is_topic =
            read.contains(&failure.owner) && !evidence.groups.contains_key(&failure.owner);
        let source = failure.topic.as_ref();
        failure.timestamp > claims.declared_at - RECENT
            && !is_reader_of_topic(&failure.owner)
            && (is_topic || source.is_some_and(|topic| evidence.is_only_reader(group, topic)))
    };
    let remedy = if samples.of_others.iter().any(|it| it.owner == default_name) {
        let value = if spec.connector.is_some() {
            ""
        } else {
            ".value"
        };
        format!("They name {default_name:?}, so remove {field}{value}")
    } else if samples.of_others.iter().any(is_own) {
        format!("Correct that field. {}", infer(claims))
    } else {
        return Vec::new();
    };
    let message = format!(
        "dead letters of group {group} in {} do not have the owner that {field} expects, so the \
         queue counts none of them. {remedy}",
        spec.topic.name
    );
    vec![Statement::new(Reason::OwnerMismatch, message)]
}

/// A preset has no field to correct. Its positions are wrong only after a migration.
pub(super) fn faults(claims: &Claims<'_>, evidence: &Evidence) -> Vec<Statement> {
    let (Some(report), DeadLetterFormat::Custom) = (evidence.position_report(), claims.spec.format)
    else {
        return Vec::new();
    };
    let is_current = |fault: &&MappingFault| {
        **fault != MappingFault::WrongRecords || has_open_refuted(report, evidence)
    };
    let faults = report.faults.iter().filter(is_current);
    faults.map(|fault| describe(claims, fault)).collect()
}

/// A migration leaves nothing to correct once its messages are closed.
fn has_open_refuted(report: &PositionReport, evidence: &Evidence) -> bool {
    evidence.counted.open.iter().any(|open| {
        let refuted = report.refuted.get(&open.partition);
        refuted.is_some_and(|offsets| offsets.len_within(open.from, open.until) > 0)
    })
}

fn describe(claims: &Claims<'_>, fault: &MappingFault) -> Statement {
    let infer = infer(claims);
    let (reason, message) = match fault {
        MappingFault::WrongFields(corrections) => {
            (Reason::PositionMismatch, wrong_fields(corrections, &infer))
        }
        MappingFault::WrongRecords => {
            let envelope = claims
                .spec
                .custom
                .as_ref()
                .and_then(|it| it.envelope.as_ref());
            let within = if envelope.is_some_and(|it| it.offset.is_some()) {
                ".envelope"
            } else {
                ""
            };
            let message = format!(
                "some dead letters do not belong to the records that they name, so they are not \
                 sent. Check spec.custom{within}.offset, partition and topic. Another service may \
                 share the topic, or a migration may have shifted the offsets. {infer}"
            );
            (Reason::PositionMismatch, message)
        }
        MappingFault::InexactCopies => (
            Reason::CopyMismatch,
            "spec.custom.copy says that the copies are exact, but they differ from their \
             originals, so no message is sent. Remove spec.custom.copy"
                .into(),
        ),
        MappingFault::Wrapped(correction) => {
            let corrections = std::slice::from_ref(correction);
            let message = format!(
                "{} does not read what the original records have. {}",
                fields(corrections),
                settings(corrections).unwrap_or(infer)
            );
            (Reason::CopyMismatch, message)
        }
        MappingFault::StripsOwnHeader {
            header,
            is_accident,
        } => {
            let effect = if *is_accident {
                ", so no message is sent"
            } else {
                " from replayed messages"
            };
            let message = format!(
                "a prefix in spec.custom.strip removes the producer's header \
                 {header:.100}{effect}. Use a longer prefix, or list the headers by name"
            );
            (Reason::CopyMismatch, message)
        }
        MappingFault::OtherTopic(place) => (
            Reason::PositionMismatch,
            format!(
                "spec.custom.topic.value is a constant, but {} names another topic in some dead \
                 letters, so they are not sent. Read the topic from there. {infer}",
                place_name(place)
            ),
        ),
        MappingFault::OtherGroup(place) => (
            Reason::OwnerMismatch,
            format!(
                "{} names another group in some dead letters, so they are not sent. {}",
                place_name(place),
                set_owner(place)
            ),
        ),
        MappingFault::OnlyOtherGroups(place) => (
            Reason::OwnerMismatch,
            format!(
                "{} names another group in every sampled dead letter, so they are not sent. If \
                 spec.groupId is wrong, correct it, and {RENAME}. Otherwise, the topic is shared. \
                 {}",
                place_name(place),
                set_owner(place)
            ),
        ),
        MappingFault::OwnerElsewhere(place) => (
            Reason::OwnerMismatch,
            format!(
                "no sampled dead letter has the owner that spec.custom names, but {} names the \
                 group. {}",
                place_name(place),
                set_owner(place)
            ),
        ),
    };
    Statement::new(reason, message)
}

fn infer(claims: &Claims<'_>) -> String {
    let command = claims.detect_format_command();
    format!("To infer the mapping, run: {command}")
}

fn wrong_fields(corrections: &[Correction], infer: &str) -> String {
    let verb = if corrections.len() == 1 {
        "names"
    } else {
        "name"
    };
    format!(
        "{} {verb} other records than those that failed, so no message is sent. {}",
        fields(corrections),
        settings(corrections).as_deref().unwrap_or(infer)
    )
}

fn fields(corrections: &[Correction]) -> String {
    let fields: Vec<_> = corrections
        .iter()
        .map(|it| format!("spec.custom.{}", it.field))
        .collect();
    fields.join(" and ")
}

fn settings(corrections: &[Correction]) -> Option<String> {
    let settings: Option<Vec<_>> = corrections
        .iter()
        .map(|it| Some(format!("spec.custom.{}: {}", it.field, it.value.as_ref()?)))
        .collect();
    Some(format!("Set {}", settings?.join(" and ")))
}

fn place_name(place: &str) -> String {
    let kind = if place.starts_with('.') {
        "field"
    } else {
        "header"
    };
    format!("the {kind} {place}")
}

fn set_owner(place: &str) -> String {
    if place.starts_with('.') {
        format!("Set spec.custom.envelope.owner: {place}")
    } else {
        format!("Set spec.custom.owner: {{header: {place}}}")
    }
}
