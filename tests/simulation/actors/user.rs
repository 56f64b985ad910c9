//! The user, who declares the queue, replays with the default selection or turns automatic replay
//! on, and reads the statuses.

use super::consumer::Consumer;
use super::oracle::ReplayFacts;
use super::{Actors, Kind, NOTICE_TIME};
use crate::api_server::kafka_spec;
use crate::applications::framework::Framework;
use crate::kafka::GROUP;
use crate::support::apply::merge_patch;
use crate::system::{now, trace};
use crate::world::World;
use kube::ResourceExt;
use redrive::api::{
    ACCEPT_LEDGER, Action, AutoReplay, AutoReplayState, ConsumerGroupDLQ, DLQReplay, ShareGroupDLQ,
    ShareGroupDLQStatus, conditions, outcome,
};
use serde_json::{Value, json};
use std::mem::take;

/// How often the user replays after the consumer is fixed, before concluding that the queue does
/// not drain.
const MAX_REPLAYS: usize = 5;

impl<K: Kind> World<Actors<K>> {
    pub(super) fn create_queue(&mut self, name: &'static str, topic: &'static str) {
        trace(format!("the user declares the queue {name}"));
        self.workload.facts.queues.insert(name, topic);
        let uid = format!("queue-{}", self.next_serial());
        let spec = json!({"kafka": kafka_spec(), "groupId": GROUP, "topic": {"name": topic}, "autoReplay": self.policy()});
        let spec = merge_patch(&spec, json!({"replayTopic": self.workload.replay_topic}));
        match &self.workload.consumer {
            Consumer::Share { .. } if self.kafka.group.writes_its_own => {
                let spec = merge_patch(&spec, Framework::PositionOnly.spec());
                let spec =
                    serde_json::from_value(merge_patch(&spec, json!({"gracePeriodSeconds": 1})));
                self.api
                    .consumer_queues
                    .create(ConsumerGroupDLQ::new(name, spec.expect("a spec")), &uid);
            }
            Consumer::Share { copy_records } => {
                let spec = serde_json::from_value(merge_patch(
                    &spec,
                    json!({"copyRecords": copy_records}),
                ));
                self.api
                    .queues
                    .create(ShareGroupDLQ::new(name, spec.expect("a spec")), &uid);
            }
            Consumer::Application(application) => {
                let spec = serde_json::from_value(merge_patch(&spec, application.framework.spec()));
                self.api
                    .consumer_queues
                    .create(ConsumerGroupDLQ::new(name, spec.expect("a spec")), &uid);
            }
        }
    }

    fn policy(&self) -> Option<Box<AutoReplay>> {
        let mut policy =
            json!({"delay": "5s", "maxDelay": "5s", "maxAttempts": 100, "canary": self.canary()});
        policy["canary"]["maxReturned"] = json!("100%");
        self.workload
            .has_policy
            .then(|| serde_json::from_value(policy).expect("a policy"))
    }

    /// In a compacted topic, each step has one message, so that the oracle can tell where a step
    /// begins.
    pub(super) fn canary(&self) -> Value {
        let is_slow = |framework: Framework| {
            framework.commit_interval() > 0 || framework == Framework::SpringRetryTopics
        };
        json!({
            "initialStepSize": 1,
            "maxStepSize": if self.workload.facts.is_compacted { 1 } else { 10 },
            "stepTimeoutSeconds": if self.workload.consumer.framework().is_some_and(is_slow) { 7 } else { 3 },
            "consumerWaitSeconds": 2,
        })
    }

    pub(super) fn start_replaying(&mut self) {
        if !self.workload.facts.is_automatic {
            return self.create_manual_replay(GROUP);
        }
        trace("the user turns automatic replay on");
        self.workload.has_policy = true;
        let policy = self.policy();
        for name in self.workload.facts.queues.keys() {
            self.api
                .queues
                .edit(name, |spec| spec.auto_replay = policy.clone());
            self.api
                .consumer_queues
                .edit(name, |spec| spec.auto_replay = policy.clone());
        }
    }

