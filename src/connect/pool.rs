//! One admin connection per Kafka cluster and credentials, shared by all objects that name them.

use crate::kafka::admin::Admin;
use crate::kafka::settings::Settings;
use crate::runtime::InUse;

/// The pool; clones share it. A connection nobody asks for is closed.
#[derive(Clone, Default)]
pub struct Clusters(InUse<Settings, Admin>);

impl Clusters {
    /// The shared connection for these settings; connects lazily, so this never waits or fails.
    pub fn admin(&self, settings: &Settings) -> Admin {
        self.0.get_or_put(settings.clone(), || Admin::connect(settings))
    }
}
