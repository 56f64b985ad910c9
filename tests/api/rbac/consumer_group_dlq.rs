//! The policies for a ConsumerGroupDLQ, which has the same name as the ShareGroupDLQ that the other
//! users have permissions on.

use super::{
    NAMESPACE, NEEDS_PREVIEW, NEEDS_PUBLISH_ANYWHERE, OPERATOR, OPERATOR_ONLY, RbacFixture,
    assert_allowed, assert_denied,
};
use crate::support::apply::merge_patch;
use serde_json::{Value, json};

const NEEDS_READ: &str = "the verb read on deadlettertopics/orders-dlt";

pub(super) const USERS: [(&str, &str); 6] = [
    (
        "topic-namer",
        "[{apiGroups: [redrive.dev], resources: [deadlettertopics, targettopics], resourceNames: \
         [orders-dlt, '{topic}.billing.replay'], verbs: [read, publish]}]",
    ),
    (
        "app-previewer",
        "[{apiGroups: [redrive.dev], resources: [consumergroupdlqs], resourceNames: [orders], \
         verbs: [preview]}]",
    ),
    (
        "app-editor",
        "[{apiGroups: [redrive.dev], resources: [consumergroupdlqs], resourceNames: [orders], \
         verbs: [preview, replay, publish, edit]}]",
    ),
    (
        "app-automator",
        "[{apiGroups: [redrive.dev], resources: [consumergroupdlqs], resourceNames: [orders], \
         verbs: [replay, publish]}]",
    ),
    (
        "topic-reader",
        "[{apiGroups: [redrive.dev], resources: [deadlettertopics], resourceNames: [orders-dlt], \
         verbs: [read]}]",
    ),
    (
        "topic-admin",
        "[{apiGroups: [redrive.dev], resources: [deadlettertopics, targettopics], verbs: [read, \
         publish]}]",
    ),
];

pub(super) async fn check(fixture: &RbacFixture) {
    check_replays_and_queries(fixture).await;
    check_creating_a_queue(fixture).await;
    check_naming_a_replay_topic(fixture).await;
    check_changing_a_queue(fixture).await;
    check_changing_trusted_fields(fixture).await;
    check_status(fixture).await;
}

fn needs(verb: &str) -> String {
    format!("the verb {verb} on consumergroupdlqs/orders")
}

fn queue_spec(overrides: Value) -> Value {
    let spec = json!({
        "kafka": {"bootstrapServers": "kafka:9092"}, "groupId": "billing", "topic": {"name": "orders-dlt"}, "format": "Connect",
    });
    merge_patch(&spec, overrides)
}

impl RbacFixture {
    async fn create(
        &self,
        user: &str,
        kind: &str,
        name: &str,
        spec: &Value,
        dry_run: &str,
    ) -> Result<String, String> {
        let object = json!({"apiVersion": "redrive.dev/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": spec});
        let create = [
            "create",
            "-n",
            NAMESPACE,
            "--as",
            user,
            "--validate=false",
            dry_run,
            "-f",
            "-",
        ];
        self.cluster
            .kubectl_with_stdin(&create, &object.to_string())
            .await
    }

    async fn check_create(&self, user: &str, kind: &str, spec: Value, denial: Option<&str>) {
        let result = self
            .create(user, kind, "orders", &spec, "--dry-run=server")
            .await;
        assert_result(&format!("{user} creates {kind} {spec}"), result, denial);
    }

    async fn store_queue(&self, name: &str, overrides: Value) {
        let created = self
            .create(
                "topic-admin",
                "ConsumerGroupDLQ",
                name,
                &queue_spec(overrides),
                "--dry-run=none",
            )
            .await;
        assert_allowed(name, created);
    }

    async fn check_patch(&self, user: &str, name: &str, spec: Value, denial: Option<&str>) {
        let patch = json!({"spec": spec}).to_string();
        let arguments = [
            "patch",
            "cgdlq",
            name,
            "--dry-run=server",
            "--type",
            "merge",
            "-p",
            &patch,
        ];
        assert_result(
            &format!("{user} patches {name} with {patch}"),
            self.kubectl_as(user, &arguments).await,
            denial,
        );
    }
}

