use super::*;
use crate::api::ProblemKind;
use crate::kafka::admin::TopicLookup;
use crate::kafka::config;
use crate::kafka::share_groups::{GroupKind, Reader};
use crate::preview::observe::{GroupInfo, samples};
use crate::queue::replayable::Verification;
use crate::queue::routing::Routing;
use crate::queue::topics::TopicInfo;
use jiff::Timestamp;
use serde_json::Value;

/// Plans a preview for a minimal spec with the given fields added.
fn planned(overrides: &Value, observed: &PreviewObservation) -> PreviewPlan {
    planned_for(false, overrides, observed)
}

fn planned_for(
    is_automatic: bool,
    overrides: &Value,
    observed: &PreviewObservation,
) -> PreviewPlan {
    let mut spec = json!({"dlqRef": {"name": "orders"}});
    overrides
        .as_object()
        .into_iter()
        .flatten()
        .for_each(|(name, value)| spec[name] = value.clone());
    let spec: api::DLQReplaySpec = serde_json::from_value(spec).expect("a spec");
    let group = "orders";
    let now = Timestamp::UNIX_EPOCH;
    let request = PreviewRequest {
        namespace: "shop",
        tool: None,
        routing: Routing::new(&spec, None),
        reserved: crate::queue::routing::ReservedTopics {
            dead_letter_topics: &Default::default(),
            ledger: "redrive.ledger",
        },
        spec: &spec,
        group,
        now,
        earlier: None,
        replaces_earlier: false,
        running_replay: None,
        pause: None,
        is_automatic,
    };
    plan(&request, observed).expect("a plan")
}

fn problem(planned: &PreviewPlan, kind: ProblemKind) -> Option<&Problem> {
    planned
        .preview
        .problems
        .iter()
        .find(|problem| problem.is(kind))
}

fn sets(offsets: std::ops::Range<i64>) -> PartitionSets {
    PartitionSets::from([(0, offsets.collect())])
}

#[test]
fn unreadable_keys_block_even_without_matches() {
    let rows = [
        (0, "Fail", true),
        (0, "Skip", true),
        (3, "Fail", true),
        (3, "Skip", false),
    ];
    for (others, unsendable, blocks) in rows {
        let mut observed = samples::observed(&[("orders", 0..others)]);
        observed.topics.insert(
            "closed".into(),
            samples::deny_read(samples::topic_info("closed", 0..100, &[])),
        );
        observed.scan.skipped.read_denied.insert("closed".into(), 4);
        let planned = planned(&json!({"onUnsendable": unsendable}), &observed);
        let reported = problem(&planned, ProblemKind::NotAuthorized).expect("a missing ACL");
        assert_eq!(
            (reported.blocking, reported.messages),
            (blocks, 4),
            "{others} others, {unsendable}"
        );
        assert!(
            reported.message.contains("grant Read on topic closed"),
            "{}",
            reported.message
        );
        assert!(planned.skipped.is_empty() && !planned.preview.summary.contains("nothing to do"));
    }
}

#[test]
fn unsendable_messages_are_skipped_by_replay_but_not_dismissal() {
    let mut observed = samples::observed(&[("orders", 0..5)]);
    // The same messages are unsendable for two reasons, and must be counted once.
    observed.scan.records.too_large = sets(0..3);
    observed.scan.records.keyless = sets(0..3);
    let rows = [
        ("Replay", "Skip", sets(0..3), false),
        ("Dismiss", "Skip", PartitionSets::new(), false),
        ("Preview", "Fail", PartitionSets::new(), true),
    ];
    for (action, unsendable, skipped, is_offered) in rows {
        let planned = planned(
            &json!({"action": action, "onUnsendable": unsendable}),
            &observed,
        );
        assert_eq!(planned.skipped, skipped, "{action}");
        let offer = "to send the other 2, set spec.onUnsendable: Skip";
        assert_eq!(
            planned.preview.summary.contains(offer),
            is_offered,
            "{}",
            planned.preview.summary
        );
    }
    observed.scan.records.too_large = sets(0..5);
    assert!(
        !planned(&json!({}), &observed)
            .preview
            .summary
            .contains("Skip"),
        "nothing would be left"
    );
    observed.scan.records.too_large = sets(0..3);
    observed.verification = [(1, Verification::Off)].into();
    let skipping = planned(&json!({"onUnsendable": "Skip"}), &observed);
    assert!(
        skipping
            .preview
            .problems
            .iter()
            .any(|problem| problem.blocking),
        "skipping is not enough"
    );
}

