//! The problem with copies that lack the headers of their originals.

use super::rule::{Finding, RuleInput};
use crate::api::{ProblemKind, Remedy};
use crate::kafka::offset_set::PartitionSets;
use std::collections::BTreeMap;

/// What the records that a source still has say about the lost headers, the most alarming last.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum HeaderNeed {
    None,
    Unknown,
    Likely,
}

pub(super) fn headers_lost(input: &RuleInput<'_>) -> Vec<Finding> {
    let mut by_need = copies_by_need(input);
    // Many formats never copy headers, so their absence alone must not hold every message.
    if input.observed.application.is_some() {
        by_need.remove(&HeaderNeed::None);
    }
    let findings = by_need.iter().rev();
    findings
        .filter_map(|(need, copies)| finding(input, *need, copies))
        .collect()
}

fn finding(input: &RuleInput<'_>, need: HeaderNeed, copies: &PartitionSets) -> Option<Finding> {
    let replaced = &input.observed.scan.positions.replaced_with_embedded;
    let replaced = match replaced.intersection(copies).count() {
        0 => String::new(),
        replaced => format!("; for {replaced} of them, the topic was recreated"),
    };
    let evidence = match need {
        HeaderNeed::None => "",
        HeaderNeed::Unknown => ". The source has no record left to show whether consumers need any",
        HeaderNeed::Likely => ". The source's other records have headers that consumers may need",
    };
    let found = Finding::if_any(ProblemKind::HeadersLost, copies, |count| {
        format!(
            "{count} <message is|messages are> no longer in <its|their> source topic and would be \
             sent from the payload embedded in the dead letter, without <its|their> \
             headers{replaced}{evidence}"
        )
    })?;
    if need == HeaderNeed::None || input.is_scratch_copy() {
        return Some(found.only_warn_if(true));
    }
    let remedy = Remedy::manual("have the producer send <it|them> again");
    Some(found.with_remedy(remedy).with_exclusion())
}

fn copies_by_need(input: &RuleInput<'_>) -> BTreeMap<HeaderNeed, PartitionSets> {
    let scan = &input.observed.scan;
    let copies = scan.without_headers(&input.observed.format);
    let mut by_need = BTreeMap::<HeaderNeed, PartitionSets>::new();
    let mut add = |need, dead_letters: &PartitionSets| {
        by_need
            .entry(need)
            .or_default()
            .add(&copies.intersection(dead_letters));
    };
    for (source, dead_letters) in scan.by_main_source().iter() {
        add(need_in(input, &source.topic), dead_letters);
    }
    for (topic, dead_letters) in &scan.with_topic_only {
        add(need_in(input, topic), dead_letters);
    }
    // A message without a topic may have come from any that the group reads.
    let sources = input
        .observed
        .application
        .iter()
        .flat_map(|application| &application.main_sources);
    let need = sources.map(|topic| need_in(input, topic)).max();
    add(need.unwrap_or(HeaderNeed::Unknown), &scan.without_topic());
    by_need
}

/// A header is not missed if the edit sets or removes it.
fn need_in(input: &RuleInput<'_>, topic: &str) -> HeaderNeed {
    let is_edited = |name: &String| {
        input.request.spec.edit.as_ref().is_some_and(|edit| {
            edit.remove_headers.contains(name)
                || edit.set_headers.iter().any(|header| header.name == *name)
        })
    };
    match input.observed.source_headers.get(topic) {
        None => HeaderNeed::Unknown,
        Some(names) if names.iter().all(is_edited) => HeaderNeed::None,
        Some(_) => HeaderNeed::Likely,
    }
}
