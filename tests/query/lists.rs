//! Queries about message contents: lists, searches, counts and single messages.

use super::*;
use crate::support::forged_dead_letter;
use ::base64::{Engine, prelude::BASE64_STANDARD};
use sha2::{Digest, Sha256};

#[tokio::test]
async fn pages_list_each_message_once_in_time_order() {
    let scenario = queue_with_rejected(
        "query-pages",
        json!({"topic": {"partitions": 3}}),
        &[record("real", "", "")],
    )
    .await;
    // The test writes these dead letters itself to control their timestamps. They start two hours
    // ago, are one second apart, and are spread unevenly over the partitions.
    let hour = (jiff::Timestamp::now().as_second() / 3600 - 2) * 3_600_000;
    let original = |i| json!({"key": base64(&format!("k{i}")), "partition": 0, "timestamp": hour});
    scenario
        .clients
        .request(
            "produce",
            json!({"topic": scenario.name, "records": (0..700).map(original).collect::<Value>()}),
        )
        .await;
    let dead_letter = |i: i64| {
        let overrides =
            json!({"partition": if i % 7 == 0 { 1 } else { 2 }, "timestamp": hour + i * 1000});
        forged_dead_letter(&scenario.name, &scenario.name, 0, i + 1, overrides)
    };
    let ignored = [
        forged_dead_letter("others", &scenario.name, 0, 1, json!({"partition": 0})),
        record("not a dead letter", "", ""),
    ];
    let dead_letters: Vec<_> = (0..700).map(dead_letter).chain(ignored).collect();
    let topic = scenario.dead_letter_topic();
    scenario
        .clients
        .request(
            "produce",
            json!({"topic": topic, "records": dead_letters, "transaction": "commit"}),
        )
        .await;
    let mut expected: Vec<_> = (0..700)
        .map(|i| format!("k{i}"))
        .chain(["real".into()])
        .collect();
    for order in ["Oldest", "Newest"] {
        let mut messages = Vec::new();
        let mut cursor = None;
        while messages.is_empty() || cursor.is_some() {
            let question = json!({"order": order, "limit": 300, "cursor": cursor});
            let page = run_pager::<MessagesQuestion>(&scenario, question).await;
            messages.extend(page.answer.expect("the query has a result").messages);
            cursor = page.cursor;
        }
        assert_eq!(keys(&messages), expected, "{order}");
        expected.reverse();
    }
    let summary = run_query::<GroupsQuestion>(&scenario, json!({"bucketSeconds": 600})).await;
    assert_eq!(
        summary
            .buckets
            .iter()
            .map(|bucket| bucket.count)
            .collect::<Vec<_>>(),
        [600, 100, 1]
    );
    assert_eq!(
        (
            summary.messages,
            summary.groups.len(),
            summary.groups[0].first.0.as_millisecond()
        ),
        (701, 1, hour)
    );

    let since = jiff::Timestamp::from_millisecond(hour + 698_000)
        .expect("the timestamp is valid")
        .to_string();
    for (selection, expected) in [
        (
            json!({"deadLettered": {"from": since}}),
            ["real", "k699", "k698"],
        ),
        (
            json!({"offsets": [{"partition": 1, "ranges": "1-2,5"}]}),
            ["k35", "k14", "k7"],
        ),
    ] {
        let page = run_pager::<MessagesQuestion>(&scenario, json!({"selection": selection})).await;
        assert_eq!(
            keys(&page.answer.expect("the query has a result").messages),
            expected
        );
        assert!(
            page.scanned < 20,
            "the scan must skip offsets that cannot match, but read {}",
            page.scanned
        );
    }
}

