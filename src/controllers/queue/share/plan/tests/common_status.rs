//! Tests the parts of the status that both kinds of queue have.

use crate::api::{
    Backlog, BrokerStatus, DlqReason as Reason, PayloadSpec, SourceStatus, TopicStatus, conditions,
};
use crate::controllers::queue::common::observe::snapshot::{BacklogStats, OpenCount};
use crate::controllers::queue::common::plan::source_ids::{self, MAX_SOURCES};
use crate::controllers::queue::common::plan::{StatusUpdate, backlog};
use crate::controllers::queue::share::observe::snapshot::{KafkaState, ShareQueueObservation};
use crate::controllers::queue::share::plan::{fixtures, plan};
use crate::kafka::{TopicId, topic_id_text};
use redrive_core::payload::schemas::{PayloadError, RegistryError, SchemaHealth};

fn summary(source: &SourceStatus) -> (&str, i64, Option<i64>) {
    let other = source.other_until.as_ref().map(|time| time.0.as_second());
    (source.topic.as_str(), source.since.0.as_second(), other)
}

#[test]
fn entry_changes_only_when_source_is_recreated() {
    let mut object = fixtures::object();
    let mut reconcile = |now: i64, id: Option<u128>, last: Option<i64>| {
        let mut observed = fixtures::in_sync();
        observed.now = now;
        observed.recent.last_observed_at = last;
        let mut kafka = fixtures::kafka();
        kafka.source_ids = id
            .map(|id| ("orders".to_owned(), TopicId::from_u128(id)))
            .into_iter()
            .collect();
        let sources = source_ids::status(
            &object,
            &kafka.state(),
            observed.recent.last_observed_at,
            observed.now,
        );
        object.status.get_or_insert_default().sources = sources.clone();
        sources
    };
    assert_eq!(
        summary(&reconcile(5_001, Some(1), None)[0]),
        ("orders", 6, None)
    );
    assert_eq!(
        summary(&reconcile(60_000, Some(1), Some(5_001))[0]),
        ("orders", 6, None)
    );
    // The topic is deleted, then recreated with another ID.
    assert_eq!(
        summary(&reconcile(90_000, None, Some(60_000))[0]),
        ("orders", 6, None)
    );
    assert_eq!(
        summary(&reconcile(120_000, Some(2), Some(90_500))[0]),
        ("orders", 120, Some(90))
    );
    // A restarted operator does not know when it last saw the old ID.
    assert_eq!(
        summary(&reconcile(180_000, Some(3), None)[0]),
        ("orders", 180, Some(120))
    );
    let earlier = &object.status.as_ref().expect("a status").sources[0].earlier;
    let periods: Vec<_> = earlier
        .iter()
        .map(|topic| (topic.since.0.as_second(), topic.until.0.as_second()))
        .collect();
    assert_eq!(periods, [(6, 90), (120, 120)]);
    // Entries from a previous cluster are discarded.
    let broker = BrokerStatus {
        cluster_id: Some("another".into()),
        ..BrokerStatus::default()
    };
    object.status.get_or_insert_default().broker = Some(broker);
    assert_eq!(
        source_ids::status(&object, &fixtures::kafka().state(), None, 0)[0].other_until,
        None
    );
}

#[test]
fn new_source_evicts_oldest_unused_entry() {
    let mut object = fixtures::object();
    let kafka = fixtures::kafka();
    let source = |number: usize| {
        let topic = format!("old-{number}");
        let since = crate::api::Time(Default::default());
        SourceStatus {
            topic,
            id: "id".into(),
            since,
            other_until: None,
            earlier: Vec::new(),
        }
    };
    object.status.get_or_insert_default().sources = (0..MAX_SOURCES).map(source).collect();
    let kafka = KafkaState {
        sources: ["old-0", "orders"].map(String::from).into(),
        ..kafka
    };
    let names: Vec<_> = source_ids::status(&object, &kafka.state(), None, 0)
        .into_iter()
        .map(|source| source.topic)
        .collect();
    assert_eq!(names.len(), MAX_SOURCES);
    assert_eq!(
        [&names[0], &names[1], &names[MAX_SOURCES - 1]],
        ["old-0", "old-2", "orders"]
    );
}

#[test]
fn schema_problems_warn_but_leave_the_queue_ready() {
    let down = PayloadError::Registry {
        url: "http://registry".into(),
        error: RegistryError::TimedOut,
    };
    let broken = PayloadError::ConfigMap {
        topic: "t".into(),
        config_map: "c".into(),
        problem: "is broken".into(),
    };
    let mut object = fixtures::object();
    assert_eq!(plan(&object, &fixtures::in_sync()).checks.schemas, None);
    object.spec.payload = Some(PayloadSpec::default());
    for (errors, is_pending, reason, warning) in [
        (vec![], false, Reason::SchemasAvailable, Reason::NoWarnings),
        (vec![], true, Reason::Progressing, Reason::NoWarnings),
        (
            vec![down.clone()],
            false,
            Reason::SchemaRegistryUnavailable,
            Reason::SchemaRegistryUnavailable,
        ),
        (
            vec![down, broken],
            false,
            Reason::PayloadConfigInvalid,
            Reason::PayloadConfigInvalid,
        ),
    ] {
        let observed = ShareQueueObservation {
            schemas: SchemaHealth {
                errors,
                is_pending,
                ..SchemaHealth::default()
            },
            ..fixtures::in_sync()
        };
        let planned = plan(&object, &observed).checks.conditions();
        let reason_of = |type_| {
            planned
                .iter()
                .find(|planned| planned.type_ == type_)
                .map(|planned| planned.reason)
        };
        let reasons = [
            conditions::READY,
            conditions::SCHEMAS_READY,
            conditions::DEGRADED,
        ]
        .map(reason_of);
        assert_eq!(reasons, [Reason::Ready, reason, warning].map(Some));
    }
}

#[test]
fn previous_numbers_are_provisional_until_the_first_count() {
    let counting = BacklogStats {
        messages: 9,
        open: OpenCount::Counting,
        ..BacklogStats::default()
    };
    for (topic_id, expected) in [
        (fixtures::TOPIC_ID, (Some(7), Some(2))),
        (fixtures::SOURCE_ID, (None, None)),
    ] {
        let mut object = fixtures::object();
        let status = object.status.get_or_insert_default();
        status.topic = Some(TopicStatus {
            id: Some(topic_id_text(topic_id)),
            ..TopicStatus::default()
        });
        status.backlog = Some(Backlog {
            not_replayed: Some(7),
            lost: Some(2),
            ..Backlog::default()
        });
        let kafka = KafkaState {
            backlog: Some(counting.clone()),
            ..fixtures::kafka()
        };
        let StatusUpdate::Set(backlog) = backlog::status(&object, &kafka.state(), 0) else {
            panic!("expected a backlog")
        };
        assert_eq!((backlog.not_replayed, backlog.lost), expected);
        assert_eq!((backlog.messages, backlog.provisional), (9, true));
    }
}
