//! Applies objects like `kubectl apply --server-side` with strict validation, and checks the API
//! server's error messages.

use kube::{
    Api, Client, CustomResourceExt,
    api::{ApiResource, DynamicObject, Patch, PatchParams},
};
use serde_json::{Value, json};

/// The expected error message for an object that the API server accepts.
pub const ACCEPTED: &str = "";

/// Applies objects of one kind in one namespace.
pub struct Objects {
    api: Api<DynamicObject>,
    resource: ApiResource,
}

impl Objects {
    pub fn new<K: CustomResourceExt>(client: Client, namespace: &str) -> Self {
        let resource = K::api_resource();
        Self {
            api: Api::namespaced_with(client, namespace, &resource),
            resource,
        }
    }

    /// Returns the stored object, or the message that it was rejected with.
    pub async fn apply(&self, name: &str, spec: &Value) -> Result<Value, String> {
        self.send(
            name,
            json!({"spec": spec}),
            &PatchParams::apply("test").validation_strict(),
        )
        .await
    }

    /// Applies an object as a dry run.
    pub async fn dry_run(&self, name: &str, spec: &Value) -> Result<Value, String> {
        self.send(
            name,
            json!({"spec": spec}),
            &PatchParams::apply("test").validation_strict().dry_run(),
        )
        .await
    }

    async fn send(
        &self,
        name: &str,
        content: Value,
        params: &PatchParams,
    ) -> Result<Value, String> {
        let result = self
            .api
            .patch(name, params, &Patch::Apply(self.object(name, content)))
            .await;
        result.map(|object| json!(object)).map_err(error_message)
    }

    /// Applies the status as the operator does.
    pub async fn apply_status(&self, name: &str, status: &Value) -> Result<Value, String> {
        let params = PatchParams::apply("operator").validation_strict();
        let object = self.object(name, json!({"status": status}));
        let result = self
            .api
            .patch_status(name, &params, &Patch::Apply(object))
            .await;
        result.map(|object| json!(object)).map_err(error_message)
    }

    fn object(&self, name: &str, content: Value) -> Value {
        let skeleton = json!({
            "apiVersion": self.resource.api_version, "kind": self.resource.kind, "metadata": {"name": name},
        });
        merge_patch(&skeleton, content)
    }

    /// Dry-runs a new object per case: a description, a change to `valid`, and part of the expected
    /// error or `ACCEPTED`.
    pub async fn check_creates(&self, valid: &Value, cases: Vec<(&str, Value, &str)>) {
        let mut failures = Vec::new();
        for (description, change, expected) in cases {
            let result = self.dry_run("new", &merge_patch(valid, change)).await;
            failures.extend(describe_mismatch(description, result, expected));
        }
        assert!(failures.is_empty(), "{}", failures.join("\n"));
    }

    /// For each case, stores `valid` with the first change and then dry-runs the second change as
    /// an update.
    pub async fn check_updates(&self, valid: &Value, cases: Vec<(&str, Value, Value, &str)>) {
        let mut failures = Vec::new();
        for (index, (description, first, second, expected)) in cases.into_iter().enumerate() {
            let name = format!("row-{index}");
            let old = merge_patch(valid, first);
            if let Err(message) = self.apply(&name, &old).await {
                failures.push(format!(
                    "{description}: the first version was rejected: {message}"
                ));
                continue;
            }
            let result = self.dry_run(&name, &merge_patch(&old, second)).await;
            failures.extend(describe_mismatch(description, result, expected));
        }
        assert!(failures.is_empty(), "{}", failures.join("\n"));
    }
}

fn error_message(error: kube::Error) -> String {
    match error {
        kube::Error::Api(status) => status.message,
        other => other.to_string(),
    }
}

fn describe_mismatch(
    description: &str,
    result: Result<Value, String>,
    expected: &str,
) -> Option<String> {
    match result {
        Ok(_) if expected == ACCEPTED => None,
        Ok(_) => Some(format!(
            "{description}: accepted, expected a rejection with {expected:?}"
        )),
        Err(message) if expected != ACCEPTED && message.contains(expected) => None,
        Err(message) => Some(format!(
            "{description}: rejected with {message:?}, expected {expected:?}"
        )),
    }
}

/// Applies `change` to `base` as a JSON merge patch (RFC 7396), in which null removes a field.
pub fn merge_patch(base: &Value, change: Value) -> Value {
    let Value::Object(change) = change else {
        return change;
    };
    let mut merged = base.as_object().cloned().unwrap_or_default();
    for (name, value) in change {
        if value.is_null() {
            merged.remove(&name);
        } else {
            let old = merged.remove(&name).unwrap_or_default();
            merged.insert(name, merge_patch(&old, value));
        }
    }
    Value::Object(merged)
}
