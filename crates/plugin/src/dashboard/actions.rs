//! Handlers for the buttons. Only `start` sends, dismisses or reopens messages, and it requires the
//! displayed preview's token.

use super::context::RequestContext;
use super::params::Params;
use super::{edit, flags, view};
use crate::api::{Control, narrow_remainder, status};
use crate::args::{Filters, Overrides, StepFlags, TargetFlags, by_partition, offset_ranges};
use crate::failure::Failure;
use crate::views::offer::ProposedTolerance;
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use kube::ResourceExt;
use redrive_api::dlq_query::{MessagesQuestion, Order, Origin};
use redrive_api::{Action, DLQReplay, DLQReplaySpec, KeyHash, Operation, Selection, Target};

/// How many of the oldest open messages are searched for lost ones. The offsets of that many fit in
/// one selection.
const MAX_SEARCHED_FOR_LOST: i32 = 5000;

type ActionResult = Result<Response, Failure>;

/// Creates a preview from the filters in the URL and the selected messages in the form.
pub async fn preview(context: RequestContext, form: String) -> ActionResult {
    let form = Params::parse(&form);
    let filters = selected_filters(&context.params, &form)?;
    let mut spec = DLQReplaySpec {
        selection: flags::selection(&filters)?,
        ..context.cluster.preview_spec(&context.queue).await?
    };
    // A button sends the count that it shows, and a list of selected rows has its own.
    let messages = form
        .text("count")
        .parse()
        .unwrap_or(form.all("message").len() as i64);
    let queue = context.queue_if_allowed().await?;
    if let Some(proposal) = queue.as_ref().and_then(ProposedTolerance::of)
        && intent(&form) == Operation::Replay
        && proposal.is_useful_for(&spec, messages)
    {
        spec.canary.max_returned = proposal.tolerance();
    }
    if form.text("do") == "edit" {
        return show_edit_form(&context, spec).await;
    }
    show_preview(&context, spec, intent(&form)).await
}

/// Returns the filters in the URL, narrowed to the selected rows if the request comes from a button
/// for those.
pub fn selected_filters(url: &Params, form: &Params) -> Result<Params, Failure> {
    match (url.has("ticked"), form.has("message")) {
        (true, true) => Ok(url.with("message", form.all("message").join(","))),
        (true, false) => Err(Failure::new("No messages are selected.")),
        (false, _) => Ok(url.clone()),
    }
}

/// Previews the dismissal of lost messages. No filter selects them, so this lists their offsets.
pub async fn dismiss_lost(context: RequestContext) -> ActionResult {
    let question = MessagesQuestion {
        order: Order::Oldest,
        limit: Some(MAX_SEARCHED_FOR_LOST),
        max_value_bytes: Some(0),
        ..MessagesQuestion::default()
    };
    let messages = context
        .cluster
        .search(&context.queue, question)
        .await?
        .answer
        .unwrap_or_default()
        .messages;
    let lost = messages
        .iter()
        .filter(|message| message.origin == Origin::Gone);
    let lost: Vec<_> = lost
        .map(|message| (message.partition, message.offset))
        .collect();
    if lost.is_empty() {
        let searched = view::messages(messages.len() as i64);
        return Err(Failure::new(format!(
            "None of the oldest {searched} is lost. Replay or dismiss those first."
        )));
    }
    let ranges = offset_ranges(lost).into_iter().map(|range| range.ranges());
    let selection = Selection {
        offsets: by_partition(ranges),
        ..Selection::default()
    };
    let spec = DLQReplaySpec {
        selection: Some(selection),
        ..context.cluster.preview_spec(&context.queue).await?
    };
    show_preview(&context, spec, Operation::Dismiss).await
}

/// Previews the dismissal of the messages that, according to this preview, the group has received
/// since they failed.
pub async fn dismiss_received(context: RequestContext) -> ActionResult {
    let replay = displayed_replay(&context).await?;
    let received = status::preview(&replay)
        .and_then(|preview| preview.received.clone())
        .unwrap_or_default();
    // A selection without offsets would select every open message.
    if received.offsets.is_empty() {
        return Err(Failure::new(
            "This preview lists no messages that the group has received. Refresh the preview.",
        ));
    }
    let spec = DLQReplaySpec {
        selection: Some(Selection {
            offsets: received.offsets,
            unconfirmed: true,
            ..Selection::default()
        }),
        reason: Some(format!("Received through the replay {}", received.replay)),
        ..context.cluster.preview_spec(&replay.spec.dlq_ref).await?
    };
    show_preview(&context, spec, Operation::Dismiss).await
}

