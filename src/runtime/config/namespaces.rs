//! Validates `--namespaces`. A typo there would leave objects without a status and without an
//! explanation.

use super::Config;
use crate::runtime::object::{self, GetError};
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
    if text.len() > 63 || !is_label(text) {
        return Err("a namespace name may have up to 63 lowercase letters, digits and '-'");
    }
    Ok(text.into())
}

/// Parses one entry of the comma-separated list.
pub fn entry(text: &str) -> Result<String, String> {
    match text.trim() {
        "" => Ok(String::new()),
        text => name(text).map_err(|rule| format!("{rule}; separate namespaces with commas")),
    }
}

impl Config {
    /// Removes empty and duplicate namespaces. A list of only empty entries may come from an unset
    /// variable, so it is an error rather than "all namespaces".
    pub fn normalized(mut self) -> Result<Self, &'static str> {
        let is_limited = !self.namespaces.is_empty();
        self.namespaces.retain(|name| !name.is_empty());
        self.namespaces.sort();
        self.namespaces.dedup();
        if is_limited && self.namespaces.is_empty() {
            return Err(
                "--namespaces (REDRIVE_NAMESPACES) is empty: list some namespaces, or omit it to \
                 watch all of them",
            );
        }
        Ok(self)
    }

    /// Logs a warning for each watched namespace that has a problem. A missing namespace is not an
    /// error, because it may be created later.
    pub async fn warn_of_missing_namespaces(self, client: Client) {
        for namespace in &self.namespaces {
            if let Some(problem) = namespace_problem(&client, namespace).await {
                tracing::warn!("--namespaces names {namespace}, {problem}");
            }
        }
    }
}

async fn namespace_problem(client: &Client, namespace: &str) -> Option<String> {
    const MISSING: &str = "which does not exist: create it, or correct the name";
    match object::get(&Api::<Namespace>::all(client.clone()), namespace).await {
        Ok(Some(_)) => None,
        Ok(None) => Some(MISSING.into()),
        Err(GetError::NotServed(reason) | GetError::Transient(reason)) => {
            Some(format!("which could not be looked up: {reason}"))
        }
        Err(GetError::Forbidden(_)) => match dry_run_event_status(client, namespace).await? {
            404 => Some(MISSING.into()),
            403 => Some("which does not exist, or in which the operator has no Role".into()),
            _ => None,
        },
    }
}

/// The operator has no permission to read namespaces, but the API server checks the namespace first
/// when it dry-runs an Event.
async fn dry_run_event_status(client: &Client, namespace: &str) -> Option<u16> {
    let dry_run = PostParams {
        dry_run: true,
        ..PostParams::default()
    };
    match Api::<Event>::namespaced(client.clone(), namespace)
        .create(&dry_run, &Event::default())
        .await
    {
        Err(kube::Error::Api(status)) => Some(status.code),
        _ => None,
    }
}