    fn create_manual_replay(&mut self, queue: &str) {
        let spec = json!({
            "dlqRef": {"kind": K::KIND, "name": queue},
            "action": "Replay",
            "canary": self.canary(),
            // The oracle expects a person to get every message that can be sent.
            "allow": ["HeadersLost", "LedgerWasLost", "NewerRecordSameKey", "PredatesQueue", "Republished"],
            "allowInexactCopies": true,
            "onUnsendable": "Skip",
        });
        let spec = merge_patch(&spec, self.choose_target());
        let name = format!("replay-{}", self.next_serial());
        self.api.replays.create(
            DLQReplay::new(&name, serde_json::from_value(spec).expect("a spec")),
            &name,
        );
    }

    /// Replaces every object with one that has a new UID and no status, as a backup tool or Argo CD
    /// does.
    pub(super) fn restore_objects(&mut self) {
        trace("all objects are deleted");
        self.workload.facts.was_watch_disturbed = true;
        self.workload.facts.declared_at = now();
        self.outages.forbid_retries(0);
        let replays = self.api.replays.purge();
        self.api.queues.purge();
        self.api.consumer_queues.purge();
        if self.rng.one_in(2) {
            trace("the operator is replaced too");
            self.operators.crash_leader();
        }
        self.run_for(500);
        // The garbage collector deletes a run that the operator created for a deleted queue.
        self.api.replays.purge();
        for (name, topic) in self.workload.facts.queues.clone() {
            self.create_queue(name, topic);
        }
        for replay in replays {
            if replay.auto_replay_run().is_none() && self.rng.one_in(2) {
                let uid = format!("restored-{}", self.next_serial());
                self.api
                    .replays
                    .create(DLQReplay::new(&replay.name_any(), replay.spec), &uid);
            }
        }
        self.wait_until("the restored queues are counted", Self::is_counted);
    }

    /// Fixes the consumer, and gives Redrive the chance to deliver what it owes and to send what it
    /// must not.
    pub(super) fn drain(&mut self) {
        self.fix_consumer();
        self.set_pace(0);
        if self.workload.facts.is_automatic {
            self.reaches(|world| {
                world.is_policy_idle() && world.is_quiet() && world.oracle().owed().is_empty()
            });
        } else {
            self.drain_by_hand();
        }
        let oracle = self.oracle();
        oracle.check_sends();
        oracle.check_drained();
    }

    fn drain_by_hand(&mut self) {
        self.wait_until("the replays end", Self::is_quiet);
        for _ in 0..MAX_REPLAYS {
            for name in self.workload.facts.queues.clone().into_keys() {
                self.create_manual_replay(name);
                self.wait_until("the replay ends", Self::is_quiet);
            }
            if self.oracle().owed().is_empty() {
                return;
            }
            self.run_for(NOTICE_TIME);
        }
    }

    pub(super) fn statuses(&self) -> impl Iterator<Item = Option<&ShareGroupDLQStatus>> {
        let share = self
            .api
            .queues
            .objects
            .values()
            .map(|queue| queue.status.as_ref());
        share.chain(
            self.api
                .consumer_queues
                .objects
                .values()
                .map(|queue| queue.status.as_ref()),
        )
    }

    /// Whether each queue has counted its topic to the end.
    pub(super) fn is_counted(&self) -> bool {
        self.statuses().all(|status| {
            let Some(ShareGroupDLQStatus {
                backlog: Some(backlog),
                topic: Some(topic),
                ..
            }) = status
            else {
                return false;
            };
            let offsets: i64 = self.kafka.topics[&topic.name]
                .partitions
                .iter()
                .map(|log| log.end - log.start)
                .sum();
            !backlog.provisional && backlog.not_replayed.is_some() && backlog.messages == offsets
        })
    }

    pub(super) fn is_policy_idle(&self) -> bool {
        let mut states = self
            .statuses()
            .map(|status| Some(status?.auto_replay.as_ref()?.state));
        states.all(|state| {
            matches!(
                state,
                Some(AutoReplayState::Idle | AutoReplayState::Blocked)
            )
        }) && self.is_counted()
    }

