//! From what is wanted to a replay: a preview first, its problems, a question, and then exactly what was shown.

use crate::actions::{MANAGER, patch};
use crate::arguments::{Output, Rest, Start, Wanted};
use crate::cluster::{Cluster, quoted};
use crate::ends::{End, end_of};
use crate::error::Failure;
use crate::filters::selection;
use crate::text::{counted, harmless, red};
use crate::{follow, output, picture};
use futures::StreamExt;
use jiff::Timestamp;
use kube::ResourceExt;
use kube::api::{DeleteParams, PostParams};
use kube::runtime::{WatchStreamExt, watcher};
use redrive_api::{Action, DLQReplay, DLQReplaySpec, OnUnsendable, Preview, Target, conditions, outcome};
use serde_json::json;
use std::env;
use std::io::{IsTerminal, Write, stdin, stdout};
use std::time::Duration;

/// How long an operator may take to see a new object.
const SEEN_WITHIN: Duration = Duration::from_secs(20);
/// A preview that nobody uses is gone after an hour.
const UNUSED: i32 = 3600;

pub async fn preview(cluster: &Cluster, wanted: &Wanted, format: Option<Output>) -> Result<End, Failure> {
    let taken = take(cluster, spec_of(cluster, wanted).await?).await?;
    if !output::print_one(format, &taken)? {
        tell(&taken, Action::Replay);
        if is_startable(&taken) {
            println!("Send them:   {}", own_command("preview", "replay"));
        }
    }
    drop_preview(cluster, &taken).await?;
    Ok(if is_blocked(&taken) { End::WaitsForPerson } else { End::Good })
}

pub async fn replay(cluster: &Cluster, wanted: &Wanted, format: Option<Output>) -> Result<End, Failure> {
    let spec = spec_of(cluster, wanted).await?;
    run(cluster, spec, Action::Replay, wanted.start.yes, format).await
}

pub async fn dismiss(cluster: &Cluster, wanted: &Wanted, format: Option<Output>) -> Result<End, Failure> {
    let spec = spec_of(cluster, wanted).await?;
    run(cluster, spec, Action::Dismiss, wanted.start.yes, format).await
}

/// The same messages and target again: what was sent and settled is left out by itself, what came back is in.
pub async fn rest(cluster: &Cluster, rest: &Rest, format: Option<Output>) -> Result<End, Failure> {
    let earlier = cluster.replay(&rest.name).await?.spec;
    let mut spec = DLQReplaySpec::preview_of(earlier.dlq_ref.name.as_str());
    (spec.selection, spec.target) = (earlier.selection, earlier.target);
    (spec.strategy, spec.canary, spec.on_interruption) = (earlier.strategy, earlier.canary, earlier.on_interruption);
    (spec.allow_other_readers, spec.messages_per_second) = (earlier.allow_other_readers, earlier.messages_per_second);
    spec.on_unsendable = earlier.on_unsendable;
    run(cluster, with_start(spec, &rest.start), Action::Replay, rest.start.yes, format).await
}

async fn spec_of(cluster: &Cluster, wanted: &Wanted) -> Result<DLQReplaySpec, Failure> {
    let queue = cluster.queue(&wanted.queue).await?;
    let mut spec = DLQReplaySpec::preview_of(queue.name_any());
    spec.selection = selection(&wanted.filters, Timestamp::now())?;
    spec.target = wanted.to.as_ref().map(|topic| Target { topic: Some(topic.clone()), ..Target::default() });
    Ok(with_start(spec, &wanted.start))
}

fn with_start(mut spec: DLQReplaySpec, start: &Start) -> DLQReplaySpec {
    spec.reason = start.reason.clone().or(spec.reason);
    spec.messages_per_second = start.pace.unwrap_or(spec.messages_per_second);
    spec.allow_other_readers.extend(start.readers.iter().cloned());
    if start.skip_unsendable {
        spec.on_unsendable = OnUnsendable::Skip;
    }
    spec.ttl_seconds_after_finished = Some(UNUSED);
    spec
}

async fn run(
    cluster: &Cluster,
    spec: DLQReplaySpec,
    action: Action,
    yes: bool,
    format: Option<Output>,
) -> Result<End, Failure> {
    let taken = take(cluster, spec).await?;
    let quiet = format.is_some_and(|format| format != Output::Wide);
    if !quiet {
        tell(&taken, action);
    }
    if !is_startable(&taken) {
        output::print_one(format, &taken)?;
        let end = if is_blocked(&taken) { End::WaitsForPerson } else { end_of(&taken) };
        drop_preview(cluster, &taken).await?;
        return Ok(end);
    }
    if !yes && !confirm(action)? {
        drop_preview(cluster, &taken).await?;
        println!("Nothing was changed.");
        return Ok(End::WaitsForPerson);
    }
    let (name, token) = (taken.name_any(), preview_of(&taken).map(|preview| preview.token.clone()));
    // Exactly what was shown, or nothing. The object is kept from now on: it says what was sent.
    patch(cluster, &name, json!({"action": action, "previewToken": token, "ttlSecondsAfterFinished": null})).await?;
    if !quiet && stdout().is_terminal() {
        println!("Ctrl-C leaves it running.   kubectl redrive pause {name}{}\n", cluster.flags);
    }
    follow::follow(cluster, &name, format).await
}

