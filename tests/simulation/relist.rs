//! Fixed histories, which few seeds reach: objects are made while watch events are lost, and then come in pages.

use super::api_server::way_to_kafka;
use super::rng::Dice;
use super::kafka::GROUP;
use super::queues::Queues;
use super::replays::Replays;
use super::system::{Millis, now};
use super::world::{Plot, World};
use super::{History, live_if_child};
use redrive::api::{DLQReplay, ShareGroupDLQ};
use serde_json::json;

#[test]
fn queues_on_any_page_are_looked_at() {
    live_if_child(with_queues);
    let History { story, held } = History::of("simulation::relist::queues_on_any_page_are_looked_at", 0);
    assert!(held, "{story}");
}

#[test]
fn replays_on_any_page_are_looked_at() {
    live_if_child(with_replays);
    let History { story, held } = History::of("simulation::relist::replays_on_any_page_are_looked_at", 0);
    assert!(held, "{story}");
}

fn with_queues(dice: Dice) -> World<Queues> {
    let mut world = Queues::world(dice);
    (world.api.queues.page_size, world.network.latency) = (1, 30);
    step_until(&mut world, "a watch", |world| world.api.queues.listeners() == 1);
    world.api.stall_watches();
    for name in ["first", "second", "third"] {
        let spec = json!({"kafka": way_to_kafka(), "groupId": name, "suspend": true});
        world.api.queues.create(ShareGroupDLQ::new(name, serde_json::from_value(spec).expect("a spec")), name);
    }
    world.api.end_watches();
    step_until(&mut world, "all statuses", |world| world.api.queues.objects.values().all(|of| of.status.is_some()));
    world
}

fn with_replays(dice: Dice) -> World<Replays> {
    let mut world = Replays::world(dice);
    (world.api.replays.page_size, world.network.latency) = (1, 30);
    step_until(&mut world, "a watch", |world| world.api.replays.listeners() == 1);
    world.api.stall_watches();
    for name in ["first", "second", "third"] {
        let spec = json!({"dlqRef": {"name": GROUP}, "action": "Preview"});
        world.api.replays.create(DLQReplay::new(name, serde_json::from_value(spec).expect("a spec")), name);
    }
    world.api.end_watches();
    step_until(&mut world, "all statuses", |world| world.api.replays.objects.values().all(|of| of.status.is_some()));
    world
}

fn step_until<P: Plot>(world: &mut World<P>, what: &str, holds: impl Fn(&World<P>) -> bool) {
    const PATIENCE: Millis = 30_000;
    while !holds(world) {
        assert!(now() < PATIENCE, "{what} did not come about");
        world.step();
    }
}
