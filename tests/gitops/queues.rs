//! Renames, patches and suspensions of a queue that a tool syncs.

use super::project::{Project, Tool};
use super::{condition, deployment, documented, post_sync_hook, text};
use crate::docs::{captures, read};
use crate::plugin::user::assert_contains;
use crate::support::apply::merge_patch;
use crate::support::{accept, until};
use serde_json::{Value, json};

under_both_tools!(
    rename_keeps_the_open_messages_of_a_queue_with_delete,
    patched_field_is_noticed_and_freed,
    advice_changes_the_manifest,
    suspension_survives_a_sync_and_reports_a_loss,
    suspended_queue_holds_back_no_release,
    pause_survives_a_sync,
);

/// Runs the command of the guide to automatic replay that has this patch.
async fn patch_as_in_the_guide(project: &Project, patch: &str) {
    let commands = captures(
        r"(?m)^\$ (kubectl .*)$",
        &read("docs/how-to/auto-replay.md"),
    );
    let command = commands.iter().find(|command| command.contains(patch));
    let command = command.expect("the guide has the patch");
    let name = project.name();
    let command = command.replace("shop", name).replace("orders", name);
    project.user.shell(&command, 0).await;
}

async fn spec(project: &Project) -> Value {
    project.get(&format!("sgdlq/{}", project.name())).await["spec"].take()
}

async fn rename_keeps_the_open_messages_of_a_queue_with_delete(tool: Tool) {
    let delete = json!({"deletionPolicy": "Delete"});
    let project = Project::with_queue(tool, "rename", delete.clone()).await;
    project.fail(5).await;

    let mut old = project.name().to_owned();
    for new in (1..=5).map(|round| format!("name-{round}")) {
        project.write("queues/queue", &project.queue(&new, delete.clone()));
        project.commit().await;
        project.until_gone(&format!("sgdlq/{old}")).await;
        project.until_reason(&new, "Ready", "Ready").await;
        assert_eq!(project.scenario.dead_letters().await.len(), 5, "{new}");
        old = new;
    }

    project.remove("queues/queue");
    project.commit().await;
    let waiting = project.until_reason(&old, "Degraded", "DeletionBlocked");
    assert_contains(&waiting.await, &["unless another ShareGroupDLQ"]);
    project.until_gone(&format!("sgdlq/{old}")).await;
    let exists = || project.has_dead_letter_topic();
    until("the topic to be deleted", exists, |exists| !exists).await;
}

async fn pause_survives_a_sync(tool: Tool) {
    let project = Project::with_queue(tool, "pause", json!({"autoReplay": {}})).await;
    let name = project.name();
    project.user.run(&format!("pause {name}"), 0).await;

    let changed = json!({"autoReplay": {"maxAttempts": 7}});
    project.write("queues/queue", &project.queue(name, changed));
    project.commit().await;
    let queue = async || project.get(&format!("sgdlq/{name}")).await;
    until("the new spec", queue, |queue| {
        queue["spec"]["autoReplay"]["maxAttempts"] == 7
            && queue["status"]["observedGeneration"] == queue["metadata"]["generation"]
    })
    .await;
    project.resync("queues").await;
    assert_eq!(queue().await["status"]["autoReplay"]["state"], "Paused");
    project.user.run(&format!("resume {name}"), 0).await;
}

async fn patched_field_is_noticed_and_freed(tool: Tool) {
    let project = Project::with_queue(tool, "stuck", json!({})).await;
    let name = project.name();
    let commit = async |spec| {
        project.write("queues/queue", &project.queue(name, spec));
        project.commit().await;
        project.until_synced("queues").await;
    };
    let free = async || {
        let has_warning =
            async |queue: &Value| condition(queue, "Degraded")["reason"] == "FieldStuck";
        let queue = format!("sgdlq/{name}");
        let queue = project.until(&queue, "the warning", has_warning).await;
        let warning = text(&condition(&queue, "Degraded")["message"]);
        let command = &captures("(kubectl .*)", warning)[0];
        assert_contains(
            &project.user.run(&format!("show {name}"), 0).await,
            &[command],
        );
        project.user.shell(command, 0).await;
        project.resync("queues").await;
        project
            .until(&format!("sgdlq/{name}"), "no warning", async |queue| {
                !condition(queue, "Degraded").to_string().contains("a patch")
            })
            .await;
    };

    patch_as_in_the_guide(&project, "{autoReplay: {}}").await;
    commit(json!({"autoReplay": {}})).await;
    commit(json!({})).await;
    assert!(spec(&project).await["autoReplay"].is_object());
    free().await;
    assert_eq!(spec(&project).await["autoReplay"], Value::Null);

    // If the manifest has the field, the same command hands it over to Git.
    patch_as_in_the_guide(&project, "{autoReplay: {}}").await;
    commit(json!({"autoReplay": {}})).await;
    free().await;
    assert!(spec(&project).await["autoReplay"].is_object());
    commit(json!({})).await;
    assert_eq!(spec(&project).await["autoReplay"], Value::Null);
}

