//! The damage of a wrong mapping whose positions a user has trusted.

use super::service::{HeaderStyle, OrderService, all_but};
use super::{
    custom_queue, until_auto_replay, until_contradicted, until_unconfirmed, with_auto_replay,
};
use crate::plugin::user::assert_contains;
use crate::support::{GroupScenario, until};
use redrive::api::AutoReplayState;
use serde_json::json;

/// The retry counts of these orders are 2, 3 and 3, so the last looks like a duplicate.
const FAILED: [usize; 3] = [7, 9, 11];
const SENT_BY_MISTAKE: [usize; 2] = [2, 3];
/// This order fails after the correction.
const LATER: usize = 12;

async fn until_idle(scenario: &GroupScenario) {
    until_auto_replay(scenario, "the end of the run", |status| {
        status.state == AutoReplayState::Idle && status.last_run.is_some()
    })
    .await;
}

#[tokio::test]
async fn victims_of_a_wrong_offset_are_unconfirmed_after_the_correction() {
    let name = "vf-correction";
    let scenario = GroupScenario::start(name).await;
    let failures = [&FAILED[..], &[LATER]].concat();
    let service = OrderService::after(&scenario, HeaderStyle::Headers, 0..LATER, &failures).await;

    let mut correct = with_auto_replay(custom_queue());
    correct["autoReplay"]["retryUnconfirmed"] = json!(true);
    let mut wrong = custom_queue();
    wrong["custom"]["offset"]["header"] = json!("retry-count");
    scenario.apply_queue(wrong).await;
    until_contradicted(&scenario, "PositionMismatch", &[]).await;
    let trusting = json!({"trustSources": [name]});
    scenario.replay("trusting", trusting, "AllSettled").await;
    let damaged = [&all_but(0..LATER, &FAILED)[..], &SENT_BY_MISTAKE].concat();
    service.until_processed(damaged.clone()).await;
    scenario
        .until_open(FAILED.len() - SENT_BY_MISTAKE.len())
        .await;

    scenario.apply_queue(correct).await;
    until_unconfirmed(&scenario, SENT_BY_MISTAKE.len()).await;
    let events = || scenario.base.events("WrongRecordsSent");
    let notes = until("the Event", events, |notes| !notes.is_empty()).await;
    for offset in SENT_BY_MISTAKE {
        assert_contains(&notes.join("\n"), &[&format!("{name}-0@{offset}")]);
    }

    // Automatic replay sends the supposed duplicate and a later failure, but passes the victims by.
    service.take(&scenario, LATER..LATER + 1).await;
    let has_both = |ids: &Vec<usize>| ids.contains(&LATER) && ids.len() >= damaged.len() + 2;
    until("the automatic runs", async || service.processed(), has_both).await;
    scenario.until_open(SENT_BY_MISTAKE.len()).await;
    until_idle(&scenario).await;
    assert_eq!(service.processed().len(), damaged.len() + 2);

    let unconfirmed = json!({"selection": {"unconfirmed": true}});
    scenario
        .replay("victims", unconfirmed.clone(), "AllSettled")
        .await;
    service
        .until_processed((0..=LATER).chain(SENT_BY_MISTAKE))
        .await;
    scenario.until_open(0).await;
    assert_eq!(scenario.preview("again", unconfirmed).await.messages, 0);
}
