//! Extracts the commands that appear in the documentation, the chart and the operator's messages.

use super::{captures, files_under, pages, read};
use redrive::api::{FIELD_MANAGER_FLAG, ORPHAN};
use redrive::kafka::config::{CLEANUP, DLQ_ENABLED};
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::LazyLock;

/// The commands in the docs. Each entry has the form `ORIGIN: COMMAND`. The origin is the page's
/// path for a line in a code block, and `text` for a command inside a sentence.
pub static DOCUMENTED_COMMANDS: LazyLock<BTreeSet<String>> = LazyLock::new(|| {
    let mut entries = BTreeSet::new();
    for page in pages() {
        entries.extend(commands_in_page(&page));
    }
    for file in MESSAGE_SOURCES.into_iter().flat_map(files_under) {
        if !is_test_code(&file) {
            entries.extend(commands_in_messages(&file));
        }
    }
    entries
});

const MESSAGE_SOURCES: [&str; 6] = [
    "src",
    "crates/core/src",
    "crates/kafka/src",
    "crates/ledger/src",
    "charts/redrive/templates/NOTES.txt",
    "charts/redrive/files/monitoring/alerts.yaml",
];

/// The programs that are recognized in both messages and pages.
const TOOLS: &str = "kubectl|helm|openssl|keytool|[a-z/-]+[.]sh";

/// The programs that are recognized only in pages, because names such as `make` are ordinary words
/// in a message.
const PAGE_TOOLS: &str = "redrive|make|cargo|docker|git|curl|flux|argocd|kustomize|promtool";

/// The placeholders in message templates, and the values from the documentation's examples that
/// replace them.
const PLACEHOLDERS: [(&str, &str); 13] = [
    ("{arguments}", "show orders"),
    ("{{{change}}}", "{{suspend: false}}"),
    ("{FIELD_MANAGER_FLAG}", FIELD_MANAGER_FLAG),
    ("{ORPHAN}", ORPHAN),
    ("{DLQ_ENABLED}", DLQ_ENABLED),
    ("{dlq_enable}", DLQ_ENABLED),
    ("{CLEANUP}", CLEANUP),
    ("{name}={value}", "cleanup.policy=delete"),
    ("{name}", "orders"),
    ("{namespace}", "shop"),
    ("{{ $labels.name }}", "orders"),
    ("QUEUE_NAMESPACE", "shop"),
    ("RELEASE_NAMESPACE", "redrive-system"),
];

/// Returns the entries whose origin or command starts with a match of the pattern.
pub fn entries_matching(pattern: &str) -> Vec<&'static String> {
    let regex =
        regex::bytes::Regex::new(&format!("^([^ ]+: )?({pattern})")).expect("the pattern is valid");
    DOCUMENTED_COMMANDS
        .iter()
        .filter(|entry| regex.is_match(entry.as_bytes()))
        .collect()
}

/// Returns the matching commands in the order of the patterns. A command that appears on several
/// pages is returned once.
pub fn commands(patterns: &[&str], substitutions: &[(&str, &str)]) -> Vec<String> {
    let mut commands = Vec::new();
    for pattern in patterns {
        let mut distinct = BTreeSet::new();
        for entry in entries_matching(pattern) {
            let (_origin, command) = entry.split_once(": ").expect("the entry has an origin");
            distinct.insert(substitute(command, substitutions));
        }
        commands.extend(distinct);
    }
    commands
}

fn substitute(text: &str, substitutions: &[(&str, &str)]) -> String {
    substitutions
        .iter()
        .fold(text.into(), |text, (from, to)| text.replace(from, to))
}

fn commands_in_page(page: &Path) -> Vec<String> {
    // Join the commands that span several lines.
    let text = substitute(&read(page), &[("\\\n", ""), ("|\n  xargs", "| xargs")]);
    let mut entries = Vec::new();
    for block in text.split("```").skip(1).step_by(2) {
        entries.extend(
            commands_in_block(block)
                .iter()
                .map(|command| format!("{}: {command}", page.display())),
        );
    }
    let inline = captures(&format!("`((?:{TOOLS}|{PAGE_TOOLS}) [^`\n]+)`"), &text);
    entries.extend(inline.iter().map(|command| format!("text: {command}")));
    entries
}

fn commands_in_block(block: &str) -> Vec<String> {
    match block.split_once('\n') {
        Some(("sh", lines)) => captures("(?m)^ *([^ #\n].*)", lines),
        // A block without a language may contain output, so only lines with a known program or a
        // flag count.
        Some(("", lines)) => captures(
            &format!("(?m)^[ $]*((?:{TOOLS}|{PAGE_TOOLS})(?: .*)?|.* --[a-z].*)$"),
            lines,
        ),
        _ => Vec::new(),
    }
}

/// Returns whether the file is a `tests.rs` or is inside a `tests` directory.
fn is_test_code(file: &Path) -> bool {
    file.with_extension("")
        .iter()
        .any(|component| component == "tests")
}

fn commands_in_messages(file: &Path) -> Vec<String> {
    let source = read(file);
    let lines = source
        .lines()
        .map(str::trim)
        .take_while(|line| *line != "mod tests {");
    let code = lines
        .filter(|line| !line.starts_with("//"))
        .collect::<Vec<_>>()
        .join("\n");
    let code = substitute(&code, &[("\\\n", ""), ("\\\"", "'")]);
    // A command ends with its string literal, or at the punctuation that resumes the sentence.
    let commands = captures(
        &format!(r#"((?:{TOOLS}) .*?)(?:["`)\n]|[,;] | \(|\{{\}}\. )"#),
        &code,
    );
    commands
        .iter()
        .map(|command| format!("text: {}", substitute(command, &PLACEHOLDERS)))
        .collect()
}
