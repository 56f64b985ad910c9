use super::*;
use crate::api::fixtures;
use crate::views::offer::Outlook;
use redrive_api::addresses;
use serde_json::{Value, json};

fn selected(offer: &FixedOffer) -> Option<String> {
    Some(addresses(&offer.spec.as_ref()?.selection.as_ref()?.offsets))
}

fn queue_holding(ranges: &str) -> QueueView {
    queue_holding_for("TooLarge", ranges)
}

fn queue_holding_for(problem: &str, ranges: &str) -> QueueView {
    let holds = json!([{"problem": problem, "messages": 2, "offsets": [{"partition": 0, "ranges": ranges}]}]);
    fixtures::automatic_queue(json!({"autoReplay": {
        "state": "Idle", "message": "", "waiting": 0, "parked": 250, "outsideSelection": 0, "stoppedRuns": 0, "holds": holds,
    }}))
}

#[test]
fn only_what_is_fixed_and_safe_is_selected() {
    let mut answer = fixtures::two_causes();
    answer.unconfirmed = Some(3);
    let offer = FixedOffer::new(&queue_holding("155-160"), &answer, true);
    assert_eq!(selected(&offer).as_deref(), Some("0@11-154"));
    assert_eq!(
        offer.left().describe(),
        "104 still failing, 2 held, 3 unconfirmed"
    );
    assert_eq!(offer.causes, ["NoRate: No rate for CHF"]);
    assert_eq!(
        FixedOffer::new(&queue_holding("0"), &answer, false).causes,
        ["NoRate"]
    );
}

#[test]
fn message_that_is_held_for_its_age_is_left_to_the_preview() {
    let queue = queue_holding_for("PredatesQueue", "155-160");
    let offer = FixedOffer::new(&queue, &fixtures::two_causes(), true);
    assert_eq!(selected(&offer).as_deref(), Some("0@11-156"));
}

#[test]
fn nothing_to_send_never_selects_everything() {
    let mut answer = fixtures::two_causes();
    assert!(
        FixedOffer::new(&queue_holding("0-156"), &answer, true)
            .spec
            .is_none()
    );

    answer.causes.remove(0);
    for sampled in [false, true] {
        answer.sampled = sampled;
        let offer = FixedOffer::new(&queue_holding("0"), &answer, true);
        assert!(offer.spec.is_none());
        assert_eq!(offer.left().still_failing, 93);
    }
}

#[test]
fn lost_ledger_stops_the_offer() {
    let mut answer = fixtures::two_causes();
    answer.states_unknown = true;
    let offer = FixedOffer::new(&queue_holding("0"), &answer, true);
    assert!(offer.spec.is_none() && offer.obstacle.is_some());
}

#[test]
fn problem_is_ignored_left_out_or_an_obstacle() {
    let exclusion = json!([{"description": "leave them out", "settings": [
        {"field": "selection.excludeOffsets", "offsets": [{"partition": 0, "ranges": "1-2"}]},
    ]}]);
    let consent = json!([{"description": "allow it", "settings": [{"field": "allowOtherReaders", "values": ["a"]}]}]);
    let none = json!([]);
    // The expected results are whether it is started, previewed again, or passed over.
    let cases: [(_, Option<&str>, _, &Value, _); 7] = [
        ("SearchIncomplete", None, false, &none, [false, false, true]),
        ("PredatesQueue", None, false, &none, [true, false, false]),
        ("AlreadyReplayed", None, false, &none, [true, false, false]),
        ("TooLarge", None, true, &exclusion, [false, true, false]),
        ("OtherReaders", None, true, &consent, [false, false, true]),
        (
            "AlreadyReplayed",
            Some("SameOriginal"),
            false,
            &none,
            [false, false, true],
        ),
        (
            "HeadersLost",
            Some("FromTheFuture"),
            false,
            &none,
            [false, false, true],
        ),
    ];
    for (type_, subtype, blocking, remedies, expected) in cases {
        let problem = json!({
            "type": type_, "subtype": subtype, "blocking": blocking, "messages": 2, "message": "a problem", "remedies": remedies,
        });
        let spec = json!({"action": "Preview", "selection": {"returned": true}});
        let mut replay = fixtures::replay("a", spec, "AwaitingReplay", json!({}));
        replay.status.as_mut().unwrap().preview = Some(fixtures::preview(9, &[problem]));

        let mut offer = FixedOffer::empty(&fixtures::queue("orders", json!({})));
        offer.review(&replay);
        let actual = [
            offer.preview.is_some(),
            offer.spec.is_some(),
            offer.obstacle.is_some(),
        ];
        assert_eq!(actual, expected, "{type_} {subtype:?}");
    }
}

#[test]
fn fixed_cause_that_cannot_be_sent_is_not_promised() {
    let mut answer = fixtures::two_causes();
    answer.sampled = true;
    answer.causes[1].also_matches = answer.causes[0].offsets.clone();
    let offer = FixedOffer::new(&fixtures::queue("orders", json!({})), &answer, true);
    assert_eq!(offer.left().describe(), "~250 still failing");
    assert_eq!(Outlook::of(&answer), Outlook::NeedsFix);
}
