//! The `export` command, which streams whole messages to stdout. It holds one page, or one large
//! message, at a time.

mod csv;
mod progress;

use super::{Exit, Session, filter_notes, hints};
use crate::api::QueueView;
use crate::args::{ExportArgs, Filters, Output};
use crate::failure::{Failure, FailureKind};
use crate::terminal::{Page, Stream, Tone};
use crate::views::{
    json_lines,
    messages::{self, EmptyColumns},
    open::STATES_UNKNOWN,
    payload::{self, Part, position},
    text::{counted, number},
};
use jiff::Timestamp;
use progress::Progress;
use redrive_api::dlq_query::{
    ExportQuestion, ExportedMessage, MessageAnswer, MessageQuestion, Origin, QueryPager, Question,
};
use redrive_api::{FilterReport, Selection};
use std::ops::ControlFlow;
use std::time::Duration;

/// An export can take long, so it retries a page when the cluster is briefly unavailable.
const RETRY_DELAYS: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(5)];

struct Export<'a> {
    session: &'a Session,
    args: &'a ExportArgs,
    queue: &'a QueueView,
    columns: Vec<String>,
    is_csv: bool,
    csv_layout: csv::Layout,
    progress: Progress,
    counts: ExportCounts,
}

/// What the user should know besides the number of messages.
#[derive(Default)]
struct ExportCounts {
    undecodable: i64,
    without_payload: i64,
    unsearchable: u64,
    unconfirmed: u64,
    states_unknown: bool,
    filters: Option<FilterReport>,
    empty_columns: EmptyColumns,
}

pub async fn export(session: &Session, args: &ExportArgs) -> Result<Exit, Failure> {
    let is_csv = session.printer.output == Some(Output::Csv);
    if is_csv && args.raw {
        return Err(Failure::new(
            "CSV cannot hold the exact bytes. Remove --raw, or remove -o csv to get JSON Lines.",
        ));
    }
    let columns = args.columns.expressions()?;
    let selection = Filters {
        limit: None,
        ..args.filters.clone()
    }
    .selection(Timestamp::now())?;
    let queue = session.cluster.find_queue(&args.queue.name).await?;
    queue.ensure_topic()?;
    let selection = queue.resolve(selection)?;
    session
        .warn_about_addresses(&queue, &args.filters.message)
        .await?;
    let progress = Progress::start(args.filters.limit.map(i64::from));
    let mut export = Export {
        session,
        args,
        queue: &queue,
        columns,
        is_csv,
        csv_layout: csv::Layout::of(&queue),
        progress,
        counts: ExportCounts::default(),
    };
    let result = export.run(selection).await;
    export.progress.clear();
    match result {
        Ok(ControlFlow::Continue(())) => {
            Stream::Err.show(&export.summary()).map(|()| Exit::Success)
        }
        Ok(ControlFlow::Break(())) => Ok(Exit::Success),
        Err(failure) => Err(incomplete(export.progress.messages(), &failure)),
    }
}

pub fn bytes_withheld() -> Failure {
    Failure::new(format!(
        "{} With the verb unmask, add --unmask and --reason.",
        payload::BYTES_WITHHELD
    ))
}

fn incomplete(exported: i64, failure: &Failure) -> Failure {
    let cause = failure.message.clone();
    failure.kind.with_message(match exported {
        0 => cause,
        _ => format!(
            "The export is incomplete: it stopped after {}.\n{cause}",
            counted(exported, "message")
        ),
    })
}

