//! `check -f`: verifies the queues in manifests against Kafka, before anything applies them.

use super::{ConnectKafka, KafkaReader, MAX_CONCURRENT_QUEUES, failure};
use crate::api::{CheckResult, CheckVerdict, sanitize};
use crate::args::{DirectFlags, queue_kind};
use crate::failure::Failure;
use futures::{StreamExt, stream};
use redrive_api::text::decode_text;
use serde_json::{Value, json};
use std::io::Read;
use std::path::{Path, PathBuf};

const MAX_BYTES: u64 = 64 << 20;
const API_VERSION: &str = "redrive.dev/v1alpha1";

pub async fn check_manifests(
    files: &[PathBuf],
    flags: &DirectFlags,
    connect: ConnectKafka,
) -> Result<Vec<CheckResult>, Failure> {
    let mut queues = Vec::new();
    for file in files {
        let in_file = |error| failure(format!("{}: {error}", file.display()));
        queues.extend(
            read(file)
                .and_then(|text| queues_in(&text))
                .map_err(in_file)?,
        );
    }
    let topics: Vec<_> = queues
        .extract_if(.., |object| is_kafka_topic(object))
        .collect();
    if queues.is_empty() {
        let message = "the input has no ShareGroupDLQ or ConsumerGroupDLQ";
        return Ok(vec![CheckVerdict::Unknown.of("manifests", message)]);
    }

    let reader = connect(flags).await.map_err(failure)?;
    for topic in &topics {
        reader.declare(topic).map_err(failure)?;
    }
    let crds = json!(redrive_api::crds());
    let accept = |queue: Value| {
        let accepted = validate(&queue, &crds).and_then(|()| reader.declare(&queue));
        (queue, accepted)
    };
    // All are declared first, because the check of one queue considers the others.
    let queues = Vec::from_iter(queues.into_iter().map(accept));
    let checks = queues
        .into_iter()
        .map(|(queue, accepted)| check(&*reader, queue, accepted));
    Ok(stream::iter(checks)
        .buffered(MAX_CONCURRENT_QUEUES)
        .collect()
        .await)
}

async fn check(
    reader: &dyn KafkaReader,
    queue: Value,
    accepted: Result<(), String>,
) -> CheckResult {
    let metadata = &queue["metadata"];
    let parts = [&metadata["namespace"], &metadata["name"]].map(Value::as_str);
    let name = sanitize(&Vec::from_iter(parts.into_iter().flatten()).join("/"));
    let verified = match accepted {
        Ok(()) => reader.verify(queue).await,
        Err(error) => Err(error),
    };

    let (verdict, message) = match verified {
        Ok(verified) if verified.status == "True" => (CheckVerdict::Ok, verified.message),
        Ok(verified) if verified.status == "Unknown" => (CheckVerdict::Unknown, verified.message),
        Ok(verified) => (
            CheckVerdict::Failed,
            format!(
                "{}: {}",
                verified.reason,
                verified.message.replace('\n', ". ")
            ),
        ),
        Err(error) => (CheckVerdict::Failed, error),
    };
    verdict.of(&name, sanitize(&message))
}

fn read(file: &Path) -> Result<String, String> {
    if file.is_dir() {
        return Err("is a folder. Name its files, or pipe in: kubectl kustomize FOLDER".into());
    }
    let mut bytes = Vec::new();
    let mut read_from = |source: &mut dyn Read| source.take(MAX_BYTES + 1).read_to_end(&mut bytes);
    let length = if file == Path::new("-") {
        read_from(&mut std::io::stdin())
    } else {
        std::fs::File::open(file).and_then(|mut file| read_from(&mut file))
    };
    if length.map_err(|error| format!("cannot be read: {error}."))? as u64 > MAX_BYTES {
        return Err(format!("is larger than {} MiB.", MAX_BYTES >> 20));
    }

    let text = decode_text(&bytes).ok_or("is not UTF-8 or UTF-16 text.")?;
    // A failed `helm template` leaves nothing in the pipe, which must not pass.
    if text.trim().is_empty() {
        return Err("is empty. If a command writes it, check that the command has worked.".into());
    }
    Ok(text)
}

/// Also returns the KafkaTopics. The errors have no snippet, because another document may be a Secret.
fn queues_in(text: &str) -> Result<Vec<Value>, String> {
    let options = serde_saphyr::options! {
        with_snippet: false,
        budget: serde_saphyr::budget! { max_documents: usize::MAX, max_nodes: usize::MAX, max_events: usize::MAX },
    };
    let documents: Vec<Value> =
        serde_saphyr::from_multiple_with_options(text, options).map_err(|error| {
            let hint = if text.contains("{{") {
                " Render a chart with helm template first."
            } else {
                " Check the indentation, and that --- separates the objects."
            };
            format!("is not valid YAML: {error}.{hint}")
        })?;
    let objects = documents.into_iter().flat_map(|mut document| {
        let list = document.get_mut("items").map(Value::take);
        match (list, document) {
            (Some(Value::Array(items)), _) | (_, Value::Array(items)) => items,
            (_, document) => vec![document],
        }
    });
    Ok(objects
        .filter(|object| is_meant_as_queue(object) || is_kafka_topic(object))
        .collect())
}

