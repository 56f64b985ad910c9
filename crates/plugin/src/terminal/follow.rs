//! Watches a replay. The replay runs in the operator, so it continues however the watch ends.

use super::{Exit, Session, control, progress};
use crate::api::{Cluster, status};
use crate::args::StatusArgs;
use crate::failure::{Failure, FailureKind};
use crate::signals::Interrupt;
use crate::terminal::{LiveView, Page, Tone};
use jiff::Timestamp;
use kube::ResourceExt;
use redrive_api::DLQReplay;
use redrive_api::outcome::Reason;
use std::time::{Duration, Instant};
use tokio::time::{sleep, timeout, timeout_at};

/// Delay between reconnect attempts. Each attempt may run the user's credential plugin.
const RETRY_DELAY: Duration = Duration::from_secs(3);
/// Covers the usual commit interval and grace period of a consumer group.
const LAST_STEP_TIMEOUT: Duration = Duration::from_secs(25);

pub async fn status(session: &Session, args: &StatusArgs) -> Result<Exit, Failure> {
    let replay = control::find(&session.cluster, &args.replay.name).await?;
    let idle = status::idle_time(&replay, Timestamp::now());
    if args.watch {
        follow(session, replay, idle, args.timeout, &Interrupt::listen()).await
    } else {
        print_result(session, &replay).await
    }
}

pub async fn follow(
    session: &Session,
    replay: DLQReplay,
    idle: Duration,
    seconds: Option<i32>,
    interrupt: &Interrupt,
) -> Result<Exit, Failure> {
    match wait(session, replay, idle, seconds, interrupt).await? {
        Some(replay) => print_result(session, &replay).await,
        None => Ok(Exit::Incomplete),
    }
}

/// Watches until the replay finishes or needs a user, the timeout of `seconds` expires, or the user
/// presses Ctrl-C. `idle` is how long the replay has already gone without an update. Returns
/// `None`, and says so, if it was deleted.
pub async fn wait(
    session: &Session,
    mut replay: DLQReplay,
    idle: Duration,
    seconds: Option<i32>,
    interrupt: &Interrupt,
) -> Result<Option<DLQReplay>, Failure> {
    let mut live = LiveView::on(session.printer.stream());
    let timeout_after = seconds.map_or(Duration::MAX, |seconds| {
        Duration::from_secs(seconds.unsigned_abs().into())
    });
    match interrupt
        .race(timeout(
            timeout_after,
            watch(session, &mut replay, idle, &mut live),
        ))
        .await
    {
        Some(Ok(Err(failure))) if failure.kind == FailureKind::NotFound => {
            let log = session
                .cluster
                .command(&format!("log {}", session.cluster.queue_of(&replay)));
            let message =
                format!("{failure} Deleting a replay cancels it.\nSee what it sent:   {log}");
            session.printer.stream().show(Page::new().text(message))?;
            Ok(None)
        }
        Some(Ok(Err(failure))) => Err(Failure::new(format!(
            "{failure}\n{} keeps running.",
            replay.name_any()
        ))),
        _ => live.clear().map(|()| Some(replay)),
    }
}

pub async fn print_result(session: &Session, replay: &DLQReplay) -> Result<Exit, Failure> {
    let mut page = progress::report(session, replay, session.printer.stream().can_redraw()).await;
    if Exit::for_replay(replay) == Exit::StillRunning {
        let watch = session
            .cluster
            .command(&format!("status {} --watch", replay.name_any()));
        match session
            .stale_warning(
                &session.cluster,
                replay,
                status::idle_time(replay, Timestamp::now()),
            )
            .await
        {
            Some(warning) => page
                .colored(Tone::Warning, warning)
                .text(format!("Watch it:   {watch}")),
            None if progress::pending_request(replay).is_some() => {
                page.text(format!("Watch it:   {watch}"))
            }
            None if status::reason(replay) == Some(Reason::WaitingForDLQ) => {
                page.text(format!("Still waiting. Watch it:   {watch}"))
            }
            None => page.text(format!("Still running. Watch it:   {watch}")),
        };
        if !replay.spec.cancel && replay.spec.action.handles_messages() {
            let cancel = session
                .cluster
                .command(&format!("cancel {}", replay.name_any()));
            page.text(format!("Stop it:   {cancel}"));
        }
    }
    session.printer.print_object(&page, replay)?;
    Ok(Exit::for_replay(replay))
}

async fn watch(
    session: &Session,
    replay: &mut DLQReplay,
    mut idle: Duration,
    live: &mut LiveView,
) -> Result<(), Failure> {
    let mut cluster = session.cluster.clone();
    let mut last_update = Instant::now();
    let mut last_error: Option<Failure> = None;
    let mut stale_note = None;
    let was_running = !status::is_finished(replay);
    while Exit::for_replay(replay) == Exit::StillRunning {
        let retry_note = last_error
            .as_ref()
            .map(|failure| format!("Retrying; the replay is not affected. {failure}"));
        live.show(&live_page(
            session,
            replay,
            retry_note.or(stale_note.clone()),
        ))?;
        // The check can take seconds, so it comes after drawing.
        if last_error.is_none() {
            stale_note = session
                .stale_warning(&cluster, replay, idle + last_update.elapsed())
                .await;
        }
        match poll(session, &mut cluster, replay, last_error.take().is_some()).await {
            Ok(current) if current.status == replay.status => *replay = current,
            Ok(current) => {
                *replay = current;
                last_update = Instant::now();
                idle = Duration::ZERO;
                stale_note = None;
            }
            Err(failure)
                if matches!(
                    failure.kind,
                    FailureKind::Unavailable | FailureKind::Unauthenticated
                ) =>
            {
                last_error = Some(failure)
            }
            Err(failure) => return Err(failure),
        }
    }
    if was_running && session.printer.is_text() && status::was_stopped_by_returns(replay) {
        await_last_step(&cluster, replay, live).await?;
    }
    Ok(())
}

/// Sending stops at the first failure. The report waits briefly for the step's other messages, and
/// counts those that take longer.
async fn await_last_step(
    cluster: &Cluster,
    replay: &mut DLQReplay,
    live: &mut LiveView,
) -> Result<(), Failure> {
    let deadline = Instant::now() + LAST_STEP_TIMEOUT;
    while status::progress(replay).unsettled > Some(0) {
        live.show(
            Page::new().text("Sending has stopped. Waiting for the results of the last step."),
        )?;
        let Ok(Ok(current)) = timeout_at(deadline.into(), cluster.wait_for_change(replay)).await
        else {
            break;
        };
        *replay = current;
    }
    Ok(())
}

/// Waits for the next change. Reconnects after an error, because the user may have renewed their
/// credentials elsewhere.
async fn poll(
    session: &Session,
    cluster: &mut Cluster,
    replay: &DLQReplay,
    reconnect: bool,
) -> Result<DLQReplay, Failure> {
    if reconnect {
        sleep(RETRY_DELAY).await;
        cluster.client = Cluster::connect(&session.connection).await?.client;
    }
    cluster.wait_for_change(replay).await
}

fn live_page(session: &Session, replay: &DLQReplay, note: Option<String>) -> Page {
    let cluster = &session.cluster;
    let can_redraw = session.printer.stream().can_redraw();
    let mut page = if can_redraw {
        progress::draw(cluster, replay, true)
    } else {
        progress::line(cluster, replay)
    };
    page.colored(Tone::Warning, note.unwrap_or_default());
    if can_redraw {
        page.text(format!(
            "Ctrl-C leaves it running.   {}",
            cluster.command(&format!("pause {}", replay.name_any()))
        ));
    }
    page
}
