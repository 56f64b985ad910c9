//! Builds the replay of what a finished replay left over. Reusing its filters would be wrong: they
//! would match newer dead letters, a limit would select the next messages, and `includeReplayed`
//! would send everything again.

use super::{Cluster, status};
use crate::args::{OffsetRange, by_partition, distinct};
use crate::failure::{Failure, FailureKind};
use kube::ResourceExt;
use redrive_api::dlq_query::{QueryPager, SentQuestion};
use redrive_api::outcome::Reason;
use redrive_api::{Action, Bounds, ClosedState, DLQReplay, DLQReplaySpec, Selection};

impl Cluster {
    /// Returns a preview spec for the replay's unsent and returned messages, or `None` if it never
    /// selected any. The preview may still find that none are left. The caller should start it with
    /// the earlier replay's action.
    pub async fn remainder(&self, earlier: &DLQReplay) -> Result<Option<DLQReplaySpec>, Failure> {
        if !status::is_finished(earlier) || !earlier.spec.action.handles_messages() {
            let remedy = if status::is_running(earlier) {
                "Wait for it to end, or cancel it."
            } else if earlier.spec.action == Action::Pause {
                "It is a pause."
            } else {
                "It has not started."
            };
            let message = format!("{} is not a finished replay. {remedy}", earlier.name_any());
            return Err(self.failure_with_status_hint(earlier, &message));
        }
        if earlier.declined().is_some() {
            let message = format!(
                "{} was declined, so it cannot be continued. Start a new request.",
                earlier.name_any()
            );
            return Err(self.failure_with_status_hint(earlier, &message));
        }
        if status::reason(earlier) == Some(Reason::LedgerLost) {
            return Err(self.failure_with_status_hint(
                earlier,
                "The ledger has lost track of what was sent, so the remaining messages are \
                 unknown.",
            ));
        }
        if status::preview(earlier).is_none() {
            return Err(self.failure_without_preview(earlier));
        }

        let previewed = self.previewed_spec(earlier).await?;
        let selection = if self.is_in_ledger(earlier).await? {
            remainder_selection(earlier, &previewed)
        } else {
            whole_selection(earlier, &previewed)?
        };
        // A selection without any of these would select every open message.
        let is_bounded = selection.remainder_of.is_some()
            || !selection.offsets.is_empty()
            || !selection.source_offsets.is_empty();

        // A new value belongs to the old dead letter. If its message has returned, the new dead
        // letter holds that value.
        let has_returned = status::progress(earlier).returned > 0;
        let edit = earlier
            .spec
            .edit
            .clone()
            .filter(|edit| edit.sealed_value.is_none() || !has_returned);
        let mut canary = earlier.spec.canary.clone();
        canary.step_timeout_seconds =
            status::longer_step_timeout(earlier).unwrap_or(canary.step_timeout_seconds);
        let is_automatic = earlier.auto_replay_run().is_some();
        let reason = if is_automatic {
            None
        } else {
            earlier.spec.reason.clone()
        };

        Ok(is_bounded.then(|| DLQReplaySpec {
            edit,
            canary,
            selection: Some(selection),
            target: previewed.target,
            action: Action::Preview,
            preview_token: None,
            reason,
            allow: earlier.spec.lasting_allow(),
            suspend: false,
            cancel: false,
            ..earlier.spec.clone()
        }))
    }

    /// Only the ledger knows the first run of a recreated replay, and it finds that run by name.
    fn failure_without_preview(&self, earlier: &DLQReplay) -> Failure {
        let (name, queue) = (earlier.name_any(), self.queue_of(earlier));
        Failure::new(format!(
            "This DLQReplay {name} has selected no messages. If it was recreated, preview what \
             its first run left:\n  {}",
            self.command(&format!("preview {queue} --remainder-of {name}"))
        ))
    }

