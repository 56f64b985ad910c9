//! The admission policies and the chart's roles, tested by impersonating users with and without
//! each permission.

mod consumer_group_dlq;

use crate::install::chart::chart;
use crate::support::apply::merge_patch;
use crate::support::{Cluster, until};
use k8s_openapi::api::authorization::v1::SubjectAccessReview;
use serde_json::{Value, json};

const NAMESPACE: &str = "permissions";
const IMAGE: &str = "--set=image.repository=redrive";
const OPERATOR: &str = "system:serviceaccount:permissions:rbac-redrive";
const GARBAGE_COLLECTOR: &str = "system:serviceaccount:kube-system:generic-garbage-collector";

const NEEDS_PREVIEW: &str = "the verb preview on sharegroupdlqs/orders";
const NEEDS_REPLAY: &str = "the verb replay on";
const NEEDS_PUBLISH: &str = "the verb publish on";
const NEEDS_PUBLISH_ANYWHERE: &str = "the verb publish on all targettopics";
const NEEDS_EDIT: &str = "the verb edit on sharegroupdlqs/orders";
const OPERATOR_ONLY: &str = "only the operator";

/// The RBAC rules of every user. They allow all writes, so any denial comes from an admission
/// policy.
const BASE_RULES: &str = "[{apiGroups: [redrive.dev], verbs: [get, list, create, update, patch, \
                          delete], resources: [dlqqueries, dlqqueries/status, dlqreplays, \
                          dlqreplays/status, sharegroupdlqs/status, consumergroupdlqs/status]}, \
                          {apiGroups: [redrive.dev], resources: [sharegroupdlqs, \
                          consumergroupdlqs], verbs: [get, create, patch]}]";

/// Each user's name and RBAC rules in addition to [`BASE_RULES`].
const USERS: [(&str, &str); 6] = [
    ("basic", "[]"),
    (
        "previewer",
        "[{apiGroups: [redrive.dev], resources: [sharegroupdlqs], resourceNames: [orders], verbs: \
         [preview]}]",
    ),
    (
        "replayer",
        "[{apiGroups: [redrive.dev], resources: [sharegroupdlqs], resourceNames: [orders], verbs: \
         [preview, replay, publish]}, {apiGroups: [''], resources: [secrets], resourceNames: \
         [kafka-user], verbs: [get]}, {apiGroups: [''], resources: [serviceaccounts/token], \
         resourceNames: [kafka-user], verbs: [create]}, {apiGroups: [''], resources: \
         [configmaps], verbs: [get]}]",
    ),
    (
        "scratch-replayer",
        "[{apiGroups: [redrive.dev], resources: [sharegroupdlqs], resourceNames: [orders], verbs: \
         [preview, replay]}, {apiGroups: [redrive.dev], resources: [targettopics], resourceNames: \
         [scratch], verbs: [publish]}]",
    ),
    (
        "publisher",
        "[{apiGroups: [redrive.dev], resources: [sharegroupdlqs, targettopics], verbs: [preview, \
         replay, publish]}]",
    ),
    (
        "editor",
        "[{apiGroups: [redrive.dev], resources: [sharegroupdlqs], resourceNames: [orders], verbs: \
         [preview, replay, publish, edit]}]",
    ),
];

/// Returns the YAML of a Role and of a RoleBinding that grants it to `user`.
fn role_and_binding(name: &str, user: &str, rules: &str) -> String {
    let metadata = json!({"name": name, "namespace": NAMESPACE});
    let role = format!(
        "{{apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {{name: {name}, \
         namespace: {NAMESPACE}}}, rules: {rules}}}"
    );
    let binding = json!({
        "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding", "metadata": metadata,
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": name},
        "subjects": [{"apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": user}],
    });
    format!("{role}\n---\n{binding}")
}

/// A chart release whose policies cover only [`NAMESPACE`], with [`USERS`] bound to their roles.
struct RbacFixture {
    cluster: &'static Cluster,
}

