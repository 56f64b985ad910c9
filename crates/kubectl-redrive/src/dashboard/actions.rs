//! Handlers for the buttons. Only `start` sends or dismisses messages, and it requires the displayed preview's token.

use super::context::RequestContext;
use super::params::Params;
use super::{flags, view};
use crate::api::Control;
use crate::args::{Filters, Overrides, StepFlags, TargetFlags};
use crate::failure::Failure;
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use kube::ResourceExt;
use redrive_api::{Action, DLQReplay, DLQReplaySpec, Selection};

type ActionResult = Result<Response, Failure>;

/// Creates a preview from the filters in the URL and the selected messages in the form.
pub async fn preview(context: RequestContext, form: String) -> ActionResult {
    let form = Params::parse(&form);
    let filters = match (context.params.has("ticked"), form.has("message")) {
        (true, true) => context.params.with("message", form.all("message").join(",")),
        (true, false) => return Err(Failure::new("No messages are selected.")),
        (false, _) => context.params.clone(),
    };
    let spec = DLQReplaySpec { selection: flags::selection(&filters)?, ..DLQReplaySpec::preview_of(&context.name) };
    show_preview(&context, spec, intent(&form)).await
}

/// Creates a new preview with this one's filters and any settings in the form.
pub async fn preview_again(context: RequestContext, form: String) -> ActionResult {
    let form = Params::parse(&form);
    let mut spec = displayed_replay(&context).await?.spec;
    if spec.action != Action::Preview {
        return Err(Failure::new("This preview has already been started."));
    }
    flags::parse::<Overrides>(&form)?.apply(&mut spec);
    if form.has("strategy") {
        apply_settings(&mut spec, &form)?;
    }
    show_preview(&context, spec, intent(&context.params)).await
}

fn apply_settings(spec: &mut DLQReplaySpec, form: &Params) -> Result<(), Failure> {
    flags::parse::<StepFlags>(form)?.apply(spec);
    let limit = flags::parse::<Filters>(form)?.limit;
    let selection = Selection { limit, ..spec.selection.take().unwrap_or_default() };
    spec.selection = (selection != Selection::default()).then_some(selection);
    let target_flags = flags::parse::<TargetFlags>(form)?;
    let mut target = spec.target.take().unwrap_or_default();
    let topic = target_flags.to.map(|topic| topic.trim().to_owned());
    if topic != target.topic {
        // These readers were allowed for the previous target topic only.
        spec.allow_other_readers.clear();
    }
    target.topic = topic;
    target.group_id = target_flags.group;
    spec.target = (target != Default::default()).then_some(target);
    Ok(())
}

pub async fn start(context: RequestContext, form: String) -> ActionResult {
    let form = Params::parse(&form);
    let overrides: Overrides = flags::parse(&form)?;
    let preview = displayed_replay(&context).await?;
    context.cluster.start(&preview, form.text("token"), intent(&context.params), &overrides).await?;
    Ok(refresh())
}

pub async fn control(context: RequestContext, form: String) -> ActionResult {
    let form = Params::parse(&form);
    let control = match (form.text("do"), flags::parse::<StepFlags>(&form)?.rate) {
        ("pause", None) => Control::Pause,
        ("resume", None) => Control::Resume,
        ("cancel", None) => Control::Cancel,
        ("", Some(rate)) => Control::Rate(rate),
        _ => return Err(Failure::new("Specify exactly one of pause, resume, cancel or a rate.")),
    };
    context.cluster.control(&displayed_replay(&context).await?, control).await?;
    Ok(refresh())
}

pub async fn rest(context: RequestContext) -> ActionResult {
    let earlier = displayed_replay(&context).await?;
    let spec = context
        .cluster
        .remainder(&earlier)
        .await?
        .ok_or_else(|| Failure::new("This replay has no remaining messages."))?;
    show_preview(&context, spec, earlier.spec.action).await
}

/// Returns the URL of an action. It includes the UID, so it cannot affect a recreated object.
pub fn url(replay: &DLQReplay, action: &str, intent: Action) -> String {
    with_intent(intent)
        .with("uid", replay.uid().unwrap_or_default())
        .url(&format!("{}/{action}", view::replay_path(replay)))
}

async fn displayed_replay(context: &RequestContext) -> Result<DLQReplay, Failure> {
    let replay = context.cluster.replay(&context.name).await?;
    if replay.uid().as_deref() != context.params.get("uid") {
        return Err(Failure::new(format!(
            "{} was recreated after this page was loaded. Reload the page.",
            context.name
        )));
    }
    Ok(replay)
}

/// Returns whether the preview is for a replay or a dismissal. The object does not record this, so the URL does.
pub fn intent(params: &Params) -> Action {
    if params.text("do") == "dismiss" { Action::Dismiss } else { Action::Replay }
}

fn with_intent(intent: Action) -> Params {
    Params::default().with("do", if intent == Action::Dismiss { "dismiss" } else { "" })
}

async fn show_preview(context: &RequestContext, spec: DLQReplaySpec, intent: Action) -> ActionResult {
    let created = context.cluster.create_preview(spec).await?;
    Ok([("hx-redirect", with_intent(intent).url(&view::replay_path(&created)))].into_response())
}

fn refresh() -> Response {
    (StatusCode::NO_CONTENT, [("hx-trigger", r#"{"acted": {"target": "body"}}"#)]).into_response()
}
