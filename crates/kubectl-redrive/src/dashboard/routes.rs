//! Every address, and what a request passes on its way there.

use super::auth::{self, Door};
use super::page::{self, Frame};
use super::{
    actions, activity, assets, check, events, groups, message, messages, operator, preview, queue, queues, replay,
    security,
};
use crate::failure::FailureKind;
use axum::Router;
use axum::extract::{DefaultBodyLimit, Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use http::StatusCode;
use std::sync::Arc;

const LARGEST_FORM: usize = 64 * 1024;

pub fn router(door: Arc<Door>) -> Router {
    let entrance = match door.options.shared {
        true => Router::new().route("/sign-in", post(auth::sign_in)).route("/sign-out", post(auth::sign_out)),
        false => Router::new().route("/enter", get(auth::enter)),
    };
    pages()
        .route_layer(from_fn_with_state(door.clone(), admitted))
        .merge(entrance)
        .route("/assets/{name}", get(assets::serve))
        .fallback(async || FailureKind::NotFound.saying("There is no page at this address."))
        .layer(DefaultBodyLimit::max(LARGEST_FORM))
        .layer(from_fn_with_state(door.clone(), guarded))
        // The kubelet comes by the pod's address.
        .route("/healthz", get("ok"))
        .with_state(door)
}

fn pages() -> Router<Arc<Door>> {
    Router::new()
        .route("/", get(queues::page))
        .route("/queues/{namespace}/{name}", get(queue::page))
        .route("/queues/{namespace}/{name}/groups", get(groups::part))
        .route("/queues/{namespace}/{name}/messages", get(messages::part))
        .route("/queues/{namespace}/{name}/sample", get(messages::sample))
        .route("/queues/{namespace}/{name}/message", get(message::part))
        .route("/queues/{namespace}/{name}/value", get(message::download))
        .route("/queues/{namespace}/{name}/preview", post(actions::preview))
        .route("/replays/{namespace}/{name}", get(replay::page))
        .route("/replays/{namespace}/{name}/newer", get(preview::newer))
        .route("/replays/{namespace}/{name}/again", post(actions::again))
        .route("/replays/{namespace}/{name}/start", post(actions::start))
        .route("/replays/{namespace}/{name}/steer", post(actions::steer))
        .route("/replays/{namespace}/{name}/rest", post(actions::rest))
        .route("/activity", get(activity::page))
        .route("/activity/ledger", get(activity::part))
        .route("/check", get(check::page))
        .route("/check/findings", get(check::part))
        .route("/check/report", get(check::report))
        .route("/operator", get(operator::presence))
        .route("/events", get(events::stream))
}

async fn guarded(State(door): State<Arc<Door>>, request: Request, next: Next) -> Response {
    let mut response = match security::check(&door.options.hosts, request.method(), request.headers()) {
        Ok(()) => {
            let frame = Frame::of(&door, &request);
            page::framed(frame, next.run(request).await)
        }
        Err(why) => (StatusCode::FORBIDDEN, why).into_response(),
    };
    security::protect(response.headers_mut());
    response
}

async fn admitted(State(door): State<Arc<Door>>, mut request: Request, next: Next) -> Response {
    let login = match door.admit(request.headers()).await {
        Ok(login) => login,
        Err(failure) => return failure.into_response(),
    };
    request.extensions_mut().insert(login.clone());
    let mut response = next.run(request).await;
    if response.status() == StatusCode::UNAUTHORIZED {
        door.forget(&login).await;
    } else {
        response.extensions_mut().insert(login);
    }
    response
}