impl RbacFixture {
    async fn install() -> Self {
        let cluster = Cluster::shared().await;
        cluster.create_namespace(NAMESPACE).await;
        let values = format!("--set=crds.install=false,watchNamespaces={{{NAMESPACE}}}");
        cluster
            .helm(&["install", "rbac", &chart(), "-n", NAMESPACE, &values, IMAGE])
            .await
            .expect("helm install");
        for (user, extra_rules) in USERS.into_iter().chain(consumer_group_dlq::USERS) {
            let base = role_and_binding(user, user, BASE_RULES);
            let extra = role_and_binding(&format!("{user}-extra"), user, extra_rules);
            cluster
                .kubectl_with_stdin(&["apply", "-f", "-"], &format!("{base}\n---\n{extra}"))
                .await
                .expect("apply the roles");
        }
        let fixture = Self { cluster };
        // The API server starts to enforce a policy shortly after it is created. Until then the
        // probe succeeds or already exists.
        let probe = async || {
            fixture
                .create_replay("basic", "probe", json!({}), json!({}))
                .await
        };
        let is_denied = |result: &Result<String, String>| {
            result
                .as_ref()
                .is_err_and(|error| error.contains(NEEDS_PREVIEW))
        };
        until("the policies to take effect", probe, is_denied)
            .await
            .expect_err("a denial");
        fixture
    }

    async fn create_replay(
        &self,
        user: &str,
        name: &str,
        spec: Value,
        annotations: Value,
    ) -> Result<String, String> {
        let spec = merge_patch(&json!({"dlqRef": {"name": "orders"}}), spec);
        let metadata = json!({"name": name, "namespace": NAMESPACE, "annotations": annotations});
        let object = json!({"apiVersion": "redrive.dev/v1alpha1", "kind": "DLQReplay", "metadata": metadata, "spec": spec});
        self.cluster
            .kubectl_with_stdin(
                &["create", "--as", user, "--validate=false", "-f", "-"],
                &object.to_string(),
            )
            .await
    }

    /// Dry-runs the creation of a ShareGroupDLQ with the given `spec.kafka`.
    async fn try_create_dlq(&self, user: &str, kafka: &Value) -> Result<String, String> {
        let spec = json!({"kafka": kafka, "groupId": "orders"});
        let metadata = json!({"name": "orders", "namespace": NAMESPACE});
        let object = json!({"apiVersion": "redrive.dev/v1alpha1", "kind": "ShareGroupDLQ", "metadata": metadata, "spec": spec});
        let create = [
            "create",
            "--as",
            user,
            "--validate=false",
            "--dry-run=server",
            "-f",
            "-",
        ];
        self.cluster
            .kubectl_with_stdin(&create, &object.to_string())
            .await
    }

    async fn patch_replay(&self, user: &str, name: &str, patch: Value) -> Result<String, String> {
        let patch = patch.to_string();
        self.kubectl_as(
            user,
            &["patch", "dlqreplay", name, "--type", "merge", "-p", &patch],
        )
        .await
    }

    /// Writes `status.preview` of a DLQReplay. `quotes` names the DLQReplay that the preview was
    /// taken from, if any.
    async fn write_preview(
        &self,
        user: &str,
        name: &str,
        token: &str,
        quotes: Option<&str>,
    ) -> Result<String, String> {
        let time = "2026-01-01T00:00:00Z";
        let mut preview = json!({
            "token": token, "takenAt": time, "evaluationTime": time, "summary": "s", "messages": 1, "entries": 1,
            "selectionVersion": redrive::api::SELECTION_VERSION,
        });
        if let Some(quotes) = quotes {
            preview["quotes"] = quotes.into();
        }
        let object = json!({
            "apiVersion": "redrive.dev/v1alpha1", "kind": "DLQReplay", "metadata": {"name": name, "namespace": NAMESPACE},
            "status": {"preview": preview},
        });
        let apply = [
            "apply",
            "--server-side",
            "--subresource",
            "status",
            "--validate=false",
            "--as",
            user,
            "-f",
            "-",
        ];
        self.cluster
            .kubectl_with_stdin(&apply, &object.to_string())
            .await
    }

    async fn kubectl_as(&self, user: &str, arguments: &[&str]) -> Result<String, String> {
        self.cluster
            .kubectl(&[&["-n", NAMESPACE, "--as", user], arguments].concat())
            .await
    }

    async fn requested_by(&self, name: &str) -> String {
        let path = r"jsonpath={.metadata.annotations.redrive\.dev/replay-requested-by}";
        self.cluster
            .kubectl(&["-n", NAMESPACE, "get", "dlqreplay", name, "-o", path])
            .await
            .expect("get the DLQReplay")
    }
}

