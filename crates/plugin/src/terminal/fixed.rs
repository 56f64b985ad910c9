//! `replay --fixed`: one table and one question for several queues, and then one replay after another.

use super::launch::{prompt_stream, report_aborted, shows_payloads};
use super::previewing::discard;
use super::{Exit, Session, follow, hints};
use crate::api::{QueueView, Scope, object_json, qualified_name, status};
use crate::args::{Overrides, ReplayArgs};
use crate::failure::Failure;
use crate::fixed::{self, Previewer};
use crate::signals::Interrupt;
use crate::terminal::{Column::*, LiveView, Page, Stream, Table, Tone, can_prompt, confirm};
use crate::views::fixed::{FixedOffer, NOTHING_IS_FIXED, awaits_evidence, question, result};
use crate::views::{self, text::number};
use jiff::Timestamp;
use kube::ResourceExt;
use redrive_api::dlq_query::WhyAnswer;
use redrive_api::{DLQReplay, DLQReplaySpec};
use serde_json::{Value, json};
use std::time::{Duration, Instant};

/// The time between two analyses while waiting for evidence, which no object reports.
const POLL_INTERVAL: Duration = Duration::from_secs(10);
const DELETED: &str = "Its replay was deleted.";
/// The exit code is that of the first of these that any queue has.
const EXITS: [Exit; 5] = [
    Exit::Error,
    Exit::Returned,
    Exit::StillRunning,
    Exit::NeedsUser,
    Exit::Incomplete,
];

/// What became of a queue's preview.
enum QueueResult {
    NotStarted,
    Started(Box<DLQReplay>),
    Deleted,
    Failed(String),
}

pub async fn replay(session: &Session, args: &ReplayArgs) -> Result<Exit, Failure> {
    validate(session, args)?;
    let queues = queues(session, args).await?;
    let mut live = LiveView::on(Stream::Err);
    let analyses = await_evidence(session, &queues, args.wait, &mut live).await?;

    // A pipeline that is stopped must not leave messages reserved.
    let interrupt = if args.script.yes {
        Interrupt::listen_with_sigterm()
    } else {
        Interrupt::listen()
    };
    let customize = |spec: &mut DLQReplaySpec| {
        args.flags.steps.apply(spec);
        args.flags.overrides.apply(spec);
    };
    let previewer = Previewer {
        cluster: &session.cluster,
        shows_payloads: shows_payloads(session, args.script),
        customize: &customize,
        interrupt: Some(&interrupt),
    };
    let offers = previewer.offers(&queues, analyses).await;
    live.clear()?;

    let is_confirmed = interrupt
        .race(ask(session, args, &offers))
        .await
        .unwrap_or(Ok(false));
    let mut results = Vec::from_iter(offers.iter().map(|_| QueueResult::NotStarted));
    let mut ran = Ok(());
    if matches!(is_confirmed, Ok(true)) {
        ran = run(session, args, &offers, &mut results, &interrupt).await;
    }
    for (offer, result) in offers.iter().zip(&results) {
        if let (Some(preview), QueueResult::NotStarted) = (&offer.preview, result) {
            discard(&session.cluster.in_namespace(&offer.namespace), preview).await?;
        }
    }
    ran?;
    if !is_confirmed? {
        return report_aborted();
    }
    report(session, &offers, &results)
}

fn validate(session: &Session, args: &ReplayArgs) -> Result<(), Failure> {
    let flags = &args.flags;
    let Overrides {
        skip_unsendable,
        allow_inexact_copies,
        allow_uncommitted,
        ref allow,
        ref trust_source,
        ..
    } = flags.overrides;
    let refusals = [
        (
            session.scope == Scope::AllNamespaces && args.script.yes,
            "-A with --yes would send other teams' messages unseen. Name the namespace with -n.",
        ),
        (
            flags.filters.selection(Timestamp::now())?.is_some(),
            "--fixed chooses the messages itself. Remove the filters, or remove --fixed.",
        ),
        (
            flags.edit.to_edit()?.is_some() || flags.target.target().is_some(),
            "--fixed sends messages unchanged, to their usual topic. For an edit or another \
             target, remove --fixed.",
        ),
        (
            skip_unsendable
                || allow_inexact_copies
                || allow_uncommitted
                || !allow.is_empty()
                || !trust_source.is_empty(),
            "--fixed leaves out every message that needs your consent. To give it, remove --fixed.",
        ),
        (
            args.wait.is_some()
                && !args.script.yes
                && !can_prompt(prompt_stream(session, args.script)),
            "There is no terminal for the question after the wait. Add --yes to skip it.",
        ),
        (
            args.script.no_wait,
            "--fixed starts each replay after the one before, so it has to wait. Remove --no-wait.",
        ),
    ];
    match refusals.into_iter().find(|(applies, _)| *applies) {
        Some((_, message)) => Err(Failure::new(message)),
        None => Ok(()),
    }
}

