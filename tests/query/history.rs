//! What was done with messages: from the ledger, also when the DLQReplays are gone.

use super::*;
use crate::support::until;
use redrive::api::Action;
use redrive::kafka::offset_set::OffsetSet;

#[tokio::test]
async fn the_ledger_tells_what_was_sent_what_came_back_and_what_is_left() {
    let story = Story::with_one_partition("query-history", 14).await;
    // The last of the first step comes back, and then again.
    story.start_consumer(json!({"default": "ACCEPT", "rules": [{"then": "REJECT", "key": base64("k9")}]})).await;
    let again = json!({"action": "Replay", "selection": {"keys": ["k9"]}});
    for (name, spec) in [("first", json!({"action": "Replay", "reason": "fixed"})), ("second", again)] {
        story.create_replay(name, spec).await;
        assert_eq!(story.finished(name).await.0, "MessagesReturned");
    }
    story.create_replay("drop", json!({"action": "Dismiss", "selection": {"keys": ["k13"]}})).await;
    story.finished("drop").await;
    story.replays().delete("first", &Default::default()).await.expect("it is deleted");

    let copies = story.clients.read(&story.name, "read_committed").await.split_off(14);
    let offsets = |from: usize| copies[from..10].iter().map(|copy| copy.offset).collect::<OffsetSet>().to_ranges();
    let open = list(&story, json!({})).await;
    assert_eq!(keys(&open), ["k9", "k12", "k11", "k10"]);
    assert_eq!((open[0].returns, open[0].state), (2, MessageState::Open));
    assert_eq!(list(&story, json!({"returnedFrom": "second"})).await, open[..1]);
    let attempts = whole(&story, &open[0]).await.attempts;
    let told = attempts.iter().map(|one| (one.replay.as_str(), one.target.as_ref().map(|at| at.offset), one.came_back));
    assert_eq!(
        told.collect::<Vec<_>>(),
        [("first", Some(copies[9].offset), true), ("second", Some(copies[10].offset), true)]
    );
    let done = list(&story, json!({"selection": {"includeReplayed": true, "keys": ["k1", "k13"]}})).await;
    assert_eq!([done[0].state, done[1].state], [MessageState::Dismissed, MessageState::Replayed]);
    let group = &ask::<GroupsQuestion>(&story, json!({})).await.groups[0];
    assert_eq!((group.count, group.returned), (4, 1));

    let sent = round_trip(&story, &query(&story.name, json!({"sent": {"replay": "first"}}))).await;
    let sent: Value = serde_json::from_str(&sent.status.and_then(|status| status.answer).unwrap()).expect("plain JSON");
    let moved = json!({"partition": 0, "ranges": "0-9", "targetTopic": story.name, "targetPartition": 0, "targetRanges": offsets(0)});
    assert_eq!(sent, json!({"sent": [moved], "unsent": [{"partition": 0, "ranges": "10-13"}], "uncertain": []}));
    let rest = ask::<SentQuestion>(&story, json!({"replay": "first", "cursor": "0@7"})).await.sent;
    assert_eq!((rest[0].ranges.as_str(), rest[0].target_ranges.as_str()), ("7-9", offsets(7).as_str()));

    let newest = try_ask::<ActivityQuestion>(&story, json!({"limit": 2})).await.expect("a page");
    let dropped = &newest.answer.expect("rows").replays[0];
    assert_eq!((dropped.name.as_str(), dropped.action, dropped.dismissed), ("drop", Action::Dismiss, 1));
    let first = &ask::<ActivityQuestion>(&story, json!({"cursor": newest.cursor})).await.replays[0];
    assert_eq!((first.reason.as_deref(), first.selected, first.sent), (Some("fixed"), 14, 10));
    let end = first.end.as_ref().expect("an end");
    assert_eq!((end.reason.as_str(), end.counts["returned"]), ("MessagesReturned", 1));
    let counted = |page: &String| page.contains(r#"redrive_queries_total{question="sent",reason="Answered"} 2"#);
    until("the figures", async || story.operator.get("/metrics").await.expect("figures"), counted).await;
}
