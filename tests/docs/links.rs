//! Checks links, images and anchors, and the references between the documentation and the code.

use super::{captures, files_under, has_extension, pages, read};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

const INDEX: &str = "docs/README.md";

/// The files and directories whose messages and comments can refer to a documentation page.
const SOURCES: [&str; 8] = [
    "src",
    "crates",
    "charts",
    "crds",
    "manifests",
    "gitops",
    "demo",
    "Makefile",
];

/// Removes fenced code blocks, in which `#` does not start a heading and brackets do not form a
/// link.
fn prose(page: &Path) -> String {
    read(page).split("```").step_by(2).collect()
}

/// Returns the targets of a page's links and images. External URLs are skipped because tests run
/// offline.
fn local_links(page: &Path) -> Vec<String> {
    let mut links = captures(r"\]\(([^)]+)\)", &prose(page));
    links.retain(|link| !link.contains("://"));
    links
}

/// Converts a heading to the anchor that GitHub generates for it.
fn anchor(heading: &str) -> String {
    let is_punctuation = |c: char| !c.is_alphanumeric() && !" -_".contains(c);
    heading
        .to_lowercase()
        .replace(is_punctuation, "")
        .replace(' ', "-")
}

/// Returns whether a link's file and anchor exist. The link is relative to `page`.
fn resolves(page: &Path, link: &str) -> bool {
    let (file, fragment) = link.split_once('#').unwrap_or((link, ""));
    let target = if file.is_empty() {
        page.to_owned()
    } else {
        page.with_file_name(file)
    };
    if fragment.is_empty() {
        return target.exists();
    }
    target.is_file()
        && captures("(?m)^#+ (.*)", &prose(&target))
            .iter()
            .any(|heading| anchor(heading) == fragment)
}

#[test]
fn missing_files_and_anchors_are_detected() {
    let index = Path::new(INDEX);
    assert!(resolves(index, "monitoring.md#redrivenoleader"));
    assert!(resolves(index, "#how-to-guides"));
    assert!(!resolves(index, "missing.md"));
    assert!(!resolves(index, "monitoring.md#missing"));
    // This line is a comment in a YAML block, not a heading.
    assert!(!resolves(index, "reference/dashboard.md#valuesyaml"));
}

#[test]
fn links_images_and_anchors_resolve() {
    let mut broken = Vec::new();
    for page in pages() {
        for link in local_links(&page) {
            if !resolves(&page, &link) {
                broken.push(format!("{}: {link}", page.display()));
            }
        }
    }
    assert!(broken.is_empty(), "broken links: {broken:#?}");
}

#[test]
fn index_lists_every_page() {
    let index = Path::new(INDEX);
    let listed: BTreeSet<PathBuf> = local_links(index)
        .iter()
        .map(|link| index.with_file_name(link))
        .collect();
    let mut unlisted = pages();
    unlisted.retain(|page| page.starts_with("docs") && page != index && !listed.contains(page));
    assert!(
        unlisted.is_empty(),
        "add these pages to {INDEX}: {unlisted:#?}"
    );
}

#[test]
fn pages_mentioned_in_source_exist() {
    let mut mentions = 0;
    let mut broken = Vec::new();
    for file in SOURCES.into_iter().flat_map(files_under) {
        for link in captures(r"(docs/[A-Za-z0-9_/-]+\.md(?:#[a-z0-9_-]+)?)", &read(&file)) {
            mentions += 1;
            if !resolves(Path::new("README.md"), &link) {
                broken.push(format!("{}: {link}", file.display()));
            }
        }
    }
    assert!(mentions > 0, "the pattern matches no mention of a page");
    assert!(
        broken.is_empty(),
        "broken references to the documentation: {broken:#?}"
    );
}

#[test]
fn modules_mentioned_in_design_pages_exist() {
    let mut missing = Vec::new();
    for page in files_under("docs/design") {
        for module in captures("`((?:src|crates|tests|charts)/[a-z_/.-]+)`", &read(&page)) {
            let path = Path::new(&module);
            if !path.exists() && !path.with_extension("rs").exists() {
                missing.push(format!("{}: {module}", page.display()));
            }
        }
    }
    assert!(missing.is_empty(), "these paths do not exist: {missing:#?}");
}

#[test]
fn tests_cited_in_threat_model_exist() {
    let mut cited = captures(
        r"(?m)\| `([a-z0-9_]+)` \|$",
        &read("docs/design/security.md"),
    );
    assert!(!cited.is_empty(), "the pattern matches no test name");
    for file in ["src", "crates", "tests"].into_iter().flat_map(files_under) {
        if has_extension(&file, "rs") {
            let source = read(&file);
            cited.retain(|name| !source.contains(&format!("fn {name}(")));
        }
    }
    assert!(
        cited.is_empty(),
        "docs/design/security.md cites tests that do not exist: {cited:#?}"
    );
}
