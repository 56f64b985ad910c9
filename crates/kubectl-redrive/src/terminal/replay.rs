//! The commands that start a replay or dismissal: preview, confirm, then run exactly what was shown.

use super::{Exit, Session, control, diffs, filter_notes, follow, preview, sample};
use crate::api::{Cluster, OPERATOR_TIMEOUT, narrow_remainder, status};
use crate::args::{
    DismissArgs, Filters, Overrides, ReopenArgs, ReplayArgs, RestArgs, ScriptFlags, StartArgs, TypedName,
};
use crate::failure::{Failure, FailureKind};
use crate::signals::Interrupt;
use crate::terminal::{self, LiveView, Page, Stream, Tone};
use crate::views::text::{counted, sentence};
use crate::views::{approval, problems};
use jiff::Timestamp;
use kube::ResourceExt;
use redrive_api::outcome::Reason;
use redrive_api::{Action, ClosedState, DLQReplay, DLQReplaySpec, DlqRef, Operation};
use std::time::{Duration, Instant};

/// How often to check that the operator is alive while waiting for a preview.
const PING_INTERVAL: Duration = Duration::from_secs(5);

pub async fn preview(session: &Session, args: &ReplayArgs) -> Result<Exit, Failure> {
    let cluster = &session.cluster;
    let created = cluster.create_preview(build_spec(cluster, args).await?).await?;
    let checked = async {
        let ready = await_preview(cluster, created.clone()).await?;
        status::ensure_readers_are_groups(&args.overrides.allow_reader, &ready).map(|()| ready)
    };
    let ready = Interrupt::listen().race(checked).await;
    if !matches!(&ready, Some(Ok(ready)) if preview::startable(ready).is_some()) {
        discard(cluster, &created).await?;
    }
    let Some(ready) = ready.transpose()? else { return report_aborted() };
    warn_about_delay(cluster, &ready).await?;
    let listed =
        if session.printer.is_text() { sample::read(cluster, &ready, Operation::Replay).await? } else { Vec::new() };
    let shown = if session.printer.is_text() {
        filter_notes::with_nearest_paths(cluster, &ready).await?
    } else {
        ready.clone()
    };
    let mut page = preview::with_start_command(cluster, &shown, &listed);
    if preview::startable(&ready).is_some() && cluster.needs_approval(&ready.spec, Operation::Replay).await? {
        page.text(approval::REQUIRED);
    }
    session.printer.print_object(&page, &ready)?;
    Ok(if preview::startable(&ready).is_some_and(|preview| !status::is_blocked(preview)) {
        Exit::Success
    } else {
        Exit::for_replay(&ready)
    })
}

pub async fn replay(session: &Session, args: &ReplayArgs, script: ScriptFlags) -> Result<Exit, Failure> {
    preview_and_start(session, build_spec(&session.cluster, args).await?, Operation::Replay, script, None).await
}

/// Shows a preview that this command has created, and replays it if the user agrees.
pub async fn confirm_and_replay(session: &Session, created: DLQReplay, script: ScriptFlags) -> Result<Exit, Failure> {
    let overrides = &Overrides::default();
    Launch { session, operation: Operation::Replay, script, token: None, overrides, owns_preview: true, rest_of: None }
        .run(created)
        .await
}

pub async fn dismiss(session: &Session, args: &DismissArgs) -> Result<Exit, Failure> {
    let mut spec = selection_spec(&session.cluster, &args.queue.name, &args.filters).await?;
    Overrides { reason: args.reason.clone(), ..Overrides::default() }.apply(&mut spec);
    preview_and_start(session, spec, Operation::Dismiss, args.script, None).await
}

pub async fn reopen(session: &Session, args: &ReopenArgs) -> Result<Exit, Failure> {
    if args.filters.unconfirmed || args.filters.state == Some(ClosedState::Replayed) {
        return Err(Failure::new("Only dismissed messages can be reopened. Remove --state and --unconfirmed."));
    }
    if let Some(address) = args.dismissal.as_ref().filter(|name| name.contains('@')) {
        return Err(Failure::new(format!(
            "Expected the name of a dismissal. To reopen one message, use --message {address}."
        )));
    }
    let dismissed_by = args.dismissal.clone().or(args.filters.dismissed_by.clone());
    let filters = Filters { state: Some(ClosedState::Dismissed), dismissed_by, ..args.filters.clone() };
    let mut spec = selection_spec(&session.cluster, &args.queue.name, &filters).await?;
    spec.reopen = true;
    Overrides { reason: args.reason.clone(), ..Overrides::default() }.apply(&mut spec);
    preview_and_start(session, spec, Operation::Reopen, args.script, None).await
}

