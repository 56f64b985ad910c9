//! A person works on a busy service whose automatic replay runs every five seconds.

use crate::plugin::user::{User, assert_contains, contains_phrase};
use crate::support::busy::{ClientKind, Delivery, Load, Service};
use crate::support::{Scenario, until};
use redrive::api::dlq_query::Message;
use serde_json::{Value, json};

const LOAD: Load = Load {
    records_per_second: 10,
    flaky_per_thousand: 10,
    poison_per_thousand: 10,
    capacity: None,
};

fn policy() -> Value {
    json!({"delay": "5s", "maxDelay": "10s", "maxAttempts": 20})
}

#[tokio::test]
async fn share_group() {
    assert_person_goes_first("kr-a", ClientKind::Share).await;
}

#[tokio::test]
async fn consumer_group() {
    assert_person_goes_first("kr-b", ClientKind::Spring).await;
}

struct OnCall {
    service: Service,
    user: User,
}

struct PoisonOrder {
    id: usize,
    origin: String,
    dead_letter: String,
}

async fn assert_person_goes_first(name: &str, kind: ClientKind) {
    let scenario = Scenario::start(name).await;
    let folder = tempfile::tempdir().unwrap();
    let on_call = OnCall {
        service: Service::start(&scenario, kind, 0, LOAD, &policy(), folder.path()).await,
        user: User::in_namespace(name).await,
    };

    on_call.edit_follows_a_retried_message().await;
    let rounds = std::env::var("REDRIVE_ROUNDS").map_or(1, |count| count.parse().unwrap());
    for _ in 0..rounds {
        let orders = on_call.poison(3).await;
        tokio::join!(
            on_call.replay(&orders[0]),
            on_call.edit(&orders[1]),
            on_call.dismiss(&orders[2])
        );
    }
    on_call.log_folds_runs_and_keeps_their_results().await;
    on_call.until_usual_rate_is_learned().await;
    on_call.list_shows_an_outage().await;
    on_call.only_a_dialog_proposes_a_tolerance().await;

    let events = async || scenario.events("FailureRateHigh").await;
    until("the Event", events, |events| !events.is_empty()).await;
    let recovery = on_call.service.recovery(on_call.service.produced()).await;
    assert_eq!(recovery.duplicates, [0_usize; 0]);
}

impl OnCall {
    fn command(&self, verb: &str, arguments: &str) -> String {
        format!("{verb} {} {arguments}", self.service.name)
    }

    /// Returns orders that automatic replay is retrying.
    async fn poison(&self, count: usize) -> Vec<PoisonOrder> {
        let command = self.command("messages", "--contains Poison --min-attempts 1");
        let list = async || {
            let items = self.user.json(&command, 0).await["items"].take();
            serde_json::from_value::<Vec<Message>>(items).unwrap()
        };
        let messages = until("retried poison", list, |messages| messages.len() >= count).await;

        let poison = self.service.recovery(self.service.produced()).await.poison;
        let to_order = |message: Message| {
            let origin = message.first_source.unwrap();
            let is_original = |first: Delivery| {
                (first.partition, first.offset) == (origin.partition, origin.offset)
            };
            PoisonOrder {
                id: poison
                    .iter()
                    .find(|order| is_original(order.deliveries[0]))
                    .unwrap()
                    .id,
                origin: origin.to_string(),
                dead_letter: format!("{}@{}", message.partition, message.offset),
            }
        };
        messages.into_iter().map(to_order).collect()
    }

    async fn deliveries(&self, order: &PoisonOrder) -> Vec<Delivery> {
        let mut poison = self.service.recovery(order.id + 1).await.poison;
        poison.pop().unwrap().deliveries
    }

    async fn assert_processed_once(&self, order: &PoisonOrder) {
        let deliveries = self.deliveries(order).await;
        assert_eq!(
            deliveries
                .iter()
                .filter(|delivery| delivery.succeeded)
                .count(),
            1
        );
    }

    /// Takes 30 seconds, in which the order must not be retried, but others must.
    async fn think_about(&self, order: &PoisonOrder) {
        let last_run = async || {
            self.service.queue().await["status"]["autoReplay"]["lastRun"]["number"].as_u64()
        };
        let (deliveries, run) = (self.deliveries(order).await.len(), last_run().await);
        let goal = self.service.produced() + 300;
        until(
            "30 seconds of orders",
            async || self.service.produced(),
            |count| *count >= goal,
        )
        .await;
        until("a run for other messages", &last_run, |number| {
            *number > run
        })
        .await;
        assert_eq!(
            self.deliveries(order).await.len(),
            deliveries,
            "{}",
            order.origin
        );
    }

    async fn confirm(&self, verb: &str, order: &PoisonOrder, exit_code: i32) -> String {
        let command = self.command(verb, &format!("--message {}", order.origin));
        let mut terminal = self.user.run_on_terminal(&command);
        terminal.wait_for("[y/N").await;
        self.think_about(order).await;
        terminal.press("y\n");
        terminal.wait_for_exit(exit_code).await
    }

