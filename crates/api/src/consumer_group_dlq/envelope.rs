//! Describes a dead letter whose value is a JSON object that wraps the message.

use crate::schema;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The fields of a JSON envelope, each as a path such as .error.message.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq, Hash)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("has(self.partition) == has(self.offset)")
    .message("set partition and offset together, or neither"))]
pub struct Envelope {
    /// The source topic.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::FieldPath>")]
    pub topic: Option<String>,

    /// The source partition, as a number or a string of digits.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::FieldPath>")]
    pub partition: Option<String>,

    /// The source offset, as a number or a string of digits.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::FieldPath>")]
    pub offset: Option<String>,

    /// The ID of the group that failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::FieldPath>")]
    pub owner: Option<String>,

    /// The message's key. Defaults to the dead letter's own key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<EnvelopeField>,

    /// The message's value. Without it, a message can be replayed only while its original exists.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<EnvelopeField>,

    /// An object with the message's headers, whose values are strings.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::FieldPath>")]
    pub headers: Option<String>,

    /// The exception's class name. It appears in statuses, so it must not hold payload data.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::FieldPath>")]
    pub error_class: Option<String>,

    /// The exception's message.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::FieldPath>")]
    pub error_message: Option<String>,

    /// The stack trace.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::FieldPath>")]
    pub error_trace: Option<String>,
}

/// A field that holds a key or a value.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq, Hash)]
pub struct EnvelopeField {
    /// Path of the field.
    #[schemars(with = "schema::FieldPath")]
    pub path: String,

    /// String means text, and Base64 encoded bytes. Inline means the field's own JSON. Surrounding
    /// means that the application added this top-level field to the message, so that the message is
    /// the rest of the object.
    #[serde(default)]
    pub encoding: FieldEncoding,
}

#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum FieldEncoding {
    #[default]
    String,
    Base64,
    Inline,
    Surrounding,
}
