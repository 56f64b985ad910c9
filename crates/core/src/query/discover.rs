//! The `discover` query: the groups of the queue's Kafka cluster, and what a queue for each would
//! have to declare.

mod history;
mod inference;
mod topics;

use super::error::QueryError;
use super::page::{Contents, Page, fit};
use crate::api::QueueKind;
use crate::api::dlq_query::{DiscoverAnswer, DiscoverQuestion, DiscoveredGroup, Recipient};
use crate::kafka::admin::{Admin, AdminError, required_acl};
use crate::kafka::config::{COPY_RECORD, TOPIC_NAME};
use crate::kafka::settings::Settings;
use crate::kafka::share_groups::{GroupKind, GroupListing};
use crate::queue::loss::{MIN_SHARE_VERSION, broker_settings, longest_prefix};
use crate::queue::related::TopicFinder;
use crate::typos::is_likely_typo;
use std::collections::BTreeSet;
use std::time::Duration;

/// Each group can take several requests, and a page must be read before the query times out.
const GROUPS_PER_PAGE: usize = 100;

pub async fn answer(
    admin: &Admin,
    settings: &Settings,
    finder: &TopicFinder,
    required_prefix: &str,
    request: &DiscoverQuestion,
    recipient: Option<&Recipient>,
) -> Result<Page, QueryError> {
    let (mut answer, remaining) = page(admin, settings, finder, required_prefix, request).await?;
    let mut groups = std::mem::take(&mut answer.groups);
    history::add(admin, &mut groups, request.group_id.is_some()).await?;
    fit(recipient, groups.len(), |rows| Page {
        contents: Contents::default(),
        answer: DiscoverAnswer {
            groups: groups[..rows].to_vec(),
            ..answer.clone()
        },
        cursor: (rows < groups.len() + remaining).then(|| groups[rows - 1].id.clone()),
        scanned: 0,
        remaining: 0,
    })
}

/// Describes the next groups without their histories, and returns how many follow them.
/// `required_prefix` applies if the brokers do not report their own prefix for dead-letter topics.
pub async fn page(
    admin: &Admin,
    settings: &Settings,
    finder: &TopicFinder,
    required_prefix: &str,
    request: &DiscoverQuestion,
) -> Result<(DiscoverAnswer, usize), AdminError> {
    let (cluster, listed, brokers) =
        tokio::try_join!(admin.cluster(), admin.groups(), broker_settings(admin))?;
    let mut groups = select(&listed, request);
    let total = groups.len();
    groups.truncate(GROUPS_PER_PAGE);
    let supports_share_group_dlq = cluster.max_share_version >= MIN_SHARE_VERSION;
    if supports_share_group_dlq {
        add_share_configs(admin, &mut groups).await?;
    }
    add_share_sources(admin, &mut groups).await?;
    let ids = listed.iter().map(|group| group.id.clone()).collect();
    let listing = finder.listing(settings, admin, Duration::ZERO).await?;
    Box::pin(topics::add(
        admin,
        settings,
        &listing,
        request.dead_letter_topic.as_deref(),
        &ids,
        &mut groups,
    ))
    .await?;

    let remaining = total - groups.len();
    let answer = DiscoverAnswer {
        cluster_id: cluster.id,
        supports_share_group_dlq,
        finds_originals: true,
        topic_name_prefix: longest_prefix(&brokers).unwrap_or(required_prefix).into(),
        groups,
    };
    Ok((answer, remaining))
}

/// Returns the named group, or else all groups after the cursor.
fn select(listed: &[GroupListing], request: &DiscoverQuestion) -> Vec<DiscoveredGroup> {
    let existing = |group: &GroupListing| {
        let kind = if group.kind == GroupKind::Share {
            QueueKind::ShareGroupDLQ
        } else {
            QueueKind::ConsumerGroupDLQ
        };
        DiscoveredGroup {
            id: group.id.clone(),
            kind: Some(kind),
            ..DiscoveredGroup::default()
        }
    };
    let Some(id) = &request.group_id else {
        let cursor = request.cursor.as_deref().unwrap_or_default();
        return listed
            .iter()
            .filter(|group| group.id.as_str() > cursor)
            .map(existing)
            .collect();
    };
    if let Some(group) = listed.iter().find(|group| group.id == *id) {
        return vec![existing(group)];
    }
    let similar = listed
        .iter()
        .map(|group| &group.id)
        .filter(|other| is_likely_typo(id, other));
    let similar = similar
        .min_by_key(|other| strsim::osa_distance(id, other))
        .cloned();
    vec![DiscoveredGroup {
        id: id.clone(),
        similar,
        ..DiscoveredGroup::default()
    }]
}

async fn add_share_configs(
    admin: &Admin,
    groups: &mut [DiscoveredGroup],
) -> Result<(), AdminError> {
    let may_be_share_group =
        |group: &DiscoveredGroup| group.kind != Some(QueueKind::ConsumerGroupDLQ);
    let ids: BTreeSet<_> = groups
        .iter()
        .filter(|group| may_be_share_group(group))
        .map(|group| group.id.clone())
        .collect();
    let mut configs = admin
        .group_configs_named(&ids, &[TOPIC_NAME, COPY_RECORD])
        .await?;
    for group in groups {
        match configs.remove(&group.id) {
            Some(Ok(configs)) => {
                group.configured_topic = configs
                    .value(TOPIC_NAME)
                    .filter(|name| !name.is_empty())
                    .map(str::to_owned);
                group.copy_records = configs.is_true(COPY_RECORD);
            }
            Some(Err(broker_error)) => {
                let acl = required_acl("DescribeConfigs", "group", &group.id);
                group.error = Some(
                    AdminError::rejected("read the group's configs", acl, broker_error).to_string(),
                );
            }
            None => {}
        }
        // Kafka omits a group that the user may not describe from its list. A live group must not
        // be taken for a new one.
        if group.kind.is_none() {
            match admin.share_group(&group.id).await {
                Err(error) if error.is_not_authorized() => group.error = Some(error.to_string()),
                described => group.kind = described?.map(|_| QueueKind::ShareGroupDLQ),
            }
        }
    }
    Ok(())
}

async fn add_share_sources(
    admin: &Admin,
    groups: &mut [DiscoveredGroup],
) -> Result<(), AdminError> {
    let share_groups = groups
        .iter()
        .filter(|group| group.kind == Some(QueueKind::ShareGroupDLQ));
    let ids = BTreeSet::from_iter(share_groups.map(|group| group.id.clone()));
    // The cluster may not have share groups at all.
    if ids.is_empty() {
        return Ok(());
    }

    let mut topics = admin.share_group_sources(&ids).await?;
    for group in groups {
        group
            .source_topics
            .extend(topics.remove(&group.id).unwrap_or_default());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selects_after_the_cursor_or_by_name() {
        let listed = ["billing", "orders", "orders-eu"].map(|id| GroupListing {
            id: id.into(),
            kind: GroupKind::Share,
        });
        let after = select(
            &listed,
            &DiscoverQuestion {
                cursor: Some("orders".into()),
                ..Default::default()
            },
        );
        assert_eq!(
            Vec::from_iter(after.iter().map(|group| group.id.as_str())),
            ["orders-eu"]
        );
        let mistyped = select(
            &listed,
            &DiscoverQuestion {
                group_id: Some("order".into()),
                ..Default::default()
            },
        );
        assert_eq!(
            (mistyped[0].kind, mistyped[0].similar.as_deref()),
            (None, Some("orders"))
        );
    }
}
