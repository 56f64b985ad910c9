use super::*;
use crate::kafka::TopicId;
use crate::kafka::admin::AclOperation::{All, ClusterAction, Write};
use crate::kafka::admin::{Acl, AclPattern, ConfigChange, Operations, Partition, Topic};

const BROKER: &str = "User:broker";
const ADMIN: &str = "User:admin";

/// One broker and a topic with which all is well.
struct Scene {
    share_version: i16,
    broker: BrokerSettings,
    users: BrokerUsers,
    name: &'static str,
    partition: Option<Partition>,
    config: (&'static str, &'static str),
}

fn causes(change: impl FnOnce(&mut Scene)) -> Vec<Cause> {
    let mut scene = Scene {
        share_version: 2,
        broker: BrokerSettings { prefix: "dlq.".into(), auto_create: true, ..Default::default() },
        users: BrokerUsers::default(),
        name: "dlq.orders",
        partition: Some(partition(Some(1))),
        config: (IN_SYNC, "1"),
    };
    change(&mut scene);
    let (id, operations) = (TopicId::nil(), Operations::default());
    let topic = scene.partition.map(|one| Topic { name: scene.name.into(), id, partitions: vec![one], operations });
    let changes = [(CONSENT, "true"), scene.config].map(|(name, value)| ConfigChange::set(name, value));
    let configs = topic.is_some().then(|| Configs::default().after(&changes));
    let facts = Facts {
        share_version: scene.share_version,
        brokers: &[(1, scene.broker)].into(),
        users: &scene.users,
        group: "orders",
        sources: &BTreeSet::new(),
        topic_name: scene.name,
        topic: &topic.map_or(TopicLookup::Missing, TopicLookup::Found),
        configs: configs.as_ref(),
    };
    losses(&facts).iter().map(|loss| loss.cause).collect()
}

fn partition(leader: Option<i32>) -> Partition {
    Partition { id: 0, leader, replicas: vec![1, 2], isr: vec![1] }
}

fn allow(user: &str, operation: AclOperation) -> Acl {
    let pattern = AclPattern::Prefixed("dlq.".into());
    Acl { pattern, principal: user.into(), host: "*".into(), operation: Some(operation), allows: true }
}

fn deny(user: &str, operation: AclOperation) -> Acl {
    Acl { allows: false, ..allow(user, operation) }
}

#[test]
fn each_cause_is_found_by_itself() {
    assert_eq!(causes(|_| {}), []);
    assert_eq!(causes(|scene| scene.share_version = 1), [Cause::ShareVersion]);
    assert_eq!(causes(|scene| scene.name = ""), [Cause::NoTopic]);
    assert_eq!(causes(|scene| scene.name = "failures"), [Cause::Prefix]);
    assert_eq!(causes(|scene| scene.config = (CONSENT, "false")), [Cause::NoConsent]);
    assert_eq!(causes(|scene| scene.config = (CLEANUP, "delete,compact")), [Cause::Compacted]);
    assert_eq!(causes(|scene| scene.config = (MAX_MESSAGE, "200")), [Cause::TooSmall]);
    assert_eq!(causes(|scene| scene.config = (IN_SYNC, "2")), [Cause::BelowMinInSync]);
    assert_eq!(causes(|scene| scene.partition = Some(partition(None))), [Cause::NoLeader]);
}

#[test]
fn a_missing_topic_loses_nothing_where_brokers_can_make_it() {
    let missing = |change: fn(&mut Scene)| {
        causes(|scene| {
            scene.partition = None;
            change(scene);
        })
    };
    fn writer(right: AclOperation) -> BrokerUsers {
        BrokerUsers::new(vec![allow(BROKER, right)], vec![allow(BROKER, Write)])
    }
    assert_eq!(missing(|_| {}), []);
    assert_eq!(missing(|scene| scene.users = writer(All)), []);
    assert_eq!(missing(|scene| scene.users = writer(ClusterAction)), [Cause::Missing]);
    assert_eq!(missing(|scene| scene.broker.auto_create = false), [Cause::Missing]);
    assert_eq!(missing(|scene| scene.broker.compacts = true), [Cause::Missing]);
    assert_eq!(missing(|scene| scene.broker.replicas = 3), [Cause::Missing]);
}

#[test]
fn brokers_are_barred_where_none_of_their_users_may_write() {
    let table = [
        (vec![], true),
        (vec![allow(BROKER, Write)], false),
        (vec![allow(BROKER, All)], false),
        (vec![allow("User:*", Write)], false),
        (vec![Acl { operation: None, ..allow(BROKER, All) }, allow(ADMIN, Write)], true),
        (vec![allow(BROKER, Write), deny("User:*", All)], true),
        (vec![allow(BROKER, Write), deny(ADMIN, Write)], false),
    ];
    for (on_topics, expected) in table {
        for (right, open) in [(ClusterAction, false), (ClusterAction, true), (All, false)] {
            let users =
                BrokerUsers::new(vec![allow(BROKER, right), allow("User:controller", right)], on_topics.clone());
            let found = causes(|scene| (scene.users, scene.broker.may_be_open) = (users, open));
            assert_eq!(found == [Cause::Barred], expected && !(open && on_topics.is_empty()), "{on_topics:?}");
        }
    }
}

#[test]
fn an_administrator_is_not_taken_for_a_broker_where_one_can_tell() {
    let beside = |right| BrokerUsers::new(vec![allow(BROKER, right), allow(ADMIN, All)], vec![allow(ADMIN, All)]);
    assert_eq!(causes(|scene| scene.users = beside(ClusterAction)), [Cause::Barred]);
    assert_eq!(beside(All).doubted("dlq.orders", &[(1, BrokerSettings::default())].into()), [BROKER]);
    for login in [Login::Anonymous, Login::SuperUser] {
        let users = BrokerUsers::new(vec![allow(ADMIN, All)], vec![]);
        assert_eq!(causes(|scene| (scene.users, scene.broker.login) = (users, login)), []);
    }
    let denied = BrokerUsers::new(vec![allow(ADMIN, All), deny(ADMIN, ClusterAction)], vec![]);
    assert_eq!(causes(|scene| scene.users = denied), []);
}

#[test]
fn a_name_stays_one_word_in_a_command() {
    assert_eq!(["dlq.a-b", "a b", "O'Neil"].map(shell_word), ["dlq.a-b", "'a b'", r"'O'\''Neil'"]);
}
