//! Searches many queues for messages, and yields what it finds page by page.

use super::{Cluster, QueueId, QueueView};
use crate::args::{Address, Filters};
use crate::failure::Failure;
use futures::stream::{self, BoxStream, StreamExt};
use jiff::Timestamp;
use redrive_api::dlq_query::{
    Content, MAX_LIMIT, Message, MessageState, MessagesQuestion, QueryPager,
};
use redrive_api::{FilterReport, Gap, Selection};
use std::time::{Duration, Instant};

/// The operator runs eight queries at once, and other users need some of them.
const MAX_CONCURRENT_QUEUES: usize = 6;
const DEFAULT_LIMIT: i32 = 20;
/// The search for whole values goes on past this many partial matches at most.
const MAX_PARTIAL: usize = 2000;

#[derive(Clone)]
pub struct MessageSearch {
    selection: Option<Selection>,
    /// The maximum number of matches in each queue.
    limit: i32,
    texts: Vec<redrive_payload::Search>,
    /// After this time, the rest of a queue is left unsearched.
    pub timeout: Option<Duration>,
}

/// The result of one query.
pub struct SearchPage {
    pub namespace: String,
    pub queue: QueueId,
    /// The new matches, newest first.
    pub messages: Vec<Message>,
    /// The messages that have the text only as a part of a longer word or number. They fill what is
    /// left of the limit, on the last page.
    pub partial: Vec<Message>,
    pub scanned: i64,
    pub states_unknown: bool,
    /// The periods whose dead letters may be missing, on a queue's last page.
    pub gaps: Vec<Gap>,
    /// Set on a queue's last page.
    pub end: Option<Result<Coverage, Failure>>,
}

/// What the search of one queue left out.
#[derive(Default)]
pub struct Coverage {
    /// The older dead letters that were not looked at.
    pub remaining: i64,
    pub is_at_limit: bool,
    /// Whether nothing was searched, because the application has not created the topic yet.
    pub awaits_topic: bool,
    /// The matches that were found beyond the limit.
    pub omitted: usize,
    pub unsearchable: u64,
    pub filters: Option<FilterReport>,
}

impl MessageSearch {
    /// Takes messages in every state, unless the filters choose one.
    pub fn new(text: Option<&str>, filters: &Filters) -> Result<Self, Failure> {
        let mut filters = filters.clone();
        let limit = filters.limit.take().unwrap_or(DEFAULT_LIMIT);
        // The results and a consumer's log name a message by its address.
        match text
            .and_then(|text| text.parse::<Address>().ok())
            .filter(|address| address.topic.is_some())
        {
            Some(address) => filters.message.push(address),
            None => filters.contains.extend(text.map(String::from)),
        }
        let now = Timestamp::now();
        if filters.selection(now)?.is_none() {
            return Err(Failure::new(
                "Specify a text to find, such as an order number, or a filter.",
            ));
        }
        filters.include_replayed |= !filters.chooses_state();
        let texts = filters
            .contains
            .iter()
            .flat_map(|text| redrive_payload::Search::new(text))
            .collect();
        Ok(Self {
            selection: filters.selection(now)?,
            limit,
            texts,
            timeout: None,
        })
    }

    fn is_whole(&self, message: &Message) -> bool {
        let excerpts = || message.matches.iter().filter_map(Content::text);
        self.texts
            .iter()
            .all(|text| excerpts().any(|excerpt| text.find_whole(excerpt).is_some()))
    }
}

impl Cluster {
    /// Pages of different queues arrive in any order. A queue that fails does not affect the
    /// others.
    pub fn find(
        &self,
        queues: &[QueueView],
        search: &MessageSearch,
    ) -> BoxStream<'static, SearchPage> {
        let searches: Vec<_> = queues
            .iter()
            .map(|queue| self.find_in(queue, search))
            .collect();
        stream::iter(searches)
            .flatten_unordered(MAX_CONCURRENT_QUEUES)
            .boxed()
    }

    fn find_in(&self, queue: &QueueView, search: &MessageSearch) -> BoxStream<'static, SearchPage> {
        let question = queue
            .resolve(search.selection.clone())
            .map(|selection| MessagesQuestion {
                selection,
                limit: Some(search.limit),
                max_value_bytes: Some(0),
                ..MessagesQuestion::default()
            });
        let state = QueueSearch {
            cluster: self.in_namespace(queue.namespace()),
            queue: queue.id().clone(),
            search: search.clone(),
            question,
            started: None,
            found: Vec::new(),
            room: search.limit as usize,
            partial: Vec::new(),
            gaps: queue.gaps().to_vec(),
            coverage: Coverage {
                awaits_topic: queue.awaits_topic(),
                ..Coverage::default()
            },
        };
        stream::unfold(Some(state), next_page).boxed()
    }
}