async fn queues(session: &Session, args: &ReplayArgs) -> Result<Vec<QueueView>, Failure> {
    let cluster = &session.cluster;
    if let Some(name) = &args.name {
        let mut queues = vec![cluster.find_queue(name).await?];
        queues.retain(|queue| !queue.awaits_topic());
        return Ok(queues);
    }
    let mut queues = cluster.queues(session.scope).await?;
    // A pipeline with a mistyped namespace must not pass.
    if queues.is_empty() {
        return Err(Failure::new(match session.scope {
            Scope::AllNamespaces => "There are no queues in this cluster.".into(),
            Scope::Namespace => format!(
                "There are no queues in namespace {}. Name another with -n.",
                cluster.namespace
            ),
        }));
    }
    queues.retain(fixed::may_have_messages);
    fixed::sort(&mut queues);
    Ok(queues)
}

async fn await_evidence(
    session: &Session,
    queues: &[QueueView],
    seconds: Option<i32>,
    live: &mut LiveView,
) -> Result<Vec<Result<WhyAnswer, Failure>>, Failure> {
    let deadline = Instant::now() + to_duration(seconds.unwrap_or(0));
    if Stream::Err.can_redraw() {
        live.show(Page::new().text("Checking what is fixed."))?;
    }
    loop {
        let analyses = fixed::analyze(&session.cluster, queues).await;
        let undecided = queues
            .iter()
            .zip(&analyses)
            .filter(|(_, analysis)| analysis.as_ref().is_ok_and(awaits_evidence));
        let names = Vec::from_iter(undecided.map(|(queue, _)| queue.name()));
        let time_left = deadline.saturating_duration_since(Instant::now());
        if names.is_empty() || time_left.is_zero() {
            return Ok(analyses);
        }
        live.show(Page::new().text(format!(
            "Waiting for evidence of a fix in {}.",
            names.join(", ")
        )))?;
        tokio::time::sleep(POLL_INTERVAL.min(time_left)).await;
    }
}

fn to_duration(seconds: i32) -> Duration {
    Duration::from_secs(seconds.unsigned_abs().into())
}

fn label(session: &Session, offer: &FixedOffer) -> String {
    match session.scope {
        Scope::AllNamespaces => format!("{}/{}", offer.namespace, offer.queue.label()),
        Scope::Namespace => offer.queue.label(),
    }
}

async fn ask(session: &Session, args: &ReplayArgs, offers: &[FixedOffer]) -> Result<bool, Failure> {
    let stream = prompt_stream(session, args.script);
    let or_dash = |text: String| if text.is_empty() { "-".into() } else { text };
    let rows = offers.iter().map(|offer| {
        let causes = if offer.messages() > 0 {
            offer.causes.join("; ")
        } else {
            String::new()
        };
        [
            label(session, offer),
            number(offer.messages()),
            or_dash(causes),
            or_dash(offer.left().describe()),
        ]
    });
    let mut page = Page::new();
    if !offers.is_empty() {
        let columns = [
            Name("QUEUE"),
            Number("SEND"),
            Text("LOOKS FIXED"),
            Name("STAYS OPEN"),
        ];
        page.table(Table::new(columns, rows, session.printer.is_wide()));
    }
    for offer in offers {
        if offer.needs_approval && offer.preview.is_some() {
            page.text(format!(
                "{} is sent only once a second person has approved it.",
                label(session, offer)
            ));
        }
        let Some(obstacle) = &offer.obstacle else {
            continue;
        };
        let cluster = session.cluster.in_namespace(&offer.namespace);
        let obstacle = cluster.with_connection_flags(obstacle);
        page.colored(
            Tone::Warning,
            format!("{} is passed over. {obstacle}", label(session, offer)),
        );
    }
    stream.show(&page)?;
    match question(offers) {
        Some(question) if !args.script.yes => confirm(stream, &format!("{question}?")).await,
        _ => Ok(true),
    }
}

/// Stops at Ctrl-C or the timeout, which leave the current replay running.
async fn run(
    session: &Session,
    args: &ReplayArgs,
    offers: &[FixedOffer],
    results: &mut [QueueResult],
    interrupt: &Interrupt,
) -> Result<(), Failure> {
    let started_at = Instant::now();
    for (offer, result) in offers.iter().zip(results) {
        let Some(preview) = &offer.preview else {
            continue;
        };
        let seconds_left = args
            .script
            .timeout
            .map(|seconds| seconds - started_at.elapsed().as_secs() as i32);
        if seconds_left.is_some_and(|left| left <= 0) || interrupt.race(async {}).await.is_none() {
            break;
        }

        let local = session.in_namespace(&offer.namespace);
        let token = status::preview(preview).map_or("", |preview| &preview.token);
        let started =
            match fixed::start(&local.cluster, preview, token, &Overrides::default()).await {
                Ok(started) => started,
                // The replay may have started anyway, so no other may.
                Err(failure) => {
                    *result = QueueResult::Failed(failure.message);
                    break;
                }
            };
        *result = QueueResult::Started(started.clone().into());
        let ended = follow::wait(&local, started, Duration::ZERO, seconds_left, interrupt).await?;
        *result = ended.map_or(QueueResult::Deleted, |replay| {
            QueueResult::Started(replay.into())
        });
        if !result.has_ended() {
            break;
        }
        if session.printer.is_text() {
            let mut page = Page::new();
            add_line(&mut page, session, offers, offer, result);
            session.printer.stream().show(&page)?;
        }
    }
    Ok(())
}

