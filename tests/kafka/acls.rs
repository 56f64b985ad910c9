//! The least rights in Kafka, as docs/how-to/connections.md lists them: with exactly these the main job is done, and each one that
//! is missing is told.

use crate::support::apply::with;
use crate::support::secured::{PASSWORD, Secured, USER};
use crate::support::{Cluster, Kafka, Operator, Options, Story, accept, message, reason, reject, until};
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use kube::api::{Patch, PatchParams};
use redrive::api::{DLQReplayStatus, ProblemType, ShareGroupDLQ, conditions};
use redrive::kafka::admin::Admin;
use redrive::kafka::share_groups::Member;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::path::Path;

/// An operation that the least rights allow on a resource, in the words of Kafka's classes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Right {
    resource: String,
    name: String,
    pattern: &'static str,
    operation: String,
}

/// `DescribeConfigs` as `DESCRIBE_CONFIGS`.
fn screaming(camel: &str) -> String {
    let letter = |letter: char| if letter.is_uppercase() { format!("_{letter}") } else { letter.to_string() };
    camel.chars().map(letter).collect::<String>().trim_start_matches('_').to_uppercase()
}

fn page(path: &str) -> String {
    std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(path)).expect("a page")
}

/// What the commands of the documentation grant, for a group and a topic `orders`.
fn documented() -> Vec<Right> {
    let page = page("docs/how-to/connections.md");
    page.lines().filter_map(|line| line.strip_prefix("acls --")).flat_map(granted).collect()
}

/// `topic dlq. --resource-pattern-type prefixed --operation Create --operation Read`
fn granted(command: &str) -> Vec<Right> {
    let mut options = command.split(" --").map(|option| option.split_once(' ').unwrap_or((option, "")));
    let (kind, name) = options.next().expect("a resource");
    let resource = kind.replace('-', "_").to_uppercase();
    let name = if kind == "cluster" { "kafka-cluster" } else { name.trim_matches('\'') };
    let pattern = if command.contains("prefixed") { "PREFIXED" } else { "LITERAL" };
    let right = |operation| Right { resource: resource.clone(), name: name.into(), pattern, operation };
    options.filter(|(option, _)| *option == "operation").map(|(_, operation)| right(screaming(operation))).collect()
}

async fn begin(name: &str) -> (Story, Secured) {
    let properties =
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\nsuper.users=User:ANONYMOUS\n";
    let secured = Secured::start(properties).await;
    let story = Story::begin_on(secured.kafka, name).await;
    let api: Api<Secret> = Api::namespaced(Cluster::shared().await.client().await, name);
    for (name, data) in
        [("ca", json!({"ca.crt": secured.ca})), ("user", json!({"username": USER, "password": PASSWORD}))]
    {
        let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": data});
        api.patch(name, &PatchParams::apply("test").force(), &Patch::Apply(secret)).await.expect("the Secret is taken");
    }
    (story, secured)
}

/// The same for the story's own group, source topic and ledger.
fn rights(story: &Story) -> Vec<Right> {
    let own = |mut right: Right| {
        right.name = match right.name.as_str() {
            "orders" => story.name.clone(),
            "redrive.ledger" => story.ledger(),
            other => other.into(),
        };
        right
    };
    documented().into_iter().map(own).collect()
}

impl Right {
    /// `verb`: allow, deny or withdraw.
    async fn is(&self, verb: &str, story: &Story) {
        let Self { resource, name, pattern, operation } = self;
        let principal = format!("User:{USER}");
        let acl = json!({"resource": resource, "name": name, "pattern": pattern, "operation": operation, "principal": principal});
        story.clients.ask(verb, acl).await;
    }

    async fn is_given_back(&self, story: &Story) {
        self.is("withdraw", story).await;
        self.is("allow", story).await;
    }
}

async fn dlq(story: &Story, secured: &Secured, more: Value) {
    let kafka = json!({
        "bootstrapServers": secured.address("SCRAM"),
        "tls": {"caSecret": {"name": "ca"}},
        "sasl": {"mechanism": "SCRAM-SHA-512", "secret": {"name": "user"}},
    });
    story.apply_dlq(with(&json!({"kafka": kafka}), more)).await;
}

/// Message of Ready once its reason is as expected.
async fn until_ready(story: &Story, expected: &str) -> String {
    until_told(story, conditions::READY, expected).await
}

