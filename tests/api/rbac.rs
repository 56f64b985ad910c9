//! Who may preview, replay, and write a status: tried on the API server as users who have and who lack the right.

use crate::support::Cluster;
use serde_json::{Value, json};
use std::path::Path;

const NAMESPACE: &str = "who-may";
const IMAGE: &str = "--set=image.repository=redrive";
const OPERATOR: &str = "system:serviceaccount:who-may:who-redrive";

/// A user, what further rights beside writing DLQReplays, and their statuses, the user has.
const USERS: [(&str, &str); 5] = [
    ("nina", "[]"),
    ("pia", "[{apiGroups: [redrive.dev], resources: [sharegroupdlqs], resourceNames: [orders], verbs: [preview]}]"),
    (
        "rob",
        "[{apiGroups: [redrive.dev], resources: [sharegroupdlqs], resourceNames: [orders], verbs: [preview, replay, publish]}, \
          {apiGroups: [''], resources: [secrets], resourceNames: [kafka-user], verbs: [get]}]",
    ),
    (
        "sam",
        "[{apiGroups: [redrive.dev], resources: [sharegroupdlqs], resourceNames: [orders], verbs: [preview, replay]}, \
          {apiGroups: [redrive.dev], resources: [targettopics], resourceNames: [scratch], verbs: [publish]}]",
    ),
    (
        "ann",
        "[{apiGroups: [redrive.dev], resources: [sharegroupdlqs, targettopics], verbs: [preview, replay, publish]}]",
    ),
];

struct World {
    cluster: &'static Cluster,
}

