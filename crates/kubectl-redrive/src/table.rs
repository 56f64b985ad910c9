//! Tables that fit the terminal.

use unicode_width::{UnicodeWidthChar, UnicodeWidthStr};

pub struct Column {
    pub title: &'static str,
    /// Numbers stand to the right.
    pub right: bool,
    /// Where there is no room for all, the column with the highest goes first. 0: it stays.
    pub spare: u8,
}

pub const fn left(title: &'static str, spare: u8) -> Column {
    Column { title, right: false, spare }
}

pub const fn right(title: &'static str) -> Column {
    Column { title, right: true, spare: 0 }
}

const GAP: usize = 3;

/// A line for the titles and one for each row, none wider than `width`.
pub fn draw(columns: &[Column], rows: &[Vec<String>], width: usize) -> Vec<String> {
    let widest =
        |at: usize| rows.iter().map(|row| row[at].width()).chain([columns[at].title.width()]).max().unwrap_or(0);
    let widths: Vec<usize> = (0..columns.len()).map(widest).collect();
    let mut shown: Vec<usize> = (0..columns.len()).collect();
    let needs = |shown: &[usize]| shown.iter().map(|at| widths[*at] + GAP).sum::<usize>().saturating_sub(GAP);
    while needs(&shown) > width {
        let spare = shown.iter().copied().filter(|at| columns[*at].spare > 0).max_by_key(|at| columns[*at].spare);
        let Some(spare) = spare else { break };
        shown.retain(|at| *at != spare);
    }
    let titles = columns.iter().map(|column| column.title.to_owned()).collect();
    let line = |row: &Vec<String>| {
        let cell = |at: &usize| padded(&row[*at], widths[*at], columns[*at].right);
        cut(shown.iter().map(cell).collect::<Vec<_>>().join(&" ".repeat(GAP)).trim_end(), width)
    };
    [titles].iter().chain(rows).map(line).collect()
}

fn padded(text: &str, width: usize, right: bool) -> String {
    let room = " ".repeat(width.saturating_sub(text.width()));
    if right { room + text } else { text.to_owned() + &room }
}

/// The text as far as there is room, with an ellipsis where some is missing.
pub fn cut(text: &str, width: usize) -> String {
    if text.width() <= width {
        return text.into();
    }
    let mut room = width.saturating_sub(1);
    let fits = |c: &char| {
        let taken = c.width().unwrap_or(0);
        let fits = taken <= room;
        room = room.saturating_sub(taken);
        fits
    };
    text.chars().take_while(fits).chain(['…']).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const COLUMNS: [Column; 3] = [left("QUEUE", 0), right("OPEN"), left("LAST REPLAY", 1)];

    fn rows() -> Vec<Vec<String>> {
        [["orders", "7", "2d ago, all 35 done"], ["payments", "412", "-"]]
            .map(|row| row.map(String::from).to_vec())
            .to_vec()
    }

    #[test]
    fn numbers_stand_to_the_right() {
        let expected =
            ["QUEUE      OPEN   LAST REPLAY", "orders        7   2d ago, all 35 done", "payments    412   -"];
        assert_eq!(draw(&COLUMNS, &rows(), 80), expected);
    }

    #[test]
    fn what_matters_least_goes_where_there_is_no_room() {
        assert_eq!(draw(&COLUMNS, &rows(), 30), ["QUEUE      OPEN", "orders        7", "payments    412"]);
        assert_eq!(cut("你好, world", 5), "你好…");
    }
}
