//! Infers the mapping of home-made dead letters from samples and their originals. Pure.
//!
//! Names only suggest what a header or field means. It is mapped if its value is that of the
//! original: its topic, its offset, its key or its bytes. Whatever the original has too belongs to
//! the message, and is never taken for context.

mod errors;
mod sample;
#[cfg(test)]
mod tests;
mod unverified;

use self::sample::{Carrier, OFFSET, PARTITION, Place, TOPIC};
pub use self::sample::{Original, SampledRecord, neighbors};
use super::json::{self, Object};
use super::mapped::number;
use crate::api::dlq_query::{Inference, InferredMapping};
use crate::api::{
    CopyFidelity, DeadLetterTime, Envelope, EnvelopeField, FieldEncoding, HeaderMapping,
    NumberEncoding, NumberHeader, OwnerHeader, Pick, TopicHeader,
};
use crate::format::REDRIVE_PREFIX;
use crate::kafka::Coordinates;
use crate::kafka::LogRange;
use crate::kafka::record::{Header, Record};
use std::collections::{BTreeMap, BTreeSet};

const OWNER: &[&str] = &[
    "group",
    "consumer",
    "application",
    "app",
    "service",
    "owner",
];
const MAX_STRIPPED: usize = 32;

pub struct InferenceGroup<'a> {
    pub id: &'a str,
    /// The topics that the group reads.
    pub sources: &'a BTreeMap<String, BTreeMap<i32, LogRange>>,
    /// The IDs of all groups on the cluster.
    pub all: &'a BTreeSet<String>,
}

/// A sampled dead letter, and its original if that was found.
pub type Located = (SampledRecord, Option<Original>);

type Pair<'a> = (&'a SampledRecord, &'a Original);

pub fn infer(group: &InferenceGroup<'_>, located: &[Located]) -> Inference {
    let owner_places = owner_places(group, located);
    let own: Vec<_> = located
        .iter()
        .filter(|located| !is_foreign(group, &owner_places, located))
        .collect();
    if own.is_empty() {
        return Inference::OtherOwner;
    }
    let samples: Vec<_> = own.iter().map(|(sample, _)| sample).collect();
    let pairs: Vec<_> = own
        .iter()
        .filter_map(|(sample, original)| Some((sample, original.as_ref()?)))
        .collect();
    let inferred = if pairs.is_empty() {
        unverified::mapping(group, &samples)
            .map(|mapping| (mapping, Vec::new()))
            .ok_or_else(|| nothing_to_replay(group, &samples))
    } else {
        verified(group, &samples, pairs)
    };
    match inferred {
        Ok((mapping, found)) => {
            let is_shared = own.len() < located.len() && !mapping.has_owner();
            let source_topics = if is_shared {
                group.sources.keys().cloned().collect()
            } else {
                Vec::new()
            };
            let unmatched = samples
                .iter()
                .find(|sample| !found.iter().any(|other| std::ptr::eq(**sample, *other)));
            Inference::Mapping(Box::new(InferredMapping {
                mapping,
                sampled: samples.len(),
                found: found.len(),
                unmatched: unmatched
                    .map(|sample| format!("{}@{}", sample.record.partition, sample.record.offset)),
                source_topics,
                other_readers: Vec::new(),
            }))
        }
        Err(cause) => Inference::Refused(cause),
    }
}

/// Whether an older dead letter describes its failure in other places than all the newer ones, as
/// after a change of format.
pub fn has_other_shape(older: &SampledRecord, newer: &[SampledRecord]) -> bool {
    fn shape(sample: &SampledRecord) -> BTreeSet<&Place> {
        sample
            .places()
            .filter(|place| errors::is_error(place) || place.says(TOPIC) || place.says(OFFSET))
            .collect()
    }
    newer.iter().all(|sample| shape(sample) != shape(older))
}

/// Returns the places in which the writer of some dead letter named the group.
fn owner_places<'l>(group: &InferenceGroup<'_>, located: &'l [Located]) -> BTreeSet<&'l Place> {
    let mut places = BTreeSet::new();
    for (sample, original) in located {
        let Some(original) = original else { continue };
        let carrier = sample.carriers(&original.record).next();
        places.extend(sample.places().filter(|place| {
            place.says(OWNER)
                && sample.text(place) == Some(group.id)
                && is_context(place, carrier, &[(sample, original)])
        }));
    }
    places
}

