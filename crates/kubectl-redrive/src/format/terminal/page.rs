//! What a command has to say, before it is fitted to a width. Pure.

use super::Table;
use crate::format::text::harmless;
use unicode_width::UnicodeWidthStr;

/// With the number of its colour. The words always say the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tone {
    Plain = 0,
    Bad = 31,
    Good = 32,
    Warning = 33,
}

enum Block {
    Text(Tone, String),
    Verbatim(String),
    Table(Table),
}

#[derive(Default)]
pub struct Page(Vec<Block>);

impl Page {
    pub fn new() -> Self {
        Self::default()
    }

    pub fn text(&mut self, text: impl Into<String>) -> &mut Self {
        self.toned(Tone::Plain, text)
    }

    pub fn toned(&mut self, tone: Tone, text: impl Into<String>) -> &mut Self {
        self.push(Block::Text(tone, text.into()))
    }

    /// Lines that are not wrapped.
    pub fn verbatim(&mut self, text: impl Into<String>) -> &mut Self {
        self.push(Block::Verbatim(text.into()))
    }

    pub fn table(&mut self, table: Table) -> &mut Self {
        self.push(Block::Table(table))
    }

    pub fn gap(&mut self) -> &mut Self {
        self.verbatim("\n")
    }

    fn push(&mut self, block: Block) -> &mut Self {
        self.0.push(block);
        self
    }

    pub(super) fn lines(&self, width: usize) -> Vec<(Tone, String)> {
        let lines = |block: &Block| {
            let (tone, lines) = match block {
                Block::Text(tone, text) => {
                    (*tone, text.lines().flat_map(|line| wrap(&harmless(line), width)).collect())
                }
                Block::Verbatim(text) => (Tone::Plain, text.lines().map(harmless).collect()),
                Block::Table(table) => (Tone::Plain, table.lines(width)),
            };
            lines.into_iter().map(move |line| (tone, line))
        };
        self.0.iter().flat_map(lines).collect()
    }
}

fn wrap(text: &str, width: usize) -> Vec<String> {
    let (mut lines, mut line, mut rest) = (Vec::new(), String::new(), text);
    while !rest.is_empty() {
        let (piece, after) = rest.split_at(unbreakable(rest));
        if line.width() + piece.trim_end().width() > width && !line.trim().is_empty() {
            lines.push(line.trim_end().into());
            line = "  ".into();
        }
        line += piece;
        rest = after;
        // A command ends its line, so that no word or full stop is copied with it.
        if piece.trim().contains(' ') && !rest.is_empty() {
            lines.push(line.trim_end_matches([' ', '.', ',', ';']).into());
            line = "  ".into();
        }
    }
    lines.push(line);
    lines
}

/// The length of the first word with its space, or of a whole command: half a command, pasted, may do something else.
fn unbreakable(text: &str) -> usize {
    let mut words = text.split_inclusive(' ');
    let first = words.next().unwrap_or_default();
    let mut length = first.len();
    if ["kubectl ", ".sh ", "helm "].iter().any(|program| first.ends_with(program)) {
        for word in words {
            let is_quoted = ['\'', '"'].iter().any(|quote| text[..length].matches(*quote).count() % 2 == 1);
            let so_far = text[..length].trim_end();
            let has_ended = so_far.ends_with(['.', ';', ',', ')']) && !so_far.ends_with(" ...");
            if !is_quoted && (word.starts_with('(') || has_ended) {
                break;
            }
            length += word.len();
        }
    }
    length
}

#[cfg(test)]
mod tests {
    use super::wrap;

    #[test]
    fn sentences_are_wrapped_and_commands_are_not() {
        let command = r#"kubectl patch ... -p "spec: {a: 1, b: 2}" -n shop"#;
        let lines = wrap(&format!("It is paused. Go on: {command}. Or wait."), 14);
        assert_eq!(lines, ["It is paused.", "  Go on:", &format!("  {command}"), "  Or wait."]);
    }
}
