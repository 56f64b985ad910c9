use super::*;
use crate::api::{BrokerStatus, TopicStatus};
use crate::controllers::share_group_dlq::observe::snapshot::{Mark, Users};
use crate::controllers::share_group_dlq::plan::fixtures;
use crate::controllers::share_group_dlq::strimzi::kafka_topic::KafkaTopic;
use std::sync::Arc;

type Change = fn(&mut ShareGroupDLQ, &mut Observed);

fn told(change: Change) -> String {
    let mut object = fixtures::object();
    let status = object.status.get_or_insert_default();
    status.broker = Some(BrokerStatus { cluster_id: Some("c1".into()), ..Default::default() });
    let (id, origin) = (Some(fixtures::TOPIC_ID.to_string()), Some(TopicOrigin::Created));
    status.topic = Some(TopicStatus { name: "dlq.orders".into(), id, origin, ..Default::default() });
    let mut observed = fixtures::in_order();
    change(&mut object, &mut observed);
    match next_step(&object, &observed) {
        DeletionStep::Wait(finding) => format!("wait: {}", finding.message),
        DeletionStep::Go { actions, kept } => {
            let name = |action: &Action| match action {
                Action::AlterGroup { changes, .. } => {
                    format!("reset {}, ", crate::controllers::share_group_dlq::plan::listed(changes))
                }
                Action::DeleteTopic { topic, .. } => format!("delete {topic}, "),
                Action::DeleteKafkaTopic { name, .. } => format!("delete KafkaTopic {name}, "),
                other => panic!("{other:?}"),
            };
            format!("{}{}", actions.iter().map(name).collect::<String>(), kept.unwrap_or_default())
        }
    }
}

fn seen(observed: &mut Observed) -> &mut Seen {
    let KafkaSeen::Seen(seen) = &mut observed.kafka else { panic!("Kafka was seen") };
    seen
}

fn kafka_topic(is_ours: bool) -> Resource {
    let topic = KafkaTopic { name: "dlq.orders".into(), uid: "k1".into(), is_ours, ..KafkaTopic::default() };
    Resource::Found { version: "v1", topic: Box::new(topic) }
}

fn away(observed: &mut Observed) {
    *observed = fixtures::unreachable();
}

const RESET: &str =
    "reset errors.deadletterqueue.copy.record.enable (default), errors.deadletterqueue.topic.name (default), ";