/// Creates a new preview with this one's filters and any settings in the form.
pub async fn preview_again(context: RequestContext, form: String) -> ActionResult {
    let form = Params::parse(&form);
    let mut spec = displayed_replay(&context).await?.spec;
    if spec.action != Action::Preview {
        return Err(Failure::new("This preview has already been started."));
    }
    // The settings form has every field, and an empty one clears its setting.
    if form.has("strategy") && !form.has("remedy") {
        clear_settings(&mut spec, &form)?;
    }
    apply_remedy(&mut spec, &form)?;
    if form.has("editing") {
        edit::apply_form(&mut spec, &form)?;
    }
    show_preview(&context, spec, intent(&context.params)).await
}

fn clear_settings(spec: &mut DLQReplaySpec, form: &Params) -> Result<(), Failure> {
    spec.selection.get_or_insert_default().limit = flags::parse::<Filters>(form)?.limit;
    let TargetFlags {
        to,
        to_source,
        group,
        ..
    } = flags::parse(form)?;
    let target = spec.target.get_or_insert_default();
    target.group_id = group;
    let leaves_source = std::mem::replace(&mut target.to_source, to_source) && !to_source;
    if (to.is_none() && target.topic.take().is_some()) || leaves_source {
        // These were allowed for the previous target topic only.
        spec.allow.clear();
        spec.allow_other_readers.clear();
    }
    Ok(())
}

/// Sets what the form names, and leaves the rest of the spec as it is.
pub fn apply_remedy(spec: &mut DLQReplaySpec, form: &Params) -> Result<(), Failure> {
    let mut target = spec.target.take().unwrap_or_default();
    // A group can only be parsed together with its topic.
    let with_topic = match &target.topic {
        Some(topic) if !form.has("to") && !form.has("to-source") => form.with("to", topic),
        _ => form.clone(),
    };
    let given: TargetFlags = flags::parse(&with_topic)?;
    let topic = given.to.map(|topic| topic.trim().to_owned());
    let to_source = topic.is_none() && (given.to_source || target.to_source);
    if (&topic, to_source) != (&target.topic, target.to_source) {
        // What was allowed, and the group, belong to the previous target topic.
        spec.allow.clear();
        spec.allow_other_readers.clear();
        target = Target {
            topic,
            to_source,
            group_id: None,
            ..target
        };
    }
    target.group_id = given.group.or(target.group_id);
    target.partitioning = given.partitioning.unwrap_or(target.partitioning);
    target.timestamp = given.timestamp.or(target.timestamp);
    target.error_headers = given.error_headers.or(target.error_headers);
    // The settings form always sends a hash, which must not turn an omitted field into its default.
    if given
        .key_hash
        .is_some_and(|hash| hash != target.key_hash.unwrap_or(KeyHash::Murmur2))
    {
        target.key_hash = given.key_hash;
    }
    spec.target = (target != Target::default()).then_some(target);

    let given = flags::selection(form)?.unwrap_or_default();
    let mut selection = spec.selection.take().unwrap_or_default();
    selection.skip_superseded |= given.skip_superseded;
    selection.skip_republished |= given.skip_republished;
    selection.exclude_offsets = by_partition(
        selection
            .exclude_offsets
            .into_iter()
            .chain(given.exclude_offsets),
    );
    if !given.source_topics.is_empty() {
        selection.source_topics = given.source_topics;
    }
    spec.selection = (selection != Selection::default()).then_some(selection);

    flags::parse::<Overrides>(form)?.apply(spec);
    flags::parse::<StepFlags>(form)?.apply(spec);
    Ok(())
}

pub async fn start(context: RequestContext, form: String) -> ActionResult {
    let form = Params::parse(&form);
    let overrides: Overrides = flags::parse(&form)?;
    let preview = displayed_replay(&context).await?;
    let (cluster, operation) = (&context.cluster, intent(&context.params));
    let started = cluster
        .start(&preview, form.text("token"), operation, &overrides)
        .await?;
    let Some(rest) = Box::pin(cluster.rest_if_overtaken(&started)).await? else {
        return Ok(refresh());
    };

    cluster.start_rest(&rest, operation).await?;
    let params = Params::default().with("previewed", status::progress(&started).selected);
    Ok([("hx-redirect", params.url(&view::replay_path(&rest)))].into_response())
}

