//! What the user may do. Only the API server enforces it: these questions are for telling it early.

use super::{Cluster, call};
use crate::failure::Failure;
use k8s_openapi::api::authentication::v1::SelfSubjectReview;
use k8s_openapi::api::authorization::v1::{ResourceAttributes, SelfSubjectAccessReview, SelfSubjectAccessReviewSpec};
use kube::Api;
use kube::api::PostParams;
use redrive_api::{Action, DLQReplaySpec};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Right<'a> {
    See,
    ReadMessages,
    Preview,
    Dismiss,
    /// To the source topics.
    Replay,
    /// To this topic; empty: to any.
    ReplayTo(&'a str),
}

impl<'a> Right<'a> {
    /// What it takes to start that action, and to pause, pace or cancel it.
    pub fn to(action: Action, spec: &'a DLQReplaySpec) -> Self {
        match (action, spec.target.as_ref().and_then(|target| target.topic.as_deref())) {
            (Action::Preview, _) => Self::Preview,
            (Action::Dismiss, _) => Self::Dismiss,
            (Action::Replay, None) => Self::Replay,
            (Action::Replay, Some(topic)) => Self::ReplayTo(topic),
        }
    }

    pub fn doing(self) -> String {
        match self {
            Self::See => "see queues".into(),
            Self::ReadMessages => "read messages".into(),
            Self::Preview => "preview replays".into(),
            Self::Dismiss => "dismiss messages".into(),
            Self::Replay => "replay messages".into(),
            Self::ReplayTo("") => "replay to any topic".into(),
            Self::ReplayTo(topic) => format!("replay to topic {topic}"),
        }
    }

    /// The smallest role of the chart that has it.
    pub fn role(self) -> &'static str {
        match self {
            Self::See => "redrive-viewer",
            Self::ReadMessages | Self::Preview => "redrive-previewer",
            Self::Dismiss | Self::Replay => "redrive-replayer",
            Self::ReplayTo(_) => "redrive-admin",
        }
    }

    /// Verb, resource and name.
    fn takes(self, queue: &'a str) -> Vec<[&'a str; 3]> {
        let on_queue = |verb| [verb, "sharegroupdlqs", queue];
        match self {
            Self::See => vec![on_queue("get")],
            Self::ReadMessages => vec![on_queue("preview"), ["create", "dlqqueries", ""]],
            Self::Preview => vec![on_queue("preview"), ["create", "dlqreplays", ""]],
            Self::Dismiss => vec![on_queue("preview"), on_queue("replay"), ["patch", "dlqreplays", ""]],
            Self::Replay => [Self::Dismiss.takes(queue), vec![on_queue("publish")]].concat(),
            Self::ReplayTo(topic) => [Self::Dismiss.takes(queue), vec![["publish", "targettopics", topic]]].concat(),
        }
    }
}

impl Cluster {
    /// The right that the user lacks and what to ask for, in words. An empty `queue` is every queue.
    pub async fn missing(&self, right: Right<'_>, queue: &str) -> Result<Option<String>, Failure> {
        for [verb, resource, name] in right.takes(queue) {
            if !self.is_allowed(verb, resource, name).await? {
                let object = if name.is_empty() { resource.into() } else { format!("{resource}/{name}") };
                let (doing, role, namespace) = (right.doing(), right.role(), &self.namespace);
                return Ok(Some(format!(
                    "You may not {doing}: that takes the verb {verb} on {object}. \
                     Ask for the role {role} in namespace {namespace}."
                )));
            }
        }
        Ok(None)
    }

    /// A refusal for want of that right gets the role to ask for. Any other result stays as it is.
    pub(super) async fn explained<T>(
        &self,
        result: Result<T, Failure>,
        right: Right<'_>,
        queue: &str,
    ) -> Result<T, Failure> {
        match result {
            Err(failure) if failure.kind == crate::failure::FailureKind::Forbidden => {
                match self.missing(right, queue).await {
                    Ok(Some(missing)) => Err(failure.kind.saying(missing)),
                    _ => Err(failure),
                }
            }
            other => other,
        }
    }

    pub async fn whoami(&self) -> Result<String, Failure> {
        let (api, review) = (Api::all(self.client.clone()), SelfSubjectReview::default());
        let answer = call("ask who you are", api.create(&PostParams::default(), &review)).await?;
        Ok(answer.status.and_then(|status| status.user_info?.username).unwrap_or_default())
    }

    async fn is_allowed(&self, verb: &str, resource: &str, name: &str) -> Result<bool, Failure> {
        let attributes = ResourceAttributes {
            group: Some("redrive.dev".into()),
            namespace: Some(self.namespace.clone()),
            resource: Some(resource.into()),
            name: Some(name.into()),
            verb: Some(verb.into()),
            ..ResourceAttributes::default()
        };
        let spec = SelfSubjectAccessReviewSpec { resource_attributes: Some(attributes), ..Default::default() };
        let (api, review) = (Api::all(self.client.clone()), SelfSubjectAccessReview { spec, ..Default::default() });
        let answer = call("ask what you may do", api.create(&PostParams::default(), &review)).await?;
        Ok(answer.status.is_some_and(|status| status.allowed))
    }
}