/// The same of any condition of the ShareGroupDLQ.
async fn until_told(story: &Story, condition: &str, expected: &str) -> String {
    let look = || async {
        let dlq = story.dlqs().get(&story.name).await.expect("the ShareGroupDLQ");
        let found = conditions::find(dlq.conditions(), condition).cloned();
        found.map(|found| (found.reason, found.message)).unwrap_or_default()
    };
    until(&format!("{condition}: {expected}"), look, |(reason, _)| reason == expected).await.1
}

/// A story with a few dead letters and all rights.
async fn with_all(name: &str) -> (Story, Secured) {
    with_all_but(name, |_| false).await
}

/// The same, where some rights are still to be given.
async fn with_all_but(name: &str, withheld: impl Fn(&Right) -> bool) -> (Story, Secured) {
    let (story, secured) = begin(name).await;
    for right in rights(&story).iter().filter(|right| !withheld(right)) {
        right.is("allow", &story).await;
    }
    dlq(&story, &secured, json!({})).await;
    story.until_dlq("Ready", "True").await;
    story.clients.produce(name, 6, 2).await;
    story.reject_until(6).await;
    (story, secured)
}

/// The right to that operation on that resource, of those in the list.
fn right(story: &Story, resource: &str, name: &str, operation: &str) -> Right {
    let found = rights(story)
        .into_iter()
        .find(|right| right.resource == resource && right.name == name && right.operation == operation);
    found.unwrap_or_else(|| panic!("{operation} on {resource} {name} is not in the list"))
}

#[test]
fn the_kafka_user_of_the_examples_has_exactly_the_rights_that_are_documented() {
    let user: Value = serde_saphyr::from_str(&page("manifests/examples/kafkauser.yaml")).expect("YAML");
    let of = |acl: &Value| {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let of = &acl["resource"];
        let name = if of["type"] == "cluster" { "kafka-cluster".into() } else { text(&of["name"]) };
        let pattern = if of["patternType"] == "prefix" { "PREFIXED" } else { "LITERAL" };
        let resource = screaming(&text(&of["type"]));
        let operations = acl["operations"].as_array().cloned().unwrap_or_default();
        let right = move |operation: Value| {
            let operation = screaming(&text(&operation));
            Right { resource: resource.clone(), name: name.clone(), pattern, operation }
        };
        operations.into_iter().map(right).collect::<Vec<_>>()
    };
    let acls = user["spec"]["authorization"]["acls"].as_array().expect("ACLs");
    let (given, documented): (BTreeSet<_>, BTreeSet<_>) =
        (acls.iter().flat_map(of).collect(), documented().into_iter().collect());
    assert!(documented.len() >= 20, "{documented:?}");
    assert_eq!(given, documented);
}

#[tokio::test]
async fn with_exactly_the_rights_that_are_documented_the_main_job_is_done_whatever_else_is_on_the_cluster() {
    let name = "permissions-least";
    let (story, _secured) = with_all(name).await;
    // Another team's group, at work on a topic that Redrive's user may not even see.
    story.clients.create_topic("permissions-foreign", 1, json!({})).await;
    story.clients.start_share_consumer("foreign", "foreign", "permissions-foreign", accept()).await;
    let admin = Admin::connect(&story.kafka.settings());
    let members = async || admin.share_group("foreign").await.expect("an answer").map(|group| group.members);
    let is_at_work = |members: &Option<Vec<Member>>| {
        members.as_ref().is_some_and(|all| all.iter().any(|member| !member.partitions.is_empty()))
    };
    until("a foreign group at work", members, is_at_work).await;
    story.start_consumer(accept()).await;
    story.create_replay("look", json!({})).await;
    let preview = story.previewed("look").await;
    assert!(preview.problems.iter().all(|problem| !problem.blocking), "{:?}", preview.problems);
    story.create_replay("try", json!({"action": "Replay", "messagesPerSecond": 1000})).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    story.is_told_truly("try", &status).await;
    assert!(!story.operator.log().contains("not authorized"), "{}", story.operator.log());
}

