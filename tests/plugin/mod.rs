//! `kubectl redrive` as people run it: through kubectl, from a shell, on a terminal and without one.

mod access;
mod install;
mod inspecting;
pub mod manual;
mod replaying;
pub mod user;
