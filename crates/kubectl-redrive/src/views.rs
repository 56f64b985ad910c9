//! What the terminal and the dashboard both show. No I/O.

pub mod application;
pub mod auto_replay;
pub mod edit;
pub mod json_lines;
pub mod open;
pub mod payload;
pub mod settlement;
pub mod summary;
pub mod text;
pub mod uncertain;
pub mod yaml;
