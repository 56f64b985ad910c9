//! The state of one queue: its open count, its times, its automatic replay and what is wrong with
//! it.

use super::auto_replay::AutoReplaySummary;
use super::open::{self, OpenPart, OpenSummary};
use super::text;
use crate::api::{QueueView, sanitize, status};
use crate::failure::sentence;
use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use redrive_api::{AutoReplayState, DLQReplay, DlqReason, conditions};

pub const FAILING_NOW: SignedDuration = SignedDuration::from_secs(60);
pub const EXPIRY_WARNING: SignedDuration = SignedDuration::from_hours(24);

pub struct QueueSummary<'a> {
    pub queue: &'a QueueView,
    pub open: Option<OpenSummary>,
    pub parts: Vec<(OpenPart, String)>,
    pub failure_rate: Option<Fact>,
    pub last_failure: Option<Fact>,
    pub oldest: Option<Fact>,
    pub deadline: Option<Fact>,
    pub auto_replay: AutoReplaySummary,
}

/// A value with its explanation.
pub struct Fact {
    pub value: String,
    pub note: String,
    pub is_urgent: bool,
}

/// Something that is wrong with a queue. The text may quote the operator, with its commands.
pub struct Notice {
    pub title: String,
    pub text: String,
    /// Whether the queue may not work at all.
    pub is_severe: bool,
}

impl<'a> QueueSummary<'a> {
    pub fn new(queue: &'a QueueView, open: Option<OpenSummary>, now: Timestamp) -> Self {
        let last_failure = queue.newest_time().map(|time| Fact {
            is_urgent: now.duration_since(time) < FAILING_NOW,
            ..Fact::past(queue, time, now)
        });
        Self {
            queue,
            parts: open.as_ref().map(OpenSummary::parts).unwrap_or_default(),
            failure_rate: Fact::failure_rate(queue, now),
            last_failure,
            oldest: open
                .as_ref()
                .and_then(|open| open.oldest_time)
                .map(|time| Fact::past(queue, time, now)),
            deadline: open.as_ref().and_then(|open| Fact::deadline(open, now)),
            auto_replay: AutoReplaySummary::new(queue, open.as_ref(), now),
            open,
        }
    }

    /// Returns the open count, or `?` if it is unknown.
    pub fn count(&self) -> String {
        self.open
            .as_ref()
            .map_or("?".into(), |open| text::number(open.messages))
    }

    /// Describes automatic replay in a table cell.
    pub fn auto_replay_cell(&self) -> String {
        let is_idle = self.queue.auto_replay_status().map(|status| status.state)
            == Some(AutoReplayState::Idle);
        match self.open.as_ref().map(OpenSummary::parked) {
            Some(parked @ 1..) if is_idle => format!("{} parked", text::number(parked)),
            _ => self.auto_replay.value.clone(),
        }
    }

    /// Gives the count, the oldest message and the deadline as a paragraph.
    pub fn paragraph(&self, now: Timestamp) -> String {
        let name = self.queue.id().label();
        let Some(open) = &self.open else {
            return format!("The number of open messages in {name} is unknown.");
        };
        let verb = if self.queue.has_original_timestamps() {
            "was"
        } else {
            "failed"
        };
        let mut sentences = vec![open::total(open, &name)];
        sentences.extend(
            self.oldest
                .as_ref()
                .map(|oldest| format!("The oldest {verb} {}.", oldest.value)),
        );
        sentences.extend(open::deadline(open, now));
        sentences.join(" ")
    }

    pub fn lost_warning(&self) -> Option<String> {
        let lost = self
            .open
            .as_ref()
            .map(|open| open.lost)
            .filter(|lost| *lost > 0)?;
        let prevention = if self.queue.lacks_copy_records() {
            " To prevent this, set the queue's copyRecords."
        } else {
            ""
        };
        Some(open::lost(lost) + prevention)
    }
}

impl Fact {
    fn failure_rate(queue: &QueueView, now: Timestamp) -> Option<Self> {
        let rate = queue.failure_rate()?;
        let Some(percent) = rate.percent else {
            return Some(Self {
                value: "?".into(),
                note: "too little traffic to judge".into(),
                is_urgent: false,
            });
        };

        let mut note = match &rate.raised_since {
            Some(since) => format!("raised for {}", text::duration(now.duration_since(since.0))),
            None if percent > rate.normal_limit() => "high, but too few failures to be sure".into(),
            None => "within the normal range".into(),
        };
        if let Some(usual) = rate.usual_percent {
            note += &format!(", usually {usual:.1}%");
        }
        Some(Self {
            value: format!("{percent}%"),
            note,
            is_urgent: rate.raised_since.is_some(),
        })
    }

