//! Counts each group's open messages in the leader while replays run, as the ShareGroupDLQ
//! controller would.

use super::Replays;
use super::message_invariants::check_open_count;
use super::messages::Messages;
use crate::api_server::NAMESPACE;
use crate::kafka::share_group::DeadLetter;
use crate::kafka::{DEAD_LETTERS, Kafka, LEDGER, OTHER_GROUP};
use crate::system::trace;
use crate::world::World;
use futures::FutureExt;
use redrive::api::ShareGroupDLQ;
use redrive::controllers::context::Context;
use redrive_core::backlog::OpenMessages;
use redrive_core::queue::Queue;
use std::sync::Arc;
use tokio::task::JoinHandle;
use uuid::Uuid;

type CountsByGroup = Vec<(&'static str, Arc<OpenMessages>)>;
type CountTask = JoinHandle<Result<CountsByGroup, String>>;

#[derive(PartialEq, Eq)]
struct LogBounds {
    topic: Uuid,
    start: i64,
    end: i64,
}

#[derive(Default)]
pub struct OpenCount {
    /// The count in flight, and the logs when it began.
    running: Option<(CountTask, Vec<LogBounds>)>,
    /// The logs when a count was last compared with the oracle.
    checked: Vec<LogBounds>,
}

impl World<Replays> {
    pub fn is_open_count_checked(&self) -> bool {
        // A recreated ledger no longer says what was sent.
        self.kafka.was_recreated(LEDGER)
            || self.workload.open_count.checked == log_bounds(&self.kafka)
    }

    pub fn begin_open_count(&mut self) {
        if self.workload.open_count.running.is_some() || self.is_open_count_checked() {
            return;
        }
        let Some(leader) = self.operators.leader() else {
            return;
        };
        let dlq = self
            .api
            .unlisted_queue
            .as_ref()
            .expect("the queue was published");
        let dlq = serde_json::from_slice(dlq).expect("a ShareGroupDLQ");
        let groups = self.kafka.group_ids();
        let task = leader.spawn(move |context| count(context, dlq, groups));
        self.workload.open_count.running = Some((task, log_bounds(&self.kafka)));
    }

    /// Compares a finished count with the oracle, provided that nothing changed while it ran.
    pub fn finish_open_count(&mut self) {
        let running = &mut self.workload.open_count.running;
        let Some((task, bounds)) = running.take_if(|(task, _)| task.is_finished()) else {
            return;
        };
        match task.now_or_never().expect("the task has finished") {
            Ok(Ok(counts))
                if bounds == log_bounds(&self.kafka) && is_ledger_stable(&self.kafka) =>
            {
                for (group, open) in counts.iter() {
                    self.compare_open_count(group, open);
                }
                self.workload.open_count.checked = bounds;
            }
            Ok(Ok(_)) => trace("the open count may be out of date"),
            Ok(Err(error)) => trace(format!("the open count fails: {error}")),
            Err(_) => trace("the open count ends with its process"),
        }
    }

    fn compare_open_count(&self, group: &str, open: &OpenMessages) {
        trace(format!(
            "the open count of {group} is {}, with dead letters {:?}",
            open.count, open.dead_letters
        ));
        let messages = Messages::new(&self.kafka, group, &self.workload.earlier);
        check_open_count(&messages, open);
        let is_replayed =
            |dead_letter: &&DeadLetter| dead_letter.source != messages.origin(&dead_letter.value);
        if group == OTHER_GROUP && messages.open().iter().any(is_replayed) {
            trace("END the other group's open count included a replayed record");
        }
    }
}

async fn count(
    context: Context,
    mut dlq: ShareGroupDLQ,
    groups: &[&'static str],
) -> Result<CountsByGroup, String> {
    let settings = context
        .connections
        .resolve(&context.client, NAMESPACE, &dlq.spec.kafka)
        .await;
    let settings = settings.expect("no Secret is needed");
    let mut counts = Vec::new();
    for &group in groups {
        dlq.spec.group_id = group.into();
        let queue = Queue::resolve(
            &dlq,
            DEAD_LETTERS.into(),
            settings.clone(),
            context.services(),
        )
        .expect("a status");
        counts.push((
            group,
            context
                .backlogs
                .count(&queue)
                .await
                .map_err(|error| error.to_string())?,
        ));
    }
    Ok(counts)
}

fn log_bounds(kafka: &Kafka) -> Vec<LogBounds> {
    let topics = kafka.topics.values();
    topics
        .flat_map(|topic| {
            topic.partitions.iter().map(|log| LogBounds {
                topic: topic.id,
                start: log.start,
                end: log.end,
            })
        })
        .collect()
}

pub fn is_ledger_stable(kafka: &Kafka) -> bool {
    kafka.topics[LEDGER]
        .partitions
        .iter()
        .all(|log| log.end_for(true) == log.end)
}