#[tokio::test]
async fn each_right_that_the_dead_letter_topic_needs_is_told_where_it_is_missing() {
    let name = "permissions-dlq";
    let (story, secured) = with_all(name).await;
    // Without Describe on a topic that its members read, Kafka does not describe a group.
    story.start_consumer(accept()).await;
    let same = || json!({});
    // What is missing, what is asked for meanwhile, and a part of what is told.
    let table = [
        ("CLUSTER", "kafka-cluster", "DESCRIBE_CONFIGS", same(), "Grant it DescribeConfigs on the cluster"),
        ("GROUP", "*", "DESCRIBE_CONFIGS", same(), "Grant it DescribeConfigs and AlterConfigs on the group"),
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
        ("TOPIC", "dlq.", "DESCRIBE", same(), "Grant it Describe and DescribeConfigs on the topic"),
        ("TOPIC", "dlq.", "DESCRIBE_CONFIGS", same(), "Grant it Describe and DescribeConfigs on the topic"),
        (
            "TOPIC",
            "dlq.",
            "ALTER_CONFIGS",
            json!({"topic": {"config": {"retention.ms": "86400000"}}}),
            "Grant it AlterConfigs on topic dlq.permissions-dlq",
        ),
    ];
    for (resource, of, operation, change, told) in table {
        let right = right(&story, resource, of, operation);
        right.is("deny", &story).await;
        dlq(&story, &secured, change).await;
        let message = until_ready(&story, "NotAuthorized").await;
        assert!(message.contains(told), "{operation} on {resource}: {message}");
        right.is_given_back(&story).await;
        until_ready(&story, "Ready").await;
    }
    // A group that may not be looked at is pointed to its topic all the same, and that is kept in order.
    let table = [
        ("GROUP", "*", "Grant it Describe on group permissions-dlq"),
        ("TOPIC", name, "and on every topic that its members read"),
    ];
    for (resource, of, told) in table {
        let right = right(&story, resource, of, "DESCRIBE");
        right.is("deny", &story).await;
        let message = until_told(&story, conditions::DEGRADED, "NotAuthorized").await;
        assert!(message.contains(told), "{resource}: {message}");
        until_ready(&story, "Ready").await;
        right.is_given_back(&story).await;
        // Then it is known again what the group reads, and compared.
        until_told(&story, conditions::DEGRADED, "RetentionBelowSource").await;
    }
    let create = right(&story, "TOPIC", "dlq.", "CREATE");
    create.is("deny", &story).await;
    story.clients.ask("deleteTopic", json!({"topic": story.dead_letter_topic()})).await;
    let message = until_ready(&story, "NotAuthorized").await;
    assert!(message.contains("--operation Create --topic dlq.permissions-dlq"), "{message}");
    create.is_given_back(&story).await;
    until_ready(&story, "Ready").await;
}

/// A replay is asked for without the right, and told so.
async fn is_told(story: &Story, replay: &str, right: &Right, expected: &str, told: &str) {
    right.is("deny", story).await;
    story.create_replay(replay, json!({"action": "Replay", "messagesPerSecond": 1000})).await;
    let is_told = |status: &DLQReplayStatus| reason(status) == expected && message(status).contains(told);
    story.until_replay(replay, &format!("{expected}: {told}"), is_told).await;
    story.replays().delete(replay, &Default::default()).await.expect("it can be deleted");
    let gone = async || story.replays().get_opt(replay).await.expect("an answer").is_none();
    until("that it is gone", gone, |gone| *gone).await;
    right.is_given_back(story).await;
    until_ready(story, "Ready").await;
}

