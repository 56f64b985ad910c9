//! Spring Kafka's recoverer and retry topics, and Spring Cloud Stream.

use super::incident::{
    EXCEPTION_CLASS, EXCEPTION_TEXT, FAILED, Incident, ORDERS, fast_queue, order, order_record,
};
use super::{ReplayTotals, counts, run_query};
use crate::plugin::user::User;
use crate::support::{GroupScenario, Kafka, KafkaOptions, KafkaVersion, Operator, message, until};
use redrive::api::SettlementStrength::{Confirmed, NoFailureSeen};
use redrive::api::conditions;
use redrive::api::dlq_query::{
    Content, ExportQuestion, ExportedMessage, MessageQuestion, MessagesQuestion, WhyQuestion,
};
use serde_json::{Value, json};
use std::ops::Range;

const STALE_HEADER: Option<&str> = Some("kafka_dlt-exception-message");

#[tokio::test]
async fn recoverer_with_the_consumer_protocol() {
    let scenario = GroupScenario::start("fw-spring").await;
    let incident = Incident::start(
        scenario,
        "spring",
        &[("protocol", "consumer")],
        STALE_HEADER,
    )
    .await;
    let copy = incident
        .scenario
        .dead_letters()
        .await
        .remove(0)
        .value
        .expect("a value");
    assert!(
        !String::from_utf8_lossy(&copy).contains("amount"),
        "Spring's copy must differ from the original"
    );
    let preview = incident
        .resolve(json!({"format": "Spring"}), Confirmed)
        .await;
    assert_eq!(json!(preview.targets[0].groups[0].type_), "Consumer");
}

#[tokio::test]
async fn kafka_3_6_serves_classic_groups_but_no_share_groups() {
    let kafka = Kafka::dedicated(KafkaOptions {
        version: KafkaVersion::V3_6,
        ..KafkaOptions::default()
    })
    .await;
    let scenario = GroupScenario::start_on(kafka, "fw-old").await;
    let incident = Incident::start(scenario, "spring", &[], STALE_HEADER).await;
    let preview = incident
        .resolve(json!({"format": "Spring"}), Confirmed)
        .await;
    assert_eq!(json!(preview.targets[0].groups[0].type_), "Classic");

    let base = &incident.scenario.base;
    base.apply_dlq(json!({"groupId": "fw-old-share"})).await;
    let queue = base.until_dlq("Ready", "False").await;
    let ready = conditions::find(queue.conditions(), "Ready").expect("the condition");
    assert_eq!(ready.reason, "ShareVersionTooLow", "{}", ready.message);
    assert!(ready.message.contains("4.4"), "{}", ready.message);
}

#[tokio::test]
async fn retry_topics_settle_only_after_the_last_hop() {
    let scenario = GroupScenario::start("fw-retry").await;
    let incident = Incident::start(
        scenario,
        "spring",
        &[("style", "retryTopics")],
        Some("kafka_exception-message"),
    )
    .await;
    let Incident {
        scenario,
        application,
        ..
    } = &incident;
    incident
        .declare_and_preview(json!({"format": "SpringRetryTopics"}), Confirmed)
        .await;
    incident.stop_canary(json!({})).await;

    // The main group commits past the message, which then waits in the first retry topic.
    application.hold_retries();
    let status = scenario
        .replay(
            "held",
            json!({"canary": {"stepTimeoutSeconds": 8}}),
            "Unsettled",
        )
        .await;
    assert!(
        message(&status).contains("Retrying"),
        "{}",
        message(&status)
    );
    assert_eq!(
        counts(&status),
        ReplayTotals {
            sent: 1,
            settled: 0,
            returned: 0
        }
    );
    application.fix();
    application.release_retries();
    scenario
        .base
        .until_replay("held", "the retry to settle", |status| {
            counts(status)
                == ReplayTotals {
                    sent: 1,
                    settled: 1,
                    returned: 0,
                }
        })
        .await;

    scenario.replay("after-fix", json!({}), "AllSettled").await;
    incident.assert_resolved(1 + FAILED).await;
}

