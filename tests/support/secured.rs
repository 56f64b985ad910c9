//! Brokers with a listener for each way to prove who one is, and the certificates and passwords for them.

use super::{Kafka, Options};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use serde_json::json;

pub const USER: &str = "redrive";
pub const PASSWORD: &str = "correct-horse-battery";
/// Name and protocol of the listeners.
const LISTENERS: [(&str, &str); 5] = [
    ("TLS", "SSL"),
    ("MUTUAL", "SSL"),
    ("SCRAM", "SASL_SSL"),
    ("PLAIN", "SASL_PLAINTEXT"),
    ("TOKEN", "SASL_PLAINTEXT"),
];
/// Of a connection that showed a token, in milliseconds: after it the broker wants to hear again who that is.
const TOKEN_SESSION: &str = "3000";

/// Where Kafka has what gives and takes tokens without a signature.
const UNSECURED: &str = "org.apache.kafka.common.security.oauthbearer.internals.unsecured";

pub struct Secured {
    pub kafka: &'static Kafka,
    /// Certificate of the CA of brokers and clients, in PEM.
    pub ca: String,
    /// That of a CA that has signed nothing here, unless the broker is turned to it.
    pub other_ca: String,
    /// Certificate and key of a broker, by the other CA.
    other_broker: (String, String),
    /// Certificate and key of a server that is no broker.
    pub server: (String, String),
    /// Certificate and key of a client.
    pub client: (String, String),
}

type Ca = CertifiedIssuer<'static, KeyPair>;

fn ca(name: &str) -> Ca {
    let mut params = CertificateParams::new(Vec::new()).expect("parameters");
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(DnType::CommonName, name);
    CertifiedIssuer::self_signed(params, KeyPair::generate().expect("a key")).expect("a certificate")
}

/// Certificate and key, for an address of this machine or a name.
fn signed(ca: &Ca, name: &str) -> (String, String) {
    let mut params = CertificateParams::new(vec!["127.0.0.1".into(), "localhost".into()]).expect("parameters");
    params.distinguished_name.push(DnType::CommonName, name);
    let key = KeyPair::generate().expect("a key");
    (params.signed_by(&key, ca).expect("a certificate").pem(), key.serialize_pem())
}

impl Secured {
    pub async fn start(more: &str) -> Self {
        let (ca, other) = (ca("the brokers' CA"), ca("another CA"));
        let properties = properties(&ca.pem(), &signed(&ca, "broker")) + more;
        let kafka = Kafka::own(Options { listeners: &LISTENERS, properties, ..Options::default() }).await;
        let secured = Self {
            kafka,
            ca: ca.pem(),
            other_ca: other.pem(),
            other_broker: signed(&other, "broker"),
            server: signed(&ca, "server"),
            client: signed(&ca, USER),
        };
        secured.set_password(PASSWORD).await;
        secured
    }

    pub async fn set_password(&self, password: &str) {
        let user = json!({"user": USER, "password": password});
        self.kafka.clients().ask("setPassword", user).await;
    }

    /// The broker comes back with a certificate of the other CA, and takes another password.
    pub async fn turn(&self, password: &str) {
        // Connections that are open stay so: they end with the broker.
        self.kafka.kill(0);
        self.kafka.set(0, &keystore(&self.other_broker));
        self.kafka.restart(0).await;
        self.set_password(password).await;
    }

    pub fn address(&self, listener: &str) -> String {
        format!("127.0.0.1:{}", self.kafka.port(listener))
    }
}

/// As Java reads such files, a line break in a value is an escape.
pub fn value(pem: &str) -> String {
    pem.replace("\r\n", "\n").replace('\n', "\\n")
}

fn keystore((certificate, key): &(String, String)) -> String {
    format!("ssl.keystore.certificate.chain={}\nssl.keystore.key={}\n", value(certificate), value(key))
}

fn properties(ca: &str, broker: &(String, String)) -> String {
    let plain = format!("org.apache.kafka.common.security.plain.PlainLoginModule required user_{USER}=\"{PASSWORD}\";");
    let token = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub=\"broker\";";
    let scram = "org.apache.kafka.common.security.scram.ScramLoginModule required;";
    [
        ("ssl.keystore.type", "PEM".into()),
        ("ssl.truststore.type", "PEM".into()),
        ("ssl.truststore.certificates", value(ca)),
        ("listener.name.mutual.ssl.client.auth", "required".into()),
        ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER".into()),
        ("listener.name.plain.sasl.enabled.mechanisms", "PLAIN".into()),
        ("listener.name.plain.plain.sasl.jaas.config", plain),
        ("listener.name.scram.sasl.enabled.mechanisms", "SCRAM-SHA-256,SCRAM-SHA-512".into()),
        ("listener.name.scram.scram-sha-256.sasl.jaas.config", scram.into()),
        ("listener.name.scram.scram-sha-512.sasl.jaas.config", scram.into()),
        ("listener.name.token.sasl.enabled.mechanisms", "OAUTHBEARER".into()),
        ("listener.name.token.oauthbearer.sasl.jaas.config", token.into()),
        (
            "listener.name.token.oauthbearer.sasl.login.callback.handler.class",
            format!("{UNSECURED}.OAuthBearerUnsecuredLoginCallbackHandler"),
        ),
        (
            "listener.name.token.oauthbearer.sasl.server.callback.handler.class",
            format!("{UNSECURED}.OAuthBearerUnsecuredValidatorCallbackHandler"),
        ),
        ("listener.name.token.oauthbearer.connections.max.reauth.ms", TOKEN_SESSION.into()),
    ]
    .map(|(name, value): (&str, String)| format!("{name}={value}\n"))
    .concat()
        + &keystore(broker)
}
