//! The first page: all queues, the worst first.

use super::charts::{Bar, Trend};
use super::context::{Visible, Visit};
use super::events;
use super::health::{self, Standing};
use super::page::Page;
use super::params::Params;
use super::view::{self, Pager, Tone};
use crate::api::{queue, status};
use crate::failure::Failure;
use crate::format::text;
use askama::Template;
use jiff::Timestamp;
use kube::ResourceExt;
use redrive_api::{DLQReplay, ShareGroupDLQ, clip};
use std::collections::BTreeSet;

const LONGEST_DETAIL: usize = 200;
const NAMED_GROUPS: usize = 20;

#[derive(Template)]
#[template(path = "queues.html")]
struct Queues {
    title: String,
    /// None: all.
    namespaces: Option<String>,
    params: Params,
    parts: Vec<(Tone, &'static str, Vec<Row>)>,
    pager: Pager,
    flags: String,
    /// Share groups without a dead-letter topic.
    unprotected: String,
}

struct Row {
    id: String,
    link: String,
    name: String,
    namespace: String,
    lead: String,
    detail: String,
    bar: Option<Bar>,
    open: String,
    last_hour: String,
    trend: Option<Trend>,
    oldest: String,
    expiry: String,
}

type Judged<'a> = (Standing, &'a ShareGroupDLQ, Option<&'a DLQReplay>);

pub async fn page(visit: Visit) -> Result<Page, Failure> {
    let (visible, now) = (visit.visible().await?, Timestamp::now());
    let found = worst_first(&visible, visit.params.text("find"), now);
    let title = title(&found, &visible);
    let (shown, pager) = view::paged(found, &visit.params, "/");
    let part = |alike: &[Judged<'_>]| {
        let (tone, heading) = alike[0].0.heading();
        (tone, heading, alike.iter().map(|judged| row(*judged, now)).collect())
    };
    let page = Queues {
        title,
        namespaces: visible.namespaces.as_ref().map(|names| names.join(", ")),
        params: visit.params,
        parts: shown.chunk_by(|a, b| a.0.heading() == b.0.heading()).map(part).collect(),
        pager,
        flags: visit.cluster.flags,
        unprotected: unprotected(&visible.queues),
    };
    Page::new(&page.title, events::of_all(&visible), &page)
}

fn worst_first<'a>(visible: &'a Visible, find: &str, now: Timestamp) -> Vec<Judged<'a>> {
    let is_found = |dlq: &&ShareGroupDLQ| {
        view::finds(find, &[&format!("{}/{}", dlq.namespace().unwrap_or_default(), dlq.name_any()), &dlq.spec.group_id])
    };
    let judge = |dlq| {
        let replay = queue::replays(dlq, &visible.replays).first().copied();
        (Standing::of(dlq, replay, now), dlq, replay)
    };
    let mut found: Vec<_> = visible.queues.iter().filter(is_found).map(judge).collect();
    found.sort_by_cached_key(|(standing, dlq, _)| (*standing, queue::urgency(dlq)));
    found
}

fn title(found: &[Judged<'_>], visible: &Visible) -> String {
    match found.iter().filter(|(standing, ..)| standing.heading().0 == Tone::Needs).count() {
        0 if visible.namespaces.as_ref().is_some_and(Vec::is_empty) => "Name your namespace".into(),
        0 if visible.queues.is_empty() => "No queues yet".into(),
        0 if found.is_empty() => "No queue matches".into(),
        0 if found.iter().any(|(standing, ..)| *standing == Standing::Open) => "Nothing is urgent".into(),
        0 => "Nothing needs you".into(),
        1 => "1 queue needs you".into(),
        many => format!("{} queues need you", text::number(many as i64)),
    }
}

fn row((standing, dlq, replay): Judged<'_>, now: Timestamp) -> Row {
    let (name, namespace, backlog) = (dlq.name_any(), dlq.namespace().unwrap_or_default(), queue::backlog(dlq));
    let (lead, detail) = standing.words(dlq, replay, now);
    let running = replay.filter(|_| matches!(standing, Standing::Replaying | Standing::Held));
    let new = backlog.and_then(|backlog| backlog.last_hour).filter(|count| *count > 0);
    let oldest = backlog.and_then(|backlog| backlog.oldest_open_time.as_ref());
    Row {
        id: dlq.uid().unwrap_or_default(),
        link: running.map_or_else(|| view::queue_path(&namespace, &name), view::replay_path),
        name,
        namespace,
        lead,
        detail: clip(&detail, LONGEST_DETAIL),
        bar: running
            .map(status::progress)
            .map(|of| Bar::new(of.selected, of.sent, of.settled, of.returned, of.selected)),
        open: queue::open(dlq).map_or("?".into(), text::number),
        last_hour: new.map(|count| format!("+{}", text::number(count))).unwrap_or_default(),
        trend: backlog.filter(|of| of.not_replayed.is_some()).and_then(|of| Trend::new(&of.trend, now)),
        oldest: oldest.map(|time| text::span(now.duration_since(time.0))).unwrap_or_default(),
        expiry: health::expiry(dlq, now),
    }
}

fn unprotected(queues: &[ShareGroupDLQ]) -> String {
    let brokers = queues.iter().filter_map(|dlq| dlq.status.as_ref()?.broker.as_ref());
    let groups: BTreeSet<&str> = brokers.flat_map(|broker| &broker.groups_without_dlq).map(String::as_str).collect();
    let more = (groups.len() >= NAMED_GROUPS).then_some("…");
    groups.into_iter().take(NAMED_GROUPS).chain(more).collect::<Vec<_>>().join(", ")
}
