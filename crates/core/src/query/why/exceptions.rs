//! Groups failed messages by the root exception that their application reported or, without a class, by the error's wording.

use crate::api::dlq_query::{Content, ExceptionGroup};
use crate::kafka::reader::Fetcher;
use crate::query::snapshot::Snapshot;
use crate::scan::message::Message;
use crate::scan::scanner::incremental::MAX_ERROR_MESSAGE_BYTES;
use crate::scan::scope::ScanError;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

const MAX_GROUPS: usize = 10;
/// The end of a long error often quotes the payload.
const MAX_WORDS: usize = 6;

/// Returns the largest groups, each with the message of one exception.
pub async fn group(snapshot: &Snapshot<'_>, messages: &[Message]) -> Result<Vec<ExceptionGroup>, ScanError> {
    let format = snapshot.scope.format;
    if format.name().is_none() {
        return Ok(Vec::new());
    }
    let at = |message: &Message| snapshot.coordinates(message.dead_letter.partition, message.dead_letter.offset);
    // One example serves a whole class.
    let mut classes = BTreeSet::new();
    let wanted = messages
        .iter()
        .filter(|message| message.dead_letter.message.is_empty() || classes.insert(&message.dead_letter.message));
    let wanted: Vec<_> = wanted.map(at).collect();
    let fetcher = format.fetcher(Fetcher::new(snapshot.scope.settings));
    let mut texts = fetcher
        .fetch_as(&wanted, |record, _| {
            let text = format.error_message(&record).filter(|_| snapshot.scope.masks.is_empty());
            text.map(|text| Content::excerpt(text, MAX_ERROR_MESSAGE_BYTES))
        })
        .await?;

    let mut groups = BTreeMap::new();
    for message in messages {
        let class = &message.dead_letter.message;
        let example = texts.take(&at(message)).flatten();
        let wording = match &example {
            _ if !class.is_empty() => String::new(),
            Some(example) => wording(&example.bytes),
            None => continue,
        };
        let start = example.as_ref().filter(|_| class.is_empty()).map(|example| first_words(&example.bytes));
        let new = || ExceptionGroup { class: class.to_string(), example, failed: 0, wording: start.clone() };
        let group = groups.entry((class, wording)).or_insert_with(new);
        group.failed += 1;
        group.wording = group.wording.take().zip(start).and_then(|(common, start)| common_words(&common, &start));
    }
    let mut groups: Vec<_> = groups.into_values().collect();
    groups.sort_by_key(|group| Reverse(group.failed));
    groups.truncate(MAX_GROUPS);
    Ok(groups)
}

/// Returns the first words of an error, without those that look like values.
fn wording(text: &[u8]) -> String {
    let text = String::from_utf8_lossy(text);
    let words =
        text.split_whitespace().filter(|word| !word.contains(|c: char| c.is_ascii_digit() || "@{[".contains(c)));
    words.take(MAX_WORDS).collect::<Vec<_>>().join(" ")
}

fn first_words(text: &[u8]) -> String {
    let text = String::from_utf8_lossy(text);
    let words =
        text.trim_start().split(' ').take_while(|word| !word.contains(|c: char| c.is_control() || c == '\u{fffd}'));
    words.take(MAX_WORDS).collect::<Vec<_>>().join(" ")
}

fn common_words(one: &str, other: &str) -> Option<String> {
    let common = one.split(' ').zip(other.split(' ')).take_while(|(one, other)| one == other).map(|(word, _)| word);
    Some(common.collect::<Vec<_>>().join(" ")).filter(|common| !common.trim().is_empty())
}
