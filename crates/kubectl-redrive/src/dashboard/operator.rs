//! Whether an operator stands behind the figures of a page. A status keeps its last ones when none does.

use super::context::{AT_ONCE, Visit, within};
use super::params::Params;
use crate::api::{Right, check::NO_QUEUE};
use crate::failure::{Failure, FailureKind};
use futures::future::join_all;
use http::StatusCode;
use kube::ResourceExt;
use std::collections::BTreeSet;

/// Where the page at that path asks. `place`: the namespace among its parameters.
pub fn address(path: &str, place: &Params) -> String {
    match path.split('/').nth(2) {
        Some(namespace) => place.with("namespace", namespace).at("/operator"),
        None => place.at("/operator"),
    }
}

/// No content: there is no queue, or the user may not ask.
pub async fn presence(visit: Visit) -> Result<StatusCode, Failure> {
    let namespaces: BTreeSet<String> = match visit.params.has("namespace") {
        true => [visit.cluster.namespace.clone()].into(),
        false => visit.visible().await?.queues.iter().filter_map(ResourceExt::namespace).collect(),
    };
    // Each is waited for, so that each deletes its question.
    let asked = join_all(namespaces.iter().take(AT_ONCE).map(|namespace| has_answered(&visit, namespace))).await;
    let answers: Vec<bool> = asked.into_iter().collect::<Result<_, _>>()?;
    Ok(if answers.contains(&true) { StatusCode::OK } else { StatusCode::NO_CONTENT })
}

async fn has_answered(visit: &Visit, namespace: &str) -> Result<bool, Failure> {
    let cluster = within(&visit.cluster, namespace);
    // An open page is not to fill the audit log with refusals.
    if cluster.missing(Right::ReadMessages, NO_QUEUE).await?.is_some() {
        return Ok(false);
    }
    match cluster.ping(NO_QUEUE).await {
        Err(failure) if failure.kind != FailureKind::NotFound => Err(failure),
        _ => Ok(true),
    }
}
