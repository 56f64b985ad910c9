//! Checks the rules for the source code that neither the compiler nor clippy can express.

mod layers;
mod style;

use redrive_test_support::files::{files_under, has_extension};
use std::path::PathBuf;

/// Lists the Rust files below a directory.
fn rust_files(directory: &str) -> Vec<PathBuf> {
    let mut paths = files_under(directory);
    paths.retain(|path| has_extension(path, "rs"));
    assert!(!paths.is_empty(), "{directory} has no Rust files");
    paths
}
