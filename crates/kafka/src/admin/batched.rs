//! Calls for a single topic or group. Concurrent calls of the same kind are batched into one bulk
//! request.

use futures::FutureExt;
use futures::future::BoxFuture;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use super::append::Append;
use super::batcher::{Batcher, MutationBatcher};
use super::configs::ConfigsResult;
use super::configs::Resource;
use super::error::required_acl;
use super::offsets::PositionResult;
use super::share_groups::{Reader, ShareGroup};
use super::topics::Creations;
use super::{
    Admin, AdminError, BrokerError, ConfigChange, ConfigNames, Configs, NewTopic, OffsetSpec,
    TopicLookup,
};
use crate::{Isolation, TopicId, TopicPartition, config};

/// The wait for a leaderless partition is short, because it delays all other results in the batch.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(2);

const POLICY_VIOLATION: i16 = 44;

type Positions = BTreeMap<TopicPartition, PositionResult>;
type PositionsBatcher =
    Batcher<(BTreeSet<TopicPartition>, OffsetSpec), Result<Positions, AdminError>>;

/// One batcher for each kind of request.
#[derive(Clone, Default)]
pub(super) struct Batchers {
    topics: Batcher<String, Result<TopicLookup, AdminError>>,
    topic_configs: Batcher<(String, ConfigNames), Result<ConfigsResult, AdminError>>,
    group_configs: Batcher<(String, ConfigNames), Result<ConfigsResult, AdminError>>,
    groups: Batcher<String, Result<Option<ShareGroup>, AdminError>>,
    committed: Batcher<String, Result<BTreeMap<TopicPartition, i64>, AdminError>>,
    log_bounds: PositionsBatcher,
    offset_searches: PositionsBatcher,
    creations: MutationBatcher<NewTopic, Result<TopicId, AdminError>>,
    topic_changes: MutationBatcher<AlterRequest, Result<(), AdminError>>,
    group_changes: MutationBatcher<AlterRequest, Result<(), AdminError>>,
    group_dry_runs: Batcher<AlterRequest, Result<(), AdminError>>,
    deletions: MutationBatcher<TopicId, Result<(), AdminError>>,
    appends: Batcher<Append, Result<(), AdminError>>,
    dead_letter_topics: Batcher<(), Result<DeadLetterTopics, AdminError>>,
    readers: Batcher<BTreeSet<String>, Result<Vec<Reader>, AdminError>>,
}

/// The dead-letter topic of each group.
pub type DeadLetterTopics = Arc<BTreeMap<String, Result<Option<String>, BrokerError>>>;

/// Changes to the configs of one topic or group.
struct AlterRequest {
    name: String,
    changes: Vec<ConfigChange>,
}

impl fmt::Debug for Batchers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Batchers")
    }
}

impl Admin {
    /// The batched form of [`Admin::topics`].
    pub async fn topic(&self, name: &str) -> Result<TopicLookup, AdminError> {
        let call = async |admin: Admin, names: Vec<String>| {
            let results = admin.topic_results(&to_set(&names)).await;
            split_results(names, results, |results, name| {
                results
                    .get(name)
                    .cloned()
                    .unwrap_or_else(|| Err(omitted(name)))
            })
        };
        self.batched(&self.batchers.topics, name.into(), call).await
    }

    /// The batched form of [`Admin::topic_configs`]. The result may contain more configs than
    /// requested.
    pub async fn topic_config(
        &self,
        topic: &str,
        names: ConfigNames,
    ) -> Result<ConfigsResult, AdminError> {
        let call = |admin: Admin, requests| admin.bulk_configs(Resource::Topic, requests);
        self.batched(&self.batchers.topic_configs, (topic.into(), names), call)
            .await
    }

    /// The batched form of [`Admin::group_configs`]. The result may contain more configs than
    /// requested.
    pub async fn group_config(
        &self,
        group: &str,
        names: ConfigNames,
    ) -> Result<ConfigsResult, AdminError> {
        let call = |admin: Admin, requests| admin.bulk_configs(Resource::Group, requests);
        self.batched(&self.batchers.group_configs, (group.into(), names), call)
            .await
    }

    /// Kafka accepts each resource only once per request, so this merges the config names that
    /// callers want for it.
    async fn bulk_configs(
        self,
        kind: Resource,
        requests: Vec<(String, ConfigNames)>,
    ) -> Vec<Result<ConfigsResult, AdminError>> {
        let mut merged = BTreeMap::<String, ConfigNames>::new();
        for (name, names) in &requests {
            let all = match merged.remove(name) {
                Some(earlier_names) => earlier_names.union(names.clone()),
                None => names.clone(),
            };
            merged.insert(name.clone(), all);
        }
        let results = self.describe_configs(kind, &merged).await;
        let names = requests.into_iter().map(|(name, _)| name).collect();
        split_results(names, results, |results, name| {
            results.get(name).cloned().ok_or_else(|| omitted(name))
        })
    }