#[track_caller]
fn assert_allowed(case: &str, result: Result<String, String>) {
    assert!(result.is_ok(), "{case}: {result:?}");
}

#[track_caller]
fn assert_denied(case: &str, result: Result<String, String>, expected: &str) {
    assert!(
        result.as_ref().is_err_and(|error| error.contains(expected)),
        "{case}: {result:?}, expected {expected:?}"
    );
}

fn replay_spec(overrides: Value) -> Value {
    merge_patch(&json!({"action": "Replay"}), overrides)
}

/// The steps share one Helm release and run in order, because later steps use the DLQReplay
/// `preview` that the first one creates.
#[tokio::test]
async fn policies_enforce_permissions_and_record_the_requester() {
    let fixture = RbacFixture::install().await;
    check_creating_replays(&fixture).await;
    check_updating_a_replay(&fixture).await;
    check_resuming_with_a_quoted_token(&fixture).await;
    check_edits(&fixture).await;
    check_pauses(&fixture).await;
    check_secret_references(&fixture).await;
    check_payload_references(&fixture).await;
    check_auto_replay(&fixture).await;
    check_dlq_status(&fixture).await;
    check_queries(&fixture).await;
    check_requester_annotation(&fixture).await;
    consumer_group_dlq::check(&fixture).await;
}

async fn check_creating_replays(fixture: &RbacFixture) {
    let dismiss = json!({"action": "Dismiss"});
    let replay_to = |topic: &str| replay_spec(json!({"target": {"topic": topic}}));
    let with_token = replay_spec(json!({"previewToken": "pv1-00000000000000000000"}));
    let cases = [
        ("basic", "denied-preview", json!({}), Some(NEEDS_PREVIEW)),
        ("previewer", "preview", json!({}), None),
        (
            "previewer",
            "denied-replay",
            replay_spec(json!({})),
            Some(NEEDS_REPLAY),
        ),
        (
            "previewer",
            "denied-dismiss",
            dismiss.clone(),
            Some(NEEDS_REPLAY),
        ),
        ("replayer", "replay", replay_spec(json!({})), None),
        ("replayer", "dismiss", dismiss, None),
        (
            "replayer",
            "denied-queue",
            json!({"dlqRef": {"name": "other"}}),
            Some("sharegroupdlqs/other"),
        ),
        (
            "replayer",
            "denied-scratch",
            replay_to("scratch"),
            Some("targettopics/scratch"),
        ),
        (
            "replayer",
            "denied-token",
            with_token,
            Some(NEEDS_PUBLISH_ANYWHERE),
        ),
        (
            "scratch-replayer",
            "denied-source",
            replay_spec(json!({})),
            Some(NEEDS_PUBLISH),
        ),
        ("scratch-replayer", "scratch", replay_to("scratch"), None),
        (
            "scratch-replayer",
            "denied-target",
            replay_to("other"),
            Some("targettopics/other"),
        ),
    ];
    for (user, name, spec, denial) in cases {
        let result = fixture.create_replay(user, name, spec, json!({})).await;
        match denial {
            Some(expected) => assert_denied(name, result, expected),
            None => assert_allowed(name, result),
        }
    }
}

async fn check_updating_a_replay(fixture: &RbacFixture) {
    let token = "pv1-11111111111111111111";
    assert_denied(
        "user writes status",
        fixture
            .write_preview("replayer", "preview", token, None)
            .await,
        OPERATOR_ONLY,
    );
    assert_allowed(
        "operator writes status",
        fixture
            .write_preview(OPERATOR, "preview", token, None)
            .await,
    );
    for patch in [
        json!({"spec": {"action": "Replay", "previewToken": token}}),
        json!({"spec": {"suspend": true}}),
        json!({"spec": {"messagesPerSecond": 5}}),
        json!({"spec": {"cancel": true}}),
    ] {
        let case = patch.to_string();
        assert_denied(
            &case,
            fixture
                .patch_replay("previewer", "preview", patch.clone())
                .await,
            NEEDS_REPLAY,
        );
        assert_allowed(
            &case,
            fixture.patch_replay("replayer", "preview", patch).await,
        );
    }
    let label = json!({"metadata": {"labels": {"team": "shop"}}});
    assert_allowed(
        "label without custom verbs",
        fixture.patch_replay("basic", "preview", label).await,
    );
}

