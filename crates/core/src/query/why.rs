//! Answers `spec.why`: compares a sample of the selected messages with neighbors that the group
//! processed without failing.
//!
//! `choose` picks the dead letters, `neighbors` finds the offsets around their source records, and
//! `load` reads and decodes both. The open count knows every record that failed, so none of this
//! scans the whole queue. Once the causes are known, `recent` reads the live traffic to see which
//! are fixed.

mod choose;
mod comparison;
mod exceptions;
mod load;
mod locate;
mod neighbors;
mod outcomes;
mod payload;
mod progress;
mod recent;
mod wording;

use self::comparison::Comparison;
use self::load::Loader;
use self::neighbors::SourceLogs;
use self::outcomes::Outcomes;
use self::progress::GroupProgress;
use self::recent::RecentTraffic;
use super::error::QueryError;
use super::page::{Contents, Page, fit};
use super::snapshot::Snapshot;
use super::superseded;
use crate::api::dlq_query::{Recipient, WhyAnswer, WhyQuestion};
use crate::scan::scanner::Audience;
use crate::scan::select::Matcher;
use crate::time::now;

/// Stands in for the usual failure rate until a queue has learned its own.
const DEFAULT_USUAL_PERCENT: f64 = 1.0;

pub async fn answer(
    snapshot: &Snapshot<'_>,
    request: &WhyQuestion,
    recipient: &Recipient,
) -> Result<Page, QueryError> {
    let selection = request.selection.clone().unwrap_or_default();
    let matcher = Matcher::new(Some(&selection))?;
    let mut scanner = snapshot.scanner(matcher.clone()).await?;
    if selection.skip_superseded || selection.skip_republished {
        scanner.exclude(&superseded::find(snapshot, &selection, true).await?.messages);
    }
    let started = now();
    let progress = GroupProgress::read(snapshot).await?;
    let open = snapshot.open_messages().await?;
    let choice = choose::choose(snapshot, &mut scanner, &selection, &open).await?;
    let filters = scanner.filter_report(Audience::Sealed);
    let located = locate::locate(snapshot, scanner.sources(), &choice.messages, &progress).await?;
    let logs = SourceLogs::new(
        &choice.messages,
        scanner.sources(),
        &open.failed,
        located,
        &progress,
    );
    let loaded = Loader::new(snapshot, &matcher, &logs)
        .load(&mut scanner, &choice.messages)
        .await?;
    let expired_locks = snapshot.expired_locks(&loaded.delivery_times).await?;
    let exceptions = exceptions::group(snapshot, &choice.messages).await?;
    let outcomes = if selection.includes_closed() {
        Some(
            Outcomes::read(
                &snapshot.past,
                snapshot.scope.group,
                &choice.messages,
                &open,
            )
            .await?,
        )
    } else {
        None
    };

    let failed: Contents = choice
        .messages
        .iter()
        .map(|message| (message.dead_letter.partition, message.dead_letter.offset))
        .collect();
    let scanned = choice.scanned.cast_signed();
    let records_per_fetch = loaded.records_per_fetch();
    let comparison = Comparison {
        choice,
        loaded,
        logs,
        exceptions,
        outcomes,
        usual_rate: snapshot.usual_percent().unwrap_or(DEFAULT_USUAL_PERCENT) / 100.0,
    };
    // The comparison can take a few hundred milliseconds, which would delay other tasks.
    let ((explanation, mut check), comparison) =
        crate::task::spawn_blocking(move || (comparison.run(), comparison)).await;

    let grace_period = snapshot
        .scope
        .settlement
        .commits()
        .map_or(0, |rule| rule.grace_period);
    if progress.retrying.is_some() && !explanation.causes.is_empty() {
        let unsettled_since = (grace_period > 0).then_some(started - grace_period);
        let traffic = RecentTraffic {
            snapshot,
            matcher: &matcher,
            logs: &comparison.logs,
            records_per_fetch,
            unsettled_since,
        };
        traffic.add_to(&mut check).await;
    }

    let answer = comparison.answer(explanation, check.judge(started, grace_period));
    let answer = WhyAnswer {
        filters,
        expired_locks,
        states_unknown: snapshot.are_states_unknown(),
        ..answer
    };
    let contents = Contents {
        messages: (answer.failed + answer.others) as usize,
        ..failed
    };
    fit(Some(recipient), 1, |_| Page {
        answer: &answer,
        cursor: None,
        scanned,
        remaining: 0,
        contents: contents.clone(),
    })
}
