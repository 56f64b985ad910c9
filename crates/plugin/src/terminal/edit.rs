//! The `edit` command, which replaces the value of one message and sends it.

mod file;
mod layout;

use self::file::WorkingFile;
use self::layout::JsonLayout;
use super::launch::Launch;
use super::previewing::{await_preview, discard};
use super::{Exit, Session};
use crate::api::{Checked, MessageToEdit, QueueId, status};
use crate::args::{EditArgs, ScriptFlags};
use crate::failure::{Failure, FailureKind};
use crate::terminal::{self, Page, Stream, Tone};
use crate::views::{edit, payload::position, text::shell_quote, uncertain};
use kube::ResourceExt;
use redrive_api::{Action, DLQReplay, DLQReplaySpec, Edit, Operation, Target};

/// How often a value is submitted, if the leader or the dead letter keeps changing.
const MAX_SUBMISSIONS: usize = 3;

struct EditSession<'a> {
    session: &'a Session,
    args: &'a EditArgs,
    queue: &'a QueueId,
    /// The partition and offset of the dead letter.
    at: (i32, i64),
    headers: Edit,
}

pub async fn edit(session: &Session, args: &EditArgs) -> Result<Exit, Failure> {
    let cluster = &session.cluster;
    let headers = args.headers.to_edit()?;
    args.address.ensure_single()?;
    let queue = cluster.find_queue(&args.queue.name).await?;
    // Checked first, so that the user does not edit in vain.
    if let Some(denial) = cluster.missing_edit_permission(queue.id()).await? {
        return Err(FailureKind::Forbidden.with_message(denial));
    }
    let editing = EditSession {
        session,
        args,
        queue: queue.id(),
        at: cluster.locate(&queue, &args.address).await?,
        headers,
    };

    let message = cluster.message_to_edit(queue.id(), editing.at).await?;
    let Some(reservation) = cluster.reserve_for_edit(queue.id(), &message).await? else {
        return editing.run(editing.if_open(message)?).await;
    };
    let result = async {
        // Until then, an automatic run may still be retrying the message.
        await_preview(cluster, reservation.clone()).await?;
        editing.run(editing.read_open_message().await?).await
    };
    let result = Box::pin(result).await;
    if let Err(failure) = discard(cluster, &reservation).await {
        Stream::Err.show(Page::new().colored(Tone::Warning, &failure.message))?;
    }
    result
}

