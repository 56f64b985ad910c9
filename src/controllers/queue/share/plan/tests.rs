//! Table-driven tests of the planner. Each row changes a healthy fixture and states the expected
//! plan and conditions.

mod common_status;
mod new_topics;
mod recording;
mod states;
mod strimzi_topic;
mod topic_configs;
mod warnings;

use self::states::ROWS;
use super::fixtures::*;
use super::*;
use crate::api::conditions::{self, ConditionStatus};
use crate::api::{ACCEPT_CLUSTER, ACCEPT_LEDGER, CreatePolicy, Provisioner, TopicOrigin};
use crate::connect::strimzi::client::KafkaTopicError;
use crate::controllers::queue::common::observe::snapshot::Ownership;
use crate::controllers::queue::common::plan::identity::no_ledger_annotation_value;
use crate::controllers::queue::share::apply::error::ApplyError;
use crate::controllers::queue::share::observe::snapshot::RecentActivity;
use crate::kafka::admin::{AdminError, BrokerError, Partition, Topic, TopicLookup};
use crate::kafka::share_groups::GroupKind;
use crate::kafka::{TopicId, config};
use kube::ResourceExt;
use std::sync::Arc;

fn rows() -> impl Iterator<Item = &'static Row> {
    ROWS.iter().chain(strimzi_topic::ROWS)
}

type Scenario = (ShareGroupDLQ, ShareQueueObservation);

/// One scenario, with the expected Ready reason, action names, Stalled status and message fragment.
struct Row {
    name: &'static str,
    change: fn(&mut ShareGroupDLQ, &mut KafkaState),
    reason: Reason,
    actions: &'static [&'static str],
    stalled: bool,
    message_fragment: &'static str,
}

fn scenario(change: fn(&mut ShareGroupDLQ, &mut KafkaState)) -> Scenario {
    let mut object = object();
    let mut kafka = kafka();
    change(&mut object, &mut kafka);
    (object, observed(kafka))
}

fn action_names(actions: &[KafkaAction]) -> Vec<&'static str> {
    let name = |action: &KafkaAction| match action {
        KafkaAction::CreateTopic(_) => "create",
        KafkaAction::GrowPartitions { .. } => "grow",
        KafkaAction::AlterTopic { drift: false, .. } => "topic",
        KafkaAction::AlterTopic { drift: true, .. } => "topic drift",
        KafkaAction::AlterGroup { drift: false, .. } => "group",
        KafkaAction::AlterGroup { drift: true, .. } => "group drift",
        KafkaAction::DeleteTopic { .. } => "delete",
        KafkaAction::ApplyKafkaTopic(desired) if desired.uid.is_none() => "create KafkaTopic",
        KafkaAction::ApplyKafkaTopic(desired) if desired.drift => "KafkaTopic drift",
        KafkaAction::ApplyKafkaTopic(_) => "KafkaTopic",
        KafkaAction::DeleteKafkaTopic { .. } => "delete KafkaTopic",
        KafkaAction::RecordOwnership { .. } => "own",
    };
    actions.iter().map(name).collect()
}

fn status_of(plan: &Plan, type_: &str) -> Option<ConditionStatus> {
    plan.checks
        .conditions()
        .iter()
        .find(|condition| condition.type_ == type_)
        .map(|condition| condition.status)
}

fn missing(kafka: &mut KafkaState) {
    kafka.topic = TopicLookup::Missing;
    kafka.topic_configs = None;
    kafka.backlog = None;
}

fn enable_auto_create(kafka: &mut KafkaState) {
    Arc::make_mut(&mut kafka.cluster)
        .brokers
        .values_mut()
        .for_each(|broker| broker.auto_create = true);
}

fn broker_error() -> BrokerError {
    BrokerError {
        code: 29,
        message: String::new(),
    }
}

/// Records in the status that Redrive created the topic.
fn mark_created(object: &mut ShareGroupDLQ) {
    let status = object.status.get_or_insert_default();
    let id = Some(TOPIC_ID.to_string());
    let origin = Some(TopicOrigin::Created);
    status.topic = Some(TopicStatus {
        name: "dlq.orders".into(),
        id,
        origin,
        ..Default::default()
    });
}

