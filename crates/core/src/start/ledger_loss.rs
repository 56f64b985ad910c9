//! Keeps a replay from starting on a ledger that has lost entries.

use super::{StartError, was_recorded};
use crate::api::{ACCEPT_LEDGER, DLQReplay, FIELD_MANAGER_FLAG};
use crate::kafka::{parse_topic_id, topic_id_text};
use crate::ledger::{Completeness, Ledger};
use crate::queue::Queue;
use crate::queue::lost_entries::{accepts, required_acceptance};

const DELETED: &str = "some of its records were deleted";

/// Whether a replay may have sent messages even though the ledger has no entry for it.
pub async fn may_have_sent(queue: &Queue, object: &DLQReplay) -> Result<bool, StartError> {
    if was_recorded(object)
        || object
            .status
            .as_ref()
            .is_some_and(|status| !status.in_doubt.is_empty())
    {
        return Ok(true);
    }
    let ledger = Ledger::find(&queue.admin, &queue.services().ledger.topic).await?;
    Ok(find_ledger_loss(queue, object, ledger.as_ref())
        .await?
        .is_some())
}

/// Explains how the ledger lost its history, if it has.
pub(super) async fn find_ledger_loss(
    queue: &Queue,
    object: &DLQReplay,
    ledger: Option<&Ledger>,
) -> Result<Option<String>, StartError> {
    let current_id = ledger.map(|ledger| ledger.id);
    if let Some(recorded) = &queue.recorded_ledger_id
        && (current_id.is_none() || parse_topic_id(recorded) != current_id)
    {
        let current = current_id.map_or_else(|| "missing".into(), topic_id_text);
        return Ok(Some(format!(
            "the ledger had topic id {recorded} and is {current} now. The replay history is lost, \
             so nothing is sent. See the Degraded condition of the queue"
        )));
    }
    let Some(ledger) = ledger else {
        return Ok(None);
    };
    if !queue.dead_letter_topic.is_empty()
        && let Some(topic) = queue.admin.topic(&queue.dead_letter_topic).await?.found()
        && let Some(required) = required_acceptance(queue, ledger, topic.id).await?
    {
        let is_accepted = accepts(queue.accepted_ledger_id.as_deref(), &required);
        return Ok((!is_accepted).then(|| explain_loss(object, ledger, DELETED, &required)));
    }

    if queue.accepted_ledger_id.as_deref().and_then(parse_topic_id) == current_id {
        return Ok(None);
    }
    let loss = lost_entries(
        ledger.completeness(&queue.admin).await?,
        queue.expects_ledger_entries,
    );
    Ok(loss.map(|loss| explain_loss(object, ledger, loss, &topic_id_text(ledger.id))))
}

/// The evidence that the ledger topic has lost entries without being recreated.
fn lost_entries(completeness: Completeness, expects_entries: bool) -> Option<&'static str> {
    match completeness {
        Completeness::Empty if expects_entries => {
            Some("it is empty, though DLQReplays have sent or dismissed messages")
        }
        Completeness::Truncated => Some(DELETED),
        Completeness::Empty | Completeness::Complete => None,
    }
}

fn explain_loss(object: &DLQReplay, ledger: &Ledger, loss: &str, acceptance: &str) -> String {
    format!(
        "the ledger {} has lost entries: {loss}. The replay history is incomplete, so nothing is \
         sent. Once you accept the loss, a new replay may resend messages that were already \
         replayed, unless it excludes the offsets in status.sent of earlier replays. To accept \
         it: kubectl -n {} annotate {} {} --overwrite {FIELD_MANAGER_FLAG} \
         {ACCEPT_LEDGER}={acceptance}",
        ledger.topic,
        object.metadata.namespace.clone().unwrap_or_default(),
        object.spec.dlq_ref.kind.singular(),
        object.spec.dlq_ref.name
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn emptied_or_truncated_ledger_is_lost() {
        let rows = [
            (Completeness::Complete, true, false),
            (Completeness::Empty, false, false),
            (Completeness::Empty, true, true),
            (Completeness::Truncated, false, true),
        ];
        for (completeness, expects_entries, is_lost) in rows {
            assert_eq!(
                lost_entries(completeness, expects_entries).is_some(),
                is_lost,
                "{completeness:?} {expects_entries}"
            );
        }
    }
}
