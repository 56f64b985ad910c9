//! Tables that fit the terminal. Pure.

use crate::format::text::harmless;
use unicode_width::UnicodeWidthStr;

const GAP: &str = "   ";
/// A column of free text is not cut to less.
const NARROWEST: usize = 20;

/// With its title.
#[derive(Clone, Copy)]
pub enum Column {
    /// Never cut: it may be typed into the next command.
    Name(&'static str),
    Number(&'static str),
    /// Cut where there is no room.
    Text(&'static str),
    /// Left out where cutting is not enough, the last one first.
    Spare(&'static str),
    /// Only with `-o wide`.
    Wide(&'static str),
    Hidden,
}

impl Column {
    pub fn only_if(self, is_wanted: bool) -> Self {
        if is_wanted { self } else { Self::Hidden }
    }

    fn title(self, is_wide: bool) -> Option<&'static str> {
        match self {
            Self::Name(title) | Self::Number(title) | Self::Text(title) | Self::Spare(title) => Some(title),
            Self::Wide(title) => is_wide.then_some(title),
            Self::Hidden => None,
        }
    }
}

pub struct Table {
    /// The first cell of each is its title.
    columns: Vec<(Column, Vec<String>)>,
    is_wide: bool,
}

struct Fitted<'t> {
    column: Column,
    cells: &'t [String],
    width: usize,
}

impl Table {
    /// `is_wide`: all columns, and nothing cut.
    pub fn new<const N: usize>(columns: [Column; N], rows: impl Iterator<Item = [String; N]>, is_wide: bool) -> Self {
        let rows: Vec<_> = rows.collect();
        let filled = |(at, column): (usize, Column)| {
            let cells = [column.title(is_wide)?].into_iter().chain(rows.iter().map(|row| row[at].as_str()));
            Some((column, cells.map(harmless).collect()))
        };
        Self { columns: columns.into_iter().enumerate().filter_map(filled).collect(), is_wide }
    }

    pub(super) fn lines(&self, width: usize) -> Vec<String> {
        let columns = self.fit(if self.is_wide { usize::MAX } else { width });
        let line = |row| columns.iter().map(|of| of.cell(row)).collect::<Vec<_>>().join(GAP).trim_end().to_owned();
        (0..columns.first().map_or(0, |first| first.cells.len())).map(line).collect()
    }

    fn fit(&self, width: usize) -> Vec<Fitted<'_>> {
        let mut columns: Vec<_> = self.columns.iter().map(|(column, cells)| Fitted::new(*column, cells)).collect();
        while needed(columns.iter().map(Fitted::least)) > width
            && let Some(spare) = columns.iter().rposition(|of| matches!(of.column, Column::Spare(_)))
        {
            columns.remove(spare);
        }
        while needed(columns.iter().map(|of| of.width)) > width
            && let Some(widest) = columns.iter_mut().filter(|of| of.width > of.least()).max_by_key(|of| of.width)
        {
            widest.width -= 1;
        }
        columns
    }
}

fn needed(widths: impl Iterator<Item = usize>) -> usize {
    widths.map(|width| width + GAP.len()).sum::<usize>().saturating_sub(GAP.len())
}

impl<'t> Fitted<'t> {
    fn new(column: Column, cells: &'t [String]) -> Self {
        Self { column, cells, width: cells.iter().map(|cell| cell.width()).max().unwrap_or(0) }
    }

    fn least(&self) -> usize {
        if matches!(self.column, Column::Text(_) | Column::Spare(_)) { self.width.min(NARROWEST) } else { self.width }
    }

    fn cell(&self, row: usize) -> String {
        let text = cut(&self.cells[row], self.width);
        let room = " ".repeat(self.width.saturating_sub(text.width()));
        if matches!(self.column, Column::Number(_)) { room + &text } else { text + &room }
    }
}

fn cut(text: &str, width: usize) -> String {
    if text.width() <= width {
        return text.into();
    }
    let beginnings = text.char_indices().map(|(at, _)| &text[..at]);
    format!("{}…", beginnings.take_while(|beginning| beginning.width() < width).last().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::{Column::*, *};

    #[test]
    fn text_is_cut_first_and_then_spare_columns_go() {
        let row = ["orders", "7", "3h", &"你好".repeat(8), "g"].map(String::from);
        let columns = [Name("QUEUE"), Number("OPEN"), Spare("AGE"), Text("WHY"), Wide("GROUP")];
        let table = Table::new(columns, [row].into_iter(), false);
        assert_eq!(table.lines(43), ["QUEUE    OPEN   AGE   WHY", "orders      7   3h    你好你好你好你好你好…"]);
        assert_eq!(table.lines(38), ["QUEUE    OPEN   WHY", "orders      7   你好你好你好你好你好…"]);
    }
}
