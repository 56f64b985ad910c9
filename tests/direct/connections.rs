//! Connects with the files that Java and librdkafka clients use. The stores come from the JDK's and
//! OpenSSL's own tools.

use super::{CAUSE, Visitor, start_home_made_incident, start_share_incident};
use crate::plugin::user::assert_contains;
use crate::support::proxy::{FETCH, Gate, Side};
use crate::support::secured::{PASSWORD, SecuredKafka, USER};
use crate::support::tokens::{CLIENT_ID, CLIENT_SECRET, TokenServer};
use crate::support::{Kafka, KafkaOptions, free_port};

const MAKE_STORES: &str = "
    openssl pkcs8 -topk8 -in key.pem -out encrypted.pem -passout pass:key-secret
    cat encrypted.pem client.pem > both.pem
    openssl pkcs12 -export -in client.pem -inkey key.pem -name client -out key.p12 -passout pass:store-secret
    keytool -importkeystore -srckeystore key.p12 -srcstorepass store-secret -srcalias client \
      -destkeystore key.jks -deststoretype JKS -deststorepass store-secret -destkeypass key-secret
    for type in JKS PKCS12; do
      keytool -importcert -noprompt -file ca.pem -keystore trust.$type -storetype $type -storepass store-secret
    done";
const PKCS12: &str = "security.protocol=SSL
    ssl.truststore.type=PKCS12
    ssl.truststore.location=trust.PKCS12
    ssl.truststore.password=store-secret
    ssl.keystore.location=key.p12
    ssl.keystore.password=store-secret";
const JKS: &str = "security.protocol : SSL
    ssl.truststore.location : trust.JKS
    ssl.keystore.location : key.jks
    ssl.keystore.password : store-secret
    ssl.key.password : key-secret
    auto.offset.reset : earliest";
const JAVA_PEM: &str = "security.protocol=SSL
    ssl.truststore.type=PEM
    ssl.truststore.location=ca.pem
    ssl.keystore.type=PEM
    ssl.keystore.location=both.pem
    ssl.key.password=key-secret";
const LIBRDKAFKA_PEM: &str = "security.protocol=ssl
    ssl.ca.location=ca.pem
    ssl.certificate.location=client.pem
    ssl.key.location=key.pem";

#[tokio::test]
async fn each_store_and_login_connects_or_names_its_fault() {
    let secured = SecuredKafka::shared().await;
    start_home_made_incident(secured.kafka, "direct-tls").await;
    let visitor = Visitor::with_flags("--command-config client.properties");
    visitor.user.write("ca.pem", &secured.ca);
    visitor.user.write("other.pem", &secured.other_ca);
    visitor
        .user
        .write("client.pem", &secured.client.certificate);
    visitor.user.write("key.pem", &secured.client.key);
    visitor.user.shell(MAKE_STORES, 0).await;
    let why = async |listener: &str, file: &str, code: i32| {
        visitor.user.write("client.properties", file);
        let servers = secured.address(listener);
        let command = format!("why direct-tls --bootstrap-server {servers}");
        visitor.run(&command, code).await
    };

    let scram = format!(
        "security.protocol=SASL_SSL\r\nssl.truststore.location=trust.JKS\r\n\
         sasl.mechanism=SCRAM-SHA-256\r\n\
         sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \\\r\n  \
         username=\"{USER}\" \\\r\n  password=\"{PASSWORD}\";\r\n"
    );
    let plain = format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanisms=PLAIN\nsasl.username={USER}\n\
         sasl.password={PASSWORD}"
    );
    for file in [PKCS12, JKS, JAVA_PEM, LIBRDKAFKA_PEM] {
        assert_contains(&why("MUTUAL", file, 0).await, &[CAUSE]);
    }
    assert_contains(&why("SCRAM", &scram, 0).await, &[CAUSE]);
    assert_contains(&why("PLAIN", &plain, 0).await, &[CAUSE]);

    let without_key = "security.protocol=SSL\nssl.ca.location=ca.pem";
    for (listener, file, expected) in [
        (
            "SCRAM",
            scram.replace(PASSWORD, "bad-secret"),
            "Check the login",
        ),
        (
            "SCRAM",
            scram.replace("trust.JKS", "other.pem"),
            "ssl.truststore.location",
        ),
        ("SCRAM", plain.clone(), "security.protocol"),
        ("TLS", String::new(), "security.protocol"),
        (
            "TLS",
            scram.clone(),
            "does not use SASL. Change security.protocol",
        ),
        (
            "SCRAM",
            scram
                .replace("=SCRAM-SHA-256", "=PLAIN")
                .replace("scram.Scram", "plain.Plain"),
            "Change sasl.mechanism",
        ),
        ("MUTUAL", without_key.into(), "set ssl.keystore.location"),
        ("TLS", without_key.replace("ca.pem", "'ca.pem'"), "Quotes"),
        ("MUTUAL", PKCS12.replace("=store-", "=bad-"), "password"),
        (
            "MUTUAL",
            JKS.replace(": key-", ": bad-"),
            "ssl.key.password",
        ),
        (
            "MUTUAL",
            JAVA_PEM.replace("=key-", "=bad-"),
            "ssl.key.password",
        ),
        (
            "MUTUAL",
            format!("{JKS}\nssl.crl.location=a"),
            "ssl.crl.location",
        ),
    ] {
        let output = why(listener, &file, 1).await;
        assert_contains(&output, &[expected]);
        assert!(!output.contains("-secret") && !output.contains(PASSWORD));
    }
}

