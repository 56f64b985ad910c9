//! The commands: each asks the [`Cluster`], and makes a [`Page`] or data of the answer.

mod check;
pub mod complete;
mod control;
mod follow;
mod log;
mod message;
mod messages;
mod output;
mod preview;
mod progress;
mod queues;
mod replay;
mod show;

use crate::api::{Cluster, Scope, Steer, status};
use crate::args::{Access, Arguments, Command, Output};
use crate::dashboard;
use crate::failure::Failure;
use crate::format::terminal::{Live, Page, Stream};
use crate::format::text::number;
use output::Printer;
use redrive_api::DLQReplay;
use redrive_api::dlq_query::{Asking, Question};
use redrive_api::outcome::{Reason, Stage};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    Good = 0,
    Error = 1,
    Returned = 2,
    GoesOn = 3,
    WaitsForPerson = 4,
    Otherwise = 5,
}

impl Exit {
    fn of(replay: &DLQReplay) -> Self {
        match status::reason(replay).map(Reason::stage) {
            _ if status::is_over(replay) && status::progress(replay).returned > 0 => Self::Returned,
            Some(Stage::Succeeded) => Self::Good,
            _ if status::is_over(replay) => Self::Otherwise,
            // Right after the start the status still speaks of the preview.
            Some(Stage::Resting) if status::is_heard(replay) && !is_leaving_rest(replay) => Self::WaitsForPerson,
            _ => Self::GoesOn,
        }
    }
}

fn is_leaving_rest(replay: &DLQReplay) -> bool {
    replay.spec.cancel || (status::is_running(replay) && !replay.spec.suspend)
}

/// What every command has.
struct Session {
    access: Access,
    cluster: Cluster,
    scope: Scope,
    printer: Printer,
}

pub async fn run(arguments: Arguments) -> Result<Exit, Failure> {
    let Arguments { access, all_namespaces, output, command } = arguments;
    let (command, printer) = (command.unwrap_or(Command::Queues), Printer(output));
    refuse_misplaced(&command, all_namespaces, output)?;
    let scope = if all_namespaces { Scope::AllNamespaces } else { Scope::Namespace };
    // Only the commands that need a cluster wait for this.
    let session = Session::open(&access, scope, printer);
    match command {
        Command::Queues => queues::list(&session.await?).await,
        Command::Show(queue) => show::show(&session.await?, &queue.name).await,
        Command::Messages(asked) => messages::list(&session.await?, &asked).await,
        Command::Message(asked) => message::show(&session.await?, &asked).await,
        Command::Preview(wish) => replay::preview(&session.await?, &wish).await,
        Command::Replay { wish, consent } => replay::replay(&session.await?, &wish, consent).await,
        Command::Start(asked) => replay::start(&session.await?, &asked).await,
        Command::Rest(asked) => replay::rest(&session.await?, &asked).await,
        Command::Dismiss(asked) => replay::dismiss(&session.await?, &asked).await,
        Command::Status(asked) => follow::status(&session.await?, &asked).await,
        Command::Pause(replay) => control::steer(&session.await?, &replay.name, Steer::Pause).await,
        Command::Resume(replay) => control::steer(&session.await?, &replay.name, Steer::Resume).await,
        Command::Pace { replay, per_second } => {
            control::steer(&session.await?, &replay.name, Steer::Pace(per_second)).await
        }
        Command::Cancel(replay) => control::steer(&session.await?, &replay.name, Steer::Cancel).await,
        Command::Log { queue, limit } => log::log(&session.await?, queue.as_deref(), limit).await,
        Command::Check { queue } => check::check(&session.await?, &queue.unwrap_or_default()).await,
        Command::Report { file } => check::report(&session.await?, file).await,
        Command::Version { client } => check::version(printer, (!client).then_some(&access)).await,
        Command::Completion => complete::script(),
        Command::Dashboard(mut options) => {
            (options.context_name, options.flags) = (access.context_name()?, access.flags());
            dashboard::run(access.config().await?, options).await.map(|()| Exit::Good)
        }
    }
}

fn refuse_misplaced(command: &Command, all_namespaces: bool, output: Option<Output>) -> Result<(), Failure> {
    use Command::*;
    if all_namespaces && !matches!(command, Queues | Log { queue: None, .. } | Report { .. } | Dashboard(_)) {
        return Err(Failure::new("-A does not go with this command. Name the namespace with -n."));
    }
    if output == Some(Output::Name) && matches!(command, Check { .. } | Version { .. }) {
        return Err(Failure::new("This command has no names to print. Use -o json or -o yaml."));
    }
    Ok(())
}

impl Session {
    async fn open(access: &Access, scope: Scope, printer: Printer) -> Result<Self, Failure> {
        // A later login is to the same cluster, even if the user has switched the context meanwhile.
        let pinned = Access { context: access.context_name()?, ..access.clone() };
        Ok(Self { cluster: Cluster::connect(access).await?, access: pinned, scope, printer })
    }

    /// The answer, and where more of it begins. A terminal shows meanwhile how far the search is.
    async fn ask<Q: Question>(&self, queue: &str, question: Q) -> Result<(Q::Answer, Option<String>), Failure> {
        let (mut asking, mut live) = (Asking::new(queue, question), Live::on(Stream::Err));
        // The answer is of use even where stderr can't be written.
        let mut note = |text: &str| drop(live.show(Page::new().text(text)));
        while self.cluster.page(&mut asking, &mut note).await? {
            if Stream::Err.can_draw() && asking.remaining > 0 {
                note(&format!(
                    "Looked at {} of {}.",
                    number(asking.scanned),
                    number(asking.scanned + asking.remaining)
                ));
            }
        }
        live.clear()?;
        Ok((asking.answer.ok_or_else(|| self.cluster.operator_is_silent())?, asking.cursor))
    }
}

/// A cell for what may be missing.
fn or_dash(text: Option<impl Into<String>>) -> String {
    text.map_or_else(|| "-".into(), Into::into)
}
