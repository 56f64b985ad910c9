//! The rules, as a table: what is changed in an orderly world, and the plan and conditions that follow.

mod states;
mod strimzi_topic;
mod warnings;

use self::states::ROWS;
use super::fixtures::*;
use super::*;
use crate::api::conditions::{self, ConditionStatus};
use crate::api::{CreatePolicy, Provisioner, TopicOrigin};
use crate::controllers::share_group_dlq::apply::error::ApplyError;
use crate::controllers::share_group_dlq::observe::snapshot::{Mark, Recent};
use crate::controllers::share_group_dlq::strimzi::client::KafkaTopicError;
use crate::kafka::TopicId;
use crate::kafka::admin::{AdminError, Partition, Refusal, Topic};
use crate::kafka::config;
use crate::kafka::share_groups::GroupKind;
use std::sync::Arc;

fn rows() -> impl Iterator<Item = &'static Row> {
    ROWS.iter().chain(strimzi_topic::ROWS)
}

type World = (ShareGroupDLQ, Observed);

/// What a row expects: Ready's reason, the actions by name, whether it is Stalled, and a word of the message.
struct Row {
    name: &'static str,
    change: fn(&mut ShareGroupDLQ, &mut Seen),
    reason: Reason,
    actions: &'static [&'static str],
    stalled: bool,
    tells: &'static str,
}

fn world(change: fn(&mut ShareGroupDLQ, &mut Seen)) -> World {
    let (mut object, mut seen) = (object(), seen());
    change(&mut object, &mut seen);
    (object, observed(seen))
}

fn named(actions: &[Action]) -> Vec<&'static str> {
    let name = |action: &Action| match action {
        Action::CreateTopic(_) => "create",
        Action::GrowPartitions { .. } => "grow",
        Action::AlterTopic { drift: false, .. } => "topic",
        Action::AlterTopic { drift: true, .. } => "topic drift",
        Action::AlterGroup { drift: false, .. } => "group",
        Action::AlterGroup { drift: true, .. } => "group drift",
        Action::DeleteTopic { .. } => "delete",
        Action::ApplyKafkaTopic(of) if of.uid.is_none() => "make KafkaTopic",
        Action::ApplyKafkaTopic(of) if of.drift => "KafkaTopic drift",
        Action::ApplyKafkaTopic(_) => "KafkaTopic",
        Action::DeleteKafkaTopic { .. } => "delete KafkaTopic",
        Action::OwnTopic { .. } => "own",
    };
    actions.iter().map(name).collect()
}

fn status_of(plan: &Plan, type_: &str) -> Option<ConditionStatus> {
    plan.verdict.conditions().iter().find(|told| told.type_ == type_).map(|told| told.status)
}

fn missing(seen: &mut Seen) {
    (seen.topic, seen.topic_configs, seen.backlog) = (TopicLookup::Missing, None, None);
}

fn willing(seen: &mut Seen) {
    Arc::make_mut(&mut seen.cluster).brokers.values_mut().for_each(|broker| broker.auto_create = true);
}

fn refusal() -> Refusal {
    Refusal { code: 29, message: String::new() }
}

/// The topic as one that Redrive made, reported before.
fn ours(object: &mut ShareGroupDLQ) {
    let status = object.status.get_or_insert_default();
    let (id, origin) = (Some(TOPIC_ID.to_string()), Some(TopicOrigin::Created));
    status.topic = Some(TopicStatus { name: "dlq.orders".into(), id, origin, ..Default::default() });
}

/// All was in order for the present spec.
fn was_ready(object: &mut ShareGroupDLQ) {
    let (now, generation) = (crate::api::Time(jiff::Timestamp::UNIX_EPOCH), object.metadata.generation);
    let conditions = &mut object.status.get_or_insert_default().conditions;
    for type_ in [conditions::TOPIC_READY, conditions::GROUP_CONFIGURED, conditions::READY] {
        conditions::set(conditions, type_, ConditionStatus::True, "Enforced", "", generation, &now);
    }
}

fn with_replicas(seen: &mut Seen, replicas: &[i32]) {
    let partition = |partition: Partition| Partition { replicas: replicas.to_vec(), ..partition };
    let partitions = topic().partitions.into_iter().map(partition).collect();
    seen.topic = TopicLookup::Found(Topic { partitions, ..topic() });
}

