//! Everything a preview is made from: the look at Kafka, without judgement. Nothing is changed, not even created.

mod dormant;
#[cfg(test)]
pub mod samples;

use crate::scan::classify::Past;
use crate::scan::scope::{ObserveError, Scope};
use crate::scan::topics::{Extent, TopicFacts, extents};

use crate::kafka::admin::{Admin, AdminError, Configs, Refusal, Topic, TopicLookup};
use crate::kafka::config;
use crate::kafka::share_groups::{GroupKind, Reader as GroupReader, ShareGroup};
use crate::kafka::{Span, TopicPartition};
use crate::ledger::{Histories, History, Ledger, LedgerSpec};
use crate::queue::internal_topics::{Obstacle, replay_obstacles};
use crate::queue::loss::{Brokers, Loss, broker_facts, losses_under};
use crate::scan::newer_records;
use crate::scan::result::Survey;
use crate::scan::scanner::Pass;
use crate::scan::select::Matcher;
use crate::scan::topics::look_up;
use jiff::{SignedDuration, SpanRelativeTo};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// What is so.
pub struct Observed {
    pub cluster_id: String,
    pub dead_letter_topic: Topic,
    /// As they were asked for, whatever retention has left of them.
    pub bounds: Vec<Span>,
    pub ledger: Option<Ledger>,
    pub history: Arc<History>,
    pub survey: Survey,
    /// Keys of selected messages that have newer records; none where that was too much to look for.
    pub newer_keys: Option<u64>,
    /// The topics that dead letters name, and the target.
    pub topics: BTreeMap<String, TopicFacts>,
    /// The groups that read the targets.
    pub readers: Vec<GroupReader>,
    /// Those of them that have read nothing for long.
    pub dormant: BTreeSet<String>,
    /// The failing group, with all that it reads: where else could its dead letters come from? And those that may settle.
    pub groups: BTreeMap<String, GroupFacts>,
    /// The topics where the groups' dead letters go.
    pub failure_topics: BTreeMap<String, TopicFacts>,
    /// Brokers on which a fenced producer could still write.
    pub unverifying_brokers: Vec<i32>,
    /// Topics that a replay needs, and that the cluster would not make.
    pub obstacles: Vec<Obstacle>,
}

/// A group that may settle messages.
#[derive(Default)]
pub struct GroupFacts {
    /// Absent: there is no group of that name yet.
    pub kind: Option<GroupKind>,
    pub configs: Configs,
    /// What makes brokers drop its dead letters.
    pub losses: Vec<Loss>,
    /// Of a share group that exists.
    pub share: Option<ShareGroup>,
    /// Where the group is in the partitions of the targets: start offset, or committed offset. Of the failing group in each
    /// partition it has a place in.
    pub offsets: BTreeMap<TopicPartition, Option<i64>>,
}

impl GroupFacts {
    /// Whether its progress is that of an ordinary consumer group: committed offsets.
    pub fn commits(&self) -> bool {
        matches!(self.kind, Some(GroupKind::Consumer | GroupKind::Classic))
    }

    /// Whether a share group reads a record of that age in a partition where it has no start offset yet.
    pub fn reaches_back(&self, age: SignedDuration) -> bool {
        let reset = self.configs.value(config::OFFSET_RESET).unwrap_or_default().trim();
        let span = reset.strip_prefix("by_duration:").and_then(|span| span.parse::<jiff::Span>().ok());
        let back = span.and_then(|span| span.to_duration(SpanRelativeTo::days_are_24_hours()).ok());
        reset == "earliest" || back.is_some_and(|back| back > age)
    }
}

