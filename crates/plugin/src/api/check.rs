//! Checks the installation, the component versions and the user's permissions.

pub mod verdicts;

use super::approval::name_warning;
use super::{Cluster, Permission, QueueView, Scope, call};
use crate::args::{QUEUE_KINDS, TypedName};
use crate::failure::{Failure, FailureKind};
use k8s_openapi::api::apps::v1::Deployment;
use kube::Api;
use kube::api::{ListParams, PostParams};
use redrive_api::{DlqRef, POLICIES_MISSING, QueueKind, is_probe_denial, policy_probe};
use serde_json::{Value, json};
use verdicts::{CheckResult, CheckVerdict, QUERY_CHECK, VERSION};

pub(super) const OPERATOR_SELECTOR: &str = "app.kubernetes.io/name=redrive";

impl Cluster {
    /// Checks the versions of the plugin, the CRDs and the operator.
    pub async fn versions(&self) -> Result<Vec<CheckResult>, Failure> {
        let mut results = vec![
            CheckVerdict::Ok.of("plugin", VERSION),
            self.check_crds().await?,
        ];
        results.extend(self.check_operators().await);
        Ok(results)
    }

    /// Checks the versions and a test query, and then the conditions of one queue or of all, and
    /// the user's permissions on them.
    pub async fn check(&self, typed: Option<&TypedName>) -> Result<Vec<CheckResult>, Failure> {
        let mut results = self.versions().await?;
        let (named, queues) = match typed {
            Some(typed) => {
                let id = self.identify_queue(typed).await?;
                let queues = self.find_queue(typed).await.map(|queue| vec![queue]);
                (Some(id.dlq_ref), queues)
            }
            None => (None, self.queues(Scope::Namespace).await),
        };
        results.push(self.check_query(named.as_ref(), &queues).await);
        results.extend(verdicts::schemas(&queues));
        let queues = queues.unwrap_or_default();
        results.extend(queues.iter().filter_map(verdicts::queue_fault));
        results.extend(verdicts::replayable(&queues));
        let masking = queues.iter().find(|queue| queue.has_masks());
        let approving = queues.iter().find(|queue| queue.approval().is_some());
        if let Some(queue) = masking.or(approving) {
            results.push(self.check_policies(queue.id()).await);
        }
        let subjects = named.map_or_else(|| kinds_in_use(&queues), |queue| vec![queue]);
        results.push(CheckVerdict::Ok.of(
            "login",
            format!("{} in namespace {}", self.whoami().await?, self.namespace),
        ));
        if approving.is_some()
            && let Some(warning) = self.known_user().await?.and_then(name_warning)
        {
            results.push(CheckVerdict::Unknown.of("identity", warning));
        }
        let always = [
            Permission::View,
            Permission::ReadMessages,
            Permission::Preview,
            Permission::Dismiss,
            Permission::Replay,
            Permission::ReplayTo(""),
            Permission::Edit,
        ];
        for permission in always
            .into_iter()
            .chain(masking.map(|_| Permission::Unmask))
            .chain(approving.map(|_| Permission::Approve))
        {
            results.push(self.check_permission(permission, &subjects).await?);
        }
        Ok(results)
    }

    /// Runs the test on which the operator relies before it unmasks a value or accepts an approval.
    async fn check_policies(&self, queue: &DlqRef) -> CheckResult {
        let probe = async {
            match self
                .api()
                .create(
                    &PostParams {
                        dry_run: true,
                        ..PostParams::default()
                    },
                    &policy_probe(queue),
                )
                .await
            {
                Err(kube::Error::Api(status)) if is_probe_denial(&status) => Ok(true),
                result => result.map(|_| false),
            }
        };
        match call("test the policies", probe).await {
            Ok(true) => CheckVerdict::Ok.of("policies", "verify who unmasks and approves"),
            Ok(false) => CheckVerdict::Failed.of(
                "policies",
                format!("nothing can be unmasked or approved, because {POLICIES_MISSING}"),
            ),
            Err(failure) if failure.kind == FailureKind::Forbidden => CheckVerdict::Unknown.of(
                "policies",
                "testing them requires the role redrive-previewer",
            ),
            Err(failure) => CheckVerdict::Unknown.of("policies", failure.message),
        }
    }

    async fn check_permission(
        &self,
        permission: Permission<'_>,
        queues: &[DlqRef],
    ) -> Result<CheckResult, Failure> {
        let mut denied = Vec::new();
        for queue in queues {
            if self.missing_permission(permission, queue).await?.is_some() {
                denied.push(queue.kind);
            }
        }
        Ok(verdicts::permission(permission, &denied, queues.len()))
    }

