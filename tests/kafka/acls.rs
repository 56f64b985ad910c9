//! The minimal Kafka ACLs in docs/how-to/connections.md are sufficient, and each missing one is
//! reported.

use crate::support::acls::{
    Acl, connection, documented_acls, screaming_snake_case, start_with_authorizer,
};
use crate::support::apply::merge_patch;
use crate::support::secured::{SecuredKafka, USER};
use crate::support::{
    Kafka, KafkaOptions, Operator, Scenario, accept, message, reason, reject, until,
};
use kube::api::{Patch, PatchParams};
use redrive::api::{DLQReplayStatus, ProblemKind, ShareGroupDLQ, conditions};
use redrive::kafka::admin::Admin;
use redrive::kafka::share_groups::Member;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::path::Path;

const SECTION: &str = "## Kafka ACLs";

fn read_repo_file(path: &str) -> String {
    std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(path)).expect(path)
}

/// Returns the documented ACLs for the scenario's group, source topic and ledger.
fn scenario_acls(scenario: &Scenario) -> Vec<Acl> {
    let localize = |mut acl: Acl| {
        acl.name = match acl.name.as_str() {
            "orders" => scenario.name.clone(),
            "redrive.ledger" => scenario.ledger(),
            other => other.into(),
        };
        acl
    };
    documented_acls(SECTION).into_iter().map(localize).collect()
}

async fn apply_dlq(scenario: &Scenario, secured: &SecuredKafka, overrides: Value) {
    scenario
        .apply_dlq(merge_patch(
            &json!({"kafka": connection(secured)}),
            overrides,
        ))
        .await;
}

/// Waits until Ready has the expected reason, and returns its message.
async fn until_ready(scenario: &Scenario, expected: &str) -> String {
    until_reason(scenario, conditions::READY, expected).await
}

/// Waits until a condition of the ShareGroupDLQ has the expected reason, and returns its message.
async fn until_reason(scenario: &Scenario, condition: &str, expected: &str) -> String {
    let get = || async {
        let dlq = scenario
            .dlqs()
            .get(&scenario.name)
            .await
            .expect("the ShareGroupDLQ");
        let condition = conditions::find(dlq.conditions(), condition).cloned();
        condition
            .map(|condition| (condition.reason, condition.message))
            .unwrap_or_default()
    };
    until(&format!("{condition}: {expected}"), get, |(reason, _)| {
        reason == expected
    })
    .await
    .1
}

/// Starts a scenario with six dead letters and all documented ACLs.
async fn with_all_acls(name: &str) -> (Scenario, SecuredKafka) {
    with_acls_except(name, |_| false).await
}

/// Starts a scenario with six dead letters and all documented ACLs except the withheld ones.
async fn with_acls_except(name: &str, withheld: impl Fn(&Acl) -> bool) -> (Scenario, SecuredKafka) {
    let (scenario, secured) = start_with_authorizer(name).await;
    for acl in scenario_acls(&scenario).iter().filter(|acl| !withheld(acl)) {
        acl.apply("allow", &scenario).await;
    }
    apply_dlq(&scenario, &secured, json!({})).await;
    scenario.until_dlq("Ready", "True").await;
    scenario.clients.produce(name, 6, 2).await;
    scenario.reject_until(6).await;
    (scenario, secured)
}

/// Finds the documented ACL for this operation and resource.
fn find_acl(scenario: &Scenario, resource: &str, name: &str, operation: &str) -> Acl {
    let acl = scenario_acls(scenario)
        .into_iter()
        .find(|acl| acl.resource == resource && acl.name == name && acl.operation == operation);
    acl.unwrap_or_else(|| panic!("{operation} on {resource} {name} is not in the list"))
}