async fn advice_changes_the_manifest(tool: Tool) {
    let project = Project::with_queue(tool, "advice", json!({})).await;
    let (name, clients) = (project.name(), &project.scenario.clients);
    project.fail(2).await;
    project.scenario.start_consumer(accept()).await;
    let other = format!("{name}-other");
    clients
        .start_share_consumer(&other, &other, name, accept())
        .await;

    let script = format!("kubectl redrive preview {name} || true");
    let preview = until(
        "the other reader",
        || project.user.shell(&script, 0),
        |output| output.contains(&other),
    );
    let create = format!("create {name} --replay-topic {name}.replay --dry-run");
    for output in [preview.await, project.user.run(&create, 0).await] {
        assert_contains(&output, &["add `replayTopic: {", "in the queue's manifest"]);
        assert!(!output.contains("patch"), "{output}");
    }
}

async fn suspension_survives_a_sync_and_reports_a_loss(tool: Tool) {
    let automatic = json!({"autoReplay": {"delay": "1s", "selection": {"causes": ["Rejected"]}}});
    let project = Project::with_queue(tool, "suspend", automatic).await;
    let (name, scenario) = (project.name(), &project.scenario);
    patch_as_in_the_guide(&project, "{suspend: true}").await;
    project.until_reason(name, "Suspended", "Suspended").await;
    project.fail(3).await;
    project.resync("queues").await;

    scenario.start_consumer(accept()).await;
    scenario.until_open(name, 3).await;
    let queue = project.get(&format!("sgdlq/{name}")).await;
    assert_eq!(queue["spec"]["suspend"], true);
    assert_eq!(queue["status"]["autoReplay"]["state"], "Suspended");
    assert_eq!(scenario.clients.accepted(name).await, [""; 0]);
    project.user.run(&format!("replay {name} --yes"), 0).await;
    assert_eq!(scenario.clients.accepted(name).await.len(), 3);

    let topic = json!({"topic": scenario.dead_letter_topic()});
    scenario.clients.request("deleteTopic", topic).await;
    project
        .until_reason(name, "Degraded", "DeadLettersLost")
        .await;
    let metrics = async || scenario.operator.get("/metrics").await.expect("metrics");
    until("the alert's series", metrics, |text| {
        let mut lines = text.lines();
        lines.any(|line| {
            line.starts_with("redrive_queue_degraded") && line.contains("DeadLettersLost")
        })
    })
    .await;
}

/// The queue is in the service's own folder here, whose sync waits for it.
async fn suspended_queue_holds_back_no_release(tool: Tool) {
    let project = Project::start(tool, "hook").await;
    let name = project.name();
    project.write("service/queue", &project.queue(name, json!({})));
    project.write("service/hook", &post_sync_hook());
    project.commit().await;
    let waits = match tool {
        Tool::Flux => json!({"wait": true}),
        Tool::ArgoCd => json!({}),
    };
    project.deploy("service", waits).await;
    project.until_synced("service").await;

    patch_as_in_the_guide(&project, "{suspend: true}").await;
    project.until_reason(name, "Suspended", "Suspended").await;
    for version in [1, 2] {
        project.write("service/service", &deployment(version, 0));
        project.commit().await;
        project.until_synced("service").await;
    }

    if tool == Tool::ArgoCd {
        let pending = json!({"groupConfig": {"share.delivery.count.limit": "7"}});
        project.write("service/queue", &project.queue(name, pending));
        project.commit().await;
        project.until_reason(name, "Ready", "Suspended").await;
        let application = project.until_synced("service").await;
        assert_eq!(
            application["status"]["operationState"]["phase"],
            "Succeeded"
        );
    }
}

fn unreachable_queue(project: &Project) -> Value {
    let unreachable = json!({"kafka": {"bootstrapServers": "127.0.0.1:1"}});
    project.queue(project.name(), unreachable)
}

#[tokio::test]
#[ignore = "needs a network namespace: make test SHARDS=gitops"]
async fn health_checks_of_flux_leave_the_queue_out() {
    let project = Project::start(Tool::Flux, "checks").await;
    let check = json!({"apiVersion": "apps/v1", "kind": "Deployment", "name": "service", "namespace": project.name()});
    project.write("service/queue", &unreachable_queue(&project));
    project.write("service/service", &deployment(1, 0));
    project.commit().await;
    project
        .deploy("service", json!({"healthChecks": [check]}))
        .await;

    let kustomization = project.until_synced("service").await;
    assert_eq!(condition(&kustomization, "Healthy")["status"], "True");
    project
        .until_reason(project.name(), "Ready", "KafkaUnreachable")
        .await;
}