#[tokio::test]
async fn oauth_client_logs_in() {
    let secured = SecuredKafka::shared().await;
    start_home_made_incident(secured.kafka, "direct-oauth").await;
    let endpoint = TokenServer::start(&secured.server).await.url("/token");
    let servers = secured.address("TOKEN");
    let flags = format!("--bootstrap-server {servers} --command-config client.properties");
    let visitor = Visitor::with_flags(&flags).with_variables("SSL_CERT_FILE=ca.pem");
    visitor.user.write("ca.pem", &secured.ca);

    for (secret, code, expected) in [
        (CLIENT_SECRET, 0, CAUSE),
        ("bad-secret", 1, "invalid_client"),
    ] {
        let file = format!(
            "security.protocol=SASL_PLAINTEXT
             sasl.mechanism=OAUTHBEARER
             sasl.oauthbearer.token.endpoint.url={endpoint}
             sasl.oauthbearer.client.id={CLIENT_ID}
             sasl.oauthbearer.client.secret={secret}"
        );
        visitor.user.write("client.properties", &file);
        let output = visitor.run("why direct-oauth", code).await;
        assert_contains(&output, &[expected]);
        assert!(!output.contains(secret), "{output}");
    }
}

#[tokio::test]
async fn unreachable_advertised_address_is_named() {
    let options = KafkaOptions {
        listeners: &[("FORWARDED", "PLAINTEXT")],
        ..KafkaOptions::default()
    };
    let kafka = Kafka::dedicated(options).await;
    let advertised = format!("127.0.0.1:{}", free_port());
    let listeners = format!("DIRECT://{},FORWARDED://{advertised}", kafka.direct());
    kafka.kill(0);
    kafka.append_properties(0, &format!("advertised.listeners={listeners}\n"));
    kafka.restart(0).await;

    let forwarded = format!("--bootstrap-server 127.0.0.1:{}", kafka.port("FORWARDED"));
    let output = Visitor::with_flags(&forwarded).run("", 1).await;
    assert_contains(&output, &[&advertised, "port-forward"]);
}

#[tokio::test]
async fn silent_bootstrap_server_is_passed_over() {
    let kafka = Kafka::shared().await;
    start_home_made_incident(kafka, "direct-silent").await;
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let silent = listener.local_addr().expect("an address");
    let visitor = Visitor::with_flags(&format!("--bootstrap-server {silent},{}", kafka.direct()));
    assert_contains(&visitor.run("why direct-silent", 0).await, &[CAUSE]);
}

#[tokio::test]
async fn outage_during_the_count_fails_the_list() {
    let kafka = Kafka::dedicated(KafkaOptions::default()).await;
    start_share_incident(kafka, "direct-outage").await;
    let count = kafka.proxy.hold_with_retries(Gate {
        api: FETCH,
        contains: Vec::new(),
        nth: 1,
        side: Side::Request,
    });
    let outage = async {
        count.reached().await;
        kafka.kill(0);
    };

    let visitor = Visitor::with_flags(&format!("--bootstrap-server {}", kafka.proxied()));
    let (output, ()) = tokio::join!(visitor.run("", 1), outage);
    assert_contains(&output, &["Kafka is unreachable"]);
    assert!(!output.contains("No dead letters"), "{output}");
}
