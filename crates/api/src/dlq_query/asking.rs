//! The asker's side, without I/O: which object to create next, and what its pages add up to.

use super::{AnswerKey, DLQQuery, DLQQuerySpec, SealError, answers::*, questions::*};
use crate::{DlqRef, PartitionRanges};
use serde::de::DeserializeOwned;

/// Counting stops here, with a cursor. Where each message has an error text of its own, a page counts only a hundred.
const MOST_GROUPS: usize = 1000;

#[derive(Debug, thiserror::Error)]
pub enum AskError {
    /// `reason` is the name of a [`QueryReason`](super::QueryReason).
    #[error("{message}")]
    Refused { reason: String, message: String },
    #[error("the operator has not answered yet")]
    Unanswered,
    #[error("the answer can't be opened: {0}")]
    Open(#[from] SealError),
    #[error("the answer can't be read; see whether the versions fit with kubectl redrive version: {0}")]
    Read(#[from] serde_json::Error),
}

/// One question over as many pages as it takes.
///
/// While [`Self::next_query`] gives an object: create it, wait until it [is over](DLQQuery::is_over), hand it to
/// [`Self::take`] and delete it. One may stop after any page, and go on later from [`Self::cursor`].
pub struct Asking<Q: Question> {
    dlq: String,
    question: Q,
    key: AnswerKey,
    /// All pages so far as one. None before the first.
    pub answer: Option<Q::Answer>,
    /// Where the next page begins. None after the last.
    pub cursor: Option<String>,
    /// Records looked at so far, and not yet.
    pub scanned: i64,
    pub remaining: i64,
}

impl<Q: Question> Asking<Q> {
    pub fn new(dlq: impl Into<String>, question: Q) -> Self {
        let key = AnswerKey::generate();
        Self { dlq: dlq.into(), question, key, answer: None, cursor: None, scanned: 0, remaining: 0 }
    }

    /// None once the answer is whole, or has as many rows as the question's limit. That may be larger than a page.
    pub fn next_query(&self) -> Option<DLQQuery> {
        let question = match &self.answer {
            Some(so_far) => self.question.clone().rest(so_far, self.cursor.clone()?)?,
            None => self.question.clone(),
        };
        let mut spec = DLQQuerySpec {
            dlq_ref: DlqRef { name: self.dlq.clone() },
            answer_to: Some(self.key.public()),
            messages: None,
            message: None,
            groups: None,
            activity: None,
            sent: None,
        };
        question.put(&mut spec);
        let metadata = kube::core::ObjectMeta { generate_name: Some("query-".into()), ..Default::default() };
        Some(DLQQuery { metadata, spec, status: None })
    }

    pub fn take(&mut self, query: &DLQQuery) -> Result<(), AskError> {
        let (status, state) =
            query.status.as_ref().zip(query.state()).filter(|_| query.is_over()).ok_or(AskError::Unanswered)?;
        let refused = || AskError::Refused { reason: state.reason.clone(), message: state.message.clone() };
        let page = serde_json::from_slice(&self.key.open(status.answer.as_ref().ok_or_else(refused)?)?)?;
        match &mut self.answer {
            Some(so_far) => Q::join(so_far, page),
            None => self.answer = Some(page),
        }
        self.cursor.clone_from(&status.cursor);
        self.scanned += status.scanned.unwrap_or_default();
        self.remaining = status.remaining.unwrap_or_default();
        Ok(())
    }
}

pub trait Question: Clone + Send + Sync {
    type Answer: DeserializeOwned + Send + Sync;

    fn put(self, spec: &mut DLQQuerySpec);

    /// The question for what is still missing; none where that is nothing.
    fn rest(self, so_far: &Self::Answer, cursor: String) -> Option<Self>;

    fn join(so_far: &mut Self::Answer, page: Self::Answer);
}

fn missing(limit: Option<i32>, rows: usize) -> Option<i32> {
    Some(limit.unwrap_or(DEFAULT_LIMIT) - i32::try_from(rows).ok()?).filter(|missing| *missing > 0)
}

impl Question for MessagesQuestion {
    type Answer = MessagesAnswer;

    fn put(self, spec: &mut DLQQuerySpec) {
        spec.messages = Some(Self { limit: self.limit.map(|limit| limit.min(LARGEST_LIMIT)), ..self });
    }

    fn rest(self, so_far: &MessagesAnswer, cursor: String) -> Option<Self> {
        Some(Self { limit: Some(missing(self.limit, so_far.messages.len())?), cursor: Some(cursor), ..self })
    }

    fn join(so_far: &mut MessagesAnswer, page: MessagesAnswer) {
        so_far.messages.extend(page.messages);
        so_far.unsearchable += page.unsearchable;
    }
}

impl Question for MessageQuestion {
    type Answer = MessageAnswer;

    fn put(self, spec: &mut DLQQuerySpec) {
        spec.message = Some(self);
    }

    fn rest(self, _: &MessageAnswer, cursor: String) -> Option<Self> {
        Some(Self { cursor: Some(cursor), ..self })
    }

    fn join(so_far: &mut MessageAnswer, mut part: MessageAnswer) {
        so_far.contents().zip(part.contents()).for_each(|(whole, more)| whole.bytes.append(&mut more.bytes));
    }
}

impl Question for GroupsQuestion {
    type Answer = GroupsAnswer;

    fn put(self, spec: &mut DLQQuerySpec) {
        spec.groups = Some(self);
    }

    fn rest(self, so_far: &GroupsAnswer, cursor: String) -> Option<Self> {
        (so_far.groups.len() < MOST_GROUPS).then_some(Self { cursor: Some(cursor), ..self })
    }

    fn join(so_far: &mut GroupsAnswer, page: GroupsAnswer) {
        page.groups.into_iter().for_each(|group| so_far.add_group(group));
        page.buckets.into_iter().for_each(|bucket| so_far.add_bucket(bucket));
        so_far.unsearchable += page.unsearchable;
    }
}

impl Question for ActivityQuestion {
    type Answer = ActivityAnswer;

    fn put(self, spec: &mut DLQQuerySpec) {
        spec.activity = Some(Self { limit: self.limit.map(|limit| limit.min(LARGEST_LIMIT)), ..self });
    }

    fn rest(self, so_far: &ActivityAnswer, cursor: String) -> Option<Self> {
        Some(Self { limit: Some(missing(self.limit, so_far.replays.len())?), cursor: Some(cursor) })
    }

    fn join(so_far: &mut ActivityAnswer, page: ActivityAnswer) {
        so_far.replays.extend(page.replays);
    }
}

impl Question for SentQuestion {
    type Answer = SentAnswer;

    fn put(self, spec: &mut DLQQuerySpec) {
        spec.sent = Some(self);
    }

    fn rest(self, _: &SentAnswer, cursor: String) -> Option<Self> {
        Some(Self { cursor: Some(cursor), ..self })
    }

    fn join(so_far: &mut SentAnswer, page: SentAnswer) {
        so_far.sent.extend(page.sent);
        join_ranges(&mut so_far.unsent, page.unsent);
        join_ranges(&mut so_far.uncertain, page.uncertain);
    }
}

/// Each partition once, as a selection wants it.
fn join_ranges(so_far: &mut Vec<PartitionRanges>, page: Vec<PartitionRanges>) {
    for more in page {
        match so_far.last_mut().filter(|last| last.partition == more.partition) {
            Some(last) => last.ranges.extend([",", more.ranges.as_str()]),
            None => so_far.push(more),
        }
    }
}
