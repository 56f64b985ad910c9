//! Takes a preview through its questions, runs exactly what was shown, and offers to go on after a
//! stop.

use super::causes::{self, Answer};
use super::previewing::{await_preview, discard, forget_fixed_blocks};
use super::{Exit, Session, diffs, filter_notes, follow, going_on, preview, sample};
use crate::api::{Cluster, status};
use crate::args::{Overrides, ScriptFlags};
use crate::failure::Failure;
use crate::signals::Interrupt;
use crate::terminal::{Page, Stream, Tone, can_prompt};
use crate::views::{approval, auto_replay, offer::ProposedTolerance, problems, text::counted};
use futures::future::LocalBoxFuture;
use kube::ResourceExt;
use redrive_api::outcome::Reason;
use redrive_api::{DLQReplay, DLQReplaySpec, Operation, Tolerance};
use std::time::Duration;

pub struct Launch<'a> {
    pub session: &'a Session,
    pub operation: Operation,
    pub script: ScriptFlags,
    /// The token of a preview that the user has already reviewed.
    pub token: Option<&'a str>,
    pub overrides: Overrides,
    /// Whether this command created the preview. If so, it deletes the preview unless it is
    /// started.
    pub owns_preview: bool,
    pub rest_of: Option<RestOrigin<'a>>,
    /// Set if the spec's tolerance is ours, and not the user's.
    pub proposal: Option<ProposedTolerance>,
}

/// The replay that `rest` continues.
#[derive(Clone, Copy)]
pub struct RestOrigin<'a> {
    pub earlier: &'a DLQReplay,
    pub is_filtered: bool,
}

enum Confirmation {
    Confirmed {
        preview: Box<DLQReplay>,
        token: String,
        overrides: Overrides,
    },
    /// Another preview takes this one's place.
    Revised {
        spec: Box<DLQReplaySpec>,
        /// Set if the user wants only some causes of this preview.
        wider: Option<Box<DLQReplay>>,
    },
    Declined,
    NotStartable(Exit),
}

impl<'a> Launch<'a> {
    /// For a preview that this command creates.
    pub fn new(session: &'a Session, operation: Operation, script: ScriptFlags) -> Self {
        Self {
            session,
            operation,
            script,
            token: None,
            overrides: Overrides::default(),
            owns_preview: true,
            rest_of: None,
            proposal: None,
        }
    }

    pub async fn preview_and_run(&self, spec: DLQReplaySpec) -> Result<Exit, Failure> {
        self.run(self.session.cluster.create_reserved_preview(spec).await?)
            .await
    }