/// Records in the status that the object was Ready for the current spec.
fn was_ready(object: &mut ShareGroupDLQ) {
    let now = crate::api::Time(jiff::Timestamp::UNIX_EPOCH);
    let generation = object.metadata.generation;
    let conditions = &mut object.status.get_or_insert_default().conditions;
    for type_ in [
        conditions::TOPIC_READY,
        conditions::GROUP_CONFIGURED,
        conditions::READY,
    ] {
        conditions::set(
            conditions,
            type_,
            ConditionStatus::True,
            "Enforced",
            "",
            generation,
            &now,
        );
    }
}

fn with_replicas(kafka: &mut KafkaState, replicas: &[i32]) {
    let partition = |partition: Partition| Partition {
        replicas: replicas.to_vec(),
        ..partition
    };
    let partitions = topic().partitions.into_iter().map(partition).collect();
    kafka.topic = TopicLookup::Found(Topic {
        partitions,
        ..topic()
    });
}

/// Applies `degrade` to the second partition and sets `min.insync.replicas`.
fn with_degraded_partition(kafka: &mut KafkaState, degrade: fn(&mut Partition), min_isr: &str) {
    let mut degraded = topic();
    degrade(&mut degraded.partitions[1]);
    kafka.topic = TopicLookup::Found(degraded);
    kafka.topic_configs = Some(Ok(configs(&[
        (config::DLQ_ENABLED, "true"),
        (config::MIN_IN_SYNC, min_isr),
    ])));
}

/// Replaces Redrive's topic with a recreated one that lacks a config from the spec.
fn replaced(object: &mut ShareGroupDLQ, kafka: &mut KafkaState, set: &[(&str, &str)]) {
    mark_created(object);
    enable_auto_create(kafka);
    object
        .spec
        .topic
        .config
        .insert("retention.ms".into(), "1000".into());
    kafka.topic = TopicLookup::Found(Topic {
        id: TopicId::from_u128(0xd2),
        ..topic()
    });
    kafka.topic_configs = Some(Ok(configs(set)));
}

fn disable_dlq(kafka: &mut KafkaState) {
    kafka.topic_configs = Some(Ok(configs(&[(config::DLQ_ENABLED, "false")])));
}

fn drifted(kafka: &mut KafkaState) {
    kafka.group_configs = Ok(configs(&[
        (config::TOPIC_NAME, ""),
        (config::COPY_RECORD, "false"),
    ]));
}

#[test]
fn each_state_has_expected_reason_actions_and_message() {
    for row in rows() {
        let (object, observed) = scenario(row.change);
        let plan = plan(&object, &observed);
        let ready = plan.checks.ready();
        assert_eq!(
            (ready.reason, action_names(&plan.actions).as_slice()),
            (row.reason, row.actions),
            "{}",
            row.name
        );
        assert!(
            ready.message.contains(row.message_fragment),
            "{}: {:?} does not contain {:?}",
            row.name,
            ready.message,
            row.message_fragment
        );
        let stalled = ConditionStatus::from(row.stalled);
        assert_eq!(
            status_of(&plan, conditions::STALLED),
            Some(stalled),
            "{}",
            row.name
        );
    }
}

#[test]
fn ready_and_kstatus_never_contradict() {
    for row in rows() {
        let (object, observed) = scenario(row.change);
        let plan = plan(&object, &observed);
        let is = |type_| status_of(&plan, type_) == Some(ConditionStatus::True);
        let active = [
            conditions::READY,
            conditions::STALLED,
            conditions::RECONCILING,
        ]
        .map(is);
        let is_suspended = object.spec.suspend && !is(conditions::READY);
        assert_eq!(
            active.iter().filter(|is_true| **is_true).count(),
            usize::from(!is_suspended),
            "{}: {active:?}",
            row.name
        );
    }
}

