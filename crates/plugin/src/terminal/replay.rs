//! The commands that start a replay or dismissal: preview, confirm, then run exactly what was
//! shown.

use super::launch::{Launch, RestOrigin, nothing_remains, report_aborted, warn_about_delay};
use super::previewing::{await_preview, discard};
use super::{Exit, Session, control, filter_notes, preview, sample};
use crate::api::{Cluster, narrow_remainder, status};
use crate::args::{
    DismissArgs, Filters, ReopenArgs, ReplayFlags, RestArgs, ScriptFlags, StartArgs, TypedName,
};
use crate::failure::{Failure, FailureKind};
use crate::signals::Interrupt;
use crate::terminal::{Page, Stream, Tone};
use crate::views::{approval, offer::ProposedTolerance, text::counted};
use jiff::Timestamp;
use kube::ResourceExt;
use redrive_api::{Action, ClosedState, DLQReplay, DLQReplaySpec, Operation, Strategy};

pub async fn preview(
    session: &Session,
    queue: &TypedName,
    args: &ReplayFlags,
) -> Result<Exit, Failure> {
    let cluster = &session.cluster;
    let created = cluster
        .create_preview(build_spec(session, queue, args).await?)
        .await?;
    let checked = async {
        let ready = await_preview(cluster, created.clone()).await?;
        status::ensure_readers_are_groups(&args.overrides.allow_reader, &ready).map(|()| ready)
    };
    let ready = Interrupt::listen().race(checked).await;
    if !matches!(&ready, Some(Ok(ready)) if preview::startable(ready).is_some()) {
        discard(cluster, &created).await?;
    }
    let Some(ready) = ready.transpose()? else {
        return report_aborted();
    };
    warn_about_delay(cluster, &ready).await?;
    let listed = if session.printer.is_text() {
        sample::read(cluster, &ready, Operation::Replay).await?
    } else {
        Vec::new()
    };
    let shown = if session.printer.is_text() {
        filter_notes::with_nearest_paths(cluster, &ready).await?
    } else {
        ready.clone()
    };
    let mut page = preview::with_start_command(cluster, &shown, &listed);
    if preview::startable(&ready).is_some()
        && cluster
            .needs_approval(&ready.spec, Operation::Replay)
            .await?
    {
        page.text(approval::REQUIRED);
    }
    session.printer.print_object(&page, &ready)?;
    Ok(
        if preview::startable(&ready).is_some_and(|preview| !status::is_blocked(preview)) {
            Exit::Success
        } else {
            Exit::for_replay(&ready)
        },
    )
}

pub async fn replay(
    session: &Session,
    queue: &TypedName,
    args: &ReplayFlags,
    script: ScriptFlags,
) -> Result<Exit, Failure> {
    let mut spec = build_spec(session, queue, args).await?;
    let mut launch = Launch::new(session, Operation::Replay, script);
    if launch.is_dialog() && args.steps.tolerate.is_none() && spec.strategy == Strategy::Canary {
        launch.proposal = ProposedTolerance::of(&session.cluster.queue(&spec.dlq_ref).await?);
    }
    if let Some(proposal) = launch.proposal {
        spec.canary.max_returned = proposal.tolerance();
    }
    launch.preview_and_run(spec).await
}

pub async fn dismiss(session: &Session, args: &DismissArgs) -> Result<Exit, Failure> {
    let mut spec = selection_spec(session, &args.queue.name, &args.filters).await?;
    args.flags.apply(&mut spec);
    Launch::new(session, Operation::Dismiss, args.script)
        .preview_and_run(spec)
        .await
}

pub async fn reopen(session: &Session, args: &ReopenArgs) -> Result<Exit, Failure> {
    if args.filters.unconfirmed || args.filters.state == Some(ClosedState::Replayed) {
        return Err(Failure::new(
            "Only dismissed messages can be reopened. Remove --state and --unconfirmed.",
        ));
    }
    if let Some(address) = args.dismissal.as_ref().filter(|name| name.contains('@')) {
        return Err(Failure::new(format!(
            "Expected the name of a dismissal. To reopen one message, use --message {address}."
        )));
    }
    let dismissed_by = args.dismissal.clone().or(args.filters.dismissed_by.clone());
    let filters = Filters {
        state: Some(ClosedState::Dismissed),
        dismissed_by,
        ..args.filters.clone()
    };
    let mut spec = selection_spec(session, &args.queue.name, &filters).await?;
    spec.reopen = true;
    args.flags.apply(&mut spec);
    Launch::new(session, Operation::Reopen, args.script)
        .preview_and_run(spec)
        .await
}

