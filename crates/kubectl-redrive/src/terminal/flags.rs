//! Rewrites the operator's messages for the command line. A status names YAML fields, but here the user has flags.

use crate::views::text::shell_quote;
use redrive_api::Target;
use serde_json::{Value, json};

/// The DLQReplay fields that have a flag. Fields of an existing queue have none, so they stay as they are.
const FLAGS: [(&str, &str); 42] = [
    ("selection.offsets", "--message"),
    ("selection.sourceOffsets", "--message"),
    ("selection.excludeOffsets", "--exclude"),
    ("selection.excludeSourceOffsets", "--exclude"),
    ("selection.remainderOf", "--remainder-of"),
    ("selection.returned", "--returned"),
    ("selection.unconfirmed", "--unconfirmed"),
    ("selection.skipSuperseded", "--skip-superseded"),
    ("selection.includeReplayed", "--include-replayed"),
    ("selection.causes", "--cause"),
    ("selection.where", "--where"),
    ("selection.contains", "--contains"),
    ("selection.payloadContains", "--contains"),
    ("selection.errorContains", "--error-contains"),
    ("selection.minDeliveries", "--min-deliveries"),
    ("selection.maxAttempts", "--max-attempts"),
    ("selection.minAttempts", "--min-attempts"),
    ("selection.sourceTopics", "--source-topic"),
    ("selection.sourcePartitions", "--source-partition"),
    ("selection.deadLettered", "--since or --until"),
    ("selection.keys", "--key"),
    ("selection.keyEncoding", "--key-encoding"),
    ("selection.headers", "--header"),
    ("selection.limit", "--limit"),
    ("target.topic", "--to"),
    ("target.groupId", "--group"),
    ("target.partitioning", "--partitioning"),
    ("target.keyHash", "--key-hash"),
    ("target.timestamp", "--timestamp"),
    ("target.errorHeaders", "--error-headers"),
    ("canary.initialStepSize", "--first-step"),
    ("canary.maxStepSize", "--max-step"),
    ("canary.stepTimeoutSeconds", "--step-timeout"),
    ("canary.maxReturned", "--tolerate"),
    ("allowOtherReaders", "--allow-reader"),
    ("allowInexactCopies", "--allow-inexact-copies"),
    ("trustSources", "--trust-source"),
    ("onUnsendable", "--skip-unsendable"),
    ("messagesPerSecond", "--rate"),
    ("strategy", "--strategy"),
    ("payloadContains", "--contains"),
    ("sourcePartitions", "--source-partition"),
];

/// The connection fields that `create` fills in from its flags.
const KAFKA_FLAGS: [(&str, &str); 7] = [
    ("spec.kafka.strimziCluster", "--strimzi-cluster"),
    ("set strimziCluster.namespace", "write NAMESPACE/NAME"),
    ("strimziCluster.listener", "--listener"),
    ("spec.kafka.bindingSecret", "--binding-secret"),
    ("spec.kafka.tls.caSecret", "--ca-secret"),
    ("spec.kafka.tls.clientSecret", "--client-secret"),
    ("spec.kafka.sasl.secret", "--sasl-secret"),
];

/// Phrases that only make sense to someone who writes manifests.
const PHRASES: [(&str, &str); 7] = [
    ("set --", "add --"),
    ("Set --", "Add --"),
    ("by setting --", "by adding --"),
    ("--source-topic (--source-topic)", "--source-topic"),
    (" (canary.consumerWaitSeconds)", ""),
    ("create a DLQReplay with", "run it again with"),
    ("create a new DLQReplay", "start a new replay"),
];

/// A field in a message, with its value if it has one.
struct Mention {
    length: usize,
    flags: String,
    has_value: bool,
}

pub fn instead_of_fields(message: &str) -> String {
    let mut text = String::new();
    let mut copied = 0;
    for (start, mention) in mentions(message) {
        text += &message[copied..start];
        text += &mention.flags;
        copied = start + mention.length;
    }
    text += &message[copied..];
    PHRASES.iter().fold(without_status_references(&text), |text, (from, to)| text.replace(from, to))
}

