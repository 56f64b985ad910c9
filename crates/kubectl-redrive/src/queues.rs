//! All queues, what needs a person first.

use crate::arguments::Output;
use crate::cluster::Cluster;
use crate::ends::End;
use crate::error::Failure;
use crate::table::{Column, draw, left, right};
use crate::text::{age, harmless, width};
use crate::{output, picture};
use jiff::Timestamp;
use kube::ResourceExt;
use redrive_api::{Action, DLQReplay, ShareGroupDLQ, conditions};

const COLUMNS: [Column; 7] = [
    left("NAMESPACE", 0),
    left("QUEUE", 0),
    right("OPEN"),
    left("OLDEST", 2),
    left("LAST REPLAY", 3),
    left("GROUP", 4),
    left("TOPIC", 5),
];

pub async fn list(cluster: &Cluster, format: Option<Output>) -> Result<End, Failure> {
    let mut queues: Vec<ShareGroupDLQ> = cluster.list("queues").await?;
    let replays: Vec<DLQReplay> = cluster.list("replays").await?;
    if let Some(Output::Json | Output::Yaml) = format {
        let objects = queues.iter().map(output::value).chain(replays.iter().map(output::value)).collect();
        output::print_values(format, objects, false)?;
        return Ok(End::Good);
    }
    if output::print(format, &queues)? {
        return Ok(End::Good);
    }
    if queues.is_empty() {
        println!("{}", nothing(cluster));
        return Ok(End::Good);
    }
    queues.sort_by_key(|queue| {
        (trouble(queue).is_none(), std::cmp::Reverse(open(queue)), queue.namespace(), queue.name_any())
    });
    let now = Timestamp::now();
    let rows: Vec<_> = queues.iter().map(|queue| row(queue, latest(queue, &replays), now)).collect();
    let first = usize::from(!cluster.everywhere);
    let last = if format == Some(Output::Wide) { COLUMNS.len() } else { COLUMNS.len() - 2 };
    let rows: Vec<_> = rows.iter().map(|row| row[first..last].to_vec()).collect();
    draw(&COLUMNS[first..last], &rows, width()).iter().for_each(|line| println!("{line}"));
    queues.iter().filter_map(|queue| Some((queue, trouble(queue)?))).for_each(|(queue, why)| {
        println!("\n{}/{}: {}", queue.namespace().unwrap_or_default(), queue.name_any(), harmless(why));
    });
    Ok(End::Good)
}

fn nothing(cluster: &Cluster) -> String {
    let place = if cluster.everywhere { "this cluster".into() } else { format!("namespace {}", cluster.namespace) };
    let others = if cluster.everywhere { "" } else { " -A shows those of all namespaces." };
    format!("There is no dead-letter queue in {place}: a ShareGroupDLQ declares one.{others}")
}

fn row(queue: &ShareGroupDLQ, latest: Option<&DLQReplay>, now: Timestamp) -> Vec<String> {
    let backlog = queue.status.as_ref().and_then(|status| status.backlog.as_ref());
    let since = backlog.and_then(|backlog| backlog.oldest_time.as_ref());
    let topic = queue.status.as_ref().and_then(|status| status.topic.as_ref());
    vec![
        queue.namespace().unwrap_or_default(),
        queue.name_any(),
        open(queue).map_or("?".into(), |open| open.to_string()),
        since.map_or("-".into(), |since| age(since, now)),
        latest.map_or("-".into(), |latest| picture::brief(latest, now)),
        queue.spec.group_id.clone(),
        topic.map_or("-".into(), |topic| topic.name.clone()),
    ]
}

/// Messages that were neither replayed nor dismissed. None: not known.
pub fn open(queue: &ShareGroupDLQ) -> Option<i64> {
    queue.status.as_ref()?.backlog.as_ref()?.not_replayed
}

/// Why dead letters may be lost, or can't be replayed.
pub fn trouble(queue: &ShareGroupDLQ) -> Option<&str> {
    let told = conditions::find(queue.conditions(), conditions::READY)?;
    (told.status != "True").then_some(told.message.as_str())
}

/// The replay or dismissal begun last.
fn latest<'r>(queue: &ShareGroupDLQ, replays: &'r [DLQReplay]) -> Option<&'r DLQReplay> {
    let of = replays.iter().filter(|replay| is_of(replay, queue) && replay.spec.action != Action::Preview);
    of.max_by_key(|replay| replay.creation_timestamp())
}

pub fn is_of(replay: &DLQReplay, queue: &ShareGroupDLQ) -> bool {
    replay.spec.dlq_ref.name == queue.name_any() && replay.namespace() == queue.namespace()
}
