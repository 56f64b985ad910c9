//! Masking and approval with the chart's roles and policies. `make test-version KUBERNETES=1.30`
//! runs it where the API server cannot record names itself.

use super::chart::chart;
use crate::plugin::user::{User, assert_contains, contains_phrase, suggested_command};
use crate::support::{Clients, Cluster, Kafka, Operator, accept, accept_except, base64, until};
use serde_json::{Value, json};

/// The name of the namespace, the topic, the share group and the queue.
const NAME: &str = "cards";
const CARD_PREFIX: &str = "4111222233";

fn card(index: usize) -> String {
    format!("{CARD_PREFIX}{:06}", 500_000 + index)
}

/// Every fifth payment has a currency that the consumer rejects.
fn payment(index: usize, currency: &str) -> String {
    let currency = if index.is_multiple_of(5) {
        currency
    } else {
        "CHF"
    };
    format!(
        r#"{{"id":{index},"currency":"{currency}","card":{{"pan":"{}"}}}}"#,
        card(index)
    )
}

pub async fn install(cluster: &Cluster, user: &User, namespace: &str) {
    let install = [
        "install",
        "redrive",
        &chart(),
        "-n",
        namespace,
        "--create-namespace",
        "--set=image.repository=redrive",
    ];
    cluster.helm(&install).await.expect("helm install");
    user.shell(
        "kubectl wait --for=condition=Established crd --all --timeout=30s",
        0,
    )
    .await;
    let bind = "kubectl create rolebinding $role --clusterrole redrive-$role --user $role";
    user.shell(
        &format!("for role in previewer editor approver unmasker; do {bind}; done"),
        0,
    )
    .await;
    user.shell(
        "kubectl create rolebinding both --clusterrole redrive-approver --user editor",
        0,
    )
    .await;
    user.shell(
        "kubectl create role writer --verb get,patch,replay,publish --resource sharegroupdlqs",
        0,
    )
    .await;
    user.shell(
        "kubectl create rolebinding writer --role writer --user writer",
        0,
    )
    .await;
}

async fn start_incident(kafka: &Kafka, user: &User) -> Clients {
    let clients = kafka.clients();
    clients.create_topic(NAME, 1, json!({})).await;
    let spec = json!({
        "kafka": {"bootstrapServers": kafka.direct()}, "groupId": NAME, "topic": {"create": "Always"},
        "groupConfig": {"share.auto.offset.reset": "earliest"},
        "payload": {"mask": [{"path": ".card.pan", "keepLast": 4}]}, "approval": {"required": "Edits"},
    });
    user.write("queue.json", &manifest("ShareGroupDLQ", json!({}), spec));
    user.shell(
        "kubectl create -f queue.json && kubectl wait sharegroupdlq/cards --for=condition=Ready \
         --timeout=90s",
        0,
    )
    .await;
    let record = |index| json!({"key": base64(&format!("card-{}", card(index))), "value": base64(&payment(index, "chf"))});
    clients
        .request(
            "produce",
            json!({"topic": NAME, "records": Vec::from_iter((0..40).map(record))}),
        )
        .await;
    clients
        .start_share_consumer(
            NAME,
            NAME,
            NAME,
            accept_except("0,5,10,15,20,25,30,35", "REJECT"),
        )
        .await;
    until(
        "the finding",
        || user.run("why cards", 0),
        |output| contains_phrase(output, "1 8 when .currency"),
    )
    .await;
    clients.change_rules(NAME, accept()).await;
    clients
}

