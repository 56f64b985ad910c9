//! Reads Kafka without an operator. Each group gets the queue that `create` would declare for it.

mod inference;
mod manifests;

pub use self::manifests::check_manifests;

use self::inference::{Inferred, infer};
use super::queue::QueueObject;
use super::sanitize;
use crate::args::{DIRECT_COMMANDS, DirectFlags, TypedName};
use crate::failure::Failure;
use futures::future::BoxFuture;
use futures::{StreamExt, stream};
use redrive_api::dlq_query::{DLQQuerySpec, DLQQueryStatus, DiscoverAnswer, DiscoverQuestion};
use redrive_api::text::counted;
use redrive_api::{Condition, DLQQuery, QueueKind};
use serde_json::{Value, json};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

const MAX_CONCURRENT_QUEUES: usize = 8;
/// A longer count goes on in the background, and a query that needs it waits for it.
const COUNT_TIMEOUT: Duration = Duration::from_secs(3);
const MAX_LISTED: usize = 5;

/// What the plugin needs of Redrive's core. The binary provides it, so that this crate does not
/// depend on the core. Each error is a message for the user.
pub trait KafkaReader: Send + Sync {
    /// Returns what every count leaves out, if anything.
    fn caveat(&self) -> Option<&str>;

    /// Fails if a broker cannot be reached.
    fn check_connection(&self) -> BoxFuture<'_, Result<(), String>>;

    /// Returns one page of groups, and how many follow it.
    fn discover(
        &self,
        question: DiscoverQuestion,
    ) -> BoxFuture<'_, Result<(DiscoverAnswer, usize), String>>;

    /// Makes a queue known to the others of its group or topic.
    fn declare(&self, manifest: &Value) -> Result<(), String>;

    /// Returns the queue with a status, and lets queries name it.
    fn observe(&self, manifest: Value, count_for: Duration)
    -> BoxFuture<'_, Result<Value, String>>;

    /// Returns the condition `Verified` that the operator would give the queue.
    fn verify(&self, manifest: Value) -> BoxFuture<'_, Result<Condition, String>>;

    fn answer(&self, query: DLQQuerySpec) -> BoxFuture<'_, DLQQueryStatus>;
}

pub type ConnectKafka = fn(&DirectFlags) -> BoxFuture<'_, Result<Box<dyn KafkaReader>, String>>;

pub(super) struct DirectSource {
    reader: Box<dyn KafkaReader>,
    flags: DirectFlags,
    report: Mutex<Report>,
}

#[derive(Default)]
struct Report {
    progress: Option<String>,
    /// What the answers may lack, and why.
    omissions: Vec<String>,
    has_queues: bool,
}

impl DirectSource {
    pub async fn connect(flags: &DirectFlags, connect: ConnectKafka) -> Result<Self, Failure> {
        Ok(Self {
            reader: connect(flags).await.map_err(failure)?,
            flags: flags.clone(),
            report: Mutex::default(),
        })
    }

    pub async fn queues(&self) -> Result<Vec<QueueObject>, Failure> {
        let mut inferred = self.infer_all().await?;
        let (mut queues, total) = (Vec::new(), inferred.queues.len());
        let observations = std::mem::take(&mut inferred.queues)
            .into_iter()
            .map(|queue| {
                let group = queue["spec"]["groupId"]
                    .as_str()
                    .unwrap_or_default()
                    .to_owned();
                async move { (group, self.observe(queue, COUNT_TIMEOUT).await) }
            });
        let mut results =
            stream::iter(Vec::from_iter(observations)).buffered(MAX_CONCURRENT_QUEUES);
        while let Some((group, result)) = results.next().await {
            match result {
                Ok(queue) => queues.push(queue),
                Err(failure) => inferred.skipped.push((group, failure.message)),
            }
            self.report().progress = Some(format!("Counted {} of {total} queues.", queues.len()));
        }
        // An outage would otherwise pass for slow counts, or for queues that may not be read.
        self.reader.check_connection().await.map_err(failure)?;

        self.report().omissions = omissions(&inferred);
        if queues.is_empty() {
            let omissions = std::mem::take(&mut self.report().omissions).join("\n");
            let found = "No dead letters were found in the groups and topics that this Kafka user may read.";
            return Err(Failure::new(format!("{found}\n{omissions}").trim()));
        }
        Ok(queues)
    }

    /// Finds the queue of a group, or else the one that has this name in the list or as its topic.
    pub async fn queue(&self, typed: &TypedName) -> Result<QueueObject, Failure> {
        let name = &typed.name;
        let question = DiscoverQuestion {
            group_id: Some(name.clone()),
            dead_letter_topic: self.flags.dead_letter_topic.clone(),
            cursor: None,
        };
        let (answer, _) = self.reader.discover(question).await.map_err(failure)?;
        let mut inferred = self.declare(infer(&answer, &self.flags, Some(name)))?;
        if let Some(group) = answer.groups.first().filter(|group| group.kind.is_none())
            && self.flags.dead_letter_topic.is_none()
            && inferred.queues.is_empty()
        {
            inferred = self.infer_all().await?;
            inferred.queues.retain(|it| {
                it["metadata"]["name"] == *name || it["spec"]["topic"]["name"] == *name
            });
            if inferred.queues.is_empty() {
                return Err(unknown_group(name, group.similar.as_deref()));
            }
        }

        match inferred.queues.as_slice() {
            [queue] => {
                let is_own = |group: &String| queue["spec"]["groupId"] == *group;
                inferred.losing.retain(is_own);
                inferred.guessed.retain(is_own);
                self.report().omissions = doubts(&inferred);
                self.observe(queue.clone(), Duration::ZERO).await
            }
            [] => Err(failure(match inferred.skipped.first() {
                Some((_, cause)) => format!("The dead letters of {name} cannot be read: {cause}"),
                None => format!(
                    "No dead letters were found for group {name}. If it has some, check that this \
                     Kafka user has Read on their topic, or name it with --dead-letter-topic."
                ),
            })),
            several => {
                let topic = |queue: &Value| queue["spec"]["topic"]["name"].as_str().map(Into::into);
                Err(failure(format!(
                    "Group {name} has dead letters in {}. Choose one with --dead-letter-topic.",
                    list(&Vec::from_iter(several.iter().filter_map(topic)))
                )))
            }
        }
    }

