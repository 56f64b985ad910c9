//! TLS client configuration and error messages. It uses rustls, which the Kubernetes client already
//! depends on.

mod config;
mod pem;
mod verifier;

pub use config::{Identity, Tls};

use std::io;
use std::sync::Arc;
use tokio_rustls::rustls::crypto::aws_lc_rs;
use tokio_rustls::rustls::pki_types::UnixTime;
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio_rustls::rustls::{self, AlertDescription, CertificateError, ClientConfig};

use self::verifier::Verifier;
use super::error::OpenError;

const ALGORITHMS: &str = "RSA from 2048 bits, ECDSA on P-256, P-384 or P-521, or Ed25519";

/// A problem with a PEM file. The message continues a sentence that starts with the file's name,
/// and never quotes its content.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TlsError {
    #[error("contains no PEM certificate: {0}")]
    NoCertificate(&'static str),
    #[error("contains a damaged or truncated certificate; copy it again")]
    InvalidCertificate,
    #[error("contains no PEM private key: {0}")]
    NoKey(&'static str),
    #[error("contains an unsupported private key{0}; it must be {ALGORITHMS}")]
    UnsupportedKey(&'static str),
    #[error(
        "contains a private key that matches none of its certificates; use a key and certificate \
         issued together"
    )]
    KeyMismatch,
    #[error("is not set, and the system has no root certificates; set it to a Secret with the CA")]
    NoRoots,
}

/// Checks that the CA is usable. Only connecting shows whether it signed a broker's certificate.
pub fn check_ca(pem: &str) -> Result<(), TlsError> {
    Verifier::new(&Tls {
        ca: Some(pem.into()),
        ..Tls::default()
    })
    .map(drop)
}

pub fn check_system_roots() -> Result<(), TlsError> {
    Verifier::new(&Tls::default()).map(drop)
}

pub fn check_identity(identity: &Identity) -> Result<(), TlsError> {
    certified_key(identity).map(drop)
}

pub fn client_config(tls: &Tls) -> Result<Arc<ClientConfig>, String> {
    let verifier = Verifier::new(tls).map_err(|error| format!("the CA {error}"))?;
    let client_key = tls.identity.as_ref().map(certified_key).transpose();
    let client_key = client_key.map_err(|error| format!("the client's Secret {error}"))?;
    let builder = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .map_err(|error| error.to_string())?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier));
    Ok(Arc::new(match client_key {
        Some(client_key) => {
            builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(client_key)))
        }
        None => builder.with_no_client_auth(),
    }))
}

/// Puts the certificate that matches the key first, wherever it is in the file.
fn certified_key(identity: &Identity) -> Result<CertifiedKey, TlsError> {
    let mut chain = pem::certificates(&identity.certificates)?;
    let key = pem::key(identity.key.reveal())?;
    let key = aws_lc_rs::sign::any_supported_type(&key)
        .map_err(|_| TlsError::UnsupportedKey(unsupported_curve_note(key.secret_der())))?;
    let public = key.public_key().ok_or(TlsError::KeyMismatch)?.to_vec();
    // Search the raw bytes, because rustls cannot parse X.509 version 1, which openssl produces and
    // brokers accept.
    let leaf = chain
        .iter()
        .position(|certificate| contains(certificate, &public))
        .ok_or(TlsError::KeyMismatch)?;
    chain[..=leaf].reverse();
    Ok(CertifiedKey::new(chain, key))
}

fn contains(bytes: &[u8], part: &[u8]) -> bool {
    bytes.windows(part.len()).any(|window| window == part)
}

/// Names a curve that rustls does not support, if the DER contains its object identifier.
fn unsupported_curve_note(der: &[u8]) -> &'static str {
    let curves: [(&[u8], _); 4] = [
        (b"\x06\x05\x2b\x81\x04\x00\x0a", " on the curve secp256k1"),
        (b"\x06\x05\x2b\x81\x04\x00\x21", " on the curve P-224"),
        (
            b"\x06\x09\x2b\x24\x03\x03\x02\x08\x01\x01",
            " on a Brainpool curve",
        ),
        (b"\x06\x03\x2b\x65\x71", " on the curve Ed448"),
    ];
    curves
        .into_iter()
        .find(|(id, _)| contains(der, id))
        .map_or("", |(_, name)| name)
}

const NO_TLS: &str = "it does not use TLS on this port; it may be a plaintext listener";

