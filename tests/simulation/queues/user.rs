//! The simulated user, who creates, edits, deletes and recreates a few objects that often share a
//! group or topic.

use super::{GROUPS, Queues, TOPICS, is_deleted};
use crate::api_server::kafka_spec;
use crate::kafka::configs::{Configs, DELIVERY_COUNT_LIMIT};
use crate::rng::Rng;
use crate::system::{now, trace};
use crate::world::World;
use kube::ResourceExt;
use redrive::api::CreatePolicy::{Always, FollowBroker, Never};
use redrive::api::DeletionPolicy::{Delete, Retain};
use redrive::api::{ORPHAN, ShareGroupDLQ, ShareGroupDLQSpec};
use redrive::kafka::config::{OFFSET_RESET, RETENTION};
use serde_json::json;

/// A delivery limit that Kafka rejects.
pub const INVALID_LIMIT: &str = "many";
const BACKUP_FINALIZER: &str = "example.com/backup";

const EDITS: [fn(&mut ShareGroupDLQSpec, &mut Rng); 9] = [
    |spec, rng| spec.copy_records = Some(rng.one_in(2)),
    |spec, rng| spec.suspend = rng.one_in(6),
    |spec, rng| spec.deletion_policy = rng.pick(&[Retain, Delete, Delete]),
    |spec, rng| spec.topic.adopt = rng.one_in(3),
    |spec, rng| {
        spec.topic.create = rng.pick(&[Always, Always, Always, Always, FollowBroker, Never])
    },
    |spec, rng| spec.topic.partitions = rng.pick(&[None, None, Some(2), Some(3)]),
    |spec, rng| {
        toggle(
            &mut spec.topic.config,
            RETENTION,
            &["1209600000", "-1"],
            rng,
        )
    },
    |spec, rng| toggle(&mut spec.group_config, OFFSET_RESET, &["earliest"], rng),
    |spec, rng| {
        toggle(
            &mut spec.group_config,
            DELIVERY_COUNT_LIMIT,
            &["2", "3", "4", "5", "6", "7", INVALID_LIMIT],
            rng,
        )
    },
];

impl World<Queues> {
    pub(super) fn run_user_action(&mut self) {
        let name = self.rng.pick(&[
            "queue-a", "queue-a", "queue-a", "queue-a", "queue-b", "queue-b", "queue-c",
        ]);
        match self.rng.within(0..16) {
            _ if !self.api.queues.objects.contains_key(name) => self.create_queue(name),
            0 => self.orphan(name),
            1 => self.add_finalizer(name),
            2..7 => self.delete_queue(name),
            _ => self.edit_queue(name),
        }
        self.workload
            .round
            .versions
            .extend(self.api.queues.objects.get(name).cloned());
        self.workload.last_action_at = now();
    }

    fn create_queue(&mut self, name: &str) {
        let rng = &mut self.rng;
        let topic = json!({"name": rng.one_in(3).then(|| rng.pick(&TOPICS))});
        let spec = json!({"kafka": kafka_spec(), "groupId": rng.pick(&GROUPS), "topic": topic});
        let mut spec = serde_json::from_value(spec).expect("a spec");
        for edit in EDITS.iter() {
            edit(&mut spec, rng);
        }
        trace(format!("the user creates {name}: {}", json!(spec)));
        self.api.queues.create(
            ShareGroupDLQ::new(name, spec),
            &format!("{:016x}", rng.next_u64()),
        );
    }

    fn edit_queue(&mut self, name: &str) {
        self.api.queues.edit(name, |spec| {
            let before = spec.clone();
            while *spec == before || self.rng.one_in(2) {
                self.rng.pick(&EDITS)(spec, &mut self.rng);
            }
            trace(format!("the user edits {name}: {}", json!(spec)));
        });
    }

    fn delete_queue(&mut self, name: &str) {
        trace(format!("the user deletes {name}"));
        self.workload
            .round
            .versions
            .push(self.api.queues.delete(name));
    }

    fn orphan(&mut self, name: &str) {
        trace(format!("the user annotates {name} with {ORPHAN}"));
        self.api.queues.change(name, |object| {
            object
                .annotations_mut()
                .extend([(ORPHAN.into(), "true".into())])
        });
    }

    fn add_finalizer(&mut self, name: &'static str) {
        let has_finalizer = |object: &ShareGroupDLQ| {
            object
                .finalizers()
                .iter()
                .any(|finalizer| finalizer == BACKUP_FINALIZER)
        };
        let object = &self.api.queues.objects[name];
        if is_deleted(object) || has_finalizer(object) {
            return;
        }
        trace(format!("the user adds a finalizer to {name}"));
        self.api.queues.change(name, |object| {
            object.finalizers_mut().push(BACKUP_FINALIZER.into())
        });
        self.schedule(10_000, move |world| {
            trace(format!("the user removes the finalizer from {name}"));
            assert!(
                world
                    .api
                    .queues
                    .objects
                    .get(name)
                    .is_some_and(has_finalizer),
                "external settings preserved: another controller's finalizer was removed"
            );
            world.api.queues.change(name, |object| {
                object
                    .finalizers_mut()
                    .retain(|finalizer| finalizer != BACKUP_FINALIZER)
            });
            world.workload.last_action_at = now();
        });
    }
}

/// Randomly removes the config or sets it to one of the values.
fn toggle(configs: &mut Configs, name: &str, values: &[&str], rng: &mut Rng) {
    if rng.one_in(2) {
        configs.remove(name);
    } else {
        configs.insert(name.into(), rng.pick(values).into());
    }
}
