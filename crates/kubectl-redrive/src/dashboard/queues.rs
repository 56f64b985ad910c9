//! The start page: all queues, most urgent first.

use super::auto_replay::AutoReplayFact;
use super::charts::{Bar, Trend};
use super::context::{RequestContext, VisibleObjects};
use super::fact::Fact;
use super::health::{self, Health};
use super::page::Page;
use super::params::Params;
use super::uncovered::UncoveredSection;
use super::view::{self, Pager, Tone};
use super::{events, queue};
use crate::api::{Freshness, OpenSummary, QueueView, status};
use crate::failure::Failure;
use crate::views::text;
use askama::Template;
use jiff::Timestamp;
use redrive_api::{DLQReplay, clip};

const MAX_DETAIL_LENGTH: usize = 200;

#[derive(Template)]
#[template(path = "queues.html")]
struct QueuesPage {
    title: String,
    lead: String,
    /// `None` means all namespaces.
    namespaces: Option<String>,
    params: Params,
    sections: Vec<(Tone, &'static str, Vec<Row>)>,
    /// The queues on this page that have nothing to report.
    quiet: Vec<Row>,
    /// Whether any queue has automatic replay, which then gets a column.
    has_auto_replay: bool,
    pager: Pager,
    uncovered: Vec<UncoveredSection>,
    /// The command that creates the first queues.
    create_command: String,
}

struct Row {
    id: String,
    link: String,
    name: String,
    /// The namespace, and the kind of group unless it is a share group with a name of its own.
    place: String,
    headline: String,
    detail: String,
    bar: Option<Bar>,
    open: String,
    /// Parts of the open count, and a caveat if it may be out of date.
    open_notes: Vec<String>,
    last_failure: Option<Fact>,
    trend: Option<Trend>,
    deadline: Option<Fact>,
    auto_replay: AutoReplayFact,
    /// The URL and version of the top finding's fragment. Set if there are open messages and no other news.
    finding: Option<(String, String)>,
}

type RankedQueue<'a> = (Health, &'a QueueView, Option<&'a DLQReplay>);

pub async fn page(context: RequestContext) -> Result<Page, Failure> {
    let visible = context.visible().await?;
    let now = Timestamp::now();
    let ranked = rank_queues(&visible, context.params.text("find"), now);
    let uncovered = UncoveredSection::all(&context.cluster, &visible.queues)?;
    let title = title(&ranked, &visible, !uncovered.is_empty());
    let lead = lead(&ranked, now);
    let (shown, pager) = view::paged(ranked, &context.params, "/");
    let (quiet, shown): (Vec<_>, Vec<_>) =
        shown.into_iter().partition(|(health, queue, _)| *health == Health::Empty && queue.warning().is_none());
    let section = |queues: &[RankedQueue<'_>]| {
        let (tone, heading) = queues[0].0.heading();
        (tone, heading, queues.iter().map(|ranked| row(*ranked, now)).collect())
    };
    let page = QueuesPage {
        title,
        lead,
        namespaces: visible.namespaces.as_ref().map(|names| names.join(", ")),
        params: context.params,
        sections: shown.chunk_by(|a, b| a.0.heading() == b.0.heading()).map(section).collect(),
        quiet: quiet.into_iter().map(|ranked| row(ranked, now)).collect(),
        has_auto_replay: visible.queues.iter().any(|queue| queue.auto_replay().is_some()),
        pager,
        uncovered,
        create_command: context.cluster.command("create --all --bootstrap-server HOST:PORT"),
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

fn title(ranked: &[RankedQueue<'_>], visible: &VisibleObjects, has_uncovered_groups: bool) -> String {
    match ranked.iter().filter(|(health, ..)| health.heading().0 == Tone::Attention).count() {
        0 if visible.namespaces.as_ref().is_some_and(Vec::is_empty) => "Enter your namespace".into(),
        0 if visible.queues.is_empty() => "No queues yet".into(),
        0 if ranked.is_empty() => "No queues match".into(),
        0 if has_uncovered_groups => "Not every group has a queue".into(),
        0 if ranked.iter().any(|(health, ..)| matches!(health, Health::Open | Health::Recovering)) => {
            "Nothing is urgent".into()
        }
        0 => "Nothing needs attention".into(),
        1 => "1 queue needs attention".into(),
        many => format!("{} queues need attention", text::number(many as i64)),
    }
}

fn lead(ranked: &[RankedQueue<'_>], now: Timestamp) -> String {
    let queues = ranked.iter().map(|(_, queue, _)| queue);
    let recent = queues.clone().filter(|queue| queue.open_count() != Some(0)).filter_map(|queue| queue.newest_time());
    let failing = match recent.filter(|time| now.duration_since(*time) < health::FAILING_NOW).count() {
        0 => String::new(),
        1 => "1 is failing right now. ".into(),
        many => format!("{} are failing right now. ", text::number(many as i64)),
    };
    match queues.filter_map(|queue| queue.expiry_time()).min().map(|time| time.duration_since(now)) {
        Some(left) if left.is_positive() => {
            format!("{failing}The next replay deadline is in {}.", text::duration(left))
        }
        Some(_) => format!("{failing}A replay deadline has passed."),
        None => failing,
    }
}

fn row((health, queue, replay): RankedQueue<'_>, now: Timestamp) -> Row {
    let backlog = queue.backlog();
    let (headline, detail) = health.describe(queue, replay);
    let running = if matches!(health, Health::Replaying | Health::ReplayStalled) { replay } else { None };
    let new = backlog.and_then(|backlog| backlog.last_hour).filter(|count| *count > 0);
    let open = queue.open(None, false);
    let path = view::queue_path(queue.namespace(), queue.id());
    let shows_finding = detail.is_empty() && queue.open_count().is_some_and(|count| count > 0);
    let with_rate = |fact: Fact| match new {
        _ if queue.has_original_timestamps() => Fact { note: "failure time unknown".into(), ..fact },
        Some(count) => Fact { note: format!("{} in the last hour", text::number(count)), ..fact },
        None => fact,
    };
    Row {
        finding: shows_finding.then(|| (format!("{path}/top-finding"), queue::version(queue, &[]))),
        id: queue.uid().into(),
        link: running.map_or(path, view::replay_path),
        name: queue.name().into(),
        place: place(queue),
        headline,
        detail: clip(&detail, MAX_DETAIL_LENGTH),
        bar: running.map(status::progress).map(|progress| {
            Bar::new(progress.selected, progress.sent, progress.settled, progress.returned, progress.selected)
        }),
        open: open.as_ref().map_or("?".into(), |open| text::number(open.messages)),
        open_notes: open.as_ref().map(|open| open_notes(open, queue.parked_count())).unwrap_or_default(),
        last_failure: Fact::last_failure(queue, now).map(with_rate),
        trend: backlog
            .filter(|backlog| backlog.not_replayed.is_some())
            .and_then(|backlog| Trend::new(&backlog.trend, now)),
        deadline: open.as_ref().and_then(|open| Fact::deadline(open, now)),
        auto_replay: AutoReplayFact::new(queue, now),
    }
}

fn place(queue: &QueueView) -> String {
    match queue.id() {
        id if id.is_consumer_group() => format!("{} · consumer group", queue.namespace()),
        id if id.is_ambiguous => format!("{} · share group", queue.namespace()),
        _ => queue.namespace().into(),
    }
}

fn open_notes(open: &OpenSummary, parked: i64) -> Vec<String> {
    let part = |count, state| (count > 0).then(|| format!("{} {state}", text::number(count)));
    let caveat = match open.freshness {
        Freshness::Provisional => Some("provisional".into()),
        Freshness::Stale => Some("may be stale".into()),
        Freshness::Live | Freshness::Status => None,
    };
    [caveat, part(open.unconfirmed, "unconfirmed"), part(open.lost, "lost"), part(parked, "parked")]
        .into_iter()
        .flatten()
        .collect()
}
