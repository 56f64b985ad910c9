//! The KafkaTopics of the API server: looked at by name, applied, deleted. Never listed, never watched.

use super::kafka_topic::{Declaration, KIND, KafkaTopic, field_manager, is_written_by_others};
use crate::connect::strimzi;
use kube::api::{DeleteParams, DynamicObject, Patch, PatchParams, Preconditions};
use kube::{Api, Client, ResourceExt};
use parking_lot::Mutex;
use serde_json::Value;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// How long the API server may take for an answer.
const PATIENCE: Duration = Duration::from_secs(10);

/// A KafkaTopic that could not be read or written.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KafkaTopicError {
    #[error("KafkaTopic {name} can't be read: {reason}")]
    Read { name: String, reason: String },
    #[error(
        "the operator may not {verb} KafkaTopic {name}: {reason}. Grant it get, create, patch and delete on kafkatopics \
         (kafka.strimzi.io) in this namespace"
    )]
    GetLeave { verb: &'static str, name: String, reason: String },
    #[error("KafkaTopic {name} is not taken by the API server: {reason}")]
    Apply { name: String, reason: String },
    /// The API server is away or busy: nothing is wrong with the KafkaTopic.
    #[error("KafkaTopic {name} can't be written now: {reason}")]
    Write { name: String, reason: String },
    #[error("KafkaTopic {name} can't be deleted: {reason}")]
    Delete { name: String, reason: String },
    /// Somebody else made or changed it at the same time: the next look tells.
    #[error("KafkaTopic {name} was changed by others at the same time")]
    MeetOthers { name: String },
}

/// What stands for the topic in Kubernetes.
#[derive(Clone, Debug, PartialEq)]
pub enum Resource {
    /// The API server knows no such kind.
    NotServed,
    Absent {
        version: &'static str,
    },
    Found {
        version: &'static str,
        topic: Box<KafkaTopic>,
    },
}