#[tokio::test]
async fn search_agrees_with_replay_and_counts_unsearchable_messages() {
    let records = [
        record("a", r#"{"city":"M\u00dcNCHEN"}"#, "-"),
        record("München", "-", "-"),
        record("c", "-", "to münchen"),
        record("d", "Berlin", "-"),
    ];
    let scenario =
        queue_with_rejected("query-search", json!({"copyRecords": false}), &records).await;
    let matches = list(&scenario, json!({"contains": "münchen", "order": "Oldest"})).await;
    assert_eq!(keys(&matches), ["a", "München", "c"]);
    scenario
        .create_replay("same", json!({"selection": {"payloadContains": "münchen"}}))
        .await;
    assert_eq!(scenario.until_previewed("same").await.messages, 3);

    scenario
        .clients
        .request(
            "deleteRecords",
            json!({"topic": scenario.name, "partition": 0, "before": 1}),
        )
        .await;
    let remaining = run_query::<MessagesQuestion>(&scenario, json!({"contains": "münchen"})).await;
    assert_eq!(
        (keys(&remaining.messages), remaining.unsearchable),
        (vec!["c", "München"], 1)
    );
    let gone = read_message(&scenario, &matches[0]).await.message;
    assert_eq!((gone.origin, gone.value), (Origin::Gone, None));
}

#[tokio::test]
async fn large_embedded_payloads_are_read_in_smaller_windows() {
    let all_keys: Vec<_> = (0..16).map(|i| i.to_string()).collect();
    let value = "v".repeat(500_000);
    let records: Vec<_> = all_keys
        .iter()
        .map(|key| record(key, &value, "-"))
        .collect();
    let scenario =
        queue_with_rejected("query-windows", json!({"copyRecords": true}), &records).await;
    let mut rows = list(&scenario, json!({})).await;
    rows.sort_by_key(|row| row.source.offset);
    assert_eq!(keys(&rows), all_keys);
    assert!(rows.iter().all(|row| row.value
        == Some(Content {
            bytes: vec![b'v'; 200],
            size: value.len()
        })));
}

#[tokio::test]
async fn large_message_is_read_in_parts_from_source_or_dead_letter() {
    let noise: Vec<u8> = (0..20_000u32)
        .flat_map(|i| Sha256::digest(i.to_be_bytes()))
        .collect();
    let encoded = |from: usize, until: usize| BASE64_STANDARD.encode(&noise[from..until]);
    let headers = json!([["big", encoded(0, 200_000)], ["null", null], ["empty", ""]]);
    let large = json!({"value": encoded(0, noise.len()), "partition": 0, "headers": headers});
    let smaller =
        (1..6).map(|i| json!({"value": encoded(i * 70_000, (i + 1) * 70_000), "partition": 0}));
    let records: Vec<_> = [large].into_iter().chain(smaller).collect();
    let scenario = queue_with_rejected("query-large", json!({"copyRecords": true}), &records).await;

    let mut rows = list(&scenario, json!({"maxValueBytes": 65_536})).await;
    rows.sort_by_key(|row| row.source.offset);
    assert_eq!(
        rows.len(),
        6,
        "rows that do not fit on one page must be on the next"
    );
    assert!(
        rows.iter()
            .zip(0..)
            .all(|(row, i)| row.value.as_ref().unwrap().bytes == noise[i * 70_000..][..65_536])
    );
    let full = read_message(&scenario, &rows[0]).await;
    let values: Vec<_> = full
        .headers
        .iter()
        .map(|header| Some(&header.value.as_ref()?.bytes[..]))
        .collect();
    assert!(values == [Some(&noise[..200_000]), None, Some(&[][..])]);
    assert_eq!(
        (full.message.origin, full.message.key),
        (Origin::Source, None)
    );
    assert!(full.message.value.expect("a value").bytes == noise);

    let mut pager =
        new_pager::<MessageQuestion>(&scenario, json!({"partition": 0, "offset": rows[0].offset}));
    let first_part = round_trip(
        &scenario,
        &pager.next_query().expect("there is a first part"),
    )
    .await;
    pager.take(&first_part).expect("the first part is read");
    scenario
        .clients
        .request(
            "deleteRecords",
            json!({"topic": scenario.name, "partition": 0, "before": 1}),
        )
        .await;
    let second_part = round_trip(
        &scenario,
        &pager.next_query().expect("there is a second part"),
    )
    .await;
    let error = pager
        .take(&second_part)
        .expect_err("parts from different origins must not be joined");
    assert!(error.to_string().contains("deleted while"), "{error}");
    let embedded = read_message(&scenario, &rows[0]).await;
    assert_eq!(
        (embedded.message.origin, embedded.headers.len()),
        (Origin::Copy, 0)
    );
    assert!(embedded.message.value.expect("a value").bytes == noise);
}

#[tokio::test]
async fn counts_add_up_across_pages() {
    let scenario = Scenario::with_one_partition("query-counts", 3).await;
    let dead_letter = |i: i64| {
        forged_dead_letter(
            &scenario.name,
            &format!("gone-{}", i % 120),
            0,
            i,
            json!({"partition": 0}),
        )
    };
    let records: Value = (0..240).map(dead_letter).collect();
    scenario
        .clients
        .request(
            "produce",
            json!({"topic": scenario.dead_letter_topic(), "records": records}),
        )
        .await;
    let summary = run_query::<GroupsQuestion>(&scenario, json!({})).await;
    let counts: Vec<_> = summary.groups.iter().map(|group| group.count).collect();
    assert_eq!(counts, [vec![3], vec![2; 120]].concat());
    assert_eq!(
        (
            summary.messages,
            summary
                .buckets
                .iter()
                .map(|bucket| bucket.count)
                .sum::<u64>()
        ),
        (243, 243)
    );
}
