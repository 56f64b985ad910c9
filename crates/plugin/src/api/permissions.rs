//! Permission checks. The API server enforces permissions; these checks only give the user an
//! earlier, clearer message.

use super::{Cluster, call};
use crate::failure::{Failure, FailureKind};
use k8s_openapi::api::authentication::v1::SelfSubjectReview;
use k8s_openapi::api::authorization::v1::{
    ResourceAttributes, SelfSubjectAccessReview, SelfSubjectAccessReviewSpec,
};
use kube::Api;
use kube::api::PostParams;
use redrive_api::{Action, DLQReplaySpec, DlqRef, QueueKind};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Permission<'a> {
    View,
    ReadMessages,
    Preview,
    /// Dismiss or reopen.
    Dismiss,
    /// Pause or resume a queue.
    Pause,
    /// Replay to the source topics or the queue's replay topic.
    Replay,
    /// Send edited messages. The replay needs its own permission too.
    Edit,
    /// Replay to this topic, or to any topic if it is empty.
    ReplayTo(&'a str),
    Unmask,
    Approve,
}

impl<'a> Permission<'a> {
    /// Returns the permission needed to start the action, and to pause, cancel or change the rate
    /// of it.
    pub fn for_action(action: Action, spec: &'a DLQReplaySpec) -> Self {
        match (
            action,
            spec.target
                .as_ref()
                .and_then(|target| target.topic.as_deref()),
        ) {
            (Action::Preview, _) => Self::Preview,
            (Action::Dismiss, _) => Self::Dismiss,
            (Action::Pause, _) => Self::Pause,
            (Action::Replay, None) => Self::Replay,
            (Action::Replay, Some(topic)) => Self::ReplayTo(topic),
        }
    }

    /// Describes the permission. `check -o json` uses this text to identify its findings.
    pub fn operation(self) -> String {
        match self {
            Self::View => "see queues".into(),
            Self::ReadMessages => "read messages".into(),
            Self::Preview => "preview replays".into(),
            Self::Dismiss => "dismiss messages".into(),
            Self::Pause => "pause or resume replays".into(),
            Self::Replay => "replay messages".into(),
            Self::Edit => "edit messages".into(),
            Self::Unmask => "unmask values".into(),
            Self::Approve => "approve replays".into(),
            Self::ReplayTo("") => "replay to any topic".into(),
            Self::ReplayTo(topic) => format!("replay to topic {topic}"),
        }
    }

    /// Returns the least privileged role in the Helm chart that grants this permission.
    pub fn role(self) -> &'static str {
        match self {
            Self::View => "redrive-viewer",
            Self::ReadMessages | Self::Preview => "redrive-previewer",
            Self::Dismiss | Self::Pause | Self::Replay => "redrive-replayer",
            Self::Edit => "redrive-editor",
            Self::Unmask => "redrive-unmasker",
            Self::Approve => "redrive-approver",
            Self::ReplayTo(_) => "redrive-admin",
        }
    }

    /// Returns the required RBAC rules as `[verb, resource, name]`.
    fn required_rules(self, queue: &'a DlqRef) -> Vec<[&'a str; 3]> {
        let resource = match queue.kind {
            QueueKind::ShareGroupDLQ => "sharegroupdlqs",
            QueueKind::ConsumerGroupDLQ => "consumergroupdlqs",
        };
        let on_queue = |verb| [verb, resource, queue.name.as_str()];
        match self {
            Self::View => vec![on_queue("get")],
            Self::ReadMessages => vec![on_queue("preview"), ["create", "dlqqueries", ""]],
            Self::Preview => vec![on_queue("preview"), ["create", "dlqreplays", ""]],
            Self::Dismiss | Self::Pause => vec![
                on_queue("preview"),
                on_queue("replay"),
                ["patch", "dlqreplays", ""],
            ],
            Self::Replay => [
                Self::Dismiss.required_rules(queue),
                vec![on_queue("publish")],
            ]
            .concat(),
            Self::Edit => vec![on_queue("edit")],
            Self::Unmask => vec![on_queue("unmask")],
            Self::Approve => vec![on_queue("approve"), ["patch", "dlqreplays", ""]],
            Self::ReplayTo(topic) => [
                Self::Dismiss.required_rules(queue),
                vec![["publish", "targettopics", topic]],
            ]
            .concat(),
        }
    }
}

impl Cluster {
    /// If the user lacks the permission, returns a message that names the role to request. An empty
    /// name means all queues of the kind.
    pub async fn missing_permission(
        &self,
        permission: Permission<'_>,
        queue: &DlqRef,
    ) -> Result<Option<String>, Failure> {
        for [verb, resource, name] in permission.required_rules(queue) {
            if !self.is_allowed(verb, resource, name).await? {
                let object = if name.is_empty() {
                    resource.into()
                } else {
                    format!("{resource}/{name}")
                };
                let operation = permission.operation();
                let role = permission.role();
                let namespace = &self.namespace;
                return Ok(Some(format!(
                    "You are not allowed to {operation}: this requires the verb {verb} on \
                     {object}. Ask for the role {role} in namespace {namespace}."
                )));
            }
        }
        Ok(None)
    }

    /// Adds the required role to a Forbidden error caused by this permission. Other results pass
    /// through.
    pub(super) async fn explain_denial<T>(
        &self,
        result: Result<T, Failure>,
        permission: Permission<'_>,
        queue: &DlqRef,
    ) -> Result<T, Failure> {
        match result {
            Err(failure) if failure.kind == FailureKind::Forbidden => {
                match self.missing_permission(permission, queue).await {
                    Ok(Some(message)) => Err(failure.kind.with_message(message)),
                    _ => Err(failure),
                }
            }
            other => other,
        }
    }

    /// The kinds of the new queues are not known yet, so either is enough.
    pub async fn ensure_may_create_queues(&self) -> Result<(), Failure> {
        let may_create = |resource| self.is_allowed("create", resource, "");
        if may_create("sharegroupdlqs").await? || may_create("consumergroupdlqs").await? {
            return Ok(());
        }
        Err(FailureKind::Forbidden.with_message(format!(
            "You are not allowed to create queues. Ask for the role redrive-admin in namespace {}.",
            self.namespace
        )))
    }

    /// Returns the user's name, or `None` if the API server does not tell. It is looked up once.
    pub async fn known_user(&self) -> Result<Option<&str>, Failure> {
        let look_up = async || match self.whoami().await {
            Err(failure) if failure.is_invisible() => Ok(None),
            name => name.map(Some),
        };
        Ok(self.user.get_or_try_init(look_up).await?.as_deref())
    }

    pub async fn whoami(&self) -> Result<String, Failure> {
        let api = Api::all(self.client.clone());
        let review = SelfSubjectReview::default();
        let response = call(
            "look up your identity",
            api.create(&PostParams::default(), &review),
        )
        .await?;
        Ok(response
            .status
            .and_then(|status| status.user_info?.username)
            .unwrap_or_default())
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
        let spec = SelfSubjectAccessReviewSpec {
            resource_attributes: Some(attributes),
            ..Default::default()
        };
        let api = Api::all(self.client.clone());
        let review = SelfSubjectAccessReview {
            spec,
            ..Default::default()
        };
        let response = call(
            "check your permissions",
            api.create(&PostParams::default(), &review),
        )
        .await?;
        Ok(response.status.is_some_and(|status| status.allowed))
    }
}
