//! Asking and changing a Kafka cluster: brokers, features, topics, settings, offsets. Bulk calls where Kafka has them.
//! The calls that only share and consumer groups have are in [`super::share_groups`].

mod acls;
mod append;
mod cluster;
mod configs;
mod error;
mod gather;
mod lookups;
mod offsets;
mod singles;
mod topics;

pub use acls::{Acl, AclOperation, AclPattern};
pub(super) use append::ALL_IN_SYNC;
pub use append::Append;
pub use cluster::Cluster;
pub(super) use cluster::unless_gone;
pub use configs::{ConfigChange, ConfigEntry, ConfigNames, ConfigSource, Configs};
pub use error::AdminError;
pub use error::{right_to, shell_word};
pub use lookups::{Operations, Partition, Topic, TopicLookup};
pub use offsets::{OffsetSpec, Position};
pub use topics::NewTopic;

pub use super::connection::Refusal;

use std::time::Duration;

use self::singles::Gathers;
use super::connection::{Connection, Deadline};
use super::settings::Settings;

/// How long one call may take, with all reconnecting and repeating in it.
const TIMEOUT: Duration = Duration::from_secs(10);

/// A cheap handle: clones share the connections and what is known about the cluster's brokers.
///
/// Every call ends within the time-out, with an answer or an error, and may be dropped at any time. A change whose
/// answer was lost is asked again, so that a call may be made twice; each is worded so that this does no harm.
#[derive(Clone, Debug)]
pub struct Admin {
    pub(super) connection: Connection,
    timeout: Duration,
    /// What is asked about single topics and groups, to go in one call with others of their kind.
    gathers: Gathers,
}

impl Admin {
    /// Makes no connection yet: the first call does, within a tokio runtime.
    pub fn connect(settings: &Settings) -> Admin {
        Admin { connection: Connection::new(settings), timeout: TIMEOUT, gathers: Gathers::default() }
    }

    /// The same connections, with another time for each call. Its calls go by themselves.
    pub fn with_timeout(&self, timeout: Duration) -> Admin {
        Admin { timeout, gathers: Gathers::default(), ..self.clone() }
    }

    pub(super) fn timeout(&self) -> Duration {
        self.timeout
    }

    pub(super) fn deadline(&self) -> Deadline {
        Deadline::within(self.timeout)
    }
}
