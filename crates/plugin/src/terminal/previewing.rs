//! Waits for a preview, and deletes one that is not started.

use crate::api::{Cluster, OPERATOR_TIMEOUT, status, version};
use crate::failure::{Failure, FailureKind, sentence};
use crate::signals::Interrupt;
use crate::terminal::{LiveView, Page, Stream};
use redrive_api::outcome::Reason;
use redrive_api::{DLQReplay, DLQReplaySpec, DlqRef, Preview, Problem};
use std::time::{Duration, Instant};

/// How often to check that the operator is alive while waiting for a preview.
const PING_INTERVAL: Duration = Duration::from_secs(5);

/// Deletes the preview. Another Ctrl-C skips this and leaves the preview to its TTL.
pub async fn discard(cluster: &Cluster, preview: &DLQReplay) -> Result<(), Failure> {
    Interrupt::listen()
        .race(cluster.discard(preview))
        .await
        .unwrap_or(Ok(()))
}

/// Waits for the preview. A slow preview looks the same as a dead operator, so this also pings the
/// operator.
pub async fn await_preview(cluster: &Cluster, object: DLQReplay) -> Result<DLQReplay, Failure> {
    let queue = object.spec.dlq_ref.clone();
    let mut live = LiveView::on(Stream::Err);
    if Stream::Err.can_redraw() {
        live.show(Page::new().text("Preparing the preview."))?;
    }
    let ready = tokio::select! {
        ready = poll_preview(cluster, object, &mut live) => ready,
        failure = until_operator_timeout(cluster, &queue) => Err(failure),
    };
    live.clear().and(ready)
}

/// Drops the blocking problems of an `older` preview that a new one no longer has. Starting it to
/// find out would end it for good, and refreshing it could change its token.
pub async fn forget_fixed_blocks(
    cluster: &Cluster,
    spec: &DLQReplaySpec,
    older: &mut Preview,
) -> Result<(), Failure> {
    if !status::is_blocked(older) {
        return Ok(());
    }
    let created = cluster.create_preview(spec.clone()).await?;
    let ready = await_preview(cluster, created.clone()).await;
    discard(cluster, &created).await?;

    if let Some(current) = status::preview(&ready?) {
        let still_blocks = |old: &Problem| {
            let mut problems = current.problems.iter();
            problems.any(|new| new.blocking && new.name() == old.name())
        };
        older
            .problems
            .retain(|old| !old.blocking || still_blocks(old));
    }
    Ok(())
}

async fn poll_preview(
    cluster: &Cluster,
    mut object: DLQReplay,
    live: &mut LiveView,
) -> Result<DLQReplay, Failure> {
    let mut waiting_since = None;
    while !status::is_previewed(&object) {
        if matches!(
            status::reason(&object),
            Some(Reason::WaitingForDLQ | Reason::DLQNotReady | Reason::KafkaUnreachable)
        ) {
            let reason = sentence(&cluster.with_connection_flags(status::message(&object)));
            if status::lacks_schemas(&object) {
                return Err(Failure::new(format!("{reason}\nNothing was changed.")));
            }
            if waiting_since.get_or_insert_with(Instant::now).elapsed() > OPERATOR_TIMEOUT {
                return Err(Failure::new(format!(
                    "{reason}\nTimed out. Nothing was changed."
                )));
            }
            live.show(Page::new().text(reason))?;
        }
        object = cluster.wait_for_change(&object).await?;
    }
    version::ensure_spec_applied(&object)?;
    Ok(object)
}

async fn until_operator_timeout(cluster: &Cluster, queue: &DlqRef) -> Failure {
    loop {
        tokio::time::sleep(PING_INTERVAL).await;
        if let Err(
            failure @ Failure {
                kind: FailureKind::Unavailable,
                ..
            },
        ) = cluster.ping(queue).await
        {
            return failure;
        }
    }
}
