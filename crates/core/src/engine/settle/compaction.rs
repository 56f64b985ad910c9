//! A group passes a record that compaction has removed just as it passes one that it has processed.
//! Only a record that is still in the log afterward was certainly delivered.

use super::offsets::Offsets;
use super::sampler::WatchError;
use crate::kafka::reader::Fetcher;
use crate::kafka::settings::Settings;
use crate::kafka::{Coordinates, ErrorKind};

const RECORDS_PER_FETCH: usize = 10_000;

/// Call it after the group has passed the records. Those that may not be read count as removed.
pub async fn is_any_removed(settings: &Settings, sent: &Offsets) -> Result<bool, WatchError> {
    let fetcher = Fetcher::new(settings);
    for (at, offsets) in sent {
        for offsets in Vec::from_iter(offsets.iter()).chunks(RECORDS_PER_FETCH) {
            let wanted: Vec<_> = offsets
                .iter()
                .map(|offset| Coordinates::new(&at.topic, at.partition, *offset))
                .collect();
            match fetcher.fetch_as(&wanted, |_, _| ()).await {
                Ok(found) if wanted.iter().all(|record| found.get(record).is_some()) => {}
                Err(error) if error.kind() != ErrorKind::Denied => {
                    return Err(WatchError::SentRecordsUnreadable(error));
                }
                _ => return Ok(true),
            }
        }
    }
    Ok(false)
}
