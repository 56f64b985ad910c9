//! Generates streams of orders, and samples them as the operator does.

use crate::explain::{Explanation, Failed, Neighbor, Position, Sample, explain, neighbors_per_side};
use crate::{Decoded, DecodedMessage, Format, Part, SchemaId, Value, quote};
use std::collections::BTreeSet;
use std::ops::Range;

const ORDERS: usize = 2000;
const PARTITIONS: usize = 2;

/// SplitMix64.
pub struct Random(pub u64);

impl Random {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    pub fn below(&mut self, limit: usize) -> usize {
        (self.next() % limit as u64) as usize
    }

    pub fn fraction(&mut self) -> f64 {
        (self.next() >> 11) as f64 / (1u64 << 53) as f64
    }
}

pub struct Order {
    id: u64,
    pub time: i64,
    build: &'static str,
    tenant: usize,
    pub user: u64,
    pub currency: &'static str,
    pub method: &'static str,
    pub amount: f64,
    pub quotes_amount: bool,
    pub mail: String,
    pub zip: Option<usize>,
    pub quantities: Vec<usize>,
    pub region: &'static str,
    pub schema_id: u32,
    pub is_truncated: bool,
    /// It fails because of its contents.
    pub has_cause: bool,
    /// It fails whatever it contains.
    pub is_unlucky: bool,
}

pub fn orders(random: &mut Random) -> Vec<Order> {
    let mut tenant = 0;
    let order = |index: usize| {
        if random.below(50) == 0 {
            tenant = random.below(200);
        }
        let is_deployed = index * 10 >= ORDERS * 7;
        Order {
            id: random.next(),
            time: 1_767_225_600_000 + index as i64 * 50 + random.below(40) as i64,
            build: if is_deployed { "v2" } else { "v1" },
            tenant,
            user: (1.0 / (0.001 + random.fraction())) as u64,
            currency: if random.below(14) == 0 { "JPY" } else { ["EUR", "USD"][random.below(2)] },
            method: ["card", "card", "card", "sepa"][random.below(4)],
            amount: (-12_000.0 * (1.0 - random.fraction()).ln()).round() / 100.0,
            quotes_amount: false,
            mail: format!("a{}@example.org", random.below(1_000_000)),
            zip: Some(random.below(100_000)),
            quantities: (0..=random.below(2)).map(|_| 1 + random.below(4)).collect(),
            region: ["eu", "us"][random.below(2)],
            schema_id: if is_deployed { 42 } else { 41 },
            is_truncated: false,
            has_cause: false,
            is_unlucky: false,
        }
    };
    (0..ORDERS).map(order).collect()
}

impl Order {
    fn has_failed(&self) -> bool {
        self.has_cause || self.is_unlucky
    }

    pub fn record(&self) -> Record {
        let Self { id, time, build, tenant, user, currency, mail, .. } = self;
        let method = quote(self.method);
        let amount = if self.quotes_amount { quote(&self.amount.to_string()) } else { self.amount.to_string() };
        let zip = self.zip.map_or_else(String::new, |zip| format!(r#""zip":"{zip:05}","#));
        let items: Vec<_> = self.quantities.iter().map(|quantity| format!(r#"{{"qty":{quantity}}}"#)).collect();
        let items = items.join(",");
        let mut json = format!(
            r#"{{"id":"{id:x}","time":{time},"build":"{build}","tenant":{tenant},"user":{user},"currency":"{currency}",
            "method":{method},"amount":{amount},"mail":"{mail}",{zip}"items":[{items}]}}"#
        );
        if self.is_truncated {
            json.pop();
        }
        Record { json, region: self.region, schema_id: self.schema_id }
    }
}

pub struct Record {
    json: String,
    region: &'static str,
    schema_id: u32,
}

impl Record {
    pub fn message(&self) -> DecodedMessage<'_> {
        let value = Decoded::new(Format::Json, Value::parse_json(&self.json));
        let headers = [(b"region".as_slice(), Some(self.region.as_bytes()))];
        DecodedMessage::new(None, Some(self.json.as_bytes()), headers)
            .with_decoded(Part::Value, Decoded { schema_id: Some(SchemaId::Id(self.schema_id)), ..value })
    }
}

/// The orders go to the partitions in turn.
fn position(index: usize) -> Position {
    Position { partition: index % PARTITIONS, offset: (index / PARTITIONS) as i64 }
}

pub fn explain_log(log: &[Order]) -> Explanation {
    let failed: Vec<_> = (0..log.len()).filter(|index| log[*index].has_failed()).collect();
    let has_passed = |index: &usize| !log[*index].has_failed();
    let runs = failed.iter().filter(|index| index.checked_sub(PARTITIONS).is_none_or(|before| has_passed(&before)));
    let per_side = neighbors_per_side(runs.count());
    let mut others = BTreeSet::new();
    for &index in &failed {
        others.extend((0..=index).rev().step_by(PARTITIONS).filter(has_passed).take(per_side));
        others.extend((index..log.len()).step_by(PARTITIONS).filter(has_passed).take(per_side));
    }
    let failed: Vec<_> = failed.into_iter().map(|index| (index, log[index].record())).collect();
    let others: Vec<_> = others.into_iter().map(|index| (position(index), log[index].record())).collect();
    let count_failures = |partition: usize, offsets: Range<i64>| {
        let orders = offsets.filter_map(|offset| log.get(usize::try_from(offset).ok()? * PARTITIONS + partition));
        orders.filter(|order| order.has_failed()).count() as u64
    };
    let failed = failed.iter().map(|(index, record)| Failed {
        message: record.message(),
        position: position(*index),
        time: log[*index].time,
        has_neighbors: true,
    });
    explain(&Sample {
        failed: failed.collect(),
        others: others
            .iter()
            .map(|(position, record)| Neighbor { message: record.message(), position: *position })
            .collect(),
        passed: others.iter().map(|(position, _)| *position).collect(),
        count_failures: &count_failures,
    })
}