fn manifest(kind: &str, annotations: Value, spec: Value) -> String {
    let metadata = json!({"name": NAME, "annotations": annotations});
    json!({"apiVersion": "redrive.dev/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec})
        .to_string()
}

async fn replayed(clients: &Clients) -> Vec<String> {
    let records = clients
        .read(NAME, "read_uncommitted")
        .await
        .into_iter()
        .filter(|record| record.header("redrive.replay").is_some());
    records
        .map(|record| String::from_utf8(record.value.expect("a value")).expect("text"))
        .collect()
}

#[tokio::test]
async fn three_roles_resolve_an_incident_without_seeing_a_card_number() {
    let cluster = Cluster::without_crds().await;
    let user = User::of_cluster(&cluster, NAME).await;
    install(&cluster, &user, NAME).await;
    let operator = Operator::start_as(&cluster, NAME, "redrive", &[]).await;
    let clients = start_incident(Kafka::shared().await, &user).await;
    user.expect_output(
        "check --as previewer",
        0,
        &["policies ok", "unmask values no", "approve replays no"],
    )
    .await;

    previewer_sees_no_card(&user).await;
    unmasking_is_recorded(&user, &operator).await;
    masked_text_is_not_sent_as_a_value(&user).await;
    safeguards_need_their_verbs(&user).await;
    null_removes_no_safeguard(&user).await;
    edit_waits_for_a_second_person(&user, &clients).await;
    nothing_is_trusted_without_the_policies(&user, &clients).await;

    let stored = user.shell("kubectl get dlqreplays,events -o yaml", 0).await;
    assert!(
        !stored.contains(CARD_PREFIX) && !operator.log().contains(CARD_PREFIX),
        "{stored}"
    );
}

async fn previewer_sees_no_card(user: &User) {
    for command in [
        "why cards",
        "show cards",
        "messages cards -o json",
        "message cards 0@1",
        "export cards",
        "find chf",
    ] {
        let output = user.run(&format!("{command} --as previewer"), 0).await;
        assert!(!output.contains(CARD_PREFIX), "{output}");
    }
    user.expect_output(
        "message cards 0@1 --as previewer",
        0,
        &["Key: card-****0005", r#""pan": "****0005""#],
    )
    .await;
    for (command, denial) in [
        ("message cards 0@1 --raw", "exact bytes are withheld"),
        ("export cards --raw", "exact bytes are withheld"),
        (
            r#"messages cards --where '.card.pan > "4"'"#,
            "the queue masks .card.pan",
        ),
        ("messages cards --unmask", "needs a reason"),
        (
            "messages cards --unmask --reason curious",
            "Ask for the role redrive-unmasker",
        ),
    ] {
        user.expect_output(&format!("{command} --as previewer"), 1, &[denial])
            .await;
    }
    user.expect_output(
        &format!("messages cards --contains {CARD_PREFIX} --as previewer"),
        0,
        &["No open messages match", "8 messages could not be judged"],
    )
    .await;
}

async fn unmasking_is_recorded(user: &User, operator: &Operator) {
    let unmask = "--as unmasker --unmask --reason PAY-17";
    user.expect_output(&format!("message cards 0@1 {unmask}"), 0, &[&card(5)])
        .await;
    let preview = user
        .json(
            &format!(
                r#"preview cards --where '.card.pan == "{}"' {unmask}"#,
                card(5)
            ),
            0,
        )
        .await;
    assert_eq!(
        preview["spec"]["selection"]["offsets"],
        json!([{"partition": 0, "ranges": "1"}])
    );

    let events = || user.shell("kubectl get events -o custom-columns=:reason,:message", 0);
    let has = |text: &str, words: [&str; 2]| {
        text.lines()
            .any(|line| words.iter().all(|word| line.contains(word)))
    };
    until("the Events", events, |events| {
        has(events, ["Unmasked", "PAY-17"]) && has(events, ["Exported", "previewer"])
    })
    .await;
    assert!(
        has(&operator.log(), ["unmasker", "PAY-17"]),
        "{}",
        operator.log()
    );
}

async fn masked_text_is_not_sent_as_a_value(user: &User) {
    let copied = "kubectl redrive export cards --message 0@1 | sed \
                  's/.*\"value\":\\(.*\\),\"headers.*/\\1/' >masked.json";
    user.shell(copied, 0).await;
    user.expect_output(
        "edit cards 0@1 -f masked.json --yes --as editor",
        1,
        &["needs the verb unmask"],
    )
    .await;
    user.expect_output(
        "edit cards 0@1 -f masked.json --yes --unmask --reason PAY-17",
        1,
        &["would replace a masked value"],
    )
    .await;
}

async fn safeguards_need_their_verbs(user: &User) {
    for (spec, verb) in [
        (json!({"payload": null}), "unmask"),
        (json!({"approval": null}), "approve"),
        (json!({"autoReplay": {}}), "approve"),
    ] {
        let patch = format!(
            "kubectl patch sharegroupdlq cards --as writer --type merge -p '{}'",
            json!({"spec": spec})
        );
        assert_contains(
            &user.shell(&patch, 1).await,
            &[&format!("the verb {verb} on sharegroupdlqs/cards")],
        );
    }
}

async fn null_removes_no_safeguard(user: &User) {
    for (field, spec) in [
        ("mask", "payload: {mask: }"),
        ("approval", "approval: "),
        ("sourceTopics", "autoReplay: {selection: {sourceTopics: }}"),
    ] {
        let manifest = format!(
            "{{apiVersion: redrive.dev/v1alpha1, kind: ShareGroupDLQ, metadata: {{name: other}}, \
             spec: {{kafka: {{bootstrapServers: 'kafka:9092'}}, groupId: other, {spec}}}}}"
        );
        user.write("null.yaml", &format!("---\n{manifest}"));
        let refused = user
            .shell("kubectl apply --dry-run=server -f null.yaml", 1)
            .await;
        assert_contains(&refused, &[&format!("{field} is null")]);
    }
}

async fn edit_waits_for_a_second_person(user: &User, clients: &Clients) {
    user.expect_output(
        "replay cards --edit '.note = .card.pan' --yes --as editor",
        5,
        &["which the queue masks"],
    )
    .await;
    let waiting = user
        .run(
            "replay cards --limit 7 --edit '.currency |= ascii_upcase' --reason PAY-18 --yes --as \
             editor",
            4,
        )
        .await;
    let approve = suggested_command(&waiting, "approve");
    let name = approve.split(' ').nth(1).expect("the name");
    user.expect_output(
        &format!("{approve} --yes --as editor"),
        1,
        &["another user must approve it"],
    )
    .await;
    user.expect_output(
        &format!("{approve} --yes --as unmasker"),
        1,
        &["Ask for the role redrive-approver"],
    )
    .await;
    for (annotation, denial) in [
        ("approved-by=approver", "must name the requesting user"),
        ("declined-by=approver", "must name the requesting user"),
        ("approved-by=editor", "another user must approve it"),
    ] {
        let annotate = format!(
            "kubectl annotate dlqreplay {name} --overwrite --as editor redrive.dev/{annotation}"
        );
        assert_contains(&user.shell(&annotate, 1).await, &[denial]);
    }
    assert_eq!(replayed(clients).await, [""; 0]);

    let mut review = user.run_on_terminal(&format!("{approve} --as approver"));
    let facts = [
        "Started by: editor",
        "Reason: PAY-18",
        "7 messages: 0@0-6",
        r#"- .currency: "chf" + .currency: "CHF""#,
    ];
    assert_contains(
        &review
            .wait_for("Send 7 messages to cards, 7 edited? [y/N]")
            .await,
        &facts,
    );
    review.press("y\n");
    assert_contains(
        &review.wait_for_exit(0).await,
        &["approved by approver", "Done: 7 processed."],
    );
    assert_eq!(
        replayed(clients).await,
        Vec::from_iter((0..7).map(|index| payment(index * 5, "CHF")))
    );
    let entry = &user.json("log cards", 0).await["items"][0];
    assert_eq!(
        json!([entry["by"], entry["approvedBy"], entry["edit"]["paths"]]),
        json!(["editor", "approver", [".currency"]])
    );
}

async fn nothing_is_trusted_without_the_policies(user: &User, clients: &Clients) {
    let waiting = user
        .run(
            "replay cards --edit '.currency = \"EUR\"' --yes --as editor",
            4,
        )
        .await;
    user.shell(
        "kubectl delete validatingadmissionpolicybinding redrive-identities",
        0,
    )
    .await;
    let check = || user.shell("kubectl redrive check || true", 0);
    until("the policy to end", check, |output| {
        contains_phrase(output, "policies FAIL")
    })
    .await;
    user.expect_output(
        "messages cards --unmask --reason now --as previewer",
        1,
        &["nothing is unmasked"],
    )
    .await;

    let approve = format!("{} --as approver", suggested_command(&waiting, "approve"));
    let status = approve.replace("approve ", "status ");
    user.run(&format!("{approve} --yes --no-wait"), 0).await;
    until(
        "the denial",
        || user.run(&status, 3),
        |output| contains_phrase(output, "none can be accepted"),
    )
    .await;
    assert_eq!(replayed(clients).await.len(), 7);
}
