//! The `pause` and `resume` commands. They act on a queue, or on one user's replay if that is named.

use super::control::{self, Named};
use super::{Exit, Session};
use crate::api::{Cluster, Control, OPERATOR_TIMEOUT, QueueView, Scope, sanitize, status};
use crate::args::{PauseArgs, TypedName};
use crate::failure::{Failure, FailureKind};
use crate::terminal::{Page, Tone};
use crate::views::summary;
use kube::ResourceExt;
use redrive_api::outcome::Reason;
use redrive_api::{Action, DLQReplay};
use std::time::Instant;

pub async fn pause(session: &Session, args: &PauseArgs) -> Result<Exit, Failure> {
    let cluster = &session.cluster;
    let queue = match control::look_up(cluster, &args.name).await? {
        Named::Replay(replay) if args.reason.is_none() && replay.can_pause_alone() => {
            return control::apply(session, &replay, Control::Pause).await;
        }
        Named::Replay(replay) => cluster.queue(&replay.spec.dlq_ref).await?,
        Named::Queue(queue) => *queue,
    };
    let pause = cluster
        .pause_queue(queue.id(), args.reason.as_deref())
        .await?;

    let deadline = Instant::now() + OPERATOR_TIMEOUT;
    let is_reported = |pause: &DLQReplay| status::reason(pause) == Some(Reason::Suspended);
    let pause = await_state(cluster, pause, is_reported, deadline).await?;
    let is_confirmed = pause.as_ref().is_some_and(is_reported);
    let running = await_running(cluster, &queue, has_stopped, deadline).await?;

    let mut page = Page::new();
    let name = queue.id();
    let is_confirmed = is_confirmed && running.iter().all(has_stopped);
    if is_confirmed {
        page.text(format!("Paused {}. No replay starts.", name.label()));
        for replay in running.iter().filter(|it| it.auto_replay_run().is_none()) {
            page.text(describe(replay));
        }
        let resume = cluster.command(&format!("resume {name}"));
        page.text(format!("Resume:   {resume}"));
    } else {
        add_unconfirmed(&mut page, cluster, &queue);
    }
    match running.first().or(pause.as_ref()) {
        Some(object) => session.printer.print_object(&page, object)?,
        None => return Err(Failure::new("The pause was deleted, so nothing is paused.")),
    }
    Ok(exit(is_confirmed))
}

/// Ends one kind of pause at a time, so that nothing resumes that a colleague has paused apart.
pub async fn resume(session: &Session, name: &TypedName) -> Result<Exit, Failure> {
    let cluster = &session.cluster;
    let (queue, named) = match control::look_up(cluster, name).await? {
        Named::Replay(replay) if replay.spec.suspend && replay.spec.action != Action::Pause => {
            return control::apply(session, &replay, Control::Resume).await;
        }
        Named::Replay(replay) if replay.can_pause_alone() && replay.holding_pause().is_none() => {
            return control::apply(session, &replay, Control::Resume).await;
        }
        Named::Replay(replay) => (cluster.queue(&replay.spec.dlq_ref).await?, Some(replay)),
        Named::Queue(queue) => (*queue, None),
    };
    // A pause that has ended must not stand for a colleague's later one.
    if let Some(pause) = named.filter(|it| it.spec.action == Action::Pause && it.spec.cancel) {
        let message = format!("{} has already ended.", pause.name_any());
        return Err(Failure::new(message));
    }

    let pauses = cluster.resume_queue(queue.id()).await?;
    let Some(newest) = pauses.first() else {
        return resume_replay(session, &queue).await;
    };
    let deadline = Instant::now() + OPERATOR_TIMEOUT;
    let ended = await_state(cluster, newest.clone(), status::is_finished, deadline).await?;
    let is_released = |replay: &DLQReplay| replay.holding_pause().is_none();
    let running = await_running(cluster, &queue, is_released, deadline).await?;

    let mut page = Page::new();
    let is_confirmed = ended.iter().all(status::is_finished) && running.iter().all(is_released);
    if is_confirmed {
        let pauses = pauses.iter().filter_map(DLQReplay::as_pause);
        let pauses = Vec::from_iter(pauses.map(|pause| pause.to_string())).join(" and ");
        let label = queue.id().label();
        page.text(sanitize(&format!("Resumed {label}, which was {pauses}.")));
        for replay in running.iter().filter(|it| it.auto_replay_run().is_none()) {
            page.text(describe(replay));
        }
    } else {
        add_unconfirmed(&mut page, cluster, &queue);
    }
    let object = running.first().or(ended.as_ref()).unwrap_or(newest);
    session.printer.print_object(&page, object)?;
    Ok(exit(is_confirmed))
}

/// Resumes the replay of a queue that has no pause itself.
async fn resume_replay(session: &Session, queue: &QueueView) -> Result<Exit, Failure> {
    let cluster = &session.cluster;
    let all = cluster.replays(Scope::Namespace).await?;
    if !queue.replays(&all).into_iter().any(status::is_running) {
        let message = format!("{} is not paused.", queue.id().label());
        return Err(Failure::new(message));
    }
    let replay = control::current_replay(cluster, queue, |_| true).await?;
    control::apply(session, &replay, Control::Resume).await
}

fn has_stopped(replay: &DLQReplay) -> bool {
    status::is_finished(replay) || replay.holding_pause().is_some()
}

fn describe(replay: &DLQReplay) -> String {
    let state = match status::reason(replay) {
        _ if status::is_finished(replay) => "has ended",
        _ if replay.is_paused() => "is paused",
        _ => "is running",
    };
    let (name, counts) = (replay.name_any(), summary::counts(replay));
    format!("{name} {state}: {counts}.")
}

fn add_unconfirmed(page: &mut Page, cluster: &Cluster, queue: &QueueView) {
    let show = cluster.command(&format!("show {}", queue.id()));
    page.colored(
        Tone::Warning,
        format!("The change is saved, but the operator has not confirmed it yet.\n  {show}"),
    );
}

fn exit(is_confirmed: bool) -> Exit {
    if is_confirmed {
        Exit::Success
    } else {
        Exit::StillRunning
    }
}

/// Returns the queue's replays that have begun to send, once each has reached the state.
async fn await_running(
    cluster: &Cluster,
    queue: &QueueView,
    is_reached: fn(&DLQReplay) -> bool,
    deadline: Instant,
) -> Result<Vec<DLQReplay>, Failure> {
    let all = cluster.replays(Scope::Namespace).await?;
    let mut running = Vec::new();
    for replay in queue.replays(&all) {
        if replay.spec.action == Action::Replay && replay.is_running() {
            running.extend(await_state(cluster, replay.clone(), is_reached, deadline).await?);
        }
    }
    Ok(running)
}

/// Returns the object as it is at the deadline at the latest, or `None` if it was deleted.
async fn await_state(
    cluster: &Cluster,
    mut object: DLQReplay,
    is_reached: fn(&DLQReplay) -> bool,
    deadline: Instant,
) -> Result<Option<DLQReplay>, Failure> {
    while !is_reached(&object) && Instant::now() < deadline {
        object = match cluster.wait_for_change(&object).await {
            Err(failure) if failure.kind == FailureKind::NotFound => return Ok(None),
            changed => changed?,
        };
    }
    Ok(Some(object))
}