#[track_caller]
fn assert_result(case: &str, result: Result<String, String>, denial: Option<&str>) {
    match denial {
        Some(expected) => assert_denied(case, result, expected),
        None => assert_allowed(case, result),
    }
}

async fn check_replays_and_queries(fixture: &RbacFixture) {
    let spec = |kind: &str, rest: &Value| {
        merge_patch(rest, json!({"dlqRef": {"kind": kind, "name": "orders"}}))
    };
    let replay = json!({"action": "Replay", "allowInexactCopies": true});
    let edit = json!({"action": "Replay", "edit": {"removeHeaders": ["trace"]}});
    let query = json!({"groups": {}});
    for (user, kind, rest, missing_verb) in [
        ("editor", "DLQReplay", &json!({}), Some("preview")),
        ("editor", "DLQQuery", &query, Some("preview")),
        ("app-previewer", "DLQReplay", &json!({}), None),
        ("app-previewer", "DLQQuery", &query, None),
        ("app-previewer", "DLQReplay", &replay, Some("replay")),
        ("app-editor", "DLQReplay", &edit, None),
        (OPERATOR, "DLQReplay", &replay, None),
        (OPERATOR, "DLQReplay", &edit, Some("edit")),
    ] {
        fixture
            .check_create(
                user,
                kind,
                spec("ConsumerGroupDLQ", rest),
                missing_verb.map(needs).as_deref(),
            )
            .await;
    }
    fixture
        .check_create(
            "app-editor",
            "DLQReplay",
            json!({"dlqRef": {"name": "orders"}}),
            Some(NEEDS_PREVIEW),
        )
        .await;
    fixture
        .check_create(
            "app-editor",
            "DLQQuery",
            spec("ShareGroupDLQ", &query),
            Some(NEEDS_PREVIEW),
        )
        .await;
    for (discover, denial) in [
        (json!({}), None),
        (
            json!({"groupId": "a", "deadLetterTopic": "payroll"}),
            Some("read on deadlettertopics/payroll"),
        ),
    ] {
        fixture
            .check_create(
                "app-previewer",
                "DLQQuery",
                spec("ConsumerGroupDLQ", &json!({"discover": discover})),
                denial,
            )
            .await;
    }
}

async fn check_creating_a_queue(fixture: &RbacFixture) {
    let sources = json!({"sourceTopics": ["orders"]});
    let custom = json!({"format": "Custom", "custom": {}});
    let retries = json!({"format": "SpringRetryTopics", "retryTopics": [{"name": "retry", "groupId": "retry"}]});
    let secret = json!({"kafka": {"tls": {"clientSecret": {"name": "kafka-user"}}}});
    let schemas =
        json!({"payload": {"schemas": [{"topic": "orders", "configMap": {"name": "schemas"}}]}});
    for (user, overrides, denial) in [
        ("app-editor", json!({}), Some(NEEDS_READ)),
        ("topic-reader", json!({}), None),
        (
            "topic-reader",
            json!({"topic": {"name": "salaries"}}),
            Some("deadlettertopics/salaries"),
        ),
        (
            "topic-reader",
            sources.clone(),
            Some(NEEDS_PUBLISH_ANYWHERE),
        ),
        ("topic-reader", custom.clone(), Some(NEEDS_PUBLISH_ANYWHERE)),
        ("topic-reader", retries, Some(NEEDS_PUBLISH_ANYWHERE)),
        ("topic-admin", merge_patch(&sources, custom), None),
        ("topic-admin", secret, Some("secrets/kafka-user")),
        ("topic-admin", schemas, Some("get on configmaps")),
        (
            "topic-admin",
            json!({"autoReplay": {}}),
            Some(&needs("replay")),
        ),
    ] {
        fixture
            .check_create(user, "ConsumerGroupDLQ", queue_spec(overrides), denial)
            .await;
    }
}

