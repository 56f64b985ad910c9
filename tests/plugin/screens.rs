//! Every screen adds up while failures arrive and automatic replay sends them, and both front ends
//! make the same offer. `REDRIVE_SAMPLES` sets the least number of samples of each screen.

use super::user::{User, contains_phrase};
use crate::compat::dashboard::Dashboard;
use crate::docs::captures;
use crate::support::busy::{ClientKind, Load, Service};
use crate::support::{LONG_JOB_TIMEOUT, Scenario, until, until_within};
use redrive::api::{Action, DLQReplaySpec};
use serde_json::json;
use std::collections::BTreeSet;

const LOAD: Load = Load {
    records_per_second: 60,
    flaky_per_thousand: 30,
    poison_per_thousand: 10,
    capacity: None,
};

/// The open count of a screen, and the totals of each way in which the screen divides it.
#[derive(Debug)]
struct Totals {
    open: i64,
    parts: Vec<i64>,
}

impl Totals {
    fn add_up(&self) -> bool {
        self.parts.iter().all(|part| *part == self.open)
    }
}

/// Adds up the numbers that the pattern captures.
fn sum(pattern: &str, text: &str) -> i64 {
    let pattern = format!("(?m){}", pattern.replace("COUNT", r"~?([\d,]+)"));
    let numbers = captures(&pattern, text).into_iter();
    numbers
        .map(|number| number.replace(',', "").parse::<i64>().unwrap())
        .sum()
}

fn of_show(text: &str) -> Totals {
    let retries = sum(r"^Waiting for an attempt: COUNT\.", text)
        + sum("^COUNT messages? (?:is|are) parked", text)
        + sum(r"dismiss: COUNT\.", text);
    let mut parts = vec![retries];
    if let Some((_, causes)) = text.split_once("COUNT   CAUSE") {
        let table = causes.split("\n\n").next().unwrap();
        parts.push(sum(r"^[\d ] +COUNT   ", table));
    }
    if text.contains("OPEN   FAILURE") {
        parts.push(sum("^ *COUNT   (?:rejected|delivery-limit)", text));
    }
    Totals {
        open: sum("^COUNT open in", text),
        parts,
    }
}

fn of_why(text: &str) -> Totals {
    let has_causes = text.contains("\n1  ");
    Totals {
        open: sum("^COUNT open", text),
        parts: Vec::from_iter(has_causes.then(|| sum(r"^\d +COUNT  ", text))),
    }
}

fn of_page(html: &str) -> Totals {
    let mut parts = vec![sum(r#""primary">Replay COUNT…"#, html)];
    for pattern in [
        r"</small> <b>COUNT</b></span>",
        r"(?:reached|consumer) <b>COUNT</b>",
    ] {
        parts.extend(Some(sum(pattern, html)).filter(|total| *total > 0));
    }
    Totals {
        open: sum("<span>COUNT open</span>", html),
        parts,
    }
}

#[tokio::test]
async fn share_group() {
    assert_one_truth("kr-truth", ClientKind::Share).await;
}

#[tokio::test]
async fn consumer_group() {
    assert_one_truth("kr-truth-cg", ClientKind::Spring).await;
}

async fn assert_one_truth(namespace: &str, kind: ClientKind) {
    let scenario = Scenario::start(namespace).await;
    let folder = tempfile::tempdir().unwrap();
    let policy = json!({"delay": "5s", "maxDelay": "10s", "maxAttempts": 2});
    let service = Service::start(&scenario, kind, 0, LOAD, &policy, folder.path()).await;
    let (user, dashboard) =
        tokio::join!(User::in_namespace(namespace), Dashboard::local(namespace));
    let status = async || service.queue().await["status"].take();
    until_within(LONG_JOB_TIMEOUT, "parked messages", &status, |status| {
        status["autoReplay"]["parked"].as_i64() > Some(2)
    })
    .await;

    let name = &service.name;
    let path = format!("/queues/{namespace}/{name}");
    let commands = ["show", "why"].map(|verb| format!("{verb} {name}"));
    let fragment = format!("{path}/groups");
    let samples = std::env::var("REDRIVE_SAMPLES").map_or(20, |count| count.parse().unwrap());
    let (mut wrong, mut counts, mut with_causes) = (Vec::new(), BTreeSet::new(), [0; 3]);
    let take_sample = async || {
        tokio::join!(
            user.run(&commands[0], 0),
            user.run(&commands[1], 0),
            dashboard.page(&fragment)
        )
    };
    // If a ledger transaction stays open for two seconds, a screen says that it has no count.
    let has_counts = |(show, _, page): &(String, String, String)| {
        !contains_phrase(show, "Replay states are unknown") && !page.contains("Open count unknown")
    };
    // `show` leaves out causes that are slow to arrive, so a busy machine needs more samples.
    let mut taken = 0;
    while taken < samples || with_causes.iter().any(|count| count * 2 <= samples) {
        assert!(
            taken < 2 * samples,
            "few screens had causes: {with_causes:?}"
        );
        taken += 1;
        let (show, why, page) =
            until_within(LONG_JOB_TIMEOUT, "open counts", &take_sample, has_counts).await;
        let screens = [
            ("show", of_show(&show)),
            ("why", of_why(&why)),
            ("page", of_page(&page)),
        ];
        for (index, (screen, totals)) in screens.into_iter().enumerate() {
            counts.insert(totals.open);
            with_causes[index] += usize::from(totals.parts.len() > usize::from(screen != "why"));
            if !totals.add_up() {
                wrong.push((screen, totals));
            }
        }
    }
    println!(
        "{kind:?}: {} of {} screens do not add up",
        wrong.len(),
        3 * taken
    );
    assert!(wrong.is_empty(), "{wrong:?}");
    assert!(counts.len() > 3, "the queue stood still: {counts:?}");

    let can_tolerate = |status: &serde_json::Value| {
        status["backlog"]["failureRate"]["usualPercent"].is_string()
            && status["autoReplay"]["parked"].as_i64() > Some(30)
    };
    until_within(
        LONG_JOB_TIMEOUT,
        "a usual rate and enough messages",
        &status,
        can_tolerate,
    )
    .await;
    for (flags, query, count) in [("", "", 30), ("--limit 5", "?limit=5", 5)] {
        let mut terminal = user.run_on_terminal(&format!("replay {name} {flags}"));
        terminal.wait_for("[y/N").await;
        let of_plugin = only_preview(&scenario).await;
        terminal.press("n\n");
        terminal.wait_for_exit(5).await;

        let form = format!("count={count}");
        dashboard
            .request("POST", &format!("{path}/preview{query}"), &form)
            .await;
        let of_dashboard = only_preview(&scenario).await;
        assert_eq!(of_plugin.canary.max_returned.is_zero(), count == 5);
        assert_eq!(json!(of_plugin), json!(of_dashboard));
        user.shell(
            "kubectl delete dlqreplay -l app.kubernetes.io/managed-by=redrive-cli",
            0,
        )
        .await;
    }
}

async fn only_preview(scenario: &Scenario) -> DLQReplaySpec {
    let previews = async || {
        let all = scenario.replays().list(&Default::default()).await.unwrap();
        Vec::from_iter(
            all.into_iter()
                .map(|replay| replay.spec)
                .filter(|spec| spec.action == Action::Preview),
        )
    };
    until("one preview", previews, |previews| previews.len() == 1)
        .await
        .remove(0)
}
