use super::*;
use crate::args::{Cli, Command};
use DeadLetterFormat::{Connect, Custom, Spring, Streams};
use clap::Parser;

fn plan(words: &str, groups: Value) -> Plan {
    let Some(Command::Create(args)) =
        Cli::parse_from(["redrive", "create"].into_iter().chain(words.split(' '))).command
    else {
        panic!("another command")
    };
    let discovered = DiscoverAnswer {
        cluster_id: "c1".into(),
        finds_originals: true,
        supports_share_group_dlq: true,
        topic_name_prefix: "dlq.".into(),
        groups: serde_json::from_value(groups).expect("groups"),
    };
    Planner {
        args: &args,
        namespace: "shop",
        template: &Template::default(),
        existing: &[],
        discovered: &discovered,
    }
    .plan()
}

#[test]
fn only_a_flag_sets_the_isolation_level() {
    for (words, kind, is_set) in [
        ("a", json!(null), false),
        ("a --read-committed", json!(null), true),
        ("a", json!("ShareGroupDLQ"), false),
        ("a --read-committed", json!("ShareGroupDLQ"), true),
    ] {
        let spec = &plan(words, json!([{"id": "a", "kind": kind}])).queues[0].manifest["spec"];
        let expected = is_set.then(|| json!({"share.isolation.level": "read_committed"}));
        assert_eq!(spec.get("groupConfig"), expected.as_ref(), "{words} {kind}");
        assert_eq!(spec["copyRecords"], true);
        assert_eq!(spec["topic"]["config"]["retention.ms"], "2592000000");
    }
}

#[test]
fn topic_shows_who_writes_the_dead_letters_of_a_share_group() {
    use QueueKind::{ConsumerGroupDLQ, ShareGroupDLQ};
    use redrive_api::dlq_query::TopicContent::*;
    for (words, name, content, kind) in [
        ("a", "a-dlt", DeadLetters(Spring), ConsumerGroupDLQ),
        ("a", "a-dlt", OtherOwner(Spring), ShareGroupDLQ),
        ("a", "a-dlt", Empty, ShareGroupDLQ),
        (
            "a --dead-letter-topic a-dlt",
            "a-dlt",
            Empty,
            ConsumerGroupDLQ,
        ),
        ("a --dead-letter-topic dlq.b", "dlq.b", Empty, ShareGroupDLQ),
        (
            "a --dead-letter-topic dlq.b",
            "dlq.b",
            Missing,
            ShareGroupDLQ,
        ),
        (
            "a --dead-letter-topic dlq.b",
            "dlq.b",
            DeadLetters(Spring),
            ConsumerGroupDLQ,
        ),
    ] {
        let topics = json!([{"name": name, "content": content}]);
        let plan = plan(
            words,
            json!([{"id": "a", "kind": ShareGroupDLQ, "topics": topics}]),
        );
        assert_eq!(
            Vec::from_iter(plan.queues.iter().map(NewQueue::kind)),
            [kind],
            "{words} {topics}"
        );
    }
}

#[test]
fn topic_without_the_prefix_is_refused() {
    assert!(
        plan(
            "a --dead-letter-topic a",
            json!([{"id": "a", "kind": "ShareGroupDLQ"}])
        )
        .queues
        .is_empty()
    );
}

#[test]
fn exact_id_gets_the_plain_name() {
    let plan = plan(
        "--all",
        json!([{"id": "A", "kind": "ShareGroupDLQ"}, {"id": "a", "kind": "ShareGroupDLQ"}]),
    );
    assert!(
        plan.queues
            .iter()
            .all(|queue| (queue.name == "a") == (queue.group == "a"))
    );
}

#[test]
fn configured_topic_is_never_replaced() {
    let groups = json!([{"id": "a", "kind": "ShareGroupDLQ", "configuredTopic": "dlq.legacy"}]);
    let spec = &plan("a", groups.clone()).queues[0].manifest["spec"];
    assert_eq!(
        (&spec["topic"]["name"], &spec["copyRecords"]),
        (&json!("dlq.legacy"), &json!(false))
    );
    assert!(
        spec["topic"]["config"].is_null(),
        "an existing topic keeps its retention"
    );
    for words in ["--all", "a --dead-letter-topic dlq.new"] {
        let plan = plan(words, groups.clone());
        assert_eq!((plan.queues.len(), plan.skipped.len()), (0, 1), "{words}");
    }
}

#[test]
fn hidden_group_is_not_taken_for_a_new_one() {
    assert!(
        plan("a", json!([{"id": "a", "error": "denied"}]))
            .queues
            .is_empty()
    );
}

#[test]
fn format_is_detected_or_given_but_never_guessed() {
    for (group, flags, content, expected) in [
        ("a", "", json!({"DeadLetters": "Streams"}), Some(Streams)),
        (
            "a",
            " --format spring",
            json!({"DeadLetters": "Streams"}),
            None,
        ),
        ("a", "", json!("Empty"), Some(Custom)),
        ("a", " --format spring", json!("Empty"), Some(Spring)),
        ("a", " --format spring", json!("Missing"), Some(Spring)),
        ("a", " --format spring", json!("Unknown"), None),
        ("a", "", json!("BrokerDeadLetters"), None),
        ("connect-a", "", json!("Unknown"), Some(Connect)),
        ("connect-a", "", json!("Missing"), None),
        ("connect-a", " --format connect", json!("Input"), None),
    ] {
        let groups = json!([{"id": group, "kind": "ConsumerGroupDLQ", "topics": [{"name": "t", "content": content}]}]);
        let plan = plan(&format!("{group} --dead-letter-topic t{flags}"), groups);
        assert_eq!(
            plan.queues.first().map(|queue| queue.settings),
            expected.map(Settings::Consumer),
            "{content}{flags}"
        );
        assert_eq!(plan.skipped.len(), usize::from(expected.is_none()));
    }
}

#[test]
fn all_covers_only_the_owner_of_a_topic() {
    let group = |id, content| json!({"id": id, "kind": "ConsumerGroupDLQ", "topics": [{"name": "t-dlt", "content": content}]});
    let plan = plan(
        "--all",
        json!([
            group("a", json!({"DeadLetters": "Spring"})),
            group("b", json!({"OtherOwner": "Spring"}))
        ]),
    );
    assert_eq!(
        Vec::from_iter(plan.queues.iter().map(|queue| queue.name.as_str())),
        ["a"]
    );
    assert_eq!(plan.without_topic, ["b"]);
}
