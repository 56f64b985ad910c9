use super::*;
use crate::api::ProblemType;
use crate::controllers::replay::preview::observe::{GroupFacts, samples};
use crate::kafka::admin::TopicLookup;
use crate::kafka::config;
use crate::kafka::share_groups::{GroupKind, Reader};
use crate::scan::topics::TopicFacts;
use serde_json::Value;

/// The plan for a DLQReplay with that in its spec.
fn planned(more: &Value, observed: &Observed) -> Planned {
    let mut spec = json!({"dlqRef": {"name": "orders"}});
    more.as_object().into_iter().flatten().for_each(|(name, value)| spec[name] = value.clone());
    let spec: api::DLQReplaySpec = serde_json::from_value(spec).expect("a spec");
    let (group, now) = ("orders", Timestamp::UNIX_EPOCH);
    let asked = Asked { spec: &spec, group, now, earlier: None, renews: false, under_way: None };
    plan(&asked, observed).expect("a plan")
}

fn problem(planned: &Planned, of: ProblemType) -> Option<&Problem> {
    planned.preview.problems.iter().find(|problem| problem.type_ == of)
}

fn sets(letters: std::ops::Range<i64>) -> PartitionSets {
    PartitionSets::from([(0, letters.collect())])
}

#[test]
fn keys_that_may_not_be_looked_at_block_also_where_nothing_else_matches() {
    let rows = [(0, "Fail", true), (0, "Skip", true), (3, "Fail", true), (3, "Skip", false)];
    for (others, unsendable, blocks) in rows {
        let mut observed = samples::observed(&[("orders", 0..others)]);
        observed.topics.insert("closed".into(), samples::closed(samples::facts("closed", 0..100, &[])));
        observed.survey.closed.insert("closed".into(), 4);
        let planned = planned(&json!({"onUnsendable": unsendable}), &observed);
        let told = problem(&planned, ProblemType::NotAuthorized).expect("a missing right");
        assert_eq!((told.blocking, told.messages), (blocks, 4), "{others} others, {unsendable}");
        assert!(told.message.contains("grant Read on topic closed"), "{}", told.message);
        assert!(planned.skipped.is_empty() && !planned.preview.summary.contains("nothing to do"));
    }
}

#[test]
fn what_can_not_be_sent_is_left_out_of_a_replay_and_not_of_a_dismissal() {
    let mut observed = samples::observed(&[("orders", 0..5)]);
    // For two reasons, which do not add up.
    (observed.survey.too_large, observed.survey.keyless) = (sets(0..3), sets(0..3));
    let rows = [
        ("Replay", "Skip", sets(0..3), false),
        ("Dismiss", "Skip", PartitionSets::new(), false),
        ("Preview", "Fail", PartitionSets::new(), true),
    ];
    for (action, unsendable, skipped, is_offered) in rows {
        let planned = planned(&json!({"action": action, "onUnsendable": unsendable}), &observed);
        assert_eq!(planned.skipped, skipped, "{action}");
        let offer = "spec.onUnsendable: Skip would send the 2 that can be";
        assert_eq!(planned.preview.summary.contains(offer), is_offered, "{}", planned.preview.summary);
    }
    observed.survey.too_large = sets(0..5);
    assert!(!planned(&json!({}), &observed).preview.summary.contains("Skip"), "nothing would be left");
    observed.survey.too_large = sets(0..3);
    observed.unverifying_brokers = vec![1];
    assert!(!planned(&json!({}), &observed).preview.summary.contains("Skip"), "it would not be enough");
}

#[test]
fn other_readers_are_told_with_the_messages_of_the_topics_that_they_read() {
    let mut observed = samples::observed(&[("orders", 0..5), ("payments", 5..7)]);
    let (group, kind, topics) = ("analytics".into(), GroupKind::Consumer, ["payments".to_owned()].into());
    observed.readers.push(Reader { group, kind, members: 1, topics });
    let planned = planned(&json!({}), &observed);
    assert_eq!(problem(&planned, ProblemType::OtherReaders).map(|problem| problem.messages), Some(2));
}

#[test]
fn messages_of_a_topic_that_the_group_has_no_offsets_for_go_to_another_once_the_user_names_it() {
    let mut observed = samples::observed(&[("orders", 0..5)]);
    observed.groups.values_mut().for_each(|group| group.offsets.clear());
    observed.topics.insert("scratch".into(), samples::facts("scratch", 0..100, &[]));
    let (target, selection) = (json!({"topic": "scratch"}), json!({"sourceTopics": ["orders"]}));
    let rows = [
        (json!({"target": target}), true),
        (json!({"selection": selection}), true),
        (json!({"target": target, "selection": selection}), false),
    ];
    for (spec, is_unknown) in rows {
        let planned = planned(&spec, &observed);
        assert_eq!(problem(&planned, ProblemType::UnknownSource).is_some(), is_unknown, "{spec}");
    }
}

#[test]
fn a_missing_right_to_another_groups_dead_letter_topic_is_told_as_that() {
    let facts = || samples::facts("dlq.testers", 0..100, &[(config::CONSENT, "true")]);
    let hidden = TopicFacts { lookup: TopicLookup::NotAuthorized, configs: None, extents: BTreeMap::new() };
    let rows = [
        (facts(), "Canary", None),
        (hidden, "Canary", Some("grant Describe, DescribeConfigs and Read on topic dlq.testers")),
        (samples::closed(facts()), "AllAtOnce", Some("grant Read on topic dlq.testers")),
        (TopicFacts { configs: None, ..facts() }, "Canary", Some("grant DescribeConfigs on topic dlq.testers")),
        (TopicFacts { configs: None, ..facts() }, "AllAtOnce", None),
    ];
    for (topic, strategy, expected) in rows {
        let mut observed = samples::observed(&[("orders", 0..5)]);
        observed.topics.insert("scratch".into(), samples::facts("scratch", 0..100, &[]));
        let configs = samples::configs(&[(config::TOPIC_NAME, "dlq.testers"), (config::OFFSET_RESET, "earliest")]);
        let testers = GroupFacts { kind: Some(GroupKind::Share), configs, ..GroupFacts::default() };
        observed.groups.insert("testers".into(), testers);
        observed.failure_topics.insert("dlq.testers".into(), topic);
        let target = json!({"topic": "scratch", "groupId": "testers"});
        let planned = planned(&json!({"strategy": strategy, "target": target}), &observed);
        let told = problem(&planned, ProblemType::NotAuthorized).map(|problem| problem.message.as_str());
        assert_eq!(told.is_some(), expected.is_some(), "{strategy}: {told:?}");
        assert!(told.unwrap_or_default().contains(expected.unwrap_or_default()), "{strategy}: {told:?}");
        assert!(problem(&planned, ProblemType::DeadLettersWouldBeLost).is_none(), "{strategy}");
    }
}

#[test]
fn a_transaction_leaves_record_locks_to_any_share_group_of_the_target() {
    let most = |spec: &Value, observed: &Observed| planned(spec, observed).policy.most_in_partition;
    let (mut observed, elsewhere) = (samples::observed(&[("orders", 0..3)]), json!({"target": {"topic": "scratch"}}));
    assert_eq!((most(&json!({}), &observed), most(&elsewhere, &observed)), (Some(900), None));
    observed.readers.push(Reader {
        group: "idle".into(),
        kind: GroupKind::Share,
        members: 0,
        topics: ["scratch".into()].into(),
    });
    assert_eq!(most(&elsewhere, &observed), Some(900));
    assert_eq!([100, 4000].map(most_in_partition), [45, 900]);
}
