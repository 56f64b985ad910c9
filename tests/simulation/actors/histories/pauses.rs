//! A pause of the queue holds a user's replay and automatic replay, whatever happens to the operator.

use super::History;
use crate::actors::oracle::Facts;
use crate::actors::{Actors, ConsumerGroups, Kind, NOTICE_TIME, ShareGroups};
use crate::rng::Rng;
use crate::run_generated;
use crate::support::reason;
use crate::system::{Millis, trace};
use crate::world::World;
use serde_json::json;

const MESSAGES: usize = 8;
/// The time in which a batch that was already on its way may still be written.
const LAST_BATCH: Millis = 1000;

#[test]
fn pause_holds_a_consumer_group() {
    run_generated(0..8, pause::<ConsumerGroups>);
}

#[test]
fn pause_holds_a_share_group() {
    run_generated(0..8, pause::<ShareGroups>);
}

fn pause<K: Kind>(rng: Rng) -> World<Actors<K>> {
    let mut history = History::<K>::start(rng, Facts::default());
    (0..MESSAGES).for_each(|_| _ = history.fail(0));
    history.world.fix_consumer();
    history.world.run_for(NOTICE_TIME);
    let mut expected = history.processed();
    expected.extend(history.messages.iter().map(|it| it.value.clone()));
    expected.sort();

    let mut manual = None;
    if history.world.rng.one_in(2) {
        let spec = json!({"action": "Replay", "messagesPerSecond": 1});
        manual = Some(history.create(spec));
    } else {
        history.world.workload.facts.is_automatic = true;
        history.world.start_replaying();
    }
    history
        .world
        .wait_until("the first send", |world| !world.kafka.messages().is_empty());

    trace("EVENT the queue is paused");
    let pause = history.create(json!({"action": "Pause"}));
    history.world.run_for(LAST_BATCH);
    let sent = history.world.kafka.messages().len();
    assert!(sent < MESSAGES, "the pause came too late to prove anything");
    for _ in 0..4 {
        disturb(&mut history);
        assert_eq!(history.world.kafka.messages().len(), sent, "while paused");
    }

    trace("EVENT the queue is resumed");
    let replays = &mut history.world.api.replays;
    if history.world.rng.one_in(2) {
        replays.delete(&pause);
    } else {
        replays.edit(&pause, |spec| spec.cancel = true);
    }
    match manual {
        Some(name) => assert_eq!(reason(&history.wait_for_end(&name)), "AllSettled"),
        None => history
            .world
            .wait_until("automatic replay is done", |world| {
                world.is_policy_idle() && world.is_quiet()
            }),
    }
    assert_eq!(history.processed(), expected);
    history.world
}

fn disturb<K: Kind>(history: &mut History<K>) {
    history.world.run_for(NOTICE_TIME);
    match history.world.rng.index(3) {
        0 => history.restart_operator(),
        1 => {
            trace("EVENT the operator hands over");
            let leader = history.world.operators.leader().expect("a leader");
            leader.terminate();
        }
        _ => {
            trace("EVENT a colleague tries a replay");
            let name = history.create(json!({"action": "Replay"}));
            history.world.run_for(NOTICE_TIME);
            history.world.api.replays.delete(&name);
        }
    }
    history.world.run_for(60_000);
}
