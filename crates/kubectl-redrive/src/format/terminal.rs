//! All that is printed passes through here, so that no text of others can steer the terminal.

mod page;
mod table;

pub use page::{Page, Tone};
pub use table::{Column, Table};

use crate::failure::Failure;
use std::env;
use std::io::{self, ErrorKind, IsTerminal, Write, stderr, stdin, stdout};
use unicode_width::UnicodeWidthStr;

/// Columns that are used at most.
const WIDEST: usize = 100;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stream {
    Out,
    Err,
}

impl Stream {
    pub fn is_terminal(self) -> bool {
        match self {
            Self::Out => stdout().is_terminal(),
            Self::Err => stderr().is_terminal(),
        }
    }

    pub fn can_draw(self) -> bool {
        self.is_terminal() && env::var_os("TERM").is_none_or(|term| term != "dumb")
    }

    /// Columns and rows.
    fn size(self) -> (usize, usize) {
        let size = match self {
            Self::Out => terminal_size::terminal_size_of(stdout()),
            Self::Err => terminal_size::terminal_size_of(stderr()),
        };
        size.map_or((WIDEST, usize::MAX), |(columns, rows)| (columns.0.into(), rows.0.into()))
    }

    pub fn show(self, page: &Page) -> Result<(), Failure> {
        self.write(self.painted(&self.lines(page)).as_bytes())
    }

    fn lines(self, page: &Page) -> Vec<(Tone, String)> {
        page.lines(self.size().0.min(WIDEST))
    }

    fn painted(self, lines: &[(Tone, String)]) -> String {
        let has_colour = self.can_draw() && env::var_os("NO_COLOR").is_none_or(|value| value.is_empty());
        let painted = |(tone, line): &(Tone, String)| match has_colour && *tone != Tone::Plain {
            true => format!("\x1b[{}m{line}\x1b[0m\n", *tone as u8),
            false => format!("{line}\n"),
        };
        lines.iter().map(painted).collect()
    }

    /// Unchecked. A reader that has had enough, like `head`, is no error.
    pub fn write(self, bytes: &[u8]) -> Result<(), Failure> {
        let written = match self {
            Self::Out => stdout().write_all(bytes).and_then(|()| stdout().flush()),
            Self::Err => stderr().write_all(bytes),
        };
        match written {
            Err(error) if error.kind() != ErrorKind::BrokenPipe => {
                Err(Failure::new(format!("Could not print: {error}")))
            }
            _ => Ok(()),
        }
    }
}

/// A page that takes the place of the one before it. Without a terminal it is printed below it.
pub struct Live {
    stream: Stream,
    shown: Vec<(Tone, String)>,
}

impl Live {
    pub fn on(stream: Stream) -> Self {
        Self { stream, shown: Vec::new() }
    }

    pub fn show(&mut self, page: &Page) -> Result<(), Failure> {
        let mut lines = self.stream.lines(page);
        // What has scrolled away can't be drawn over.
        while self.rows(&lines) >= self.stream.size().1 && !lines.is_empty() {
            lines.remove(0);
        }
        if lines == self.shown {
            return Ok(());
        }
        let rows = self.rows(&self.shown);
        let erase = if rows > 0 && self.stream.can_draw() { format!("\r\x1b[{rows}A\x1b[J") } else { String::new() };
        self.shown = lines;
        self.stream.write((erase + &self.stream.painted(&self.shown)).as_bytes())
    }

    pub fn clear(&mut self) -> Result<(), Failure> {
        self.show(&Page::new())
    }

    fn rows(&self, lines: &[(Tone, String)]) -> usize {
        let (columns, _) = self.stream.size();
        lines.iter().map(|(_, line)| line.width().div_ceil(columns).max(1)).sum()
    }
}

/// Whether the user says yes.
pub async fn confirm(stream: Stream, question: &str) -> Result<bool, Failure> {
    if !stdin().is_terminal() || !stream.is_terminal() {
        return Err(Failure::new("Nothing was changed: there is no terminal to ask on. Add --yes to go ahead."));
    }
    let asked = stream.painted(&stream.lines(Page::new().text(format!("{question} [y/N]"))));
    stream.write(format!("{} ", asked.trim_end()).as_bytes())?;
    // Not on a thread of tokio's, which would keep the program from ending after Ctrl-C.
    let (answer, answered) = tokio::sync::oneshot::channel();
    std::thread::spawn(|| answer.send(stdin().lines().next().transpose()));
    let line = answered.await.map_err(io::Error::other).flatten();
    let line = line.map_err(|error| Failure::new(format!("Nothing was changed: the answer can't be read: {error}")))?;
    Ok(matches!(line.unwrap_or_default().trim().to_lowercase().as_str(), "y" | "yes"))
}
