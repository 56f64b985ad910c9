//! Leader election between two operator processes.

use super::world::World;
use crate::support::{Kafka, Operator, until};
use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use kube::Api;
use serde_json::json;
use std::time::{Duration, Instant};

impl World {
    fn leases(&self) -> Api<Lease> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    async fn lease(&self) -> LeaseSpec {
        let lease = self
            .leases()
            .get_opt("redrive")
            .await
            .expect("the API server responds");
        lease.and_then(|lease| lease.spec).unwrap_or_default()
    }

    async fn wait_for_leader(&self, identity: &str) -> LeaseSpec {
        let held = |lease: &LeaseSpec| lease.holder_identity.as_deref() == Some(identity);
        until(&format!("the lease of {identity}"), || self.lease(), held).await
    }
}

async fn is_leader(operator: &Operator) -> bool {
    operator
        .get("/metrics")
        .await
        .is_ok_and(|page| page.contains("\nredrive_leader 1"))
}

#[tokio::test]
async fn follower_takes_over_from_killed_leader() {
    let kafka = Kafka::shared().await;
    let world = World::new("dlq-failover").await;
    let first = world.operator("first").await;
    let term = world.wait_for_leader("first").await.lease_transitions;
    // A follower also passes its readiness check.
    let second = world.operator("second").await;
    world
        .apply(
            "one",
            &kafka.direct(),
            json!({"topic": {"create": "Always"}}),
        )
        .await;
    world.reaches("one", "Ready").await;
    assert_eq!(
        (is_leader(&first).await, is_leader(&second).await),
        (true, false)
    );

    first.kill();
    let lease = world.wait_for_leader("second").await;
    assert_eq!(lease.lease_transitions, term.map(|term| term + 1));
    world
        .apply(
            "two",
            &kafka.direct(),
            json!({"topic": {"create": "Always"}}),
        )
        .await;
    world.reaches("two", "Ready").await;
}

#[tokio::test]
async fn terminated_leader_exits_and_releases_lease() {
    let kafka = Kafka::shared().await;
    let world = World::new("dlq-stop").await;
    let first = world.operator("first").await;
    world.wait_for_leader("first").await;
    world
        .apply(
            "stop",
            &kafka.direct(),
            json!({"topic": {"create": "Always"}}),
        )
        .await;
    // Shutdown must not wait for a reconcile that cannot succeed.
    world.apply("away", "127.0.0.1:1", json!({})).await;
    world.reaches("stop", "Ready").await;

    let terminated_at = Instant::now();
    first.terminate();
    first.until_exited().await;
    assert!(
        terminated_at.elapsed() < Duration::from_secs(10),
        "{:?}",
        terminated_at.elapsed()
    );
    assert_eq!(world.lease().await.holder_identity.as_deref(), Some(""));
    let _second = world.operator("second").await;
    world.wait_for_leader("second").await;
}

#[tokio::test]
async fn leader_paused_past_its_lease_steps_down() {
    let kafka = Kafka::shared().await;
    let world = World::new("dlq-stopped").await;
    let first = world.operator("first").await;
    world.wait_for_leader("first").await;
    world
        .apply(
            "before",
            &kafka.direct(),
            json!({"topic": {"create": "Always"}}),
        )
        .await;
    world.reaches("before", "Ready").await;
    first.suspend();
    let second = world.operator("second").await;
    world.wait_for_leader("second").await;
    first.resume();
    until(
        "the leader to step down",
        || is_leader(&first),
        |is_leader| !is_leader,
    )
    .await;
    let exports_backlog = async |operator: &Operator| {
        operator
            .get("/metrics")
            .await
            .unwrap_or_default()
            .contains("\nredrive_backlog_messages{")
    };
    until(
        "only the new leader to export the backlog",
        async || {
            (
                exports_backlog(&first).await,
                exports_backlog(&second).await,
            )
        },
        |exported| *exported == (false, true),
    )
    .await;
    world
        .apply(
            "after",
            &kafka.direct(),
            json!({"topic": {"create": "Always"}}),
        )
        .await;
    world.reaches("after", "Ready").await;
    assert_eq!(
        world.lease().await.holder_identity.as_deref(),
        Some("second")
    );
    assert!(is_leader(&second).await);
}

#[tokio::test]
async fn isolated_leader_steps_down_before_takeover() {
    let kafka = Kafka::shared().await;
    let world = World::new("dlq-cut-off").await;
    // A 30-second lease leaves ten seconds between the step-down and the takeover.
    let operator = async |identity| {
        Operator::start(
            &world.namespace,
            &["--identity", identity, "--lease-seconds", "30"],
        )
        .await
    };
    let first = operator("first").await;
    world.wait_for_leader("first").await;
    let second = operator("second").await;
    first.api.freeze();
    // The old leader must step down while it still holds the lease.
    until(
        "the leader to step down",
        || is_leader(&first),
        |is_leader| !is_leader,
    )
    .await;
    assert_eq!(
        world.lease().await.holder_identity.as_deref(),
        Some("first")
    );
    world.wait_for_leader("second").await;
    first.api.thaw();
    world
        .apply(
            "cut-off",
            &kafka.direct(),
            json!({"topic": {"create": "Always"}}),
        )
        .await;
    world.reaches("cut-off", "Ready").await;
    assert_eq!(
        (is_leader(&first).await, is_leader(&second).await),
        (false, true)
    );
}

#[tokio::test]
async fn leader_campaigns_again_after_losing_lease() {
    let world = World::new("dlq-taken").await;
    let operator = world.operator("own").await;
    let term = world
        .wait_for_leader("own")
        .await
        .lease_transitions
        .unwrap_or(0);
    let take = async || {
        let mut lease = world.leases().get("redrive").await.ok()?;
        let spec = lease.spec.get_or_insert_default();
        spec.holder_identity = Some("other".into());
        spec.lease_transitions = Some(term + 1);
        // The write conflicts if the holder has renewed in the meantime.
        world
            .leases()
            .replace("redrive", &Default::default(), &lease)
            .await
            .ok()
    };
    until("the lease to be taken", take, Option::is_some).await;
    until(
        "the leader to step down",
        || is_leader(&operator),
        |is_leader| !is_leader,
    )
    .await;
    // The other holder never renews, so its lease expires.
    assert_eq!(
        world.wait_for_leader("own").await.lease_transitions,
        Some(term + 2)
    );
}
