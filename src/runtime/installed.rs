//! Waits for a kind that an upgrade may install after the operator. The other controllers must keep
//! working meanwhile.

use super::watch_config;
use futures::{Stream, StreamExt, stream};
use kube::api::ListParams;
use kube::runtime::watcher::{self, Event, watcher};
use kube::{Api, Resource};
use serde::de::DeserializeOwned;
use std::fmt::Debug;
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Waits until the kind can be listed, which needs its CRD and the operator's RBAC permissions.
async fn wait_until_installed<K>(api: &Api<K>)
where
    K: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned,
{
    let mut was_logged = false;
    while let Err(error) = api.list_metadata(&ListParams::default().limit(1)).await {
        if !std::mem::replace(&mut was_logged, true) {
            let kind = K::kind(&());
            tracing::warn!(%error, "cannot list the kind {kind}, so it is ignored for now. Install the CRDs and the operator's role for this version");
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// A watch that yields nothing, not even errors, until the kind is installed.
pub fn watch_when_installed<K>(api: Api<K>) -> impl Stream<Item = watcher::Result<Event<K>>> + Send
where
    K: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned + Send + Sync + 'static,
{
    let installed = async move {
        wait_until_installed(&api).await;
        watcher(api, watch_config())
    };
    stream::once(installed).flatten().boxed()
}
