//! The Kafka address and credentials of a ShareGroupDLQ.

use super::schema;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// How to connect to Kafka. Set exactly one of bootstrapServers, strimziCluster and bindingSecret.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("[has(self.bootstrapServers), has(self.strimziCluster), has(self.bindingSecret)].exists_one(given, given)")
    .message("kafka needs exactly one of bootstrapServers, strimziCluster and bindingSecret"))]
#[x_kube(validation = Rule::new("!has(self.bindingSecret) || (!has(self.tls) && !has(self.sasl))")
    .message("bindingSecret supplies the TLS and SASL settings; remove tls and sasl")
    .reason(Reason::FieldValueForbidden))]
#[x_kube(validation = Rule::new("!has(self.sasl) || self.sasl.mechanism != 'AWS_MSK_IAM' || has(self.tls)")
    .message("AWS_MSK_IAM needs TLS; add tls: {}"))]
pub struct Kafka {
    /// Bootstrap brokers, separated by commas, spaces or line breaks. Example: kafka-0:9092,
    /// kafka-1:9092. A prefix such as SASL_SSL:// is ignored, because tls and sasl determine the
    /// protocol.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 4096))]
    #[x_kube(validation = Rule::new(r"self.matches('^[,\\s\\pZ]*(([a-zA-Z0-9_-]+://)?([a-zA-Z0-9._-]+|\\[[0-9a-fA-F:.]+\\]):[0-9]+([,\\s\\pZ]+|$))+$') && !self.matches('https?://')")
        .message("bootstrapServers must be a comma-separated list of host:port, such as kafka-0:9092, kafka-1:9092"))]
    #[x_kube(validation = Rule::new(r"!self.matches(':(0+|[0-9]{6,}|[7-9][0-9]{4}|6[6-9][0-9]{3}|65[6-9][0-9]{2}|655[4-9][0-9]|6553[6-9])([,\\s\\pZ]|$)')")
        .message("each port in bootstrapServers must be a number from 1 to 65535"))]
    pub bootstrap_servers: Option<String>,

    /// A Strimzi Kafka resource to connect to. Redrive trusts the listener's certificates unless
    /// tls specifies a CA.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub strimzi_cluster: Option<StrimziCluster>,

    /// A Secret of type servicebinding.io/kafka in this namespace, such as one written by Strimzi's
    /// KafkaAccess. It includes the TLS and SASL settings.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub binding_secret: Option<BindingSecret>,

    /// TLS settings. Set to {} to use TLS with the system's root CAs. If omitted, the connection is
    /// plaintext or, with strimziCluster, follows the listener's setting.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tls: Option<Tls>,

    /// SASL authentication. If omitted, the connection is anonymous or authenticated by the client
    /// certificate.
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

    /// Namespace of the Kafka resource. Defaults to this namespace. A Kafka in another namespace
    /// must list this one in its redrive.dev/allowed-namespaces annotation. Secrets and KafkaTopics
    /// are always in this namespace.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(
        length(min = 1, max = 63),
        regex(pattern = "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$")
    )]
    pub namespace: Option<String>,

    /// Name of the listener to use. Can be omitted if the Kafka has exactly one internal listener.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63), regex(pattern = "^[a-z0-9]+$"))]
    pub listener: Option<String>,
}

/// A Secret that holds all connection settings (servicebinding.io/kafka).
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct BindingSecret {
    /// Name of the Secret.
    #[schemars(with = "schema::ResourceName")]
    pub name: String,
}

/// TLS settings for broker connections.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Tls {
    /// CA certificates to trust. Defaults to the system's root CAs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca_secret: Option<CaSecret>,

    /// Client certificate for mutual TLS. If omitted, none is presented.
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

    /// Secret key that holds the certificates. Defaults to all keys ending in .crt or, if there are
    /// none, in .pem or .cer.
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

    /// Secret key that holds the certificate. In a Secret of type kubernetes.io/tls, tls.crt is
    /// found automatically.
    #[serde(default = "user_crt")]
    #[schemars(with = "schema::SecretKey")]
    pub cert_key: String,

    /// Secret key that holds the private key. In a Secret of type kubernetes.io/tls, tls.key is
    /// found automatically.
    #[serde(default = "user_key")]
    #[schemars(with = "schema::SecretKey")]
    pub key_key: String,
}

/// SASL settings for broker connections.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("(self.mechanism == 'OAUTHBEARER') == has(self.oauth)")
    .message("sasl.oauth is required with mechanism OAUTHBEARER and not allowed with any other mechanism"))]
#[x_kube(validation = Rule::new("has(self.secret) || has(self.serviceAccount)")
    .message("name a Secret or, for OAUTHBEARER and AWS_MSK_IAM, a serviceAccount")
    .field_path(".secret")
    .reason(Reason::FieldValueRequired))]
#[x_kube(validation = Rule::new("!has(self.serviceAccount) || (!has(self.secret) && self.mechanism in ['OAUTHBEARER', 'AWS_MSK_IAM'])")
    .message("serviceAccount replaces secret, and only for OAUTHBEARER and AWS_MSK_IAM"))]
#[x_kube(validation = Rule::new("!has(self.aws) || (self.mechanism == 'AWS_MSK_IAM' && (!has(self.aws.roleArn) || has(self.serviceAccount)))")
    .message("aws requires mechanism AWS_MSK_IAM, and aws.roleArn requires serviceAccount"))]
