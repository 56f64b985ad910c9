//! From a wish to a replay: a preview, a question, and then exactly what was shown.

use super::follow::{self, Interrupt};
use super::{Exit, Session, control, preview};
use crate::api::{Cluster, OPERATOR_TIMEOUT, queue, status};
use crate::args::{Consent, Decisions, Dismiss, Filters, Rest, Start, Wish};
use crate::failure::{Failure, FailureKind, unless_forbidden};
use crate::format::terminal::{self, Live, Page, Stream, Tone};
use crate::format::text::{counted, sentence};
use jiff::Timestamp;
use kube::ResourceExt;
use redrive_api::outcome::Reason;
use redrive_api::{Action, DLQReplay, DLQReplaySpec};
use std::time::{Duration, Instant};

/// While a preview takes long: between two looks whether the operator is there at all.
const PING: Duration = Duration::from_secs(5);

pub async fn preview(session: &Session, wish: &Wish) -> Result<Exit, Failure> {
    let cluster = &session.cluster;
    let made = cluster.create_preview(spec_of(cluster, wish).await?).await?;
    let taken = Interrupt::listen().or(previewed(cluster, made.clone())).await;
    if !matches!(&taken, Some(Ok(taken)) if preview::open(taken).is_some()) {
        discard(cluster, &made).await?;
    }
    let Some(taken) = taken.transpose()? else { return given_up() };
    warn_of_delay(cluster, &taken).await?;
    session.printer.print_object(&preview::offer(cluster, &taken), &taken)?;
    Ok(if preview::open(&taken).is_some_and(|found| !status::is_blocked(found)) {
        Exit::Good
    } else {
        Exit::of(&taken)
    })
}

pub async fn replay(session: &Session, wish: &Wish, consent: Consent) -> Result<Exit, Failure> {
    launch_new(session, spec_of(&session.cluster, wish).await?, Action::Replay, consent).await
}

pub async fn dismiss(session: &Session, asked: &Dismiss) -> Result<Exit, Failure> {
    let mut spec = selecting(&session.cluster, &asked.queue.name, &asked.filters).await?;
    Decisions { reason: asked.reason.clone(), ..Decisions::default() }.apply(&mut spec);
    launch_new(session, spec, Action::Dismiss, asked.consent).await
}

pub async fn rest(session: &Session, asked: &Rest) -> Result<Exit, Failure> {
    let (cluster, is_replay) = (&session.cluster, |one: &DLQReplay| one.spec.action == Action::Replay);
    let earlier = control::find_among(cluster, &asked.replay.name, is_replay).await?;
    let queue = &earlier.spec.dlq_ref.name;
    let (spec, show) = (cluster.rest(&earlier).await?, cluster.command(&format!("show {queue}")));
    if let uncertain @ 1.. = status::progress(&earlier).uncertain {
        let name = earlier.name_any();
        let told = format!(
            "{name} was cut off while sending {}. The rest does NOT send those. See what is open:\n  {show}",
            counted(uncertain, "message")
        );
        Stream::Err.show(Page::new().toned(Tone::Warning, told))?;
    }
    let Some(mut spec) = spec else {
        let told = format!("{} has left nothing to send. Other messages may be open:\n  {show}", earlier.name_any());
        return session.printer.print_object(Page::new().text(told), &earlier).map(|()| Exit::Good);
    };
    let told = format!("The rest of {}: what it left, and what came back from it.", earlier.name_any());
    session.printer.stream().show(Page::new().text(told))?;
    if earlier.spec.selection.as_ref().is_some_and(|selection| selection.include_replayed) {
        let list = cluster.command(&format!("messages {queue} --include-replayed"));
        let told = format!(
            "It also chose messages that were dismissed or replayed before. The rest does NOT send those. To choose them again:\n  {list}"
        );
        session.printer.stream().show(Page::new().toned(Tone::Warning, told))?;
    }
    asked.steps.apply(&mut spec);
    asked.decisions.apply(&mut spec);
    launch_new(session, spec, earlier.spec.action, asked.consent).await
}

pub async fn start(session: &Session, asked: &Start) -> Result<Exit, Failure> {
    let found = session.cluster.replay(&asked.name).await?;
    let decided = session.cluster.decide(&found, &asked.decisions).await?;
    let launch = Launch {
        session,
        action: if asked.dismiss { Action::Dismiss } else { Action::Replay },
        consent: Consent { yes: asked.consent.yes || asked.token.is_some(), ..asked.consent },
        token: asked.token.as_deref(),
        decisions: &asked.decisions,
        is_own: false,
    };
    launch.run(decided).await
}

async fn selecting(cluster: &Cluster, queue: &str, filters: &Filters) -> Result<DLQReplaySpec, Failure> {
    let selection = filters.selection(Timestamp::now())?;
    cluster.queue(queue).await?;
    Ok(DLQReplaySpec { selection, ..DLQReplaySpec::preview_of(queue) })
}

async fn spec_of(cluster: &Cluster, wish: &Wish) -> Result<DLQReplaySpec, Failure> {
    let mut spec = selecting(cluster, &wish.queue.name, &wish.filters).await?;
    spec.target = wish.destination.target();
    wish.steps.apply(&mut spec);
    wish.decisions.apply(&mut spec);
    Ok(spec)
}

async fn launch_new(session: &Session, spec: DLQReplaySpec, action: Action, consent: Consent) -> Result<Exit, Failure> {
    let made = session.cluster.create_preview(spec).await?;
    Launch { session, action, consent, token: None, decisions: &Decisions::default(), is_own: true }.run(made).await
}

