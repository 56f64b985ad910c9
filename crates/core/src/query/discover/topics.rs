//! Finds the dead-letter topics of consumer groups, and detects their formats.

use crate::api::dlq_query::{DiscoveredGroup, DiscoveredTopic, TopicContent};
use crate::api::{ConsumerGroupDLQSpec, DeadLetterFormat, Kafka, QueueKind};
use crate::kafka::admin::{Admin, AdminError, Topic, TopicLookup, required_acl};
use crate::kafka::settings::Settings;
use crate::queue::samples::{self, Sample, Writer};
use crate::scan::scope::ScanError;
use crate::scan::topics::{full_spans, log_ranges};
use std::collections::{BTreeMap, BTreeSet};

/// Adds the `named` topic to each group that is not a share group. Without one, adds those with a framework's default name.
pub async fn add(
    admin: &Admin,
    settings: &Settings,
    named: Option<&str>,
    groups: &mut [DiscoveredGroup],
) -> Result<(), AdminError> {
    let sources = source_topics(admin, groups).await?;
    let sources_of = |group: &DiscoveredGroup| sources.get(&group.id).into_iter().flatten();
    let candidates = |group: &DiscoveredGroup| match named {
        _ if group.kind == Some(QueueKind::ShareGroupDLQ) => BTreeSet::new(),
        Some(topic) => BTreeSet::from([topic.to_owned()]),
        None => sources_of(group).flat_map(|source| default_names(source, &group.id)).collect(),
    };
    let lookups = admin.topics(&groups.iter().flat_map(candidates).collect()).await?;
    for group in groups {
        for name in candidates(group) {
            let content = match lookups.get(&name) {
                Some(TopicLookup::Found(topic)) => match detect(admin, settings, &group.id, topic).await {
                    Ok(TopicContent::Unknown) if sources_of(group).any(|source| *source == name) => TopicContent::Input,
                    Ok(content) => content,
                    Err(error) => TopicContent::Unreadable(error.to_string()),
                },
                _ if named.is_none() => continue,
                Some(TopicLookup::NotAuthorized) => {
                    TopicContent::Unreadable(format!("the Kafka user needs {}", required_acl("Read", "topic", &name)))
                }
                _ => TopicContent::Missing,
            };
            group.topics.push(DiscoveredTopic { name, content });
        }
    }
    Ok(())
}

async fn source_topics(
    admin: &Admin,
    groups: &mut [DiscoveredGroup],
) -> Result<BTreeMap<String, BTreeSet<String>>, AdminError> {
    let consumer_groups = groups.iter().filter(|group| group.kind == Some(QueueKind::ConsumerGroupDLQ));
    let mut offsets = admin.consumer_groups_offsets(&consumer_groups.map(|group| group.id.clone()).collect()).await?;
    let mut sources = BTreeMap::new();
    for group in groups {
        match offsets.remove(&group.id) {
            Some(Ok(committed)) => {
                sources.insert(group.id.clone(), committed.into_keys().map(|partition| partition.topic).collect());
            }
            Some(Err(error)) => group.error = Some(error.to_string()),
            None => {}
        }
    }
    Ok(sources)
}

/// Returns the names that Spring Kafka, Spring Kafka before 3.3, and Spring Cloud Stream use. Connect and Streams have no
/// default, and SmallRye's does not show which group a topic belongs to.
fn default_names(source: &str, group: &str) -> [String; 3] {
    [format!("{source}-dlt"), format!("{source}.DLT"), format!("error.{source}.{group}")]
}

async fn detect(admin: &Admin, settings: &Settings, group: &str, topic: &Topic) -> Result<TopicContent, ScanError> {
    let spans = full_spans(&log_ranges(admin, topic).await?);
    let spec = |format| ConsumerGroupDLQSpec::new(Kafka::default(), group, &topic.name, format);
    // Any format serves as the first guess, because a mismatch names the right one.
    let mut format = DeadLetterFormat::Spring;
    let mut sampled = samples::read(settings, &spec(format), &spans).await?;
    match sampled.mismatch().map(|(_, writer)| writer) {
        None if sampled.0.is_empty() => return Ok(TopicContent::Empty),
        None => {}
        Some(None) => return Ok(TopicContent::Unknown),
        Some(Some(Writer::Broker)) => return Ok(TopicContent::BrokerDeadLetters),
        Some(Some(Writer::Application(found))) => {
            format = found;
            sampled = samples::read(settings, &spec(format), &spans).await?;
        }
    }
    Ok(if sampled.0.contains(&Sample::Own) {
        TopicContent::DeadLetters(format)
    } else {
        TopicContent::OtherOwner(format)
    })
}
