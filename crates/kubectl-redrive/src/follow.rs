//! Following a replay: drawn anew as it changes on a terminal, a line for each change elsewhere. The replay needs nobody to watch it.

use crate::arguments::Output;
use crate::cluster::Cluster;
use crate::ends::{End, end_of};
use crate::error::Failure;
use crate::text::width;
use crate::{output, picture};
use futures::StreamExt;
use jiff::Timestamp;
use kube::ResourceExt;
use kube::runtime::{WatchStreamExt, watcher};
use redrive_api::{DLQReplay, outcome};
use std::io::{IsTerminal, Write, stdout};

pub async fn status(cluster: &Cluster, name: &str, watch: bool, wanted: Option<Output>) -> Result<End, Failure> {
    let replay = cluster.replay(name).await?;
    if watch && end_of(&replay) == End::GoesOn {
        return follow(cluster, &replay.name_any(), wanted).await;
    }
    if !output::print_one(wanted, &replay)? {
        picture::draw(&replay, Timestamp::now(), width(), &cluster.flags).iter().for_each(|line| println!("{line}"));
    }
    Ok(end_of(&replay))
}

/// To the end, until somebody has to decide something, or until Ctrl-C.
pub async fn follow(cluster: &Cluster, name: &str, wanted: Option<Output>) -> Result<End, Failure> {
    let mut screen = Screen::new(wanted.is_some_and(|output| output != Output::Wide));
    // A lost watch and an expired login are gone on with: the last picture stays until then.
    let mut changes = watcher::watch_object(cluster.api::<DLQReplay>(), name).default_backoff().boxed();
    loop {
        let change = tokio::select! {
            change = changes.next() => change,
            _ = tokio::signal::ctrl_c() => {
                println!("\nStill running; nobody waits for it now.   kubectl redrive status {name}{}", cluster.flags);
                return Ok(End::GoesOn);
            }
        };
        let replay = match change {
            Some(Ok(Some(replay))) => replay,
            Some(Ok(None)) => return Err(Failure(format!("{name} was deleted: a running replay ends with that."))),
            Some(Err(error)) => {
                screen.note(&format!("waiting for the cluster: {error}"));
                continue;
            }
            None => return Ok(End::GoesOn),
        };
        screen.show(&replay, &cluster.flags);
        if is_at_rest(&replay) {
            output::print_one(wanted, &replay)?;
            return Ok(end_of(&replay));
        }
    }
}

/// Whether nothing more happens by itself. Right after the start the status still speaks of the preview.
fn is_at_rest(replay: &DLQReplay) -> bool {
    let Some(status) = &replay.status else { return false };
    let is_heard = status.observed_generation == replay.metadata.generation;
    outcome::is_over(&status.conditions) || (is_heard && end_of(replay) == End::WaitsForPerson)
}

struct Screen {
    is_terminal: bool,
    is_silent: bool,
    /// Lines drawn last.
    drawn: usize,
    last: String,
}

impl Screen {
    fn new(is_silent: bool) -> Self {
        Self { is_terminal: stdout().is_terminal(), is_silent, drawn: 0, last: String::new() }
    }

    fn show(&mut self, replay: &DLQReplay, flags: &str) {
        if self.is_silent {
            return;
        }
        let lines = match self.is_terminal {
            true => picture::draw(replay, Timestamp::now(), width(), flags),
            false if outcome::is_over(&replay.status.clone().unwrap_or_default().conditions) => {
                picture::draw(replay, Timestamp::now(), width(), flags)
            }
            false => vec![picture::line(replay)],
        };
        self.put(&lines);
    }

    fn note(&mut self, text: &str) {
        eprintln!("{text}");
        self.drawn = 0;
    }

    /// Nothing moves unless something changed.
    fn put(&mut self, lines: &[String]) {
        let text = lines.join("\n");
        if text == self.last {
            return;
        }
        if self.is_terminal && self.drawn > 0 {
            print!("\x1b[{}A\x1b[J", self.drawn);
        }
        println!("{text}");
        // Whoever reads it may be gone; the replay is not.
        drop(stdout().flush());
        (self.drawn, self.last) = (lines.len(), text);
    }
}
