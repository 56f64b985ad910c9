//! Changes one replay, and reports success only after the operator confirms the change.

use super::{Exit, Session, hints, progress};
use crate::api::{Cluster, Control, OPERATOR_TIMEOUT, QueueView, Scope, sanitize, status};
use crate::args::TypedName;
use crate::failure::{Failure, FailureKind};
use crate::terminal::{Page, Stream, Tone};
use crate::views::{auto_replay::MAY_SEND_THE_REST, summary, text::counted};
use kube::ResourceExt;
use redrive_api::outcome::Reason;
use redrive_api::{Action, Advice, DLQReplay, Leftovers};
use std::time::Instant;

/// What a name on the command line stands for.
pub enum Named {
    Replay(Box<DLQReplay>),
    Queue(Box<QueueView>),
}

pub async fn control(
    session: &Session,
    name: &TypedName,
    control: Control,
) -> Result<Exit, Failure> {
    let replay = find(&session.cluster, name).await?;
    // A user who cancels means to stop the sending, and canceling a pause would start it.
    if replay.spec.action == Action::Pause {
        let queue = session.cluster.queue_of(&replay);
        return Err(Failure::new(format!(
            "{} is a pause. To end it:   {}",
            replay.name_any(),
            session.cluster.command(&format!("resume {queue}"))
        )));
    }
    apply(session, &replay, control).await
}

pub async fn apply(
    session: &Session,
    replay: &DLQReplay,
    control: Control,
) -> Result<Exit, Failure> {
    let cluster = &session.cluster;
    let mut replay = cluster.control(replay, control).await?;
    let started = Instant::now();
    while !is_confirmed(&replay, control) && started.elapsed() < OPERATOR_TIMEOUT {
        replay = cluster.wait_for_change(&replay).await?;
    }
    let mut page = if is_plain_cancel(&replay) {
        canceled(cluster, &replay)
    } else if status::is_finished(&replay) {
        progress::report(session, &replay, false).await
    } else {
        page(cluster, &replay, control)
    };
    if let Some(pause) = cluster.command_to_pause_queue(&replay).await {
        page.colored(Tone::Warning, MAY_SEND_THE_REST)
            .verbatim(format!("  {pause}"));
    }
    session.printer.print_object(&page, &replay)?;
    Ok(if is_confirmed(&replay, control) {
        Exit::Success
    } else {
        Exit::StillRunning
    })
}

/// Whether the replay has ended on request, and all that it sent is known.
fn is_plain_cancel(replay: &DLQReplay) -> bool {
    let progress = status::progress(replay);
    let is_known = (replay.status.as_ref()).is_some_and(|status| status.sent_truncated.is_some());
    status::reason(replay) == Some(Reason::Cancelled)
        && replay.spec.action == Action::Replay
        && is_known
        && progress.in_doubt + status::unconfirmed(replay) == 0
}

fn canceled(cluster: &Cluster, replay: &DLQReplay) -> Page {
    let mut page = Page::new();
    let results = summary::results(replay, &status::progress(replay));
    page.text(format!("Canceled {}: {results}.", replay.name_any()));
    let queue = cluster.queue_of(replay).to_string();
    let advice = Advice::new(replay, &queue, Leftovers::at_end(replay));
    hints::add_steps(&mut page, cluster, advice.steps.iter().take(1));
    page
}

/// Finds a replay by name. A queue name selects the queue's running replay, or else its latest one.
pub async fn find(cluster: &Cluster, name: &TypedName) -> Result<DLQReplay, Failure> {
    find_among(cluster, name, |_| true).await
}

/// Like [`find`], but a queue name selects only among replays that match `is_candidate`.
pub async fn find_among(
    cluster: &Cluster,
    typed: &TypedName,
    is_candidate: fn(&DLQReplay) -> bool,
) -> Result<DLQReplay, Failure> {
    match look_up_replay_first(cluster, typed).await? {
        Named::Replay(replay) => ensure_unambiguous(cluster, *replay, &typed.name).await,
        Named::Queue(queue) => current_replay(cluster, &queue, is_candidate).await,
    }
}

/// Like [`find`], but for a command whose subject is usually the queue. A name that both have, or
/// that neither has, is taken for a queue's.
pub async fn look_up(cluster: &Cluster, typed: &TypedName) -> Result<Named, Failure> {
    let no_queue = match cluster.find_queue(typed).await {
        Err(failure) if failure.is_invisible() && typed.kind.is_none() => failure,
        queue => return Ok(Named::Queue(queue?.into())),
    };
    match cluster.replay(&typed.name).await {
        Err(failure) if failure.kind == FailureKind::NotFound => Err(no_queue),
        replay => Ok(Named::Replay(replay?.into())),
    }
}

