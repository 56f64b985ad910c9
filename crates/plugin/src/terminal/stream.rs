//! Terminal output. Commands print through this module so that untrusted text cannot inject escape
//! sequences.

use super::{Page, Tone};
use crate::failure::Failure;
use std::env;
use std::io::{self, ErrorKind, IsTerminal, Write, stderr, stdin, stdout};
use std::ops::ControlFlow;
use unicode_width::UnicodeWidthStr;

/// Text is wrapped at this many columns even in a wider terminal. Without a terminal, so are
/// tables.
const DEFAULT_WIDTH: usize = 100;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stream {
    Out,
    Err,
}

struct ScreenSize {
    columns: usize,
    rows: usize,
}

impl Stream {
    pub fn is_terminal(self) -> bool {
        match self {
            Self::Out => stdout().is_terminal(),
            Self::Err => stderr().is_terminal(),
        }
    }

    pub fn can_redraw(self) -> bool {
        self.is_terminal() && env::var_os("TERM").is_none_or(|term| term != "dumb")
    }

    fn size(self) -> ScreenSize {
        let size = match self {
            Self::Out => terminal_size::terminal_size_of(stdout()),
            Self::Err => terminal_size::terminal_size_of(stderr()),
        };
        match size {
            Some((columns, rows)) => ScreenSize {
                columns: columns.0.into(),
                rows: rows.0.into(),
            },
            None => ScreenSize {
                columns: DEFAULT_WIDTH,
                rows: usize::MAX,
            },
        }
    }

    pub fn show(self, page: &Page) -> Result<(), Failure> {
        self.write(self.colorize(&self.lines(page)).as_bytes())
    }

    /// Prints the rows of the page's tables to stdout, whole and without titles, and its text to
    /// stderr.
    pub fn show_rows_apart(page: &Page) -> Result<(), Failure> {
        let (rows, text) = page.split_rows();
        Self::Out.show(&rows)?;
        Self::Err.show(&text)
    }

    fn lines(self, page: &Page) -> Vec<(Tone, String)> {
        page.lines(self.size().columns, DEFAULT_WIDTH)
    }

    fn colorize(self, lines: &[(Tone, String)]) -> String {
        let has_color =
            self.can_redraw() && env::var_os("NO_COLOR").is_none_or(|value| value.is_empty());
        let colorize = |(tone, line): &(Tone, String)| {
            if has_color && *tone != Tone::Plain {
                format!("\x1b[{}m{line}\x1b[0m\n", *tone as u8)
            } else {
                format!("{line}\n")
            }
        };
        lines.iter().map(colorize).collect()
    }

    /// Writes the bytes without sanitizing them. A closed pipe, as with `head`, is not an error.
    pub fn write(self, bytes: &[u8]) -> Result<(), Failure> {
        self.write_until_closed(bytes).map(drop)
    }

    /// Like [`Self::write`], but breaks if the pipe is closed.
    pub fn write_until_closed(self, bytes: &[u8]) -> Result<ControlFlow<()>, Failure> {
        let written = match self {
            Self::Out => stdout().write_all(bytes).and_then(|()| stdout().flush()),
            Self::Err => stderr().write_all(bytes),
        };
        match written {
            Ok(()) => Ok(ControlFlow::Continue(())),
            Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(ControlFlow::Break(())),
            Err(error) => Err(Failure::new(format!("Could not write output: {error}"))),
        }
    }
}

/// Redraws a page in place. Without a terminal, each new version is printed below the previous one.
pub struct LiveView {
    stream: Stream,
    shown: Vec<(Tone, String)>,
}

impl LiveView {
    pub fn on(stream: Stream) -> Self {
        Self {
            stream,
            shown: Vec::new(),
        }
    }

    pub fn show(&mut self, page: &Page) -> Result<(), Failure> {
        let mut lines = self.stream.lines(page);
        // Lines that scroll off the screen cannot be redrawn.
        while self.rows(&lines) >= self.stream.size().rows && !lines.is_empty() {
            lines.remove(0);
        }
        if lines == self.shown {
            return Ok(());
        }
        if !self.stream.can_redraw() {
            // The earlier lines stay in the log, so they are not repeated.
            let new: Vec<_> = lines
                .iter()
                .filter(|line| !self.shown.contains(line))
                .cloned()
                .collect();
            self.shown = lines;
            return self.stream.write(self.stream.colorize(&new).as_bytes());
        }
        let rows = self.rows(&self.shown);
        let erase = if rows > 0 {
            format!("\r\x1b[{rows}A\x1b[J")
        } else {
            String::new()
        };
        self.shown = lines;
        self.stream
            .write((erase + &self.stream.colorize(&self.shown)).as_bytes())
    }

    pub fn clear(&mut self) -> Result<(), Failure> {
        self.show(&Page::new())
    }

    fn rows(&self, lines: &[(Tone, String)]) -> usize {
        let columns = self.stream.size().columns;
        lines
            .iter()
            .map(|(_, line)| line.width().div_ceil(columns).max(1))
            .sum()
    }
}

pub fn can_prompt(stream: Stream) -> bool {
    stdin().is_terminal() && stream.is_terminal()
}

/// Prompts the user and returns whether the answer is yes.
pub async fn confirm(stream: Stream, question: &str) -> Result<bool, Failure> {
    Ok(is_yes(&ask(stream, &format!("{question} [y/N]")).await?))
}

pub fn is_yes(answer: &str) -> bool {
    matches!(answer, "y" | "yes")
}

/// Prompts the user and returns the answer, trimmed and in lowercase.
pub async fn ask(stream: Stream, question: &str) -> Result<String, Failure> {
    if !can_prompt(stream) {
        return Err(Failure::new(
            "There is no terminal for the confirmation prompt. Add --yes to skip it.",
        ));
    }
    #[cfg(unix)]
    discard_earlier_input()?;
    let prompt = stream.colorize(&stream.lines(Page::new().text(question)));
    stream.write(format!("{} ", prompt.trim_end()).as_bytes())?;
    // A blocking tokio task would keep the process from exiting after Ctrl-C, so this uses a plain
    // thread.
    let (sender, receiver) = tokio::sync::oneshot::channel();
    std::thread::spawn(|| sender.send(stdin().lines().next().transpose()));
    let line = receiver.await.map_err(io::Error::other).flatten();
    let line = line.map_err(|error| {
        Failure::new(format!(
            "Nothing was changed: could not read your answer: {error}"
        ))
    })?;
    Ok(line.unwrap_or_default().trim().to_lowercase())
}

/// Whatever was typed before the question appeared is no answer to it.
#[cfg(unix)]
fn discard_earlier_input() -> Result<(), Failure> {
    use rustix::termios::{QueueSelector, tcflush};
    tcflush(stdin(), QueueSelector::IFlush).map_err(|error| {
        Failure::new(format!(
            "Nothing was changed: could not prepare the prompt: {error}"
        ))
    })
}
