//! Checks the documentation: links resolve, every status reason is documented, and the commands
//! work.

mod commands;
mod extract;
pub mod guides;
mod install;
mod kafka;
mod links;
mod on_call;
mod pem;
mod tutorial;

pub use crate::support::files::{captures, files_under, has_extension, read};
use redrive::api::{ProblemKind, outcome::Reason};
use std::path::{Path, PathBuf};

/// Lists the Markdown files in `docs/` and in the repository root.
fn pages() -> Vec<PathBuf> {
    let mut paths = files_under("docs");
    for entry in std::fs::read_dir(".").expect("the repository root is readable") {
        paths.push(entry.expect("the entry is readable").file_name().into());
    }
    paths.retain(|path| has_extension(path, "md"));
    paths
}

#[test]
fn every_reason_and_problem_is_documented() {
    let queue_reasons = captures(
        "(?m)^    ([A-Z][A-Za-z]+),$",
        &read("crates/api/src/share_group_dlq/reason.rs"),
    );
    let names_by_page = [
        ("docs/reference/queue-reasons.md", queue_reasons),
        (
            "docs/reference/replay-states.md",
            Reason::ALL.map(|reason| reason.to_string()).into(),
        ),
        (
            "docs/reference/preview-problems.md",
            ProblemKind::ALL
                .iter()
                .map(|kind| kind.name().to_owned())
                .collect(),
        ),
    ];
    for (page, names) in names_by_page {
        assert!(
            names.len() > 20,
            "too few names were found for {page}: {names:?}"
        );
        let text = read(page);
        let missing: Vec<_> = names
            .iter()
            .filter(|name| !text.contains(&format!("`{name}`")))
            .collect();
        assert!(missing.is_empty(), "{page} does not document {missing:?}");
    }
}

#[test]
fn api_reference_is_up_to_date() {
    for (name, page) in redrive::api::reference_pages() {
        let path = format!("docs/reference/api/{name}");
        assert!(
            read(&path) == page,
            "{path} is out of date; run `make crds`"
        );
    }
}

#[test]
fn demo_stop_removes_only_demo_directories() {
    for (prefix, should_remove) in [("redrive-demo.", true), ("my-work.", false)] {
        let directory = tempfile::TempDir::with_prefix(prefix).expect("the directory is created");
        let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("demo/stop.sh");
        let output = std::process::Command::new(script)
            .arg(directory.path())
            .output()
            .expect("the script starts");
        assert_eq!(output.status.success(), should_remove, "{output:?}");
        assert_eq!(!directory.path().exists(), should_remove, "{output:?}");
    }
}
