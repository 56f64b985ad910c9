//! Generates the Markdown API reference from the schemas.

use super::crds;
use serde_json::{Value, json};

/// Returns the content of `docs/reference/api.md`.
pub fn reference() -> String {
    let mut page = String::from(
        "# API reference\n\nAll kinds belong to `redrive.dev/v1alpha1`. `make crds` generates \
         this page from the Rust types.\n",
    );
    for crd in crds() {
        page += &kind_section(&json!(crd.spec));
    }
    page
}

fn kind_section(crd: &Value) -> String {
    let schema = &crd["versions"][0]["schema"]["openAPIV3Schema"];
    let table = |part| {
        format!(
            "\n| field | type | meaning |\n|---|---|---|\n{}",
            rows(part, &schema["properties"][part])
        )
    };
    format!(
        "\n## {}\n\n{}\n{}{}",
        escape(&crd["names"]["kind"]),
        escape(&schema["description"]),
        table("spec"),
        table("status")
    )
}

fn rows(path: &str, schema: &Value) -> String {
    if let Some(items) = schema.get("items") {
        return rows(&format!("{path}[]"), items);
    }
    let mut table = String::new();
    for (name, field) in schema["properties"].as_object().into_iter().flatten() {
        let is_forbidden = field["x-kubernetes-validations"][0]["rule"] == "false";
        if is_forbidden {
            continue;
        }
        let is_required = schema["required"]
            .as_array()
            .is_some_and(|names| names.contains(&json!(name)));
        let required = if is_required { ", required" } else { "" };
        let path = format!("{path}.{name}");
        table += &format!(
            "| `{path}` | {}{required} | {} |\n",
            type_name(field),
            escape(&field["description"])
        );
        table += &rows(&path, field);
    }
    table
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
