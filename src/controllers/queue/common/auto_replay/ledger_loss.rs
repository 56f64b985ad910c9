//! Records in a new ledger which dead letters are older than the loss of the previous one. They
//! look open, although they may have been replayed or dismissed, so previews warn and automatic
//! replay holds them.
//!
//! A recreated queue remembers no ledger, but Kafka remembers the transactions that wrote to it.

use crate::api::{ACCEPT_LEDGER, QueueResource};
use crate::controllers::context::Context;
use crate::controllers::queue::common::observe::snapshot::QueueState;
use crate::controllers::queue::common::plan::identity::{accepted_ledger, check_cluster_id};
use crate::kafka::TopicId;
use crate::kafka::admin::{Admin, AdminError, LastTransaction};
use crate::kafka::settings::Settings;
use crate::ledger::{Completeness, Ledger, LedgerEntry, LedgerError, Loss};
use redrive_core::cache::IdleCache;
use redrive_core::time::now;
use std::collections::BTreeMap;

#[derive(Debug, thiserror::Error)]
enum CheckError {
    #[error(transparent)]
    Admin(#[from] AdminError),
    #[error(transparent)]
    Ledger(#[from] LedgerError),
}

/// A queue is checked again when any of these values changes.
#[derive(Clone, PartialEq, Eq, Hash)]
struct LossCheckKey {
    queue_uid: Option<String>,
    dlq: TopicId,
    ledger: Option<TopicId>,
    /// The value of the annotation that accepts a ledger.
    accepted: Option<String>,
}

#[derive(Clone)]
enum Check {
    /// Holds the end offsets of the dead-letter topic when the key was first seen.
    Pending(BTreeMap<i32, i64>),
    Done,
}

/// Checks each queue once for each ledger. Clones share their state.
#[derive(Clone, Default)]
pub struct LedgerLosses(IdleCache<LossCheckKey, Check>);

impl LedgerLosses {
    /// Returns false if automatic replay has to wait, because a loss may be unrecorded. An empty
    /// queue makes no request.
    pub async fn record(
        &self,
        context: &Context,
        object: &dyn QueueResource,
        settings: &Settings,
        kafka: &QueueState<'_>,
    ) -> bool {
        let (Some(stats), Some(topic)) = (kafka.backlog, kafka.topic.found()) else {
            return true;
        };
        // No automatic replay starts in these states, and nothing may be written.
        if object.is_suspended()
            || check_cluster_id(object, kafka).is_some()
            || accepted_ledger(object, kafka) != kafka.ledger
        {
            return true;
        }

        let key = LossCheckKey {
            queue_uid: object.object_meta().uid.clone(),
            dlq: topic.id,
            ledger: kafka.ledger,
            accepted: object.annotation(ACCEPT_LEDGER).map(str::to_owned),
        };
        let ends = stats.spans.iter().map(|span| (span.partition, span.until));
        let ends = match self
            .0
            .get_or_insert_with(key.clone(), || Check::Pending(ends.clone().collect()))
        {
            Check::Pending(first_ends) => first_ends,
            // A ledger can be created and lost between two reconciles.
            Check::Done if kafka.ledger.is_none() && object.auto_replay().is_some() => {
                ends.collect()
            }
            Check::Done => return true,
        };
        if stats.messages == 0 {
            return true;
        }

        if let Err(error) =
            Box::pin(record_if_lost(context, object, settings, topic.id, ends)).await
        {
            tracing::warn!(topic = topic.name, %error, "cannot check or record whether an earlier ledger was lost");
            context
                .metrics
                .failed(object.queue_kind().singular(), "ReadLedger");
            return object.auto_replay().is_none();
        }
        self.0.insert(key, Check::Done);
        true
    }
}

async fn record_if_lost(
    context: &Context,
    object: &dyn QueueResource,
    settings: &Settings,
    dlq: TopicId,
    ends: BTreeMap<i32, i64>,
) -> Result<(), CheckError> {
    let admin = context.clusters.admin(settings);
    if !has_unrecorded_loss(context, object, &admin, settings, dlq).await? {
        return Ok(());
    }

    let ledger = Ledger::ensure(&admin, &context.config.ledger()).await?;
    let at = now();
    let entry = LedgerEntry::Loss(Loss {
        ends,
        accept_with: None,
        at,
    });
    ledger.append(&admin, dlq, &entry, at).await?;
    tracing::warn!(
        queue = object.queue_name(),
        "an earlier ledger was lost, so older messages may have been handled"
    );
    Ok(())
}

async fn has_unrecorded_loss(
    context: &Context,
    object: &dyn QueueResource,
    admin: &Admin,
    settings: &Settings,
    dlq: TopicId,
) -> Result<bool, CheckError> {
    let topic = &context.config.ledger_topic;
    let is_accepted = object.annotation(ACCEPT_LEDGER).is_some();
    // An owner's first transaction is its claim. Kafka is asked first, so an intact ledger has that
    // claim when it is read.
    let last = if is_accepted {
        None
    } else {
        admin
            .last_transaction(&context.config.ledger().transactional_id(dlq))
            .await?
    };
    if !is_accepted && last.is_none() {
        return Ok(false);
    }

    let recorded = object
        .queue_status()
        .and_then(|status| status.broker.as_ref()?.ledger_topic_id.as_ref());
    // A queue that knew the ledger waits for a user to accept the loss, and an entry would hide it.
    let needs_acceptance = !is_accepted && recorded.is_some();
    let Some(ledger) = Ledger::find(admin, topic).await? else {
        return Ok(!needs_acceptance);
    };

    // Any transaction proves that a missing ledger existed, but one that did not commit may have
    // been the first claim.
    if last == Some(LastTransaction::Uncommitted) {
        return Ok(false);
    }
    if needs_acceptance && ledger.completeness(admin).await? != Completeness::Complete {
        return Ok(false);
    }

    let snapshot = context.follower(settings).read(&ledger).await?;
    let history = snapshot.history(dlq).await?;
    // A loss that the follower saw gets an entry that waits for its own acceptance.
    Ok(!snapshot.has_unrecorded_loss(dlq)
        && history.loss.is_none()
        && (is_accepted || history.claim.is_none()))
}
