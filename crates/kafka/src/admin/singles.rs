//! What is asked about, or done to, a single topic or group: it goes in one call with what is asked of others meanwhile.

use futures::FutureExt;
use futures::future::BoxFuture;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use super::append::Append;
use super::configs::Resource;
use super::error::right_to;
use super::gather::{Gather, GatherChanges};
use super::offsets::Outcome;
use super::topics::Creations;
use super::{Admin, AdminError, ConfigChange, ConfigNames, Configs, NewTopic, OffsetSpec, Refusal, TopicLookup};
use crate::share_groups::Reader;
use crate::share_groups::group::ShareGroup;
use crate::{Isolation, TopicId, TopicPartition, config};

/// A partition without a leader is not waited for here: it would keep the others' answers waiting.
const ELECTION: Duration = Duration::from_secs(2);

const POLICY_VIOLATION: i16 = 44;

type Readable = Result<Configs, Refusal>;
type Positions = BTreeMap<TopicPartition, Outcome>;
type GatherPositions = Gather<(BTreeSet<TopicPartition>, OffsetSpec), Result<Positions, AdminError>>;

/// By the kind of question.
#[derive(Clone, Default)]
pub(super) struct Gathers {
    topics: Gather<String, Result<TopicLookup, AdminError>>,
    topic_configs: Gather<(String, ConfigNames), Result<Readable, AdminError>>,
    group_configs: Gather<(String, ConfigNames), Result<Readable, AdminError>>,
    groups: Gather<String, Result<Option<ShareGroup>, AdminError>>,
    ends: GatherPositions,
    searches: GatherPositions,
    creations: GatherChanges<NewTopic, Result<TopicId, AdminError>>,
    topic_changes: GatherChanges<Change, Result<(), AdminError>>,
    group_changes: GatherChanges<Change, Result<(), AdminError>>,
    group_trials: Gather<Change, Result<(), AdminError>>,
    deletions: GatherChanges<TopicId, Result<(), AdminError>>,
    appends: Gather<Append, Result<(), AdminError>>,
    targets: Gather<(), Result<Targets, AdminError>>,
    readers: Gather<BTreeSet<String>, Result<Vec<Reader>, AdminError>>,
}

/// By group, where its dead letters go.
pub type Targets = Arc<BTreeMap<String, Result<Option<String>, Refusal>>>;

/// Settings of one topic or group.
type Change = (String, Vec<ConfigChange>);

impl fmt::Debug for Gathers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Gathers")
    }
}

impl Admin {
    /// As [`Admin::topics`].
    pub async fn topic(&self, name: &str) -> Result<TopicLookup, AdminError> {
        let call = async |admin: Admin, names: Vec<String>| {
            let answers = admin.topics_each(&set(&names)).await;
            each(names, answers, |answers, name| answers.get(name).cloned().unwrap_or_else(|| Err(left_out(name))))
        };
        self.gathered(&self.gathers.topics, name.into(), call).await
    }

    /// As [`Admin::topic_configs`]. The answer may hold further ones.
    pub async fn topic_config(&self, topic: &str, names: ConfigNames) -> Result<Readable, AdminError> {
        let call = |admin: Admin, asked| admin.configs_each(Resource::Topic, asked);
        self.gathered(&self.gathers.topic_configs, (topic.into(), names), call).await
    }

    /// As [`Admin::group_configs`]. The answer may hold further ones.
    pub async fn group_config(&self, group: &str, names: ConfigNames) -> Result<Readable, AdminError> {
        let call = |admin: Admin, asked| admin.configs_each(Resource::Group, asked);
        self.gathered(&self.gathers.group_configs, (group.into(), names), call).await
    }