impl World {
    async fn begin() -> Self {
        let cluster = Cluster::shared().await;
        cluster.namespace(NAMESPACE).await;
        let chart = Path::new(env!("CARGO_MANIFEST_DIR")).join("charts/redrive").to_string_lossy().into_owned();
        let only_here = format!("watchNamespaces={{{NAMESPACE}}}");
        let install = ["install", "who", &chart, "-n", NAMESPACE, "--set", "crds.install=false", "--set", &only_here];
        cluster.helm(&[&install[..], &[IMAGE]].concat()).await.expect("it is installed");
        for (user, rights) in USERS {
            let binding = json!({
                "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding",
                "metadata": {"name": user, "namespace": NAMESPACE},
                "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": user},
                "subjects": [{"apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": user}],
            });
            let role = format!(
                "{{apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {{name: {user}, namespace: {NAMESPACE}}}, rules: \
                 [{{apiGroups: [redrive.dev], resources: [dlqqueries, dlqqueries/status, dlqreplays, dlqreplays/status, sharegroupdlqs/status], verbs: [get, list, create, update, patch, delete]}}, \
                 {{apiGroups: [redrive.dev], resources: [sharegroupdlqs], verbs: [create]}}]}}\n---\n\
                 {{apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {{name: {user}-more, namespace: {NAMESPACE}}}, rules: {rights}}}\n---\n{binding}\n---\n{}",
                json!({
                    "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding",
                    "metadata": {"name": format!("{user}-more"), "namespace": NAMESPACE},
                    "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": format!("{user}-more")},
                    "subjects": [{"apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": user}],
                })
            );
            cluster.kubectl_with(&["apply", "-f", "-"], &role).await.expect("the rights are taken");
        }
        let world = Self { cluster };
        // A policy counts a moment after it is made.
        let refused = || async { world.create("nina", "probe", json!({}), json!({})).await };
        crate::support::until("the policies", refused, |answer| answer.is_err()).await.expect_err("refused");
        world
    }

    async fn create(&self, user: &str, name: &str, spec: Value, annotations: Value) -> Result<String, String> {
        let mut whole = json!({"dlqRef": {"name": "orders"}});
        spec.as_object().into_iter().flatten().for_each(|(field, value)| whole[field] = value.clone());
        let metadata = json!({"name": name, "namespace": NAMESPACE, "annotations": annotations});
        let object =
            json!({"apiVersion": "redrive.dev/v1alpha1", "kind": "DLQReplay", "metadata": metadata, "spec": whole});
        self.cluster.kubectl_with(&["create", "--as", user, "--validate=false", "-f", "-"], &object.to_string()).await
    }

    /// A ShareGroupDLQ that is to connect so.
    async fn declare(&self, user: &str, kafka: &Value) -> Result<String, String> {
        let spec = json!({"kafka": kafka, "groupId": "orders"});
        let metadata = json!({"name": "orders", "namespace": NAMESPACE});
        let object =
            json!({"apiVersion": "redrive.dev/v1alpha1", "kind": "ShareGroupDLQ", "metadata": metadata, "spec": spec});
        let create = ["create", "--as", user, "--validate=false", "--dry-run=server", "-f", "-"];
        self.cluster.kubectl_with(&create, &object.to_string()).await
    }

    async fn patch(&self, user: &str, name: &str, patch: Value) -> Result<String, String> {
        let patch = patch.to_string();
        let of = ["-n", NAMESPACE, "patch", "dlqreplay", name, "--as", user, "--type", "merge", "-p", &patch];
        self.cluster.kubectl(&of).await
    }

    async fn tell(&self, user: &str, name: &str, token: &str) -> Result<String, String> {
        self.tell_quoting(user, name, token, None).await
    }

    /// A status whose preview is, if `quoted` names it, another DLQReplay's.
    async fn tell_quoting(&self, user: &str, name: &str, token: &str, quoted: Option<&str>) -> Result<String, String> {
        let time = "2026-01-01T00:00:00Z";
        let mut preview = json!({
            "token": token, "takenAt": time, "evaluationTime": time, "summary": "s", "messages": 1, "entries": 1,
        });
        if let Some(quoted) = quoted {
            preview["quotes"] = quoted.into();
        }
        let object = json!({
            "apiVersion": "redrive.dev/v1alpha1", "kind": "DLQReplay", "metadata": {"name": name, "namespace": NAMESPACE},
            "status": {"preview": preview},
        });
        let apply = ["apply", "--server-side", "--subresource", "status", "--validate=false", "--as", user, "-f", "-"];
        self.cluster.kubectl_with(&apply, &object.to_string()).await
    }

    /// The status of a ShareGroupDLQ is not the user's to write either.
    async fn tell_dlq(&self, user: &str) {
        let object = json!({
            "apiVersion": "redrive.dev/v1alpha1", "kind": "ShareGroupDLQ",
            "metadata": {"name": "told", "namespace": NAMESPACE},
            "spec": {"kafka": {"bootstrapServers": "elsewhere:9092"}, "groupId": "told"},
        });
        self.cluster.kubectl_with(&["create", "-f", "-"], &object.to_string()).await.expect("it is taken");
        let patch = json!({"status": {"observedGeneration": 7}}).to_string();
        let patch = ["patch", "sharegroupdlq", "told", "--subresource", "status", "--type", "merge", "-p", &patch];
        let answer = self.cluster.kubectl(&[&["-n", NAMESPACE, "--as", user][..], &patch].concat()).await;
        check("a status of a ShareGroupDLQ by a user", answer, Some("only the operator"));
    }

    async fn questions_take_the_verb_preview(&self) {
        let ask = async |user: &str, dlq: &str| {
            let spec = json!({"dlqRef": {"name": dlq}, "groups": {}});
            let object = json!({"apiVersion": "redrive.dev/v1alpha1", "kind": "DLQQuery", "metadata": {"name": user}, "spec": spec});
            self.cluster.kubectl_with(&["-n", NAMESPACE, "create", "--as", user, "-f", "-"], &object.to_string()).await
        };
        check("nina asks", ask("nina", "orders").await, Some("the verb preview on sharegroupdlqs/orders"));
        check("pia asks about another queue", ask("pia", "others").await, Some("sharegroupdlqs/others"));
        check("pia asks", ask("pia", "orders").await, None);
        let patch = ["patch", "dlqquery", "pia", "--subresource=status", "--type=merge", "-p", "status: {answer: x}"];
        check(
            "an answer by a user",
            self.cluster.kubectl(&[&["-n", NAMESPACE, "--as", "nina"][..], &patch].concat()).await,
            Some("only the operator"),
        );
    }

    async fn asked_by(&self, name: &str) -> String {
        let path = r"jsonpath={.metadata.annotations.redrive\.dev/replay-requested-by}";
        self.cluster.kubectl(&["-n", NAMESPACE, "get", "dlqreplay", name, "-o", path]).await.expect("the object")
    }
}

fn check(what: &str, answer: Result<String, String>, refusal: Option<&str>) {
    match (answer, refusal) {
        (Ok(_), None) => {}
        (Err(error), Some(refusal)) => assert!(error.contains(refusal), "{what}: {error}"),
        (answer, refusal) => panic!("{what}: {answer:?}, expected {refusal:?}"),
    }
}

