//! Finds out whether consumers need headers to read a topic's records. An embedded payload has
//! none, and its own are gone with the original record, so the evidence is the oldest records that
//! the topic still has.

use crate::kafka::Coordinates;
use crate::kafka::reader::{Fetcher, ReadError};
use crate::kafka::record::Record;
use crate::kafka::settings::Settings;
use crate::queue::topics::TopicInfo;
use std::collections::BTreeMap;

const MAX_TOPICS: usize = 10;
const MAX_PARTITIONS: usize = 4;
/// A few offsets, because some hold transaction markers.
const OFFSETS_PER_PARTITION: usize = 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequiredHeaders {
    SchemaId,
    CloudEvents,
}

pub async fn find(
    settings: &Settings,
    embedded_by_topic: &BTreeMap<String, u64>,
    topics: &BTreeMap<String, TopicInfo>,
) -> Result<BTreeMap<String, RequiredHeaders>, ReadError> {
    let mut oldest = Vec::new();
    for name in embedded_by_topic.keys().take(MAX_TOPICS) {
        let Some(topic) = topics.get(name).filter(|topic| topic.is_readable()) else {
            continue;
        };
        let filled = topic
            .log_ranges
            .iter()
            .filter(|(_, range)| range.start < range.end);
        for (partition, range) in filled.take(MAX_PARTITIONS) {
            let offsets = (range.start..range.end).take(OFFSETS_PER_PARTITION);
            oldest
                .extend(offsets.map(|offset| Coordinates::new(name.as_str(), *partition, offset)));
        }
    }
    if oldest.is_empty() {
        return Ok(BTreeMap::new());
    }
    let fetched = Fetcher::new(settings)
        .fetch_as(&oldest, |record, _| required_by(&record))
        .await?;
    Ok(fetched
        .iter()
        .filter_map(|(at, required)| Some((at.topic, (*required)?)))
        .collect())
}

fn required_by(record: &Record) -> Option<RequiredHeaders> {
    record.headers.iter().find_map(|header| match header.key {
        b"__value_schema_id" | b"__key_schema_id" => Some(RequiredHeaders::SchemaId),
        name if name.starts_with(b"apicurio.value.") || name.starts_with(b"apicurio.key.") => {
            Some(RequiredHeaders::SchemaId)
        }
        b"ce_specversion" => Some(RequiredHeaders::CloudEvents),
        _ => None,
    })
}
