//! Tests of the warnings, which set Degraded but leave the object Ready.

use super::*;
use crate::controllers::queue::common::observe::snapshot::{OpenCount, OpenSummary};
use crate::controllers::queue::share::observe::dlq_routes::Route;
use redrive_core::backlog::Deadline;

#[test]
fn warnings_set_degraded_and_keep_ready() {
    let (object, mut observed) = scenario(|_, kafka| {
        let under_replicated = Partition {
            id: 1,
            leader: Some(1),
            replicas: vec![1, 2],
            isr: vec![1],
        };
        kafka.topic = TopicLookup::Found(Topic {
            partitions: vec![under_replicated],
            ..topic()
        });
        if let Some(broker) = Arc::make_mut(&mut kafka.cluster).brokers.get_mut(&2) {
            broker.prefix = "dlq.or".into();
        }
    });
    observed.relations = vec![Relation::SameTopic {
        name: "shop/other".into(),
        group: "other".into(),
        has_priority: false,
    }];
    let plan = plan(&object, &observed);
    let reasons: Vec<_> = plan
        .checks
        .warnings
        .iter()
        .map(|warning| warning.reason)
        .collect();
    assert_eq!(
        reasons,
        [
            Reason::UnderReplicated,
            Reason::PrefixDiffersBetweenBrokers,
            Reason::SharedTopic
        ]
    );
    assert_eq!(plan.checks.ready().reason, Reason::Ready);
    assert_eq!(
        status_of(&plan, conditions::DEGRADED),
        Some(ConditionStatus::True)
    );
}