pub async fn control(context: RequestContext, form: String) -> ActionResult {
    let form = Params::parse(&form);
    let control = match (form.text("do"), flags::parse::<StepFlags>(&form)?.rate) {
        ("pause", None) => Control::Pause,
        ("resume", None) => Control::Resume,
        ("cancel", None) => Control::Cancel,
        ("", Some(rate)) => Control::Rate(rate),
        _ => {
            return Err(Failure::new(
                "Specify exactly one of pause, resume, cancel or a rate.",
            ));
        }
    };
    let (cluster, replay) = (&context.cluster, displayed_replay(&context).await?);
    let queue = &replay.spec.dlq_ref;
    match control {
        Control::Pause if !replay.can_pause_alone() => {
            drop(cluster.pause_queue(queue, None).await?)
        }
        Control::Resume if !replay.spec.suspend && replay.holding_pause().is_some() => {
            drop(cluster.resume_queue(queue).await?)
        }
        _ => drop(cluster.control(&replay, control).await?),
    }
    Ok(refresh())
}

pub async fn pause_queue(context: RequestContext, form: String) -> ActionResult {
    let form = Params::parse(&form);
    let (cluster, queue) = (&context.cluster, &context.queue);
    cluster.pause_queue(queue, form.get("reason")).await?;
    Ok(refresh())
}

pub async fn resume_queue(context: RequestContext) -> ActionResult {
    context.cluster.resume_queue(&context.queue).await?;
    Ok(refresh())
}

/// Previews the replay's remainder, narrowed by the filters in the URL and with the tolerance in
/// the form.
pub async fn rest(context: RequestContext, form: String) -> ActionResult {
    let earlier = displayed_replay(&context).await?;
    let mut spec = context
        .cluster
        .remainder(&earlier)
        .await?
        .ok_or_else(|| Failure::new("This replay has no remaining messages."))?;
    narrow_remainder(
        &mut spec,
        flags::selection(&context.params.without(&["remainder-of", "strategy"]))?,
    )?;
    flags::parse::<StepFlags>(&context.params)?.apply(&mut spec);
    flags::parse::<StepFlags>(&Params::parse(&form))?.apply(&mut spec);
    if context.params.text("do") == "edit" {
        return show_edit_form(&context, DLQReplaySpec { edit: None, ..spec }).await;
    }
    let intent = if context.params.has("do") {
        intent(&context.params)
    } else {
        earlier.spec.operation()
    };
    if intent != Operation::Replay {
        spec.edit = None;
    }
    show_preview(&context, spec, intent).await
}

pub fn url(replay: &DLQReplay, action: &str, intent: Operation) -> String {
    url_with(replay, action, with_intent(intent))
}

/// Returns the URL of an action. It includes the UID, so it cannot affect a recreated object.
pub fn url_with(replay: &DLQReplay, action: &str, params: Params) -> String {
    params
        .with("uid", replay.uid().unwrap_or_default())
        .url(&format!("{}/{action}", view::replay_path(replay)))
}

pub async fn displayed_replay(context: &RequestContext) -> Result<DLQReplay, Failure> {
    let replay = context.cluster.replay(&context.name).await?;
    if replay.uid().as_deref() != context.params.get("uid") {
        return Err(Failure::new(format!(
            "{} was recreated after this page was loaded. Reload the page.",
            context.name
        )));
    }
    Ok(replay)
}

/// Returns whether the preview is for a replay, a dismissal or a reopening. The object need not
/// record this, so the URL does.
pub fn intent(params: &Params) -> Operation {
    match params.text("do") {
        "dismiss" => Operation::Dismiss,
        "reopen" => Operation::Reopen,
        _ => Operation::Replay,
    }
}

fn with_intent(intent: Operation) -> Params {
    let name = match intent {
        Operation::Dismiss => "dismiss",
        Operation::Reopen => "reopen",
        Operation::Preview | Operation::Replay => "",
    };
    Params::default().with("do", name)
}

pub async fn show_preview(
    context: &RequestContext,
    spec: DLQReplaySpec,
    intent: Operation,
) -> ActionResult {
    create_and_show(
        context,
        DLQReplaySpec {
            reopen: intent == Operation::Reopen,
            ..spec
        },
        with_intent(intent),
    )
    .await
}

async fn show_edit_form(context: &RequestContext, spec: DLQReplaySpec) -> ActionResult {
    create_and_show(context, spec, Params::default().with("editing", "on")).await
}

async fn create_and_show(
    context: &RequestContext,
    spec: DLQReplaySpec,
    params: Params,
) -> ActionResult {
    let created = context.cluster.create_reserved_preview(spec).await?;
    Ok([("hx-redirect", params.url(&view::replay_path(&created)))].into_response())
}

pub fn refresh() -> Response {
    (
        StatusCode::NO_CONTENT,
        [("hx-trigger", r#"{"acted": {"target": "body"}}"#)],
    )
        .into_response()
}