    /// Returns the spec that was previewed. A replay that uses another object's token takes its
    /// selection and target.
    pub async fn previewed_spec(&self, earlier: &DLQReplay) -> Result<DLQReplaySpec, Failure> {
        let preview = status::preview(earlier)
            .ok_or_else(|| unknown_remainder(earlier, "it had no preview"))?;
        let Some(name) = &preview.quotes else {
            return Ok(earlier.spec.clone());
        };
        match self.replay(name).await {
            Ok(referenced)
                if status::preview(&referenced)
                    .is_some_and(|other| other.token == preview.token) =>
            {
                Ok(referenced.spec)
            }
            Err(failure) if failure.kind != FailureKind::NotFound => Err(failure),
            _ => Err(unknown_remainder(
                earlier,
                &format!("it used the preview {name}, which no longer exists"),
            )),
        }
    }

    /// Returns whether the ledger has the replay's selection, which the operator needs to work out
    /// the remainder.
    async fn is_in_ledger(&self, earlier: &DLQReplay) -> Result<bool, Failure> {
        if earlier
            .status
            .as_ref()
            .is_none_or(|status| status.owner.is_none())
        {
            return Ok(false);
        }
        if !sent_nothing(earlier) {
            return Ok(true);
        }
        // A replay can finish after it gets an owner but before its first ledger entry.
        let question = SentQuestion {
            replay: earlier.uid().unwrap_or_default(),
            ..SentQuestion::default()
        };
        match self
            .query_page(
                &mut QueryPager::new(earlier.spec.dlq_ref.clone(), question),
                |_| (),
            )
            .await
        {
            Err(failure) if failure.kind == FailureKind::NotFound => Ok(false),
            result => result.map(|_| true),
        }
    }
}

/// Keeps only the filters that protect the consumer or authorize the target.
fn remainder_selection(earlier: &DLQReplay, previewed: &DLQReplaySpec) -> Selection {
    let Selection {
        max_attempts,
        skip_superseded,
        skip_republished,
        source_topics,
        ..
    } = previewed.selection.clone().unwrap_or_default();
    // `sourceTopics` authorizes sending to another topic. Messages that returned from there have it
    // as their source.
    let source_topics = match previewed
        .target
        .as_ref()
        .and_then(|target| target.topic.clone())
    {
        Some(topic) if !source_topics.is_empty() => {
            distinct(&[source_topics, vec![topic]].concat())
        }
        _ => Vec::new(),
    };
    // An automatic replay's limit only chose its attempt, and would leave out the messages that
    // returned from it.
    let max_attempts = if earlier.auto_replay_run().is_some() {
        None
    } else {
        max_attempts
    };
    Selection {
        state: earlier.spec.reopen.then_some(ClosedState::Dismissed),
        remainder_of: earlier.uid(),
        max_attempts,
        skip_superseded,
        skip_republished,
        source_topics,
        ..Selection::default()
    }
}

/// Adds the user's filters to a spec from [`Cluster::remainder`].
pub fn narrow_remainder(
    spec: &mut DLQReplaySpec,
    filters: Option<Selection>,
) -> Result<(), Failure> {
    let Some(filters) = filters else {
        return Ok(());
    };
    let inherited = spec.selection.clone().unwrap_or_default();
    if filters.remainder_of.is_some() {
        return Err(Failure::new(
            "rest already names a replay. Remove --remainder-of.",
        ));
    }
    if inherited.remainder_of.is_none()
        || !inherited.offsets.is_empty()
        || !inherited.exclude_offsets.is_empty()
    {
        return Err(Failure::new(
            "That replay never started, so its remainder cannot be filtered. Remove the filters, \
             or start a new replay with them.",
        ));
    }
    spec.selection = Some(Selection {
        remainder_of: inherited.remainder_of,
        state: inherited.state.or(filters.state),
        max_attempts: filters.max_attempts.or(inherited.max_attempts),
        skip_superseded: filters.skip_superseded || inherited.skip_superseded,
        skip_republished: filters.skip_republished || inherited.skip_republished,
        source_topics: if filters.source_topics.is_empty() {
            inherited.source_topics
        } else {
            filters.source_topics
        },
        ..filters
    });
    Ok(())
}