/// A name, a change to the fixture, and the expected warning's reason and message fragment.
type WarningRow = (
    &'static str,
    fn(&mut ShareGroupDLQ, &mut KafkaState),
    Option<(Reason, &'static str)>,
);

fn set_config(kafka: &mut KafkaState, name: &str, value: &str) {
    let defaults = [
        (config::DLQ_ENABLED, "true"),
        (config::CLEANUP, "delete"),
        (name, value),
    ];
    kafka.topic_configs = Some(Ok(configs(&defaults)));
}

fn set_open(kafka: &mut KafkaState, summary: OpenSummary) {
    kafka.backlog.get_or_insert_default().open = OpenCount::Counted {
        summary,
        is_provisional: false,
    };
}

/// Both topics have a retention of 1,000 ms, and the time is 3,000.
fn set_deadline(kafka: &mut KafkaState, topic: &str, at: i64) {
    set_config(kafka, config::RETENTION, "1000");
    let deadline = Some(Deadline {
        at,
        topic: topic.into(),
        retention: 1000,
    });
    set_open(
        kafka,
        OpenSummary {
            count: 1,
            deadline,
            ..OpenSummary::default()
        },
    );
}

fn route(group: &str, reads: &str, to: &str) -> Route {
    Route {
        group: group.into(),
        reads: [reads.to_owned()].into(),
        dead_letter_topic: to.into(),
    }
}

const WARNING_ROWS: &[WarningRow] = &[
    ("healthy", |_, _| {}, None),
    (
        "a topic that the group reads may not be described",
        |_, kafka| kafka.hidden_sources = Some("Grant it Describe".into()),
        Some((
            Reason::NotAuthorized,
            "cannot determine which topics group orders reads: Grant it Describe",
        )),
    ),
    (
        "lower size limit, no embedded payloads",
        |_, kafka| set_config(kafka, config::MAX_MESSAGE, "999"),
        None,
    ),
    (
        "lower size limit",
        |object, kafka| {
            object.spec.copy_records = Some(true);
            set_config(kafka, config::MAX_MESSAGE, "999");
        },
        Some((Reason::MessageSizeBelowSource, "orders (1000)")),
    ),
    (
        "no room for the headers of the largest",
        |object, kafka| {
            object.spec.copy_records = Some(true);
            set_config(kafka, config::MAX_MESSAGE, "3047");
        },
        Some((
            Reason::MessageSizeBelowSource,
            "Set max.message.bytes: \"3048\"",
        )),
    ),
    (
        "room for the largest and its headers",
        |object, kafka| {
            object.spec.copy_records = Some(true);
            set_config(kafka, config::MAX_MESSAGE, "3048");
        },
        None,
    ),
    (
        "ledger hidden by ACLs",
        |object, kafka| {
            let broker = BrokerStatus {
                ledger_topic_id: Some(TOPIC_ID.to_string()),
                ..Default::default()
            };
            object.status.get_or_insert_default().broker = Some(broker);
            object
                .annotations_mut()
                .insert(ACCEPT_LEDGER.into(), "none".into());
            Arc::make_mut(&mut kafka.cluster).hidden_ledger = Some("redrive.ledger".into());
        },
        Some((
            Reason::NotAuthorized,
            "Grant it Describe, DescribeConfigs, Read and Write on the topic",
        )),
    ),
    (
        "the ledger of another cluster, which was accepted",
        |object, _| {
            let cluster_id = Some("c0".into());
            let ledger_topic_id = Some(TOPIC_ID.to_string());
            let broker = BrokerStatus {
                cluster_id,
                ledger_topic_id,
                ..Default::default()
            };
            object.status.get_or_insert_default().broker = Some(broker);
            object
                .annotations_mut()
                .insert(ACCEPT_CLUSTER.into(), "c1".into());
        },
        None,
    ),
    (
        "a group that no ShareGroupDLQ declares has the same topic",
        |_, kafka| {
            let route = |group: &str| Route {
                group: group.into(),
                reads: Default::default(),
                dead_letter_topic: kafka.topic_name.clone(),
            };
            let routes = vec![route("fees"), route("orders")];
            Arc::make_mut(&mut kafka.cluster).inventory.routes = Arc::new(routes);
        },
        Some((
            Reason::SharedTopic,
            "group fees also sends dead letters to dlq.orders",
        )),
    ),
    (
        "no user of the brokers may write to the topic",
        |_, kafka| {
            let broker_acls = Arc::new(broker_acls(&["User:a", "User:b"]));
            Arc::make_mut(&mut kafka.cluster).inventory.broker_acls = broker_acls;
        },
        Some((
            Reason::BrokersNotAuthorized,
            "--allow-principal 'User:a' --allow-principal 'User:b' --operation Write --topic \
             dlq.orders",
        )),
    ),
    (
        "shorter retention",
        |_, kafka| {
            set_config(kafka, config::RETENTION, "999");
            kafka.backlog = None;
        },
        Some((
            Reason::RetentionBelowSource,
            "is 999, below that of orders (1000)",
        )),
    ),
    (
        "equal retention",
        |_, kafka| set_config(kafka, config::RETENTION, "1000"),
        None,
    ),
    (
        "source expires first",
        |_, kafka| set_config(kafka, config::RETENTION, "-1"),
        Some((Reason::SourceExpiresFirst, "spec.copyRecords")),
    ),
    (
        "source expires first, but payloads are embedded",
        |object, kafka| {
            object.spec.copy_records = Some(true);
            set_config(kafka, config::RETENTION, "1000000");
        },
        None,
    ),
    (
        "compacted source never expires",
        |_, kafka| {
            set_config(kafka, config::RETENTION, "1000000");
            let source = configs(&[(config::RETENTION, "1000"), (config::CLEANUP, "compact")]);
            kafka.source_configs.insert("orders".into(), source);
        },
        None,
    ),
    (
        "unlimited source retention",
        |_, kafka| {
            set_config(kafka, config::RETENTION, "1000000");
            kafka
                .source_configs
                .insert("orders".into(), configs(&[(config::RETENTION, "-1")]));
        },
        Some((Reason::RetentionBelowSource, "orders (-1)")),
    ),
    (
        "distant deadline",
        |_, kafka| set_deadline(kafka, "orders", 4_000),
        None,
    ),
    (
        "dead letters expire soon",
        |_, kafka| set_deadline(kafka, "dlq.orders", 3_000),
        Some((Reason::BacklogExpiresSoon, "dead letters in dlq.orders")),
    ),
    (
        "originals expire soon",
        |_, kafka| set_deadline(kafka, "orders", 3_000),
        Some((
            Reason::BacklogExpiresSoon,
            "raise retention.ms of orders; set spec.copyRecords",
        )),
    ),
    (
        "originals are gone",
        |_, kafka| {
            set_open(
                kafka,
                OpenSummary {
                    count: 3,
                    lost: 1,
                    ..OpenSummary::default()
                },
            )
        },
        Some((Reason::MessagesLost, "spec.copyRecords")),
    ),
    (
        "expiring, replay state unknown",
        |_, kafka| {
            set_config(kafka, config::RETENTION, "1000");
            kafka.backlog.get_or_insert_default().open = OpenCount::Unknown;
        },
        Some((
            Reason::BacklogExpiresSoon,
            "(it is unknown whether they were replayed)",
        )),
    ),
    (
        "dead letters return through two groups",
        |_, kafka| {
            let routes = vec![
                route("b", "dlq.orders", "dlq.b"),
                route("c", "dlq.b", "orders"),
            ];
            Arc::make_mut(&mut kafka.cluster).inventory.routes = Arc::new(routes);
        },
        Some((
            Reason::DeadLetterCycle,
            "group b reads them and dead-letters to dlq.b; group c reads them and dead-letters to \
             orders, which orders reads",
        )),
    ),
    (
        "another group reads the topic and sends its own dead letters there",
        |_, kafka| {
            let routes = vec![route("b", "dlq.orders", "dlq.orders")];
            Arc::make_mut(&mut kafka.cluster).inventory.routes = Arc::new(routes);
        },
        Some((
            Reason::DeadLetterCycle,
            "group b reads them and dead-letters to dlq.orders too: a message",
        )),
    ),
];

#[test]
fn each_risk_has_expected_warning() {
    for (name, change, expected) in WARNING_ROWS {
        let (object, observed) = scenario(*change);
        let warnings = plan(&object, &observed).checks.warnings;
        let first = warnings.first();
        assert_eq!(
            first.map(|warning| warning.reason),
            expected.map(|(reason, _)| reason),
            "{name}: {warnings:?}"
        );
        let has_fragment = expected.is_none_or(|(_, message_fragment)| {
            first.is_some_and(|first| first.message.contains(message_fragment))
        });
        assert!(has_fragment, "{name}: {warnings:?}");
    }
}
