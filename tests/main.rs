//! Tests of the whole on real parts: one program, so that what takes long to start is started once.

mod api;
mod bench;
mod compat;
mod dashboard;
mod docs;
mod install;
mod kafka;
mod plugin;
mod query;
mod queue;
mod replay;
mod simulation;
mod support;
