//! Reads the source topics and dead-letter topic of every share group in a cluster, for cycle
//! detection.

use crate::kafka::admin::{Admin, AdminError, Configs};
use crate::kafka::config;
use crate::kafka::share_groups::GroupKind;
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// The topics of one share group that has a dead-letter topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Route {
    pub group: String,
    /// The topics that its members read. A group without members cannot keep a cycle going, and
    /// fetching every group's offsets would overload the coordinators.
    pub reads: BTreeSet<String>,
    pub dead_letter_topic: String,
}

/// Where the share groups of a cluster send their dead letters.
pub struct DlqRoutes {
    /// The routes of the share groups that can be described.
    pub routes: Vec<Route>,
    /// The names of the share groups that have no dead-letter topic.
    pub without_dlq: BTreeSet<String>,
}

pub async fn read(
    admin: &Admin,
    groups: &HashMap<String, GroupKind>,
) -> Result<DlqRoutes, AdminError> {
    let share_groups = groups
        .iter()
        .filter(|(_, kind)| **kind == GroupKind::Share)
        .map(|(group, _)| group.clone());
    let configs = admin
        .group_configs_named(&share_groups.collect(), &[config::TOPIC_NAME])
        .await?;
    let without_dlq = configs.iter().filter(|(_, configs)| {
        configs
            .as_ref()
            .is_ok_and(|configs| dead_letter_topic_of(configs).is_none())
    });
    let without_dlq = without_dlq.map(|(group, _)| group.clone()).collect();
    let topic = |(group, configs): (String, Result<_, _>)| {
        Some((group, dead_letter_topic_of(&configs.ok()?)?))
    };
    let topics: BTreeMap<String, String> = configs.into_iter().filter_map(topic).collect();
    let mut reads = admin
        .share_group_topics(&topics.keys().cloned().collect())
        .await?;
    let route = |(group, dead_letter_topic): (String, String)| {
        let reads = reads.remove(&group)?;
        Some(Route {
            group,
            reads,
            dead_letter_topic,
        })
    };
    Ok(DlqRoutes {
        routes: topics.into_iter().filter_map(route).collect(),
        without_dlq,
    })
}

fn dead_letter_topic_of(configs: &Configs) -> Option<String> {
    configs
        .value(config::TOPIC_NAME)
        .filter(|topic| !topic.is_empty())
        .map(str::to_owned)
}
