//! Derives the slips from a correct manifest. A field is named by its path, such as
//! `custom.offset.header` or `sourceTopics.0`.

use super::manifest::Manifest;
use super::setups::{FORMER_TOPIC, NEIGHBOR_DEAD_LETTERS, NEIGHBOR_SOURCE, Setup, Sharing};
use super::writers::*;
use crate::kafka::SOURCE;
use redrive::api::{DeadLetterFormat, QueueKind};
use serde_json::{Value, json};
use std::fmt;

pub struct Slip {
    pub path: String,
    pub mistake: Mistake,
    pub manifest: Manifest,
}

#[derive(Clone, PartialEq)]
pub enum Mistake {
    /// Two letters of the value are transposed.
    Typo,
    /// Two letters of a Kafka config's name are transposed.
    TypoInName,
    /// The field has a value that belongs to a neighbor, such as another header or topic.
    Value(String),
    SwappedWith(String),
    Omitted,
    /// The partition is omitted along with the offset, as the CRD requires.
    PositionOmitted,
    OtherKind,
}

/// What a field holds. Only fields of the same sort get each other's values.
#[derive(Clone, Copy, PartialEq)]
enum Sort {
    Group,
    Topic,
    NumberHeader,
    TextHeader,
    NumberPath,
    TextPath,
}

impl fmt::Display for Slip {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let path = &self.path;
        match &self.mistake {
            Mistake::Typo => write!(formatter, "{path} has a typo"),
            Mistake::TypoInName => write!(formatter, "a name in {path} has a typo"),
            Mistake::Value(value) => write!(formatter, "{path} is {value}"),
            Mistake::SwappedWith(other) => write!(formatter, "{path} and {other} are swapped"),
            Mistake::Omitted => write!(formatter, "{path} is omitted"),
            Mistake::PositionOmitted => write!(formatter, "the position is omitted"),
            Mistake::OtherKind => write!(formatter, "the kind is {}", self.manifest.kind),
        }
    }
}

/// Returns every slip that the CRD accepts.
pub fn slips(setup: &Setup) -> Vec<Slip> {
    let correct = &setup.manifest;
    let paths = paths_below("", &correct.claims);
    let mut slips = Vec::new();
    for (index, path) in paths.iter().enumerate() {
        for mistake in mistakes(setup, path, &paths[index + 1..]) {
            slips.push(Slip {
                path: path.clone(),
                manifest: mistake.apply(path, correct),
                mistake,
            });
        }
    }
    slips.push(Slip {
        path: "kind".into(),
        mistake: Mistake::OtherKind,
        manifest: other_kind(correct),
    });
    slips.retain(|slip| slip.manifest.is_valid() && slip.manifest != *correct);
    slips
}

/// Converts a path to a JSON pointer.
pub fn pointer(path: &str) -> String {
    format!("/{}", path.replace('.', "/"))
}

fn is_config_map(path: &str) -> bool {
    matches!(path, "groupConfig" | "topic.config")
}

fn paths_below(prefix: &str, value: &Value) -> Vec<String> {
    let children: Vec<(String, &Value)> = match value {
        Value::Object(fields) => fields
            .iter()
            .map(|(name, field)| (name.clone(), field))
            .collect(),
        Value::Array(items) => (0..)
            .map(|index: u32| index.to_string())
            .zip(items)
            .collect(),
        _ => Vec::new(),
    };
    let mut paths = Vec::new();
    for (name, child) in children {
        let path = format!("{prefix}{name}");
        paths.push(path.clone());
        if !is_config_map(&path) {
            paths.extend(paths_below(&format!("{path}."), child));
        }
    }
    paths
}

fn mistakes(setup: &Setup, path: &str, later_paths: &[String]) -> Vec<Mistake> {
    let mut mistakes = Vec::new();
    // Each list has one item, and the CRD refuses an empty one.
    if !path.ends_with(".0") {
        mistakes.push(Mistake::Omitted);
    }
    if matches!(path, "custom.offset" | "custom.envelope.offset") {
        mistakes.push(Mistake::PositionOmitted);
    }
    if is_config_map(path) {
        mistakes.push(Mistake::TypoInName);
    }
    let value = setup.manifest.claims.pointer(&pointer(path));
    if value.is_some_and(Value::is_string) {
        mistakes.push(Mistake::Typo);
    }
    mistakes.extend(neighbors(setup, path).into_iter().map(Mistake::Value));
    for other in later_paths {
        if sort(path).is_some() && sort(path) == sort(other) {
            mistakes.push(Mistake::SwappedWith(other.clone()));
        }
    }
    mistakes
}

