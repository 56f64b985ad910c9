//! What the buttons do. Nothing is sent or dismissed but by `start`, with the token of the preview that was shown.

use super::context::Visit;
use super::params::Params;
use super::{flags, view};
use crate::api::Steer;
use crate::args::{Decisions, Destination, Filters, Steps};
use crate::failure::Failure;
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use kube::ResourceExt;
use redrive_api::{Action, DLQReplay, DLQReplaySpec, Selection};

type Done = Result<Response, Failure>;

/// The filters are in the address, the ticked messages in the form.
pub async fn preview(visit: Visit, form: String) -> Done {
    let form = Params::parse(&form);
    let filters = match (visit.params.has("ticked"), form.has("message")) {
        (true, true) => visit.params.with("message", form.all("message").join(",")),
        (true, false) => return Err(Failure::new("No message is ticked.")),
        (false, _) => visit.params.clone(),
    };
    let spec = DLQReplaySpec { selection: flags::selection(&filters)?, ..DLQReplaySpec::preview_of(&visit.name) };
    show_preview(&visit, spec, intent(&form)).await
}

/// A new preview with the filters of this one, and the settings in the form if it has any.
pub async fn again(visit: Visit, form: String) -> Done {
    let (form, mut spec) = (Params::parse(&form), shown(&visit).await?.spec);
    if spec.action != Action::Preview {
        return Err(Failure::new("Somebody has started this preview already."));
    }
    flags::read::<Decisions>(&form)?.apply(&mut spec);
    if form.has("strategy") {
        change(&mut spec, &form)?;
    }
    show_preview(&visit, spec, intent(&visit.params)).await
}

fn change(spec: &mut DLQReplaySpec, form: &Params) -> Result<(), Failure> {
    flags::read::<Steps>(form)?.apply(spec);
    let limit = flags::read::<Filters>(form)?.limit;
    let selection = Selection { limit, ..spec.selection.take().unwrap_or_default() };
    spec.selection = (selection != Selection::default()).then_some(selection);
    let (named, mut target) = (flags::read::<Destination>(form)?, spec.target.take().unwrap_or_default());
    let topic = named.to.map(|topic| topic.trim().to_owned());
    if topic != target.topic {
        // They were allowed for another topic.
        spec.allow_other_readers.clear();
    }
    (target.topic, target.group_id) = (topic, named.group);
    spec.target = (target != Default::default()).then_some(target);
    Ok(())
}

pub async fn start(visit: Visit, form: String) -> Done {
    let form = Params::parse(&form);
    let decisions: Decisions = flags::read(&form)?;
    let preview = shown(&visit).await?;
    visit.cluster.start(&preview, form.text("token"), intent(&visit.params), &decisions).await?;
    Ok(refresh())
}

pub async fn steer(visit: Visit, form: String) -> Done {
    let form = Params::parse(&form);
    let steer = match (form.text("do"), flags::read::<Steps>(&form)?.pace) {
        ("pause", None) => Steer::Pause,
        ("resume", None) => Steer::Resume,
        ("cancel", None) => Steer::Cancel,
        ("", Some(pace)) => Steer::Pace(pace),
        _ => return Err(Failure::new("Ask for one of pause, resume, cancel and a pace.")),
    };
    visit.cluster.steer(&shown(&visit).await?, steer).await?;
    Ok(refresh())
}

pub async fn rest(visit: Visit) -> Done {
    let earlier = shown(&visit).await?;
    let spec = visit.cluster.rest(&earlier).await?.ok_or_else(|| Failure::new("Nothing of this replay is left."))?;
    show_preview(&visit, spec, earlier.spec.action).await
}

/// The address of an action on that very object.
pub fn address(replay: &DLQReplay, action: &str, intent: Action) -> String {
    with_intent(intent)
        .with("uid", replay.uid().unwrap_or_default())
        .at(&format!("{}/{action}", view::replay_path(replay)))
}

async fn shown(visit: &Visit) -> Result<DLQReplay, Failure> {
    let replay = visit.cluster.replay(&visit.name).await?;
    match replay.uid().as_deref() == visit.params.get("uid") {
        true => Ok(replay),
        false => Err(Failure::new(format!("{} was made anew since you saw it. Reload the page.", visit.name))),
    }
}

/// A preview does not say what it is for, so its address does.
pub fn intent(params: &Params) -> Action {
    if params.text("do") == "dismiss" { Action::Dismiss } else { Action::Replay }
}

fn with_intent(intent: Action) -> Params {
    Params::default().with("do", if intent == Action::Dismiss { "dismiss" } else { "" })
}

async fn show_preview(visit: &Visit, spec: DLQReplaySpec, intent: Action) -> Done {
    let made = visit.cluster.create_preview(spec).await?;
    Ok([("hx-redirect", with_intent(intent).at(&view::replay_path(&made)))].into_response())
}

fn refresh() -> Response {
    (StatusCode::NO_CONTENT, [("hx-trigger", r#"{"acted": {"target": "body"}}"#)]).into_response()
}
