//! Histories in which automatic runs are packed, compacted and expired between the other events.
//! The model knows nothing of packs, so they must change no view.

use super::{History, PARTITIONS};
use crate::actors::oracle::Facts;
use crate::actors::{Actors, ConsumerGroups, Kind, NOTICE_TIME, ShareGroups};
use crate::kafka::{GROUP, LEDGER, SOURCE};
use crate::rng::Rng;
use crate::run_generated;
use crate::system::trace;
use crate::world::World;
use redrive::ledger::{Digest, Pack, Start};
use std::ops::Range;

const DEFAULT_SEEDS: Range<u64> = 0..6;

#[test]
fn packs_change_no_view_of_a_consumer_group() {
    run_generated(DEFAULT_SEEDS, generate::<ConsumerGroups>);
}

#[test]
fn packs_change_no_view_of_a_share_group() {
    run_generated(DEFAULT_SEEDS, generate::<ShareGroups>);
}

fn generate<K: Kind>(rng: Rng) -> World<Actors<K>> {
    let mut history = History::<K>::start(rng, Facts::default());
    for round in 0..4 {
        for _ in 0..8 {
            history.add_random_event();
            history.check();
        }
        history.fail(0);
        history.replay_automatically();
        history.pack();
        history.check();
        if round == 1 {
            history.expire();
            history.check();
        }
    }
    history.restart_operator();
    history.finish()
}

impl<K: Kind> History<K> {
    fn pack(&mut self) {
        trace("EVENT automatic replay is turned off, and its runs are packed");
        let world = &mut self.world;
        world.workload.has_policy = false;
        world.api.queues.edit(GROUP, |spec| spec.auto_replay = None);
        world
            .api
            .consumer_queues
            .edit(GROUP, |spec| spec.auto_replay = None);
        world.run_for(NOTICE_TIME);
        world.api.replays.purge();

        let starts = world.kafka.latest_entries::<Start>("start");
        let runs = starts.iter().filter(|start| start.automatic).count();
        world.wait_until("every run is packed", |world| {
            let packs = world.kafka.entries::<Pack>("pack");
            packs
                .iter()
                .map(|pack| pack.value.index.runs.len())
                .sum::<usize>()
                == runs
        });
        world.kafka.logs(LEDGER)[0].compact();

        // The messages that are left fail again if the group receives them.
        world
            .poison()
            .extend(self.messages.iter().map(|message| message.value.clone()));
    }

    fn expire(&mut self) {
        let topic = self.world.workload.facts.queues[GROUP];
        for partition in 0..self.world.kafka.logs(topic).len() {
            self.delete_dead_letters(partition);
        }
        for partition in 0..PARTITIONS {
            let log = &mut self.world.kafka.logs(SOURCE)[partition];
            log.start = log.end;
        }

        let packs = self.world.kafka.entries::<Pack>("pack").len() as u64;
        self.world.wait_until("every pack has expired", |world| {
            let digests = world.kafka.entries::<Digest>("digest");
            digests.iter().any(|digest| digest.value.packs == packs)
        });
        self.world.kafka.logs(LEDGER)[0].compact();
    }
}
