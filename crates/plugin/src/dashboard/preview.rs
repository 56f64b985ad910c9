//! The page of a replay that has not started: what it would do, problems first.

use super::context::RequestContext;
use super::edit::EditPanel;
use super::page::{Fragment, Page, render};
use super::problems::{self, ProblemPanel};
use super::view::{self, LinkedNote};
use super::{actions, events, messages};
use crate::api::{Permission, QueueView, status, version};
use crate::args::OffsetRange;
use crate::failure::{Failure, unless_forbidden};
use crate::views::offer::{ProposedTolerance, stop_condition};
use crate::views::{
    approval, open,
    problems::{filter_report, recent_failure},
    settlement, text, uncertain,
};
use askama::Template;
use jiff::SignedDuration;
use redrive_api::dlq_query::GroupsQuestion;
use redrive_api::{
    DLQReplay, DLQReplaySpec, KeyHash, Operation, Partitioning, Preview, Selection, Strategy,
};

const SAMPLE_SIZE: usize = 5;
/// A selection of up to this many messages is listed in full.
const MAX_LISTED: usize = 10;

#[derive(Template)]
#[template(path = "preview.html")]
struct PreviewPage<'a> {
    context: &'a RequestContext,
    replay: &'a DLQReplay,
    token: &'a str,
    /// The label of the start button, such as `Replay 12 messages to orders`.
    action_label: String,
    intent: Operation,
    problems: Vec<ProblemPanel>,
    /// `None` unless it is for a replay.
    edit: Option<EditPanel>,
    delay: Option<String>,
    /// Why the start button is disabled.
    disabled_reason: Option<String>,
    preview_denial: Option<String>,
    properties: Vec<(&'static str, String)>,
    settings: [SettingField; 8],
    partitioning: Partitioning,
    /// Whether the replay bypasses the queue's replay topic. `None` if the queue has none.
    to_source: Option<bool>,
    key_hash: KeyHash,
    recent_failure: Option<String>,
    filter_notes: Vec<String>,
    received: Option<Received>,
    /// Whether the selection takes messages that consumers may have processed already.
    resends_unconfirmed: bool,
    needs_approval: bool,
    /// How many open messages are not selected, and the URL of the queue.
    others: Option<LinkedNote>,
    sample: SampleSection<'a>,
    /// The version of the fragment that counts newer messages. `None` if there cannot be any.
    newer_version: Option<String>,
    start_url: String,
    reserve_url: Option<String>,
    preview_again_url: String,
    commands: [String; 1],
}

struct SettingField {
    name: &'static str,
    label: &'static str,
    value: String,
}

struct SampleSection<'a> {
    heading: &'static str,
    /// The sources of the listed messages, which need no permission to read messages.
    sources: Vec<&'a str>,
    /// The URL of the fragment that lists them. `None` if the user may not read messages.
    url: Option<String>,
}

/// Selected messages that the group has received through another group's replay.
struct Received {
    count: String,
    replay: String,
    dismiss_url: String,
    denial: Option<String>,
}

