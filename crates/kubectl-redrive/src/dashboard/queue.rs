//! The page of one queue. Its causes, its messages and the opened message are parts.

use super::context::Visit;
use super::page::Page;
use super::params::Params;
use super::view::{self, Tone};
use super::{events, flags, health};
use crate::api::{Right, Scope, queue, status};
use crate::args::Filters;
use crate::failure::{Failure, unless_forbidden};
use crate::format::summary;
use askama::Template;
use jiff::Timestamp;
use redrive_api::{DLQReplay, ShareGroupDLQ};

const LAST_REPLAYS: usize = 5;
/// The fields under "More filters": name, label, example.
const MORE_FILTERS: [(&str, &str, &str); 4] = [
    ("key", "Whole key", ""),
    ("header", "Header", "name=value"),
    ("until", "Failed before", "1h, or 2026-11-30 08:00"),
    ("source-partition", "Source partition", ""),
];

#[derive(Template)]
#[template(path = "queue.html")]
struct Queue<'a> {
    visit: &'a Visit,
    path: String,
    lead: String,
    detail: String,
    trouble: Option<(&'static str, String)>,
    warning: Option<String>,
    /// Why the messages are not shown.
    missing: Option<String>,
    filters: String,
    /// Parameters that mean nothing here. They are not refused, as chat and mail programs add their own to a link.
    ignored: String,
    /// Of the parts that show many messages; they stay as they are while one is opened.
    list: Params,
    version: String,
    facts: Vec<(&'static str, String)>,
    replays: Vec<Replay>,
}

struct Replay {
    link: String,
    tone: Tone,
    runs: bool,
    brief: String,
    started: String,
}

pub async fn page(visit: Visit) -> Result<Page, Failure> {
    let Visit { cluster, name, params, .. } = &visit;
    let replays = async { unless_forbidden(cluster.replays(Scope::Namespace).await) };
    let (dlq, replays, missing) =
        tokio::try_join!(cluster.queue(name), replays, visit.missing(Right::ReadMessages, name))?;
    let replays = replays.unwrap_or_default();
    let (trouble, told) = (health::trouble(&dlq), |message| view::sentence(&cluster.retold(message)));
    let page = Queue {
        visit: &visit,
        path: view::queue_path(&cluster.namespace, name),
        lead: lead(&dlq),
        detail: health::last_failure(&dlq),
        trouble: trouble.map(|message| (health::trouble_title(&dlq), told(message))),
        warning: queue::warning(&dlq).filter(|warning| trouble != Some(warning)).map(told),
        missing,
        filters: flags::written::<Filters>(params),
        ignored: flags::unknown::<Filters>(&params.without(&["open", "as", "before"])).join(", "),
        list: params.without(&["open", "as", "limit"]),
        version: version(&dlq, &replays),
        facts: facts(&dlq),
        replays: queue::replays(&dlq, &replays).into_iter().take(LAST_REPLAYS).map(replay).collect(),
    };
    Page::new(name, events::of_queue(cluster, name), &page)
}

fn lead(dlq: &ShareGroupDLQ) -> String {
    match queue::open(dlq) {
        None => "It is not known how many messages are open.".into(),
        Some(0) => "No message is open.".into(),
        Some(1) => "1 message is open.".into(),
        Some(many) => format!("{} are open.", view::messages(many)),
    }
}

/// It changes when the messages may have.
fn version(dlq: &ShareGroupDLQ, replays: &[DLQReplay]) -> String {
    let ended = queue::replays(dlq, replays).into_iter().filter(|replay| status::is_over(replay)).count();
    format!("{:?} {ended}", queue::backlog(dlq).map(|of| (of.messages, of.not_replayed, &of.newest_time)))
}

fn facts(dlq: &ShareGroupDLQ) -> Vec<(&'static str, String)> {
    let topic = dlq.status.as_ref().and_then(|status| status.topic.as_ref());
    let oldest = queue::backlog(dlq).and_then(|backlog| backlog.oldest_open_time.as_ref());
    vec![
        ("Share group", dlq.spec.group_id.clone()),
        ("Topic", topic.map(|topic| topic.name.clone()).unwrap_or_default()),
        ("Oldest open", oldest.map(|time| view::ago(time.0)).unwrap_or_default()),
        ("Oldest expires", health::expiry(dlq, Timestamp::now())),
    ]
}

fn replay(replay: &DLQReplay) -> Replay {
    Replay {
        link: view::replay_path(replay),
        tone: Tone::of(status::reason(replay)),
        runs: status::is_running(replay),
        brief: view::capital(&summary::brief(replay)),
        started: view::started(replay),
    }
}
