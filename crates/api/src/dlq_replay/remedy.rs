//! What a user can do about a preview's problem. A status renders a remedy as YAML fields, the
//! plugin as flags, and the dashboard as a control.

use super::{DLQReplaySpec, PartitionRanges, Target};
use crate::text::shell_quote;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::fmt;

/// One way to resolve a problem.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Remedy {
    /// What the settings achieve, or without settings, what to do. It starts with a verb.
    #[schemars(length(max = 2048))]
    pub description: String,

    /// The fields of a DLQReplay to set.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 8), extend("x-kubernetes-list-type" = "atomic"))]
    pub settings: Vec<Setting>,

    /// A command that carries out a remedy without settings.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 1024))]
    pub command: Option<String>,
}

/// A field of a DLQReplay's spec with its value. Without values or offsets, the user has to choose
/// one.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Setting {
    /// Path of the field below spec, such as target.keyHash.
    #[schemars(with = "String", length(max = 64))]
    pub field: SpecField,

    /// The value, or the entries of a list.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 100), inner(length(max = 1024)), extend("x-kubernetes-list-type" = "atomic"))]
    pub values: Vec<String>,

    /// The value of a field that lists offsets of the dead-letter topic.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 1000), extend("x-kubernetes-list-type" = "atomic"))]
    pub offsets: Vec<PartitionRanges>,
}

/// The fields that a remedy can set. Each is stored and displayed as its path below `spec`.
#[derive(
    Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq, strum::Display, strum::EnumIter,
)]
#[serde(from = "String", into = "String")]
pub enum SpecField {
    #[strum(to_string = "allow")]
    Allow,
    #[strum(to_string = "allowOtherReaders")]
    AllowOtherReaders,
    #[strum(to_string = "allowInexactCopies")]
    AllowInexactCopies,
    #[strum(to_string = "allowUncommitted")]
    AllowUncommitted,
    #[strum(to_string = "onUnsendable")]
    OnUnsendable,
    #[strum(to_string = "trustSources")]
    TrustSources,
    #[strum(to_string = "selection.excludeOffsets")]
    ExcludeOffsets,
    #[strum(to_string = "selection.skipSuperseded")]
    SkipSuperseded,
    #[strum(to_string = "selection.skipRepublished")]
    SkipRepublished,
    #[strum(to_string = "selection.sourceTopics")]
    SourceTopics,
    #[strum(to_string = "target.topic")]
    TargetTopic,
    #[strum(to_string = "target.toSource")]
    ToSource,
    #[strum(to_string = "target.groupId")]
    TargetGroup,
    #[strum(to_string = "target.partitioning")]
    Partitioning,
    #[strum(to_string = "target.keyHash")]
    KeyHash,
    #[strum(to_string = "target.timestamp")]
    Timestamp,
    #[strum(to_string = "target.errorHeaders")]
    ErrorHeaders,
    #[strum(to_string = "strategy")]
    Strategy,
    #[strum(to_string = "canary.stepTimeoutSeconds")]
    StepTimeout,
    #[strum(to_string = "canary.maxReturned")]
    MaxReturned,
    /// A field that only a newer operator knows.
    #[strum(to_string = "unknown")]
    Unknown,
}

impl From<String> for SpecField {
    fn from(path: String) -> Self {
        Self::all()
            .find(|field| field.to_string() == path)
            .unwrap_or(Self::Unknown)
    }
}

impl From<SpecField> for String {
    fn from(field: SpecField) -> Self {
        field.to_string()
    }
}

impl SpecField {
    pub fn all() -> impl Iterator<Item = Self> {
        <Self as strum::IntoEnumIterator>::iter().filter(|field| *field != Self::Unknown)
    }

