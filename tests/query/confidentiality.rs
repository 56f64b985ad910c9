//! Message contents reach only the requester.

use super::*;
use crate::support::{Cluster, forged_dead_letter, until};

/// Searches the data files of the test's etcd. Its write-ahead log holds every revision, even of
/// deleted objects.
pub async fn is_in_etcd(text: &str) -> bool {
    let mut shell = Cluster::shared().await.user_command("sh".as_ref());
    let status = shell
        .args(["-c", r#"grep -rqF -- "$0" "${KUBECONFIG%/*}/etcd""#, text])
        .status()
        .await;
    let code = status.expect("grep runs").code();
    assert!(
        matches!(code, Some(0 | 1)),
        "grep could not read the etcd files"
    );
    code == Some(0)
}

#[tokio::test]
async fn message_contents_stay_out_of_etcd_logs_and_metrics() {
    let secrets = [
        "key-of-4111-1111-11",
        "value-of-4222-2222-22",
        "header-of-4333-3333-33",
    ];
    let scenario = queue_with_rejected(
        "query-secret",
        json!({"copyRecords": true}),
        &[record(secrets[0], secrets[1], secrets[2])],
    )
    .await;
    let row = &list(&scenario, json!({"contains": "VALUE-OF-42"})).await[0];
    round_trip(&scenario, &new_query(&scenario.name, json!({"groups": {}}))).await;
    let mut requester = new_pager::<MessageQuestion>(
        &scenario,
        json!({"partition": row.partition, "offset": row.offset}),
    );
    let mut other_requester = new_pager::<MessagesQuestion>(&scenario, json!({}));
    let answered = round_trip(
        &scenario,
        &requester.next_query().expect("there is a first query"),
    )
    .await;
    assert!(matches!(
        other_requester.take(&answered),
        Err(PagerError::Open(_))
    ));
    requester
        .take(&answered)
        .expect("the requester can decrypt the result");
    let full = requester.answer.expect("the query has a result");
    assert_eq!(
        [
            text(&full.message.key),
            text(&full.message.value),
            text(&full.headers[0].value)
        ],
        secrets
    );

    let encrypted = answered
        .status
        .and_then(|status| status.answer)
        .expect("the status holds the result");
    until(
        "the encrypted result to reach etcd",
        || is_in_etcd(&encrypted),
        |is_stored| *is_stored,
    )
    .await;
    assert!(
        is_in_etcd("VALUE-OF-42").await,
        "the search text is stored unencrypted, as documented"
    );
    let logs_and_metrics = scenario.operator.log()
        + &scenario
            .operator
            .get("/metrics")
            .await
            .expect("the metrics are served");
    assert!(!logs_and_metrics.contains("VALUE-OF-42"));
    for secret in secrets
        .into_iter()
        .flat_map(|secret| [secret.to_owned(), base64(secret)])
    {
        assert!(
            !is_in_etcd(&secret).await && !logs_and_metrics.contains(&secret),
            "{secret}"
        );
    }
}

#[tokio::test]
async fn forged_dead_letter_cannot_expose_another_topic() {
    let scenario = Scenario::with_one_partition("query-closed", 1).await;
    let other = "query-closed-wages";
    scenario.clients.create_topic(other, 1, json!({})).await;
    scenario
        .clients
        .request(
            "produce",
            json!({"topic": other, "records": [record("k", "wage", "-")]}),
        )
        .await;
    let records = [forged_dead_letter(
        &scenario.name,
        other,
        0,
        0,
        json!({"partition": 0}),
    )];
    scenario
        .clients
        .request(
            "produce",
            json!({"topic": scenario.dead_letter_topic(), "records": records}),
        )
        .await;
    let row = list(&scenario, json!({})).await.remove(0);
    for message in [read_message(&scenario, &row).await.message, row] {
        assert_eq!(
            (message.source.topic.as_str(), message.origin, message.value),
            (other, Origin::Forbidden, None)
        );
    }
    assert_eq!(list(&scenario, json!({"contains": "wage"})).await, []);
}
