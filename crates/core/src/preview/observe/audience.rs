//! Observes the groups that would receive a replay.

use super::{GroupInfo, ObservedApplication, application, dead_letter_topic_of, dormant, groups};
use crate::error::ScanError;
use crate::kafka::TopicPartition;
use crate::kafka::admin::GroupVisibility;
use crate::kafka::share_groups::Reader;
use crate::queue::Queue;
use crate::queue::scope::Scope;
use crate::queue::topics::{TopicInfo, look_up};
use std::collections::{BTreeMap, BTreeSet};

/// See the fields of [`super::PreviewObservation`].
pub struct Audience {
    pub readers: Vec<Reader>,
    pub dormant: BTreeSet<String>,
    pub groups: BTreeMap<String, GroupInfo>,
    pub group_visibility: GroupVisibility,
    pub dead_letter_topics: BTreeMap<String, TopicInfo>,
    pub application: Option<ObservedApplication>,
}

impl Audience {
    pub async fn observe(
        queue: &Queue,
        scope: &Scope<'_>,
        settling_group: Option<&str>,
        targets: &BTreeSet<String>,
        partitions: &BTreeSet<TopicPartition>,
    ) -> Result<Self, ScanError> {
        let admin = scope.admin;
        let readers = async {
            if targets.is_empty() {
                Ok(Vec::new())
            } else {
                admin.readers(targets).await
            }
        };
        let (readers, listed) = tokio::try_join!(readers, admin.groups())?;
        let committed = scope.committed.cloned().unwrap_or_default();
        let (groups, application, dormant, group_visibility) = tokio::try_join!(
            groups::observe(scope, settling_group, &listed, &readers, partitions),
            application::observe(queue, &committed, &readers, targets),
            async { Ok(dormant::find(admin, &readers, partitions).await?) },
            async { Ok(admin.group_visibility(&listed).await?) },
        )?;
        let names = groups
            .values()
            .filter_map(dead_letter_topic_of)
            .map(str::to_string)
            .collect();
        let dead_letter_topics = look_up(admin, &names).await?;
        Ok(Self {
            readers,
            dormant,
            groups,
            group_visibility,
            dead_letter_topics,
            application,
        })
    }
}