/// Distinguishes an untrusted server, a server that rejects the client, and a network failure.
pub fn classify_error(error: io::Error) -> OpenError {
    match rustls_error(&error) {
        Some(rustls::Error::InvalidCertificate(cause)) => OpenError::Untrusted(format!(
            "its certificate is not trusted ({})",
            describe(cause)
        )),
        Some(rustls::Error::AlertReceived(
            alert @ (AlertDescription::BadCertificate | AlertDescription::CertificateRequired),
        )) => OpenError::ClientCertificateRejected(format!(
            "it requires a client certificate from a CA that it trusts ({alert:?})"
        )),
        Some(rustls::Error::AlertReceived(alert)) => {
            OpenError::HandshakeRejected(format!("it aborted the TLS handshake ({alert:?})"))
        }
        Some(rustls::Error::InvalidMessage(_)) => OpenError::Connect(io::Error::other(NO_TLS)),
        Some(other) => OpenError::Connect(io::Error::other(other.to_string())),
        None if error.kind() == io::ErrorKind::UnexpectedEof => {
            OpenError::Connect(io::Error::other(NO_TLS))
        }
        None => OpenError::Connect(error),
    }
}

/// Describes a certificate error. rustls includes the current time in validity errors, which would
/// change the message on every retry.
fn describe(cause: &CertificateError) -> String {
    match cause {
        CertificateError::ExpiredContext { not_after, .. } => {
            format!("it expired at {}", timestamp(*not_after))
        }
        CertificateError::NotValidYetContext { not_before, .. } => {
            format!("it is valid from {}", timestamp(*not_before))
        }
        CertificateError::UnknownIssuer => "no trusted CA has signed it".into(),
        CertificateError::NotValidForNameContext { expected, .. } => {
            format!(
                "its subjectAltName does not include {}; the common name is ignored",
                expected.to_str()
            )
        }
        CertificateError::UnsupportedSignatureAlgorithmContext {
            signature_algorithm_id: id,
            ..
        }
        | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext {
            public_key_algorithm_id: id,
            ..
        } => {
            format!(
                "its signature{} cannot be verified; it must use {ALGORITHMS}, with SHA-256 or \
                 stronger",
                unsupported_curve_note(id)
            )
        }
        other => match verifier::webpki_error(other) {
            Some(webpki::Error::CaUsedAsEndEntity) => {
                "it is a CA certificate and is not itself in the trust store".into()
            }
            Some(webpki::Error::UnsupportedCertVersion) => {
                "it is X.509 version 1; reissue it with a subjectAltName".into()
            }
            _ => other.to_string(),
        },
    }
}

fn timestamp(time: UnixTime) -> jiff::Timestamp {
    let seconds = i64::try_from(time.as_secs()).unwrap_or(i64::MAX);
    jiff::Timestamp::from_second(seconds).unwrap_or(jiff::Timestamp::MAX)
}

/// Extracts the TLS error, if any, from a stream's I/O error.
pub fn rustls_error(error: &io::Error) -> Option<&rustls::Error> {
    error
        .get_ref()
        .and_then(|inner| inner.downcast_ref::<rustls::Error>())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::secret::Redacted;
    use std::time::Duration;

    #[test]
    fn validity_errors_omit_current_time() {
        let at = |seconds| UnixTime::since_unix_epoch(Duration::from_secs(seconds));
        let message = |cause| {
            classify_error(io::Error::other(rustls::Error::InvalidCertificate(cause))).to_string()
        };
        let (time, new_year) = (at(1_777_777_777), at(1_767_225_600));
        let table = [
            (
                CertificateError::ExpiredContext {
                    time,
                    not_after: new_year,
                },
                "it expired at 2026-01-01T00:00:00Z",
            ),
            (
                CertificateError::NotValidYetContext {
                    time,
                    not_before: new_year,
                },
                "it is valid from 2026-01-01T00:00:00Z",
            ),
            (
                CertificateError::UnknownIssuer,
                "no trusted CA has signed it",
            ),
        ];
        for (cause, expected) in table {
            assert_eq!(
                message(cause),
                format!("its certificate is not trusted ({expected})")
            );
        }
    }

    #[test]
    fn invalid_certificates_are_rejected() {
        assert!(matches!(
            check_ca("my password"),
            Err(TlsError::NoCertificate(_))
        ));
        let broken = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
        assert_eq!(check_ca(broken), Err(TlsError::InvalidCertificate));
        let identity = Identity {
            certificates: "none".into(),
            key: Redacted::new("none"),
        };
        assert!(matches!(
            check_identity(&identity),
            Err(TlsError::NoCertificate(_))
        ));
    }
}