#[test]
fn wrong_positions_warn_and_suspect_ones_block() {
    let mut observed = samples::observed(&[("orders", 0..5)]);
    observed.scan.positions.misplaced = sets(0..2);
    observed
        .scan
        .positions
        .suspected_shifts
        .insert("orders".into(), sets(2..3));
    let problems = planned(&json!({}), &observed).preview.problems;
    for (name, expected) in [
        ("PositionsDiffer", (false, 2)),
        ("PositionsSuspect", (true, 1)),
    ] {
        let found = problems.iter().find(|problem| problem.name() == name);
        assert_eq!(
            found.map(|problem| (problem.blocking, problem.messages)),
            Some(expected),
            "{name}"
        );
    }
    assert_eq!(
        planned(&json!({"onUnsendable": "Skip"}), &observed).skipped,
        sets(2..3)
    );
}

#[test]
fn one_broker_without_verification_blocks() {
    let mut observed = samples::observed(&[("orders", 0..5)]);
    for (second_broker, expected) in [(Verification::On, None), (Verification::Off, Some(true))] {
        observed.verification = [(1, Verification::On), (2, second_broker)].into();
        let planned = planned(&json!({}), &observed);
        let found = problem(&planned, ProblemKind::NotFenceable);
        assert_eq!(found.map(|problem| problem.blocking), expected);
    }
}

#[test]
fn other_readers_counts_only_topics_they_read() {
    let mut observed = samples::observed(&[("orders", 0..5), ("payments", 5..7)]);
    let group = "analytics".into();
    let kind = GroupKind::Consumer;
    let topics = ["payments".to_owned()].into();
    observed.readers.push(Reader {
        group,
        kind,
        members: 1,
        has_unsubscribed: false,
        topics,
    });
    let planned = planned(&json!({}), &observed);
    assert_eq!(
        problem(&planned, ProblemKind::OtherReaders).map(|problem| problem.messages),
        Some(2)
    );
}

#[test]
fn unknown_source_is_allowed_with_explicit_source_and_target() {
    let mut observed = samples::observed(&[("orders", 0..5)]);
    observed
        .groups
        .values_mut()
        .for_each(|group| group.offsets.clear());
    observed.topics.insert(
        "scratch".into(),
        samples::topic_info("scratch", 0..100, &[]),
    );
    let target = json!({"topic": "scratch"});
    let selection = json!({"sourceTopics": ["orders"]});
    let rows = [
        (json!({"target": target}), true),
        (json!({"selection": selection}), true),
        (json!({"target": target, "selection": selection}), false),
    ];
    for (spec, is_unknown) in rows {
        let planned = planned(&spec, &observed);
        assert_eq!(
            problem(&planned, ProblemKind::UnknownSource).is_some(),
            is_unknown,
            "{spec}"
        );
    }
}

#[test]
fn missing_acl_on_other_dead_letter_topic_is_not_authorized() {
    let topic_info =
        || samples::topic_info("dlq.testers", 0..100, &[(config::DLQ_ENABLED, "true")]);
    let hidden = TopicInfo {
        lookup: TopicLookup::NotAuthorized,
        configs: None,
        log_ranges: BTreeMap::new(),
    };
    let rows = [
        (topic_info(), "Canary", None),
        (
            hidden,
            "Canary",
            Some("grant Describe, DescribeConfigs and Read on topic dlq.testers"),
        ),
        (
            samples::deny_read(topic_info()),
            "AllAtOnce",
            Some("grant Read on topic dlq.testers"),
        ),
        (
            TopicInfo {
                configs: None,
                ..topic_info()
            },
            "Canary",
            Some("grant DescribeConfigs on topic dlq.testers"),
        ),
        (
            TopicInfo {
                configs: None,
                ..topic_info()
            },
            "AllAtOnce",
            None,
        ),
    ];
    for (topic, strategy, expected) in rows {
        let mut observed = samples::observed(&[("orders", 0..5)]);
        observed.topics.insert(
            "scratch".into(),
            samples::topic_info("scratch", 0..100, &[]),
        );
        let configs = samples::configs(&[
            (config::TOPIC_NAME, "dlq.testers"),
            (config::OFFSET_RESET, "earliest"),
        ]);
        let testers = GroupInfo {
            kind: Some(GroupKind::Share),
            configs,
            ..GroupInfo::default()
        };
        observed.groups.insert("testers".into(), testers);
        observed
            .dead_letter_topics
            .insert("dlq.testers".into(), topic);
        let target = json!({"topic": "scratch", "groupId": "testers"});
        let planned = planned(&json!({"strategy": strategy, "target": target}), &observed);
        let reported = problem(&planned, ProblemKind::TrackingNotAuthorized)
            .map(|problem| problem.message.as_str());
        assert_eq!(
            reported.is_some(),
            expected.is_some(),
            "{strategy}: {reported:?}"
        );
        assert!(
            reported
                .unwrap_or_default()
                .contains(expected.unwrap_or_default()),
            "{strategy}: {reported:?}"
        );
        assert!(
            problem(&planned, ProblemKind::DeadLettersWouldBeLost).is_none(),
            "{strategy}"
        );
    }
}

