//! What is in the messages: lists, searches, counts and whole messages.

use super::*;
use crate::support::forged;
use ::base64::{Engine, prelude::BASE64_STANDARD};
use sha2::{Digest, Sha256};

#[tokio::test]
async fn pages_show_each_message_once_in_the_order_of_time_across_partitions() {
    let story = rejected("query-pages", json!({"topic": {"partitions": 3}}), &[record("real", "", "")]).await;
    // Written by the test, for times that it knows: two hours ago, a second apart, and uneven over the partitions.
    let hour = (jiff::Timestamp::now().as_second() / 3600 - 2) * 3_600_000;
    let original = |i| json!({"key": base64(&format!("k{i}")), "partition": 0, "timestamp": hour});
    story
        .clients
        .ask("produce", json!({"topic": story.name, "records": (0..700).map(original).collect::<Value>()}))
        .await;
    let letter = |i: i64| {
        let more = json!({"partition": if i % 7 == 0 { 1 } else { 2 }, "timestamp": hour + i * 1000});
        forged(&story.name, &story.name, 0, i + 1, more)
    };
    let others = [forged("others", &story.name, 0, 1, json!({"partition": 0})), record("no dead letter", "", "")];
    let letters: Vec<_> = (0..700).map(letter).chain(others).collect();
    let topic = story.dead_letter_topic();
    story.clients.ask("produce", json!({"topic": topic, "records": letters, "transaction": "commit"})).await;
    let mut expected: Vec<_> = (0..700).map(|i| format!("k{i}")).chain(["real".into()]).collect();
    for order in ["Oldest", "Newest"] {
        let (mut all, mut cursor) = (Vec::new(), None);
        while all.is_empty() || cursor.is_some() {
            let question = json!({"order": order, "limit": 300, "cursor": cursor});
            let page = try_ask::<MessagesQuestion>(&story, question).await.expect("a page");
            all.extend(page.answer.expect("rows").messages);
            cursor = page.cursor;
        }
        assert_eq!(keys(&all), expected, "{order}");
        expected.reverse();
    }
    let counted = ask::<GroupsQuestion>(&story, json!({"bucketSeconds": 600})).await;
    assert_eq!(counted.buckets.iter().map(|bucket| bucket.count).collect::<Vec<_>>(), [600, 100, 1]);
    assert_eq!((counted.messages, counted.groups.len(), counted.groups[0].first.0.as_millisecond()), (701, 1, hour));

    let since = jiff::Timestamp::from_millisecond(hour + 698_000).expect("a time").to_string();
    for (selection, expected) in [
        (json!({"deadLettered": {"from": since}}), ["real", "k699", "k698"]),
        (json!({"offsets": [{"partition": 1, "ranges": "1-2,5"}]}), ["k35", "k14", "k7"]),
    ] {
        let asked = try_ask::<MessagesQuestion>(&story, json!({"selection": selection})).await.expect("a page");
        assert_eq!(keys(&asked.answer.expect("rows").messages), expected);
        assert!(asked.scanned < 20, "only what can match is read: {}", asked.scanned);
    }
}

