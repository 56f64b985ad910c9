//! Limits what a topic that may belong to another team can cost a queue.
//!
//! Say that `bills-eu-dlt` resembles the source `bills`, and its only broker is down. Two attempts
//! to read it time out, while the queue's own topic responds. It is then *unread*: the queue goes on
//! with a warning, keeps what it has read there before, and tries again once a minute.

use crate::kafka::admin::{Admin, OffsetSpec};
use crate::kafka::{Isolation, TopicPartition};
use std::collections::BTreeMap;
use std::fmt::Display;
use tokio::sync::watch;
use tokio::time::{Duration, Instant, timeout};

const ATTEMPTS: u32 = 2;
const TIMEOUT: Duration = Duration::from_secs(4);
/// The timeout of the only attempt for a topic that has failed before, or beside two others.
const SHORT_TIMEOUT: Duration = Duration::from_secs(1);
/// An attempt that has read something does not count, for this long after the first.
const MAX_READ_TIME: Duration = Duration::from_secs(15);
const RETRY_DELAY: Duration = Duration::from_secs(60);
/// If the queue's own topic takes longer to respond, the fault may not be the stranger's.
const OWN_TIMEOUT: Duration = Duration::from_secs(2);

/// The related topics that one reader could not read.
#[derive(Clone, Debug, Default)]
pub struct Strangers {
    /// When each is tried again.
    failing: BTreeMap<String, Instant>,
    /// The first topic past the reader's limit.
    left_out: Option<String>,
}

impl Strangers {
    /// Returns the first `limit` names, and forgets the failures of other topics.
    pub fn choose(&mut self, names: impl IntoIterator<Item = String>, limit: usize) -> Vec<String> {
        let mut names = names.into_iter();
        let chosen: Vec<_> = names.by_ref().take(limit).collect();
        let left_out = names.next();
        if let Some(topic) = &left_out
            && self.left_out.is_none()
        {
            tracing::warn!(
                topic,
                limit,
                "too many topics are named like a queue's, so this one and later ones are not read"
            );
        }
        self.left_out = left_out;
        self.failing.retain(|name, _| chosen.contains(name));
        chosen
    }

    pub fn is_failing(&self, topic: &str) -> bool {
        self.failing.contains_key(topic)
    }

    pub fn unread(&self) -> impl Iterator<Item = &String> {
        self.failing.keys().chain(&self.left_out)
    }

    /// Begins to read `topic` for the queue whose dead-letter topic is `own_topic`.
    pub fn attempts<'a>(&self, admin: &'a Admin, own_topic: &'a str, topic: &str) -> Attempts<'a> {
        let (left, limit) = match self.failing.get(topic) {
            Some(retry_at) if Instant::now() < *retry_at => (0, SHORT_TIMEOUT),
            None if self.failing.len() < 2 => (ATTEMPTS, TIMEOUT),
            _ => (1, SHORT_TIMEOUT),
        };
        Attempts {
            admin,
            own_topic,
            topic: topic.into(),
            began_at: Instant::now(),
            left,
            limit: Some(limit),
            progress: None,
            result: None,
            clock: AttemptClock::default(),
        }
    }

    pub fn finish(&mut self, attempts: Attempts<'_>) {
        let topic = attempts.topic;
        match attempts.result {
            None => {}
            Some(Ok(())) => _ = self.failing.remove(&topic),
            Some(Err(cause)) => {
                if !self.is_failing(&topic) {
                    tracing::warn!(
                        topic,
                        cause,
                        "cannot read a related topic, going on without it"
                    );
                }
                self.failing.insert(topic, Instant::now() + RETRY_DELAY);
            }
        }
    }
}

/// The attempts to read one topic.
pub struct Attempts<'a> {
    admin: &'a Admin,
    own_topic: &'a str,
    topic: String,
    began_at: Instant,
    left: u32,
    /// `None` once the queue's own connection is in doubt.
    limit: Option<Duration>,
    progress: Option<i64>,
    /// The result of the last attempt.
    result: Option<Result<(), String>>,
    clock: AttemptClock,
}

impl Attempts<'_> {
    pub fn clock(&self) -> AttemptClock {
        self.clock.clone()
    }

    /// Whether to make another attempt. `progress` must rise whenever something is read.
    pub fn is_due(&mut self, progress: i64) -> bool {
        let before = self.progress.replace(progress);
        let has_advanced = before.is_some_and(|before| progress > before);
        if has_advanced && self.began_at.elapsed() < MAX_READ_TIME {
            self.left += 1;
        }
        self.result != Some(Ok(())) && (self.left > 0 || self.limit.is_none())
    }

    /// Returns `None` if the topic is at fault. Evidence must not be skipped because of an outage
    /// that affects the queue too, so then the next attempt has no limit, and its error is returned.
    pub async fn run<T, E: Display>(
        &mut self,
        read: impl Future<Output = Result<T, E>>,
    ) -> Result<Option<T>, E> {
        let result = match self.limit {
            None => Ok(read.await?),
            Some(limit) => tokio::select! {
                biased;
                result = read => result.map_err(|error| error.to_string()),
                () = self.clock.expire(limit) => {
                    Err(format!("no response within {} s", limit.as_secs()))
                }
            },
        };
        self.left = self.left.saturating_sub(1);
        match result {
            Ok(value) => {
                self.result = Some(Ok(()));
                Ok(Some(value))
            }
            Err(cause) => {
                self.result = Some(Err(cause));
                if !self.does_own_topic_respond().await {
                    self.limit = None;
                }
                Ok(None)
            }
        }
    }

    /// A response with an error counts, because the queue's own reads report that.
    async fn does_own_topic_respond(&self) -> bool {
        let partition = [TopicPartition::new(self.own_topic, 0)].into();
        let end = self
            .admin
            .offsets(&partition, OffsetSpec::Latest, Isolation::ReadUncommitted);
        matches!(timeout(OWN_TIMEOUT, end).await, Ok(Ok(_)))
    }
}

/// Times an attempt, apart from the requests that do not go to the stranger's topic.
///
/// Say that a record there copies a replayed one, and listing the groups that may have written it
/// takes ten seconds. The topic has responded, and must not become unread because of that.
#[derive(Clone, Default)]
pub struct AttemptClock {
    is_stopped: watch::Sender<bool>,
}

impl AttemptClock {
    /// Stops the clock during `lookup`, and restarts it afterward.
    pub async fn exclude<T>(&self, lookup: impl Future<Output = T>) -> T {
        self.is_stopped.send_replace(true);
        let result = lookup.await;
        self.is_stopped.send_replace(false);
        result
    }

    async fn expire(&self, limit: Duration) {
        let mut is_stopped = self.is_stopped.subscribe();
        while timeout(limit, is_stopped.changed()).await.is_ok() || *is_stopped.borrow() {}
    }
}
