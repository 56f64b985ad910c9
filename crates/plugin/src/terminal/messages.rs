//! The `messages` command, which lists a queue's messages one per line.

use super::output::Printer;
use super::{Exit, Session, filter_notes, hints};
use crate::api::{Cluster, QueueView, columns};
use crate::args::{Filters, MessagesArgs};
use crate::failure::Failure;
use crate::terminal::{Column::*, Page, Table, Tone};
use crate::views::{
    application, history,
    messages::{self, MessageLabel, MessageList},
    payload::{self, position},
    text::{age, counted, number, shell_quote, without_unknown_times},
    uncertain,
};
use jiff::Timestamp;
use redrive_api::dlq_query::{GroupsQuestion, MessagesAnswer, MessagesQuestion, QueryPager};
use redrive_api::{DlqRef, Selection};
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::timeout;

const DEFAULT_LIMIT: i32 = 20;
const FINDINGS_TIMEOUT: Duration = Duration::from_secs(3);
const HEADER_SAMPLE_SIZE: i32 = 20;

/// The size of a whole list. It has a row for each attempt of a closed message.
#[derive(Clone, Copy)]
struct Totals {
    rows: u64,
    messages: u64,
}

pub async fn list(session: &Session, args: &MessagesArgs) -> Result<Exit, Failure> {
    let now = Timestamp::now();
    let columns = args.columns.expressions()?;
    let selection = Filters {
        limit: None,
        ..args.filters.clone()
    }
    .selection(now)?;
    let view = session.cluster.find_queue(&args.queue.name).await?;
    view.ensure_topic()?;
    let queue = view.id();
    let selection = view.resolve(selection)?;
    session
        .warn_about_addresses(&view, &args.filters.message)
        .await?;

    // Scripts get the same columns whatever the queue holds.
    let is_for_person = session.printer.is_text() && !session.printer.no_headers;
    let (requested, columns_problem) = if columns.is_empty() && is_for_person {
        default_columns(&session.cluster, &view, &args.filters).await
    } else {
        (columns.clone(), None)
    };
    let question = MessagesQuestion {
        selection: selection.clone(),
        limit: args.filters.limit.or(Some(DEFAULT_LIMIT)),
        columns: requested,
        cursor: args.before.clone(),
        ..MessagesQuestion::default()
    };
    let (answer, before) = session.query(queue, question).await?;

    let shown = answer.messages.len() as u64;
    let is_complete = before.is_none() && args.before.is_none();
    let totals = if is_complete {
        Some(count_rows(&answer, selection.as_ref()))
    } else {
        count_quickly(session, queue, selection.clone()).await?
    };
    let matching = totals.map(|totals| totals.rows);
    let before = if matching == Some(shown) {
        None
    } else {
        before
    };

    // The operator may spell the chosen columns differently.
    let list = MessageList::new(
        &answer,
        queue.kind,
        if columns.is_empty() {
            &[]
        } else {
            &answer.columns
        },
    );
    let mut page = Page::new();
    match shown {
        0 if args.filters.chooses_state() => page.text("No messages match."),
        0 if answer.uncertain.is_some() => page.text("No messages match, except any listed below."),
        0 => page.text(
            "No open messages match. Add --include-replayed to show replayed and dismissed \
             messages.",
        ),
        _ => page.table(table(
            &list,
            args.filters.state.is_some(),
            now,
            session.printer,
        )),
    };

    let is_judged = is_complete
        && answer
            .filters
            .as_ref()
            .is_none_or(|report| report.hidden.is_none());
    if shown == 0
        && is_judged
        && session.printer.is_text()
        && let Some(selection) = &selection
    {
        page.colored(
            Tone::Warning,
            header_hint(&session.cluster, queue, selection)
                .await
                .unwrap_or_default(),
        );
    }
    page.colored(Tone::Warning, columns_problem.unwrap_or_default());
    if is_for_person {
        page.colored(Tone::Warning, view.contradiction_text().unwrap_or_default());
    }
    add_totals(&mut page, session.printer, shown, totals, before.as_deref());
    add_notes(
        &mut page,
        &session.cluster,
        &view,
        &args.filters,
        &answer,
        &list,
    );
    if args.filters.unconfirmed && shown > 0 {
        hints::add_unconfirmed_choice(&mut page, &session.cluster, queue, args, &answer.messages);
    }

    let data = json!({
        "items": without_unknown_times(json!(answer.messages)),
        "columns": answer.columns,
        "matching": matching,
        "before": before,
        "unsearchable": answer.unsearchable,
        "filters": answer.filters,
        "uncertain": answer.uncertain,
        "statesUnknown": answer.states_unknown,
    });
    session
        .printer
        .print(&page, &data, answer.messages.iter().map(position))?;
    Ok(Exit::Success)
}

