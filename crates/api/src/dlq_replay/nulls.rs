//! Keeps a DLQReplay from running if a template has left one of its fields null.
//!
//! Say that `keys: {{ .Values.keys }}` renders as `keys:`. Kubernetes would drop the field, and the
//! replay would select every message. The schema therefore keeps such nulls, so that a rule can
//! reject them. Client-side apply drops them even earlier, and only its annotation shows them.

use super::{Action, DLQReplay};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{
    CustomResourceDefinition, JSONSchemaProps, ValidationRule,
};
use kube::ResourceExt;
use serde_json::Value;

const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";
const TOKEN: &str = "previewToken";
/// The fields that say which messages are sent, with what content and where. No other field's
/// default widens or redirects a replay.
const GUARDED: [&str; 5] = ["dlqRef", TOKEN, "selection", "target", "edit"];

impl DLQReplay {
    /// Adds the rules that reject nulls to this kind's CustomResourceDefinition.
    pub(crate) fn reject_nulls(mut crd: CustomResourceDefinition) -> CustomResourceDefinition {
        let specs = crd.spec.versions.iter_mut().filter_map(|version| {
            let root = version.schema.as_mut()?.open_api_v3_schema.as_mut()?;
            root.properties.as_mut()?.get_mut("spec")
        });
        for spec in specs {
            let subject = "previewToken, selection, target or edit";
            reject_null_fields(spec, subject, |name| GUARDED.contains(&name));
        }
        crd
    }

    /// Returns the paths of the nulls that client-side apply has dropped from the manifest.
    pub fn dropped_nulls(&self) -> Vec<String> {
        let applied = self.annotations().get(LAST_APPLIED);
        let Some(Ok(manifest)) = applied.map(|json| serde_json::from_str::<Value>(json)) else {
            return Vec::new();
        };
        // A preview has no token yet, and may get one by a patch, which leaves the annotation alone.
        let lacks_token = self.spec.action != Action::Preview && self.spec.preview_token.is_none();

        let mut paths = Vec::new();
        for name in GUARDED {
            if let Some(value) = manifest["spec"].get(name)
                && (name != TOKEN || lacks_token)
            {
                paths.extend(null_paths(format!("spec.{name}"), value));
            }
        }
        paths
    }
}

/// Makes the API server reject a null in the `is_guarded` fields of an object, at any depth. Lists
/// need no rule, because their items have only required fields.
fn reject_null_fields(object: &mut JSONSchemaProps, subject: &str, is_guarded: fn(&str) -> bool) {
    let Some(fields) = &mut object.properties else {
        return;
    };
    for (name, field) in fields.iter_mut().filter(|(name, _)| is_guarded(name)) {
        if !object.required.iter().flatten().any(|it| it == name) {
            field.nullable = Some(true);
        }
        reject_null_fields(field, "one of its fields", |_| true);
    }

    // To CEL a null field is absent, except that it counts toward the size of its object. A loop
    // that could name the field would exceed the cost budget.
    let has = |name: &String| format!("has(self.{})", name.replace('-', "__dash__"));
    let present = Vec::from_iter(fields.keys().map(has)).join(", ");
    let rules = object.x_kubernetes_validations.get_or_insert_default();
    rules.push(ValidationRule {
        rule: format!("size(dyn(self)) == size([{present}].filter(isSet, isSet))"),
        message: Some(format!(
            "{subject} is null, as when a template leaves it empty; give it a value or leave it out"
        )),
        ..ValidationRule::default()
    });
}

fn null_paths(path: String, value: &Value) -> Vec<String> {
    match value {
        Value::Null => vec![path],
        Value::Object(fields) => fields
            .iter()
            .flat_map(|(name, field)| null_paths(format!("{path}.{name}"), field))
            .collect(),
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn dropped(mut stored: Value, applied: Value) -> Vec<String> {
        stored["dlqRef"] = json!({"name": "orders"});
        let mut replay = DLQReplay::new("a", serde_json::from_value(stored).expect("a spec"));
        let manifest = json!({"spec": applied}).to_string();
        replay
            .annotations_mut()
            .insert(LAST_APPLIED.into(), manifest);
        replay.dropped_nulls()
    }

    #[test]
    fn only_nulls_that_widen_or_redirect_count() {
        let applied = json!({
            "reason": null, "allowOtherReaders": null, "edit": null, "target": {"topic": null},
            "selection": {"limit": 1, "deadLettered": {"from": null}},
        });
        assert_eq!(
            dropped(json!({}), applied),
            [
                "spec.selection.deadLettered.from",
                "spec.target.topic",
                "spec.edit"
            ]
        );
    }

    #[test]
    fn null_token_counts_only_if_the_replay_would_run_without_one() {
        let dropped = |stored| dropped(stored, json!({"previewToken": null}));
        assert_eq!(dropped(json!({"action": "Dismiss"})), ["spec.previewToken"]);
        assert_eq!(dropped(json!({})), [""; 0]);
        assert_eq!(
            dropped(json!({"action": "Replay", "previewToken": "pv1-0"})),
            [""; 0]
        );
    }
}
