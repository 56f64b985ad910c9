//! Groups failed messages by the root exception that their application reported, and by the error's
//! wording.

use super::wording::{self, Error, WordingGroup};
use crate::api::dlq_query::{Content, ExceptionGroup};
use crate::error::ScanError;
use crate::kafka::reader::Fetcher;
use crate::ledger::dead_letter::DeadLetterId;
use crate::message::Message;
use crate::query::snapshot::Snapshot;
use crate::scan::scanner::incremental::MAX_ERROR_MESSAGE_BYTES;
use redrive_payload::explain::MIN_SUPPORT;
use std::collections::BTreeMap;

/// Limits the stack trace of each group's example.
const MAX_SEARCHED_BYTES: usize = 256 << 10;
/// More rare wordings than this probably differ only by a name in them.
const MAX_RARE_WORDINGS: usize = 3;

#[derive(Default)]
pub struct Exceptions {
    /// The largest groups, each with the message of one exception.
    pub groups: Vec<ExceptionGroup>,
    /// A message has no entry if its group says nothing about its cause.
    members: BTreeMap<DeadLetterId, ExceptionMember>,
}

struct ExceptionMember {
    /// An index into [`Exceptions::groups`].
    group: usize,
    /// The message of this member's own exception.
    text: Option<Content>,
}

impl Exceptions {
    pub fn group_of(&self, dead_letter: DeadLetterId) -> Option<usize> {
        Some(self.members.get(&dead_letter)?.group)
    }

    /// Returns the message's group, with that message as its example.
    pub fn example(&self, dead_letter: DeadLetterId) -> Option<ExceptionGroup> {
        let ExceptionMember { group, text } = self.members.get(&dead_letter)?;
        Some(ExceptionGroup {
            example: text.clone(),
            ..self.groups[*group].clone()
        })
    }

    /// The value of `errorContains` that selects a group. `None` if every value would select
    /// another group too.
    pub fn search_term(&self, group: &ExceptionGroup) -> Option<String> {
        let class = group.class.trim_end_matches('…');
        let is_whole_class = !class.is_empty()
            && self
                .groups
                .iter()
                .filter(|other| other.class.contains(class))
                .count()
                == 1;
        group
            .wording
            .clone()
            .or(is_whole_class.then(|| class.into()))
    }
}

pub async fn group(snapshot: &Snapshot<'_>, messages: &[Message]) -> Result<Exceptions, ScanError> {
    let format = snapshot.scope.format;
    if format.name().is_none() {
        return Ok(Exceptions::default());
    }
    let at = |message: &Message| {
        snapshot.coordinates(message.dead_letter.partition, message.dead_letter.offset)
    };
    let fetcher = format.fetcher(Fetcher::new(snapshot.scope.settings));
    let mut texts = fetcher
        .fetch_as(&Vec::from_iter(messages.iter().map(at)), |record, _| {
            if !snapshot.scope.masks.is_empty() {
                return None;
            }
            let text = format.error_message(&record)?;
            Some(Content::excerpt(text, MAX_ERROR_MESSAGE_BYTES))
        })
        .await?;
    let errors = messages.iter().map(|message| Error {
        class: &message.dead_letter.message,
        text: texts.take(&at(message)).flatten(),
    });
    let errors = Vec::from_iter(errors);
    let groups = wording::group(&errors);

    // A filter also searches the stack trace, in which a word from another group's error may be
    // part of a class name.
    let example = |group: &WordingGroup| at(&messages[group.members[0]]);
    let mut searched = fetcher
        .fetch_as(&Vec::from_iter(groups.iter().map(example)), |record, _| {
            let bytes = Vec::from_iter(
                format
                    .error_texts(&record)
                    .flatten()
                    .copied()
                    .take(MAX_SEARCHED_BYTES),
            );
            String::from_utf8_lossy(&bytes).into_owned()
        })
        .await?;
    let searched = Vec::from_iter(
        groups
            .iter()
            .map(|group| searched.take(&example(group)).unwrap_or_default()),
    );

    let is_rare = |group: &WordingGroup| {
        group.members.len() < MIN_SUPPORT && errors[group.members[0]].class.is_empty()
    };
    let keeps_rare = groups.iter().filter(|group| is_rare(group)).count() <= MAX_RARE_WORDINGS;
    let mut members = BTreeMap::new();
    for (index, group) in groups
        .iter()
        .enumerate()
        .filter(|(_, group)| keeps_rare || !is_rare(group))
    {
        members.extend(group.members.iter().map(|row| {
            let member = ExceptionMember {
                group: index,
                text: errors[*row].text.clone(),
            };
            (messages[*row].dead_letter.id(), member)
        }));
    }
    Ok(Exceptions {
        groups: wording::describe(&errors, &groups, &searched),
        members,
    })
}
