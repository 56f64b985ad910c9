//! Follows each guide, compares the output with what it shows, and checks what the consumer
//! processed.

pub mod reader;
mod setup;
mod shop;
mod transcript;

use self::reader::Reader;
use self::shop::{GuideShop, MALFORMED, amount, failing, is_swiss};
use crate::plugin::user::User;
use crate::support::{Scenario, accept, reject, until};
use jiff::Timestamp;
use serde_json::{Value, json};

const RETURNED: i32 = 2;
const NOT_STARTED: i32 = 4;

#[tokio::test]
async fn replay() {
    let shop = GuideShop::with_share_group("g0", "orders").await;
    let mut reader = Reader::open("replay", &shop.names).await;
    shop.reject_swiss(0..200).await;
    reader.follow_until("Deploy your fix").await;
    shop.deploy(accept()).await;
    shop.order(200..300).await;

    reader.follow_until("## If the replay stops").await;
    shop.reject_swiss(300..400).await;
    shop.deploy(failing(
        (300..400).filter(|id| is_swiss(*id)).skip(1),
        "REJECT",
    ))
    .await;
    reader.follow_until("Fix the consumer, and").await;
    shop.deploy(accept()).await;
    reader.finish(&[RETURNED]).await;
    shop.assert_processed("orders", 0..400).await;
}

#[tokio::test]
async fn spring() {
    let shop = GuideShop::without_queue("g1", "billing").await;
    let mut reader = Reader::open("spring", &shop.names).await;
    let service = shop.start_spring().await;
    shop.pay(0..100).await;

    reader.follow_until("Deploy your fix").await;
    service.fix();
    reader.finish(&[]).await;
    assert_eq!(service.processed(), Vec::from_iter(0..100));
}

#[tokio::test]
async fn poison_messages() {
    let shop = GuideShop::with_share_group("g2", "orders").await;
    shop.deploy(reject()).await;
    shop.order(1000..1120).await;
    shop.until_open(120).await;
    shop.deploy(failing(MALFORMED, "REJECT")).await;
    shop.order(1120..1200).await;

    Reader::open("poison-messages", &shop.names)
        .await
        .finish(&[])
        .await;
    // The guide corrects the first, and dismisses the others.
    shop.assert_processed(
        "orders",
        (1000..1200).filter(|id| !MALFORMED[1..].contains(id)),
    )
    .await;
}

#[tokio::test]
async fn auto_replay() {
    const POISON: usize = 150;
    let shop = GuideShop::with_share_group("g3", "orders").await;
    let mut reader = Reader::open("auto-replay", &shop.names).await;
    shop.deploy(failing(40..60, "RELEASE")).await;
    reader.follow_until("## See what it is doing").await;
    shop.order(0..100).await;
    shop.deploy(failing([POISON], "RELEASE")).await;
    until_automatic(&shop.scenario, |status| status["waiting"] == 20).await;

    reader.follow_until("Two minutes later").await;
    until_automatic(&shop.scenario, |status| status["state"] == "Idle").await;
    reader.follow_until("## Handle parked messages").await;
    shop.order(100..200).await;
    until_automatic(&shop.scenario, |status| {
        status["state"] == "Idle" && status["parked"] == 1
    })
    .await;
    reader.finish(&[]).await;
    shop.assert_processed("orders", (0..200).filter(|id| *id != POISON))
        .await;
}

/// The default delay alone can take two minutes.
async fn until_automatic(scenario: &Scenario, is_reached: fn(&Value) -> bool) {
    let status = async || {
        json!(
            scenario
                .dlqs()
                .get(&scenario.name)
                .await
                .expect("the queue")
        )["status"]["autoReplay"]
            .take()
    };
    until("automatic replay", status, is_reached).await;
}

#[tokio::test]
async fn adopt() {
    let shop = GuideShop::without_queue("g4", "billing").await;
    let mut reader = Reader::open("adopt", &shop.names).await;
    let service = shop.start_spring().await;
    shop.pay(0..100).await;
    reader
        .names
        .insert("2026-12-01T00:00:00Z", &next_second().await.to_string());
    shop.pay(100..200).await;

    service.fix();
    shop.pay((100..150).filter(|id| is_swiss(*id))).await;
    let (group, topic) = (
        shop.names.actual("resender"),
        shop.names.actual("orders-dlt"),
    );
    let offset = (0..150).filter(|id| is_swiss(*id)).count();
    let commit = json!({"group": group, "topic": topic, "partition": 0, "offset": offset});
    shop.scenario
        .clients
        .request("alterConsumerOffset", commit)
        .await;
    next_second().await;

    reader.finish(&[]).await;
    assert_eq!(
        service.processed(),
        Vec::from_iter((0..200).filter(|id| *id >= 100 || !is_swiss(*id)))
    );
}

/// Kubernetes stores times in whole seconds.
async fn next_second() -> Timestamp {
    let next = Timestamp::from_second(Timestamp::now().as_second() + 1).expect("a valid time");
    until(
        "the next second",
        async || Timestamp::now(),
        |now| *now > next,
    )
    .await;
    next
}

