//! Finds the KafkaTopic that manages a topic, whatever its name, in the queue's namespace or in the
//! Kafka cluster's.
//!
//! The API server cannot select KafkaTopics by topic, so they are listed. All queues share one
//! listing per namespace and cluster, which only maps topics to object names. The KafkaTopic itself
//! is always read with one GET.

use super::client::{KafkaTopicClient, KafkaTopicError, KafkaTopicLookup};
use super::kafka_topic::{KafkaTopic, OperatorStatus, belongs_to, name_for};
use crate::api::StrimziCluster;
use crate::connect::strimzi;
use kube::api::DynamicObject;
use kube::{Client, ResourceExt};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How long a listing is kept after its last use.
const UNUSED_TIMEOUT: Duration = Duration::from_hours(1);

/// What to search for, and on whose behalf.
pub struct KafkaTopicSearch<'a> {
    /// The namespace of the ShareGroupDLQ.
    pub namespace: &'a str,
    /// The UID of the ShareGroupDLQ.
    pub owner: &'a str,
    pub cluster: &'a StrimziCluster,
    pub topic: &'a str,
}

impl KafkaTopicSearch<'_> {
    fn cluster_namespace(&self) -> &str {
        self.cluster.namespace.as_deref().unwrap_or(self.namespace)
    }

    pub fn matches(&self, kafka_topic: &KafkaTopic) -> bool {
        kafka_topic.topic == self.topic && belongs_to(kafka_topic, self.cluster)
    }
}

pub struct SearchResult {
    /// The KafkaTopic of the topic, or else whatever has the name that Redrive would give it.
    pub lookup: Result<KafkaTopicLookup, KafkaTopicError>,
    /// Set if a namespace could not be searched, so that a KafkaTopic may have been missed.
    pub error: Option<KafkaTopicError>,
}

/// Clones share the listings.
#[derive(Clone, Default)]
pub struct KafkaTopicFinder {
    kafka_topics: KafkaTopicClient,
    listings: Arc<Mutex<HashMap<Scope, CachedListing>>>,
}

#[derive(Clone, PartialEq, Eq, Hash)]
struct Scope {
    namespace: String,
    cluster_namespace: String,
    cluster: String,
}

struct CachedListing {
    used_at: Instant,
    /// The lock is held while listing, so that concurrent searches share one request.
    listing: Arc<tokio::sync::Mutex<Listing>>,
}

#[derive(Default)]
struct Listing {
    started_at: Option<Instant>,
    /// The best candidate for each topic, from the last listing that succeeded.
    by_topic: HashMap<String, ListedKafkaTopic>,
    error: Option<KafkaTopicError>,
}

/// Of several KafkaTopics for one topic, the one that sorts first is the one that the Topic
/// Operator acts on.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct ListedKafkaTopic {
    is_unmanaged: bool,
    lost_conflict: bool,
    /// A KafkaTopic in a namespace that the Topic Operator does not watch never gets a status.
    lacks_status: bool,
    created_at: Option<i64>,
    namespace: String,
    name: String,
}

impl KafkaTopicFinder {
    /// Searches with listings that began at or after `not_before`. With `None`, a listing of any
    /// age will do.
    pub async fn find(
        &self,
        client: &Client,
        search: &KafkaTopicSearch<'_>,
        not_before: Option<Instant>,
    ) -> SearchResult {
        let started_at = Instant::now();
        let (mut candidate, mut error) = self.best_candidate(client, search, not_before).await;
        let mut lookup = self.read(client, search, candidate).await;
        if lookup
            .as_ref()
            .is_some_and(|lookup| is_outdated(search, lookup))
        {
            (candidate, error) = self.best_candidate(client, search, Some(started_at)).await;
            lookup = self.read(client, search, candidate).await;
        }
        let lookup = match lookup {
            Some(lookup) if !is_outdated(search, &lookup) => lookup,
            // A GET by name finds a KafkaTopic that Redrive created since the listing, and it works
            // without permission to list.
            _ => {
                self.kafka_topics
                    .get(
                        client,
                        search.namespace,
                        &name_for(search.topic),
                        search.owner,
                    )
                    .await
            }
        };
        SearchResult { lookup, error }
    }

    async fn read(
        &self,
        client: &Client,
        search: &KafkaTopicSearch<'_>,
        candidate: Option<ListedKafkaTopic>,
    ) -> Option<Result<KafkaTopicLookup, KafkaTopicError>> {
        let ListedKafkaTopic {
            namespace, name, ..
        } = candidate?;
        let lookup = self
            .kafka_topics
            .get(client, &namespace, &name, search.owner)
            .await;
        if namespace == search.namespace {
            return Some(lookup);
        }
        Some(match lookup {
            Ok(KafkaTopicLookup::Found { version, topic }) => Ok(KafkaTopicLookup::Found {
                version,
                topic: Box::new(topic.in_other_namespace(namespace)),
            }),
            Err(KafkaTopicError::Forbidden { .. }) => {
                Err(KafkaTopicError::SearchForbidden { namespace })
            }
            lookup => lookup,
        })
    }

    async fn best_candidate(
        &self,
        client: &Client,
        search: &KafkaTopicSearch<'_>,
        not_before: Option<Instant>,
    ) -> (Option<ListedKafkaTopic>, Option<KafkaTopicError>) {
        let mut namespaces = vec![search.namespace, search.cluster_namespace()];
        namespaces.dedup();
        let mut candidates = vec![];
        let mut error = None;
        for namespace in namespaces {
            let scope = Scope {
                namespace: namespace.into(),
                cluster_namespace: search.cluster_namespace().into(),
                cluster: search.cluster.name.clone(),
            };
            let listing = self.listing(&scope);
            let mut listing = listing.lock().await;
            if listing.started_at.is_none() || listing.started_at < not_before {
                self.refresh(client, &scope, &mut listing).await;
            }
            candidates.extend(listing.by_topic.get(search.topic).cloned());
            error = error.or_else(|| listing.error.clone());
        }
        (candidates.into_iter().min(), error)
    }