impl Export<'_> {
    /// Breaks if the reader has closed the pipe.
    async fn run(&mut self, selection: Option<Selection>) -> Result<ControlFlow<()>, Failure> {
        let question = ExportQuestion {
            selection,
            columns: self.columns.clone(),
            raw: self.args.raw,
            limit: self.args.filters.limit,
            cursor: None,
        };
        let mut pager = QueryPager::new(self.queue.id().dlq_ref.clone(), question);
        let mut header = if self.is_csv {
            Some(csv::header(self.csv_layout, &self.columns)?)
        } else {
            None
        };
        loop {
            let has_more = self.next_page(&mut pager).await?;
            let page = pager
                .answer
                .as_mut()
                .map(std::mem::take)
                .unwrap_or_default();
            self.counts.states_unknown |= page.states_unknown;
            self.counts.unsearchable += page.unsearchable;
            FilterReport::join(&mut self.counts.filters, page.filters);
            self.counts.unconfirmed = self.counts.unconfirmed.max(page.unconfirmed);
            self.progress
                .begin_page(page.messages.len(), pager.scanned, pager.remaining);
            if let Some(header) = header.take()
                && self.write(&header)?.is_break()
            {
                return Ok(ControlFlow::Break(()));
            }
            for message in page.messages {
                if self.progress.is_at_limit() {
                    break;
                }
                if self.write_message(message).await?.is_break() {
                    return Ok(ControlFlow::Break(()));
                }
            }
            if !has_more || self.progress.is_at_limit() {
                return Ok(ControlFlow::Continue(()));
            }
            self.progress.show();
        }
    }

    async fn write_message(
        &mut self,
        message: ExportedMessage,
    ) -> Result<ControlFlow<()>, Failure> {
        let answer = match message {
            ExportedMessage::Whole(answer) => *answer,
            ExportedMessage::TooLarge { partition, offset } => {
                self.read_in_parts(partition, offset).await?
            }
        };
        self.count(&answer)?;
        let line = if self.is_csv {
            csv::row(&answer.message, self.csv_layout, &self.columns)?
        } else {
            json_lines::line(&answer, self.queue.id().kind, &self.columns, self.args.raw)
        };
        let flow = self.write(&line)?;
        self.progress.add_message();
        Ok(flow)
    }

    async fn read_in_parts(
        &mut self,
        partition: i32,
        offset: i64,
    ) -> Result<MessageAnswer, Failure> {
        let question = MessageQuestion {
            partition,
            offset,
            columns: self.columns.clone(),
            ..MessageQuestion::default()
        };
        let mut pager = QueryPager::new(self.queue.id().dlq_ref.clone(), question);
        self.progress.show();
        while self.next_page(&mut pager).await? {}
        pager
            .answer
            .ok_or_else(|| self.session.cluster.operator_timeout())
    }

    /// Returns whether more pages follow.
    async fn next_page<Q: Question>(&mut self, pager: &mut QueryPager<Q>) -> Result<bool, Failure> {
        let bytes_before = pager.answer_bytes;
        let mut delays = RETRY_DELAYS.into_iter();
        let has_more = loop {
            let result = self.session.cluster.query_page(pager, |_| ()).await;
            let is_retriable = self.progress.messages() > 0
                && result
                    .as_ref()
                    .is_err_and(|failure| failure.kind == FailureKind::Unavailable);
            match delays.next() {
                Some(delay) if is_retriable => tokio::time::sleep(delay).await,
                _ => break result?,
            }
        };
        self.progress.add_bytes(pager.answer_bytes - bytes_before);
        Ok(has_more)
    }

    /// Fails if a schema could not be loaded, because a registry outage must not pass for malformed
    /// messages.
    fn count(&mut self, answer: &MessageAnswer) -> Result<(), Failure> {
        let message = &answer.message;
        if message.masked && self.args.raw {
            return Err(bytes_withheld());
        }
        if let Some(cause) = payload::schema_failure(message)
            && !self.args.raw
        {
            return Err(FailureKind::Unavailable.with_message(format!(
                "Could not decode {}: {cause}.\nRetry once the schema can be loaded, or export \
                 the bytes as JSON Lines with --raw.",
                position(message)
            )));
        }
        self.counts.empty_columns.observe(message);
        self.counts.undecodable += i64::from(
            Part::value(message)
                .decoded
                .is_some_and(|value| value.error.is_some()),
        );
        self.counts.without_payload +=
            i64::from(matches!(message.origin, Origin::Gone | Origin::Forbidden));
        Ok(())
    }

    fn write(&mut self, line: &str) -> Result<ControlFlow<()>, Failure> {
        // CSV has no escapes, so only a terminal is protected from control characters.
        if self.is_csv && Stream::Out.is_terminal() {
            return Stream::Out
                .show(Page::new().verbatim(line))
                .map(ControlFlow::Continue);
        }
        Stream::Out.write_until_closed(line.as_bytes())
    }

    fn summary(&self) -> Page {
        let ExportCounts {
            undecodable,
            without_payload,
            unsearchable,
            unconfirmed,
            ..
        } = self.counts;
        let filters = &self.args.filters;
        let is_default_state = !filters.chooses_state();
        let mut page = Page::new();
        match self.progress.messages() {
            0 if is_default_state && unconfirmed == 0 => page.text(
                "No open messages match. Add --include-replayed to export replayed and dismissed \
                 messages.",
            ),
            exported => page.text(format!("Exported {}.", counted(exported, "message"))),
        };
        if self.counts.states_unknown {
            page.colored(Tone::Warning, STATES_UNKNOWN);
        }
        if undecodable > 0 {
            let remedy = if self.is_csv {
                "Export without -o csv for the reasons"
            } else if self.queue.has_masks() && self.session.cluster.unmask.is_none() {
                "See valueError"
            } else {
                "See valueError and valueBase64"
            };
            page.colored(
                Tone::Warning,
                format!(
                    "{} could not be decoded. {remedy}.",
                    counted(undecodable, "value")
                ),
            );
        }
        if without_payload > 0 {
            let count = number(without_payload);
            page.colored(
                Tone::Warning,
                format!("{count} without a payload: the original records are no longer readable."),
            );
        }
        page.colored(
            Tone::Warning,
            self.counts
                .empty_columns
                .warnings(&self.columns, &self.columns)
                .join("\n"),
        );
        filter_notes::add(&mut page, self.counts.filters.as_ref());
        page.colored(
            Tone::Warning,
            messages::unsearchable(unsearchable).unwrap_or_default(),
        );
        if is_default_state && unconfirmed > 0 {
            hints::add_unconfirmed(
                &mut page,
                &self.session.cluster,
                self.queue.id(),
                unconfirmed.cast_signed(),
            );
        }
        page
    }
}