#[test]
fn group_is_configured_only_after_topic_is_ready() {
    for row in rows() {
        let (object, observed) = scenario(row.change);
        let plan = plan(&object, &observed);
        let ready = status_of(&plan, conditions::TOPIC_READY) == Some(ConditionStatus::True);
        let changes_group = plan.actions.iter().any(KafkaAction::concerns_group);
        assert!(ready || !changes_group, "{}", row.name);
    }
}

#[test]
fn suspended_object_has_no_actions() {
    for row in rows() {
        let (mut object, observed) = scenario(row.change);
        object.spec.suspend = true;
        let plan = plan(&object, &observed);
        assert_eq!(action_names(&plan.actions), [""; 0], "{}", row.name);
        assert_eq!(
            status_of(&plan, conditions::SUSPENDED),
            Some(ConditionStatus::True),
            "{}",
            row.name
        );
        assert_ne!(plan.requeue, Requeue::Soon, "{}", row.name);
    }
}

#[test]
fn recent_change_is_not_repeated() {
    for row in rows() {
        let (object, mut observed) = scenario(row.change);
        observed.recent = RecentActivity {
            topic_changed: true,
            group_changed: true,
            ..RecentActivity::default()
        };
        assert_eq!(
            action_names(&plan(&object, &observed).actions),
            [""; 0],
            "{}",
            row.name
        );
    }
}

#[test]
fn recent_topic_change_does_not_block_group() {
    let (object, mut observed) = scenario(|_, kafka| drifted(kafka));
    observed.recent.topic_changed = true;
    assert_eq!(action_names(&plan(&object, &observed).actions), ["group"]);
}

#[test]
fn group_drift_is_corrected_before_topic_changes() {
    let (object, observed) = scenario(|object, kafka| {
        was_ready(object);
        mark_created(object);
        drifted(kafka);
        object.spec.topic.partitions = Some(6);
    });
    assert_eq!(
        action_names(&plan(&object, &observed).actions),
        ["group drift", "grow"]
    );
}

#[test]
fn offline_partition_does_not_block_group_correction() {
    let (object, observed) = scenario(|object, kafka| {
        was_ready(object);
        drifted(kafka);
        with_degraded_partition(kafka, |partition| partition.leader = None, "1");
    });
    let plan = plan(&object, &observed);
    assert_eq!(
        (action_names(&plan.actions).as_slice(), plan.requeue),
        (&["group drift"][..], Requeue::AwaitExternal)
    );
}

#[test]
fn only_topic_changes_assume_no_kafka_topic() {
    let alters = |change| {
        let (object, observed) = scenario(change);
        assumes_no_kafka_topic(&object, &observed)
    };
    assert!(!alters(|_, _| {}) && !alters(|_, kafka| drifted(kafka)));
    assert!(alters(|object, kafka| {
        mark_created(object);
        disable_dlq(kafka);
    }));
}

#[test]
fn change_during_outage_counts_as_drift() {
    let (mut object, mut observed) = scenario(|object, kafka| {
        was_ready(object);
        drifted(kafka);
    });
    for condition in &mut object.status.as_mut().expect("a status").conditions {
        condition.status = "Unknown".into();
    }
    assert_eq!(
        action_names(&plan(&object, &observed).actions),
        ["group"],
        "it may never have matched the spec"
    );
    observed.recent.in_sync.group = true;
    assert_eq!(
        action_names(&plan(&object, &observed).actions),
        ["group drift"]
    );
}

#[test]
fn new_topic_matches_spec_and_is_dlq_enabled() {
    let mut object = object();
    object.spec.topic.partitions = Some(6);
    object.spec.topic.replication_factor = Some(3);
    object
        .spec
        .topic
        .config
        .insert("retention.ms".into(), "1000".into());
    let plan = plan(&object, &without_topic());
    let [KafkaAction::CreateTopic(new)] = plan.actions.as_slice() else {
        panic!("{:?}", plan.actions)
    };
    let configs = [
        (config::DLQ_ENABLED, "true"),
        (config::MAX_MESSAGE, "3548"),
        (config::RETENTION, "1000"),
        (config::UNCLEAN_ELECTION, "false"),
    ];
    let configs = configs.map(|(name, value)| (name.to_owned(), value.to_owned()));
    assert_eq!(
        (new.partitions, new.replication_factor, &new.configs),
        (Some(6), Some(3), &configs.into())
    );
    assert_eq!(
        (plan.requeue, plan.topic),
        (Requeue::Soon, StatusUpdate::Clear)
    );
}

