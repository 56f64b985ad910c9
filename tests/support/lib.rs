//! The end-to-end test environment: a real API server, real brokers, Kafka's Java clients and the
//! operator binary.
//!
//! Anything slow to start is shared by the whole run, so every test must use unique names. Child
//! processes watch their stdin and exit with the test binary, even if it panics or is killed.

pub mod acls;
mod api_gate;
pub mod apply;
mod backfill;
pub mod busy;
mod clients;
mod cluster;
pub mod files;
mod filler;
mod forged;
pub mod frameworks;
pub mod gitops;
mod group_scenario;
mod kafka;
mod librdkafka;
mod operator;
pub mod packing;
mod ports;
mod process;
pub mod prometheus;
pub mod proxy;
mod python;
pub mod registry;
mod rng;
mod scenario;
pub mod secured;
pub mod strimzi;
mod temp_dir;
mod tenants;
pub mod tokens;
mod until;

pub use api_gate::ApiGate;
pub use backfill::Backfill;
pub use clients::{Clients, ConsumedRecord, base64, java};
pub use cluster::Cluster;
pub use filler::Filler;
pub use forged::{forged_dead_letter, outgoing_dead_letter};
pub use group_scenario::GroupScenario;
pub use kafka::{DEFAULT_JVM_OPTIONS, Kafka, KafkaOptions, KafkaVersion};
pub use librdkafka::LibrdkafkaConsumer;
pub use operator::{Operator, resync_often};
pub use ports::free_port;
pub use python::Python;
pub use rng::SeededRng;
pub use scenario::{
    Scenario, ScenarioOptions, accept, accept_except, dead_letter_headers, message, reason, reject,
};
pub use tenants::Tenant;
pub use until::{LONG_JOB_TIMEOUT, WAIT_TIMEOUT, until, until_within};

use std::env;
use std::path::{Path, PathBuf};

/// Returns the absolute path of a file in the repository.
pub fn repository(path: &str) -> PathBuf {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2);
    root.expect("this crate is in tests/support").join(path)
}

/// Returns a directory in the cache that `make test-environment` fills.
pub fn cache(name: &str) -> PathBuf {
    let root = match env::var_os("REDRIVE_CACHE") {
        Some(root) => PathBuf::from(root),
        None => repository(".cache"),
    };
    let path = root.join(name);
    assert!(
        path.exists(),
        "{} is missing: run `make test-environment`",
        path.display()
    );
    path
}

/// Returns the path of a program that `tests/env/fetch.sh` provides.
pub fn tool(name: &str) -> PathBuf {
    cache(&format!("tools/bin/{name}"))
}
