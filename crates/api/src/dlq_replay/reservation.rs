//! A preview that a person is deciding on keeps its messages from automatic replay.

use super::{Action, DLQReplay, replay_status};
use k8s_openapi::jiff::{SignedDuration, Timestamp};

/// Annotation on a preview: automatic replay leaves its messages alone for ten minutes. With the
/// value `true`, they count from the preview's creation. With a time, they count from then.
pub const RESERVE: &str = "redrive.dev/reserve";

const DURATION: SignedDuration = SignedDuration::from_mins(10);

impl DLQReplay {
    /// Returns when the preview's reservation ends, or `None` if it has none now.
    pub fn reserved_until(&self, now: Timestamp) -> Option<Timestamp> {
        if self.spec.action != Action::Preview || replay_status::is_finished(self) {
            return None;
        }

        let since = match self.metadata.annotations.as_ref()?.get(RESERVE)?.as_str() {
            "true" => self.metadata.creation_timestamp.as_ref()?.0,
            time => time.parse().ok().filter(|time| *time <= now)?,
        };
        since.checked_add(DURATION).ok().filter(|end| *end > now)
    }
}
