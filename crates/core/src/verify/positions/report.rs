//! Judges a mapping by its samples, and learns what identifies the queue's records. Pure.

use super::corrections::Trial;
use super::sample::{Candidate, Named, Sample, Support};
use super::{copies, labels};
use crate::api::dlq_query::Inference;
use crate::api::{DeadLetterFormat, HeaderMapping, RetryTopic};
use crate::format::Format;
use crate::format::infer::{self, InferenceGroup};
use crate::format::likeness::{Identifiers, Likeness};
use crate::kafka::LogRange;
use crate::kafka::offset_set::PartitionSets;
use crate::message::belonging::Match;
use crate::queue::positions::{Correction, MappingFault, PositionReport};
use crate::time::Millis;
use std::collections::{BTreeMap, BTreeSet};

const HOUR: Millis = 3_600_000;
/// Fewer samples can take a field such as the currency for an identifier.
const STABLE_AFTER: usize = 4;

pub struct Surroundings<'a> {
    pub group: &'a str,
    pub dead_letter_topic: &'a str,
    pub format: &'a Format,
    pub retry_topics: &'a [RetryTopic],
    /// The group's readable topics.
    pub logs: &'a BTreeMap<String, BTreeMap<i32, LogRange>>,
    /// Those of the topics and groups that the samples name which exist.
    pub real_topics: &'a BTreeSet<String>,
    pub groups: &'a BTreeSet<String>,
    /// Those of the groups whose members read a topic of the queue's group.
    pub other_readers: &'a BTreeSet<String>,
}

pub fn build(
    queue: &Surroundings<'_>,
    samples: &[Sample],
    previous: Option<&PositionReport>,
) -> PositionReport {
    let stated = labels::find(queue, samples);
    let (foreign, own): (Vec<_>, Vec<_>) = samples.iter().partition(|it| stated.is_foreign(it));
    let identifiers = identifiers(&own, previous);
    let confirmed = own.iter().filter(|sample| sample.is_confirmed()).count();
    let mut refuted: Vec<_> = own
        .iter()
        .copied()
        .filter(|it| is_refuted(it, &identifiers))
        .collect();

    let mut faults = stated.faults;
    let inferred = infer_mapping(queue, &own);
    let corrections = inferred
        .as_ref()
        .and_then(|mapping| corrections(queue, mapping, &own))
        .filter(|corrections| !corrections.is_empty());
    let has_wrong_positions = corrections.is_some() || is_mostly_wrong(queue, &own);
    match corrections {
        Some(corrections) => faults.push(MappingFault::WrongFields(corrections)),
        None if !refuted.is_empty() => faults.push(MappingFault::WrongRecords),
        None => faults.extend(copies::fault(queue, inferred.as_ref(), &own)),
    }
    let alters_messages =
        own.iter().any(copies::is_inexact) || faults.iter().any(copies::strips_by_accident);

    // Nothing shows for how long after the last wrong position the others stay wrong.
    let last_refuted = refuted
        .iter()
        .map(|sample| sample.dead_letter.timestamp)
        .max();
    let suspect_until = last_refuted.map(|time| (time.div_euclid(HOUR) + 2) * HOUR);
    let mut labels = stated.labels;
    // A quiet hour must not make the queue forget how its own dead letters are labeled.
    let known = previous.iter().flat_map(|report| &report.likeness.labels);
    for label in known {
        match labels.iter_mut().find(|new| new.place == label.place) {
            Some(new) => new.own.extend(label.own.iter().cloned()),
            None => labels.push(label.clone()),
        }
    }
    labels.sort_by(|a, b| a.place.cmp(&b.place));

    refuted.extend(foreign);
    let ids = refuted
        .iter()
        .map(|it| (it.dead_letter.partition, it.dead_letter.offset));
    PositionReport {
        likeness: Likeness {
            identifiers,
            labels,
            is_mapping_wrong: has_wrong_positions || alters_messages,
            suspect_until,
        },
        sampled: samples.len(),
        unreadable: Vec::new(),
        confirmed,
        faults,
        refuted: PartitionSets::from_pairs(ids),
        naming_group: stated.naming_group,
        possible_labels: stated.possible_labels,
    }
}