#[tokio::test]
async fn each_path_to_a_replay_asks_for_its_rights_and_who_asked_is_recorded() {
    let world = World::begin().await;
    let scratch = json!({"topic": "scratch"});
    let replay = |more: Value| {
        let mut spec = json!({"action": "Replay"});
        more.as_object().into_iter().flatten().for_each(|(field, value)| spec[field] = value.clone());
        spec
    };
    let (preview, verb_replay, publish) =
        ("the verb preview on sharegroupdlqs/orders", "the verb replay on", "the verb publish on");
    let created = [
        ("nina", "n", json!({}), Some(preview)),
        ("pia", "p", json!({}), None),
        ("pia", "p-replay", replay(json!({})), Some(verb_replay)),
        ("pia", "p-dismiss", json!({"action": "Dismiss"}), Some(verb_replay)),
        ("rob", "r", replay(json!({})), None),
        ("rob", "r-dismiss", json!({"action": "Dismiss"}), None),
        ("rob", "r-elsewhere", json!({"dlqRef": {"name": "others"}}), Some("sharegroupdlqs/others")),
        ("rob", "r-scratch", replay(json!({"target": scratch})), Some("targettopics/scratch")),
        (
            "rob",
            "r-quote",
            replay(json!({"previewToken": "pv1-00000000000000000000"})),
            Some("the token of another DLQReplay"),
        ),
        ("sam", "s", replay(json!({})), Some(publish)),
        ("sam", "s-scratch", replay(json!({"target": scratch})), None),
        ("sam", "s-other", replay(json!({"target": {"topic": "other"}})), Some("targettopics/other")),
    ];
    for (user, name, spec, refusal) in created {
        check(name, world.create(user, name, spec, json!({})).await, refusal);
    }
    let start = json!({"spec": {"action": "Replay", "previewToken": "pv1-11111111111111111111"}});
    check("a status by a user", world.tell("rob", "p", "pv1-11111111111111111111").await, Some("only the operator"));
    check("a status by the operator", world.tell(OPERATOR, "p", "pv1-11111111111111111111").await, None);
    check("pia starts hers", world.patch("pia", "p", start.clone()).await, Some(verb_replay));
    check("rob starts pia's", world.patch("rob", "p", start).await, None);
    for change in [
        json!({"spec": {"suspend": true}}),
        json!({"spec": {"messagesPerSecond": 5}}),
        json!({"spec": {"cancel": true}}),
    ] {
        check("pia changes a replay", world.patch("pia", "p", change.clone()).await, Some(verb_replay));
        check("rob changes a replay", world.patch("rob", "p", change).await, None);
    }
    let token = "pv1-22222222222222222222";
    let quoting = replay(json!({"previewToken": token, "suspend": true}));
    check("ann may publish everywhere", world.create("ann", "q", quoting, json!({})).await, None);
    check("its target is another's", world.tell_quoting(OPERATOR, "q", token, Some("p")).await, None);
    let resumed = world.patch("rob", "q", json!({"spec": {"suspend": false}})).await;
    check("rob resumes what goes to where he can't see", resumed, Some("the token of another DLQReplay"));
    let secret = json!({"name": "kafka-user"});
    for kafka in [
        json!({"bootstrapServers": "elsewhere:9092", "sasl": {"mechanism": "PLAIN", "secret": secret}}),
        json!({"bootstrapServers": "elsewhere:9092", "tls": {"clientSecret": secret}}),
        json!({"bindingSecret": secret}),
    ] {
        check("nina has a Secret used", world.declare("nina", &kafka).await, Some("secrets/kafka-user"));
        check("rob has one used that he may read", world.declare("rob", &kafka).await, None);
    }
    let open = json!({"bootstrapServers": "elsewhere:9092"});
    check("nina needs none", world.declare("nina", &open).await, None);
    world.tell_dlq("nina").await;
    world.questions_take_the_verb_preview().await;
    let label = json!({"metadata": {"labels": {"team": "shop"}}});
    check("metadata is nobody's replay", world.patch("nina", "p", label).await, None);

    assert_eq!(world.asked_by("p").await, "rob", "who started it, and not who made it");
    let boss = json!({"redrive.dev/replay-requested-by": "boss"});
    check("a forged name", world.create("rob", "forged", replay(json!({})), boss.clone()).await, None);
    assert_eq!(world.asked_by("forged").await, "rob");
    check("a forged name on it", world.patch("rob", "forged", json!({"metadata": {"annotations": boss}})).await, None);
    assert_eq!(world.asked_by("forged").await, "rob");
    let delete = ["-n", NAMESPACE, "delete", "dlqreplay", "p", "--as", "nina", "--wait=false"];
    check("nina deletes", world.cluster.kubectl(&delete).await, None);
}