#[tokio::test]
async fn a_search_finds_what_a_replay_selects_and_says_what_it_could_not_look_into() {
    let records = [
        record("a", r#"{"city":"M\u00dcNCHEN"}"#, "-"),
        record("München", "-", "-"),
        record("c", "-", "to münchen"),
        record("d", "Berlin", "-"),
    ];
    let story = rejected("query-search", json!({"copyRecords": false}), &records).await;
    let found = list(&story, json!({"contains": "münchen", "order": "Oldest"})).await;
    assert_eq!(keys(&found), ["a", "München", "c"]);
    story.create_replay("same", json!({"selection": {"payloadContains": "münchen"}})).await;
    assert_eq!(story.previewed("same").await.messages, 3);

    story.clients.ask("deleteRecords", json!({"topic": story.name, "partition": 0, "before": 1})).await;
    let left = ask::<MessagesQuestion>(&story, json!({"contains": "münchen"})).await;
    assert_eq!((keys(&left.messages), left.unsearchable), (vec!["c", "München"], 1));
    let gone = whole(&story, &found[0]).await.message;
    assert_eq!((gone.origin, gone.value), (Origin::Gone, None));
}

#[tokio::test]
async fn copies_that_do_not_fit_a_window_are_read_in_smaller_ones() {
    let (all, value): (Vec<_>, _) = ((0..16).map(|i| i.to_string()).collect(), "v".repeat(500_000));
    let records: Vec<_> = all.iter().map(|key| record(key, &value, "-")).collect();
    let story = rejected("query-windows", json!({"copyRecords": true}), &records).await;
    let mut rows = list(&story, json!({})).await;
    rows.sort_by_key(|row| row.source.offset);
    assert_eq!(keys(&rows), all);
    assert!(rows.iter().all(|row| row.value == Some(Content { bytes: vec![b'v'; 200], size: value.len() })));
}

#[tokio::test]
async fn large_messages_come_whole_in_parts_from_the_source_or_the_copy() {
    let noise: Vec<u8> = (0..20_000u32).flat_map(|i| Sha256::digest(i.to_be_bytes())).collect();
    let piece = |from: usize, until: usize| BASE64_STANDARD.encode(&noise[from..until]);
    let headers = json!([["big", piece(0, 200_000)], ["null", null], ["empty", ""]]);
    let large = json!({"value": piece(0, noise.len()), "partition": 0, "headers": headers});
    let smaller = (1..6).map(|i| json!({"value": piece(i * 70_000, (i + 1) * 70_000), "partition": 0}));
    let records: Vec<_> = [large].into_iter().chain(smaller).collect();
    let story = rejected("query-large", json!({"copyRecords": true}), &records).await;

    let mut rows = list(&story, json!({"maxValueBytes": 65_536})).await;
    rows.sort_by_key(|row| row.source.offset);
    assert_eq!(rows.len(), 6, "what does not fit one page is on the next");
    assert!(rows.iter().zip(0..).all(|(row, i)| row.value.as_ref().unwrap().bytes == noise[i * 70_000..][..65_536]));
    let read = whole(&story, &rows[0]).await;
    let values: Vec<_> = read.headers.iter().map(|header| Some(&header.value.as_ref()?.bytes[..])).collect();
    assert!(values == [Some(&noise[..200_000]), None, Some(&[][..])]);
    assert_eq!((read.message.origin, read.message.key), (Origin::Source, None));
    assert!(read.message.value.expect("a value").bytes == noise);

    let mut begun = asking::<MessageQuestion>(&story, json!({"partition": 0, "offset": rows[0].offset}));
    begun.take(&round_trip(&story, &begun.next_query().expect("a part")).await).expect("the first part");
    story.clients.ask("deleteRecords", json!({"topic": story.name, "partition": 0, "before": 1})).await;
    let torn = begun.take(&round_trip(&story, &begun.next_query().expect("a second part")).await);
    assert!(torn.expect_err("it would not fit the first").to_string().contains("deleted while"));
    let copy = whole(&story, &rows[0]).await;
    assert_eq!((copy.message.origin, copy.headers.len()), (Origin::Copy, 0));
    assert!(copy.message.value.expect("a value").bytes == noise);
}

#[tokio::test]
async fn the_counts_of_several_pages_add_up() {
    let story = Story::with_one_partition("query-counts", 3).await;
    let letter = |i: i64| forged(&story.name, &format!("gone-{}", i % 120), 0, i, json!({"partition": 0}));
    let records: Value = (0..240).map(letter).collect();
    story.clients.ask("produce", json!({"topic": story.dead_letter_topic(), "records": records})).await;
    let counted = ask::<GroupsQuestion>(&story, json!({})).await;
    let counts: Vec<_> = counted.groups.iter().map(|group| group.count).collect();
    assert_eq!(counts, [vec![3], vec![2; 120]].concat());
    assert_eq!((counted.messages, counted.buckets.iter().map(|bucket| bucket.count).sum::<u64>()), (243, 243));
}
