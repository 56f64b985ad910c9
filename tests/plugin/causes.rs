//! Incidents on a service with live traffic, resolved in a terminal by answering questions, without
//! any flag.

use super::user::{CTRL_C, Terminal, User, assert_contains, contains_phrase, suggested_command};
use crate::support::{GroupScenario, LONG_JOB_TIMEOUT, Python, until};
use redrive::api::dlq_query::WhyAnswer;
use serde_json::json;
use std::collections::BTreeSet;

/// The orders that billing_service.py produces at once, and those among them with a malformed
/// amount.
const BACKLOG: usize = 600;
const POISON: [usize; 4] = [260, 311, 402, 475];
/// A healthy order whose replay times out.
const UNLUCKY: usize = 444;
const MAX_WORDS: usize = 275;

struct Billing {
    scenario: GroupScenario,
    service: Python,
    user: User,
}

impl Billing {
    async fn start(name: &str, kind: &str, bugs: [&str; 2]) -> Self {
        let scenario = GroupScenario::start(name).await;
        if kind != "consumer" {
            scenario.base.apply_dlq(json!({})).await;
            scenario.base.until_dlq("Ready", "True").await;
        } else {
            scenario.apply_queue(json!({})).await;
        }
        let arguments = [&scenario.base.kafka.direct(), name, kind, bugs[0], bugs[1]];
        let service = Python::start("confluent-kafka", "billing_service.py", &arguments);
        let billing = Self {
            scenario,
            service,
            user: User::in_namespace(name)
                .await
                .with_timeout(LONG_JOB_TIMEOUT),
        };

        let failed =
            async || &billing.unprocessed() - &BTreeSet::from_iter(billing.orders("failed "));
        until("the first orders", failed, BTreeSet::is_empty).await;
        billing
    }

    fn orders(&self, prefix: &str) -> Vec<usize> {
        self.service
            .lines(prefix)
            .iter()
            .flat_map(|id| id.parse())
            .collect()
    }

    /// Returns the orders of the backlog that the service has not processed, and asserts that it
    /// processed none twice.
    fn unprocessed(&self) -> BTreeSet<usize> {
        let mut processed = BTreeSet::new();
        for order in self.orders("processed ") {
            assert!(processed.insert(order), "order {order} was processed twice");
        }
        &BTreeSet::from_iter(0..BACKLOG) - &processed
    }

    fn fix(&self, bug: &str) {
        std::fs::write(self.service.path(&format!("fixed-{bug}")), "")
            .expect("the fix is deployed");
    }

    async fn until_why(&self, expected: &str) -> String {
        let why = format!("why {}", self.scenario.group);
        until(
            expected,
            || self.user.run(&why, 0),
            |output| contains_phrase(output, expected),
        )
        .await
    }

    /// On a busy machine, the plugin gives up on the causes and asks its plain question. The user
    /// then tries again.
    async fn replay(&self, answer: &str) -> Terminal {
        for _ in 0..10 {
            let mut terminal = self
                .user
                .run_on_terminal(&format!("replay {}", self.scenario.group));
            let screen = terminal.wait_for("? [y/N").await;
            if !contains_phrase(&screen, "Could not find the causes. It took too long.") {
                // An outage takes the stray failures of its time, which can leave only one cause.
                let is_choice = answer != "y\n";
                assert_contains(&screen, &["COUNT CAUSE NOW"]);
                if is_choice {
                    assert_contains(&screen, &["Send all, or which causes? [y/N/1,2"]);
                }
                terminal.press(answer);
                return terminal;
            }
            terminal.press("n\n");
            terminal.wait_for_exit(5).await;
        }
        panic!("the causes never came in time");
    }
}