struct Launch<'a> {
    session: &'a Session,
    action: Action,
    consent: Consent,
    /// Of a preview that the user has seen before.
    token: Option<&'a str>,
    decisions: &'a Decisions,
    /// Whether this command made the preview. Then it removes it again unless it is started.
    is_own: bool,
}

enum Answer {
    Go { preview: Box<DLQReplay>, token: String },
    Declined,
    Impossible(Exit),
}

impl Launch<'_> {
    async fn run(&self, object: DLQReplay) -> Result<Exit, Failure> {
        let interrupt = Interrupt::listen();
        let answer = interrupt.or(self.ask(object.clone())).await.unwrap_or(Ok(Answer::Declined));
        if self.is_own && !matches!(answer, Ok(Answer::Go { .. })) {
            discard(&self.session.cluster, &object).await?;
        }
        match answer? {
            Answer::Go { preview, token } => self.go(&preview, &token, &interrupt).await,
            Answer::Declined => given_up(),
            Answer::Impossible(exit) => Ok(exit),
        }
    }

    async fn ask(&self, object: DLQReplay) -> Result<Answer, Failure> {
        let Session { cluster, printer, .. } = self.session;
        // What blocked an older preview may be mended by now. The operator looks again before it sends.
        let is_binding = !status::is_previewed(&object) && self.action == Action::Replay;
        let taken = previewed(cluster, object).await?;
        let mut page = preview::tell(cluster, &taken, self.action);
        let Some(shown) = preview::open(&taken).filter(|shown| !(is_binding && status::is_blocked(shown))) else {
            return printer.print_object(&page, &taken).map(|()| Answer::Impossible(Exit::of(&taken)));
        };
        if self.action == Action::Replay && status::is_blocked(shown) {
            page.text("The operator looks again at the start. If it is still blocked, nothing is sent.");
        }
        if self.action == Action::Replay {
            warn_of_delay(cluster, &taken).await?;
        }
        // Who is asked has to see the preview, also with stdout in a file.
        let stream = if self.consent.yes || Stream::Out.is_terminal() { printer.stream() } else { Stream::Err };
        stream.show(&page)?;
        let token = self.token.unwrap_or(&shown.token).to_owned();
        cluster.rehearse_start(&taken, &token, self.action, self.decisions).await?;
        let question = preview::question(&taken.spec, shown, self.action);
        match self.consent.yes || terminal::confirm(stream, &question).await? {
            true => stream.show(Page::new().gap()).map(|()| Answer::Go { preview: taken.into(), token }),
            false => Ok(Answer::Declined),
        }
    }

    async fn go(&self, preview: &DLQReplay, token: &str, interrupt: &Interrupt) -> Result<Exit, Failure> {
        // Ctrl-C waits for this answer: else nobody would know whether it has started.
        let started = self.session.cluster.start(preview, token, self.action, self.decisions).await?;
        match self.consent.no_wait {
            true => follow::conclude(self.session, &started).map(|_| Exit::Good),
            false => follow::follow(self.session, started, Duration::ZERO, self.consent.timeout, interrupt).await,
        }
    }
}

async fn warn_of_delay(cluster: &Cluster, preview: &DLQReplay) -> Result<(), Failure> {
    let found = unless_forbidden(cluster.queue(&preview.spec.dlq_ref.name).await)?;
    let Some(why) = found.as_ref().and_then(queue::delay) else { return Ok(()) };
    Stream::Err.show(Page::new().toned(Tone::Warning, format!("Warning: {}", cluster.retold(&why))))
}

fn given_up() -> Result<Exit, Failure> {
    Stream::Err.show(Page::new().gap().text("Nothing was changed.")).map(|()| Exit::Otherwise)
}

/// A further Ctrl-C leaves the preview to its time to live.
async fn discard(cluster: &Cluster, preview: &DLQReplay) -> Result<(), Failure> {
    Interrupt::listen().or(cluster.discard(preview)).await.unwrap_or(Ok(()))
}

/// A large preview and a missing operator are equally silent. Only a question tells them apart.
async fn previewed(cluster: &Cluster, object: DLQReplay) -> Result<DLQReplay, Failure> {
    let (queue, mut live) = (object.spec.dlq_ref.name.clone(), Live::on(Stream::Err));
    if Stream::Err.can_draw() {
        live.show(Page::new().text("Taking the preview."))?;
    }
    let taken = tokio::select! {
        taken = wait_for_preview(cluster, object, &mut live) => taken,
        failure = until_silent(cluster, &queue) => Err(failure),
    };
    live.clear().and(taken)
}

async fn wait_for_preview(cluster: &Cluster, mut object: DLQReplay, live: &mut Live) -> Result<DLQReplay, Failure> {
    let mut held_since = None;
    while !status::is_previewed(&object) {
        if matches!(
            status::reason(&object),
            Some(Reason::WaitingForDLQ | Reason::DLQNotReady | Reason::KafkaUnreachable)
        ) {
            let why = sentence(&cluster.retold(status::message(&object)));
            if held_since.get_or_insert_with(Instant::now).elapsed() > OPERATOR_TIMEOUT {
                return Err(Failure::new(format!("{why}\nGave up waiting. Nothing was changed.")));
            }
            live.show(Page::new().text(why))?;
        }
        object = cluster.changed(&object).await?;
    }
    Ok(object)
}

async fn until_silent(cluster: &Cluster, queue: &str) -> Failure {
    loop {
        tokio::time::sleep(PING).await;
        if let Err(failure @ Failure { kind: FailureKind::Unavailable, .. }) = cluster.ping(queue).await {
            return failure;
        }
    }
}
