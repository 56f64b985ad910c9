//! The Redrive operator: the Kubernetes side of `redrive-core`.
//!
//! [`manager`] runs the [`controllers`] while this process holds the lease. A controller observes,
//! plans, applies and reports, and leaves the rules for messages and replays to the core.
//! [`connect`] reads the Secrets that a queue names, and [`runtime`] has what every operator needs.
//!
//! ```no_run
//! # use clap::Parser;
//! # #[derive(Parser)] struct Args { #[command(flatten)] config: redrive::runtime::Config }
//! # async fn example() -> Result<(), redrive::manager::RunError> {
//! redrive::manager::run(Args::parse().config).await
//! # }
//! ```

pub mod connect;
pub mod controllers;
pub mod manager;
pub mod runtime;

pub use redrive_api as api;
pub use redrive_kafka as kafka;
pub use redrive_ledger as ledger;
