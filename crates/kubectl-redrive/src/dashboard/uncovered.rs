//! The start page's warning about share groups that have no queue.

use crate::api::{Cluster, QueueView, Uncovered};
use crate::failure::Failure;
use crate::views::yaml;

pub struct UncoveredSection {
    pub headline: String,
    pub groups: String,
    pub command: String,
    /// What `create --dry-run -o yaml` prints for the listed groups.
    pub manifests: String,
    pub is_partial: bool,
}

impl UncoveredSection {
    /// Returns a section for each Kafka cluster that has such groups.
    pub fn all(cluster: &Cluster, queues: &[QueueView]) -> Result<Vec<Self>, Failure> {
        let section = |groups: Uncovered<'_>| {
            let new_queues = groups.new_queues(queues);
            Ok(Self {
                headline: groups.headline(),
                groups: groups.list(),
                command: cluster.in_namespace(groups.like.namespace()).command(&groups.command()),
                manifests: yaml::documents(new_queues.iter().map(|queue| &queue.manifest))?,
                is_partial: new_queues.len() < groups.count,
            })
        };
        Uncovered::find(queues).into_iter().map(section).collect()
    }
}
