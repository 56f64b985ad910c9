//! `kubectl redrive`: an ordinary Kubernetes client that acts with its user's own rights. All state is in the objects, so a
//! terminal that is closed, or another one beside it, makes no difference.

mod api;
mod args;
mod commands;
mod dashboard;
mod failure;
mod format;

use args::Arguments;
use clap::Parser;
use commands::Exit;
use format::terminal::{Page, Stream};
use std::process::ExitCode;

/// Does what the command line says.
pub async fn run() -> ExitCode {
    let exit = match commands::complete::asked_words() {
        Some(words) => commands::complete::offer(&words).await,
        None => match Arguments::try_parse() {
            Ok(arguments) => commands::run(arguments).await,
            // clap's own code for a wrong use is 2, which here says that messages came back.
            Err(told) => Ok(if told.print().is_err() || told.use_stderr() { Exit::Error } else { Exit::Good }),
        },
    };
    let exit = exit.unwrap_or_else(|failure| {
        // There is no further place to say that stderr can't be written.
        drop(Stream::Err.show(Page::new().text(failure.message)));
        Exit::Error
    });
    ExitCode::from(exit as u8)
}
