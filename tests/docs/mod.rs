//! The manual is whole: its links lead somewhere, all that a status can say has its entry, and its commands work.

mod commands;
mod installing;
mod kafka;
mod on_call;
mod pem;
mod printed;

use redrive::api::{ProblemType, outcome::Reason};
use regex::bytes::Regex;
use std::path::{Path, PathBuf};

fn read(path: impl AsRef<Path>) -> String {
    std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.as_ref().display()))
}

fn pages() -> Vec<PathBuf> {
    let files = ["docs", "docs/how-to", "docs/reference", "docs/design", "."]
        .into_iter()
        .flat_map(|folder| std::fs::read_dir(folder).expect("a folder"));
    files
        .map(|file| file.expect("a file").path())
        .filter(|path| path.extension().is_some_and(|end| end == "md"))
        .collect()
}

/// The first group of each match.
fn all(pattern: &str, text: &str) -> Vec<String> {
    let pattern = Regex::new(pattern).expect("a pattern");
    pattern.captures_iter(text.as_bytes()).map(|found| String::from_utf8_lossy(&found[1]).into_owned()).collect()
}

fn anchor(heading: &str) -> String {
    heading.to_lowercase().replace(|sign: char| !sign.is_alphanumeric() && !" -_".contains(sign), "").replace(' ', "-")
}

fn leads_somewhere(page: &Path, link: &str) -> bool {
    let (file, section) = link.split_once('#').unwrap_or((link, ""));
    let target = if file.is_empty() { page.to_owned() } else { page.with_file_name(file) };
    let has_section = || all("(?m)^#+ (.*)", &read(&target)).iter().any(|heading| anchor(heading) == section);
    target.exists() && (section.is_empty() || has_section())
}

#[test]
fn every_link_leads_somewhere_and_the_readme_names_every_page() {
    let mut broken = Vec::new();
    for page in pages() {
        let links = all(r"\]\(([^):]+)\)", &read(&page)).into_iter();
        broken.extend(
            links.filter(|link| !leads_somewhere(&page, link)).map(|link| format!("{}: {link}", page.display())),
        );
        if page.starts_with("docs") && !read("README.md").contains(&format!("({})", page.display())) {
            broken.push(format!("README.md lacks {}", page.display()));
        }
    }
    assert_eq!(broken, Vec::<String>::new());
}

#[test]
fn every_reason_and_problem_has_its_entry() {
    let of_queues = all("(?m)^    ([A-Z][A-Za-z]+),$", &read("crates/api/src/share_group_dlq/reason.rs"));
    let rows = [
        ("docs/reference/queue-reasons.md", of_queues),
        ("docs/reference/replay-states.md", Reason::ALL.map(|reason| reason.to_string()).into()),
        ("docs/reference/preview-problems.md", ProblemType::ALL.map(|problem| problem.to_string()).into()),
    ];
    for (page, names) in rows {
        let missing: Vec<_> = names.iter().filter(|name| !read(page).contains(&format!("`{name}`"))).collect();
        assert!(names.len() > 20 && missing.is_empty(), "{page} lacks {missing:?}");
    }
}

#[test]
fn the_api_reference_is_that_of_the_types() {
    assert!(
        read("docs/reference/api.md") == redrive::api::reference(),
        "docs/reference/api.md is not up to date: make crds"
    );
}

#[test]
fn stopping_the_demo_removes_only_a_folder_of_the_demo() {
    for (prefix, is_removed) in [("redrive-demo.", true), ("my-work.", false)] {
        let folder = tempfile::TempDir::with_prefix(prefix).expect("a folder");
        let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("demo/stop.sh");
        let ended = std::process::Command::new(script).arg(folder.path()).output().expect("it runs");
        assert_eq!((ended.status.success(), !folder.path().exists()), (is_removed, is_removed), "{ended:?}");
    }
}
