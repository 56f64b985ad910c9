//! Groups failed messages by the root exception that their application reported, and by the error's wording.

use super::wording::{self, Error, Group};
use crate::api::dlq_query::{Content, ExceptionGroup};
use crate::error::ScanError;
use crate::kafka::reader::Fetcher;
use crate::message::Message;
use crate::query::snapshot::Snapshot;
use crate::scan::scanner::incremental::MAX_ERROR_MESSAGE_BYTES;

/// Limits the stack trace of each group's example.
const MAX_SEARCHED_BYTES: usize = 256 << 10;

/// Returns the largest groups, each with the message of one exception.
pub async fn group(snapshot: &Snapshot<'_>, messages: &[Message]) -> Result<Vec<ExceptionGroup>, ScanError> {
    let format = snapshot.scope.format;
    if format.name().is_none() {
        return Ok(Vec::new());
    }
    let at = |message: &Message| snapshot.coordinates(message.dead_letter.partition, message.dead_letter.offset);
    let fetcher = format.fetcher(Fetcher::new(snapshot.scope.settings));
    let mut texts = fetcher
        .fetch_as(&Vec::from_iter(messages.iter().map(at)), |record, _| {
            let text = format.error_message(&record).filter(|_| snapshot.scope.masks.is_empty());
            text.map(|text| Content::excerpt(text, MAX_ERROR_MESSAGE_BYTES))
        })
        .await?;
    let errors = messages
        .iter()
        .map(|message| Error { class: &message.dead_letter.message, text: texts.take(&at(message)).flatten() });
    let errors = Vec::from_iter(errors);
    let groups = wording::group(&errors);

    // A filter also searches the stack trace, in which a word from another group's error may be part of a class name.
    let example = |group: &Group| at(&messages[group.members[0]]);
    let mut searched = fetcher
        .fetch_as(&Vec::from_iter(groups.iter().map(example)), |record, _| {
            let bytes = Vec::from_iter(format.error_texts(&record).flatten().copied().take(MAX_SEARCHED_BYTES));
            String::from_utf8_lossy(&bytes).into_owned()
        })
        .await?;
    let searched = Vec::from_iter(groups.iter().map(|group| searched.take(&example(group)).unwrap_or_default()));
    Ok(wording::describe(&errors, &groups, &searched))
}
