//! Certificates as OpenSSL and corporate CAs issue them.

use super::*;
use crate::support::secured::{CertificateAndKey, escape_pem};
use redrive::kafka::admin::AdminError;
use redrive::kafka::settings::Tls;

const OPENSSL_COMMANDS: [&str; 13] = [
    "req -x509 -nodes -subj /CN=self -newkey rsa:2048 -addext subjectAltName=IP:127.0.0.1 -keyout \
     self.key -out self.crt",
    "req -x509 -nodes -subj /CN=p521 -newkey ec -pkeyopt ec_paramgen_curve:P-521 -sha512 -keyout \
     p521.key -out p521.crt",
    "req -x509 -nodes -subj /CN=p256 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -sha512 -keyout \
     p256.key -out p256.crt",
    "req -nodes -subj /CN=broker -newkey ec -pkeyopt ec_paramgen_curve:P-256 -keyout broker.key \
     -out broker.csr",
    "x509 -req -in broker.csr -extfile names -sha512 -set_serial 1 -CA p521.crt -CAkey p521.key \
     -out by-p521.crt",
    "x509 -req -in broker.csr -extfile names -sha512 -set_serial 2 -CA p256.crt -CAkey p256.key \
     -out by-p256.crt",
    "req -nodes -subj /CN=client -newkey ec -pkeyopt ec_paramgen_curve:P-521 -keyout client.key \
     -out client.csr",
    "x509 -req -in client.csr -sha512 -set_serial 3 -CA p521.crt -CAkey p521.key -out client.crt",
    "x509 -in p521.crt -outform DER -out der",
    "pkcs12 -export -in client.crt -inkey client.key -passout pass:secret -out p12",
    "pkey -in client.key -aes256 -passout pass:secret -out encrypted",
    "crl2pkcs7 -nocrl -certfile client.crt -out p7",
    "genpkey -algorithm ec -pkeyopt ec_paramgen_curve:brainpoolP256r1 -out brainpool",
];

struct Files(tempfile::TempDir);

impl Files {
    fn generate() -> Self {
        let folder = tempfile::tempdir().expect("a folder");
        std::fs::write(folder.path().join("names"), "subjectAltName=IP:127.0.0.1").expect("a file");
        for command in OPENSSL_COMMANDS {
            let output = std::process::Command::new("openssl")
                .args(command.split(' '))
                .current_dir(&folder)
                .output();
            let output = output.expect("openssl starts: install it");
            assert!(output.status.success(), "{command}: {output:?}");
        }
        Self(folder)
    }

    fn bytes(&self, name: &str) -> Vec<u8> {
        std::fs::read(self.0.path().join(name)).expect("the file")
    }

    fn text(&self, name: &str) -> String {
        String::from_utf8(self.bytes(name)).expect("text")
    }

    async fn broker(&self) -> SecuredKafka {
        let settings = [
            ("tls.ssl.keystore.certificate.chain", "self.crt"),
            ("tls.ssl.keystore.key", "self.key"),
            ("scram.ssl.keystore.certificate.chain", "by-p256.crt"),
            ("scram.ssl.keystore.key", "broker.key"),
            ("mutual.ssl.keystore.certificate.chain", "by-p521.crt"),
            ("mutual.ssl.keystore.key", "broker.key"),
            ("mutual.ssl.truststore.certificates", "p521.crt"),
        ];
        let lines = settings
            .map(|(name, file)| format!("listener.name.{name}={}\n", escape_pem(&self.text(file))));
        SecuredKafka::start(&lines.concat()).await
    }
}

#[tokio::test]
async fn openssl_files_connect_or_get_a_remedy() {
    let files = Files::generate();
    let world = World::begin_on(files.broker().await, "connections-openssl").await;
    let table = [
        (
            "p521",
            ["p521.crt", "client.crt", "client.key"],
            "Ready",
            "",
        ),
        (
            "leaf",
            ["by-p521.crt", "client.crt", "client.key"],
            "Ready",
            "",
        ),
        (
            "other",
            ["by-p256.crt", "client.crt", "client.key"],
            "SecretInvalid",
            "no trusted CA has signed it",
        ),
        (
            "der",
            ["der", "client.crt", "client.key"],
            "SecretInvalid",
            "ca.crt of Secret der is binary, but must be PEM",
        ),
        (
            "p12",
            ["p521.crt", "client.crt", "p12"],
            "SecretInvalid",
            "user.key of Secret p12 is binary",
        ),
        (
            "p7",
            ["p521.crt", "p7", "client.key"],
            "SecretInvalid",
            "user.crt of Secret p7 contains no PEM certificate: it is PKCS#7",
        ),
        (
            "locked",
            ["p521.crt", "client.crt", "encrypted"],
            "SecretInvalid",
            "password-protected",
        ),
        (
            "curve",
            ["p521.crt", "client.crt", "brainpool"],
            "SecretInvalid",
            "on a Brainpool curve",
        ),
        (
            "mixed",
            ["p521.crt", "client.crt", "self.key"],
            "SecretInvalid",
            "matches none of its certificates",
        ),
    ];
    for (name, file_names, reason, phrase) in table {
        let [ca, certificate, key] = file_names.map(|file| files.bytes(file));
        world
            .put_files(
                name,
                &[
                    ("ca.crt", &ca),
                    ("user.crt", &certificate),
                    ("user.key", &key),
                ],
            )
            .await;
        world.apply(name, &world.mutual(name)).await;
        world.until_ready_says(name, reason, phrase).await;
    }
    let tls = json!({"bootstrapServers": world.secured.address("TLS"), "tls": {"caSecret": {}}});
    for (name, kafka) in [("self", tls), ("p256", world.scram())] {
        world
            .put_strings(name, json!({"ca.pem": files.text(&format!("{name}.crt"))}))
            .await;
        world
            .apply(name, &with(kafka, &[("/tls/caSecret/name", json!(name))]))
            .await;
        world.until_ready_is(name, "Ready").await;
    }
}

#[tokio::test]
async fn self_signed_certificate_needs_trust_host_and_validity() {
    let self_signed = |host: &str, expiry_year: i32| {
        let mut params = rcgen::CertificateParams::new(vec![host.to_owned()]).expect("parameters");
        params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        params.not_after = rcgen::date_time_ymd(expiry_year, 1, 1);
        let key = rcgen::KeyPair::generate().expect("a key");
        CertificateAndKey {
            certificate: params.self_signed(&key).expect("a certificate").pem(),
            key: key.serialize_pem(),
        }
    };
    let table = [
        (
            self_signed("127.0.0.1", 2999),
            Some(self_signed("127.0.0.1", 2999).certificate),
            "not itself in the trust store",
        ),
        (
            self_signed("other.example", 2999),
            None,
            "subjectAltName does not include 127.0.0.1",
        ),
        (self_signed("127.0.0.1", 2001), None, "it expired at 2001"),
    ];
    for (presented, trusted, phrase) in table {
        // Any TLS server works here, because the connection fails during the handshake.
        let address = TokenServer::start(&presented).await.url("");
        let tls = Some(Tls {
            ca: trusted.or(Some(presented.certificate)),
            ..Tls::default()
        });
        let error = Admin::connect(&Settings {
            tls,
            ..Settings::plaintext(address)
        })
        .cluster()
        .await
        .expect_err(phrase);
        assert!(
            matches!(&error, AdminError::UntrustedBroker { reason, .. } if reason.contains(phrase)),
            "{error}"
        );
    }
}
