//! The start page: all queues, most urgent first.

use super::charts::{Bar, Trend};
use super::context::{RequestContext, VisibleObjects};
use super::events;
use super::health::{self, Health};
use super::page::Page;
use super::params::Params;
use super::view::{self, Pager, Tone};
use crate::api::{Freshness, OpenSummary, QueueView, groups_without_dlq, status};
use crate::failure::Failure;
use crate::format::text;
use askama::Template;
use jiff::Timestamp;
use redrive_api::{DLQReplay, clip};

const MAX_DETAIL_LENGTH: usize = 200;
const MAX_TOPIC_LENGTH: usize = 30;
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
    /// Parts of the open count, and a caveat if it may be out of date.
    open_notes: Vec<String>,
    last_hour: String,
    trend: Option<Trend>,
    oldest: String,
    expiry: String,
    /// The topic that sets the deadline, and whether its size limit may come first.
    expiry_notes: Vec<String>,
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
    let open = queue.open(None, false);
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
        open: open.as_ref().map_or("?".into(), |open| text::number(open.messages)),
        open_notes: open.as_ref().map(open_notes).unwrap_or_default(),
        expiry_notes: open.as_ref().map(expiry_notes).unwrap_or_default(),
        last_hour: new.map(|count| format!("+{}", text::number(count))).unwrap_or_default(),
        trend: backlog
            .filter(|backlog| backlog.not_replayed.is_some())
            .and_then(|backlog| Trend::new(&backlog.trend, now)),
        oldest: queue.oldest_open_time().map(|time| text::duration(now.duration_since(time))).unwrap_or_default(),
        expiry: health::expiry(queue, now),
    }
}

fn open_notes(open: &OpenSummary) -> Vec<String> {
    let part = |count, state| (count > 0).then(|| format!("{} {state}", text::number(count)));
    let caveat = match open.freshness {
        Freshness::Provisional => Some("provisional".into()),
        Freshness::Stale => Some("may be stale".into()),
        Freshness::Live | Freshness::Status => None,
    };
    [caveat, part(open.unconfirmed, "unconfirmed"), part(open.lost, "lost")].into_iter().flatten().collect()
}

fn expiry_notes(open: &OpenSummary) -> Vec<String> {
    let topic = open.expiry_topic.as_ref().map(|topic| clip(topic, MAX_TOPIC_LENGTH));
    let size_limit = open.size_limited_topic.as_ref().map(|_| "retention.bytes may come first".into());
    topic.into_iter().chain(size_limit).collect()
}

fn without_dlq(queues: &[QueueView]) -> String {
    let groups = groups_without_dlq(queues);
    let more = (groups.len() >= MAX_LISTED_GROUPS).then_some("…");
    groups.into_iter().take(MAX_LISTED_GROUPS).chain(more).collect::<Vec<_>>().join(", ")
}