    /// Whether a replay has ended, or none is going to start.
    pub(super) fn has_tried(&self) -> bool {
        let replays: Vec<_> = self
            .api
            .replays
            .objects
            .values()
            .filter(|replay| replay.spec.action == Action::Replay)
            .collect();
        replays.iter().any(|replay| is_finished(replay))
            || (replays.is_empty() && (!self.workload.has_policy || self.is_policy_idle()))
    }

    pub(super) fn is_quiet(&self) -> bool {
        self.api.replays.objects.values().all(is_finished)
            && self.workload.consumer.is_idle(&self.kafka)
    }

    pub(super) fn read_statuses(&mut self) {
        for (name, replay) in &self.api.replays.objects {
            self.workload
                .facts
                .runs
                .entry(replay.uid().expect("a UID"))
                .or_insert_with_key(|uid| {
                    trace(format!("{name} is created as {uid}"));
                    let may_use_source = self.workload.replay_topic.is_none()
                        || !replay.spec.allow_other_readers.is_empty();
                    ReplayFacts {
                        created_at: now(),
                        warned_of_empty_group: false,
                        may_use_source,
                    }
                });
        }
        for replay in take(&mut self.api.replays.written) {
            self.read_replay_status(&replay);
        }
        for queue in take(&mut self.api.queues.written) {
            self.read_queue_status(
                &queue.name_any(),
                &queue.status.expect("the status was just written"),
            );
        }
        for queue in take(&mut self.api.consumer_queues.written) {
            self.read_queue_status(
                &queue.name_any(),
                &queue.status.expect("the status was just written"),
            );
        }
    }

    fn read_replay_status(&mut self, replay: &DLQReplay) {
        let uid = replay.uid().expect("a UID");
        let status = replay.status.as_ref().expect("the status was just written");
        let summary = conditions::find(&status.conditions, conditions::SUCCEEDED)
            .expect("every status has Succeeded");
        trace(format!(
            "{} reports {}: {}",
            replay.name_any(),
            summary.reason,
            summary.message
        ));
        let run = self
            .workload
            .facts
            .runs
            .get_mut(&uid)
            .expect("the replay was seen before");
        run.warned_of_empty_group |= status
            .watch
            .as_ref()
            .is_some_and(|watch| watch.group_was_empty);
        self.oracle().check_settled(&uid, status);
        self.accept_lost_ledger(&replay.spec.dlq_ref.name, &summary.message);
    }

    fn read_queue_status(&mut self, name: &str, status: &ShareGroupDLQStatus) {
        let degraded = conditions::find(&status.conditions, conditions::DEGRADED);
        let backlog = status.backlog.clone().unwrap_or_default();
        trace(format!(
            "{name} reports {:?}: {:?} open, {:?} unconfirmed, {:?} unsettled; automatic replay: \
             {:?}",
            degraded.map(|condition| &condition.reason),
            backlog.not_replayed,
            backlog.unconfirmed,
            backlog.unsettled,
            status
                .auto_replay
                .as_ref()
                .map(|policy| (policy.state, policy.waiting)),
        ));
        if let Some(degraded) = degraded {
            self.accept_lost_ledger(name, &degraded.message);
        }
    }

    /// Runs the command in `message` that accepts a lost ledger, if it has one.
    fn accept_lost_ledger(&mut self, queue: &str, message: &str) {
        let Some((_, rest)) = message.split_once(&format!("{ACCEPT_LEDGER}=")) else {
            return;
        };
        let value = rest.split([' ', '.', ';', '\n']).next().expect("a value");
        trace(format!("the user accepts the ledger {value} for {queue}"));
        self.workload.facts.ledger_accepted_at = Some(now());
        let annotation = [(ACCEPT_LEDGER.to_owned(), value.to_owned())];
        self.api.queues.change(queue, |queue| {
            queue.annotations_mut().extend(annotation.clone())
        });
        self.api
            .consumer_queues
            .change(queue, |queue| queue.annotations_mut().extend(annotation));
    }
}

pub(super) fn is_finished(replay: &DLQReplay) -> bool {
    replay
        .status
        .as_ref()
        .is_some_and(|status| outcome::is_finished(&status.conditions))
}
