//! Generates the Markdown API reference from the schemas.

use super::crds;
use serde_json::{Value, json};

/// Returns the pages of all kinds as one text.
pub fn reference() -> String {
    let pages = reference_pages().into_iter().map(|(_, page)| page);
    Vec::from_iter(pages).join("\n")
}

/// Returns the name and the content of each file in `docs/reference/api`.
pub fn reference_pages() -> Vec<(String, String)> {
    let file = |crd: Value| {
        (
            format!("{}.md", escape(&crd["names"]["singular"])),
            page(&crd),
        )
    };
    crds().iter().map(|crd| file(json!(crd.spec))).collect()
}

fn page(crd: &Value) -> String {
    let schema = &crd["versions"][0]["schema"]["openAPIV3Schema"];
    format!(
        "# {}\n\n{}\n\nThe API version is `redrive.dev/v1alpha1`. `make crds` generates this page \
         from the Rust types.\n{}{}",
        escape(&crd["names"]["kind"]),
        escape(&schema["description"]),
        sections("spec", &schema["properties"]["spec"]),
        sections("status", &schema["properties"]["status"])
    )
}

/// Returns a table of the fields of `spec` or `status`, and a section for each that has fields
/// itself.
fn sections(part: &str, schema: &Value) -> String {
    const HEAD: &str = "| Field | Type | Meaning |\n|---|---|---|\n";
    let mut table = format!("\n## {part}\n\n{HEAD}");
    let mut sections = String::new();
    for (name, field) in fields(schema) {
        table += &row(part, schema, name);
        let nested = rows(&format!("{part}.{name}"), field);
        if !nested.is_empty() {
            sections += &format!("\n### {part}.{name}\n\n{HEAD}{nested}");
        }
    }
    table + &sections
}

fn rows(path: &str, schema: &Value) -> String {
    if let Some(items) = schema.get("items") {
        return rows(&format!("{path}[]"), items);
    }
    fields(schema)
        .map(|(name, field)| row(path, schema, name) + &rows(&format!("{path}.{name}"), field))
        .collect()
}

/// Leaves out the fields that a kind forbids.
fn fields(schema: &Value) -> impl Iterator<Item = (&String, &Value)> {
    let all = schema["properties"].as_object().into_iter().flatten();
    all.filter(|(_, field)| field["x-kubernetes-validations"][0]["rule"] != "false")
}

fn row(path: &str, parent: &Value, name: &str) -> String {
    let field = &parent["properties"][name];
    let is_required = parent["required"]
        .as_array()
        .is_some_and(|names| names.contains(&json!(name)));
    let required = if is_required { ", required" } else { "" };
    format!(
        "| `{path}.{name}` | {}{required} | {} |\n",
        type_name(field),
        escape(&field["description"])
    )
}

fn type_name(field: &Value) -> String {
    match (field["enum"].as_array(), field["type"].as_str()) {
        (Some(values), _) => values
            .iter()
            .map(|value| format!("`{}`", escape(value)))
            .collect::<Vec<_>>()
            .join(", "),
        (_, Some("array")) => format!("list of {}", type_name(&field["items"])),
        _ if field["format"] == "date-time" => "time".into(),
        (_, name) => name.unwrap_or("string").into(),
    }
}

/// Formats a JSON string for a Markdown table cell.
fn escape(value: &Value) -> String {
    let line = value.as_str().unwrap_or_default().replace('\n', " ");
    ['\\', '|', '*', '<'].iter().fold(line, |line, special| {
        line.replace(*special, &format!("\\{special}"))
    })
}
