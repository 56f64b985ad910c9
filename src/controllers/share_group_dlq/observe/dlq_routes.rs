//! Where the dead letters of every share group of a cluster go, and what those groups read: together they may go round.

use crate::kafka::admin::{Admin, AdminError, Configs};
use crate::kafka::config;
use crate::kafka::share_groups::GroupKind;
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// One share group whose dead letters are kept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Route {
    pub group: String,
    /// The topics its members read. Where it has none nothing goes round; and to ask all groups for their offsets is too much
    /// for their coordinators.
    pub reads: BTreeSet<String>,
    pub dead_letter_topic: String,
}

/// Of all share groups that may be described: their routes, and the names of those without a dead-letter topic.
pub async fn read(
    admin: &Admin,
    groups: &HashMap<String, GroupKind>,
) -> Result<(Vec<Route>, BTreeSet<String>), AdminError> {
    let share = groups.iter().filter(|(_, kind)| **kind == GroupKind::Share).map(|(group, _)| group.clone());
    let configs = admin.group_configs_named(&share.collect(), &[config::TOPIC_NAME]).await?;
    let without = configs.iter().filter(|(_, configs)| configs.as_ref().is_ok_and(|of| letters_to(of).is_none()));
    let without = without.map(|(group, _)| group.clone()).collect();
    let topic = |(group, configs): (String, Result<_, _>)| Some((group, letters_to(&configs.ok()?)?));
    let topics: BTreeMap<String, String> = configs.into_iter().filter_map(topic).collect();
    let mut reads = admin.share_group_topics(&topics.keys().cloned().collect()).await?;
    let route = |(group, dead_letter_topic): (String, String)| {
        let reads = reads.remove(&group)?;
        Some(Route { group, reads, dead_letter_topic })
    };
    Ok((topics.into_iter().filter_map(route).collect(), without))
}

fn letters_to(configs: &Configs) -> Option<String> {
    configs.value(config::TOPIC_NAME).filter(|topic| !topic.is_empty()).map(str::to_owned)
}
