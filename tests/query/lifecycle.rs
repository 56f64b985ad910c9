//! The lifecycle of a query from creation to deletion, including validation and failures.

use super::*;
use crate::support::apply::{ACCEPTED, Objects};
use crate::support::{Cluster, until};
use futures::future::join_all;
use kube::api::{Patch, PatchParams};

#[tokio::test]
async fn api_server_rejects_invalid_queries() {
    let cluster = Cluster::shared().await;
    cluster.create_namespace("query-api").await;
    let objects = Objects::new::<DLQQuery>(cluster.client().await, "query-api");
    let base = json!({"dlqRef": {"name": "orders"}});
    let key = AnswerKey::generate().public();
    let cases = vec![
        ("unencrypted counts", json!({"groups": {}}), ACCEPTED),
        (
            "encrypted list",
            json!({"messages": {}, "answerTo": key}),
            ACCEPTED,
        ),
        ("no question", json!({}), "exactly one"),
        (
            "two questions",
            json!({"groups": {}, "activity": {}}),
            "exactly one",
        ),
        ("unencrypted list", json!({"messages": {}}), "set answerTo"),
        (
            "unencrypted message",
            json!({"message": {"partition": 0, "offset": 0}}),
            "set answerTo",
        ),
        ("unencrypted export", json!({"export": {}}), "set answerTo"),
        (
            "invalid key",
            json!({"groups": {}, "answerTo": "abc"}),
            "X25519",
        ),
        (
            "limit in the selection",
            json!({"messages": {"selection": {"limit": 1}}, "answerTo": key}),
            "messages.limit",
        ),
    ];
    objects.check_creates(&base, cases).await;
    let rekeyed = (
        "changed key",
        json!({"groups": {}}),
        json!({"answerTo": key}),
        "cannot change",
    );
    objects.check_updates(&base, vec![rekeyed]).await;
}

#[tokio::test]
async fn failed_query_reports_the_cause() {
    let scenario = Scenario::with_one_partition("query-why", 2).await;
    scenario
        .clients
        .request(
            "deleteRecords",
            json!({"topic": scenario.dead_letter_topic(), "partition": 0, "before": 1}),
        )
        .await;
    let reversed_range = json!({"offsets": [{"partition": 0, "ranges": "9-1"}]});
    for (spec, reason, phrase) in [
        (
            json!({"groups": {}, "dlqRef": {"name": "typo"}}),
            "DLQNotFound",
            "no ShareGroupDLQ typo",
        ),
        (
            json!({"groups": {"cursor": "next"}}),
            "InvalidQuery",
            "cursor",
        ),
        (
            json!({"groups": {"cursor": "77@1"}}),
            "InvalidQuery",
            "cursor",
        ),
        (
            json!({"groups": {"selection": reversed_range}}),
            "InvalidQuery",
            "selection.offsets",
        ),
        (
            json!({"groups": {}, "answerTo": "A".repeat(43) + "="}),
            "InvalidQuery",
            "answerTo",
        ),
        (
            json!({"message": {"partition": 0, "offset": 0}}),
            "MessageNotFound",
            "deleted everything before offset 1",
        ),
        (
            json!({"message": {"partition": 0, "offset": 2}}),
            "MessageNotFound",
            "ends before offset 2",
        ),
        (
            json!({"message": {"partition": 77, "offset": 0}}),
            "MessageNotFound",
            "the last partition is",
        ),
        (
            json!({"export": {"cursor": "0@1"}}),
            "InvalidQuery",
            "cursor",
        ),
        (
            json!({"messages": {"columns": [".a +"]}}),
            "InvalidQuery",
            "columns[0]",
        ),
        (
            json!({"sent": {"replay": "never"}}),
            "ReplayNotFound",
            "no replay never",
        ),
    ] {
        let mut query = new_query(&scenario.name, spec);
        query
            .spec
            .answer_to
            .get_or_insert(AnswerKey::generate().public());
        let state = round_trip(&scenario, &query)
            .await
            .state()
            .cloned()
            .expect("the query has a condition");
        assert!(
            state.status == "False" && state.reason == reason && state.message.contains(phrase),
            "{state:?}"
        );
    }
}

#[tokio::test]
async fn fourth_query_waits_and_results_expire_after_a_minute() {
    let scenario = Scenario::with_one_partition("query-turns", 1).await;
    let api = queries(&scenario);
    let create = async || {
        let query = new_query(&scenario.name, json!({"groups": {}}));
        api.create(&Default::default(), &query)
            .await
            .expect("the query is created")
            .name_any()
    };
    // Every query reads the ledger, so this open transaction blocks them all.
    let open = json!({"topic": scenario.ledger(), "records": [record("k", "v", "-")], "transaction": "open", "transactionName": scenario.name});
    scenario.clients.request("produce", open).await;
    let names = join_all((0..4).map(|_| create())).await;
    let reasons = async || {
        let queries = api
            .list(&Default::default())
            .await
            .expect("the queries are listed");
        queries
            .iter()
            .filter_map(|query| Some(query.state()?.reason.clone()))
            .collect::<Vec<_>>()
    };
    assert_eq!(
        until("the first condition", reasons, |reasons| !reasons
            .is_empty())
        .await,
        ["Waiting"]
    );
    scenario
        .clients
        .request(
            "endTransaction",
            json!({"transactionName": scenario.name, "commit": false}),
        )
        .await;
    let mut finished = join_all(names.iter().map(|name| wait_until_finished(&api, name))).await;
    let is_answered = |query: &DLQQuery| {
        query
            .state()
            .is_some_and(|state| state.reason == "Answered")
    };
    assert!(finished.iter().all(is_answered), "{finished:?}");

    let mut status = finished.remove(0).status.expect("the query has a status");
    for condition in &mut status.conditions {
        condition.last_transition_time.0 -= jiff::SignedDuration::from_secs(57);
    }
    let backdated = Patch::Merge(json!({"status": status}));
    api.patch_status(&names[0], &PatchParams::default(), &backdated)
        .await
        .expect("the status is patched");
    let get_oldest = async || {
        api.get_opt(&names[0])
            .await
            .expect("the API server responds")
    };
    until(
        "the expired query to be deleted",
        get_oldest,
        Option::is_none,
    )
    .await;
    api.get(&names[3])
        .await
        .expect("a newer query still exists");
}