/// The second partition lacks that, and the topic asks for so many replicas in sync.
fn with_weak_partition(seen: &mut Seen, weak: fn(&mut Partition), in_sync: &str) {
    let mut of = topic();
    weak(&mut of.partitions[1]);
    seen.topic = TopicLookup::Found(of);
    seen.topic_configs = Some(Ok(configs(&[(config::CONSENT, "true"), (config::IN_SYNC, in_sync)])));
}

/// Ours is gone, another of its name is there, and the spec asks for more than that has.
fn replaced(object: &mut ShareGroupDLQ, seen: &mut Seen, set: &[(&str, &str)]) {
    ours(object);
    willing(seen);
    object.spec.topic.config.insert("retention.ms".into(), "1000".into());
    seen.topic = TopicLookup::Found(Topic { id: TopicId::from_u128(0xd2), ..topic() });
    seen.topic_configs = Some(Ok(configs(set)));
}

fn without_consent(seen: &mut Seen) {
    seen.topic_configs = Some(Ok(configs(&[(config::CONSENT, "false")])));
}

fn drifted(seen: &mut Seen) {
    seen.group_configs = Ok(configs(&[(config::TOPIC_NAME, ""), (config::COPY, "false")]));
}

#[test]
fn each_state_has_its_reason_actions_and_way_out() {
    for row in rows() {
        let (object, observed) = world(row.change);
        let plan = plan(&object, &observed);
        let ready = plan.verdict.ready();
        assert_eq!((ready.reason, named(&plan.actions).as_slice()), (row.reason, row.actions), "{}", row.name);
        assert!(ready.message.contains(row.tells), "{}: {:?} does not tell {:?}", row.name, ready.message, row.tells);
        let stalled = ConditionStatus::from(row.stalled);
        assert_eq!(status_of(&plan, conditions::STALLED), Some(stalled), "{}", row.name);
    }
}

#[test]
fn ready_and_kstatus_never_contradict() {
    for row in rows() {
        let (object, observed) = world(row.change);
        let plan = plan(&object, &observed);
        let is = |type_| status_of(&plan, type_) == Some(ConditionStatus::True);
        let ways = [conditions::READY, conditions::STALLED, conditions::RECONCILING].map(is);
        let rests = object.spec.suspend && !is(conditions::READY);
        assert_eq!(ways.iter().filter(|way| **way).count(), usize::from(!rests), "{}: {ways:?}", row.name);
    }
}

#[test]
fn a_group_is_pointed_only_to_a_topic_that_was_seen_ready() {
    for row in rows() {
        let (object, observed) = world(row.change);
        let plan = plan(&object, &observed);
        let ready = status_of(&plan, conditions::TOPIC_READY) == Some(ConditionStatus::True);
        let points = plan.actions.iter().any(Action::concerns_group);
        assert!(ready || !points, "{}", row.name);
    }
}

#[test]
fn a_suspended_object_is_never_changed() {
    for row in rows() {
        let (mut object, observed) = world(row.change);
        object.spec.suspend = true;
        let plan = plan(&object, &observed);
        assert_eq!(named(&plan.actions), [""; 0], "{}", row.name);
        assert_eq!(status_of(&plan, conditions::SUSPENDED), Some(ConditionStatus::True), "{}", row.name);
        assert_ne!(plan.next, Next::Soon, "{}", row.name);
    }
}

#[test]
fn what_was_changed_a_moment_ago_is_looked_at_again_not_changed_again() {
    for row in rows() {
        let (object, mut observed) = world(row.change);
        observed.recent = Recent { topic: true, group: true, ..Recent::default() };
        assert_eq!(named(&plan(&object, &observed).actions), [""; 0], "{}", row.name);
    }
}

#[test]
fn a_new_topic_does_not_hold_up_the_group() {
    let (object, mut observed) = world(|_, seen| drifted(seen));
    observed.recent.topic = true;
    assert_eq!(named(&plan(&object, &observed).actions), ["group"]);
}