#[x_kube(validation = Rule::new("!has(self.serviceAccount) || !has(self.serviceAccount.audience) || self.mechanism == 'OAUTHBEARER'")
    .message("the audience for AWS is always sts.amazonaws.com; remove serviceAccount.audience"))]
pub struct Sasl {
    /// SCRAM-SHA-512, SCRAM-SHA-256, PLAIN, OAUTHBEARER or AWS_MSK_IAM.
    pub mechanism: SaslMechanism,

    /// Secret with the username and password or, for OAUTHBEARER, the client ID and client secret.
    /// For AWS_MSK_IAM, it has the keys AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and optionally
    /// AWS_SESSION_TOKEN.
    #[serde(default, skip_serializing_if = "SaslSecret::is_unset")]
    pub secret: SaslSecret,

    /// A ServiceAccount in this namespace whose tokens replace the Secret. Both the operator and
    /// whoever sets or changes kafka need the verb create on its serviceaccounts/token.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service_account: Option<ServiceAccountLogin>,

    /// Settings for AWS_MSK_IAM.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub aws: Option<Aws>,

    /// How to obtain tokens with the OAuth client credentials grant. Only for OAUTHBEARER.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub oauth: Option<Oauth>,

    /// Send a PLAIN password or an OAUTHBEARER token without TLS, so that anyone on the network can
    /// read it. Otherwise such a queue does not connect.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_plaintext: bool,
}

impl Sasl {
    /// Whether the login must not be sent without TLS. SCRAM never sends the password.
    pub fn needs_tls(&self) -> bool {
        match self.mechanism {
            SaslMechanism::ScramSha512 | SaslMechanism::ScramSha256 => false,
            SaslMechanism::Plain | SaslMechanism::OauthBearer => !self.allow_plaintext,
            SaslMechanism::AwsMskIam => true,
        }
    }
}

/// A ServiceAccount whose tokens prove the client's identity.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct ServiceAccountLogin {
    /// Name of the ServiceAccount.
    #[schemars(with = "schema::ResourceName")]
    pub name: String,

    /// The audience of the token that is sent as the OAuth client assertion. It must be one of the
    /// operator's --assertion-audiences, and defaults to the first.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 1024))]
    pub audience: Option<String>,
}

/// Settings for Amazon MSK.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Aws {
    /// The cluster's region. Defaults to the one in the name of the first bootstrap server.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(
        length(max = 32),
        regex(pattern = "^(write a region like eu-west-1){0}[a-z]+(-[a-z]+)+-[0-9]+$")
    )]
    pub region: Option<String>,

    /// The IAM role that the ServiceAccount assumes. Defaults to its annotation
    /// eks.amazonaws.com/role-arn.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(
        length(max = 2048),
        regex(pattern = "^arn:aws[a-z-]*:iam::[0-9]{12}:role/[!-~]+$")
    )]
    pub role_arn: Option<String>,
}

/// An authorization server that supports the client credentials grant (RFC 6749, section 4.4).
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Oauth {
    /// URL of the token endpoint. Use https unless the network is trusted.
    #[schemars(length(min = 1, max = 2048))]
    #[x_kube(validation = Rule::new(r"self.matches('^https?://[^/@?#\\s]+(/[^#\\s]*)?$')")
        .message("tokenEndpoint must be an http or https URL without a username, such as https://sso.example/realms/kafka/protocol/openid-connect/token"))]
    pub token_endpoint: String,

    /// The client ID, if a ServiceAccount replaces the Secret and the server requires one.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 256))]
    pub client_id: Option<String>,

    /// Scope to request. Defaults to the server's default scope.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 1024))]
    pub scope: Option<String>,

    /// Audience to request, if the server requires one.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 1024))]
    pub audience: Option<String>,

    /// SASL extensions to send to the brokers with the token (KIP-342), at most 16. Confluent Cloud
    /// needs logicalCluster and identityPoolId.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("minProperties" = 1, "maxProperties" = 16, "additionalProperties" = {"type": "string", "minLength": 1, "maxLength": 1024}))]
    #[x_kube(validation = Rule::new("self.all(name, name.matches('^[A-Za-z]+$') && name != 'auth')")
        .message("the name of an extension consists of letters and is not auth. Omit the prefix extension_ that Java clients use: logicalCluster"))]
    #[x_kube(validation = Rule::new("self.all(name, self[name].matches('^[!-~]([ -~]*[!-~])?$'))")
        .message("the value of an extension must be printable ASCII, without spaces or line breaks around it"))]
    pub extensions: BTreeMap<String, String>,

    /// CA certificates to trust for an https tokenEndpoint. Defaults to the system's root CAs.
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
    #[serde(rename = "AWS_MSK_IAM")]
    AwsMskIam,
}

/// A Secret with a username and a password.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct SaslSecret {
    /// Name of the Secret.
    #[schemars(with = "schema::ResourceName")]
    pub name: String,

    /// Secret key that holds the username.
    #[serde(default = "username")]
    #[schemars(with = "schema::SecretKey")]
    pub username_key: String,

    /// Secret key that holds the password.
    #[serde(default = "password")]
    #[schemars(with = "schema::SecretKey")]
    pub password_key: String,
}

impl SaslSecret {
    /// A login with a ServiceAccount has no Secret.
    pub fn is_unset(&self) -> bool {
        self.name.is_empty()
    }
}

fn user_crt() -> String {
    "user.crt".into()
}

fn user_key() -> String {
    "user.key".into()
}

pub(super) fn username() -> String {
    "username".into()
}

pub(super) fn password() -> String {
    "password".into()
}
