//! The page of one queue. Its counts, message list and open message load as fragments.

use super::context::RequestContext;
use super::filter_bar::{self, FilterBar};
use super::page::Page;
use super::params::Params;
use super::view::{self, LabeledUrl, LinkedNote};
use super::{events, flags};
use crate::api::{Permission, QueueView, Scope, status};
use crate::args::Filters;
use crate::failure::{Failure, unless_forbidden};
use crate::views::{
    activity::ActivityRow,
    open::{self, OpenPart},
    queue::{Notice, QueueSummary, notices, subtitle},
    text::shell_quote,
};
use askama::Template;
use axum::response::{IntoResponse, Redirect, Response};
use jiff::Timestamp;
use redrive_api::DLQReplay;

const VERDICT_SECONDS: i64 = 15;
/// The parameters that choose what is shown, and filter nothing.
const VIEW_PARAMS: [&str; 7] = ["open", "as", "unmask", "before", "columns", "range", "q"];

#[derive(Template)]
#[template(path = "queue.html")]
struct QueuePage<'a> {
    context: &'a RequestContext,
    path: String,
    /// The group and the dead-letter topic.
    subtitle: String,
    open: OpenHeadline,
    /// The queue's summary. Its times are ages, so they belong to the page, which refreshes even
    /// when no message changes.
    summary: &'a QueueSummary<'a>,
    last_failure_label: &'static str,
    parked: ParkedNotes,
    auto_replay_problem: Option<String>,
    replay: Option<ActivityRow>,
    is_replaying: bool,
    notices: Vec<Notice>,
    can_pause: bool,
    /// Why the messages are not shown.
    denial: Option<String>,
    filter: FilterBar,
    /// Unknown parameters. They are not rejected, because chat and mail clients add their own to
    /// links.
    ignored: String,
    /// The parameters of the message list. They omit the open message, so opening one does not
    /// reload the list.
    list_params: Params,
    /// The parameters of the timeline and the findings, which are the same on every page of the
    /// list.
    overview_params: Params,
    /// The encoded parameters that stay when the columns change.
    without_columns: String,
    version: String,
    counts_version: String,
    commands: Vec<String>,
}

/// The open count at the top of the page. It comes from the queue's status, until the fragment that
/// counts the failures replaces it. So the count and the buttons below it always come from the same
/// query.
#[derive(Template)]
#[template(path = "open.html")]
pub struct OpenHeadline {
    /// Whether a fragment sends this element.
    is_in_fragment: bool,
    name: String,
    count: String,
    is_empty: bool,
    /// The parts of the count that need a decision.
    parts: Vec<LabeledUrl>,
    caveat: Option<String>,
}

/// The messages that automatic replay leaves to a person. Their counts are a part of the open one,
/// so the same fragment replaces them.
#[derive(Template)]
#[template(path = "parked.html")]
pub struct ParkedNotes {
    is_in_fragment: bool,
    held: Vec<LinkedNote>,
    /// Set on the view that lists the parked messages.
    parked: Option<String>,
}

