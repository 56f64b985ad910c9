//! The problems of a preview, each with the checkboxes that override it, if any. No I/O.

use super::view;
use crate::api::status::{self, Subtype};
use crate::views::text;
use redrive_api::{DLQReplaySpec, KeyHash, Preview, Problem, ProblemType};
use std::collections::BTreeSet;

pub const KEY_HASHES: [KeyHash; 3] = [KeyHash::Murmur2, KeyHash::Crc32, KeyHash::Fnv1a];

pub struct ProblemView {
    pub title: String,
    pub message: String,
    pub blocks: bool,
    pub acknowledgments: Vec<Acknowledgment>,
    pub fixes: Vec<Fix>,
}

/// A button that previews again with changed settings.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Fix {
    pub label: String,
    /// The name and value of each form field.
    pub fields: Vec<(&'static str, String)>,
    /// The name and label of a field for the user to fill in.
    pub input: Option<(&'static str, &'static str)>,
}

/// A checkbox that the user must check before starting.
pub struct Acknowledgment {
    /// The equivalent plugin flag. Empty if the checkbox only confirms that the user has seen the problem.
    pub flag: &'static str,
    pub value: Option<String>,
    pub label: String,
}

impl ProblemView {
    pub fn is_unresolvable(&self) -> bool {
        self.blocks && self.acknowledgments.is_empty()
    }

    pub fn is_warning(&self) -> bool {
        !self.blocks && self.acknowledgments.is_empty()
    }
}

pub fn list(spec: &DLQReplaySpec, preview: &Preview) -> Vec<ProblemView> {
    let view = |problem: &Problem| ProblemView {
        title: title(problem),
        message: message(problem),
        blocks: problem.blocking,
        fixes: fixes(problem, spec),
        acknowledgments: acknowledgments(problem, spec, preview),
    };
    let mut all: Vec<_> =
        preview.problems.iter().filter(|problem| !is_about_received(problem, preview)).map(view).collect();
    all.sort_by_key(|view| (view.is_warning(), !view.is_unresolvable()));
    all
}

/// Turns `NoLiveConsumers` into "No live consumers", so the user can find the problem type in the docs.
fn title(problem: &Problem) -> String {
    let name = problem.name();
    let spaced = name.chars().flat_map(|c| c.is_uppercase().then_some(' ').into_iter().chain(c.to_lowercase()));
    view::capitalize(spaced.collect::<String>().trim())
}

/// Returns the operator's message, without a remedy in YAML that a button replaces.
fn message(problem: &Problem) -> String {
    if let Some(cause) = without_remedy(problem) {
        return cause;
    }
    match problem.message.rsplit_once("; ") {
        Some((cause, remedy)) if remedy.contains("target.") && !partitioning_fixes(problem).is_empty() => {
            format!("{}.", view::sentence(cause))
        }
        _ => view::sentence(&problem.message),
    }
}

/// Returns `None` unless the page has a control for the subtype's remedy.
fn without_remedy(problem: &Problem) -> Option<String> {
    let text = &problem.message;
    let (cause, addition) = match Subtype::of(problem)? {
        Subtype::InexactCopy => (text.split_once(". Inspect")?.0, "Inspect the copies before you send them.".into()),
        Subtype::NotCommitted => (text.split_once(", or leave")?.0, "Then refresh the preview.".into()),
        Subtype::BelowCommitInterval => (text.split_once("; ")?.0, String::new()),
        Subtype::NoCoordinates => {
            let topics = text.split_once(" (").map(|(_, topics)| view::capitalize(&topics.replace(')', ".")));
            (text.split_once("; ")?.0, topics.unwrap_or_default())
        }
        Subtype::InternalTopic | Subtype::RetryTopicsUnknown => return None,
    };
    Some(format!("{}. {addition}", view::sentence(cause)).trim_end().into())
}