    /// The plugin's flag without its dashes, which is also the dashboard's form parameter.
    pub fn flag(self) -> &'static str {
        match self {
            Self::Allow => "allow",
            Self::AllowOtherReaders => "allow-reader",
            Self::AllowInexactCopies => "allow-inexact-copies",
            Self::AllowUncommitted => "allow-uncommitted",
            Self::OnUnsendable => "skip-unsendable",
            Self::TrustSources => "trust-source",
            Self::ExcludeOffsets => "exclude",
            Self::SkipSuperseded => "skip-superseded",
            Self::SkipRepublished => "skip-republished",
            Self::SourceTopics => "source-topic",
            Self::TargetTopic => "to",
            Self::ToSource => "to-source",
            Self::TargetGroup => "group",
            Self::Partitioning => "partitioning",
            Self::KeyHash => "key-hash",
            Self::Timestamp => "timestamp",
            Self::ErrorHeaders => "error-headers",
            Self::Strategy => "strategy",
            Self::StepTimeout => "step-timeout",
            Self::MaxReturned => "tolerate",
            Self::Unknown => "",
        }
    }

    /// Whether the flag takes no value.
    pub fn is_switch(self) -> bool {
        matches!(
            self,
            Self::AllowInexactCopies
                | Self::AllowUncommitted
                | Self::OnUnsendable
                | Self::SkipSuperseded
                | Self::SkipRepublished
                | Self::ToSource
        )
    }

    /// Whether the field can be set on an existing preview. The others need a new one.
    pub fn is_mutable(self) -> bool {
        matches!(
            self,
            Self::Allow
                | Self::AllowOtherReaders
                | Self::AllowInexactCopies
                | Self::AllowUncommitted
                | Self::OnUnsendable
                | Self::TrustSources
        )
    }

    fn is_list(self) -> bool {
        matches!(
            self,
            Self::Allow | Self::AllowOtherReaders | Self::TrustSources | Self::SourceTopics
        )
    }

    fn is_enum(self) -> bool {
        matches!(
            self,
            Self::Partitioning
                | Self::KeyHash
                | Self::Timestamp
                | Self::ErrorHeaders
                | Self::Strategy
        )
    }

    /// Sets the field to a value, or a list to one entry.
    pub fn to(self, value: impl ToString) -> Setting {
        self.to_all([value.to_string()])
    }

    pub fn to_all(self, values: impl IntoIterator<Item = String>) -> Setting {
        Setting {
            field: self,
            values: values.into_iter().collect(),
            offsets: Vec::new(),
        }
    }

    /// Leaves the value to the user.
    pub fn to_choose(self) -> Setting {
        self.to_all([])
    }
}

impl Setting {
    /// Returns the flags that reproduce a target, each with a leading space.
    pub fn target_flags(target: Option<&Target>) -> String {
        let (fields, defaults) = (json!(target), json!(Target::default()));
        let mut flags = String::new();
        for (name, value) in fields.as_object().into_iter().flatten() {
            if defaults[name] != *value {
                let text = value.as_str().unwrap_or_default();
                flags += &format!(
                    " {}",
                    SpecField::from(format!("target.{name}"))
                        .to(text)
                        .as_flags()
                );
            }
        }
        flags
    }

    /// Formats what the user has allowed for a replay as flags, each with a leading space.
    pub fn consent_flags(spec: &DLQReplaySpec) -> String {
        let consents = [
            (
                !spec.lasting_allow().is_empty(),
                SpecField::Allow.to_all(spec.lasting_allow()),
            ),
            (
                !spec.allow_other_readers.is_empty(),
                SpecField::AllowOtherReaders.to_all(spec.allow_other_readers.clone()),
            ),
            (
                !spec.trust_sources.is_empty(),
                SpecField::TrustSources.to_all(spec.trust_sources.clone()),
            ),
            (
                spec.allow_inexact_copies,
                SpecField::AllowInexactCopies.to(true),
            ),
            (spec.allow_uncommitted, SpecField::AllowUncommitted.to(true)),
        ];
        consents
            .iter()
            .filter(|(is_given, _)| *is_given)
            .map(|(_, setting)| format!(" {}", setting.as_flags()))
            .collect()
    }

    pub fn needs_value(&self) -> bool {
        self.values.is_empty() && self.offsets.is_empty()
    }

    /// The value for each occurrence of the field's flag.
    pub fn flag_values(&self) -> Vec<String> {
        if !self.offsets.is_empty() {
            return vec![addresses(&self.offsets)];
        }
        if self.field.is_enum() {
            return self.values.iter().map(|name| kebab_case(name)).collect();
        }
        self.values.clone()
    }

    /// Formats the setting for a shell. A value that the user has to choose is a placeholder in
    /// capitals.
    pub fn as_flags(&self) -> String {
        let flag = self.field.flag();
        if self.field.is_switch() {
            return format!("--{flag}");
        }
        if self.needs_value() {
            let placeholder = match self.field {
                SpecField::TargetTopic | SpecField::SourceTopics | SpecField::TrustSources => {
                    "TOPIC"
                }
                SpecField::TargetGroup | SpecField::AllowOtherReaders => "GROUP",
                SpecField::KeyHash => "HASH",
                _ => "VALUE",
            };
            return format!("--{flag} {placeholder}");
        }
        let mut flags = Vec::new();
        for value in self.flag_values() {
            // A value that starts with a dash would be taken for another flag.
            let separator = if value.starts_with('-') { '=' } else { ' ' };
            flags.push(format!("--{flag}{separator}{}", shell_quote(&value)));
        }
        flags.join(" ")
    }
}

/// Formats the setting as YAML in flow style.
impl fmt::Display for Setting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let field = self.field;
        if self.needs_value() {
            return write!(f, "{field}");
        }
        if !self.offsets.is_empty() {
            let entries = self.offsets.iter().map(|entry| {
                format!(
                    "{{partition: {}, ranges: \"{}\"}}",
                    entry.partition, entry.ranges
                )
            });
            return write!(f, "{field}: [{}]", entries.collect::<Vec<_>>().join(", "));
        }
        if field.is_list() {
            return write!(
                f,
                "{field}: [{}]",
                self.values
                    .iter()
                    .map(|entry| yaml_string(entry))
                    .collect::<Vec<_>>()
                    .join(", ")
            );
        }
        write!(f, "{field}: {}", self.values.concat())
    }
}

