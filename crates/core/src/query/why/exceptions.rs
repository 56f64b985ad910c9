//! Groups failed messages by the root exception that their application reported.

use crate::api::dlq_query::ExceptionGroup;
use crate::ledger::dead_letter::DeadLetter;
use crate::query::snapshot::Snapshot;
use crate::scan::message::Message;
use crate::scan::scanner::incremental::IncrementalScanner;
use crate::scan::scope::ScanError;
use std::cmp::Reverse;
use std::collections::BTreeMap;

const MAX_GROUPS: usize = 10;

/// Returns the largest groups, each with the message of one exception.
pub async fn group(
    snapshot: &Snapshot<'_>,
    scanner: &mut IncrementalScanner<'_>,
    messages: &[Message],
) -> Result<Vec<ExceptionGroup>, ScanError> {
    if snapshot.scope.format.name().is_none() {
        return Ok(Vec::new());
    }
    let mut by_class = BTreeMap::<&str, (&DeadLetter, u64)>::new();
    for dead_letter in
        messages.iter().map(|message| &message.dead_letter).filter(|dead_letter| !dead_letter.message.is_empty())
    {
        by_class.entry(&dead_letter.message).or_insert((dead_letter, 0)).1 += 1;
    }
    let mut groups: Vec<_> = by_class.into_values().collect();
    groups.sort_by_key(|(_, failed)| Reverse(*failed));
    groups.truncate(MAX_GROUPS);
    let offsets: Vec<_> =
        groups.iter().map(|(example, _)| snapshot.coordinates(example.partition, example.offset)).collect();
    let examples = scanner.resolve(&offsets, |_| ()).await?;
    let groups = groups.into_iter().zip(examples).map(|((dead_letter, failed), example)| ExceptionGroup {
        class: dead_letter.message.to_string(),
        example: example.and_then(|example| example.error.message),
        failed,
    });
    Ok(groups.collect())
}
