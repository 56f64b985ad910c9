//! Lets a step wait for a transaction marker that the consumers do not acknowledge. Only the
//! user's own transactional producers leave markers in a target.
//!
//! librdkafka never acknowledges a marker that it fetches without any record, as it does under
//! `read_uncommitted`. The marker then holds back the group's start offset and lag until it reaches
//! the delivery limit.
//!
//! Subtracting the markers from the lag would be unsound. Kafka reports only how many offsets are
//! unfinished, so an acknowledged marker with a held message looks the same as a held marker with
//! an acknowledged message. The step therefore waits until the broker gives up on the marker, and
//! the usual rules then settle its messages.

use crate::kafka::Coordinates;
use crate::kafka::reader::Fetcher;
use crate::kafka::settings::Settings;
use crate::time::Millis;
use std::collections::BTreeMap;

/// An offset is read only after it has been in the way for this long, so a group that keeps moving
/// causes no reads.
const READ_AFTER: Millis = 1000;

#[derive(Debug)]
pub struct MarkerWait {
    /// The longest wait for one marker.
    timeout: Millis,
    suspects: BTreeMap<Coordinates, Suspect>,
    waiting_for: Option<Coordinates>,
}

#[derive(Clone, Copy, Debug)]
struct Suspect {
    since: Millis,
    /// `None` until the offset has been read.
    is_marker: Option<bool>,
}

impl MarkerWait {
    /// A marker is archived after `redelivery_time`. The start offset shows that up to one lock
    /// duration later, which is at most half as long again, because the delivery limit is at
    /// least 2.
    pub fn new(redelivery_time: Millis) -> Self {
        Self {
            timeout: redelivery_time + redelivery_time / 2,
            suspects: BTreeMap::new(),
            waiting_for: None,
        }
    }

    /// Checks which of the offsets that hold back the step are markers. An offset that compaction
    /// removed counts as one.
    pub async fn update(
        &mut self,
        settings: &Settings,
        possible_markers: Vec<Coordinates>,
        now: Millis,
    ) {
        let unread = self.track(possible_markers, now);
        if !unread.is_empty() {
            match Fetcher::new(settings).fetch_as(&unread, |_, _| ()).await {
                Ok(records) => unread
                    .iter()
                    .for_each(|at| self.classify(at, records.get(at).is_none())),
                // Without the answer the step only times out as usual, which is no reason to fail
                // the poll.
                Err(error) => {
                    tracing::warn!(%error, "cannot check whether a transaction marker is blocking the group");
                    for at in unread.iter() {
                        self.classify(at, false);
                    }
                }
            }
        }
        self.waiting_for = self.blocking_marker(now);
    }

    pub fn is_waiting(&self) -> bool {
        self.waiting_for.is_some()
    }

    /// Explains the wait, for the replay's status.
    pub fn note(&self) -> Option<String> {
        let marker = self.waiting_for.as_ref()?;
        Some(format!(
            "The consumers may not have acknowledged another producer's transaction marker at \
             {marker}: waiting up to {} s for Kafka to skip it",
            self.timeout / 1000
        ))
    }

    /// Replaces the suspects, and returns those that are due to be read.
    fn track(&mut self, possible_markers: Vec<Coordinates>, now: Millis) -> Vec<Coordinates> {
        let previous = std::mem::take(&mut self.suspects);
        for at in possible_markers {
            let suspect = previous.get(&at).copied().unwrap_or(Suspect {
                since: now,
                is_marker: None,
            });
            self.suspects.insert(at, suspect);
        }
        let is_due =
            |suspect: &Suspect| suspect.is_marker.is_none() && now - suspect.since >= READ_AFTER;
        self.suspects
            .iter()
            .filter(|(_, suspect)| is_due(suspect))
            .map(|(at, _)| at.clone())
            .collect()
    }

    fn classify(&mut self, at: &Coordinates, is_marker: bool) {
        if let Some(suspect) = self.suspects.get_mut(at) {
            suspect.is_marker = Some(is_marker);
        }
    }

    fn blocking_marker(&self, now: Millis) -> Option<Coordinates> {
        let is_blocking = |suspect: &Suspect| {
            suspect.is_marker == Some(true) && now - suspect.since < self.timeout
        };
        self.suspects
            .iter()
            .find(|(_, suspect)| is_blocking(suspect))
            .map(|(at, _)| at.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(offset: i64) -> Coordinates {
        Coordinates::new("orders", 0, offset)
    }

    #[test]
    fn offset_is_read_once_and_only_if_it_stays() {
        let mut wait = MarkerWait::new(150_000);
        assert_eq!(wait.track(vec![at(4)], 0), []);
        assert_eq!(wait.track(vec![at(8)], 1000), []);
        assert_eq!(wait.track(vec![at(8)], 2000), [at(8)]);
        wait.classify(&at(8), false);
        assert_eq!(wait.track(vec![at(8)], 3000), []);
        assert_eq!(
            wait.blocking_marker(3000),
            None,
            "a held record does not extend the step"
        );
    }

    #[test]
    fn wait_ends_when_the_marker_is_gone_or_overdue() {
        let mut wait = MarkerWait::new(150_000);
        wait.track(vec![at(4)], 0);
        wait.classify(&at(4), true);
        assert_eq!(wait.blocking_marker(180_000), Some(at(4)));
        assert_eq!(wait.blocking_marker(225_000), None);
        wait.track(Vec::new(), 1000);
        assert_eq!(wait.blocking_marker(1000), None);
    }
}