pub async fn rest(session: &Session, args: &RestArgs) -> Result<Exit, Failure> {
    let cluster = &session.cluster;
    let is_replay = |replay: &DLQReplay| replay.spec.action == Action::Replay;
    let name = &args.replay.name.name;
    let earlier = match control::find_among(cluster, &args.replay.name, is_replay).await {
        Err(failure) if failure.kind == FailureKind::NotFound && args.replay.name.kind.is_none() => {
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
        return session.printer.print_object(&page, &earlier).map(|()| Exit::Success);
    };
    let origin = RestOrigin { earlier: &earlier, is_filtered: filters.is_some() };
    narrow_remainder(&mut spec, filters)?;
    spec.edit = args.edit.to_edit()?.or(spec.edit);
    args.steps.apply(&mut spec);
    args.overrides.apply(&mut spec);
    preview_and_start(session, spec, earlier.spec.operation(), args.script, Some(origin)).await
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
            format!("{name} left {count} unconfirmed. This command does NOT send those. If they were not processed:\n  {rest}"),
        );
    }
    if status::has_returned_as_new(earlier) {
        let status = cluster.command(&format!("status {name}"));
        page.colored(
            Tone::Warning,
            format!("Messages without a source position returned from {name} as new ones. This command does NOT send those. For them, see:\n  {status}"),
        );
    }
    let selection = earlier.spec.selection.clone().unwrap_or_default();
    if selection.may_resend() && !filters.chooses_state() && !earlier.spec.reopen {
        let flag = if selection.unconfirmed { "--unconfirmed" } else { "--include-replayed" };
        let rest = cluster.command(&format!("rest {name} {flag}"));
        let warning = format!(
            "{name} also selected messages that had been sent or dismissed before. This command does NOT send those. To send the ones that it did not reach:\n  {rest}"
        );
        page.colored(Tone::Warning, warning);
    }
    page
}

fn nothing_remains(earlier: &DLQReplay, is_filtered: bool) -> Page {
    let mut page = Page::new();
    page.text(format!(
        "{} has no remaining messages{}.",
        earlier.name_any(),
        if is_filtered { " that match" } else { "" }
    ));
    page
}

pub async fn start(session: &Session, args: &StartArgs) -> Result<Exit, Failure> {
    let existing = session.cluster.replay(&args.name).await?;
    if args.dismiss && existing.spec.reopen {
        return Err(Failure::new(format!("{} reopens messages. To start it, remove --dismiss.", existing.name_any())));
    }
    status::ensure_readers_are_groups(&args.overrides.allow_reader, &existing)?;
    let updated = session.cluster.apply_overrides(&existing, &args.overrides).await?;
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
        script: ScriptFlags { yes: args.script.yes || args.token.is_some(), ..args.script },
        token: args.token.as_deref(),
        overrides: &args.overrides,
        owns_preview: false,
        rest_of: None,
    };
    launch.run(updated).await
}

async fn selection_spec(cluster: &Cluster, queue: &TypedName, filters: &Filters) -> Result<DLQReplaySpec, Failure> {
    let selection = filters.selection(Timestamp::now())?;
    Ok(DLQReplaySpec { selection, ..cluster.find_queue(queue).await?.preview_spec() })
}

async fn build_spec(cluster: &Cluster, args: &ReplayArgs) -> Result<DLQReplaySpec, Failure> {
    let mut spec = selection_spec(cluster, &args.queue.name, &args.filters).await?;
    spec.target = args.target.target();
    spec.edit = args.edit.to_edit()?;
    args.steps.apply(&mut spec);
    args.overrides.apply(&mut spec);
    Ok(spec)
}

async fn preview_and_start(
    session: &Session,
    spec: DLQReplaySpec,
    operation: Operation,
    script: ScriptFlags,
    rest_of: Option<RestOrigin<'_>>,
) -> Result<Exit, Failure> {
    let created = session.cluster.create_preview(spec).await?;
    Launch { session, operation, script, token: None, overrides: &Overrides::default(), owns_preview: true, rest_of }
        .run(created)
        .await
}

