//! The `show` command: a queue's open messages by cause, what they have in common, and its replays.

use super::queues::REPLAYS_LEFT_OUT;
use super::{Exit, Session, hints, lost, or_dash, why};
use crate::api::causes::in_stable_order;
use crate::api::{Cluster, QueueId, QueueView, Scope, object_json, status};
use crate::args::TypedName;
use crate::failure::{Failure, FailureKind, unless_forbidden};
use crate::terminal::{Column::*, LiveView, Page, Stream, Table, Tone};
use crate::views::{
    activity::ActivityRow,
    application,
    auto_replay::AutoReplaySummary,
    causes::{CauseTable, MAX_CAUSES},
    counts::CurrentCauses,
    offer::{Outlook, SEND_FIXED},
    open::{OpenSummary, STATES_UNKNOWN},
    queue::{QueueSummary, notices, other_readers, replay_topics},
    text::{ago, number, shell_quote, short_user},
    why::WhyReport,
};
use jiff::Timestamp;
use kube::ResourceExt;
use redrive_api::dlq_query::{Group, GroupsQuestion, WhyAnswer};
use redrive_api::{Cause, DLQReplay};
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time::timeout;

const MAX_REPLAYS: usize = 10;
const READERS_TIMEOUT: Duration = Duration::from_secs(10);
const WHY_TIMEOUT: Duration = Duration::from_secs(10);

pub async fn show(session: &Session, typed: &TypedName) -> Result<Exit, Failure> {
    let cluster = &session.cluster;
    let is_wide = session.printer.is_wide();
    let queue = cluster.find_queue(typed).await?;
    let name = queue.id();

    // Print the problems first, because counting can take a while.
    if session.printer.is_text() {
        Stream::Out.show(&problems(cluster, &queue))?;
    }
    let mut live = LiveView::on(Stream::Err);
    if Stream::Err.can_redraw() {
        live.show(Page::new().text("Counting the open messages."))?;
    }
    // The analysis is slow, so the count comes after it, unless only the count can tell that
    // anything is open.
    let mut explanation = None;
    if queue.open_count() > Some(0) {
        explanation = Some(explain(cluster, name).await);
    }
    let (result, readers, all) = tokio::join!(
        session.query(name, GroupsQuestion::default()),
        cluster.other_readers(&queue, READERS_TIMEOUT),
        cluster.replays(Scope::Namespace)
    );
    let has_messages = result.as_ref().is_ok_and(|(answer, _)| answer.messages > 0);
    let explanation = match explanation {
        _ if !has_messages => Ok(None),
        Some(explanation) => explanation.map(Some),
        None => explain(cluster, name).await.map(Some),
    };
    live.clear()?;
    let all = unless_forbidden(all)?;
    let are_replays_hidden = all.is_none();
    let all = all.unwrap_or_default();

    let now = Timestamp::now();
    let open = match &result {
        Ok((table, cursor)) => OpenSummary::above_table(&queue, table, cursor.is_none()),
        Err(failure) => queue.open(None, failure.kind == FailureKind::Unavailable),
    };
    let answer = explanation.as_ref().ok().and_then(Option::as_ref);
    let current = answer
        .zip(result.as_ref().ok())
        .map(|(answer, (table, cursor))| {
            let whole_queue = if cursor.is_none() { Some(table) } else { None };
            CurrentCauses::new(&in_stable_order(answer.clone()), open.as_ref(), whole_queue)
        });
    let causes = current
        .as_ref()
        .map(|current| WhyReport::new(&current.answer, &queue, false, now).causes)
        .unwrap_or_default();
    let outlook = current
        .as_ref()
        .map_or(Outlook::NeedsFix, |current| Outlook::of(&current.answer));
    let summary = QueueSummary::new(&queue, open, now);
    let is_truncated = matches!(result, Ok((_, Some(_))));
    let uncertain = result
        .as_ref()
        .ok()
        .and_then(|(answer, _)| answer.uncertain.clone());
    let are_states_unknown = result
        .as_ref()
        .is_ok_and(|(answer, _)| answer.states_unknown);
    let groups = result.map(|(answer, _)| answer.groups);
    let replays = queue.replays(&all);

    let mut page = headline(&queue, &summary, are_states_unknown, now);
    page.colored(
        Tone::Warning,
        other_readers(&queue, &readers).unwrap_or_default(),
    );
    match &groups {
        Ok(groups) => {
            let table = CauseTable::new(&queue, groups, MAX_CAUSES.saturating_sub(causes.len()));
            // The causes name an application's exceptions, but not their source topics.
            if causes.is_empty()
                || is_wide
                || !name.is_consumer_group()
                || table.rows.iter().any(|row| !row.detail.is_empty())
            {
                add_causes(&mut page, &queue, &table, now, is_wide);
            }
            if is_truncated {
                page.text(truncation_note(groups));
            }
        }
        // The notice above says why there is nothing to count.
        Err(_) if queue.awaits_topic() => {}
        Err(failure) => {
            page.blank_line()
                .text(format!("Could not count the causes. {failure}"));
        }
    }
    if !causes.is_empty() {
        let unanalyzed = current.map_or(0, |current| current.unanalyzed);
        why::add_summary(page.blank_line(), &causes, unanalyzed);
    }
    if let Err(failure) = &explanation {
        page.text(format!("Could not compare the messages. {failure}"));
    }

    if are_replays_hidden {
        page.text(REPLAYS_LEFT_OUT);
    } else if !replays.is_empty() {
        page.blank_line()
            .table(history(name, &replays, now, is_wide));
    }
    for waiting in replays
        .iter()
        .filter(|replay| status::awaited_approval(replay).is_some())
    {
        hints::add(
            &mut page,
            cluster,
            &[(
                "Review and approve",
                format!("approve {}", waiting.name_any()),
            )],
        );
    }
    let latest = queue.latest_replay(&all);
    add_auto_replay(
        &mut page,
        cluster,
        name,
        &summary.auto_replay,
        latest,
        outlook,
    );
    if session.printer.is_text()
        && let Some(open) = &summary.open
    {
        hints::add_unconfirmed(&mut page, cluster, name, open.unconfirmed);
        lost::add(&mut page, cluster, &summary, groups.is_ok()).await;
    }
    if outlook == Outlook::SomeAreFixed {
        if let Some(replay) = why::find_unfinished(&replays) {
            why::add_unfinished(page.blank_line(), cluster, replay);
        } else {
            let hint = (SEND_FIXED, format!("replay {name} --fixed"));
            hints::add(page.blank_line(), cluster, &[hint]);
        }
    } else if page.suggestions == 0 && has_messages {
        let hints = [
            ("See the causes", format!("why {name}")),
            ("List them", format!("messages {name}")),
        ];
        hints::add(page.blank_line(), cluster, &hints);
    }

    let data = json!({
    "otherReaders": readers,
        "queue": queue.to_json(),
        "open": summary.open,
        "groups": groups.as_ref().ok(),
        "groupsTruncated": is_truncated,
        "groupsError": groups.as_ref().err().map(|failure| &failure.message),
        "uncertain": uncertain,
        "why": answer,
        "whyError": explanation.as_ref().err().map(|failure| &failure.message),
        "replays": replays.into_iter().map(object_json).collect::<Value>(),
    });
    session
        .printer
        .print(&page, &data, [queue.qualified_name()])?;
    Ok(
        if groups.is_err_and(|failure| failure.kind == FailureKind::Unavailable) {
            Exit::Error
        } else {
            Exit::Success
        },
    )
}

