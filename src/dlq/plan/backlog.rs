//! What the status tells of the dead letters in the topic.

use super::{StatusPart, remembered_ledger, sources, time};
use crate::api::{Backlog, ShareGroupDLQ};
use crate::dlq::observed::{Letters, Seen};
use crate::kafka::admin::TopicLookup;

pub fn status(object: &ShareGroupDLQ, seen: &Seen) -> StatusPart<Backlog> {
    match (&seen.topic, &seen.backlog) {
        (TopicLookup::Missing, _) => StatusPart::Gone,
        (_, None) => StatusPart::AsBefore,
        (_, Some(letters)) => StatusPart::Now(figures(object, seen, letters)),
    }
}

/// A ledger that was lost knows nothing of what was replayed: then nothing is told of open ones.
fn figures(object: &ShareGroupDLQ, seen: &Seen, letters: &Letters) -> Backlog {
    let is_known = remembered_ledger(object, seen) == seen.cluster.ledger;
    let oldest_open = letters.oldest_open.filter(|_| is_known);
    Backlog {
        messages: letters.messages,
        not_replayed: letters.not_replayed.filter(|_| is_known),
        oldest_open_time: oldest_open.and_then(time),
        expiry_time: oldest_open.and_then(|oldest| time(oldest.checked_add(sources::kept_for(seen)?)?)),
        last_hour: letters.last_hour,
        oldest_time: letters.oldest.and_then(time),
        newest_time: letters.newest.and_then(time),
    }
}