/// A policy can't see the target of the DLQReplay that a token was taken from, so the user must be
/// allowed to publish anywhere.
async fn check_resuming_with_a_quoted_token(fixture: &RbacFixture) {
    let token = "pv1-22222222222222222222";
    let spec = replay_spec(json!({"previewToken": token, "suspend": true}));
    assert_allowed(
        "create with a token",
        fixture
            .create_replay("publisher", "quoting", spec, json!({}))
            .await,
    );
    assert_allowed(
        "operator writes status",
        fixture
            .write_preview(OPERATOR, "quoting", token, Some("preview"))
            .await,
    );
    let resumed = fixture
        .patch_replay("replayer", "quoting", json!({"spec": {"suspend": false}}))
        .await;
    assert_denied(
        "resume with a quoted token",
        resumed,
        NEEDS_PUBLISH_ANYWHERE,
    );
}

async fn check_edits(fixture: &RbacFixture) {
    let edit = json!({"edit": {"removeHeaders": ["trace"]}});
    for (name, path) in [
        ("direct", json!({})),
        ("paused", json!({"suspend": true})),
        ("elsewhere", json!({"target": {"topic": "scratch"}})),
        ("token", json!({"previewToken": "pv1-33333333333333333333"})),
        (
            "remainder",
            json!({"selection": {"remainderOf": "earlier"}}),
        ),
    ] {
        let spec = replay_spec(merge_patch(&edit, path));
        assert_denied(
            name,
            fixture
                .create_replay("publisher", name, spec, json!({}))
                .await,
            NEEDS_EDIT,
        );
    }
    let forged = json!({"redrive.dev/edited-by": "boss"});
    assert_allowed(
        "preview an edit",
        fixture
            .create_replay("previewer", "edited", edit, forged.clone())
            .await,
    );
    let patch = async |user, spec: Value| {
        fixture
            .patch_replay(user, "edited", json!({"spec": spec}))
            .await
    };
    let token = "pv1-44444444444444444444";
    assert_allowed(
        "preview",
        fixture.write_preview(OPERATOR, "edited", token, None).await,
    );
    assert_denied(
        "start",
        patch(
            "replayer",
            json!({"action": "Replay", "previewToken": token, "suspend": true}),
        )
        .await,
        NEEDS_EDIT,
    );
    assert_allowed(
        "start",
        patch("editor", json!({"action": "Replay", "previewToken": token})).await,
    );
    assert_allowed("pause", patch("replayer", json!({"suspend": true})).await);
    assert_denied(
        "resume",
        patch("replayer", json!({"suspend": false})).await,
        NEEDS_EDIT,
    );
    assert_allowed("cancel", patch("replayer", json!({"cancel": true})).await);
    assert_allowed(
        "forge",
        fixture
            .patch_replay(
                "editor",
                "edited",
                json!({"metadata": {"annotations": forged}}),
            )
            .await,
    );
    let path = r"jsonpath={.metadata.annotations.redrive\.dev/edited-by}";
    let author = fixture
        .kubectl_as("basic", &["get", "dlqreplay", "edited", "-o", path])
        .await;
    assert_eq!(
        (
            author.as_deref(),
            fixture.requested_by("edited").await.as_str()
        ),
        (Ok("previewer"), "editor")
    );
}

