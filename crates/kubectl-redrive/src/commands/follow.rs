//! Watches a replay. The replay runs in the operator, so it continues however the watch ends.

use super::{Exit, Session, control, progress};
use crate::api::{Cluster, OPERATOR_TIMEOUT, status};
use crate::args::StatusArgs;
use crate::failure::{Failure, FailureKind};
use crate::format::terminal::{LiveView, Page, Tone};
use futures::FutureExt;
use futures::future::{BoxFuture, Shared, pending};
use jiff::Timestamp;
use kube::ResourceExt;
use redrive_api::DLQReplay;
use redrive_api::outcome::Reason;
use std::time::{Duration, Instant};
use tokio::time::{sleep, timeout};

/// Delay between reconnect attempts. Each attempt may run the user's credential plugin.
const RETRY_DELAY: Duration = Duration::from_secs(3);
/// This is longer than the default step timeout.
const STALE_AFTER: Duration = Duration::from_secs(90);

/// Listens for Ctrl-C and remembers it, so that a press between two waits is not lost.
pub struct Interrupt(Shared<BoxFuture<'static, ()>>);

impl Interrupt {
    pub fn listen() -> Self {
        let pressed = async {
            // If no handler can be installed, Ctrl-C terminates the process as usual.
            if tokio::signal::ctrl_c().await.is_err() {
                pending::<()>().await;
            }
        };
        let pressed = pressed.boxed().shared();
        // The first poll installs the handler.
        pressed.clone().now_or_never();
        Self(pressed)
    }

    /// Runs `work` and returns its output, or `None` if Ctrl-C comes first.
    pub async fn run_until_pressed<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            () = self.0.clone() => None,
            output = work => Some(output),
        }
    }
}

pub async fn status(session: &Session, args: &StatusArgs) -> Result<Exit, Failure> {
    let replay = control::find(&session.cluster, &args.replay.name).await?;
    let idle = status::idle_time(&replay, Timestamp::now());
    if args.watch {
        follow(session, replay, idle, args.timeout, &Interrupt::listen()).await
    } else {
        print_result(session, &replay)
    }
}

/// Watches until the replay finishes or needs a user, the timeout of `seconds` expires, or the user presses Ctrl-C.
/// `idle` is how long the replay has already gone without an update.
pub async fn follow(
    session: &Session,
    mut replay: DLQReplay,
    idle: Duration,
    seconds: Option<i32>,
    interrupt: &Interrupt,
) -> Result<Exit, Failure> {
    let mut live = LiveView::on(session.printer.stream());
    let timeout_after = seconds.map_or(Duration::MAX, |seconds| Duration::from_secs(seconds.unsigned_abs().into()));
    match interrupt.run_until_pressed(timeout(timeout_after, watch(session, &mut replay, idle, &mut live))).await {
        Some(Ok(Err(failure))) if failure.kind == FailureKind::NotFound => {
            let log = session.cluster.command(&format!("log {}", replay.spec.dlq_ref.name));
            let message = format!("{failure} Deleting a replay cancels it.\nSee what it sent:   {log}");
            session.printer.stream().show(Page::new().text(message))?;
            Ok(Exit::Incomplete)
        }
        Some(Ok(Err(failure))) => Err(Failure::new(format!("{failure}\n{} keeps running.", replay.name_any()))),
        _ => live.clear().and_then(|()| print_result(session, &replay)),
    }
}

pub fn print_result(session: &Session, replay: &DLQReplay) -> Result<Exit, Failure> {
    let mut page = progress::draw(&session.cluster, replay, session.printer.stream().can_redraw());
    if Exit::for_replay(replay) == Exit::StillRunning {
        let watch = session.cluster.command(&format!("status {} --watch", replay.name_any()));
        match check_stale(&session.cluster, replay) {
            Some(warning) => page.colored(Tone::Warning, warning).text(format!("Watch it:   {watch}")),
            None if progress::unconfirmed(replay).is_some() => page.text(format!("Watch it:   {watch}")),
            None => page.text(format!("Still running. Watch it:   {watch}")),
        };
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
    let mut last_error = None;
    while Exit::for_replay(replay) == Exit::StillRunning {
        let note = match &last_error {
            Some(failure) => Some(format!("Retrying; the replay is not affected. {failure}")),
            None => stale_warning(&cluster, replay, idle + last_update.elapsed()),
        };
        live.show(&live_page(session, replay, note))?;
        match poll(session, &mut cluster, replay, last_error.take().is_some()).await {
            Ok(current) if current.status == replay.status => *replay = current,
            Ok(current) => {
                *replay = current;
                last_update = Instant::now();
                idle = Duration::ZERO;
            }
            Err(failure) if matches!(failure.kind, FailureKind::Unavailable | FailureKind::Unauthenticated) => {
                last_error = Some(failure)
            }
            Err(failure) => return Err(failure),
        }
    }
    Ok(())
}

/// Waits for the next change. Reconnects after an error, because the user may have renewed their credentials elsewhere.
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

/// Returns a warning if a replay should be progressing but has not been updated for a long time.
pub fn check_stale(cluster: &Cluster, replay: &DLQReplay) -> Option<String> {
    if Exit::for_replay(replay) != Exit::StillRunning {
        return None;
    }
    stale_warning(cluster, replay, status::idle_time(replay, Timestamp::now()))
}

fn stale_warning(cluster: &Cluster, replay: &DLQReplay, idle: Duration) -> Option<String> {
    let threshold = match status::reason(replay) {
        _ if !status::is_observed(replay) => OPERATOR_TIMEOUT,
        // The status does not change while a replay waits for one of these.
        Some(Reason::WaitingForReplay | Reason::WaitingForDLQ | Reason::DLQNotReady | Reason::KafkaUnreachable) => {
            return None;
        }
        _ => STALE_AFTER,
    };
    (idle > threshold)
        .then(|| format!("No recent updates. Check that the operator is running:   {}", cluster.command("check")))
}

fn live_page(session: &Session, replay: &DLQReplay, note: Option<String>) -> Page {
    let cluster = &session.cluster;
    let can_redraw = session.printer.stream().can_redraw();
    let mut page = if can_redraw { progress::draw(cluster, replay, true) } else { progress::line(cluster, replay) };
    page.colored(Tone::Warning, note.unwrap_or_default());
    if can_redraw {
        page.text(format!("Ctrl-C leaves it running.   {}", cluster.command(&format!("pause {}", replay.name_any()))));
    }
    page
}