#[test]
fn new_topic_fits_payloads_and_headers() {
    let limit = |change: fn(&mut ShareGroupDLQ)| {
        let mut object = object();
        change(&mut object);
        let plan = plan(&object, &without_topic());
        let [KafkaAction::CreateTopic(new)] = plan.actions.as_slice() else {
            panic!("{:?}", plan.actions)
        };
        new.configs.get(config::MAX_MESSAGE).cloned()
    };
    // The brokers' own limit is 1500, that of the source 1000.
    assert_eq!(limit(|_| {}).as_deref(), Some("3548"));
    let explicit = |object: &mut ShareGroupDLQ| {
        drop(
            object
                .spec
                .topic
                .config
                .insert(config::MAX_MESSAGE.into(), "999".into()),
        )
    };
    assert_eq!(limit(explicit).as_deref(), Some("999"));
    assert_eq!(limit(|object| object.spec.copy_records = Some(false)), None);
}

#[test]
fn ownership_is_recorded_once() {
    let recorded = |change: fn(&mut ShareGroupDLQ, &mut KafkaState)| {
        let (object, observed) = scenario(change);
        let recorded = |action: KafkaAction| match action {
            KafkaAction::RecordOwnership { adopted, .. } => Some(adopted),
            other => panic!("{other:?}"),
        };
        plan(&object, &observed)
            .actions
            .into_iter()
            .find_map(recorded)
    };
    assert_eq!(
        recorded(|_, kafka| kafka.ownership = Ownership::NotRecorded),
        None,
        "the topic is pre-existing"
    );
    fn owned(object: &mut ShareGroupDLQ, ownership: Ownership, kafka: &mut KafkaState) {
        mark_created(object);
        kafka.ownership = ownership;
    }
    assert_eq!(
        recorded(|object, kafka| owned(object, Ownership::NotRecorded, kafka)),
        Some(false)
    );
    assert_eq!(
        recorded(|object, kafka| owned(object, Ownership::Created, kafka)),
        None
    );
    assert_eq!(
        recorded(|object, kafka| owned(object, Ownership::Unknown, kafka)),
        None,
        "the ledger is unavailable"
    );
    let lost = |object: &mut ShareGroupDLQ, kafka: &mut KafkaState| {
        owned(object, Ownership::NotRecorded, kafka);
        let broker = BrokerStatus {
            ledger_topic_id: Some(TOPIC_ID.to_string()),
            ..Default::default()
        };
        object.status.get_or_insert_default().broker = Some(broker);
    };
    assert_eq!(
        recorded(lost),
        None,
        "a lost ledger is not silently recreated"
    );
}

#[test]
fn shared_topic_is_not_inherited_from_ledger() {
    let (object, mut observed) = scenario(|object, kafka| {
        kafka.ownership = Ownership::Created;
        object
            .spec
            .topic
            .config
            .insert("retention.ms".into(), "1000".into());
    });
    observed.relations = vec![Relation::SameTopic {
        name: "shop/other".into(),
        group: "other".into(),
        has_priority: false,
    }];
    assert_eq!(
        plan(&object, &observed).checks.ready().reason,
        Reason::AdoptionNotAllowed
    );
}

#[test]
fn only_object_with_priority_changes_shared_topic() {
    let (object, mut observed) = scenario(|object, _| {
        object.spec.topic.adopt = true;
        object
            .spec
            .topic
            .config
            .insert("retention.ms".into(), "1000".into());
    });
    assert_eq!(action_names(&plan(&object, &observed).actions), ["topic"]);
    observed.relations = vec![Relation::SameTopic {
        name: "shop/other".into(),
        group: "other".into(),
        has_priority: true,
    }];
    let shared_plan = plan(&object, &observed);
    let ready = shared_plan.checks.ready();
    assert_eq!(
        (ready.reason, shared_plan.actions.len()),
        (Reason::AdoptionNotAllowed, 0)
    );
    assert!(ready.message.contains("shop/other"), "{}", ready.message);
    let KafkaObservation::Reached(kafka) = &mut observed.kafka else {
        panic!("expected Kafka to be reachable")
    };
    disable_dlq(kafka);
    let [KafkaAction::AlterTopic { changes, .. }] = &plan(&object, &observed).actions[..] else {
        panic!("expected one AlterTopic")
    };
    assert_eq!(
        format_changes(changes),
        "errors.deadletterqueue.group.enable=true"
    );
}

