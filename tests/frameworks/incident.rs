//! The incident that every framework goes through: orders fail, a canary stops, the bug is fixed,
//! and the rest is replayed.

use super::{ReplayTotals, assert_blockers, counts};
use crate::support::frameworks::JavaApplication;
use crate::support::{Cluster, ConsumedRecord, GroupScenario, base64, until};
use redrive::api::{Preview, SettlementStrength};
use serde_json::{Value, json};

pub const ORDERS: usize = 8;
/// The orders with an odd ID fail.
pub const FAILED: usize = ORDERS / 2;
pub const EXCEPTION_CLASS: &str = "dev.redrive.test.MissingIbanException";
/// The exception's message continues with the customer, so it is payload data.
pub const EXCEPTION_TEXT: &str = "no IBAN for";
/// The setting that makes a framework commit within the `commitIntervalSeconds` of [`fast_queue`].
pub const FAST_COMMITS: (&str, &str) = ("commitMillis", "500");

pub struct Incident {
    pub scenario: GroupScenario,
    pub application: JavaApplication,
    stale_header: Option<&'static str>,
}

/// Parsing and serializing this again would change the spacing and the amount, and drop the fields
/// that the class lacks.
pub fn order(id: usize) -> String {
    let iban = if id.is_multiple_of(2) {
        r#""CH9300762011623852957""#
    } else {
        "null"
    };
    format!(r#"{{ "id": {id},  "customer": "customer-{id}", "amount": 12.50, "iban": {iban} }}"#)
}

/// Returns a spec for an application that can commit before it writes a dead letter, with short
/// waits.
pub fn fast_queue(format: &str) -> Value {
    json!({"format": format, "commitIntervalSeconds": 1, "gracePeriodSeconds": 1})
}

impl Incident {
    /// Produces the orders, and waits until the application has dead-lettered the bad ones and
    /// committed.
    ///
    /// `stale_header` is one of the framework's own. Each order carries it, as if a script had
    /// replayed it before.
    pub async fn start(
        scenario: GroupScenario,
        framework: &'static str,
        settings: &[(&str, &str)],
        stale_header: Option<&'static str>,
    ) -> Self {
        let base = &scenario.base;
        let bootstrap = base.kafka.direct();
        let common = [
            ("bootstrap", bootstrap.as_str()),
            ("topic", &base.name),
            ("group", &scenario.group),
            ("deadLetterTopic", &scenario.dead_letter_topic),
        ];
        let application =
            JavaApplication::deploy(framework, &base.name, &[&common, settings].concat());
        let records: Vec<_> = (0..ORDERS)
            .map(|id| order_record(id, stale_header))
            .collect();
        base.clients
            .request("produce", json!({"topic": base.name, "records": records}))
            .await;
        scenario.until_committed().await;
        until(
            "the dead letters",
            || scenario.dead_letters(),
            |records| records.len() == FAILED,
        )
        .await;
        Self {
            scenario,
            application,
            stale_header,
        }
    }

    /// Declares the queue and goes through the whole incident. Returns the first preview.
    pub async fn resolve(&self, queue: Value, settlement: SettlementStrength) -> Preview {
        let preview = self.declare_and_preview(queue, settlement).await;
        self.stop_canary(json!({})).await;
        self.application.fix();
        let status = self
            .scenario
            .replay("after-fix", json!({}), "AllSettled")
            .await;
        assert_eq!(
            counts(&status),
            ReplayTotals {
                sent: FAILED as i64,
                settled: FAILED as i64,
                returned: 0
            }
        );
        self.assert_resolved(1 + FAILED).await;
        preview
    }

    pub async fn declare_and_preview(
        &self,
        queue: Value,
        settlement: SettlementStrength,
    ) -> Preview {
        self.scenario.apply_queue(queue.clone()).await;
        self.scenario.until_open(FAILED).await;
        let preview = self.scenario.preview("preview", json!({})).await;
        assert_blockers(&preview, &[]);
        assert_eq!(
            (json!(preview.format), preview.settlement),
            (queue["format"].clone(), Some(settlement))
        );
        assert_eq!(preview.messages, FAILED as i64);
        assert_eq!(
            preview.payload.as_ref().map(|payload| payload.original),
            Some(FAILED as i64)
        );
        let errors: Vec<_> = preview
            .sample
            .iter()
            .map(|message| message.message.as_str())
            .collect();
        assert_eq!(
            errors, [EXCEPTION_CLASS; FAILED],
            "the root exception is shown, not its wrapper"
        );
        preview
    }

    /// Replays while the bug is still there.
    pub async fn stop_canary(&self, spec: Value) {
        let status = self
            .scenario
            .replay("before-fix", spec, "MessagesReturned")
            .await;
        assert_eq!(
            counts(&status),
            ReplayTotals {
                sent: 1,
                settled: 0,
                returned: 1
            }
        );
        self.scenario.until_committed().await;
        self.scenario.until_open(FAILED).await;
    }

    /// Asserts that every order succeeded once, that `sent` records were replayed faithfully, and
    /// that nothing leaked.
    pub async fn assert_resolved(&self, sent: usize) {
        assert_eq!(self.application.processed(), Vec::from_iter(0..ORDERS));
        let records = self.scenario.source_records().await;
        let (replayed, originals): (Vec<_>, Vec<_>) = records
            .iter()
            .partition(|record| record.header("redrive.replay").is_some());
        assert_eq!((originals.len(), replayed.len()), (ORDERS, sent));
        for record in replayed {
            let original = originals
                .iter()
                .find(|original| original.key == record.key)
                .expect("an order's key");
            assert_eq!(record.value, original.value);
            assert_eq!(
                headers_without(record, Some("redrive.")),
                headers_without(original, self.stale_header)
            );
        }
        self.scenario.until_open(0).await;
        self.assert_exception_text_is_sealed().await;
    }

    pub async fn assert_exception_text_is_sealed(&self) {
        let base = &self.scenario.base;
        let get = [
            "get",
            "consumergroupdlqs,dlqreplays,events",
            "-n",
            &base.namespace,
            "-o",
            "json",
        ];
        let objects = Cluster::shared()
            .await
            .kubectl(&get)
            .await
            .expect("the objects");
        let metrics = base.operator.get("/metrics").await.expect("the metrics");
        for text in [objects, metrics, base.operator.log()] {
            let leak = text
                .lines()
                .find(|line| line.contains(EXCEPTION_TEXT) || line.contains("customer-"));
            assert_eq!(leak, None);
        }
    }
}

/// The order's own headers include a repeated one, a null, and names that begin like those of a
/// framework.
pub fn order_record(id: usize, stale_header: Option<&str>) -> Value {
    let own = [
        ("trace", "first"),
        ("kafka_tenant", "acme"),
        ("x-tenant", "acme"),
        ("trace", "second"),
    ];
    let headers = own
        .into_iter()
        .chain(stale_header.map(|name| (name, "stale")));
    let mut headers: Vec<_> = headers
        .map(|(name, value)| json!([name, base64(value)]))
        .collect();
    headers.push(json!(["empty", null]));
    json!({"key": base64(&format!("k{id}")), "value": base64(&order(id)), "partition": id / 2 % 2, "headers": headers})
}

fn headers_without(
    record: &ConsumedRecord,
    prefix: Option<&str>,
) -> Vec<(String, Option<Vec<u8>>)> {
    let headers = record
        .headers
        .iter()
        .map(|(name, value)| (String::from_utf8_lossy(name).into_owned(), value.clone()));
    headers
        .filter(|(name, _)| !prefix.is_some_and(|prefix| name.starts_with(prefix)))
        .collect()
}