#[tokio::test]
async fn records_in_a_retry_topic_are_no_sign_of_a_fix() {
    let scenario = GroupScenario::start("fw-waiting").await;
    let Incident {
        scenario,
        application,
        ..
    } = &Incident::start(scenario, "spring", &[("style", "retryTopics")], None).await;
    scenario
        .apply_queue(json!({"format": "SpringRetryTopics"}))
        .await;
    let produce = async |ids: Range<usize>| {
        let records = Vec::from_iter(ids.map(|id| order_record(id, None)));
        scenario
            .base
            .clients
            .request(
                "produce",
                json!({"topic": "fw-waiting", "records": records}),
            )
            .await;
        scenario.until_committed().await;
    };
    produce(ORDERS..60).await;
    scenario.until_open(30).await;

    application.hold_retries();
    produce(60..120).await;
    let user = User::in_namespace("fw-waiting").await;
    let recovery = async || user.json("why fw-waiting", 0).await["causes"][0]["recovery"].take();
    assert_eq!(recovery().await["successes"], 0);

    application.fix();
    application.release_retries();
    until("the retries to succeed", recovery, |recovery| {
        recovery["state"] == "LooksFixed"
    })
    .await;
}

#[tokio::test]
async fn one_group_reads_all_retry_topics() {
    let scenario = GroupScenario::start("fw-one-group").await;
    let incident = Incident::start(
        scenario,
        "spring",
        &[("style", "retryTopics"), ("oneGroup", "true")],
        None,
    )
    .await;
    let offsets = incident
        .scenario
        .base
        .clients
        .request("consumerOffsets", json!({"group": "fw-one-group"}))
        .await;
    assert!(
        offsets.to_string().contains("fw-one-group-retry-300"),
        "{offsets}"
    );
    incident
        .resolve(json!({"format": "SpringRetryTopics"}), Confirmed)
        .await;
}

#[tokio::test]
async fn cloud_stream_with_native_decoding_gets_the_originals() {
    let scenario = GroupScenario::start("fw-native").await;
    let incident = Incident::start(
        scenario,
        "spring",
        &[("style", "cloudStream"), ("nativeDecoding", "true")],
        None,
    )
    .await;
    let copy = incident
        .scenario
        .dead_letters()
        .await
        .remove(0)
        .value
        .expect("a value");
    assert!(
        !String::from_utf8_lossy(&copy).contains("amount"),
        "the copy must differ from the original"
    );
    assert_eq!(
        incident
            .resolve(fast_queue("SpringCloudStream"), NoFailureSeen)
            .await
            .problems,
        []
    );
}

#[tokio::test]
async fn rewound_messages_are_not_sent_again() {
    let name = "fw-rewound";
    let incident = Incident::start(GroupScenario::start(name).await, "spring", &[], None).await;
    incident
        .declare_and_preview(json!({"format": "Spring"}), Confirmed)
        .await;
    let Incident {
        scenario,
        application,
        ..
    } = &incident;
    application.stop();
    // Orders 1 and 5 failed in this partition. Kafka refuses the reset until the consumer has left.
    let reset = json!({"group": name, "topic": name, "partition": 0, "offset": 1});
    let reset = || {
        scenario
            .base
            .clients
            .try_request("alterConsumerOffset", reset.clone())
    };
    until("the reset", reset, Result::is_ok)
        .await
        .expect("the offset is reset");
    super::history::until_unconfirmed(scenario, 2).await;
    let cause = "and 1 more: The group was rewound";
    User::in_namespace(name)
        .await
        .expect_output(&format!("messages {name} --unconfirmed"), 0, &[cause])
        .await;

    application.fix();
    application.restart();
    scenario.until_committed().await;
    scenario.base.operator.terminate();
    let _successor = Operator::start(name, &[]).await;
    assert_eq!(
        counts(&scenario.replay("others", json!({}), "AllSettled").await),
        ReplayTotals {
            sent: 2,
            settled: 2,
            returned: 0
        }
    );
    assert_eq!(
        application.processed(),
        [0, 1, 2, 3, 4, 4, 5, 6, 7],
        "only the rewind repeats an order"
    );
    scenario
        .replay(
            "checked",
            json!({"action": "Dismiss", "selection": {"unconfirmed": true}}),
            "Dismissed",
        )
        .await;
    scenario.until_open(0).await;
}