/// What is so, and what becomes of it, with "reset, " for [`RESET`].
const CASES: [(&str, Change, &str); 19] = [
    ("created", |_, _| {}, "reset, delete dlq.orders, "),
    ("topic gone already", |_, observed| seen(observed).topic = TopicLookup::Missing, "reset, "),
    (
        "topic made anew by somebody",
        |object, _| {
            let topic = object.status.as_mut().and_then(|status| status.topic.as_mut());
            topic.expect("a topic").id = Some("another".into());
        },
        "reset, ",
    ),
    (
        "topic that was there before",
        |object, _| {
            let topic = object.status.as_mut().and_then(|status| status.topic.as_mut());
            topic.expect("a topic").origin = Some(TopicOrigin::Existing);
        },
        "reset, ",
    ),
    (
        "topic made for an object that is gone",
        |object, observed| {
            object.status.as_mut().expect("a status").topic = None;
            seen(observed).mark = Mark::Created;
        },
        "reset, delete dlq.orders, ",
    ),
    (
        "topic adopted for an object that is gone, while another uses it",
        |object, observed| {
            object.status.as_mut().expect("a status").topic = None;
            seen(observed).mark = Mark::Adopted;
            observed.peers = vec![Peer::Sharer { name: "shop/b".into(), group: "other".into(), rules: false }];
        },
        "reset, ",
    ),
    (
        "configs that have left the spec",
        |object, observed| {
            object.status.as_mut().expect("a status").group_configs = vec!["a.b".into(), "gone".into()];
            let set = [(config::TOPIC_NAME, "dlq.orders"), ("a.b", "1"), ("of.others", "1")];
            seen(observed).group_configs = Ok(fixtures::configs(&set));
        },
        "reset a.b (default), errors.deadletterqueue.topic.name (default), delete dlq.orders, ",
    ),
    (
        "another object has the group",
        |_, observed| {
            observed.peers = vec![Peer::Rival { name: "shop/b".into(), wins: false, shares: true, retains: false }]
        },
        "",
    ),
    (
        "another object has the group, with a topic of its own",
        |_, observed| {
            observed.peers = vec![Peer::Rival { name: "shop/b".into(), wins: false, shares: false, retains: false }]
        },
        "topic dlq.orders is kept: ShareGroupDLQ shop/b has the group now, with another topic. Delete it once nobody \
         needs what is in it: kafka-topics.sh --bootstrap-server ... --delete --topic dlq.orders",
    ),
    (
        "another object uses the topic",
        |_, observed| {
            observed.peers = vec![Peer::Sharer { name: "shop/b".into(), group: "other".into(), rules: false }]
        },
        "reset, topic dlq.orders is kept: ShareGroupDLQ shop/b uses it",
    ),
    (
        "an object that has not reached its cluster yet wants the group",
        |_, observed| observed.peers = vec![Peer::Unplaced { name: "shop/b".into(), was_tried: true }],
        "topic dlq.orders and the configs of group orders are left as they are: ShareGroupDLQ shop/b may need them, which \
         has not reached its Kafka cluster yet. The group still sends its dead letters there",
    ),
    (
        "another group uses the topic",
        |_, observed| {
            let groups = ["b".to_owned(), "orders".to_owned()].into();
            // What else there is does not matter then.
            seen(observed).users = Some(Users { groups, hidden: Some("no right".into()) });
        },
        "reset, topic dlq.orders is kept: group b sends its dead letters there",
    ),
    (
        "the group was pointed elsewhere",
        |object, observed| {
            object.spec.group_config.insert("never.set".into(), "1".into());
            let set = [(config::TOPIC_NAME, "dlq.b"), (config::COPY, "true"), ("never.set", "2")];
            seen(observed).group_configs = Ok(fixtures::configs(&set));
        },
        "delete dlq.orders, ",
    ),
    (
        "a consumer group",
        |_, observed| {
            let cluster = Arc::make_mut(&mut seen(observed).cluster);
            cluster.groups.insert("orders".into(), GroupKind::Consumer);
        },
        "delete dlq.orders, ",
    ),
    (
        "by way of a KafkaTopic of ours",
        |_, observed| seen(observed).kafka_topic = Some(Ok(kafka_topic(true))),
        "reset, delete KafkaTopic dlq.orders, ",
    ),
    (
        "by way of a KafkaTopic made for an object that is gone",
        |object, observed| {
            object.status.as_mut().expect("a status").topic = None;
            let Resource::Found { version, mut topic } = kafka_topic(false) else { panic!("one is there") };
            topic.is_redrives = true;
            (seen(observed).mark, seen(observed).kafka_topic) =
                (Mark::Created, Some(Ok(Resource::Found { version, topic })));
        },
        "reset, delete KafkaTopic dlq.orders, ",
    ),
    (
        "by way of a KafkaTopic of others",
        |_, observed| seen(observed).kafka_topic = Some(Ok(kafka_topic(false))),
        "reset, topic dlq.orders is kept: its KafkaTopic dlq.orders was not made for this ShareGroupDLQ",
    ),
    (
        "by way of a KafkaTopic that is gone",
        |_, observed| {
            seen(observed).kafka_topic = Some(Ok(Resource::Absent { version: "v1" }));
            seen(observed).topic = TopicLookup::Missing;
        },
        "reset, ",
    ),
    (
        "Kafka was never there",
        |object, observed| {
            object.status = None;
            away(observed);
        },
        "",
    ),
];

#[test]
fn only_what_is_ours_and_nobody_elses_goes() {
    for (name, change, expected) in CASES {
        assert_eq!(told(change).replace(RESET, "reset, "), expected, "{name}");
    }
}

