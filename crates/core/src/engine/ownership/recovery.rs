//! Resolves the messages that were in flight when an owner failed or was fenced.
//!
//! Say that an owner crashed with an open intent for dead letters 10 to 19. The target has the
//! records of 10 to 14 from that intent's producer, so those were *sent*. The other five are
//! *uncertain*, because nothing fences a plain batch, and a late request can still deliver them.
//! Only the process that sent the batch can know that it never attempted some of them.

use super::registry::LastBatch;
use super::target_search::TargetSearch;
use crate::engine::accounting::{dead_letters, next_batch_number};
use crate::engine::send::intent::closing_entries;
use crate::kafka::TopicId;
use crate::kafka::admin::{Admin, AdminError};
use crate::kafka::config;
use crate::kafka::offset_set::PartitionSets;
use crate::ledger::{History, Intent, LedgerEntry, Move, Outcome, ReplayHistory, Uncertain};
use crate::queue::handle::QueueHandle;
use crate::time::now;

/// Returns the entries that close the open intents. `history` must have the owner's own claim, so
/// that it lacks no earlier entry.
pub async fn close_open_intents(
    queue: &QueueHandle,
    history: &History,
    known: Option<LastBatch>,
) -> Vec<(TopicId, LedgerEntry)> {
    let mut entries = Vec::new();
    for (replay, intent) in Vec::from_iter(history.open_intents()) {
        let (acknowledged, unclear) = split_by_knowledge(replay, intent, known.as_ref());
        let search = TargetSearch::run(queue, intent, unclear).await;
        tracing::info!(
            replay = replay.start.as_ref().map(|start| start.name.as_str()),
            acknowledged = dead_letters(&acknowledged).count(),
            found = search.found_count(),
            uncertain = search.missing.count(),
            "recovering an interrupted batch"
        );

        let outcome = Outcome {
            uid: intent.uid.clone(),
            step: intent.step,
            batch: next_batch_number(replay),
            moves: [acknowledged, search.moves(replay)].concat(),
            skipped: PartitionSets::new(),
            at: intent.at,
        };
        let topic = queue.dead_letter_topic_id;
        let group = replay.start.as_ref().map_or("", |start| &start.group);
        entries.extend(uncertain(replay, intent, Vec::new(), search.missing).map(|it| (topic, it)));
        entries.extend(closing_entries(
            topic,
            group,
            intent,
            outcome,
            &PartitionSets::new(),
        ));
    }
    entries
}

/// Returns the moves that are known to be acknowledged, and the dead letters to search for. The
/// intent's other messages were never written.
fn split_by_knowledge(
    replay: &ReplayHistory,
    intent: &Intent,
    known: Option<&LastBatch>,
) -> (Vec<Move>, PartitionSets) {
    let open = replay.unresolved();
    let Some(known) = known.filter(|known| Some(known.producer_id) == intent.producer_id) else {
        return (Vec::new(), open);
    };

    // The last batch may be an earlier intent's, whose outcome committed together with this one.
    let is_open = |sent: &&Move| dead_letters([*sent]).intersection(&open).count() > 0;
    let acknowledged = known.acknowledged.iter().filter(is_open).cloned().collect();
    (acknowledged, open.intersection(&known.unclear))
}

/// Returns the entries that resolve the intents from before ledger format 6. They must commit
/// together with the claim, which closes such an intent.
///
/// Its records were in a transaction, which fencing has aborted. So one that is not on the target
/// was never sent, and one that is may have reached only `read_uncommitted` consumers.
pub async fn resolve_aborted(
    queue: &QueueHandle,
    history: &History,
) -> Vec<(TopicId, LedgerEntry)> {
    let mut entries = Vec::new();
    for (_, replay) in Vec::from_iter(history.unfinished()) {
        let Some(intent) = &replay.intent else {
            continue;
        };
        if intent.producer_id.is_some() || !history.needs_recovery(replay) {
            continue;
        }

        let search = TargetSearch::run(queue, intent, replay.unresolved()).await;
        let moves = search.moves(replay);
        let is_proven_unsent = search.missing.count() == 0
            || (search.is_complete
                && keep_all_records(&queue.admin, intent)
                    .await
                    .inspect_err(|error| tracing::warn!(%error, "cannot describe the targets"))
                    .unwrap_or(false));
        let unlocated = if is_proven_unsent {
            PartitionSets::new()
        } else {
            search.missing
        };
        let entry = uncertain(replay, intent, moves, unlocated);
        entries.extend(entry.map(|entry| (queue.dead_letter_topic_id, entry)));
    }
    entries
}

/// Whether the targets are not compacted, and were not recreated during the search.
async fn keep_all_records(admin: &Admin, intent: &Intent) -> Result<bool, AdminError> {
    let names = intent.targets.iter().map(|it| it.topic.clone()).collect();
    let (configs, ids) = tokio::try_join!(admin.topic_configs(&names), admin.topic_ids(&names))?;
    Ok(intent.targets.iter().all(|target| {
        let configs = configs.get(&target.topic).and_then(|it| it.as_ref().ok());
        let policy = configs.and_then(|configs| configs.value(config::CLEANUP));
        ids.get(&target.topic) == Some(&target.id)
            && policy.is_some_and(|policy| !policy.contains("compact"))
    }))
}

fn uncertain(
    replay: &ReplayHistory,
    intent: &Intent,
    moves: Vec<Move>,
    mut unlocated: PartitionSets,
) -> Option<LedgerEntry> {
    unlocated.remove_empty_partitions();
    if moves.is_empty() && unlocated.is_empty() {
        return None;
    }
    let has_unlocated =
        |planned: &&Move| dead_letters([*planned]).intersection(&unlocated).count() > 0;
    Some(LedgerEntry::Uncertain(Uncertain {
        planned: intent
            .planned
            .iter()
            .filter(has_unlocated)
            .cloned()
            .collect(),
        uid: intent.uid.clone(),
        step: intent.step,
        number: replay.uncertain.len() as u32,
        moves,
        unlocated,
        at: now(),
    }))
}
