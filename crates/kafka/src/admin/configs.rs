//! Reads and changes topic, group and broker configs in bulk (KIP-339).

use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult,
};
use kafka_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use kafka_protocol::messages::incremental_alter_configs_response::AlterConfigsResourceResponse;
use kafka_protocol::messages::{
    DescribeConfigsRequest, DescribeConfigsResponse, IncrementalAlterConfigsRequest,
    ListConfigResourcesRequest, ListConfigResourcesResponse,
};
use std::collections::{BTreeMap, BTreeSet};

use super::{Admin, AdminError, BrokerError};
use crate::connection::{Route, is_final_code, text};

const SET: i8 = 0;
const DELETE: i8 = 1;

pub type ConfigsResult = Result<Configs, BrokerError>;
type ConfigsByName = BTreeMap<String, ConfigsResult>;

/// A config resource type, with its protocol code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Resource {
    Topic = 2,
    Broker = 4,
    Group = 32,
}

/// The configs of one topic, group or broker, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Configs(pub BTreeMap<String, ConfigEntry>);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigEntry {
    /// `None` if the broker hides the value, as it does for passwords.
    pub value: Option<String>,
    /// The value is inherited: it is not set on the resource itself.
    pub is_default: bool,
    pub source: ConfigSource,
}

/// The source of a value, as reported by DescribeConfigs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConfigSource {
    Topic,
    Group,
    DynamicBroker,
    DynamicDefaultBroker,
    StaticBroker,
    Default,
    Other(i8),
}

impl Configs {
    pub fn value(&self, name: &str) -> Option<&str> {
        self.0.get(name)?.value.as_deref()
    }

    /// Whether it is set on the resource itself, rather than inherited.
    pub fn is_set(&self, name: &str) -> bool {
        self.0.get(name).is_some_and(|entry| !entry.is_default)
    }

    pub fn is_true(&self, name: &str) -> bool {
        self.value(name)
            .is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    /// Returns `None` if the config is absent or not an integer.
    pub fn number(&self, name: &str) -> Option<i64> {
        self.value(name)?.parse().ok()
    }

    /// Predicts a topic's configs after these changes. A config that is reset is omitted, because
    /// its default is unknown.
    pub fn with_changes(mut self, changes: &[ConfigChange]) -> Self {
        let entry = |value: &str| ConfigEntry {
            value: Some(value.into()),
            is_default: false,
            source: ConfigSource::Topic,
        };
        for ConfigChange { name, value } in changes {
            match value {
                Some(value) => self.0.insert(name.clone(), entry(value.trim())),
                None => self.0.remove(name),
            };
        }
        self
    }
}

/// Selects the configs to read. A topic has about forty, and most callers need only a few.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConfigNames {
    All,
    Only(BTreeSet<String>),
}

impl ConfigNames {
    pub fn only<'a>(names: impl IntoIterator<Item = &'a str>) -> Self {
        Self::Only(names.into_iter().map(str::to_owned).collect())
    }

    pub(super) fn union(self, others: Self) -> Self {
        match (self, others) {
            (Self::Only(names), Self::Only(others)) => {
                Self::Only(names.into_iter().chain(others).collect())
            }
            _ => Self::All,
        }
    }
}

/// A change to one config, which leaves the resource's other configs untouched.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigChange {
    pub name: String,
    /// `None` removes the resource's override, which restores the default.
    pub value: Option<String>,
}

impl ConfigChange {
    pub fn set(name: impl Into<String>, value: impl Into<String>) -> Self {
        Self {
            name: name.into(),
            value: Some(value.into()),
        }
    }

    pub fn delete(name: impl Into<String>) -> Self {
        Self {
            name: name.into(),
            value: None,
        }
    }
}

impl Admin {
    /// Reads all configs of the topics in one request. A missing topic gets a broker error for
    /// which `is_unknown` is true.
    pub async fn topic_configs(
        &self,
        names: &BTreeSet<String>,
    ) -> Result<ConfigsByName, AdminError> {
        self.describe_configs(
            Resource::Topic,
            &for_each_resource(names, &ConfigNames::All),
        )
        .await
    }

    /// Reads all configs of the groups in one request. A group can have configs without existing.
    pub async fn group_configs(
        &self,
        groups: &BTreeSet<String>,
    ) -> Result<ConfigsByName, AdminError> {
        self.describe_configs(
            Resource::Group,
            &for_each_resource(groups, &ConfigNames::All),
        )
        .await
    }

