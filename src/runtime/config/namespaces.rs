//! The namespaces that the operator is told to work in. A slip here leaves objects without a status, and nobody would know why.

use super::Config;
use crate::runtime::object::{self, Denial};
use k8s_openapi::api::core::v1::Namespace;
use k8s_openapi::api::events::v1::Event;
use kube::api::PostParams;
use kube::{Api, Client};

pub fn is_label(text: &str) -> bool {
    let is_legal = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    !text.is_empty() && text.bytes().all(is_legal) && text.trim_matches('-') == text
}

pub fn name(text: &str) -> Result<String, &'static str> {
    let text = text.trim();
    let is_legal = text.len() <= 63 && is_label(text);
    is_legal.then(|| text.into()).ok_or("a namespace's name has up to 63 lower-case letters, digits and '-'")
}

/// What stands between two commas.
pub fn entry(text: &str) -> Result<String, String> {
    match text.trim() {
        "" => Ok(String::new()),
        text => name(text).map_err(|rule| format!("{rule}; separate several by commas")),
    }
}

impl Config {
    /// With each namespace once. A list that names none may come from an unset variable, and is not taken for all of them.
    pub fn tidied(mut self) -> Result<Self, &'static str> {
        let is_limited = !self.namespaces.is_empty();
        self.namespaces.retain(|name| !name.is_empty());
        self.namespaces.sort();
        self.namespaces.dedup();
        match is_limited && self.namespaces.is_empty() {
            true => Err("--namespaces (REDRIVE_NAMESPACES) is empty: name some, or leave it out to work in all"),
            false => Ok(self),
        }
    }

    /// No error, as a namespace may be made later.
    pub async fn warn_of_missing_namespaces(self, client: Client) {
        for namespace in &self.namespaces {
            if let Some(doubt) = doubt(&client, namespace).await {
                tracing::warn!("--namespaces names {namespace}, {doubt}");
            }
        }
    }
}

async fn doubt(client: &Client, namespace: &str) -> Option<String> {
    const MISSING: &str = "which does not exist: create it, or correct the name";
    match object::get(&Api::<Namespace>::all(client.clone()), namespace).await {
        Ok(found) => found.is_none().then(|| MISSING.into()),
        Err(Denial::Trouble(why)) => Some(format!("of which the API server does not tell whether it exists: {why}")),
        Err(Denial::Forbidden(_)) => match refusal_of_an_event(client, namespace).await? {
            404 => Some(MISSING.into()),
            403 => Some("which does not exist, or in which the operator has no Role".into()),
            _ => None,
        },
    }
}

/// The operator's role has no right on namespaces. But of an Event in a dry run the API server first checks the namespace.
async fn refusal_of_an_event(client: &Client, namespace: &str) -> Option<u16> {
    let dry_run = PostParams { dry_run: true, ..PostParams::default() };
    match Api::<Event>::namespaced(client.clone(), namespace).create(&dry_run, &Event::default()).await {
        Err(kube::Error::Api(answer)) => Some(answer.code),
        _ => None,
    }
}
