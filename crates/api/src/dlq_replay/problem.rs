//! The problems that a preview can report, and which of them block a replay.

mod kind;
#[cfg(test)]
mod tests;

pub use kind::*;

use super::{Operation, Remedy};
use crate::text::pluralize;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A blocking problem or a warning.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Problem {
    /// Name of the problem, such as TooLarge or NotCommitted.
    #[serde(rename = "type")]
    #[schemars(length(max = 64))]
    pub type_: String,

    /// Set only in a status from before 0.5.0, where it names the problem in place of type.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub subtype: Option<String>,

    /// Whether the problem prevents the replay from starting.
    pub blocking: bool,

    /// Number of affected messages.
    #[schemars(range(min = 0))]
    pub messages: i64,

    /// The cause and how to fix it.
    #[schemars(length(max = 4096))]
    pub message: String,

    /// The message without its remedies. It is set if there are any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 4096))]
    pub cause: Option<String>,

    /// Ways to resolve the problem, the recommended one first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 8), extend("x-kubernetes-list-type" = "atomic"))]
    pub remedies: Vec<Remedy>,
}

impl Problem {
    /// Creates a problem with the name and severity of its kind, and no remedies yet. A preview
    /// downgrades it to a warning if it is allowed, or if the affected messages are skipped.
    pub fn of(kind: ProblemKind, messages: i64, message: impl Into<String>) -> Self {
        Self {
            type_: kind.name().into(),
            subtype: None,
            blocking: kind.severity() != ProblemSeverity::Warns,
            messages,
            message: message.into(),
            cause: None,
            remedies: Vec::new(),
        }
    }

    /// Adds a remedy to the list and to the message. Its description is [pluralized](pluralize) by
    /// the number of messages.
    ///
    /// ```
    /// use redrive_api::{Problem, ProblemKind, Remedy, SpecField};
    ///
    /// let message = "2 messages have a newer record";
    /// let problem = Problem::of(ProblemKind::NewerRecordSameKey, 2, message)
    ///     .with_remedy(Remedy::set("leave <it|them> out", [SpecField::SkipSuperseded.to(true)]));
    /// assert_eq!(
    ///     problem.message,
    ///     "2 messages have a newer record; to leave them out, create a DLQReplay with selection.skipSuperseded: true"
    /// );
    /// assert_eq!(problem.remedies[0].settings[0].as_flags(), "--skip-superseded");
    /// ```
    pub fn with_remedy(mut self, remedy: Remedy) -> Self {
        let remedy = Remedy {
            description: pluralize(self.messages, &remedy.description),
            ..remedy
        };
        self.cause.get_or_insert_with(|| self.message.clone());
        self.message += &format!("; {remedy}");
        self.remedies.push(remedy);
        self
    }

    pub fn is(&self, kind: ProblemKind) -> bool {
        self.name() == kind.name()
    }

    /// Whether the problem applies to the operation. A dismissal or a reopening sends nothing.
    pub fn concerns(&self, operation: Operation) -> bool {
        let scope = ProblemKind::named(self.name()).map(ProblemKind::scope);
        scope == Some(ProblemScope::Selection)
            || matches!(operation, Operation::Preview | Operation::Replay)
    }

    /// Whether a replay may go ahead although no user reads the problem. A kind that would block
    /// the whole replay is harmless where its rule only warns.
    pub fn is_harmless(&self) -> bool {
        let Some(kind) = ProblemKind::named(self.name()) else {
            return false;
        };
        let lacks_evidence =
            kind.scope() == ProblemScope::Replay && kind.severity() == ProblemSeverity::Blocks;
        !self.blocking && (lacks_evidence || kind.automatic_handling() == AutomaticHandling::Sends)
    }

    /// Whether the problem blocks, and every remedy for it needs another DLQReplay.
    pub fn needs_new_preview(&self) -> bool {
        // Neither an edit nor a selection can be corrected in place.
        let is_typed = self.is(ProblemKind::EditFailed) || self.is(ProblemKind::ExclusionUnused);
        self.blocking
            && (is_typed || !self.remedies.is_empty())
            && !self.remedies.iter().any(Remedy::keeps_preview)
    }

    /// Returns the text to show above the remedies.
    pub fn cause(&self) -> &str {
        self.cause.as_deref().unwrap_or(&self.message)
    }

    /// Returns the problem's name, also of a stored status that has it in `subtype`.
    pub fn name(&self) -> &str {
        self.subtype.as_deref().unwrap_or(&self.type_)
    }
}
