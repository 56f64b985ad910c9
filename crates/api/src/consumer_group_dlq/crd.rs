//! Adapts the parts of the ConsumerGroupDLQ schema that come from types it shares with
//! ShareGroupDLQ.

use super::ConsumerGroupDLQ;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{
    CustomResourceDefinition, JSON, JSONSchemaProps, ValidationRule,
};
use kube::CustomResourceExt;

const SHARE_GROUP_STATUS: [&str; 9] = [
    "groupConfigs",
    "retainedBy",
    "broker.shareVersion",
    "broker.topicNamePrefix",
    "broker.autoCreateTopics",
    "broker.groupsWithoutDLQ",
    "broker.groupsWithoutDLQCount",
    "topic.origin",
    "topic.configs",
];

const DESCRIPTIONS: [(&str, &str); 6] = [
    (
        "status.conditions",
        "The condition types are Supported, TopicReady, Ready, Replayable, Verified, Suspended, \
         Degraded, Reconciling and Stalled. With spec.payload, there is also SchemasReady.",
    ),
    ("status.broker", "The Kafka cluster."),
    (
        "spec.autoReplay.selection",
        "Filters that a message must all match. If omitted, every message matches.",
    ),
    (
        "spec.autoReplay.canary.initialStepSize",
        "Number of messages in the first step, capped at maxStepSize. Default: 1.",
    ),
    (
        "spec.autoReplay.canary.stepTimeoutSeconds",
        "Seconds to wait for a step to settle, counted from its last acknowledged send. The \
         default of 60 stands for at least twice the commit interval plus 30.",
    ),
    (
        "spec.autoReplay.selection.errorContains",
        "Text to find in the exception's class, message or stack trace, ignoring case.",
    ),
];

/// A failing message blocks the live traffic of its partition, and automatic replay tolerates
/// returns, so a run first tries a single one.
const AUTOMATIC_FIRST_STEP: i32 = 1;

pub(crate) fn definition() -> CustomResourceDefinition {
    let mut crd = ConsumerGroupDLQ::crd();
    let schemas = crd
        .spec
        .versions
        .iter_mut()
        .filter_map(|version| version.schema.as_mut()?.open_api_v3_schema.as_mut());
    schemas.for_each(adapt);
    crd
}

fn adapt(schema: &mut JSONSchemaProps) {
    for path in SHARE_GROUP_STATUS.map(|path| format!("status.{path}")) {
        if let Some((parent, name)) = path.rsplit_once('.')
            && let Some(fields) =
                field(schema, parent).and_then(|parent| parent.properties.as_mut())
        {
            fields.remove(name);
        }
    }
    for (path, description) in DESCRIPTIONS {
        if let Some(field) = field(schema, path) {
            field.description = Some(description.into());
        }
    }
    if let Some(JSON(canary)) =
        field(schema, "spec.autoReplay.canary").and_then(|canary| canary.default.as_mut())
    {
        canary["initialStepSize"] = AUTOMATIC_FIRST_STEP.into();
    }
    if let Some(size) = field(schema, "spec.autoReplay.canary.initialStepSize") {
        size.default = Some(JSON(AUTOMATIC_FIRST_STEP.into()));
    }
    for name in ["causes", "minDeliveries"] {
        if let Some(filter) = field(schema, &format!("spec.autoReplay.selection.{name}")) {
            let message = Some(format!(
                "applications do not record {name}; use errorContains"
            ));
            filter.description = Some("Not allowed for this kind.".into());
            filter.x_kubernetes_validations = Some(vec![ValidationRule {
                rule: "false".into(),
                message,
                ..Default::default()
            }]);
        }
    }
}

fn field<'s>(schema: &'s mut JSONSchemaProps, path: &str) -> Option<&'s mut JSONSchemaProps> {
    path.split('.').try_fold(schema, |parent, name| {
        parent.properties.as_mut()?.get_mut(name)
    })
}