#[test]
fn what_is_refused_of_the_topic_does_not_hold_up_a_group_that_others_changed() {
    let (object, observed) = world(|object, seen| {
        was_ready(object);
        ours(object);
        drifted(seen);
        object.spec.topic.partitions = Some(6);
    });
    assert_eq!(named(&plan(&object, &observed).actions), ["group drift", "grow"]);
}

#[test]
fn brokers_that_are_away_do_not_hold_up_a_group_that_others_changed() {
    let (object, observed) = world(|object, seen| {
        was_ready(object);
        drifted(seen);
        with_weak_partition(seen, |partition| partition.leader = None, "1");
    });
    let plan = plan(&object, &observed);
    assert_eq!((named(&plan.actions).as_slice(), plan.next), (&["group drift"][..], Next::Await));
}

#[test]
fn a_kafka_topic_is_looked_for_only_before_the_topic_is_changed() {
    let alters = |change| {
        let (object, observed) = world(change);
        alters_topic(&object, &observed)
    };
    assert!(!alters(|_, _| {}) && !alters(|_, seen| drifted(seen)));
    assert!(alters(|object, seen| {
        ours(object);
        without_consent(seen);
    }));
}

#[test]
fn what_others_changed_while_kafka_was_away_is_told_as_theirs() {
    let (mut object, mut observed) = world(|object, seen| {
        was_ready(object);
        drifted(seen);
    });
    for condition in &mut object.status.as_mut().expect("a status").conditions {
        condition.status = "Unknown".into();
    }
    assert_eq!(named(&plan(&object, &observed).actions), ["group"], "it may never have been in order");
    observed.recent.in_order.group = true;
    assert_eq!(named(&plan(&object, &observed).actions), ["group drift"]);
}

#[test]
fn the_new_topic_is_as_the_spec_asks_and_consents() {
    let mut object = object();
    object.spec.topic.partitions = Some(6);
    object.spec.topic.replication_factor = Some(3);
    object.spec.topic.config.insert("retention.ms".into(), "1000".into());
    let plan = plan(&object, &without_topic());
    let [Action::CreateTopic(new)] = plan.actions.as_slice() else { panic!("{:?}", plan.actions) };
    let configs = [(config::CONSENT, "true"), ("retention.ms", "1000")];
    let configs = configs.map(|(name, value)| (name.to_owned(), value.to_owned()));
    assert_eq!((new.partitions, new.replication_factor, &new.configs), (Some(6), Some(3), &configs.into()));
    assert_eq!((plan.next, plan.topic), (Next::Soon, StatusPart::Gone));
}

#[test]
fn a_new_topic_for_copies_has_room_for_their_headers() {
    let limit = |change: fn(&mut ShareGroupDLQ)| {
        let mut object = object();
        object.spec.copy_records = true;
        change(&mut object);
        let plan = plan(&object, &without_topic());
        let [Action::CreateTopic(new)] = plan.actions.as_slice() else { panic!("{:?}", plan.actions) };
        new.configs.get(config::MAX_MESSAGE).cloned()
    };
    // The brokers' own limit is 1500, that of the source 1000.
    assert_eq!(limit(|_| {}).as_deref(), Some("3548"));
    let asked =
        |object: &mut ShareGroupDLQ| drop(object.spec.topic.config.insert(config::MAX_MESSAGE.into(), "999".into()));
    assert_eq!(limit(asked).as_deref(), Some("999"));
    assert_eq!(limit(|object| object.spec.copy_records = false), None);
}

#[test]
fn the_ledger_hears_once_whose_the_topic_is() {
    let own = |change: fn(&mut ShareGroupDLQ, &mut Seen)| {
        let (object, observed) = world(change);
        let own = |action: Action| match action {
            Action::OwnTopic { adopted, .. } => Some(adopted),
            other => panic!("{other:?}"),
        };
        plan(&object, &observed).actions.into_iter().find_map(own)
    };
    assert_eq!(own(|_, seen| seen.mark = Mark::Absent), None, "it was here before");
    fn made(object: &mut ShareGroupDLQ, mark: Mark, seen: &mut Seen) {
        ours(object);
        seen.mark = mark;
    }
    assert_eq!(own(|object, seen| made(object, Mark::Absent, seen)), Some(false));
    assert_eq!(own(|object, seen| made(object, Mark::Created, seen)), None);
    assert_eq!(own(|object, seen| made(object, Mark::Unknown, seen)), None, "it takes nothing");
    let lost = |object: &mut ShareGroupDLQ, seen: &mut Seen| {
        made(object, Mark::Absent, seen);
        let broker = BrokerStatus { ledger_topic_id: Some(TOPIC_ID.to_string()), ..Default::default() };
        object.status.get_or_insert_default().broker = Some(broker);
    };
    assert_eq!(own(lost), None, "a lost ledger is not made anew unheard");
}

