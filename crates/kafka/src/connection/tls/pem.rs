//! PEM as editors, templates and `cat` leave it. What rustls says of a file shows bytes of it, so that is never passed on.

use super::TlsError;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};

const DASHES: &str = "-----";

/// By what a file has in it, why it is not what is wanted.
const CAUSES: [(&str, &str); 6] = [
    ("LS0tLS1CRUdJT", "it is in base64 twice; decode it once with base64 -d"),
    ("BEGIN PKCS7", "it is PKCS#7; convert it with openssl pkcs7 -print_certs -in FILE"),
    ("BEGIN TRUSTED CERTIFICATE", "it is in OpenSSL's own form; convert it with openssl x509 -in FILE"),
    ("CERTIFICATE REQUEST", "it is a request for a certificate; have a CA sign it"),
    ("—", "an editor has changed its dashes; copy it anew"),
    ("–", "an editor has changed its dashes; copy it anew"),
];

/// One at least.
pub fn certificates(text: &str) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let text = tidy(text);
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text.as_bytes()).collect();
    let found = found.map_err(|_| TlsError::ReadCertificate)?;
    match found.is_empty() {
        true => Err(TlsError::FindCertificate(cause(&text).unwrap_or("it has no line -----BEGIN CERTIFICATE-----"))),
        false => Ok(found),
    }
}

pub fn key(text: &str) -> Result<PrivateKeyDer<'static>, TlsError> {
    if text.contains("BEGIN ENCRYPTED") || text.contains("4,ENCRYPTED") {
        return Err(TlsError::FindKey("it is protected by a password; take that off with openssl pkey -in FILE"));
    }
    let missing = || TlsError::FindKey(cause(text).unwrap_or("it has no whole block -----BEGIN PRIVATE KEY-----"));
    PrivateKeyDer::from_pem_slice(tidy(text).as_bytes()).map_err(|_| missing())
}

fn cause(text: &str) -> Option<&'static str> {
    CAUSES.into_iter().find(|(sign, _)| text.contains(sign)).map(|(_, cause)| cause)
}

/// Gives each BEGIN and END a line of its own, and takes all space out from between them.
fn tidy(text: &str) -> String {
    let text = text.replace("\\n", "\n").replace("\\r", "\n").replace('\u{a0}', " ");
    let line = |part: &str| match part.starts_with("BEGIN ") || part.starts_with("END ") {
        true => format!("{DASHES}{part}{DASHES}\n"),
        false => part.split_whitespace().chain(["\n"]).collect(),
    };
    text.split(DASHES).map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use base64::Engine;
    use base64::prelude::BASE64_STANDARD;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn no_certificate_is_dropped_however_lines_end_and_files_are_joined(
            all in prop::collection::vec(prop::collection::vec(any::<u8>(), 3..90), 1..4),
            end in prop::sample::select(vec!["\n", "\r\n", "\r", " ", "\\n", "\n    ", ""]),
            joint in prop::sample::select(vec!["", "\n", "\u{feff}", "\nsubject=CN=a\n-------\n"]),
        ) {
            let file = |der: &Vec<u8>| {
                let text = BASE64_STANDARD.encode(der);
                ["-----BEGIN CERTIFICATE-----", &text[..3], &text[3..], "-----END CERTIFICATE-----"].join(end)
            };
            let read = certificates(&all.iter().map(file).collect::<Vec<_>>().join(joint)).unwrap();
            prop_assert_eq!(read.iter().map(|der| der.to_vec()).collect::<Vec<_>>(), all);
        }
    }
}