    /// The batched form of [`Admin::share_groups`].
    pub async fn share_group(&self, id: &str) -> Result<Option<ShareGroup>, AdminError> {
        let call = async |admin: Admin, ids: Vec<String>| {
            let results = admin.share_group_results(&to_set(&ids)).await;
            split_results(ids, results, |results, id| {
                results.get(id).cloned().unwrap_or_else(|| Err(omitted(id)))
            })
        };
        self.batched(&self.batchers.groups, id.into(), call).await
    }

    /// The batched form of [`Admin::consumer_group_offsets`].
    pub async fn batched_committed_offsets(
        &self,
        id: &str,
    ) -> Result<BTreeMap<TopicPartition, i64>, AdminError> {
        let call = async |admin: Admin, ids: Vec<String>| {
            let results = admin.consumer_groups_offsets(&to_set(&ids)).await;
            split_results(ids, results, |results, id| {
                results
                    .get(id)
                    .cloned()
                    .unwrap_or_else(|| Ok(BTreeMap::new()))
            })
        };
        self.batched(&self.batchers.committed, id.into(), call)
            .await
    }

    /// The batched form of [`Admin::positions`], including uncommitted records. Log start and end
    /// lookups fail quickly for a leaderless partition. Searches by time can take seconds, so they
    /// are batched separately and get the full timeout.
    pub async fn batched_positions(
        &self,
        partitions: BTreeSet<TopicPartition>,
        spec: OffsetSpec,
    ) -> Result<Positions, AdminError> {
        let (batcher, timeout) = match spec {
            OffsetSpec::Earliest | OffsetSpec::Latest => (
                &self.batchers.log_bounds,
                ELECTION_TIMEOUT.min(self.timeout),
            ),
            OffsetSpec::AtTime(_) | OffsetSpec::Newest => {
                (&self.batchers.offset_searches, self.timeout)
            }
        };
        self.batched(batcher, (partitions, spec), move |admin, requests| {
            admin.with_retry_time(timeout).bulk_positions(requests)
        })
        .await
    }

    async fn bulk_positions(
        self,
        requests: Vec<(BTreeSet<TopicPartition>, OffsetSpec)>,
    ) -> Vec<Result<Positions, AdminError>> {
        let mut by_spec = BTreeMap::<OffsetSpec, BTreeSet<TopicPartition>>::new();
        for (partitions, spec) in &requests {
            by_spec
                .entry(*spec)
                .or_default()
                .extend(partitions.iter().cloned());
        }
        let mut positions = BTreeMap::new();
        for (spec, partitions) in by_spec {
            positions.insert(
                spec,
                self.positions(&partitions, spec, Isolation::ReadUncommitted)
                    .await,
            );
        }
        let result = |(partitions, spec): (BTreeSet<TopicPartition>, OffsetSpec)| {
            let positions = positions
                .get(&spec)
                .ok_or_else(|| omitted("offsets"))?
                .as_ref()
                .map_err(Clone::clone)?;
            let select = |tp: TopicPartition| {
                positions
                    .get(&tp)
                    .map(|outcome| (tp.clone(), outcome.clone()))
            };
            Ok(partitions.into_iter().filter_map(select).collect())
        };
        requests.into_iter().map(result).collect()
    }

    /// The batched form of [`Admin::create_topics`].
    pub async fn create_topic(&self, new: &NewTopic) -> Result<TopicId, AdminError> {
        self.batched(&self.batchers.creations, new.clone(), |admin, requests| {
            admin.bulk_create(requests)
        })
        .await
    }