/// Says how many messages match, and how to list the older ones.
fn add_totals(
    page: &mut Page,
    printer: Printer,
    shown: u64,
    totals: Option<Totals>,
    before: Option<&str>,
) {
    let repeated = totals.filter(|totals| totals.rows > totals.messages);
    if let Some(totals) = repeated
        && !printer.no_headers
    {
        page.text(format!(
            "{}, with a row for each failed attempt.",
            counted(totals.messages, "message")
        ));
    }
    if let Some(before) = before {
        let unit = if repeated.is_some() {
            "rows"
        } else {
            "matching"
        };
        let total = totals.map_or("shown".into(), |totals| {
            format!("of {} {unit}", number(totals.rows.cast_signed()))
        });
        page.text(format!(
            "{} {total}. For older messages, add --before={}",
            number(shown.cast_signed()),
            shell_quote(before)
        ));
    }
}

/// Says what the list leaves out, and what could mislead in it.
fn add_notes(
    page: &mut Page,
    cluster: &Cluster,
    view: &QueueView,
    filters: &Filters,
    answer: &MessagesAnswer,
    list: &MessageList<'_>,
) {
    let queue = view.id();
    if filters.error_contains.is_some() && view.has_masks() && cluster.unmask.is_none() {
        page.colored(
            Tone::Warning,
            "The queue masks the text of exceptions, so --error-contains finds only classes and \
             stack frames.",
        );
    }
    if let Some(uncounted) = view
        .open(answer.open.as_ref(), false)
        .and_then(|open| open.uncounted.sentence())
    {
        page.text(uncounted);
    }
    page.text(uncertain::causes(&answer.messages).join("\n"));
    if list.has_original_timestamps {
        page.text(application::ORIGINAL_TIMESTAMPS);
    }
    page.colored(Tone::Warning, list.decoding_problems().join("\n"))
        .colored(Tone::Warning, list.warnings.join("\n"));
    filter_notes::add(page, answer.filters.as_ref());
    if !filters.chooses_state()
        && let Some(uncertain) = &answer.uncertain
    {
        hints::add_unconfirmed(page, cluster, queue, uncertain.count.cast_signed());
    }
}

/// Returns the fields of the filters and the queue's own columns, with the reason if those are
/// ignored. Without either, it returns the fields of the findings, unless these are slow or fail.
async fn default_columns(
    cluster: &Cluster,
    view: &QueueView,
    filters: &Filters,
) -> (Vec<String>, Option<String>) {
    let (own, problem) = match view.columns() {
        Ok(own) => (own, None),
        Err(problem) => (Vec::new(), Some(problem)),
    };
    let mut expressions = filters.r#where.clone();
    if own.is_empty()
        && expressions.is_empty()
        && filters.contains.is_empty()
        && let Ok(Ok(answer)) =
            timeout(FINDINGS_TIMEOUT, cluster.masked().why(view.id(), None)).await
    {
        expressions.extend(
            answer
                .findings
                .into_iter()
                .map(|finding| finding.expression),
        );
    }
    let names = columns::names(own.iter().chain(&columns::named_by(&expressions)));
    (
        if names.is_empty() {
            columns::fallback(view)
        } else {
            names
        },
        problem,
    )
}

/// Counts a complete list from its rows. A second query could see newer ones.
fn count_rows(answer: &MessagesAnswer, selection: Option<&Selection>) -> Totals {
    let rows = &answer.messages;
    let messages = if selection.is_some_and(Selection::includes_closed) {
        BTreeSet::from_iter(rows.iter().map(|row| MessageLabel::new(row).address)).len()
    } else {
        rows.len()
    };
    Totals {
        rows: rows.len() as u64,
        messages: messages as u64,
    }
}

/// Counts the matches if one query page is enough. Listing twenty messages should not wait for a
/// scan of a million.
async fn count_quickly(
    session: &Session,
    queue: &DlqRef,
    selection: Option<Selection>,
) -> Result<Option<Totals>, Failure> {
    let question = GroupsQuestion {
        selection,
        ..GroupsQuestion::default()
    };
    let mut pager = QueryPager::new(queue.clone(), question);
    let has_more = session.cluster.query_page(&mut pager, |_| ()).await?;
    if has_more {
        return Ok(None);
    }
    Ok(pager.answer.map(|counted| Totals {
        rows: counted.messages + counted.earlier_attempts,
        messages: counted.messages,
    }))
}