    async fn infer_all(&self) -> Result<Inferred, Failure> {
        let mut all = DiscoverAnswer::default();
        loop {
            let question = DiscoverQuestion {
                cursor: all.groups.last().map(|group| group.id.clone()),
                ..DiscoverQuestion::default()
            };
            let (mut page, remaining) = self.reader.discover(question).await.map_err(failure)?;
            all.groups.append(&mut page.groups);
            all = DiscoverAnswer {
                groups: all.groups,
                ..page
            };
            let (done, total) = (all.groups.len(), all.groups.len() + remaining);
            self.report().progress = Some(format!("Inspected {done} of {total} groups."));
            if remaining == 0 {
                return self.declare(infer(&all, &self.flags, None));
            }
        }
    }

    fn declare(&self, inferred: Inferred) -> Result<Inferred, Failure> {
        for queue in &inferred.queues {
            self.reader.declare(queue).map_err(failure)?;
        }
        Ok(inferred)
    }

    async fn observe(&self, manifest: Value, count_for: Duration) -> Result<QueueObject, Failure> {
        let queue = self
            .reader
            .observe(manifest, count_for)
            .await
            .map_err(failure)?;
        self.report().has_queues = true;
        let parsed = if queue["kind"] == json!(QueueKind::ShareGroupDLQ) {
            serde_json::from_value(queue).map(QueueObject::share)
        } else {
            serde_json::from_value(queue).map(QueueObject::consumer)
        };
        parsed.map_err(|error| failure(format!("The inferred queue is invalid: {error}.")))
    }

    pub async fn answer(&self, query: DLQQuery) -> DLQQuery {
        DLQQuery {
            status: Some(self.reader.answer(query.spec.clone()).await),
            ..query
        }
    }

    pub fn progress(&self) -> Option<String> {
        self.report().progress.clone()
    }

    pub fn caveats(&self) -> Vec<String> {
        let report = self.report();
        let mut caveats = report.omissions.clone();
        if report.has_queues {
            caveats.extend(self.reader.caveat().map(String::from));
        }
        caveats
    }

    fn report(&self) -> MutexGuard<'_, Report> {
        self.report.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A queue is named after its group here, so it needs no kind.
pub(super) fn command(words: &str, flags: &str) -> String {
    let (verb, rest) = words.split_once(' ').unwrap_or((words, ""));
    if !DIRECT_COMMANDS.contains(&verb) {
        return format!("kubectl redrive {words}   # needs the operator");
    }
    let rest = rest.strip_prefix("cgdlq/").unwrap_or(rest);
    format!("kubectl-redrive {verb} {rest}{flags}")
}

/// A message can quote what Kafka has, such as a group's ID.
fn failure(message: String) -> Failure {
    Failure::new(sanitize(&message))
}

fn unknown_group(name: &str, similar: Option<&str>) -> Failure {
    // A command takes a slash for the end of a kind, so the list gives such a group another name.
    let hint = match similar.filter(|similar| !similar.contains('/')) {
        Some(similar) => format!("Did you mean {similar}?"),
        None => "To list the groups that have dead letters, leave out the command.".into(),
    };
    failure(format!(
        "Kafka has no group {name} that this user may describe. {hint}"
    ))
}

fn omissions(inferred: &Inferred) -> Vec<String> {
    let skipped = inferred.skipped.iter().take(MAX_LISTED);
    let mut lines: Vec<_> = skipped
        .map(|(group, cause)| format!("{group} is left out: {cause}"))
        .collect();
    if let Some(more @ 1..) = inferred.skipped.len().checked_sub(MAX_LISTED) {
        lines.push(format!("So are {}.", counted(more as u64, "more group")));
    }
    lines.extend(doubts(inferred));
    if !inferred.without_topic.is_empty() {
        lines.push(format!(
            "No readable dead-letter topic was found for {}. If a group has one, name both: why \
             GROUP --dead-letter-topic TOPIC",
            list(&inferred.without_topic)
        ));
    }
    lines.iter().map(|line| sanitize(line)).collect()
}

/// Says for which share groups new failures may be missing from the topic that was read.
fn doubts(inferred: &Inferred) -> Vec<String> {
    let mut lines = Vec::new();
    if !inferred.losing.is_empty() {
        lines.push(format!(
            "These share groups have no dead-letter topic, so their failed messages are lost: {}.",
            list(&inferred.losing)
        ));
    }
    if !inferred.guessed.is_empty() {
        lines.push(format!(
            "The dead-letter topic of {} is guessed from its name, so new failures may be elsewhere. \
             To be sure, grant DescribeConfigs on the group.",
            list(&inferred.guessed)
        ));
    }
    lines.iter().map(|line| sanitize(line)).collect()
}

fn list(names: &[String]) -> String {
    match names.split_at_checked(MAX_LISTED) {
        Some((first, rest @ [_, ..])) => format!("{} and {} more", first.join(", "), rest.len()),
        _ => names.join(", "),
    }
}
