//! The commands. Each calls the [`Cluster`] and prints the result as a [`Page`] or as structured
//! data.

mod approve;
mod causes;
mod check;
pub mod complete;
mod control;
mod create;
mod diffs;
mod edit;
mod ending;
mod export;
mod filter_notes;
mod find;
mod fixed;
mod follow;
mod going_on;
mod hints;
mod launch;
mod log;
mod lost;
mod message;
mod messages;
mod output;
mod page;
mod pause;
mod preview;
mod previewing;
mod progress;
mod queues;
mod replay;
mod returns;
mod sample;
mod show;
mod stale;
mod stream;
mod table;
mod why;

pub use page::{Page, Tone};
pub use stream::{LiveView, Stream};
use stream::{ask, can_prompt, confirm, is_yes};
use table::{Column, Table};

use crate::api::{
    Cluster, ConnectKafka, Control, Liveness, QueueList, QueueView, Scope, connect, status,
};
use crate::args::{Address, Cli, Command, ConnectionFlags};
use crate::failure::{Failure, sentence};
use crate::signals::Interrupt;
use crate::views::text::number;
use output::Printer;
use redrive_api::dlq_query::{QueryPager, Question, Unmask};
use redrive_api::outcome::{Reason, Stage};
use redrive_api::{DLQReplay, DlqRef};
use std::cell::Cell;
use std::time::{Duration, Instant};

const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);
/// How long the result of a liveness check is reused.
const LIVENESS_TTL: Duration = Duration::from_secs(20);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    Success = 0,
    Error = 1,
    Returned = 2,
    StillRunning = 3,
    NeedsUser = 4,
    Incomplete = 5,
    /// What a shell reports for a process that Ctrl-C has ended.
    Interrupted = 130,
}

impl Exit {
    fn for_replay(replay: &DLQReplay) -> Self {
        match status::reason(replay).map(Reason::stage) {
            _ if status::has_stopped_with_returns(replay) => Self::Returned,
            // A recreated replay has this reason without the counts.
            _ if status::reason(replay) == Some(Reason::MessagesReturned) => Self::Returned,
            Some(Stage::Succeeded) => Self::Success,
            _ if status::is_finished(replay) => Self::Incomplete,
            _ if status::awaited_approval(replay).is_some() => Self::NeedsUser,
            // Right after a start, the status still describes the preview.
            Some(Stage::Resting)
                if status::is_observed(replay) && !is_resuming_or_canceling(replay) =>
            {
                Self::NeedsUser
            }
            _ => Self::StillRunning,
        }
    }
}

fn is_resuming_or_canceling(replay: &DLQReplay) -> bool {
    replay.spec.cancel || (status::is_running(replay) && !replay.is_paused())
}

/// The state shared by all commands that use a cluster.
struct Session {
    connection: ConnectionFlags,
    cluster: Cluster,
    scope: Scope,
    printer: Printer,
    last_liveness: Cell<Option<(Instant, Liveness)>>,
}

/// Runs any command other than `dashboard`.
pub async fn run(cli: Cli, connect: ConnectKafka) -> Result<Exit, Failure> {
    let Cli {
        connection,
        all_namespaces,
        output,
        no_headers,
        command,
        unmask,
        direct,
    } = cli;
    let command = command.unwrap_or(Command::Queues);
    let printer = Printer { output, no_headers };
    let scope = if all_namespaces {
        Scope::AllNamespaces
    } else {
        Scope::Namespace
    };
    let session = match (&command, &direct) {
        (Command::Completion, _) => return complete::script(),
        (Command::Version { client }, _) => {
            return check::version(printer, (!client).then_some(&connection)).await;
        }
        (Command::Check { files, .. }, Some(flags)) => {
            return check::manifests(printer, files, flags, connect).await;
        }
        (_, Some(flags)) => Session::new(
            Cluster::direct(flags, connect).await?,
            connection,
            scope,
            printer,
        ),
        (_, None) => Session::open(&connection, scope, printer, unmask).await?,
    };

    // These commands must outlive a signal to delete their queries. Those that start a replay
    // listen for it themselves.
    let runs_user_queries = matches!(
        command,
        Command::Why(_) | Command::Messages(_) | Command::Find(_) | Command::Export(_)
    );
    let running = Box::pin(run_in(&session, command));
    let exit = if runs_user_queries && direct.is_none() {
        let finished = Interrupt::listen_with_sigterm().race(running).await;
        finished.unwrap_or(Ok(Exit::Interrupted))?
    } else {
        running.await?
    };
    Stream::Err.show(Page::new().text(session.cluster.caveats().join("\n")))?;
    Ok(exit)
}

