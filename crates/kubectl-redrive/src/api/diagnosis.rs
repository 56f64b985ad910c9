//! Decides whether a replay's returns need a diagnosis. No I/O.

use super::status;
use redrive_api::{DLQReplay, Diagnosis};

/// Returns `None` unless the replay has stopped and messages have returned from it.
pub fn diagnose(replay: &DLQReplay) -> Option<Diagnosis> {
    if !status::has_stopped_with_returns(replay) {
        return None;
    }
    Some(Diagnosis::of(&replay.spec, replay.status.as_ref()?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::fixtures::replay;
    use serde_json::json;

    #[test]
    fn tolerated_returns_need_no_diagnosis() {
        for reason in ["WithinTolerance", "Settling"] {
            assert_eq!(diagnose(&replay("a", json!({}), reason, json!({"settled": 99, "returned": 1}))), None);
        }
    }
}
