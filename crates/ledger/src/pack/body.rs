//! The body of a pack: a sequence of JSON values, one for each run, compressed with zstd.

use crate::reread::{offset_of, position_beside};
use crate::{End, Intent, Outcome, ReplayHistory, Start, StartedReplay, Unconfirmed};
use serde::{Deserialize, Serialize};

/// A pack is written once and kept for days, so it is worth more effort than a block in memory.
const COMPRESSION_LEVEL: i32 = 6;
/// No body that Redrive writes is larger than this.
const MAX_BYTES: usize = 4 * super::MAX_RUN_BYTES;

/// The latest entries of a run. The offsets are those that its entries had in the pack's partition,
/// and keep the run's place among other replays.
#[derive(Serialize, Deserialize)]
struct PackedRun {
    start: Start,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    intent: Option<Intent>,
    outcomes: Vec<Outcome>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    unconfirmed: Option<Unconfirmed>,
    end: Option<End>,
    first_offset: i64,
    /// The offset of the last outcome, or `None` if nothing was sent.
    outcome_offset: Option<i64>,
    last_offset: i64,
}

pub fn encode_run(run: &StartedReplay) -> Vec<u8> {
    let packed = PackedRun {
        start: run.start().clone(),
        intent: run.intent.clone(),
        outcomes: run.outcomes.clone(),
        unconfirmed: run.unconfirmed.clone(),
        end: run.end.clone(),
        first_offset: offset_of(run.start_position),
        outcome_offset: (run.last_action_position > 0).then(|| offset_of(run.last_action_position)),
        last_offset: offset_of(run.last_position()),
    };
    serde_json::to_vec(&packed).expect("every entry can be serialized as JSON")
}

pub fn compress(json: &[u8]) -> Vec<u8> {
    zstd::bulk::compress(json, COMPRESSION_LEVEL).expect("compressing into memory cannot fail")
}

/// Decodes the runs of the pack that has this number and position.
pub fn decode(
    compressed: &[u8],
    number: u64,
    pack_position: usize,
) -> std::io::Result<Vec<ReplayHistory>> {
    let size = match zstd::zstd_safe::get_frame_content_size(compressed) {
        Ok(Some(size)) => MAX_BYTES.min(size as usize),
        _ => MAX_BYTES,
    };
    let json = zstd::bulk::decompress(compressed, size)?;
    let position = |offset| position_beside(pack_position, offset);

    let mut runs = Vec::new();
    for run in serde_json::Deserializer::from_slice(&json).into_iter() {
        let run: PackedRun = run?;
        runs.push(ReplayHistory {
            start: Some(run.start),
            intent: run.intent,
            outcomes: run.outcomes,
            unconfirmed: run.unconfirmed,
            end: run.end,
            start_position: position(run.first_offset),
            last_action_position: run.outcome_offset.map_or(0, position),
            entries: [position(run.last_offset) as i64].into_iter().collect(),
            pack: Some(number),
            ..ReplayHistory::default()
        });
    }
    Ok(runs)
}
