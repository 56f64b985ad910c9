//! Tests of the defaults of new topics, and of the warning about topics that lack them.

use super::*;
use redrive_core::queue::replayable::Prerequisites;

#[test]
fn retention_is_never_shorter_than_that_of_the_brokers() {
    const DAY: i64 = 86_400_000;
    for (theirs, copies, expected) in [
        (Some(7 * DAY), None, Some(30 * DAY)),
        (None, Some(true), Some(30 * DAY)),
        (Some(90 * DAY), None, None),
        (Some(-1), None, None),
        (Some(7 * DAY), Some(false), None),
    ] {
        let (mut object, mut kafka) = (object(), kafka());
        object.spec.copy_records = copies;
        for broker in Arc::make_mut(&mut kafka.cluster).brokers.values_mut() {
            broker.retention = theirs;
        }
        let new = defaults::new_topic(&object, &kafka);
        assert_eq!(
            new.configs.get(config::RETENTION).cloned(),
            expected.map(|millis| millis.to_string()),
            "{theirs:?}"
        );
        assert_eq!(new.replication_factor, Some(2));
    }
}

#[test]
fn copies_are_turned_on_only_for_a_new_topic() {
    let unset: &[(&str, &str)] = &[];
    let set_up = &[(config::TOPIC_NAME, "dlq.orders")][..];
    let refused = &[(config::COPY_RECORD, "false")][..];
    for (name, is_created, topic_reason, group, expected) in [
        ("new", true, "Creating", unset, Some(true)),
        ("group refused at first", true, "Created", unset, Some(true)),
        ("group named it first", true, "Creating", set_up, Some(true)),
        ("renamed or restored", true, "Created", set_up, None),
        ("turned off in Kafka", true, "Creating", refused, None),
        ("someone else's topic", false, "Exists", unset, None),
    ] {
        let (mut object, mut kafka) = (object(), kafka());
        if is_created {
            mark_created(&mut object);
        }
        was_ready(&mut object);
        for condition in &mut object.status.get_or_insert_default().conditions {
            condition.reason = topic_reason.into();
        }
        kafka.group_configs = Ok(configs(group));
        let copies = defaults::copy_records(&object, &in_sync(), &kafka);
        assert_eq!(copies, expected, "{name}");
    }
}

#[test]
fn topic_that_cannot_spare_a_broker_is_named() {
    for (brokers, replicas, in_sync, ledger, expected) in [
        (1, &[1][..], "1", 1, None),
        (3, &[1, 2], "1", 2, None),
        (2, &[1], "1", 2, Some("dlq.orders has one replica")),
        (2, &[1, 2], "2", 2, Some("min.insync.replicas to 1")),
        (2, &[1, 2], "1", 1, Some("the ledger ours has one replica")),
    ] {
        let mut kafka = kafka();
        with_degraded_partition(&mut kafka, |_| {}, in_sync);
        with_replicas(&mut kafka, replicas);
        kafka.prerequisites = Some(Arc::new(Prerequisites {
            brokers,
            ledger_topic: "ours".into(),
            ledger_replicas: Some(ledger),
            ..Prerequisites::default()
        }));
        let warnings = plan(&object(), &observed(kafka)).checks.warnings;
        let warning = warnings
            .iter()
            .find(|it| it.reason == Reason::TooFewReplicas);
        match (warning, expected) {
            (Some(warning), Some(phrase)) => {
                assert!(warning.message.contains(phrase), "{warning:?}")
            }
            _ => assert_eq!(warning.is_some(), expected.is_some(), "{warnings:?}"),
        }
    }
}