    fn listing(&self, scope: &Scope) -> Arc<tokio::sync::Mutex<Listing>> {
        let mut listings = self.listings.lock();
        if !listings.contains_key(scope) {
            listings.retain(|_, cached| cached.used_at.elapsed() < UNUSED_TIMEOUT);
        }
        let used_at = Instant::now();
        let cached = listings
            .entry(scope.clone())
            .or_insert_with(|| CachedListing {
                used_at,
                listing: Arc::default(),
            });
        cached.used_at = used_at;
        cached.listing.clone()
    }

    /// A failure is cached too, so that a missing permission does not cost a request per queue.
    async fn refresh(&self, client: &Client, scope: &Scope, listing: &mut Listing) {
        let started_at = Instant::now();
        match self.list(client, scope).await {
            Ok(by_topic) => {
                listing.by_topic = by_topic;
                listing.error = None;
            }
            Err(error) => {
                tracing::warn!(%error, "cannot search for KafkaTopics");
                listing.error = Some(error);
            }
        }
        listing.started_at = Some(started_at);
    }

    async fn list(
        &self,
        client: &Client,
        scope: &Scope,
    ) -> Result<HashMap<String, ListedKafkaTopic>, KafkaTopicError> {
        let Scope {
            namespace,
            cluster_namespace,
            cluster,
        } = scope;
        let mut by_topic = HashMap::new();
        let add = |object: &DynamicObject| add_candidate(&mut by_topic, object);
        self.kafka_topics
            .list(client, namespace, cluster, add)
            .await?;
        if namespace != cluster_namespace && !by_topic.is_empty() {
            // The label holds only the cluster's name. If this namespace has a Kafka of that name,
            // the KafkaTopics belong to it.
            let local = strimzi::find(client, namespace, cluster)
                .await
                .map_err(|error| KafkaTopicError::SearchFailed {
                    namespace: namespace.clone(),
                    reason: error.to_string(),
                })?;
            if local.is_some() {
                by_topic.clear();
            }
        }
        Ok(by_topic)
    }
}

/// Returns whether a listed KafkaTopic has since been deleted, or changed to another topic or
/// cluster.
fn is_outdated(
    search: &KafkaTopicSearch<'_>,
    lookup: &Result<KafkaTopicLookup, KafkaTopicError>,
) -> bool {
    match lookup {
        Ok(KafkaTopicLookup::Found { topic, .. }) => !search.matches(topic),
        Ok(KafkaTopicLookup::Absent { .. } | KafkaTopicLookup::NotServed) => true,
        Err(_) => false,
    }
}

fn add_candidate(by_topic: &mut HashMap<String, ListedKafkaTopic>, object: &DynamicObject) {
    let kafka_topic = KafkaTopic::read(object, "");
    let candidate = ListedKafkaTopic {
        is_unmanaged: !kafka_topic.is_managed,
        lost_conflict: matches!(&kafka_topic.status, OperatorStatus::NotReady { reason, .. } if reason == "ResourceConflict"),
        lacks_status: object.data["status"].is_null(),
        created_at: object
            .creation_timestamp()
            .map(|time| time.0.as_millisecond()),
        namespace: object.namespace().unwrap_or_default(),
        name: kafka_topic.name,
    };
    if by_topic
        .get(&kafka_topic.topic)
        .is_none_or(|best| candidate < *best)
    {
        by_topic.insert(kafka_topic.topic, candidate);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn kafka_topic(name: &str, second: u8) -> Value {
        json!({
            "metadata": {"name": name, "creationTimestamp": format!("1970-01-01T00:00:0{second}Z")},
            "spec": {"topicName": "dlq.orders"},
            "status": {"conditions": [{"type": "Ready", "status": "True"}]},
        })
    }

    fn chosen(objects: &[&Value]) -> Option<String> {
        let mut by_topic = HashMap::new();
        for object in objects {
            add_candidate(
                &mut by_topic,
                &serde_json::from_value((*object).clone()).expect("an object"),
            );
        }
        by_topic
            .remove("dlq.orders")
            .map(|candidate| candidate.name)
    }

    #[test]
    fn topic_name_takes_precedence_over_object_name() {
        assert_eq!(
            chosen(&[&kafka_topic("orders-dlq", 1)]).as_deref(),
            Some("orders-dlq")
        );
        let mut named = kafka_topic("dlq.orders", 1);
        named["spec"] = json!({});
        assert_eq!(chosen(&[&named]).as_deref(), Some("dlq.orders"));
        named["spec"] = json!({"topicName": "other"});
        assert_eq!(chosen(&[&named]), None);
    }

    #[test]
    fn effective_duplicate_is_chosen() {
        let effective = kafka_topic("effective", 2);
        let mut unmanaged = kafka_topic("a", 1);
        unmanaged["metadata"]["annotations"] = json!({"strimzi.io/managed": "false"});
        let mut conflicting = kafka_topic("a", 1);
        conflicting["status"]["conditions"] =
            json!([{"type": "Ready", "status": "False", "reason": "ResourceConflict"}]);
        let mut unwatched = kafka_topic("a", 1);
        unwatched["status"] = Value::Null;
        for other in [unmanaged, conflicting, unwatched, kafka_topic("a", 3)] {
            assert_eq!(
                chosen(&[&other, &effective]).as_deref(),
                Some("effective"),
                "{other}"
            );
            assert_eq!(
                chosen(&[&effective, &other]).as_deref(),
                Some("effective"),
                "{other}"
            );
        }
    }
}
