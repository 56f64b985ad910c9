//! `-o`: a page for people, or data for scripts.

use crate::api::Object;
use crate::args::Output;
use crate::failure::Failure;
use crate::format::terminal::{Page, Stream};
use crate::format::text::steers;
use kube::ResourceExt;
use serde_json::{Value, json};

#[derive(Clone, Copy)]
pub struct Printer(pub Option<Output>);

impl Printer {
    pub fn is_wide(self) -> bool {
        self.0 == Some(Output::Wide)
    }

    pub fn is_text(self) -> bool {
        matches!(self.0, None | Some(Output::Wide))
    }

    /// Where words go that accompany a replay. Data has stdout to itself.
    pub fn stream(self) -> Stream {
        if self.is_text() { Stream::Out } else { Stream::Err }
    }

    /// Prints the one of the three that was asked for.
    pub fn print(self, page: &Page, data: &Value, names: impl IntoIterator<Item = String>) -> Result<(), Failure> {
        let text = match self.0 {
            None | Some(Output::Wide) => return Stream::Out.show(page),
            Some(Output::Name) => return Stream::Out.show(Page::new().verbatim(Vec::from_iter(names).join("\n"))),
            Some(Output::Json) => format!("{data:#}\n"),
            Some(Output::Yaml) => yaml(data)?,
        };
        Stream::Out.write(escaped(&text).as_bytes())
    }

    pub fn print_object(self, page: &Page, of: &impl Object) -> Result<(), Failure> {
        self.print(page, &object(of), [name(of)])
    }
}

/// As kubectl prints it.
pub fn object<K: Object>(object: &K) -> Value {
    let mut object = object.clone();
    object.meta_mut().managed_fields = None;
    json!(object)
}

pub fn name<K: Object>(object: &K) -> String {
    format!("{}.redrive.dev/{}", K::kind(&()).to_lowercase(), object.name_any())
}

fn yaml(data: &Value) -> Result<String, Failure> {
    let text = serde_saphyr::to_string(data).map_err(|error| Failure::new(format!("Could not write YAML: {error}")))?;
    // An escape counts only within double quotes. JSON has them everywhere, and is YAML too.
    Ok(if text.contains(needs_escape) { format!("{data:#}\n") } else { text })
}

fn needs_escape(c: char) -> bool {
    steers(c) && c != '\n'
}

/// JSON escapes only the first 32 control characters by itself.
fn escaped(json: &str) -> String {
    json.chars().fold(String::with_capacity(json.len()), |mut text, c| {
        match needs_escape(c) {
            true => text += &format!("\\u{:04x}", u32::from(c)),
            false => text.push(c),
        }
        text
    })
}