#[test]
fn problem_holds_only_its_messages_in_an_automatic_replay() {
    type ObservationChange = fn(&mut PreviewObservation);
    let changes: [(ObservationChange, &str); 5] = [
        (
            |observed| observed.superseded.dead_letters = sets(0..2),
            "NewerRecordSameKey",
        ),
        (
            |observed| observed.scan.payloads.embedded = sets(0..2),
            "NewerRecordSameKey",
        ),
        (
            |observed| observed.scan.records.too_large = sets(0..2),
            "TooLarge",
        ),
        (
            |observed| observed.scan.records.aborted = sets(0..2),
            "AbortedOriginal",
        ),
        (
            |observed| observed.scan.positions.misplaced = sets(0..2),
            "PositionsDiffer",
        ),
    ];
    for (change, name) in changes {
        let mut observed = compacted_with_consumer();
        change(&mut observed);
        let PreviewPlan {
            preview, skipped, ..
        } = planned_for(true, &json!({}), &observed);
        let holds: Vec<_> = preview
            .holds
            .iter()
            .map(|hold| (hold.problem.as_str(), hold.messages))
            .collect();
        assert_eq!(
            (holds, skipped),
            (vec![(name, 2)], sets(0..2)),
            "{}",
            preview.summary
        );
        assert!(
            preview.problems.iter().all(|problem| !problem.blocking),
            "{}",
            preview.summary
        );
        assert!(
            planned(&json!({}), &observed).skipped.is_empty(),
            "a user decides about {name}"
        );
    }
}

#[test]
fn passing_problem_postpones_its_messages_and_blocks_if_none_is_left() {
    let mut observed = compacted_with_consumer();
    for (uncommitted, is_unchecked, is_blocked) in [
        (3..5, false, false),
        (0..5, false, true),
        (3..5, true, true),
    ] {
        observed.scan.records.not_committed = sets(uncommitted.clone());
        observed.superseded.is_incomplete = is_unchecked;
        let PreviewPlan {
            preview, skipped, ..
        } = planned_for(true, &json!({}), &observed);
        assert_eq!((preview.holds.len(), skipped), (0, sets(uncommitted)));
        assert_eq!(
            preview.problems.iter().any(|problem| problem.blocking),
            is_blocked,
            "{}",
            preview.summary
        );
    }
}

#[test]
fn hazard_blocks_its_messages_unless_they_are_skipped_allowed_or_copied() {
    type ObservationChange = fn(&mut PreviewObservation);
    let changes: [(ObservationChange, ProblemKind); 3] = [
        (
            |observed| observed.scan.records.aborted = sets(0..2),
            ProblemKind::AbortedOriginal,
        ),
        (
            |observed| observed.scan.payloads.null_copies = sets(0..2),
            ProblemKind::Tombstones,
        ),
        (
            |observed| observed.scan.payloads.embedded = sets(0..2),
            ProblemKind::HeadersLost,
        ),
    ];
    for (change, kind) in changes {
        let mut observed = samples::observed(&[("orders", 0..5)]);
        observed
            .topics
            .insert("scratch".into(), samples::topic_info("scratch", 0..0, &[]));
        observed.readers = compacted_with_consumer().readers;
        change(&mut observed);
        for (spec, blocks, skipped) in [
            (json!({}), true, 0),
            (json!({"allow": ["LedgerWasLost"]}), true, 0),
            (json!({"target": {"topic": "orders"}}), true, 0),
            (json!({"onUnsendable": "Skip"}), false, 2),
            (
                json!({"allow": [kind.name()], "onUnsendable": "Skip"}),
                false,
                0,
            ),
            (json!({"target": {"topic": "scratch"}}), false, 0),
        ] {
            let planned = planned(&spec, &observed);
            let found = problem(&planned, kind).expect("the problem");
            assert_eq!(
                (found.blocking, planned.skipped.count()),
                (blocks, skipped),
                "{kind:?} {spec}"
            );
        }
        let automatic = planned_for(true, &json!({"allow": [kind.name()]}), &observed);
        assert_eq!(automatic.skipped, sets(0..2), "{kind:?}");
    }
}

