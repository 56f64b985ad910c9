//! The problems of a preview, each with the checkboxes that override it, if any. No I/O.

use super::view;
use crate::api::status;
use crate::format::text;
use redrive_api::{DLQReplaySpec, Preview, Problem, ProblemType};
use std::collections::BTreeSet;

pub struct ProblemView {
    pub title: String,
    pub message: String,
    pub blocks: bool,
    pub acknowledgments: Vec<Acknowledgment>,
    /// The source topic that the operator suspects was recreated.
    pub suspect_topic: Option<String>,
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
        message: view::sentence(&problem.message),
        blocks: problem.blocking,
        suspect_topic: suspect_topic(problem).map(String::from),
        acknowledgments: acknowledgments(problem, spec, preview),
    };
    let mut all: Vec<_> = preview.problems.iter().map(view).collect();
    all.sort_by_key(|view| (view.is_warning(), !view.is_unresolvable()));
    all
}

/// Turns `NoLiveConsumers` into "No live consumers", so the user can find the problem type in the docs.
fn title(problem: &Problem) -> String {
    let name = problem.type_.to_string();
    let spaced = name.chars().flat_map(|c| c.is_uppercase().then_some(' ').into_iter().chain(c.to_lowercase()));
    view::capitalize(spaced.collect::<String>().trim())
}

fn suspect_topic(problem: &Problem) -> Option<&str> {
    let (topic, _) = problem.message.split_once("spec.trustSources: [")?.1.split_once(']')?;
    (problem.type_ == ProblemType::SourceRecreated).then_some(topic)
}

fn acknowledgments(problem: &Problem, spec: &DLQReplaySpec, preview: &Preview) -> Vec<Acknowledgment> {
    let count = view::messages(problem.messages);
    let checkbox = |flag, label| vec![Acknowledgment { flag, value: None, label }];
    let includes_replayed = spec.selection.as_ref().is_some_and(|selection| selection.include_replayed);
    match problem.type_ {
        ProblemType::AlreadyReplayed if includes_replayed => {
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
pub fn sendable(preview: &Preview) -> String {
    let skipped = preview
        .problems
        .iter()
        .filter(|problem| problem.type_ == ProblemType::Superseded || status::is_skippable(problem, preview));
    let left = view::messages(preview.messages - skipped.clone().map(|problem| problem.messages).max().unwrap_or(0));
    if skipped.count() > 1 { format!("up to {left}") } else { left }
}
