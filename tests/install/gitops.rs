//! What Argo CD and Flux make of the objects, by their own Lua and kstatus, and what their syncs do.

mod health;
mod syncs;

use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::LazyLock;

fn argocd() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("gitops/argocd")
}

fn yaml(text: &str) -> Value {
    serde_saphyr::from_str(text).expect("YAML")
}

fn text(value: &Value) -> &str {
    value.as_str().expect("a text")
}

/// The scripts are taken from what users install.
static CONFIG: LazyLock<Value> = LazyLock::new(|| {
    let output = Command::new(argocd().join("config.sh")).output().expect("it runs");
    assert!(output.status.success(), "{output:?}");
    yaml(&String::from_utf8_lossy(&output.stdout))
});

fn customization(what: &str, object: &Value) -> &'static str {
    text(&CONFIG["data"][format!("resource.customizations.{what}.redrive.dev_{}", text(&object["kind"]))])
}

/// What the script returns, or without one what kstatus says.
fn judge(script: Option<&str>, object: &Value) -> Value {
    let mut command = Command::new(crate::support::cache("gitops").join("checker"));
    let mut child = command.args(script).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it runs");
    serde_json::to_writer(child.stdin.take().expect("it is piped"), object).expect("it reads");
    serde_json::from_slice(&child.wait_with_output().expect("it ends").stdout).expect("a result")
}

fn health(object: &Value) -> Value {
    judge(Some(customization("health", object)), object)
}

/// Those of Argo CD and Flux.
fn verdicts(object: &Value) -> [Value; 2] {
    [health(object)["status"].take(), judge(None, object)]
}

fn offered(object: &Value) -> Value {
    judge(Some(text(&yaml(customization("actions", object))["discovery.lua"])), object)
}

fn act(action: &str, object: &Value) -> Value {
    let actions = yaml(customization("actions", object));
    let named = actions["definitions"].as_array().into_iter().flatten().find(|one| one["name"] == action);
    judge(Some(text(&named.expect("such an action")["action.lua"])), object)
}

fn manifest(kind: &str, name: &str, spec: Value) -> Value {
    json!({"apiVersion": "redrive.dev/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": spec})
}