#[test]
fn incomplete_search_blocks_only_for_a_compacted_topic() {
    let plain = samples::observed(&[("orders", 0..5)]);
    for (mut observed, expected) in [(plain, None), (compacted_with_consumer(), Some(true))] {
        observed.superseded.is_incomplete = true;
        let planned = planned(&json!({}), &observed);
        let found = problem(&planned, ProblemKind::SearchIncomplete);
        assert_eq!(found.map(|problem| problem.blocking), expected);
    }
}

fn compacted_with_consumer() -> PreviewObservation {
    let mut observed = samples::observed(&[("orders", 0..5)]);
    observed.topics.insert(
        "orders".into(),
        samples::topic_info("orders", 0..100, &[(config::CLEANUP, "compact")]),
    );
    let topics = ["orders".to_owned()].into();
    observed.readers.push(Reader {
        group: "orders".into(),
        kind: GroupKind::Share,
        members: 1,
        has_unsubscribed: false,
        topics,
    });
    observed
}

#[test]
fn only_evidence_blocks_messages_from_before_the_queue() {
    use ProblemKind::{PredatesQueue, Republished, SearchIncomplete};
    const WEEK: i64 = 7 * 86_400_000;
    let findings = |copies, read, is_incomplete, is_automatic| {
        let mut observed = samples::observed(&[("orders", 0..10)]);
        observed.scan.before_queue = sets(0..10);
        observed.adoption = Some(crate::preview::observe::Adoption {
            declared_at: WEEK,
            history: crate::queue::adoption::topic_history("dlq.orders", "orders", 10, 0, &[]),
            has_resent: false,
            copies: crate::scan::republished::Republished {
                dead_letters: sets(0..copies),
                is_incomplete,
            },
            read_by_others: sets(0..read),
        });
        let preview = planned_for(is_automatic, &json!({}), &observed).preview;
        let found = preview.problems.iter().filter_map(|problem| {
            let kind = ProblemKind::named(problem.name())?;
            let is_about_age = matches!(kind, PredatesQueue | Republished | SearchIncomplete);
            is_about_age.then_some((kind, problem.messages, problem.blocking))
        });
        Vec::from_iter(found)
    };
    for (is_incomplete, warning) in [(false, PredatesQueue), (true, SearchIncomplete)] {
        assert_eq!(findings(0, 0, is_incomplete, false), [(warning, 10, false)]);
        assert_eq!(
            findings(2, 5, is_incomplete, false),
            [
                (PredatesQueue, 3, true),
                (Republished, 2, true),
                (warning, 5, false)
            ]
        );
    }
    assert_eq!(findings(2, 5, false, true), [(PredatesQueue, 10, false)]);
}

#[test]
fn mistyped_selection_blocks_a_dismissal_but_no_automatic_run() {
    let mut observed = samples::observed(&[("orders", 0..5)]);
    observed.scan.records.too_large = sets(0..1);
    let blocks = |observed: &PreviewObservation| {
        let preview = planned(&json!({}), observed).preview;
        preview.blocks(api::Operation::Dismiss)
    };
    let at = crate::kafka::Coordinates::new("orders", 1, 2);
    observed.scan.matching.unmatched_addresses = vec![(select::Filter::SourceOffsets, at.clone())];
    assert!(!blocks(&observed));

    observed.scan.matching.unmatched_addresses = vec![(select::Filter::ExcludeSourceOffsets, at)];
    assert!(blocks(&observed));
    let automatic = planned_for(true, &json!({}), &observed);
    assert_eq!(problem(&automatic, ProblemKind::ExclusionUnused), None);
}
