//! What Kafka shows of each slip. A status must name every slip that this file does not excuse.

use super::generator::{Mistake, Slip, pointer};
use super::setups::{FORMER_TOPIC, NEIGHBOR_DEAD_LETTERS, Quirk, Setup, Sharing};
use super::writers::FailureWriter;

pub enum SlipEvidence {
    /// The manifest is still true, for this reason, so nothing may contradict it.
    StillCorrect(&'static str),
    /// A correct manifest could see the same in Kafka, for this reason. The slip may be named.
    Inconclusive(&'static str),
    Contradiction(ExpectedReport),
}

/// What a status must say of a slip.
pub struct ExpectedReport {
    /// The status must name one of these.
    pub fields: Vec<String>,
    /// The value that would fit, if the evidence has it and a status may show it.
    pub fit: Option<String>,
}

pub fn evidence(setup: &Setup, slip: &Slip) -> SlipEvidence {
    if let Some(reason) = why_still_correct(setup, slip) {
        return SlipEvidence::StillCorrect(reason);
    }
    if let Some(reason) = why_inconclusive(setup, slip) {
        return SlipEvidence::Inconclusive(reason);
    }
    let mut fields = match &slip.mistake {
        Mistake::OtherKind => vec![setup.manifest.kind.to_string()],
        Mistake::SwappedWith(other) => vec![field(&slip.path), field(other)],
        _ => vec![field(&slip.path)],
    };
    fields.extend(
        other_explanations(setup, slip)
            .iter()
            .map(|path| field(path)),
    );
    let fit = if fields.len() == 1 {
        fit(setup, slip)
    } else {
        None
    };
    SlipEvidence::Contradiction(ExpectedReport { fields, fit })
}

fn why_still_correct(setup: &Setup, slip: &Slip) -> Option<&'static str> {
    use Mistake::{Omitted, Typo};
    let is_alone = setup.sharing == Sharing::Nothing;
    let has_topic = setup.quirk == Some(Quirk::Preconfigured);
    let reason = match (slip.path.as_str(), &slip.mistake) {
        ("sourceTopics" | "connector", Omitted) if is_alone => "the default selects the same",
        ("custom.copy" | "custom.commit", Omitted) => "the default claims the least",
        (
            "custom.error"
            | "custom.error.message"
            | "custom.envelope.errorMessage"
            | "custom.envelope.key"
            | "custom.envelope.value",
            Omitted,
        ) => "a mapping with a position need not describe the rest",
        ("copyRecords" | "groupConfig" | "topic.config", Omitted) => "they have defaults",
        ("topic.name", Typo | Omitted) if setup.writer == FailureWriter::Broker => {
            "the queue creates the topic, and points the group at it"
        }
        ("topic" | "topic.create", Omitted) if has_topic => "the default topic exists",
        _ => return None,
    };
    Some(reason)
}

fn why_inconclusive(setup: &Setup, slip: &Slip) -> Option<&'static str> {
    use Mistake::{Omitted, PositionOmitted, SwappedWith, Typo, Value};
    let is_anonymous = !setup.writer.names_owner();
    let is_unrelated = setup.sharing != Sharing::Nothing;
    let lists_sources = setup.manifest.claims.get("sourceTopics").is_some();
    let reason = match (slip.path.as_str(), &slip.mistake) {
        ("custom.error.message.0" | "custom.envelope.errorMessage", Typo) => {
            "a dead letter need not record an error"
        }
        (_, PositionOmitted) | ("custom.envelope", Omitted) => {
            "a mapping without a position makes no claim about it"
        }
        ("custom.envelope.key.path", SwappedWith(other)) if other == "custom.envelope.topic" => {
            return None;
        }
        ("custom.envelope.key.path", _) => "an application may choose its own key, or none",
        ("custom.envelope.value.path" | "custom.envelope.value.encoding", _) => {
            "a value that cannot be compared proves nothing, and the original is sent"
        }
        ("topic.name", Value(topic)) if is_anonymous && topic == FORMER_TOPIC => {
            "the topic is empty, and the dead letters elsewhere do not name the group"
        }
        ("topic.name", Value(topic)) if is_unrelated && topic == FORMER_TOPIC => {
            "the topic is empty, and the real one is named after neither the group nor its source"
        }
        ("topic.name", Value(topic))
            if is_anonymous && lists_sources && topic == NEIGHBOR_DEAD_LETTERS =>
        {
            "this looks like a shared topic in which only the neighbor has failed"
        }
        ("sourceTopics" | "custom.owner", Omitted) | ("custom.owner.header", Typo)
            if setup.sharing == Sharing::DeadLetterTopic =>
        {
            "the source topic still tells the two services apart"
        }
        ("groupId", Value(_)) if setup.sharing == Sharing::SourceAndDeadLetterTopic => {
            "the manifest is correct for the neighbor"
        }
        _ => return None,
    };
    Some(reason)
}

/// Returns the other fields whose change would also make the manifest fit the evidence.
fn other_explanations(setup: &Setup, slip: &Slip) -> &'static [&'static str] {
    let Mistake::Value(value) = &slip.mistake else {
        return &[];
    };
    let is_anonymous = !setup.writer.names_owner();
    let has_constant = setup
        .manifest
        .claims
        .pointer("/custom/topic/value")
        .is_some();
    let is_neighbors_topic = value == NEIGHBOR_DEAD_LETTERS;
    match slip.path.as_str() {
        "topic.name" if is_neighbors_topic && has_constant => &["custom.topic"],
        "topic.name" if is_neighbors_topic && is_anonymous => &["groupId"],
        "groupId" if setup.sharing == Sharing::DeadLetterTopic => &["sourceTopics", "custom.owner"],
        "groupId" if is_anonymous && !has_constant => &["topic.name"],
        _ => &[],
    }
}

/// Returns the field as a status names it, such as `spec.custom.offset` for its `header`.
fn field(path: &str) -> String {
    let depth = match path.split('.').collect::<Vec<_>>()[..] {
        ["custom", "envelope", ..] => 3,
        ["custom" | "topic", ..] => 2,
        _ => 1,
    };
    let segments: Vec<_> = path.split('.').take(depth).collect();
    format!("spec.{}", segments.join("."))
}

fn fit(setup: &Setup, slip: &Slip) -> Option<String> {
    let is_shown = match slip.path.as_str() {
        "topic.name" => {
            let is_findable =
                setup.sharing == Sharing::Nothing || matches!(slip.mistake, Mistake::Typo);
            is_findable && setup.writer.names_owner() && setup.writer != FailureWriter::Broker
        }
        "format" | "sourceTopics.0" | "custom.topic.value" => true,
        "custom.partition.header" | "custom.offset.header" => true,
        "custom.envelope.partition" | "custom.envelope.offset" => true,
        _ => false,
    };
    if !is_shown {
        return None;
    }
    let correct = setup.manifest.claims.pointer(&pointer(&slip.path))?;
    Some(correct.as_str()?.into())
}
