//! From what a handler gives, a page or a failure, to the HTML around it.

use super::assets::address;
use super::auth::{Door, Login};
use super::operator;
use super::params::Params;
use crate::failure::{Failure, FailureKind};
use crate::format::text;
use askama::Template;
use axum::Extension;
use axum::extract::Request;
use axum::response::{Html, IntoResponse, Response};
use http::StatusCode;
use std::sync::Arc;

pub type Part = Result<Html<String>, Failure>;

#[derive(Clone)]
pub struct Page {
    title: String,
    /// The address of its stream of events; empty where it is not live.
    events: String,
    body: String,
}

impl Page {
    pub fn new(title: &str, events: String, body: &impl Template) -> Result<Self, Failure> {
        Ok(Self { title: title.into(), events, body: render(body)?.0 })
    }
}

/// askama escapes markup. What would turn the direction of the text, or not be seen, is spelled out here.
pub fn render(template: &impl Template) -> Part {
    let html = template.render().map_err(|error| Failure::new(format!("The page can't be drawn: {error}")))?;
    Ok(Html(visible(&html)))
}

fn visible(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    for c in text.chars() {
        match text::steers(c) && !matches!(c, '\n' | '\r' | '\t') {
            true => shown.extend(c.escape_unicode()),
            false => shown.push(c),
        }
    }
    shown
}

impl IntoResponse for Page {
    fn into_response(self) -> Response {
        Extension(self).into_response()
    }
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        (headline(self.kind).0, Extension(self.clone()), visible(&self.message)).into_response()
    }
}

fn headline(kind: FailureKind) -> (StatusCode, &'static str) {
    match kind {
        FailureKind::Refused => (StatusCode::BAD_REQUEST, "That did not work"),
        FailureKind::Unauthenticated => (StatusCode::UNAUTHORIZED, "Sign in"),
        FailureKind::Forbidden => (StatusCode::FORBIDDEN, "A right is missing"),
        FailureKind::NotFound => (StatusCode::NOT_FOUND, "Not found"),
        FailureKind::Unavailable => (StatusCode::SERVICE_UNAVAILABLE, "No answer"),
    }
}

/// What stands around every page.
pub struct Frame {
    cluster: String,
    /// Name, address, and whether the page belongs to it.
    sections: [(&'static str, String, bool); 3],
    /// Where to ask whether an operator answers.
    operator: String,
    signs_in: bool,
    is_shared: bool,
    /// A script shows a failure itself, where it happened.
    by_script: bool,
}

impl Frame {
    pub fn of(door: &Door, request: &Request) -> Self {
        let (options, path) = (&door.options, request.uri().path());
        let place = Params::parse(request.uri().query().unwrap_or_default()).only(&["namespace"]);
        let current = if matches!(path, "/activity" | "/check") { path } else { "/" };
        let sections = [("Queues", "/"), ("Activity", "/activity"), ("Check", "/check")];
        Self {
            cluster: options.cluster_name.clone().or(options.context_name.clone()).unwrap_or_default(),
            sections: sections.map(|(name, path)| (name, place.at(path), path == current)),
            operator: operator::address(path, &place),
            signs_in: door.signs_in(request.headers()),
            is_shared: options.shared,
            by_script: request.headers().contains_key("hx-request"),
        }
    }
}

#[derive(Template)]
#[template(path = "layout.html")]
struct Framed {
    frame: Frame,
    page: Page,
    user: Option<String>,
}

#[derive(Template)]
#[template(path = "error.html")]
struct Refusal<'a> {
    title: &'a str,
    message: &'a str,
    is_login: bool,
    frame: &'a Frame,
}

pub fn framed(frame: Frame, mut response: Response) -> Response {
    let user = response.extensions().get::<Arc<Login>>().map(|login| login.user.clone());
    let page = match (response.extensions_mut().remove::<Page>(), response.extensions().get::<Failure>()) {
        (Some(page), _) => Ok(page),
        (None, Some(failure)) if !frame.by_script => refusal(failure, &frame),
        _ => return response,
    };
    (response.status(), page.and_then(|page| render(&Framed { frame, page, user }))).into_response()
}

fn refusal(failure: &Failure, frame: &Frame) -> Result<Page, Failure> {
    let (title, is_login) = (headline(failure.kind).1, failure.kind == FailureKind::Unauthenticated);
    let events = if failure.kind == FailureKind::Unavailable { "/events" } else { "" };
    Page::new(title, events.into(), &Refusal { title, message: &failure.message, is_login, frame })
}
