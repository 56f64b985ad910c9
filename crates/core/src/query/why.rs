//! Answers `spec.why`: compares a sample of the selected messages with neighbors that the group processed without failing.
//!
//! `choose` picks the dead letters, `neighbors` finds the offsets around their source records, and `load` reads and decodes
//! both. The open count knows every record that failed, so none of this scans the whole queue.

mod choose;
mod exceptions;
mod load;
mod locate;
mod neighbors;
mod wording;

use self::choose::Choice;
use self::load::{Loaded, Loader};
use self::neighbors::SourceLogs;
use super::error::QueryError;
use super::page::{Page, fit};
use super::snapshot::Snapshot;
use super::{superseded, time};
use crate::api::PartitionRanges;
use crate::api::dlq_query::{Duplicates, Finding, Outage, Recipient, WhyAnswer, WhyQuestion};
use crate::kafka::offset_set::PartitionSets;
use crate::scan::scanner::Audience;
use crate::scan::select::Matcher;
use redrive_payload::explain::{self, Explanation, Failed, Neighbor, Sample};

pub async fn answer(snapshot: &Snapshot<'_>, request: &WhyQuestion, recipient: &Recipient) -> Result<Page, QueryError> {
    let selection = request.selection.clone().unwrap_or_default();
    let matcher = Matcher::new(Some(&selection))?;
    let mut scanner = snapshot.scanner(matcher.clone()).await?;
    if selection.skip_superseded || selection.skip_republished {
        scanner.exclude(&superseded::find(snapshot, &selection, true).await?.messages);
    }
    // The offsets come first, so that the count includes every failure below them.
    let progress = snapshot.group_offsets().await?;
    let open = snapshot.open_messages().await?;
    let choice = choose::choose(snapshot, &mut scanner, &selection, &open).await?;
    let filters = scanner.filter_report(Audience::Sealed);
    let located = locate::locate(snapshot, scanner.sources(), &choice.messages, &progress).await?;
    let logs = SourceLogs::new(&choice.messages, scanner.sources(), &open.failed, located, &progress);
    let loaded = Loader::new(snapshot, &matcher, &logs).load(&mut scanner, &choice.messages).await?;
    let exceptions = exceptions::group(snapshot, &choice.messages).await?;

    let states_unknown = snapshot.are_states_unknown();
    let scanned = choice.scanned.cast_signed();
    // The comparison can take a few hundred milliseconds, which would delay other tasks.
    let compare = move || WhyAnswer {
        filters,
        exceptions,
        states_unknown,
        ..build_answer(&choice, &loaded, &logs, explain_loaded(&loaded, &logs))
    };
    let answer = crate::task::spawn_blocking(compare).await;
    let messages = (answer.failed + answer.others) as usize;
    fit(Some(recipient), 1, |_| Page { answer: &answer, cursor: None, scanned, remaining: 0, messages })
}

fn explain_loaded(loaded: &Loaded, logs: &SourceLogs) -> Explanation {
    let failed = loaded.failed.iter().map(|failed| Failed {
        message: failed.payload.message(),
        position: failed.position,
        time: failed.time,
        has_neighbors: failed.has_neighbors,
    });
    let others = loaded.others.iter().map(|(&position, payload)| Neighbor { message: payload.message(), position });
    explain::explain(&Sample {
        failed: failed.collect(),
        others: others.collect(),
        passed: loaded.passed.clone(),
        healthy_partitions: loaded.healthy_partitions,
        count_failures: &|partition, offsets| logs.count_failures(partition, offsets),
    })
}

fn build_answer(choice: &Choice, loaded: &Loaded, logs: &SourceLogs, explanation: Explanation) -> WhyAnswer {
    let failed = loaded.failed.len() as u64;
    let offsets = |rows: &[usize]| {
        let sets = PartitionSets::from_pairs(rows.iter().map(|row| loaded.failed[*row].dead_letter));
        sets.iter().map(|(&partition, offsets)| PartitionRanges { partition, ranges: offsets.to_ranges() }).collect()
    };
    let in_partitions = explanation.failing_partitions.map(|found| Outage {
        partitions: found.last_offsets.keys().map(|index| logs.source_partition(*index)).collect(),
        ..outage(found, loaded)
    });
    WhyAnswer {
        messages: choice.matching,
        estimated: choice.is_estimate,
        sampled: choice.is_estimate || failed + loaded.unreadable < choice.matching,
        failed,
        others: loaded.others.len() as u64,
        unreadable: loaded.unreadable,
        undecodable: explanation.undecodable,
        exceptions: Vec::new(),
        findings: explanation.findings.into_iter().map(finding).collect(),
        outages: explanation.outages.into_iter().map(|found| outage(found, loaded)).chain(in_partitions).collect(),
        duplicates: explanation.duplicates.map(|explain::Duplicates { path, failed }| Duplicates {
            path,
            failed: failed.len() as u64,
            offsets: offsets(&failed),
        }),
        hints: explanation.hints.into_iter().map(finding).collect(),
        unexplained: explanation.unexplained.len() as u64,
        unexplained_offsets: offsets(&explanation.unexplained),
        filters: None,
        states_unknown: false,
    }
}

fn finding(explain::Finding { expression, failed, others, note }: explain::Finding) -> Finding {
    Finding { expression, failed: failed as u64, others: others as u64, note }
}

fn outage(explain::Outage { from, until, last_offsets, failed, hints }: explain::Outage, loaded: &Loaded) -> Outage {
    Outage {
        from: time(from),
        until: time(until),
        ongoing: !last_offsets.into_iter().any(|(partition, offset)| loaded.has_success_after(partition, offset)),
        failed: failed as u64,
        hints: hints.into_iter().map(finding).collect(),
        partitions: Vec::new(),
    }
}
