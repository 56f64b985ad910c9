//! The search for a message in every queue. Each fragment searches a few queues and ends with the
//! fragment for the next ones, so that matches appear as they are found.

use super::context::RequestContext;
use super::page::{Fragment, Page, render};
use super::params::Params;
use super::{flags, view};
use crate::api::{MessageSearch, QueueView, SearchPage};
use crate::args::Filters;
use crate::failure::Failure;
use crate::views::{
    Words,
    find::{self, FoundMessage},
    text::{counted, number},
};
use askama::Template;
use futures::StreamExt;
use jiff::Timestamp;
use redrive_api::dlq_query::Message;
use std::time::Duration;

const QUEUES_PER_FRAGMENT: usize = 12;
/// How long the search of one queue may take. The plugin's command has no such limit.
const TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Template)]
#[template(path = "find.html")]
struct FindPage<'a> {
    params: &'a Params,
    /// `None` until there is something to search for.
    url: Option<String>,
    commands: [String; 1],
}

#[derive(Template)]
#[template(path = "found.html")]
struct Results {
    rows: Vec<Row>,
    gaps: Vec<SearchGap>,
    searched: usize,
    progress: String,
    /// The URL of the next fragment.
    next: Option<String>,
    conclusion: &'static str,
    /// Since when the queues have recorded failures, if nothing was found.
    recorded: Vec<String>,
}

/// What could not be searched in a queue.
struct SearchGap {
    queue: String,
    text: String,
}

struct Row {
    queue: String,
    link: String,
    found: FoundMessage,
}

pub async fn page(context: RequestContext) -> Result<Page, Failure> {
    // The text is a filter like any other, so the command and a queue's page take the same
    // parameters.
    let params = &context.params;
    let filters = flags::to_shell_args::<Filters>(params);
    let scope = if params.has("namespace") { "" } else { " -A" };
    let page = FindPage {
        params,
        url: flags::selection(params)?.map(|_| params.url("/find/results")),
        commands: [context.cluster.command(&format!("find{filters}{scope}"))],
    };
    Page::new("Find a message", String::new(), &page)
}

/// `after` is the last queue of the previous fragment. `found` and `gaps` say whether earlier ones
/// had any.
pub async fn fragment(context: RequestContext) -> Fragment {
    let params = &context.params;
    let mut search =
        MessageSearch::new(None, &flags::parse(params)?).map_err(flags::in_form_terms)?;
    search.timeout = Some(TIMEOUT);
    let mut visible = context.visible().await?;
    visible.queues.sort_by_cached_key(sort_key);
    let queues = &visible.queues;
    let from = queues.partition_point(|queue| sort_key(queue).as_str() <= params.text("after"));
    let searched = queues.len().min(from + QUEUES_PER_FRAGMENT);
    let mut pages: Vec<_> = context
        .cluster
        .find(&queues[from..searched], &search)
        .collect()
        .await;
    pages.sort_by_cached_key(queue_label);

    let whole = pages.iter().flat_map(|page| rows(page, &page.messages));
    let rows: Vec<_> = whole
        .chain(pages.iter().flat_map(|page| rows(page, &page.partial)))
        .collect();

    let mut gaps = Vec::new();
    for page in &pages {
        gaps.extend(find::gaps(page).into_iter().map(|text| SearchGap {
            queue: queue_label(page),
            text,
        }));
    }
    if from == 0
        && let Some(kind) = visible.forbidden
    {
        gaps.push(SearchGap {
            queue: format!("{kind}s"),
            text: "You are not allowed to list all of them, so some may not have been searched."
                .into(),
        });
    }

    let has_matches = params.has("found") || !rows.is_empty();
    let has_gaps = params.has("gaps") || !gaps.is_empty();
    let next = (searched < queues.len()).then(|| {
        let after = params.with("after", sort_key(&queues[searched - 1]));
        after
            .with("found", if has_matches { "on" } else { "" })
            .with("gaps", if has_gaps { "on" } else { "" })
    });
    let place = visible
        .namespaces
        .as_ref()
        .map(|names| format!(" in {}", names.join(", ")))
        .unwrap_or_default();

    let recorded = if has_matches {
        Vec::new()
    } else {
        find::recorded_since(queues, |queue| {
            format!("{}/{}", queue.namespace(), queue.id().label())
        })
    };

    render(&Results {
        recorded,
        rows,
        gaps,
        searched,
        progress: format!(
            "Searched {} of {}{place}.",
            number(searched as i64),
            counted(queues.len() as i64, "queue")
        ),
        next: next.map(|next| next.url("/find/results")),
        conclusion: match (has_matches, has_gaps) {
            (true, _) => "",
            (false, true) => find::NOT_FOUND_SO_FAR,
            (false, false) => find::NOT_FOUND,
        },
    })
}

fn sort_key(queue: &QueueView) -> String {
    format!("{}/{}/{}", queue.namespace(), queue.name(), queue.id().kind)
}

fn queue_label(page: &SearchPage) -> String {
    format!("{}/{}", page.namespace, page.queue.label())
}

fn rows(page: &SearchPage, messages: &[Message]) -> Vec<Row> {
    let path = view::queue_path(&page.namespace, &page.queue);
    let mut rows = Vec::new();
    for message in messages {
        let found = FoundMessage::new(
            message,
            page.states_unknown,
            Timestamp::now(),
            Words::Screen,
        );
        let position = &found.label.position;
        let link = Params::default()
            .with("message", position)
            .with("include-replayed", "on")
            .with("open", position);
        rows.push(Row {
            queue: queue_label(page),
            link: link.url(&path),
            found,
        });
    }
    rows
}
