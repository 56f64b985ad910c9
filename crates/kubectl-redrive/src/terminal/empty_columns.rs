//! Warns about `--columns` fields that no message has a value for. A mistyped field is null, which is easy to miss in a file.

use crate::terminal::{Page, Tone};
use redrive_api::dlq_query::{Content, Message};

/// For each column, whether it has had a value. It is empty until a message has been seen.
#[derive(Default)]
pub struct EmptyColumns(Vec<bool>);

impl EmptyColumns {
    pub fn observe(&mut self, message: &Message) {
        self.0.resize(message.columns.len(), false);
        for (has_value, cell) in self.0.iter_mut().zip(&message.columns) {
            *has_value |= cell.as_ref().and_then(Content::text).is_some_and(|json| json != "null");
        }
    }

    pub fn add_warnings(&self, page: &mut Page, columns: &[String]) {
        for (column, _) in columns.iter().zip(&self.0).filter(|(_, has_value)| !**has_value) {
            page.colored(
                Tone::Warning,
                format!("{column} is null or missing in all of these messages. Check its spelling."),
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::fixtures;
    use serde_json::json;

    #[test]
    fn only_a_column_without_any_value_is_reported() {
        let cell = |text: &str| json!({"size": text.len(), "text": text});
        let mut empty = EmptyColumns::default();
        for first in ["1", "null"] {
            empty.observe(&fixtures::message(json!({"columns": [cell(first), cell("null")]})).message);
        }
        let mut page = Page::new();
        empty.add_warnings(&mut page, &[".id".into(), ".cru".into()]);
        assert_eq!(page.plain(), ".cru is null or missing in all of these messages. Check its spelling.");
    }
}
