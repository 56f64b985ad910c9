//! The start page: all queues, most urgent first.

use super::charts::{Bar, Trend};
use super::context::{RequestContext, VisibleObjects};
use super::events;
use super::health::{self, Health};
use super::page::Page;
use super::params::Params;
use super::view::{self, Pager, Tone};
use crate::api::{QueueView, groups_without_dlq, status};
use crate::failure::Failure;
use crate::format::text;
use askama::Template;
use jiff::Timestamp;
use redrive_api::{DLQReplay, clip};

const MAX_DETAIL_LENGTH: usize = 200;
const MAX_LISTED_GROUPS: usize = 20;

#[derive(Template)]
#[template(path = "queues.html")]
struct QueuesPage {
    title: String,
    /// `None` means all namespaces.
    namespaces: Option<String>,
    params: Params,
    sections: Vec<(Tone, &'static str, Vec<Row>)>,
    pager: Pager,
    flags: String,
    /// Share groups without a dead-letter topic.
    without_dlq: String,
}

struct Row {
    id: String,
    link: String,
    name: String,
    namespace: String,
    headline: String,
    detail: String,
    bar: Option<Bar>,
    open: String,
    last_hour: String,
    trend: Option<Trend>,
    oldest: String,
    expiry: String,
}

type RankedQueue<'a> = (Health, &'a QueueView, Option<&'a DLQReplay>);

pub async fn page(context: RequestContext) -> Result<Page, Failure> {
    let visible = context.visible().await?;
    let now = Timestamp::now();
    let ranked = rank_queues(&visible, context.params.text("find"), now);
    let title = title(&ranked, &visible);
    let (shown, pager) = view::paged(ranked, &context.params, "/");
    let section = |queues: &[RankedQueue<'_>]| {
        let (tone, heading) = queues[0].0.heading();
        (tone, heading, queues.iter().map(|ranked| row(*ranked, now)).collect())
    };
    let page = QueuesPage {
        title,
        namespaces: visible.namespaces.as_ref().map(|names| names.join(", ")),
        params: context.params,
        sections: shown.chunk_by(|a, b| a.0.heading() == b.0.heading()).map(section).collect(),
        pager,
        flags: context.cluster.flags,
        without_dlq: without_dlq(&visible.queues),
    };
    Page::new(&page.title, events::url_for_all(&visible), &page)
}

fn rank_queues<'a>(visible: &'a VisibleObjects, search: &str, now: Timestamp) -> Vec<RankedQueue<'a>> {
    let is_match = |queue: &&QueueView| {
        view::matches_search(search, &[&format!("{}/{}", queue.namespace(), queue.name()), queue.group_id()])
    };
    let rank = |queue: &'a QueueView| {
        let replay = queue.latest_replay(&visible.replays);
        (Health::assess(queue, replay, now), queue, replay)
    };
    let mut ranked: Vec<_> = visible.queues.iter().filter(is_match).map(rank).collect();
    ranked.sort_by_cached_key(|(health, queue, _)| (*health, queue.urgency()));
    ranked
}

fn title(ranked: &[RankedQueue<'_>], visible: &VisibleObjects) -> String {
    match ranked.iter().filter(|(health, ..)| health.heading().0 == Tone::Attention).count() {
        0 if visible.namespaces.as_ref().is_some_and(Vec::is_empty) => "Enter your namespace".into(),
        0 if visible.queues.is_empty() => "No queues yet".into(),
        0 if ranked.is_empty() => "No queues match".into(),
        0 if ranked.iter().any(|(health, ..)| *health == Health::Open) => "Nothing is urgent".into(),
        0 => "Nothing needs attention".into(),
        1 => "1 queue needs attention".into(),
        many => format!("{} queues need attention", text::number(many as i64)),
    }
}

fn row((health, queue, replay): RankedQueue<'_>, now: Timestamp) -> Row {
    let backlog = queue.backlog();
    let (headline, detail) = health.describe(queue, replay, now);
    let running = if matches!(health, Health::Replaying | Health::ReplayStalled) { replay } else { None };
    let new = backlog.and_then(|backlog| backlog.last_hour).filter(|count| *count > 0);
    Row {
        id: queue.uid().into(),
        link: running.map_or_else(|| view::queue_path(queue.namespace(), queue.name()), view::replay_path),
        name: queue.name().into(),
        namespace: queue.namespace().into(),
        headline,
        detail: clip(&detail, MAX_DETAIL_LENGTH),
        bar: running.map(status::progress).map(|progress| {
            Bar::new(progress.selected, progress.sent, progress.settled, progress.returned, progress.selected)
        }),
        open: queue.open_count().map_or("?".into(), text::number),
        last_hour: new.map(|count| format!("+{}", text::number(count))).unwrap_or_default(),
        trend: backlog
            .filter(|backlog| backlog.not_replayed.is_some())
            .and_then(|backlog| Trend::new(&backlog.trend, now)),
        oldest: queue.oldest_open_time().map(|time| text::duration(now.duration_since(time))).unwrap_or_default(),
        expiry: health::expiry(queue, now),
    }
}

fn without_dlq(queues: &[QueueView]) -> String {
    let groups = groups_without_dlq(queues);
    let more = (groups.len() >= MAX_LISTED_GROUPS).then_some("…");
    groups.into_iter().take(MAX_LISTED_GROUPS).chain(more).collect::<Vec<_>>().join(", ")
}