#[test]
fn two_objects_do_not_both_change_a_topic_of_the_ledger() {
    let (object, mut observed) = world(|object, seen| {
        seen.mark = Mark::Created;
        object.spec.topic.config.insert("retention.ms".into(), "1000".into());
    });
    observed.peers = vec![Peer::Sharer { name: "shop/other".into(), group: "other".into(), rules: false }];
    assert_eq!(plan(&object, &observed).verdict.ready().reason, Reason::AdoptionNotAllowed);
}

#[test]
fn of_two_objects_with_one_topic_only_the_first_changes_it() {
    let (object, mut observed) = world(|object, _| {
        object.spec.topic.adopt = true;
        object.spec.topic.config.insert("retention.ms".into(), "1000".into());
    });
    assert_eq!(named(&plan(&object, &observed).actions), ["topic"]);
    observed.peers = vec![Peer::Sharer { name: "shop/other".into(), group: "other".into(), rules: true }];
    let ruled = plan(&object, &observed);
    assert_eq!((ruled.verdict.ready().reason, ruled.actions.len()), (Reason::AdoptionNotAllowed, 0));
    assert!(ruled.verdict.ready().message.contains("shop/other"), "{}", ruled.verdict.ready().message);
    let KafkaSeen::Seen(seen) = &mut observed.kafka else { panic!("Kafka was seen") };
    without_consent(seen);
    let [Action::AlterTopic { changes, .. }] = &plan(&object, &observed).actions[..] else { panic!("the consent") };
    assert_eq!(listed(changes), "errors.deadletterqueue.group.enable=true");
}

#[test]
fn dead_letters_that_went_with_their_topic_are_told() {
    let told = |change: fn(&mut ShareGroupDLQ, &mut Seen)| {
        let (mut object, mut observed) = world(|object, _| {
            ours(object);
            let status = object.status.get_or_insert_default();
            status.broker = Some(BrokerStatus { cluster_id: Some("c1".into()), ..Default::default() });
            status.backlog = Some(Backlog { messages: 40, ..Default::default() });
        });
        let KafkaSeen::Seen(seen) = &mut observed.kafka else { panic!("Kafka was seen") };
        change(&mut object, seen);
        plan(&object, &observed).loss
    };
    let made_anew = |_: &mut ShareGroupDLQ, seen: &mut Seen| {
        seen.topic = TopicLookup::Found(Topic { id: TopicId::from_u128(9), ..topic() });
    };
    assert_eq!(told(|_, _| {}), None);
    assert!(told(made_anew).is_some_and(|loss| loss.message.contains("about 40 dead letters")));
    assert!(told(|_, seen| missing(seen)).is_some());
    let empty = told(|object, seen| {
        missing(seen);
        object.status.get_or_insert_default().backlog = Some(Backlog::default());
    });
    assert!(
        empty.is_some_and(|loss| loss.reason == "TopicDeleted" && loss.message.contains("any since then are lost"))
    );
    let accepted = |object: &mut ShareGroupDLQ, seen: &mut Seen| {
        missing(seen);
        Arc::make_mut(&mut seen.cluster).id = "c2".into();
        object.metadata.annotations = Some([(ACCEPT_CLUSTER.to_owned(), "c2".to_owned())].into());
    };
    assert_eq!(told(accepted), None, "it is another cluster's topic");
}

