//! Finds the places in which samples state their topic or their group, although the mapping does
//! not read them. Pure.

use super::report::Surroundings;
use super::sample::{Sample, Support};
use crate::api::{FieldEncoding, HeaderMapping};
use crate::format::Format;
use crate::format::infer::Place;
use crate::format::likeness::Label;
use crate::kafka::offset_set::PartitionSets;
use crate::message::Answer;
use crate::queue::positions::MappingFault;
use crate::queue::related::names::is_named_for_failures_of;
use crate::queue::related::names::{says_dead_letters, says_retry};
use std::collections::BTreeSet;

const ORIGIN: &[&str] = &["origin", "orig", "source", "src"];
const GROUP: &[&str] = &["group"];
const WRITER: &[&str] = &["app", "application", "by", "consumer", "owner", "service"];
const MAX_TOPIC_NAMES: usize = 32;

#[derive(Default)]
pub struct Stated {
    pub labels: Vec<Label>,
    pub faults: Vec<MappingFault>,
    pub naming_group: PartitionSets,
    pub possible_labels: Vec<Place>,
}

impl Stated {
    pub fn is_foreign(&self, sample: &Sample) -> bool {
        self.labels.iter().any(|label| {
            let place = sample
                .raw
                .places()
                .find(|place| place.name() == label.place);
            place
                .and_then(|place| sample.raw.text(place))
                .is_some_and(|text| !label.is_own(text))
        })
    }
}

/// Returns the names that may be other topics than the mapping's constant.
pub fn other_topic_names(format: &Format, samples: &[Sample]) -> BTreeSet<String> {
    let Some(constant) = format.mapping().and_then(constant_topic) else {
        return BTreeSet::new();
    };
    let mut names = BTreeSet::new();
    for sample in samples {
        let places = sample
            .raw
            .places()
            .filter(|place| may_state_topic(sample, place));
        names.extend(places.filter_map(|place| sample.raw.topic_in(place)));
    }
    names.remove(constant);
    names
        .into_iter()
        .take(MAX_TOPIC_NAMES)
        .map(str::to_owned)
        .collect()
}

/// Returns the texts that may be the ID of the group that failed.
pub fn possible_group_names<'s>(format: &Format, samples: &'s [Sample]) -> BTreeSet<&'s str> {
    let Some(mapping) = format.mapping() else {
        return BTreeSet::new();
    };
    let mut names = BTreeSet::new();
    for place in places_to_read(mapping, samples) {
        if may_state_group(mapping, place) {
            names.extend(samples.iter().filter_map(|sample| sample.raw.text(place)));
        }
    }
    names
}

pub fn find(queue: &Surroundings<'_>, samples: &[Sample]) -> Stated {
    let mut stated = Stated::default();
    let Some(mapping) = queue.format.mapping() else {
        return stated;
    };
    let has_owner =
        |sample: &Sample| queue.format.names_owner(&sample.copy, queue.group) == Answer::Yes;
    for place in places_to_read(mapping, samples) {
        if let Some(constant) = constant_topic(mapping) {
            stated.add_topic(queue, constant, place, samples);
        }
        if may_state_group(mapping, place) && !samples.iter().any(has_owner) {
            stated.add_group(queue, mapping, place, samples);
        }
    }
    stated
}

impl Stated {
    fn add_topic(
        &mut self,
        queue: &Surroundings<'_>,
        constant: &str,
        place: &Place,
        samples: &[Sample],
    ) {
        let is_part_of_chain = |topic: &str| {
            topic == queue.dead_letter_topic
                || says_retry(topic)
                || says_dead_letters(topic)
                || is_named_for_failures_of(topic, constant)
                || queue.retry_topics.iter().any(|retry| retry.name == topic)
        };
        let (mut names_constant, mut names_other, mut is_about_source) = (false, false, false);
        let mut own = BTreeSet::from([constant.to_owned()]);
        for sample in samples
            .iter()
            .filter(|sample| may_state_topic(sample, place))
        {
            match sample.raw.topic_in(place) {
                Some(topic) if topic == constant => names_constant |= sample.is_confirmed(),
                Some(topic) if is_part_of_chain(topic) => _ = own.insert(topic.to_owned()),
                Some(topic) if queue.real_topics.contains(topic) => {
                    names_other = true;
                    // A header may also name the topic that the application writes to.
                    is_about_source |= sample.raw.is_about_topic(place)
                        && (place.says(ORIGIN)
                            || topic.contains(constant)
                            || is_unlike_record(sample));
                }
                _ => {}
            }
        }
        if !names_constant && !is_about_source {
            return;
        }
        own.extend(queue.retry_topics.iter().map(|retry| retry.name.clone()));
        self.labels.push(Label {
            place: place.name().into(),
            own,
        });
        if names_other {
            self.faults
                .push(MappingFault::OtherTopic(place.name().into()));
        }
    }

