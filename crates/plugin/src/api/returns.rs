//! Reads the messages that failed again after a replay, with their earlier errors and the causes
//! that they share with others.

use super::causes::{dead_letters, to_ranges};
use super::{Cluster, columns, error_text, status};
use crate::failure::Failure;
use futures::future::try_join;
use redrive_api::dlq_query::{FailureCause, MAX_LIMIT, Message, MessagesQuestion};
use redrive_api::{DLQReplay, DlqRef, Selection};
use redrive_payload::Column;
use std::time::Duration;
use tokio::time::timeout;

const TIMEOUT: Duration = Duration::from_secs(15);

#[derive(Default)]
pub struct Returns {
    /// The returned messages that the replays' statuses list, and whose new dead letters are in
    /// this queue.
    pub messages: Vec<FailedAgain>,
    /// The causes of the queue's open messages.
    pub causes: Vec<FailureCause>,
    /// The causes of these messages alone, which set them apart from the replayed ones that
    /// succeeded.
    pub own_causes: Vec<FailureCause>,
    /// Whether some live messages fail although they look like those that succeed.
    pub fails_at_random: bool,
    /// Why the messages or the causes are missing.
    pub failure: Option<Failure>,
}

pub struct FailedAgain {
    pub message: Message,
    /// The dead letter that was replayed.
    pub before: Option<Message>,
    /// The indexes of the causes whose error and condition it has.
    pub causes: Vec<usize>,
    /// An index into `own_causes`.
    pub own_cause: Option<usize>,
}

impl Cluster {
    /// Reads the messages that failed again after these replays, which must be of one queue. A
    /// replay's result does not depend on the answer, so a failure is reported as a part of it.
    pub async fn returns(&self, replays: &[DLQReplay]) -> Returns {
        let mut attempts = Vec::new();
        for replay in replays {
            let listed = replay.status.iter().flat_map(|status| &status.returned);
            let here = listed.filter(|entry| status::is_in_same_queue(replay, entry));
            attempts.extend(here.map(|entry| {
                [
                    (entry.partition, entry.offset),
                    status::returned_dead_letter(replay, entry),
                ]
            }));
        }
        if attempts.is_empty() {
            return Returns::default();
        }

        let queue = &replays[0].spec.dlq_ref;
        let cluster = self.masked();
        let mut returns = Returns::default();
        let own = Selection {
            offsets: to_ranges(attempts.iter().map(|[_, new]| *new)),
            ..Selection::default()
        };
        match in_time(try_join(
            cluster.why(queue, None),
            cluster.why(queue, Some(own)),
        ))
        .await
        {
            Ok((all, own)) => {
                returns.fails_at_random = all.others > 0
                    && all
                        .causes
                        .iter()
                        .any(|cause| !cause.has_pattern() && cause.messages > cause.returned);
                (returns.causes, returns.own_causes) = (all.causes, own.causes);
            }
            Err(failure) => returns.failure = Some(failure),
        }
        match in_time(cluster.read_attempts(queue, &attempts, &returns)).await {
            Ok(messages) => returns.messages = messages,
            Err(failure) => returns.failure = Some(failure),
        }
        returns
    }

    /// Each attempt has the old and the new dead letter. The operator evaluates each cause's
    /// condition as a column.
    async fn read_attempts(
        &self,
        queue: &DlqRef,
        attempts: &[[(i32, i64); 2]],
        Returns {
            causes, own_causes, ..
        }: &Returns,
    ) -> Result<Vec<FailedAgain>, Failure> {
        let offsets = to_ranges(attempts.concat());
        let tests = columns::names(&Vec::from_iter(causes.iter().filter_map(as_column)));
        let question = MessagesQuestion {
            selection: Some(Selection {
                offsets,
                include_replayed: true,
                ..Selection::default()
            }),
            limit: Some(MAX_LIMIT),
            columns: tests.clone(),
            ..MessagesQuestion::default()
        };
        let messages = self.query(queue, question).await?.messages;

        let find = |at: &(i32, i64)| {
            messages
                .iter()
                .find(|message| (message.partition, message.offset) == *at)
                .cloned()
        };
        let failed = attempts.iter().filter_map(|[old, new]| {
            let message = find(new)?;
            let causes = (0..causes.len())
                .filter(|index| has_cause(&message, &tests, &causes[*index]))
                .collect();
            let own_cause = own_causes.iter().position(|cause| {
                cause.has_pattern() && dead_letters(&cause.offsets).contains(new)
            });
            Some(FailedAgain {
                message,
                before: find(old),
                causes,
                own_cause,
            })
        });
        Ok(failed.collect())
    }
}

async fn in_time<T>(query: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    timeout(TIMEOUT, query)
        .await
        .map_err(|_| Failure::new("The query timed out."))?
}

fn as_column(cause: &FailureCause) -> Option<Column> {
    columns::test_of(cause.condition.as_ref()?)
}

fn has_cause(message: &Message, tests: &[String], cause: &FailureCause) -> bool {
    let has_error = cause.exception.as_ref().map(|exception| {
        let text = error_text(message.error_message.as_ref());
        exception.class == message.error
            && exception
                .wording
                .as_ref()
                .is_none_or(|wording| text.contains(wording))
    });
    let meets_condition = as_column(cause).map(|column| {
        let cell = tests
            .iter()
            .zip(&message.columns)
            .find(|(test, _)| *test == column.as_str());
        columns::is_true(cell.and_then(|(_, result)| result.as_ref()))
    });
    has_error
        .into_iter()
        .chain(meets_condition)
        .min()
        .unwrap_or(false)
}