async fn check_pauses(fixture: &RbacFixture) {
    let pause = async |user| {
        let spec = json!({"action": "Pause"});
        fixture.create_replay(user, "pause", spec, json!({})).await
    };
    assert_denied("pause", pause("previewer").await, NEEDS_REPLAY);
    assert_allowed("pause", pause("scratch-replayer").await);

    let delete = async |user, name| {
        let arguments = ["delete", "dlqreplay", name, "--dry-run=server"];
        fixture.kubectl_as(user, &arguments).await
    };
    let preview = fixture.create_replay("previewer", "unused", json!({}), json!({}));
    assert_allowed("preview", preview.await);
    assert_allowed("delete a preview", delete("basic", "unused").await);
    assert_denied("delete", delete("previewer", "pause").await, NEEDS_REPLAY);
    for user in ["replayer", OPERATOR, GARBAGE_COLLECTOR] {
        assert_allowed(user, delete(user, "pause").await);
    }

    let forged = json!({"annotations": {"redrive.dev/canceled-by": "editor"}});
    let patch = async |user, patch| fixture.patch_replay(user, "pause", patch).await;
    let early = patch("previewer", json!({"metadata": forged})).await;
    assert_denied("forge", early, "must name the user who sets cancel");
    let resume = json!({"metadata": forged, "spec": {"cancel": true}});
    assert_denied(
        "resume",
        patch("previewer", resume.clone()).await,
        NEEDS_REPLAY,
    );
    assert_allowed("resume", patch("replayer", resume).await);
    let path = r"jsonpath={.metadata.annotations.redrive\.dev/canceled-by}";
    let arguments = ["get", "dlqreplay", "pause", "-o", path];
    let recorded = fixture.kubectl_as("basic", &arguments).await;
    assert_eq!(recorded.as_deref(), Ok("replayer"));
}

async fn check_secret_references(fixture: &RbacFixture) {
    let secret = json!({"name": "kafka-user"});
    for kafka in [
        json!({"bootstrapServers": "elsewhere:9092", "sasl": {"mechanism": "PLAIN", "secret": secret}}),
        json!({"bootstrapServers": "elsewhere:9092", "tls": {"clientSecret": secret}}),
        json!({"bindingSecret": secret}),
    ] {
        assert_denied(
            "unreadable Secret",
            fixture.try_create_dlq("basic", &kafka).await,
            "secrets/kafka-user",
        );
        assert_allowed(
            "readable Secret",
            fixture.try_create_dlq("replayer", &kafka).await,
        );
    }
    let sasl = json!({"mechanism": "AWS_MSK_IAM", "serviceAccount": {"name": "kafka-user"}});
    let iam = json!({"bootstrapServers": "elsewhere:9092", "tls": {}, "sasl": sasl});
    assert_denied(
        "another's ServiceAccount",
        fixture.try_create_dlq("basic", &iam).await,
        "serviceaccounts/token",
    );
    assert_allowed(
        "own ServiceAccount",
        fixture.try_create_dlq("replayer", &iam).await,
    );
    let plaintext = json!({"bootstrapServers": "elsewhere:9092"});
    assert_allowed(
        "no Secret",
        fixture.try_create_dlq("basic", &plaintext).await,
    );
}

async fn check_payload_references(fixture: &RbacFixture) {
    let secret = json!({"name": "kafka-user"});
    let schemas = |topic: &str| json!([{"topic": topic, "configMap": {"name": "schemas"}}]);
    // The Kafka Secrets alone use up the cost limit of one expression.
    let kafka = json!({
        "bootstrapServers": "kafka:9092", "tls": {"clientSecret": secret}, "sasl": {"mechanism": "PLAIN", "secret": secret},
    });
    let create = async |user: &str, spec: Value| {
        let spec = merge_patch(
            &json!({"groupId": "decoded", "kafka": {"bootstrapServers": "kafka:9092"}}),
            spec,
        );
        let metadata = json!({"name": "decoded", "namespace": NAMESPACE});
        let object = json!({"apiVersion": "redrive.dev/v1alpha1", "kind": "ShareGroupDLQ", "metadata": metadata, "spec": spec});
        fixture
            .cluster
            .kubectl_with_stdin(&["create", "--as", user, "-f", "-"], &object.to_string())
            .await
    };
    let registry = json!({"url": "https://registry", "secret": secret});
    let denied = create("basic", json!({"payload": {"schemaRegistry": registry}})).await;
    assert_denied("unreadable Secret", denied, "secrets/kafka-user");
    let denied = create("basic", json!({"payload": {"schemas": schemas("a")}})).await;
    assert_denied("unreadable ConfigMap", denied, "get on configmaps");
    let payload = json!({"schemaRegistry": registry, "schemas": schemas("a")});
    assert_allowed(
        "all readable",
        create("replayer", json!({"kafka": kafka, "payload": payload})).await,
    );

    for (spec, denial) in [
        (
            json!({"payload": {"schemaRegistry": {"url": "https://elsewhere"}}}),
            Some("secrets/kafka-user"),
        ),
        (
            json!({"payload": {"schemaRegistry": {"caSecret": {"name": "ca"}}}}),
            Some("secrets/kafka-user"),
        ),
        (
            json!({"payload": {"schemas": schemas("b")}}),
            Some("get on configmaps"),
        ),
        (
            json!({"payload": {"schemaRegistry": {"url": "https://elsewhere", "secret": null}}}),
            None,
        ),
        (json!({"payload": null}), None),
        (json!({"suspend": true}), None),
    ] {
        let patch = json!({"spec": spec}).to_string();
        let arguments = [
            "patch",
            "sharegroupdlq",
            "decoded",
            "--dry-run=server",
            "--type",
            "merge",
            "-p",
            &patch,
        ];
        let result = fixture.kubectl_as("basic", &arguments).await;
        match denial {
            Some(denial) => assert_denied(&patch, result, denial),
            None => assert_allowed(&patch, result),
        }
    }
}

