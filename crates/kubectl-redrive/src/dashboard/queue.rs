//! The page of one queue. Its causes, message list and message detail load as fragments.

use super::context::RequestContext;
use super::open::OpenHeadline;
use super::page::Page;
use super::params::Params;
use super::view::{self, Tone};
use super::{events, flags, health};
use crate::api::{Permission, QueueView, Scope, status};
use crate::args::Filters;
use crate::failure::{Failure, unless_forbidden};
use crate::format::summary;
use askama::Template;
use jiff::Timestamp;
use redrive_api::DLQReplay;

const MAX_REPLAYS: usize = 5;
/// The name, label and placeholder of each field under "More filters".
const MORE_FILTERS: [(&str, &str, &str); 5] = [
    ("message", "Message", "orders-1@81 or 0@3"),
    ("key", "Exact key", ""),
    ("header", "Header", "name=value"),
    ("until", "Failed before", "1h, or 2026-11-30 08:00"),
    ("source-partition", "Source partition", ""),
];
/// The name and label of each checkbox under "More filters".
const STATE_FILTERS: [(&str, &str); 3] = [
    ("returned", "Only returned messages"),
    ("unconfirmed", "Only unconfirmed messages"),
    ("include-replayed", "Include replayed and dismissed messages"),
];

#[derive(Template)]
#[template(path = "queue.html")]
struct QueuePage<'a> {
    context: &'a RequestContext,
    path: String,
    open: OpenHeadline,
    problem: Option<(&'static str, String)>,
    warning: Option<String>,
    /// Why the messages are not shown.
    denial: Option<String>,
    filters: String,
    /// Unknown parameters. They are not rejected, because chat and mail clients add their own to links.
    ignored: String,
    /// The parameters of the list fragments. They omit the open message, so opening one does not reload the lists.
    list_params: Params,
    version: String,
    properties: Vec<(&'static str, String)>,
    replays: Vec<ReplayItem>,
}

struct ReplayItem {
    link: String,
    tone: Tone,
    is_running: bool,
    brief: String,
    started: String,
}

pub async fn page(context: RequestContext) -> Result<Page, Failure> {
    let RequestContext { cluster, name, params, .. } = &context;
    let replays = async { unless_forbidden(cluster.replays(Scope::Namespace).await) };
    let (queue, replays, denial) =
        tokio::try_join!(cluster.queue(name), replays, context.missing_permission(Permission::ReadMessages, name))?;
    let replays = replays.unwrap_or_default();
    let problem = queue.problem();
    let sentence = |message| view::sentence(&cluster.with_connection_flags(message));
    let page = QueuePage {
        context: &context,
        path: view::queue_path(&cluster.namespace, name),
        open: OpenHeadline::from_status(&queue, Timestamp::now()),
        problem: problem.map(|message| (health::problem_title(&queue), sentence(message))),
        warning: queue.warning().filter(|warning| problem != Some(warning)).map(sentence),
        denial,
        filters: flags::to_shell_args::<Filters>(params),
        ignored: flags::unknown::<Filters>(&params.without(&["open", "as", "before"])).join(", "),
        list_params: params.without(&["open", "as", "limit"]),
        version: version(&queue, &replays),
        properties: properties(&queue),
        replays: queue.replays(&replays).into_iter().take(MAX_REPLAYS).map(replay).collect(),
    };
    Page::new(name, events::url_for_queue(cluster, name), &page)
}

/// Returns a value that changes whenever the messages may have changed.
pub fn version(queue: &QueueView, replays: &[DLQReplay]) -> String {
    let started = queue.replays(replays);
    let ended = started.iter().filter(|replay| status::is_finished(replay)).count();
    let backlog = queue.backlog().map(|backlog| (backlog.messages, &backlog.newest_time));
    format!("{backlog:?} {:?} {ended}/{}", queue.open(None, false), started.len())
}

fn properties(queue: &QueueView) -> Vec<(&'static str, String)> {
    vec![("Share group", queue.group_id().into()), ("Topic", queue.topic().unwrap_or_default().into())]
}

fn replay(replay: &DLQReplay) -> ReplayItem {
    ReplayItem {
        link: view::replay_path(replay),
        tone: Tone::for_reason(status::reason(replay)),
        is_running: status::is_running(replay),
        brief: view::capitalize(&summary::brief(replay)),
        started: view::started(replay),
    }
}
