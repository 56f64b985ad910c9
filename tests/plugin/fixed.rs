//! `replay --fixed` on services with live traffic, background failures and automatic replay.

use super::user::{User, assert_contains, contains_phrase};
use crate::support::{GroupScenario, LONG_JOB_TIMEOUT, Python, until, until_within};
use redrive::api::dlq_query::WhyAnswer;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The orders that billing_service.py produces at once.
const BACKLOG: usize = 600;
const MAX_LINES: usize = 25;

struct Service {
    name: String,
    script: Python,
}

impl Service {
    /// The service is a share group if it has the scenario's name.
    async fn start(scenario: &GroupScenario, name: &str, bugs: [&str; 2], mut spec: Value) -> Self {
        let base = &scenario.base;
        let is_share_group = name == base.name;
        if is_share_group {
            base.apply_dlq(spec).await;
            base.until_dlq("Ready", "True").await;
        } else {
            let dead_letters = format!("{name}-dlt");
            for topic in [name, &dead_letters] {
                base.clients.create_topic(topic, 2, json!({})).await;
            }
            (spec["groupId"], spec["topic"]) = (json!(name), json!({"name": dead_letters}));
            scenario.apply_named_queue(name, spec).await;
        }
        let kind = if is_share_group { "share" } else { "consumer" };
        let arguments = [&base.kafka.direct(), name, kind, bugs[0], bugs[1]];
        let service = Self {
            name: name.into(),
            script: Python::start("confluent-kafka", "billing_service.py", &arguments),
        };
        service.until_order(BACKLOG).await;
        service
    }

    fn orders(&self, prefix: &str) -> Vec<usize> {
        let lines = self.script.lines(prefix);
        lines.iter().flat_map(|id| id.parse()).collect()
    }

    fn newest_order(&self) -> usize {
        let all = [self.orders("processed "), self.orders("failed ")].concat();
        all.into_iter().max().unwrap_or(0)
    }

    async fn until_order(&self, id: usize) {
        until(
            "more orders",
            async || self.newest_order(),
            |newest| *newest >= id,
        )
        .await;
    }

    fn set(&self, file: &str) {
        std::fs::write(self.script.path(file), "").unwrap();
    }

    /// Returns the failed orders below `end` that were never processed, and asserts that none was
    /// processed twice.
    fn unprocessed(&self, end: usize) -> BTreeSet<usize> {
        let mut processed = BTreeSet::new();
        for order in self.orders("processed ") {
            assert!(processed.insert(order), "order {order} was processed twice");
        }
        (0..end).filter(|id| !processed.contains(id)).collect()
    }

    async fn why(&self, user: &User) -> WhyAnswer {
        serde_json::from_value(user.json(&format!("why {}", self.name), 0).await).unwrap()
    }

    async fn until_fixed(&self, user: &User, causes: usize) -> WhyAnswer {
        let fixed = |answer: &WhyAnswer| {
            answer
                .causes
                .iter()
                .filter(|cause| cause.looks_fixed())
                .count()
        };
        until(
            "the evidence",
            || self.why(user),
            |answer| fixed(answer) >= causes,
        )
        .await
    }

    /// Returns the open orders that match the filters.
    async fn open_orders(&self, user: &User, filters: &str) -> BTreeSet<usize> {
        let command = format!(
            "export {} {filters} --columns .id -o csv 2>/dev/null",
            self.name
        );
        let rows = user.run(&command, 0).await;
        rows.lines()
            .filter_map(|row| row.rsplit(',').next()?.parse().ok())
            .collect()
    }
}

/// These orders of billing_service.py time out once.
fn is_unlucky(order: &usize) -> bool {
    order % 211 == 100
}

