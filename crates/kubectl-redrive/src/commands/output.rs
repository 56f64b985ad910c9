//! Handles `-o`: text for people, or structured data for scripts.

use crate::api::{Object, object_json, qualified_name};
use crate::args::Output;
use crate::failure::Failure;
use crate::format::terminal::{Page, Stream};
use crate::format::text::{escape_json, needs_escape};
use serde_json::Value;

#[derive(Clone, Copy)]
pub struct Printer(pub Option<Output>);

impl Printer {
    pub fn is_wide(self) -> bool {
        self.0 == Some(Output::Wide)
    }

    pub fn is_text(self) -> bool {
        matches!(self.0, None | Some(Output::Wide))
    }

    /// Returns the stream for progress messages. With structured output, stdout carries only the data.
    pub fn stream(self) -> Stream {
        if self.is_text() { Stream::Out } else { Stream::Err }
    }

    /// Prints `page`, `data` or `names`, depending on the output format.
    pub fn print(self, page: &Page, data: &Value, names: impl IntoIterator<Item = String>) -> Result<(), Failure> {
        let text = match self.0 {
            None | Some(Output::Wide) => return Stream::Out.show(page),
            Some(Output::Name) => return Stream::Out.show(Page::new().verbatim(Vec::from_iter(names).join("\n"))),
            Some(Output::Json | Output::Jsonl | Output::Csv) => format!("{data:#}\n"),
            Some(Output::Yaml) => yaml(data)?,
        };
        Stream::Out.write(escape_json(&text).as_bytes())
    }

    pub fn print_object(self, page: &Page, object: &impl Object) -> Result<(), Failure> {
        self.print(page, &object_json(object), [qualified_name(object)])
    }
}

fn yaml(data: &Value) -> Result<String, Failure> {
    let text = serde_saphyr::to_string(data).map_err(|error| Failure::new(format!("Could not write YAML: {error}")))?;
    // YAML escapes work only inside double quotes. JSON quotes every string and is also valid YAML.
    Ok(if text.contains(needs_escape) { format!("{data:#}\n") } else { text })
}
