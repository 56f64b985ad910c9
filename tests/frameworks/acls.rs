//! The ACLs that docs/how-to/connections.md lists for a ConsumerGroupDLQ are sufficient.

use super::handmade::{RETRY_TOPICS, commit, fail_records, start_consumer};
use super::{ReplayTotals, counts, run_query};
use crate::support::GroupScenario;
use crate::support::acls::{connection, documented_acls, start_with_authorizer};
use redrive::api::dlq_query::MessagesQuestion;
use redrive::api::{QueueResource, SettlementStrength};
use serde_json::json;

#[tokio::test]
async fn documented_acls_suffice_for_a_replay() {
    let name = "fw-acls";
    let retry = "fw-acls-retry";
    let (base, secured) = start_with_authorizer(name).await;
    for mut acl in documented_acls("### ACLs for a ConsumerGroupDLQ") {
        acl.name = acl
            .name
            .replace("orders", name)
            .replace("redrive.ledger", &base.ledger());
        acl.apply("allow", &base).await;
    }
    let scenario = GroupScenario::extend(base).await;
    let clients = &scenario.base.clients;
    fail_records(&scenario, RETRY_TOPICS, 3).await;
    clients.create_topic(retry, 1, json!({})).await;
    clients.produce(retry, 3, 1).await;
    commit(&scenario, retry, retry, 3).await;
    // Another team's group reads a topic that Redrive's user may not describe.
    clients.create_topic("foreign", 1, json!({})).await;
    for group in [name, retry, "foreign"] {
        start_consumer(&scenario, group, group).await;
    }

    scenario
        .apply_queue(json!({"kafka": connection(&secured), "format": "SpringRetryTopics"}))
        .await;
    scenario.until_open(3).await;
    assert_eq!(
        run_query::<MessagesQuestion>(&scenario, json!({}))
            .await
            .messages
            .len(),
        3
    );
    let status = scenario.replay("all", json!({}), "AllSettled").await;
    assert_eq!(
        counts(&status),
        ReplayTotals {
            sent: 3,
            settled: 3,
            returned: 0
        }
    );
    assert_eq!(
        status.preview.and_then(|preview| preview.settlement),
        Some(SettlementStrength::Confirmed)
    );
    scenario.until_open(0).await;
    let queue = scenario.queue(name).await;
    assert!(
        queue
            .conditions()
            .iter()
            .all(|condition| condition.reason != "NotAuthorized"),
        "{:?}",
        queue.conditions()
    );
    let log = scenario.base.operator.log();
    assert!(!log.contains("not authorized"), "{log}");
}