const ROLES: [&str; 4] = ["viewer", "previewer", "replayer", "admin"];

/// Verb and resource, and whom of `ROLES` they are allowed.
const ALLOWED: [(&str, &str, [bool; 4]); 13] = [
    ("get", "dlqqueries", [false, true, true, true]),
    ("watch", "dlqqueries", [false, true, true, true]),
    ("create", "dlqqueries", [false, true, true, true]),
    ("delete", "dlqqueries", [false, true, true, true]),
    ("list", "sharegroupdlqs", [true, true, true, true]),
    ("watch", "dlqreplays", [true, true, true, true]),
    ("create", "dlqreplays", [false, true, true, true]),
    ("delete", "dlqreplays", [false, true, true, true]),
    ("preview", "sharegroupdlqs", [false, true, true, true]),
    ("replay", "sharegroupdlqs", [false, false, true, true]),
    ("publish", "sharegroupdlqs", [false, false, true, true]),
    ("patch", "sharegroupdlqs", [false, false, false, true]),
    ("publish", "targettopics", [false, false, false, true]),
];

/// Asked as the policies do, which also ask about a resource that no API server has.
async fn may(cluster: &Cluster, user: &str, verb: &str, resource: &str) -> bool {
    let about = json!({"namespace": "default", "verb": verb, "group": "redrive.dev", "resource": resource});
    let review = json!({
        "apiVersion": "authorization.k8s.io/v1", "kind": "SubjectAccessReview",
        "spec": {"user": user, "resourceAttributes": about},
    });
    let ask = ["create", "-f", "-", "-o", "jsonpath={.status.allowed}"];
    cluster.kubectl_with(&ask, &review.to_string()).await.expect("an answer") == "true"
}

#[tokio::test]
async fn the_roles_that_come_along_allow_what_their_names_say() {
    let cluster = Cluster::bare().await;
    let chart = Path::new(env!("CARGO_MANIFEST_DIR")).join("charts/redrive").to_string_lossy().into_owned();
    let install = ["install", "redrive", &chart, "-n", "redrive-system", "--create-namespace"];
    cluster.helm(&[&install[..], &[IMAGE]].concat()).await.expect("it is installed");
    for role in ROLES {
        let (of, user) = (format!("--clusterrole=redrive-{role}"), format!("--user={role}"));
        let bind = ["create", "rolebinding", role, "-n", "default", &of, &user];
        cluster.kubectl(&bind).await.expect("it is bound");
    }
    for (verb, resource, allowed) in ALLOWED {
        for (role, allowed) in ROLES.into_iter().zip(allowed) {
            assert_eq!(may(&cluster, role, verb, resource).await, allowed, "{role}: {verb} {resource}");
        }
    }
    // By aggregation the cluster's own roles have them too.
    for (role, verb, allowed) in [("view", "list", true), ("edit", "patch", false), ("admin", "patch", true)] {
        let (of, who) = (format!("--clusterrole={role}"), format!("own-{role}"));
        let bind = ["create", "rolebinding", &who, "-n", "default", &of, &format!("--user={who}")];
        cluster.kubectl(&bind).await.expect("it is bound");
        let may = async || may(&cluster, &who, verb, "sharegroupdlqs").await;
        crate::support::until(&format!("{role} to {verb}: {allowed}"), may, |may| *may == allowed).await;
    }
    let create = async |user: &str, name: &str, action: &str| {
        let object = format!(
            r#"{{"apiVersion": "redrive.dev/v1alpha1", "kind": "DLQReplay", "metadata": {{"name": "{name}", "namespace": "default"}},
            "spec": {{"dlqRef": {{"name": "orders"}}, "action": "{action}"}}}}"#
        );
        cluster.kubectl_with(&["create", "--dry-run=server", "--as", user, "-f", "-"], &object).await
    };
    // A policy counts a moment after it is made.
    let refused = async || create("previewer", "probe", "Replay").await;
    let told = crate::support::until("the policies", refused, Result::is_err).await.expect_err("refused");
    assert!(told.contains("ValidatingAdmissionPolicy"), "{told}");
    create("previewer", "looks", "Preview").await.expect("a previewer may look");
    create("viewer", "views", "Preview").await.expect_err("a viewer may not");
    create("replayer", "replays", "Replay").await.expect("a replayer may replay");
}
