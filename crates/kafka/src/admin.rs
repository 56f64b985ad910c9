//! Admin requests for brokers, features, topics, configs, offsets and groups. They are sent in bulk
//! where Kafka allows it.

mod acls;
mod append;
mod batched;
mod batcher;
mod cluster;
mod configs;
mod defaults;
mod error;
mod lookups;
mod offsets;
mod probes;
pub mod share_groups;
mod topics;
mod transactions;

pub use acls::{Acl, AclOperation, AclPattern};
pub(super) use append::ACKS_ALL;
pub use append::Append;
pub use cluster::Cluster;
pub use configs::{ConfigChange, ConfigEntry, ConfigNames, ConfigSource, Configs, ConfigsResult};
pub use defaults::more_replicas;
pub use error::AdminError;
pub use error::{required_acl, required_cluster_acl, shell_quote};
pub use lookups::{Operations, Partition, Topic, TopicLookup};
pub use offsets::{ListedOffset, OffsetSpec};
pub use probes::{GroupVisibility, TransactionAccess};
pub use topics::NewTopic;
pub use transactions::LastTransaction;

pub use super::connection::BrokerError;

use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use self::batched::Batchers;
use self::share_groups::GroupKind;
use super::connection::{Connection, Deadline};
use super::settings::Settings;

/// How long one call reconnects and retries.
const TIMEOUT: Duration = Duration::from_secs(10);

/// A cheaply cloned admin client. Clones share their connections and metadata cache.
///
/// A call retries until the timeout, outlasts it only to wait for responses, and may be dropped at
/// any time. A change whose response is lost is retried, so every change is expressed in a way that
/// is safe to repeat.
#[derive(Clone, Debug)]
pub struct Admin {
    pub(super) connection: Connection,
    timeout: Duration,
    /// See [`Deadline::patient`].
    is_patient: bool,
    /// Combines concurrent calls for single topics or groups into bulk requests.
    batchers: Arc<Batchers>,
    /// The type that each classic or consumer group had when it was last described.
    group_kinds: Arc<Mutex<HashMap<String, GroupKind>>>,
}

impl Admin {
    /// Connects lazily. The first call connects and must run within a tokio runtime.
    pub fn connect(settings: &Settings) -> Admin {
        Admin {
            connection: Connection::new(settings),
            timeout: TIMEOUT,
            is_patient: true,
            batchers: Arc::default(),
            group_kinds: Arc::default(),
        }
    }

    /// Like [`Self::with_retry_time`], but its calls end in time even if a slow broker is about to
    /// respond.
    pub fn with_timeout(&self, timeout: Duration) -> Admin {
        Admin {
            is_patient: false,
            ..self.with_retry_time(timeout)
        }
    }

    /// Returns a client with the same connections that retries for this long. Its calls are batched
    /// separately.
    pub fn with_retry_time(&self, timeout: Duration) -> Admin {
        Admin {
            timeout,
            batchers: Arc::default(),
            ..self.clone()
        }
    }

    /// Whether a quota is currently throttling admin requests.
    pub fn is_throttled(&self) -> bool {
        self.connection.is_throttled()
    }

    fn deadline(&self) -> Deadline {
        if self.is_patient {
            Deadline::patient(self.timeout)
        } else {
            Deadline::within(self.timeout)
        }
    }
}
