//! Gets, lists, applies and deletes KafkaTopics. Redrive never watches them.

use super::kafka_topic::{
    CLUSTER_LABEL, DesiredKafkaTopic, KIND, KafkaTopic, field_manager, has_other_spec_managers,
};
use crate::connect::strimzi;
use crate::runtime::object::{if_exists, is_missing};
use kube::api::{DeleteParams, DynamicObject, ListParams, Patch, PatchParams, Preconditions};
use kube::{Api, Client, ResourceExt};
use parking_lot::Mutex;
use serde_json::Value;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

const API_TIMEOUT: Duration = Duration::from_secs(10);
const PAGE_SIZE: u32 = 500;

/// A failed request for a KafkaTopic.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KafkaTopicError {
    #[error("cannot read KafkaTopic {name}: {reason}")]
    ReadFailed { name: String, reason: String },
    #[error(
        "the operator is not allowed to {verb} KafkaTopic {name}: {reason}. Grant it get, create, \
         patch and delete on kafkatopics (kafka.strimzi.io) in this namespace"
    )]
    Forbidden {
        verb: &'static str,
        name: String,
        reason: String,
    },
    #[error(
        "the operator is not allowed to search namespace {namespace} for the topic's KafkaTopic. \
         Grant it get and list on kafkatopics (kafka.strimzi.io) in that namespace"
    )]
    SearchForbidden { namespace: String },
    #[error("cannot search namespace {namespace} for the topic's KafkaTopic: {reason}")]
    SearchFailed { namespace: String, reason: String },
    #[error("the API server rejected KafkaTopic {name}: {reason}")]
    Rejected { name: String, reason: String },
    /// The API server is unreachable or overloaded. The KafkaTopic itself may be valid.
    #[error("cannot write KafkaTopic {name} right now: {reason}")]
    Unavailable { name: String, reason: String },
    #[error("cannot delete KafkaTopic {name}: {reason}")]
    DeleteFailed { name: String, reason: String },
    /// Another client created or changed it concurrently. The next reconcile sees the result.
    #[error("KafkaTopic {name} was changed concurrently by another client")]
    Conflict { name: String },
}

/// The result of looking up a KafkaTopic.
#[derive(Clone, Debug, PartialEq)]
pub enum KafkaTopicLookup {
    /// The KafkaTopic CRD is not installed.
    NotServed,
    Absent {
        version: &'static str,
    },
    Found {
        version: &'static str,
        topic: Box<KafkaTopic>,
    },
}

