//! Whether Redrive is usable here, whether the versions fit, and what the user may do.

use super::{Cluster, Right, call};
use crate::failure::{Failure, FailureKind};
use k8s_openapi::api::apps::v1::Deployment;
use kube::api::ListParams;
use kube::{Api, ResourceExt};
use redrive_api::dlq_query::ActivityQuestion;
use serde::Serialize;
use serde_json::{Value, json};

pub const VERSION: &str = env!("CARGO_PKG_VERSION");
/// Asked about where no queue is meant. The operator answers that there is none, without a call to Kafka.
pub const NO_QUEUE: &str = "check";
pub(super) const OF_REDRIVE: &str = "app.kubernetes.io/name=redrive";

#[derive(Clone, Debug, Serialize)]
pub struct Finding {
    pub what: String,
    pub verdict: Verdict,
    pub message: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum Verdict {
    Ok,
    /// A right that the user lacks. Nothing is broken.
    Denied,
    Unknown,
    Failed,
}

impl Verdict {
    pub fn on(self, what: &str, message: impl Into<String>) -> Finding {
        Finding { what: what.into(), verdict: self, message: message.into() }
    }
}

impl Cluster {
    /// Of the plugin, the CRDs and the operator.
    pub async fn versions(&self) -> Result<Vec<Finding>, Failure> {
        let mut findings = vec![Verdict::Ok.on("plugin", VERSION), self.crds().await?];
        findings.extend(self.operators().await);
        Ok(findings)
    }

    /// The versions, a question to the operator, and the rights on that queue, or on every queue if it is empty.
    pub async fn check(&self, queue: &str) -> Result<Vec<Finding>, Failure> {
        let mut findings = self.versions().await?;
        findings.push(self.round_trip(queue).await);
        findings.push(Verdict::Ok.on("login", format!("{} in namespace {}", self.whoami().await?, self.namespace)));
        for right in
            [Right::See, Right::ReadMessages, Right::Preview, Right::Dismiss, Right::Replay, Right::ReplayTo("")]
        {
            findings.push(match self.missing(right, queue).await? {
                None => Verdict::Ok.on(&right.doing(), ""),
                Some(_) => Verdict::Denied.on(&right.doing(), format!("takes the role {}", right.role())),
            });
        }
        Ok(findings)
    }

    /// By the OpenAPI document, which every user may read. The CRDs themselves are for administrators.
    async fn crds(&self) -> Result<Finding, Failure> {
        let mut request = http::Request::new(Vec::new());
        *request.uri_mut() = http::Uri::from_static("/openapi/v3/apis/redrive.dev/v1alpha1");
        let served: Value = match call("read the CRDs", self.client.request(request)).await {
            Err(failure) if matches!(failure.kind, FailureKind::NotFound | FailureKind::Refused) => {
                return Ok(Verdict::Failed.on("CRDs", "Redrive is not installed in this cluster"));
            }
            served => served?,
        };
        let lacking = redrive_api::crds().into_iter().find_map(|crd| {
            let kind = &crd.spec.names.kind;
            let own = &json!(crd.spec.versions)[0]["schema"]["openAPIV3Schema"];
            first_lacking(kind, own, &served["components"]["schemas"][format!("dev.redrive.v1alpha1.{kind}")])
        });
        Ok(match lacking {
            Some(field) => Verdict::Failed.on("CRDs", format!("older than the plugin: no {field}. Upgrade Redrive")),
            None => Verdict::Ok.on("CRDs", "have every field that the plugin knows"),
        })
    }

    async fn operators(&self) -> Vec<Finding> {
        let (api, params) = (Api::<Deployment>::all(self.client.clone()), ListParams::default().labels(OF_REDRIVE));
        let unknown = match call("list Deployments", api.list(&params)).await {
            Ok(found) if !found.items.is_empty() => return found.iter().map(operator).collect(),
            Ok(_) => format!("no Deployment has the label {OF_REDRIVE}"),
            Err(failure) if failure.kind == FailureKind::Forbidden => "you may not see its Deployment".into(),
            Err(failure) => failure.message,
        };
        vec![Verdict::Unknown.on("operator", unknown)]
    }

    async fn round_trip(&self, queue: &str) -> Finding {
        let (verdict, message) = match self.ping(if queue.is_empty() { NO_QUEUE } else { queue }).await {
            Err(failure) if failure.kind == FailureKind::Forbidden => (Verdict::Unknown, "you may not ask one".into()),
            // Where no queue is named, "there is no such queue" is answer enough.
            Err(failure) if failure.kind != FailureKind::NotFound || !queue.is_empty() => {
                (Verdict::Failed, failure.message)
            }
            _ => (Verdict::Ok, "the operator answers".into()),
        };
        verdict.on("question", message)
    }

    /// Asks the operator a small question, to see that it is there.
    pub async fn ping(&self, queue: &str) -> Result<(), Failure> {
        self.ask(queue, ActivityQuestion { limit: Some(1), ..ActivityQuestion::default() }).await.map(drop)
    }
}

fn operator(deployment: &Deployment) -> Finding {
    let ready = deployment.status.as_ref().and_then(|status| status.ready_replicas).unwrap_or(0);
    let (namespace, pods) =
        (deployment.namespace().unwrap_or_default(), crate::format::text::counted(ready.into(), "pod"));
    let image_tag = || {
        let image = deployment.spec.as_ref()?.template.spec.as_ref()?.containers.first()?.image.as_ref()?;
        Some(image.split('@').next()?.rsplit('/').next()?.split_once(':')?.1)
    };
    let version = deployment.labels().get("app.kubernetes.io/version").map(String::as_str).or_else(image_tag);
    let told = format!("{} in {namespace}, {pods} ready", version.unwrap_or("no version"));
    match version
        .is_some_and(|version| version.trim_start_matches('v').split('.').take(2).eq(VERSION.split('.').take(2)))
    {
        true if ready > 0 => Verdict::Ok.on("operator", told),
        // It may be that of another team. Whether the one of this namespace works is shown by a question.
        true => Verdict::Unknown.on("operator", told),
        false => Verdict::Unknown.on("operator", format!("{told}; not the plugin's version")),
    }
}

/// The path of the first field of one schema that the other lacks.
fn first_lacking(path: &str, own: &Value, served: &Value) -> Option<String> {
    if served.is_null() {
        return Some(path.into());
    }
    if let Some(items) = own.get("items") {
        return first_lacking(path, items, &served["items"]);
    }
    let mut fields = own["properties"].as_object()?.iter().filter(|(name, _)| *name != "metadata");
    fields.find_map(|(name, field)| first_lacking(&format!("{path}.{name}"), field, &served["properties"][name]))
}
