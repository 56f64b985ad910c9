//! Rejects the patterns that docs/how-to/contributing.md lists as hard to read.

use super::rust_files;
use redrive_test_support::files::{captures, read};
use regex::Regex;
use std::collections::BTreeMap;
use std::path::PathBuf;

/// A name that this many types have no longer says which one is meant.
const TOO_MANY_NAMESAKES: usize = 5;

/// Lists all Rust files except this one, which spells out what it rejects.
fn all_files() -> Vec<PathBuf> {
    let mut paths = ["src", "crates", "tests"].map(rust_files).concat();
    paths.retain(|path| !path.ends_with(file!()));
    paths
}

/// Asserts that no file matches the pattern, after checking that the example does.
fn reject(paths: &[PathBuf], pattern: &str, example: &str, advice: &str) {
    let regex = Regex::new(&expand(pattern)).unwrap();
    assert!(regex.is_match(example), "{pattern} misses {example}");

    let mut places = Vec::new();
    for path in paths {
        let text = read(path);
        for found in regex.find_iter(&text) {
            let line = text[..found.end()].lines().count();
            places.push(format!("{}:{line}", path.display()));
        }
    }
    assert!(places.is_empty(), "{advice}:\n{}", places.join("\n"));
}

/// Replaces `ARGUMENTS` with a pattern for a parenthesized list, nested up to four levels deep.
fn expand(pattern: &str) -> String {
    let mut arguments = r"\([^()]*\)".to_owned();
    for _ in 0..3 {
        arguments = format!(r"\((?:[^()]|{arguments})*\)");
    }
    pattern.replace("ARGUMENTS", &arguments)
}

#[test]
fn conditions_are_written_with_if() {
    let paths = all_files();
    reject(
        &paths,
        r"\.(filter|is_some_and|take_if)\((move )?\|_\|",
        "end.filter(|_| has_stopped)",
        "This closure ignores its argument, so write an `if`",
    );
    reject(
        &paths,
        r"\.then(_some)?ARGUMENTS[ \n]*[.?]",
        "is_known.then(|| read(a)).flatten()",
        "This chain turns a condition into an Option and back, so write an `if`",
    );
    reject(
        &paths,
        r"\.(extend|chain)\((?:[^(),|]|ARGUMENTS)*\.then(_some)?\(",
        "offsets.extend((offset >= 0).then_some(offset))",
        "This adds one element under a condition, so write an `if`",
    );
}

#[test]
fn comments_name_their_subject() {
    // The comments of the API are published descriptions, which are read beside their field's name.
    let mut paths = all_files();
    paths.retain(|path| !path.starts_with("crates/api"));

    // The pattern matches only a comment's first line. A later sentence can refer to the first.
    reject(
        &paths,
        r"(?m)^ *([^/ \n].*)?\n *//[/!]? (It|Its|They|Their)[ ']",
        "struct A {\n    /// They wait.",
        "Begin the comment with what it describes",
    );
}

#[test]
fn plain_404_is_not_taken_for_a_deletion() {
    reject(
        &["src", "crates"].map(rust_files).concat(),
        r"\.(is_not_found|(get|get_metadata|delete)_opt)\(",
        "api.get_opt(name)",
        "This accepts any 404, so use `is_missing` or `if_exists` of src/runtime/object.rs",
    );
}

#[test]
fn long_tuples_are_structs() {
    reject(
        &all_files(),
        r"(->|type [A-Za-z]+(<[^>]*>)? =) ([A-Za-z]+<)*\(([^(),]+,){3,} *[^(), \n][^()]*\)",
        "type Key = (String, String, Format, bool);",
        "Give these elements names, in a struct",
    );
}

#[test]
fn type_names_are_specific() {
    let mut declarations = BTreeMap::<String, Vec<PathBuf>>::new();
    for path in all_files() {
        // An indented alias is an associated type, whose name its trait dictates.
        let pattern = r"(?m)^(?: *(?:pub\S* )?(?:struct|enum|trait)|(?:pub\S* )?type) ([A-Z]\w*)";
        for name in captures(pattern, &read(&path)) {
            declarations.entry(name).or_default().push(path.clone());
        }
    }
    assert!(declarations.len() > 500, "too few types were found");

    declarations.retain(|_, paths| paths.len() >= TOO_MANY_NAMESAKES);
    assert!(
        declarations.is_empty(),
        "Choose more specific names: {declarations:#?}"
    );
}
