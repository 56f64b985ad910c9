//! The API reference, as Markdown made from the schemas.

use super::crds;
use serde_json::{Value, json};

/// The content of `docs/reference/api.md`.
pub fn reference() -> String {
    let head =
        "# API reference\n\nAll kinds are of `redrive.dev/v1alpha1`. `make crds` writes this page from the types.\n";
    crds().iter().fold(head.to_owned(), |page, crd| page + &kind(&json!(crd.spec)))
}

fn kind(crd: &Value) -> String {
    let schema = &crd["versions"][0]["schema"]["openAPIV3Schema"];
    let table =
        |part| format!("\n| field | type | meaning |\n|---|---|---|\n{}", rows(part, &schema["properties"][part]));
    format!(
        "\n## {}\n\n{}\n{}{}",
        text(&crd["names"]["kind"]),
        text(&schema["description"]),
        table("spec"),
        table("status")
    )
}

fn rows(path: &str, schema: &Value) -> String {
    if let Some(items) = schema.get("items") {
        return rows(&format!("{path}[]"), items);
    }
    let fields = schema["properties"].as_object().into_iter().flatten();
    let usable = fields.filter(|(_, field)| field["x-kubernetes-validations"][0]["rule"] != "false");
    let row = |(name, field): (&String, &Value)| {
        let is_required = schema["required"].as_array().is_some_and(|names| names.contains(&json!(name)));
        let (path, required) = (format!("{path}.{name}"), if is_required { ", required" } else { "" });
        format!("| `{path}` | {}{required} | {} |\n", type_of(field), text(&field["description"])) + &rows(&path, field)
    };
    usable.map(row).collect()
}

fn type_of(field: &Value) -> String {
    match (field["enum"].as_array(), field["type"].as_str()) {
        (Some(values), _) => values.iter().map(|value| format!("`{}`", text(value))).collect::<Vec<_>>().join(", "),
        (_, Some("array")) => format!("list of {}", type_of(&field["items"])),
        _ if field["format"] == "date-time" => "time".into(),
        (_, name) => name.unwrap_or("string").into(),
    }
}

fn text(value: &Value) -> String {
    let line = value.as_str().unwrap_or_default().replace('\n', " ");
    ['\\', '|', '*', '<'].iter().fold(line, |line, sign| line.replace(*sign, &format!("\\{sign}")))
}