struct QueueSearch {
    cluster: Cluster,
    queue: QueueId,
    search: MessageSearch,
    /// Asks for the next page.
    question: Result<MessagesQuestion, Failure>,
    started: Option<Instant>,
    found: Vec<Message>,
    /// What is left of the limit.
    room: usize,
    partial: Vec<Message>,
    gaps: Vec<Gap>,
    coverage: Coverage,
}

async fn next_page(state: Option<QueueSearch>) -> Option<(SearchPage, Option<QueueSearch>)> {
    let mut state = state?;
    let mut page = SearchPage {
        namespace: state.cluster.namespace.clone(),
        queue: state.queue.clone(),
        messages: Vec::new(),
        partial: Vec::new(),
        scanned: 0,
        states_unknown: false,
        gaps: Vec::new(),
        end: None,
    };
    page.end = state.fill(&mut page).await.transpose();
    if page.end.is_some() {
        page.partial = state.partial.drain(..).take(state.room).collect();
        page.gaps = std::mem::take(&mut state.gaps);
    }
    let next = page.end.is_none().then_some(state);
    Some((page, next))
}

impl QueueSearch {
    /// Returns `None` if more pages follow.
    async fn fill(&mut self, page: &mut SearchPage) -> Result<Option<Coverage>, Failure> {
        if self.coverage.awaits_topic {
            return Ok(Some(std::mem::take(&mut self.coverage)));
        }

        let started = *self.started.get_or_insert_with(Instant::now);
        let question = self.question.clone()?;
        let mut pager = QueryPager::new(self.queue.dlq_ref.clone(), question.clone());
        self.cluster.query_page(&mut pager, |_| ()).await?;
        let answer = pager
            .answer
            .ok_or_else(|| self.cluster.operator_timeout())?;
        page.scanned = pager.scanned;
        page.states_unknown = answer.states_unknown;
        self.coverage.unsearchable += answer.unsearchable;
        FilterReport::join(&mut self.coverage.filters, answer.filters);

        self.found.extend_from_slice(&answer.messages);
        for message in answer
            .messages
            .into_iter()
            .filter(|message| !has_later_attempt(message, &self.found))
        {
            if !self.search.is_whole(&message) {
                self.partial.push(message);
            } else if self.room > 0 {
                self.room -= 1;
                page.messages.push(message);
            } else {
                self.coverage.omitted += 1;
            }
        }

        let is_at_limit = self.room == 0 || self.partial.len() >= MAX_PARTIAL.max(self.room);
        if pager.cursor.is_some()
            && !is_at_limit
            && self
                .search
                .timeout
                .is_none_or(|timeout| started.elapsed() < timeout)
        {
            let limit = if self.partial.is_empty() {
                self.room as i32
            } else {
                MAX_LIMIT
            };
            self.question = Ok(MessagesQuestion {
                cursor: pager.cursor,
                limit: Some(limit),
                ..question
            });
            return Ok(None);
        }
        self.coverage.omitted += self.partial.len().saturating_sub(self.room);
        Ok(Some(Coverage {
            remaining: pager.remaining,
            is_at_limit,
            ..std::mem::take(&mut self.coverage)
        }))
    }
}

/// A list has a row for each attempt of a message, and only the last says where the message is now.
fn has_later_attempt(message: &Message, all: &[Message]) -> bool {
    let origin = message.first_source.as_ref().unwrap_or(&message.source);
    message.state == MessageState::Replayed
        && all.iter().any(|other| {
            other.returns > message.returns && other.first_source.as_ref() == Some(origin)
        })
}
