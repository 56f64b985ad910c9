use super::super::observe::ClusterInfo;
use super::*;
use crate::api::{DeadLetterFormat, conditions};
use crate::controllers::queue::common::observe::snapshot::OpenCount;
use crate::controllers::queue::common::observe::snapshot::{BacklogStats, OpenSummary};
use crate::kafka::admin::{ConfigChange, Configs, Operations, Topic, TransactionAccess};
use crate::kafka::share_groups::GroupKind;
use crate::kafka::{Span, TopicId, config};
use redrive_core::backlog::{Deadline, Deletions, Expired};
use redrive_core::queue::replayable::Prerequisites;
use redrive_core::queue::samples::{FormatSample, SampledFailure, Samples, Writer};
use redrive_core::verify::Evidence;
use serde_json::json;
use std::sync::Arc;

fn configs(name: &str, value: &str) -> Configs {
    Configs::default().with_changes(&[ConfigChange::set(name, value)])
}

fn mismatch(writer: Option<Writer>) -> FormatSample {
    FormatSample::Mismatch {
        cause: "header is missing".into(),
        writer,
    }
}

fn failures(
    samples: &[FormatSample],
    owner: fn(&FormatSample) -> Option<&str>,
) -> Vec<SampledFailure> {
    let failure = |owner: &str| SampledFailure {
        owner: owner.into(),
        ..SampledFailure::default()
    };
    samples.iter().filter_map(owner).map(failure).collect()
}

/// Returns the status of a healthy queue after `change`.
fn status(
    format: &str,
    samples: Vec<FormatSample>,
    change: impl FnOnce(&mut KafkaState),
) -> ConsumerGroupDLQStatus {
    status_after(json!(null), format, samples, change)
}

fn status_after(
    previous: serde_json::Value,
    format: &str,
    samples: Vec<FormatSample>,
    change: impl FnOnce(&mut KafkaState),
) -> ConsumerGroupDLQStatus {
    let spec = json!({"kafka": {"bootstrapServers": "kafka:9092"}, "groupId": "billing", "topic": {"name": "orders-dlt"}, "format": format});
    let object = serde_json::from_value(
        json!({"metadata": {"name": "billing"}, "spec": spec, "status": previous}),
    )
    .expect("an object");
    let groups = ["billing", "audit"]
        .map(|id| (id.to_owned(), GroupKind::Classic))
        .into();
    let topic = Topic {
        name: "orders-dlt".into(),
        id: TopicId::from_u128(1),
        partitions: vec![],
        operations: Operations {
            read: true,
            write: false,
        },
    };
    let open = OpenCount::Counted {
        summary: OpenSummary::default(),
        is_provisional: false,
    };
    let mut kafka = KafkaState {
        cluster: Arc::new(ClusterInfo {
            id: "c1".into(),
            groups: Arc::new(groups),
            ..ClusterInfo::default()
        }),
        topic_name: topic.name.clone(),
        topic: TopicLookup::Found(topic),
        topic_configs: Some(configs(config::MAX_MESSAGE, "1000")),
        backlog: Some(BacklogStats {
            messages: 3,
            last_hour: Some(3),
            spans: vec![Span {
                partition: 0,
                from: 0,
                until: 3,
            }],
            open,
            ..BacklogStats::default()
        }),
        group_error: None,
        committed: ["orders".to_owned()].into(),
        evidence: Default::default(),
        sources: ["orders".to_owned()].into(),
        source_configs: [("orders".to_owned(), configs(config::MAX_MESSAGE, "1000"))].into(),
        source_ids: Default::default(),
        source_denials: Default::default(),
        prerequisites: Some(Arc::default()),
    };
    change(&mut kafka);
    let samples = Samples {
        failures: failures(&samples, |sample| {
            (*sample == FormatSample::Own).then_some("billing")
        }),
        of_others: failures(&samples, |sample| match sample {
            FormatSample::OtherOwner(name) => Some(name.trim_matches('"')),
            _ => None,
        }),
        formats: samples,
    };
    kafka.evidence = Evidence {
        are_positions_pending: kafka.evidence.are_positions_pending,
        ..Evidence::new(&kafka.subject(&object), Ok(samples))
    };
    let observed = ConsumerQueueObservation {
        kafka: Ok(Box::new(kafka)),
        schemas: Default::default(),
        duplicate: None,
        last_observed_at: None,
        now: 0,
    };
    plan(&object, &observed).status(&object, &Time(jiff::Timestamp::UNIX_EPOCH))
}

fn reasons(status: &ConsumerGroupDLQStatus) -> [&str; 2] {
    [conditions::READY, conditions::DEGRADED].map(|type_| {
        &*conditions::find(&status.conditions, type_)
            .expect("a condition")
            .reason
    })
}

fn message<'s>(status: &'s ConsumerGroupDLQStatus, type_: &str) -> &'s str {
    &conditions::find(&status.conditions, type_)
        .expect("a condition")
        .message
}