pub async fn page(
    context: &RequestContext,
    replay: &DLQReplay,
    preview: &Preview,
) -> Result<Page, Failure> {
    let cluster = &context.cluster;
    let spec = &replay.spec;
    let intent = if spec.reopen {
        Operation::Reopen
    } else {
        actions::intent(&context.params)
    };
    let name = &spec.dlq_ref;
    let sends_nothing = intent != Operation::Replay;
    let (start_denial, preview_denial, dismiss_denial, read_denial, queue) = tokio::try_join!(
        start_denial(context, spec, intent),
        context.missing_permission(Permission::Preview, name),
        context.missing_permission(Permission::Dismiss, name),
        context.missing_permission(Permission::ReadMessages, name),
        async { unless_forbidden(cluster.queue(name).await) }
    )?;
    let problems = problems::list(spec, preview, intent);
    let outdated = version::ensure_spec_applied(replay)
        .err()
        .map(|failure| failure.message);
    let can_read = read_denial.is_none();
    let target = spec.target.clone().unwrap_or_default();
    let delay = if sends_nothing {
        None
    } else {
        cluster.delay_warning(spec).await?
    };
    let preview_again_url = actions::url(replay, "again", intent);
    let edit = if sends_nothing {
        None
    } else {
        Some(EditPanel::new(context, replay, preview, preview_again_url.clone()).await?)
    };
    let has_auto_replay = queue
        .as_ref()
        .is_some_and(|queue| queue.auto_replay_policy().is_some());
    let reserves = has_auto_replay && start_denial.is_none();
    let page = PreviewPage {
        reserve_url: reserves.then(|| actions::url(replay, "reserve", intent)),
        context,
        replay,
        token: &preview.token,
        action_label: action_label(replay, &cluster.queue_of(replay).label(), preview, intent),
        intent,
        disabled_reason: start_denial
            .or(outdated)
            .or_else(|| disabled_reason(preview, &problems).map(String::from)),
        commands: [cluster.command(&start_command(&context.name, preview, &problems, intent))],
        problems,
        delay: delay.map(|warning| cluster.with_connection_flags(&warning)),
        preview_denial,
        properties: properties(spec, preview, intent, queue.as_ref()),
        settings: settings(spec),
        partitioning: target.partitioning,
        to_source: (target.to_source || preview.replay_topic.is_some()).then_some(target.to_source),
        key_hash: target.key_hash.unwrap_or(KeyHash::Murmur2),
        recent_failure: recent_failure(preview, intent),
        filter_notes: view::filter_notes(filter_report(preview).as_ref()),
        received: if sends_nothing {
            None
        } else {
            received(replay, preview, dismiss_denial)
        },
        resends_unconfirmed: !sends_nothing
            && spec
                .selection
                .as_ref()
                .is_some_and(|selection| selection.unconfirmed),
        needs_approval: cluster.needs_approval(spec, intent).await?,
        others: others(preview).map(|text| LinkedNote {
            text,
            url: context.queue_path_of(replay),
        }),
        sample: sample(&context.queue_path_of(replay), spec, preview, can_read),
        newer_version: if can_read {
            newer_version(queue.as_ref(), preview)
        } else {
            None
        },
        start_url: actions::url(replay, "start", intent),
        preview_again_url,
        edit,
    };
    Page::new(
        &format!("{}?", page.action_label),
        events::url_for_replay(cluster, replay),
        &page,
    )
}

async fn start_denial(
    context: &RequestContext,
    spec: &DLQReplaySpec,
    intent: Operation,
) -> Result<Option<String>, Failure> {
    let queue = &spec.dlq_ref;
    if intent == Operation::Replay
        && spec.edit.is_some()
        && let Some(denial) = context.missing_permission(Permission::Edit, queue).await?
    {
        return Ok(Some(denial));
    }
    context
        .missing_permission(Permission::for_action(intent.action(), spec), queue)
        .await
}

fn action_label(replay: &DLQReplay, queue: &str, preview: &Preview, intent: Operation) -> String {
    if intent != Operation::Replay {
        let verb = if intent == Operation::Reopen {
            "Reopen"
        } else {
            "Dismiss"
        };
        return format!("{verb} {} of {queue}", view::messages(preview.messages));
    }
    let edited = preview
        .edit
        .as_ref()
        .map(|edit| format!(", {} edited", text::number(edit.changed)));
    // If no message can be sent, the button is disabled and names all of them.
    let sendable = view::messages(
        preview
            .sendable
            .filter(|count| *count > 0)
            .unwrap_or(preview.messages),
    );
    format!(
        "Replay {sendable}{}{}",
        view::to_topics(&view::targets(replay)),
        edited.unwrap_or_default()
    )
}

fn start_command(
    name: &str,
    preview: &Preview,
    problems: &[ProblemPanel],
    intent: Operation,
) -> String {
    let action = match intent {
        Operation::Dismiss => " --dismiss",
        Operation::Reopen => " --reopen",
        Operation::Preview | Operation::Replay => "",
    };
    let flags = problems::as_flags(problems);
    format!("start {name}{}{action}{flags}", preview.token_flag())
}

