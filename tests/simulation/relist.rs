//! One fixed history, which few seeds reach: ShareGroupDLQs are made while watch events are lost, and then come in pages.

use super::api_server::way_to_kafka;
use super::dice::Dice;
use super::queues::Queues;
use super::system::{Millis, now};
use super::world::World;
use super::{History, live_if_child};
use redrive::api::ShareGroupDLQ;
use serde_json::json;

#[test]
fn queues_on_any_page_are_looked_at() {
    live_if_child(live);
    let History { story, held } = History::of("simulation::relist::queues_on_any_page_are_looked_at", 0);
    assert!(held, "{story}");
}

fn live(dice: Dice) -> World<Queues> {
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

fn step_until(world: &mut World<Queues>, what: &str, holds: impl Fn(&World<Queues>) -> bool) {
    const PATIENCE: Millis = 30_000;
    while !holds(world) {
        assert!(now() < PATIENCE, "{what} did not come about");
        world.step();
    }
}