#[test]
fn example_kafka_user_has_exactly_the_documented_acls() {
    let user: Value =
        serde_saphyr::from_str(&read_repo_file("manifests/examples/kafkauser.yaml")).expect("YAML");
    let parse = |acl: &Value| {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let spec = &acl["resource"];
        let name = if spec["type"] == "cluster" {
            "kafka-cluster".into()
        } else {
            text(&spec["name"])
        };
        let pattern = if spec["patternType"] == "prefix" {
            "PREFIXED"
        } else {
            "LITERAL"
        };
        let resource = screaming_snake_case(&text(&spec["type"]));
        let operations = acl["operations"].as_array().cloned().unwrap_or_default();
        let to_acl = move |operation: Value| {
            let operation = screaming_snake_case(&text(&operation));
            Acl {
                resource: resource.clone(),
                name: name.clone(),
                pattern,
                operation,
            }
        };
        operations.into_iter().map(to_acl).collect::<Vec<_>>()
    };
    let acls = user["spec"]["authorization"]["acls"]
        .as_array()
        .expect("ACLs");
    let granted: BTreeSet<_> = acls.iter().flat_map(parse).collect();
    assert_eq!(granted, BTreeSet::from_iter(documented_acls(SECTION)));
}

#[tokio::test]
async fn documented_acls_suffice_for_a_replay() {
    let name = "permissions-least";
    let (scenario, _secured) = with_all_acls(name).await;
    // Another team's group consumes a topic that Redrive's user may not describe.
    scenario
        .clients
        .create_topic("permissions-foreign", 1, json!({}))
        .await;
    scenario
        .clients
        .start_share_consumer("foreign", "foreign", "permissions-foreign", accept())
        .await;
    let admin = Admin::connect(&scenario.kafka.settings());
    let members = async || {
        admin
            .share_group("foreign")
            .await
            .expect("a response")
            .map(|group| group.members)
    };
    let is_assigned = |members: &Option<Vec<Member>>| {
        members
            .as_ref()
            .is_some_and(|all| all.iter().any(|member| !member.partitions.is_empty()))
    };
    until("the other group's assignment", members, is_assigned).await;
    scenario.start_consumer(accept()).await;
    scenario.create_replay("preview", json!({})).await;
    let preview = scenario.until_previewed("preview").await;
    assert!(
        preview.problems.iter().all(|problem| !problem.blocking),
        "{:?}",
        preview.problems
    );
    scenario
        .create_replay(
            "try",
            json!({"action": "Replay", "messagesPerSecond": 1000}),
        )
        .await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    scenario.assert_status_matches_kafka("try", &status).await;
    assert!(
        !scenario.operator.log().contains("not authorized"),
        "{}",
        scenario.operator.log()
    );
    let dlq = scenario.dlqs().get(name).await.expect("the ShareGroupDLQ");
    assert!(
        dlq.conditions()
            .iter()
            .all(|condition| condition.reason != "NotAuthorized"),
        "{:?}",
        dlq.conditions()
    );
}

#[tokio::test]
async fn hidden_broker_configs_only_warn() {
    let is_withheld = |acl: &Acl| acl.resource == "CLUSTER" && acl.operation == "DESCRIBE_CONFIGS";
    let (scenario, _secured) = with_acls_except("permissions-hosted", is_withheld).await;
    let message = until_reason(&scenario, conditions::DEGRADED, "BrokerConfigsHidden").await;
    assert!(
        message.contains("Grant it DescribeConfigs on the cluster"),
        "{message}"
    );
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay(
            "try",
            json!({"action": "Replay", "messagesPerSecond": 1000}),
        )
        .await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(reason, "AllSettled");
    let problems = status.preview.expect("a preview").problems;
    assert!(
        !problems
            .iter()
            .any(|problem| problem.is(ProblemKind::NotFenceable)),
        "{problems:?}"
    );
}

