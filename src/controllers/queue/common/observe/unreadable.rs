//! Handles a ledger entry that cannot be read. It stops only its own queue, until a user restores
//! it or accepts its loss.

use super::snapshot::{BacklogStats, OpenCount};
use crate::api::{ACCEPT_LEDGER, FIELD_MANAGER_FLAG, QueueResource};
use crate::controllers::context::Context;
use crate::kafka::TopicId;
use crate::kafka::settings::Settings;
use crate::ledger::{Ledger, LedgerEntry, LedgerError, Loss, UnreadableEntry};
use redrive_core::time::now;

pub async fn observe(
    context: &Context,
    object: &dyn QueueResource,
    settings: &Settings,
    (dlq, stats): (TopicId, &BacklogStats),
    entry: &UnreadableEntry,
) -> OpenCount {
    let UnreadableEntry { at, key, error } = entry;
    let cause = format!(
        "no replay of this queue can start, because the ledger's record at {at} can't be read: \
         {error}"
    );
    if error.needs_upgrade() {
        return OpenCount::LedgerUnreadable(cause);
    }
    // The value names the entry, so that it does not accept the next one too.
    let position = format!("{}@{}", at.partition, at.offset);
    if object.annotation(ACCEPT_LEDGER) == Some(&position) && context.leadership.is_held() {
        match Box::pin(record_loss(context, settings, dlq, stats)).await {
            Ok(()) => return OpenCount::Counting,
            Err(error) => {
                tracing::warn!(queue = object.queue_name(), %error, "cannot record the loss of a ledger entry");
                context
                    .metrics
                    .failed(object.queue_kind().singular(), "ReadLedger");
            }
        }
    }
    OpenCount::LedgerUnreadable(format!(
        "{cause}. Write the original value under its key {key} again, or accept the loss of this \
         and any earlier damaged entry, after which messages that were replayed may be sent \
         again: kubectl -n {} annotate {} {} --overwrite {FIELD_MANAGER_FLAG} \
         {ACCEPT_LEDGER}={position}",
        object.queue_namespace(),
        object.queue_kind().singular(),
        object.queue_name(),
    ))
}

async fn record_loss(
    context: &Context,
    settings: &Settings,
    dlq: TopicId,
    stats: &BacklogStats,
) -> Result<(), LedgerError> {
    let admin = context.clusters.admin(settings);
    let Some(ledger) = Ledger::find(&admin, &context.config.ledger_topic).await? else {
        return Ok(());
    };
    let ends = stats
        .spans
        .iter()
        .map(|span| (span.partition, span.until))
        .collect();
    ledger
        .append(
            &admin,
            dlq,
            &LedgerEntry::Loss(Loss {
                ends,
                accept_with: None,
                at: now(),
            }),
            now(),
        )
        .await
}