async fn check_changing_a_queue(fixture: &RbacFixture) {
    fixture.store_queue("orders", json!({})).await;
    for change in [
        json!({"kafka": {"bootstrapServers": "elsewhere:9092"}}),
        json!({"format": "Streams"}),
        json!({"connector": "another"}),
    ] {
        fixture
            .check_patch("basic", "orders", change.clone(), Some(NEEDS_READ))
            .await;
        fixture
            .check_patch("topic-reader", "orders", change, None)
            .await;
    }
    let search = json!({"autoReplay": {"selection": {"errorContains": "4111"}}});
    for (user, change, denial) in [
        (
            "basic",
            json!({"suspend": true, "commitIntervalSeconds": 5}),
            None,
        ),
        ("editor", json!({"autoReplay": {}}), Some(needs("replay"))),
        ("app-automator", json!({"autoReplay": {}}), None),
        ("app-automator", search.clone(), Some(needs("preview"))),
        ("app-editor", search, None),
    ] {
        fixture
            .check_patch(user, "orders", change, denial.as_deref())
            .await;
    }
}

async fn check_changing_trusted_fields(fixture: &RbacFixture) {
    fixture
        .store_queue(
            "trusted",
            json!({"format": "Custom", "custom": {}, "sourceTopics": ["orders"]}),
        )
        .await;
    for change in [
        json!({"sourceTopics": ["orders", "salaries"]}),
        json!({"custom": {"error": {"class": ["authorization"]}}}),
        json!({"kafka": {"bootstrapServers": "elsewhere:9092"}}),
    ] {
        fixture
            .check_patch(
                "topic-reader",
                "trusted",
                change.clone(),
                Some(NEEDS_PUBLISH_ANYWHERE),
            )
            .await;
        fixture
            .check_patch("topic-admin", "trusted", change, None)
            .await;
    }
    fixture
        .check_patch("basic", "trusted", json!({"suspend": true}), None)
        .await;
    // Without the list, the queue covers all topics of its group.
    fixture
        .check_patch(
            "basic",
            "trusted",
            json!({"sourceTopics": null}),
            Some(NEEDS_READ),
        )
        .await;
    fixture
        .check_patch(
            "topic-reader",
            "trusted",
            json!({"sourceTopics": null}),
            None,
        )
        .await;
}

async fn check_naming_a_replay_topic(fixture: &RbacFixture) {
    let named = |name: &str| json!({"replayTopic": {"name": name}});
    let (own, needs_own) = (
        named("{topic}.billing.replay"),
        Some("publish on targettopics/{topic}.billing.replay"),
    );
    fixture
        .check_create(
            "topic-reader",
            "ConsumerGroupDLQ",
            queue_spec(own.clone()),
            needs_own,
        )
        .await;
    fixture
        .check_create(
            "topic-namer",
            "ConsumerGroupDLQ",
            queue_spec(own.clone()),
            None,
        )
        .await;
    let share = merge_patch(
        &json!({"kafka": {"bootstrapServers": "kafka:9092"}, "groupId": "billing"}),
        own.clone(),
    );
    let created = fixture
        .create(
            "basic",
            "ShareGroupDLQ",
            "routed",
            &share,
            "--dry-run=server",
        )
        .await;
    assert_result(
        "basic names a share group's replay topic",
        created,
        needs_own,
    );

    fixture.store_queue("routed", own).await;
    for (user, change, denial) in [
        (
            "topic-namer",
            named("salaries"),
            Some("publish on targettopics/salaries"),
        ),
        (
            "topic-reader",
            json!({"kafka": {"bootstrapServers": "elsewhere:9092"}}),
            needs_own,
        ),
        ("basic", json!({"replayTopic": {"create": true}}), needs_own),
        ("basic", json!({"suspend": true}), None),
        ("basic", json!({"replayTopic": null}), None),
    ] {
        fixture.check_patch(user, "routed", change, denial).await;
    }
}

async fn check_status(fixture: &RbacFixture) {
    let patch = [
        "patch",
        "cgdlq",
        "orders",
        "--subresource=status",
        "--type=merge",
        "-p",
        "status: {observedGeneration: 1}",
    ];
    assert_denied(
        "user writes the status",
        fixture.kubectl_as("basic", &patch).await,
        OPERATOR_ONLY,
    );
    let client = fixture.cluster.client_as(NAMESPACE, "rbac-redrive").await;
    let queues = kube::Api::<redrive::api::ConsumerGroupDLQ>::namespaced(client, NAMESPACE);
    let status = kube::api::Patch::Merge(json!({"status": {"observedGeneration": 1}}));
    queues
        .patch_status("orders", &Default::default(), &status)
        .await
        .expect("the operator writes the status");
}
