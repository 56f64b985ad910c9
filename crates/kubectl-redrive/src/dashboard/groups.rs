//! The queue page fragment that shows when and why messages failed, with the bulk actions.

use super::charts::Histogram;
use super::context::RequestContext;
use super::flags::{self, GROUP_FILTERS};
use super::open::OpenHeadline;
use super::page::{Fragment, render};
use super::params::Params;
use super::view;
use crate::api::{OpenSummary, Permission};
use crate::args::Filters;
use crate::format::{open, text, uncertain};
use askama::Template;
use jiff::Timestamp;
use redrive_api::dlq_query::{Group, GroupsQuestion};

const MAX_ROWS: usize = 20;

#[derive(Template)]
#[template(path = "groups.html")]
struct Groups {
    histogram: Option<Histogram>,
    rows: Vec<Row>,
    notes: Vec<String>,
    open: OpenHeadline,
    /// A warning about unconfirmed messages, and the URL that lists them.
    unconfirmed: Option<(String, String)>,
    lists_unconfirmed: bool,
    /// A warning about lost messages, and the URL that previews their dismissal.
    lost: Option<(String, String)>,
    /// Acts on the chosen group, or else on all matching messages.
    chosen: BulkAction,
    /// Acts on all matching messages. Set only if a group is chosen.
    all: Option<BulkAction>,
    preview_denial: Option<String>,
    dismiss_denial: Option<String>,
    commands: Vec<String>,
}

struct Row {
    link: String,
    is_chosen: bool,
    cause: &'static str,
    error: String,
    returned: Option<String>,
    topic: String,
    first: String,
    last: String,
    count: String,
}

struct BulkAction {
    url: String,
    label: String,
}

pub async fn fragment(context: RequestContext) -> Fragment {
    let RequestContext { cluster, name, .. } = &context;
    let params = context.params.without(&["before"]);
    let now = Timestamp::now();
    let filters: Filters = flags::parse(&params)?;
    let (queue, preview_denial, dismiss_denial) = tokio::try_join!(
        cluster.queue(name),
        context.missing_permission(Permission::Preview, name),
        context.missing_permission(Permission::Dismiss, name)
    )?;
    let oldest = queue.backlog().and_then(|backlog| backlog.oldest_open_time.as_ref().or(backlog.oldest_time.as_ref()));
    let bucket_seconds = Histogram::bucket_seconds(oldest.map_or(now, |time| time.0), now);
    let selection = queue.resolve(flags::selection(&params.without(&GROUP_FILTERS))?)?;
    let is_filtered = selection.is_some();
    let is_unknown = queue.backlog().is_some_and(|backlog| backlog.not_replayed.is_none());
    let search =
        context.search(name, GroupsQuestion { selection, bucket_seconds: Some(bucket_seconds), cursor: None }).await?;
    let answer = search.answer.unwrap_or_default();
    let mut open = queue.open(answer.open.as_ref(), false);
    // While the operator is still counting, its answer does not report the unconfirmed messages.
    let knows_unconfirmed =
        answer.open.is_some() || answer.uncertain.is_some() || open.as_ref().is_none_or(|open| open.unconfirmed == 0);
    if !is_filtered && !is_unknown && knows_unconfirmed && search.cursor.is_none() {
        open = Some(OpenSummary::agreeing_with(open, &answer));
    }
    let unconfirmed = match (&answer.uncertain, &open) {
        _ if filters.include_replayed || filters.unconfirmed => None,
        (Some(uncertain), _) => Some(uncertain::warning(uncertain)),
        (None, Some(open)) if open.unconfirmed > 0 => Some(uncertain::describe(open.unconfirmed)),
        (None, _) => None,
    };
    let lost = open.as_ref().map_or(0, |open| open.lost);

    let path = view::queue_path(&cluster.namespace, name);
    let count = |count: u64| text::number(count.cast_signed()) + if search.cursor.is_some() { " or more" } else { "" };
    let bulk_action = |params: &Params, label| BulkAction { url: params.url(&format!("{path}/preview")), label };
    let matching = count(answer.messages);
    let label = if is_filtered {
        format!("all {matching} that match")
    } else if is_unknown {
        format!("all {matching} that may be open")
    } else if unconfirmed.is_some() {
        format!("the other {matching}")
    } else {
        format!("all {matching} open")
    };
    let all = bulk_action(&params.without(&GROUP_FILTERS), label);
    let in_group = answer.groups.iter().filter(|group| is_chosen(group, &filters)).map(|group| group.count).sum();
    let (chosen, all) = if GROUP_FILTERS.iter().any(|name| params.has(name)) {
        (bulk_action(&params, format!("this group of {}", count(in_group))), Some(all))
    } else {
        (all, None)
    };
    let row = |group| row(group, &answer.groups, all.is_some() && is_chosen(group, &filters), &params, &path);
    let command = |verb| cluster.command(&format!("{verb} {name}{}", flags::to_shell_args::<Filters>(&params)));
    render(&Groups {
        histogram: Histogram::new(&answer.buckets, bucket_seconds, now),
        rows: answer.groups.iter().take(MAX_ROWS).map(row).collect(),
        notes: notes(answer.groups.len(), search.cursor.map(|_| search.remaining)),
        open: OpenHeadline::for_fragment(&queue, open.as_ref(), now),
        unconfirmed: unconfirmed.map(|warning| (warning, Params::default().with("unconfirmed", "on").url(&path))),
        lists_unconfirmed: filters.unconfirmed && answer.messages > 0,
        lost: (lost > 0).then(|| (open::lost(lost), format!("{path}/lost"))),
        chosen,
        all,
        preview_denial,
        dismiss_denial,
        commands: ["messages", "replay", "dismiss"].map(command).into(),
    })
}

fn is_chosen(group: &Group, filters: &Filters) -> bool {
    (filters.cause.is_empty() || filters.cause.contains(&group.cause))
        && (filters.source_topic.is_empty() || filters.source_topic.contains(&group.source_topic))
        && filters.error_contains.as_ref().is_none_or(|text| group.error.contains(text))
}

/// Builds a row whose link selects its group, or deselects it if it is already chosen.
fn row(group: &Group, all: &[Group], is_chosen: bool, params: &Params, path: &str) -> Row {
    let similar = all.iter().filter(|other| (other.cause, &other.source_topic) == (group.cause, &group.source_topic));
    let error = if similar.count() > 1 { group.error.trim_end_matches('…') } else { "" };
    let group_params = params.with("cause", text::cause(group.cause)).with("source-topic", &group.source_topic);
    Row {
        link: if is_chosen { params.without(&GROUP_FILTERS) } else { group_params.with("error-contains", error) }
            .url(path),
        is_chosen,
        cause: view::cause(group.cause),
        error: group.error.clone(),
        returned: (group.returned > 0).then(|| text::number(group.returned.cast_signed())),
        topic: group.source_topic.clone(),
        first: view::utc_time(group.first.0),
        last: view::utc_time(group.last.0),
        count: text::number(group.count.cast_signed()),
    }
}

fn notes(groups: usize, uncounted: Option<i64>) -> Vec<String> {
    let truncated = (groups > MAX_ROWS).then(|| format!("Showing the {MAX_ROWS} largest of {groups} groups."));
    let uncounted =
        uncounted.map(|left| format!("{} are not counted here. A preview counts all.", view::messages(left)));
    truncated.into_iter().chain(uncounted).collect()
}