#[test]
fn external_topic_deletion_is_reported() {
    let lost = |change: fn(&mut ShareGroupDLQ, &mut KafkaState)| {
        let (mut object, mut observed) = scenario(|object, _| {
            mark_created(object);
            let status = object.status.get_or_insert_default();
            status.broker = Some(BrokerStatus {
                cluster_id: Some("c1".into()),
                ..Default::default()
            });
            status.backlog = Some(Backlog {
                messages: 45,
                not_replayed: Some(40),
                ..Default::default()
            });
        });
        let KafkaObservation::Reached(kafka) = &mut observed.kafka else {
            panic!("expected Kafka to be reachable")
        };
        change(&mut object, kafka);
        let recording = plan(&object, &observed).recording;
        recording.map(|recording| recording.missing_messages())
    };
    let recreated = |_: &mut ShareGroupDLQ, kafka: &mut KafkaState| {
        kafka.topic = TopicLookup::Found(Topic {
            id: TopicId::from_u128(9),
            ..topic()
        });
    };
    assert_eq!(lost(|_, _| {}), Some(0));
    assert_eq!(lost(recreated), Some(40));
    assert_eq!(lost(|_, kafka| missing(kafka)), Some(40));
    let accepted = |object: &mut ShareGroupDLQ, kafka: &mut KafkaState| {
        missing(kafka);
        Arc::make_mut(&mut kafka.cluster).id = "c2".into();
        object.metadata.annotations = Some([(ACCEPT_CLUSTER.to_owned(), "c2".to_owned())].into());
    };
    assert_eq!(lost(accepted), Some(0), "it is another cluster's topic");
}

#[test]
fn removed_group_configs_are_reset() {
    let (mut object, observed) = scenario(|object, kafka| {
        object.spec.group_config = [("a.kept".to_owned(), "1".to_owned())].into();
        object.status.get_or_insert_default().group_configs =
            ["a.gone", "a.kept", "a.reset"].map(Into::into).into();
        let set = [
            (config::TOPIC_NAME, "dlq.orders"),
            (config::COPY_RECORD, "false"),
            ("a.kept", "1"),
            ("a.gone", "2"),
        ];
        let mut configs = configs(&[&set[..], &[("a.of-others", "3")]].concat());
        let default = crate::kafka::admin::ConfigSource::Default;
        let entry = crate::kafka::admin::ConfigEntry {
            value: Some("4".into()),
            is_default: true,
            source: default,
        };
        configs.0.insert("a.reset".into(), entry);
        kafka.group_configs = Ok(configs);
    });
    let first = plan(&object, &observed);
    let [
        KafkaAction::AlterGroup {
            changes,
            drift: false,
            ..
        },
    ] = first.actions.as_slice()
    else {
        panic!("{first:?}")
    };
    assert_eq!(format_changes(changes), "a.gone (default)");
    assert_eq!(first.group_configs, Some(vec!["a.kept".into()]));
    // The tracked names are kept while the reset is on hold.
    object.spec.suspend = true;
    let held = plan(&object, &observed);
    assert_eq!((held.actions, held.group_configs), (vec![], None));
}

