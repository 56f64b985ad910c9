//! What is warned of without being in the way.

use super::*;
use crate::controllers::share_group_dlq::observe::dlq_routes::Route;
use crate::kafka::Span;

#[test]
fn warnings_degrade_but_do_not_unready() {
    let (object, mut observed) = world(|_, seen| {
        let weak = Partition { id: 1, leader: Some(1), replicas: vec![1, 2], isr: vec![1] };
        seen.topic = TopicLookup::Found(Topic { partitions: vec![weak], ..topic() });
        if let Some(broker) = Arc::make_mut(&mut seen.cluster).brokers.get_mut(&2) {
            broker.prefix = "dlq.or".into();
        }
    });
    observed.peers = vec![Peer::Sharer { name: "shop/other".into(), group: "other".into(), rules: false }];
    let plan = plan(&object, &observed);
    let reasons: Vec<_> = plan.verdict.warnings.iter().map(|warning| warning.reason).collect();
    assert_eq!(reasons, [Reason::UnderReplicated, Reason::PrefixDiffersBetweenBrokers, Reason::SharedTopic]);
    assert_eq!(plan.verdict.ready().reason, Reason::Ready);
    assert_eq!(status_of(&plan, conditions::DEGRADED), Some(ConditionStatus::True));
}

/// What a row changes, and the warning it gives, with a word of its message.
type WarningRow = (&'static str, fn(&mut ShareGroupDLQ, &mut Seen), Option<(Reason, &'static str)>);

fn kept(seen: &mut Seen, name: &str, value: &str) {
    let defaults = [(config::CONSENT, "true"), (config::CLEANUP, "delete"), (name, value)];
    seen.topic_configs = Some(Ok(configs(&defaults)));
}

fn going(seen: &mut Seen, not_replayed_going: Option<i64>) {
    kept(seen, config::RETENTION, "2200");
    if let Some(letters) = &mut seen.backlog {
        letters.going = vec![Span { partition: 0, from: 0, until: 9 }];
        letters.not_replayed_going = not_replayed_going;
    }
}

fn route(group: &str, reads: &str, to: &str) -> Route {
    Route { group: group.into(), reads: [reads.to_owned()].into(), dead_letter_topic: to.into() }
}