#[test]
fn each_problem_has_its_reason() {
    type KafkaStateChange = fn(&mut KafkaState);
    let table: [(KafkaStateChange, [&str; 2]); 9] = [
        (|_| {}, ["Ready", "NoWarnings"]),
        (
            |kafka| kafka.topic = TopicLookup::Missing,
            ["TopicMissing", "TopicMissing"],
        ),
        (
            |kafka| kafka.topic_configs = Some(configs(config::UNCLEAN_ELECTION, "true")),
            ["Ready", "UncleanElection"],
        ),
        (
            |kafka| kafka.topic = TopicLookup::NotAuthorized,
            ["NotAuthorized", "NoWarnings"],
        ),
        (
            |kafka| kafka.topic_configs = None,
            ["Ready", "NotAuthorized"],
        ),
        (
            |kafka| kafka.topic_configs = Some(configs(config::CLEANUP, "compact")),
            ["Ready", "CompactedTopic"],
        ),
        (
            |kafka| kafka.topic_configs = Some(configs(config::MAX_MESSAGE, "999")),
            ["Ready", "MessageSizeBelowSource"],
        ),
        (
            |kafka| Arc::make_mut(&mut kafka.cluster).groups = Arc::default(),
            ["GroupNotSeen", "GroupNotSeen"],
        ),
        (
            |kafka| {
                Arc::make_mut(&mut kafka.cluster).groups =
                    Arc::new([("billing".into(), GroupKind::Share)].into())
            },
            ["Ready", "NoWarnings"],
        ),
    ];
    for (change, expected) in table {
        let status = status("Spring", vec![FormatSample::Own], change);
        assert_eq!(reasons(&status), expected);
        assert_eq!(
            conditions::find(&status.conditions, conditions::GROUP_CONFIGURED),
            None
        );
    }
}

#[test]
fn mismatch_names_the_format_that_fits() {
    let found = mismatch(Some(Writer::Application(DeadLetterFormat::SmallRye)));
    let wrong = status("Spring", vec![mismatch(None), found.clone()], |_| {});
    assert_eq!(
        (reasons(&wrong)[0], &wrong.backlog, &wrong.topic),
        ("FormatMismatch", &None, &None)
    );
    assert!(message(&wrong, conditions::READY).ends_with("spec.format: SmallRye"));
    assert_eq!(
        reasons(&status("Spring", vec![found, FormatSample::Own], |_| {}))[0],
        "Ready"
    );
}

#[test]
fn unreadable_record_among_dead_letters_is_a_warning() {
    let summary = OpenSummary {
        first_unreadable: Some("0@7: header is missing".into()),
        ..OpenSummary::default()
    };
    let open = OpenCount::Counted {
        summary,
        is_provisional: false,
    };
    let status = status("Spring", vec![FormatSample::Own], |kafka| {
        kafka.backlog = Some(BacklogStats {
            open,
            ..BacklogStats::default()
        })
    });
    assert_eq!(reasons(&status), ["Ready", "FormatMismatch"]);
    assert!(message(&status, conditions::DEGRADED).contains("0@7"));
}

#[test]
fn source_topic_is_not_taken_for_dead_letters_without_headers() {
    let reason = |sample| {
        reasons(&status("Connect", vec![sample], |kafka| {
            _ = kafka.committed.insert("orders-dlt".into())
        }))[0]
            .to_owned()
    };
    assert_eq!(
        [FormatSample::WithoutCoordinates, FormatSample::Own].map(reason),
        ["SameAsSource", "Ready"]
    );
}

#[test]
fn only_input_of_a_group_is_a_source_in_any_format() {
    let spring = Some(Writer::Application(DeadLetterFormat::Spring));
    for (writer, has_other_sources, expected) in [
        (None, false, "SameAsSource"),
        (None, true, "FormatMismatch"),
        (spring, false, "FormatMismatch"),
    ] {
        let status = status("Streams", vec![mismatch(writer)], |kafka| {
            _ = kafka.committed.insert("orders-dlt".into());
            kafka
                .committed
                .retain(|topic| has_other_sources || topic != "orders");
        });
        assert_eq!(reasons(&status)[0], expected);
    }
}

#[test]
fn other_owner_is_named_only_if_it_is_a_listed_group() {
    for (owner, is_named) in [("audit", true), ("card 4111", false)] {
        let mut summary = OpenSummary::default();
        summary.other_owners.add(&format!("{owner:?}"), 1);
        let open = OpenCount::Counted {
            summary,
            is_provisional: false,
        };
        let status = status("Spring", vec![FormatSample::Own], |kafka| {
            kafka.backlog = Some(BacklogStats {
                open,
                ..BacklogStats::default()
            })
        });
        assert_eq!(reasons(&status), ["Ready", "OtherOwner"]);
        assert_eq!(
            message(&status, conditions::DEGRADED).contains(owner),
            is_named
        );
    }
}

#[test]
fn missing_coordinates_warn_until_the_newest_record_has_them() {
    let reason = |samples| reasons(&status("Connect", samples, |_| {}))[1].to_owned();
    assert_eq!(
        reason(vec![FormatSample::WithoutCoordinates]),
        "CoordinatesMissing"
    );
    assert_eq!(
        reason(vec![FormatSample::Own, FormatSample::WithoutCoordinates]),
        "NoWarnings"
    );
}