async fn two_causes_take_three_commands(name: &str, kind: &str) {
    let billing = Billing::start(name, kind, ["rates", "vouchers"]).await;
    let before = billing.until_why(r#"when .method == "voucher""#).await;
    assert!(!before.contains("Looks fixed"), "{before}");

    billing.fix("rates");
    let why = billing.until_why("Looks fixed").await;
    let (fixed, broken) = why.split_once("\n2  ").expect("a second cause");
    assert_contains(fixed, &[r#"when .currency == "CHF" (0 of"#, "Looks fixed"]);
    assert_contains(
        broken,
        &[
            r#"when .method == "voucher" (0 of"#,
            "Still failing",
            "Next: kubectl redrive replay",
        ],
    );

    let mut mistyped = billing.replay("7\n").await;
    mistyped.wait_for("Answer y, n, or numbers").await;
    mistyped.press(CTRL_C);
    mistyped.wait_for_exit(5).await;

    let mut first = billing.replay("1\n").await;
    assert_contains(
        &first.wait_for("? [y/N]").await,
        &["of these also match cause 2, and stay open."],
    );
    first.press("y\n");
    let first = first.wait_for_exit(0).await;

    billing.fix("vouchers");
    let second = billing.replay("y\n").await.wait_for_exit(0).await;
    assert_eq!(billing.unprocessed(), [].into());
    let words = [why, first, second].join(" ").split_whitespace().count();
    println!("{name}: {words} words");
    assert!(words <= MAX_WORDS, "{words} words");
}

#[tokio::test]
async fn two_causes_in_a_share_group_take_three_commands() {
    two_causes_take_three_commands("kr-two-share", "share").await;
}

#[tokio::test]
async fn two_causes_in_a_consumer_group_take_three_commands() {
    two_causes_take_three_commands("kr-two-group", "consumer").await;
}

/// Returns the screen of the replay.
async fn poison_takes_two_commands(name: &str, kind: &str) -> String {
    let billing = Billing::start(name, kind, ["outage", "commas"]).await;
    billing.fix("outage");
    billing.until_why("Looks fixed").await;

    let mut replay = billing.replay("y\n").await;
    let question = replay.wait_for("open and send the other").await;
    assert_contains(&question, &["more than 5% fail again", "5 in a row"]);
    replay.press("y\n");
    let screen = replay.wait_for_exit(0).await;
    assert_contains(
        &screen,
        &["processed, 5 failed again.", "4 have", ".amount"],
    );
    assert_eq!(
        billing.unprocessed(),
        POISON.into_iter().chain([UNLUCKY]).collect()
    );
    let why = billing.user.run(&format!("why {name} --returned"), 0).await;
    assert!(!why.contains("Looks fixed"), "{why}");

    // The command is wider than the screen.
    let dismiss = format!(
        "{} --yes",
        suggested_command(&replay.raw_output(), "dismiss")
    );
    billing
        .user
        .expect_output(&dismiss, 0, &["4 of 4 dismissed."])
        .await;
    assert_eq!(
        billing
            .user
            .json(&format!("messages {name} --contains 12,50"), 0)
            .await["matching"],
        0
    );
    screen
}

#[tokio::test]
async fn poison_in_a_share_group_takes_two_commands() {
    poison_takes_two_commands("kr-four-share", "share").await;
}

#[tokio::test]
async fn poison_in_a_consumer_group_takes_two_commands() {
    let screen = poison_takes_two_commands("kr-four-group", "consumer").await;
    assert_contains(
        &screen,
        &[
            "with a different error:",
            r#"kr-four-group-0@130 NumberFormatException: "12,50""#,
        ],
    );
}

#[tokio::test]
async fn orders_that_hit_a_second_bug_are_not_offered_for_dismissal() {
    let billing = Billing::start("kr-second", "consumer", ["rates", "vouchers"]).await;
    billing.fix("rates");
    billing.until_why("Looks fixed").await;

    let mut replay = billing
        .user
        .run_on_terminal("replay kr-second --error-contains CHF");
    replay.wait_for("[y/N]").await;
    replay.press("y\n");
    replay.wait_for("open and send the other").await;
    replay.press("\n");
    assert_contains(
        &replay.wait_for_exit(2).await,
        &["with a different error", r#".method == "voucher", like"#],
    );

    let rest = billing
        .user
        .run("rest kr-second --skip-returned --tolerate 50% --yes", 0)
        .await;
    assert!(
        !rest.contains("dismiss")
            && !rest.contains("voucher")
            && !replay.raw_output().contains("dismiss"),
        "{rest}"
    );
}

async fn morning_after_agrees_with_the_log(name: &str, kind: &str, poison_error: &str) {
    let billing = Billing::start(name, kind, ["commas", "rates"]).await;
    let user = &billing.user;
    billing.until_why(&format!("2 4 {poison_error}")).await;
    let failed = billing.unprocessed().len() as u64;
    let backlog = format!("{name} --where '.id < {BACKLOG}'");
    let why = async |flags: &str| {
        let answer = user.json(&format!("why {backlog} {flags}"), 0).await;
        serde_json::from_value::<WhyAnswer>(answer).unwrap()
    };
    let before = until(
        "the dead letters",
        || why(""),
        |answer| answer.messages == failed,
    )
    .await;

    user.run(&format!("dismiss {name} --contains 12,50 --yes"), 0)
        .await;
    user.run(
        &format!("replay {backlog} --contains CHF --tolerate 1000 --yes"),
        0,
    )
    .await;
    let swiss = before.causes[0].messages;
    let retried = until(
        "the returns",
        || why(""),
        |answer| answer.causes[0].returned == swiss,
    )
    .await;
    assert_eq!(retried.causes[0].first, before.causes[0].first);

    billing.fix("rates");
    user.run(&format!("replay {backlog} --yes"), 0).await;
    assert_eq!(billing.unprocessed(), POISON.into());

    let after = why("--since 1h --include-replayed").await;
    assert_eq!((after.messages, after.open), (failed, Some(0)));
    let [then, now] = [&before, &after].map(|answer| {
        Vec::from_iter(
            answer
                .causes
                .iter()
                .map(|cause| (cause.messages, &cause.first, &cause.last)),
        )
    });
    assert_eq!(then, now);
    let [recovered, poison] = [0, 1].map(|index| after.causes[index].outcomes.clone().unwrap());
    assert_eq!(
        (
            recovered.processed + recovered.no_failure_seen,
            poison.dismissed
        ),
        (swiss, 4)
    );
    assert!(recovered.median_wait_seconds > Some(0));
    let list = format!("messages {backlog} --include-replayed --limit 500");
    user.expect_output(&list, 0, &[&format!("{failed} messages, with a row")])
        .await;

    // No live order is among these, so only replayed ones can show the fix.
    until(
        "the replayed successes",
        || why("--include-replayed"),
        |answer| answer.causes[0].looks_fixed(),
    )
    .await;
}

#[tokio::test]
async fn morning_after_in_a_share_group() {
    morning_after_agrees_with_the_log("kr-after-share", "releasing", "Rejected by the consumer")
        .await;
}

#[tokio::test]
async fn morning_after_in_a_consumer_group() {
    morning_after_agrees_with_the_log("kr-after-group", "consumer", "NumberFormatException").await;
}