#[tokio::test]
async fn each_missing_queue_acl_is_reported() {
    let name = "permissions-dlq";
    let (scenario, secured) = with_all_acls(name).await;
    // Without Describe on a topic that its members read, Kafka does not describe a group.
    scenario.start_consumer(accept()).await;
    let unchanged = || json!({});
    // Each case has the denied ACL, a spec change that needs it, and a phrase of the expected
    // message.
    let table = [
        (
            "GROUP",
            "*",
            "DESCRIBE_CONFIGS",
            unchanged(),
            "Grant it DescribeConfigs and AlterConfigs on the group",
        ),
        (
            "GROUP",
            name,
            "ALTER_CONFIGS",
            json!({"copyRecords": true}),
            "Grant it AlterConfigs on group permissions-dlq",
        ),
        (
            "GROUP",
            name,
            "ALTER_CONFIGS",
            json!({"groupConfig": {"share.delivery.count.limit": "3"}}),
            "Grant it AlterConfigs on the group",
        ),
        (
            "TOPIC",
            "dlq.",
            "DESCRIBE",
            unchanged(),
            "Grant it Describe and DescribeConfigs on the topic",
        ),
        (
            "TOPIC",
            "dlq.",
            "DESCRIBE_CONFIGS",
            unchanged(),
            "Grant it Describe and DescribeConfigs on the topic",
        ),
        (
            "TOPIC",
            "dlq.",
            "ALTER_CONFIGS",
            json!({"topic": {"config": {"retention.ms": "86400000"}}}),
            "Grant it AlterConfigs on topic dlq.permissions-dlq",
        ),
    ];
    for (resource, resource_name, operation, change, phrase) in table {
        let acl = find_acl(&scenario, resource, resource_name, operation);
        acl.apply("deny", &scenario).await;
        apply_dlq(&scenario, &secured, change).await;
        let message = until_ready(&scenario, "NotAuthorized").await;
        assert!(
            message.contains(phrase),
            "{operation} on {resource}: {message}"
        );
        acl.restore(&scenario).await;
        until_ready(&scenario, "Ready").await;
    }
    // A group that cannot be described is still configured, and the object stays Ready.
    let table = [
        ("GROUP", "*", "Grant it Describe on group permissions-dlq"),
        ("TOPIC", name, "and on every topic that its members read"),
    ];
    for (resource, resource_name, phrase) in table {
        let acl = find_acl(&scenario, resource, resource_name, "DESCRIBE");
        acl.apply("deny", &scenario).await;
        let message = until_reason(&scenario, conditions::DEGRADED, "NotAuthorized").await;
        assert!(message.contains(phrase), "{resource}: {message}");
        until_ready(&scenario, "Ready").await;
        acl.restore(&scenario).await;
        // The group's source topics are visible again, so their retention is compared again.
        until_reason(&scenario, conditions::DEGRADED, "RetentionBelowSource").await;
    }
    let create = find_acl(&scenario, "TOPIC", "dlq.", "CREATE");
    create.apply("deny", &scenario).await;
    scenario
        .clients
        .request(
            "deleteTopic",
            json!({"topic": scenario.dead_letter_topic()}),
        )
        .await;
    let message = until_ready(&scenario, "NotAuthorized").await;
    assert!(
        message.contains("--operation Create --topic dlq.permissions-dlq"),
        "{message}"
    );
    create.restore(&scenario).await;
    until_ready(&scenario, "Ready").await;
}

/// Denies the ACL, checks that a new replay reports it, and restores the ACL.
async fn assert_replay_reports(
    scenario: &Scenario,
    replay: &str,
    acl: &Acl,
    expected: &str,
    phrase: &str,
) {
    acl.apply("deny", scenario).await;
    scenario
        .create_replay(
            replay,
            json!({"action": "Replay", "messagesPerSecond": 1000}),
        )
        .await;
    let is_reported =
        |status: &DLQReplayStatus| reason(status) == expected && message(status).contains(phrase);
    scenario
        .until_replay(replay, &format!("{expected}: {phrase}"), is_reported)
        .await;
    scenario
        .replays()
        .delete(replay, &Default::default())
        .await
        .expect("the delete succeeds");
    let gone = async || {
        scenario
            .replays()
            .get_opt(replay)
            .await
            .expect("a response")
            .is_none()
    };
    until("the object to be gone", gone, |gone| *gone).await;
    acl.restore(scenario).await;
    until_ready(scenario, "Ready").await;
}

