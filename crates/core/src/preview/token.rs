//! The preview token, a short identifier for exactly one set of messages. Pure.
//!
//! The token hashes everything that determines what a replay would send and where. A replay that
//! quotes it sends that set or nothing. Newer dead letters do not change it, because the verifying
//! scan stays within the preview's bounds.

use crate::api::Edit;
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::{Span, TopicId};
use crate::ledger::FoundOriginals;
use serde::Serialize;
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;

/// Stored tokens must still verify, so a new input is hashed only for the previews that record it.
/// Any other change to the hashing needs a new prefix.
const VERSION_PREFIX: &str = "pv1-";
/// Long enough that two previews never share a token, and short enough to paste.
const HASH_BYTES: usize = 16;

/// The token's input. Its field names and order are hashed, so changing them invalidates stored
/// tokens.
#[derive(Serialize)]
pub struct TokenInput<'a> {
    pub cluster_id: &'a str,
    pub group: &'a str,
    /// `None` if there is no ledger yet. The cluster's first replay creates it at the latest.
    pub ledger: Option<TopicId>,
    pub dead_letter_topic: TopicId,
    /// Topic IDs by name, with `None` for a missing topic.
    pub source_topics: &'a BTreeMap<String, Option<TopicId>>,
    /// The selection and target as the user wrote them.
    pub selection: &'a serde_json::Value,
    pub target: &'a serde_json::Value,
    pub bounds: &'a [Span],
    pub offsets: &'a PartitionSets,
    /// With `includeReplayed`, the selected dead letters by the replay that last handled them.
    /// Without it, none of those are selected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replayed: Option<&'a BTreeMap<String, PartitionSets>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub edit: Option<&'a Edit>,
    /// The name of the queue's replay topic, if the messages go there. `source_topics` then has the
    /// IDs of the targets too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replay_topic: Option<&'a str>,
    #[serde(skip_serializing_if = "FoundOriginals::is_empty")]
    pub originals: FoundOriginals,
    /// The mapping decides which bytes a dead letter stands for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mapping_digest: Option<&'a str>,
}

/// Returns `pv1-` followed by 32 hexadecimal digits.
pub fn token(input: &TokenInput<'_>) -> Result<String, serde_json::Error> {
    let hash = Sha256::digest(serde_json::to_vec(input)?);
    Ok(format!(
        "{VERSION_PREFIX}{}",
        hex::encode(&hash[..HASH_BYTES])
    ))
}

/// Hashes the immutable part of a DLQReplay's spec, to recognize an object recreated from the same
/// manifest.
pub fn digest(immutable_spec: &serde_json::Value) -> String {
    hex::encode(Sha256::digest(immutable_spec.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    struct Case {
        group: &'static str,
        ledger: Option<TopicId>,
        sources: BTreeMap<String, Option<TopicId>>,
        target: Value,
        bounds: Vec<Span>,
        offsets: PartitionSets,
        replayed: BTreeMap<String, PartitionSets>,
        replay_topic: Option<&'static str>,
        mapping_digest: Option<&'static str>,
    }

    fn case() -> Case {
        Case {
            group: "orders",
            ledger: Some(TopicId::from_u128(1)),
            sources: BTreeMap::from([("orders".into(), Some(TopicId::from_u128(2)))]),
            target: Value::Null,
            bounds: vec![Span {
                partition: 0,
                from: 0,
                until: 40,
            }],
            offsets: PartitionSets::from([(0, (0..40).collect())]),
            replayed: BTreeMap::new(),
            replay_topic: None,
            mapping_digest: None,
        }
    }

    fn token_of(case: &Case) -> String {
        let input = TokenInput {
            cluster_id: "c",
            group: case.group,
            ledger: case.ledger,
            dead_letter_topic: TopicId::from_u128(3),
            source_topics: &case.sources,
            selection: &json!({"causes": ["Rejected"]}),
            target: &case.target,
            bounds: &case.bounds,
            offsets: &case.offsets,
            replayed: Some(&case.replayed),
            edit: None,
            replay_topic: case.replay_topic,
            originals: FoundOriginals::default(),
            mapping_digest: case.mapping_digest,
        };
        token(&input).expect("plain data serializes")
    }

    #[test]
    fn token_ignores_insertion_order() {
        let mut other = case();
        other.offsets = PartitionSets::from([(0, (0..40).rev().collect())]);
        assert_eq!(token_of(&case()), token_of(&other));
        assert!(token_of(&case()).len() == 36 && token_of(&case()).starts_with("pv1-"));
    }

    #[test]
    fn every_input_changes_the_token() {
        type CaseChange = fn(&mut Case);
        let changes: [(&str, CaseChange); 9] = [
            ("mapping", |c| c.mapping_digest = Some("0f")),
            ("group", |c| c.group = "payments"),
            ("ledger", |c| c.ledger = Some(TopicId::from_u128(9))),
            ("source topic recreated", |c| {
                c.sources = BTreeMap::from([("orders".into(), None)])
            }),
            ("target", |c| c.target = json!({"topic": "scratch"})),
            ("replay topic", |c| c.replay_topic = Some("{topic}.replay")),
            ("bounds", |c| c.bounds[0].from = 1),
            ("offsets", |c| {
                c.offsets = PartitionSets::from([(0, (0..39).collect())])
            }),
            ("replayed by another", |c| {
                c.replayed = BTreeMap::from([("shop/a".into(), c.offsets.clone())])
            }),
        ];
        for (name, change) in changes {
            let mut changed = case();
            change(&mut changed);
            assert_ne!(token_of(&case()), token_of(&changed), "{name}");
        }
    }
}
