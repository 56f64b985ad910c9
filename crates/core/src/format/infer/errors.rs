//! Finds the headers and fields that describe the error. No original can confirm them, so words
//! decide. Pure.

use super::Draft;
use super::sample::{Place, SampledRecord};
use crate::api::ErrorMapping;
use crate::format::exception::class_name;
use std::collections::BTreeSet;

const ERROR: &[&str] = &[
    "error",
    "err",
    "exception",
    "exc",
    "reason",
    "cause",
    "throwable",
    "failure",
    "why",
    "problem",
];
const TRACE: &[&str] = &["stack", "traceback", "backtrace"];
/// Parts of the stack traces of Python, Java, Node and .NET, and Go.
const FRAMES: &[&str] = &[
    "Traceback (most recent call last)",
    "\n\tat ",
    "\n   at ",
    "\n    at ",
    " [running]:\n",
];
const CLASS: &[&str] = &["class", "type", "fqcn", "name", "kind"];
const MESSAGE: &[&str] = &["message", "msg", "text", "detail", "details"];
/// Some writers start every name with `error`.
const NOT_A_DESCRIPTION: &[&str] = &[
    "time",
    "timestamp",
    "at",
    "date",
    "count",
    "code",
    "id",
    "topic",
    "partition",
    "offset",
    "group",
    "attempts",
    "key",
];

pub fn is_error(place: &Place) -> bool {
    place.says(ERROR) || place.says(TRACE)
}

pub fn add(draft: &mut Draft, context: &[Place], samples: &[&SampledRecord]) {
    let texts =
        |place: &Place| Vec::from_iter(samples.iter().filter_map(|sample| sample.text(place)));
    let has_frames = |place: &Place| {
        texts(place)
            .iter()
            .any(|text| FRAMES.iter().any(|frame| text.contains(frame)))
    };
    let is_description = |place: &&Place| {
        let ends_otherwise = place
            .words()
            .last()
            .is_some_and(|word| NOT_A_DESCRIPTION.contains(&word.as_str()));
        has_frames(place)
            || (is_error(place)
                && !ends_otherwise
                && texts(place)
                    .iter()
                    .any(|text| text.contains(char::is_alphabetic)))
    };
    let mut places: Vec<_> = context
        .iter()
        .filter(|place| !draft.mapped.contains(place))
        .filter(is_description)
        .collect();
    let mut take = |is_wanted: &dyn Fn(&Place) -> bool| {
        Some(places.remove(places.iter().position(|place| is_wanted(place))?))
    };
    let trace = take(&|place| place.says(TRACE));
    let trace = trace.or_else(|| take(&|place| !is_error(place)));
    let class = take(&|place| place.says(CLASS) && are_classes(&texts(place)));
    let message = take(&|place| place.says(MESSAGE)).or_else(|| take(&|_| true));

    let has_envelope = draft.envelope.value.is_some() || draft.envelope.offset.is_some();
    let ErrorMapping {
        class: classes,
        message: messages,
        trace: traces,
    } = &mut draft.mapping.error;
    let envelope = &mut draft.envelope;
    for (place, headers, field) in [
        (class, classes, &mut envelope.error_class),
        (message, messages, &mut envelope.error_message),
        (trace, traces, &mut envelope.error_trace),
    ] {
        draft.mapped.extend(place.cloned());
        match place {
            Some(Place::Header(name)) => headers.push(name.clone()),
            Some(Place::Path(path)) if has_envelope => *field = Some(path.clone()),
            _ => {}
        }
    }
}

/// A class appears in statuses, so values that differ from message to message, as data does, must
/// say that they are errors.
fn are_classes(texts: &[&str]) -> bool {
    let never_repeat = BTreeSet::from_iter(texts).len() == texts.len();
    let says_error = |text: &&str| {
        ["error", "exception"]
            .iter()
            .any(|word| text.to_lowercase().contains(word))
    };
    texts
        .iter()
        .all(|text| class_name(text.as_bytes()).is_some())
        && (!never_repeat || texts.iter().all(says_error))
}
