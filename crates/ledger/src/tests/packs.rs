//! Packing changes no lookup, at any stage of compaction.

use super::archive::{
    GROUPS, OFFSETS, any_ledger, deliveries, describe, describe_links, id_periods, uids,
};
use super::*;
use crate::contents::Contents;
use crate::reread::{self, EntrySource};
use proptest::test_runner::RngSeed;
use redrive_kafka::record::Record;

/// One partition of a ledger, and what a reader that missed nothing has made of it.
#[derive(Default)]
struct ModelLog {
    records: Vec<Record>,
    contents: Contents,
}

impl ModelLog {
    fn append(&mut self, outgoing: OutgoingRecord) {
        let record = Record {
            partition: 0,
            offset: self.records.len() as i64,
            timestamp: 0,
            key: outgoing.key,
            value: outgoing.value,
            headers: outgoing.headers,
            codec: None,
            producer_id: -1,
        };
        add_loaded(&mut self.contents, &record);
        self.records.push(record);
    }

    fn write(&mut self, entry: &LedgerEntry) {
        self.append(entry.record(TopicPartition::new("ledger", 0).into(), DLQ));
    }

    /// Writes a finished automatic run that sends the dead letter and the record at `offset`.
    fn write_run(&mut self, offset: i64) {
        let uid = format!("run-{offset}");
        let [origin, target] = [offset, offset + 100].map(|offset| offset.to_string());
        self.write(&LedgerEntry::Start(Start {
            automatic: true,
            selected: sets(0, &origin),
            dead_letter_ends: [(0, offset + 1)].into(),
            ..start(&uid, "billing")
        }));
        self.write(&LedgerEntry::Intent(intent(&uid, 1, &origin)));
        self.write(&LedgerEntry::Release(Release {
            uid: uid.clone(),
            at: 0,
        }));
        let moves = vec![ordered(&[offset], &origin, &target)];
        self.write(&LedgerEntry::Outcome(outcome(&uid, 1, 0, moves)));
        self.write(&LedgerEntry::Outcome(outcome(&uid, 2, 1, Vec::new())));
        self.write(&LedgerEntry::End(End {
            uid,
            ..End::default()
        }));
    }

    fn history(&self) -> &History {
        &self.contents.histories[&DLQ]
    }

    fn commit(&mut self, rewrite: Option<Rewrite>) {
        for record in rewrite
            .iter()
            .flat_map(|rewrite| rewrite.records("ledger", DLQ))
        {
            self.append(record);
        }
    }

    fn pack(&mut self) {
        self.commit(self.plan_packs(&|_| false));
    }

    fn plan_packs(&self, is_in_use: &(dyn Fn(&str) -> bool + Sync)) -> Option<Rewrite> {
        let request = PackRequest {
            ended_by: i64::MAX,
            is_in_use,
            now: 0,
        };
        self.history().plan_packs(&request).complete()
    }

    fn expire(&mut self, log_start: i64) {
        let last = self
            .history()
            .expiry_candidates(&[(0, log_start)].into())
            .complete()
            .pop();
        self.commit(last.map(|last| last.into_rewrite(0)));
    }

    fn is_deleted(&self, record: &Record) -> bool {
        let later = &self.records[record.offset as usize..];
        later
            .iter()
            .any(|other| other.key == record.key && other.value.is_none())
    }

    /// Reads the log once compaction has cleaned it below this offset.
    fn read_compacted(&self, cleaned_to: usize) -> Contents {
        self.read(|record| {
            let later = self.records.get(record.offset as usize + 1..cleaned_to);
            later.is_none_or(|later| later.iter().all(|other| other.key != record.key))
        })
    }

    /// Reads the records that `is_seen` accepts.
    fn read(&self, is_seen: impl Fn(&Record) -> bool) -> Contents {
        let mut contents = Contents::default();
        for record in self.records.iter().filter(|record| is_seen(record)) {
            add_loaded(&mut contents, record);
        }
        contents
    }
}

/// Adds a record, and loads it at once if it is a pack.
fn add_loaded(contents: &mut Contents, record: &Record) {
    contents.add_record("ledger", record, codec::decode_record(record));
    for history in contents.histories.values() {
        for (_, block) in history
            .finished
            .archive
            .iter()
            .filter(|(_, block)| !block.is_loaded())
        {
            reread::restore(block, "ledger", |_| Some(record)).unwrap();
        }
    }
}

fn has_kind(record: &Record, kind: &str) -> bool {
    let key = str::from_utf8(record.key.as_deref().unwrap()).unwrap();
    key.split('/').nth(1) == Some(kind)
}