/// Whether it names another owner, or a topic that the group does not read. The message's own
/// fields do not count.
fn is_foreign(
    group: &InferenceGroup<'_>,
    owner_places: &BTreeSet<&Place>,
    (sample, original): &Located,
) -> bool {
    let carrier = original
        .as_ref()
        .and_then(|original| sample.carriers(&original.record).next());
    let originals = Vec::from_iter(original.as_ref().map(|original| (sample, original)));
    let mut places = sample
        .places()
        .filter(|place| is_context(place, carrier, &originals));
    let names_other_group = |place: &Place| {
        sample
            .text(place)
            .filter(|name| *name != group.id)
            .is_some_and(|name| {
                owner_places.contains(place) || (place.says(&["group"]) && group.all.contains(name))
            })
    };
    // Without the original, a JSON field may be the message's own, so it counts only beside an
    // error.
    let may_be_context =
        |place: &Place| matches!(place, Place::Header(_)) || sample.places().any(errors::is_error);
    let names_other_topic = |place: &Place| {
        original.is_none()
            && place.says(TOPIC)
            && may_be_context(place)
            && sample.topic_in(place).is_some()
            && !group.sources.keys().any(|source| sample.mentions(source))
    };
    places.any(|place| names_other_group(place) || names_other_topic(place))
}

/// Whether the writer of the dead letter added it.
fn is_context(place: &Place, carrier: Option<&Carrier>, pairs: &[Pair<'_>]) -> bool {
    let is_on_all = |has: &dyn Fn(&Record) -> bool| {
        !pairs.is_empty() && pairs.iter().all(|(_, original)| has(&original.record))
    };
    let is_within = |path: &str, field: &EnvelopeField| {
        let has_members = matches!(
            field.encoding,
            FieldEncoding::Inline | FieldEncoding::Surrounding
        );
        path.strip_prefix(&field.path)
            .is_some_and(|rest| rest.is_empty() || (has_members && rest.starts_with('.')))
    };
    match (place, carrier) {
        (Place::Header(name), _) => !is_on_all(&|original| original.header(name).is_some()),
        (Place::Path(_), Some(Carrier::Whole)) => false,
        (Place::Path(path), Some(Carrier::Field(field))) => {
            is_within(path, field) == (field.encoding == FieldEncoding::Surrounding)
        }
        (Place::Path(path), None) => !pairs.iter().any(|(_, original)| {
            original
                .record
                .value
                .as_deref()
                .and_then(Object::from_bytes)
                .is_some_and(|object| object.get(path).is_some())
        }),
    }
}

/// A mapping, and the samples whose originals bear it out.
type Inferred<'s> = (HeaderMapping, Vec<&'s SampledRecord>);

fn verified<'s>(
    group: &InferenceGroup<'_>,
    samples: &[&SampledRecord],
    mut pairs: Vec<Pair<'s>>,
) -> Result<Inferred<'s>, String> {
    let carrier = carrier(&pairs);
    let context = context(samples, carrier.as_ref(), &pairs);
    let mut draft = Draft::default();
    let topic = topic_place(&context, &pairs);
    let has_topic = draft.set_topic(topic, group, samples);
    let position = if has_topic {
        position(&context, &pairs)?
    } else {
        None
    };
    match &position {
        Some(position) => {
            draft.mapping.position_optional = pairs
                .iter()
                .any(|(sample, _)| sample.get(position.offset.0, Pick::Last).is_none());
            draft.set_position(position);
        }
        None if carrier.is_none() => return Err(nothing_to_replay(group, samples)),
        None => pairs.retain(|(sample, original)| {
            sample
                .carriers(&original.record)
                .any(|other| Some(other) == carrier.as_ref())
        }),
    }
    if let Some(Carrier::Field(field)) = &carrier {
        draft.envelope.value = Some(field.clone());
    }
    if draft.envelope.value.is_some() {
        draft.envelope.key = key_field(&context, &pairs);
        draft.envelope.headers = headers_field(&context, &pairs);
    }

    draft.set_owner(&context, samples, group.id);
    errors::add(&mut draft, &context, samples);
    draft.set_stripped(&context, &pairs);
    if pairs
        .iter()
        .all(|(sample, original)| sample.record.timestamp == original.record.timestamp)
    {
        draft.mapping.timestamp = DeadLetterTime::Original;
    }
    // Inline JSON has been parsed and written again. A later message may differ, and would then
    // contradict its own position.
    let is_rewritten = draft.envelope.value.as_ref().is_some_and(|field| {
        matches!(
            field.encoding,
            FieldEncoding::Inline | FieldEncoding::Surrounding
        )
    });
    if pairs.len() == samples.len() && !(is_rewritten && position.is_some()) {
        draft.mapping.copy = fidelity(&draft.envelope, &pairs);
    }
    Ok((
        draft.finish(),
        pairs.into_iter().map(|(sample, _)| sample).collect(),
    ))
}

