//! Logins with a ServiceAccount or an AWS access key, and a rotated password.

use super::{World, with};
use crate::direct::Visitor;
use crate::plugin::user::{User, assert_contains};
use crate::support::secured::{SecuredKafka, USER};
use crate::support::{Operator, Python, accept, free_port, message, until};
use serde_json::json;
use std::collections::BTreeSet;

const ROLE: &str = "arn:aws:iam::123456789012:role/redrive";

async fn restart_operator(world: &mut World, arguments: &[&str]) {
    let scenario = &mut world.scenario;
    scenario.operator.terminate();
    scenario.operator.until_exited().await;
    scenario.operator = Operator::start(&scenario.namespace, arguments).await;
}

async fn with_accounts(world: &World) -> User {
    let user = User::in_namespace(&world.scenario.namespace).await;
    user.shell(
        "kubectl create serviceaccount trusted && kubectl create serviceaccount stranger",
        0,
    )
    .await;
    user
}

async fn assert_plugin_logs_in_by_itself(world: &World, group: &str) {
    let servers = world.secured.address("SCRAM");
    let flags = format!("--bootstrap-server {servers} --command-config iam.properties");
    let visitor = Visitor::with_flags(&flags).with_variables(
        "AWS_REGION=eu-west-1 AWS_ACCESS_KEY_ID=test-id AWS_SECRET_ACCESS_KEY=test-key",
    );
    visitor.user.write("ca.pem", &world.secured.ca);
    visitor.user.write(
        "iam.properties",
        "security.protocol=SASL_SSL\nsasl.mechanism=AWS_MSK_IAM\nssl.truststore.location=ca.pem",
    );
    let why = visitor.run(&format!("why {group}"), 0).await;
    assert_contains(&why, &["12 open"]);
}

#[tokio::test]
async fn iam_login_survives_the_expiry_of_its_credentials() {
    let (name, port) = ("cloud-iam", free_port().to_string());
    let aws = Python::start("moto", "aws.py", &[&port]);
    let prefix = "listener.name.scram.oauthbearer";
    let properties = format!(
        "listener.name.scram.sasl.enabled.mechanisms=OAUTHBEARER\n\
         {prefix}.sasl.server.callback.handler.class=dev.redrive.test.IamValidator\n\
         {prefix}.connections.max.reauth.ms=60000\n\
         {prefix}.sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required \
         unsecuredLoginStringClaim_sub=\"broker\" verifier=\"http://127.0.0.1:{port}/verify\";\n"
    );
    let mut world = World::begin_on(SecuredKafka::start(&properties).await, name).await;
    aws.until_line("ready").await;
    let endpoint = format!("http://127.0.0.1:{port}/");
    let flags = ["--sts-endpoint", &endpoint, "--glue-endpoint", &endpoint];
    restart_operator(&mut world, &flags).await;
    let user = with_accounts(&world).await;
    user.shell(
        &format!("kubectl annotate serviceaccount trusted eks.amazonaws.com/role-arn={ROLE}"),
        0,
    )
    .await;
    world
        .put_strings(
            "key",
            json!({"AWS_ACCESS_KEY_ID": "test-id\n", "aws_secret_access_key": "test-key"}),
        )
        .await;
    world
        .put_strings(
            "wrong-key",
            json!({"username": "test-id", "password": "s3cret"}),
        )
        .await;

    let flags = format!(
        "--bootstrap-server {} --ca-secret ca --aws-region eu-west-1",
        world.secured.address("SCRAM")
    );
    user.run(
        &format!("create {name} {flags} --service-account trusted --yes"),
        0,
    )
    .await;
    let glue =
        r#"{"spec":{"payload":{"schemaRegistry":{"url":"https://glue.eu-west-1.amazonaws.com"}}}}"#;
    let use_glue = format!(
        "kubectl patch sgdlq {name} --type merge -p '{glue}'
         kubectl wait sgdlq {name} --for condition=SchemasReady"
    );
    user.shell(&use_glue, 0).await;
    let kafka = json!(
        world
            .scenario
            .dlqs()
            .get(name)
            .await
            .expect("the queue")
            .spec
            .kafka
    );
    let account = |name| ("/sasl/serviceAccount", json!({"name": name}));
    let key = |name| {
        [
            ("/sasl/serviceAccount", json!(null)),
            ("/sasl/secret", json!({"name": name})),
        ]
    };
    for (queue, change, reason, phrase) in [
        ("key", &key("key")[..], "Ready", ""),
        (
            "wrong-key",
            &key("wrong-key"),
            "KafkaAuthFailed",
            "wrong_signature",
        ),
        (
            "no-role",
            &[account("stranger")],
            "KafkaAuthFailed",
            "no annotation eks.amazonaws.com/role-arn",
        ),
        (
            "untrusted",
            &[account("stranger"), ("/sasl/aws/roleArn", json!(ROLE))],
            "KafkaAuthFailed",
            "trust policy",
        ),
        (
            "absent",
            &[account("absent"), ("/sasl/aws/roleArn", json!(ROLE))],
            "KafkaAuthFailed",
            "no ServiceAccount absent",
        ),
        (
            "no-region",
            &[("/sasl/aws", json!(null))],
            "KafkaAuthFailed",
            "do not show the region",
        ),
    ] {
        world.apply(queue, &with(kafka.clone(), change)).await;
        world.until_ready_says(queue, reason, phrase).await;
    }

    let scenario = &world.scenario;
    let earliest =
        json!({"resource": "GROUP", "name": name, "set": {"share.auto.offset.reset": "earliest"}});
    scenario.clients.request("alterConfigs", earliest).await;
    scenario.clients.produce(name, 12, 2).await;
    scenario.reject_until(12).await;
    assert_plugin_logs_in_by_itself(&world, name).await;
    scenario.start_consumer(accept()).await;
    let keys = || {
        aws.lines("accepted ")
            .into_iter()
            .collect::<BTreeSet<_>>()
            .len()
    };
    let before = keys();
    scenario
        .create_replay("all", json!({"action": "Replay", "messagesPerSecond": 1}))
        .await;
    let (reason, status) = scenario.until_finished("all").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    until(
        "each message once",
        || scenario.clients.accepted(name),
        |values| values.len() == 12,
    )
    .await;
    assert!(
        keys() > before,
        "the credentials were replaced during the replay"
    );
    assert!(
        !scenario.operator.log().contains("s3cret") && !scenario.operator.log().contains("X-Amz")
    );
}