/// Looks at everything. `new_ledger`: what would be made where there is none.
pub async fn look(
    at: &Scope<'_>,
    matcher: Matcher,
    histories: &Histories,
    new_ledger: &LedgerSpec,
) -> Result<Observed, ObserveError> {
    let admin = at.admin;
    let cluster = admin.cluster().await?;
    let dead_letter_topic = find_dead_letter_topic(at).await?;
    let ledger = Ledger::find(admin, at.ledger_topic).await?;
    let history = match &ledger {
        Some(ledger) => histories.read(ledger, admin, at.settings, dead_letter_topic.id).await?,
        None => Arc::default(),
    };
    let there = extents(admin, &dead_letter_topic).await?;
    let bounds = at.bounds.clone().unwrap_or_else(|| there.iter().map(span).collect());
    let known = at.sources.iter().map(|source| source.topic.clone()).chain(history.topics()).collect();
    let past = Past::new(at, &history, &admin.topic_ids(&known).await?);
    let mut pass = Pass::new(at, matcher, &past);
    if let Some(target) = at.target {
        pass.topics.extend(look_up(admin, &BTreeSet::from([target.to_string()])).await?);
    }
    pass.over(clip(&bounds, &there)).await?;
    let Pass { survey, topics, .. } = pass;
    let targets = targets(at, &survey);
    let newer_keys = newer_records::count(at.settings, &topics, &survey, &targets).await?;
    let readers = if targets.is_empty() { Vec::new() } else { admin.readers(&targets).await? };
    let partitions = partitions(&topics, &targets);
    let groups = groups(at, &readers, &partitions).await?;
    let failure_topics = groups.values().filter_map(dead_letter_topic_of).map(str::to_string).collect();
    Ok(Observed {
        cluster_id: cluster.id,
        dormant: dormant::find(admin, &readers, &partitions).await?,
        unverifying_brokers: find_unverifying(admin).await?,
        failure_topics: look_up(admin, &failure_topics).await?,
        obstacles: replay_obstacles(admin, new_ledger).await?,
        groups,
        dead_letter_topic,
        bounds,
        ledger,
        history,
        survey,
        newer_keys,
        topics,
        readers,
    })
}

/// Where a share group's dead letters go, if anywhere.
pub fn dead_letter_topic_of(group: &GroupFacts) -> Option<&str> {
    group.configs.value(config::TOPIC_NAME).filter(|name| !name.is_empty())
}

pub fn span((partition, extent): (&i32, &Extent)) -> Span {
    Span { partition: *partition, from: extent.start, until: extent.end }
}

/// What is left of the bounds: retention may have taken the beginning.
fn clip(bounds: &[Span], there: &BTreeMap<i32, Extent>) -> Vec<Span> {
    let clipped = bounds.iter().filter_map(|span| {
        let extent = there.get(&span.partition)?;
        Some(Span { from: span.from.max(extent.start), until: span.until.min(extent.end), ..*span })
    });
    clipped.filter(|span| span.from < span.until).collect()
}

pub async fn find_dead_letter_topic(at: &Scope<'_>) -> Result<Topic, ObserveError> {
    let topic = at.dead_letter_topic;
    match at.admin.topics(&BTreeSet::from([topic.to_string()])).await?.remove(topic) {
        Some(TopicLookup::Found(topic)) => Ok(topic),
        lookup => Err(ObserveError::FindDeadLetterTopic { topic: topic.into(), lookup }),
    }
}

fn readable(configs: BTreeMap<String, Result<Configs, Refusal>>) -> Result<BTreeMap<String, Configs>, ObserveError> {
    let readable = |(group, configs): (String, Result<Configs, Refusal>)| match configs {
        Ok(configs) => Ok((group, configs)),
        Err(refusal) => Err(ObserveError::ReadConfigs { group, refusal }),
    };
    configs.into_iter().map(readable).collect()
}

fn targets(at: &Scope<'_>, survey: &Survey) -> BTreeSet<String> {
    match at.target {
        Some(target) => BTreeSet::from([target.to_string()]),
        None => survey.letters.keys().map(|partition| partition.topic.clone()).collect(),
    }
}