fn sort(path: &str) -> Option<Sort> {
    let sort = match path {
        "groupId" | "retryTopics.0.groupId" => Sort::Group,
        "topic.name" | "sourceTopics.0" | "retryTopics.0.name" | "custom.topic.value" => {
            Sort::Topic
        }
        "custom.partition.header" | "custom.offset.header" => Sort::NumberHeader,
        "custom.topic.header" | "custom.owner.header" => Sort::TextHeader,
        "custom.envelope.partition" | "custom.envelope.offset" => Sort::NumberPath,
        "custom.envelope.topic" | "custom.envelope.key.path" | "custom.envelope.value.path" => {
            Sort::TextPath
        }
        _ => return None,
    };
    Some(sort)
}

/// Returns the real values that a person could put in the field by mistake.
fn neighbors(setup: &Setup, path: &str) -> Vec<String> {
    let neighbor = setup.neighbor();
    let values = match (path, sort(path)) {
        ("format", _) => {
            return DeadLetterFormat::named()
                .map(|name| name.to_string())
                .collect();
        }
        ("connector" | "custom.owner.value", _) => return vec![application(neighbor.group)],
        ("custom.copy", _) => vec!["Exact"],
        ("custom.partition.encoding" | "custom.offset.encoding", _) => vec!["BigEndian"],
        ("custom.envelope.value.encoding", _) => vec!["Inline"],
        ("topic.name", _) => {
            let mut topics = vec![SOURCE, FORMER_TOPIC];
            if setup.sharing == Sharing::Nothing {
                topics.push(NEIGHBOR_DEAD_LETTERS);
            }
            topics.extend(setup.retry.map(|retry| retry.topic));
            topics
        }
        (_, Some(Sort::Topic)) => vec![NEIGHBOR_SOURCE, setup.dead_letter_topic],
        (_, Some(Sort::Group)) => {
            let mut groups = vec![setup.group, neighbor.group];
            groups.extend(setup.retry.map(|retry| retry.group));
            groups
        }
        (_, Some(Sort::NumberHeader)) => vec![PARTITION_HEADER, OFFSET_HEADER, RETRY_COUNT_HEADER],
        (_, Some(Sort::TextHeader)) if setup.writer.names_owner() => {
            vec![TOPIC_HEADER, OWNER_HEADER]
        }
        (_, Some(Sort::TextHeader)) => vec![ERROR_HEADER],
        (_, Some(Sort::NumberPath)) => vec![".source.partition", ".source.offset", ".attempts"],
        (_, Some(Sort::TextPath)) => vec![".error"],
        (_, None) => Vec::new(),
    };
    values.into_iter().map(str::to_owned).collect()
}

impl Mistake {
    fn apply(&self, path: &str, correct: &Manifest) -> Manifest {
        let mut manifest = correct.clone();
        let claims = &mut manifest.claims;
        let value = field(claims, path).clone();
        match self {
            Self::Typo => *field(claims, path) = typo(value.as_str().expect("text")).into(),
            Self::TypoInName => {
                let configs = value.as_object().expect("a map").iter();
                *field(claims, path) = configs
                    .map(|(name, set)| (typo(name), set.clone()))
                    .collect();
            }
            Self::Value(other) => *field(claims, path) = json!(other),
            Self::SwappedWith(other) => {
                *field(claims, path) = std::mem::replace(field(claims, other), value);
            }
            Self::Omitted => remove(claims, path),
            Self::PositionOmitted => {
                remove(claims, path);
                remove(claims, &path.replace("offset", "partition"));
            }
            Self::OtherKind => return other_kind(correct),
        }
        manifest
    }
}

/// Keeps the fields that both kinds have, and adds what the other kind requires.
fn other_kind(correct: &Manifest) -> Manifest {
    let mut claims = json!({
        "groupId": correct.claims["groupId"],
        "topic": {"name": correct.claims["topic"]["name"]},
    });
    let kind = match correct.kind {
        QueueKind::ConsumerGroupDLQ => QueueKind::ShareGroupDLQ,
        QueueKind::ShareGroupDLQ => {
            claims["format"] = json!("Spring");
            QueueKind::ConsumerGroupDLQ
        }
    };
    Manifest {
        kind,
        claims,
        settings: correct.settings.clone(),
    }
}

fn field<'c>(claims: &'c mut Value, path: &str) -> &'c mut Value {
    claims.pointer_mut(&pointer(path)).expect("the field")
}

fn remove(claims: &mut Value, path: &str) {
    let (parent, name) = match path.rsplit_once('.') {
        Some((parent, name)) => (field(claims, parent), name),
        None => (claims, path),
    };
    parent.as_object_mut().expect("an object").remove(name);
}

/// Transposes the last two adjacent letters that differ, so that `billing` becomes `billign`.
fn typo(text: &str) -> String {
    let mut letters = text.as_bytes().to_vec();
    let index = letters
        .windows(2)
        .rposition(|pair| pair[0] != pair[1] && pair.iter().all(u8::is_ascii_alphabetic))
        .expect("two letters");
    letters.swap(index, index + 1);
    String::from_utf8(letters).expect("ASCII")
}
