//! `pause`, `resume`, `pace` and `cancel`. None says that it is so before the operator does.

use super::{Exit, Session};
use crate::client::words::counted;
use crate::client::{Cluster, Failure, FailureKind, OPERATOR_TIMEOUT, Scope, Steer, queue, state};
use crate::terminal::{Page, Tone};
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
    let missing = match cluster.replay(name).await {
        Err(failure) if failure.kind == FailureKind::NotFound => failure,
        found => return found,
    };
    let (queue, all) = (cluster.queue(name).await.map_err(|_| missing)?, cluster.replays(Scope::Namespace).await?);
    let replays = queue::replays(&queue, &all);
    let running: Vec<_> = replays.iter().filter(|one| state::is_running(one)).map(|one| one.name_any()).collect();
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

fn is_done(replay: &DLQReplay, steer: Steer) -> bool {
    match steer {
        Steer::Cancel => state::is_over(replay),
        Steer::Pause => Exit::of(replay) != Exit::GoesOn,
        Steer::Resume | Steer::Pace(_) => state::is_heard(replay),
    }
}

fn page(cluster: &Cluster, replay: &DLQReplay, steer: Steer) -> Page {
    let (mut page, name, tally) = (Page::new(), replay.name_any(), state::tally(&state::progress(replay)));
    let watch = cluster.command(&format!("status {name} --watch"));
    match steer {
        _ if state::is_over(replay) => return super::picture::draw(cluster, replay, false),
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