#[tokio::test]
async fn each_missing_replay_acl_is_reported() {
    let name = "permissions-replay";
    // Without Create, the ledger is not created with the dead-letter topic, so the first replay has
    // to create it.
    let creates_ledger =
        |acl: &Acl| acl.name == Operator::ledger(name) && acl.operation == "CREATE";
    let (scenario, _secured) = with_acls_except(name, creates_ledger).await;
    scenario.start_consumer(accept()).await;
    let ledger = &scenario.ledger();
    let ledger_acl = |operation| find_acl(&scenario, "TOPIC", ledger, operation);
    let create = format!("Grant it Create on topic {ledger}");
    assert_replay_reports(
        &scenario,
        "ledger-create",
        &ledger_acl("CREATE"),
        "DLQNotReady",
        &create,
    )
    .await;
    let configs = "Grant DescribeConfigs on it";
    assert_replay_reports(
        &scenario,
        "ledger-configs",
        &ledger_acl("DESCRIBE_CONFIGS"),
        "DLQNotReady",
        configs,
    )
    .await;
    scenario
        .create_replay(
            "dismiss",
            json!({"action": "Dismiss", "selection": {"limit": 1}}),
        )
        .await;
    assert_eq!(scenario.until_finished("dismiss").await.0, "Dismissed");

    let dead_letters = scenario.dead_letter_topic();
    let fence = || "grant Write and Describe on its prefix".to_owned();
    let table = [
        (
            "ledger-describe",
            ("TOPIC", ledger.as_str(), "DESCRIBE"),
            "DLQNotReady",
            "may not describe the ledger".into(),
        ),
        (
            "ledger-read",
            ("TOPIC", ledger, "READ"),
            "DLQNotReady",
            format!("not authorized to read topic {ledger}"),
        ),
        (
            "letters-read",
            ("TOPIC", "dlq.", "READ"),
            "DLQNotReady",
            format!("not authorized to read topic {dead_letters}"),
        ),
        (
            "describe",
            ("TOPIC", name, "DESCRIBE"),
            "DLQNotReady",
            "and on every topic that its members read".into(),
        ),
        (
            "configs",
            ("TOPIC", name, "DESCRIBE_CONFIGS"),
            "Blocked",
            format!("grant DescribeConfigs on topic {name}"),
        ),
        (
            "read",
            ("TOPIC", name, "READ"),
            "Blocked",
            format!("grant Read on topic {name}"),
        ),
        (
            "write",
            ("TOPIC", name, "WRITE"),
            "Blocked",
            format!("grant Write on topic {name}"),
        ),
        (
            "record",
            ("TOPIC", ledger, "WRITE"),
            "Blocked",
            "not authorized to write to the ledger topic".into(),
        ),
        (
            "fence",
            ("TRANSACTIONAL_ID", "redrive.", "WRITE"),
            "Blocked",
            fence(),
        ),
        (
            "find",
            ("TRANSACTIONAL_ID", "redrive.", "DESCRIBE"),
            "Blocked",
            fence(),
        ),
    ];
    for (replay, (resource, resource_name, operation), expected, phrase) in table {
        assert_replay_reports(
            &scenario,
            replay,
            &find_acl(&scenario, resource, resource_name, operation),
            expected,
            &phrase,
        )
        .await;
    }
    assert_eq!(
        scenario.clients.read(name, "read_uncommitted").await.len(),
        6,
        "nothing is sent"
    );

    // An ACL that is revoked during a replay is also reported, and the replay resumes once it is
    // restored.
    let acl = find_acl(&scenario, "TOPIC", ledger, "WRITE");
    let spec = json!({"action": "Replay", "messagesPerSecond": 1, "onInterruption": "Resume"});
    scenario.create_replay("on", spec).await;
    scenario.until_sent("on", 1).await;
    acl.apply("deny", &scenario).await;
    let phrase = format!("no longer authorized to write to {ledger}");
    scenario
        .until_replay("on", "the missing ACL", |status| {
            message(status).contains(&phrase)
        })
        .await;
    acl.restore(&scenario).await;
    let (reason, status) = scenario.until_finished("on").await;
    let progress = status.progress.clone().unwrap_or_default();
    // One was dismissed above.
    assert_eq!(
        (progress.sent + progress.uncertain, progress.remaining),
        (5, 0),
        "{reason}: {}",
        message(&status)
    );
}

