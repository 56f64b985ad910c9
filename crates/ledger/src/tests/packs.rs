//! Packing changes no lookup, at any stage of compaction.

use super::archive::{GROUPS, OFFSETS, any_ledger, describe, describe_links, id_periods, uids};
use super::*;
use crate::contents::Contents;
use crate::reread::{self, EntrySource};
use proptest::test_runner::RngSeed;
use redrive_kafka::record::Record;
use std::collections::BTreeSet;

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
        let request = PackRequest {
            ended_by: i64::MAX,
            in_use: &BTreeSet::new(),
            now: 0,
        };
        let rewrite = complete(self.history().plan_packs(&request));
        self.commit(rewrite);
    }

    fn expire(&mut self, log_start: i64) {
        let last = complete(self.history().expiry_candidates(&[(0, log_start)].into())).pop();
        self.commit(last.map(|last| last.into_rewrite(0)));
    }

    fn is_deleted(&self, record: &Record) -> bool {
        let later = &self.records[record.offset as usize..];
        later
            .iter()
            .any(|other| other.key == record.key && other.value.is_none())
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

fn complete<T>(future: impl Future<Output = Result<T, LedgerError>>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().build();
    runtime.unwrap().block_on(future).unwrap()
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
        uids(history.named("name-3")),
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
        let (page, total) = complete(history.page(group, None, 5));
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
    assert!(log.history().has_pack(3));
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
            in_use: &[in_use.to_owned()].into(),
            now: 0,
        };
        assert_eq!(
            complete(log.history().plan_packs(&request)).is_some(),
            is_due
        );
    }
}

#[test]
fn closed_dead_letters_need_their_records_until_they_are_deleted() {
    let log = three_packs();
    let oldest = complete(log.history().expiry_candidates(&[(0, 1)].into())).remove(0);
    for (log_start, is_needed) in [(2, true), (3, false)] {
        let needed = log.history().lowest_records(&[(0, log_start)].into());
        assert_eq!(oldest.floors.covers_any(&needed), is_needed);
    }
}