async fn run_in(session: &Session, command: Command) -> Result<Exit, Failure> {
    match command {
        Command::Queues => queues::list(session).await,
        Command::Create(args) => create::create(session, &args).await,
        Command::Show(queue) => show::show(session, &queue.name).await,
        Command::Why(args) => why::why(session, &args).await,
        Command::Messages(args) => messages::list(session, &args).await,
        Command::Find(args) => find::find(session, &args).await,
        Command::Message(args) => message::show(session, &args).await,
        Command::Export(args) => export::export(session, &args).await,
        Command::Preview { queue, flags } => replay::preview(session, &queue.name, &flags).await,
        Command::Replay(args) => match &args.name {
            Some(queue) if !args.fixed => {
                replay::replay(session, queue, &args.flags, args.script).await
            }
            _ => Box::pin(fixed::replay(session, &args)).await,
        },
        Command::Start(args) => replay::start(session, &args).await,
        Command::Approve(args) => approve::approve(session, &args).await,
        Command::Rest(args) => replay::rest(session, &args).await,
        Command::Edit(args) => edit::edit(session, &args).await,
        Command::Dismiss(args) => replay::dismiss(session, &args).await,
        Command::Reopen(args) => replay::reopen(session, &args).await,
        Command::Status(args) => follow::status(session, &args).await,
        Command::Pause(args) => Box::pin(pause::pause(session, &args)).await,
        Command::Resume { name } => Box::pin(pause::resume(session, &name)).await,
        Command::Rate { replay, per_second } => {
            control::control(session, &replay.name, Control::Rate(per_second)).await
        }
        Command::Cancel(replay) => control::control(session, &replay.name, Control::Cancel).await,
        Command::Log { queue, limit } => log::log(session, queue.as_ref(), limit).await,
        Command::Check { queue, .. } => check::check(session, queue.as_ref()).await,
        Command::Report { file } => check::report(session, file).await,
        Command::Version { .. } | Command::Completion | Command::Dashboard(_) => {
            unreachable!("these commands have no session")
        }
    }
}

impl Session {
    async fn open(
        connection: &ConnectionFlags,
        scope: Scope,
        printer: Printer,
        unmask: Option<Unmask>,
    ) -> Result<Self, Failure> {
        // Pinning the context makes a reconnect reach the same cluster, even if the user switches
        // contexts meanwhile.
        let pinned = ConnectionFlags {
            context: connect::context_name(connection).await,
            ..connection.clone()
        };
        let mut cluster = Cluster::connect(connection).await?;
        cluster.unmask = unmask;
        Ok(Self::new(cluster, pinned, scope, printer))
    }

    fn new(cluster: Cluster, connection: ConnectionFlags, scope: Scope, printer: Printer) -> Self {
        Self {
            cluster,
            connection,
            scope,
            printer,
            last_liveness: Cell::new(None),
        }
    }

    /// Lists the queues, and shows the progress on a terminal if there is any.
    async fn queue_list(&self) -> Result<QueueList, Failure> {
        let mut list = std::pin::pin!(self.cluster.queue_list(self.scope));
        let mut live = LiveView::on(Stream::Err);
        loop {
            if let Ok(list) = tokio::time::timeout(PROGRESS_INTERVAL, &mut list).await {
                live.clear()?;
                return list;
            }
            if let Some(progress) = self.cluster.progress()
                && Stream::Err.can_redraw()
            {
                live.show(Page::new().text(progress))?;
            }
        }
    }

    fn in_namespace(&self, namespace: &str) -> Self {
        let cluster = self.cluster.in_namespace(namespace);
        Self::new(cluster, self.connection.clone(), self.scope, self.printer)
    }

    /// Returns a warning if the replay has had no update for `idle` and the operator may be down.
    async fn stale_warning(
        &self,
        cluster: &Cluster,
        replay: &DLQReplay,
        idle: Duration,
    ) -> Option<String> {
        if !stale::is_quiet(replay, idle) {
            return None;
        }
        let liveness = match self.last_liveness.get() {
            Some((checked, liveness)) if checked.elapsed() < LIVENESS_TTL => liveness,
            _ => {
                let liveness = cluster.liveness().await;
                self.last_liveness.set(Some((Instant::now(), liveness)));
                liveness
            }
        };
        stale::warning(cluster, replay, liveness)
    }

    async fn warn_about_addresses(
        &self,
        queue: &QueueView,
        addresses: &[Address],
    ) -> Result<(), Failure> {
        // The command's own request reports what is wrong with the queue.
        let Ok(Some(warning)) = self.cluster.address_warning(queue, addresses).await else {
            return Ok(());
        };
        Stream::Err.show(Page::new().colored(Tone::Warning, format!("Warning: {warning}")))
    }

    /// Runs a query and returns its result and continuation cursor. Shows scan progress on a
    /// terminal.
    async fn query<Q: Question>(
        &self,
        queue: &DlqRef,
        question: Q,
    ) -> Result<(Q::Answer, Option<String>), Failure> {
        let mut pager = QueryPager::new(queue.clone(), question);
        let mut live = LiveView::on(Stream::Err);
        // The result is still useful if stderr cannot be written.
        let mut note = |text: &str| drop(live.show(Page::new().text(sentence(text))));
        while self.cluster.query_page(&mut pager, &mut note).await? {
            if Stream::Err.can_redraw() && pager.remaining > 0 {
                note(&format!(
                    "Scanned {} of {}.",
                    number(pager.scanned),
                    number(pager.scanned + pager.remaining)
                ));
            }
        }
        live.clear()?;
        Ok((
            pager
                .answer
                .ok_or_else(|| self.cluster.operator_timeout())?,
            pager.cursor,
        ))
    }
}

/// Formats an optional table cell.
fn or_dash(text: Option<impl Into<String>>) -> String {
    text.map_or_else(|| "-".into(), Into::into)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::fixtures::replay;
    use serde_json::json;

    #[test]
    fn exit_code_follows_the_outcome() {
        for (reason, returned, expected) in [
            ("WithinTolerance", 3, Exit::Success),
            ("Settling", 3, Exit::StillRunning),
            ("MessagesReturned", 3, Exit::Returned),
            ("MessagesReturned", 0, Exit::Returned),
            ("Unconfirmed", 0, Exit::Incomplete),
            ("Expired", 0, Exit::Incomplete),
        ] {
            let replay = replay("a", json!({}), reason, json!({"returned": returned}));
            assert_eq!(Exit::for_replay(&replay), expected, "{reason}");
        }
    }
}
