use super::*;
use ProblemKind::*;
use serde_json::json;

#[test]
fn type_is_the_name_of_the_kind() {
    for &kind in ProblemKind::ALL {
        let status = json!(Problem::of(kind, 1, "cause"));
        assert_eq!(status["type"], format!("{kind:?}"));
        assert_eq!(status.get("subtype"), None);
    }
}

#[test]
fn stored_problem_keeps_its_fields_and_its_meaning() {
    let rows = [
        (json!({"type": "TooLarge"}), Some(TooLarge)),
        (
            json!({"type": "HeadersLost", "subtype": "Tombstones"}),
            Some(Tombstones),
        ),
        (json!({"type": "GroupNotInitialised"}), None),
        (json!({"type": "TooLarge", "subtype": "Retired"}), None),
    ];
    for (mut status, kind) in rows {
        status["blocking"] = json!(true);
        status["messages"] = json!(1);
        status["message"] = json!("cause");

        let problem: Problem = serde_json::from_value(status.clone()).unwrap();
        assert_eq!(json!(problem), status);
        assert_eq!(ProblemKind::named(problem.name()), kind);
    }
}

/// These are the names that 0.4.0 stored in a hold. A hold for `OtherVersionSent` has the explanation
/// of an unknown kind, which is the one that it always had.
#[test]
fn stored_holds_name_kinds_that_still_hold() {
    let names = "TargetMissing NoCoordinates InternalTopic PayloadUnavailable InexactCopy \
        EditFailed EditMismatch TooLarge KeyRequired SourceRecreated \
        PositionsDisputed PositionsSuspect UnknownSource NewerRecordSameKey Superseded \
        LedgerWasLost ReceivedSince PredatesQueue Reopened EditUnfinished HeadersLost \
        OriginalNotFound PositionsDiffer Tombstones AbortedOriginal";
    for name in names.split(' ') {
        let handling = ProblemKind::named(name).map(ProblemKind::automatic_handling);
        assert_eq!(handling, Some(AutomaticHandling::Holds), "{name}");
    }
}

#[test]
fn automatic_replay_never_sends_what_blocks_a_user() {
    for kind in ProblemKind::ALL {
        if kind.severity() != ProblemSeverity::Warns {
            assert_ne!(
                kind.automatic_handling(),
                AutomaticHandling::Sends,
                "{kind:?}"
            );
        }
    }
}

#[test]
fn warning_is_harmless_unless_it_stands_for_a_known_risk() {
    let rows = [
        (HiddenReaders, true),
        (ClusterNotReady, true),
        (SearchIncomplete, false),
        (SameOriginal, false),
        (TooLarge, false),
    ];
    for (kind, expected) in rows {
        let with = |blocking| Problem {
            blocking,
            ..Problem::of(kind, 1, "cause")
        };
        assert_eq!(with(false).is_harmless(), expected, "{kind:?}");
        assert!(!with(true).is_harmless(), "{kind:?}");
    }
}

#[test]
fn only_specific_messages_are_held_or_excluded() {
    for kind in ProblemKind::ALL {
        if kind.scope() != ProblemScope::Messages {
            assert_ne!(
                kind.automatic_handling(),
                AutomaticHandling::Holds,
                "{kind:?}"
            );
            kind.remedies(|| panic!("{kind:?} has no messages to exclude"));
        }
    }
}

#[test]
fn only_a_kind_that_holds_explains_a_hold() {
    for &kind in ProblemKind::ALL {
        if kind.held_because().is_some() {
            assert_eq!(
                kind.automatic_handling(),
                AutomaticHandling::Holds,
                "{kind:?}"
            );
        }
    }
}
