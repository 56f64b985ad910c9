//! The environment of the tests: a real API server, real brokers, real clients and the real operator program.
//!
//! What takes long to start is started once for the whole run and shared; every test has names of its own. Everything
//! started here ends with the test program, also when it panics or is killed: each child watches its stdin.

mod api_gate;
pub mod apply;
mod rng;
mod clients;
mod cluster;
mod forged;
mod kafka;
mod operator;
mod ports;
mod process;
pub mod proxy;
pub mod secured;
mod temp_dir;
mod scenario;
pub mod strimzi;
pub mod tokens;
mod until;

pub use api_gate::ApiGate;
pub use rng::Chance;
pub use clients::{Clients, Found, base64, java};
pub use cluster::Cluster;
pub use forged::forged;
pub use kafka::{AS_SHIPPED, Kafka, Options};
pub use operator::Operator;
pub use ports::free;
pub use scenario::{Setting, Story, accept, accept_but, letters, message, reason, reject};
pub use until::{PATIENCE, until, until_within};

use std::env;
use std::path::{Path, PathBuf};

/// Where the programs of the environment are built to.
pub fn cache(folder: &str) -> PathBuf {
    let cache = env::var_os("REDRIVE_CACHE").map(PathBuf::from);
    let found = cache.unwrap_or_else(|| Path::new(env!("CARGO_MANIFEST_DIR")).join(".cache")).join(folder);
    assert!(found.exists(), "{} is missing: run `make test-environment`", found.display());
    found
}

/// Returns the path of a program that `tests/env/fetch.sh` provides.
pub fn tool(name: &str) -> PathBuf {
    cache(&format!("tools/bin/{name}"))
}