struct Launch<'a> {
    session: &'a Session,
    operation: Operation,
    script: ScriptFlags,
    /// The token of a preview that the user has already reviewed.
    token: Option<&'a str>,
    overrides: &'a Overrides,
    /// Whether this command created the preview. If so, it deletes the preview unless it is started.
    owns_preview: bool,
    rest_of: Option<RestOrigin<'a>>,
}

/// The replay that `rest` continues.
#[derive(Clone, Copy)]
struct RestOrigin<'a> {
    earlier: &'a DLQReplay,
    is_filtered: bool,
}

impl RestOrigin<'_> {
    /// `rest` selects by UID, because a name can be reused, but the user knows the replay by its name.
    fn name_in_summary(self, ready: &mut DLQReplay) {
        let preview = ready.status.as_mut().and_then(|status| status.preview.as_mut());
        if let (Some(preview), Some(uid)) = (preview, self.earlier.uid()) {
            for text in preview.scope.iter_mut().chain([&mut preview.summary]) {
                *text = text.replace(&uid, &self.earlier.name_any());
            }
        }
    }
}

enum Confirmation {
    Confirmed { preview: Box<DLQReplay>, token: String },
    Declined,
    NotStartable(Exit),
}

impl Launch<'_> {
    async fn run(&self, object: DLQReplay) -> Result<Exit, Failure> {
        let interrupt = Interrupt::listen();
        let confirmation = interrupt.race(self.confirm(object.clone())).await.unwrap_or(Ok(Confirmation::Declined));
        if self.owns_preview && !matches!(confirmation, Ok(Confirmation::Confirmed { .. })) {
            discard(&self.session.cluster, &object).await?;
        }
        match confirmation? {
            Confirmation::Confirmed { preview, token } => self.start(&preview, &token, &interrupt).await,
            Confirmation::Declined => report_aborted(),
            Confirmation::NotStartable(exit) => Ok(exit),
        }
    }

    async fn confirm(&self, object: DLQReplay) -> Result<Confirmation, Failure> {
        let Session { cluster, printer, .. } = self.session;
        // The problems of an older preview may be fixed by now, and the operator checks again before it sends.
        let is_older = status::is_previewed(&object);
        let stop_if_blocked = !is_older && self.operation == Operation::Replay;
        let mut ready = await_preview(cluster, object).await?;
        if let Some(preview) = ready.status.as_mut().and_then(|status| status.preview.as_mut()).filter(|_| is_older) {
            problems::forget_momentary(preview);
        }
        if self.owns_preview {
            // The user cannot remove the entries that `rest` inherits.
            let inherited =
                self.rest_of.map(|origin| origin.earlier.spec.allow_other_readers.as_slice()).unwrap_or_default();
            let mut typed = ready.spec.allow_other_readers.clone();
            typed.retain(|entry| !inherited.contains(entry));
            status::ensure_readers_are_groups(&typed, &ready)?;
        }
        if let Some(origin) = self.rest_of {
            origin.name_in_summary(&mut ready);
        }
        if let Some(RestOrigin { earlier, is_filtered }) = self.rest_of
            && status::reason(&ready) == Some(Reason::NothingSelected)
        {
            let mut page = nothing_remains(earlier, is_filtered);
            filter_notes::add(&mut page, status::preview(&ready).and_then(|preview| preview.filters.as_ref()));
            preview::add_others(&mut page, cluster, &ready);
            return printer.print_object(&page, earlier).map(|()| Confirmation::NotStartable(Exit::Success));
        }
        let mut page = self.describe(&ready).await?;
        let Some(shown) = preview::startable(&ready).filter(|shown| !(stop_if_blocked && status::is_blocked(shown)))
        else {
            return printer.print_object(&page, &ready).map(|()| Confirmation::NotStartable(Exit::for_replay(&ready)));
        };
        if self.operation == Operation::Replay && status::is_blocked(shown) {
            page.text("The operator checks again at the start. If the replay is still blocked, nothing is sent.");
        }
        if self.operation == Operation::Replay {
            warn_about_delay(cluster, &ready).await?;
        }
        if cluster.needs_approval(&ready.spec, self.operation).await? {
            page.text(approval::REQUIRED);
        }
        let stream = prompt_stream(self.session, self.script);
        stream.show(&page)?;
        let token = self.token.unwrap_or(&shown.token).to_owned();
        cluster.dry_run_start(&ready, &token, self.operation, self.overrides).await?;
        let question = preview::confirmation_prompt(&ready.spec, shown, self.operation);
        if !self.script.yes && !terminal::confirm(stream, &question).await? {
            return Ok(Confirmation::Declined);
        }
        stream.show(Page::new().blank_line())?;
        Ok(Confirmation::Confirmed { preview: ready.into(), token })
    }

    async fn describe(&self, ready: &DLQReplay) -> Result<Page, Failure> {
        let cluster = &self.session.cluster;
        let needs_sample = !self.script.yes || ready.spec.edit.is_some();
        let listed = if needs_sample { sample::read(cluster, ready, self.operation).await? } else { Vec::new() };
        let described =
            if self.script.yes { ready.clone() } else { filter_notes::with_nearest_paths(cluster, ready).await? };
        if shows_payloads(self.session, self.script) {
            return Ok(preview::describe(cluster, &described, self.operation, &listed));
        }
        let mut page = preview::describe(cluster, &described, self.operation, &[]);
        let changes = listed.iter().filter_map(|message| message.edit.as_ref()).flat_map(|diff| &diff.changes);
        diffs::add_paths(&mut page, "In the first messages, the edit changes", changes);
        Ok(page)
    }

    async fn start(&self, preview: &DLQReplay, token: &str, interrupt: &Interrupt) -> Result<Exit, Failure> {
        let needs_approval = self.session.cluster.needs_approval(&preview.spec, self.operation).await?;
        // Ctrl-C does not interrupt this request, or the user would not know whether the replay has started.
        let started = self.session.cluster.start(preview, token, self.operation, self.overrides).await?;
        // A replay that waits for approval has not started, and the watch ends as soon as it says so.
        let script = ScriptFlags { no_wait: self.script.no_wait && !needs_approval, ..self.script };
        watch_started(self.session, started, script, interrupt).await
    }
}

