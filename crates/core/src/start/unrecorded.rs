//! Holds an automatic run back while another queue's replay has records that the ledger lacks.
//!
//! Say that a replay for `billing` has written to `orders`, and its operator has crashed. If
//! `shipping` fails on that record, its dead letter looks like a new message until the batch is
//! recovered, although it may be one that `shipping` has had before.

use super::error::StartError;
use crate::preview::observe::PreviewObservation;
use crate::time::{Millis, now};
use std::time::Duration;

/// A running replay nearly always has an intent open, each for less than this.
const USUAL_BATCH_TIME: Duration = Duration::from_secs(2);
/// The other queue may be gone or broken, so that nothing recovers its batch.
const MAX_WAIT: Duration = Duration::from_mins(5);
/// A new term does not wait again for a batch that has been open for this long.
const ABANDONED_AFTER: Duration = Duration::from_hours(6);

/// `led_for` is how long this process has held the lease, and so has been able to recover batches.
pub fn check_recorded(observed: &PreviewObservation, led_for: Duration) -> Result<(), StartError> {
    for (start, intent) in observed.lineage.open_intents() {
        let mut targets = intent.targets.iter();
        if let Some(target) = targets.find(|target| observed.topics.contains_key(&target.topic))
            && is_awaited(now() - intent.at, led_for)
        {
            return Err(StartError::Unrecorded {
                replay: format!("{}/{}", start.namespace, start.name),
                topic: target.topic.clone(),
            });
        }
    }
    Ok(())
}

fn is_awaited(intent_age: Millis, led_for: Duration) -> bool {
    let age = Duration::from_millis(intent_age.try_into().unwrap_or(0));
    (USUAL_BATCH_TIME..ABANDONED_AFTER).contains(&age) && age.min(led_for) < MAX_WAIT
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn interrupted_batch_is_awaited_for_five_minutes_of_a_term() {
        let rows = [
            (1, 900, false),
            (20, 900, true),
            (301, 900, false),
            (900, 20, true),
            (900, 301, false),
            (86_400, 20, false),
        ];
        for (age, led_for, expected) in rows {
            let awaited = is_awaited(age * 1000, Duration::from_secs(led_for));
            assert_eq!(awaited, expected, "{age} s old, after {led_for} s");
        }
    }
}