async fn check_auto_replay(fixture: &RbacFixture) {
    let create = async |user: &str, kind: &str, metadata: Value, spec: Value| {
        let object = json!({"apiVersion": "redrive.dev/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec});
        let arguments = [
            "create", "-n", NAMESPACE, "--as", user, "-o", "json", "-f", "-",
        ];
        fixture
            .cluster
            .kubectl_with_stdin(&arguments, &object.to_string())
            .await
    };
    let policy = json!({"canary": {"initialStepSize": 5}});
    let spec = json!({"groupId": "automatic", "kafka": {"bootstrapServers": "kafka:9092"}, "autoReplay": policy});
    let create_queue = |user| {
        create(
            user,
            "ShareGroupDLQ",
            json!({"name": "orders"}),
            spec.clone(),
        )
    };
    assert_denied(
        "set without replay",
        create_queue("previewer").await,
        NEEDS_REPLAY,
    );
    assert_denied(
        "set without publish",
        create_queue("scratch-replayer").await,
        NEEDS_PUBLISH,
    );
    let created: Value =
        serde_json::from_str(&create_queue("replayer").await.expect("a queue")).expect("JSON");
    assert_eq!(
        created["spec"]["autoReplay"]["canary"]["maxReturned"],
        "100%"
    );
    let patch = async |user: &str, patch: &Value| {
        let patch = patch.to_string();
        fixture
            .kubectl_as(
                user,
                &[
                    "patch",
                    "sgdlq",
                    "orders",
                    "--dry-run=server",
                    "--type",
                    "merge",
                    "-p",
                    &patch,
                ],
            )
            .await
    };
    for spec in [
        json!({"kafka": {"bootstrapServers": "elsewhere:9092"}}),
        json!({"autoReplay": null}),
    ] {
        let change = json!({"spec": spec});
        assert_denied(
            "change without replay",
            patch("previewer", &change).await,
            NEEDS_REPLAY,
        );
        assert_allowed("change", patch("replayer", &change).await);
    }
    assert_allowed(
        "label",
        patch("basic", &json!({"metadata": {"labels": {"team": "shop"}}})).await,
    );
    fixture
        .cluster
        .kubectl(&["-n", NAMESPACE, "delete", "sgdlq", "orders"])
        .await
        .expect("delete the queue");

    let metadata = |name| json!({"name": name, "labels": {"redrive.dev/auto-replay-run": "1"}});
    let spec = replay_spec(json!({"dlqRef": {"name": "orders"}}));
    assert_denied(
        "forged",
        create("publisher", "DLQReplay", metadata("forged"), spec.clone()).await,
        OPERATOR_ONLY,
    );
    assert_allowed(
        "operator replays",
        create(OPERATOR, "DLQReplay", metadata("automatic"), spec).await,
    );
    assert_allowed(
        "operator cancels",
        fixture
            .patch_replay(OPERATOR, "automatic", json!({"spec": {"cancel": true}}))
            .await,
    );
    let elsewhere = replay_spec(json!({"target": {"topic": "scratch"}}));
    let created = fixture
        .create_replay(OPERATOR, "elsewhere", elsewhere, json!({}))
        .await;
    assert_denied(
        "operator replays elsewhere",
        created,
        "targettopics/scratch",
    );
}

async fn check_dlq_status(fixture: &RbacFixture) {
    let object = json!({
        "apiVersion": "redrive.dev/v1alpha1", "kind": "ShareGroupDLQ",
        "metadata": {"name": "guarded", "namespace": NAMESPACE},
        "spec": {"kafka": {"bootstrapServers": "elsewhere:9092"}, "groupId": "guarded"},
    });
    fixture
        .cluster
        .kubectl_with_stdin(&["create", "-f", "-"], &object.to_string())
        .await
        .expect("create the ShareGroupDLQ");
    let status = json!({"status": {"observedGeneration": 7}}).to_string();
    let patch = [
        "patch",
        "sharegroupdlq",
        "guarded",
        "--subresource",
        "status",
        "--type",
        "merge",
        "-p",
        &status,
    ];
    assert_denied(
        "user writes ShareGroupDLQ status",
        fixture.kubectl_as("basic", &patch).await,
        OPERATOR_ONLY,
    );
}

async fn check_queries(fixture: &RbacFixture) {
    let query = async |user: &str, dlq: &str| {
        let spec = json!({"dlqRef": {"name": dlq}, "groups": {}});
        let object = json!({"apiVersion": "redrive.dev/v1alpha1", "kind": "DLQQuery", "metadata": {"name": user}, "spec": spec});
        fixture
            .cluster
            .kubectl_with_stdin(
                &["-n", NAMESPACE, "create", "--as", user, "-f", "-"],
                &object.to_string(),
            )
            .await
    };
    assert_denied(
        "query without preview",
        query("basic", "orders").await,
        NEEDS_PREVIEW,
    );
    assert_denied(
        "query of another queue",
        query("previewer", "other").await,
        "sharegroupdlqs/other",
    );
    assert_allowed("query with preview", query("previewer", "orders").await);
    let patch = [
        "patch",
        "dlqquery",
        "previewer",
        "--subresource=status",
        "--type=merge",
        "-p",
        "status: {answer: x}",
    ];
    assert_denied(
        "user writes DLQQuery status",
        fixture.kubectl_as("basic", &patch).await,
        OPERATOR_ONLY,
    );
}

async fn check_requester_annotation(fixture: &RbacFixture) {
    assert_eq!(
        fixture.requested_by("preview").await,
        "replayer",
        "the user who started it, not the one who created it"
    );
    let forged = json!({"redrive.dev/replay-requested-by": "boss"});
    let created = fixture
        .create_replay("replayer", "forged", replay_spec(json!({})), forged.clone())
        .await;
    assert_allowed("create with a forged requester", created);
    assert_eq!(fixture.requested_by("forged").await, "replayer");
    let patched = fixture
        .patch_replay(
            "replayer",
            "forged",
            json!({"metadata": {"annotations": forged}}),
        )
        .await;
    assert_allowed("patch with a forged requester", patched);
    assert_eq!(fixture.requested_by("forged").await, "replayer");
}

const ROLES: [&str; 5] = ["viewer", "previewer", "replayer", "editor", "admin"];

/// A verb, a resource, and whether each of [`ROLES`] allows them.
const ALLOWED: [(&str, &str, [bool; 5]); 21] = [
    ("get", "dlqqueries", [false, true, true, true, true]),
    ("watch", "dlqqueries", [false, true, true, true, true]),
    ("create", "dlqqueries", [false, true, true, true, true]),
    ("delete", "dlqqueries", [false, true, true, true, true]),
    ("list", "sharegroupdlqs", [true, true, true, true, true]),
    ("watch", "dlqreplays", [true, true, true, true, true]),
    ("create", "dlqreplays", [false, true, true, true, true]),
    ("delete", "dlqreplays", [false, true, true, true, true]),
    ("preview", "sharegroupdlqs", [false, true, true, true, true]),
    ("replay", "sharegroupdlqs", [false, false, true, true, true]),
    (
        "publish",
        "sharegroupdlqs",
        [false, false, true, true, true],
    ),
    ("edit", "sharegroupdlqs", [false, false, false, true, true]),
    (
        "patch",
        "sharegroupdlqs",
        [false, false, false, false, true],
    ),
    ("list", "consumergroupdlqs", [true, true, true, true, true]),
    (
        "preview",
        "consumergroupdlqs",
        [false, true, true, true, true],
    ),
    (
        "replay",
        "consumergroupdlqs",
        [false, false, true, true, true],
    ),
    (
        "publish",
        "consumergroupdlqs",
        [false, false, true, true, true],
    ),
    (
        "edit",
        "consumergroupdlqs",
        [false, false, false, true, true],
    ),
    (
        "patch",
        "consumergroupdlqs",
        [false, false, false, false, true],
    ),
    (
        "read",
        "deadlettertopics",
        [false, false, false, false, true],
    ),
    (
        "publish",
        "targettopics",
        [false, false, false, false, true],
    ),
];

/// Runs the same authorization check as the policies. It also works for `targettopics`, which the
/// API server does not serve.
async fn is_allowed(cluster: &Cluster, user: &str, verb: &str, resource: &str) -> bool {
    let attributes =
        json!({"namespace": "default", "verb": verb, "group": "redrive.dev", "resource": resource});
    let review = json!({
        "apiVersion": "authorization.k8s.io/v1", "kind": "SubjectAccessReview",
        "spec": {"user": user, "resourceAttributes": attributes},
    });
    let review: SubjectAccessReview = serde_json::from_value(review).expect("a review");
    let reviews = kube::Api::all(cluster.client().await);
    let review = reviews.create(&Default::default(), &review).await;
    let status = review.expect("create the SubjectAccessReview").status;
    status.expect("a decision").allowed
}

async fn bind_cluster_role(cluster: &Cluster, role: &str, user: &str) {
    let bind = [
        "create",
        "rolebinding",
        user,
        "-n",
        "default",
        &format!("--clusterrole={role}"),
        &format!("--user={user}"),
    ];
    cluster
        .kubectl(&bind)
        .await
        .expect("create the RoleBinding");
}

#[tokio::test]
async fn chart_roles_grant_the_expected_verbs() {
    let cluster = Cluster::without_crds().await;
    let install = [
        "install",
        "redrive",
        &chart(),
        "-n",
        "redrive-system",
        "--create-namespace",
        IMAGE,
    ];
    cluster.helm(&install).await.expect("helm install");
    for role in ROLES {
        bind_cluster_role(&cluster, &format!("redrive-{role}"), role).await;
    }
    for (verb, resource, allowed) in ALLOWED {
        for (role, allowed) in ROLES.into_iter().zip(allowed) {
            assert_eq!(
                is_allowed(&cluster, role, verb, resource).await,
                allowed,
                "{role}: {verb} {resource}"
            );
        }
    }
    // The roles aggregate into the built-in ones. The denial comes last, because it would also hold
    // before aggregation.
    for (role, verb, expected) in [
        ("view", "list", true),
        ("admin", "patch", true),
        ("edit", "patch", false),
    ] {
        let user = format!("builtin-{role}");
        bind_cluster_role(&cluster, role, &user).await;
        let allowed = async || is_allowed(&cluster, &user, verb, "sharegroupdlqs").await;
        until(
            &format!("{role} can {verb}: {expected}"),
            allowed,
            |allowed| *allowed == expected,
        )
        .await;
    }
    // The specs of these kinds can quote keys and header values.
    for resource in ["dlqreplays", "dlqqueries"] {
        for (role, expected) in [("view", false), ("edit", false), ("admin", true)] {
            let user = format!("builtin-{role}");
            for verb in ["get", "list", "watch"] {
                let allowed = is_allowed(&cluster, &user, verb, resource).await;
                assert_eq!(allowed, expected, "{role}: {verb} {resource}");
            }
        }
    }
    let create = async |user: &str, action: &str| {
        let object = json!({
            "apiVersion": "redrive.dev/v1alpha1", "kind": "DLQReplay", "metadata": {"name": user, "namespace": "default"},
            "spec": {"dlqRef": {"name": "orders"}, "action": action},
        });
        cluster
            .kubectl_with_stdin(
                &["create", "--dry-run=server", "--as", user, "-f", "-"],
                &object.to_string(),
            )
            .await
    };
    // The API server starts to enforce a policy shortly after it is created.
    let probe = async || create("previewer", "Replay").await;
    let result = until("the policies to take effect", probe, Result::is_err).await;
    assert_denied("previewer replays", result, "ValidatingAdmissionPolicy");
    assert_allowed("previewer previews", create("previewer", "Preview").await);
    assert_denied(
        "viewer previews",
        create("viewer", "Preview").await,
        "forbidden",
    );
    assert_allowed("replayer replays", create("replayer", "Replay").await);
}
