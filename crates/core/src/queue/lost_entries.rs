//! Records that the ledger lost entries while the operator was following it. Each such loss needs
//! its own acceptance.

use super::Queue;
use super::scope::Scope;
use super::topics::{find_dead_letter_topic, log_ranges};
use crate::error::ScanError;
use crate::kafka::{TopicId, parse_topic_id, topic_id_text};
use crate::ledger::{Ledger, LedgerEntry, Loss};
use crate::time::now;

/// Returns the value that the queue's annotation needs because of the latest loss, if there was
/// one.
pub async fn required_acceptance(
    queue: &Queue,
    ledger: &Ledger,
    dlq_id: TopicId,
) -> Result<Option<String>, ScanError> {
    let snapshot = queue.read_ledger(Some(ledger)).await?;
    if !snapshot.has_unrecorded_loss(dlq_id) {
        return Ok(snapshot.required_acceptance(dlq_id));
    }

    let at = now();
    let id = topic_id_text(ledger.id);
    // An annotation that is already there was meant for an earlier loss.
    let value = if queue.accepted_ledger_id.is_some() {
        format!("{id}-{at}")
    } else {
        id
    };
    let log = log_ranges(
        &queue.admin,
        &find_dead_letter_topic(&Scope::new(queue)).await?,
    )
    .await?;
    let ends = log
        .into_iter()
        .map(|(partition, range)| (partition, range.end))
        .collect();
    ledger
        .append(
            &queue.admin,
            dlq_id,
            &LedgerEntry::Loss(Loss {
                ends,
                accept_with: Some(value.clone()),
                at,
            }),
            at,
        )
        .await?;
    tracing::warn!(
        queue.group,
        "the ledger has lost entries, so no replay starts until a user accepts that"
    );
    Ok(Some(value))
}

/// Whether the annotation has the required value. A topic ID may be written in either of its forms.
pub fn accepts(annotation: Option<&str>, required: &str) -> bool {
    annotation == Some(required)
        || annotation
            .and_then(parse_topic_id)
            .is_some_and(|id| topic_id_text(id) == required)
}
