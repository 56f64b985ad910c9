//! A service whose consumer has a limited capacity, and what its log shows.

use super::MINUTE;
use super::service::{Client, Service};
use crate::kafka::GROUP;
use crate::kafka::configs::LOCK_DURATION;
use crate::kafka::downstream::Downstream;
use crate::kafka::share_group::workers::Workers;
use crate::rng::Rng;
use crate::system::{Millis, now};
use crate::world::World;
use redrive::api::{DLQReplay, replay_status};
use serde_json::json;
use std::ops::Range;

#[derive(Clone, Copy, Debug)]
pub struct Setup {
    pub client: Client,
    pub partitions: usize,
    /// The members of a share group.
    pub workers: usize,
    /// The requests that the downstream serves in a second.
    pub capacity: u32,
}

impl Setup {
    pub fn deploy(self, rng: Rng) -> World<Service> {
        let mut world = Service::deploy_on(self.partitions, self.client, rng);
        world.kafka.downstream = Some(Downstream::new(self.capacity));
        if self.client == Client::Share {
            world.kafka.group.workers = Some(Workers::new(self.workers));
        }
        world
    }
}

impl World<Service> {
    pub fn set_job_time(&mut self, job_time: Millis) {
        match &mut self.kafka.group.workers {
            Some(workers) => workers.job_time = job_time,
            None => self.workload.consumer.application().pace = job_time,
        }
    }

    pub fn set_lock(&mut self, lock: Millis) {
        if let Some(workers) = &mut self.kafka.group.workers {
            workers.lock = lock;
            self.kafka.configure_group(GROUP, LOCK_DURATION, lock);
        }
    }

    pub fn late_jobs(&self) -> usize {
        self.kafka
            .group
            .workers
            .as_ref()
            .map_or(0, |workers| workers.late_jobs)
    }

    /// Everything fails from now on for this long, including replayed messages.
    pub fn start_outage(&mut self, duration: Millis) {
        self.kafka
            .downstream
            .as_mut()
            .expect("a downstream")
            .down_until = now() + duration;
    }

    /// Makes this many messages fail at once.
    pub fn fail_messages(&mut self, count: usize) {
        let first = self.workload.messages.len();
        self.start_outage(10 * MINUTE);
        for _ in 0..count {
            self.produce();
        }
        self.run_until("the messages have failed", 10 * MINUTE, |world| {
            world.failed_among(first..first + count, 1) == count
        });
        self.start_outage(0);
    }

    /// Counts the messages that have become a dead letter at least this often.
    pub fn failed_among(&self, messages: Range<usize>, times: usize) -> usize {
        let messages = self.workload.messages[messages].iter();
        messages
            .filter(|message| message.failed_at.len() >= times)
            .count()
    }

    /// Replays everything with the defaults, and returns the finished replay.
    pub fn replay_by_hand(&mut self) -> DLQReplay {
        self.start_replay_by_hand();
        self.finish_replay_by_hand()
    }

    pub fn start_replay_by_hand(&mut self) {
        let spec = json!({"dlqRef": self.queue().dlq_ref(), "action": "Replay"});
        let replay = DLQReplay::new("manual", serde_json::from_value(spec).expect("a spec"));
        self.api.replays.create(replay, "manual");
    }

    pub fn finish_replay_by_hand(&mut self) -> DLQReplay {
        self.run_until("the replay has finished", 30 * MINUTE, |world| {
            replay_status::is_finished(&world.api.replays.objects["manual"])
        });
        self.api.replays.objects["manual"].clone()
    }

    pub fn run_until_a_run_exists(&mut self) {
        let deadline = now() + 10 * MINUTE;
        while self.api.replays.objects.is_empty() {
            assert!(now() < deadline, "no run has started: {:?}", self.status());
            self.step();
        }
    }
}