fn subtype_fix(subtype: Subtype, problem: &Problem) -> Option<Fix> {
    let (label, fields, input) = match subtype {
        Subtype::InexactCopy if problem.blocking => {
            ("Send the copies anyway: preview again".into(), vec![("allow-inexact-copies", "on".into())], None)
        }
        Subtype::NoCoordinates => ("Preview with this target".into(), Vec::new(), Some(("to", "Send to topic"))),
        Subtype::BelowCommitInterval => {
            // The operator names the queue's default, which a user who may not get the queue cannot work out.
            let (_, suggested) = problem.message.split_once("canary.stepTimeoutSeconds: ")?;
            let seconds = suggested.split(|c: char| !c.is_ascii_digit()).next()?;
            (format!("Wait {seconds} s for each step: preview again"), vec![("step-timeout", seconds.into())], None)
        }
        _ => return None,
    };
    Some(Fix { label, fields, input })
}

/// The page builds that warning from `preview.received`, with a button.
fn is_about_received(problem: &Problem, preview: &Preview) -> bool {
    preview.received.is_some()
        && !problem.blocking
        && problem.message.contains("of the messages since, through the replay")
}

fn fixes(problem: &Problem, spec: &DLQReplaySpec) -> Vec<Fix> {
    if let Some(subtype) = Subtype::of(problem) {
        return Vec::from_iter(subtype_fix(subtype, problem));
    }
    let skips_superseded = spec.selection.as_ref().is_some_and(|selection| selection.skip_superseded);
    match problem.type_ {
        ProblemType::SourceRecreated => Vec::from_iter(trust_fix(problem)),
        ProblemType::NewerRecordSameKey if !skips_superseded => vec![Fix {
            label: "Leave out superseded messages: preview again".into(),
            fields: vec![("skip-superseded", "on".into())],
            input: None,
        }],
        _ => partitioning_fixes(problem),
    }
}

fn trust_fix(problem: &Problem) -> Option<Fix> {
    let (topic, _) = problem.message.split_once("spec.trustSources: [")?.1.split_once(']')?;
    Some(Fix {
        label: format!("{topic} is the same topic: preview again"),
        fields: vec![("trust-source", topic.into())],
        input: None,
    })
}

/// Only the problem's message names the producer's hash. If it names none, the user chooses by client library.
fn partitioning_fixes(problem: &Problem) -> Vec<Fix> {
    let is_partitioning = matches!(problem.type_, ProblemType::PartitionsDiffer | ProblemType::KeyHashDiffers);
    if !is_partitioning || !problem.message.contains("target.keyHash") {
        return Vec::new();
    }
    let fix = |hash: KeyHash| {
        let mut fields = vec![("key-hash", format!("{hash:?}"))];
        if problem.message.contains("target.partitioning: Key") {
            fields.push(("partitioning", "key".into()));
        }
        let clients = match hash {
            KeyHash::Murmur2 => "Java, KafkaJS",
            KeyHash::Crc32 => "librdkafka",
            KeyHash::Fnv1a => "Sarama",
        };
        Fix { label: format!("Partition by key with {hash:?} ({clients})…"), fields, input: None }
    };
    match KEY_HASHES.into_iter().find(|hash| problem.message.contains(&format!("target.keyHash: {hash:?}"))) {
        Some(hash) => vec![fix(hash)],
        None => KEY_HASHES.map(fix).into(),
    }
}

fn acknowledgments(problem: &Problem, spec: &DLQReplaySpec, preview: &Preview) -> Vec<Acknowledgment> {
    let count = view::messages(problem.messages);
    let checkbox = |flag, label| vec![Acknowledgment { flag, value: None, label }];
    let includes_replayed = spec.selection.as_ref().is_some_and(|selection| selection.include_replayed);
    match problem.type_ {
        ProblemType::AlreadyReplayed if includes_replayed && problem.subtype.is_none() => {
            checkbox("", format!("Send {count} already replayed or dismissed"))
        }
        _ if !problem.blocking => Vec::new(),
        ProblemType::OtherReaders => other_readers(problem, preview),
        _ if status::is_skippable(problem, preview) => {
            checkbox("skip-unsendable", format!("Leave {count} in the queue, and send the others"))
        }
        _ => Vec::new(),
    }
}