/// Kafka omits resources that the user may not describe. Redrive must not conclude that they do not
/// exist.
#[tokio::test]
async fn hidden_resources_are_reported_and_block_deletion() {
    let name = "permissions-hidden";
    let (scenario, _secured) = with_all_acls(name).await;
    let ledger = find_acl(&scenario, "TOPIC", &scenario.ledger(), "DESCRIBE");
    ledger.apply("deny", &scenario).await;
    let dlq = scenario
        .until_dlq("Degraded", "True")
        .await
        .status
        .unwrap_or_default();
    let warning = conditions::find(&dlq.conditions, "Degraded").expect("Degraded");
    assert_eq!(warning.reason, "NotAuthorized", "{}", warning.message);
    assert!(conditions::is_true(&dlq.conditions, "Ready"));
    ledger.restore(&scenario).await;
    scenario.until_dlq("Degraded", "False").await;

    let cluster = find_acl(&scenario, "CLUSTER", "kafka-cluster", "DESCRIBE");
    cluster.apply("deny", &scenario).await;
    let warning = until_reason(&scenario, conditions::DEGRADED, "NotAuthorized").await;
    assert!(
        warning.contains("cannot check whether the brokers are allowed to write dead letters"),
        "{warning}"
    );
    cluster.restore(&scenario).await;
    scenario.until_dlq("Degraded", "False").await;

    // The group's source topics are cached, so restart the operator to make it describe them again.
    scenario.operator.terminate();
    scenario.operator.until_exited().await;
    find_acl(&scenario, "TOPIC", name, "DESCRIBE")
        .apply("deny", &scenario)
        .await;
    let _second = Operator::start(name, &[]).await;
    let message = || until_ready(&scenario, "Ready");
    until(
        "the hidden source topic to be reported",
        message,
        |message| message.contains("No source topics were found"),
    )
    .await;

    let unseen = json!({
        "resource": "GROUP", "name": "permissions-unseen", "operation": "DESCRIBE_CONFIGS", "principal": format!("User:{USER}"),
    });
    scenario.clients.request("deny", unseen.clone()).await;
    let configs = json!({"errors.deadletterqueue.topic.name": "dlq.another"});
    scenario
        .clients
        .request(
            "alterConfigs",
            json!({"resource": "GROUP", "name": "permissions-unseen", "set": configs}),
        )
        .await;
    let delete = json!({
        "resource": "TOPIC", "name": "dlq.", "pattern": "PREFIXED", "operation": "DELETE", "principal": format!("User:{USER}"),
    });
    scenario.clients.request("allow", delete).await;
    let policy = Patch::Merge(json!({"spec": {"deletionPolicy": "Delete"}}));
    scenario
        .dlqs()
        .patch(name, &PatchParams::default(), &policy)
        .await
        .expect("the request is accepted");
    let dlq = || async { scenario.dlqs().get_opt(name).await.expect("a response") };
    let has_finalizer = |dlq: &Option<ShareGroupDLQ>| {
        dlq.as_ref()
            .is_some_and(|dlq| dlq.metadata.finalizers.is_some())
    };
    until("the finalizer", dlq, has_finalizer).await;
    scenario
        .dlqs()
        .delete(name, &Default::default())
        .await
        .expect("the delete succeeds");
    let message = until_ready(&scenario, "DeletionBlocked").await;
    assert!(
        message.contains("cannot read the configs of group permissions-unseen"),
        "{message}"
    );
    assert_eq!(scenario.dead_letters().await.len(), 6);
    scenario.clients.request("withdraw", unseen).await;
    until("the object to be gone", dlq, Option::is_none).await;
}

