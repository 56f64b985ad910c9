//! `pause`, `resume`, `pace` and `cancel`. None says that it is so before the operator does.

use super::{Exit, Session};
use crate::api::{Cluster, OPERATOR_TIMEOUT, Scope, Steer, queue, status};
use crate::failure::{Failure, FailureKind};
use crate::format::summary;
use crate::format::terminal::{Page, Tone};
use crate::format::text::counted;
use kube::ResourceExt;
use redrive_api::{Action, DLQReplay};
use std::time::Instant;

pub async fn steer(session: &Session, name: &str, steer: Steer) -> Result<Exit, Failure> {
    let cluster = &session.cluster;
    let (mut replay, began) = (cluster.steer(&find(cluster, name).await?, steer).await?, Instant::now());
    while !is_done(&replay, steer) && began.elapsed() < OPERATOR_TIMEOUT {
        replay = cluster.changed(&replay).await?;
    }
    session.printer.print_object(&page(cluster, &replay, steer), &replay)?;
    Ok(if is_done(&replay, steer) { Exit::Good } else { Exit::GoesOn })
}

/// By its own name, or by that of its queue: then the one that runs, or else the last.
pub async fn find(cluster: &Cluster, name: &str) -> Result<DLQReplay, Failure> {
    find_among(cluster, name, |_| true).await
}

/// The same, where the name of a queue stands only for some of its objects.
pub async fn find_among(cluster: &Cluster, name: &str, counts: fn(&DLQReplay) -> bool) -> Result<DLQReplay, Failure> {
    let missing = match cluster.replay(name).await {
        Err(failure) if failure.kind == FailureKind::NotFound => failure,
        found => return unambiguous(cluster, found?, name).await,
    };
    let (queue, all) = (cluster.queue(name).await.map_err(|_| missing)?, cluster.replays(Scope::Namespace).await?);
    let replays: Vec<_> = queue::replays(&queue, &all).into_iter().filter(|one| counts(one)).collect();
    let running: Vec<_> = replays.iter().filter(|one| status::is_running(one)).map(|one| one.name_any()).collect();
    if running.len() > 1 {
        return Err(Failure::new(format!(
            "Several replays of {name} have not ended. Name one: {}.",
            running.join(", ")
        )));
    }
    replays
        .first()
        .copied()
        .cloned()
        .ok_or_else(|| Failure::new(format!("Queue {name} has no replay that was started.")))
}

/// Whoever types the name of a queue to stop its replay must not be told that an idle namesake has stopped.
async fn unambiguous(cluster: &Cluster, named: DLQReplay, name: &str) -> Result<DLQReplay, Failure> {
    if named.spec.dlq_ref.name != name {
        return Ok(named);
    }
    let is_other = |one: &DLQReplay| one.spec.dlq_ref.name == name && one.name_any() != name && status::is_running(one);
    match cluster.replays(Scope::Namespace).await?.into_iter().find(is_other) {
        Some(other) if !status::is_running(&named) => Err(Failure::new(format!(
            "{name} names both a queue and a DLQReplay that is not running. Name the one that runs: {}.",
            other.name_any()
        ))),
        _ => Ok(named),
    }
}

fn is_done(replay: &DLQReplay, steer: Steer) -> bool {
    match steer {
        Steer::Cancel => status::is_over(replay),
        Steer::Pause => Exit::of(replay) != Exit::GoesOn,
        Steer::Resume | Steer::Pace(_) => status::is_heard(replay),
    }
}

fn page(cluster: &Cluster, replay: &DLQReplay, steer: Steer) -> Page {
    let (mut page, name, tally) = (Page::new(), replay.name_any(), summary::tally(&status::progress(replay)));
    let watch = cluster.command(&format!("status {name} --watch"));
    match steer {
        _ if status::is_over(replay) => return super::progress::draw(cluster, replay, false),
        _ if !is_done(replay, steer) => page.toned(
            Tone::Warning,
            format!("The change is saved, but the operator has not confirmed it yet.\n  {watch}"),
        ),
        _ if replay.spec.action == Action::Preview => {
            page.text(format!("{name} is a preview. The change counts once it starts."))
        }
        Steer::Pause => {
            page.text(format!("{name} is paused: {tally}.\nGo on:   {}", cluster.command(&format!("resume {name}"))))
        }
        Steer::Pace(pace) => page.text(format!("{name} sends {} a second at most.", counted(pace.into(), "message"))),
        Steer::Resume | Steer::Cancel => page.text(format!("{name} goes on.\nFollow it:   {watch}")),
    };
    page
}