    /// Splits the request in half if Kafka rejects it as a whole, which it does above 10,000
    /// partitions in total.
    fn create_in_halves(&self, mut new: BTreeMap<String, NewTopic>) -> BoxFuture<'_, Creations> {
        async move {
            let created = self.create_topics(&new).await;
            let error_code = |result: &Result<TopicId, AdminError>| {
                result
                    .as_ref()
                    .err()?
                    .broker_error()
                    .map(|error| error.code)
            };
            let is_too_large = new.len() > 1
                && created
                    .values()
                    .all(|result| error_code(result) == Some(POLICY_VIOLATION));
            if !is_too_large {
                return created;
            }
            let Some(middle) = new.keys().nth(new.len() / 2).cloned() else {
                return created;
            };
            let second_half = new.split_off(&middle);
            let mut created = self.create_in_halves(new).await;
            created.extend(self.create_in_halves(second_half).await);
            created
        }
        .boxed()
    }

    /// If several callers request the same name, the first creates the topic. The others get
    /// `TopicExists` or the first one's error.
    async fn bulk_create(self, requests: Vec<NewTopic>) -> Vec<Result<TopicId, AdminError>> {
        let mut new = BTreeMap::new();
        for topic in &requests {
            new.entry(topic.name.clone())
                .or_insert_with(|| topic.clone());
        }
        let mut created = self.create_in_halves(new).await;
        let result = |topic: NewTopic| match created.remove(&topic.name) {
            Some(Ok(id)) => Ok(id),
            Some(Err(error)) => {
                created.insert(topic.name, Err(error.clone()));
                Err(error)
            }
            None => Err(AdminError::TopicExists { topic: topic.name }),
        };
        requests.into_iter().map(result).collect()
    }

    /// Deletes a topic by ID, so that a recreated topic with the same name is safe. If the topic
    /// does not exist, the error satisfies [`AdminError::is_unknown`].
    pub async fn delete_topic_by_id(&self, id: TopicId) -> Result<(), AdminError> {
        self.batched(&self.batchers.deletions, id, |admin, ids| {
            admin.bulk_delete(ids)
        })
        .await
    }

    /// Returns the dead-letter topic of every group that has configs, even if it never had members.
    /// Concurrent callers share a request, but the result is never older than the call.
    pub async fn dead_letter_topics(&self) -> Result<DeadLetterTopics, AdminError> {
        let call = async |admin: Admin, requests: Vec<()>| {
            let dead_letter_topics = admin.find_dead_letter_topics().await.map(Arc::new);
            requests
                .iter()
                .map(|()| dead_letter_topics.clone())
                .collect()
        };
        self.batched(&self.batchers.dead_letter_topics, (), call)
            .await
    }

    /// Returns the groups of any kind, including empty ones, that have offsets in or members
    /// reading one of the topics. Groups that the principal may not describe are omitted. Only
    /// offsets, not members, are visible for groups with a member that reads a topic the
    /// principal may not describe.
    pub async fn readers(&self, topics: &BTreeSet<String>) -> Result<Vec<Reader>, AdminError> {
        let call = async |admin: Admin, requests: Vec<BTreeSet<String>>| match admin
            .bulk_readers(&requests)
            .await
        {
            Ok(readers) => readers.into_iter().map(Ok).collect(),
            Err(error) => vec![Err(error); requests.len()],
        };
        self.batched(&self.batchers.readers, topics.clone(), call)
            .await
    }

    async fn find_dead_letter_topics(
        &self,
    ) -> Result<BTreeMap<String, Result<Option<String>, BrokerError>>, AdminError> {
        let groups = self.configured_groups().await?;
        let configs = self
            .group_configs_named(&groups, &[config::TOPIC_NAME])
            .await?;
        let target = |configs: Configs| configs.value(config::TOPIC_NAME).map(str::to_owned);
        Ok(configs
            .into_iter()
            .map(|(group, configs)| (group, configs.map(target)))
            .collect())
    }

    /// Changes some configs of a topic. A read immediately afterward may still return the old
    /// value.
    pub async fn alter_topic_config(
        &self,
        topic: &str,
        changes: &[ConfigChange],
    ) -> Result<(), AdminError> {
        self.alter(
            Resource::Topic,
            &self.batchers.topic_changes,
            topic,
            changes,
            false,
        )
        .await
    }

    /// Like [`Self::alter_topic_config`], for a group. The group need not exist.
    pub async fn alter_group_config(
        &self,
        group: &str,
        changes: &[ConfigChange],
    ) -> Result<(), AdminError> {
        self.alter(
            Resource::Group,
            &self.batchers.group_changes,
            group,
            changes,
            false,
        )
        .await
    }

    /// Validates the changes without applying them, and returns the error that
    /// [`Self::alter_group_config`] would get.
    pub async fn validate_group_config(
        &self,
        group: &str,
        changes: &[ConfigChange],
    ) -> Result<Option<BrokerError>, AdminError> {
        dry_run_result(
            self.alter(
                Resource::Group,
                &self.batchers.group_dry_runs,
                group,
                changes,
                true,
            )
            .await,
        )
    }

    /// Appends a record with `acks=all`. A lost response may cause a duplicate.
    pub async fn append(&self, record: Append) -> Result<(), AdminError> {
        self.batched(&self.batchers.appends, record, |admin, records| {
            admin.bulk_append(records)
        })
        .await
    }

    async fn alter<const MUTATES: bool>(
        &self,
        kind: Resource,
        batcher: &Batcher<AlterRequest, Result<(), AdminError>, MUTATES>,
        name: &str,
        changes: &[ConfigChange],
        validate_only: bool,
    ) -> Result<(), AdminError> {
        if changes.is_empty() {
            return Ok(());
        }
        let request = AlterRequest {
            name: name.into(),
            changes: changes.to_vec(),
        };
        self.batched(batcher, request, move |admin, requests| {
            admin.bulk_alter(kind, requests, validate_only)
        })
        .await
    }

    /// Submits `request` to the next batch and returns its result.
    async fn batched<Q, A, F, const MUTATES: bool>(
        &self,
        batcher: &Batcher<Q, Result<A, AdminError>, MUTATES>,
        request: Q,
        call: impl Fn(Admin, Vec<Q>) -> F + Send + Sync + 'static,
    ) -> Result<A, AdminError>
    where
        Q: Send + 'static,
        A: Send + 'static,
        F: Future<Output = Vec<Result<A, AdminError>>> + Send + 'static,
    {
        let admin = self.clone();
        let call = move |requests| call(admin.clone(), requests).boxed();
        batcher
            .submit(request, call)
            .await
            .unwrap_or_else(|| Err(omitted("the requested item")))
    }

    /// Kafka accepts each name only once per request, so repeated names go in follow-up requests.
    async fn bulk_alter(
        self,
        kind: Resource,
        requests: Vec<AlterRequest>,
        validate_only: bool,
    ) -> Vec<Result<(), AdminError>> {
        let mut results: Vec<Option<Result<(), AdminError>>> = vec![None; requests.len()];
        while results.iter().any(Option::is_none) {
            let mut indexes = BTreeMap::new();
            for (index, request) in requests
                .iter()
                .enumerate()
                .filter(|(index, _)| results[*index].is_none())
            {
                indexes.entry(request.name.clone()).or_insert(index);
            }
            let changes = indexes
                .iter()
                .map(|(name, index)| (name.clone(), requests[*index].changes.clone()))
                .collect();
            let outcome = self.alter_configs(kind, &changes, validate_only).await;
            for (name, index) in indexes {
                let action = || format!("change the configs of {} {name}", kind.label());
                results[index] = Some(match &outcome {
                    Ok(results) => match results.get(&name) {
                        Some(result) => {
                            let acl = || required_acl("AlterConfigs", kind.label(), &name);
                            result.clone().map_err(|broker_error| {
                                AdminError::rejected(action(), acl(), broker_error)
                            })
                        }
                        None => Err(AdminError::IncompleteResponse {
                            action: action(),
                            what: name.clone(),
                        }),
                    },
                    Err(error) => Err(error.clone()),
                });
            }
        }
        results.into_iter().flatten().collect()
    }
}

