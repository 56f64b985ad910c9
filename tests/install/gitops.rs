//! Argo CD and Flux: health checks and actions, evaluated with their own Lua runtime and kstatus,
//! and the effects of a sync.

mod health;
mod releases;
mod syncs;

use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::LazyLock;

fn argocd_dir() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("gitops/argocd")
}

fn yaml(text: &str) -> Value {
    serde_saphyr::from_str(text).expect("YAML")
}

fn text(value: &Value) -> &str {
    value.as_str().expect("a string")
}

/// The `argocd-cm` patch. The tests take the Lua scripts from it, because it is what users install.
static CONFIG: LazyLock<Value> = LazyLock::new(|| {
    let output = Command::new(argocd_dir().join("config.sh"))
        .output()
        .expect("run the command");
    assert!(output.status.success(), "{output:?}");
    yaml(&String::from_utf8_lossy(&output.stdout))
});

fn customization(section: &str, object: &Value) -> &'static str {
    text(
        &CONFIG["data"][format!(
            "resource.customizations.{section}.redrive.dev_{}",
            text(&object["kind"])
        )],
    )
}

/// Evaluates a Lua script on the object. Without a script, it returns the object's kstatus.
fn run_checker(script: Option<&str>, object: &Value) -> Value {
    let mut command = Command::new(crate::support::cache("gitops").join("checker"));
    command
        .args(script)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped());
    let mut child = command.spawn().expect("start the checker");
    serde_json::to_writer(child.stdin.take().expect("piped stdin"), object)
        .expect("write the object");
    serde_json::from_slice(
        &child
            .wait_with_output()
            .expect("wait for the checker")
            .stdout,
    )
    .expect("JSON")
}

fn health(object: &Value) -> Value {
    run_checker(Some(customization("health", object)), object)
}

/// Returns the object's health according to Argo CD and to Flux, in that order.
fn health_statuses(object: &Value) -> [Value; 2] {
    [health(object)["status"].take(), run_checker(None, object)]
}

fn offered_actions(object: &Value) -> Value {
    run_checker(
        Some(text(
            &yaml(customization("actions", object))["discovery.lua"],
        )),
        object,
    )
}

fn run_action(action: &str, object: &Value) -> Value {
    let actions = yaml(customization("actions", object));
    let definitions = actions["definitions"]
        .as_array()
        .expect("action definitions");
    let definition = definitions
        .iter()
        .find(|definition| definition["name"] == action)
        .expect("the action is defined");
    run_checker(Some(text(&definition["action.lua"])), object)
}

fn manifest(kind: &str, name: &str, spec: Value) -> Value {
    json!({"apiVersion": "redrive.dev/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": spec})
}