#[test]
fn ready_message_lists_skipped_checks() {
    let ready_message = |change| {
        let (object, observed) = scenario(change);
        plan(&object, &observed).checks.ready().message
    };
    assert_eq!(
        ready_message(|_, _| {}),
        "dead letters of orders go to dlq.orders"
    );
    assert!(
        ready_message(|_, kafka| kafka.source_configs.clear()).contains("not compared with orders")
    );
    assert!(
        ready_message(|_, kafka| kafka.sources.clear())
            .contains("or the operator lacks Describe on them")
    );
    let deleted = |_: &mut ShareGroupDLQ, kafka: &mut KafkaState| {
        drop(kafka.source_configs.insert("orders".into(), configs(&[])))
    };
    assert_eq!(
        ready_message(deleted),
        ready_message(|_, _| {}),
        "there is nothing to compare with"
    );
    let no_group = |_: &mut ShareGroupDLQ, kafka: &mut KafkaState| {
        kafka.sources.clear();
        Arc::make_mut(&mut kafka.cluster).groups.clear();
    };
    assert!(ready_message(no_group).contains("Kafka lists no group with that name"));
}

#[test]
fn adopted_topic_has_origin_adopted() {
    let (object, observed) = scenario(|object, kafka| {
        disable_dlq(kafka);
        object.spec.topic.adopt = true;
    });
    let StatusUpdate::Set(topic) = plan(&object, &observed).topic else {
        panic!("expected a topic status")
    };
    assert_eq!(topic.origin, Some(TopicOrigin::Adopted));
}

#[test]
fn drift_correction_is_reported_until_spec_changes() {
    let (mut object, observed) = scenario(|object, _| was_ready(object));
    let conditions = &mut object.status.get_or_insert_default().conditions;
    let condition = conditions
        .iter_mut()
        .find(|condition| condition.type_ == conditions::GROUP_CONFIGURED);
    if let Some(condition) = condition {
        (condition.reason, condition.message) = ("DriftCorrected".into(), "put back".into());
    }
    let group = plan(&object, &observed).checks.group;
    assert_eq!(
        (group.reason, group.message.as_str()),
        (Reason::DriftCorrected, "put back")
    );
    object.metadata.generation = Some(2);
    assert_eq!(
        plan(&object, &observed).checks.group.reason,
        Reason::Enforced
    );
}

#[test]
fn older_object_wins_group_conflict() {
    for is_older in [true, false] {
        let (object, mut observed) = scenario(|_, kafka| drifted(kafka));
        observed.relations = vec![Relation::SameGroup {
            name: "shop/first".into(),
            is_older,
            same_topic: true,
            retains: false,
            is_deleting: false,
        }];
        let plan = plan(&object, &observed);
        let ready = plan.checks.ready();
        let actions = action_names(&plan.actions);
        if is_older {
            assert_eq!(
                (ready.reason, actions.as_slice()),
                (Reason::ResourceConflict, &[][..])
            );
            assert!(ready.message.contains("shop/first"));
            assert_eq!(
                status_of(&plan, conditions::STALLED),
                Some(ConditionStatus::True)
            );
        } else {
            assert_eq!(
                (ready.reason, actions.as_slice()),
                (Reason::Ready, &["group"][..])
            );
        }
    }
}

#[test]
fn unreachable_kafka_sets_unknown_and_backs_off() {
    let plan = plan(&object(), &unreachable());
    let ready = plan.checks.ready();
    assert_eq!(ready.reason, Reason::KafkaUnreachable);
    assert!(
        ready.message.contains("kafka:9092")
            && ready.message.contains("spec.kafka.bootstrapServers")
    );
    for (type_, status) in [
        (conditions::SUPPORTED, ConditionStatus::False),
        (conditions::TOPIC_READY, ConditionStatus::Unknown),
        (conditions::GROUP_CONFIGURED, ConditionStatus::Unknown),
        (conditions::DEGRADED, ConditionStatus::Unknown),
        (conditions::RECONCILING, ConditionStatus::True),
    ] {
        assert_eq!(status_of(&plan, type_), Some(status), "{type_}");
    }
    assert_eq!(
        (plan.requeue, plan.broker, plan.topic),
        (Requeue::BackOff, None, StatusUpdate::Keep)
    );
}

