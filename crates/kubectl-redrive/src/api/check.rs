//! Checks the installation, the component versions and the user's permissions.

use super::{Cluster, Permission, QueueView, Scope, call};
use crate::args::{QUEUE_KINDS, TypedName};
use crate::failure::{Failure, FailureKind};
use crate::views::text::counted;
use k8s_openapi::api::apps::v1::Deployment;
use kube::api::ListParams;
use kube::{Api, ResourceExt};
use redrive_api::{DlqRef, QueueKind};
use serde::Serialize;
use serde_json::{Value, json};

pub const VERSION: &str = env!("CARGO_PKG_VERSION");
pub(super) const OPERATOR_SELECTOR: &str = "app.kubernetes.io/name=redrive";
/// Identifies the test query in JSON output.
const QUERY_CHECK: &str = "question";

#[derive(Clone, Debug, Serialize)]
pub struct Finding {
    #[serde(rename = "what")]
    pub name: String,
    pub verdict: Verdict,
    pub message: String,
}

impl Finding {
    /// Returns the name to display for this check.
    pub fn label(&self) -> &str {
        if self.name == QUERY_CHECK { "query" } else { &self.name }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum Verdict {
    Ok,
    /// The user lacks a permission. The installation itself is fine.
    Denied,
    Unknown,
    Failed,
}

impl Verdict {
    pub fn finding(self, name: &str, message: impl Into<String>) -> Finding {
        Finding { name: name.into(), verdict: self, message: message.into() }
    }
}

impl Cluster {
    /// Checks the versions of the plugin, the CRDs and the operator.
    pub async fn versions(&self) -> Result<Vec<Finding>, Failure> {
        let mut findings = vec![Verdict::Ok.finding("plugin", VERSION), self.check_crds().await?];
        findings.extend(self.check_operators().await);
        Ok(findings)
    }

    /// Checks the versions, a test query, the schemas and the user's permissions on one queue or on all.
    pub async fn check(&self, typed: Option<&TypedName>) -> Result<Vec<Finding>, Failure> {
        let mut findings = self.versions().await?;
        let (named, queues) = match typed {
            Some(typed) => {
                let id = self.identify_queue(typed).await?;
                let queues = self.queue(&id).await.map(|queue| vec![queue]);
                (Some(id.dlq_ref), queues)
            }
            None => (None, self.queues(Scope::Namespace).await),
        };
        findings.push(self.check_query(named.as_ref()).await);
        findings.extend(check_schemas(&queues));
        let subjects = named.map_or_else(|| kinds_in_use(queues.as_deref().unwrap_or_default()), |queue| vec![queue]);
        findings
            .push(Verdict::Ok.finding("login", format!("{} in namespace {}", self.whoami().await?, self.namespace)));
        for permission in [
            Permission::View,
            Permission::ReadMessages,
            Permission::Preview,
            Permission::Dismiss,
            Permission::Replay,
            Permission::ReplayTo(""),
            Permission::Edit,
        ] {
            findings.push(self.check_permission(permission, &subjects).await?);
        }
        Ok(findings)
    }

    async fn check_permission(&self, permission: Permission<'_>, queues: &[DlqRef]) -> Result<Finding, Failure> {
        let mut denied = Vec::new();
        for queue in queues {
            if self.missing_permission(permission, queue).await?.is_some() {
                denied.push(queue.kind);
            }
        }
        let remedy = format!("requires the role {}", permission.role());
        let (verdict, message) = match denied[..] {
            [] => (Verdict::Ok, String::new()),
            [kind] if queues.len() > 1 => (Verdict::Denied, format!("for a {kind}, this {remedy}")),
            _ => (Verdict::Denied, remedy),
        };
        Ok(verdict.finding(&permission.operation(), message))
    }

    /// Checks the CRDs through the OpenAPI document, which every user can read. Only administrators can read the CRDs.
    async fn check_crds(&self) -> Result<Finding, Failure> {
        let mut request = http::Request::new(Vec::new());
        *request.uri_mut() = http::Uri::from_static("/openapi/v3/apis/redrive.dev/v1alpha1");
        let served: Value = match call("read the CRDs", self.client.request(request)).await {
            Err(failure)
                if matches!(
                    failure.kind,
                    FailureKind::NotFound | FailureKind::NotInstalled | FailureKind::Rejected
                ) =>
            {
                return Ok(Verdict::Failed.finding("CRDs", "Redrive is not installed in this cluster"));
            }
            served => served?,
        };
        let schema = |kind: &str| &served["components"]["schemas"][format!("dev.redrive.v1alpha1.{kind}")];
        // Share groups work without this CRD.
        let optional = QueueKind::ConsumerGroupDLQ.to_string();
        let lacks_optional = schema(&optional).is_null();
        let mut required =
            redrive_api::crds().into_iter().filter(|crd| !lacks_optional || crd.spec.names.kind != optional);
        let missing_field = required.find_map(|crd| {
            let kind = &crd.spec.names.kind;
            first_missing_field(kind, &json!(crd.spec.versions)[0]["schema"]["openAPIV3Schema"], schema(kind))
        });
        Ok(match missing_field {
            Some(field) => {
                Verdict::Failed.finding("CRDs", format!("older than the plugin: {field} is missing. Upgrade Redrive"))
            }
            None if lacks_optional => {
                Verdict::Ok.finding("CRDs", format!("serve share groups only: {optional} is not installed"))
            }
            None => Verdict::Ok.finding("CRDs", "have every field that the plugin uses"),
        })
    }

    async fn check_operators(&self) -> Vec<Finding> {
        let api = Api::<Deployment>::all(self.client.clone());
        let params = ListParams::default().labels(OPERATOR_SELECTOR);
        let reason = match call("list Deployments", api.list(&params)).await {
            Ok(deployments) if !deployments.items.is_empty() => {
                return deployments.iter().map(operator_finding).collect();
            }
            Ok(_) => format!("no Deployment has the label {OPERATOR_SELECTOR}"),
            Err(failure) if failure.kind == FailureKind::Forbidden => {
                "you are not allowed to list its Deployment".into()
            }
            Err(failure) => failure.message,
        };
        vec![Verdict::Unknown.finding("operator", reason)]
    }

    async fn check_query(&self, queue: Option<&DlqRef>) -> Finding {
        let result = match queue {
            Some(queue) => self.ping(queue).await,
            None => self.ping_placeholder(|_| ()).await,
        };
        let (verdict, message) = match result {
            Err(failure) if failure.kind == FailureKind::Forbidden => {
                (Verdict::Unknown, "you are not allowed to run queries".into())
            }
            Err(failure) => (Verdict::Failed, failure.message),
            Ok(()) => (Verdict::Ok, "the operator responds".into()),
        };
        verdict.finding(QUERY_CHECK, message)
    }
}

/// Returns a reference without a name, which stands for all queues, for each kind that there are queues of.
fn kinds_in_use(queues: &[QueueView]) -> Vec<DlqRef> {
    let is_used = |kind: &QueueKind| {
        queues.iter().any(|queue| queue.id().kind == *kind) || (queues.is_empty() && kind.is_default())
    };
    QUEUE_KINDS.into_iter().filter(is_used).map(|kind| DlqRef { kind, name: String::new() }).collect()
}

/// Returns one finding for each queue that has payload settings.
fn check_schemas(queues: &Result<Vec<QueueView>, Failure>) -> Vec<Finding> {
    match queues {
        Ok(queues) => queues.iter().filter_map(schemas_finding).collect(),
        // Other checks report a missing CRD, queue or permission.
        Err(failure) if failure.is_invisible() => vec![],
        Err(failure) => vec![Verdict::Unknown.finding("schemas", &failure.message)],
    }
}

fn schemas_finding(queue: &QueueView) -> Option<Finding> {
    let condition = queue.schemas_ready()?;
    let verdict = match condition.status.as_str() {
        "True" => Verdict::Ok,
        "False" => Verdict::Failed,
        _ => Verdict::Unknown,
    };
    Some(verdict.finding("schemas", format!("{}: {}", queue.id().label(), condition.message)))
}

fn operator_finding(deployment: &Deployment) -> Finding {
    let ready = deployment.status.as_ref().and_then(|status| status.ready_replicas).unwrap_or(0);
    let namespace = deployment.namespace().unwrap_or_default();
    let pods = counted(ready, "pod");
    let image_tag = || {
        let image = deployment.spec.as_ref()?.template.spec.as_ref()?.containers.first()?.image.as_ref()?;
        Some(image.split('@').next()?.rsplit('/').next()?.split_once(':')?.1)
    };
    let version = deployment.labels().get("app.kubernetes.io/version").map(String::as_str).or_else(image_tag);
    let description = format!("{} in {namespace}, {pods} ready", version.unwrap_or("no version"));
    let is_same_minor = version
        .is_some_and(|version| version.trim_start_matches('v').split('.').take(2).eq(VERSION.split('.').take(2)));
    if !is_same_minor {
        return Verdict::Unknown.finding("operator", format!("{description}; differs from the plugin version"));
    }
    // An unready Deployment may belong to another team. The test query shows whether this namespace is served.
    let verdict = if ready > 0 { Verdict::Ok } else { Verdict::Unknown };
    verdict.finding("operator", description)
}

/// Returns the path of the first field in `expected` that `served` lacks.
fn first_missing_field(path: &str, expected: &Value, served: &Value) -> Option<String> {
    if served.is_null() {
        return Some(path.into());
    }
    if let Some(items) = expected.get("items") {
        return first_missing_field(path, items, &served["items"]);
    }
    let mut fields = expected["properties"].as_object()?.iter().filter(|(name, _)| *name != "metadata");
    fields.find_map(|(name, field)| first_missing_field(&format!("{path}.{name}"), field, &served["properties"][name]))
}