fn is_kafka_topic(object: &Value) -> bool {
    object["kind"] == "KafkaTopic"
}

/// A slip in the kind or the API version must not make the check skip a queue.
fn is_meant_as_queue(object: &Value) -> bool {
    let kind = object["kind"].as_str().unwrap_or_default();
    let version = object["apiVersion"].as_str().unwrap_or_default();
    queue_kind(kind).is_some()
        || (version.starts_with("redrive.dev") && !["DLQReplay", "DLQQuery"].contains(&kind))
}

/// A mistyped field would otherwise be ignored, and the rest of the spec could pass.
fn validate(queue: &Value, crds: &Value) -> Result<(), String> {
    let mut crds = crds.as_array().into_iter().flatten();
    let crd = crds.find(|crd| crd["spec"]["names"]["kind"] == queue["kind"]);
    let (Some(crd), Some(API_VERSION)) = (crd, queue["apiVersion"].as_str()) else {
        return Err(format!(
            "A queue has apiVersion {API_VERSION}, and the kind ShareGroupDLQ or ConsumerGroupDLQ."
        ));
    };
    if !queue["metadata"]["name"].is_string() {
        return Err("metadata.name is missing.".into());
    }
    let mut schema = crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"].clone();
    for name in ["apiVersion", "kind", "metadata", "status"] {
        schema["properties"][name] = json!({});
    }
    match unknown_field(queue, &schema) {
        Some(path) => Err(format!(
            "There is no field {}. Check its spelling and indentation.",
            path.trim_start_matches('.')
        )),
        None => Ok(()),
    }
}

fn unknown_field(value: &Value, schema: &Value) -> Option<String> {
    match (value, &schema["properties"]) {
        _ if schema["x-kubernetes-preserve-unknown-fields"] == true => None,
        (Value::Array(items), _) => items.iter().enumerate().find_map(|(index, item)| {
            Some(format!(
                "[{index}]{}",
                unknown_field(item, &schema["items"])?
            ))
        }),
        (Value::Object(fields), Value::Object(known)) => {
            fields
                .iter()
                .find_map(|(name, value)| match known.get(name) {
                    Some(schema) => Some(format!(".{name}{}", unknown_field(value, schema)?)),
                    None => Some(format!(".{name}")),
                })
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const QUEUE: &str = "apiVersion: redrive.dev/v1alpha1\nkind: ShareGroupDLQ\nmetadata: {name: a}\nspec: {groupId: a, groupConfig: {any: x}}\n";

    #[test]
    fn finds_queues_among_other_documents() {
        let list = json!({"kind": "List", "items": [{"kind": "sharegroupdlq"}, {"kind": "Pod"}]});
        let text =
            format!("# Source: a\n---\n---\nkind: Secret\n---\n{QUEUE}---\n{list}\n---\n- 1\n");
        assert_eq!(queues_in(&text).unwrap().len(), 2);
        assert!(queues_in(&QUEUE.repeat(2)).unwrap_err().contains("---"));
        assert_eq!(
            queues_in(&format!("{QUEUE}---\n").repeat(3000))
                .unwrap()
                .len(),
            3000
        );
    }

    #[test]
    fn yaml_error_quotes_no_other_line() {
        let error = queues_in("password: hunter2\n  name: {{ .Values.name }}").unwrap_err();
        assert!(
            error.contains("helm template") && !error.contains("hunter2"),
            "{error}"
        );
    }

    #[test]
    fn slips_in_the_shape_are_named() {
        let crds = json!(redrive_api::crds());
        let validate = |text: &str| validate(&queues_in(text).unwrap()[0], &crds);
        assert_eq!(validate(QUEUE), Ok(()));
        for (right, wrong, expected) in [
            ("groupId", "groupID", "spec.groupID"),
            ("groupConfig", "topic", "spec.topic.any"),
            ("spec:", "autoReplay: {}\nspec:", "field autoReplay"),
            ("v1alpha1", "v1", "apiVersion"),
            ("ShareGroupDLQ", "ShareGroupDQL", "the kind"),
            ("{name: a}", "7", "metadata.name"),
        ] {
            let error = validate(&QUEUE.replace(right, wrong)).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }
}
