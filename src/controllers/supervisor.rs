//! Confines a panic to the object whose work caused it, and reports it there.

use super::context::Context;
use futures::FutureExt;
use kube::Resource;
use std::panic::AssertUnwindSafe;

/// The status message after a panic. The message never quotes the panic, which may hold payload
/// data.
pub const INTERNAL_ERROR: &str = "the operator hit an internal error, so this status may be out \
                                  of date. This is a bug, and the operator's log has the details";

/// A kind of object that the operator works on.
pub trait Supervised: Resource<DynamicType = ()> + Send + Sync + 'static {
    /// The name of its controller in metrics, which is also the kind's name in kubectl.
    const CONTROLLER: &'static str;

    /// Writes [`INTERNAL_ERROR`] to the object's current status.
    fn write_internal_error(
        &self,
        context: &Context,
    ) -> impl Future<Output = kube::Result<()>> + Send;
}

/// Returns the output of `work`. If it panics, or a task that it awaits does, this reports that in
/// the object's status, an Event and a metric, and returns `None`.
pub async fn supervise<K: Supervised, T>(
    context: &Context,
    object: &K,
    work: impl Future<Output = T>,
) -> Option<T> {
    if let Ok(output) = AssertUnwindSafe(work).catch_unwind().await {
        return Some(output);
    }
    // The label is a released metric value.
    context.metrics.failed(K::CONTROLLER, "FinishReconcile");
    context.events.warning(
        &object.object_ref(&()),
        "InternalError",
        "Reconcile",
        INTERNAL_ERROR,
    );
    if context.leadership.is_held()
        && let Err(error) = Box::pin(object.write_internal_error(context)).await
    {
        tracing::warn!(%error, "cannot report the internal error in the status");
    }
    None
}