#[tokio::test]
async fn brokers_without_write_acl_are_reported() {
    let name = "permissions-brokers";
    let login = "org.apache.kafka.common.security.plain.PlainLoginModule required \
                 username=\"broker\" password=\"b\" user_broker=\"b\";";
    let properties = format!(
        "inter.broker.listener.name=AMONG\nsasl.mechanism.inter.broker.protocol=PLAIN\nsasl.\
         enabled.mechanisms=PLAIN\nlistener.name.among.plain.sasl.jaas.config={login}\nauthorizer.\
         class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\nsuper.users=User:\
         ANONYMOUS\n"
    );
    let listeners = &[("AMONG", "SASL_PLAINTEXT")];
    let kafka = Kafka::dedicated(KafkaOptions {
        listeners,
        properties,
        ..KafkaOptions::default()
    })
    .await;
    let acl = |resource: &str, resource_name: &str, operation: &str| json!({"resource": resource, "name": resource_name, "operation": operation, "principal": "User:broker"});
    kafka
        .clients()
        .request("allow", acl("CLUSTER", "kafka-cluster", "ALL"))
        .await;
    // The brokers need Describe to report a group's progress.
    kafka
        .clients()
        .request("allow", acl("TOPIC", "*", "DESCRIBE"))
        .await;
    let scenario = Scenario::start_on(kafka, name).await;
    scenario.apply_dlq(json!({})).await;
    let warning = until_reason(&scenario, conditions::DEGRADED, "BrokersNotAuthorized").await;
    let remedy =
        "--allow-principal 'User:broker' --operation Write --topic dlq.permissions-brokers";
    assert!(warning.contains(remedy), "{warning}");

    until_ready(&scenario, "BrokersNotAuthorized").await;

    // The warning is accurate: records that are rejected now are lost.
    scenario.clients.produce(name, 4, 2).await;
    scenario.start_consumer(reject()).await;
    let offsets = || {
        scenario
            .clients
            .request("shareOffsets", json!({"group": name}))
    };
    let is_settled = |offsets: &Value| {
        let partitions = offsets
            .as_array()
            .filter(|partitions| partitions.len() == 2);
        partitions
            .is_some_and(|partitions| partitions.iter().all(|partition| partition["lag"] == 0))
    };
    until("all records to be settled", offsets, is_settled).await;
    assert_eq!(scenario.dead_letters().await, []);
    let gaps = || scenario.events("DeadLettersLost");
    until("the gap", gaps, |notes| !notes.is_empty()).await;

    scenario
        .clients
        .request(
            "allow",
            acl("TOPIC", &scenario.dead_letter_topic(), "WRITE"),
        )
        .await;
    let warning = until_reason(&scenario, conditions::DEGRADED, "DeadLettersMissing").await;
    assert!(warning.contains("the brokers would not write"), "{warning}");
    scenario.clients.produce(name, 4, 2).await;
    until(
        "the dead letters",
        || scenario.dead_letters(),
        |dead_letters| dead_letters.len() == 4,
    )
    .await;

    // A missing Write ACL is also reported for brokers that have only ClusterAction.
    scenario
        .clients
        .request("allow", acl("CLUSTER", "kafka-cluster", "CLUSTER_ACTION"))
        .await;
    scenario
        .clients
        .request("withdraw", acl("CLUSTER", "kafka-cluster", "ALL"))
        .await;
    // A canary would look healthy while it loses messages.
    scenario
        .clients
        .request(
            "withdraw",
            acl("TOPIC", &scenario.dead_letter_topic(), "WRITE"),
        )
        .await;
    until_reason(&scenario, conditions::DEGRADED, "BrokersNotAuthorized").await;
    scenario.create_replay("blind", json!({})).await;
    let preview = scenario.until_previewed("blind").await;
    let lost = preview
        .problems
        .iter()
        .find(|problem| problem.is(ProblemKind::DeadLettersWouldBeLost));
    assert!(
        lost.is_some_and(|lost| lost.blocking
            && lost
                .message
                .contains("the brokers are not allowed to write to")),
        "{preview:?}"
    );
}
