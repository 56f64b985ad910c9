use super::*;
use crate::kafka::TopicId;
use crate::kafka::admin::AclOperation::{All, ClusterAction, Write};
use crate::kafka::admin::{
    Acl, AclPattern, BrokerError, ConfigChange, Operations, Partition, Topic,
};

const BROKER: &str = "User:broker";
const ADMIN: &str = "User:admin";

/// One broker and a healthy dead-letter topic.
struct Fixture {
    share_version: i16,
    broker: BrokerSettings,
    users: BrokerAcls,
    name: &'static str,
    partition: Option<Partition>,
    config: (&'static str, &'static str),
}

fn causes(change: impl FnOnce(&mut Fixture)) -> Vec<LossCause> {
    losses_after(change).iter().map(|loss| loss.cause).collect()
}

fn losses_after(change: impl FnOnce(&mut Fixture)) -> Vec<Loss> {
    let mut fixture = Fixture {
        share_version: 2,
        broker: BrokerSettings {
            prefix: "dlq.".into(),
            auto_create: true,
            ..Default::default()
        },
        users: BrokerAcls::default(),
        name: "dlq.orders",
        partition: Some(partition(Some(1))),
        config: (MIN_IN_SYNC, "1"),
    };
    change(&mut fixture);
    let id = TopicId::nil();
    let operations = Operations::default();
    let topic = fixture.partition.map(|partition| Topic {
        name: fixture.name.into(),
        id,
        partitions: vec![partition],
        operations,
    });
    let changes =
        [(DLQ_ENABLED, "true"), fixture.config].map(|(name, value)| ConfigChange::set(name, value));
    let configs = topic
        .is_some()
        .then(|| Configs::default().with_changes(&changes));
    let inputs = LossInputs {
        share_version: fixture.share_version,
        brokers: &[(1, fixture.broker)].into(),
        acls: &fixture.users,
        group: "orders",
        sources: &BTreeSet::new(),
        topic_name: fixture.name,
        topic: &topic.map_or(TopicLookup::Missing, TopicLookup::Found),
        configs: configs.as_ref(),
    };
    losses(&inputs)
}

fn partition(leader: Option<i32>) -> Partition {
    Partition {
        id: 0,
        leader,
        replicas: vec![1, 2],
        isr: Vec::from_iter(leader),
    }
}

fn allow(user: &str, operation: AclOperation) -> Acl {
    let pattern = AclPattern::Prefixed("dlq.".into());
    Acl {
        pattern,
        principal: user.into(),
        host: "*".into(),
        operation: Some(operation),
        allows: true,
    }
}

fn deny(user: &str, operation: AclOperation) -> Acl {
    Acl {
        allows: false,
        ..allow(user, operation)
    }
}

#[test]
fn detects_each_cause() {
    assert_eq!(causes(|_| {}), []);
    assert_eq!(
        causes(|fixture| fixture.share_version = 1),
        [LossCause::ShareVersionTooLow]
    );
    assert_eq!(causes(|fixture| fixture.name = ""), [LossCause::NoTopic]);
    assert_eq!(
        causes(|fixture| fixture.name = "failures"),
        [LossCause::PrefixMismatch]
    );
    assert_eq!(
        causes(|fixture| fixture.config = (DLQ_ENABLED, "false")),
        [LossCause::NotDlqEnabled]
    );
    assert_eq!(
        causes(|fixture| fixture.config = (CLEANUP, "delete,compact")),
        [LossCause::Compacted]
    );
    assert_eq!(
        causes(|fixture| fixture.config = (MAX_MESSAGE, "200")),
        [LossCause::SizeLimitTooSmall]
    );
    assert_eq!(
        causes(|fixture| fixture.config = (MIN_IN_SYNC, "2")),
        [LossCause::BelowMinInSync]
    );
    assert_eq!(
        causes(|fixture| fixture.partition = Some(partition(None))),
        [LossCause::NoLeader]
    );
}