impl EditSession<'_> {
    async fn run(&self, message: MessageToEdit) -> Result<Exit, Failure> {
        let Some(path) = &self.args.file else {
            return self.in_editor(&message).await;
        };
        let document = file::read(path)?;
        if file::is_exported_line(&document) {
            let warning = "Warning: the file looks like a whole line of an export, and all of it \
                           becomes the new value. To use only its value, pass it through jq \
                           .value first.";
            Stream::Err.show(Page::new().colored(Tone::Warning, warning))?;
        }
        self.send(&document).await?.map_err(Failure::new)
    }

    async fn read_open_message(&self) -> Result<MessageToEdit, Failure> {
        self.if_open(
            self.session
                .cluster
                .message_to_edit(self.queue, self.at)
                .await?,
        )
    }

    fn if_open(&self, message: MessageToEdit) -> Result<MessageToEdit, Failure> {
        edit::ensure_open(&message)?;
        if message.is_unconfirmed() && !self.args.unconfirmed {
            let row = &message.answer.message;
            let cause = uncertain::cause(row);
            let remedy = "If it was not processed, add --unconfirmed.";
            return Err(Failure::new(format!(
                "{} is unconfirmed. {cause} {remedy}",
                position(row)
            )));
        }
        Ok(message)
    }

    /// The file is deleted only once its content has been sent successfully, or if the user changed
    /// nothing.
    async fn in_editor(&self, message: &MessageToEdit) -> Result<Exit, Failure> {
        let row = &message.answer.message;
        let original = message.document().map_err(|cause| {
            let remedy = if row.value.is_some() {
                "Give its new value with --file"
            } else {
                "Replay or dismiss it"
            };
            Failure::new(format!(
                "{} cannot be opened in an editor: {cause}. {remedy}.",
                position(row)
            ))
        })?;
        let indented = self
            .layout(message)
            .and_then(|_| JsonLayout::Indented.apply(original));
        let file = WorkingFile::create(indented.as_deref().unwrap_or(original))?;
        let mut page = Page::new();
        page.text(format!(
            "Editing {} in {}",
            position(row),
            file.path().display()
        ));
        for warning in edit::warnings(message) {
            page.colored(Tone::Warning, warning);
        }
        Stream::Err.show(&page)?;
        let result = self.edit_and_send(message, &file).await;
        let has_no_edit = self
            .read_back(message, &file)
            .is_ok_and(|text| text.trim().is_empty() || message.is_unchanged(&text));
        if has_no_edit || (matches!(result, Ok(Exit::Success)) && !self.args.script.no_wait) {
            file.remove()?;
            return result;
        }
        let mut note = self.kept_file_note(&file, &result);
        if self.session.cluster.unmask.is_some() {
            let path = shell_quote(&file.path().to_string_lossy());
            note += &format!(
                "\nThe file holds unmasked values. Remove it once the edit is sent or given \
                     up:\n  rm {path}"
            );
        }
        match result {
            Ok(exit) => Stream::Err.show(Page::new().text(note)).map(|()| exit),
            Err(failure) => Err(failure.kind.with_message(format!("{failure}\n{note}"))),
        }
    }

    /// The value's own layout, if the editor gets it indented. A script's editor gets it as it is.
    fn layout(&self, message: &MessageToEdit) -> Option<JsonLayout> {
        if self.args.script.yes {
            None
        } else {
            JsonLayout::of_line(message.document().ok()?)
        }
    }

    /// Invalid JSON stays as it was typed, so that the error names the editor's line.
    fn read_back(&self, message: &MessageToEdit, file: &WorkingFile) -> Result<String, Failure> {
        let text = file.read()?;
        Ok(self
            .layout(message)
            .and_then(|layout| layout.apply(text.trim_start_matches('\u{feff}')))
            .unwrap_or(text))
    }

    fn kept_file_note(&self, file: &WorkingFile, result: &Result<Exit, Failure>) -> String {
        let path = shell_quote(&file.path().to_string_lossy());
        if !matches!(result, Ok(Exit::Incomplete) | Err(_)) {
            return format!("Your edit is kept in {path}");
        }
        let (queue, (partition, offset)) = (self.queue, self.at);
        let unconfirmed = if self.args.unconfirmed {
            " --unconfirmed"
        } else {
            ""
        };
        let reason = self
            .args
            .overrides
            .reason
            .as_ref()
            .map(|reason| format!(" --reason={}", shell_quote(reason)));
        let target = redrive_api::Setting::target_flags(self.target().as_ref());
        let unmask = if self.session.cluster.unmask.is_some() {
            " --unmask"
        } else {
            ""
        };
        let flags = format!(
            "{unconfirmed}{unmask}{target}{}{}",
            edit::flags(&self.headers),
            reason.unwrap_or_default()
        );
        let words = format!("edit {queue} {partition}@{offset} --file {path}{flags}");
        format!(
            "Your edit is kept. If the message is still open, send it with:\n  {}",
            self.session.cluster.command(&words)
        )
    }

    async fn edit_and_send(
        &self,
        message: &MessageToEdit,
        file: &WorkingFile,
    ) -> Result<Exit, Failure> {
        loop {
            file.open_in_editor().await?;
            let document = self.read_back(message, file)?;
            if message.is_unchanged(&document) {
                let note = "Nothing was sent, because the file is unchanged. If your editor \
                            returns at once, make it wait, as in KUBE_EDITOR='code --wait'.";
                return Stream::Err
                    .show(Page::new().text(note))
                    .map(|()| Exit::Incomplete);
            }
            let invalid = match self.send(&document).await? {
                Ok(exit) => return Ok(exit),
                Err(invalid) => invalid,
            };
            if self.args.script.yes || !terminal::can_prompt(Stream::Err) {
                return Err(Failure::new(invalid));
            }
            if !terminal::confirm(Stream::Err, &format!("{invalid} Edit it again?")).await? {
                return Err(Failure::new("Nothing was sent."));
            }
        }
    }

    /// Sends the value, and submits it again if a change of leader has made it unreadable before it
    /// was sent. The inner error says what is wrong with the value.
    async fn send(&self, document: &str) -> Result<Result<Exit, String>, Failure> {
        // Another user may have sent the message while it was being edited, and the leader may have
        // changed.
        let mut message = self.read_open_message().await?;
        let mut script = self.args.script;
        for _ in 0..MAX_SUBMISSIONS {
            if message.position() != self.at {
                let note = format!(
                    "The message was retried and failed again, so the edit follows it to {}.",
                    position(&message.answer.message)
                );
                Stream::Err.show(Page::new().text(note))?;
            }
            let spec = match self
                .session
                .cluster
                .check_new_value(&message, document, &self.headers)
                .await?
            {
                Checked::Valid(spec) => *spec,
                Checked::Invalid(cause) => return Ok(Err(cause)),
            };
            let (exit, started) = self.submit(spec, script).await?;
            if started
                .as_ref()
                .is_some_and(|replay| !has_failed_before_sending(replay))
            {
                return Ok(Ok(exit));
            }
            // Reading the message again fails unless the ledger shows that the message was neither
            // sent nor left uncertain.
            let current = self.read_open_message().await?;
            if current.position() != message.position()
                && (started.is_some() || exit == Exit::Success)
            {
                message = current;
                continue;
            }
            let has_new_leader = current.draft.key != message.draft.key;
            if started.is_none() || !has_new_leader || current.is_unconfirmed() {
                return Ok(Ok(if exit == Exit::Success {
                    Exit::Incomplete
                } else {
                    exit
                }));
            }
            let note = "The operator's leader changed before the message was sent. Submitting the \
                        edit again.";
            Stream::Err.show(Page::new().blank_line().text(note))?;
            message = current;
            // The user has already confirmed this value.
            script.yes = true;
        }
        Err(Failure::new(
            "Nothing was sent, because the operator's leader or the message keeps changing. Check \
             the operator's pods.",
        ))
    }

    fn target(&self) -> Option<Target> {
        self.args.to.clone().map(|topic| Target {
            topic: Some(topic),
            ..Target::default()
        })
    }

    /// Sends the new value. Returns the exit code, and the replay unless it was never started.
    async fn submit(
        &self,
        mut spec: DLQReplaySpec,
        script: ScriptFlags,
    ) -> Result<(Exit, Option<DLQReplay>), Failure> {
        let cluster = &self.session.cluster;
        spec.target = self.target();
        self.args.overrides.apply(&mut spec);
        let created = cluster.create_reserved_preview(spec).await?;
        let exit = Launch::new(self.session, Operation::Replay, script)
            .run(created.clone())
            .await?;
        match cluster.replay(&created.name_any()).await {
            Ok(replay) => Ok((
                exit,
                (replay.spec.action == Action::Replay).then_some(replay),
            )),
            Err(failure) if failure.kind == FailureKind::NotFound => Ok((exit, None)),
            Err(failure) => Err(failure),
        }
    }
}

fn has_failed_before_sending(replay: &DLQReplay) -> bool {
    let progress = status::progress(replay);
    status::is_finished(replay)
        && !replay.spec.cancel
        && progress.sent + progress.uncertain + progress.in_doubt == 0
}
