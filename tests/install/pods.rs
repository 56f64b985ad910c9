//! What only real pods can show. `make test-pods` runs these one after the other on the two nodes of tests/env/node.

mod release;
mod shop;

use crate::support::{reason, until};
use release::{Release, run};
use serde_json::json;
use shop::Shop;

/// The chart with its defaults, and a replay that has sent some of its messages.
async fn in_mid_replay(name: &'static str, on_interruption: &str) -> (Release, Shop) {
    let release = Release::current().await;
    let shop = Shop::with_dead_letters(name).await;
    shop.begin_replay(on_interruption).await;
    (release, shop)
}

#[tokio::test]
#[ignore = "make test-pods"]
async fn a_replay_goes_on_through_a_rolling_restart() {
    let (release, shop) = in_mid_replay("restart", "Stop").await;
    let before = release.pods().await;
    release.kubectl("rollout restart deployment/redrive").await;
    release.until_replaced(&before).await;
    shop.ends_with_each_message_once().await;
}

#[tokio::test]
#[ignore = "make test-pods"]
async fn a_replay_goes_on_when_its_pod_is_deleted() {
    let (release, shop) = in_mid_replay("delete", "Stop").await;
    release.kubectl(&format!("delete pod {}", release.leader().await)).await;
    shop.ends_with_each_message_once().await;
}

#[tokio::test]
#[ignore = "make test-pods"]
async fn a_replay_goes_on_through_a_drain_and_the_last_pod_is_not_evicted() {
    let (release, shop) = in_mid_replay("drain", "Stop").await;
    let node = release.field(&release.leader().await, ".spec.nodeName").await;
    release.kubectl(&format!("drain {node} --timeout=120s")).await;
    release.until_ready().await;
    release.until_budget_allows(1).await;
    release.kubectl("cordon node-1 node-2").await;
    let pods = release.pods().await;
    release.evict(&pods[0]).await.expect("one of two may go");
    let refused = release.evict(&pods[1]).await.expect_err("the last one stays");
    assert!(refused.contains("disruption budget"), "{refused}");
    shop.ends_with_each_message_once().await;
}

#[tokio::test]
#[ignore = "make test-pods"]
async fn after_a_kill_for_memory_a_replay_stops_or_resumes_as_asked_and_nothing_is_sent_twice() {
    let (release, stops) = in_mid_replay("memory-stop", "Stop").await;
    let resumes = Shop::with_dead_letters("memory-resume").await;
    resumes.begin_replay("Resume").await;
    let leader = release.leader().await;
    release.exhaust_memory(&leader).await;
    release.until_field(&leader, ".status.containerStatuses[0].lastState.terminated.reason", "OOMKilled").await;
    resumes.resumes_with_each_message_once().await;

    assert_eq!(reason(&stops.finished("first").await), "Interrupted");
    stops.create_replay("rest", json!({"action": "Replay", "messagesPerSecond": 1000})).await;
    assert_eq!(reason(&stops.finished("rest").await), "AllSettled");
    stops.has_each_message_once().await;
}

#[tokio::test]
#[ignore = "make test-pods"]
async fn a_leader_that_hangs_fails_its_liveness_probe_and_is_restarted() {
    let (release, shop) = in_mid_replay("hang", "Resume").await;
    let leader = release.leader().await;
    run(&format!("kill -STOP {}", release.process(&leader).await)).await;
    shop.resumes_with_each_message_once().await;
    release.until_field(&leader, ".status.containerStatuses[0].restartCount", "1").await;
    let events = release.kubectl(&format!("events --for pod/{leader}")).await;
    assert!(events.contains("failed liveness probe"), "{events}");
    release.until_ready().await;
}

#[tokio::test]
#[ignore = "make test-pods"]
async fn a_pod_without_its_crds_or_the_api_server_is_not_ready_and_is_not_restarted() {
    const READY: &str = ".status.containerStatuses[0].ready";
    let release = Release::none().await;
    release.install("charts/redrive", "image.tag=current,crds.install=false").await;
    let pod = until("a pod", || release.pods(), |pods| !pods.is_empty()).await.remove(0);
    let events = format!("events --for pod/{pod}");
    until("a failed probe", || release.kubectl(&events), |events| events.contains("statuscode: 503")).await;
    assert_eq!(release.field(&pod, READY).await, "false");
    release.kubectl("apply --server-side -k crds").await;
    release.until_ready().await;

    let (address, port) = (release.field(&pod, ".status.podIP").await, release.cluster.port());
    let rule = format!("INPUT -s {address} -p tcp --dport {port} -j DROP");
    run(&format!("iptables -w -I {rule}")).await;
    release.until_field(&pod, READY, "false").await;
    run(&format!("iptables -w -D {rule}")).await;
    release.until_field(&pod, READY, "true").await;
    assert_eq!(release.field(&pod, ".status.containerStatuses[0].restartCount").await, "0");
}

#[tokio::test]
#[ignore = "make test-pods"]
async fn what_the_released_version_runs_has_paused_or_has_previewed_goes_on_after_an_upgrade() {
    let release = Release::released().await;
    let (running, paused, previewed) = tokio::join!(
        Shop::with_dead_letters("running"),
        Shop::with_dead_letters("paused"),
        Shop::with_dead_letters("previewed"),
    );
    paused.begin_replay("Stop").await;
    paused.pause().await;
    let command = previewed.preview().await;
    running.begin_replay("Stop").await;

    let before = release.pods().await;
    release.helm("upgrade redrive charts/redrive --reuse-values --set image.tag=current").await;
    release.until_replaced(&before).await;
    run(&command).await;
    for shop in [running, paused, previewed] {
        shop.ends_with_each_message_once().await;
    }
}

#[tokio::test]
#[ignore = "make test-pods"]
async fn uninstalling_ends_the_pods_and_the_next_installation_finishes_the_replay() {
    let (release, shop) = in_mid_replay("uninstall", "Stop").await;
    release.uninstall().await;
    let left = release.kubectl("get all,pdb,netpol,sa,roles,clusterroles -l app.kubernetes.io/name=redrive -o name");
    assert_eq!(left.await, "");
    release.install("charts/redrive", "image.tag=current").await;
    shop.ends_with_each_message_once().await;
}

#[tokio::test]
#[ignore = "make test-pods"]
async fn the_image_runs_the_operator_and_the_dashboard_without_root() {
    let release = Release::none().await;
    release.install("charts/redrive", "image.tag=current,dashboard.enabled=true").await;
    release.until_ready().await;
    release.kubectl("rollout status deployment/redrive-dashboard --timeout=120s").await;
    let process = release.process(&release.leader().await).await;
    let status = std::fs::read_to_string(format!("/proc/{process}/status")).expect("its status");
    for line in ["Uid:\t65532", "CapBnd:\t0000000000000000", "NoNewPrivs:\t1", "Seccomp:\t2"] {
        assert!(status.contains(line), "{line} in {status}");
    }
}