pub async fn watch_started(
    session: &Session,
    started: DLQReplay,
    script: ScriptFlags,
    interrupt: &Interrupt,
) -> Result<Exit, Failure> {
    if script.no_wait {
        follow::print_result(session, &started).await.map(|_| Exit::Success)
    } else {
        follow::follow(session, started, Duration::ZERO, script.timeout, interrupt).await
    }
}

/// Payload data stays out of the logs of unattended runs.
pub fn shows_payloads(session: &Session, script: ScriptFlags) -> bool {
    !script.yes || session.printer.stream().is_terminal()
}

/// A user who is prompted must see the preview, even if stdout is redirected.
pub fn prompt_stream(session: &Session, script: ScriptFlags) -> Stream {
    if script.yes || Stream::Out.is_terminal() { session.printer.stream() } else { Stream::Err }
}

async fn warn_about_delay(cluster: &Cluster, preview: &DLQReplay) -> Result<(), Failure> {
    let Some(reason) = cluster.delay_warning(&preview.spec.dlq_ref).await? else { return Ok(()) };
    Stream::Err.show(Page::new().colored(Tone::Warning, format!("Warning: {}", cluster.with_connection_flags(&reason))))
}

pub fn report_aborted() -> Result<Exit, Failure> {
    Stream::Err.show(Page::new().blank_line().text("Nothing was changed.")).map(|()| Exit::Incomplete)
}

/// Deletes the preview. Another Ctrl-C skips this and leaves the preview to its TTL.
async fn discard(cluster: &Cluster, preview: &DLQReplay) -> Result<(), Failure> {
    Interrupt::listen().race(cluster.discard(preview)).await.unwrap_or(Ok(()))
}

/// Waits for the preview. A slow preview looks the same as a dead operator, so this also pings the operator.
async fn await_preview(cluster: &Cluster, object: DLQReplay) -> Result<DLQReplay, Failure> {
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

async fn poll_preview(cluster: &Cluster, mut object: DLQReplay, live: &mut LiveView) -> Result<DLQReplay, Failure> {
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
                return Err(Failure::new(format!("{reason}\nTimed out. Nothing was changed.")));
            }
            live.show(Page::new().text(reason))?;
        }
        object = cluster.wait_for_change(&object).await?;
    }
    status::ensure_spec_applied(&object)?;
    Ok(object)
}

async fn until_operator_timeout(cluster: &Cluster, queue: &DlqRef) -> Failure {
    loop {
        tokio::time::sleep(PING_INTERVAL).await;
        if let Err(failure @ Failure { kind: FailureKind::Unavailable, .. }) = cluster.ping(queue).await {
            return failure;
        }
    }
}