    async fn replay(&self, order: &PoisonOrder) {
        assert_contains(&self.confirm("replay", order, 2).await, &["1 failed again"]);
    }

    async fn dismiss(&self, order: &PoisonOrder) {
        assert_contains(
            &self.confirm("dismiss", order, 0).await,
            &["1 of 1 dismissed."],
        );
    }

    async fn edit(&self, order: &PoisonOrder) {
        self.user.write(
            "editor",
            "grep -q '^  .iban.: ' \"$1\" && echo The editor is open.; read -r _; sed -i s/Poison/Valid/ \"$1\"",
        );
        let command = self.command("edit", &order.origin);
        let mut terminal = self.user.on_terminal(&format!(
            "KUBE_EDITOR='sh editor' kubectl redrive {command}"
        ));
        terminal.wait_for("The editor is open.").await;
        self.think_about(order).await;
        terminal.press("\n");
        terminal.wait_for("[y/N").await;
        terminal.press("y\n");
        terminal.wait_for_exit(0).await;
        self.assert_processed_once(order).await;
    }

    async fn until_printed(&self, command: &str, phrase: &str) -> String {
        until(
            phrase,
            || self.user.run(command, 0),
            |text| contains_phrase(text, phrase),
        )
        .await
    }

    async fn edit_follows_a_retried_message(&self) {
        let order = &self.poison(1).await[0];
        let message = self.command("message", &order.origin);
        // On a busy machine, a short backoff can be over before a command has shown it.
        let long_backoff = json!({"delay": "1h", "maxDelay": "1h"});
        self.service.patch_policy(long_backoff).await;
        assert!(
            self.until_printed(&message, "of 20 is due in")
                .await
                .starts_with("Now: open")
        );
        self.until_printed(&format!("find {}", order.origin), "of 20 is due in")
            .await;
        self.service.patch_policy(policy()).await;
        self.until_printed(
            &self.command("message", &order.dead_letter),
            "Now: failed again",
        )
        .await;

        self.user.write(
            "fixed",
            &json!({"id": order.id, "customer": 1, "iban": "Valid"}).to_string(),
        );
        let edit = self.command("edit", &format!("{} --file fixed --yes", order.dead_letter));
        self.user
            .expect_output(&edit, 0, &["the edit follows it"])
            .await;
        self.user.expect_output(&edit, 1, &["already sent"]).await;
        self.assert_processed_once(order).await;
        assert!(
            self.user
                .run(&message, 0)
                .await
                .starts_with("Now: processed")
        );
    }

    async fn log_folds_runs_and_keeps_their_results(&self) {
        let wide = self
            .user
            .run(&self.command("log", "--limit 500 -o wide"), 0)
            .await;
        let folded = self.user.run(&self.command("log", "--limit 500"), 0).await;
        assert_contains(
            &folded,
            &["runs automatic replay", "1 dismissed", "(edited)"],
        );
        assert!(folded.lines().count() < wide.lines().count());

        let items = self.user.json(&self.command("log", "--limit 500"), 0).await["items"].take();
        let has_processed = |item: &&Value| item["automatic"] == true && item["processed"] != 0;
        let oldest = items
            .as_array()
            .unwrap()
            .iter()
            .rfind(has_processed)
            .unwrap();
        self.user
            .shell(
                &format!(
                    "kubectl delete dlqreplay {} --ignore-not-found",
                    oldest["name"]
                ),
                0,
            )
            .await;
        let wide = self
            .user
            .run(&self.command("log", "--limit 500 -o wide"), 0)
            .await;
        assert!(!wide.contains("no failure seen"), "{wide}");
    }

    /// A proposal needs the usual rate, which is not learned during an outage.
    async fn until_usual_rate_is_learned(&self) {
        let rate = async || self.service.queue().await["status"]["backlog"]["failureRate"].take();
        until("the usual failure rate", rate, |rate| {
            rate["usualPercent"].is_string()
        })
        .await;
    }

    async fn only_a_dialog_proposes_a_tolerance(&self) {
        for (flags, is_proposed) in [("", true), ("--tolerate 0", false), ("--limit 5", false)] {
            let mut terminal = self.user.run_on_terminal(&self.command("replay", flags));
            let screen = terminal.wait_for("[y/N").await;
            assert_eq!(screen.contains(", tolerating "), is_proposed, "{screen}");
            terminal.press("n\n");
            terminal.wait_for_exit(5).await;
        }
        let scripted = self
            .user
            .json(&self.command("replay", "--yes --no-wait"), 0)
            .await;
        assert_eq!(scripted["spec"]["canary"].get("maxReturned"), None);
    }

    async fn list_shows_an_outage(&self) {
        self.service.start_outage();
        self.until_printed("", "100% failing for").await;
        self.until_printed(
            &self.command("show", ""),
            "of the live traffic fails: raised for",
        )
        .await;
        let table = self
            .user
            .shell(&format!("kubectl get {}", self.service.dlq_ref().kind), 0)
            .await;
        assert!(
            table.contains("FAILING%") && table.ends_with(" 100\n"),
            "{table}"
        );
    }
}