fn received(replay: &DLQReplay, preview: &Preview, denial: Option<String>) -> Option<Received> {
    let received = preview.received.as_ref()?;
    Some(Received {
        count: view::messages(received.messages),
        replay: received.replay.clone(),
        dismiss_url: actions::url(replay, "received", Operation::Dismiss),
        denial,
    })
}

fn sample<'a>(
    queue_path: &str,
    spec: &DLQReplaySpec,
    preview: &'a Preview,
    can_read: bool,
) -> SampleSection<'a> {
    let is_complete = preview.messages <= MAX_LISTED.min(preview.sample.len()) as i64;
    let entries = preview
        .sample
        .iter()
        .take(if is_complete { MAX_LISTED } else { SAMPLE_SIZE });
    let dead_letters = entries.clone().map(|entry| (entry.partition, entry.offset));
    SampleSection {
        heading: if is_complete {
            "Selected messages"
        } else {
            "Some of the messages"
        },
        sources: entries
            .filter_map(|entry| entry.origin.as_deref().or(entry.source.as_deref()))
            .collect(),
        url: if can_read {
            messages::sample_url(queue_path, dead_letters, spec.selection.as_ref())
        } else {
            None
        },
    }
}

fn newer_version(queue: Option<&QueueView>, preview: &Preview) -> Option<String> {
    // A new dead letter can have an old timestamp then.
    if queue?.has_original_timestamps() {
        return Some(format!(
            "{} {:?}",
            queue?.backlog()?.messages,
            queue?.open_count()
        ));
    }
    let newest = queue?.newest_time()?;
    (newest >= preview.evaluation_time.0).then(|| newest.to_string())
}

fn others(preview: &Preview) -> Option<String> {
    let others = open::others(preview.other_open?);
    Some(match preview.other_unconfirmed {
        Some(count @ 1..) => format!(
            "{others} That includes {} unconfirmed.",
            text::number(count)
        ),
        _ => others,
    })
}

fn disabled_reason(preview: &Preview, problems: &[ProblemPanel]) -> Option<&'static str> {
    if preview.messages == 0 {
        return Some("No open messages match.");
    }
    problems
        .iter()
        .any(ProblemPanel::is_unresolvable)
        .then_some("Fix the blocking problem first, then refresh the preview.")
}

fn properties(
    spec: &DLQReplaySpec,
    preview: &Preview,
    intent: Operation,
    queue: Option<&QueueView>,
) -> Vec<(&'static str, String)> {
    let mut scanned = view::selection_properties(spec, preview);
    scanned.push(("Previewed", view::ago(preview.taken_at.0)));
    if intent != Operation::Replay {
        let effect = if intent == Operation::Reopen {
            format!(
                "Each returns to the state that it had. {}.",
                preview.reopening.unwrap_or_default().notes().join(". ")
            )
        } else {
            "They stop counting as open. You can reopen them until retention deletes their dead \
             letters."
                .into()
        };
        return [("Effect", effect)].into_iter().chain(scanned).collect();
    }
    let rate = i64::from(spec.messages_per_second);
    let min_duration = text::duration(SignedDuration::from_secs(
        (preview.messages / rate.max(1)).max(1),
    ));
    let consumers = preview
        .targets
        .iter()
        .take(SAMPLE_SIZE)
        .map(|target| format!("{} on topic {}", target.live_consumers, target.topic));
    let found = preview
        .found_originals
        .map(|count| format!("{} found by value", text::counted(count, "original")));
    let tolerance = match queue.and_then(ProposedTolerance::of) {
        Some(proposal) => format!("{}. {}", view::tolerance(spec), proposal.reason()),
        None => view::tolerance(spec),
    };
    let sending = [
        ("Source", found.unwrap_or_default()),
        ("Steps", steps(spec, preview.messages)),
        (
            "Result",
            preview
                .settlement
                .map(settlement::in_preview)
                .unwrap_or_default()
                .into(),
        ),
        ("Tolerance", tolerance),
        ("Partitioning", partitioning(spec)),
        (
            "Rate",
            format!(
                "Up to {} per second, so about {min_duration} or longer",
                text::number(rate)
            ),
        ),
        ("Consumers", consumers.collect::<Vec<_>>().join(", ")),
        (
            "Originals",
            if spec.edit.is_some() {
                "Closed once the edit is sent. The ledger records who edited."
            } else {
                ""
            }
            .into(),
        ),
        ("Other allowed groups", spec.allow_other_readers.join(", ")),
        (
            "Paused",
            if spec.suspend {
                "The replay starts paused and must be resumed."
            } else {
                ""
            }
            .into(),
        ),
    ];
    sending.into_iter().chain(scanned).collect()
}

