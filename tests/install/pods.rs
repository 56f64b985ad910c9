//! Tests that need real pods. `make test-pods` runs them one at a time on the two nodes of
//! tests/env/node.

mod dist;
mod release;
mod shop;

use crate::support::{reason, until};
use release::{Release, run};
use serde_json::json;
use shop::Shop;

/// Installs the chart with its defaults, and waits until a replay has sent its first messages.
async fn install_and_start_replay(name: &'static str, on_interruption: &str) -> (Release, Shop) {
    let release = Release::current().await;
    let shop = Shop::with_dead_letters(name).await;
    shop.start_replay(on_interruption).await;
    (release, shop)
}

#[tokio::test]
#[ignore = "make test-pods"]
async fn replay_survives_rolling_restart() {
    let (release, shop) = install_and_start_replay("restart", "Stop").await;
    let old_pods = release.pods().await;
    release.kubectl("rollout restart deployment/redrive").await;
    release.until_replaced(&old_pods).await;
    shop.assert_completes().await;
}

#[tokio::test]
#[ignore = "make test-pods"]
async fn replay_survives_pod_deletion() {
    let (release, shop) = install_and_start_replay("delete", "Stop").await;
    release
        .kubectl(&format!("delete pod {}", release.leader().await))
        .await;
    shop.assert_completes().await;
}

#[tokio::test]
#[ignore = "make test-pods"]
async fn replay_survives_drain_and_last_pod_is_not_evicted() {
    let (release, shop) = install_and_start_replay("drain", "Stop").await;
    let node = release
        .field(&release.leader().await, ".spec.nodeName")
        .await;
    release
        .kubectl(&format!("drain {node} --timeout=120s"))
        .await;
    release.until_ready().await;
    release.until_budget_allows(1).await;
    release.kubectl("cordon node-1 node-2").await;
    let pods = release.pods().await;
    release
        .evict(&pods[0])
        .await
        .expect("one of two pods can be evicted");
    let denial = release
        .evict(&pods[1])
        .await
        .expect_err("the last pod cannot be evicted");
    assert!(denial.contains("disruption budget"), "{denial}");
    shop.assert_completes().await;
}

#[tokio::test]
#[ignore = "make test-pods"]
async fn oom_kill_stops_or_resumes_replay_without_duplicates() {
    let (release, stopping) = install_and_start_replay("memory-stop", "Stop").await;
    let resuming = Shop::with_dead_letters("memory-resume").await;
    resuming.start_replay("Resume").await;
    let leader = release.leader().await;
    release.exhaust_memory(&leader).await;
    release
        .until_field(
            &leader,
            ".status.containerStatuses[0].lastState.terminated.reason",
            "OOMKilled",
        )
        .await;
    resuming.assert_completes_after_crash().await;

    assert_eq!(reason(&stopping.finished("first").await), "Interrupted");
    stopping
        .create_replay(
            "rest",
            json!({"action": "Replay", "messagesPerSecond": 1000}),
        )
        .await;
    assert_eq!(reason(&stopping.finished("rest").await), "AllSettled");
    stopping.assert_replayed_once().await;
}

#[tokio::test]
#[ignore = "make test-pods"]
async fn hung_leader_is_restarted_by_liveness_probe() {
    let (release, shop) = install_and_start_replay("hang", "Resume").await;
    let leader = release.leader().await;
    run(&format!("kill -STOP {}", release.pid(&leader).await)).await;
    shop.assert_completes_after_crash().await;
    release
        .until_field(&leader, ".status.containerStatuses[0].restartCount", "1")
        .await;
    let events = release.kubectl(&format!("events --for pod/{leader}")).await;
    assert!(events.contains("failed liveness probe"), "{events}");
    release.until_ready().await;
}

#[tokio::test]
#[ignore = "make test-pods"]
async fn missing_crds_or_api_server_fail_only_readiness() {
    const READY: &str = ".status.containerStatuses[0].ready";
    let release = Release::uninstalled().await;
    release
        .install("charts/redrive", "image.tag=current,crds.install=false")
        .await;
    let pod = until("a pod", || release.pods(), |pods| !pods.is_empty())
        .await
        .remove(0);
    let events = format!("events --for pod/{pod}");
    until(
        "a failed probe",
        || release.kubectl(&events),
        |events| events.contains("statuscode: 503"),
    )
    .await;
    assert_eq!(release.field(&pod, READY).await, "false");
    release.kubectl("apply --server-side -k crds").await;
    release.until_ready().await;

    let address = release.field(&pod, ".status.podIP").await;
    let port = release.cluster.port();
    let rule = format!("INPUT -s {address} -p tcp --dport {port} -j DROP");
    run(&format!("iptables -w -I {rule}")).await;
    release.until_field(&pod, READY, "false").await;
    run(&format!("iptables -w -D {rule}")).await;
    release.until_field(&pod, READY, "true").await;
    assert_eq!(
        release
            .field(&pod, ".status.containerStatuses[0].restartCount")
            .await,
        "0"
    );
}

#[tokio::test]
#[ignore = "make test-pods"]
async fn replays_and_previews_survive_helm_upgrade() {
    let release = Release::current().await;
    let (running, paused, previewed) = tokio::join!(
        Shop::with_dead_letters("running"),
        Shop::with_dead_letters("paused"),
        Shop::with_dead_letters("previewed"),
    );
    paused.start_replay("Stop").await;
    paused.pause().await;
    let start_command = previewed.preview().await;
    running.start_replay("Stop").await;

    let old_pods = release.pods().await;
    release
        .helm("upgrade redrive charts/redrive --reuse-values --set podLabels.revision=next")
        .await;
    release.until_replaced(&old_pods).await;
    run(&start_command).await;
    for shop in [running, paused, previewed] {
        shop.assert_completes().await;
    }
}

#[tokio::test]
#[ignore = "make test-pods"]
async fn replay_survives_reinstall() {
    let (release, shop) = install_and_start_replay("uninstall", "Stop").await;
    release.uninstall().await;
    let remaining =
        "get all,pdb,netpol,sa,roles,clusterroles -l app.kubernetes.io/name=redrive -o name";
    assert_eq!(release.kubectl(remaining).await, "");
    release.install("charts/redrive", "image.tag=current").await;
    shop.assert_completes().await;
}

#[tokio::test]
#[ignore = "make test-pods"]
async fn image_runs_without_root() {
    let release = Release::uninstalled().await;
    release
        .install("charts/redrive", "image.tag=current,dashboard.enabled=true")
        .await;
    release.until_ready().await;
    release
        .kubectl("rollout status deployment/redrive-dashboard --timeout=120s")
        .await;
    let pid = release.pid(&release.leader().await).await;
    let status =
        std::fs::read_to_string(format!("/proc/{pid}/status")).expect("the process status");
    for line in [
        "Uid:\t65532",
        "CapBnd:\t0000000000000000",
        "NoNewPrivs:\t1",
        "Seccomp:\t2",
    ] {
        assert!(status.contains(line), "{line} in {status}");
    }
}