/// Rewrites a connection error for a queue that does not exist yet.
pub fn instead_of_kafka_fields(message: &str) -> String {
    KAFKA_FLAGS.iter().fold(message.to_owned(), |text, (field, flag)| text.replace(field, flag))
}

/// Returns the flags for all the fields that the message gives a value for.
pub fn suggested_in(message: &str) -> String {
    let with_values = mentions(message).into_iter().filter(|(_, mention)| mention.has_value);
    with_values.map(|(_, mention)| mention.flags).collect::<Vec<_>>().join(" ")
}

/// Returns the flags that reproduce a target, each with a leading space.
pub fn for_target(target: Option<&Target>) -> String {
    let (fields, defaults) = (json!(target), json!(Target::default()));
    let changed = fields.as_object().into_iter().flatten().filter(|(name, value)| defaults[name] != **value);
    let flags = changed.filter_map(|(name, value)| with_value(flag_for(&format!("target.{name}"))?, value));
    flags.map(|flag| format!(" {flag}")).collect()
}

fn flag_for(field: &str) -> Option<&'static str> {
    FLAGS.iter().find(|(name, _)| *name == field).map(|(_, flag)| *flag)
}

fn mentions(message: &str) -> Vec<(usize, Mention)> {
    let word_starts = [0].into_iter().chain(message.match_indices([' ', '(']).map(|(index, _)| index + 1));
    let mut mentions = Vec::new();
    let mut end = 0;
    for start in word_starts {
        if start >= end
            && let Some(mention) = mention_at(&message[start..])
        {
            end = start + mention.length;
            mentions.push((start, mention));
        }
    }
    mentions
}

fn mention_at(text: &str) -> Option<Mention> {
    let path = first_word(text);
    let field = path.strip_prefix("spec.").unwrap_or(path);
    let flag = flag_for(field)?;
    let value = text[path.len()..].strip_prefix(": ").and_then(leading_value);
    match value.and_then(|(length, value)| Some((length, with_value(flag, &value)?))) {
        Some((length, flags)) => Some(Mention { length: path.len() + ": ".len() + length, flags, has_value: true }),
        // Without a value or a prefix, this is an ordinary word.
        None if path == "strategy" => None,
        None => Some(Mention { length: path.len(), flags: flag.into(), has_value: false }),
    }
}

fn first_word(text: &str) -> &str {
    let end = text.find(|c: char| !c.is_ascii_alphanumeric() && !".-_%".contains(c)).unwrap_or(text.len());
    text[..end].trim_end_matches('.')
}

/// Parses a list, a number, a boolean or an enum value. A lowercase word after the colon is prose.
fn leading_value(text: &str) -> Option<(usize, Value)> {
    if text.starts_with('[') {
        let mut candidates = text.match_indices(']').map(|(index, _)| &text[..=index]);
        return candidates.find_map(|list| Some((list.len(), serde_saphyr::from_str(list).ok()?)));
    }
    let word = first_word(text);
    let value = match word.parse::<bool>() {
        Ok(value) => json!(value),
        Err(_) if word.starts_with(|c: char| c.is_ascii_uppercase() || c.is_ascii_digit()) => json!(word),
        Err(_) => return None,
    };
    Some((word.len(), value))
}

