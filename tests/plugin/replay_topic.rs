//! A share group's replay topic, judged by what each group's consumer accepted.

use super::user::{User, assert_contains, suggested_command};
use crate::compat::queue::Queue;
use crate::support::apply::Objects;
use crate::support::{Scenario, accept, base64, reject, resync_often, until};
use redrive::api::{AutoReplayState as State, AutoReplayStatus, ConsumerGroupDLQ, QueueKind};
use serde_json::{Value, json};

const BLOCKED: i32 = 4;

struct ReplayTopicScenario {
    queue: Queue,
    user: User,
    /// The name that `redrive.{topic}.NAME.replay` gives.
    replay_topic: String,
}

impl ReplayTopicScenario {
    async fn of(scenario: Scenario) -> Self {
        let (user, replay_topic) = (
            User::in_namespace(&scenario.name).await,
            format!("redrive.{0}.{0}.replay", scenario.name),
        );
        Self {
            queue: Queue::of(scenario, QueueKind::ShareGroupDLQ),
            user,
            replay_topic,
        }
    }

    /// Declares the replay topic, and waits until Redrive has created it.
    async fn add_replay_topic(&self) {
        let name = format!("redrive.{{topic}}.{}.replay", self.queue.scenario.name);
        self.queue
            .patch(json!({"replayTopic": {"name": name, "create": true}}))
            .await;
        self.queue
            .until_condition("Replayable", "False ReplayTopicUnread")
            .await;
        self.queue
            .until_condition("Ready", "True ReplayTopicUnread")
            .await;
    }

    /// Starts the group's consumer on the source and the replay topic.
    async fn subscribe(&self, rules: Value) {
        let Scenario { name, clients, .. } = &self.queue.scenario;
        let consumer = json!({"name": name, "group": name, "topics": [name, self.replay_topic], "rules": rules});
        clients.request("startShareConsumer", consumer).await;
        self.queue
            .until_condition("Replayable", "True Replayable")
            .await;
    }

    async fn start_other_group(&self, group: &str, topic: &str, rules: Value) {
        let clients = &self.queue.scenario.clients;
        let config = json!({"resource": "GROUP", "name": group, "set": {"share.auto.offset.reset": "earliest"}});
        clients.request("alterConfigs", config).await;
        clients
            .start_share_consumer(group, group, topic, rules)
            .await;
    }

    async fn until_automatic(
        &self,
        goal: &str,
        is_reached: fn(&AutoReplayStatus) -> bool,
    ) -> AutoReplayStatus {
        let status = async || {
            serde_json::from_value(self.queue.object().await["status"]["autoReplay"].take())
                .unwrap_or_default()
        };
        until(goal, status, is_reached).await
    }

    async fn until_accepted_once(&self, consumer: &str, count: usize) {
        let accepted = || self.queue.scenario.clients.accepted(consumer);
        let mut accepted = until("every record", accepted, |values| values.len() >= count).await;
        let mut expected: Vec<_> = (0..count).map(|id| format!("v{id}")).collect();
        accepted.sort();
        expected.sort();
        assert_eq!(accepted, expected, "{consumer}");
    }

    /// Runs a command whose replay is blocked, and returns its output.
    async fn blocked(&self, flags: &str) -> String {
        self.user
            .run(
                &format!("replay {} --yes {flags}", self.queue.scenario.name),
                BLOCKED,
            )
            .await
    }
}

