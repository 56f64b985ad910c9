//! The results of checking the installation and the user's permissions.

use crate::api::{Permission, QueueView};
use crate::failure::Failure;
use k8s_openapi::api::apps::v1::Deployment;
use kube::ResourceExt;
use redrive_api::text::counted;
use redrive_api::{Condition, QueueKind, conditions};
use serde::Serialize;

pub const VERSION: &str = env!("CARGO_PKG_VERSION");
/// Identifies the test query in JSON output.
pub const QUERY_CHECK: &str = "question";

#[derive(Clone, Debug, Serialize)]
pub struct CheckResult {
    #[serde(rename = "what")]
    pub name: String,
    pub verdict: CheckVerdict,
    pub message: String,
}

impl CheckResult {
    /// Returns the name to display for this check.
    pub fn label(&self) -> &str {
        if self.name == QUERY_CHECK {
            "query"
        } else {
            &self.name
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum CheckVerdict {
    Ok,
    /// The user lacks a permission. The installation itself is fine.
    Denied,
    Unknown,
    Failed,
}

impl CheckVerdict {
    pub fn of(self, name: &str, message: impl Into<String>) -> CheckResult {
        CheckResult {
            name: name.into(),
            verdict: self,
            message: message.into(),
        }
    }
}

/// `denied` holds the kinds of queue on which the user lacks the permission, out of this many
/// `kinds`.
pub fn permission(permission: Permission<'_>, denied: &[QueueKind], kinds: usize) -> CheckResult {
    let remedy = format!("requires the role {}", permission.role());
    let (verdict, message) = match denied {
        [] => (CheckVerdict::Ok, String::new()),
        [kind] if kinds > 1 => (CheckVerdict::Denied, format!("for a {kind}, this {remedy}")),
        _ => (CheckVerdict::Denied, remedy),
    };
    verdict.of(&permission.operation(), message)
}

/// Returns one result for each queue that has payload settings.
pub fn schemas(queues: &Result<Vec<QueueView>, Failure>) -> Vec<CheckResult> {
    match queues {
        Ok(queues) => queues.iter().filter_map(schemas_result).collect(),
        // Other checks report a missing CRD, queue or permission.
        Err(failure) if failure.is_invisible() => vec![],
        Err(failure) => vec![CheckVerdict::Unknown.of("schemas", &failure.message)],
    }
}

/// Returns a result if the queue is not Ready, or if Kafka contradicts its spec.
pub fn queue_fault(queue: &QueueView) -> Option<CheckResult> {
    let Some(ready) = queue.condition(conditions::READY) else {
        let message = format!("{}: {}", queue.id().label(), queue.not_ready_message()?);
        return Some(CheckVerdict::Unknown.of("queue", message));
    };
    let fault = if ready.status == "True" {
        queue.contradiction()?
    } else {
        ready
    };
    Some(condition_result("queue", queue, fault))
}

/// Returns one result for all queues that are replayable, and one for each of the others.
pub fn replayable(queues: &[QueueView]) -> Vec<CheckResult> {
    let mut results = Vec::new();
    let mut passed = 0_u64;
    for queue in queues {
        let Some(condition) = queue.condition(conditions::REPLAYABLE) else {
            continue;
        };
        if condition.status == "True" {
            passed += 1;
            continue;
        }
        // The queue's own result has that cause.
        let repeats_ready = queue
            .condition(conditions::READY)
            .is_some_and(|ready| ready.status != "True" && ready.message == condition.message);
        let mut result = condition_result("replayable", queue, condition);
        if repeats_ready {
            result.message = format!("{}: the queue is not ready", queue.id().label());
        }
        results.push(result);
    }
    if passed > 0 {
        results.push(CheckVerdict::Ok.of(
            "replayable",
            format!("Kafka permits replays for {}", counted(passed, "queue")),
        ));
    }
    results
}

fn schemas_result(queue: &QueueView) -> Option<CheckResult> {
    let condition = queue.condition(conditions::SCHEMAS_READY)?;
    Some(condition_result("schemas", queue, condition))
}

fn condition_result(name: &str, queue: &QueueView, condition: &Condition) -> CheckResult {
    let verdict = match condition.status.as_str() {
        "True" => CheckVerdict::Ok,
        "False" => CheckVerdict::Failed,
        _ => CheckVerdict::Unknown,
    };
    let message = condition.message.replace('\n', ". ");
    verdict.of(name, format!("{}: {message}", queue.id().label()))
}

pub fn operator(deployment: &Deployment) -> CheckResult {
    let ready = deployment
        .status
        .as_ref()
        .and_then(|status| status.ready_replicas)
        .unwrap_or(0);
    let namespace = deployment.namespace().unwrap_or_default();
    let pods = counted(ready, "pod");
    let image_tag = || {
        let image = deployment
            .spec
            .as_ref()?
            .template
            .spec
            .as_ref()?
            .containers
            .first()?
            .image
            .as_ref()?;
        Some(
            image
                .split('@')
                .next()?
                .rsplit('/')
                .next()?
                .split_once(':')?
                .1,
        )
    };
    let version = deployment
        .labels()
        .get("app.kubernetes.io/version")
        .map(String::as_str)
        .or_else(image_tag);
    let description = format!(
        "{} in {namespace}, {pods} ready",
        version.unwrap_or("no version")
    );
    let is_same_minor = version.is_some_and(|version| {
        version
            .trim_start_matches('v')
            .split('.')
            .take(2)
            .eq(VERSION.split('.').take(2))
    });
    if !is_same_minor {
        return CheckVerdict::Unknown.of(
            "operator",
            format!("{description}; differs from the plugin version"),
        );
    }
    // An unready Deployment may belong to another team. The test query shows whether this namespace
    // is served.
    let verdict = if ready > 0 {
        CheckVerdict::Ok
    } else {
        CheckVerdict::Unknown
    };
    verdict.of("operator", description)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::fixtures::{condition, queue};
    use serde_json::{Value, json};

    #[test]
    fn cause_is_stated_once() {
        let failed = |type_, status: &str| {
            let mut condition = condition(type_, "KafkaUnreachable", "no broker responds");
            condition["status"] = status.into();
            condition
        };
        let conditions = [failed("Ready", "False"), failed("Replayable", "Unknown")];
        let queues = [queue("orders", json!({"conditions": conditions}))];

        let has_cause = |result: &CheckResult| result.message.contains("no broker responds");
        assert!(queue_fault(&queues[0]).is_some_and(|result| has_cause(&result)));
        assert_eq!(
            Vec::from_iter(replayable(&queues).iter().map(has_cause)),
            [false]
        );
    }

    #[test]
    fn only_an_unready_or_contradicted_queue_fails() {
        let with = |type_, status: &str| {
            let mut condition = condition(type_, "Any", "");
            condition["status"] = status.into();
            condition
        };
        let verdict = |conditions: &[Value]| {
            queue_fault(&queue("orders", json!({"conditions": conditions})))
                .map(|result| result.verdict)
        };
        let ready = || with("Ready", "True");
        let failed = Some(CheckVerdict::Failed);

        assert_eq!(verdict(&[]), Some(CheckVerdict::Unknown));
        assert_eq!(verdict(&[with("Ready", "False")]), failed);
        assert_eq!(verdict(&[ready(), with("Verified", "False")]), failed);
        assert_eq!(verdict(&[ready(), with("Verified", "Unknown")]), None);
        // An application may create its topic only when the first message fails.
        assert_eq!(verdict(&[ready(), with("TopicReady", "False")]), None);
    }
}
