//! Replays what is fixed in the listed queues. No state is kept here: each response holds the
//! replays in a form, which posts itself until the last one has ended. Leaving the page starts no
//! further replay.

use super::context::RequestContext;
use super::page::{Fragment, render};
use super::params::Params;
use super::view;
use crate::api::status;
use crate::args::Overrides;
use crate::failure::Failure;
use crate::fixed::{self, Previewer};
use crate::views::Tone;
use crate::views::fixed::{FixedOffer, NOTHING_IS_FIXED, question, result};
use crate::views::text::number;
use askama::Template;
use axum::response::Html;
use kube::ResourceExt;
use redrive_api::{Action, DLQReplay};

#[derive(Template)]
#[template(path = "fixed.html")]
struct Offers {
    offers: Vec<FixedOffer>,
    question: Option<String>,
    /// See [`to_field`].
    fields: Vec<String>,
}

#[derive(Template)]
#[template(path = "fixed_results.html")]
struct Results {
    rows: Vec<ResultRow>,
    fields: Vec<String>,
    reason: String,
    is_running: bool,
}

struct ResultRow {
    queue: String,
    url: String,
    tone: Tone,
    text: String,
}

/// Names a replay and the preview that the user has seen, as `NAMESPACE/NAME/UID/TOKEN`.
fn to_field(replay: &DLQReplay) -> String {
    let token = status::preview(replay).map_or("", |preview| &preview.token);
    let [namespace, uid] = [replay.namespace(), replay.uid()].map(Option::unwrap_or_default);
    format!("{namespace}/{}/{uid}/{token}", replay.name_any())
}

async fn from_field<'f>(
    context: &RequestContext,
    field: &'f str,
) -> Result<(DLQReplay, &'f str), Failure> {
    let [namespace, name, uid, token] = Vec::from_iter(field.splitn(4, '/'))[..] else {
        return Err(Failure::new("The form is incomplete. Reload the page."));
    };
    let replay = context.cluster.in_namespace(namespace).replay(name).await?;
    if replay.uid().as_deref() != Some(uid) {
        return Err(Failure::new(format!(
            "{name} was recreated. Reload the page."
        )));
    }
    Ok((replay, token))
}

pub async fn preview(context: RequestContext) -> Fragment {
    let mut queues = context.visible().await?.queues;
    let search = context.params.text("find");
    queues.retain(|queue| view::is_found(queue, search) && fixed::may_have_messages(queue));
    fixed::sort(&mut queues);
    let previewer = Previewer {
        cluster: &context.cluster,
        shows_payloads: true,
        customize: &|_| {},
        interrupt: None,
    };
    let analyses = fixed::analyze(&context.cluster, &queues).await;
    let offers = previewer.offers(&queues, analyses).await;
    render(&Offers {
        question: question(&offers),
        fields: offers
            .iter()
            .flat_map(|offer| &offer.preview)
            .map(to_field)
            .collect(),
        offers,
    })
}

pub async fn discard(context: RequestContext, form: String) -> Fragment {
    for field in Params::parse(&form).all("replay") {
        let (preview, _) = from_field(&context, &field).await?;
        let cluster = context
            .cluster
            .in_namespace(&preview.namespace().unwrap_or_default());
        cluster.discard(&preview).await?;
    }
    Ok(Html(String::new()))
}

/// Starts the next replay, unless an earlier one is still at work.
pub async fn advance(context: RequestContext, form: String) -> Fragment {
    let form = Params::parse(&form);
    let overrides = Overrides {
        reason: form.get("reason").map(String::from),
        ..Overrides::default()
    };
    let mut results = Results {
        rows: Vec::new(),
        fields: Vec::new(),
        reason: form.text("reason").into(),
        is_running: false,
    };
    for field in form.all("replay") {
        let (mut replay, token) = from_field(&context, &field).await?;
        let namespace = replay.namespace().unwrap_or_default();
        let cluster = context.cluster.in_namespace(&namespace);
        let is_unstarted = replay.spec.action == Action::Preview && !status::is_finished(&replay);
        let (tone, text) = if is_unstarted && results.is_running {
            results.fields.push(field.clone());
            (Tone::Plain, "next".into())
        } else {
            if is_unstarted {
                replay = fixed::start(&cluster, &replay, token, &overrides).await?;
            }
            let awaits_person = status::awaited_approval(&replay).is_some() || replay.is_paused();
            results.is_running |= status::is_running(&replay) && !awaits_person;
            results.fields.push(to_field(&replay));
            result(&replay)
        };
        results.rows.push(ResultRow {
            queue: format!("{namespace}/{}", cluster.queue_of(&replay).label()),
            url: view::replay_path(&replay),
            tone,
            text,
        });
    }
    render(&results)
}