#[test]
fn configs_that_leave_the_spec_go_back_to_their_defaults() {
    let (mut object, observed) = world(|object, seen| {
        object.spec.group_config = [("a.kept".to_owned(), "1".to_owned())].into();
        object.status.get_or_insert_default().group_configs = ["a.gone", "a.kept", "a.reset"].map(Into::into).into();
        let set = [(config::TOPIC_NAME, "dlq.orders"), (config::COPY, "false"), ("a.kept", "1"), ("a.gone", "2")];
        let mut configs = configs(&[&set[..], &[("a.of-others", "3")]].concat());
        let default = crate::kafka::admin::ConfigSource::Default;
        let entry = crate::kafka::admin::ConfigEntry { value: Some("4".into()), is_default: true, source: default };
        configs.0.insert("a.reset".into(), entry);
        seen.group_configs = Ok(configs);
    });
    let first = plan(&object, &observed);
    let [Action::AlterGroup { changes, drift: false, .. }] = first.actions.as_slice() else { panic!("{first:?}") };
    assert_eq!(listed(changes), "a.gone (default)");
    assert_eq!(first.group_configs, Some(vec!["a.kept".into()]));
    // Nothing is forgotten while it can't be carried out.
    object.spec.suspend = true;
    let held = plan(&object, &observed);
    assert_eq!((held.actions, held.group_configs), (vec![], None));
}

#[test]
fn what_could_not_be_compared_is_told() {
    let told = |change| {
        let (object, observed) = world(change);
        plan(&object, &observed).verdict.ready().message
    };
    assert_eq!(told(|_, _| {}), "dead letters of orders go to dlq.orders");
    assert!(told(|_, seen| seen.source_configs.clear()).contains("as long as orders is not known"));
    assert!(told(|_, seen| seen.sources.clear()).contains("or the operator lacks Describe there"));
    let deleted =
        |_: &mut ShareGroupDLQ, seen: &mut Seen| drop(seen.source_configs.insert("orders".into(), configs(&[])));
    assert_eq!(told(deleted), told(|_, _| {}), "there is nothing to compare with");
    let nobody = |_: &mut ShareGroupDLQ, seen: &mut Seen| {
        seen.sources.clear();
        Arc::make_mut(&mut seen.cluster).groups.clear();
    };
    assert!(told(nobody).contains("Kafka lists none of that name"));
}

#[test]
fn an_adopted_topic_is_told_as_such() {
    let (object, observed) = world(|object, seen| {
        without_consent(seen);
        object.spec.topic.adopt = true;
    });
    let StatusPart::Now(topic) = plan(&object, &observed).topic else { panic!("no topic is told") };
    assert_eq!(topic.origin, Some(TopicOrigin::Adopted));
}

#[test]
fn a_correction_stays_told_until_the_spec_changes() {
    let (mut object, observed) = world(|object, _| was_ready(object));
    let conditions = &mut object.status.get_or_insert_default().conditions;
    let told = conditions.iter_mut().find(|condition| condition.type_ == conditions::GROUP_CONFIGURED);
    if let Some(told) = told {
        (told.reason, told.message) = ("DriftCorrected".into(), "put back".into());
    }
    let group = plan(&object, &observed).verdict.group;
    assert_eq!((group.reason, group.message.as_str()), (Reason::DriftCorrected, "put back"));
    object.metadata.generation = Some(2);
    assert_eq!(plan(&object, &observed).verdict.group.reason, Reason::Enforced);
}

#[test]
fn the_older_of_two_for_one_group_wins() {
    for wins in [true, false] {
        let (object, mut observed) = world(|_, seen| drifted(seen));
        observed.peers = vec![Peer::Rival { name: "shop/first".into(), wins, shares: true, retains: false }];
        let plan = plan(&object, &observed);
        let (ready, actions) = (plan.verdict.ready(), named(&plan.actions));
        if wins {
            assert_eq!((ready.reason, actions.as_slice()), (Reason::ResourceConflict, &[][..]));
            assert!(ready.message.contains("shop/first"));
            assert_eq!(status_of(&plan, conditions::STALLED), Some(ConditionStatus::True));
        } else {
            assert_eq!((ready.reason, actions.as_slice()), (Reason::Ready, &["group"][..]));
        }
    }
}