#[test]
fn missing_topic_is_safe_if_brokers_can_create_it() {
    let missing = |change: fn(&mut Fixture)| {
        causes(|fixture| {
            fixture.partition = None;
            change(fixture);
        })
    };
    fn writer(operation: AclOperation) -> BrokerAcls {
        BrokerAcls::new(vec![allow(BROKER, operation)], vec![allow(BROKER, Write)])
    }
    assert_eq!(missing(|_| {}), []);
    assert_eq!(missing(|fixture| fixture.users = writer(All)), []);
    assert_eq!(
        missing(|fixture| fixture.users = writer(ClusterAction)),
        [LossCause::TopicMissing]
    );
    assert_eq!(
        missing(|fixture| fixture.broker.auto_create = false),
        [LossCause::TopicMissing]
    );
    assert_eq!(
        missing(|fixture| fixture.broker.compacts = true),
        [LossCause::TopicMissing]
    );
    assert_eq!(
        missing(|fixture| fixture.broker.default_replication_factor = 3),
        [LossCause::TopicMissing]
    );
}

#[test]
fn brokers_are_denied_if_no_candidate_can_write() {
    let table = [
        (vec![], true),
        (vec![allow(BROKER, Write)], false),
        (vec![allow(BROKER, All)], false),
        (vec![allow("User:*", Write)], false),
        (
            vec![
                Acl {
                    operation: None,
                    ..allow(BROKER, All)
                },
                allow(ADMIN, Write),
            ],
            true,
        ),
        (vec![allow(BROKER, Write), deny("User:*", All)], true),
        (vec![allow(BROKER, Write), deny(ADMIN, Write)], false),
    ];
    for (on_topics, expected) in table {
        for (operation, allows_everyone) in
            [(ClusterAction, false), (ClusterAction, true), (All, false)]
        {
            let users = BrokerAcls::new(
                vec![
                    allow(BROKER, operation),
                    allow("User:controller", operation),
                ],
                on_topics.clone(),
            );
            let causes = causes(|fixture| {
                (fixture.users, fixture.broker.may_allow_everyone) = (users, allows_everyone)
            });
            assert_eq!(
                causes == [LossCause::WriteDenied],
                expected && !(allows_everyone && on_topics.is_empty()),
                "{on_topics:?}"
            );
        }
    }
}

#[test]
fn administrator_is_not_mistaken_for_broker() {
    let with_admin = |operation| {
        BrokerAcls::new(
            vec![allow(BROKER, operation), allow(ADMIN, All)],
            vec![allow(ADMIN, All)],
        )
    };
    assert_eq!(
        causes(|fixture| fixture.users = with_admin(ClusterAction)),
        [LossCause::WriteDenied]
    );
    assert_eq!(
        with_admin(All).possibly_denied("dlq.orders", &[(1, BrokerSettings::default())].into()),
        [BROKER]
    );
    for principal in [BrokerPrincipal::Anonymous, BrokerPrincipal::SuperUser] {
        let users = BrokerAcls::new(vec![allow(ADMIN, All)], vec![]);
        assert_eq!(
            causes(|fixture| (fixture.users, fixture.broker.principal) = (users, principal)),
            []
        );
    }
    let denied = BrokerAcls::new(vec![allow(ADMIN, All), deny(ADMIN, ClusterAction)], vec![]);
    assert_eq!(causes(|fixture| fixture.users = denied), []);
}

#[test]
fn names_are_shell_quoted() {
    assert_eq!(
        ["dlq.a-b", "a b", "O'Neil"].map(shell_quote),
        ["dlq.a-b", "'a b'", r"'O'\''Neil'"]
    );
}

#[test]
fn strimzi_gets_its_own_remedies() {
    for principal in [BrokerPrincipal::SuperUser, BrokerPrincipal::Unknown] {
        let losses = losses_after(|fixture| {
            fixture.broker.principal = principal;
            fixture.share_version = 1;
            fixture.config = (DLQ_ENABLED, "false");
        });
        let mentions = [
            losses[0].remedy.contains("broker's pod"),
            losses[1].remedy.contains("KafkaTopic"),
        ];
        assert_eq!(mentions, [principal == BrokerPrincipal::SuperUser; 2]);
    }
}

#[test]
fn hidden_broker_configs_are_not_reported_as_off() {
    const INVALID_REQUEST: i16 = 42;
    for response in [
        Err(BrokerError::new(INVALID_REQUEST, None)),
        Ok(Configs::default()),
    ] {
        assert_eq!(
            causes(|fixture| fixture.broker = response.clone().into()),
            []
        );
        let losses =
            losses_after(|fixture| (fixture.broker, fixture.partition) = (response.into(), None));
        assert!(
            losses[0].description.contains("cannot be read on broker 1"),
            "{losses:?}"
        );
    }
}