pub async fn page(context: RequestContext) -> Result<Response, Failure> {
    let RequestContext {
        cluster,
        queue: id,
        params,
        ..
    } = &context;
    let replays = async { unless_forbidden(cluster.replays(Scope::Namespace).await) };
    let (queue, replays, denial, pause_denial) = tokio::try_join!(
        cluster.queue(id),
        replays,
        context.missing_permission(Permission::ReadMessages, id),
        context.missing_permission(Permission::Pause, id)
    )?;
    let path = context.queue_path();
    if let Some(params) = filter_bar::submitted(params) {
        return Ok(Redirect::to(&params.url(&path)).into_response());
    }
    let replays = replays.unwrap_or_default();
    let replay = queue.latest_replay(&replays);
    // Lost messages appear with the counts, for a user who may see those.
    let mut notices = notices(&queue, denial.is_none());
    for notice in &mut notices {
        notice.text = cluster.with_connection_flags(&notice.text);
    }
    let list_params = params.without(&["open", "as", "unmask", "limit", "q"]);
    let overview_params = list_params.without(&["before"]);
    let summary = QueueSummary::new(&queue, queue.open(None, false), Timestamp::now());
    let filter = FilterBar::new(&overview_params, params.text("q"), &path);
    let page = QueuePage {
        context: &context,
        subtitle: subtitle(&queue),
        open: OpenHeadline::new(&summary, false),
        summary: &summary,
        last_failure_label: if queue.has_original_timestamps() {
            "Newest message"
        } else {
            "Last failure"
        },
        parked: ParkedNotes::new(&summary, params, false),
        auto_replay_problem: summary.auto_replay.explain_problem(replay),
        replay: replay.map(|replay| ActivityRow::from_replay(replay, id.label())),
        is_replaying: replay.is_some_and(status::is_running),
        notices,
        can_pause: pause_denial.is_none(),
        denial,
        filter: if queue.has_original_timestamps() {
            filter.with_original_timestamps()
        } else {
            filter
        },
        ignored: flags::unknown::<Filters>(&params.without(&VIEW_PARAMS)).join(", "),
        without_columns: list_params.without(&["columns"]).encode(),
        version: version(&queue, &replays),
        counts_version: version_with_verdicts(&queue, &replays),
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
    let ended = started
        .iter()
        .filter(|replay| status::is_finished(replay))
        .count();
    let backlog = queue
        .backlog()
        .map(|backlog| (backlog.messages, &backlog.newest_time));
    format!(
        "{backlog:?} {:?} {} {ended}/{}",
        queue.open(None, false),
        queue.parked_count(),
        started.len()
    )
}

/// Like [`version`], but it also changes with time while messages are open, because successes show
/// that a cause is fixed and change no object.
pub fn version_with_verdicts(queue: &QueueView, replays: &[DLQReplay]) -> String {
    let mut version = version(queue, replays);
    if queue.open_count() > Some(0) {
        version += &format!(" {}", Timestamp::now().as_second() / VERDICT_SECONDS);
    }
    version
}

impl ParkedNotes {
    pub fn new(summary: &QueueSummary<'_>, params: &Params, is_in_fragment: bool) -> Self {
        let path = view::queue_path(summary.queue.namespace(), summary.queue.id());
        let held = summary.auto_replay.held.iter().map(|held| LinkedNote {
            text: held.explanation.clone(),
            url: Params::default().with_all(&held.filters).url(&path),
        });
        let parked = summary.auto_replay.parked.as_ref();
        let listed = parked.filter(|parked| params.includes(&parked.filters));
        Self {
            is_in_fragment,
            held: held.collect(),
            parked: listed.map(|parked| parked.explanation.clone()),
        }
    }
}

impl OpenHeadline {
    pub fn new(summary: &QueueSummary<'_>, is_in_fragment: bool) -> Self {
        let QueueSummary { queue, open, .. } = summary;
        let path = view::queue_path(queue.namespace(), queue.id());
        let mut parts = Vec::new();
        for (part, label) in &summary.parts {
            let link = match (part, &summary.auto_replay.parked) {
                (OpenPart::Unconfirmed, _) => {
                    Params::default().with("unconfirmed", "on").url(&path)
                }
                (OpenPart::Parked, Some(parked)) => {
                    Params::default().with_all(&parked.filters).url(&path)
                }
                _ => format!("{path}#{part}"),
            };
            parts.push(LabeledUrl {
                label: label.clone(),
                url: link,
            });
        }
        Self {
            is_in_fragment,
            name: queue.name().into(),
            count: if open.is_some() {
                format!("{} open", summary.count())
            } else {
                "Open count unknown".into()
            },
            is_empty: open.as_ref().is_some_and(|open| open.messages == 0),
            parts,
            caveat: open.as_ref().and_then(open::caveat),
        }
    }
}

fn commands(context: &RequestContext, params: &Params) -> Vec<String> {
    let filters = flags::to_shell_args::<Filters>(params);
    let command = |verb: &str, options: &str| {
        context
            .cluster
            .command(&format!("{verb} {}{filters}{options}", context.queue))
    };
    let columns = params.has("columns").then(|| {
        format!(
            " --columns {}",
            shell_quote(&params.all("columns").join(","))
        )
    });
    let listing = command("messages", &columns.unwrap_or_default());
    [listing]
        .into_iter()
        .chain(["export", "replay", "dismiss"].map(|verb| command(verb, "")))
        .collect()
}