    /// The future is large, and would overflow the stack of an unoptimized build if each caller
    /// held a copy.
    pub fn run(&self, object: DLQReplay) -> LocalBoxFuture<'_, Result<Exit, Failure>> {
        Box::pin(self.confirm_and_start(object))
    }

    async fn confirm_and_start(&self, mut object: DLQReplay) -> Result<Exit, Failure> {
        let cluster = &self.session.cluster;
        let interrupt = Interrupt::listen();
        let mut wider = None;
        if !self.owns_preview && !self.script.yes {
            object = cluster.reserve(object).await?;
        }
        loop {
            let confirmation = interrupt
                .race(self.confirm(object.clone(), wider.as_deref()))
                .await;
            let confirmation = confirmation.unwrap_or(Ok(Confirmation::Declined));
            match &confirmation {
                Ok(Confirmation::Confirmed { .. } | Confirmation::Revised { .. }) => {}
                _ if self.owns_preview => discard(cluster, &object).await?,
                _ => object = cluster.release(object).await?,
            }
            match confirmation? {
                Confirmation::Confirmed {
                    preview,
                    token,
                    overrides,
                } => {
                    return self.start(&preview, &token, &overrides, &interrupt).await;
                }
                Confirmation::Declined => return report_aborted(),
                Confirmation::NotStartable(exit) => return Ok(exit),
                Confirmation::Revised {
                    spec,
                    wider: chosen_from,
                } => {
                    // The old preview reserves the messages until the new one exists.
                    let revised = if chosen_from.is_some() {
                        cluster.masked().create_reserved_preview(*spec).await
                    } else {
                        cluster.create_reserved_preview(*spec).await
                    };
                    discard(cluster, &object).await?;
                    object = revised?;
                    wider = chosen_from.or(wider);
                }
            }
        }
    }

    /// Whether a person is there to answer questions about a replay.
    pub fn is_dialog(&self) -> bool {
        self.operation == Operation::Replay
            && !self.script.yes
            && self.session.printer.is_text()
            && can_prompt(Stream::Out)
    }

    /// `wider` is the preview among whose causes the user has chosen.
    async fn confirm(
        &self,
        object: DLQReplay,
        wider: Option<&DLQReplay>,
    ) -> Result<Confirmation, Failure> {
        let Session {
            cluster, printer, ..
        } = self.session;
        let is_older = status::is_previewed(&object);
        let mut ready = await_preview(cluster, object).await?;
        let proposal = if ready.spec.canary.max_returned.is_zero() {
            None
        } else {
            self.proposal
        };
        let messages = status::preview(&ready).map_or(0, |preview| preview.messages);
        if messages > 0 && proposal.is_some_and(|it| !it.is_useful_for(&ready.spec, messages)) {
            ready.spec.canary.max_returned = Tolerance::default();
            return Ok(Confirmation::Revised {
                spec: ready.spec.into(),
                wider: None,
            });
        }
        if is_older
            && let Some(status) = &mut ready.status
            && let Some(preview) = &mut status.preview
        {
            problems::forget_momentary(preview);
            if preview.blocks(self.operation) {
                Box::pin(forget_fixed_blocks(cluster, &ready.spec, preview)).await?;
            }
        }

        if self.owns_preview {
            // The user cannot remove the entries that `rest` inherits.
            let inherited = self
                .rest_of
                .map(|origin| origin.earlier.spec.allow_other_readers.as_slice())
                .unwrap_or_default();
            let mut typed = ready.spec.allow_other_readers.clone();
            typed.retain(|entry| !inherited.contains(entry));
            status::ensure_readers_are_groups(&typed, &ready)?;
        }
        if let Some(RestOrigin {
            earlier,
            is_filtered,
        }) = self.rest_of
            && status::reason(&ready) == Some(Reason::NothingSelected)
        {
            let mut page = nothing_remains(earlier, is_filtered);
            filter_notes::add(
                &mut page,
                status::preview(&ready).and_then(|preview| preview.filters.as_ref()),
            );
            preview::add_others(&mut page, cluster, &ready);
            return printer
                .print_object(&page, earlier)
                .map(|()| Confirmation::NotStartable(Exit::Success));
        }
        // If only some messages are blocked, a person is asked about the others.
        let others = match preview::startable(&ready) {
            Some(shown) if self.is_dialog() => problems::unblocked_messages(shown),
            _ => None,
        };
        let Some(shown) = preview::startable(&ready)
            .filter(|shown| others.is_some() || !shown.blocks(self.operation))
        else {
            let page = self.describe(&ready).await?;
            return printer
                .print_object(&page, &ready)
                .map(|()| Confirmation::NotStartable(Exit::for_replay(&ready)));
        };

        let offers_causes = self.is_dialog()
            && self.owns_preview
            && wider.is_none()
            && others.is_none()
            && shown.messages > 1;
        let causes = if offers_causes {
            causes::read(cluster, &ready).await?
        } else {
            None
        };
        let mut page = match (wider, &causes) {
            (Some(wider), _) => preview::warnings(cluster, shown, status::preview(wider)),
            (None, Some(causes)) => {
                causes::append(self.describe(&without_routine_lines(&ready)).await?, causes)
            }
            (None, None) => self.describe(&ready).await?,
        };
        if self.operation == Operation::Replay {
            warn_about_delay(cluster, &ready).await?;
        }
        if cluster.needs_approval(&ready.spec, self.operation).await? {
            page.text(approval::REQUIRED);
        }

        if let Some(proposal) = proposal
            && wider.is_none()
        {
            page.text(proposal.reason() + " To stop at the first failure, add --tolerate 0.");
        }

        let stream = prompt_stream(self.session, self.script);
        stream.show(&page)?;
        let token = self.token.unwrap_or(&shown.token).to_owned();
        let overrides = Overrides {
            skip_unsendable: self.overrides.skip_unsendable || others.is_some(),
            ..self.overrides.clone()
        };
        cluster
            .dry_run_start(&ready, &token, self.operation, &overrides)
            .await?;

        let question = match others {
            Some(others) => preview::others_prompt(&ready.spec, shown, others),
            None => preview::confirmation_prompt(&ready.spec, shown, self.operation),
        };
        if !self.script.yes {
            match causes::ask(stream, &question, &ready, causes.as_ref()).await? {
                Answer::All => {}
                Answer::None => return Ok(Confirmation::Declined),
                Answer::Only(selection) => {
                    let spec = DLQReplaySpec {
                        selection: Some(*selection),
                        ..ready.spec.clone()
                    };
                    return Ok(Confirmation::Revised {
                        spec: spec.into(),
                        wider: Some(ready.into()),
                    });
                }
            }
        }
        stream.show(Page::new().blank_line())?;
        Ok(Confirmation::Confirmed {
            preview: ready.into(),
            token,
            overrides,
        })
    }

    async fn describe(&self, ready: &DLQReplay) -> Result<Page, Failure> {
        let cluster = &self.session.cluster;
        let needs_sample = !self.script.yes || ready.spec.edit.is_some();
        let listed = if needs_sample {
            sample::read(cluster, ready, self.operation).await?
        } else {
            Vec::new()
        };
        let described = if self.script.yes {
            ready.clone()
        } else {
            filter_notes::with_nearest_paths(cluster, ready).await?
        };
        if shows_payloads(self.session, self.script) {
            return Ok(preview::describe(
                cluster,
                &described,
                self.operation,
                &listed,
            ));
        }
        let mut page = preview::describe(cluster, &described, self.operation, &[]);
        let changes = listed
            .iter()
            .filter_map(|message| message.edit.as_ref())
            .flat_map(|diff| &diff.changes);
        diffs::add_paths(
            &mut page,
            "In the first messages, the edit changes",
            changes,
        );
        Ok(page)
    }

    async fn start(
        &self,
        preview: &DLQReplay,
        token: &str,
        overrides: &Overrides,
        interrupt: &Interrupt,
    ) -> Result<Exit, Failure> {
        let needs_approval = self
            .session
            .cluster
            .needs_approval(&preview.spec, self.operation)
            .await?;
        // Ctrl-C does not interrupt this request, or the user would not know whether the replay has
        // started.
        let started = self
            .session
            .cluster
            .start(preview, token, self.operation, overrides)
            .await?;
        // A replay that waits for approval has not started, and the watch ends as soon as it says
        // so.
        let script = ScriptFlags {
            no_wait: self.script.no_wait && !needs_approval,
            ..self.script
        };
        // A token stands for exactly its messages.
        let started = if self.token.is_none() && !script.no_wait {
            self.go_on_if_overtaken(started, interrupt).await?
        } else {
            started
        };
        if self.is_dialog() && !script.no_wait {
            return Box::pin(going_on::follow(
                self.session,
                started,
                script.timeout,
                interrupt,
            ))
            .await;
        }
        watch_started(self.session, started, script, interrupt).await
    }

    /// Returns the replay to follow.
    async fn go_on_if_overtaken(
        &self,
        started: DLQReplay,
        interrupt: &Interrupt,
    ) -> Result<DLQReplay, Failure> {
        let cluster = &self.session.cluster;
        let rest = match interrupt
            .race(Box::pin(cluster.rest_if_overtaken(&started)))
            .await
        {
            Some(Ok(Some(rest))) => rest,
            Some(Err(failure)) => {
                Stream::Err.show(Page::new().colored(Tone::Warning, &failure.message))?;
                return Ok(started);
            }
            Some(Ok(None)) | None => return Ok(started),
        };

        let [previewed, left] = [&started, &rest].map(|replay| status::progress(replay).selected);
        Stream::Err
            .show(Page::new().colored(Tone::Warning, auto_replay::overtaken(previewed, left)))?;
        cluster.start_rest(&rest, self.operation).await
    }
}