async fn look_up_replay_first(cluster: &Cluster, typed: &TypedName) -> Result<Named, Failure> {
    if typed.kind.is_some() {
        return Ok(Named::Queue(cluster.find_queue(typed).await?.into()));
    }
    let not_found = match cluster.replay(&typed.name).await {
        Err(failure) if failure.kind == FailureKind::NotFound => failure,
        replay => return Ok(Named::Replay(replay?.into())),
    };
    match cluster.find_queue(typed).await {
        Ok(queue) => Ok(Named::Queue(queue.into())),
        Err(failure) if failure.kind == FailureKind::Ambiguous => Err(failure),
        Err(_) => Err(not_found),
    }
}

/// Returns the queue's running replay, or else its latest one.
pub async fn current_replay(
    cluster: &Cluster,
    queue: &QueueView,
    is_candidate: fn(&DLQReplay) -> bool,
) -> Result<DLQReplay, Failure> {
    let name = queue.id().label();
    let all = cluster.replays(Scope::Namespace).await?;
    let replays: Vec<_> = queue
        .replays(&all)
        .into_iter()
        .filter(|replay| is_candidate(replay))
        .collect();
    let running: Vec<_> = replays
        .iter()
        .filter(|replay| status::is_running(replay))
        .map(|replay| format!("{} ({})", replay.name_any(), summary::brief(replay)))
        .collect();
    if running.len() > 1 {
        return Err(Failure::new(format!(
            "Queue {name} has several unfinished replays. Specify one: {}.",
            running.join(", ")
        )));
    }
    let latest = replays
        .first()
        .ok_or_else(|| Failure::new(format!("Queue {name} has no started replay.")))?;
    let started = queue.replays(&all);
    if let Some(dismissal) = started
        .first()
        .filter(|newest| newest.spec.action == Action::Dismiss)
        && let Some(replay) = started
            .iter()
            .find(|earlier| earlier.spec.action == Action::Replay)
    {
        // `rest` looks only at replays, so the queue's name can mean either object.
        let noun = if dismissal.spec.reopen {
            "reopening"
        } else {
            "dismissal"
        };
        let (replay, dismissal) = (replay.name_any(), dismissal.name_any());
        let note = if latest.spec.action == Action::Dismiss {
            format!(
                "This is the {noun} {dismissal}. For the latest replay of {name}:   {}",
                cluster.command(&format!("status {replay}"))
            )
        } else {
            format!(
                "This continues {replay}, the latest replay of {name}, and not the later {noun} \
                 {dismissal}."
            )
        };
        Stream::Err.show(Page::new().text(note))?;
    }
    Ok((*latest).clone())
}

/// Rejects an idle replay that shares its queue's name while another replay runs. Otherwise a user
/// who passes the queue name to stop the running replay would be told that it had stopped.
async fn ensure_unambiguous(
    cluster: &Cluster,
    named: DLQReplay,
    name: &str,
) -> Result<DLQReplay, Failure> {
    if named.spec.dlq_ref.name != name {
        return Ok(named);
    }
    let is_other = |replay: &DLQReplay| {
        replay.spec.dlq_ref.name == name && replay.name_any() != name && status::is_running(replay)
    };
    match cluster
        .replays(Scope::Namespace)
        .await?
        .into_iter()
        .find(is_other)
    {
        Some(other) if !status::is_running(&named) => Err(Failure::new(format!(
            "{name} is both a queue and a DLQReplay that is not running. Specify the running \
             replay: {}.",
            other.name_any()
        ))),
        _ => Ok(named),
    }
}

fn is_confirmed(replay: &DLQReplay, control: Control) -> bool {
    match control {
        Control::Cancel => status::is_finished(replay),
        Control::Pause => Exit::for_replay(replay) != Exit::StillRunning,
        Control::Resume | Control::Rate(_) => status::is_observed(replay),
    }
}

fn page(cluster: &Cluster, replay: &DLQReplay, control: Control) -> Page {
    let mut page = Page::new();
    let name = replay.name_any();
    let counts = summary::counts(replay);
    let watch = cluster.command(&format!("status {name} --watch"));
    match control {
        _ if !is_confirmed(replay, control) => page.colored(
            Tone::Warning,
            format!("The change is saved, but the operator has not confirmed it yet.\n  {watch}"),
        ),
        _ if replay.spec.action == Action::Preview => page.text(format!(
            "{name} is a preview. The change takes effect when it starts."
        )),
        _ if status::awaited_approval(replay).is_some() => page.text(format!(
            "The change is saved. {name} is waiting for approval."
        )),
        Control::Pause => page.text(format!(
            "{name} is paused: {counts}.\nResume:   {}",
            cluster.command(&format!("resume {name}"))
        )),
        Control::Rate(rate) => page.text(format!(
            "{name} is limited to {} per second.",
            counted(rate, "message")
        )),
        Control::Resume if let Some(pause) = replay.holding_pause() => page.colored(
            Tone::Warning,
            sanitize(&format!(
                "{name} goes on once its queue is resumed, which is {pause}."
            )),
        ),
        Control::Resume | Control::Cancel => {
            page.text(format!("{name} is running.\nWatch it:   {watch}"))
        }
    };
    page
}