#[tokio::test]
async fn each_right_that_a_replay_needs_is_told_where_it_is_missing_and_nothing_is_sent() {
    let name = "permissions-replay";
    // The ledger is made with the first dead-letter topic where that is allowed, else by the first replay.
    let makes_ledger = |right: &Right| right.name == Operator::ledger(name) && right.operation == "CREATE";
    let (story, _secured) = with_all_but(name, makes_ledger).await;
    story.start_consumer(accept()).await;
    let ledger = &story.ledger();
    let of_ledger = |operation| right(&story, "TOPIC", ledger, operation);
    let create = format!("Grant it Create on topic {ledger}");
    is_told(&story, "ledger-create", &of_ledger("CREATE"), "DLQNotReady", &create).await;
    let configs = "Grant DescribeConfigs on it";
    is_told(&story, "ledger-configs", &of_ledger("DESCRIBE_CONFIGS"), "DLQNotReady", configs).await;
    story.create_replay("dismiss", json!({"action": "Dismiss", "selection": {"limit": 1}})).await;
    assert_eq!(story.finished("dismiss").await.0, "Dismissed");

    let dead_letters = story.dead_letter_topic();
    let fence = || "grant Write and Describe on transactional ids".to_owned();
    let table = [
        (
            "ledger-describe",
            ("TOPIC", ledger.as_str(), "DESCRIBE"),
            "DLQNotReady",
            "may not describe the ledger".into(),
        ),
        ("ledger-read", ("TOPIC", ledger, "READ"), "DLQNotReady", format!("may not read the topic {ledger}")),
        ("letters-read", ("TOPIC", "dlq.", "READ"), "DLQNotReady", format!("may not read the topic {dead_letters}")),
        ("describe", ("TOPIC", name, "DESCRIBE"), "DLQNotReady", "and on every topic that its members read".into()),
        ("configs", ("TOPIC", name, "DESCRIBE_CONFIGS"), "Blocked", format!("grant DescribeConfigs on topic {name}")),
        ("read", ("TOPIC", name, "READ"), "Blocked", format!("grant Read on topic {name}")),
        ("write", ("TOPIC", name, "WRITE"), "Blocked", format!("grant Write on topic {name}")),
        ("record", ("TOPIC", ledger, "WRITE"), "Blocked", "no right to write to the ledger topic".into()),
        ("fence", ("TRANSACTIONAL_ID", "redrive.", "WRITE"), "Blocked", fence()),
        ("find", ("TRANSACTIONAL_ID", "redrive.", "DESCRIBE"), "Blocked", fence()),
    ];
    for (replay, (resource, of, operation), expected, told) in table {
        is_told(&story, replay, &right(&story, resource, of, operation), expected, &told).await;
    }
    assert_eq!(story.clients.read(name, "read_uncommitted").await.len(), 6, "nothing is sent");

    // Taken away on the way, it is named too, and the replay goes on once it is back.
    let right = right(&story, "TOPIC", ledger, "WRITE");
    let spec = json!({"action": "Replay", "messagesPerSecond": 1, "onInterruption": "Resume"});
    story.create_replay("on", spec).await;
    story.until_sent("on", 1).await;
    right.is("deny", &story).await;
    let named = format!("no right to write to {ledger} any more");
    story.until_replay("on", "the missing right", |status| message(status).contains(&named)).await;
    right.is_given_back(&story).await;
    let (reason, status) = story.finished("on").await;
    let told = status.progress.clone().unwrap_or_default();
    // One was dismissed above.
    assert_eq!((told.sent + told.uncertain, told.remaining), (5, 0), "{reason}: {}", message(&status));
}

/// Kafka leaves out what may not be described, or does not say whether it exists: that is not taken for an answer.
#[tokio::test]
async fn what_may_not_be_looked_at_is_told_as_that_and_nothing_is_deleted_for_it() {
    let name = "permissions-hidden";
    let (story, _secured) = with_all(name).await;
    let ledger = right(&story, "TOPIC", &story.ledger(), "DESCRIBE");
    ledger.is("deny", &story).await;
    let dlq = story.until_dlq("Degraded", "True").await.status.unwrap_or_default();
    let warning = conditions::find(&dlq.conditions, "Degraded").expect("Degraded");
    assert_eq!(warning.reason, "NotAuthorized", "{}", warning.message);
    assert!(conditions::is_true(&dlq.conditions, "Ready"));
    ledger.is_given_back(&story).await;
    story.until_dlq("Degraded", "False").await;

    let cluster = right(&story, "CLUSTER", "kafka-cluster", "DESCRIBE");
    cluster.is("deny", &story).await;
    let told = until_told(&story, conditions::DEGRADED, "NotAuthorized").await;
    assert!(told.contains("whether the brokers themselves may write dead letters is not known"), "{told}");
    cluster.is_given_back(&story).await;
    story.until_dlq("Degraded", "False").await;

    // What the group reads is remembered for a while: another process has to ask.
    story.operator.terminate();
    story.operator.ended().await;
    right(&story, "TOPIC", name, "DESCRIBE").is("deny", &story).await;
    let _second = Operator::start(name, &[]).await;
    let message = || until_ready(&story, "Ready");
    until("that the source is hidden", message, |message| message.contains("No topic is seen that")).await;

    let unseen = json!({
        "resource": "GROUP", "name": "permissions-unseen", "operation": "DESCRIBE_CONFIGS", "principal": format!("User:{USER}"),
    });
    story.clients.ask("deny", unseen.clone()).await;
    let points = json!({"errors.deadletterqueue.topic.name": "dlq.another"});
    story.clients.ask("alterConfigs", json!({"resource": "GROUP", "name": "permissions-unseen", "set": points})).await;
    let delete = json!({
        "resource": "TOPIC", "name": "dlq.", "pattern": "PREFIXED", "operation": "DELETE", "principal": format!("User:{USER}"),
    });
    story.clients.ask("allow", delete).await;
    let policy = Patch::Merge(json!({"spec": {"deletionPolicy": "Delete"}}));
    story.dlqs().patch(name, &PatchParams::default(), &policy).await.expect("it is taken");
    let dlq = || async { story.dlqs().get_opt(name).await.expect("an answer") };
    let is_held = |dlq: &Option<ShareGroupDLQ>| dlq.as_ref().is_some_and(|dlq| dlq.metadata.finalizers.is_some());
    until("the finalizer", dlq, is_held).await;
    story.dlqs().delete(name, &Default::default()).await.expect("it can be deleted");
    let message = until_ready(&story, "DeletionBlocked").await;
    assert!(message.contains("the configs of group permissions-unseen can't be read"), "{message}");
    assert_eq!(story.dead_letters().await.len(), 6);
    story.clients.ask("withdraw", unseen).await;
    until("that it is gone", dlq, Option::is_none).await;
}

