//! The input and output of the rules that find problems.

use crate::api::text::pluralize;
use crate::api::{PreviewTarget, Problem, ProblemKind, Remedy, Selection, SpecField};
use crate::engine::canary::Policy;
use crate::kafka::offset_set::PartitionSets;
use crate::preview::observe::PreviewObservation;
use crate::preview::plan::input::PreviewRequest;
use crate::queue::routing::Routing;
use crate::queue::topics::TopicInfo;
use crate::scan::select::exclusion;
use crate::signed;

pub struct RuleInput<'a> {
    pub request: &'a PreviewRequest<'a>,
    pub observed: &'a PreviewObservation,
    pub targets: &'a [PreviewTarget],
    pub policy: Policy,
    pub settling_group: Option<&'a str>,
}

impl RuleInput<'_> {
    /// Whether the messages go to a scratch topic: one that the user has named, that is not their
    /// source, and that the queue's group does not read.
    pub fn is_scratch_copy(&self) -> bool {
        let Routing::Topic(target) = self.request.routing else {
            return false;
        };
        let group = self.request.group;
        let is_read = self.settling_group == Some(group)
            || (self.observed.readers.iter())
                .any(|reader| reader.group == group && reader.topics.contains(target));
        !is_read && !self.observed.is_source(target)
    }

    pub fn is_compacted(&self, topic: &str) -> bool {
        let info = self.observed.topics.get(topic);
        info.is_some_and(TopicInfo::is_compacted)
    }

    pub fn has_compacted_target(&self) -> bool {
        let mut targets = self.targets.iter();
        targets.any(|target| self.is_compacted(&target.topic))
    }

    /// Whether the user has asked for messages that may have been processed already.
    pub fn accepts_duplicates(&self) -> bool {
        let selection = self.request.spec.selection.as_ref();
        selection.is_some_and(Selection::may_resend)
    }
}

/// A problem that a rule has found. It starts with the remedies of its kind, and the rule adds
/// those that depend on what it saw.
pub struct Finding {
    pub kind: ProblemKind,
    pub problem: Problem,
    /// The dead letters of the affected messages. A problem with the whole replay has none.
    pub dead_letters: PartitionSets,
}

impl Finding {
    /// Creates a finding that names no dead letters, so none can be skipped or held for it.
    pub fn new(kind: ProblemKind, messages: u64, cause: String) -> Self {
        Self::build(kind, messages, PartitionSets::new(), cause)
    }

    pub fn of_messages(kind: ProblemKind, dead_letters: PartitionSets, cause: String) -> Self {
        Self::build(kind, dead_letters.count(), dead_letters, cause)
    }

    /// Returns `None` if there are no dead letters. `cause` receives their count, and is pluralized
    /// by it.
    pub fn if_any(
        kind: ProblemKind,
        dead_letters: &PartitionSets,
        cause: impl FnOnce(u64) -> String,
    ) -> Option<Self> {
        let count = dead_letters.count();
        (count > 0)
            .then(|| Self::of_messages(kind, dead_letters.clone(), pluralize(count, &cause(count))))
    }

    fn build(kind: ProblemKind, messages: u64, dead_letters: PartitionSets, cause: String) -> Self {
        let problem = Problem::of(kind, signed(messages), cause);
        let remedies = kind.remedies(|| exclusion(&dead_letters));
        Self {
            kind,
            problem: remedies.into_iter().fold(problem, Problem::with_remedy),
            dead_letters,
        }
    }

    pub fn with_remedy(self, remedy: Remedy) -> Self {
        Self {
            problem: self.problem.with_remedy(remedy),
            ..self
        }
    }

    /// Keeps the finding from blocking a user's replay. An automatic one still leaves out its
    /// messages.
    pub fn only_warn_if(mut self, is_harmless: bool) -> Self {
        self.problem.blocking &= !is_harmless;
        self
    }

    /// Adds the remedy that excludes the dead letters from the selection.
    pub fn with_exclusion(self) -> Self {
        let remedy = exclusion(&self.dead_letters);
        self.with_remedy(remedy)
    }

    /// Returns the problem as a warning, without the remedies that would only leave its messages
    /// out in another way.
    pub fn as_skipped(&self) -> Problem {
        let excludes = |remedy: &Remedy| {
            let mut settings = remedy.settings.iter();
            settings.any(|setting| setting.field == SpecField::ExcludeOffsets)
        };
        let warning = Problem {
            blocking: false,
            ..Problem::of(self.kind, self.problem.messages, self.problem.cause())
        };
        let remedies = self
            .problem
            .remedies
            .iter()
            .filter(|remedy| !excludes(remedy));
        remedies.cloned().fold(warning, Problem::with_remedy)
    }
}

/// Builds one finding if `count` is not zero.
pub(super) fn if_any(count: u64, build: impl FnOnce(u64) -> Finding) -> Vec<Finding> {
    if count == 0 {
        Vec::new()
    } else {
        vec![build(count)]
    }
}

pub(super) fn intersection(first: &PartitionSets, second: &PartitionSets) -> PartitionSets {
    let mut only_first = first.clone();
    only_first.subtract(second);
    let mut both = first.clone();
    both.subtract(&only_first);
    both
}