    /// Reads only the named configs of the groups.
    pub async fn group_configs_named(
        &self,
        groups: &BTreeSet<String>,
        keys: &[&str],
    ) -> Result<ConfigsByName, AdminError> {
        self.describe_configs(
            Resource::Group,
            &for_each_resource(groups, &ConfigNames::only(keys.iter().copied())),
        )
        .await
    }

    /// Lists the groups that have config overrides, even if they never had members (KIP-1142).
    pub async fn configured_groups(&self) -> Result<BTreeSet<String>, AdminError> {
        let request =
            ListConfigResourcesRequest::default().with_resource_types(vec![Resource::Group as i8]);
        let is_final = |response: &ListConfigResourcesResponse| is_final_code(response.error_code);
        let response = self
            .connection
            .request_until(Route::Any, &request, self.deadline(), is_final)
            .await?;
        match BrokerError::from_code(response.error_code, None) {
            None => Ok(response
                .config_resources
                .iter()
                .map(|group| group.resource_name.to_string())
                .collect()),
            Some(broker_error) => Err(AdminError::rejected(
                "list the groups that have configs",
                "DescribeConfigs on the cluster",
                broker_error,
            )),
        }
    }

    /// Reads the requested configs of each resource.
    pub(super) async fn describe_configs(
        &self,
        kind: Resource,
        requested: &BTreeMap<String, ConfigNames>,
    ) -> Result<ConfigsByName, AdminError> {
        if requested.is_empty() {
            return Ok(BTreeMap::new());
        }
        let request = describe_request(kind, requested);
        let response = self
            .connection
            .request_until(Route::Any, &request, self.deadline(), all_final)
            .await?;
        let mut results: ConfigsByName = response
            .results
            .into_iter()
            .map(|result| read_result(kind, result))
            .collect();
        let take = |name: &String| match results.remove(name) {
            Some(configs) => Ok((name.clone(), configs)),
            None => Err(AdminError::IncompleteResponse {
                action: "read configs".into(),
                what: name.clone(),
            }),
        };
        requested.keys().map(take).collect()
    }

    /// Validates the changes without applying them, and returns the error that they would cause.
    pub async fn validate_topic_config(
        &self,
        topic: &str,
        changes: &[ConfigChange],
    ) -> Result<Option<BrokerError>, AdminError> {
        let changes = BTreeMap::from([(topic.to_owned(), changes.to_vec())]);
        let mut results = self.alter_configs(Resource::Topic, &changes, true).await?;
        Ok(results.remove(topic).and_then(Result::err))
    }

    /// Changes or only validates the configs of topics or groups, and returns a result for each. A
    /// group need not exist. A read immediately afterward may still return the old value.
    pub(super) async fn alter_configs(
        &self,
        kind: Resource,
        changes: &BTreeMap<String, Vec<ConfigChange>>,
        validate_only: bool,
    ) -> Result<BTreeMap<String, Result<(), BrokerError>>, AdminError> {
        let resource = |(name, changes): (&String, &Vec<ConfigChange>)| {
            AlterConfigsResource::default()
                .with_resource_type(kind as i8)
                .with_resource_name(text(name))
                .with_configs(changes.iter().map(alterable_config).collect())
        };
        let request = IncrementalAlterConfigsRequest::default()
            .with_resources(changes.iter().map(resource).collect())
            .with_validate_only(validate_only);
        let response = self
            .connection
            .request_until(Route::Controller, &request, self.deadline(), |response| {
                response
                    .responses
                    .iter()
                    .all(|result| is_final_code(result.error_code))
            })
            .await?;
        let result = |response: AlterConfigsResourceResponse| {
            let broker_error =
                BrokerError::from_code(response.error_code, response.error_message.as_deref());
            (
                response.resource_name.to_string(),
                broker_error.map_or(Ok(()), Err),
            )
        };
        Ok(response.responses.into_iter().map(result).collect())
    }
}

