//! The commands. Each calls the [`Cluster`] and prints the result as a [`Page`] or as structured data.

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

use crate::api::{Cluster, Control, Scope, status};
use crate::args::{Cli, Command, ConnectionFlags, Output};
use crate::dashboard;
use crate::failure::Failure;
use crate::format::terminal::{LiveView, Page, Stream};
use crate::format::text::number;
use output::Printer;
use redrive_api::DLQReplay;
use redrive_api::dlq_query::{QueryPager, Question};
use redrive_api::outcome::{Reason, Stage};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    Success = 0,
    Error = 1,
    Returned = 2,
    StillRunning = 3,
    NeedsUser = 4,
    Incomplete = 5,
}

impl Exit {
    fn for_replay(replay: &DLQReplay) -> Self {
        match status::reason(replay).map(Reason::stage) {
            _ if status::is_finished(replay) && status::progress(replay).returned > 0 => Self::Returned,
            Some(Stage::Succeeded) => Self::Success,
            _ if status::is_finished(replay) => Self::Incomplete,
            // Right after a start, the status still describes the preview.
            Some(Stage::Resting) if status::is_observed(replay) && !is_resuming_or_canceling(replay) => Self::NeedsUser,
            _ => Self::StillRunning,
        }
    }
}

fn is_resuming_or_canceling(replay: &DLQReplay) -> bool {
    replay.spec.cancel || (status::is_running(replay) && !replay.spec.suspend)
}

/// The state shared by all commands that use a cluster.
struct Session {
    connection: ConnectionFlags,
    cluster: Cluster,
    scope: Scope,
    printer: Printer,
}

pub async fn run(cli: Cli) -> Result<Exit, Failure> {
    let Cli { connection, all_namespaces, output, command } = cli;
    let command = command.unwrap_or(Command::Queues);
    let printer = Printer(output);
    validate_global_flags(&command, all_namespaces, output)?;
    let scope = if all_namespaces { Scope::AllNamespaces } else { Scope::Namespace };
    // The future is lazy, so commands that do not await it never connect.
    let session = Session::open(&connection, scope, printer);
    match command {
        Command::Queues => queues::list(&session.await?).await,
        Command::Show(queue) => show::show(&session.await?, &queue.name).await,
        Command::Messages(args) => messages::list(&session.await?, &args).await,
        Command::Message(args) => message::show(&session.await?, &args).await,
        Command::Preview(args) => replay::preview(&session.await?, &args).await,
        Command::Replay { args, script } => replay::replay(&session.await?, &args, script).await,
        Command::Start(args) => replay::start(&session.await?, &args).await,
        Command::Rest(args) => replay::rest(&session.await?, &args).await,
        Command::Dismiss(args) => replay::dismiss(&session.await?, &args).await,
        Command::Status(args) => follow::status(&session.await?, &args).await,
        Command::Pause(replay) => control::control(&session.await?, &replay.name, Control::Pause).await,
        Command::Resume(replay) => control::control(&session.await?, &replay.name, Control::Resume).await,
        Command::Rate { replay, per_second } => {
            control::control(&session.await?, &replay.name, Control::Rate(per_second)).await
        }
        Command::Cancel(replay) => control::control(&session.await?, &replay.name, Control::Cancel).await,
        Command::Log { queue, limit } => log::log(&session.await?, queue.as_deref(), limit).await,
        Command::Check { queue } => check::check(&session.await?, &queue.unwrap_or_default()).await,
        Command::Report { file } => check::report(&session.await?, file).await,
        Command::Version { client } => check::version(printer, (!client).then_some(&connection)).await,
        Command::Completion => complete::script(),
        Command::Dashboard(mut options) => {
            options.context_name = connection.context_name()?;
            options.flags = connection.flags();
            dashboard::run(connection.config().await?, options).await.map(|()| Exit::Success)
        }
    }
}

fn validate_global_flags(command: &Command, all_namespaces: bool, output: Option<Output>) -> Result<(), Failure> {
    use Command::*;
    if all_namespaces && !matches!(command, Queues | Log { queue: None, .. } | Report { .. } | Dashboard(_)) {
        return Err(Failure::new("This command does not support -A. Specify the namespace with -n."));
    }
    if output == Some(Output::Name) && matches!(command, Check { .. } | Version { .. }) {
        return Err(Failure::new("This command does not support -o name. Use -o json or -o yaml."));
    }
    Ok(())
}

impl Session {
    async fn open(connection: &ConnectionFlags, scope: Scope, printer: Printer) -> Result<Self, Failure> {
        // Pinning the context makes a reconnect reach the same cluster, even if the user switches contexts meanwhile.
        let pinned = ConnectionFlags { context: connection.context_name()?, ..connection.clone() };
        Ok(Self { cluster: Cluster::connect(connection).await?, connection: pinned, scope, printer })
    }

    /// Runs a query and returns its result and continuation cursor. Shows scan progress on a terminal.
    async fn query<Q: Question>(&self, queue: &str, question: Q) -> Result<(Q::Answer, Option<String>), Failure> {
        let mut pager = QueryPager::new(queue, question);
        let mut live = LiveView::on(Stream::Err);
        // The result is still useful if stderr cannot be written.
        let mut note = |text: &str| drop(live.show(Page::new().text(text)));
        while self.cluster.query_page(&mut pager, &mut note).await? {
            if Stream::Err.can_redraw() && pager.remaining > 0 {
                note(&format!("Scanned {} of {}.", number(pager.scanned), number(pager.scanned + pager.remaining)));
            }
        }
        live.clear()?;
        Ok((pager.answer.ok_or_else(|| self.cluster.operator_timeout())?, pager.cursor))
    }
}

/// Formats an optional table cell.
fn or_dash(text: Option<impl Into<String>>) -> String {
    text.map_or_else(|| "-".into(), Into::into)
}
