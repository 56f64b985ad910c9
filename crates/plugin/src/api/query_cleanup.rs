//! Deletes a query whose command has ended, which also stops the operator's work on it.

use kube::Api;
use kube::api::DeleteParams;
use redrive_api::DLQQuery;
use std::time::Duration;
use tokio::sync::RwLock;
use tokio::time::timeout;

const EXIT_TIMEOUT: Duration = Duration::from_secs(2);

/// Each deletion in flight holds a read lock.
static DELETING: RwLock<()> = RwLock::const_new(());

/// Deletes the query when dropped, as after Ctrl-C or when a browser leaves the page.
pub(super) struct CreatedQuery {
    pub api: Api<DLQQuery>,
    pub name: String,
}

impl Drop for CreatedQuery {
    fn drop(&mut self) {
        let (api, name) = (self.api.clone(), std::mem::take(&mut self.name));
        let deleting = DELETING.try_read();
        tokio::spawn(async move {
            // If this fails, the operator deletes the query a minute after its answer.
            drop(api.delete(&name, &DeleteParams::default()).await);
            drop(deleting);
        });
    }
}

/// Must be awaited before the process exits.
pub async fn until_queries_deleted() {
    drop(timeout(EXIT_TIMEOUT, DELETING.write()).await);
}
