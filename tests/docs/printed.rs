//! Finds the commands that the pages, the chart and the operator's messages print.

use super::{all, pages, read};
use redrive::api::{AS_CLI, ORPHAN};
use redrive::kafka::config::{CLEANUP, CONSENT};
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::LazyLock;

/// `PLACE: COMMAND`. The place is the path of a page for a line of a block, and `text` for all that stands in a sentence.
pub static PRINTED: LazyLock<BTreeSet<String>> = LazyLock::new(|| {
    let of_pages = pages().into_iter().flat_map(|page| of_page(&page));
    let sources = [
        "src",
        "crates/kafka/src",
        "crates/ledger/src",
        "charts/redrive/templates/NOTES.txt",
        "charts/redrive/files/monitoring/alerts.yaml",
    ];
    of_pages.chain(sources.iter().flat_map(|path| of_messages(Path::new(path)))).collect()
});

const TOOLS: &str = "kubectl|helm|openssl|keytool|[a-z/-]+[.]sh";
const MORE_TOOLS: &str = "redrive|make|cargo|docker|git|curl|flux|argocd|kustomize|promtool";

/// What messages leave open, filled with the example of the pages.
const BLANKS: [(&str, &str); 11] = [
    ("{AS_CLI}", AS_CLI),
    ("{ORPHAN}", ORPHAN),
    ("{CONSENT}", CONSENT),
    ("{consent}", CONSENT),
    ("{CLEANUP}", CLEANUP),
    ("{name}={value}", "cleanup.policy=delete"),
    ("{name}", "orders"),
    ("{namespace}", "shop"),
    ("{{ $labels.name }}", "orders"),
    ("{{ $labels.namespace }}", "shop"),
    ("RELEASE_NAMESPACE", "redrive-system"),
];

pub fn filled(text: &str, blanks: &[(&str, &str)]) -> String {
    blanks.iter().fold(text.into(), |text, (blank, value)| text.replace(blank, value))
}

/// The entries of `PRINTED` whose place or command begins as the pattern says.
pub fn matching(pattern: &str) -> Vec<&'static String> {
    let begins = regex::bytes::Regex::new(&format!("^([^ ]+: )?({pattern})")).expect("a pattern");
    PRINTED.iter().filter(|entry| begins.is_match(entry.as_bytes())).collect()
}

/// In the order of the patterns. What several pages print comes once.
pub fn commands(patterns: &[&str], blanks: &[(&str, &str)]) -> Vec<String> {
    let command = |entry: &String| filled(entry.split_once(": ").expect("a place").1, blanks);
    patterns.iter().flat_map(|pattern| matching(pattern).into_iter().map(command).collect::<BTreeSet<_>>()).collect()
}

fn of_page(page: &Path) -> Vec<String> {
    let text = filled(&read(page), &[("\\\n", ""), ("|\n  xargs", "| xargs")]);
    let lines = |block: &str| match block.split_once('\n') {
        Some(("sh", lines)) => all("(?m)^ *([^ #\n].*)", lines),
        // Such a block may be output, so only what names a tool or has a flag counts.
        Some(("", lines)) => all(&format!("(?m)^[ $]*((?:{TOOLS}|{MORE_TOOLS})(?: .*)?|.* --[a-z].*)$"), lines),
        _ => Vec::new(),
    };
    let in_blocks = text.split("```").skip(1).step_by(2).flat_map(lines);
    let in_text = all(&format!("`((?:{TOOLS}|{MORE_TOOLS}) [^`\n]+)`"), &text).into_iter();
    in_blocks.map(|line| format!("{}: {line}", page.display())).chain(in_text.map(|it| format!("text: {it}"))).collect()
}

fn of_messages(path: &Path) -> Vec<String> {
    if path.file_stem().is_some_and(|name| name == "tests") {
        return Vec::new();
    }
    if path.is_dir() {
        return path
            .read_dir()
            .expect("a folder")
            .flat_map(|file| of_messages(&file.expect("a file").path()))
            .collect();
    }
    let source = read(path);
    let code = source.lines().map(str::trim).take_while(|line| *line != "mod tests {");
    let code = code.filter(|line| !line.starts_with("//")).collect::<Vec<_>>().join("\n");
    let code = filled(&code, &[("\\\n", ""), ("\\\"", "'")]);
    let found = all(&format!(r#"((?:{TOOLS}) .*?)(?:["`)\n]|[,;] | \(|\{{\}}\. )"#), &code);
    found.iter().map(|command| format!("text: {}", filled(command, &BLANKS))).collect()
}
