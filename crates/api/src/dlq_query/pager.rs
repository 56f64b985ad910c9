//! Client-side pagination without I/O: builds the DLQQuery for each page and merges the results.

use super::{AnswerKey, DLQQuery, DLQQuerySpec, SealError, answers::*, questions::*};
use crate::{DlqRef, FilterReport, PartitionRanges, Selection};
use serde::de::DeserializeOwned;

/// Pagination stops at this many groups and leaves a cursor. If every message has a distinct error,
/// a page covers only 100.
const MAX_GROUPS: usize = 1000;

#[derive(Debug, thiserror::Error)]
pub enum PagerError {
    /// `reason` is the name of a [`QueryReason`](super::QueryReason).
    #[error("{message}")]
    Refused { reason: String, message: String },
    #[error("the operator has not answered yet")]
    Unanswered,
    #[error("cannot decrypt the answer: {0}")]
    Open(#[from] SealError),
    #[error(
        "cannot parse the answer; check that the versions match with kubectl redrive version: {0}"
    )]
    Read(#[from] serde_json::Error),
    /// See [`Question::is_outdated`].
    #[error("the operator has ignored part of the query")]
    Outdated,
}

/// Runs one query over as many pages as it needs.
///
/// While [`Self::next_query`] returns an object, create it, wait until it has finished, pass it to
/// [`Self::take`] and delete it. A caller can stop after any page and continue later from
/// [`Self::cursor`].
pub struct QueryPager<Q: Question> {
    dlq: DlqRef,
    question: Q,
    key: AnswerKey,
    /// All pages so far, merged. `None` before the first page.
    pub answer: Option<Q::Answer>,
    /// Where the next page starts. `None` after the last page.
    pub cursor: Option<String>,
    /// Records scanned so far.
    pub scanned: i64,
    /// Records not scanned yet.
    pub remaining: i64,
    /// The size of all pages so far, which counts toward
    /// [`ANSWER_BYTES_PER_MINUTE`](super::ANSWER_BYTES_PER_MINUTE).
    pub answer_bytes: usize,
}

impl<Q: Question> QueryPager<Q> {
    pub fn new(dlq: impl Into<DlqRef>, question: Q) -> Self {
        let key = AnswerKey::generate();
        Self {
            dlq: dlq.into(),
            question,
            key,
            answer: None,
            cursor: None,
            scanned: 0,
            remaining: 0,
            answer_bytes: 0,
        }
    }

    /// Returns `None` once the answer is complete or has reached the question's limit, which may
    /// exceed one page.
    pub fn next_query(&self) -> Option<DLQQuery> {
        let question = match &self.answer {
            Some(merged) => self.question.clone().rest(merged, self.cursor.clone()?)?,
            None => self.question.clone(),
        };
        let mut spec = DLQQuerySpec {
            dlq_ref: self.dlq.clone(),
            answer_to: Some(self.key.public()),
            messages: None,
            message: None,
            export: None,
            groups: None,
            why: None,
            activity: None,
            sent: None,
            discover: None,
            unmask: None,
        };
        question.put(&mut spec);
        let metadata = kube::core::ObjectMeta {
            generate_name: Some("query-".into()),
            labels: Some([(crate::EXCLUDE_FROM_BACKUP.into(), "true".into())].into()),
            ..Default::default()
        };
        Some(DLQQuery {
            metadata,
            spec,
            status: None,
        })
    }

    /// Merges the page in a finished query into [`Self::answer`].
    pub fn take(&mut self, query: &DLQQuery) -> Result<(), PagerError> {
        let (Some(status), Some(state), true) = (&query.status, query.state(), query.is_finished())
        else {
            return Err(PagerError::Unanswered);
        };
        let Some(sealed) = &status.answer else {
            return Err(PagerError::Refused {
                reason: state.reason.clone(),
                message: state.message.clone(),
            });
        };
        let page = serde_json::from_slice(&self.key.open(sealed)?)?;
        if self.question.is_outdated(&page) {
            return Err(PagerError::Outdated);
        }
        match &mut self.answer {
            Some(merged) => Q::join(merged, page),
            None => self.answer = Some(page),
        }
        self.answer_bytes += sealed.len();
        self.cursor.clone_from(&status.cursor);
        self.scanned += status.scanned.unwrap_or_default();
        self.remaining = status.remaining.unwrap_or_default();
        Ok(())
    }
}

/// A kind of query whose answer can span several pages.
pub trait Question: Clone + Send + Sync {
    type Answer: DeserializeOwned + Send + Sync;

    /// Sets the field of `spec` for this kind of query.
    fn put(self, spec: &mut DLQQuerySpec);

    /// Returns the question for the next page, or `None` if the answer has reached its limit.
    fn rest(self, merged: &Self::Answer, cursor: String) -> Option<Self>;

    /// Appends a page to the answer.
    fn join(merged: &mut Self::Answer, page: Self::Answer);

    /// Whether the page comes from an operator that does not know all of the question, and so has
    /// answered another one.
    fn is_outdated(&self, _page: &Self::Answer) -> bool {
        false
    }
}

fn rows_left(limit: Option<i32>, rows: usize) -> Option<i32> {
    let left = limit.unwrap_or(DEFAULT_LIMIT) - i32::try_from(rows).ok()?;
    (left > 0).then_some(left)
}

impl Question for MessagesQuestion {
    type Answer = MessagesAnswer;

    fn put(self, spec: &mut DLQQuerySpec) {
        spec.messages = Some(Self {
            limit: self.limit.map(|limit| limit.min(MAX_LIMIT)),
            ..self
        });
    }

