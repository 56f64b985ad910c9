//! The user: makes, edits, deletes and replaces a few objects, which often want the same group or topic.

use super::{GROUPS, Queues, TOPICS, is_deleted};
use crate::simulation::api_server::way_to_kafka;
use crate::simulation::rng::Dice;
use crate::simulation::kafka::configs::{Configs, DELIVERIES};
use crate::simulation::system::{now, tell};
use crate::simulation::world::World;
use kube::ResourceExt;
use redrive::api::CreatePolicy::{Always, FollowBroker, Never};
use redrive::api::DeletionPolicy::{Delete, Retain};
use redrive::api::{ORPHAN, ShareGroupDLQ, ShareGroupDLQSpec};
use redrive::kafka::config::{OFFSET_RESET, RETENTION};
use serde_json::json;

/// A delivery limit that Kafka refuses.
pub const MISTAKE: &str = "many";
const BACKUP: &str = "example.com/backup";

const EDITS: [fn(&mut ShareGroupDLQSpec, &mut Dice); 9] = [
    |spec, dice| spec.copy_records = dice.one_in(2),
    |spec, dice| spec.suspend = dice.one_in(6),
    |spec, dice| spec.deletion_policy = dice.pick(&[Retain, Delete, Delete]),
    |spec, dice| spec.topic.adopt = dice.one_in(3),
    |spec, dice| spec.topic.create = dice.pick(&[Always, Always, Always, Always, FollowBroker, Never]),
    |spec, dice| spec.topic.partitions = dice.pick(&[None, None, Some(2), Some(3)]),
    |spec, dice| toggle(&mut spec.topic.config, RETENTION, &["1209600000", "-1"], dice),
    |spec, dice| toggle(&mut spec.group_config, OFFSET_RESET, &["earliest"], dice),
    |spec, dice| toggle(&mut spec.group_config, DELIVERIES, &["2", "3", "4", "5", "6", "7", MISTAKE], dice),
];

impl World<Queues> {
    pub(super) fn user_acts(&mut self) {
        let name = self.dice.pick(&["queue-a", "queue-a", "queue-a", "queue-a", "queue-b", "queue-b", "queue-c"]);
        match self.dice.within(0..16) {
            _ if !self.api.queues.objects.contains_key(name) => self.make_queue(name),
            0 => self.orphan(name),
            1 => self.add_finalizer(name),
            2..7 => self.delete_queue(name),
            _ => self.edit_queue(name),
        }
        self.plot.round.versions.extend(self.api.queues.objects.get(name).cloned());
        self.plot.disturbed_at = now();
    }

    fn make_queue(&mut self, name: &str) {
        let dice = &mut self.dice;
        let topic = json!({"name": dice.one_in(3).then(|| dice.pick(&TOPICS))});
        let spec = json!({"kafka": way_to_kafka(), "groupId": dice.pick(&GROUPS), "topic": topic});
        let mut spec = serde_json::from_value(spec).expect("a spec");
        EDITS.iter().for_each(|edit| edit(&mut spec, dice));
        tell(format!("the user makes {name}: {}", json!(spec)));
        self.api.queues.create(ShareGroupDLQ::new(name, spec), &format!("{:016x}", dice.bits()));
    }

    fn edit_queue(&mut self, name: &str) {
        self.api.queues.edit(name, |spec| {
            let before = spec.clone();
            while *spec == before || self.dice.one_in(2) {
                self.dice.pick(&EDITS)(spec, &mut self.dice);
            }
            tell(format!("the user edits {name}: {}", json!(spec)));
        });
    }

    fn delete_queue(&mut self, name: &str) {
        tell(format!("the user deletes {name}"));
        self.plot.round.versions.push(self.api.queues.delete(name));
    }

    fn orphan(&mut self, name: &str) {
        tell(format!("the user annotates {name} with {ORPHAN}"));
        self.api.queues.change(name, |object| object.annotations_mut().extend([(ORPHAN.into(), "true".into())]));
    }

    fn add_finalizer(&mut self, name: &'static str) {
        let has_it = |object: &ShareGroupDLQ| object.finalizers().iter().any(|finalizer| finalizer == BACKUP);
        let object = &self.api.queues.objects[name];
        if is_deleted(object) || has_it(object) {
            return;
        }
        tell(format!("the user puts a finalizer on {name}"));
        self.api.queues.change(name, |object| object.finalizers_mut().push(BACKUP.into()));
        self.later(10_000, move |world| {
            tell(format!("the user takes the finalizer off {name}"));
            assert!(
                world.api.queues.objects.get(name).is_some_and(has_it),
                "what others set stays: the finalizer is gone"
            );
            world.api.queues.change(name, |object| object.finalizers_mut().retain(|finalizer| finalizer != BACKUP));
            world.plot.disturbed_at = now();
        });
    }
}

/// Sets it to one of the values, or takes it out.
fn toggle(configs: &mut Configs, name: &str, values: &[&str], dice: &mut Dice) {
    if dice.one_in(2) {
        configs.remove(name);
    } else {
        configs.insert(name.into(), dice.pick(values).into());
    }
}
