//! Generates the CustomResourceDefinitions and their YAML files.

use super::{DLQQuery, DLQReplay, ShareGroupDLQ, consumer_group_dlq};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{
    CustomResourceDefinition, JSONSchemaProps, JSONSchemaPropsOrArray,
};
use kube::CustomResourceExt;
use serde_json::Value;

#[derive(Debug, thiserror::Error)]
pub enum PrintCrdError {
    #[error("the CustomResourceDefinition cannot be written as JSON: {0}")]
    WriteJson(#[from] serde_json::Error),
    #[error("the CustomResourceDefinition cannot be written as YAML: {0}")]
    WriteYaml(#[from] serde_saphyr::ser::Error),
}

/// Deleting a CustomResourceDefinition deletes all its objects, so these annotations stop Argo CD,
/// Helm and Flux from pruning it.
const NO_PRUNE_ANNOTATIONS: [(&str, &str); 3] = [
    ("argocd.argoproj.io/sync-options", "Prune=false"),
    ("helm.sh/resource-policy", "keep"),
    ("kustomize.toolkit.fluxcd.io/prune", "disabled"),
];

/// All CustomResourceDefinitions.
pub fn crds() -> Vec<CustomResourceDefinition> {
    let all = [
        forbid_null(ShareGroupDLQ::crd()),
        DLQReplay::reject_nulls(forbid_null(DLQReplay::crd())),
        forbid_null(DLQQuery::crd()),
        forbid_null(consumer_group_dlq::crd::definition()),
    ];
    all.map(prevent_pruning).into()
}

fn prevent_pruning(mut crd: CustomResourceDefinition) -> CustomResourceDefinition {
    crd.metadata.annotations = Some(
        NO_PRUNE_ANNOTATIONS
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .into(),
    );
    crd
}

/// kube marks the status and optional int-or-string fields as nullable. A `null` status would
/// prevent its default from applying.
fn forbid_null(mut crd: CustomResourceDefinition) -> CustomResourceDefinition {
    let schemas = crd
        .spec
        .versions
        .iter_mut()
        .filter_map(|version| version.schema.as_mut()?.open_api_v3_schema.as_mut());
    for (name, field) in schemas.flat_map(|schema| schema.properties.iter_mut().flatten()) {
        forbid_null_int_or_string(field);
        if name == "status" {
            field.nullable = None;
        }
    }
    crd
}

/// All CustomResourceDefinitions in one YAML stream, for `kubectl apply -f -`.
pub fn crds_yaml() -> Result<String, PrintCrdError> {
    let files = crd_files()?;
    Ok(files
        .into_iter()
        .map(|(_, yaml)| format!("---\n{yaml}"))
        .collect())
}

/// Returns the name and content of each file in `crds/`.
pub fn crd_files() -> Result<Vec<(String, String)>, PrintCrdError> {
    crds()
        .iter()
        .map(|crd| Ok((format!("{}.yaml", crd.spec.names.plural), yaml(crd)?)))
        .collect()
}

fn forbid_null_int_or_string(field: &mut JSONSchemaProps) {
    if field.x_kubernetes_int_or_string == Some(true) {
        field.nullable = None;
    }
    field
        .properties
        .iter_mut()
        .flatten()
        .for_each(|(_, inner)| forbid_null_int_or_string(inner));
    if let Some(JSONSchemaPropsOrArray::Schema(item)) = &mut field.items {
        forbid_null_int_or_string(item);
    }
}

fn yaml(crd: &CustomResourceDefinition) -> Result<String, PrintCrdError> {
    let mut json = serde_json::to_value(crd)?;
    floats_to_integers(&mut json);
    Ok(serde_saphyr::to_string(&json)?)
}

/// The CustomResourceDefinition type stores bounds as floats, which users would otherwise see as
/// `minimum: 1.0`.
fn floats_to_integers(json: &mut Value) {
    match json {
        Value::Number(number) => {
            if let Some(float) = number
                .as_f64()
                .filter(|float| number.is_f64() && float.fract() == 0.0)
            {
                *number = (float as i64).into();
            }
        }
        Value::Array(values) => values.iter_mut().for_each(floats_to_integers),
        Value::Object(members) => members.values_mut().for_each(floats_to_integers),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::{crd_files, crds};
    use serde_json::{Value, json};
    use std::{fs, path::Path};

    /// Users and the chart install `crds/`, so it must match the types.
    #[test]
    fn committed_crds_are_up_to_date() {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../crds");
        for (name, yaml) in crd_files().expect("all resources can be written as YAML") {
            let committed =
                fs::read_to_string(folder.join(&name)).expect("crds/ has a file for each resource");
            assert!(
                committed == yaml,
                "crds/{name} differs from crates/api; regenerate it: redrive crds --write crds"
            );
        }
    }

    /// Lists how a field breaks the conventions: it must have bounds, a merge strategy and a
    /// description, and not be nullable.
    fn violations(path: &str, field: &Value) -> Vec<String> {
        let required: &[&str] = match field["type"].as_str() {
            Some("integer") => &["minimum", "maximum", "format"],
            Some("array") => &["minItems", "maxItems", "x-kubernetes-list-type"],
            Some("string") if field["enum"].is_array() || field["format"] == "date-time" => &[],
            Some("string") => &["maxLength"],
            Some("object") if field["additionalProperties"].is_object() => {
                &["minProperties", "maxProperties"]
            }
            Some("object" | "boolean") => &[],
            None if field["x-kubernetes-int-or-string"] == true => &["maxLength"],
            other => return vec![format!("{path}: type {other:?}")],
        };
        let mut own: Vec<_> = required
            .iter()
            .filter(|keyword| field.get(keyword).is_none())
            .map(|keyword| format!("{path}: no {keyword}"))
            .collect();

        // Server-side apply turns an emptied map of configs into null.
        let is_configs = field["x-kubernetes-preserve-unknown-fields"] == true;
        // A replay keeps nulls in order to reject them.
        if field.get("nullable").is_some() && !is_configs && !path.starts_with("DLQReplay.spec.") {
            own.push(format!("{path}: nullable"));
        }

        let fields = [
            ("[]", &field["items"]),
            ("{}", &field["additionalProperties"]),
        ];
        let fields = fields.into_iter().filter(|(_, field)| field.is_object());
        let properties = field["properties"].as_object().into_iter().flatten();
        let undescribed = properties
            .clone()
            .filter(|(_, property)| property["description"].as_str().is_none_or(str::is_empty));
        own.into_iter()
            .chain(undescribed.map(|(name, _)| format!("{path}.{name}: no description")))
            .chain(fields.flat_map(|(name, field)| violations(&format!("{path}{name}"), field)))
            .chain(
                properties
                    .clone()
                    .flat_map(|(name, property)| violations(&format!("{path}.{name}"), property)),
            )
            .collect()
    }

    #[test]
    fn every_field_follows_schema_conventions() {
        for crd in crds() {
            let schema = json!(crd)["spec"]["versions"][0]["schema"]["openAPIV3Schema"].take();
            assert_eq!(
                violations(&crd.spec.names.kind, &schema),
                Vec::<String>::new()
            );
        }
    }
}