#[test]
fn trouble_with_kafka_makes_the_rest_unknown_and_is_retried() {
    let plan = plan(&object(), &unreachable());
    let ready = plan.verdict.ready();
    assert_eq!(ready.reason, Reason::KafkaUnreachable);
    assert!(ready.message.contains("kafka:9092") && ready.message.contains("spec.kafka.bootstrapServers"));
    for (type_, status) in [
        (conditions::SUPPORTED, ConditionStatus::False),
        (conditions::TOPIC_READY, ConditionStatus::Unknown),
        (conditions::GROUP_CONFIGURED, ConditionStatus::Unknown),
        (conditions::DEGRADED, ConditionStatus::Unknown),
        (conditions::RECONCILING, ConditionStatus::True),
    ] {
        assert_eq!(status_of(&plan, type_), Some(status), "{type_}");
    }
    assert_eq!((plan.next, plan.broker, plan.topic), (Next::BackOff, None, StatusPart::AsBefore));
}

#[test]
fn a_refused_action_is_told_where_it_belongs() {
    let refused = |code| AdminError::Refused { action: "x".into(), refusal: Refusal { code, message: "m".into() } };
    let alter = Action::AlterGroup { group: "orders".into(), changes: vec![], drift: false };
    let create = Action::GrowPartitions { topic: "dlq.orders".into(), count: 3 };
    let verdict = plan(&object(), &in_order()).verdict;
    let after = |action: &Action, error: &AdminError| verdict.clone().after_failure(action, &error.clone().into());
    assert_eq!(after(&alter, &refused(40)).group.reason, Reason::InvalidConfig);
    assert_eq!(after(&create, &refused(40)).topic.reason, Reason::InvalidConfig);
    let collides = after(&create, &refused(17)).topic;
    assert!(collides.reason == Reason::InvalidTopicName && collides.message.contains("another spec.topic.name"));
    let denied = AdminError::NotAuthorized { action: "x".into(), right: "Create".into(), refusal: refusal() };
    assert_eq!(after(&alter, &denied).group.reason, Reason::NotAuthorized);
    let finish = AdminError::Unreachable { address: "a:1".into(), reason: "r".into() };
    assert_eq!(after(&create, &finish).ready().reason, Reason::KafkaUnreachable);
    assert_eq!(after(&create, &refused(7)).topic.outlook, Outlook::Waiting, "a time-out passes");
    let write = |error| verdict.clone().after_failure(&create, &ApplyError::WriteKafkaTopic(error)).topic;
    let (name, reason) = ("dlq.orders".to_owned(), "too many requests".to_owned());
    let busy = write(KafkaTopicError::Write { name: name.clone(), reason: reason.clone() });
    assert_eq!((busy.reason, busy.outlook), (Reason::TopicOperatorSilent, Outlook::Waiting));
    let wrong = write(KafkaTopicError::Apply { name, reason });
    assert_eq!((wrong.reason, wrong.outlook), (Reason::InvalidConfig, Outlook::Stuck));
    let exists = AdminError::TopicExists { topic: "dlq.orders".into() };
    assert_eq!(after(&create, &exists), verdict);
}

#[test]
fn a_ledger_that_may_not_be_seen_is_not_told_as_lost() {
    let (mut object, mut seen) = (object(), seen());
    let known = topic_id_text(TopicId::from_u128(1));
    let broker = BrokerStatus { ledger_topic_id: Some(known.clone()), ..Default::default() };
    object.status = Some(crate::api::ShareGroupDLQStatus { broker: Some(broker), ..Default::default() });
    Arc::make_mut(&mut seen.cluster).hidden_ledger = Some("redrive.ledger".into());
    let plan = plan(&object, &observed(seen));
    let [warning] = plan.verdict.warnings.as_slice() else { panic!("{:?}", plan.verdict.warnings) };
    assert_eq!(warning.reason, Reason::NotAuthorized);
    assert!(warning.message.contains("may not describe topic redrive.ledger"), "{}", warning.message);
    assert_eq!(plan.broker.and_then(|broker| broker.ledger_topic_id), Some(known));
}