#[tokio::test]
async fn one_answer_clears_three_services_after_an_outage_and_a_bug() {
    let scenario = GroupScenario::start("kr-fixed").await;
    let user = User::in_namespace("kr-fixed")
        .await
        .with_timeout(LONG_JOB_TIMEOUT);
    let waiting = json!({"autoReplay": {"delay": "1h"}});
    let (shop, ledger, mail) = tokio::join!(
        Service::start(&scenario, "kr-fixed", ["database", "vouchers"], json!({})),
        Service::start(&scenario, "kr-books", ["database", "rates"], waiting),
        Service::start(&scenario, "kr-mail", ["database", "vouchers"], json!({})),
    );
    let services = [&shop, &ledger, &mail];
    for service in services {
        service.set("down");
    }
    for service in services {
        service.until_order(service.newest_order() + 60).await;
    }
    let early = user.run("replay --fixed --yes", 0).await;
    assert_contains(&early, &["Nothing that looks fixed can be sent."]);
    assert!(
        !early.contains("CHF") && !early.contains("voucher"),
        "{early}"
    );

    for service in services {
        service.set("fixed-database");
    }
    ledger.set("fixed-rates");
    for (service, causes) in [(&shop, 1), (&ledger, 2), (&mail, 1)] {
        service.until_fixed(&user, causes).await;
    }
    let ends = services.map(Service::newest_order);
    let mut terminal = user.run_on_terminal("replay --fixed --reason 'database is back'");
    terminal.wait_for("one queue after another").await;
    terminal.wait_for("[y/N]").await;
    terminal.press("y\n");
    terminal.wait_for_exit(0).await;
    let transcript = terminal.transcript();
    assert!(transcript.lines().count() <= MAX_LINES, "{transcript}");
    assert_eq!(transcript.matches("done: ").count(), 3, "{transcript}");

    for (service, end) in services.into_iter().zip(ends) {
        let mut broken = BTreeSet::new();
        if service.name != ledger.name {
            broken = service
                .open_orders(&user, r#"--where '.method == "voucher"'"#)
                .await;
            let failures = service.orders("failed ");
            assert_eq!(
                failures.len(),
                BTreeSet::from_iter(&failures).len(),
                "a broken order was sent"
            );
        }
        let left = &service.unprocessed(end) - &broken;
        assert!(left.iter().all(is_unlucky), "{}: {left:?}", service.name);
    }
    assert_ran_in_turn(&user).await;

    // A pipeline does not know when the evidence will be there.
    mail.set("fixed-vouchers");
    let end = mail.newest_order();
    user.run("replay kr-mail --fixed --yes --wait 100s", 0)
        .await;
    let left = mail.unprocessed(end);
    assert!(left.iter().all(is_unlucky), "{left:?}");
}

async fn assert_ran_in_turn(user: &User) {
    let times = user
        .shell(
            "kubectl get dlqreplay --no-headers -o custom-columns=A:.status.startTime,B:.status.completionTime | sort",
            0,
        )
        .await;
    let times = Vec::from_iter(times.split_whitespace());
    assert!(times.len() == 6 && times.is_sorted(), "{times:?}");
}

#[tokio::test]
async fn outage_stays_one_fixed_cause_through_retries_and_closings() {
    let scenario = GroupScenario::start("kr-left").await;
    let user = User::in_namespace("kr-left")
        .await
        .with_timeout(LONG_JOB_TIMEOUT);
    let service = Service::start(&scenario, "kr-retried", ["database", "rates"], json!({})).await;
    service.set("fixed-rates");
    service.until_order(service.newest_order() + 100).await;

    // The retries of four earlier failures meet the outage.
    let began = jiff::Timestamp::now();
    service.set("down");
    service.until_order(service.newest_order() + 30).await;
    let retry = "replay kr-retried --where '.id < 600' --limit 4 --strategy all-at-once --yes";
    user.run(retry, 2).await;
    service.until_order(service.newest_order() + 30).await;
    service.set("fixed-database");
    let answer = service.until_fixed(&user, 2).await;
    let is_outage =
        |class: Option<&String>| class.is_some_and(|class| class.ends_with("SQLException"));
    let causes = answer.causes.iter();
    let outages = Vec::from_iter(
        causes.filter(|cause| is_outage(cause.exception.as_ref().map(|it| &it.class))),
    );
    let [outage] = outages[..] else {
        panic!("{outages:?}")
    };
    assert_eq!(outage.returned, 4);
    assert!(
        outage.looks_fixed() && outage.first.as_ref().unwrap().0.as_second() >= began.as_second()
    );

    user.run("replay kr-retried --skip-returned --tolerate 5% --yes", 0)
        .await;
    let why = || user.run("why kr-retried", 0);
    let is_fixed =
        |text: &String| contains_phrase(text, "4 SQLException") && text.contains("Looks fixed");
    until_within(LONG_JOB_TIMEOUT, "the same verdict", why, is_fixed).await;

    // A second replay would only wait behind a paused one.
    let queue = json!({"kind": "ConsumerGroupDLQ", "name": "kr-retried"});
    let paused = json!({"dlqRef": queue, "action": "Replay", "suspend": true});
    scenario.create_replay("paused", paused).await;
    let shown = user.run("show kr-retried", 0).await;
    assert_contains(&shown, &["paused has not ended"]);
    assert!(!shown.contains("--fixed"), "{shown}");
    user.shell("kubectl delete dlqreplay paused", 0).await;

    user.expect_output(
        "replay --fixed --yes",
        0,
        &["kr-retried 4 SQLException", "done: 4"],
    )
    .await;
}

#[tokio::test]
async fn one_replay_sends_two_fixed_causes_of_a_sampled_queue() {
    let scenario = GroupScenario::start("kr-many").await;
    let user = User::in_namespace("kr-many")
        .await
        .with_timeout(LONG_JOB_TIMEOUT);
    let service = Service::start(&scenario, "kr-sampled", ["database", "rates"], json!({})).await;
    service.set("down");
    service.set("rush");
    service.until_order(service.newest_order() + 1200).await;
    service.set("fixed-database");
    service.set("fixed-rates");
    assert!(service.until_fixed(&user, 2).await.sampled);

    let end = service.newest_order();
    let output = user.run("replay --fixed --yes", 0).await;
    assert!(!output.contains("second replay"), "{output}");
    let left = service.unprocessed(end);
    assert!(left.iter().all(is_unlucky), "{left:?}");
}

#[tokio::test]
async fn flags_that_do_not_fit_are_refused() {
    let user = User::in_namespace("kr-nothing").await;
    for (flags, expected) in [
        ("-A --yes", "Name the namespace with -n."),
        ("--since 1h", "Remove the filters"),
        ("--to other", "to their usual topic"),
        ("--allow-inexact-copies", "needs your consent"),
        ("--allow HeadersLost", "needs your consent"),
        ("--no-wait", "Remove --no-wait."),
        ("--yes", "There are no queues in namespace kr-nothing."),
    ] {
        user.expect_output(&format!("replay --fixed {flags}"), 1, &[expected])
            .await;
    }
}
