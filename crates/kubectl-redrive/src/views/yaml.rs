//! Writes YAML that is safe to print on a terminal.

use super::text::{escape_json, needs_escape};
use crate::failure::Failure;
use serde_json::Value;

pub fn document(data: &Value) -> Result<String, Failure> {
    let text = serde_saphyr::to_string(data).map_err(|error| Failure::new(format!("Could not write YAML: {error}")))?;
    // YAML escapes work only inside double quotes. JSON quotes every string and is also valid YAML.
    Ok(if text.contains(needs_escape) { escape_json(&format!("{data:#}\n")) } else { text })
}

pub fn documents<'a>(all: impl IntoIterator<Item = &'a Value>) -> Result<String, Failure> {
    Ok(all.into_iter().map(document).collect::<Result<Vec<_>, _>>()?.join("---\n"))
}