/// Interprets a dry run. A retriable error says nothing about the change, so it is returned as a
/// failure of the dry run.
fn dry_run_result(result: Result<(), AdminError>) -> Result<Option<BrokerError>, AdminError> {
    match result {
        Ok(()) => Ok(None),
        Err(error) => match error.broker_error() {
            Some(broker_error) if !broker_error.is_retriable() => Ok(Some(broker_error.clone())),
            _ => Err(error),
        },
    }
}

fn to_set(names: &[String]) -> BTreeSet<String> {
    names.iter().cloned().collect()
}

/// Extracts each name's result from a bulk result. If the bulk request failed, every name gets its
/// error.
fn split_results<B, A>(
    names: Vec<String>,
    results: Result<B, AdminError>,
    take: impl Fn(&B, &str) -> Result<A, AdminError>,
) -> Vec<Result<A, AdminError>> {
    let result = |name: String| {
        results
            .as_ref()
            .map_err(Clone::clone)
            .and_then(|results| take(results, &name))
    };
    names.into_iter().map(result).collect()
}

fn omitted(what: &str) -> AdminError {
    AdminError::IncompleteResponse {
        action: "a bulk request".into(),
        what: what.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dry_run_ignores_retriable_errors() {
        let dry_run = |code| {
            dry_run_result(Err(AdminError::rejected(
                "change settings",
                "it",
                BrokerError::new(code, None),
            )))
        };
        for (code, name) in [(40, "INVALID_CONFIG"), (30, "GROUP_AUTHORIZATION_FAILED")] {
            assert_eq!(dry_run(code).unwrap().unwrap().name(), name);
        }
        for (code, name) in [(7, "REQUEST_TIMED_OUT"), (41, "NOT_CONTROLLER")] {
            assert!(dry_run(code).unwrap_err().to_string().contains(name));
        }
        assert_eq!(dry_run_result(Ok(())).unwrap(), None);
    }
}