fn with_value(flag: &str, value: &Value) -> Option<String> {
    Some(match (flag, value) {
        ("--returned", Value::Bool(false)) => "--skip-returned".into(),
        (_, Value::Bool(true)) => flag.into(),
        ("--skip-unsendable", _) if value == "Skip" => flag.into(),
        ("--skip-unsendable", _) => return None,
        ("--message" | "--exclude", Value::Array(entries)) => {
            format!("{flag} {}", entries.iter().map(addresses).collect::<Option<Vec<_>>>()?.join(","))
        }
        (_, Value::Array(items)) => {
            items.iter().map(|item| with_value(flag, item)).collect::<Option<Vec<_>>>()?.join(" ")
        }
        ("--strategy" | "--partitioning" | "--key-hash" | "--timestamp" | "--error-headers", Value::String(name)) => {
            format!("{flag} {}", kebab_case(name))
        }
        ("--tolerate", Value::String(tolerance)) => format!("{flag} {tolerance}"),
        (_, Value::String(text)) => format!("{flag} {}", shell_quote(text)),
        (_, Value::Number(number)) => format!("{flag} {number}"),
        _ => return None,
    })
}

fn addresses(entry: &Value) -> Option<String> {
    let topic = entry["topic"].as_str().map(|topic| format!("{topic}-")).unwrap_or_default();
    let partition = entry["partition"].as_i64()?;
    let ranges = entry["ranges"].as_str()?.split(',').map(|range| format!("{topic}{partition}@{range}"));
    Some(shell_quote(&ranges.collect::<Vec<_>>().join(",")))
}

fn kebab_case(name: &str) -> String {
    let separated: String = name.chars().flat_map(|c| c.is_uppercase().then_some('-').into_iter().chain([c])).collect();
    separated.trim_start_matches('-').to_lowercase()
}

/// Removes remarks such as `(status.unsettled)`.
fn without_status_references(text: &str) -> String {
    let mut parts = text.split(" (status.");
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |kept, part| kept + part.split_once(')').map_or("", |(_, after)| after))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::Cli;
    use clap::CommandFactory;

    #[test]
    fn fields_become_flags() {
        for (message, expected) in [
            ("set spec.onUnsendable: Skip to replay the 3", "add --skip-unsendable to replay the 3"),
            ("send by setting strategy: AllAtOnce.", "send by adding --strategy all-at-once."),
            (
                r#"set spec.allowOtherReaders: [mail, "a] $(b)"]. Then"#,
                "add --allow-reader mail --allow-reader 'a] $(b)'. Then",
            ),
            (
                r#"with selection.excludeOffsets: [{partition: 0, ranges: "0-2,9"}, {partition: 2, ranges: "7"}] and more"#,
                "with --exclude 0@0-2,0@9,2@7 and more",
            ),
            (r#"selection.sourceOffsets: [{topic: a, partition: 1, ranges: "8"}]"#, "--message a-1@8"),
            ("selection.returned: false, canary.maxReturned: 0.5%.", "--skip-returned, --tolerate 0.5%."),
            ("spec.target.topic: dlq.x is the ledger", "--to: dlq.x is the ledger"),
            ("5 have not settled (status.unsettled). Wait", "5 have not settled. Wait"),
        ] {
            assert_eq!(instead_of_fields(message), expected);
        }
    }

    #[test]
    fn other_text_is_unchanged() {
        for message in
            ["in spec.groupConfig of the ShareGroupDLQ", "another strategy", "topic my.target.topic (größer)"]
        {
            assert_eq!(instead_of_fields(message), message);
        }
    }

    #[test]
    fn suggested_values_form_one_list() {
        let message = "keys move in spec.target.topic; set target.partitioning: Key and target.keyHash: Crc32";
        assert_eq!(suggested_in(message), "--partitioning key --key-hash crc32");
    }

    #[test]
    fn target_is_repeated_without_defaults() {
        let target = Target { topic: Some("Retry".into()), ..Target::default() };
        assert_eq!([for_target(Some(&target)), for_target(None)], [" --to Retry", ""]);
    }

    #[test]
    fn every_flag_exists() {
        let cli = Cli::command();
        let replay = cli.find_subcommand("replay").expect("the replay command");
        for flag in FLAGS.iter().flat_map(|(_, flags)| flags.split(" or ")) {
            assert!(replay.get_arguments().any(|argument| argument.get_long() == flag.strip_prefix("--")), "{flag}");
        }
    }
}
