//! Problems for consumers that derive a record's registry subject from its topic.

use super::rule::{Finding, RuleInput};
use crate::api::{ProblemKind, Remedy, SpecField};
use crate::payload::schemas::SubjectFit;
use crate::preview::observe::SubjectChange;

/// A deserializer that finds no key can hand the ciphertext to the application, so no canary would
/// notice.
pub(super) fn encrypted_for_source(input: &RuleInput<'_>) -> Vec<Finding> {
    let mut problems = Vec::new();
    for change in &input.observed.subject_changes {
        let SubjectChange { source, target, .. } = change;
        let found = match &change.encrypted {
            Ok(encrypted) => Finding::if_any(ProblemKind::EncryptedForSource, encrypted, |count| {
                format!(
                    "a schema of {source} encrypts data with a key that belongs to that topic's \
                     subject. On {target}, a consumer cannot decrypt {count} message<|s>, and may \
                     take the ciphertext for data"
                )
            }),
            Err(error) => Some(Finding::new(
                ProblemKind::RegistryUnavailable,
                change.dead_letters.count(),
                format!(
                    "the schemas of {source} were not checked: {}. If they encrypt data, a \
                     consumer of {target} may take the ciphertext for data",
                    error.cause()
                ),
            )),
        };
        let remedy = match input.request.routing.replay_topic() {
            Some(_) => Remedy::set(
                "use the source topic instead",
                [SpecField::ToSource.to(true)],
            ),
            None => Remedy::manual("replay <it|them> to the source topic"),
        };
        problems.extend(found.map(|found| found.with_remedy(remedy)));
    }
    problems
}

pub(super) fn subject_missing(input: &RuleInput<'_>) -> Vec<Finding> {
    let mut problems = Vec::new();
    for SubjectChange {
        source,
        target,
        dead_letters,
        fit,
        ..
    } in &input.observed.subject_changes
    {
        let message = match fit {
            Ok(SubjectFit::Fits) => continue,
            Ok(SubjectFit::Missing(subject)) => format!(
                "the registry has no subject {subject}. Consumers that derive it from the topic, \
                 such as Connect's AvroConverter, may fail. Register the schemas of {source} \
                 under it"
            ),
            Ok(SubjectFit::NoRegistry) => format!(
                "the messages seem to name a schema, and the subject of {target} was not checked. \
                 Consumers that derive it from the topic may fail, or receive encrypted fields as \
                 ciphertext. To have it checked, set spec.payload.schemaRegistry of the queue"
            ),
            Err(error) => format!(
                "the subject of {target} was not checked: {}. Consumers that derive it from the \
                 topic may fail",
                error.cause()
            ),
        };
        problems.push(Finding::new(
            ProblemKind::SubjectMissing,
            dead_letters.count(),
            message,
        ));
    }
    problems
}
