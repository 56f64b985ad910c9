//! The page of one queue. Its timeline, findings, message list and open message load as fragments.

use super::auto_replay::{self, AutoReplayFact};
use super::context::RequestContext;
use super::fact::Fact;
use super::filter_bar::{self, FilterBar};
use super::open::OpenHeadline;
use super::page::Page;
use super::params::Params;
use super::view::{self, Tone};
use super::{events, flags, health};
use crate::api::{Permission, QueueView, Scope, status};
use crate::args::Filters;
use crate::failure::{Failure, unless_forbidden};
use crate::views::open::other_warnings;
use crate::views::summary;
use crate::views::text::shell_quote;
use askama::Template;
use axum::response::{IntoResponse, Redirect, Response};
use jiff::Timestamp;
use redrive_api::DLQReplay;

/// The parameters that choose what is shown, and filter nothing.
const VIEW_PARAMS: [&str; 6] = ["open", "as", "before", "columns", "range", "q"];

#[derive(Template)]
#[template(path = "queue.html")]
struct QueuePage<'a> {
    context: &'a RequestContext,
    path: String,
    /// The group and the dead-letter topic.
    subtitle: String,
    open: OpenHeadline,
    /// These are ages, so they belong to the page, which refreshes even when no message changes.
    last_failure: Option<Fact>,
    last_failure_label: &'static str,
    oldest: Option<Fact>,
    deadline: Option<Fact>,
    auto_replay: AutoReplayFact,
    /// Set on the view that lists the parked messages.
    parked: Option<String>,
    replay: Option<LatestReplay>,
    problem: Option<(&'static str, String)>,
    warning: Option<String>,
    /// Why the messages are not shown.
    denial: Option<String>,
    filter: FilterBar,
    /// Unknown parameters. They are not rejected, because chat and mail clients add their own to links.
    ignored: String,
    /// The parameters of the message list. They omit the open message, so opening one does not reload the list.
    list_params: Params,
    /// The parameters of the timeline and the findings, which are the same on every page of the list.
    overview_params: Params,
    /// The encoded parameters that stay when the columns change.
    without_columns: String,
    version: String,
    commands: Vec<String>,
}

struct LatestReplay {
    link: String,
    tone: Tone,
    is_running: bool,
    brief: String,
    started: String,
}

pub async fn page(context: RequestContext) -> Result<Response, Failure> {
    let RequestContext { cluster, queue: id, params, .. } = &context;
    let replays = async { unless_forbidden(cluster.replays(Scope::Namespace).await) };
    let (queue, replays, denial) =
        tokio::try_join!(cluster.queue(id), replays, context.missing_permission(Permission::ReadMessages, id))?;
    let path = context.queue_path();
    if let Some(params) = filter_bar::submitted(params) {
        return Ok(Redirect::to(&params.url(&path)).into_response());
    }
    let replays = replays.unwrap_or_default();
    let problem = queue.problem();
    let sentence = |message: &str| view::sentence(&cluster.with_connection_flags(message));
    let list_params = params.without(&["open", "as", "limit", "q"]);
    let overview_params = list_params.without(&["before"]);
    let open = queue.open(None, false);
    let now = Timestamp::now();
    let filter = FilterBar::new(&overview_params, params.text("q"), &path);
    let page = QueuePage {
        context: &context,
        subtitle: subtitle(&queue),
        open: OpenHeadline::new(&queue, open.as_ref()),
        last_failure: Fact::last_failure(&queue, now),
        last_failure_label: if queue.has_original_timestamps() { "Newest message" } else { "Last failure" },
        oldest: Fact::oldest_open(&queue, now),
        deadline: open.as_ref().and_then(|open| Fact::deadline(open, now)),
        auto_replay: AutoReplayFact::new(&queue, now),
        parked: auto_replay::parked_note(&queue, params),
        replay: queue.latest_replay(&replays).map(latest_replay),
        problem: problem.map(|message| (health::problem_title(&queue), sentence(message))),
        warning: warning(&queue, denial.is_none()).map(|warning| sentence(&warning)),
        denial,
        filter: if queue.has_original_timestamps() { filter.with_original_timestamps() } else { filter },
        ignored: flags::unknown::<Filters>(&params.without(&VIEW_PARAMS)).join(", "),
        without_columns: list_params.without(&["columns"]).encode(),
        version: version(&queue, &replays),
        commands: commands(&context, &list_params),
        path,
        list_params,
        overview_params,
    };
    Ok(Page::new(&id.label(), events::url_for_queue(cluster, id), &page)?.into_response())
}

/// Returns a value that changes whenever the messages may have changed.
pub fn version(queue: &QueueView, replays: &[DLQReplay]) -> String {
    let started = queue.replays(replays);
    let ended = started.iter().filter(|replay| status::is_finished(replay)).count();
    let backlog = queue.backlog().map(|backlog| (backlog.messages, &backlog.newest_time));
    format!("{backlog:?} {:?} {} {ended}/{}", queue.open(None, false), queue.parked_count(), started.len())
}

/// Leaves out what the page shows elsewhere. Lost messages appear with the counts, for a user who may see those.
fn warning(queue: &QueueView, shows_counts: bool) -> Option<String> {
    let warnings = queue.warning().filter(|warnings| queue.problem() != Some(warnings))?;
    let others = if shows_counts { other_warnings(warnings).join("\n") } else { warnings.into() };
    (!others.is_empty()).then_some(others)
}

fn subtitle(queue: &QueueView) -> String {
    let topic = queue.topic().map(|topic| format!(" · {topic}")).unwrap_or_default();
    match queue.format() {
        Some(format) => format!("Consumer group {}{topic} · {format} format", queue.group_id()),
        None => format!("Share group {}{topic}", queue.group_id()),
    }
}

fn latest_replay(replay: &DLQReplay) -> LatestReplay {
    LatestReplay {
        link: view::replay_path(replay),
        tone: Tone::for_reason(status::reason(replay)),
        is_running: status::is_running(replay),
        brief: view::capitalize(&summary::brief(replay)),
        started: status::start_time(replay).map(view::ago).unwrap_or_default(),
    }
}

fn commands(context: &RequestContext, params: &Params) -> Vec<String> {
    let filters = flags::to_shell_args::<Filters>(params);
    let command =
        |verb: &str, options: &str| context.cluster.command(&format!("{verb} {}{filters}{options}", context.queue));
    let columns =
        params.has("columns").then(|| format!(" --columns {}", shell_quote(&params.all("columns").join(","))));
    let listing = command("messages", &columns.unwrap_or_default());
    [listing].into_iter().chain(["export", "replay", "dismiss"].map(|verb| command(verb, ""))).collect()
}
