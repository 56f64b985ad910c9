//! Generates streams of orders.

use super::log::{self, Random, Record};
use crate::explain::Explanation;
use crate::quote;

const ORDERS: usize = 2000;

pub struct GeneratedOrder {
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
    /// Whether the order fails because of its contents.
    pub has_cause: bool,
    /// Whether the order fails regardless of its contents.
    pub is_unlucky: bool,
}

pub fn orders(random: &mut Random) -> Vec<GeneratedOrder> {
    let mut tenant = 0;
    let order = |index: usize| {
        if random.below(50) == 0 {
            tenant = random.below(200);
        }
        let is_deployed = index * 10 >= ORDERS * 7;
        GeneratedOrder {
            id: random.next(),
            time: 1_767_225_600_000 + index as i64 * 50 + random.below(40) as i64,
            build: if is_deployed { "v2" } else { "v1" },
            tenant,
            user: (1.0 / (0.001 + random.fraction())) as u64,
            currency: if random.below(14) == 0 {
                "JPY"
            } else {
                ["EUR", "USD"][random.below(2)]
            },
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

impl GeneratedOrder {
    fn has_failed(&self) -> bool {
        self.has_cause || self.is_unlucky
    }

    pub fn record(&self) -> Record {
        let Self {
            id,
            time,
            build,
            tenant,
            user,
            currency,
            mail,
            ..
        } = self;
        let method = quote(self.method);
        let amount = if self.quotes_amount {
            quote(&self.amount.to_string())
        } else {
            self.amount.to_string()
        };
        let zip = self
            .zip
            .map_or_else(String::new, |zip| format!(r#""zip":"{zip:05}","#));
        let items: Vec<_> = self
            .quantities
            .iter()
            .map(|quantity| format!(r#"{{"qty":{quantity}}}"#))
            .collect();
        let items = items.join(",");
        let mut json = format!(
            r#"{{"id":"{id:x}","time":{time},"build":"{build}","tenant":{tenant},"user":{user},"currency":"{currency}",
            "method":{method},"amount":{amount},"mail":"{mail}",{zip}"items":[{items}]}}"#
        );
        if self.is_truncated {
            json.pop();
        }
        let headers = vec![("region", self.region.into())];
        Record {
            json: Some(json),
            key: None,
            headers,
            schema_id: self.schema_id,
            error: None,
        }
    }
}

pub fn explain_log(orders: &[GeneratedOrder]) -> Explanation {
    let failures: Vec<_> = orders
        .iter()
        .map(|order| order.has_failed().then_some(order.time))
        .collect();
    log::explain_log(&failures, |index| orders[index].record())
}
