//! A question from its creation to its deletion, and all that can stand in its way.

use super::*;
use crate::support::apply::{Objects, TAKEN};
use crate::support::{Cluster, Kafka, Operator, until};
use futures::future::join_all;
use kube::api::{Patch, PatchParams};

#[tokio::test]
async fn the_api_server_refuses_what_is_no_question() {
    let cluster = Cluster::shared().await;
    cluster.namespace("query-api").await;
    let objects = Objects::of::<DLQQuery>(cluster.client().await, "query-api");
    let (base, key) = (json!({"dlqRef": {"name": "orders"}}), AnswerKey::generate().public());
    let rows = vec![
        ("counts in clear", json!({"groups": {}}), TAKEN),
        ("a sealed list", json!({"messages": {}, "answerTo": key}), TAKEN),
        ("none", json!({}), "exactly one"),
        ("two", json!({"groups": {}, "activity": {}}), "exactly one"),
        ("a list in clear", json!({"messages": {}}), "set answerTo"),
        ("a message in clear", json!({"message": {"partition": 0, "offset": 0}}), "set answerTo"),
        ("no key", json!({"groups": {}, "answerTo": "abc"}), "X25519"),
        ("the wrong limit", json!({"messages": {"selection": {"limit": 1}}, "answerTo": key}), "messages.limit"),
    ];
    objects.try_new(&base, rows).await;
    let rekeyed = ("another key", json!({"groups": {}}), json!({"answerTo": key}), "cannot change");
    objects.try_changes(&base, vec![rekeyed]).await;
}

#[tokio::test]
async fn a_question_without_an_answer_says_why() {
    let story = Story::with_one_partition("query-why", 2).await;
    story.clients.ask("deleteRecords", json!({"topic": story.dead_letter_topic(), "partition": 0, "before": 1})).await;
    let backwards = json!({"offsets": [{"partition": 0, "ranges": "9-1"}]});
    for (spec, reason, words) in [
        (json!({"groups": {}, "dlqRef": {"name": "typo"}}), "DLQNotFound", "no ShareGroupDLQ typo"),
        (json!({"groups": {"cursor": "next"}}), "InvalidQuery", "cursor"),
        (json!({"groups": {"cursor": "77@1"}}), "InvalidQuery", "cursor"),
        (json!({"groups": {"selection": backwards}}), "InvalidQuery", "selection.offsets"),
        (json!({"groups": {}, "answerTo": "A".repeat(43) + "="}), "InvalidQuery", "answerTo"),
        (json!({"message": {"partition": 0, "offset": 0}}), "MessageNotFound", "deleted all before offset 1"),
        (json!({"message": {"partition": 0, "offset": 2}}), "MessageNotFound", "ends before offset 2"),
        (json!({"message": {"partition": 77, "offset": 0}}), "MessageNotFound", "the last partition is"),
        (json!({"sent": {"replay": "never"}}), "ReplayNotFound", "no replay never"),
    ] {
        let mut query = query(&story.name, spec);
        query.spec.answer_to.get_or_insert(AnswerKey::generate().public());
        let state = round_trip(&story, &query).await.state().cloned().expect("a state");
        assert!(state.status == "False" && state.reason == reason && state.message.contains(words), "{state:?}");
    }
}