/// Keeps the previous ones for as long as they recognize every sample, because a change has the
/// whole queue counted again.
fn identifiers(samples: &[&Sample], previous: Option<&PositionReport>) -> Identifiers {
    let pairs: Vec<_> = samples
        .iter()
        .filter_map(|sample| Some((*sample, sample.original()?)))
        .filter(|(_, original)| !original.neighbors.is_empty())
        .collect();
    if let Some(previous) = previous
        && (previous.confirmed >= STABLE_AFTER || pairs.is_empty())
    {
        let known = &previous.likeness.identifiers;
        let recognizes = |(sample, original): &(&Sample, &Candidate)| {
            let best = if sample.compare(original).shares_value() {
                Match::Same
            } else {
                Match::Likely
            };
            let record = known.of_original(&original.original.record);
            Match::of(&known.of_copy(&sample.copy), &record) >= best
        };
        if pairs.iter().all(recognizes) {
            return known.clone();
        }
    }
    let comparisons: Vec<_> = pairs
        .iter()
        .map(|(sample, original)| sample.compare(original))
        .collect();
    Identifiers::learn(&Vec::from_iter(&comparisons))
}

/// An original that has expired refutes nothing, because another record can have its value.
fn is_refuted(sample: &Sample, identifiers: &Identifiers) -> bool {
    let named = match &sample.named {
        Named::Record(named) => named,
        Named::NeverExisted => return true,
        Named::Unreadable => return false,
    };
    let record = identifiers.of_original(&named.original.record);
    let has_other_marks = Match::of(&identifiers.of_copy(&sample.copy), &record) == Match::Other;
    let differs = match sample.named_support() {
        Support::Value => false,
        Support::Key => has_other_marks,
        Support::None => {
            has_other_marks
                || sample.fails_exact_check()
                || sample.compare(named).is_of_another_record()
        }
    };
    differs || sample.better_record().is_some()
}

/// If most originals are elsewhere, the other samples match by chance. After a migration they do
/// not, but then they are the newest. An exact copy cannot match by chance.
fn is_mostly_wrong(queue: &Surroundings<'_>, samples: &[&Sample]) -> bool {
    let times = |test: fn(&Sample) -> bool| -> Vec<Millis> {
        let matching = samples.iter().filter(|sample| test(sample));
        matching.map(|it| it.dead_letter.timestamp).collect()
    };
    let misplaced = times(|it| {
        !matches!(it.named, Named::Unreadable)
            && it.better_record().is_some()
            && !it.dead_letter.has_exact_value
    });
    let confirmed = times(Sample::is_confirmed);
    queue.format.name() == Some(DeadLetterFormat::Custom)
        && misplaced.len() > confirmed.len()
        && confirmed.iter().min() <= misplaced.iter().max()
}

/// Returns what `create` would infer, if the samples give reason to ask.
fn infer_mapping(queue: &Surroundings<'_>, samples: &[&Sample]) -> Option<HeaderMapping> {
    let has_doubt = |sample: &&Sample| {
        sample.better_record().is_some()
            || sample.fails_exact_check()
            || copies::may_be_misread(queue, sample)
    };
    if queue.format.name() != Some(DeadLetterFormat::Custom) || !samples.iter().any(has_doubt) {
        return None;
    }
    let located: Vec<_> = samples
        .iter()
        .filter_map(|sample| {
            Some((
                sample.raw.clone(),
                Some(sample.original()?.original.clone()),
            ))
        })
        .collect();
    let group = InferenceGroup {
        id: queue.group,
        sources: queue.logs,
        all: queue.groups,
    };
    match infer::infer(&group, &located) {
        Inference::Mapping(inferred) => Some(inferred.mapping),
        Inference::Refused(_) | Inference::OtherOwner => None,
    }
}

/// Returns the fields to change, if the inferred mapping names more of the originals than the
/// declared one does.
fn corrections(
    queue: &Surroundings<'_>,
    inferred: &HeaderMapping,
    samples: &[&Sample],
) -> Option<Vec<Correction>> {
    let declared = queue.format.mapping()?;
    declared.offset.as_ref()?;
    let located: Vec<_> = samples
        .iter()
        .filter_map(|sample| Some((*sample, sample.original()?.position())))
        .collect();
    let trial = Trial {
        dead_letter_topic: queue.dead_letter_topic,
        records: located.iter().map(|(it, _)| &it.raw.record).collect(),
    };
    let named = trial.positions(inferred).into_iter().zip(&located);
    let named = named.filter(|(position, (_, real))| position.as_ref() == Some(real));
    let confirmed = located.iter().filter(|(sample, _)| sample.is_confirmed());
    (named.count() > confirmed.count()).then(|| trial.corrections(declared, inferred))
}
