//! Checks the rules for the source code that neither the compiler nor clippy can express.

mod layers;
mod style;

use crate::docs::{files_under, has_extension};
use std::path::PathBuf;

/// Lists the Rust files below a directory, except those that releases have frozen.
fn rust_files(directory: &str) -> Vec<PathBuf> {
    let mut paths = files_under(directory);
    paths.retain(|path| {
        let is_frozen =
            path.starts_with("tests/compat/fixtures") || path.ends_with("released_api.rs");
        has_extension(path, "rs") && !is_frozen
    });
    assert!(!paths.is_empty(), "{directory} has no Rust files");
    paths
}