/// Remembers which version is served, so that an idle object costs one request; clones share it.
#[derive(Clone, Default)]
pub struct KafkaTopics(Arc<Mutex<Option<&'static str>>>);

impl KafkaTopics {
    /// The KafkaTopic of that name, for the ShareGroupDLQ with the uid `owner`.
    pub async fn look(
        &self,
        client: &Client,
        namespace: &str,
        name: &str,
        owner: &str,
    ) -> Result<Resource, KafkaTopicError> {
        let known = *self.served();
        let versions = known.into_iter().chain(strimzi::VERSIONS.into_iter().filter(|version| known != Some(*version)));
        for version in versions {
            let found = match timeout(PATIENCE, api(client, namespace, version).get_opt(name)).await {
                // That version is not served: which is no answer to "is there such an object".
                Ok(Err(kube::Error::Api(status))) if status.code == 404 => continue,
                Ok(answer) => answer.map_err(|error| not_read(name, error))?,
                Err(_) => return Err(KafkaTopicError::Read { name: name.into(), reason: NO_ANSWER.into() }),
            };
            *self.served() = Some(version);
            return Ok(match found {
                Some(found) => Resource::Found { version, topic: Box::new(KafkaTopic::read(&found, owner)) },
                None => Resource::Absent { version },
            });
        }
        Ok(Resource::NotServed)
    }

    fn served(&self) -> parking_lot::MutexGuard<'_, Option<&'static str>> {
        self.0.lock()
    }
}

const NO_ANSWER: &str = "the API server does not answer in time";

/// Writes it. One that is to be made, and that somebody else has made since it was looked for, is left to them.
pub async fn apply(client: &Client, namespace: &str, of: &Declaration) -> Result<(), KafkaTopicError> {
    let written = write(client, namespace, of, of.manifest()).await?;
    if of.uid.is_some() || !is_written_by_others(&written, &of.owner) {
        return Ok(());
    }
    write(client, namespace, of, of.withdrawal(written.uid())).await?;
    Err(KafkaTopicError::MeetOthers { name: of.name.clone() })
}

/// One that is to be made does not take fields from whoever was first.
async fn write(
    client: &Client,
    namespace: &str,
    of: &Declaration,
    manifest: Value,
) -> Result<DynamicObject, KafkaTopicError> {
    let params = PatchParams::apply(&field_manager(&of.owner));
    let params = if of.uid.is_some() { params.force() } else { params };
    let (api, patch) = (api(client, namespace, of.version), Patch::Apply(manifest));
    let name = || of.name.clone();
    match timeout(PATIENCE, api.patch(&of.name, &params, &patch)).await {
        Ok(Ok(written)) => Ok(written),
        Ok(Err(kube::Error::Api(status))) if status.is_conflict() => Err(KafkaTopicError::MeetOthers { name: name() }),
        Ok(Err(kube::Error::Api(status))) if status.is_forbidden() => {
            Err(KafkaTopicError::GetLeave { verb: "write", name: name(), reason: status.message })
        }
        Ok(Err(error)) if is_passing(&error) => Err(KafkaTopicError::Write { name: name(), reason: told(error) }),
        Ok(Err(error)) => Err(KafkaTopicError::Apply { name: name(), reason: told(error) }),
        Err(_) => Err(KafkaTopicError::Write { name: name(), reason: NO_ANSWER.into() }),
    }
}

/// Deletes that very one; no error where it is gone, or another has its name.
pub async fn delete(
    client: &Client,
    namespace: &str,
    version: &'static str,
    name: &str,
    uid: &str,
) -> Result<(), KafkaTopicError> {
    let preconditions = Preconditions { uid: Some(uid.into()), resource_version: None };
    let params = DeleteParams { preconditions: Some(preconditions), ..DeleteParams::default() };
    match timeout(PATIENCE, api(client, namespace, version).delete(name, &params)).await {
        Ok(Ok(_)) => Ok(()),
        Ok(Err(kube::Error::Api(status))) if status.is_not_found() || status.is_conflict() => Ok(()),
        Ok(Err(kube::Error::Api(status))) if status.is_forbidden() => {
            Err(KafkaTopicError::GetLeave { verb: "delete", name: name.into(), reason: status.message })
        }
        Ok(Err(error)) => Err(KafkaTopicError::Delete { name: name.into(), reason: told(error) }),
        Err(_) => Err(KafkaTopicError::Delete { name: name.into(), reason: NO_ANSWER.into() }),
    }
}

fn api(client: &Client, namespace: &str, version: &str) -> Api<DynamicObject> {
    strimzi::api(client, namespace, version, KIND)
}

fn not_read(name: &str, error: kube::Error) -> KafkaTopicError {
    match error {
        kube::Error::Api(status) if status.is_forbidden() => {
            KafkaTopicError::GetLeave { verb: "get", name: name.into(), reason: status.message }
        }
        error => KafkaTopicError::Read { name: name.into(), reason: told(error) },
    }
}

/// Rather than a judgement on what was sent: those have codes of 400 and more.
fn is_passing(error: &kube::Error) -> bool {
    match error {
        // Credentials that are being renewed, a CRD that is being installed, time-outs and too many requests.
        kube::Error::Api(status) => matches!(status.code, 401 | 404 | 408 | 429 | 500..),
        _ => true,
    }
}

fn told(error: kube::Error) -> String {
    match error {
        kube::Error::Api(status) => status.message,
        error => error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kube::core::Status;

    #[test]
    fn what_passes_is_no_judgement_on_the_kafka_topic() {
        let is_passing = |code| is_passing(&kube::Error::Api(Status::failure("m", "r").with_code(code).boxed()));
        assert!([401, 404, 408, 429, 500, 503, 504].into_iter().all(is_passing));
        assert!(![400, 403, 422].into_iter().any(is_passing));
    }
}
