//! The `find` command, which prints each match as soon as its queue reports it.

use super::{Exit, LiveView, Page, Session, Stream, Tone};
use crate::api::{MessageSearch, QueueList, QueueView, Scope, SearchPage, sanitize};
use crate::args::FindArgs;
use crate::failure::Failure;
use crate::views::{
    find::{self, FoundMessage},
    text::{counted, number, without_unknown_times},
};
use futures::StreamExt;
use jiff::Timestamp;
use redrive_api::dlq_query::Message;
use serde_json::{Value, json};

/// Rows are printed before all are known, so these columns start at a width that most values fit.
const MESSAGE_WIDTH: usize = 24;
const FAILED_WIDTH: usize = 11;

pub async fn find(session: &Session, args: &FindArgs) -> Result<Exit, Failure> {
    let search = MessageSearch::new(args.text.as_deref(), &args.filters)?;
    let QueueList { queues, forbidden } = session.queue_list().await?;
    if queues.is_empty() && session.scope == Scope::Namespace {
        session.cluster.ensure_namespace_exists().await?;
    }
    let mut results = Results::new(session, &queues);
    if let Some(kind) = forbidden {
        results.notes.push(format!(
            "You are not allowed to list {kind}s, so none of them was searched."
        ));
        results
            .gaps
            .push(json!({"queueKind": kind, "reason": results.notes[0]}));
        results.exit = Exit::Error;
    }
    let mut progress = LiveView::on(Stream::Err);
    let mut pages = session.cluster.find(&queues, &search);
    loop {
        if Stream::Err.can_redraw() {
            progress.show(Page::new().text(results.progress()))?;
        }
        let page = pages.next().await;
        progress.clear()?;
        let Some(page) = page else {
            return results.finish(&queues);
        };
        results.add(page)?;
    }
}

struct Results<'a> {
    session: &'a Session,
    queues: usize,
    queue_width: usize,
    message_width: usize,
    finished: usize,
    scanned: i64,
    /// The command that shows the first match.
    first: Option<String>,
    /// The matches as data, which are collected only for structured output.
    items: Vec<Value>,
    /// What could not be searched, as data and as sentences.
    gaps: Vec<Value>,
    notes: Vec<String>,
    /// The pages with partial matches, which follow the whole ones of all queues.
    partial: Vec<SearchPage>,
    exit: Exit,
}

impl<'a> Results<'a> {
    fn new(session: &'a Session, queues: &[QueueView]) -> Self {
        let widths = queues
            .iter()
            .map(|queue| label(session, queue.namespace(), &queue.id().label()).len());
        Self {
            session,
            queues: queues.len(),
            queue_width: widths.fold("QUEUE".len(), usize::max),
            message_width: MESSAGE_WIDTH,
            finished: 0,
            scanned: 0,
            first: None,
            items: Vec::new(),
            gaps: Vec::new(),
            notes: Vec::new(),
            partial: Vec::new(),
            exit: Exit::Success,
        }
    }

    fn progress(&self) -> String {
        let queues = counted(self.queues as i64, "queue");
        format!(
            "Searched {} of {queues}, {}.",
            number(self.finished as i64),
            counted(self.scanned, "dead letter")
        )
    }

    fn add(&mut self, page: SearchPage) -> Result<(), Failure> {
        self.add_matches(&page, &page.messages)?;
        for gap in find::gaps(&page) {
            self.notes.push(format!(
                "{}: {gap}",
                label(self.session, &page.namespace, &page.queue.label())
            ));
            self.gaps.push(item(&page, "reason", json!(gap)));
        }
        self.scanned += page.scanned;
        match &page.end {
            Some(Ok(_)) => self.finished += 1,
            Some(Err(_)) => self.exit = Exit::Error,
            None => {}
        }
        self.partial
            .extend(Some(page).filter(|page| !page.partial.is_empty()));
        Ok(())
    }

    fn add_matches(&mut self, page: &SearchPage, messages: &[Message]) -> Result<(), Failure> {
        let queue = label(self.session, &page.namespace, &page.queue.label());
        for message in messages {
            let found = FoundMessage::new(
                message,
                page.states_unknown,
                Timestamp::now(),
                self.session.printer.words(),
            );
            if self.session.printer.is_text() {
                self.print(&queue, &found)?;
            } else {
                let mut item = item(page, "message", without_unknown_times(json!(message)));
                item["statesUnknown"] = json!(page.states_unknown);
                self.items.push(item);
            }
            let cluster = self.session.cluster.in_namespace(&page.namespace);
            self.first.get_or_insert_with(|| {
                cluster.command(&format!("message {} {}", page.queue, found.label.address))
            });
        }
        Ok(())
    }

    fn print(&mut self, queue: &str, found: &FoundMessage) -> Result<(), Failure> {
        let is_for_person = !self.session.printer.no_headers;
        let address = if is_for_person {
            &found.label.address
        } else {
            &found.label.source
        };
        self.message_width = self.message_width.max(address.len());
        let mut page = Page::new();
        if self.first.is_none() && is_for_person {
            page.verbatim(self.line(["QUEUE", "MESSAGE", "FAILED", "NOW"]));
        }
        page.verbatim(self.line([queue, address, &found.failed, &found.now]));
        if is_for_person && !found.excerpt.is_empty() {
            page.verbatim(sanitize(&format!("  {}", found.excerpt)));
        }
        Stream::Out.show(&page)
    }

    fn line(&self, [queue, message, failed, now]: [&str; 4]) -> String {
        let Self {
            queue_width,
            message_width,
            ..
        } = *self;
        sanitize(&format!(
            "{queue:<queue_width$}   {message:<message_width$}   {failed:<FAILED_WIDTH$}   {now}"
        ))
    }

    fn finish(mut self, queues: &[QueueView]) -> Result<Exit, Failure> {
        for page in std::mem::take(&mut self.partial) {
            self.add_matches(&page, &page.partial)?;
        }
        let mut page = Page::new();
        page.text(self.progress())
            .colored(Tone::Warning, self.notes.join("\n"));
        match &self.first {
            Some(command) => page.text(format!("Show the history:   {command}")),
            None if self.queues == 0 && self.session.scope == Scope::Namespace => {
                page.text(format!(
                    "There is no queue in namespace {}. Add -A to search all.",
                    self.session.cluster.namespace
                ))
            }
            None if self.notes.is_empty() => page.text(find::NOT_FOUND),
            None => page.text(find::NOT_FOUND_SO_FAR),
        };
        if self.first.is_none() {
            let name =
                |queue: &QueueView| label(self.session, queue.namespace(), &queue.id().label());
            page.text(find::recorded_since(queues, name).join("\n"));
        }
        let recorded = queues.iter().map(|queue| {
            let since = queue.recording().and_then(|recording| recording.since.as_ref());
            json!({"namespace": queue.namespace(), "queue": queue.name(), "queueKind": queue.id().kind, "since": since})
        });
        let recorded: Vec<_> = recorded.collect();
        let data = json!({"items": self.items, "queues": self.queues, "recorded": recorded, "scanned": self.scanned, "unsearched": self.gaps});
        self.session.printer.print(&page, &data, [])?;
        Ok(self.exit)
    }
}

fn item(page: &SearchPage, field: &str, value: Value) -> Value {
    json!({"namespace": page.namespace, "queue": page.queue.name, "queueKind": page.queue.kind, field: value})
}

fn label(session: &Session, namespace: &str, queue: &str) -> String {
    if session.scope == Scope::AllNamespaces {
        format!("{namespace}/{queue}")
    } else {
        queue.into()
    }
}
