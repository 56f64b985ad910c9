//! What is in messages reaches the asker and nobody else.

use super::*;
use crate::support::{Cluster, forged, until};

/// Looks through the files of the test's etcd. Its log has every revision, also of what is deleted.
async fn is_in_etcd(text: &str) -> bool {
    let mut shell = Cluster::shared().await.user_command("sh".as_ref());
    let found = shell.args(["-c", r#"grep -rqF -- "$0" "${KUBECONFIG%/*}/etcd""#, text]).status().await;
    let code = found.expect("grep runs").code();
    assert!(matches!(code, Some(0 | 1)), "etcd's files can be read");
    code == Some(0)
}

#[tokio::test]
async fn no_key_value_or_header_stands_in_etcd_events_logs_or_metrics() {
    let secrets = ["key-of-4111-1111-11", "value-of-4222-2222-22", "header-of-4333-3333-33"];
    let story =
        rejected("query-secret", json!({"copyRecords": true}), &[record(secrets[0], secrets[1], secrets[2])]).await;
    let row = &list(&story, json!({"contains": "VALUE-OF-42"})).await[0];
    round_trip(&story, &query(&story.name, json!({"groups": {}}))).await;
    let mut asked = asking::<MessageQuestion>(&story, json!({"partition": row.partition, "offset": row.offset}));
    let mut other = asking::<MessagesQuestion>(&story, json!({}));
    let answered = round_trip(&story, &asked.next_query().expect("a page")).await;
    assert!(matches!(other.take(&answered), Err(AskError::Open(_))));
    asked.take(&answered).expect("the asker opens it");
    let read = asked.answer.expect("the message");
    assert_eq!([text(&read.message.key), text(&read.message.value), text(&read.headers[0].value)], secrets);

    let sealed = answered.status.and_then(|status| status.answer).expect("an answer");
    until("the sealed answer in etcd", || is_in_etcd(&sealed), |found| *found).await;
    assert!(is_in_etcd("VALUE-OF-42").await, "what is searched for is in clear, as the docs say");
    let told = story.operator.log() + &story.operator.get("/metrics").await.expect("figures");
    assert!(!told.contains("VALUE-OF-42"));
    for secret in secrets.into_iter().flat_map(|secret| [secret.to_owned(), base64(secret)]) {
        assert!(!is_in_etcd(&secret).await && !told.contains(&secret), "{secret}");
    }
}

#[tokio::test]
async fn a_dead_letter_opens_no_topic_that_the_group_does_not_read() {
    let (story, other) = (Story::with_one_partition("query-closed", 1).await, "query-closed-wages");
    story.clients.create_topic(other, 1, json!({})).await;
    story.clients.ask("produce", json!({"topic": other, "records": [record("k", "wage", "-")]})).await;
    let records = [forged(&story.name, other, 0, 0, json!({"partition": 0}))];
    story.clients.ask("produce", json!({"topic": story.dead_letter_topic(), "records": records})).await;
    let row = list(&story, json!({})).await.remove(0);
    for shown in [whole(&story, &row).await.message, row] {
        assert_eq!((shown.source.topic.as_str(), shown.origin, shown.value), (other, Origin::Forbidden, None));
    }
    assert_eq!(list(&story, json!({"contains": "wage"})).await, []);
}