    /// Checks the CRDs through the OpenAPI document, which every user can read. Only administrators
    /// can read the CRDs.
    async fn check_crds(&self) -> Result<CheckResult, Failure> {
        let mut request = http::Request::new(Vec::new());
        *request.uri_mut() = http::Uri::from_static("/openapi/v3/apis/redrive.dev/v1alpha1");
        let served: Value = match call("read the CRDs", self.client.request(request)).await {
            Err(failure)
                if matches!(
                    failure.kind,
                    FailureKind::NotFound | FailureKind::NotInstalled | FailureKind::Rejected
                ) =>
            {
                return Ok(
                    CheckVerdict::Failed.of("CRDs", "Redrive is not installed in this cluster")
                );
            }
            served => served?,
        };
        let schema =
            |kind: &str| &served["components"]["schemas"][format!("dev.redrive.v1alpha1.{kind}")];
        let outdated_field = redrive_api::crds().into_iter().find_map(|crd| {
            let kind = &crd.spec.names.kind;
            first_outdated_field(
                kind,
                &json!(crd.spec.versions)[0]["schema"]["openAPIV3Schema"],
                schema(kind),
            )
        });
        Ok(match outdated_field {
            Some(field) => CheckVerdict::Failed.of(
                "CRDs",
                format!(
                    "older than the plugin: {field} is missing or lacks values. Upgrade Redrive"
                ),
            ),
            None => CheckVerdict::Ok.of("CRDs", "have every field that the plugin uses"),
        })
    }

    async fn check_operators(&self) -> Vec<CheckResult> {
        let api = Api::<Deployment>::all(self.client.clone());
        let params = ListParams::default().labels(OPERATOR_SELECTOR);
        let reason = match call("list Deployments", api.list(&params)).await {
            Ok(deployments) if !deployments.items.is_empty() => {
                return deployments.iter().map(verdicts::operator).collect();
            }
            Ok(_) => format!("no Deployment has the label {OPERATOR_SELECTOR}"),
            Err(failure) if failure.kind == FailureKind::Forbidden => {
                "you are not allowed to list its Deployment".into()
            }
            Err(failure) => failure.message,
        };
        vec![CheckVerdict::Unknown.of("operator", reason)]
    }

    async fn check_query(
        &self,
        named: Option<&DlqRef>,
        queues: &Result<Vec<QueueView>, Failure>,
    ) -> CheckResult {
        let result = match (named, queues.as_deref()) {
            (Some(_), Err(failure)) if failure.kind == FailureKind::NotFound => {
                Err(failure.clone())
            }
            // Such a queue cannot be queried, and has its own result if that is a fault.
            (Some(_), Ok([queue])) if queue.not_ready_message().is_some() => {
                self.ping_placeholder(|_| ()).await
            }
            (Some(queue), _) => self.ping(queue).await,
            // The placeholder is not found in a missing namespace either.
            (None, _) => match self.ensure_namespace_exists().await {
                Ok(()) => self.ping_placeholder(|_| ()).await,
                missing => missing,
            },
        };
        let (verdict, message) = match result {
            Err(failure) if failure.kind == FailureKind::Forbidden => (
                CheckVerdict::Unknown,
                "you are not allowed to run queries".into(),
            ),
            Err(failure) => (CheckVerdict::Failed, failure.message),
            Ok(()) => (CheckVerdict::Ok, "the operator responds".into()),
        };
        verdict.of(QUERY_CHECK, message)
    }
}

/// Returns a reference without a name, which stands for all queues, for each kind that there are
/// queues of.
fn kinds_in_use(queues: &[QueueView]) -> Vec<DlqRef> {
    let is_used = |kind: &QueueKind| {
        queues.iter().any(|queue| queue.id().kind == *kind)
            || (queues.is_empty() && kind.is_default())
    };
    QUEUE_KINDS
        .into_iter()
        .filter(is_used)
        .map(|kind| DlqRef {
            kind,
            name: String::new(),
        })
        .collect()
}

/// Returns the path of the first field in `expected` that `served` lacks, or allows fewer values of.
fn first_outdated_field(path: &str, expected: &Value, served: &Value) -> Option<String> {
    let lacks_values = match (expected["enum"].as_array(), served["enum"].as_array()) {
        (Some(expected), Some(served)) => expected.iter().any(|value| !served.contains(value)),
        (None, served) => served.is_some(),
        (Some(_), None) => false,
    };
    if served.is_null() || lacks_values {
        return Some(path.into());
    }
    if let Some(items) = expected.get("items") {
        return first_outdated_field(path, items, &served["items"]);
    }
    let mut fields = expected["properties"]
        .as_object()?
        .iter()
        .filter(|(name, _)| *name != "metadata");
    fields.find_map(|(name, field)| {
        first_outdated_field(
            &format!("{path}.{name}"),
            field,
            &served["properties"][name],
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn field_that_allows_fewer_values_is_outdated() {
        let (any, a, a_or_b) = (
            json!({}),
            json!({"enum": ["A"]}),
            json!({"enum": ["A", "B"]}),
        );
        for (expected, served, is_outdated) in [
            (&any, &a, true),
            (&a_or_b, &a, true),
            (&any, &Value::Null, true),
            (&a, &a_or_b, false),
            (&a, &any, false),
            (&any, &any, false),
        ] {
            let list = |field| json!({"items": {"properties": {"type": field}}});
            assert_eq!(
                first_outdated_field("problems", &list(expected), &list(served)).as_deref(),
                is_outdated.then_some("problems.type"),
                "{expected} in {served}"
            );
        }
    }
}
