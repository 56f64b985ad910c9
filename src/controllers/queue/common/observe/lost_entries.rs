//! Withholds the open count after the ledger has lost entries, because it would include messages
//! that were sent.

use super::ledger_cache::LedgerView;
use super::snapshot::OpenCount;
use crate::api::{ACCEPT_LEDGER, QueueResource};
use crate::controllers::context::Context;
use crate::kafka::admin::Topic;
use crate::kafka::settings::Settings;
use crate::ledger::Ledger;
use redrive_core::error::ScanError;
use redrive_core::queue::Queue;
use redrive_core::queue::lost_entries::{accepts, required_acceptance};

/// Returns `None` if nothing was lost, or if a user has accepted it.
pub async fn observe(
    context: &Context,
    object: &dyn QueueResource,
    settings: &Settings,
    topic: &Topic,
    view: &LedgerView,
) -> Option<OpenCount> {
    if !view.has_unrecorded_loss {
        let required = view.required_acceptance.clone()?;
        return (!accepts(object.annotation(ACCEPT_LEDGER), &required))
            .then_some(OpenCount::EntriesLost(required));
    }
    let recorded = Box::pin(record(context, object, settings, topic)).await.unwrap_or_else(|error| {
        tracing::warn!(queue = object.queue_name(), %error, "cannot record that the ledger has lost entries");
        context.metrics.failed(object.queue_kind().singular(), "ReadLedger");
        None
    });
    Some(recorded.map_or(OpenCount::Unknown, OpenCount::EntriesLost))
}

async fn record(
    context: &Context,
    object: &dyn QueueResource,
    settings: &Settings,
    topic: &Topic,
) -> Result<Option<String>, ScanError> {
    let queue = Queue::resolve(
        object,
        topic.name.clone(),
        settings.clone(),
        context.services(),
    );
    let Some(queue) = queue else {
        return Ok(None);
    };
    if !context.leadership.is_held() || object.is_suspended() {
        return Ok(None);
    }

    let Some(ledger) = Ledger::find(&queue.admin, &context.config.ledger_topic).await? else {
        return Ok(None);
    };
    required_acceptance(&queue, &ledger, topic.id).await
}