fn nothing_to_replay(group: &InferenceGroup<'_>, samples: &[&SampledRecord]) -> String {
    let find = |words| {
        samples
            .iter()
            .flat_map(|sample| sample.places())
            .find(|place| place.says(words))
    };
    let is_binary = |sample: &&SampledRecord| {
        sample
            .record
            .value
            .as_deref()
            .is_some_and(|value| value.contains(&0))
    };
    let is_in_log = |at: &Coordinates| {
        group.sources[&at.topic]
            .get(&at.partition)
            .is_some_and(|log| (log.start..log.stable).contains(&at.offset))
    };
    let names_record = |sample: &&SampledRecord| {
        sample
            .claims(&sample.likely_sources(group.sources.keys()))
            .iter()
            .any(is_in_log)
    };
    let cause = match (find(PARTITION), find(OFFSET)) {
        (Some(_), Some(offset)) if samples.iter().any(names_record) => format!(
            "They have an offset in {}, but no copy or key that tells the record there from its \
             neighbors",
            offset.name()
        ),
        (None, Some(offset)) => {
            format!("They have an offset in {}, but no partition", offset.name())
        }
        _ if samples.iter().all(is_binary) => {
            "Their values are binary, and only JSON envelopes can be unwrapped".into()
        }
        _ => "Their originals may have expired, the application may change its copies, or another \
              one may write them"
            .into(),
    };
    let sources: Vec<_> = group.sources.keys().take(3).map(String::as_str).collect();
    format!(
        "none of {} sampled records has a copy or a verifiable position of a record in {}. {cause}",
        samples.len(),
        sources.join(" or ")
    )
}

