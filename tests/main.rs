//! End-to-end tests. They are one binary so that the API server, broker and Java clients start only
//! once per run.

// Some tests nest the futures of whole controllers.
#![recursion_limit = "256"]

mod api;
mod bench;
mod compat;
mod dashboard;
mod direct;
mod docs;
mod frameworks;
mod gitops;
mod install;
mod kafka;
mod payload;
mod plugin;
mod query;
mod queue;
mod replay;

use redrive_test_support as support;
