//! Logins that would be sent without TLS.

use super::*;
use crate::plugin::user::User;
use crate::queue::KafkaAdmin;

const REFUSED: &str = "CredentialsInClearText";

fn plain(servers: &str) -> Value {
    json!({"bootstrapServers": servers, "sasl": {"mechanism": "PLAIN", "secret": {"name": "user"}}})
}

#[tokio::test]
async fn login_is_not_sent_unless_the_spec_allows_it() {
    let name = "connections-refused";
    let world = World::begin(name).await;
    let tokens = world.token_server().await;
    let address = world.secured.address("PLAIN");
    let mut empty = plain(&address);
    empty["tls"] = Value::Null;
    let mut token = world.token(&tokens, "/token");
    token["sasl"]["allowPlaintext"] = json!(false);
    let prefixed = plain(&format!("SASL_SSL://{address}"));
    let user = User::in_namespace(name).await;
    for (queue, kafka) in [("empty", empty), ("prefixed", prefixed), ("token", token)] {
        let spec = json!({"kafka": kafka, "groupId": format!("{name}-{queue}"), "topic": {"create": "Always"}});
        let object = json!({"apiVersion": "redrive.dev/v1alpha1", "kind": "ShareGroupDLQ", "metadata": {"name": queue}, "spec": spec});
        user.write("queue.json", &object.to_string());
        user.shell("kubectl apply -f queue.json", 0).await;
        world
            .until_ready_says(queue, REFUSED, "sasl.allowPlaintext")
            .await;
        let topic = format!("dlq.{name}-{queue}");
        assert_eq!(world.scenario.clients.topic(&topic).await, None);
    }
    assert!(tokens.requests().is_empty());

    let login = "--sasl-secret user --sasl-mechanism PLAIN";
    let create = format!("create {name} --bootstrap-server {address} {login} --yes");
    user.expect_output(&create, 1, &["without TLS", "--allow-plaintext"])
        .await;
    user.run(&format!("{create} --allow-plaintext"), 0).await;
    // Taking the consent back works although the queue has connected.
    let patch = json!({"spec": {"kafka": {"sasl": {"allowPlaintext": null}}}});
    user.shell(
        &format!("kubectl patch sgdlq {name} --type merge -p '{patch}'"),
        0,
    )
    .await;
    world.until_ready_is(name, REFUSED).await;
}

#[tokio::test]
async fn queue_that_has_logged_in_goes_on_until_its_connection_changes() {
    let name = "connections-exempt";
    let mut world = World::begin(name).await;
    let address = world.secured.address("PLAIN");
    let user = User::in_namespace(name).await;
    let patch = async |flags: &str, patch: Value| {
        let command = format!("kubectl patch sgdlq old {flags} --type merge -p '{patch}'");
        user.shell(&command, 0).await;
    };
    world.scenario.operator.terminate();
    world.scenario.operator.until_exited().await;
    world.apply("old", &plain(&address)).await;
    // This is the warning that 0.4 left in the status.
    let degraded = json!({
        "type": "Degraded", "status": "True", "reason": REFUSED, "observedGeneration": 1,
        "message": "the password is sent to Kafka in clear text, without TLS",
        "lastTransitionTime": "2027-01-01T00:00:00Z",
    });
    patch(
        "--subresource status",
        json!({"status": {"conditions": [degraded]}}),
    )
    .await;
    world.scenario.operator = Operator::start(name, &[]).await;
    world.until_ready_is("old", "Ready").await;
    world.apply("new", &plain(&address)).await;
    world.until_ready_is("new", REFUSED).await;

    patch("", json!({"spec": {"topic": {"partitions": 2}}})).await;
    let topic = format!("dlq.{name}-old");
    let has_grown = |topic: &Option<Value>| topic.as_ref().is_some_and(|it| it["partitions"] == 2);
    until(
        "the change",
        || world.scenario.clients.topic(&topic),
        has_grown,
    )
    .await;
    world
        .apply("old", &plain(&format!("SASL_SSL://{address}")))
        .await;
    world.until_ready_is("old", REFUSED).await;
}