/// Makes the object, and waits until its preview is there or can't be.
async fn take(cluster: &Cluster, spec: DLQReplaySpec) -> Result<DLQReplay, Failure> {
    let queue = spec.dlq_ref.name.clone();
    let mut object = DLQReplay::new("", spec);
    (object.metadata.name, object.metadata.generate_name) = (None, Some(format!("{queue}-")));
    let params = PostParams { field_manager: Some(MANAGER.into()), ..PostParams::default() };
    let made = cluster.api::<DLQReplay>().create(&params, &object).await;
    let name = made.map_err(|error| Failure::of(&format!("preview a replay of {queue}"), &error))?.name_any();
    let mut changes = watcher::watch_object(cluster.api::<DLQReplay>(), &name).default_backoff().boxed();
    let mut told = String::new();
    let silence = tokio::time::sleep(SEEN_WITHIN);
    tokio::pin!(silence);
    loop {
        let change = tokio::select! {
            change = changes.next() => change,
            () = &mut silence, if told.is_empty() => return Err(silent(cluster, &name).await),
        };
        let Some(Ok(Some(replay))) = change else { continue };
        let Some(status) = &replay.status else { continue };
        if outcome::is_over(&status.conditions) || conditions::is_true(&status.conditions, conditions::PREVIEWED) {
            return Ok(replay);
        }
        let Some(waits) = conditions::find(&status.conditions, conditions::SUCCEEDED) else { continue };
        // What is waited for, said once.
        if waits.message != told {
            told = waits.message.clone();
            eprintln!("{}", harmless(&told));
        }
    }
}

async fn silent(cluster: &Cluster, name: &str) -> Failure {
    // It would be previewed for nobody once the operator is back.
    let left = cluster.api::<DLQReplay>().delete(name, &DeleteParams::default()).await.err();
    let left = left.map(|_| format!(" {name} is left behind.")).unwrap_or_default();
    Failure(format!(
        "The operator does not answer.{left} Its pods:   kubectl get pods -A -l app.kubernetes.io/name=redrive"
    ))
}

fn preview_of(replay: &DLQReplay) -> Option<&Preview> {
    replay.status.as_ref()?.preview.as_ref()
}

fn is_blocked(replay: &DLQReplay) -> bool {
    preview_of(replay).is_some_and(|preview| preview.problems.iter().any(|problem| problem.blocking))
}

fn is_startable(replay: &DLQReplay) -> bool {
    let is_over = replay.status.as_ref().is_some_and(|status| outcome::is_over(&status.conditions));
    !is_over && !is_blocked(replay) && preview_of(replay).is_some_and(|preview| preview.messages > 0)
}

/// Problems first: what blocks, then what one should know.
fn tell(replay: &DLQReplay, action: Action) {
    let Some(preview) = preview_of(replay).filter(|preview| preview.messages > 0) else {
        return picture::draw(replay, Timestamp::now(), usize::MAX, "")
            .iter()
            .skip(1)
            .for_each(|line| println!("{line}"));
    };
    for problem in &preview.problems {
        let mark = if problem.blocking { red("Stands in the way: ") } else { String::new() };
        println!("{mark}{}", harmless(&problem.message));
    }
    println!("{}", what_happens(replay, preview, action));
}

fn what_happens(replay: &DLQReplay, preview: &Preview, action: Action) -> String {
    let messages = counted(preview.messages, "message");
    if action == Action::Dismiss {
        return format!("{messages} would be marked as handled, and not be sent.");
    }
    let topics = preview.targets.iter().map(|target| target.topic.as_str()).collect::<Vec<_>>().join(", ");
    let first = i64::from(replay.spec.canary.initial_step_size);
    let steps = match preview.messages > first {
        true => format!(": {first} first, then twice as many each time none comes back"),
        false => String::new(),
    };
    format!("{messages} would go to {topics}{steps}.")
}

/// The question, and whether it was answered with yes.
fn confirm(action: Action) -> Result<bool, Failure> {
    if !stdin().is_terminal() {
        return Err(Failure::new("Nobody can be asked here, so nothing was changed. Add --yes to go ahead."));
    }
    print!("{} [y/N] ", if action == Action::Dismiss { "Mark them as handled?" } else { "Send them?" });
    let unanswered = |error| Failure(format!("There is no answer to be had: {error}"));
    stdout().flush().map_err(unanswered)?;
    let mut answer = String::new();
    stdin().read_line(&mut answer).map_err(unanswered)?;
    Ok(matches!(answer.trim().to_ascii_lowercase().as_str(), "y" | "yes"))
}

async fn drop_preview(cluster: &Cluster, taken: &DLQReplay) -> Result<(), Failure> {
    match cluster.api::<DLQReplay>().delete(&taken.name_any(), &DeleteParams::default()).await {
        Ok(_) => Ok(()),
        Err(kube::Error::Api(answer)) if answer.code == 404 => Ok(()),
        // It goes by itself within the hour.
        Err(kube::Error::Api(answer)) if answer.code == 403 => Ok(()),
        Err(error) => Err(Failure::of("remove the preview again", &error)),
    }
}

/// What was typed, with one word in another's place.
fn own_command(word: &str, other: &str) -> String {
    let mut is_first = true;
    let typed = env::args().skip(1).map(|typed| match typed == word && std::mem::take(&mut is_first) {
        true => other.to_owned(),
        false => quoted(&typed),
    });
    ["kubectl redrive".to_owned()].into_iter().chain(typed).collect::<Vec<_>>().join(" ")
}