#[tokio::test]
async fn outage_in_one_of_three_groups_resolves_itself() {
    let name = "kr-three";
    let shop = ReplayTopicScenario::of(Scenario::start(name).await).await;
    let scenario = &shop.queue.scenario;
    let limit = json!({"resource": "TOPIC", "name": name, "set": {"max.message.bytes": "2000000", "retention.ms": "2592000000"}});
    scenario.clients.request("alterConfigs", limit).await;
    let policy = json!({"delay": "1s", "maxDelay": "2s", "maxAttempts": 20});
    scenario
        .apply_dlq(json!({"autoReplay": policy, "groupConfig": {"share.delivery.count.limit": 2}}))
        .await;
    scenario.until_dlq("Ready", "True").await;
    scenario.clients.produce(name, 30, 2).await;
    for group in ["kr-three-mailer", "kr-three-search"] {
        shop.start_other_group(group, name, accept()).await;
        shop.until_accepted_once(group, 30).await;
    }
    scenario.start_consumer(json!({"default": "RELEASE"})).await;
    shop.queue.until_backlog("notReplayed", 30).await;
    shop.until_automatic("the block", |status| {
        status.blocked_by.as_deref() == Some("OtherReaders")
    })
    .await;

    let blocked = shop.blocked("").await;
    let command = blocked
        .lines()
        .map(str::trim)
        .find(|line| line.starts_with("kubectl -n"));
    shop.user
        .shell(command.expect("a command on a line of its own"), 0)
        .await;
    shop.queue
        .until_condition("Replayable", "False ReplayTopicUnread")
        .await;
    assert_contains(
        &shop.blocked("").await,
        &[
            "member of group kr-three reads the replay topic",
            &shop.replay_topic,
        ],
    );
    let topic = scenario
        .clients
        .request("describeTopic", json!({"topic": shop.replay_topic}))
        .await;
    let configs = scenario
        .clients
        .request(
            "configs",
            json!({"resource": "TOPIC", "name": shop.replay_topic}),
        )
        .await;
    assert_eq!(
        (&topic["partitions"], &configs["max.message.bytes"]),
        (&json!(2), &json!("2000000"))
    );
    assert_eq!(configs["retention.ms"], "2592000000");
    assert!(
        scenario
            .clients
            .read(&shop.replay_topic, "read_uncommitted")
            .await
            .is_empty()
    );

    scenario.clients.stop_share_consumer(name).await;
    shop.subscribe(json!({"default": "RELEASE"})).await;
    shop.until_automatic("a run during the outage", |status| status.stopped_runs > 0)
        .await;
    scenario.clients.change_rules(name, accept()).await;
    shop.until_automatic("the recovery", |status| {
        status.state == State::Idle && status.waiting == 0
    })
    .await;
    shop.queue.until_backlog("notReplayed", 0).await;
    for group in [name, "kr-three-mailer", "kr-three-search"] {
        shop.until_accepted_once(group, 30).await;
    }
    assert_eq!(shop.queue.source_records().await.len(), 30);
    let expected = json!([{"name": shop.replay_topic, "exists": true, "readByGroup": true}]);
    assert_eq!(
        shop.queue.object().await["status"]["replayTopics"],
        expected
    );
    shop.user
        .expect_output(
            &format!("show {name}"),
            0,
            &["Replays go to the replay topic"],
        )
        .await;
    for text in ["v17", "kr-three-1@8"] {
        shop.user
            .expect_output(
                &format!("find {text}"),
                0,
                &["kr-three kr-three-1@8", "processed", &shop.replay_topic],
            )
            .await;
    }
}

