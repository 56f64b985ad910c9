//! Parses PEM, tolerating damage from editors, templates and `cat`. Errors from rustls quote the
//! input, so they are never exposed.

use super::TlsError;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};

const DASHES: &str = "-----";

/// Markers of common mistakes, each with a hint.
const HINTS: [(&str, &str); 6] = [
    (
        "LS0tLS1CRUdJT",
        "it is base64-encoded twice; decode it once with base64 -d",
    ),
    (
        "BEGIN PKCS7",
        "it is PKCS#7; convert it with openssl pkcs7 -print_certs -in FILE",
    ),
    (
        "BEGIN TRUSTED CERTIFICATE",
        "it is in OpenSSL's own format; convert it with openssl x509 -in FILE",
    ),
    (
        "CERTIFICATE REQUEST",
        "it is a certificate signing request; have a CA sign it",
    ),
    ("—", "an editor has changed its dashes; copy it again"),
    ("–", "an editor has changed its dashes; copy it again"),
];

/// Returns at least one certificate.
pub fn certificates(text: &str) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let text = normalize(text);
    let parsed: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text.as_bytes()).collect();
    let parsed = parsed.map_err(|_| TlsError::InvalidCertificate)?;
    if parsed.is_empty() {
        return Err(TlsError::NoCertificate(
            hint(&text).unwrap_or("it has no line -----BEGIN CERTIFICATE-----"),
        ));
    }
    Ok(parsed)
}

pub fn key(text: &str) -> Result<PrivateKeyDer<'static>, TlsError> {
    if text.contains("BEGIN ENCRYPTED") || text.contains("4,ENCRYPTED") {
        return Err(TlsError::NoKey(
            "it is password-protected; decrypt it with openssl pkey -in FILE",
        ));
    }
    let missing = || {
        TlsError::NoKey(
            hint(text).unwrap_or("it has no complete -----BEGIN PRIVATE KEY----- block"),
        )
    };
    PrivateKeyDer::from_pem_slice(normalize(text).as_bytes()).map_err(|_| missing())
}

fn hint(text: &str) -> Option<&'static str> {
    HINTS
        .into_iter()
        .find(|(marker, _)| text.contains(marker))
        .map(|(_, hint)| hint)
}

/// Puts each BEGIN and END marker on its own line and removes all whitespace between the markers.
fn normalize(text: &str) -> String {
    let text = text
        .replace("\\n", "\n")
        .replace("\\r", "\n")
        .replace('\u{a0}', " ");
    let line = |part: &str| {
        if part.starts_with("BEGIN ") || part.starts_with("END ") {
            format!("{DASHES}{part}{DASHES}\n")
        } else {
            part.split_whitespace().chain(["\n"]).collect()
        }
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
        fn any_line_ending_keeps_all_certificates(
            all in prop::collection::vec(prop::collection::vec(any::<u8>(), 3..90), 1..4),
            end in prop::sample::select(vec!["\n", "\r\n", "\r", " ", "\\n", "\n    ", ""]),
            separator in prop::sample::select(vec!["", "\n", "\u{feff}", "\nsubject=CN=a\n-------\n"]),
        ) {
            let file = |der: &Vec<u8>| {
                let text = BASE64_STANDARD.encode(der);
                ["-----BEGIN CERTIFICATE-----", &text[..3], &text[3..], "-----END CERTIFICATE-----"].join(end)
            };
            let read = certificates(&all.iter().map(file).collect::<Vec<_>>().join(separator)).unwrap();
            prop_assert_eq!(read.iter().map(|der| der.to_vec()).collect::<Vec<_>>(), all);
        }
    }
}