#[tokio::test]
async fn service_account_token_is_the_client_assertion() {
    let name = "cloud-assertion";
    let world = World::begin(name).await;
    let (tokens, user) = (world.token_server().await, with_accounts(&world).await);
    let flags = format!(
        "--bootstrap-server {} --token-endpoint {} --token-ca-secret ca --allow-plaintext",
        world.secured.address("TOKEN"),
        tokens.url("/assertion")
    );
    user.run(
        &format!("create {name} {flags} --service-account trusted --client-id app --yes"),
        0,
    )
    .await;
    until(
        "a second token",
        async || tokens.requests(),
        |forms| forms.len() > 1,
    )
    .await;
    assert!(
        tokens
            .requests()
            .iter()
            .all(|form| form.contains("client_id=app"))
    );

    let kafka = json!(
        world
            .scenario
            .dlqs()
            .get(name)
            .await
            .expect("the queue")
            .spec
            .kafka
    );
    for (queue, account, phrase) in [
        (
            "stranger",
            json!({"name": "stranger"}),
            "refused the token of system:serviceaccount:cloud-assertion:stranger",
        ),
        (
            "keycloak",
            json!({"name": "stranger"}),
            "Keycloak also refuses a clientId that differs from the subject",
        ),
        (
            "api",
            json!({"name": "trusted", "audience": "https://kubernetes.default.svc"}),
            "the operator allows only",
        ),
    ] {
        world
            .apply(
                queue,
                &with(kafka.clone(), &[("/sasl/serviceAccount", account)]),
            )
            .await;
        world
            .until_ready_says(queue, "KafkaAuthFailed", phrase)
            .await;
    }
}

#[tokio::test]
async fn query_uses_a_rotated_password_at_once() {
    let name = "cloud-rotated";
    let mut world = World::begin_on(SecuredKafka::start("").await, name).await;
    world.scenario = world
        .scenario
        .add_dead_letters(
            2,
            json!({"kafka": crate::support::acls::connection(&world.secured)}),
        )
        .await;
    restart_operator(&mut world, &["--resync-seconds", "600"]).await;
    let user = User::in_namespace(name).await;
    user.run(&format!("messages {name}"), 0).await;
    world
        .put_strings("user", json!({"username": USER, "password": "rotated"}))
        .await;
    world.secured.set_password("rotated").await;
    // Secrets are cached for a second.
    let messages = format!("kubectl redrive messages {name} || kubectl redrive messages {name}");
    crate::plugin::user::assert_contains(&user.shell(&messages, 0).await, &["v0", "v1"]);
}