/// Returns the place that holds the value in most pairs.
fn carrier(pairs: &[Pair<'_>]) -> Option<Carrier> {
    let found: Vec<Vec<_>> = pairs
        .iter()
        .map(|(sample, original)| sample.carriers(&original.record).collect())
        .collect();
    let count = |carrier: &Carrier| {
        found
            .iter()
            .filter(|carriers| carriers.contains(&carrier))
            .count()
    };
    // Bytes are preferred to text, because a writer may store both.
    let is_base64 = |carrier: &Carrier| matches!(carrier, Carrier::Field(field) if field.encoding == FieldEncoding::Base64);
    found
        .iter()
        .flatten()
        .rev()
        .max_by_key(|carrier| (count(carrier), is_base64(carrier)))
        .map(|carrier| (*carrier).clone())
}

/// Returns the places that the writer added, those that speak of an origin first.
fn context(
    samples: &[&SampledRecord],
    carrier: Option<&Carrier>,
    pairs: &[Pair<'_>],
) -> Vec<Place> {
    let places: BTreeSet<_> = samples.iter().flat_map(|sample| sample.places()).collect();
    let mut context: Vec<_> = places
        .into_iter()
        .filter(|place| is_context(place, carrier, pairs))
        .cloned()
        .collect();
    context.sort_by_key(|place| {
        (
            !place.says(&["origin", "source", "orig", "src"]),
            place.name().len(),
        )
    });
    context
}

/// Whether the place has the expected value in most of the samples that have it. After a migration,
/// older ones may differ.
fn mostly(
    pairs: &[Pair<'_>],
    is_right: impl Fn(&SampledRecord, &Original) -> Option<bool>,
) -> Option<usize> {
    let results: Vec<_> = pairs
        .iter()
        .filter_map(|(sample, original)| is_right(sample, original))
        .collect();
    let right = results.iter().filter(|is_right| **is_right).count();
    (2 * right > results.len()).then_some(right)
}

fn topic_place<'c>(context: &'c [Place], pairs: &[Pair<'_>]) -> Option<&'c Place> {
    let is_right = |place: &&Place| {
        let names = |pick| {
            mostly(pairs, |sample, original| {
                Some(sample.get(place, pick)? == original.topic.as_bytes())
            })
        };
        names(Pick::Last).or_else(|| names(Pick::First)).is_some()
    };
    let by_word = context.iter().filter(|place| place.says(TOPIC));
    by_word
        .chain(context.iter().filter(|place| {
            place.says(&[
                "origin", "source", "src", "from", "queue", "stream", "t", "st",
            ])
        }))
        .find(is_right)
}

type Number<'c> = (&'c Place, NumberEncoding);

struct PositionPlaces<'c> {
    partition: Number<'c>,
    offset: Number<'c>,
    pick: Pick,
}

fn position<'c>(
    context: &'c [Place],
    pairs: &[Pair<'_>],
) -> Result<Option<PositionPlaces<'c>>, String> {
    let mut best: Option<(usize, PositionPlaces<'c>)> = None;
    for pick in [Pick::Last, Pick::First] {
        // Returns the place that fits best, with the number of pairs that it fits, and each
        // encoding with which it does.
        let fitting = |words, expected: fn(&Record) -> i64| {
            let fit = |place: &'c Place| {
                let count = |encoding| {
                    mostly(pairs, |sample, original| {
                        Some(
                            number(sample.get(place, pick)?, encoding)
                                == Some(expected(&original.record)),
                        )
                    })
                };
                let most = place
                    .encodings()
                    .iter()
                    .filter_map(|encoding| count(*encoding))
                    .max()?;
                Some((
                    most,
                    place,
                    Vec::from_iter(
                        place
                            .encodings()
                            .iter()
                            .copied()
                            .filter(|encoding| count(*encoding) == Some(most)),
                    ),
                ))
            };
            context
                .iter()
                .rev()
                .filter(|place| place.says(words))
                .filter_map(fit)
                .max_by_key(|(most, ..)| *most)
        };
        let partition = fitting(PARTITION, |record| record.partition.into());
        let Some(((_, partition, of_partition), (count, offset, of_offset))) =
            partition.zip(fitting(OFFSET, |record| record.offset))
        else {
            continue;
        };
        if matches!(partition, Place::Header(_)) != matches!(offset, Place::Header(_)) {
            continue;
        }
        // Zero is the same in both byte orders.
        let choose = |own: &[NumberEncoding], other: &[NumberEncoding]| match (own, other) {
            ([only], _) => Ok(*only),
            (_, [only]) if own.contains(only) => Ok(*only),
            _ => Err(format!(
                "{} and {} are binary, and their byte order cannot be told from zeros. Try again \
                 after another failure",
                partition.name(),
                offset.name()
            )),
        };
        let found = PositionPlaces {
            partition: (partition, choose(&of_partition, &of_offset)?),
            offset: (offset, choose(&of_offset, &of_partition)?),
            pick,
        };
        if best.as_ref().is_none_or(|(most, _)| count > *most) {
            best = Some((count, found));
        }
    }
    Ok(best.map(|(_, position)| position))
}

fn key_field(context: &[Place], pairs: &[Pair<'_>]) -> Option<EnvelopeField> {
    if pairs
        .iter()
        .all(|(sample, original)| sample.record.key == original.record.key)
    {
        return None;
    }
    let paths = context
        .iter()
        .filter(|place| matches!(place, Place::Path(_)) && place.says(&["key"]));
    let mut fields = paths.flat_map(|place| {
        [FieldEncoding::String, FieldEncoding::Base64].map(|encoding| EnvelopeField {
            path: place.name().into(),
            encoding,
        })
    });
    fields.find(|field| {
        pairs.iter().all(|(sample, original)| {
            sample.decode(field).flatten().as_deref() == original.record.key.as_deref()
        })
    })
}

fn headers_field(context: &[Place], pairs: &[Pair<'_>]) -> Option<String> {
    let has_any = pairs
        .iter()
        .any(|(_, original)| own_headers(&original.record).next().is_some());
    if !has_any {
        return None;
    }

    let mut parents = context.iter().filter_map(|place| {
        let name = place.name();
        let end = name.to_ascii_lowercase().find("headers.")? + "headers".len();
        matches!(place, Place::Path(_)).then(|| &name[..end])
    });
    let has_all = |path: &&str| {
        pairs.iter().all(|(sample, original)| {
            let object = sample.record.value.as_deref().and_then(Object::from_bytes);
            own_headers(&original.record).all(|header| {
                let path = format!("{path}.{}", String::from_utf8_lossy(header.key));
                let text = object
                    .as_ref()
                    .and_then(|object| json::text(object.get(&path)?));
                text.as_deref().map(str::as_bytes) == header.value
            })
        })
    };

    parents.find(has_all).map(str::to_owned)
}

fn own_headers(record: &Record) -> impl Iterator<Item = Header<'_>> {
    record
        .headers
        .iter()
        .filter(|header| !header.key.starts_with(REDRIVE_PREFIX))
}

/// Compares what a replay would send with each original.
fn fidelity(envelope: &Envelope, pairs: &[Pair<'_>]) -> CopyFidelity {
    let is_wrapped = *envelope != Envelope::default();
    let unwrap = |record: &Record| {
        if is_wrapped {
            super::envelope::unwrap(envelope, CopyFidelity::Exact, record.clone())
        } else {
            record.clone()
        }
    };
    let copies: Vec<_> = pairs
        .iter()
        .map(|(sample, original)| (unwrap(&sample.record), &original.record))
        .collect();
    let has_headers = |copy: &Record, original: &Record| {
        own_headers(original).all(|header| copy.headers.iter().any(|other| other == header))
    };
    if copies
        .iter()
        .any(|(copy, original)| copy.value != original.value)
    {
        CopyFidelity::Reserialized
    } else if copies
        .iter()
        .any(|(copy, original)| copy.key != original.key)
    {
        CopyFidelity::ExactValue
    } else if copies
        .iter()
        .all(|(copy, original)| has_headers(copy, original))
    {
        CopyFidelity::Exact
    } else {
        CopyFidelity::ExactPayload
    }
}

#[derive(Default)]
struct Draft {
    mapping: HeaderMapping,
    envelope: Envelope,
    /// The places that have a meaning.
    mapped: BTreeSet<Place>,
}

impl Draft {
    /// Returns whether the topic is known. A group with one source needs no dead letter to name it.
    fn set_topic(
        &mut self,
        place: Option<&Place>,
        group: &InferenceGroup<'_>,
        samples: &[&SampledRecord],
    ) -> bool {
        self.mapped.extend(place.cloned());
        let sources: Vec<_> = group
            .sources
            .keys()
            .filter(|source| !source.ends_with(".replay"))
            .collect();
        match (place, sources.as_slice()) {
            (Some(Place::Header(name)), _) => {
                let is_optional = samples
                    .iter()
                    .any(|sample| sample.record.header(name).is_none());
                let default = (is_optional && sources.len() == 1).then(|| sources[0].clone());
                self.mapping.topic = Some(TopicHeader {
                    header: Some(name.clone()),
                    default,
                    ..TopicHeader::default()
                })
            }
            (Some(Place::Path(path)), _) => self.envelope.topic = Some(path.clone()),
            (None, [only]) => {
                self.mapping.topic = Some(TopicHeader {
                    value: Some((*only).clone()),
                    ..TopicHeader::default()
                })
            }
            (None, _) => return false,
        }
        true
    }

    fn set_position(
        &mut self,
        PositionPlaces {
            partition,
            offset,
            pick,
        }: &PositionPlaces<'_>,
    ) {
        self.mapped.extend([partition.0.clone(), offset.0.clone()]);
        self.mapping.pick = *pick;
        if let Place::Path(path) = offset.0 {
            self.envelope.partition = Some(partition.0.name().into());
            self.envelope.offset = Some(path.clone());
        } else {
            let header = |(place, encoding): &Number<'_>| {
                Some(NumberHeader {
                    header: place.name().into(),
                    encoding: *encoding,
                })
            };
            self.mapping.partition = header(partition);
            self.mapping.offset = header(offset);
        }
    }

    fn set_owner(&mut self, context: &[Place], samples: &[&SampledRecord], group: &str) {
        let names_group = |place: &&Place| {
            let mut names = samples
                .iter()
                .filter_map(|sample| sample.text(place))
                .peekable();
            place.says(OWNER)
                && !self.mapped.contains(*place)
                && names.peek().is_some()
                && names.all(|name| name == group)
        };
        let Some(place) = context
            .iter()
            .filter(names_group)
            .min_by_key(|place| !place.says(&["group"]))
        else {
            return;
        };
        self.mapped.insert(place.clone());
        match place {
            Place::Header(name) => {
                self.mapping.owner = Some(OwnerHeader {
                    header: name.clone(),
                    value: None,
                })
            }
            Place::Path(path) => self.envelope.owner = Some(path.clone()),
        }
    }

    /// A counter that stays on a replayed record could use up its retries.
    fn set_stripped(&mut self, context: &[Place], pairs: &[Pair<'_>]) {
        let is_added = |name: &str| {
            pairs
                .iter()
                .any(|(sample, _)| sample.record.header(name).is_some())
                && pairs
                    .iter()
                    .all(|(_, original)| original.record.header(name).is_none())
        };
        let added = context
            .iter()
            .filter(|place| matches!(place, Place::Header(_)) && !self.mapped.contains(place));
        let names = added
            .map(Place::name)
            .filter(|name| is_added(name) && !name.ends_with(['-', '_']));
        self.mapping.strip = names.take(MAX_STRIPPED).map(str::to_owned).collect();
    }

    fn finish(self) -> HeaderMapping {
        let envelope = Some(self.envelope).filter(|envelope| *envelope != Envelope::default());
        HeaderMapping {
            envelope: envelope.map(Box::new),
            ..self.mapping
        }
    }
}
