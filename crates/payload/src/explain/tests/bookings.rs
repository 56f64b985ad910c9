//! Generates streams of hotel bookings, whose fields a test can replace with any JSON.

use super::log::{self, Random, Record};
use crate::explain::Explanation;
use crate::quote;
use jiff::Timestamp;
use std::collections::BTreeMap;

const BOOKINGS: usize = 600;
const DAY: i64 = 86_400;

#[derive(Clone)]
pub struct Booking {
    /// The JSON of each field.
    fields: BTreeMap<&'static str, String>,
    pub key: Option<String>,
    pub headers: Vec<(&'static str, String)>,
    pub schema_id: u32,
    pub is_tombstone: bool,
    pub time: i64,
    pub has_failed: bool,
}

/// The stream has a deploy at 70 % of its length, a region that changes in bursts, and optional and
/// correlated fields.
pub fn bookings(random: &mut Random) -> Vec<Booking> {
    let mut region = 0;
    let mut bookings = Vec::new();
    for index in 0..BOOKINGS {
        if random.below(40) == 0 {
            region = random.below(30);
        }
        let mut booking = booking(
            1_767_225_600_000 + index as i64 * 80 + random.below(60) as i64,
            random,
        );
        booking.set("sequence", 5_000_000 + index);
        booking.set_text("region", format!("r{region}"));
        booking.set_text(
            "build",
            if index * 10 >= BOOKINGS * 7 {
                "4.2.0"
            } else {
                "4.1.7"
            },
        );
        bookings.push(booking);
    }
    bookings
}

fn booking(time: i64, random: &mut Random) -> Booking {
    let guest = 10_000 + random.below(3000);
    let mut booking = Booking {
        fields: BTreeMap::new(),
        key: Some(format!("g{guest}")),
        headers: vec![
            ("trace", format!("{:016x}", random.next())),
            ("content-type", "application/json".into()),
        ],
        schema_id: 7,
        is_tombstone: false,
        time,
        has_failed: false,
    };
    booking.set_text("id", format!("{:016x}", random.next()));
    booking.set("created", time);
    booking.set_text(
        "type",
        random.pick(&["booked", "booked", "changed", "canceled"]),
    );
    booking.set_text("merchant", format!("m{}", random.below(25)));
    booking.set_text("currency", random.pick(&["EUR", "EUR", "USD", "GBP"]));
    booking.set_text(
        "name",
        random.pick(&[
            "Ana Ruiz",
            "Bo Li",
            "Zoë Hart",
            "Jon Berg",
            "Émile Roy",
            "Ada Obi-Eze",
        ]),
    );
    booking.set_text(
        "email",
        format!(
            "guest{guest}@{}",
            random.pick(&["example.org", "mail.example.com"])
        ),
    );
    booking.set(
        "address",
        format!(
            r#"{{"country":"{}","zip":"{guest}"}}"#,
            random.pick(&["DE", "US", "FR"])
        ),
    );
    booking.set("guests", 1 + random.below(5));
    booking.set(
        "points",
        if random.below(10) == 0 {
            "null".into()
        } else {
            random.below(9000).to_string()
        },
    );
    booking.set("stock", 50 + random.below(400));
    booking.set("rate", (4000 + random.below(30_000)) as f64 / 100.0);
    booking.set("payer", 100_000 + random.below(900_000));
    booking.set("payee", 100_000 + random.below(900_000));
    let start = time / 1000 + random.below(200) as i64 * DAY;
    booking.set_text("start", date(start));
    booking.set_text("end", date(start + (1 + random.below(14) as i64) * DAY));
    let prices: Vec<_> = (0..=random.below(3))
        .map(|_| 500 + random.below(20_000))
        .collect();
    let items: Vec<_> = prices
        .iter()
        .map(|cents| format!(r#"{{"sku":"S-{}","cents":{cents}}}"#, random.below(500)))
        .collect();
    booking.set("items", format!("[{}]", items.join(",")));
    let total: usize = prices.iter().sum();
    booking.set("total", total);
    booking.set("deposit", random.below(total));
    if random.below(3) == 0 {
        booking.set_text(
            "comment",
            random.pick(&[
                "Late arrival.",
                "Quiet room, please",
                "2 cots",
                "Merci à vous!",
            ]),
        );
    }
    booking
}

pub fn date(seconds: i64) -> String {
    Timestamp::from_second(seconds).unwrap().to_string()
}

impl Booking {
    pub fn json(&self, name: &str) -> String {
        self.fields[name].clone()
    }

    pub fn text(&self, name: &str) -> String {
        self.fields[name].trim_matches('"').into()
    }

    pub fn integer(&self, name: &str) -> i64 {
        self.fields[name].parse().unwrap()
    }

    pub fn set(&mut self, name: &'static str, json: impl ToString) {
        self.fields.insert(name, json.to_string());
    }

    pub fn set_text(&mut self, name: &'static str, text: impl AsRef<str>) {
        self.set(name, quote(text.as_ref()));
    }

    pub fn remove(&mut self, name: &str) {
        self.fields.remove(name);
    }

    pub fn record(&self) -> Record {
        let fields: Vec<_> = self
            .fields
            .iter()
            .map(|(name, json)| format!("\"{name}\":{json}"))
            .collect();
        let json = (!self.is_tombstone).then(|| format!("{{{}}}", fields.join(",")));
        Record {
            json,
            key: self.key.clone(),
            headers: self.headers.clone(),
            schema_id: self.schema_id,
            error: None,
        }
    }
}

pub fn explain_log(bookings: &[Booking]) -> Explanation {
    let failures: Vec<_> = bookings
        .iter()
        .map(|booking| booking.has_failed.then_some(booking.time))
        .collect();
    log::explain_log(&failures, |index| bookings[index].record())
}