    fn past(queue: &QueueView, time: Timestamp, now: Timestamp) -> Self {
        let verb = if queue.has_original_timestamps() {
            "produced "
        } else {
            ""
        };
        Self {
            value: format!("{verb}{}", text::ago(time, now)),
            note: format!("{} UTC", text::clock(time, now)),
            is_urgent: false,
        }
    }

    /// Says when retention makes the first open message impossible to replay, and which topic's
    /// retention that is.
    fn deadline(open: &OpenSummary, now: Timestamp) -> Option<Self> {
        let left = open.expiry_time.map(|time| time.duration_since(now));
        let when = left.map(|left| {
            if left.is_positive() {
                format!("in {}", text::duration(left))
            } else {
                "now".into()
            }
        });
        let value = match (when, open.size_limited_topic.is_some()) {
            (Some(when), true) => format!("{when} or sooner"),
            (Some(when), false) => when,
            (None, true) => "when the topic is full".into(),
            (None, false) => return None,
        };
        let by_time = open
            .expiry_topic
            .iter()
            .map(|topic| format!("{topic} retention"));
        let by_size = open
            .size_limited_topic
            .iter()
            .map(|topic| format!("{topic} retention.bytes"));
        let note = by_time.chain(by_size).collect::<Vec<_>>().join(", ");
        Some(Self {
            value,
            note,
            is_urgent: left.is_some_and(|left| left < EXPIRY_WARNING),
        })
    }
}

/// One condition can quote another.
fn repeats(notices: &[Notice], text: &str) -> bool {
    let text = text.to_lowercase();
    notices
        .iter()
        .any(|notice| text.ends_with(&notice.text.to_lowercase()))
}

/// Returns what the queue's conditions report, most severe first. `shows_lost` means that the
/// screen has its own [warning](QueueSummary::lost_warning) about lost messages.
pub fn notices(queue: &QueueView, shows_lost: bool) -> Vec<Notice> {
    let mut notices = Vec::from_iter(pause_notice(queue));
    let unreplayable = queue
        .condition(conditions::REPLAYABLE)
        .filter(|condition| condition.status == "False");
    if let Some(message) = queue.not_ready_message() {
        notices.push(Notice {
            title: if queue.awaits_topic() {
                "No topic yet"
            } else {
                "Not ready"
            }
            .into(),
            text: sentence(message),
            is_severe: true,
        });
    } else if let Some(ready) = queue
        .condition(conditions::READY)
        .filter(|ready| ready.reason != conditions::READY)
        .filter(|ready| unreplayable.is_none_or(|other| other.message != ready.message))
    {
        notices.push(Notice {
            title: "Ready, with a warning".into(),
            text: sentence(&ready.message),
            is_severe: true,
        });
    }
    if let Some(replayable) = unreplayable {
        for text in replayable.message.lines().map(sentence) {
            if !repeats(&notices, &text) {
                notices.push(Notice {
                    title: "Not replayable".into(),
                    text,
                    is_severe: true,
                });
            }
        }
    }
    if let Some(degraded) = queue
        .condition(conditions::DEGRADED)
        .filter(|degraded| degraded.status == "True")
    {
        // The message has one warning on each line, and the reason is that of the first.
        let skips_first = shows_lost && degraded.reason == DlqReason::MessagesLost.to_string();
        for text in degraded
            .message
            .lines()
            .skip(usize::from(skips_first))
            .map(sentence)
        {
            if !repeats(&notices, &text) {
                notices.push(Notice {
                    title: "Warning".into(),
                    text,
                    is_severe: false,
                });
            }
        }
    }
    for topic in queue
        .replay_topics()
        .iter()
        .filter(|topic| !topic.other_readers.is_empty())
    {
        let text = format!(
            "The replay topic {} is also read by {}. Replays are blocked unless they allow those \
             groups. Give each group its own replay topic",
            topic.name,
            topic.other_readers.join(", ")
        );
        notices.push(Notice {
            title: "Warning".into(),
            text,
            is_severe: false,
        });
    }
    notices
}

pub fn pause_notice(queue: &QueueView) -> Option<Notice> {
    let pause = queue.pause()?;
    let since = pause.since.as_ref();
    let since = since.map(|time| format!(" {}", text::ago(time.0, Timestamp::now())));
    Some(Notice {
        title: "No replay starts".into(),
        text: sanitize(&format!(
            "The queue was {pause}{}. To resume: kubectl redrive resume {} -n {}",
            since.unwrap_or_default(),
            queue.id(),
            queue.namespace()
        )),
        is_severe: false,
    })
}

/// Warns, before an incident, that these groups will block a replay.
pub fn other_readers(queue: &QueueView, groups: &[String]) -> Option<String> {
    (!groups.is_empty()).then(|| {
        let (name, groups) = (queue.id().label(), sanitize(&groups.join(", ")));
        format!(
            "A replay of {name} would also reach {groups}, so it will be blocked. Give the queue \
             a replay topic, or add --allow-reader to the replay."
        )
    })
}