/// Describes every lookup.
fn views(contents: &Contents) -> impl PartialEq + std::fmt::Debug + use<> {
    assert!(contents.unreadable(DLQ).is_none());
    let history = &contents.histories[&DLQ];
    let lineage = Lineage::new(contents.clone().into(), EntrySource::default());
    let mut views = vec![format!(
        "{:?} {:?}",
        uids(history.named("name-3").complete().into_iter()),
        id_periods(history)
    )];
    let mut pages = Vec::new();

    for group in GROUPS {
        let index = ReplayIndex::new(history, DLQ, group, None);
        for offset in 0..OFFSETS {
            views.push(describe(&index, offset));
            if index
                .sent_in_pack(dead_letter::DeadLetterId {
                    partition: 0,
                    offset,
                })
                .is_some()
            {
                assert_eq!(
                    index.of_dead_letter(0, offset).unwrap().kind,
                    ActionKind::Sent
                );
            }
        }
        let (page, total) = history.page(group, None, 5).complete();
        for replay in page {
            views.push(format!("{} of {total}", replay.start().uid));
            pages.push((replay.outcomes.clone(), replay.unconfirmed.clone()));
        }
    }
    (views, pages, describe_links(&lineage))
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(5), ..ProptestConfig::with_cases(12) })]

    #[test]
    fn packing_changes_no_lookup(
        entries in any_ledger(),
        interval in 5..40usize,
        paused_at in 0..250i64,
        cleaned_to in 0..250i64,
        reappearing in 2..50i64,
    ) {
        let mut log = ModelLog::default();
        for entries in entries.chunks(interval) {
            for mut entry in entries.iter().cloned() {
                if let LedgerEntry::Start(start) = &mut entry {
                    start.automatic = start.at % 5 != 0;
                    start.dead_letter_topic.truncate(15_000);
                }
                log.write(&entry);
            }
            log.pack();
        }
        prop_assert!(log.history().pack_count() > 0);

        let expected = views(&log.read(|record| record.value.is_some() && !has_kind(record, "pack")));
        prop_assert_eq!(&views(&log.contents), &expected);
        for cleaned in [0..cleaned_to, paused_at..i64::MAX] {
            let contents = log.read(|record| {
                !cleaned.contains(&record.offset) || !log.is_deleted(record) || record.offset % reappearing == 0
            });
            prop_assert_eq!(&views(&contents), &expected, "cleaned {:?}", cleaned);
        }
    }
}

/// Two installations that do not fence each other plan from the same entries, and each leaves out
/// the runs that still have a DLQReplay in its own cluster. Every pair of choices is tried.
#[test]
fn second_installation_never_erases_a_run_unnoticed() {
    for (first, second) in (1..8).flat_map(|first| (1..8).map(move |second| (first, second))) {
        let mut log = ModelLog::default();
        for offset in 0..3 {
            log.write_run(offset);
        }
        let plans = [first, second].map(|packed: u8| {
            log.plan_packs(&|uid| {
                (0..3).any(|run| packed & 1 << run == 0 && uid == format!("run-{run}"))
            })
        });
        for plan in plans {
            log.commit(plan);
        }

        let is_overwritten = first & !second != 0;
        for cleaned_to in 0..=log.records.len() {
            let contents = log.read_compacted(cleaned_to);
            let case = format!("packs {first:03b} and {second:03b}, cleaned to {cleaned_to}");
            assert_eq!(contents.unreadable(DLQ).is_some(), is_overwritten, "{case}");
            if !is_overwritten {
                let index = ReplayIndex::new(&contents.histories[&DLQ], DLQ, "billing", None);
                let is_sent = |offset| index.of_dead_letter(0, offset).is_some();
                assert!((0..3).all(is_sent), "{case}");
            }
        }
    }
}

#[test]
fn restored_pack_covers_the_tombstones_before_it() {
    let mut log = three_packs();
    let pack = log.records.iter().find(|record| has_kind(record, "pack"));
    log.write(&codec::decode_record(pack.unwrap()).unwrap());
    for cleaned_to in 0..=log.records.len() {
        assert!(log.read_compacted(cleaned_to).unreadable(DLQ).is_none());
    }
}

#[test]
fn size_leaves_out_the_expired_runs_beside_a_manual_action() {
    let mut log = ModelLog::default();
    log.write(&LedgerEntry::Start(start("manual", "billing")));
    log.write(&LedgerEntry::End(End {
        uid: "manual".into(),
        ..End::default()
    }));
    let size = log.contents.stored_bytes();
    for offset in 0..20 {
        log.write_run(offset);
    }
    assert!(log.contents.stored_bytes() > 10 * size);
    log.pack();
    log.expire(20);
    assert_eq!(log.contents.stored_bytes(), size);
}

#[test]
fn new_delivery_does_not_have_the_packs_read_again() {
    let mut log = three_packs();
    let mut cache = DeliveryCache::default();
    let lineage =
        |log: &ModelLog| Lineage::new(log.contents.clone().into(), EntrySource::default());
    assert_eq!(deliveries(&lineage(&log), &mut cache).len(), 3);

    // Without a source, loading an evicted pack fails.
    log.write_run(3);
    Arc::make_mut(log.contents.histories.get_mut(&DLQ).unwrap()).evict_packs();
    assert_eq!(deliveries(&lineage(&log), &mut cache).len(), 4);
}

