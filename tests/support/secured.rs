//! A broker with one listener per authentication method, along with its certificates and passwords.

use super::{Kafka, KafkaOptions};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use serde_json::json;
use tokio::sync::OnceCell;

pub const USER: &str = "redrive";
pub const PASSWORD: &str = "correct-horse-battery";
/// The name and security protocol of each listener.
const LISTENERS: [(&str, &str); 5] = [
    ("TLS", "SSL"),
    ("MUTUAL", "SSL"),
    ("SCRAM", "SASL_SSL"),
    ("PLAIN", "SASL_PLAINTEXT"),
    ("TOKEN", "SASL_PLAINTEXT"),
];
/// The broker requires OAUTHBEARER connections to reauthenticate after this many milliseconds.
const MAX_REAUTH_MS: &str = "3000";

/// The package with Kafka's login handler for unsigned tokens.
const UNSECURED_PACKAGE: &str = "org.apache.kafka.common.security.oauthbearer.internals.unsecured";

#[derive(Clone)]
pub struct SecuredKafka {
    pub kafka: &'static Kafka,
    /// The PEM certificate of the CA that signed the broker, server and client certificates.
    pub ca: String,
    /// The PEM certificate of a second CA, which the broker only uses after its credentials are
    /// rotated.
    pub other_ca: String,
    /// A broker certificate and key signed by the second CA.
    other_broker: CertificateAndKey,
    /// A certificate and key for another server, such as the token endpoint.
    pub server: CertificateAndKey,
    /// A client certificate and key.
    pub client: CertificateAndKey,
}

/// A certificate and its private key, both in PEM.
#[derive(Clone)]
pub struct CertificateAndKey {
    pub certificate: String,
    pub key: String,
}

type Ca = CertifiedIssuer<'static, KeyPair>;

fn new_ca(name: &str) -> Ca {
    let mut params = CertificateParams::new(Vec::new()).expect("parameters");
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(DnType::CommonName, name);
    CertifiedIssuer::self_signed(params, KeyPair::generate().expect("a key"))
        .expect("a certificate")
}

/// Returns a certificate and key that are valid for localhost, with `name` as the common name.
fn issue_certificate(ca: &Ca, name: &str) -> CertificateAndKey {
    let mut params =
        CertificateParams::new(vec!["127.0.0.1".into(), "localhost".into()]).expect("parameters");
    params.distinguished_name.push(DnType::CommonName, name);
    let key = KeyPair::generate().expect("a key");
    CertificateAndKey {
        certificate: params.signed_by(&key, ca).expect("a certificate").pem(),
        key: key.serialize_pem(),
    }
}

impl SecuredKafka {
    /// Returns the broker that tests share if they change neither its settings nor its credentials.
    pub async fn shared() -> Self {
        static SHARED: OnceCell<SecuredKafka> = OnceCell::const_new();
        SHARED
            .get_or_init(|| Self::start_with("", Kafka::start_static))
            .await
            .clone()
    }

    /// Starts a broker for one test.
    pub async fn start(extra_properties: &str) -> Self {
        Self::start_with(extra_properties, Kafka::dedicated).await
    }

    async fn start_with(
        extra_properties: &str,
        start: impl AsyncFnOnce(KafkaOptions) -> &'static Kafka,
    ) -> Self {
        let ca = new_ca("the brokers' CA");
        let other = new_ca("another CA");
        let properties =
            properties(&ca.pem(), &issue_certificate(&ca, "broker")) + extra_properties;
        let kafka = start(KafkaOptions {
            listeners: &LISTENERS,
            properties,
            ..KafkaOptions::default()
        })
        .await;
        let secured = Self {
            kafka,
            ca: ca.pem(),
            other_ca: other.pem(),
            other_broker: issue_certificate(&other, "broker"),
            server: issue_certificate(&ca, "server"),
            client: issue_certificate(&ca, USER),
        };
        secured.set_password(PASSWORD).await;
        secured
    }

    pub async fn set_password(&self, password: &str) {
        let user = json!({"user": USER, "password": password});
        self.kafka.clients().request("setPassword", user).await;
    }

    /// Restarts the broker with a certificate from the second CA and sets a new SCRAM password.
    pub async fn rotate_credentials(&self, password: &str) {
        // Established connections would survive the rotation, so kill the broker to close them.
        self.kafka.kill(0);
        self.kafka
            .append_properties(0, &keystore(&self.other_broker));
        self.kafka.restart(0).await;
        self.set_password(password).await;
    }

    pub fn address(&self, listener: &str) -> String {
        format!("127.0.0.1:{}", self.kafka.port(listener))
    }
}

/// Escapes the line breaks in a PEM value for a Java properties file.
pub fn escape_pem(pem: &str) -> String {
    pem.replace("\r\n", "\n").replace('\n', "\\n")
}

fn keystore(CertificateAndKey { certificate, key }: &CertificateAndKey) -> String {
    format!(
        "ssl.keystore.certificate.chain={}\nssl.keystore.key={}\n",
        escape_pem(certificate),
        escape_pem(key)
    )
}

fn properties(ca: &str, broker: &CertificateAndKey) -> String {
    let plain = format!(
        "org.apache.kafka.common.security.plain.PlainLoginModule required \
         user_{USER}=\"{PASSWORD}\";"
    );
    let token = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required \
                 unsecuredLoginStringClaim_sub=\"broker\";";
    let scram = "org.apache.kafka.common.security.scram.ScramLoginModule required;";
    [
        ("ssl.keystore.type", "PEM".into()),
        ("ssl.truststore.type", "PEM".into()),
        ("ssl.truststore.certificates", escape_pem(ca)),
        ("listener.name.mutual.ssl.client.auth", "required".into()),
        (
            "sasl.enabled.mechanisms",
            "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER".into(),
        ),
        (
            "listener.name.plain.sasl.enabled.mechanisms",
            "PLAIN".into(),
        ),
        ("listener.name.plain.plain.sasl.jaas.config", plain),
        (
            "listener.name.scram.sasl.enabled.mechanisms",
            "SCRAM-SHA-256,SCRAM-SHA-512".into(),
        ),
        (
            "listener.name.scram.scram-sha-256.sasl.jaas.config",
            scram.into(),
        ),
        (
            "listener.name.scram.scram-sha-512.sasl.jaas.config",
            scram.into(),
        ),
        (
            "listener.name.token.sasl.enabled.mechanisms",
            "OAUTHBEARER".into(),
        ),
        (
            "listener.name.token.oauthbearer.sasl.jaas.config",
            token.into(),
        ),
        (
            "listener.name.token.oauthbearer.sasl.login.callback.handler.class",
            format!("{UNSECURED_PACKAGE}.OAuthBearerUnsecuredLoginCallbackHandler"),
        ),
        (
            "listener.name.token.oauthbearer.sasl.server.callback.handler.class",
            "dev.redrive.test.TokenValidator".into(),
        ),
        (
            "listener.name.token.oauthbearer.connections.max.reauth.ms",
            MAX_REAUTH_MS.into(),
        ),
    ]
    .map(|(name, value): (&str, String)| format!("{name}={value}\n"))
    .concat()
        + &keystore(broker)
}