    fn rest(self, merged: &MessagesAnswer, cursor: String) -> Option<Self> {
        Some(Self {
            limit: Some(rows_left(self.limit, merged.messages.len())?),
            cursor: Some(cursor),
            ..self
        })
    }

    fn join(merged: &mut MessagesAnswer, page: MessagesAnswer) {
        merged.messages.extend(page.messages);
        merged.unsearchable += page.unsearchable;
        FilterReport::join(&mut merged.filters, page.filters);
    }

    fn is_outdated(&self, page: &Self::Answer) -> bool {
        if page.columns.is_empty() && !self.columns.is_empty() {
            return true;
        }
        let Some(selection) = &self.selection else {
            return false;
        };
        let has_open = page
            .messages
            .iter()
            .any(|message| message.state == MessageState::Open);
        (page.filters.is_none() && selection.has_payload_filters())
            || (has_open && selection.closed_state().is_some())
    }
}

impl Question for MessageQuestion {
    type Answer = MessageAnswer;

    fn put(self, spec: &mut DLQQuerySpec) {
        spec.message = Some(self);
    }

    fn rest(self, _: &MessageAnswer, cursor: String) -> Option<Self> {
        Some(Self {
            cursor: Some(cursor),
            ..self
        })
    }

    fn join(merged: &mut MessageAnswer, mut part: MessageAnswer) {
        merged
            .contents()
            .zip(part.contents())
            .for_each(|(content, next)| content.bytes.append(&mut next.bytes));
    }
}

impl Question for GroupsQuestion {
    type Answer = GroupsAnswer;

    fn put(self, spec: &mut DLQQuerySpec) {
        spec.groups = Some(self);
    }

    fn rest(self, merged: &GroupsAnswer, cursor: String) -> Option<Self> {
        (merged.groups.len() < MAX_GROUPS).then_some(Self {
            cursor: Some(cursor),
            ..self
        })
    }

    fn join(merged: &mut GroupsAnswer, page: GroupsAnswer) {
        page.groups
            .into_iter()
            .for_each(|group| merged.add_group(group));
        page.buckets
            .into_iter()
            .for_each(|bucket| merged.add_bucket(bucket));
        merged.offsets = (merged.offsets.take().zip(page.offsets))
            .map(|(earlier, later)| [earlier, later].concat());
        merged.earlier_attempts += page.earlier_attempts;
        merged.unsearchable += page.unsearchable;
        FilterReport::join(&mut merged.filters, page.filters);
    }

    fn is_outdated(&self, page: &Self::Answer) -> bool {
        page.filters.is_none()
            && self
                .selection
                .as_ref()
                .is_some_and(Selection::has_payload_filters)
    }
}

impl Question for ActivityQuestion {
    type Answer = ActivityAnswer;

    fn put(self, spec: &mut DLQQuerySpec) {
        spec.activity = Some(Self {
            limit: self.limit.map(|limit| limit.min(MAX_LIMIT)),
            ..self
        });
    }

    fn rest(self, merged: &ActivityAnswer, cursor: String) -> Option<Self> {
        Some(Self {
            limit: Some(rows_left(self.limit, merged.replays.len())?),
            cursor: Some(cursor),
        })
    }

    fn join(merged: &mut ActivityAnswer, page: ActivityAnswer) {
        merged.replays.extend(page.replays);
        merged.expired_runs = page.expired_runs;
    }
}

impl Question for SentQuestion {
    type Answer = SentAnswer;

    fn put(self, spec: &mut DLQQuerySpec) {
        spec.sent = Some(self);
    }

    fn rest(self, _: &SentAnswer, cursor: String) -> Option<Self> {
        Some(Self {
            cursor: Some(cursor),
            ..self
        })
    }

    fn join(merged: &mut SentAnswer, page: SentAnswer) {
        merged.sent.extend(page.sent);
        join_ranges(&mut merged.unsent, page.unsent);
        join_ranges(&mut merged.uncertain, page.uncertain);
    }
}

/// Appends `page` so that each partition appears once, as a selection requires.
fn join_ranges(merged: &mut Vec<PartitionRanges>, page: Vec<PartitionRanges>) {
    for next in page {
        match merged
            .last_mut()
            .filter(|last| last.partition == next.partition)
        {
            Some(last) => last.ranges.extend([",", next.ranges.as_str()]),
            None => merged.push(next),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::{DiscoverAnswer, DiscoverQuestion, WhyAnswer, WhyQuestion};
    use super::*;
    use serde_json::json;

    #[test]
    fn answer_that_lacks_what_was_asked_for_is_outdated() {
        let applied = MessagesAnswer {
            columns: vec![".a".into()],
            filters: Some(FilterReport::default()),
            ..MessagesAnswer::default()
        };
        for (question, is_outdated) in [
            (json!({"selection": {"keys": ["a"]}}), false),
            (json!({"selection": {"where": [".a"]}}), true),
            (json!({"columns": [".a"]}), true),
        ] {
            let parsed: MessagesQuestion =
                serde_json::from_value(question.clone()).expect("a question");
            assert_eq!(
                parsed.is_outdated(&MessagesAnswer::default()),
                is_outdated,
                "{question}"
            );
            assert!(!parsed.is_outdated(&applied), "{question}");
        }
        assert!(WhyQuestion::default().is_outdated(&WhyAnswer::default()));
        assert!(DiscoverQuestion::default().is_outdated(&DiscoverAnswer::default()));
    }
}
