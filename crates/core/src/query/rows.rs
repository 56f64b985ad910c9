//! Reads and decodes the records of one page of a list or an export.
//!
//! Decoding needs whole records, whose sizes are unknown until they are read. They are therefore
//! read in batches that grow while the records are small, and the page ends early once it is full.

use super::error::QueryError;
use super::ordered_scan::{OrderedScan, ScanPosition};
use super::page::{Page, fit};
use super::returned;
use super::snapshot::Snapshot;
use super::view::Decoding;
use crate::api::dlq_query::Recipient;
use crate::kafka::Coordinates;
use crate::kafka::record::Record;
use crate::kafka::task::Turn;
use crate::ledger::{Start, StartedReplay};
use crate::scan::scanner::incremental::{IncrementalScanner, ResolvedMessage};
use bytes::BytesMut;
use serde::Serialize;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

const INITIAL_BATCH: usize = 64;
/// Limits the records in memory. A single record always fits.
const MAX_BATCH_BYTES: usize = 8 << 20;
/// Limits the time that a page spends decoding.
const MAX_DECODED_BYTES: usize = 32 << 20;
/// Limits the JSON of all rows. More would rarely fit a page, even after compression.
const MAX_ROW_BYTES: usize = 2 << 20;

type ResolvedBatch = Vec<Option<ResolvedMessage<Record>>>;

pub struct Rows<T> {
    rows: Vec<ScannedRow<T>>,
    /// The dead letter of each row.
    offsets: Vec<Coordinates>,
    end: ScanPosition,
}

struct ScannedRow<T> {
    /// `None` if retention deleted the dead letter after the scan, or if the message turned out not
    /// to have returned.
    row: Option<T>,
    /// The scan's position after the row.
    position: ScanPosition,
}

impl<T: Serialize> Rows<T> {
    /// Takes up to `limit` messages from the scan. With `returned_from`, it takes only those that
    /// returned from that replay.
    pub async fn read(
        snapshot: &Snapshot<'_>,
        mut scan: OrderedScan<'_>,
        limit: usize,
        returned_from: Option<&StartedReplay>,
        to_row: impl Fn(&ResolvedMessage<Record>, &Decoding) -> Result<T, QueryError>,
    ) -> Result<Self, QueryError> {
        let (offsets, positions) = select(
            snapshot,
            &mut scan,
            limit,
            returned_from.map(StartedReplay::start),
        )
        .await?;
        let mut rows = Vec::new();
        let mut batch_size = INITIAL_BATCH;
        let mut decoded_bytes = 0;
        let mut row_bytes = 0;
        while rows.len() < offsets.len()
            && decoded_bytes < MAX_DECODED_BYTES
            && row_bytes < MAX_ROW_BYTES
        {
            let mut batch =
                read_batch(&mut scan.scanner, &offsets[rows.len()..], &mut batch_size).await?;
            if let Some(replay) = returned_from {
                returned::confirm(snapshot, &mut scan.scanner, replay, &mut batch).await?;
            }
            let decoding = snapshot.decoding(batch.iter().flatten()).await;
            let mut turn = Turn::start();
            for resolved in &batch {
                turn.yield_if_over().await;
                let row = resolved
                    .as_ref()
                    .map(|resolved| to_row(resolved, &decoding))
                    .transpose()?;
                decoded_bytes += resolved
                    .iter()
                    .flat_map(|resolved| &resolved.record)
                    .map(Record::size)
                    .sum::<usize>();
                row_bytes += serde_json::to_vec(&row)?.len();
                rows.push(row);
                if row_bytes >= MAX_ROW_BYTES {
                    break;
                }
            }
        }
        let end = if rows.len() < offsets.len() {
            positions[rows.len() - 1].clone()
        } else {
            scan.position()
        };
        Ok(Self {
            rows: rows
                .into_iter()
                .zip(positions)
                .map(|(row, position)| ScannedRow { row, position })
                .collect(),
            offsets,
            end,
        })
    }

    /// Builds a page from as many rows as fit. `answer` gets them with the scan's position after
    /// the last.
    pub fn page<A: Serialize>(
        &self,
        recipient: &Recipient,
        answer: impl Fn(Vec<T>, &ScanPosition) -> A,
    ) -> Result<Page, QueryError>
    where
        T: Clone,
    {
        fit(Some(recipient), self.rows.len(), |count| {
            let position = if count < self.rows.len() {
                &self.rows[count - 1].position
            } else {
                &self.end
            };
            let rows: Vec<_> = self.rows[..count]
                .iter()
                .filter_map(|scanned| scanned.row.clone())
                .collect();
            let shown = self.rows[..count]
                .iter()
                .zip(&self.offsets)
                .filter(|(scanned, _)| scanned.row.is_some());
            Page {
                contents: shown.map(|(_, at)| (at.partition, at.offset)).collect(),
                ..position.page(answer(rows, position))
            }
        })
    }
}

/// Returns the selected dead letters, and the scan's position after each.
async fn select(
    snapshot: &Snapshot<'_>,
    scan: &mut OrderedScan<'_>,
    limit: usize,
    returned_from: Option<&Start>,
) -> Result<(Vec<Coordinates>, Vec<ScanPosition>), QueryError> {
    let mut offsets = Vec::new();
    let mut positions = Vec::new();
    while offsets.len() < limit
        && let Some(message) = scan.next().await?
    {
        if returned_from.is_none_or(|start| message.may_have_returned_from(&start.uid)) {
            offsets.push(
                snapshot.coordinates(message.dead_letter.partition, message.dead_letter.offset),
            );
            positions.push(scan.position());
        }
    }
    Ok((offsets, positions))
}

/// Reads the messages at the first `size` offsets, or at fewer if they are large, and adjusts
/// `size` for the next batch.
async fn read_batch(
    scanner: &mut IncrementalScanner<'_>,
    offsets: &[Coordinates],
    size: &mut usize,
) -> Result<ResolvedBatch, QueryError> {
    loop {
        let offsets = &offsets[..offsets.len().min(*size)];
        let max_bytes = if offsets.len() == 1 {
            usize::MAX
        } else {
            MAX_BATCH_BYTES
        };
        let bytes = AtomicUsize::new(0);
        let keep = |record: &Record| {
            let fits = bytes.fetch_add(record.size(), Relaxed) + record.size() <= max_bytes;
            // A copy does not keep the whole fetch response in memory.
            fits.then(|| {
                record
                    .clone()
                    .detached(&mut BytesMut::with_capacity(record.size()))
            })
        };
        let batch = scanner.resolve(offsets, keep).await?;
        let bytes = bytes.into_inner();
        // The margin keeps records of varying size from overflowing every other batch.
        *size = (offsets.len().saturating_mul(MAX_BATCH_BYTES / 2) / bytes.max(1))
            .clamp(1, offsets.len() * 8);
        if bytes <= max_bytes {
            let flatten = |ResolvedMessage {
                               message,
                               record,
                               is_read_denied,
                               error,
                           }: ResolvedMessage<Option<Record>>| {
                ResolvedMessage {
                    message,
                    record: record.flatten(),
                    is_read_denied,
                    error,
                }
            };
            return Ok(batch
                .into_iter()
                .map(|resolved| resolved.map(flatten))
                .collect());
        }
    }
}
