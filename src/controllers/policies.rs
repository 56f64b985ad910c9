//! Finds out whether the API server verifies the names and the verbs on which unmasking and
//! approval rely.

use crate::api::{DLQReplay, POLICIES_MISSING, QueueResource, is_probe_denial, policy_probe};
use crate::controllers::context::Context;
use kube::api::PostParams;

/// Submits a forged approval as a dry run, which must be denied. Reading the policies would need a
/// cluster-wide permission, and would not show that they apply here. The error says why names
/// cannot be trusted.
pub async fn check(context: &Context, dlq: &dyn QueueResource) -> Result<(), String> {
    let params = PostParams {
        dry_run: true,
        ..PostParams::default()
    };
    let replays = context.namespaced::<DLQReplay>(dlq.queue_namespace());
    match replays.create(&params, &policy_probe(&dlq.dlq_ref())).await {
        Ok(_) => Err(POLICIES_MISSING.into()),
        Err(kube::Error::Api(status)) if is_probe_denial(&status) => Ok(()),
        Err(error) => Err(format!("the admission policies cannot be checked: {error}")),
    }
}