    /// Kafka takes each resource once in a call: with what all want to know of it.
    async fn configs_each(
        self,
        kind: Resource,
        asked: Vec<(String, ConfigNames)>,
    ) -> Vec<Result<Readable, AdminError>> {
        let mut together = BTreeMap::<String, ConfigNames>::new();
        for (name, names) in &asked {
            let all = match together.remove(name) {
                Some(others) => others.and(names.clone()),
                None => names.clone(),
            };
            together.insert(name.clone(), all);
        }
        let answers = self.describe_configs(kind, &together).await;
        let names = asked.into_iter().map(|(name, _)| name).collect();
        each(names, answers, |answers, name| answers.get(name).cloned().ok_or_else(|| left_out(name)))
    }

    /// As [`Admin::share_groups`].
    pub async fn share_group(&self, id: &str) -> Result<Option<ShareGroup>, AdminError> {
        let call = async |admin: Admin, ids: Vec<String>| {
            let answers = admin.share_groups_each(&set(&ids)).await;
            each(ids, answers, |answers, id| answers.get(id).cloned().unwrap_or_else(|| Err(left_out(id))))
        };
        self.gathered(&self.gathers.groups, id.into(), call).await
    }

    /// As [`Admin::positions`], of all records. For the ends of a log, a partition without a leader carries a refusal soon. A search by
    /// time can take a broker seconds, so it goes apart and has all the time of a call.
    pub async fn positions_of(&self, of: BTreeSet<TopicPartition>, spec: OffsetSpec) -> Result<Positions, AdminError> {
        let (gather, patience) = match spec {
            OffsetSpec::Earliest | OffsetSpec::Latest => (&self.gathers.ends, ELECTION.min(self.timeout)),
            OffsetSpec::AtTime(_) | OffsetSpec::Newest => (&self.gathers.searches, self.timeout),
        };
        self.gathered(gather, (of, spec), move |admin, asked| admin.with_timeout(patience).positions_each(asked)).await
    }

    async fn positions_each(
        self,
        asked: Vec<(BTreeSet<TopicPartition>, OffsetSpec)>,
    ) -> Vec<Result<Positions, AdminError>> {
        let mut by_spec = BTreeMap::<OffsetSpec, BTreeSet<TopicPartition>>::new();
        for (of, spec) in &asked {
            by_spec.entry(*spec).or_default().extend(of.iter().cloned());
        }
        let mut found = BTreeMap::new();
        for (spec, of) in by_spec {
            found.insert(spec, self.positions(&of, spec, Isolation::ReadUncommitted).await);
        }
        let answer = |(of, spec): (BTreeSet<TopicPartition>, OffsetSpec)| {
            let found = found.get(&spec).ok_or_else(|| left_out("offsets"))?.as_ref().map_err(Clone::clone)?;
            let own = |at: TopicPartition| found.get(&at).map(|outcome| (at.clone(), outcome.clone()));
            Ok(of.into_iter().filter_map(own).collect())
        };
        asked.into_iter().map(answer).collect()
    }

    /// As [`Admin::create_topics`].
    pub async fn create_topic(&self, new: &NewTopic) -> Result<TopicId, AdminError> {
        self.gathered(&self.gathers.creations, new.clone(), |admin, asked| admin.create_each(asked)).await
    }

