//! `kubectl redrive`: an ordinary Kubernetes client that runs with the user's own permissions. All
//! state lives in Kubernetes objects, so it is safe to close the terminal or to run several
//! commands at once.
//!
//! A screen passes through these modules:
//!
//! 1. `args` parses the command line. The dashboard parses its URL parameters with the same types.
//! 2. `api` calls Kubernetes. It reaches Kafka by asking the operator, through a DLQQuery, or
//!    with `--bootstrap-server` through a [`direct::KafkaReader`].
//! 3. `views` turns the answers into one plain struct for each screen, which decides what is shown,
//!    in which order and in which words. It does no I/O.
//! 4. `terminal` renders that struct as text with commands, and `dashboard` as HTML with links and
//!    buttons.
//!
//! So `kubectl redrive why orders` and the findings on the page of `orders` are one `WhyReport`,
//! and cannot disagree.
//!
//! `fixed` runs steps 2 and 3 in turn for several queues, on behalf of both front ends.
//!
//! Each module uses only those of earlier steps, and `terminal` and `dashboard` do not use each
//! other. Any module may use `failure` and `signals`, which use no other module.

mod api;
mod args;
mod dashboard;
mod failure;
mod fixed;
mod signals;
mod terminal;
mod views;

/// What the binary needs to provide `--bootstrap-server`.
pub mod direct {
    pub use crate::api::{ConnectKafka, KafkaReader};
    pub use crate::args::DirectFlags;
}

use args::{Cli, Command};
use direct::ConnectKafka;
use failure::Failure;
use std::process::ExitCode;
use terminal::{Exit, Page, Stream};

/// Parses the command line and runs the command.
pub async fn run(connect: ConnectKafka) -> ExitCode {
    let exit = match terminal::complete::requested_words() {
        Some(words) => terminal::complete::complete(&words).await,
        None => match Cli::from_command_line() {
            Ok(cli) => dispatch(cli, connect).await,
            Err(error) => report_usage(&error),
        },
    };
    api::until_queries_deleted().await;
    let exit = exit.unwrap_or_else(|failure| {
        // If stderr cannot be written, there is nowhere left to report that.
        drop(Stream::Err.show(Page::new().text(failure.message)));
        Exit::Error
    });
    ExitCode::from(exit as u8)
}

async fn dispatch(cli: Cli, connect: ConnectKafka) -> Result<Exit, Failure> {
    cli.validate_global_flags()?;
    cli.validate_direct_flags()?;

    if let Some(Command::Dashboard(options)) = cli.command {
        dashboard::run(&cli.connection, options).await?;
        return Ok(Exit::Success);
    }
    terminal::run(cli, connect).await
}

/// clap exits with 2 on a usage error, but here 2 means that messages returned.
fn report_usage(error: &clap::Error) -> Result<Exit, Failure> {
    let words: Vec<_> = std::env::args_os()
        .skip(1)
        .map(|word| word.to_string_lossy().into_owned())
        .collect();
    if let Some(message) = args::mistakes::explain(error, &words) {
        return Err(Failure::new(message));
    }
    Ok(if error.print().is_err() || error.use_stderr() {
        Exit::Error
    } else {
        Exit::Success
    })
}
