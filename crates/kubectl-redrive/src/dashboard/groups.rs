//! The part of a queue's page that says when and why its messages failed, and offers what to do with many at once.

use super::charts::Times;
use super::context::Visit;
use super::flags::{self, GROUP};
use super::page::{Part, render};
use super::params::Params;
use super::view;
use crate::api::{Right, queue};
use crate::args::Filters;
use crate::format::{text, uncertain};
use askama::Template;
use jiff::Timestamp;
use redrive_api::dlq_query::{Group, GroupsQuestion, Uncertain};

const ROWS: usize = 20;

#[derive(Template)]
#[template(path = "groups.html")]
struct Groups {
    times: Option<Times>,
    rows: Vec<Row>,
    notes: Vec<String>,
    /// The warning, and the address that lists them.
    uncertain: Option<(String, String)>,
    /// The chosen group, or else all that match.
    chosen: Offer,
    /// All that match, where a group is chosen.
    all: Option<Offer>,
    no_preview: Option<String>,
    no_dismissal: Option<String>,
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

struct Offer {
    address: String,
    what: String,
}

pub async fn part(visit: Visit) -> Part {
    let Visit { cluster, name, .. } = &visit;
    let (params, now) = (visit.params.without(&["before"]), Timestamp::now());
    let filters: Filters = flags::read(&params)?;
    let (dlq, no_preview, no_dismissal) = tokio::try_join!(
        cluster.queue(name),
        visit.missing(Right::Preview, name),
        visit.missing(Right::Dismiss, name)
    )?;
    let oldest = queue::backlog(&dlq).and_then(|of| of.oldest_open_time.as_ref().or(of.oldest_time.as_ref()));
    let bucket_seconds = Times::bucket_seconds(oldest.map_or(now, |time| time.0), now);
    let selection = flags::selection(&params.without(&GROUP))?;
    let is_unknown = queue::backlog(&dlq).is_some_and(|backlog| backlog.not_replayed.is_none());
    let which = match selection {
        Some(_) => "that match",
        None if is_unknown => "that may be open",
        None => "open",
    };
    let asked =
        visit.search(name, GroupsQuestion { selection, bucket_seconds: Some(bucket_seconds), cursor: None }).await?;
    let answer = asked.answer.unwrap_or_default();

    let path = view::queue_path(&cluster.namespace, name);
    let count = |count: u64| text::number(count.cast_signed()) + if asked.cursor.is_some() { " or more" } else { "" };
    let offer = |params: &Params, what| Offer { address: params.at(&format!("{path}/preview")), what };
    let all = offer(&params.without(&GROUP), format!("all {} {which}", count(answer.messages)));
    let in_group = answer.groups.iter().filter(|group| is_chosen(group, &filters)).map(|group| group.count).sum();
    let (chosen, all) = match GROUP.iter().any(|name| params.has(name)) {
        true => (offer(&params, format!("this group of {}", count(in_group))), Some(all)),
        false => (all, None),
    };
    let row = |group| row(group, &answer.groups, all.is_some() && is_chosen(group, &filters), &params, &path);
    let command = |verb| cluster.command(&format!("{verb} {name}{}", flags::written::<Filters>(&params)));
    render(&Groups {
        times: Times::new(&answer.buckets, bucket_seconds, now),
        rows: answer.groups.iter().take(ROWS).map(row).collect(),
        notes: notes(answer.groups.len(), asked.cursor.map(|_| asked.remaining)),
        uncertain: answer.uncertain.as_ref().filter(|_| !filters.include_replayed).map(|of| warn(of, &path)),
        chosen,
        all,
        no_preview,
        no_dismissal,
        commands: ["messages", "replay", "dismiss"].map(command).into(),
    })
}

fn warn(of: &Uncertain, path: &str) -> (String, String) {
    let listed = Params::default().with("message", uncertain::letters(of)).with("include-replayed", "on");
    (uncertain::warning(of), listed.at(path))
}

fn is_chosen(group: &Group, filters: &Filters) -> bool {
    (filters.cause.is_empty() || filters.cause.contains(&group.cause))
        && (filters.source_topic.is_empty() || filters.source_topic.contains(&group.source_topic))
        && filters.error_contains.as_ref().is_none_or(|text| group.error.contains(text))
}

/// A row's link chooses its group, or lets go of it.
fn row(group: &Group, all: &[Group], is_chosen: bool, params: &Params, path: &str) -> Row {
    let alike = all.iter().filter(|other| (other.cause, &other.source_topic) == (group.cause, &group.source_topic));
    let error = if alike.count() > 1 { group.error.trim_end_matches('…') } else { "" };
    let own = params.with("cause", text::cause(group.cause)).with("source-topic", &group.source_topic);
    Row {
        link: if is_chosen { params.without(&GROUP) } else { own.with("error-contains", error) }.at(path),
        is_chosen,
        cause: view::cause(group.cause),
        error: group.error.clone(),
        returned: (group.returned > 0).then(|| text::number(group.returned.cast_signed())),
        topic: group.source_topic.clone(),
        first: view::clock(group.first.0),
        last: view::clock(group.last.0),
        count: text::number(group.count.cast_signed()),
    }
}

fn notes(groups: usize, uncounted: Option<i64>) -> Vec<String> {
    let cut = (groups > ROWS).then(|| format!("These are the {ROWS} largest of {groups} groups."));
    let uncounted =
        uncounted.map(|left| format!("{} are not counted here. A preview counts all.", view::messages(left)));
    cut.into_iter().chain(uncounted).collect()
}