const WARNING_ROWS: &[WarningRow] = &[
    ("all in order", |_, _| {}, None),
    (
        "a topic that the group reads may not be described",
        |_, seen| seen.hidden_sources = Some("Grant it Describe".into()),
        Some((Reason::NotAuthorized, "what group orders reads is not known: Grant it Describe")),
    ),
    ("smaller messages, no copies", |_, seen| kept(seen, config::MAX_MESSAGE, "999"), None),
    (
        "smaller messages",
        |object, seen| {
            object.spec.copy_records = true;
            kept(seen, config::MAX_MESSAGE, "999");
        },
        Some((Reason::MessageSizeBelowSource, "orders (1000)")),
    ),
    (
        "no room for the headers of the largest",
        |object, seen| {
            object.spec.copy_records = true;
            kept(seen, config::MAX_MESSAGE, "3047");
        },
        Some((Reason::MessageSizeBelowSource, "Set max.message.bytes: \"3048\"")),
    ),
    (
        "room for the largest and its headers",
        |object, seen| {
            object.spec.copy_records = true;
            kept(seen, config::MAX_MESSAGE, "3048");
        },
        None,
    ),
    (
        "the ledger may not be looked at any more",
        |object, seen| {
            let broker = BrokerStatus { ledger_topic_id: Some(TOPIC_ID.to_string()), ..Default::default() };
            object.status.get_or_insert_default().broker = Some(broker);
            object.annotations_mut().insert(ACCEPT_LEDGER.into(), "none".into());
            Arc::make_mut(&mut seen.cluster).hidden_ledger = Some("redrive.ledger".into());
        },
        Some((Reason::NotAuthorized, "Grant it Describe, DescribeConfigs, Read and Write on the topic")),
    ),
    (
        "the ledger of another cluster, which was accepted",
        |object, _| {
            let (cluster_id, ledger_topic_id) = (Some("c0".into()), Some(TOPIC_ID.to_string()));
            let broker = BrokerStatus { cluster_id, ledger_topic_id, ..Default::default() };
            object.status.get_or_insert_default().broker = Some(broker);
            object.annotations_mut().insert(ACCEPT_CLUSTER.into(), "c1".into());
        },
        None,
    ),
    (
        "a group that no ShareGroupDLQ declares has the same topic",
        |_, seen| {
            let route = |group: &str| Route {
                group: group.into(),
                reads: Default::default(),
                dead_letter_topic: seen.topic_name.clone(),
            };
            let routes = vec![route("fees"), route("orders")];
            Arc::make_mut(&mut seen.cluster).surroundings.routes = Arc::new(routes);
        },
        Some((Reason::SharedTopic, "group fees also send dead letters to dlq.orders")),
    ),
    (
        "no user of the brokers may write to the topic",
        |_, seen| {
            let broker_users = Arc::new(broker_users(&["User:a", "User:b"]));
            Arc::make_mut(&mut seen.cluster).surroundings.broker_users = broker_users;
        },
        Some((
            Reason::BrokersNotAuthorized,
            "--allow-principal 'User:a' --allow-principal 'User:b' --operation Write --topic dlq.orders",
        )),
    ),
    (
        "kept for less long",
        |_, seen| {
            kept(seen, config::RETENTION, "999");
            seen.backlog = None;
        },
        Some((Reason::RetentionBelowSource, "is 999, below that of orders (1000)")),
    ),
    ("kept for as long", |_, seen| kept(seen, config::RETENTION, "1000000"), None),
    ("kept for ever", |_, seen| kept(seen, config::RETENTION, "-1"), None),
    (
        "the source is kept for ever",
        |_, seen| {
            kept(seen, config::RETENTION, "1000000");
            seen.source_configs.insert("orders".into(), configs(&[(config::RETENTION, "-1")]));
        },
        Some((Reason::RetentionBelowSource, "orders (-1)")),
    ),
    ("what goes soon is replayed", |_, seen| going(seen, Some(0)), None),
    (
        "what goes soon is not replayed",
        |_, seen| going(seen, Some(1)),
        Some((
            Reason::BacklogExpiresSoon,
            "no replay has sent or dismissed: they are in the last tenth of retention.ms (2200)",
        )),
    ),
    (
        "what goes soon is perhaps replayed",
        |_, seen| going(seen, None),
        Some((Reason::BacklogExpiresSoon, "(it is not known whether they were replayed)")),
    ),
    (
        "dead letters come back by way of two groups",
        |_, seen| {
            let routes = vec![route("b", "dlq.orders", "dlq.b"), route("c", "dlq.b", "orders")];
            Arc::make_mut(&mut seen.cluster).surroundings.routes = Arc::new(routes);
        },
        Some((
            Reason::DeadLetterCycle,
            "group b reads them, with dlq.b; group c reads them, with orders, which orders reads",
        )),
    ),
    (
        "another group reads the topic and sends its own dead letters there",
        |_, seen| {
            let routes = vec![route("b", "dlq.orders", "dlq.orders")];
            Arc::make_mut(&mut seen.cluster).surroundings.routes = Arc::new(routes);
        },
        Some((Reason::DeadLetterCycle, "group b reads them, with dlq.orders too: a message")),
    ),
];

#[test]
fn what_may_lose_dead_letters_or_goes_round_is_warned_of() {
    for (name, change, expected) in WARNING_ROWS {
        let (object, observed) = world(*change);
        let warnings = plan(&object, &observed).verdict.warnings;
        let first = warnings.first();
        assert_eq!(first.map(|warning| warning.reason), expected.map(|(reason, _)| reason), "{name}: {warnings:?}");
        let tells = expected.is_none_or(|(_, tells)| first.is_some_and(|first| first.message.contains(tells)));
        assert!(tells, "{name}: {warnings:?}");
    }
}