#[tokio::test]
async fn a_fourth_question_waits_and_says_so_and_an_answer_goes_after_a_minute() {
    let story = Story::with_one_partition("query-turns", 1).await;
    let api = queries(&story);
    let create = async || {
        let query = query(&story.name, json!({"groups": {}}));
        api.create(&Default::default(), &query).await.expect("it is taken").name_any()
    };
    // Each question reads the ledger, and waits there for the end of this transaction.
    let open = json!({"topic": story.ledger(), "records": [record("k", "v", "-")], "transaction": "open", "transactionName": story.name});
    story.clients.ask("produce", open).await;
    let names = join_all((0..4).map(|_| create())).await;
    let told = async || {
        let all = api.list(&Default::default()).await.expect("the queries");
        all.iter().filter_map(|query| Some(query.state()?.reason.clone())).collect::<Vec<_>>()
    };
    assert_eq!(until("a word", told, |told| !told.is_empty()).await, ["Waiting"]);
    story.clients.ask("endTransaction", json!({"transactionName": story.name, "commit": false})).await;
    let mut ended = join_all(names.iter().map(|name| over(&api, name))).await;
    assert!(ended.iter().all(|query| query.state().is_some_and(|state| state.reason == "Answered")), "{ended:?}");

    let mut status = ended.remove(0).status.expect("a status");
    status.conditions.iter_mut().for_each(|one| one.last_transition_time.0 -= jiff::SignedDuration::from_secs(57));
    let aged = Patch::Merge(json!({"status": status}));
    api.patch_status(&names[0], &PatchParams::default(), &aged).await.expect("it is older");
    until("its deletion", async || api.get_opt(&names[0]).await.expect("an answer"), Option::is_none).await;
    api.get(&names[3]).await.expect("a younger one stays");
}

const BEFORE_THE_UPGRADE: &str = "
{apiVersion: v1, kind: ServiceAccount, metadata: {name: old}}
---
{apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {name: old}, rules: [{apiGroups: ['*'], verbs: ['*'],
  resources: [sharegroupdlqs, sharegroupdlqs/status, dlqreplays, dlqreplays/status, leases, events]}]}
---
{apiVersion: rbac.authorization.k8s.io/v1, kind: RoleBinding, metadata: {name: old},
  roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: old}, subjects: [{kind: ServiceAccount, name: old}]}
";

#[tokio::test]
async fn without_the_right_or_the_kind_the_rest_works_and_answers_begin_once_both_are_there() {
    let (cluster, name) = (Cluster::with_crds().await, "query-upgrade");
    cluster.namespace(name).await;
    cluster.kubectl(&["delete", "crd", "dlqqueries.redrive.dev"]).await.expect("it is deleted");
    let apply = async |yaml: &str| {
        cluster.kubectl_with(&["-n", name, "apply", "--server-side", "-f", "-"], yaml).await.expect("it is taken")
    };
    let until_true = async |object: &str, condition: &str| {
        let condition = format!("--for=condition={condition}");
        cluster.kubectl(&["-n", name, "wait", object, &condition, "--timeout=120s"]).await.expect(object)
    };
    let object = |kind: &str, spec: Value| {
        json!({"apiVersion": "redrive.dev/v1alpha1", "kind": kind, "metadata": {"name": "orders"}, "spec": spec})
            .to_string()
    };
    apply(BEFORE_THE_UPGRADE).await;
    let operator = Operator::start_as(&cluster, name, "old", &[]).await;
    let kafka = json!({"bootstrapServers": Kafka::shared().await.proxied()});
    apply(&object("ShareGroupDLQ", json!({"kafka": kafka, "groupId": name, "topic": {"create": "Always"}}))).await;
    until_true("sharegroupdlq/orders", "Ready").await;

    apply(&BEFORE_THE_UPGRADE.replace("leases", "leases, dlqqueries, dlqqueries/status")).await;
    apply(&object("DLQReplay", json!({"dlqRef": {"name": "orders"}}))).await;
    until_true("dlqreplay/orders", "Previewed").await;

    apply(&redrive::api::crds_yaml().expect("the CRDs")).await;
    until_true("crd/dlqqueries.redrive.dev", "Established").await;
    apply(&include_str!("../../manifests/examples/query.yaml").replace("namespace: shop", "")).await;
    until_true("dlqquery/orders-causes", "Succeeded").await;
    let read = ["-n", name, "get", "dlqquery", "orders-causes", "-o", "jsonpath={.status.answer}"];
    assert!(cluster.kubectl(&read).await.expect("the answer").starts_with(r#"{"messages":0,"#));
    assert_eq!(operator.log().matches("DLQQueries are not answered").count(), 1);
}
