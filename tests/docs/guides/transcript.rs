//! Parses a guide's `console` blocks, and compares them with what a terminal showed. Pure.

use regex::Regex;
use std::sync::LazyLock;

pub const TOKEN: &str = r"pv\d-[\w-]+";
pub const GENERATED_NAME: &str = r"-[b-df-hj-np-tv-z2-9]{5}\b";

/// What differs between runs: times, ages, tokens, generated names, sample sizes, and where a cell
/// is cut off.
static VARYING: LazyLock<Regex> = LazyLock::new(|| {
    let time = r"(\d{4}-\d\d-\d\d[ T])?\d\d:\d\d(:[\d.]*\d)?Z?";
    let age = r"just now|\b(\d+ ?(s|min|m|h|days?|d) ?)*\d+ ?(s|min|m|h|days?|d)\b( ago)?";
    Regex::new(&format!(
        r"{TOKEN}|(at )?{time}( to {time})?|{age}|{GENERATED_NAME}|\d+ others|\S*…"
    ))
    .expect("the pattern is valid")
});

/// A command, and the output that the guide shows for it.
pub struct Example<'p> {
    pub command: &'p str,
    output: &'p str,
}

impl<'p> Example<'p> {
    pub fn parse_all(block: &'p str) -> impl Iterator<Item = Self> {
        let examples = block
            .strip_prefix("$ ")
            .expect("a console block starts with a command")
            .split("\n$ ");
        examples.map(|example| {
            let line_ends = example.match_indices('\n').map(|(index, _)| index);
            let end = line_ends
                .filter(|end| !example[..*end].ends_with('\\'))
                .min()
                .unwrap_or(example.len());
            let (command, output) = example.split_at(end);
            Self { command, output }
        })
    }

    /// What the reader types at each prompt.
    pub fn answers(&self) -> impl Iterator<Item = &'p str> {
        self.output
            .lines()
            .filter_map(|line| Some(line.split_once("[y/N")?.1.split_once("] ")?.1))
    }

    /// The guide's lines must appear in order. It may leave out others, because some notices depend
    /// on timing, but no warning.
    pub fn matches(&self, actual: &str) -> bool {
        let shown = self
            .output
            .lines()
            .filter(|line| !["", "..."].contains(line));
        let parts = Vec::from_iter(shown.map(|line| regex::escape(&normalize(line))));
        let pattern = Regex::new(&format!("(^| ){}( |$)", parts.join(" (.* )?")))
            .expect("the parts are escaped");

        let warnings = |text: &str| text.matches("Warning:").count();
        pattern.is_match(&normalize(actual)) && warnings(self.output) == warnings(actual)
    }
}

fn normalize(text: &str) -> String {
    VARYING
        .replace_all(&Vec::from_iter(text.split_whitespace()).join(" "), "_")
        .into_owned()
}

#[test]
fn only_varying_and_omitted_output_may_differ() {
    let block =
        "$ replay \\\n  orders\nSend 3? [y/N] y\n...\n3 sent 4 s ago by orders-x7k2p\n$ true\n";
    let examples = Vec::from_iter(Example::parse_all(block));
    let [replay, silent] = &examples[..] else {
        panic!("the block has two commands")
    };

    assert_eq!(
        (replay.command, Vec::from_iter(replay.answers())),
        ("replay \\\n  orders", vec!["y"])
    );
    assert!(replay.matches("Send 3? [y/N] y\nStep 1\n3 sent 2 min ago\nby orders-bb4zq"));
    assert!(!replay.matches("Send 3? [y/N] y\n13 sent 4 s ago by orders-x7k2p"));
    assert!(!replay.matches("Warning: late\nSend 3? [y/N] y\n3 sent 4 s ago by orders-x7k2p"));
    assert!(silent.matches("") && !silent.matches("error"));
}