#[tokio::test]
async fn cloud_stream() {
    let scenario = GroupScenario::start("fw-cloud").await;
    let incident = Incident::start(
        scenario,
        "spring",
        &[("style", "cloudStream")],
        Some("x-exception-message"),
    )
    .await;
    incident
        .resolve(fast_queue("SpringCloudStream"), NoFailureSeen)
        .await;
}

#[tokio::test]
async fn queries_edit_dismissal_and_automatic_replay() {
    let incident = Incident::start(
        GroupScenario::start("fw-features").await,
        "spring",
        &[],
        None,
    )
    .await;
    let Incident {
        scenario,
        application,
        ..
    } = &incident;
    scenario.apply_queue(json!({})).await;
    scenario.until_open(FAILED).await;
    check_queries(scenario).await;

    let edit =
        json!({"selection": {"where": [".id == 1"]}, "edit": {"rules": [r#".iban = "CH00""#]}});
    assert_eq!(
        counts(&scenario.replay("edit", edit, "AllSettled").await),
        ReplayTotals {
            sent: 1,
            settled: 1,
            returned: 0
        }
    );
    scenario
        .replay(
            "dismiss",
            json!({"action": "Dismiss", "selection": {"keys": ["k3"]}}),
            "Dismissed",
        )
        .await;
    scenario.until_open(FAILED - 2).await;

    application.fix();
    scenario
        .apply_queue(json!({"autoReplay": {"delay": "1s"}}))
        .await;
    let expected: Vec<_> = (0..ORDERS).filter(|id| *id != 3).collect();
    until(
        "automatic replay",
        async || application.processed(),
        |ids| *ids == expected,
    )
    .await;
    scenario.until_open(0).await;
    assert_eq!(scenario.source_records().await.len(), ORDERS + FAILED - 1);
    incident.assert_exception_text_is_sealed().await;
}

async fn check_queries(scenario: &GroupScenario) {
    let list = async |selection: Value| {
        run_query::<MessagesQuestion>(scenario, json!({"selection": selection}))
            .await
            .messages
    };
    // Only the stack trace names the method, and only the original record has the amount.
    assert_eq!(
        list(json!({"errorContains": "deployment.charge"}))
            .await
            .len(),
        FAILED
    );
    assert_eq!(
        list(json!({"errorContains": "for customer-5"})).await.len(),
        1
    );
    assert_eq!(
        list(json!({"errorContains": "TimeoutException"}))
            .await
            .len(),
        0
    );
    let rows = list(json!({"where": [".amount == 12.5 and .id == 7"]})).await;
    let [row] = rows.as_slice() else {
        panic!("{rows:?}")
    };
    assert_eq!(row.error, EXCEPTION_CLASS);
    assert!(
        text(&row.error_message).contains(EXCEPTION_TEXT),
        "{}",
        text(&row.error_message)
    );

    let whole = run_query::<MessageQuestion>(
        scenario,
        json!({"partition": row.partition, "offset": row.offset}),
    )
    .await;
    assert!(
        text(&whole.trace).contains("Deployment.charge"),
        "{}",
        text(&whole.trace)
    );

    let why = run_query::<WhyQuestion>(scenario, json!({})).await;
    let exceptions: Vec<_> = why
        .exceptions
        .iter()
        .map(|group| (group.class.as_str(), group.failed))
        .collect();
    assert_eq!(exceptions, [(EXCEPTION_CLASS, FAILED as u64)]);

    let export = run_query::<ExportQuestion>(scenario, json!({"raw": true})).await;
    let value = |exported: &ExportedMessage| match exported {
        ExportedMessage::Whole(whole) => text(&whole.message.value).to_owned(),
        ExportedMessage::TooLarge { .. } => panic!("{exported:?}"),
    };
    let mut values: Vec<_> = export.messages.iter().map(value).collect();
    values.sort();
    assert_eq!(values, [1, 3, 5, 7].map(order));
}

fn text(content: &Option<Content>) -> &str {
    content.as_ref().and_then(Content::text).unwrap_or_default()
}