#[test]
fn original_timestamps_are_not_shown_as_failures() {
    let times = |format, timestamp_type| {
        let status = status(format, vec![], |kafka| {
            kafka.topic_configs = Some(configs(TIMESTAMP_TYPE, timestamp_type))
        });
        status
            .backlog
            .map(|backlog| (backlog.original_timestamps, backlog.last_hour))
    };
    assert_eq!(times("Connect", "CreateTime"), Some((true, None)));
    assert_eq!(times("Connect", "LogAppendTime"), Some((false, Some(3))));
    assert_eq!(times("Spring", "CreateTime"), Some((false, Some(3))));
}

fn prerequisites(kafka: &mut KafkaState) -> &mut Prerequisites {
    Arc::make_mut(kafka.prerequisites.get_or_insert_default())
}

#[test]
fn replayable_never_changes_ready() {
    type KafkaStateChange = fn(&mut KafkaState);
    let table: [(KafkaStateChange, [&str; 2]); 9] = [
        (|_| {}, ["True", "Replayable"]),
        (
            |kafka| prerequisites(kafka).groups.denies_unknown = true,
            ["True", "Replayable"],
        ),
        (
            |kafka| kafka.source_denials = [("orders-retry-2000".into(), vec!["Write"])].into(),
            ["True", "Replayable"],
        ),
        (
            |kafka| kafka.source_denials = [("orders".into(), vec!["Write"])].into(),
            ["False", "NotAuthorized"],
        ),
        (
            |kafka| prerequisites(kafka).ledger_denials.push("Read"),
            ["False", "NotAuthorized"],
        ),
        (
            |kafka| prerequisites(kafka).transactions = TransactionAccess::NotOffered,
            ["False", "TransactionsUnavailable"],
        ),
        (
            |kafka| prerequisites(kafka).lacks_verification = true,
            ["False", "TransactionsUnavailable"],
        ),
        (
            |kafka| kafka.prerequisites = None,
            ["Unknown", "Progressing"],
        ),
        (
            |kafka| kafka.source_ids.clear(),
            ["Unknown", "TargetsUnknown"],
        ),
    ];
    for (change, expected) in table {
        let status = status("Spring", vec![FormatSample::Own], |kafka| {
            kafka
                .source_ids
                .insert("orders".into(), TopicId::from_u128(2));
            change(kafka);
        });
        let replayable =
            conditions::find(&status.conditions, conditions::REPLAYABLE).expect("a condition");
        assert_eq!([&replayable.status, &replayable.reason], expected);
        assert_eq!(reasons(&status)[0], "Ready");
    }
}

#[test]
fn expired_messages_are_reported_for_a_week() {
    for (days, reason) in [(6, "MessagesExpired"), (7, "NoWarnings")] {
        let expired = Some(Expired {
            last_at: -days * 86_400_000,
            messages: 5,
        });
        let deletions = Deletions {
            expired,
            ..Deletions::default()
        };
        let open = OpenCount::Counted {
            summary: OpenSummary {
                deletions,
                ..OpenSummary::default()
            },
            is_provisional: false,
        };
        let status = status("Spring", vec![], |kafka| {
            kafka.backlog = Some(BacklogStats {
                open,
                ..BacklogStats::default()
            })
        });
        assert_eq!(reasons(&status), ["Ready", reason]);
    }
}

#[test]
fn expiring_originals_leave_the_copies() {
    let summary = OpenSummary {
        count: 1,
        oldest_failure: Some(-86_400_000),
        deadline: Some(Deadline {
            at: 1000,
            topic: "orders".into(),
            retention: 86_400_000,
        }),
        ..OpenSummary::default()
    };
    let open = OpenCount::Counted {
        summary,
        is_provisional: false,
    };
    let status = status("Spring", vec![], |kafka| {
        kafka.backlog = Some(BacklogStats {
            open,
            ..BacklogStats::default()
        })
    });
    let message = &conditions::find(&status.conditions, conditions::DEGRADED)
        .unwrap()
        .message;
    assert!(
        message.contains("Only the application's copies are left then"),
        "{message}"
    );
}

#[test]
fn verdict_stands_while_positions_cannot_be_sampled() {
    let stored = |status: &str, reason: &str| {
        let time = "2027-01-01T00:00:00Z";
        json!({"conditions": [{"type": "Verified", "status": status, "reason": reason, "message": "m", "lastTransitionTime": time}]})
    };
    for (previous, expected) in [
        (json!(null), "AwaitingEvidence"),
        (stored("True", "Verified"), "Verified"),
        (stored("False", "PositionMismatch"), "PositionMismatch"),
    ] {
        let status = status_after(previous, "SmallRye", vec![FormatSample::Own], |kafka| {
            kafka.evidence.are_positions_pending = true;
        });
        let verified = conditions::find(&status.conditions, conditions::VERIFIED);
        assert_eq!(verified.expect("the condition").reason, expected);
    }
}