fn partitions(topics: &BTreeMap<String, TopicFacts>, of: &BTreeSet<String>) -> BTreeSet<TopicPartition> {
    let found = of.iter().filter_map(|topic| topics.get(topic)?.found());
    let partitions =
        |topic: &Topic| topic.partitions.iter().map(|p| TopicPartition::new(&topic.name, p.id)).collect::<Vec<_>>();
    found.flat_map(partitions).collect()
}

/// The failing group and those that may settle messages: the one that is named, or else whoever reads another topic now. Of
/// the many others nothing more is asked: they are other people's.
async fn groups(
    at: &Scope<'_>,
    readers: &[GroupReader],
    partitions: &BTreeSet<TopicPartition>,
) -> Result<BTreeMap<String, GroupFacts>, ObserveError> {
    let admin = at.admin;
    let named = [Some(at.group), at.settling_group].into_iter().flatten().map(str::to_string);
    let live = readers.iter().filter(|reader| reader.members > 0 && at.target.is_some() && at.settling_group.is_none());
    let names: BTreeSet<String> = named.chain(live.map(|reader| reader.group.clone())).collect();
    let kinds: BTreeMap<String, GroupKind> = admin.groups().await?.into_iter().map(|one| (one.id, one.kind)).collect();
    let kind = |name: &String| kinds.get(name).copied();
    let share: BTreeSet<String> =
        names.iter().filter(|name| kind(name).is_none_or(|kind| kind == GroupKind::Share)).cloned().collect();
    let (mut described, configs) = tokio::try_join!(admin.share_groups(&share), admin.group_configs(&share))?;
    let mut configs = readable(configs)?;
    let brokers = broker_facts(admin).await?;
    let mut groups = BTreeMap::new();
    for name in names {
        let mut facts = GroupFacts { kind: kind(&name), ..GroupFacts::default() };
        if share.contains(&name) {
            facts.configs = configs.remove(&name).unwrap_or_default();
            facts.losses = losses(admin, &brokers, &name).await?;
            facts.share = described.remove(&name).flatten();
            let of = Some(partitions).filter(|_| name != at.group);
            let offsets = admin.share_group_offsets(&name, of).await?;
            facts.offsets = offsets.into_iter().map(|(partition, offset)| (partition, offset.start)).collect();
        } else if facts.commits() {
            let offsets = admin.consumer_group_offsets(&name).await?;
            facts.offsets = offsets.into_iter().map(|(partition, offset)| (partition, Some(offset))).collect();
        }
        groups.insert(name, facts);
    }
    Ok(groups)
}

async fn losses(admin: &Admin, brokers: &Brokers, group: &str) -> Result<Vec<Loss>, AdminError> {
    match losses_under(admin, brokers, group).await {
        // The plan sees that in the topic's own facts, and tells it where it matters.
        Err(error) if error.is_not_authorized() => Ok(Vec::new()),
        seen => seen,
    }
}

async fn find_unverifying(admin: &Admin) -> Result<Vec<i32>, AdminError> {
    const VERIFICATION: &str = "transaction.partition.verification.enable";
    let brokers = admin.broker_configs(&[VERIFICATION]).await?;
    Ok(brokers.into_iter().filter(|(_, configs)| !configs.is_true(VERIFICATION)).map(|(id, _)| id).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_the_bounds_what_retention_has_left_is_looked_at() {
        let extent = |start, end| Extent { start, end, stable: end };
        let there = BTreeMap::from([(0, extent(5, 100)), (1, extent(40, 40)), (2, extent(0, 8))]);
        let bounds = [(0, 0, 40), (1, 0, 40), (2, 0, 10), (3, 0, 10)];
        let bounds = bounds.map(|(partition, from, until)| Span { partition, from, until });
        let left: Vec<_> = clip(&bounds, &there).into_iter().map(|s| (s.partition, s.from, s.until)).collect();
        assert_eq!(left, [(0, 5, 40), (2, 0, 8)]);
    }
}
