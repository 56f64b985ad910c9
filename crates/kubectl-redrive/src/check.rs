//! Whether Redrive is usable here, and what the user may do.

use crate::cluster::Cluster;
use crate::ends::End;
use crate::error::Failure;
use crate::text::{green, red};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::authorization::v1::{ResourceAttributes, SelfSubjectAccessReview, SelfSubjectAccessReviewSpec};
use kube::api::{ListParams, PostParams};
use kube::{Api, ResourceExt};
use redrive_api::ShareGroupDLQ;

/// What one does, the verb and the resource it takes, and the role that has it.
const RIGHTS: [(&str, &str, &str, &str); 4] = [
    ("see queues", "list", "sharegroupdlqs", "redrive-viewer"),
    ("preview replays", "preview", "sharegroupdlqs", "redrive-previewer"),
    ("replay", "replay", "sharegroupdlqs", "redrive-replayer"),
    ("declare queues", "create", "sharegroupdlqs", "redrive-editor"),
];

pub async fn check(cluster: &Cluster) -> Result<End, Failure> {
    cluster.list::<ShareGroupDLQ>("queues").await?;
    println!("Redrive's kinds are here.");
    println!("{}", operator(cluster).await);
    println!("In namespace {} you may:", cluster.namespace);
    let mut lacks = false;
    for (doing, verb, resource, _) in RIGHTS {
        let may = is_allowed(cluster, verb, resource).await?;
        lacks |= !may;
        println!("  {:<17} {}", doing, if may { green("yes") } else { red("no") });
    }
    if lacks {
        println!("Who may do what is decided by roles: docs/permissions.md names them.");
    }
    Ok(End::Good)
}

/// What the Deployment says, where one may see it.
async fn operator(cluster: &Cluster) -> String {
    let own = env!("CARGO_PKG_VERSION");
    let deployments = Api::<Deployment>::all(cluster.client.clone());
    let found = match deployments.list(&ListParams::default().labels("app.kubernetes.io/name=redrive")).await {
        Ok(found) => found.items,
        Err(_) => return format!("You may not see the operator's Deployment. This is kubectl redrive {own}."),
    };
    let Some(operator) = found.first() else {
        return "No operator is found: nothing is previewed or replayed without one.".into();
    };
    let ready = operator.status.as_ref().and_then(|status| status.ready_replicas).unwrap_or(0);
    let version = operator.labels().get("app.kubernetes.io/version").map_or("of unknown version", String::as_str);
    let place = operator.namespace().unwrap_or_default();
    format!("The operator in {place} is {version}, with {ready} pods ready. This is kubectl redrive {own}.")
}

async fn is_allowed(cluster: &Cluster, verb: &str, resource: &str) -> Result<bool, Failure> {
    let attributes = ResourceAttributes {
        group: Some("redrive.dev".into()),
        namespace: Some(cluster.namespace.clone()),
        resource: Some(resource.into()),
        verb: Some(verb.into()),
        ..ResourceAttributes::default()
    };
    let spec = SelfSubjectAccessReviewSpec { resource_attributes: Some(attributes), ..Default::default() };
    let review = SelfSubjectAccessReview { spec, ..Default::default() };
    let answer = Api::all(cluster.client.clone()).create(&PostParams::default(), &review).await;
    let answer = answer.map_err(|error| Failure::of("ask what you may do", &error))?;
    Ok(answer.status.is_some_and(|status| status.allowed))
}