/// With `explains_state`, the STATE column says how each message was closed.
fn table(list: &MessageList<'_>, explains_state: bool, now: Timestamp, printer: Printer) -> Table {
    let (rows, is_wide, words) = (&list.rows, printer.is_wide(), printer.words());
    // Several attempts of one message have the same origin.
    let has_both_addresses = is_wide
        || printer.no_headers
        || BTreeSet::from_iter(rows.iter().map(|row| &row.label.address)).len() < rows.len();
    let state = Name("STATE").only_if(rows.iter().any(|row| row.label.state.is_some()));
    let hides_topics = rows.iter().all(|row| row.message.origin_ambiguous)
        && rows
            .array_windows()
            .any(|[one, other]| one.message.source.topic != other.message.source.topic);
    // The user needs the first source to recognize a message that has a new dead letter.
    let from = if has_both_addresses && rows.iter().any(|row| row.message.first_source.is_some()) {
        Name("FROM")
    } else if hides_topics && !has_both_addresses {
        Optional("FROM")
    } else {
        Wide("FROM")
    };
    let failure = if list.has_causes {
        Optional("FAILURE")
    } else {
        Text("EXCEPTION").only_if(list.has_exceptions)
    };
    let cells = rows.iter().map(|row| {
        let label = &row.label;
        let state = if explains_state {
            history::current_state(row.message, now, words)
        } else {
            messages::state(row.message, words).unwrap_or("open").into()
        };
        [
            if has_both_addresses {
                label.position.clone()
            } else {
                label.address.clone()
            },
            age(row.first_failed, now),
            row.failure.clone(),
            state,
            label.source.clone(),
            label.key.clone(),
        ]
    });
    let mut table = Table::new(
        [
            Name("MESSAGE"),
            Optional("AGE"),
            failure,
            state,
            from,
            Text("KEY"),
        ],
        cells,
        is_wide,
    );
    for (index, title) in list.columns.iter().enumerate() {
        table.add_column(
            Text(""),
            title,
            rows.iter().map(|row| payload::cell(row.cells[index])),
        );
    }
    if list.has_matches {
        table.add_column(
            Text(""),
            "MATCH",
            rows.iter().map(|row| row.matches.clone()),
        );
    }
    // The value follows if there is room, because the fields that were filtered on often look the
    // same in every row.
    if list.has_values {
        let layout = if list.has_matches || !list.columns.is_empty() {
            Optional("")
        } else {
            Text("")
        };
        table.add_column(layout, "VALUE", rows.iter().map(|row| row.value.clone()));
    }
    table
}

/// Explains why `--header` matches nothing, from the newest messages that the other filters select.
/// The explanation is only a hint, so an error leaves it out.
async fn header_hint(cluster: &Cluster, queue: &DlqRef, selection: &Selection) -> Option<String> {
    selection.headers.first()?;
    let question = MessagesQuestion {
        selection: Some(Selection {
            headers: Vec::new(),
            ..selection.clone()
        }),
        limit: Some(HEADER_SAMPLE_SIZE),
        columns: vec!["$headers".into()],
        max_value_bytes: Some(4096),
        ..MessagesQuestion::default()
    };
    let messages = cluster.query(queue, question).await.ok()?.messages;
    let cells = messages
        .iter()
        .filter_map(|message| message.columns.first()?.as_ref());
    let objects =
        cells.filter_map(|cell| serde_json::from_slice::<Map<String, Value>>(&cell.bytes).ok());
    let names: BTreeSet<_> = objects.flatten().map(|(name, _)| name).collect();

    let misspelled = selection
        .headers
        .iter()
        .filter(|header| !names.contains(&header.name))
        .find_map(|header| {
            let distance = |name: &&String| {
                strsim::osa_distance(&name.to_lowercase(), &header.name.to_lowercase())
            };
            let similar = names
                .iter()
                .min_by_key(distance)
                .filter(|name| distance(name) <= 2)?;
            Some(format!(
                "The newest messages have no header {:?}; some have {similar:?}.",
                header.name
            ))
        });
    if misspelled.is_some() {
        return misspelled;
    }

    let has_all = selection
        .headers
        .iter()
        .all(|header| names.contains(&header.name));
    has_all.then(|| {
        "Messages have the header with a different value. --header is case-sensitive.".into()
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::fixtures;
    use redrive_api::QueueKind;

    #[test]
    fn person_sees_one_address_and_a_script_the_released_row() {
        let answer = fixtures::returned_message_list();
        let list = MessageList::new(&answer, QueueKind::ShareGroupDLQ, &[]);
        for (no_headers, expected) in [
            (false, "orders-1@5 0s rejected failed again (null) (null)"),
            (true, "0@7 0s rejected returned orders-1@5 (null) (null)"),
        ] {
            let text = Page::new()
                .table(table(
                    &list,
                    false,
                    Timestamp::UNIX_EPOCH,
                    Printer {
                        output: None,
                        no_headers,
                    },
                ))
                .plain();
            let row: Vec<_> = text
                .lines()
                .skip(1)
                .flat_map(str::split_whitespace)
                .collect();
            assert_eq!(row.join(" "), expected);
        }
    }
}
