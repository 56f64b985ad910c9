//! Following a replay. It needs nobody to watch it, so whatever ends the watching leaves it running.

use super::{Exit, Session, control, progress};
use crate::api::{Cluster, OPERATOR_TIMEOUT, status};
use crate::args::Status;
use crate::failure::{Failure, FailureKind};
use crate::format::terminal::{Live, Page, Tone};
use futures::FutureExt;
use futures::future::{BoxFuture, Shared, pending};
use jiff::Timestamp;
use kube::ResourceExt;
use redrive_api::DLQReplay;
use redrive_api::outcome::Reason;
use std::time::{Duration, Instant};
use tokio::time::{sleep, timeout};

/// Between two tries to reach the cluster. Each may run the user's login program.
const RETRY: Duration = Duration::from_secs(3);
/// Longer than a step takes by default.
const QUIET: Duration = Duration::from_secs(90);

/// Ctrl-C. It is remembered, so that none is lost between two waits.
pub struct Interrupt(Shared<BoxFuture<'static, ()>>);

impl Interrupt {
    pub fn listen() -> Self {
        let pressed = async {
            // Without a handler, Ctrl-C ends the program as it always does.
            if tokio::signal::ctrl_c().await.is_err() {
                pending::<()>().await;
            }
        };
        let pressed = pressed.boxed().shared();
        // The first poll sets the handler.
        pressed.clone().now_or_never();
        Self(pressed)
    }

    /// None if Ctrl-C came first.
    pub async fn or<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            () = self.0.clone() => None,
            done = work => Some(done),
        }
    }
}

pub async fn status(session: &Session, asked: &Status) -> Result<Exit, Failure> {
    let replay = control::find(&session.cluster, &asked.replay.name).await?;
    let quiet = status::quiet(&replay, Timestamp::now());
    match asked.watch {
        true => follow(session, replay, quiet, asked.timeout, &Interrupt::listen()).await,
        false => conclude(session, &replay),
    }
}

/// Until it ends or waits for a person, the seconds are over, or Ctrl-C. `quiet`: for how long it has had no news by now.
pub async fn follow(
    session: &Session,
    mut replay: DLQReplay,
    quiet: Duration,
    seconds: Option<i32>,
    interrupt: &Interrupt,
) -> Result<Exit, Failure> {
    let mut live = Live::on(session.printer.stream());
    let patience = seconds.map_or(Duration::MAX, |seconds| Duration::from_secs(seconds.unsigned_abs().into()));
    match interrupt.or(timeout(patience, watch(session, &mut replay, quiet, &mut live))).await {
        Some(Ok(Err(failure))) if failure.kind == FailureKind::NotFound => {
            let log = session.cluster.command(&format!("log {}", replay.spec.dlq_ref.name));
            session
                .printer
                .stream()
                .show(Page::new().text(format!("{failure} That cancels it.\nWhat it sent:   {log}")))?;
            Ok(Exit::Otherwise)
        }
        Some(Ok(Err(failure))) => Err(Failure::new(format!("{failure}\n{} goes on.", replay.name_any()))),
        _ => live.clear().and_then(|()| conclude(session, &replay)),
    }
}

pub fn conclude(session: &Session, replay: &DLQReplay) -> Result<Exit, Failure> {
    let mut page = progress::draw(&session.cluster, replay, session.printer.stream().can_draw());
    if Exit::of(replay) == Exit::GoesOn {
        let watch = session.cluster.command(&format!("status {} --watch", replay.name_any()));
        match staleness(&session.cluster, replay) {
            Some(warning) => page.toned(Tone::Warning, warning).text(format!("Follow it:   {watch}")),
            None if progress::unconfirmed(replay).is_some() => page.text(format!("Follow it:   {watch}")),
            None => page.text(format!("It goes on. Follow it:   {watch}")),
        };
    }
    session.printer.print_object(&page, replay)?;
    Ok(Exit::of(replay))
}

async fn watch(session: &Session, replay: &mut DLQReplay, mut quiet: Duration, live: &mut Live) -> Result<(), Failure> {
    let (mut cluster, mut heard, mut trouble) = (session.cluster.clone(), Instant::now(), None);
    while Exit::of(replay) == Exit::GoesOn {
        let note = trouble.as_ref().map(|failure| format!("Trying again; the replay does not depend on it. {failure}"));
        live.show(&running(session, replay, note.or_else(|| silence(&cluster, replay, quiet + heard.elapsed()))))?;
        match look(session, &mut cluster, replay, trouble.take().is_some()).await {
            Ok(now) if now.status == replay.status => *replay = now,
            Ok(now) => (*replay, heard, quiet) = (now, Instant::now(), Duration::ZERO),
            Err(failure) if matches!(failure.kind, FailureKind::Unavailable | FailureKind::Unauthenticated) => {
                trouble = Some(failure)
            }
            Err(failure) => return Err(failure),
        }
    }
    Ok(())
}

/// After trouble with a new login: the user may have renewed theirs in another window.
async fn look(
    session: &Session,
    cluster: &mut Cluster,
    replay: &DLQReplay,
    had_trouble: bool,
) -> Result<DLQReplay, Failure> {
    if had_trouble {
        sleep(RETRY).await;
        cluster.client = Cluster::connect(&session.access).await?.client;
    }
    cluster.changed(replay).await
}

/// A warning where a replay should go on, and nobody has written to it for long.
pub fn staleness(cluster: &Cluster, replay: &DLQReplay) -> Option<String> {
    silence(cluster, replay, status::quiet(replay, Timestamp::now())).filter(|_| Exit::of(replay) == Exit::GoesOn)
}

fn silence(cluster: &Cluster, replay: &DLQReplay, quiet: Duration) -> Option<String> {
    let usual = match status::reason(replay) {
        _ if !status::is_heard(replay) => OPERATOR_TIMEOUT,
        // These have no news for as long as they wait.
        Some(Reason::WaitingForReplay | Reason::WaitingForDLQ | Reason::DLQNotReady | Reason::KafkaUnreachable) => {
            return None;
        }
        _ => QUIET,
    };
    (quiet > usual)
        .then(|| format!("No news for a while. See whether the operator runs:   {}", cluster.command("check")))
}

fn running(session: &Session, replay: &DLQReplay, note: Option<String>) -> Page {
    let (cluster, can_draw) = (&session.cluster, session.printer.stream().can_draw());
    let mut page = if can_draw { progress::draw(cluster, replay, true) } else { progress::line(cluster, replay) };
    page.toned(Tone::Warning, note.unwrap_or_default());
    if can_draw {
        page.text(format!("Ctrl-C leaves it running.   {}", cluster.command(&format!("pause {}", replay.name_any()))));
    }
    page
}
