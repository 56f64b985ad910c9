//! Archiving finished replays saves memory and changes no lookup.

use super::*;
use crate::contents::Contents;
use redrive_kafka::Coordinates;
use redrive_kafka::offset_set::PartitionSets;
use std::collections::BTreeSet;

pub const OFFSETS: i64 = 60;
pub const GROUPS: [&str; 2] = ["billing", "mail"];

/// Returns the entries of one replay, except for its end. `number` is its position among the
/// replays.
fn replay_entries(
    number: usize,
    (group, kind, first, count): (usize, u8, i64, i64),
) -> Vec<LedgerEntry> {
    let uid = format!("u{number}");
    let range = |first: i64| format!("{first}-{}", first + count - 1);
    let (dead_letters, origins, targets) = (
        range(first),
        range(first / 2),
        range(OFFSETS + 5 * number as i64),
    );
    let start = Start {
        name: format!("name-{}", number % 7),
        // With this much text, a few replays fill a block, and some fill one alone.
        dead_letter_topic: "t".repeat(if number % 17 == 5 { 300_000 } else { 15_000 }),
        selected: sets(0, &dead_letters),
        redundant: if kind == 1 {
            sets(0, &(first + count).to_string())
        } else {
            PartitionSets::new()
        },
        topics: BTreeMap::from([("orders".into(), TopicId::from_u128(1 + number as u128 % 3))]),
        dismisses: kind == 0,
        at: number as i64,
        ..start(&uid, GROUPS[group])
    };
    let moves = vec![ordered(
        &Vec::from_iter(first..first + count),
        &origins,
        &targets,
    )];
    let action = match kind {
        0 => dismissed(&uid, 0, &dead_letters, &origins),
        2 => LedgerEntry::Uncertain(Uncertain {
            planned: Vec::new(),
            uid,
            step: 1,
            number: 0,
            moves,
            unlocated: PartitionSets::new(),
            at: 1,
        }),
        _ => LedgerEntry::Outcome(outcome(&uid, 1, 0, moves)),
    };
    vec![LedgerEntry::Start(start), action]
}

/// Returns a ledger whose replays end in any order, and some of which get more entries after their
/// end.
pub fn any_ledger() -> impl Strategy<Value = Vec<LedgerEntry>> {
    let replay = (0..GROUPS.len(), 0..6u8, 0..OFFSETS - 6, 1..5i64);
    vec(
        (replay, 0..4usize, option::weighted(0.3, 4..20usize)),
        20..40,
    )
    .prop_map(|replays| {
        let mut timed = Vec::new();
        for (number, (replay, duration, late)) in replays.into_iter().enumerate() {
            let uid = format!("u{number}");
            let entries = replay_entries(number, replay);
            timed.extend(entries.iter().map(|entry| (number, entry.clone())));
            timed.push((
                number + duration,
                LedgerEntry::End(End {
                    uid: uid.clone(),
                    ..End::default()
                }),
            ));
            if let Some(late) = late {
                let expired = sets(0, &replay.2.to_string());
                timed.push((
                    number + late,
                    LedgerEntry::Unconfirmed(Unconfirmed {
                        uid,
                        expired,
                        ..Unconfirmed::default()
                    }),
                ));
                timed.push((number + late, entries[0].clone()));
            }
        }
        timed.sort_by_key(|(time, _)| *time);
        timed.into_iter().map(|(_, entry)| entry).collect()
    })
}

/// A replay that is released instead of ended is never archived.
fn without_ends(entries: &[LedgerEntry]) -> Vec<LedgerEntry> {
    let replace = |entry: &LedgerEntry| match entry {
        LedgerEntry::End(end) => LedgerEntry::Release(Release {
            uid: end.uid.clone(),
            at: end.at,
        }),
        other => other.clone(),
    };
    entries.iter().map(replace).collect()
}

fn lineage(entries: &[LedgerEntry]) -> Lineage {
    let mut lineage = Lineage::default();
    for entry in entries.iter() {
        lineage.add(DLQ, entry);
    }
    lineage
}

pub fn uids(replays: impl Iterator<Item = StartedReplay>) -> Vec<String> {
    let mut uids: Vec<_> = replays.map(|replay| replay.start().uid.clone()).collect();
    uids.sort();
    uids
}

pub fn id_periods(history: &History) -> BTreeMap<TopicId, (i64, i64)> {
    let mut periods = BTreeMap::new();
    for (_, id, at) in history.topic_ids() {
        let (first, last) = *periods.get(&id).unwrap_or(&(at, at));
        periods.insert(id, (at.min(first), at.max(last)));
    }
    periods
}