#[test]
fn an_object_that_never_held_the_group_takes_nothing_away() {
    let loser: Change = |object, _| {
        let (all, now) = (&mut object.status.get_or_insert_default().conditions, crate::api::Time(Default::default()));
        conditions::set(all, conditions::READY, false.into(), Reason::ResourceConflict, "", None, &now);
    };
    let newcomer: Change = |object, observed| (object.status, seen(observed).mark) = (None, Mark::Created);
    for change in [loser, newcomer] {
        assert_eq!(told(change), "topic and group configs are kept: this ShareGroupDLQ did not hold the group");
    }
}

#[test]
fn advice_to_replace_an_object_warns_where_its_topic_would_go() {
    let (mut object, mut observed) = (fixtures::object(), fixtures::in_order());
    seen(&mut observed).sources.insert("dlq.orders".into());
    for (policy, warns) in [(DeletionPolicy::Retain, false), (DeletionPolicy::Delete, true)] {
        object.spec.deletion_policy = policy;
        let message = crate::controllers::share_group_dlq::plan::plan(&object, &observed).verdict.ready().message;
        assert_eq!(message.contains("First set spec.deletionPolicy to Retain"), warns, "{message}");
    }
}

#[test]
fn what_stands_in_the_way_is_told_with_the_way_out() {
    let rows: [(&str, Change, &str); 7] = [
        (
            "an object that takes its place",
            |_, observed| observed.peers = vec![Peer::Unplaced { name: "shop/b".into(), was_tried: false }],
            "ShareGroupDLQ shop/b asks for topic dlq.orders",
        ),
        ("Kafka is away", |_, observed| away(observed), "kafka:9092"),
        (
            "another cluster",
            |_, observed| Arc::make_mut(&mut seen(observed).cluster).id = "c2".into(),
            "accept-cluster=c2",
        ),
        (
            "no right to look at the KafkaTopic",
            |_, observed| {
                let (name, reason) = ("dlq.orders".into(), "forbidden".into());
                let denied = crate::controllers::share_group_dlq::strimzi::client::KafkaTopicError::GetLeave {
                    verb: "get",
                    name,
                    reason,
                };
                seen(observed).kafka_topic = Some(Err(denied));
            },
            "Grant it get, create, patch and delete on kafkatopics",
        ),
        (
            "groups that may not be looked at",
            |_, observed| {
                seen(observed).users = Some(Users { hidden: Some("no right".into()), ..Users::default() });
            },
            "no right. Grant the operator DescribeConfigs",
        ),
        ("suspended", |object, _| object.spec.suspend = true, "Set it to false"),
        ("not allowed", |_, observed| seen(observed).topic = TopicLookup::NotAuthorized, "Grant it Describe"),
    ];
    for (name, change, word) in rows {
        let told = told(change);
        let way_out = "annotate sharegroupdlq orders --overwrite --field-manager=redrive-cli redrive.dev/orphan=true";
        assert!(told.starts_with("wait") && told.contains(word) && told.contains(way_out), "{name}: {told}");
    }
}

#[test]
fn a_topic_that_was_to_be_adopted_is_not_told_as_adopted_while_the_object_waits_to_go() {
    let (mut object, mut observed) = (fixtures::object(), fixtures::in_order());
    object.spec.topic.adopt = true;
    seen(&mut observed).topic_configs = Some(Ok(fixtures::configs(&[])));
    let plan = crate::controllers::share_group_dlq::plan::plan(&object, &observed);
    assert!(matches!(&plan.topic, StatusPart::Now(topic) if topic.origin == Some(TopicOrigin::Adopted)));
    let DeletionStep::Wait(why) = blocked(Outlook::Waiting, String::new()) else { panic!("it waits") };
    assert_eq!(waiting(plan, why).topic, StatusPart::AsBefore);
}

#[test]
fn while_a_replay_runs_the_object_stays_as_it_is() {
    let (object, observed) = (fixtures::object(), fixtures::in_order());
    let before = crate::controllers::share_group_dlq::plan::plan(&object, &observed);
    let plan = busy(before.clone(), &["first".into()]);
    assert_eq!((plan.verdict.ready(), plan.actions), (before.verdict.ready(), before.actions));
    let warning = &plan.verdict.warnings[0];
    assert_eq!(warning.reason, Reason::DeletionBlocked);
    assert!(warning.message.contains("DLQReplay first is still running"));
}
