//! Completion of commands and names, as kubectl asks `kubectl_complete-redrive` for it: a line each, and then what to do with them.

use crate::arguments::{Access, Arguments};
use crate::cluster::Cluster;
use clap::CommandFactory;
use kube::ResourceExt;
use redrive_api::{DLQReplay, ShareGroupDLQ, outcome};

/// Cobra's word for: offer no files.
const NO_FILES: &str = ":4";

pub async fn complete(access: &Access, words: &[String]) {
    let (typed, begun) = match words.split_last() {
        Some((begun, typed)) => (typed, begun.as_str()),
        None => (words, ""),
    };
    let offered = match typed.iter().find(|word| !word.starts_with('-')).map(String::as_str) {
        None => commands(),
        Some("show" | "preview" | "replay" | "dismiss") => queues(access).await,
        Some("status" | "rest") => replays(access, |_| true).await,
        Some("pause" | "resume" | "pace" | "cancel") => replays(access, is_running).await,
        Some(_) => vec![],
    };
    offered.iter().filter(|word| word.starts_with(begun)).for_each(|word| println!("{word}"));
    println!("{NO_FILES}");
}

fn commands() -> Vec<String> {
    let command = Arguments::command();
    let shown = command.get_subcommands().filter(|command| !command.is_hide_set());
    shown.map(|command| command.get_name().to_owned()).collect()
}

/// Without a cluster there is nothing to offer, and a shell is no place for errors.
async fn queues(access: &Access) -> Vec<String> {
    let Ok(cluster) = Cluster::connect(access).await else { return vec![] };
    let found: Vec<ShareGroupDLQ> = cluster.list("queues").await.unwrap_or_default();
    found.iter().map(ResourceExt::name_any).collect()
}

async fn replays(access: &Access, wanted: impl Fn(&DLQReplay) -> bool) -> Vec<String> {
    let Ok(cluster) = Cluster::connect(access).await else { return vec![] };
    let found: Vec<DLQReplay> = cluster.list("replays").await.unwrap_or_default();
    found.iter().filter(|replay| wanted(replay)).map(ResourceExt::name_any).collect()
}

fn is_running(replay: &DLQReplay) -> bool {
    replay.status.as_ref().is_some_and(|status| !outcome::is_over(&status.conditions))
}