/// Names the queue's replay topics, if it has any.
pub fn replay_topics(queue: &QueueView) -> Option<String> {
    let pattern = &queue.replay_topic()?.name;
    Some(match queue.replay_topics() {
        [topic] => topic.name.clone(),
        _ => pattern.clone(),
    })
}

/// Names the group, the dead-letter topic and any replay topic.
pub fn subtitle(queue: &QueueView) -> String {
    let topic = queue
        .topic()
        .map(|topic| format!(" · {topic}"))
        .unwrap_or_default();
    let replays = replay_topics(queue)
        .map(|topic| format!(" · replays to {topic}"))
        .unwrap_or_default();
    let kind = if queue.has_share_group() {
        "Share"
    } else {
        "Consumer"
    };
    let format = queue
        .format()
        .map(|format| format!(" · {format} format"))
        .unwrap_or_default();
    format!("{kind} group {}{topic}{format}{replays}", queue.group_id())
}

impl QueueView {
    /// Warns that a replay started now would send later, possibly when the user is no longer
    /// watching.
    pub fn delay_warning(&self, replays: &[DLQReplay]) -> Option<String> {
        if let Some(cause) = self.not_ready_message() {
            let cause = sentence(cause);
            return Some(format!(
                "{} is not ready. A replay waits until it is, then starts automatically.\n{cause}",
                self.name()
            ));
        }
        // An automatic run yields to the user.
        let running = self
            .replays(replays)
            .into_iter()
            .filter(|replay| !status::is_finished(replay) && replay.auto_replay_run().is_none())
            .min_by_key(|replay| status::awaited_approval(replay).is_some())?;
        if status::awaited_approval(running).is_some() {
            let name = running.name_any();
            return Some(format!(
                "{name} is waiting for approval. This does not wait for it. If both take the same \
                 message, cancel that one."
            ));
        }
        let name = running.name_any();
        let mut warning = format!(
            "{name} has not finished. A replay waits for it, then starts automatically, unless \
             that one has sent any of the same messages."
        );
        if let Some(pause) = running.holding_pause() {
            warning += &sanitize(&format!(" It is {pause}, with its queue."));
        } else if running.spec.suspend {
            warning += &format!(
                " To resume it: kubectl redrive resume {name} -n {}",
                self.namespace()
            );
        }
        Some(warning)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::fixtures;
    use serde_json::json;

    fn texts(
        (ready_reason, ready_message): (&str, &str),
        (degraded_reason, degraded_message): (&str, &str),
        shows_lost: bool,
    ) -> Vec<String> {
        let conditions = [
            fixtures::condition("Ready", ready_reason, ready_message),
            fixtures::condition("Degraded", degraded_reason, degraded_message),
        ];
        let queue = fixtures::queue("orders", json!({"conditions": conditions}));
        notices(&queue, shows_lost)
            .into_iter()
            .map(|notice| format!("{}: {}", notice.title, notice.text))
            .collect()
    }

    #[test]
    fn replay_waits_for_a_user_but_not_for_an_automatic_run() {
        let queue = fixtures::queue(
            "orders",
            json!({"conditions": [fixtures::condition("Ready", "Ready", "")]}),
        );
        let mut replay = fixtures::replay("other", json!({}), "Sending", json!({}));
        assert!(
            queue
                .delay_warning(&[replay.clone()])
                .unwrap()
                .contains("A replay waits for it")
        );

        replay
            .labels_mut()
            .insert(redrive_api::AUTO_REPLAY_RUN.into(), "1".into());
        assert_eq!(queue.delay_warning(&[replay]), None);
    }

    #[test]
    fn each_warning_is_said_once() {
        let lost = ("MessagesLost", "lost\nother");
        assert_eq!(texts(("Ready", ""), lost, true), ["Warning: Other"]);
        assert_eq!(
            texts(("Ready", ""), lost, false),
            ["Warning: Lost", "Warning: Other"]
        );
        assert_eq!(
            texts(("Odd", "odd"), ("Odd", "odd\nother"), true),
            ["Ready, with a warning: Odd", "Warning: Other"]
        );
    }

    #[test]
    fn sentence_about_the_rate_fits_its_numbers() {
        for (percent, expected) in [
            ("9", "high, but too few failures to be sure, usually 1.6%"),
            ("2", "within the normal range, usually 1.6%"),
        ] {
            let rate = json!({"percent": percent, "usualPercent": "1.6"});
            let status = json!({"backlog": {"messages": 9, "failureRate": rate}});
            let fact = Fact::failure_rate(&fixtures::queue("orders", status), Timestamp::now());
            assert_eq!(fact.unwrap().note, expected);
        }
    }
}
