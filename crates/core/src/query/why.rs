//! Answers `spec.why`: compares a sample of the selected messages with neighbors that the group
//! processed without failing.
//!
//! `choose` picks the dead letters, `neighbors` finds the offsets around their source records, and
//! `load` reads and decodes both. The open count knows every record that failed, so none of this
//! scans the whole queue. Once the causes are known, `recent` reads the live traffic to see which
//! are fixed. `leftovers` takes a second look at small causes, and `everyday` finds those that are
//! no incident.

mod choose;
mod comparison;
mod copies;
mod everyday;
mod exceptions;
mod leftovers;
mod load;
mod locate;
mod neighbors;
mod outcomes;
mod payload;
mod progress;
mod recent;
mod shared;
mod wording;

pub use self::shared::SharedAnalyses;

use self::choose::Choice;
use self::comparison::Comparison;
use self::copies::FailedContents;
use self::load::Loader;
use self::neighbors::SourceLogs;
use self::outcomes::Outcomes;
use self::progress::GroupProgress;
use self::recent::RecentTraffic;
use super::error::QueryError;
use super::page::{Contents, Page, fit};
use super::snapshot::Snapshot;
use super::superseded;
use crate::api::Selection;
use crate::api::dlq_query::{Recipient, WhyAnswer};
use crate::backlog::OpenMessages;
use crate::scan::scanner::Audience;
use crate::scan::scanner::incremental::IncrementalScanner;
use crate::scan::select::Matcher;
use crate::time::{Millis, now};
use std::sync::Arc;

/// An answer that is not sealed for a recipient yet.
#[derive(Default)]
pub struct Analysis {
    answer: WhyAnswer,
    scanned: i64,
    contents: Contents,
}

impl Analysis {
    pub fn page(&self, recipient: &Recipient) -> Result<Page, QueryError> {
        fit(Some(recipient), 1, |_| Page {
            answer: &self.answer,
            cursor: None,
            scanned: self.scanned,
            remaining: 0,
            contents: self.contents.clone(),
        })
    }
}

/// What all comparisons of one query start from.
struct Analyst<'a> {
    snapshot: &'a Snapshot<'a>,
    started: Millis,
    progress: GroupProgress,
    open: Arc<OpenMessages>,
}

pub async fn analyze(
    snapshot: &Snapshot<'_>,
    selection: &Selection,
) -> Result<Analysis, QueryError> {
    let matcher = Matcher::new(Some(selection))?;
    let mut scanner = snapshot.scanner(matcher.clone()).await?;
    if selection.skip_superseded || selection.skip_republished {
        scanner.exclude(&superseded::find(snapshot, selection, true).await?.messages);
    }
    let analyst = Analyst {
        snapshot,
        started: now(),
        progress: GroupProgress::read(snapshot).await?,
        open: snapshot.open_messages().await?,
    };
    let open = &analyst.open;
    let choice = choose::choose(snapshot, &mut scanner, selection, open).await?;
    let filters = scanner.filter_report(Audience::Sealed);
    let outcomes = if selection.includes_closed() {
        let (past, group) = (&snapshot.past, snapshot.scope.group);
        Some(Outcomes::read(past, group, &choice.messages, open).await?)
    } else {
        None
    };

    let (mut answer, comparison) =
        Box::pin(analyst.compare(&mut scanner, &matcher, choice, outcomes)).await?;
    if !answer.sampled && !selection.includes_closed() {
        Box::pin(analyst.reconsider_leftovers(&mut answer, &comparison)).await?;
    }
    for cause in &mut answer.causes {
        cause.everyday = everyday::is_everyday(cause, &comparison);
    }

    let Comparison { choice, loaded, .. } = comparison;
    let failed: Contents = choice
        .messages
        .iter()
        .map(|message| (message.dead_letter.partition, message.dead_letter.offset))
        .collect();
    let has_unconfirmed = *selection == Selection::default() && open.unconfirmed > 0;
    Ok(Analysis {
        scanned: choice.scanned.cast_signed(),
        contents: Contents {
            messages: (answer.failed + answer.others) as usize,
            ..failed
        },
        answer: WhyAnswer {
            filters,
            unconfirmed: has_unconfirmed.then_some(open.unconfirmed),
            expired_locks: snapshot.expired_locks(&loaded.delivery_times).await?,
            states_unknown: snapshot.are_states_unknown(),
            ..answer
        },
    })
}

impl Analyst<'_> {
    /// Finds the causes of the chosen messages, and judges whether each is fixed.
    async fn compare(
        &self,
        scanner: &mut IncrementalScanner<'_>,
        matcher: &Matcher,
        choice: Choice,
        outcomes: Option<Outcomes>,
    ) -> Result<(WhyAnswer, Comparison), QueryError> {
        let Self {
            snapshot,
            started,
            ref progress,
            ref open,
        } = *self;
        let messages = &choice.messages;
        let located = locate::locate(snapshot, scanner.sources(), messages, progress).await?;
        let logs = SourceLogs::new(messages, scanner.sources(), &open.failed, located, progress);
        let loaded = Loader::new(snapshot, matcher, &logs)
            .load(scanner, messages)
            .await?;
        let records_per_fetch = loaded.records_per_fetch();
        let comparison = Comparison {
            exceptions: exceptions::group(snapshot, messages).await?,
            choice,
            loaded,
            logs,
            outcomes,
            usual_percent: snapshot.usual_percent(),
            started,
        };
        // The comparison can take a few hundred milliseconds, which would delay other tasks.
        let ((explanation, mut check), comparison) =
            crate::kafka::task::spawn_blocking(move || (comparison.run(), comparison)).await;

        let grace_period = snapshot
            .scope
            .settlement
            .commits()
            .map_or(0, |rule| rule.grace_period);
        if progress.retrying.is_some() && !explanation.causes.is_empty() {
            let mut traffic = RecentTraffic {
                snapshot,
                matcher,
                logs: &comparison.logs,
                failed: FailedContents::new(&comparison.loaded, &comparison.choice.messages),
                records_per_fetch,
                unsettled_since: (grace_period > 0).then_some(started - grace_period),
            };
            traffic.add_to(&mut check).await;
        }
        let answer = comparison.answer(explanation, check.judge(started, grace_period));
        Ok((answer, comparison))
    }

    async fn reconsider_leftovers(
        &self,
        answer: &mut WhyAnswer,
        comparison: &Comparison,
    ) -> Result<(), QueryError> {
        let messages = leftovers::find(&answer.causes, &comparison.choice.messages);
        if messages.is_empty() {
            return Ok(());
        }
        let matcher = Matcher::new(Some(&Selection {
            include_replayed: true,
            ..Selection::default()
        }))?;
        let mut scanner = self.snapshot.scanner(matcher.clone()).await?;
        let wider = leftovers::with_surroundings(self.snapshot, &mut scanner, &self.open, messages);
        let Some(messages) = wider.await? else {
            return Ok(());
        };
        let choice = Choice::of_all(messages);
        let (wider, _) = self.compare(&mut scanner, &matcher, choice, None).await?;
        leftovers::reassign(&mut answer.causes, wider.causes, comparison);
        Ok(())
    }
}
