//! Builds the cluster that a run starts with: its dead letters, and the replay that may have come
//! before.

use crate::kafka::log::{PRODUCER_EXPIRY, record};
use crate::kafka::share_group::ConsumerBehavior::{
    Accepts, AcceptsLate, Hangs, Random, Rejects, Releases,
};
use crate::kafka::share_group::{DeadLetter, RecordPosition};
use crate::kafka::{ARCHIVE, DEAD_LETTERS, GROUP, Kafka, LEDGER, OTHER_GROUP, SOURCE};
use crate::rng::Rng;
use crate::system::{self, EPOCH, Millis, now, trace};
use kafka_protocol::records::Record;
use redrive::kafka::TopicPartition;
use redrive::kafka::config::CLEANUP;
use redrive::kafka::offset_set::{OffsetSet, PartitionSets};
use redrive_core::message::resolve::MAX_CLOCK_SKEW;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

pub const EARLIER_REPLAY: &str = "earlier";

/// A record that an older version replayed before the run. Its ledger entry does not name the
/// origin.
pub struct EarlierSend {
    pub group: &'static str,
    pub dead_letter: DeadLetter,
    pub position: RecordPosition,
    pub at: Millis,
}

/// Builds a cluster with a few dead letters, and a consumer that may have been fixed since it
/// rejected them.
pub fn build(rng: &mut Rng) -> (Kafka, Vec<EarlierSend>) {
    let mut kafka = Kafka::new(rng.pick(&[1, 1, 2, 2, 3]), rng.fork());
    for topic in [SOURCE, DEAD_LETTERS, ARCHIVE, LEDGER] {
        kafka.create_topic(topic, rng.pick(&[1, 1, 2]));
    }
    let read_committed = rng.one_in(2);
    let copy_records = rng.one_in(2);
    kafka.configure_topic(LEDGER, CLEANUP, "compact");
    kafka.enable_dead_letters(GROUP, read_committed, copy_records);
    kafka.group.duplicates_dead_letters = rng.one_in(3);
    if rng.one_in(3) {
        kafka.add_other_group(
            rng.pick(&[Rejects, Releases, Random]),
            rng.one_in(2),
            rng.one_in(2),
        );
    }
    // Time alone shows which topic a dead letter comes from only once that topic is older than any
    // clock skew.
    system::advance(rng.pick(&[0, 2 * MAX_CLOCK_SKEW]));
    kafka.advance(now());
    if rng.one_in(2) {
        trace("the originals are older than a partition remembers their producer");
        kafka.record_age = 2 * PRODUCER_EXPIRY;
    }
    for _ in 0..rng.within(1..7) {
        kafka.produce();
    }
    kafka.group.behavior = rng.pick(&[Rejects, Releases]);
    consume(&mut kafka);
    let mut earlier = Vec::new();
    if rng.one_in(3) {
        let group = if kafka.other_group.is_some() {
            rng.pick(&[GROUP, OTHER_GROUP, OTHER_GROUP])
        } else {
            GROUP
        };
        earlier = replay_in_format_1(&mut kafka, group, rng);
        kafka.group.behavior = rng.pick(&[Rejects, Releases, Random]);
        consume(&mut kafka);
    }
    if let Some(other) = &mut kafka.other_group {
        other.behavior = rng.pick(&[Accepts, Rejects, Releases, Random]);
        trace(format!(
            "consumer behavior of {OTHER_GROUP}: {:?}",
            other.behavior
        ));
    }
    let group = &mut kafka.group;
    group.behavior = if rng.one_in(2) {
        Accepts
    } else {
        rng.pick(&[AcceptsLate, Random, Random, Rejects, Releases, Hangs])
    };
    trace(format!(
        "brokers: {}; consumer behavior: {:?}; read_committed: {}; embedded payloads: {}",
        kafka.brokers.len(),
        group.behavior,
        read_committed,
        copy_records
    ));
    (kafka, earlier)
}

