//! The `approve` command, which shows a second person all that a replay would do before it asks.

use super::{Exit, Session, control, diffs, launch, preview, sample};
use crate::api::status;
use crate::args::{ScriptFlags, TypedName};
use crate::failure::{Failure, FailureKind};
use crate::signals::Interrupt;
use crate::terminal::{self, Page};
use crate::views::text::sanitize;
use crate::views::{approval, problems, summary};
use kube::ResourceExt;

pub async fn approve(session: &Session, name: &TypedName, script: ScriptFlags) -> Result<Exit, Failure> {
    let cluster = &session.cluster;
    let mut waiting = control::find(cluster, name).await?;
    let name = waiting.name_any();
    let (Some(id), Some(previewed)) = (status::awaited_approval(&waiting), status::preview(&waiting)) else {
        let status = cluster.command(&format!("status {name}"));
        return Err(Failure::new(format!(
            "{name} is not waiting for an approval ({}).\n  {status}",
            summary::brief(&waiting)
        )));
    };
    let (id, operation) = (id.to_owned(), waiting.spec.operation());
    let question = format!("Approve {name}: {}", preview::confirmation_prompt(&waiting.spec, previewed, operation));
    if let Some(denial) = cluster.approval_denial(&waiting).await? {
        return Err(FailureKind::Forbidden.with_message(denial));
    }
    waiting.status.iter_mut().flat_map(|status| &mut status.preview).for_each(problems::forget_momentary);
    // A replay that quotes a token has no selection of its own.
    waiting.spec.selection = cluster.previewed_spec(&waiting).await?.selection;

    let mut page = Page::new();
    for (label, value) in approval::request(&waiting).iter().filter(|(_, value)| !value.is_empty()) {
        page.text(sanitize(&format!("{label}: {value}")));
    }
    let shows_payloads = launch::shows_payloads(session, script);
    let listed = if shows_payloads && waiting.spec.edit.is_none() {
        sample::read(cluster, &waiting, operation).await?
    } else {
        Vec::new()
    };
    page.append(preview::describe(cluster, &waiting, operation, &listed));
    let whole = cluster.whole_diff(&waiting).await?;
    if shows_payloads {
        diffs::add_whole(&mut page, &whole);
    } else {
        diffs::add_paths(&mut page, "The edit changes", whole.iter().flat_map(|diff| &diff.changes));
    }
    let stream = launch::prompt_stream(session, script);
    stream.show(&page)?;

    let interrupt = Interrupt::listen();
    if !script.yes && !interrupt.race(terminal::confirm(stream, &question)).await.unwrap_or(Ok(false))? {
        return launch::report_aborted();
    }
    stream.show(Page::new().blank_line())?;
    launch::watch_started(session, cluster.approve(&waiting, &id).await?, script, &interrupt).await
}