    /// Kafka refuses a call for more than 10,000 partitions together, however few each topic has.
    fn create_apart(&self, mut new: BTreeMap<String, NewTopic>) -> BoxFuture<'_, Creations> {
        async move {
            let made = self.create_topics(&new).await;
            let refusal =
                |made: &Result<TopicId, AdminError>| made.as_ref().err()?.refusal().map(|refusal| refusal.code);
            let are_too_many = new.len() > 1 && made.values().all(|one| refusal(one) == Some(POLICY_VIOLATION));
            let Some(half) = new.keys().nth(new.len() / 2).cloned().filter(|_| are_too_many) else { return made };
            let others = new.split_off(&half);
            let mut made = self.create_apart(new).await;
            made.extend(self.create_apart(others).await);
            made
        }
        .boxed()
    }

    /// Of several of one name the first is made, and the others hear that it exists, or why it does not.
    async fn create_each(self, asked: Vec<NewTopic>) -> Vec<Result<TopicId, AdminError>> {
        let mut new = BTreeMap::new();
        for topic in &asked {
            new.entry(topic.name.clone()).or_insert_with(|| topic.clone());
        }
        let mut made = self.create_apart(new).await;
        let answer = |topic: NewTopic| match made.remove(&topic.name) {
            Some(Ok(id)) => Ok(id),
            Some(Err(error)) => {
                made.insert(topic.name, Err(error.clone()));
                Err(error)
            }
            None => Err(AdminError::TopicExists { topic: topic.name }),
        };
        asked.into_iter().map(answer).collect()
    }

    /// Deletes the topic with that id: one made anew under its name stays. Fails with an error that [`AdminError::is_unknown`] where there
    /// is none.
    pub async fn delete_topic_of(&self, id: TopicId) -> Result<(), AdminError> {
        self.gathered(&self.gathers.deletions, id, |admin, ids| admin.delete_each(ids)).await
    }

    /// Where the dead letters go of each group that has settings, whether anybody has joined it or not. As it is after the
    /// question, however many ask at once.
    pub async fn dead_letter_topics(&self) -> Result<Targets, AdminError> {
        let call = async |admin: Admin, asked: Vec<()>| {
            let targets = admin.find_dead_letter_topics().await.map(Arc::new);
            asked.iter().map(|()| targets.clone()).collect()
        };
        self.gathered(&self.gathers.targets, (), call).await
    }

    /// The groups of any kind that have offsets in one of the topics, or members that read it; also groups that are empty
    /// now. Groups the principal may not describe are not seen. Of streams groups the offsets are seen, not the members, and so
    /// of groups with a member that reads a topic the principal may not describe.
    pub async fn readers(&self, topics: &BTreeSet<String>) -> Result<Vec<Reader>, AdminError> {
        let call = async |admin: Admin, asked: Vec<BTreeSet<String>>| match admin.readers_of_each(&asked).await {
            Ok(readers) => readers.into_iter().map(Ok).collect(),
            Err(error) => vec![Err(error); asked.len()],
        };
        self.gathered(&self.gathers.readers, topics.clone(), call).await
    }

    async fn find_dead_letter_topics(&self) -> Result<BTreeMap<String, Result<Option<String>, Refusal>>, AdminError> {
        let groups = self.configured_groups().await?;
        let configs = self.group_configs_named(&groups, &[config::TOPIC_NAME]).await?;
        let target = |configs: Configs| configs.value(config::TOPIC_NAME).map(str::to_owned);
        Ok(configs.into_iter().map(|(group, configs)| (group, configs.map(target))).collect())
    }

    /// Changes some settings of a topic. A broker asked right afterwards may answer the old value once.
    pub async fn alter_topic_config(&self, topic: &str, changes: &[ConfigChange]) -> Result<(), AdminError> {
        self.alter(Resource::Topic, &self.gathers.topic_changes, topic, changes, false).await
    }

    /// As [`Self::alter_topic_config`], for a group; it need not exist.
    pub async fn alter_group_config(&self, group: &str, changes: &[ConfigChange]) -> Result<(), AdminError> {
        self.alter(Resource::Group, &self.gathers.group_changes, group, changes, false).await
    }

    /// What [`Self::alter_group_config`] would be refused with. Nothing is changed.
    pub async fn try_group_config(&self, group: &str, changes: &[ConfigChange]) -> Result<Option<Refusal>, AdminError> {
        verdict(self.alter(Resource::Group, &self.gathers.group_trials, group, changes, true).await)
    }

    /// Appends a record; all replicas in sync have it then. Where an answer was lost it may be there twice.
    pub async fn append(&self, record: Append) -> Result<(), AdminError> {
        self.gathered(&self.gathers.appends, record, |admin, records| admin.append_each(records)).await
    }

    async fn alter<const CHANGES: bool>(
        &self,
        kind: Resource,
        gather: &Gather<Change, Result<(), AdminError>, CHANGES>,
        name: &str,
        changes: &[ConfigChange],
        only_try: bool,
    ) -> Result<(), AdminError> {
        if changes.is_empty() {
            return Ok(());
        }
        let question = (name.into(), changes.to_vec());
        self.gathered(gather, question, move |admin, asked| admin.alter_each(kind, asked, only_try)).await
    }

    /// The answer that a call for all who ask at this time has for `question`.
    async fn gathered<Q, A, F, const CHANGES: bool>(
        &self,
        gather: &Gather<Q, Result<A, AdminError>, CHANGES>,
        question: Q,
        call: impl Fn(Admin, Vec<Q>) -> F + Send + Sync + 'static,
    ) -> Result<A, AdminError>
    where
        Q: Send + 'static,
        A: Send + 'static,
        F: Future<Output = Vec<Result<A, AdminError>>> + Send + 'static,
    {
        let admin = self.clone();
        let call = move |asked| call(admin.clone(), asked).boxed();
        gather.ask(question, call).await.unwrap_or_else(|| Err(left_out("what was asked")))
    }

    /// Kafka takes each name once in a call: what comes for a name again goes in a further one.
    async fn alter_each(self, kind: Resource, asked: Vec<Change>, only_try: bool) -> Vec<Result<(), AdminError>> {
        let mut answers: Vec<Option<Result<(), AdminError>>> = vec![None; asked.len()];
        while answers.iter().any(Option::is_none) {
            let mut places = BTreeMap::new();
            for (place, (name, _)) in asked.iter().enumerate().filter(|(place, _)| answers[*place].is_none()) {
                places.entry(name.clone()).or_insert(place);
            }
            let changes = places.iter().map(|(name, place)| (name.clone(), asked[*place].1.clone())).collect();
            let outcome = self.alter_configs(kind, &changes, only_try).await;
            for (name, place) in places {
                let action = || format!("change settings of {} {name}", kind.word());
                answers[place] = Some(match &outcome {
                    Ok(results) => match results.get(&name) {
                        Some(result) => {
                            let right = || right_to("AlterConfigs", kind.word(), &name);
                            result.clone().map_err(|refusal| AdminError::refused(action(), right(), refusal))
                        }
                        None => Err(AdminError::LeftOut { action: action(), what: name.clone() }),
                    },
                    Err(error) => Err(error.clone()),
                });
            }
        }
        answers.into_iter().flatten().collect()
    }
}