#[tokio::test]
async fn replay_topic() {
    let shop = GuideShop::with_share_group("g5", "billing").await;
    let mut reader = Reader::open("replay-topic", &shop.names).await;
    let Scenario { clients, name, .. } = &shop.scenario;
    let mailer = shop.names.actual("mailer");
    let config = json!({"resource": "GROUP", "name": mailer, "set": {"share.auto.offset.reset": "earliest"}});
    clients.request("alterConfigs", config).await;
    clients
        .start_share_consumer(&mailer, &mailer, &shop.topic, accept())
        .await;
    shop.reject_swiss(0..100).await;
    shop.assert_processed("mailer", 0..100).await;

    reader.follow_until("## Subscribe the application").await;
    shop.scenario.until_dlq("Replayable", "False").await;
    clients.stop_share_consumer(name).await;
    let topics = [
        shop.topic.clone(),
        shop.names.actual("redrive.orders.billing.replay"),
    ];
    let consumer = json!({"name": format!("{name}-fixed"), "group": name, "topics": topics, "rules": accept()});
    clients.request("startShareConsumer", consumer).await;

    reader.finish(&[NOT_STARTED]).await;
    shop.assert_processed("billing-fixed", (0..100).filter(|id| is_swiss(*id)))
        .await;
    assert_eq!(
        clients.read(&shop.topic, "read_uncommitted").await.len(),
        100
    );
}

/// Starts a shop whose consumer has rejected the Swiss ones of 100 orders, and is now fixed.
async fn after_incident(tag: &str) -> GuideShop {
    let shop = GuideShop::with_share_group(tag, "orders").await;
    shop.reject_swiss(0..100).await;
    shop.deploy(accept()).await;
    shop
}

#[tokio::test]
async fn gitops() {
    const SYNC: &str =
        "kubectl apply --server-side --field-manager=kustomize-controller -f replay.yaml";
    let shop = after_incident("g6").await;
    let mut reader = Reader::open("gitops", &shop.names).await;
    for synced in ["After the sync", "After this sync"] {
        reader.follow_until(synced).await;
        reader.user.shell(SYNC, 0).await;
    }
    reader.finish(&[NOT_STARTED]).await;
    shop.assert_processed("orders", 0..100).await;
}

#[tokio::test]
async fn selection() {
    const SELECTED: usize = 14;
    let shop = after_incident("g7").await;
    Reader::open("selection", &shop.names)
        .await
        .finish(&[])
        .await;
    shop.assert_processed(
        "orders",
        (0..100).filter(|id| *id == SELECTED || !is_swiss(*id)),
    )
    .await;
}

#[tokio::test]
async fn edit() {
    let shop = GuideShop::with_share_group("g8", "orders").await;
    shop.deploy(failing(MALFORMED, "REJECT")).await;
    shop.order(1000..1120).await;
    shop.until_open(MALFORMED.len()).await;

    Reader::open("edit", &shop.names).await.finish(&[]).await;
    shop.assert_processed("orders", 1000..1120).await;
}

#[tokio::test]
async fn troubleshooting() {
    let shop = after_incident("g9").await;
    Reader::open("troubleshooting", &shop.names)
        .await
        .finish(&[])
        .await;
}

#[tokio::test]
async fn why() {
    let is_large = |id: &usize| amount(*id) >= 90;
    let shop = GuideShop::with_share_group("ga", "orders").await;
    let mut reader = Reader::open("why", &shop.names).await;
    let failed = Vec::from_iter((0..200).filter(|id| is_swiss(*id) || is_large(id)));
    shop.deploy(failing(failed.clone(), "REJECT")).await;
    shop.order(0..200).await;
    shop.until_open(failed.len()).await;

    reader.follow_until("Deploy your fix").await;
    shop.deploy(failing((0..300).filter(is_large), "REJECT"))
        .await;
    shop.order(200..300).await;
    shop.until_open(failed.len() + (200..300).filter(is_large).count())
        .await;
    reader.finish(&[]).await;
    shop.assert_processed("orders", (0..300).filter(|id| !is_large(id)))
        .await;
}

#[tokio::test]
async fn after_an_incident() {
    let shop = after_incident("gy").await;
    let user = User::in_namespace(&shop.names.actual("shop")).await;
    let queue = shop.names.actual("orders");
    user.run(&format!("dismiss {queue} --limit 1 --yes"), 0)
        .await;
    user.run(&format!("replay {queue} --yes"), 0).await;
    user.expect_output(
        &format!("why {queue}"),
        0,
        &["--since 24h --include-replayed"],
    )
    .await;
    Reader::open("after-an-incident", &shop.names)
        .await
        .finish(&[])
        .await;
}

#[tokio::test]
async fn read_and_export() {
    let shop = after_incident("gb").await;
    Reader::open("read-and-export", &shop.names)
        .await
        .finish(&[])
        .await;
}

#[tokio::test]
async fn unconfirmed_messages() {
    let shop = GuideShop::with_share_group("gc", "orders").await;
    let scenario @ Scenario { clients, name, .. } = &shop.scenario;
    shop.reject_swiss(0..12).await;
    clients.stop_share_consumer(name).await;
    scenario
        .create_replay(
            "first",
            json!({"action": "Replay", "strategy": "AllAtOnce"}),
        )
        .await;
    scenario.until_sent("first", 3).await;
    clients
        .request(
            "alterShareOffsets",
            json!({"group": name, "topic": name, "partition": 0, "offset": 15}),
        )
        .await;
    assert_eq!(scenario.until_finished("first").await.0, "Unconfirmed");

    clients
        .start_share_consumer(&format!("{name}-fixed"), name, name, accept())
        .await;
    Reader::open("unconfirmed-messages", &shop.names)
        .await
        .finish(&[])
        .await;
    shop.assert_processed("orders-fixed", [0, 11].into_iter())
        .await;
}
