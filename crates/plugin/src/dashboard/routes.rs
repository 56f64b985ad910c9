//! The routes and their middleware.

use super::auth::{self, Auth};
use super::page::{self, Layout};
use super::{
    actions, activity, approval, assets, check, edit, ending, events, export, find, findings,
    fixed, groups, message, messages, operator, preview, queue, queues, replace, replay,
    reservation, security,
};
use crate::api::MAX_DOCUMENT_BYTES;
use crate::failure::FailureKind;
use axum::Router;
use axum::extract::{DefaultBodyLimit, Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use http::StatusCode;
use std::sync::Arc;

const MAX_FORM_BYTES: usize = 64 * 1024;
/// Form encoding triples the size of most punctuation.
const MAX_VALUE_FORM_BYTES: usize = 3 * MAX_DOCUMENT_BYTES + MAX_FORM_BYTES;

pub fn router(auth: Arc<Auth>) -> Router {
    let login_routes = if auth.options.shared {
        Router::new()
            .route("/sign-in", post(auth::sign_in))
            .route("/sign-out", post(auth::sign_out))
    } else {
        Router::new().route("/enter", get(auth::enter))
    };
    pages()
        .route_layer(from_fn_with_state(auth.clone(), require_login))
        .merge(login_routes)
        .route("/assets/{name}", get(assets::serve))
        .fallback(async || FailureKind::NotFound.with_message("There is no page at this URL."))
        .layer(DefaultBodyLimit::max(MAX_FORM_BYTES))
        .layer(from_fn_with_state(auth.clone(), secure_and_render))
        // This route bypasses the Host check, because the kubelet probes by pod IP.
        .route("/healthz", get("ok"))
        .with_state(auth)
}

fn pages() -> Router<Arc<Auth>> {
    Router::new()
        .route("/", get(queues::page))
        .route("/fixed", post(fixed::preview))
        .route("/fixed/start", post(fixed::advance))
        .route("/fixed/discard", post(fixed::discard))
        .route("/find", get(find::page))
        .route("/find/results", get(find::fragment))
        .route("/queues/{namespace}/{name}", get(queue::page))
        .route("/queues/{namespace}/{name}/groups", get(groups::fragment))
        .route(
            "/queues/{namespace}/{name}/findings",
            get(findings::fragment),
        )
        .route(
            "/queues/{namespace}/{name}/outcomes",
            get(findings::of_period),
        )
        .route("/queues/{namespace}/{name}/top-finding", get(findings::top))
        .route("/queues/{namespace}/{name}/export", get(export::download))
        .route(
            "/queues/{namespace}/{name}/messages",
            get(messages::fragment),
        )
        .route("/queues/{namespace}/{name}/sample", get(messages::sample))
        .route("/queues/{namespace}/{name}/message", get(message::fragment))
        .route("/queues/{namespace}/{name}/value", get(message::download))
        .route("/queues/{namespace}/{name}/preview", post(actions::preview))
        .route(
            "/queues/{namespace}/{name}/pause",
            post(actions::pause_queue),
        )
        .route(
            "/queues/{namespace}/{name}/resume",
            post(actions::resume_queue),
        )
        .route(
            "/queues/{namespace}/{name}/edit",
            get(replace::page)
                .post(replace::preview)
                .layer(DefaultBodyLimit::max(MAX_VALUE_FORM_BYTES)),
        )
        .route(
            "/queues/{namespace}/{name}/lost",
            post(actions::dismiss_lost),
        )
        .route("/replays/{namespace}/{name}", get(replay::page))
        .route("/replays/{namespace}/{name}/newer", get(preview::newer))
        .route(
            "/replays/{namespace}/{name}/causes",
            get(findings::of_preview),
        )
        .route("/replays/{namespace}/{name}/changes", get(edit::changes))
        .route(
            "/replays/{namespace}/{name}/again",
            post(actions::preview_again),
        )
        .route("/replays/{namespace}/{name}/start", post(actions::start))
        .route(
            "/replays/{namespace}/{name}/approval",
            get(approval::fragment).post(approval::approve),
        )
        .route(
            "/replays/{namespace}/{name}/decline",
            post(approval::decline),
        )
        .route("/replays/{namespace}/{name}/steer", post(actions::control))
        .route("/replays/{namespace}/{name}/rest", post(actions::rest))
        .route("/replays/{namespace}/{name}/ending", get(ending::fragment))
        .route(
            "/replays/{namespace}/{name}/received",
            post(actions::dismiss_received),
        )
        .route(
            "/queues/{namespace}/{name}/reserve",
            post(reservation::for_editor),
        )
        .route(
            "/replays/{namespace}/{name}/reserve",
            post(reservation::for_preview),
        )
        .route(
            "/replays/{namespace}/{name}/release",
            post(reservation::release),
        )
        .route("/activity", get(activity::page))
        .route("/activity/ledger", get(activity::fragment))
        .route("/check", get(check::page))
        .route("/check/findings", get(check::fragment))
        .route("/check/report", get(check::report))
        .route("/operator", get(operator::status))
        .route("/events", get(events::stream))
}

async fn secure_and_render(
    State(auth): State<Arc<Auth>>,
    request: Request,
    next: Next,
) -> Response {
    let mut response =
        match security::check(&auth.options.hosts, request.method(), request.headers()) {
            Ok(()) => {
                let layout = Layout::new(&auth, &request);
                page::apply_layout(layout, next.run(request).await)
            }
            Err(reason) => (StatusCode::FORBIDDEN, reason).into_response(),
        };
    security::add_headers(response.headers_mut());
    response
}

async fn require_login(
    State(auth): State<Arc<Auth>>,
    mut request: Request,
    next: Next,
) -> Response {
    let login = match auth.authenticate(request.headers()).await {
        Ok(login) => login,
        Err(failure) => return failure.into_response(),
    };
    request.extensions_mut().insert(login.clone());
    let mut response = next.run(request).await;
    if response.status() == StatusCode::UNAUTHORIZED {
        auth.evict(&login).await;
    } else {
        response.extensions_mut().insert(login);
    }
    response
}
