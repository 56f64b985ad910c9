//! Queries about past replays. They read the ledger, so they still work after a DLQReplay is
//! deleted.

use super::*;
use crate::support::{forged_dead_letter, reject, until};
use redrive::api::Action;
use redrive::kafka::offset_set::OffsetSet;

#[tokio::test]
async fn ledger_reports_sent_returned_and_unsent_messages() {
    let scenario = Scenario::with_one_partition("query-history", 14).await;
    // The last message of the first step returns from both replays.
    scenario
        .start_consumer(
            json!({"default": "ACCEPT", "rules": [{"then": "REJECT", "key": base64("k9")}]}),
        )
        .await;
    let again = json!({"action": "Replay", "selection": {"keys": ["k9"]}});
    for (name, spec) in [
        ("first", json!({"action": "Replay", "reason": "fixed"})),
        ("second", again),
    ] {
        scenario.create_replay(name, spec).await;
        assert_eq!(scenario.until_finished(name).await.0, "MessagesReturned");
    }
    scenario
        .create_replay(
            "drop",
            json!({"action": "Dismiss", "selection": {"keys": ["k13"]}}),
        )
        .await;
    scenario.until_finished("drop").await;
    scenario
        .replays()
        .delete("first", &Default::default())
        .await
        .expect("the replay is deleted");

    let replayed = scenario
        .clients
        .read(&scenario.name, "read_committed")
        .await
        .split_off(14);
    let offsets = |from: usize| {
        replayed[from..10]
            .iter()
            .map(|record| record.offset)
            .collect::<OffsetSet>()
            .to_ranges()
    };
    let open = list(&scenario, json!({})).await;
    assert_eq!(keys(&open), ["k9", "k12", "k11", "k10"]);
    assert_eq!((open[0].returns, open[0].state), (2, MessageState::Open));
    assert_eq!(
        list(&scenario, json!({"returnedFrom": "second"})).await,
        open[..1]
    );
    let attempts = read_message(&scenario, &open[0]).await.attempts;
    let attempts: Vec<_> = attempts
        .iter()
        .map(|attempt| {
            (
                attempt.replay.as_str(),
                attempt.target.as_ref().map(|at| at.offset),
                attempt.came_back,
            )
        })
        .collect();
    assert_eq!(
        attempts,
        [
            ("first", Some(replayed[9].offset), true),
            ("second", Some(replayed[10].offset), true)
        ]
    );
    let handled = list(
        &scenario,
        json!({"selection": {"includeReplayed": true, "keys": ["k1", "k13"]}}),
    )
    .await;
    assert_eq!(
        [handled[0].state, handled[1].state],
        [MessageState::Dismissed, MessageState::Replayed]
    );
    let group = &run_query::<GroupsQuestion>(&scenario, json!({}))
        .await
        .groups[0];
    assert_eq!((group.count, group.returned), (4, 1));

    let sent = round_trip(
        &scenario,
        &new_query(&scenario.name, json!({"sent": {"replay": "first"}})),
    )
    .await;
    let sent: Value = serde_json::from_str(&sent.status.and_then(|status| status.answer).unwrap())
        .expect("plain JSON");
    let mapping = json!({"partition": 0, "ranges": "0-9", "targetTopic": scenario.name, "targetPartition": 0, "targetRanges": offsets(0)});
    assert_eq!(
        sent,
        json!({"sent": [mapping], "unsent": [{"partition": 0, "ranges": "10-13"}], "uncertain": []})
    );
    let next_page =
        run_query::<SentQuestion>(&scenario, json!({"replay": "first", "cursor": "0@7"}))
            .await
            .sent;
    assert_eq!(
        (
            next_page[0].ranges.as_str(),
            next_page[0].target_ranges.as_str()
        ),
        ("7-9", offsets(7).as_str())
    );

    let newest = run_pager::<ActivityQuestion>(&scenario, json!({"limit": 2})).await;
    let dismissal = &newest.answer.expect("the query has a result").replays[0];
    assert_eq!(
        (
            dismissal.name.as_str(),
            dismissal.action,
            dismissal.dismissed
        ),
        ("drop", Action::Dismiss, 1)
    );
    let first = &run_query::<ActivityQuestion>(&scenario, json!({"cursor": newest.cursor}))
        .await
        .replays[0];
    assert_eq!(
        (first.reason.as_deref(), first.selected, first.sent),
        (Some("fixed"), 14, 10)
    );
    let end = first.end.as_ref().expect("the replay has ended");
    assert_eq!(
        (end.reason.as_str(), end.counts["returned"]),
        ("MessagesReturned", 1)
    );
    let is_counted = |page: &String| {
        page.contains(r#"redrive_queries_total{question="sent",reason="Answered"} 2"#)
    };
    let metrics = async || {
        scenario
            .operator
            .get("/metrics")
            .await
            .expect("the metrics are served")
    };
    until("the queries to be counted", metrics, is_counted).await;
}

#[tokio::test]
async fn message_with_attempts_on_two_pages_counts_once() {
    // A page ends after 1,000 buckets, and each of these dead letters has its own.
    const BETWEEN: i64 = 1100;
    let scenario = Scenario::with_one_partition("query-attempts", 1).await;
    let now = jiff::Timestamp::now().as_millisecond();
    let dead_letter = |i: i64| {
        let fields = json!({"partition": 0, "timestamp": now - (BETWEEN - i) * 60_000});
        forged_dead_letter(&scenario.name, "gone", 0, i, fields)
    };
    let records: Value = (0..BETWEEN).map(dead_letter).collect();
    let request = json!({"topic": scenario.dead_letter_topic(), "records": records});
    scenario.clients.request("produce", request).await;
    scenario.start_consumer(reject()).await;
    let first = json!({"offsets": [{"partition": 0, "ranges": "0"}]});
    scenario
        .create_replay("try", json!({"action": "Replay", "selection": first}))
        .await;
    assert_eq!(scenario.until_finished("try").await.0, "MessagesReturned");

    let question = json!({"selection": {"includeReplayed": true}, "bucketSeconds": 60});
    let count = run_query::<GroupsQuestion>(&scenario, question).await;
    assert_eq!(
        (count.messages.cast_signed(), count.earlier_attempts),
        (BETWEEN + 1, 1)
    );
}
