//! Checks that modules depend on each other only in the direction that docs/design/architecture.md
//! shows.

use super::rust_files;
use redrive_test_support::files::{captures, read};
use std::collections::BTreeSet;
use std::path::Path;

/// Asserts that each top-level module uses only those of later layers. The modules of one layer are
/// separated by commas, and may not use each other.
fn assert_layered(root: &str, layers: &str) {
    let layer_of = |name: &str| {
        layers
            .split(" → ")
            .position(|layer| layer.split(", ").any(|module| module == name))
    };

    let mut violations = Vec::new();
    for path in rust_files(root) {
        let relative = path.strip_prefix(root).unwrap().with_extension("");
        let module = relative.iter().next().unwrap().to_string_lossy();
        if ["lib", "main", "bin", "fixtures"].contains(&module.as_ref()) {
            continue;
        }
        let Some(layer) = layer_of(&module) else {
            panic!("give {module} a place in the layers of {root}");
        };

        for used in top_level_names(&read(&path), relative.iter().count()) {
            if used != module && layer_of(&used).is_some_and(|other| other <= layer) {
                violations.push(format!("{} must not use {used}", path.display()));
            }
        }
    }
    assert!(violations.is_empty(), "{}", violations.join("\n"));

    // A module could otherwise reach a higher layer through the crate root.
    for exported in captures(
        r"(?m)^pub(?:\(crate\))? use (?:self::|crate::)?(\w+)",
        &read(Path::new(root).join("lib.rs")),
    ) {
        assert_eq!(
            layer_of(&exported),
            None,
            "{root}/lib.rs re-exports from {exported}"
        );
    }
}

/// Returns the names in the crate root that a file uses, where the file's module is `depth` levels
/// below the root.
fn top_level_names(text: &str, depth: usize) -> BTreeSet<String> {
    let (code, tests) = text.split_once("\nmod tests {").unwrap_or((text, ""));

    let mut names = BTreeSet::new();
    for (part, depth) in [(code, depth), (tests, depth + 1)] {
        for prefix in ["crate::".to_owned(), "super::".repeat(depth)] {
            for rest in part.split(&prefix).skip(1) {
                names.extend(first_segments(rest));
            }
        }
    }
    names
}

/// Returns the first segment of the path that `text` begins with, or of each path in a `{...}`
/// group.
fn first_segments(text: &str) -> Vec<String> {
    let word = |text: &str| -> String {
        let characters = text.trim_start().chars();
        characters
            .take_while(|c| c.is_alphanumeric() || *c == '_')
            .collect()
    };
    if !text.starts_with('{') {
        return vec![word(text)];
    }

    let mut segments = Vec::new();
    let mut nesting = 0;
    for (index, character) in text.char_indices() {
        match character {
            '{' => nesting += 1,
            '}' if nesting == 1 => break,
            '}' => nesting -= 1,
            _ => {}
        }
        if nesting == 1 && matches!(character, '{' | ',') {
            segments.push(word(&text[index + 1..]));
        }
    }
    segments
}

#[test]
fn every_form_of_import_is_seen() {
    let text = "use crate::a::X;\nuse crate::{b::{X, Y}, c};\nuse super::super::d;\nuse super::sibling;\n\
                mod tests { use super::super::sibling; use super::super::super::e; }";
    assert_eq!(
        Vec::from_iter(top_level_names(text, 2)),
        ["a", "b", "c", "d", "e"]
    );
}

#[test]
fn core_modules_depend_in_one_direction() {
    assert_layered(
        "crates/core/src",
        "packing → start → query → preview → engine → verify → backlog → originals → scan → past → pace → queue → error → payload → format → message → resolver → leadership → memory → cache → typos → time",
    );
}

#[test]
fn operator_modules_depend_in_one_direction() {
    assert_layered("src", "manager → controllers → connect → runtime");
}

#[test]
fn plugin_modules_depend_in_one_direction() {
    assert_layered(
        "crates/plugin/src",
        "terminal, dashboard → fixed → views → api → args → failure, signals",
    );
}