/// Only the problem's message distinguishes the other readers from the intended group and those already allowed.
fn other_readers(problem: &Problem, preview: &Preview) -> Vec<Acknowledgment> {
    let readers = preview.targets.iter().flat_map(|target| &target.groups).map(|group| &group.group_id);
    let named: BTreeSet<_> = readers.filter(|group| problem.message.contains(&format!(" {group} ("))).collect();
    let allow = |group: &String| {
        let label = format!("Allow {group} to receive these messages too");
        Acknowledgment { flag: "allow-reader", value: Some(group.clone()), label }
    };
    named.into_iter().map(allow).collect()
}

/// Formats the acknowledgments as plugin flags, each with a leading space.
pub fn as_flags(problems: &[ProblemView]) -> String {
    let flag = |acknowledgment: &Acknowledgment| match &acknowledgment.value {
        Some(value) => format!(" --{}={}", acknowledgment.flag, text::shell_quote(value)),
        None => format!(" --{}", acknowledgment.flag),
    };
    let acknowledgments =
        problems.iter().flat_map(|view| &view.acknowledgments).filter(|acknowledgment| !acknowledgment.flag.is_empty());
    acknowledgments.map(flag).collect::<BTreeSet<_>>().into_iter().collect()
}

/// Formats the number of sendable messages. With several problems this is an upper bound, because they can overlap.
pub fn sendable(spec: &DLQReplaySpec, preview: &Preview) -> String {
    let skips_unchanged = spec.edit.as_ref().is_some_and(|edit| edit.skip_unchanged);
    let unchanged = preview.edit.as_ref().filter(|_| skips_unchanged).map_or(0, |edit| edit.unchanged);
    let skipped = preview
        .problems
        .iter()
        .filter(|problem| problem.type_ == ProblemType::Superseded || status::is_skippable(problem, preview));
    let most_skipped = skipped.clone().map(|problem| problem.messages).max().unwrap_or(0);
    let left = view::messages((preview.messages - unchanged - most_skipped).max(0));
    if skipped.count() > 1 { format!("up to {left}") } else { left }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fields(type_: ProblemType, message: &str) -> Vec<String> {
        let fixes = fixes(&Problem::new(type_, 12, message), &DLQReplaySpec::preview_of("orders"));
        fixes.into_iter().flat_map(|fix| fix.fields).map(|(name, value)| format!("{name}={value}")).collect()
    }

    #[test]
    fn partitioning_warning_offers_its_fix_instead_of_yaml() {
        let text = "keys would move; create a DLQReplay with target.partitioning: Key and target.keyHash: Crc32";
        assert_eq!(fields(ProblemType::PartitionsDiffer, text), ["key-hash=Crc32", "partitioning=key"]);
        assert_eq!(message(&Problem::new(ProblemType::PartitionsDiffer, 12, text)), "Keys would move.");
        assert_eq!(fields(ProblemType::KeyHashDiffers, "wrong hash; use target.keyHash: Fnv1a"), ["key-hash=Fnv1a"]);
    }

    #[test]
    fn ambiguous_hash_is_left_to_the_user() {
        let fields = fields(ProblemType::PartitionsDiffer, "keys would move; use the target.keyHash of its producers");
        assert_eq!(fields, ["key-hash=Murmur2", "key-hash=Crc32", "key-hash=Fnv1a"]);
    }

    #[test]
    fn short_step_timeout_offers_the_default_instead_of_yaml() {
        let text = "a step would time out; create a DLQReplay with canary.stepTimeoutSeconds: 150";
        let subtype = Some("BelowCommitInterval".into());
        let problem = Problem { subtype, ..Problem::new(ProblemType::StepTimeoutShort, 12, text) };
        assert_eq!(message(&problem), "A step would time out.");
        assert_eq!(fixes(&problem, &DLQReplaySpec::preview_of("orders"))[0].fields, [("step-timeout", "150".into())]);
    }

    #[test]
    fn unknown_partitioner_has_no_fix() {
        assert!(fields(ProblemType::KeyHashDiffers, "the partitioning matches no known hash").is_empty());
    }
}