#[tokio::test]
#[ignore = "needs a network namespace: make test SHARDS=gitops"]
async fn ignored_health_check_helps_only_without_a_hook() {
    let project = Project::start(Tool::ArgoCd, "ignore").await;
    let annotations = json!({"argocd.argoproj.io/ignore-healthcheck": "true"});
    let annotated = json!({"metadata": {"annotations": annotations}});
    project.write(
        "service/queue",
        &merge_patch(&unreachable_queue(&project), annotated),
    );
    project.commit().await;
    project.deploy("service", json!({})).await;
    project
        .until_reason(project.name(), "Ready", "KafkaUnreachable")
        .await;

    project.write("service/service", &deployment(1, 0));
    project.commit().await;
    project.until_synced("service").await;
    let is_healthy =
        async |application: &Value| application["status"]["health"]["status"] == "Healthy";
    project
        .until(&project.sync_object("service"), "health", is_healthy)
        .await;

    project.write("service/hook", &post_sync_hook());
    project.write("service/service", &deployment(2, 0));
    project.commit().await;
    project
        .until_rejected(
            "service",
            "waiting for healthy state of redrive.dev/ShareGroupDLQ",
        )
        .await;
}

#[tokio::test]
#[ignore = "needs a network namespace: make test SHARDS=gitops"]
async fn argo_cd_suspends_a_queue_and_ignores_the_objects_of_the_plugin() {
    let project = Project::with_queue(Tool::ArgoCd, "orphans", json!({})).await;
    let (name, application) = (project.name(), project.application("queues"));
    for (action, expected) in [("suspend", "Suspended"), ("resume", "NotSuspended")] {
        let run = format!("app actions run {application} {action} --kind ShareGroupDLQ");
        project.argocd(&run).await;
        project.resync("queues").await;
        project.until_reason(name, "Suspended", expected).await;
    }

    project.scenario.create_replay("by-hand", json!({})).await;
    let monitor_all = json!({"spec": {"orphanedResources": {}}});
    for (settings, is_listed) in [
        (monitor_all, true),
        (documented("orphanedResources"), false),
    ] {
        let patch =
            format!("kubectl -n argocd patch appproject {name} --type merge -p '{settings}'");
        project.user.shell(&patch, 0).await;
        let orphans = async || {
            project
                .argocd(&format!("app get {application} --refresh"))
                .await;
            project
                .argocd(&format!("app resources {application} --orphaned"))
                .await
        };
        until("the orphans", orphans, |list| {
            list.contains("by-hand") == is_listed
        })
        .await;
    }
}

#[tokio::test]
#[ignore = "needs a network namespace: make test SHARDS=gitops"]
async fn flux_reverts_only_a_patch_of_kubectl_and_a_lost_mask_is_reported() {
    let project = Project::with_queue(Tool::Flux, "masks", json!({})).await;
    let name = project.name();
    let patch = "spec: {payload: {mask: [{field: pan}]}, approval: {required: Edits}}";
    for (flag, survives) in [("", false), (redrive::api::FIELD_MANAGER_FLAG, true)] {
        let command = format!("kubectl patch sgdlq {name} {flag} --type merge -p '{patch}'");
        project.user.shell(&command, 0).await;
        project.until_reason(name, "TopicReady", "Created").await;
        project.resync("queues").await;
        let spec = spec(&project).await;
        let kept = [&spec["payload"], &spec["approval"]].map(Value::is_object);
        assert_eq!(kept, [survives; 2]);

        let events = || project.scenario.events("ProtectionRemoved");
        let events = until("the warning", events, |events| events.len() == 1).await;
        assert_contains(&events[0], &["1 mask and the approval"]);
    }
}

#[tokio::test]
#[ignore = "needs a network namespace: make test SHARDS=gitops"]
async fn forced_flux_deletes_a_queue_whose_update_is_invalid() {
    let project = Project::with_queue(Tool::Flux, "force", json!({})).await;
    project.deploy("queues", json!({"force": true})).await;
    let invalid = json!({"autoReplay": {"delay": "5min"}});
    project.write("queues/queue", &project.queue(project.name(), invalid));
    project.commit().await;
    project
        .until_gone(&format!("sgdlq/{}", project.name()))
        .await;
    assert!(project.has_dead_letter_topic().await);
}
