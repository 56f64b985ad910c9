//! Kubeconfigs with a credential plugin.

use super::user::{User, assert_contains};
use crate::support::Cluster;
use serde_json::{Value, json};

/// Returns a user whose kubeconfig `exec.json` runs the shell script `login.sh` to authenticate.
async fn user_with_plugin(namespace: &str) -> (User, Value) {
    Cluster::shared().await.create_namespace(namespace).await;
    let user = User::in_namespace(namespace).await;
    let mut config: Value = user
        .shell("kubectl config view --raw --minify -o json", 0)
        .await
        .parse()
        .expect("JSON");
    config["users"][0]["user"] = json!({"exec": {
        "apiVersion": "client.authentication.k8s.io/v1", "interactiveMode": "IfAvailable", "command": "sh",
        "args": ["login.sh", "--password=hunter2"], "env": [{"name": "CLIENT_SECRET", "value": "hunter2"}],
    }});
    user.write("exec.json", &config.to_string());
    (user, config)
}

#[tokio::test]
async fn failures_never_print_secrets() {
    let (user, _) = user_with_plugin("kr-exec-fails").await;
    let expired =
        r#"{"status": {"token": "hunter2", "expirationTimestamp": "2020-01-01T00:00:00Z"}}"#;
    let fails_on_renewal =
        format!("if [ -e ran ]; then echo $CLIENT_SECRET; exit 4; fi; touch ran; echo '{expired}'");
    for (script, expected) in [
        (
            "echo $CLIENT_SECRET; echo 'Your session has ended' >&2; exit 3",
            "Your session has ended Authentication failed: the credential plugin sh failed (exit \
             status: 3).",
        ),
        (
            r#"echo '{"status": {"token": "hunter2'"#,
            "did not print an ExecCredential",
        ),
        (
            &fails_on_renewal,
            "the credential plugin sh failed (exit status: 4).",
        ),
    ] {
        user.write("login.sh", script);
        for command in ["queues", "dashboard"] {
            let output = user
                .shell(
                    &format!("rm -f ran; kubectl redrive {command} --kubeconfig exec.json"),
                    1,
                )
                .await;
            assert_contains(&output, &[expected]);
            assert!(!output.contains("hunter2"), "{output}");
        }
    }
    user.write(
        "broken",
        "users:\n- name: a\n  user: {token: hunter2\n- name: b\n",
    );
    let output = user.run("--kubeconfig broken", 1).await;
    assert!(
        output.contains("Invalid kubeconfig") && !output.contains("hunter2"),
        "{output}"
    );
}

#[tokio::test]
async fn plugin_prompts_once_and_a_missing_one_is_named() {
    let (user, mut config) = user_with_plugin("kr-exec").await;
    user.shell(
        "kubectl create serviceaccount ana; kubectl create token ana >token",
        0,
    )
    .await;
    let expiry = jiff::Timestamp::now() + jiff::SignedDuration::from_mins(10);
    let print = format!(
        r#"printf '{{"status": {{"token": "%s", "expirationTimestamp": "{expiry:.0}"}}}}' "$(cat token)""#
    );
    user.write(
        "login.sh",
        &format!("echo run >>runs; printf 'Code: ' >&2; read code; {print}"),
    );
    let mut terminal = user.run_on_terminal("check --kubeconfig exec.json");
    terminal.wait_for("Code:").await;
    terminal.press("1234\n");
    assert_contains(
        &terminal.wait_for_exit(0).await,
        &["system:serviceaccount:kr-exec:ana"],
    );
    assert_eq!(user.shell("cat runs", 0).await, "run\n");

    config["users"][0]["user"]["exec"]["command"] = json!("corp-login");
    config["users"][0]["user"]["exec"]["installHint"] = json!("Get it from the wiki.");
    user.write("exec.json", &config.to_string());
    user.expect_output(
        "--kubeconfig exec.json",
        1,
        &["corp-login was not found. Get it from the wiki."],
    )
    .await;
}

#[tokio::test]
async fn request_timeout_ends_a_hanging_plugin() {
    let (user, _) = user_with_plugin("kr-exec-hangs").await;
    user.write("login.sh", "exec tail -f /dev/null");
    user.expect_output(
        "--kubeconfig exec.json --request-timeout 1s",
        1,
        &["did not finish within --request-timeout"],
    )
    .await;
}
