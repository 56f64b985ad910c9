//! A broker on which each queue has its own Kafka user. They log in through the proxy, so tests can
//! count what they read.

use super::{Cluster, Kafka, KafkaOptions, until};
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use kube::api::{Patch, PatchParams};
use redrive_kafka::admin::Admin;
use redrive_kafka::settings::{Credentials, Mechanism, Redacted, Sasl, Settings};
use serde_json::{Value, json};

const PROPERTIES: &str = "\
    authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
    super.users=User:ANONYMOUS\n\
    listener.security.protocol.map=DIRECT:PLAINTEXT,PROXIED:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT\n\
    listener.name.proxied.sasl.enabled.mechanisms=SCRAM-SHA-256\n\
    listener.name.proxied.scram-sha-256.sasl.jaas.config=\
    org.apache.kafka.common.security.scram.ScramLoginModule required;\n";

/// A Kafka user that may use every group, but only some topics.
pub struct Tenant {
    kafka: &'static Kafka,
    pub name: String,
    password: String,
}

impl Tenant {
    pub async fn start_broker(options: KafkaOptions) -> &'static Kafka {
        Kafka::dedicated(KafkaOptions {
            properties: format!("{PROPERTIES}{}", options.properties),
            ..options
        })
        .await
    }

    /// Creates a user that may do anything with these topics.
    pub async fn create(kafka: &'static Kafka, name: &str, topics: &[&str]) -> Self {
        let mut tenant = Self {
            kafka,
            name: name.into(),
            password: String::new(),
        };
        for operation in ["DESCRIBE", "DESCRIBE_CONFIGS"] {
            tenant.allow("CLUSTER", "kafka-cluster", operation).await;
        }
        for resource in ["GROUP", "TRANSACTIONAL_ID"] {
            tenant.allow(resource, "*", "ALL").await;
        }
        for topic in topics {
            tenant.allow("TOPIC", topic, "ALL").await;
        }
        tenant.change_password().await;
        tenant
    }

    pub async fn allow(&self, resource: &str, name: &str, operation: &str) {
        let acl = json!({
            "resource": resource, "name": name, "pattern": "LITERAL", "operation": operation,
            "principal": format!("User:{}", self.name),
        });
        self.kafka.clients().request("allow", acl).await;
    }

    /// Returns once the new password works. Brokers apply changes in order, so earlier ACLs do too.
    pub async fn change_password(&mut self) {
        self.password = uuid::Uuid::new_v4().to_string();
        let user = json!({"user": self.name, "password": self.password});
        self.kafka.clients().request("setPassword", user).await;

        let log_in = async || {
            Admin::connect(&self.settings())
                .topic("any")
                .await
                .map(drop)
        };
        until("the new password to work", log_in, Result::is_ok)
            .await
            .unwrap();
    }

    pub fn settings(&self) -> Settings {
        let credentials = Credentials {
            mechanism: Mechanism::ScramSha256,
            username: self.name.clone(),
            password: Redacted::new(&self.password),
        };
        Settings {
            sasl: Some(Sasl::Password(credentials)),
            ..Settings::plaintext(self.kafka.proxied())
        }
    }

    /// Stores the credentials in a Secret, and returns the `spec.kafka` that uses it.
    pub async fn store_secret(&self, namespace: &str, name: &str) -> Value {
        let secrets = Api::<Secret>::namespaced(Cluster::shared().await.client().await, namespace);
        let secret = json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": {"name": name},
            "stringData": {"username": self.name, "password": self.password},
        });
        let params = PatchParams::apply("test").force();
        secrets
            .patch(name, &params, &Patch::Apply(secret))
            .await
            .expect("the Secret is accepted");
        json!({"sasl": {"mechanism": "SCRAM-SHA-256", "secret": {"name": name}}})
    }
}