#[tokio::test]
async fn returned_message_keeps_its_origin_and_schema() {
    resync_often();
    let name = "kr-origin";
    let shop = ReplayTopicScenario::of(Scenario::start(name).await).await;
    let (scenario, user) = (&shop.queue.scenario, &shop.user);
    user.write(
        "order.avsc",
        r#"{"type": "record", "name": "Order", "fields": [{"name": "id", "type": "string"}]}"#,
    );
    user.shell("kubectl create configmap schemas --from-file order.avsc", 0)
        .await;
    scenario
        .apply_dlq(
            json!({"payload": {"schemas": [{"topic": name, "configMap": {"name": "schemas"}}]}}),
        )
        .await;
    scenario.until_dlq("Ready", "True").await;
    let records = ["\u{4}o1", "\u{4}o2"].map(|avro| json!({"partition": 1, "value": base64(avro)}));
    scenario
        .clients
        .request("produce", json!({"topic": name, "records": records}))
        .await;
    scenario.reject_until(2).await;
    shop.add_replay_topic().await;
    shop.subscribe(reject()).await;

    let stopped = user
        .run(&format!("replay {name} --first-step 1 --yes"), 2)
        .await;
    assert_contains(&stopped, &["Stopped: 1 failed again"]);
    let returned = user
        .json(&format!(r#"messages {name} --where '.id == "o1"'"#), 0)
        .await;
    assert_eq!(returned["items"].as_array().map(Vec::len), Some(1));
    user.expect_output(
        &format!("message {name} {name}-1@0"),
        0,
        &["It failed again.", r#""id": "o1""#],
    )
    .await;
    shop.queue.until_backlog("notReplayed", 2).await;

    scenario.clients.change_rules(name, accept()).await;
    user.run(
        &format!(r#"replay {name} --where '.id == "o1"' --edit '.id = "ok"' --yes"#),
        0,
    )
    .await;
    user.expect_output(
        &format!("{} --yes", suggested_command(&stopped, "rest")),
        0,
        &["Done: 1 processed."],
    )
    .await;
    assert_eq!(
        scenario.clients.accepted(name).await,
        ["\u{4}ok", "\u{4}o2"]
    );
    shop.queue.until_backlog("notReplayed", 0).await;
    assert_eq!(shop.queue.source_records().await.len(), 2);
    let sent = scenario
        .clients
        .read(&shop.replay_topic, "read_committed")
        .await;
    assert!(sent.iter().all(|record| record.partition == 1));
    assert_eq!(
        sent[1].header("redrive.origin"),
        sent[0].header("redrive.origin")
    );
    user.expect_output(
        &format!("replay {name} --to-source --yes"),
        0,
        &["nothing to do"],
    )
    .await;
}

#[tokio::test]
async fn unusable_replay_topic_sends_nothing() {
    let name = "kr-unusable";
    let shop = ReplayTopicScenario::of(Scenario::with_one_partition(name, 3).await).await;
    let (scenario, user) = (&shop.queue.scenario, &shop.user);
    scenario.start_consumer(accept()).await;
    scenario.create_replay("earlier", json!({})).await;
    let token = scenario.until_previewed("earlier").await.token;

    scenario
        .clients
        .create_topic(
            "kr-unusable.compact",
            1,
            json!({"cleanup.policy": "compact"}),
        )
        .await;
    let kafka = json!({"bootstrapServers": scenario.kafka.proxied()});
    let spec = json!({"kafka": kafka, "groupId": "mailer", "topic": {"name": "kr-unusable.mail"}, "format": "Spring"});
    let queues = Objects::new::<ConsumerGroupDLQ>(scenario.replays().into_client(), name);
    queues.apply("mailer", &spec).await.expect("another queue");
    scenario
        .clients
        .create_topic("kr-unusable.mail", 1, json!({}))
        .await;

    for (topic, reason, cause) in [
        (
            "kr-unusable.compact".to_owned(),
            "InvalidTopicName",
            "is compacted",
        ),
        (
            "kr-unusable.mail".to_owned(),
            "InvalidTopicName",
            "is a dead-letter topic",
        ),
        (
            "kr-unusable-dlt".to_owned(),
            "InvalidTopicName",
            "is named like a dead-letter topic",
        ),
        (
            "kr-unusable.tpyo".to_owned(),
            "ReplayTopicMissing",
            "does not exist",
        ),
        (
            scenario.dead_letter_topic(),
            "InvalidTopicName",
            "is a dead-letter topic",
        ),
        (scenario.ledger(), "InvalidTopicName", "is Redrive's ledger"),
    ] {
        shop.queue
            .patch(json!({"replayTopic": {"name": topic}}))
            .await;
        let condition = shop
            .queue
            .until_condition("Replayable", &format!("{topic} {cause}"))
            .await;
        assert!(
            condition.starts_with(&format!("False {reason}")),
            "{condition}"
        );
        assert_contains(&shop.blocked("").await, &[cause, "--to-source"]);
    }
    for (topic, cause) in [
        ("'{topic}'", "this is the source topic"),
        ("__replays", "Kafka reserves this name"),
    ] {
        user.expect_output(
            &format!("create {name} --replay-topic {topic}"),
            1,
            &[cause],
        )
        .await;
    }

    let covered = user
        .run(
            &format!("create {name} --replay-topic 'redrive.{{topic}}.{name}.replay'"),
            0,
        )
        .await;
    user.shell(
        covered
            .lines()
            .find(|line| line.contains(" patch "))
            .expect("a command"),
        0,
    )
    .await;
    shop.queue
        .until_condition("Replayable", "False ReplayTopicUnread")
        .await;
    scenario.clients.stop_share_consumer(name).await;
    shop.subscribe(accept()).await;
    scenario
        .patch_replay(
            "earlier",
            json!({"action": "Replay", "previewToken": token}),
        )
        .await;
    assert_eq!(
        scenario.until_finished("earlier").await.0,
        "SelectionChanged"
    );

    shop.start_other_group("kr-unusable-spy", &shop.replay_topic, accept())
        .await;
    let readers =
        async || shop.queue.object().await["status"]["replayTopics"][0]["otherReaders"].take();
    until("the other reader", readers, |readers| {
        *readers == json!(["kr-unusable-spy"])
    })
    .await;
    assert_contains(&shop.blocked("").await, &["--allow-reader kr-unusable-spy"]);
    assert!(
        scenario
            .clients
            .read(&shop.replay_topic, "read_uncommitted")
            .await
            .is_empty()
    );

    user.run(&format!("replay {name} --to-source --yes"), 0)
        .await;
    shop.until_accepted_once(name, 3).await;
    assert_eq!(shop.queue.source_records().await.len(), 3 + 3);
}

#[tokio::test]
async fn group_that_starts_at_the_latest_offset_misses_nothing() {
    resync_often();
    let name = "kr-latest";
    let shop = ReplayTopicScenario::of(Scenario::with_dead_letters(name, 4).await).await;
    shop.queue
        .patch(json!({"groupConfig": {"share.auto.offset.reset": "latest"}}))
        .await;
    shop.add_replay_topic().await;
    let consumer = json!({"name": name, "group": name, "topics": [name, shop.replay_topic], "rules": accept()});
    shop.queue
        .scenario
        .clients
        .request("startShareConsumer", consumer)
        .await;
    let condition = || {
        shop.queue
            .until_condition("Replayable", "would skip what is replayed")
    };
    let condition = until("the subscription", condition, |text| {
        !text.contains("does not read")
    })
    .await;
    let command = &condition[condition.find("kubectl").expect("a command")..];
    // The broker assigns the partitions some time after the subscription.
    let blocked = until(
        "the assignment",
        || shop.blocked(""),
        |output| !output.contains("no member"),
    )
    .await;
    assert_contains(&blocked, &["would skip the replayed messages", command]);
    assert!(
        shop.user
            .run(&format!("show {name}"), 0)
            .await
            .contains(command),
        "the command is not wrapped"
    );
    shop.user.shell(command, 0).await;
    shop.queue
        .until_condition("Replayable", "True Replayable")
        .await;
    shop.user.run(&format!("replay {name} --yes"), 0).await;
    shop.until_accepted_once(name, 4).await;
}

#[tokio::test]
async fn other_group_can_skip_replayed_records_by_their_header() {
    let name = "kr-skipping";
    let shop = ReplayTopicScenario::of(Scenario::with_one_partition(name, 3).await).await;
    let skip = json!({"default": "ACCEPT", "rules": [{"then": "REJECT", "header": ["redrive.group", base64(name)]}]});
    shop.start_other_group("kr-skipping-mailer", name, skip)
        .await;
    shop.queue.scenario.start_consumer(accept()).await;
    shop.user
        .run(
            &format!("replay {name} --allow-reader kr-skipping-mailer --yes"),
            0,
        )
        .await;
    shop.until_accepted_once(name, 3).await;
    let seen = || {
        shop.queue
            .scenario
            .clients
            .request("seen", json!({"name": "kr-skipping-mailer"}))
    };
    until("the replayed records", seen, |seen| {
        seen["deliveries"][5].is_object()
    })
    .await;
    shop.until_accepted_once("kr-skipping-mailer", 3).await;
}
