//! The Kafka ACLs in docs/how-to/connections.md, and a broker that enforces them.

use super::secured::{PASSWORD, SecuredKafka, USER};
use super::{Cluster, Scenario};
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};

/// One allowed operation on a resource, spelled as in Kafka's Java enums.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Acl {
    pub resource: String,
    pub name: String,
    pub pattern: &'static str,
    pub operation: String,
}

/// Converts `DescribeConfigs` to `DESCRIBE_CONFIGS`.
pub fn screaming_snake_case(camel: &str) -> String {
    let character = |character: char| {
        if character.is_uppercase() {
            format!("_{character}")
        } else {
            character.to_string()
        }
    };
    camel
        .chars()
        .map(character)
        .collect::<String>()
        .trim_start_matches('_')
        .to_uppercase()
}

impl Acl {
    /// `verb` is allow, deny or withdraw.
    pub async fn apply(&self, verb: &str, scenario: &Scenario) {
        let Self {
            resource,
            name,
            pattern,
            operation,
        } = self;
        let principal = format!("User:{USER}");
        let acl = json!({"resource": resource, "name": name, "pattern": pattern, "operation": operation, "principal": principal});
        scenario.clients.request(verb, acl).await;
    }

    pub async fn restore(&self, scenario: &Scenario) {
        self.apply("withdraw", scenario).await;
        self.apply("allow", scenario).await;
    }
}

/// Returns the ACLs that the first code block after `heading` grants.
pub fn documented_acls(heading: &str) -> Vec<Acl> {
    let page =
        std::fs::read_to_string(crate::repository("docs/how-to/connections.md")).expect("the page");
    let (_, section) = page.split_once(heading).expect("the page has the heading");
    let block = section.split("```").nth(1).expect("a code block");
    let acls: Vec<_> = block
        .lines()
        .filter_map(|line| line.strip_prefix("acls --"))
        .flat_map(parse_command)
        .collect();
    assert!(
        acls.len() >= 10,
        "the page no longer lists the `acls` commands: {acls:?}"
    );
    acls
}

/// Parses a command such as `topic dlq. --resource-pattern-type prefixed --operation Create
/// --operation Read`.
fn parse_command(command: &str) -> Vec<Acl> {
    let mut options = command
        .split(" --")
        .map(|option| option.split_once(' ').unwrap_or((option, "")));
    let (kind, name) = options.next().expect("a resource");
    let resource = kind.replace('-', "_").to_uppercase();
    let name = if kind == "cluster" {
        "kafka-cluster"
    } else {
        name.trim_matches('\'')
    };
    let pattern = if command.contains("prefixed") {
        "PREFIXED"
    } else {
        "LITERAL"
    };
    let acl = |operation| Acl {
        resource: resource.clone(),
        name: name.into(),
        pattern,
        operation,
    };
    options
        .filter(|(option, _)| *option == "operation")
        .map(|(_, operation)| acl(screaming_snake_case(operation)))
        .collect()
}

/// Starts a scenario on a broker on which Redrive's user has no ACLs yet.
pub async fn start_with_authorizer(name: &str) -> (Scenario, SecuredKafka) {
    start_with_authorizer_and_partitions(name, 2).await
}

pub async fn start_with_authorizer_and_partitions(
    name: &str,
    partitions: usize,
) -> (Scenario, SecuredKafka) {
    // Only a resync notices a changed ACL.
    crate::resync_often();
    let properties = "authorizer.class.name=org.apache.kafka.metadata.authorizer.\
                      StandardAuthorizer\nsuper.users=User:ANONYMOUS\n";
    let secured = SecuredKafka::start(properties).await;
    secured
        .kafka
        .clients()
        .create_topic(name, partitions as i32, json!({}))
        .await;
    let scenario = Scenario::start_with_topic(secured.kafka, name, partitions).await;
    let api: Api<Secret> = Api::namespaced(Cluster::shared().await.client().await, name);
    for (name, data) in [
        ("ca", json!({"ca.crt": secured.ca})),
        ("user", json!({"username": USER, "password": PASSWORD})),
    ] {
        let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": data});
        api.patch(
            name,
            &PatchParams::apply("test").force(),
            &Patch::Apply(secret),
        )
        .await
        .expect("the Secret is accepted");
    }
    (scenario, secured)
}

/// Returns the `spec.kafka` that connects as Redrive's user.
pub fn connection(secured: &SecuredKafka) -> Value {
    json!({
        "bootstrapServers": secured.address("SCRAM"),
        "tls": {"caSecret": {"name": "ca"}},
        "sasl": {"mechanism": "SCRAM-SHA-512", "secret": {"name": "user"}},
    })
}
