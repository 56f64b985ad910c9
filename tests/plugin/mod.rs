//! Tests `kubectl redrive` the way users run it: through kubectl, from a shell, with and without a
//! terminal.

mod access;
mod auto_replay;
mod causes;
mod connections;
mod consumer_groups;
mod creating;
mod credentials;
mod editing;
mod endings;
mod explaining;
mod exporting;
mod filtering;
mod finding;
mod fixed;
mod hazards;
mod incidents;
mod inspecting;
mod install;
pub mod manual;
mod masking;
mod new_ids;
mod pausing;
mod reopening;
mod replay_topic;
mod replaying;
mod screens;
mod slow_jobs;
mod traces;
mod typing;
pub mod user;