impl QueueResult {
    /// The line of such a replay is shown at once, before the next one starts.
    fn has_ended(&self) -> bool {
        match self {
            Self::NotStarted | Self::Failed(_) => false,
            Self::Started(replay) => Exit::for_replay(replay) != Exit::StillRunning,
            Self::Deleted => true,
        }
    }
}

fn add_line(
    page: &mut Page,
    session: &Session,
    offers: &[FixedOffer],
    offer: &FixedOffer,
    result: &QueueResult,
) {
    let widths = offers.iter().map(|offer| label(session, offer).len());
    let width = widths.max().unwrap_or(0);
    if let Some((tone, text)) = QueueLine::new(offer, result).text {
        page.colored_verbatim(tone, format!("{:width$}   {text}", label(session, offer)));
    }
}

fn report(
    session: &Session,
    offers: &[FixedOffer],
    results: &[QueueResult],
) -> Result<Exit, Failure> {
    let (mut page, mut advice) = (Page::new(), Page::new());
    let (mut exits, mut items, mut names) = (Vec::new(), Vec::new(), Vec::new());
    if question(offers).is_none() && offers.iter().all(|offer| offer.obstacle.is_none()) {
        page.text(NOTHING_IS_FIXED);
    }
    for (offer, outcome) in offers.iter().zip(results) {
        let line = QueueLine::new(offer, outcome);
        let label = label(session, offer);
        if !outcome.has_ended() {
            add_line(&mut page, session, offers, offer, outcome);
        }
        if let Some(words) = line.command {
            hints::add(
                &mut advice,
                &session.cluster.in_namespace(&offer.namespace),
                &[(&format!("For {label}"), words)],
            );
        }
        exits.push(line.exit);

        let replay = match outcome {
            QueueResult::Started(replay) => Some(&**replay),
            _ => None,
        };
        names.extend(replay.map(qualified_name));
        items.push(json!({
            "namespace": offer.namespace,
            "kind": offer.queue.kind,
            "name": offer.queue.name,
            "selected": offer.messages(),
            "leftOpen": offer.left(),
            "passedOver": match outcome {
                QueueResult::Failed(message) => Some(message.as_str()),
                QueueResult::Deleted => Some(DELETED),
                _ => offer.obstacle.as_deref(),
            },
            "replay": replay.map(object_json),
        }));
    }
    page.append(advice);
    session
        .printer
        .print(&page, &json!({"items": Value::from(items)}), names)?;
    Ok(EXITS
        .into_iter()
        .find(|exit| exits.contains(exit))
        .unwrap_or(Exit::Success))
}

/// One queue's part of the result.
struct QueueLine {
    text: Option<(Tone, String)>,
    /// The words of the command to go on with.
    command: Option<String>,
    exit: Exit,
}

impl QueueLine {
    fn new(offer: &FixedOffer, outcome: &QueueResult) -> Self {
        let warning = |text: &str| Some((Tone::Warning, text.to_owned()));
        let again = Some(format!("replay {} --fixed", offer.queue));
        let (text, command, exit) = match outcome {
            QueueResult::Started(replay) => {
                let (tone, text) = result(replay);
                let exit = Exit::for_replay(replay);
                let name = replay.name_any();
                let command = match exit {
                    Exit::Success => None,
                    _ if status::awaited_approval(replay).is_some() => {
                        Some(format!("approve {name}"))
                    }
                    _ => Some(format!("status {name}")),
                };
                let tone = if tone == views::Tone::Good {
                    Tone::Good
                } else {
                    Tone::Warning
                };
                (Some((tone, text)), command, exit)
            }
            QueueResult::Deleted => (warning(DELETED), None, Exit::Error),
            QueueResult::Failed(message) => (warning(message), None, Exit::Error),
            QueueResult::NotStarted if offer.has_failed => {
                (warning("passed over"), None, Exit::Error)
            }
            QueueResult::NotStarted if offer.obstacle.is_some() => (
                warning("passed over"),
                Some(format!("replay {}", offer.queue)),
                Exit::NeedsUser,
            ),
            QueueResult::NotStarted if offer.preview.is_some() => {
                (warning("not started"), again, Exit::Incomplete)
            }
            QueueResult::NotStarted if offer.left().held > 0 => (
                None,
                Some(format!("preview {}", offer.queue)),
                Exit::Success,
            ),
            QueueResult::NotStarted => (None, None, Exit::Success),
        };
        Self {
            text,
            command,
            exit,
        }
    }
}