#[test]
fn the_ledger_is_remembered_until_another_one_is_accepted() {
    let id = |number| topic_id_text(TopicId::from_u128(number));
    let uuid = |number| TopicId::from_u128(number).to_string();
    let rows = [
        // seen before, there now, accepted by annotation: remembered, lost
        (None, None, None, None, false),
        (None, Some(1), None, Some(id(1)), false),
        (Some(1), Some(1), None, Some(id(1)), false),
        (Some(1), Some(2), None, Some(id(1)), true),
        (Some(1), None, None, Some(id(1)), true),
        (Some(1), Some(2), Some(id(2)), Some(id(2)), false),
        (Some(1), Some(2), Some(uuid(2)), Some(id(2)), false),
        (Some(1), Some(3), Some(id(2)), Some(id(1)), true),
        (Some(1), None, Some(none_after(TopicId::from_u128(1))), None, false),
        (Some(2), None, Some(none_after(TopicId::from_u128(1))), Some(id(2)), true),
    ];
    let forms = [id, uuid].map(|form| rows.clone().map(|(before, ..)| before.map(form)));
    let rows = forms.into_iter().flat_map(|befores| befores.into_iter().zip(rows.clone()));
    for (before, (_, now, accepted, remembered, lost)) in rows {
        let (mut object, mut seen) = (object(), seen());
        let broker = BrokerStatus { ledger_topic_id: before.clone(), ..Default::default() };
        object.status = Some(crate::api::ShareGroupDLQStatus { broker: Some(broker), ..Default::default() });
        object.metadata.annotations = accepted.map(|id| [(ACCEPT_LEDGER.to_owned(), id)].into());
        let mut cluster = (*seen.cluster).clone();
        cluster.ledger = now.map(TopicId::from_u128);
        seen.cluster = Arc::new(cluster);
        let plan = plan(&object, &observed(seen));
        assert_eq!(plan.broker.as_ref().and_then(|broker| broker.ledger_topic_id.clone()), remembered);
        let reasons: Vec<_> = plan.verdict.warnings.iter().map(|warning| warning.reason).collect();
        assert_eq!(reasons.contains(&Reason::LedgerLost), lost, "{before:?} {now:?}");
        let StatusPart::Now(backlog) = plan.backlog else { panic!("no backlog is told") };
        assert_eq!(backlog.not_replayed, (!lost).then_some(30), "a lost ledger knows nothing");
    }
}

#[test]
fn a_config_that_has_left_the_spec_goes_back_to_its_default_where_the_topic_may_be_changed() {
    let (mut object, mut seen) = (object(), seen());
    ours(&mut object);
    let known = object.status.as_mut().and_then(|status| status.topic.as_mut()).expect("a topic");
    known.configs = ["retention.ms", "segment.ms"].map(Into::into).into();
    seen.topic_configs = Some(Ok(configs(&[(config::CONSENT, "true"), ("retention.ms", "5000")])));
    let first = plan(&object, &observed(seen.clone()));
    let changes = vec![ConfigChange::delete("retention.ms")];
    assert_eq!(first.actions.first(), Some(&Action::AlterTopic { topic: "dlq.orders".into(), changes, drift: false }));
    let told = |plan: &Plan| match &plan.topic {
        StatusPart::Now(topic) => topic.configs.clone(),
        other => panic!("{other:?}"),
    };
    assert!(told(&first).is_empty());

    object.spec.suspend = true;
    assert_eq!(told(&plan(&object, &observed(seen.clone()))), ["retention.ms"], "still to be taken back");
    object.spec.suspend = false;
    let known = object.status.as_mut().and_then(|status| status.topic.as_mut()).expect("a topic");
    known.origin = Some(TopicOrigin::Existing);
    let barred = plan(&object, &observed(seen.clone()));
    assert_eq!(told(&barred), ["retention.ms", "segment.ms"], "until the topic may be changed again");
    ours(&mut object);
    object.status.as_mut().and_then(|status| status.topic.as_mut()).expect("a topic").configs =
        vec!["retention.ms".into()];
    object.spec.topic.config.insert("retention.ms".into(), "5000".into());
    let kept = plan(&object, &observed(seen));
    assert_eq!((named(&kept.actions).contains(&"topic"), told(&kept)), (false, vec!["retention.ms".to_owned()]));
}