    fn add_group(
        &mut self,
        queue: &Surroundings<'_>,
        mapping: &HeaderMapping,
        place: &Place,
        samples: &[Sample],
    ) {
        let names: BTreeSet<_> = samples
            .iter()
            .filter_map(|sample| sample.raw.text(place))
            .collect();
        let is_own = |name: &str| {
            name.strip_prefix(queue.group)
                .is_some_and(|rest| rest.is_empty() || says_retry(rest))
                || queue
                    .retry_topics
                    .iter()
                    .any(|retry| retry.group_id == name)
        };
        // A service named `billing` may have had a group of that name before `billing-v2`.
        let is_known_group = |name: &&str| {
            if place.says(GROUP) {
                queue.groups.contains(*name)
            } else {
                queue.other_readers.contains(*name) && !queue.group.contains(name)
            }
        };
        let own_sample = samples
            .iter()
            .find(|sample| sample.raw.text(place).is_some_and(is_own));
        if let Some(sample) = own_sample {
            sample.dead_letter.id().add_to(&mut self.naming_group);
        } else if !names.iter().any(is_known_group) {
            self.possible_labels.push(place.clone());
            return;
        }
        // Kafka does not list a group that has expired or that ACLs hide, so any other name counts.
        let names_other = names.iter().any(|name| !is_own(name));
        let mut own: BTreeSet<_> = names.into_iter().filter(|name| is_own(name)).collect();
        own.insert(queue.group);
        own.extend(
            queue
                .retry_topics
                .iter()
                .map(|retry| retry.group_id.as_str()),
        );
        let own = own.into_iter().map(str::to_owned).collect();
        self.labels.push(Label {
            place: place.name().into(),
            own,
        });
        let place = place.name().to_owned();
        if own_sample.is_none() {
            self.faults.push(MappingFault::OnlyOtherGroups(place));
        } else if names_other {
            self.faults.push(MappingFault::OtherGroup(place));
        } else if mapping.owner.is_some() {
            self.faults.push(MappingFault::OwnerElsewhere(place));
        }
    }
}

fn places_to_read<'s>(mapping: &HeaderMapping, samples: &'s [Sample]) -> BTreeSet<&'s Place> {
    let mut places: BTreeSet<_> = samples
        .iter()
        .flat_map(|sample| sample.raw.places())
        .collect();
    places.retain(|place| is_context(mapping, place, samples));
    places
}

/// A group can have the name of its topic.
fn may_state_group(mapping: &HeaderMapping, place: &Place) -> bool {
    let topic_header = mapping.topic.as_ref().and_then(|it| it.header.as_deref());
    place.says(GROUP) || (place.says(WRITER) && topic_header != Some(place.name()))
}

fn constant_topic(mapping: &HeaderMapping) -> Option<&str> {
    mapping.topic.as_ref()?.value.as_deref()
}

fn may_state_topic(sample: &Sample, place: &Place) -> bool {
    sample.raw.is_about_topic(place) || place.says(ORIGIN)
}

fn is_unlike_record(sample: &Sample) -> bool {
    let is_copy = |named| sample.copy.value.is_some() && !sample.compare(named).is_error_report;
    sample.named_record().is_some_and(is_copy) && sample.named_support() == Support::None
}

/// Whether the writer of the dead letters added it. A message's own header can name any topic or
/// group. Without a record to show that, only a name such as `original-topic` counts, or one such
/// as `consumer-group` that has the group's ID.
fn is_context(mapping: &HeaderMapping, place: &Place, samples: &[Sample]) -> bool {
    match place {
        Place::Header(name) => {
            let candidates = samples
                .iter()
                .filter_map(|it| it.original().or(it.named_record()));
            let records: Vec<_> = candidates.map(|it| &it.original.record).collect();
            let has_group = |it: &Sample| it.raw.text(place) == Some(it.dead_letter.group.as_str());
            let names_group = place.says(GROUP) && samples.iter().any(has_group);
            records.iter().all(|record| record.header(name).is_none())
                && (!records.is_empty() || place.says(ORIGIN) || names_group)
        }
        Place::Path(path) => mapping.envelope.as_ref().is_some_and(|envelope| {
            envelope.value.as_ref().is_none_or(|value| {
                let is_inside = format!("{path}.").starts_with(&format!("{}.", value.path));
                is_inside == (value.encoding == FieldEncoding::Surrounding)
            }) && envelope
                .headers
                .as_ref()
                .is_none_or(|headers| !path.starts_with(headers))
        }),
    }
}