/// Shortens a preview that its causes follow. They say what is still failing, and the result says
/// how much is confirmed.
fn without_routine_lines(ready: &DLQReplay) -> DLQReplay {
    let mut shown = ready.clone();
    let Some(preview) = shown
        .status
        .as_mut()
        .and_then(|status| status.preview.as_mut())
    else {
        return shown;
    };
    (preview.last_failure_time, preview.settlement) = (None, None);

    let sends_all = preview.other_open == Some(0)
        && preview
            .sendable
            .is_none_or(|count| count == preview.messages);
    if sends_all && ready.spec.selection.is_none() && ready.spec.target.is_none() {
        let topics =
            Vec::from_iter(preview.targets.iter().map(|target| target.topic.as_str())).join(", ");
        preview.scope = Some(format!(
            "{}, to {topics}",
            counted(preview.messages, "open message")
        ));
    }
    shown
}

pub async fn watch_started(
    session: &Session,
    started: DLQReplay,
    script: ScriptFlags,
    interrupt: &Interrupt,
) -> Result<Exit, Failure> {
    if script.no_wait {
        follow::print_result(session, &started)
            .await
            .map(|_| Exit::Success)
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
    if script.yes || Stream::Out.is_terminal() {
        session.printer.stream()
    } else {
        Stream::Err
    }
}

pub async fn warn_about_delay(cluster: &Cluster, preview: &DLQReplay) -> Result<(), Failure> {
    let Some(reason) = cluster.delay_warning(&preview.spec).await? else {
        return Ok(());
    };
    Stream::Err.show(Page::new().colored(
        Tone::Warning,
        format!("Warning: {}", cluster.with_connection_flags(&reason)),
    ))
}

pub fn report_aborted() -> Result<Exit, Failure> {
    Stream::Err
        .show(Page::new().blank_line().text("Nothing was changed."))
        .map(|()| Exit::Incomplete)
}

pub fn nothing_remains(earlier: &DLQReplay, is_filtered: bool) -> Page {
    let mut page = Page::new();
    page.text(format!(
        "{} has no remaining messages{}.",
        earlier.name_any(),
        if is_filtered { " that match" } else { "" }
    ));
    page
}
