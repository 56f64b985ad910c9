//! Fixed scenarios that few seeds reach: objects are created while watch events are lost, and the
//! relist is paginated.

use super::api_server::kafka_spec;
use super::kafka::GROUP;
use super::queues::Queues;
use super::replays::Replays;
use super::rng::Rng;
use super::run_scripted;
use super::system::{Millis, now};
use super::world::{Workload, World};
use redrive::api::{DLQReplay, ShareGroupDLQ};
use serde_json::json;

#[test]
fn relist_reconciles_queues_on_every_page() {
    run_scripted(with_queues);
}

#[test]
fn relist_reconciles_replays_on_every_page() {
    run_scripted(with_replays);
}

fn with_queues(rng: Rng) -> World<Queues> {
    let mut world = Queues::world(rng);
    world.api.queues.page_size = 1;
    world.network.latency = 30;
    step_until(&mut world, "a watch", |world| {
        world.api.queues.active_watches() == 1
    });
    world.api.stall_watches();
    for name in ["first", "second", "third"] {
        let spec = json!({"kafka": kafka_spec(), "groupId": name, "suspend": true});
        world.api.queues.create(
            ShareGroupDLQ::new(name, serde_json::from_value(spec).expect("a spec")),
            name,
        );
    }
    world.api.close_watches();
    step_until(&mut world, "all statuses", |world| {
        world
            .api
            .queues
            .objects
            .values()
            .all(|object| object.status.is_some())
    });
    world
}

fn with_replays(rng: Rng) -> World<Replays> {
    let mut world = Replays::world(rng);
    world.api.replays.page_size = 1;
    world.network.latency = 30;
    step_until(&mut world, "a watch", |world| {
        world.api.replays.active_watches() == 1
    });
    world.api.stall_watches();
    for name in ["first", "second", "third"] {
        let spec = json!({"dlqRef": {"name": GROUP}, "action": "Preview"});
        world.api.replays.create(
            DLQReplay::new(name, serde_json::from_value(spec).expect("a spec")),
            name,
        );
    }
    world.api.close_watches();
    step_until(&mut world, "all statuses", |world| {
        world
            .api
            .replays
            .objects
            .values()
            .all(|object| object.status.is_some())
    });
    world
}

fn step_until<W: Workload>(
    world: &mut World<W>,
    description: &str,
    condition: impl Fn(&World<W>) -> bool,
) {
    const TIMEOUT: Millis = 30_000;
    let deadline = now() + TIMEOUT;
    while !condition(world) {
        assert!(now() < deadline, "timed out waiting for {description}");
        world.step();
    }
}
