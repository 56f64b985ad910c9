//! All calls to Kubernetes and Kafka, shared by the commands and the dashboard. Nothing here renders, and
//! nothing prints except to pass on the prompts and errors of kubectl.

mod addresses;
mod approval;
pub mod causes;
mod check;
mod cluster;
pub mod columns;
pub mod connect;
mod create;
pub mod credentials;
mod direct;
mod edit;
mod find;
#[cfg(test)]
pub mod fixtures;
mod kubectl;
mod leftovers;
mod live;
mod lookup;
pub mod new_queues;
mod overtaken;
mod permissions;
mod query;
mod query_cleanup;
mod queue;
mod queue_id;
mod remainder;
mod replay;
mod report;
mod reservation;
mod returns;
mod source;
pub mod status;
mod text;
mod unmask;
pub mod version;
mod watch;

pub use approval::{SharedDiff, names_warning};
pub use check::verdicts::{CheckResult, CheckVerdict, VERSION};
pub use cluster::{Cluster, OPERATOR_TIMEOUT, Object, Scope, call, object_json, qualified_name};
pub use direct::{ConnectKafka, KafkaReader, check_manifests};
pub use edit::{Checked, MAX_DOCUMENT_BYTES, MessageToEdit};
pub use find::{Coverage, MessageSearch, SearchPage};
pub use leftovers::is_countable;
pub use live::{Liveness, ping_queues};
pub use lookup::QueueList;
pub use permissions::Permission;
pub use query_cleanup::until_queries_deleted;
pub use queue::{QueueView, names_topics};
pub use queue_id::QueueId;
pub use redrive_api::successor::{Successor, successor};
pub use remainder::narrow_remainder;
pub use replay::Control;
pub use report::BugReport;
pub use returns::{FailedAgain, Returns};
pub use text::{error_text, sanitize};
