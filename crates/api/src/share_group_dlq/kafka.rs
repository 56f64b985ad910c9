//! How a ShareGroupDLQ says where its Kafka cluster is and what proves who we are.

use super::schema;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// How to reach Kafka: exactly one of bootstrapServers, strimziCluster and bindingSecret.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("[has(self.bootstrapServers), has(self.strimziCluster), has(self.bindingSecret)].exists_one(given, given)")
    .message("kafka needs exactly one of bootstrapServers, strimziCluster and bindingSecret"))]
#[x_kube(validation = Rule::new("!has(self.bindingSecret) || (!has(self.tls) && !has(self.sasl))")
    .message("with bindingSecret, tls and sasl come from that Secret; leave them out")
    .reason(Reason::FieldValueForbidden))]
pub struct Kafka {
    /// Brokers to ask first, separated by commas, spaces or line breaks. Example: kafka-0:9092, kafka-1:9092. A prefix such as
    /// SASL_SSL:// is ignored: tls and sasl say what is spoken.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 4096))]
    #[x_kube(validation = Rule::new(r"self.matches('^[,\\s\\pZ]*(([a-zA-Z0-9_-]+://)?([a-zA-Z0-9._-]+|\\[[0-9a-fA-F:.]+\\]):[0-9]+([,\\s\\pZ]+|$))+$') && !self.matches('https?://')")
        .message("bootstrapServers is host:port, or several of them separated by commas, as kafka-0:9092, kafka-1:9092"))]
    #[x_kube(validation = Rule::new(r"!self.matches(':(0+|[0-9]{6,}|[7-9][0-9]{4}|6[6-9][0-9]{3}|65[6-9][0-9]{2}|655[4-9][0-9]|6553[6-9])([,\\s\\pZ]|$)')")
        .message("a port in bootstrapServers is a number from 1 to 65535"))]
    pub bootstrap_servers: Option<String>,

    /// A Strimzi Kafka resource. Its listener's certificates are trusted where tls names no CA.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub strimzi_cluster: Option<StrimziCluster>,

    /// A Secret of type servicebinding.io/kafka in this namespace, as Strimzi's KafkaAccess writes it. It brings its own TLS and SASL.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub binding_secret: Option<BindingSecret>,

    /// Absent: plaintext, or with strimziCluster what the listener wants. Empty ({}): TLS with the system's roots.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tls: Option<Tls>,

    /// Absent: no user name, or the one of the client certificate.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sasl: Option<Sasl>,
}

/// A Strimzi Kafka resource.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct StrimziCluster {
    /// Name of the Kafka resource.
    #[schemars(with = "schema::ResourceName")]
    pub name: String,

    /// Its namespace. Absent: this one. A Kafka in another one has to name this namespace in its annotation
    /// redrive.dev/allowed-namespaces. Secrets and KafkaTopics are always those of this namespace.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63), regex(pattern = "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"))]
    pub namespace: Option<String>,

    /// Name of one of its listeners. Absent: its only internal listener.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63), regex(pattern = "^[a-z0-9]+$"))]
    pub listener: Option<String>,
}

/// A Secret that holds a whole connection (servicebinding.io/kafka).
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct BindingSecret {
    /// Name of the Secret.
    #[schemars(with = "schema::ResourceName")]
    pub name: String,
}

/// TLS towards the brokers.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Tls {
    /// Certificates to trust. Absent: the system's roots.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca_secret: Option<CaSecret>,

    /// The certificate to show to the brokers. Absent: none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_secret: Option<ClientSecret>,
}

/// A Secret with CA certificates in PEM.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct CaSecret {
    /// Name of the Secret.
    #[schemars(with = "schema::ResourceName")]
    pub name: String,

    /// The key to trust. Absent: every key that ends in .crt, or else in .pem or .cer.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::SecretKey>")]
    pub key: Option<String>,
}

/// A Secret with a client certificate and its private key in PEM.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct ClientSecret {
    /// Name of the Secret.
    #[schemars(with = "schema::ResourceName")]
    pub name: String,

    /// The key of the certificate. In a Secret of type kubernetes.io/tls, tls.crt is found by itself.
    #[serde(default = "user_crt")]
    #[schemars(with = "schema::SecretKey")]
    pub cert_key: String,

    /// The key of the private key. In a Secret of type kubernetes.io/tls, tls.key is found by itself.
    #[serde(default = "user_key")]
    #[schemars(with = "schema::SecretKey")]
    pub key_key: String,
}

/// SASL towards the brokers.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("(self.mechanism == 'OAUTHBEARER') == has(self.oauth)")
    .message("sasl.oauth goes with mechanism OAUTHBEARER: it says where tokens come from; with another mechanism leave it out"))]
pub struct Sasl {
    /// SCRAM-SHA-512, SCRAM-SHA-256, PLAIN or OAUTHBEARER.
    pub mechanism: SaslMechanism,

    /// Where user name and password are; for OAUTHBEARER the client's id and secret.
    pub secret: SaslSecret,

    /// Where tokens come from, by client credentials. With OAUTHBEARER only.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub oauth: Option<Oauth>,
}

/// An authorization server that gives tokens by client credentials (RFC 6749, section 4.4).
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Oauth {
    /// Address of the server's token endpoint: https, or http where the network is trusted.
    #[schemars(length(min = 1, max = 2048))]
    #[x_kube(validation = Rule::new(r"self.matches('^https?://[^/@?#\\s]+(/[^#\\s]*)?$')")
        .message("tokenEndpoint is an http or https address without user name, as https://sso.example/realms/kafka/protocol/openid-connect/token"))]
    pub token_endpoint: String,

    /// What the token is to be good for. Absent: what the server gives by itself.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 1024))]
    pub scope: Option<String>,

    /// Whom the token is to be for, where the server wants to be told.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 1024))]
    pub audience: Option<String>,

    /// Certificates to trust at an https tokenEndpoint. Absent: the system's roots.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca_secret: Option<CaSecret>,
}

#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum SaslMechanism {
    #[serde(rename = "SCRAM-SHA-512")]
    ScramSha512,
    #[serde(rename = "SCRAM-SHA-256")]
    ScramSha256,
    #[serde(rename = "PLAIN")]
    Plain,
    #[serde(rename = "OAUTHBEARER")]
    OauthBearer,
}

/// A Secret with a user name and a password.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct SaslSecret {
    /// Name of the Secret.
    #[schemars(with = "schema::ResourceName")]
    pub name: String,

    /// The key of the user name.
    #[serde(default = "username")]
    #[schemars(with = "schema::SecretKey")]
    pub username_key: String,

    /// The key of the password.
    #[serde(default = "password")]
    #[schemars(with = "schema::SecretKey")]
    pub password_key: String,
}

fn user_crt() -> String {
    "user.crt".into()
}

fn user_key() -> String {
    "user.key".into()
}

fn username() -> String {
    "username".into()
}

fn password() -> String {
    "password".into()
}
