//! The problems of a preview, each with the decision that gets past it, if there is one. Pure.

use super::view;
use crate::api::status;
use crate::format::text;
use redrive_api::{DLQReplaySpec, Preview, Problem, ProblemType};
use std::collections::BTreeSet;

pub struct Told {
    pub title: String,
    pub message: String,
    pub blocks: bool,
    pub decisions: Vec<Decision>,
    /// The source topic that is only guessed to be made anew.
    pub doubted: Option<String>,
}

/// A box that has to be ticked.
pub struct Decision {
    /// The plugin's flag for it; empty where it only says "I have seen this".
    pub flag: &'static str,
    pub value: Option<String>,
    pub label: String,
}

impl Told {
    pub fn is_dead_end(&self) -> bool {
        self.blocks && self.decisions.is_empty()
    }

    pub fn is_warning(&self) -> bool {
        !self.blocks && self.decisions.is_empty()
    }
}

pub fn of(spec: &DLQReplaySpec, preview: &Preview) -> Vec<Told> {
    let told = |problem: &Problem| Told {
        title: title(problem),
        message: view::sentence(&problem.message),
        blocks: problem.blocking,
        doubted: doubted(problem).map(String::from),
        decisions: decisions(problem, spec, preview),
    };
    let mut all: Vec<_> = preview.problems.iter().map(told).collect();
    all.sort_by_key(|told| (told.is_warning(), !told.is_dead_end()));
    all
}

/// `NoLiveConsumers` reads "No live consumers", and is found in the docs by that name.
fn title(problem: &Problem) -> String {
    let name = problem.type_.to_string();
    let spaced = name.chars().flat_map(|c| c.is_uppercase().then_some(' ').into_iter().chain(c.to_lowercase()));
    view::capital(spaced.collect::<String>().trim())
}

fn doubted(problem: &Problem) -> Option<&str> {
    let (topic, _) = problem.message.split_once("spec.trustSources: [")?.1.split_once(']')?;
    (problem.type_ == ProblemType::SourceRecreated).then_some(topic)
}

fn decisions(problem: &Problem, spec: &DLQReplaySpec, preview: &Preview) -> Vec<Decision> {
    let (count, one) = (view::messages(problem.messages), |flag, label| vec![Decision { flag, value: None, label }]);
    let sends_again = spec.selection.as_ref().is_some_and(|selection| selection.include_replayed);
    match problem.type_ {
        ProblemType::AlreadyReplayed if sends_again => {
            one("", format!("Send {count} that had been dealt with already"))
        }
        _ if !problem.blocking => Vec::new(),
        ProblemType::OtherReaders => other_readers(problem, preview),
        _ if status::is_skippable(problem, preview) => {
            one("skip-unsendable", format!("Leave {count} in the queue, and send the others"))
        }
        _ => Vec::new(),
    }
}

/// Only the problem's message tells the other readers from the group that is meant, and from those allowed already.
fn other_readers(problem: &Problem, preview: &Preview) -> Vec<Decision> {
    let readers = preview.targets.iter().flat_map(|target| &target.groups).map(|group| &group.group_id);
    let named: BTreeSet<_> = readers.filter(|group| problem.message.contains(&format!(" {group} ("))).collect();
    let allow = |group: &String| {
        let label = format!("{group} may get these messages too");
        Decision { flag: "allow-reader", value: Some(group.clone()), label }
    };
    named.into_iter().map(allow).collect()
}

/// The decisions for a command, each with a space before it.
pub fn as_flags(problems: &[Told]) -> String {
    let flag = |decision: &Decision| match &decision.value {
        Some(value) => format!(" --{}={}", decision.flag, text::quoted(value)),
        None => format!(" --{}", decision.flag),
    };
    let decisions = problems.iter().flat_map(|told| &told.decisions).filter(|decision| !decision.flag.is_empty());
    decisions.map(flag).collect::<BTreeSet<_>>().into_iter().collect()
}

/// What is left without the messages that can't be sent. Two problems may be about the same ones.
pub fn sendable(preview: &Preview) -> String {
    let skipped =
        preview.problems.iter().filter(|of| of.type_ == ProblemType::Superseded || status::is_skippable(of, preview));
    let left = view::messages(preview.messages - skipped.clone().map(|problem| problem.messages).max().unwrap_or(0));
    if skipped.count() > 1 { format!("up to {left}") } else { left }
}