fn sent_nothing(replay: &DLQReplay) -> bool {
    let progress = status::progress(replay);
    replay.spec.action == Action::Replay
        && progress.sent + progress.uncertain + progress.in_doubt == 0
}

/// Returns the remainder of a replay that never started sending.
fn whole_selection(earlier: &DLQReplay, previewed: &DLQReplaySpec) -> Result<Selection, Failure> {
    let bounds = status::preview(earlier)
        .map(|preview| preview.bounds.as_slice())
        .unwrap_or_default();
    let selection = restrict_to_bounds(previewed.selection.clone().unwrap_or_default(), bounds);
    selection.ok_or_else(|| {
        unknown_remainder(
            earlier,
            "it never started, and its filters may now select different messages",
        )
    })
}

/// Restricts the selection to the offsets that its preview scanned. Returns `None` if it has a
/// limit, or takes replayed messages, of which there may be more now.
fn restrict_to_bounds(mut selection: Selection, bounds: &[Bounds]) -> Option<Selection> {
    let scanned: Vec<_> = bounds
        .iter()
        .filter(|bounds| bounds.from < bounds.until)
        .collect();
    let span = |bounds: &Bounds, first, last| {
        OffsetRange {
            partition: bounds.partition,
            first,
            last,
        }
        .ranges()
    };
    if selection.offsets.is_empty() && selection.source_offsets.is_empty() {
        selection.offsets = scanned
            .iter()
            .map(|bounds| span(bounds, bounds.from, bounds.until - 1))
            .collect();
    } else {
        selection.offsets.retain(|selected| {
            scanned
                .iter()
                .any(|bounds| bounds.partition == selected.partition)
        });
        let unscanned = scanned
            .iter()
            .map(|bounds| span(bounds, bounds.until, i64::MAX - 1));
        selection.exclude_offsets =
            by_partition(selection.exclude_offsets.into_iter().chain(unscanned));
    }
    (selection.limit.is_none() && selection.state != Some(ClosedState::Replayed)).then_some(
        Selection {
            include_replayed: false,
            ..selection
        },
    )
}

fn unknown_remainder(earlier: &DLQReplay, reason: &str) -> Failure {
    Failure::new(format!(
        "The remaining messages of {} are unknown: {reason}. Select the messages again.",
        earlier.name_any()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::fixtures::replay;
    use serde_json::{Value, json};

    fn selection(fields: Value) -> Selection {
        serde_json::from_value(fields).expect("a selection")
    }

    #[test]
    fn remainder_keeps_safeguards_and_takes_new_filters() {
        let old = json!({"limit": 9, "includeReplayed": true, "keys": ["k"], "maxAttempts": 3, "skipSuperseded": true});
        let earlier = replay(
            "a",
            json!({"selection": old}),
            "MessagesReturned",
            json!({}),
        );
        let mut spec = DLQReplaySpec {
            selection: Some(remainder_selection(&earlier, &earlier.spec)),
            ..earlier.spec
        };
        narrow_remainder(&mut spec, Some(selection(json!({"returned": false}))))
            .expect("valid filters");
        let expected = json!({"remainderOf": "uid-a", "returned": false, "maxAttempts": 3, "skipSuperseded": true});
        assert_eq!(spec.selection, Some(selection(expected)));
    }

    #[test]
    fn filters_never_replace_the_bounds_of_an_unstarted_replay() {
        let bounded = selection(json!({"offsets": [{"partition": 0, "ranges": "0-9"}]}));
        let mut spec = DLQReplaySpec {
            selection: Some(bounded),
            ..DLQReplaySpec::preview_of("orders")
        };
        assert!(narrow_remainder(&mut spec, Some(selection(json!({"limit": 1})))).is_err());
    }
}