/// A user who may count the causes may run this query too.
async fn explain(cluster: &Cluster, queue: &QueueId) -> Result<WhyAnswer, Failure> {
    let too_slow = |_| {
        Failure::new(format!(
            "It takes too long. Run:   {}",
            cluster.command(&format!("why {queue}"))
        ))
    };
    timeout(WHY_TIMEOUT, cluster.why(queue, None))
        .await
        .map_err(too_slow)?
}

fn problems(cluster: &Cluster, queue: &QueueView) -> Page {
    let mut page = Page::new();
    for notice in notices(queue, true) {
        page.colored(
            Tone::of(&notice),
            format!(
                "{}: {}",
                notice.title,
                cluster.with_connection_flags(&notice.text)
            ),
        );
    }
    page
}

fn headline(
    queue: &QueueView,
    summary: &QueueSummary,
    are_states_unknown: bool,
    now: Timestamp,
) -> Page {
    let mut page = Page::new();
    if let Some(rate) = &summary.failure_rate
        && queue
            .failure_rate()
            .is_some_and(|rate| rate.percent.is_some())
    {
        let tone = if rate.is_urgent {
            Tone::Bad
        } else {
            Tone::Plain
        };
        page.colored(
            tone,
            format!("{} of the live traffic fails: {}.", rate.value, rate.note),
        );
    }
    page.text(summary.paragraph(now));
    if let Some(topic) = replay_topics(queue) {
        page.text(format!("Replays go to the replay topic {topic}."));
    }
    if are_states_unknown {
        page.colored(Tone::Warning, STATES_UNKNOWN);
    }
    page
}

fn truncation_note(groups: &[Group]) -> String {
    let counted = number(groups.iter().map(|group| group.count.cast_signed()).sum());
    format!(
        "There are too many distinct causes, so only the newest {counted} messages were counted."
    )
}