impl Remedy {
    /// Something to do outside the DLQReplay, such as granting an ACL.
    pub fn manual(description: impl Into<String>) -> Self {
        Self::set(description, [])
    }

    pub fn set(
        description: impl Into<String>,
        settings: impl IntoIterator<Item = Setting>,
    ) -> Self {
        Self {
            description: description.into(),
            settings: settings.into_iter().collect(),
            command: None,
        }
    }

    pub fn run(description: impl Into<String>, command: String) -> Self {
        Self {
            command: Some(command),
            ..Self::manual(description)
        }
    }

    /// Formats a remedy without settings as a sentence, which may end in its command.
    pub fn sentence(&self) -> String {
        let description = &self.description;
        match (&self.command, description.strip_prefix("to ")) {
            (Some(command), _) => format!("To {description}: {command}"),
            (None, Some(purpose)) => format!("To {purpose}"),
            (None, None) => description.clone(),
        }
    }

    /// Whether the preview itself can take the remedy, so that it needs no new one.
    pub fn keeps_preview(&self) -> bool {
        self.settings
            .iter()
            .all(|setting| setting.field.is_mutable())
    }
}

/// Formats the remedy for a status.
impl fmt::Display for Remedy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let settings: Vec<_> = self.settings.iter().map(Setting::to_string).collect();
        if let Some(command) = &self.command {
            write!(f, "to {} ({command})", self.description)
        } else if settings.is_empty() {
            write!(f, "{}", self.description)
        } else if self.keeps_preview() {
            write!(
                f,
                "to {}, set spec.{}",
                self.description,
                settings.join(" and spec.")
            )
        } else {
            write!(
                f,
                "to {}, create a DLQReplay with {}",
                self.description,
                settings.join(" and ")
            )
        }
    }
}

/// Formats offsets of the dead-letter topic as the plugin's flags take them: `0@3-7,1@2`.
pub fn addresses(offsets: &[PartitionRanges]) -> String {
    let ranges = offsets.iter().flat_map(|entry| {
        entry
            .ranges
            .split(',')
            .map(|range| format!("{}@{range}", entry.partition))
    });
    ranges.collect::<Vec<_>>().join(",")
}

fn yaml_string(text: &str) -> String {
    let is_keyword = ["true", "false", "null", "yes", "no", "on", "off", "y", "n"]
        .contains(&text.to_lowercase().as_str());
    let is_plain = text.starts_with(char::is_alphabetic)
        && text
            .chars()
            .all(|c| c.is_alphanumeric() || "-_.*".contains(c));
    if is_plain && !is_keyword {
        text.into()
    } else {
        json!(text).to_string()
    }
}

fn kebab_case(name: &str) -> String {
    let mut separated = String::new();
    for c in name.chars() {
        if c.is_uppercase() {
            separated.push('-');
        }
        separated.push(c);
    }

    separated.trim_start_matches('-').to_lowercase()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_names_fields_and_the_plugin_flags() {
        let offsets = vec![PartitionRanges {
            partition: 2,
            ranges: "0-2,7".into(),
        }];
        let table = [
            (
                SpecField::OnUnsendable.to("Skip"),
                "set spec.onUnsendable: Skip",
                "--skip-unsendable",
            ),
            (
                SpecField::AllowOtherReaders.to_all(["cache-*", "-a b", "no"].map(String::from)),
                r#"set spec.allowOtherReaders: [cache-*, "-a b", "no"]"#,
                "--allow-reader 'cache-*' --allow-reader='-a b' --allow-reader no",
            ),
            (
                SpecField::Strategy.to("AllAtOnce"),
                "create a DLQReplay with strategy: AllAtOnce",
                "--strategy all-at-once",
            ),
            (
                SpecField::TargetTopic.to_choose(),
                "create a DLQReplay with target.topic",
                "--to TOPIC",
            ),
            (
                Setting {
                    offsets,
                    ..SpecField::ExcludeOffsets.to_choose()
                },
                r#"create a DLQReplay with selection.excludeOffsets: [{partition: 2, ranges: "0-2,7"}]"#,
                "--exclude 2@0-2,2@7",
            ),
        ];
        for (setting, status, flags) in table {
            assert_eq!(setting.as_flags(), flags);
            assert_eq!(
                Remedy::set("go on", [setting]).to_string(),
                format!("to go on, {status}")
            );
        }
    }

    #[test]
    fn field_of_a_newer_operator_still_parses() {
        for (path, field) in [
            ("target.keyHash", SpecField::KeyHash),
            ("target.future", SpecField::Unknown),
        ] {
            assert_eq!(
                serde_json::from_value::<Setting>(json!({"field": path}))
                    .unwrap()
                    .field,
                field
            );
        }
    }
}