/// What a trial says of the change. That Kafka can take none at present says nothing of it.
fn verdict(tried: Result<(), AdminError>) -> Result<Option<Refusal>, AdminError> {
    match tried {
        Ok(()) => Ok(None),
        Err(error) => match error.refusal() {
            Some(refusal) if !refusal.is_passing() => Ok(Some(refusal.clone())),
            _ => Err(error),
        },
    }
}

fn set(names: &[String]) -> BTreeSet<String> {
    names.iter().cloned().collect()
}

/// The answer for each name; where the call failed, that it did.
fn each<B, A>(
    names: Vec<String>,
    answers: Result<B, AdminError>,
    take: impl Fn(&B, &str) -> Result<A, AdminError>,
) -> Vec<Result<A, AdminError>> {
    let of = |name: String| answers.as_ref().map_err(Clone::clone).and_then(|answers| take(answers, &name));
    names.into_iter().map(of).collect()
}

fn left_out(what: &str) -> AdminError {
    AdminError::LeftOut { action: "a call for many".into(), what: what.into() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_refusal_that_lasts_is_a_verdict_on_the_change() {
        let tried = |code| verdict(Err(AdminError::refused("change settings", "it", Refusal::new(code, None))));
        for (code, name) in [(40, "INVALID_CONFIG"), (30, "GROUP_AUTHORIZATION_FAILED")] {
            assert_eq!(tried(code).unwrap().unwrap().name(), name);
        }
        for (code, name) in [(7, "REQUEST_TIMED_OUT"), (41, "NOT_CONTROLLER")] {
            assert!(tried(code).unwrap_err().to_string().contains(name));
        }
        assert_eq!(verdict(Ok(())).unwrap(), None);
    }
}
