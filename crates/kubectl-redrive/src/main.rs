//! `kubectl redrive`: an ordinary Kubernetes client that acts with its user's own rights. All state is in the objects, so that a
//! terminal that is closed, or another one beside it, makes no difference.

mod actions;
mod arguments;
mod check;
mod cluster;
mod complete;
mod ends;
mod error;
mod filters;
mod follow;
mod output;
mod picture;
mod previews;
mod queues;
mod show;
mod table;
mod text;

use arguments::{Arguments, Command};
use clap::Parser;
use cluster::Cluster;
use ends::End;
use error::Failure;
use std::process::ExitCode;

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let arguments = Arguments::parse();
    match run(&arguments).await {
        Ok(end) => end.into(),
        Err(failure) => {
            eprintln!("{failure}");
            ExitCode::FAILURE
        }
    }
}

async fn run(arguments: &Arguments) -> Result<End, Failure> {
    if let Some(Command::Complete { words }) = &arguments.command {
        complete::complete(&arguments.access, words).await;
        return Ok(End::Good);
    }
    let cluster = Cluster::connect(&arguments.access).await?;
    let output = arguments.output;
    match &arguments.command {
        None => queues::list(&cluster, output).await,
        Some(Command::Show { queue }) => show::show(&cluster, queue, output).await,
        Some(Command::Preview(wanted)) => previews::preview(&cluster, wanted, output).await,
        Some(Command::Replay(wanted)) => previews::replay(&cluster, wanted, output).await,
        Some(Command::Dismiss(wanted)) => previews::dismiss(&cluster, wanted, output).await,
        Some(Command::Rest(rest)) => previews::rest(&cluster, rest, output).await,
        Some(Command::Status { name, watch }) => follow::status(&cluster, name, *watch, output).await,
        Some(Command::Pause { name }) => actions::pause(&cluster, name, true).await,
        Some(Command::Resume { name }) => actions::pause(&cluster, name, false).await,
        Some(Command::Pace { name, per_second }) => actions::pace(&cluster, name, *per_second).await,
        Some(Command::Cancel { name }) => actions::cancel(&cluster, name).await,
        Some(Command::Check) => check::check(&cluster).await,
        Some(Command::Complete { .. }) => Ok(End::Good),
    }
}