pub async fn rest(session: &Session, args: &RestArgs) -> Result<Exit, Failure> {
    let cluster = &session.cluster;
    let is_replay = |replay: &DLQReplay| replay.spec.action == Action::Replay;
    let name = &args.replay.name.name;
    let earlier = match control::find_among(cluster, &args.replay.name, is_replay).await {
        Err(failure)
            if failure.kind == FailureKind::NotFound && args.replay.name.kind.is_none() =>
        {
            let hint = format!("If it was deleted, replay its queue with --remainder-of {name}.");
            return Err(failure.kind.with_message(format!("{failure}\n{hint}")));
        }
        found => found?,
    };
    let filters = args.filters.selection(Timestamp::now())?;
    let spec = cluster.remainder(&earlier).await?;
    Stream::Err.show(&left_out_of_rest(cluster, &earlier, &args.filters))?;
    let Some(mut spec) = spec else {
        let page = nothing_remains(&earlier, false);
        return session
            .printer
            .print_object(&page, &earlier)
            .map(|()| Exit::Success);
    };
    let origin = RestOrigin {
        earlier: &earlier,
        is_filtered: filters.is_some(),
    };
    narrow_remainder(&mut spec, filters)?;
    spec.edit = args.edit.to_edit()?.or(spec.edit);
    args.steps.apply(&mut spec);
    args.overrides.apply(&mut spec);
    Launch {
        rest_of: Some(origin),
        ..Launch::new(session, earlier.spec.operation(), args.script)
    }
    .preview_and_run(spec)
    .await
}

/// Warns about the messages that a user may expect `rest` to send, but that need an explicit flag.
fn left_out_of_rest(cluster: &Cluster, earlier: &DLQReplay, filters: &Filters) -> Page {
    let mut page = Page::new();
    let name = earlier.name_any();
    if let unconfirmed @ 1.. = status::unconfirmed(earlier)
        && !filters.unconfirmed
    {
        let rest = cluster.command(&format!("rest {name} --unconfirmed"));
        let count = counted(unconfirmed, "message");
        page.colored(
            Tone::Warning,
            format!(
                "{name} left {count} unconfirmed. This command does NOT send those. If they were \
                 not processed:\n  {rest}"
            ),
        );
    }
    if status::has_returned_as_new(earlier) {
        let status = cluster.command(&format!("status {name}"));
        page.colored(
            Tone::Warning,
            format!(
                "Messages without a source position failed again in {name}, as new ones. This \
                 command does NOT send those. For them, see:\n  {status}"
            ),
        );
    }
    let selection = earlier.spec.selection.clone().unwrap_or_default();
    if selection.may_resend() && !filters.chooses_state() && !earlier.spec.reopen {
        let flag = if selection.unconfirmed {
            "--unconfirmed"
        } else {
            "--include-replayed"
        };
        let rest = cluster.command(&format!("rest {name} {flag}"));
        let warning = format!(
            "{name} also selected messages that had been sent or dismissed before. This command \
             does NOT send those. To send the ones that it did not reach:\n  {rest}"
        );
        page.colored(Tone::Warning, warning);
    }
    page
}

pub async fn start(session: &Session, args: &StartArgs) -> Result<Exit, Failure> {
    let existing = session.cluster.replay(&args.name).await?;
    if args.dismiss && existing.spec.reopen {
        return Err(Failure::new(format!(
            "{} reopens messages. To start it, remove --dismiss.",
            existing.name_any()
        )));
    }
    status::ensure_readers_are_groups(&args.overrides.allow_reader, &existing)?;
    let updated = session
        .cluster
        .apply_overrides(&existing, &args.overrides)
        .await?;
    let operation = if args.dismiss {
        Operation::Dismiss
    } else if args.reopen || existing.spec.reopen {
        Operation::Reopen
    } else {
        Operation::Replay
    };
    let launch = Launch {
        session,
        operation,
        script: ScriptFlags {
            yes: args.script.yes || args.token.is_some(),
            ..args.script
        },
        token: args.token.as_deref(),
        overrides: args.overrides.clone(),
        owns_preview: false,
        rest_of: None,
        proposal: None,
    };
    launch.run(updated).await
}

async fn selection_spec(
    session: &Session,
    queue: &TypedName,
    filters: &Filters,
) -> Result<DLQReplaySpec, Failure> {
    let selection = filters.selection(Timestamp::now())?;
    let queue = session.cluster.find_queue(queue).await?;
    queue.ensure_topic()?;
    if let Some(warning) = session
        .cluster
        .check_addresses(&queue, &filters.message)
        .await?
    {
        Stream::Err.show(Page::new().colored(Tone::Warning, format!("Warning: {warning}")))?;
    }
    Ok(DLQReplaySpec {
        selection,
        ..queue.preview_spec()
    })
}

async fn build_spec(
    session: &Session,
    queue: &TypedName,
    args: &ReplayFlags,
) -> Result<DLQReplaySpec, Failure> {
    let mut spec = selection_spec(session, queue, &args.filters).await?;
    spec.target = args.target.target();
    spec.edit = args.edit.to_edit()?;
    args.steps.apply(&mut spec);
    args.overrides.apply(&mut spec);
    Ok(spec)
}
