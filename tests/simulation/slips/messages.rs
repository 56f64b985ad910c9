//! The messages that the producers write, and the consumers' log of what became of each.

use crate::kafka::log::record;
use crate::kafka::wire::text;
use crate::kafka::{Kafka, SOURCE};
use crate::system::{now, trace};
use bytes::Bytes;
use kafka_protocol::records::Record;
use serde_json::Value;
use std::collections::BTreeMap;

const TRACE_HEADER: &str = "traceparent";
const CUSTOMERS: usize = 11;
const FIRST_ID: usize = 1000;

#[derive(Clone, Copy, PartialEq)]
pub enum Payloads {
    /// Each value has its own ID. The key is a customer, who has many orders.
    Orders,
    /// The key is the order's ID.
    UniqueKeys,
    /// All records have the same value, and no key.
    Identical,
    /// Every other record deletes its own key.
    Tombstones,
    /// JSON, text and binary values take turns.
    Mixed,
}

/// How one group's consumer handles a message. Other groups process it at once.
#[derive(Clone, Copy)]
pub struct Trouble {
    pub group: &'static str,
    /// How many more dead letters it causes. With none, it fails only until its first retry topic.
    pub dead_letters: u32,
}

pub struct TrackedMessage {
    pub topic: &'static str,
    pub value: Option<Bytes>,
    pub trouble: Option<Trouble>,
    /// The group that wrote a dead letter for it, unless a later failure was dropped.
    pub failed_in: Option<&'static str>,
    /// How often each group has processed it.
    pub processed: BTreeMap<&'static str, u32>,
}

pub struct MessageLog {
    payloads: Payloads,
    pub messages: Vec<TrackedMessage>,
    /// The deliveries of records that no producer wrote to a topic of that group.
    pub strays: Vec<String>,
}

impl MessageLog {
    pub fn new(payloads: Payloads) -> Self {
        Self {
            payloads,
            messages: Vec::new(),
            strays: Vec::new(),
        }
    }

    pub fn produce(&mut self, kafka: &mut Kafka, topic: &'static str, trouble: Option<Trouble>) {
        let id = FIRST_ID + self.messages.len();
        let value = self.payloads.value(topic, id);
        let mut record = record(value.clone(), now());
        record.key = self.payloads.key(id);
        record
            .headers
            .insert(text(TRACE_HEADER), Some(trace_parent(id).into()));
        let logs = kafka.logs(topic);
        logs[id % CUSTOMERS % logs.len()].append_plain(record);
        self.messages.push(TrackedMessage {
            topic,
            value,
            trouble,
            failed_in: None,
            processed: BTreeMap::new(),
        });
    }

    /// Finds a record's message by its header, or by its ID if it is a copy without headers.
    pub fn find(&mut self, record: &Record) -> Option<&mut TrackedMessage> {
        let id = id_in_header(record).or_else(|| id_in_value(record))?;
        self.messages.get_mut(id.checked_sub(FIRST_ID)?)
    }

    /// Notes that a group whose input is `topic` has processed the record.
    pub fn note_processed(&mut self, group: &'static str, topic: &str, record: &Record) {
        let Some(message) = self.find(record).filter(|message| message.topic == topic) else {
            let stray = format!("{group} received {:?}", record.value);
            trace(&stray);
            self.strays.push(stray);
            return;
        };
        let count = message.processed.entry(group).or_default();
        *count += 1;
        if *count > 1 || message.failed_in == Some(group) {
            trace(format!("{group} processes {:?} ({count})", record.value));
        }
    }

    /// Counts the messages that have a dead letter of the group, and that it has not processed.
    pub fn unprocessed(&self, group: &'static str) -> i64 {
        let waiting = self.messages.iter().filter(|message| {
            message.failed_in == Some(group) && !message.processed.contains_key(group)
        });
        waiting.count() as i64
    }
}

impl TrackedMessage {
    pub fn fails_in(&self, group: &str, is_retry: bool) -> bool {
        self.trouble.is_some_and(|trouble| {
            trouble.group == group && (trouble.dead_letters > 0 || !is_retry)
        })
    }

    pub fn note_dead_letter(&mut self) {
        let Some(trouble) = &mut self.trouble else {
            return;
        };
        self.failed_in = Some(trouble.group);
        trouble.dead_letters = trouble.dead_letters.saturating_sub(1);
        if trouble.dead_letters == 0 {
            self.trouble = None;
        }
    }
}

impl Payloads {
    fn key(self, id: usize) -> Option<Bytes> {
        match self {
            Self::Orders | Self::Mixed => Some(format!("customer-{}", id % CUSTOMERS).into()),
            Self::UniqueKeys | Self::Tombstones => Some(format!("order-{id}").into()),
            Self::Identical => None,
        }
    }

    fn value(self, topic: &str, id: usize) -> Option<Bytes> {
        let value = match (self, id % 3) {
            (Self::Identical, _) => r#"{"type":"refresh","scope":"all"}"#.into(),
            (Self::Tombstones, _) if id % 4 < 2 => return None,
            (Self::Mixed, 1) => format!("order {id} was paid").into(),
            (Self::Mixed, 2) => [&[0, 0, 0, 0, 7, 0xfe], &id.to_le_bytes()[..]]
                .concat()
                .into(),
            _ => json_value(topic, id).into(),
        };
        Some(value)
    }
}

fn json_value(topic: &str, id: usize) -> String {
    let customer = id % CUSTOMERS;
    if topic != SOURCE {
        return format!(r#"{{"id":"shp-{id}","carrier":"DHL","customer":"customer-{customer}"}}"#);
    }
    let amount = 5 + id % 7 * 10;
    format!(
        r#"{{"id":"ord-{id}","customer":"customer-{customer}","amount":{amount}.50,"currency":"EUR","email":"c{customer}@example.com"}}"#
    )
}

fn trace_parent(id: usize) -> String {
    format!("00-{id:032x}-00f067aa0ba902b7-01")
}

fn id_in_header(record: &Record) -> Option<usize> {
    let header = record.headers.get(&text(TRACE_HEADER))?.as_ref()?;
    usize::from_str_radix(str::from_utf8(header).ok()?.split('-').nth(1)?, 16).ok()
}

fn id_in_value(record: &Record) -> Option<usize> {
    let value: Value = serde_json::from_slice(record.value.as_ref()?).ok()?;
    value["id"].as_str()?.split_once('-')?.1.parse().ok()
}