#[test]
fn failed_action_updates_matching_condition() {
    let rejected = |code| AdminError::Rejected {
        action: "x".into(),
        broker_error: BrokerError {
            code,
            message: "m".into(),
        },
    };
    let alter = KafkaAction::AlterGroup {
        group: "orders".into(),
        changes: vec![],
        drift: false,
    };
    let create = KafkaAction::GrowPartitions {
        topic: "dlq.orders".into(),
        count: 3,
    };
    let checks = plan(&object(), &in_sync()).checks;
    let after = |action: &KafkaAction, error: &AdminError| {
        checks.clone().after_failure(action, &error.clone().into())
    };
    assert_eq!(
        after(&alter, &rejected(40)).group.reason,
        Reason::InvalidConfig
    );
    assert_eq!(
        after(&create, &rejected(40)).topic.reason,
        Reason::InvalidConfig
    );
    let collision = after(&create, &rejected(17)).topic;
    assert!(
        collision.reason == Reason::InvalidTopicName
            && collision.message.contains("another spec.topic.name")
    );
    let denied = AdminError::NotAuthorized {
        action: "x".into(),
        acl: "Create".into(),
        broker_error: broker_error(),
    };
    assert_eq!(after(&alter, &denied).group.reason, Reason::NotAuthorized);
    let unreachable = AdminError::Unreachable {
        address: "a:1".into(),
        reason: "r".into(),
    };
    assert_eq!(
        after(&create, &unreachable).ready().reason,
        Reason::KafkaUnreachable
    );
    assert_eq!(
        after(&create, &rejected(7)).topic.health,
        Health::Progressing,
        "a timeout is transient"
    );
    let write = |error| {
        checks
            .clone()
            .after_failure(&create, &ApplyError::KafkaTopic(error))
            .topic
    };
    let name = "dlq.orders".to_owned();
    let reason = "too many requests".to_owned();
    let busy = write(KafkaTopicError::Unavailable {
        name: name.clone(),
        reason: reason.clone(),
    });
    assert_eq!(
        (busy.reason, busy.health),
        (Reason::TopicOperatorSilent, Health::Progressing)
    );
    let wrong = write(KafkaTopicError::Rejected { name, reason });
    assert_eq!(
        (wrong.reason, wrong.health),
        (Reason::InvalidConfig, Health::Stalled)
    );
    let exists = AdminError::TopicExists {
        topic: "dlq.orders".into(),
    };
    assert_eq!(after(&create, &exists), checks);
}

#[test]
fn hidden_ledger_is_not_reported_as_lost() {
    let mut object = object();
    let mut kafka = kafka();
    let ledger_id = topic_id_text(TopicId::from_u128(1));
    let broker = BrokerStatus {
        ledger_topic_id: Some(ledger_id.clone()),
        ..Default::default()
    };
    object.status = Some(crate::api::ShareGroupDLQStatus {
        broker: Some(broker),
        ..Default::default()
    });
    Arc::make_mut(&mut kafka.cluster).hidden_ledger = Some("redrive.ledger".into());
    let plan = plan(&object, &observed(kafka));
    let [warning] = plan.checks.warnings.as_slice() else {
        panic!("{:?}", plan.checks.warnings)
    };
    assert_eq!(warning.reason, Reason::NotAuthorized);
    assert!(
        warning
            .message
            .contains("not allowed to describe the ledger topic redrive.ledger"),
        "{}",
        warning.message
    );
    assert_eq!(
        plan.broker.and_then(|broker| broker.ledger_topic_id),
        Some(ledger_id)
    );
}

