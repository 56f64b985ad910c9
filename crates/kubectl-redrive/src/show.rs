//! One queue: how many are open, since when, and its replays.

use crate::arguments::Output;
use crate::cluster::Cluster;
use crate::ends::End;
use crate::error::Failure;
use crate::queues::{is_of, open, trouble};
use crate::table::{Column, draw, left};
use crate::text::{age, counted, harmless, red, width};
use crate::{output, picture};
use jiff::Timestamp;
use kube::ResourceExt;
use redrive_api::{Action, DLQReplay, REPLAY_REQUESTED_BY, ShareGroupDLQ, conditions};

const COLUMNS: [Column; 5] = [left("REPLAY", 0), left("BY", 2), left("WHEN", 1), left("END", 0), left("WHY", 3)];
const REPLAYS: usize = 10;

pub async fn show(cluster: &Cluster, name: &str, format: Option<Output>) -> Result<End, Failure> {
    let queue = cluster.queue(name).await?;
    if output::print_one(format, &queue)? {
        return Ok(End::Good);
    }
    let now = Timestamp::now();
    state(&queue, now).iter().for_each(|line| println!("{line}"));
    let mut replays: Vec<DLQReplay> = cluster.list("replays").await?;
    replays.retain(|replay| is_of(replay, &queue) && replay.spec.action != Action::Preview);
    replays.sort_by_key(|replay| std::cmp::Reverse(replay.creation_timestamp()));
    if !replays.is_empty() {
        let rows: Vec<_> = replays.iter().take(REPLAYS).map(|replay| row(replay, now)).collect();
        println!();
        draw(&COLUMNS, &rows, width()).iter().for_each(|line| println!("{line}"));
    }
    if open(&queue).is_some_and(|open| open > 0) {
        println!("\nWhat a replay would do:   kubectl redrive preview {name}{}", cluster.flags);
    }
    Ok(End::Good)
}

fn state(queue: &ShareGroupDLQ, now: Timestamp) -> Vec<String> {
    let name = queue.name_any();
    let since = queue.status.as_ref().and_then(|status| status.backlog.as_ref()).and_then(|of| of.oldest_time.as_ref());
    let since = since.map(|since| format!(" The oldest is from {} ago.", age(since, now))).unwrap_or_default();
    let counted = match open(queue) {
        Some(0) => format!("No message is open in {name}."),
        Some(open) => format!("{} open in {name}.{since}", counted(open, "message")),
        None => format!("How many messages are open in {name} is not known."),
    };
    let why = trouble(queue).map(|why| format!("{}: {}", red("Not ready"), harmless(why)));
    let warned = conditions::find(queue.conditions(), conditions::DEGRADED).filter(|told| told.status == "True");
    why.into_iter().chain(warned.map(|told| format!("Warning: {}", harmless(&told.message)))).chain([counted]).collect()
}

fn row(replay: &DLQReplay, now: Timestamp) -> Vec<String> {
    let by = replay.annotations().get(REPLAY_REQUESTED_BY).map_or("-".into(), |by| harmless(by));
    let when = replay.creation_timestamp().map_or("-".into(), |time| format!("{} ago", age(&time, now)));
    let why = replay.spec.reason.as_deref().map_or(String::new(), |why| format!("\"{}\"", harmless(why)));
    vec![replay.name_any(), by, when, picture::brief(replay, now), why]
}
