//! Schemas shared by several fields, and transforms that adapt generated schemas to Kubernetes.
//!
//! These types are never instantiated. A field refers to one with `schemars(with = ...)` to get its
//! bounds, pattern and rules.

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema, transform::transform_subschemas};
use serde_json::{Map, Value};
use std::borrow::Cow;

pub const GROUP_ID_RULE: &str = r"!self.matches(r'^ | $|[\p{C}\x{2018}-\x{201F}]|[^\P{Z} ]')";
pub const GROUP_ID_MESSAGE: &str = "groupId contains a leading or trailing space, an invisible \
                                    character or a curly quote; retype the consumers' group.id";

macro_rules! schemas {
    ($($(#[doc = $doc:literal])* $name:ident = $schema:tt;)*) => {$(
        $(#[doc = $doc])*
        pub enum $name {}

        impl JsonSchema for $name {
            fn inline_schema() -> bool {
                true
            }

            fn schema_name() -> Cow<'static, str> {
                stringify!($name).into()
            }

            fn json_schema(_: &mut SchemaGenerator) -> Schema {
                json_schema!($schema)
            }
        }
    )*};
}

schemas! {
    /// The type of a preview problem that a user may override.
    AllowedProblem = {
        "type": "string",
        "maxLength": 64,
        "enum": Vec::from_iter(crate::ProblemKind::allowable().map(crate::ProblemKind::name)),
    };

    /// A point in time, as `metav1.Time`.
    DateTime = {"type": "string", "format": "date-time"};

    /// `metav1.Condition`, with the bounds of the Kubernetes API conventions.
    StatusCondition = {
        "type": "object",
        "required": ["type", "status", "reason", "message", "lastTransitionTime"],
        "properties": {
            "type": {"type": "string", "maxLength": 316, "description": "Type of the condition, in CamelCase."},
            "status": {"type": "string", "enum": ["True", "False", "Unknown"], "description": "True, False or Unknown."},
            "reason": {"type": "string", "minLength": 1, "maxLength": 1024, "description": "Machine-readable reason for the status, in CamelCase."},
            "message": {"type": "string", "maxLength": 32768, "description": "Human-readable explanation, with a remedy if one is needed."},
            "observedGeneration": {"type": "integer", "format": "int64", "minimum": 0, "description": "The metadata.generation that this condition describes."},
            "lastTransitionTime": {"type": "string", "format": "date-time", "description": "When the status last changed."},
        },
    };

    /// The name of another object in the same namespace.
    ResourceName = {
        "type": "string", "minLength": 1, "maxLength": 253,
        "pattern": "^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$",
    };

    /// A key of a Secret's or ConfigMap's data.
    SecretKey = {"type": "string", "minLength": 1, "maxLength": 253, "pattern": "^[-._a-zA-Z0-9]+$"};

    /// The name of a topic that clients may write to: valid in Kafka, and not an internal topic.
    TopicName = {
        "type": "string", "minLength": 1, "maxLength": 249,
        "x-kubernetes-validations": [
            {"rule": "self.matches('^[a-zA-Z0-9._-]*$') && !(self in ['.', '..'])",
             "message": "not a legal Kafka topic name: use letters, digits, '.', '_' and '-'"},
            {"rule": "!self.startsWith('__')", "message": "names that start with __ are reserved for Kafka's internal topics"},
        ],
    };

    /// A group ID. Kafka allows any string, but the default topic name is derived from it, so it
    /// has the same length limit.
    GroupId = {"type": "string", "minLength": 1, "maxLength": 249};

    /// The name of a record header.
    HeaderName = {"type": "string", "minLength": 1, "maxLength": 256};

    /// The path of a field in a JSON object. As in `Ranges`, the pattern starts with a hint.
    FieldPath = {"type": "string", "minLength": 2, "maxLength": 256, "pattern": r"^(write a path like .error.message){0}(\.[^.\[\]]+)+$"};

    /// The path of a mask. As in `Ranges`, the pattern starts with a hint.
    MaskPath = {
        "type": "string", "minLength": 1, "maxLength": 256,
        "pattern": r#"^(write a path like .card.pan, without an index or a wildcard){0}(\.|\$key|\$headers|(\$key|\$headers|\.\[\]|\.\["[^"]+"\]|\.[^.\[\]"|*\s]+)(\.?\[\]|\.?\["[^"]+"\]|\.[^.\[\]"|*\s]+)*)$"#,
    };

    /// The name of a masked field. A path or a pattern in its place would match nothing.
    MaskField = {
        "type": "string", "minLength": 1, "maxLength": 256,
        "pattern": r"^(write one name like email, or use path){0}[^.$*,\[\]\s]([^.*,\[\]]*[^.*,\[\]\s])?$",
    };

    /// A header name or prefix. A bare wildcard would remove all of a message's own headers.
    HeaderPattern = {"type": "string", "minLength": 1, "maxLength": 256, "pattern": r"^(write a name or a prefix like dlq-){0}[^*]+\*?$"};

    /// Inclusive offset ranges. A CEL rule over 1000 strings of 64 KiB would exceed the cost
    /// budget, so this uses a pattern. The API server prints the pattern in its error, so the
    /// pattern starts with a hint that is matched zero times.
    Ranges = {
        "x-kubernetes-int-or-string": true, "minLength": 1, "maxLength": 65536, "minimum": 0,
        "pattern": r"^(write offsets like 0-99,120){0}(\s*[0-9]{1,19}\s*(-\s*[0-9]{1,19}\s*)?(,\s*|$))+$",
    };

    /// A count or a percentage. As in `Ranges`, the pattern starts with a hint.
    Tolerance = {
        "x-kubernetes-int-or-string": true, "minimum": 0, "maximum": 1000000000, "maxLength": 16,
        "pattern": r"^(write a count like 20 or a percentage like 5%){0}([0-9]{1,9}|(100|[0-9]{1,2}(\.[0-9]{1,2})?) ?%)$",
    };

    /// A duration in whole seconds. As in `Ranges`, the pattern starts with a hint.
    Duration = {
        "type": "string", "minLength": 1, "maxLength": 20,
        "pattern": r"^(write a duration like 30s, 5m or 1h30m){0}([0-9]{1,4}h)?([0-9]{1,5}m)?([0-9]{1,6}s)?$",
    };

    /// A timestamp entered by a user. CEL rules do not run on a malformed value, so the pattern
    /// carries the hint.
    TypedTime = {
        "type": "string", "format": "date-time",
        "pattern": r"^(write a time with its zone like 2026-12-24T19:00:00Z){0}[-0-9]{10}[Tt][:0-9]{8}([.,][0-9]{1,9})?([Zz]|[-+][:0-9]{5})$",
    };

    /// A string that may look like a number. The schema accepts numbers only so that the rule can
    /// reject them with a hint.
    Text = {
        "x-kubernetes-int-or-string": true, "maxLength": 1024,
        "x-kubernetes-validations": [
            // The rule avoids ==, whose cost Kubernetes 1.30 estimates from the longest possible
            // string.
            {"rule": "type(self) in [string]", "message": "must be a string; put it in quotes, or YAML reads it as a number and 007 becomes 7"},
        ],
    };

    /// A preview token: a format version and a hash.
    PreviewToken = {
        "type": "string", "minLength": 1, "maxLength": 80,
        "x-kubernetes-validations": [
            {"rule": "self.matches('^pv1-[0-9a-f]{16,64}$')",
             "message": "not a preview token: copy status.preview.token of a DLQReplay, which is pv1- followed by 16 to 64 hexadecimal digits"},
        ],
    };
}

/// Adapts a schema to Kubernetes: removes `null`, bounds every number, and unwraps the lines of
/// descriptions.
pub fn for_kubernetes(schema: &mut Schema) {
    transform_subschemas(&mut for_kubernetes, schema);
    let Some(keywords) = schema.as_object_mut() else {
        return;
    };
    forbid_null(keywords);
    bound_number(keywords);
    join_lines(keywords);
    describe(keywords);
}

/// Declares common misspellings of `previewToken` in order to reject them. `kubectl patch` drops an
/// unknown field with only a warning, and a replay that lost its token that way could send messages
/// that the user never previewed.
pub fn refuse_mistyped_token(schema: &mut Schema) {
    // kube also runs this transform on the schema of each field that has a rule.
    let fields = schema.get_mut("properties").and_then(Value::as_object_mut);
    let Some(fields) = fields.filter(|fields| fields.contains_key("previewToken")) else {
        return;
    };
    for name in [
        "previewtoken",
        "PreviewToken",
        "Previewtoken",
        "preview_token",
        "preview-token",
        "token",
    ] {
        let forbidden = serde_json::json!({
            "type": "string", "maxLength": 80, "description": "Not allowed. Use previewToken.",
            "x-kubernetes-validations": [{"rule": "false", "message": "misspelled field, so nothing is sent; write previewToken"}],
        });
        fields.insert(name.into(), forbidden);
    }
}

/// Tidies descriptions for `kubectl explain`, which omits defaults and appends the item description
/// to that of a list.
fn describe(keywords: &mut Map<String, Value>) {
    if let Some(Value::Object(items)) = keywords.get_mut("items") {
        items.remove("description");
    }
    let default = match keywords.get("default") {
        Some(Value::String(text)) => text.clone(),
        Some(value @ (Value::Number(_) | Value::Bool(_))) => value.to_string(),
        _ => return,
    };
    if let Some(Value::String(description)) = keywords.get_mut("description")
        && !description.contains("Default: ")
    {
        *description += &format!(" Default: {default}.");
    }
}

/// Applies [`for_kubernetes`] to a status and marks its objects as atomic. The operator always
/// writes each object whole, and tracking ownership per field would account for a third of the API
/// server's cost per write.
pub fn for_status(schema: &mut Schema) {
    for_kubernetes(schema);
    let parts = schema.get_mut("properties").and_then(Value::as_object_mut);
    for part in parts.into_iter().flat_map(Map::values_mut) {
        let object = if part["type"] == "array" {
            &mut part["items"]
        } else {
            part
        };
        if object["type"] == "object" {
            object["x-kubernetes-map-type"] = "atomic".into();
        }
    }
}

/// Removes `null` from a schema. Kubernetes omits unset optional fields and drops a `null` that is
/// sent for one.
fn forbid_null(keywords: &mut Map<String, Value>) {
    if let Some(Value::Array(values)) = keywords.get_mut("enum") {
        values.retain(|value| !value.is_null());
    }
    if let Some(Value::Array(types)) = keywords.get_mut("type") {
        types.retain(|name| name != "null");
        if let [only] = types.as_slice() {
            let only = only.clone();
            keywords.insert("type".into(), only);
        }
    }
    if let Some(Value::Array(choices)) = keywords.get("anyOf")
        && let [Value::Object(value), null] = choices.as_slice()
        && null.get("type").is_some_and(|name| name == "null")
    {
        let value = value.clone();
        keywords.remove("anyOf");
        for (keyword, setting) in value {
            keywords.entry(keyword).or_insert(setting);
        }
    }
}

/// Gives every integer a maximum. For int64 it is 2^53 - 1, the largest integer that every JSON
/// parser represents exactly.
fn bound_number(keywords: &mut Map<String, Value>) {
    let maximum = match keywords.get("format").and_then(Value::as_str) {
        Some("int32") => i64::from(i32::MAX),
        Some("int64") => (1 << 53) - 1,
        _ => return,
    };
    keywords.entry("maximum").or_insert(maximum.into());
}

/// Unwraps lines, because `kubectl explain` wraps them itself. Blank lines still separate
/// paragraphs.
fn join_lines(keywords: &mut Map<String, Value>) {
    if let Some(Value::String(description)) = keywords.get_mut("description") {
        let paragraphs: Vec<String> = description
            .split("\n\n")
            .map(|paragraph| paragraph.replace('\n', " "))
            .collect();
        *description = paragraphs.join("\n\n");
    }
}
