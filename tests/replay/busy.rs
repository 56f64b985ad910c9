//! Automatic replay while traffic and failures never stop. `make bench BENCH=busy` is the long
//! version.

use crate::support::busy::{ClientKind, Load, Service};
use crate::support::{Scenario, until};
use serde_json::json;
use std::path::Path;

/// Something fails about once a second, which is well within the delay, and yet the service is
/// healthy.
const LOAD: Load = Load {
    records_per_second: 40,
    flaky_per_thousand: 20,
    poison_per_thousand: 4,
    capacity: None,
};
const ORDERS: usize = 800;
#[tokio::test]
async fn failures_are_retried_while_others_keep_failing() {
    let scenario = Scenario::start("busy").await;
    let folder = tempfile::tempdir().expect("a temporary directory");
    tokio::join!(
        assert_keeps_up(&scenario, ClientKind::Share, folder.path()),
        assert_keeps_up(&scenario, ClientKind::Spring, folder.path()),
    );
}

async fn assert_keeps_up(scenario: &Scenario, kind: ClientKind, folder: &Path) {
    let service = Service::start(
        scenario,
        kind,
        kind as u64,
        LOAD,
        &json!({"delay": "5s", "maxAttempts": 2}),
        folder,
    )
    .await;
    let cutoff = service.produced() + ORDERS;
    until(
        "the orders",
        async || service.produced(),
        |produced| *produced >= cutoff,
    )
    .await;

    let progress = async || {
        let recovery = service.recovery(cutoff).await;
        let status = service.queue().await["status"]["autoReplay"].clone();
        (recovery.remaining(), status)
    };
    let goal = format!("{kind:?} to recover its failures and park poison");
    until(&goal, progress, |(remaining, status)| {
        *remaining == 0 && status["parked"].as_i64() > Some(0)
    })
    .await;

    let recovery = service.recovery(service.produced()).await;
    assert!(
        recovery.recoverable.len() >= 10,
        "{kind:?} had too few failures"
    );
    assert!(
        recovery.duplicates.is_empty(),
        "{kind:?} processed {:?} twice",
        recovery.duplicates
    );
    assert_eq!(
        service.queue().await["status"]["backlog"]["unconfirmed"].as_i64(),
        None,
        "{kind:?}"
    );
}