fn add_causes(
    page: &mut Page,
    queue: &QueueView,
    table: &CauseTable<'_>,
    now: Timestamp,
    is_wide: bool,
) {
    if table.rows.is_empty() {
        return;
    }
    let returned = Number("RETURNED").only_if(table.rows.iter().any(|row| row.group.returned > 0));
    let (cause, error) = if queue.id().is_consumer_group() {
        (Text("EXCEPTION"), Wide("CLASS"))
    } else if table.rows.iter().any(|row| row.group.cause == Cause::Other) {
        // Only the error text distinguishes rows whose cause is `Other`.
        (Name("FAILURE"), Text("ERROR"))
    } else {
        (Name("FAILURE"), Wide("ERROR"))
    };
    let columns = [
        Number("OPEN"),
        cause,
        Text("FROM"),
        Optional("FIRST"),
        Optional("LAST"),
        returned,
        error,
    ];
    let rows = table.rows.iter().map(|row| {
        let [first, last] = [&row.group.first, &row.group.last].map(|time| ago(time.0, now));
        [
            row.count.clone(),
            row.keyword.into(),
            row.source.into(),
            first,
            last,
            row.returned.clone(),
            row.group.error.clone(),
        ]
    });
    page.blank_line().table(Table::new(columns, rows, is_wide));
    if queue.has_original_timestamps() {
        page.text(application::ORIGINAL_TIMESTAMPS);
    }
    if let Some(note) = &table.truncation {
        page.text(format!("{note} Use -o json to see all."));
    }
}

fn history(queue: &QueueId, replays: &[&DLQReplay], now: Timestamp, is_wide: bool) -> Table {
    // The log has the earlier automatic runs.
    let latest_run = replays
        .iter()
        .position(|replay| replay.auto_replay_run().is_some());
    let shown = replays.iter().enumerate().filter(|(index, replay)| {
        is_wide || replay.auto_replay_run().is_none() || Some(*index) == latest_run
    });
    let rows = shown.take(MAX_REPLAYS).map(|(_, replay)| {
        let row = ActivityRow::from_replay(replay, queue.label());
        let by = row
            .by
            .as_deref()
            .map(|name| if is_wide { name } else { short_user(name) });
        [
            row.name,
            or_dash(by),
            or_dash(row.started.map(|time| ago(time, now))),
            row.outcome,
            or_dash(row.reason),
        ]
    });
    Table::new(
        [
            Name("REPLAY"),
            Optional("BY"),
            Optional("WHEN"),
            Name("STATE"),
            Optional("REASON"),
        ],
        rows,
        is_wide,
    )
}

fn add_auto_replay(
    page: &mut Page,
    cluster: &Cluster,
    queue: &QueueId,
    summary: &AutoReplaySummary,
    latest: Option<&DLQReplay>,
    outlook: Outlook,
) {
    if !summary.is_on {
        return;
    }
    let note = if summary.note.is_empty() {
        String::new()
    } else {
        format!(" ({})", summary.note)
    };
    page.blank_line()
        .text(format!("Automatic replay: {}{note}.", summary.value))
        .text(summary.counts.join("\n"));
    if let Some(address) = &summary.first_in_line {
        hints::add(
            page,
            cluster,
            &[("First in line", format!("message {queue} {address}"))],
        );
    }
    if let Some(problem) = summary.explain_problem(latest) {
        page.colored(Tone::Warning, cluster.with_connection_flags(&problem));
        if let Some(replay) = &summary.replay {
            hints::add(
                page,
                cluster,
                &[("Details", format!("status {}", shell_quote(replay)))],
            );
        }
    }
    let retry = [
        (outlook.replay_label(), "replay"),
        ("Or give up", "dismiss"),
    ];
    let decide = [("Send them", "replay"), ("Or give up", "dismiss")];
    let adopt = [
        ("If all were handled", "dismiss"),
        ("Send those not resent", "replay --skip-republished"),
    ];
    let mut parked = summary.parked.as_ref();
    // The command that sends what is fixed includes the parked messages.
    if outlook == Outlook::SomeAreFixed
        && let Some(parked) = parked.take()
    {
        page.text(&parked.explanation);
    }
    let parked = parked.into_iter().map(|parked| (parked, Some(retry)));
    let held = summary.held.iter().map(|held| {
        let verbs = if held.may_be_republished {
            adopt
        } else {
            decide
        };
        (held, (!summary.awaits_correction).then_some(verbs))
    });
    for (parked, verbs) in parked.chain(held) {
        page.colored(Tone::Warning, &parked.explanation);
        let Some(verbs) = verbs else {
            page.text("Correct the queue's spec first, as the warning says.");
            continue;
        };
        let flags: String = parked
            .filters
            .iter()
            .map(|(name, value)| format!(" --{name}={}", shell_quote(value)))
            .collect();
        hints::add(
            page,
            cluster,
            &verbs.map(|(label, verb)| (label, format!("{verb} {queue}{flags}"))),
        );
    }
}