/// Describes everything that the index knows about the dead letter and the record at this offset.
pub fn describe(index: &ReplayIndex, offset: i64) -> String {
    let brief = |action: &Action| {
        let uid = &action.replay.uid;
        let is_followed = index.is_at_or_after(
            &ReplayRef::new(DLQ, &start("u15", ""), &Default::default()),
            action,
        );
        format!(
            "{:?} {uid} {:?} {is_followed} {}",
            action.kind,
            action.order,
            index.was_selected_with(action, 0, offset)
        )
    };
    let of_any_id = index.of_any_id(&Coordinates::new("orders", 3, offset));
    let all: BTreeSet<_> = of_any_id.iter().map(|(_, action)| brief(action)).collect();
    let latest = [index.of_dead_letter(0, offset), index.of_record(at(offset))]
        .map(|action| action.as_ref().map(brief));
    format!("{latest:?} {all:?} {}", index.is_redundant(0, offset))
}

fn mail() -> Recipient<'static> {
    Recipient {
        dlq_id: DLQ,
        group: "mail",
        topics: ["orders"].into(),
    }
}

/// Returns the deliveries to the second group, which has failed on the first record.
pub fn deliveries(lineage: &Lineage, cache: &mut DeliveryCache) -> Vec<Delivery> {
    let mut failed = PositionSet::default();
    failed.insert(at(0));
    lineage.load_deliveries(&mail(), &failed, cache).complete()
}

/// Describes the link of each record, and the deliveries to the second group.
pub fn describe_links(lineage: &Lineage) -> (String, BTreeMap<String, Arc<Move>>) {
    let link = |offset| {
        let link = lineage.link(at(offset))?;
        Some((
            link.replay.uid.clone(),
            link.is_committed(),
            link.dead_letter(),
            link.origin()?.offset,
        ))
    };
    let links: Vec<_> = (0..OFFSETS + 200).map(link).collect();
    let mut by_others = BTreeMap::new();
    for delivery in deliveries(lineage, &mut DeliveryCache::default()) {
        assert!(
            by_others
                .insert(delivery.replay.uid.clone(), delivery.sent)
                .is_none()
        );
    }
    (format!("{links:?}"), by_others)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(16))]

    #[test]
    fn archiving_changes_no_action(entries in any_ledger()) {
        let (archived, plain) = (history(entries.clone()), history(without_ends(&entries)));
        prop_assert!(archived.finished.archive.blocks().count() > 1 && plain.finished.archive.is_empty());
        for group in GROUPS {
            let [archived, plain] = [&archived, &plain].map(|history| ReplayIndex::new(history, DLQ, group, None));
            for offset in 0..OFFSETS {
                prop_assert_eq!(describe(&archived, offset), describe(&plain, offset), "offset {}", offset);
            }
        }
    }

    #[test]
    fn archiving_interrupted_replays_changes_no_lookup(entries in any_ledger()) {
        let plain = lineage(&entries);
        let mut contents = Contents::default();
        for (offset, entry) in (0..).zip(entries.clone()) {
            contents.add(DLQ, entry, 0, offset);
        }
        // No dead letter is left, but the blocks are not past retention, and so stay in memory.
        let archived = Arc::make_mut(contents.histories.get_mut(&DLQ).unwrap());
        archived.evict(Some(&[(0, 99)].into()));
        for group in GROUPS {
            let [archived, plain] = [&*archived, &history(entries.clone())].map(|history| ReplayIndex::new(history, DLQ, group, None));
            for offset in 0..OFFSETS {
                prop_assert_eq!(describe(&archived, offset), describe(&plain, offset), "offset {}", offset);
            }
        }
        let archived = Lineage::new(contents.into(), Default::default());
        prop_assert_eq!(describe_links(&archived), describe_links(&plain));
    }

    #[test]
    fn archived_replays_are_found_whole(entries in any_ledger(), offset in 0..OFFSETS) {
        let (archived, plain) = (history(entries.clone()), history(without_ends(&entries)));
        prop_assert_eq!(uids(archived.replays().complete().iter()), uids(plain.replays().complete().iter()));
        prop_assert_eq!(uids(archived.named("name-3").complete().into_iter()), uids(plain.named("name-3").complete().into_iter()));
        prop_assert_eq!(id_periods(&archived), id_periods(&plain));
        let candidates = uids(archived.candidates(&sets(0, &offset.to_string()), []).complete().iter());
        for expected in plain.replays().complete().iter() {
            let start = expected.start();
            let mut found = ReplayHistory::clone(&archived.replay(&start.uid).complete().unwrap());
            prop_assert!(found.end.take().is_some());
            found.released = expected.released;
            found.has_release = expected.has_release;
            prop_assert!(found == *expected, "{} differs", start.uid);
            prop_assert!(!start.selected.contains(0, offset) || candidates.contains(&start.uid));
        }
    }

    #[test]
    fn changes_since_a_checkpoint_are_found(entries in any_ledger(), split in any::<prop::sample::Index>()) {
        let (before, after) = entries.split_at(split.index(entries.len()));
        let changed = uids(history(entries.clone()).candidates_since(&history(before.to_vec()).checkpoint()).unwrap());
        for uid in after.iter().filter(|entry| !matches!(entry, LedgerEntry::Start(_))).filter_map(LedgerEntry::uid) {
            prop_assert!(changed.iter().any(|changed| changed == uid), "{} is missing", uid);
        }
    }

    #[test]
    fn archiving_changes_no_link(entries in any_ledger()) {
        let describe = |lineage: Lineage| (describe_links(&lineage), lineage.delivery_count(&mail()));
        prop_assert_eq!(describe(lineage(&entries)), describe(lineage(&without_ends(&entries))));
    }
}