#[tokio::test]
async fn brokers_that_may_not_write_to_the_dead_letter_topic_are_told_before_they_lose_dead_letters() {
    let name = "permissions-brokers";
    let login = "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"broker\" password=\"b\" user_broker=\"b\";";
    let properties = format!(
        "inter.broker.listener.name=AMONG\nsasl.mechanism.inter.broker.protocol=PLAIN\nsasl.enabled.mechanisms=PLAIN\n\
         listener.name.among.plain.sasl.jaas.config={login}\n\
         authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\nsuper.users=User:ANONYMOUS\n"
    );
    let listeners = &[("AMONG", "SASL_PLAINTEXT")];
    let kafka = Kafka::own(Options { listeners, properties, ..Options::default() }).await;
    let right = |resource: &str, of: &str, operation: &str| json!({"resource": resource, "name": of, "operation": operation, "principal": "User:broker"});
    kafka.clients().ask("allow", right("CLUSTER", "kafka-cluster", "ALL")).await;
    // Without it they can't tell how far a group has got.
    kafka.clients().ask("allow", right("TOPIC", "*", "DESCRIBE")).await;
    let story = Story::begin_on(kafka, name).await;
    story.apply_dlq(json!({})).await;
    let told = until_told(&story, conditions::DEGRADED, "BrokersNotAuthorized").await;
    let way_out = "--allow-principal 'User:broker' --operation Write --topic dlq.permissions-brokers";
    assert!(told.contains(way_out), "{told}");

    until_ready(&story, "BrokersNotAuthorized").await;

    // It is true: what is rejected now is lost.
    story.clients.produce(name, 4, 2).await;
    story.start_consumer(reject()).await;
    let offsets = || story.clients.ask("shareOffsets", json!({"group": name}));
    let is_done = |offsets: &Value| {
        let all = offsets.as_array().filter(|all| all.len() == 2);
        all.is_some_and(|all| all.iter().all(|one| one["lag"] == 0))
    };
    until("that all are settled", offsets, is_done).await;
    assert_eq!(story.dead_letters().await, []);

    story.clients.ask("allow", right("TOPIC", &story.dead_letter_topic(), "WRITE")).await;
    until_told(&story, conditions::DEGRADED, "NoWarnings").await;
    story.clients.produce(name, 4, 2).await;
    until("the dead letters", || story.dead_letters(), |letters| letters.len() == 4).await;

    // The same where they are given ClusterAction alone.
    story.clients.ask("allow", right("CLUSTER", "kafka-cluster", "CLUSTER_ACTION")).await;
    story.clients.ask("withdraw", right("CLUSTER", "kafka-cluster", "ALL")).await;
    // A canary would look healthy while it loses messages.
    story.clients.ask("withdraw", right("TOPIC", &story.dead_letter_topic(), "WRITE")).await;
    until_told(&story, conditions::DEGRADED, "BrokersNotAuthorized").await;
    story.create_replay("blind", json!({})).await;
    let preview = story.previewed("blind").await;
    let lost = preview.problems.iter().find(|problem| problem.type_ == ProblemType::DeadLettersWouldBeLost);
    assert!(
        lost.is_some_and(|lost| lost.blocking && lost.message.contains("the brokers may not write to")),
        "{preview:?}"
    );
}