fn steps(spec: &DLQReplaySpec, messages: i64) -> String {
    let sizes: Vec<_> = status::planned_steps(spec, messages)
        .take(4)
        .map(text::number)
        .collect();
    let then = match sizes.as_slice() {
        [] | [_] => return "All in one step".into(),
        [_, second, third, _] => format!("{second}, {third} and so on"),
        [_, rest @ ..] => rest.join(" and "),
    };
    let limit = stop_condition(spec.canary.max_returned, messages);
    format!(
        "{} first, then {then}. If {limit}, nothing more is sent.",
        sizes[0]
    )
}

fn partitioning(spec: &DLQReplaySpec) -> String {
    match &spec.target {
        Some(target) if target.partitioning == Partitioning::Key => {
            format!(
                "By key, with {:?}",
                target.key_hash.unwrap_or(KeyHash::Murmur2)
            )
        }
        _ => String::new(),
    }
}

/// Returns the fields under "Replay settings".
fn settings(spec: &DLQReplaySpec) -> [SettingField; 8] {
    let target = spec.target.clone().unwrap_or_default();
    let limit = spec
        .selection
        .as_ref()
        .and_then(|selection| selection.limit);
    [
        SettingField {
            name: "tolerate",
            label: "Tolerate",
            value: spec.canary.max_returned.to_string(),
        },
        SettingField {
            name: "to",
            label: "Target topic",
            value: target.topic.unwrap_or_default(),
        },
        SettingField {
            name: "group",
            label: if spec.dlq_ref.kind.is_default() {
                "Target share group"
            } else {
                "Target group"
            },
            value: target.group_id.unwrap_or_default(),
        },
        SettingField {
            name: "limit",
            label: "Message limit",
            value: limit.map(|limit| limit.to_string()).unwrap_or_default(),
        },
        SettingField {
            name: "pace",
            label: "Messages per second",
            value: spec.messages_per_second.to_string(),
        },
        SettingField {
            name: "first-step",
            label: "First step",
            value: spec.canary.initial_step_size.to_string(),
        },
        SettingField {
            name: "max-step",
            label: "Largest step",
            value: spec.canary.max_step_size.to_string(),
        },
        SettingField {
            name: "step-timeout",
            label: "Step timeout",
            value: format!("{}s", spec.canary.step_timeout_seconds),
        },
    ]
}

#[derive(Template)]
#[template(
    ext = "html",
    source = r#"<p>{% if let Some(count) = count %}<b>{{ count }} new since the preview,</b> and not part of it.{% endif %}</p>"#
)]
struct Newer {
    count: Option<String>,
}

/// Counts the matching messages that arrived after the preview.
pub async fn newer(context: RequestContext) -> Fragment {
    let replay = context.cluster.replay(&context.name).await?;
    let bounds = status::preview(&replay)
        .into_iter()
        .flat_map(|preview| &preview.bounds)
        .filter(|bound| bound.until > 0);
    let scanned = bounds
        .map(|bound| {
            OffsetRange {
                partition: bound.partition,
                first: 0,
                last: bound.until - 1,
            }
            .ranges()
        })
        .collect();
    let selection = Selection {
        exclude_offsets: scanned,
        limit: None,
        ..replay.spec.selection.clone().unwrap_or_default()
    };
    let question = GroupsQuestion {
        selection: Some(selection),
        ..GroupsQuestion::default()
    };
    let result = context
        .cluster
        .query_pages(&replay.spec.dlq_ref, question)
        .await?;
    let count = result.answer.unwrap_or_default().messages;
    let more = result.cursor.map_or("", |_| " or more");
    render(&Newer {
        count: (count > 0).then(|| text::number(count.cast_signed()) + more),
    })
}
