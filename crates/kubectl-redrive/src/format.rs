//! Formatting: text that the commands and the dashboard share, and terminal output.

pub mod application;
pub mod auto_replay;
pub mod edit;
pub mod flags;
pub mod json_lines;
pub mod open;
pub mod payload;
pub mod settlement;
pub mod summary;
pub mod terminal;
pub mod text;
pub mod uncertain;
pub mod yaml;
