//! Searches many queues for messages, and yields what it finds page by page.

use super::{Cluster, QueueId, QueueView};
use crate::args::{Address, Filters};
use crate::failure::Failure;
use futures::stream::{self, BoxStream, StreamExt};
use jiff::Timestamp;
use redrive_api::dlq_query::{Message, MessageState, MessagesQuestion, QueryPager};
use redrive_api::{FilterReport, Selection};
use std::time::{Duration, Instant};

/// The operator runs eight queries at once, and other users need some of them.
const MAX_CONCURRENT_QUEUES: usize = 6;
const DEFAULT_LIMIT: i32 = 20;

#[derive(Clone)]
pub struct Search {
    selection: Option<Selection>,
    /// For each queue.
    limit: i32,
    /// After this time, the rest of a queue is left unsearched.
    pub timeout: Option<Duration>,
}

/// The result of one query.
pub struct SearchPage {
    pub namespace: String,
    pub queue: QueueId,
    /// The new matches, newest first.
    pub messages: Vec<Message>,
    pub scanned: i64,
    pub states_unknown: bool,
    /// Set on a queue's last page.
    pub end: Option<Result<Coverage, Failure>>,
}

/// What the search of one queue left out.
#[derive(Default)]
pub struct Coverage {
    /// The older dead letters that were not looked at.
    pub remaining: i64,
    pub is_at_limit: bool,
    pub unsearchable: u64,
    pub filters: Option<FilterReport>,
}

impl Search {
    /// Takes messages in every state, unless the filters choose one.
    pub fn new(text: Option<&str>, filters: &Filters) -> Result<Self, Failure> {
        let mut filters = filters.clone();
        let limit = filters.limit.take().unwrap_or(DEFAULT_LIMIT);
        // The results and a consumer's log name a message by its address.
        match text.and_then(|text| text.parse::<Address>().ok()).filter(|address| address.topic.is_some()) {
            Some(address) => filters.message.push(address),
            None => filters.contains.extend(text.map(String::from)),
        }
        let now = Timestamp::now();
        if filters.selection(now)?.is_none() {
            return Err(Failure::new("Specify a text to find, such as an order number, or a filter."));
        }
        filters.include_replayed |= !filters.chooses_state();
        Ok(Self { selection: filters.selection(now)?, limit, timeout: None })
    }
}

impl Cluster {
    /// Pages of different queues arrive in any order. A queue that fails does not affect the others.
    pub fn find(&self, queues: &[QueueView], search: &Search) -> BoxStream<'static, SearchPage> {
        let searches: Vec<_> = queues.iter().map(|queue| self.find_in(queue, search)).collect();
        stream::iter(searches).flatten_unordered(MAX_CONCURRENT_QUEUES).boxed()
    }

    fn find_in(&self, queue: &QueueView, search: &Search) -> BoxStream<'static, SearchPage> {
        let pager = queue.resolve(search.selection.clone()).map(|selection| {
            let limit = Some(search.limit);
            let question =
                MessagesQuestion { selection, limit, max_value_bytes: Some(0), ..MessagesQuestion::default() };
            QueryPager::new(queue.id().dlq_ref.clone(), question)
        });
        let cluster = self.in_namespace(queue.namespace());
        let state = QueueSearch { cluster, queue: queue.id().clone(), pager, timeout: search.timeout, started: None };
        stream::unfold(Some(state), next_page).boxed()
    }
}

struct QueueSearch {
    cluster: Cluster,
    queue: QueueId,
    pager: Result<QueryPager<MessagesQuestion>, Failure>,
    timeout: Option<Duration>,
    started: Option<Instant>,
}

async fn next_page(state: Option<QueueSearch>) -> Option<(SearchPage, Option<QueueSearch>)> {
    let mut state = state?;
    let mut page = SearchPage {
        namespace: state.cluster.namespace.clone(),
        queue: state.queue.clone(),
        messages: Vec::new(),
        scanned: 0,
        states_unknown: false,
        end: None,
    };
    page.end = state.fill(&mut page).await.transpose();
    let next = page.end.is_none().then_some(state);
    Some((page, next))
}

impl QueueSearch {
    /// Returns `None` if more pages follow.
    async fn fill(&mut self, page: &mut SearchPage) -> Result<Option<Coverage>, Failure> {
        let started = *self.started.get_or_insert_with(Instant::now);
        let pager = self.pager.as_mut().map_err(|failure| failure.clone())?;
        let earlier = pager.answer.as_ref().map_or(0, |answer| answer.messages.len());
        let scanned = pager.scanned;
        let has_more = self.cluster.query_page(pager, |_| ()).await?;
        let answer = pager.answer.as_ref().ok_or_else(|| self.cluster.operator_timeout())?;
        let new = answer.messages[earlier..].iter();
        page.messages = new.filter(|message| !has_later_attempt(message, &answer.messages)).cloned().collect();
        page.scanned = pager.scanned - scanned;
        page.states_unknown = answer.states_unknown;
        if has_more && self.timeout.is_none_or(|timeout| started.elapsed() < timeout) {
            return Ok(None);
        }
        Ok(Some(Coverage {
            remaining: pager.remaining,
            is_at_limit: !has_more && pager.cursor.is_some(),
            unsearchable: answer.unsearchable,
            filters: answer.filters.clone(),
        }))
    }
}

/// A list has a row for each attempt of a message, and only the last says where the message is now.
fn has_later_attempt(message: &Message, all: &[Message]) -> bool {
    let origin = message.first_source.as_ref().unwrap_or(&message.source);
    message.state == MessageState::Replayed
        && all.iter().any(|other| other.returns > message.returns && other.first_source.as_ref() == Some(origin))
}