impl Resource {
    pub(super) fn label(self) -> &'static str {
        match self {
            Self::Topic => "topic",
            Self::Broker => "broker",
            Self::Group => "group",
        }
    }

    /// Whether a value from this source is set on the resource itself.
    fn is_own_source(self, source: ConfigSource) -> bool {
        match self {
            Self::Topic => source == ConfigSource::Topic,
            Self::Group => source == ConfigSource::Group,
            Self::Broker => matches!(
                source,
                ConfigSource::DynamicBroker | ConfigSource::StaticBroker
            ),
        }
    }
}

impl From<i8> for ConfigSource {
    fn from(code: i8) -> Self {
        match code {
            1 => Self::Topic,
            2 => Self::DynamicBroker,
            3 => Self::DynamicDefaultBroker,
            4 => Self::StaticBroker,
            5 => Self::Default,
            8 => Self::Group,
            other => Self::Other(other),
        }
    }
}

fn for_each_resource(
    resources: &BTreeSet<String>,
    names: &ConfigNames,
) -> BTreeMap<String, ConfigNames> {
    resources
        .iter()
        .map(|resource| (resource.clone(), names.clone()))
        .collect()
}

pub(super) fn describe_request(
    kind: Resource,
    requested: &BTreeMap<String, ConfigNames>,
) -> DescribeConfigsRequest {
    let keys = |names: &ConfigNames| match names {
        ConfigNames::All => None,
        ConfigNames::Only(names) => Some(names.iter().map(|name| text(name)).collect()),
    };
    let resource = |(name, names): (&String, &ConfigNames)| {
        DescribeConfigsResource::default()
            .with_resource_type(kind as i8)
            .with_resource_name(text(name))
            .with_configuration_keys(keys(names))
    };
    DescribeConfigsRequest::default()
        .with_resources(requested.iter().map(resource).collect())
        .with_include_synonyms(false)
}

pub(super) fn all_final(response: &DescribeConfigsResponse) -> bool {
    response
        .results
        .iter()
        .all(|result| is_final_code(result.error_code))
}

pub(super) fn read_result(
    kind: Resource,
    result: DescribeConfigsResult,
) -> (String, Result<Configs, BrokerError>) {
    let broker_error = BrokerError::from_code(result.error_code, result.error_message.as_deref());
    let read = || {
        Configs(
            result
                .configs
                .iter()
                .map(|config| read_entry(kind, config))
                .collect(),
        )
    };
    (
        result.resource_name.to_string(),
        broker_error.map_or_else(|| Ok(read()), Err),
    )
}

fn read_entry(kind: Resource, config: &DescribeConfigsResourceResult) -> (String, ConfigEntry) {
    let source = ConfigSource::from(config.config_source);
    let value = config.value.as_ref().map(ToString::to_string);
    (
        config.name.to_string(),
        ConfigEntry {
            value,
            is_default: !kind.is_own_source(source),
            source,
        },
    )
}

fn alterable_config(change: &ConfigChange) -> AlterableConfig {
    AlterableConfig::default()
        .with_name(text(&change.name))
        .with_config_operation(if change.value.is_some() { SET } else { DELETE })
        .with_value(change.value.as_deref().map(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(kind: Resource, source: i8) -> ConfigEntry {
        let config = DescribeConfigsResourceResult::default()
            .with_config_source(source)
            .with_value(Some(text("TRUE")));
        read_entry(kind, &config).1
    }

    #[test]
    fn inherited_values_are_default() {
        assert!(!entry(Resource::Topic, 1).is_default);
        assert!(entry(Resource::Topic, 4).is_default);
        assert!(!entry(Resource::Group, 8).is_default);
        assert!(entry(Resource::Group, 2).is_default);
        assert!(!entry(Resource::Broker, 4).is_default);
        assert!(entry(Resource::Broker, 5).is_default);
        assert_eq!(entry(Resource::Topic, 99).source, ConfigSource::Other(99));
    }

    #[test]
    fn typed_accessors_parse_values() {
        let number = ConfigEntry {
            value: Some("42".into()),
            is_default: true,
            source: ConfigSource::Default,
        };
        let configs = Configs(
            [
                ("on".into(), entry(Resource::Topic, 1)),
                ("n".into(), number),
            ]
            .into(),
        );
        assert!(configs.is_true("on") && !configs.is_true("n") && !configs.is_true("absent"));
        assert_eq!(
            (
                configs.number("n"),
                configs.number("on"),
                configs.value("absent")
            ),
            (Some(42), None, None)
        );
    }
}