/// Returns a log with one pack for each of three runs.
fn three_packs() -> ModelLog {
    let mut log = ModelLog::default();
    for offset in 0..3 {
        log.write_run(offset);
        log.pack();
    }
    log
}

#[test]
fn expiry_leaves_only_a_digest_at_every_stage_of_compaction() {
    let mut log = three_packs();
    for (log_start, packs) in [(0, 3), (1, 2), (3, 0)] {
        log.expire(log_start);
        assert_eq!(log.history().pack_count(), packs);
    }
    let mut left = log.records.iter().filter(|record| !log.is_deleted(record));
    assert!(left.all(|record| has_kind(record, "digest")));

    let last_digest = log
        .records
        .iter()
        .rfind(|record| has_kind(record, "digest"))
        .unwrap()
        .offset;
    for paused_at in 0..log.records.len() as i64 {
        let contents = log.read(|record| {
            record.offset < paused_at || record.offset == last_digest || record.value.is_none()
        });
        let history = &contents.histories[&DLQ];
        assert!(
            contents.unreadable(DLQ).is_none() && history.is_empty(),
            "{paused_at}"
        );
        let totals = history.digest.totals["billing"];
        assert_eq!((totals.runs, totals.sent), (3, 3));
        assert!(contents.floors.covers(at(102)) && !contents.floors.covers(at(103)));
        assert_eq!(history.topics(), ["orders".to_owned()].into());
    }

    log.write_run(3);
    log.pack();
    assert!(log.history().pack(3).is_some());
}

#[test]
fn tombstone_without_its_pack_or_digest_stops_the_queue() {
    let mut log = three_packs();
    log.expire(1);
    for missing in ["pack", "digest"] {
        let contents = log.read(|record| !has_kind(record, missing));
        let entry = contents.unreadable(DLQ).expect(missing);
        assert!(entry.key.contains(missing), "{entry:?}");
    }

    let to = TopicPartition::new("ledger", 0).into();
    log.append(OutgoingRecord::new(
        to,
        Some(Pack::key(DLQ, 2).into()),
        None,
    ));
    assert!(log.contents.unreadable(DLQ).is_some());
}

#[test]
fn damaged_body_is_unreadable() {
    let log = three_packs();
    let pack = log
        .records
        .iter()
        .find(|record| has_kind(record, "pack"))
        .unwrap();
    let value = str::from_utf8(pack.value.as_deref().unwrap()).unwrap();
    let damaged = value.replace(r#""body":"K"#, r#""body":"L"#);
    let decoded = codec::decode(pack.key.as_deref().unwrap(), Some(damaged.as_bytes()));
    assert!(matches!(decoded, Err(DecodeError::DamagedPack)));
}

#[test]
fn block_is_never_loaded_without_one_of_its_entries() {
    let mut log = ModelLog::default();
    log.write_run(0);
    let block = log.history().finished.archive.block(0);
    for missing in -1..log.records.len() as i64 {
        let result = reread::restore(block, "ledger", |position| {
            let record = log.records.get(reread::offset_of(position) as usize);
            record.filter(|record| record.offset != missing)
        });
        assert_eq!(
            matches!(result, Err(LedgerError::EntryMissing)),
            missing >= 0
        );
    }
}

#[test]
fn only_runs_that_a_reader_has_missed_count_as_changes() {
    let mut log = ModelLog::default();
    log.write_run(0);
    let checkpoint = log.history().checkpoint();
    log.pack();
    assert_eq!(
        log.history()
            .candidates_since(&checkpoint)
            .map(Iterator::count),
        Some(0)
    );

    let partial = log.read(|record| !has_kind(record, "outcome"));
    assert!(
        partial.histories[&DLQ]
            .candidates_since(&checkpoint)
            .is_none()
    );
}

#[test]
fn recent_runs_and_those_in_use_are_not_packed() {
    let mut log = ModelLog::default();
    log.write_run(0);
    for (ended_by, in_use, is_due) in [
        (9, "other", true),
        (-1, "other", false),
        (9, "run-0", false),
    ] {
        let request = PackRequest {
            ended_by,
            is_in_use: &|uid| uid == in_use,
            now: 0,
        };
        assert_eq!(
            log.history().plan_packs(&request).complete().is_some(),
            is_due
        );
    }
}

#[test]
fn closed_dead_letters_need_their_records_until_they_are_deleted() {
    let log = three_packs();
    let oldest = log
        .history()
        .expiry_candidates(&[(0, 1)].into())
        .complete()
        .remove(0);
    for (log_start, is_needed) in [(2, true), (3, false)] {
        let needed = log.history().lowest_records(&[(0, log_start)].into());
        assert_eq!(oldest.floors.covers_any(&needed), is_needed);
    }
}