/// The steps are short, so that released records fail out of order.
fn consume(kafka: &mut Kafka) {
    for _ in 0..30 {
        system::advance(100);
        kafka.advance(now());
        kafka.events.drain(..).for_each(trace);
    }
}

/// Replays some messages of `group` as the first release did: in the order of their dead letters,
/// and without origins.
fn replay_in_format_1(kafka: &mut Kafka, group: &'static str, rng: &mut Rng) -> Vec<EarlierSend> {
    let mut seen = BTreeSet::new();
    let mut dead_letters = kafka.share_group(group).dead_letters.clone();
    dead_letters.retain(|dead_letter| seen.insert(dead_letter.source) && !rng.one_in(3));
    let mut sends = Vec::new();
    let mut selected = PartitionSets::new();
    for dead_letter in dead_letters {
        let (topic, partition, _) = dead_letter.source;
        let offset =
            kafka.logs(SOURCE)[partition].append_plain(record(dead_letter.value.clone(), now()));
        trace(format!(
            "an older version replays {dead_letter} for {group} to {SOURCE}-{partition}@{offset}"
        ));
        selected.insert(dead_letter.location.0, dead_letter.location.1);
        sends.push(EarlierSend {
            group,
            dead_letter,
            position: (topic, partition, offset),
            at: now(),
        });
    }
    let ends: BTreeMap<_, _> = kafka
        .logs(DEAD_LETTERS)
        .iter()
        .map(|log| log.end)
        .enumerate()
        .collect();
    let start = json!({
        "namespace": "shop", "name": EARLIER_REPLAY, "group": group, "token": "", "spec_digest": "",
        "strategy": "AllAtOnce", "dead_letter_topic": DEAD_LETTERS, "selected": selected,
        "topics": {SOURCE: kafka.topics[SOURCE].id}, "settling_group": "", "dead_letter_ends": ends,
    });
    append_entry(kafka, "start", "", start);
    append_entry(
        kafka,
        "outcome",
        "/1/0",
        json!({"step": 1, "slice": 0, "moves": moves(&sends)}),
    );
    append_entry(
        kafka,
        "end",
        "",
        json!({"reason": "SentWithoutCheck", "message": "", "counts": {}}),
    );
    sends
}

fn moves(sends: &[EarlierSend]) -> Vec<Value> {
    let mut by_partition = BTreeMap::<_, Vec<_>>::new();
    for send in sends {
        by_partition.entry(send.position.1).or_default().push(send);
    }
    let moves = by_partition.into_iter().map(|(partition, sends)| {
        let offsets = |offset: fn(&EarlierSend) -> i64| sends.iter().map(|send| offset(send)).collect::<OffsetSet>();
        let partition = TopicPartition::new(SOURCE, partition as i32);
        let id = sends[0].position.0;
        json!({
            "letter_partition": sends[0].dead_letter.location.0, "letters": offsets(|send| send.dead_letter.location.1),
            "source": partition, "source_id": id, "source_offsets": offsets(|send| send.dead_letter.source.2),
            "target": partition, "target_id": id, "target_offsets": offsets(|send| send.position.2),
            "attempt": 1,
        })
    });
    moves.collect()
}

fn append_entry(kafka: &mut Kafka, kind: &str, key_suffix: &str, mut entry: Value) {
    entry["uid"] = json!(EARLIER_REPLAY);
    entry["at"] = json!(EPOCH + now());
    let dlq = kafka.topics[DEAD_LETTERS].id;
    let key = format!("{dlq}/{kind}/{EARLIER_REPLAY}{key_suffix}");
    let value = json!({"v": 1, "kind": kind, "entry": entry}).to_string();
    let logs = kafka.logs(LEDGER);
    let partition = (dlq.as_u128() % logs.len() as u128) as usize;
    logs[partition].append_plain(Record {
        key: Some(key.into()),
        ..record(Some(value.into()), now())
    });
}
