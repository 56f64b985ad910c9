//! One word for what takes a long patch.

use crate::cluster::Cluster;
use crate::ends::End;
use crate::error::Failure;
use kube::ResourceExt;
use kube::api::{Patch, PatchParams};
use redrive_api::{DLQReplay, outcome};
use serde_json::{Value, json};

/// As whom objects are written. Flux takes over fields of a manager whose name begins with kubectl.
pub const MANAGER: &str = "redrive-cli";

pub async fn pause(cluster: &Cluster, name: &str, suspend: bool) -> Result<End, Failure> {
    let name = change(cluster, name, json!({"suspend": suspend})).await?;
    let (is, way) = match suspend {
        true => (
            "paused. What was sent is still watched",
            format!("Go on:   kubectl redrive resume {name}{}", cluster.flags),
        ),
        false => ("going on", format!("Follow it:   kubectl redrive status {name} --watch{}", cluster.flags)),
    };
    println!("{name} is {is}.\n{way}");
    Ok(End::Good)
}

pub async fn pace(cluster: &Cluster, name: &str, per_second: i32) -> Result<End, Failure> {
    let name = change(cluster, name, json!({"messagesPerSecond": per_second})).await?;
    println!("{name} sends {per_second} messages a second at most.");
    Ok(End::Good)
}

pub async fn cancel(cluster: &Cluster, name: &str) -> Result<End, Failure> {
    let name = change(cluster, name, json!({"cancel": true})).await?;
    println!(
        "{name} is cancelled: nothing more is sent.\nWhat it has sent:   kubectl redrive status {name}{}",
        cluster.flags
    );
    Ok(End::Good)
}

/// The name of the replay that was changed.
async fn change(cluster: &Cluster, name: &str, spec: Value) -> Result<String, Failure> {
    let replay = cluster.replay(name).await?;
    let name = replay.name_any();
    if replay.status.as_ref().is_some_and(|status| outcome::is_over(&status.conditions)) {
        return Err(Failure(format!("{name} has ended already.   kubectl redrive status {name}{}", cluster.flags)));
    }
    patch(cluster, &name, spec).await?;
    Ok(name)
}

pub async fn patch(cluster: &Cluster, name: &str, spec: Value) -> Result<DLQReplay, Failure> {
    let params = PatchParams { field_manager: Some(MANAGER.into()), ..PatchParams::default() };
    let patched = cluster.api::<DLQReplay>().patch(name, &params, &Patch::Merge(json!({"spec": spec}))).await;
    patched.map_err(|error| Failure::of(&format!("change replay {name}"), &error))
}