#[test]
fn ledger_id_is_kept_until_another_is_accepted() {
    let id = |number| topic_id_text(TopicId::from_u128(number));
    let uuid = |number| TopicId::from_u128(number).to_string();
    let rows = [
        // Columns: previous ID, current ID, annotation, expected ID in the status, and whether the
        // ledger counts as lost.
        (None, None, None, None, false),
        (None, Some(1), None, Some(id(1)), false),
        (Some(1), Some(1), None, Some(id(1)), false),
        (Some(1), Some(2), None, Some(id(1)), true),
        (Some(1), None, None, Some(id(1)), true),
        (Some(1), Some(2), Some(id(2)), Some(id(2)), false),
        (Some(1), Some(2), Some(uuid(2)), Some(id(2)), false),
        (Some(1), Some(3), Some(id(2)), Some(id(1)), true),
        (
            Some(1),
            None,
            Some(no_ledger_annotation_value(TopicId::from_u128(1))),
            None,
            false,
        ),
        (
            Some(2),
            None,
            Some(no_ledger_annotation_value(TopicId::from_u128(1))),
            Some(id(2)),
            true,
        ),
    ];
    let forms = [id, uuid].map(|form| rows.clone().map(|(before, ..)| before.map(form)));
    let rows = forms
        .into_iter()
        .flat_map(|befores| befores.into_iter().zip(rows.clone()));
    for (before, (_, current, accepted, expected, lost)) in rows {
        let mut object = object();
        let mut kafka = kafka();
        let broker = BrokerStatus {
            ledger_topic_id: before.clone(),
            ..Default::default()
        };
        object.status = Some(crate::api::ShareGroupDLQStatus {
            broker: Some(broker),
            ..Default::default()
        });
        object.metadata.annotations = accepted.map(|id| [(ACCEPT_LEDGER.to_owned(), id)].into());
        let mut cluster = (*kafka.cluster).clone();
        cluster.ledger = current.map(TopicId::from_u128);
        kafka.cluster = Arc::new(cluster);
        let plan = plan(&object, &observed(kafka));
        assert_eq!(
            plan.broker
                .as_ref()
                .and_then(|broker| broker.ledger_topic_id.clone()),
            expected
        );
        let reasons: Vec<_> = plan
            .checks
            .warnings
            .iter()
            .map(|warning| warning.reason)
            .collect();
        assert_eq!(
            reasons.contains(&Reason::LedgerLost),
            lost,
            "{before:?} {current:?}"
        );
        let StatusUpdate::Set(backlog) = plan.backlog else {
            panic!("expected a backlog status")
        };
        assert_eq!(
            backlog.not_replayed,
            (!lost).then_some(30),
            "a lost ledger gives no open count"
        );
    }
}

#[test]
fn removed_topic_config_is_reset_if_topic_is_owned() {
    let mut object = object();
    let mut kafka = kafka();
    mark_created(&mut object);
    let recorded = object
        .status
        .as_mut()
        .and_then(|status| status.topic.as_mut())
        .expect("a topic");
    recorded.configs = ["retention.ms", "segment.ms"].map(Into::into).into();
    kafka.topic_configs = Some(Ok(configs(&[
        (config::DLQ_ENABLED, "true"),
        ("retention.ms", "5000"),
    ])));
    let first = plan(&object, &observed(kafka.clone()));
    let changes = vec![ConfigChange::delete("retention.ms")];
    assert_eq!(
        first.actions.first(),
        Some(&KafkaAction::AlterTopic {
            topic: "dlq.orders".into(),
            changes,
            drift: false
        })
    );
    let tracked = |plan: &Plan| match &plan.topic {
        StatusUpdate::Set(topic) => topic.configs.clone(),
        other => panic!("{other:?}"),
    };
    assert!(tracked(&first).is_empty());

    object.spec.suspend = true;
    assert_eq!(
        tracked(&plan(&object, &observed(kafka.clone()))),
        ["retention.ms"],
        "the reset is still pending"
    );
    object.spec.suspend = false;
    let recorded = object
        .status
        .as_mut()
        .and_then(|status| status.topic.as_mut())
        .expect("a topic");
    recorded.origin = Some(TopicOrigin::Existing);
    let unowned = plan(&object, &observed(kafka.clone()));
    assert_eq!(
        tracked(&unowned),
        ["retention.ms", "segment.ms"],
        "until the topic may be changed again"
    );
    mark_created(&mut object);
    object
        .status
        .as_mut()
        .and_then(|status| status.topic.as_mut())
        .expect("a topic")
        .configs = vec!["retention.ms".into()];
    object
        .spec
        .topic
        .config
        .insert("retention.ms".into(), "5000".into());
    let kept = plan(&object, &observed(kafka));
    assert_eq!(
        (
            action_names(&kept.actions).contains(&"topic"),
            tracked(&kept)
        ),
        (false, vec!["retention.ms".to_owned()])
    );
}