/// Returns the entries of a replay that sends 50 messages in three steps. Its IDs and digests are
/// as random as real ones.
fn finished_replay(number: i64) -> Vec<LedgerEntry> {
    let random = |salt: u128| {
        (number as u128 * 4 + salt).wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835)
    };
    let uid = TopicId::from_u128(random(1)).to_string();
    let base = 50 * number;
    let mut entries = vec![LedgerEntry::Start(Start {
        name: format!("billing-auto-{number}"),
        token: format!("{:x}", random(2)),
        spec_digest: format!("{:x}", random(3)),
        selected: sets(0, &format!("{base}-{}", base + 49)),
        at: 1_790_000_000_000 + 15_001 * number,
        ..start(&uid, "billing")
    })];
    for (step, first, last) in [
        (1, base, base),
        (2, base + 1, base + 10),
        (3, base + 11, base + 49),
    ] {
        let range = format!("{first}-{last}");
        entries.push(LedgerEntry::Intent(intent(&uid, step, &range)));
        let moves = vec![ordered(&Vec::from_iter(first..=last), &range, &range)];
        entries.push(LedgerEntry::Outcome(outcome(&uid, step, step, moves)));
    }
    entries.push(LedgerEntry::End(End {
        uid,
        reason: "AllSettled".into(),
        ..End::default()
    }));
    entries
}

#[test]
fn finished_replays_take_little_memory() {
    const REPLAYS: i64 = 2000;
    let mut history = History::default();
    let stored = allocation_counter::measure(|| {
        for entry in (0..REPLAYS).flat_map(finished_replay) {
            history.add(entry);
        }
    });
    let bytes = stored.bytes_current / REPLAYS;
    assert!(bytes < 300, "{bytes} bytes for each replay");

    let lineage = lineage(&Vec::from_iter((0..REPLAYS).flat_map(finished_replay)));
    let scan = allocation_counter::measure(|| {
        let index = ReplayIndex::new(&history, DLQ, "billing", None);
        for offset in 0..50 * REPLAYS {
            let action = index.of_dead_letter(0, offset).unwrap();
            assert_eq!(
                action.replay.name,
                format!("shop/billing-auto-{}", offset / 50)
            );
            assert_eq!(lineage.link(at(offset)).unwrap().replay, action.replay);
        }
    });
    assert!(
        scan.bytes_max < 2 << 20,
        "a scan of every replay took {} bytes",
        scan.bytes_max
    );
}

#[test]
fn interrupted_run_leaves_memory_with_its_dead_letters() {
    let mut entries = replay_entries(0, (0, 2, 10, 3));
    entries.push(LedgerEntry::End(End {
        uid: "u0".into(),
        ..End::default()
    }));
    let mut history = history(entries);
    for (log_start, is_recent) in [(12, true), (13, false)] {
        history.evict(Some(&[(0, log_start)].into()));
        assert_eq!(history.recent.contains_key("u0"), is_recent);
    }
    assert_eq!(history.unpacked_runs(), 0);

    for entry in (1..500).flat_map(finished_replay) {
        history.add(entry);
    }
    history.evict(Some(&[(0, i64::MAX)].into()));
    assert!(!history.finished.is_loaded(0));
}
