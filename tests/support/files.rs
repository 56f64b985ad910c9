//! Reads and searches the repository's own files.

use parking_lot::Mutex;
use regex::bytes::Regex;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

pub fn read(path: impl AsRef<Path>) -> String {
    let path = path.as_ref();
    let bytes = std::fs::read(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Lists all files below a directory, or the path itself if it is a file.
pub fn files_under(path: impl AsRef<Path>) -> Vec<PathBuf> {
    let path = path.as_ref();
    if !path.is_dir() {
        return vec![path.to_owned()];
    }
    let entries = path.read_dir().expect("the directory is readable");
    entries
        .flat_map(|entry| files_under(entry.expect("the entry is readable").path()))
        .collect()
}

pub fn has_extension(path: &Path, extension: &str) -> bool {
    path.extension().is_some_and(|actual| actual == extension)
}

/// Returns the first capture group of each match.
pub fn captures(pattern: &str, text: &str) -> Vec<String> {
    // Compiling a pattern again for each file would take most of the tests' time.
    static COMPILED: Mutex<BTreeMap<String, Regex>> = Mutex::new(BTreeMap::new());
    let mut compiled = COMPILED.lock();
    let regex = compiled
        .entry(pattern.into())
        .or_insert_with(|| Regex::new(pattern).expect("the pattern is valid"));
    regex
        .captures_iter(text.as_bytes())
        .map(|groups| String::from_utf8_lossy(&groups[1]).into_owned())
        .collect()
}