/// Caches the served API version, so that a lookup normally takes one request. Clones share the
/// cache.
#[derive(Clone, Default)]
pub struct KafkaTopicClient(Arc<Mutex<Option<&'static str>>>);

impl KafkaTopicClient {
    /// Looks up a KafkaTopic for the ShareGroupDLQ with UID `owner`.
    pub async fn get(
        &self,
        client: &Client,
        namespace: &str,
        name: &str,
        owner: &str,
    ) -> Result<KafkaTopicLookup, KafkaTopicError> {
        for version in self.versions() {
            let object = match timeout(
                API_TIMEOUT,
                if_exists(api(client, namespace, version).get(name)),
            )
            .await
            {
                // This 404 means that the version is not served, not that the object is
                // missing.
                Ok(Err(kube::Error::Api(status))) if status.code == 404 => continue,
                Ok(result) => result.map_err(|error| read_error(name, error))?,
                Err(_) => {
                    return Err(KafkaTopicError::ReadFailed {
                        name: name.into(),
                        reason: TIMEOUT_MESSAGE.into(),
                    });
                }
            };
            *self.0.lock() = Some(version);
            return Ok(match object {
                Some(object) => KafkaTopicLookup::Found {
                    version,
                    topic: Box::new(KafkaTopic::read(&object, owner)),
                },
                None => KafkaTopicLookup::Absent { version },
            });
        }
        Ok(KafkaTopicLookup::NotServed)
    }

    /// Visits the KafkaTopics that are labeled for `cluster`, a page at a time. There are none if
    /// the CRD is not installed.
    pub async fn list(
        &self,
        client: &Client,
        namespace: &str,
        cluster: &str,
        mut visit: impl FnMut(&DynamicObject),
    ) -> Result<(), KafkaTopicError> {
        let failed = |reason| KafkaTopicError::SearchFailed {
            namespace: namespace.into(),
            reason,
        };
        for version in self.versions() {
            let api = api(client, namespace, version);
            let mut params = ListParams::default()
                .labels(&format!("{CLUSTER_LABEL}={cluster}"))
                .limit(PAGE_SIZE);
            loop {
                let page = match timeout(API_TIMEOUT, api.list(&params)).await {
                    Ok(Ok(page)) => page,
                    Ok(Err(kube::Error::Api(status))) if status.code == 404 => break,
                    Ok(Err(kube::Error::Api(status))) if status.is_forbidden() => {
                        return Err(KafkaTopicError::SearchForbidden {
                            namespace: namespace.into(),
                        });
                    }
                    Ok(Err(error)) => return Err(failed(error_message(error))),
                    Err(_) => return Err(failed(TIMEOUT_MESSAGE.into())),
                };
                page.items.iter().for_each(&mut visit);
                params.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
                if params.continue_token.is_none() {
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    /// Returns the API versions to try, starting with the one that was served last.
    fn versions(&self) -> [&'static str; 2] {
        let cached = *self.0.lock();
        let mut versions = strimzi::VERSIONS;
        versions.sort_by_key(|version| cached != Some(*version));
        versions
    }
}

const TIMEOUT_MESSAGE: &str = "the API server did not respond in time";

/// Applies the KafkaTopic. If another client created it since the lookup, the apply is undone and a
/// conflict is returned.
pub async fn apply(
    client: &Client,
    namespace: &str,
    desired: &DesiredKafkaTopic,
) -> Result<(), KafkaTopicError> {
    let written = write(client, namespace, desired, desired.manifest()).await?;
    if desired.uid.is_some() || !has_other_spec_managers(&written, &desired.owner) {
        return Ok(());
    }
    write(
        client,
        namespace,
        desired,
        desired.release_manifest(written.uid()),
    )
    .await?;
    Err(KafkaTopicError::Conflict {
        name: desired.name.clone(),
    })
}

/// Only updates are forced. A create must not take fields from a client that created the object
/// first.
async fn write(
    client: &Client,
    namespace: &str,
    desired: &DesiredKafkaTopic,
    manifest: Value,
) -> Result<DynamicObject, KafkaTopicError> {
    let params = PatchParams::apply(&field_manager(&desired.owner));
    let params = if desired.uid.is_some() {
        params.force()
    } else {
        params
    };
    let api = api(client, namespace, desired.version);
    let patch = Patch::Apply(manifest);
    let name = || desired.name.clone();
    match timeout(API_TIMEOUT, api.patch(&desired.name, &params, &patch)).await {
        Ok(Ok(written)) => Ok(written),
        Ok(Err(kube::Error::Api(status))) if status.is_conflict() => {
            Err(KafkaTopicError::Conflict { name: name() })
        }
        Ok(Err(kube::Error::Api(status))) if status.is_forbidden() => {
            Err(KafkaTopicError::Forbidden {
                verb: "write",
                name: name(),
                reason: status.message,
            })
        }
        Ok(Err(error)) if is_transient(&error) => Err(KafkaTopicError::Unavailable {
            name: name(),
            reason: error_message(error),
        }),
        Ok(Err(error)) => Err(KafkaTopicError::Rejected {
            name: name(),
            reason: error_message(error),
        }),
        Err(_) => Err(KafkaTopicError::Unavailable {
            name: name(),
            reason: TIMEOUT_MESSAGE.into(),
        }),
    }
}

/// Deletes the KafkaTopic with this UID. Succeeds if it was already deleted or recreated.
pub async fn delete(
    client: &Client,
    namespace: &str,
    version: &'static str,
    name: &str,
    uid: &str,
) -> Result<(), KafkaTopicError> {
    let preconditions = Preconditions {
        uid: Some(uid.into()),
        resource_version: None,
    };
    let params = DeleteParams {
        preconditions: Some(preconditions),
        ..DeleteParams::default()
    };
    match timeout(
        API_TIMEOUT,
        api(client, namespace, version).delete(name, &params),
    )
    .await
    {
        Ok(Ok(_)) => Ok(()),
        Ok(Err(kube::Error::Api(status))) if is_missing(&status) || status.is_conflict() => Ok(()),
        Ok(Err(kube::Error::Api(status))) if status.is_forbidden() => {
            Err(KafkaTopicError::Forbidden {
                verb: "delete",
                name: name.into(),
                reason: status.message,
            })
        }
        Ok(Err(error)) => Err(KafkaTopicError::DeleteFailed {
            name: name.into(),
            reason: error_message(error),
        }),
        Err(_) => Err(KafkaTopicError::DeleteFailed {
            name: name.into(),
            reason: TIMEOUT_MESSAGE.into(),
        }),
    }
}

fn api(client: &Client, namespace: &str, version: &str) -> Api<DynamicObject> {
    strimzi::api(client, namespace, version, KIND)
}

fn read_error(name: &str, error: kube::Error) -> KafkaTopicError {
    match error {
        kube::Error::Api(status) if status.is_forbidden() => KafkaTopicError::Forbidden {
            verb: "get",
            name: name.into(),
            reason: status.message,
        },
        error => KafkaTopicError::ReadFailed {
            name: name.into(),
            reason: error_message(error),
        },
    }
}

/// Returns whether a retry may succeed. Other 4xx codes reject the request itself.
fn is_transient(error: &kube::Error) -> bool {
    match error {
        // The codes cover credential rotation, a CRD being installed, timeouts, throttling and
        // server errors.
        kube::Error::Api(status) => matches!(status.code, 401 | 404 | 408 | 429 | 500..),
        _ => true,
    }
}

fn error_message(error: kube::Error) -> String {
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
    fn classifies_transient_errors() {
        let is_transient = |code| {
            is_transient(&kube::Error::Api(
                Status::failure("m", "r").with_code(code).boxed(),
            ))
        };
        assert!(
            [401, 404, 408, 429, 500, 503, 504]
                .into_iter()
                .all(is_transient)
        );
        assert!(![400, 403, 422].into_iter().any(is_transient));
    }
}
