//! TLS as the wire client speaks it: by rustls, which the Kubernetes client brings along.

mod pem;
mod trust;

use std::io;
use std::sync::Arc;
use tokio_rustls::rustls::crypto::aws_lc_rs;
use tokio_rustls::rustls::pki_types::UnixTime;
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio_rustls::rustls::{self, AlertDescription, CertificateError, ClientConfig};

use self::trust::Trust;
use super::open_error::OpenError;
use crate::settings::{Identity, Tls};

const ALGORITHMS: &str = "RSA from 2048 bits, ECDSA on P-256, P-384 or P-521, or Ed25519";

/// What is wrong with a file, in words that follow its name. Says nothing of what it holds.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TlsError {
    #[error("holds no certificate in PEM: {0}")]
    FindCertificate(&'static str),
    #[error("holds a certificate that is damaged or cut off; copy it anew")]
    ReadCertificate,
    #[error("holds no private key in PEM: {0}")]
    FindKey(&'static str),
    #[error("holds a private key{0} that can't be used; it has to be {ALGORITHMS}")]
    UseKey(&'static str),
    #[error("holds a private key that belongs to none of the certificates beside it; take both from the same issue")]
    MatchKey,
    #[error("is not set, and the system has no root certificates; name a Secret with the CA there")]
    FindRoots,
}

/// Whether it can be used at all; what a broker says to it is seen when it is asked.
pub fn check_ca(pem: &str) -> Result<(), TlsError> {
    Trust::new(&Tls { ca: Some(pem.into()), ..Tls::default() }).map(drop)
}

pub fn check_system_roots() -> Result<(), TlsError> {
    Trust::new(&Tls::default()).map(drop)
}

pub fn check_identity(identity: &Identity) -> Result<(), TlsError> {
    shown(identity).map(drop)
}

pub fn config(tls: &Tls) -> Result<Arc<ClientConfig>, String> {
    let trust = Trust::new(tls).map_err(|error| format!("the CA {error}"))?;
    let shown = tls.identity.as_ref().map(shown).transpose().map_err(|error| format!("the client's Secret {error}"))?;
    let builder = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .map_err(|error| error.to_string())?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(trust));
    Ok(Arc::new(match shown {
        Some(shown) => builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(shown))),
        None => builder.with_no_client_auth(),
    }))
}

/// The key's own certificate comes first, wherever the file has it.
fn shown(identity: &Identity) -> Result<CertifiedKey, TlsError> {
    let (mut chain, key) = (pem::certificates(&identity.certificates)?, pem::key(identity.key.reveal())?);
    let key = aws_lc_rs::sign::any_supported_type(&key).map_err(|_| TlsError::UseKey(on_curve(key.secret_der())))?;
    let public = key.public_key().ok_or(TlsError::MatchKey)?.to_vec();
    // By its bytes: rustls reads no certificate of version 1, which openssl makes and brokers take.
    let own = chain.iter().position(|certificate| contains(certificate, &public)).ok_or(TlsError::MatchKey)?;
    chain[..=own].reverse();
    Ok(CertifiedKey::new(chain, key))
}

fn contains(bytes: &[u8], part: &[u8]) -> bool {
    bytes.windows(part.len()).any(|window| window == part)
}

/// Names a curve that rustls lacks, by its object identifier.
fn on_curve(der: &[u8]) -> &'static str {
    let curves: [(&[u8], _); 4] = [
        (b"\x06\x05\x2b\x81\x04\x00\x0a", " on the curve secp256k1"),
        (b"\x06\x05\x2b\x81\x04\x00\x21", " on the curve P-224"),
        (b"\x06\x09\x2b\x24\x03\x03\x02\x08\x01\x01", " on a Brainpool curve"),
        (b"\x06\x03\x2b\x65\x71", " on the curve Ed448"),
    ];
    curves.into_iter().find(|(id, _)| contains(der, id)).map_or("", |(_, name)| name)
}

const NO_TLS: &str = "it does not speak TLS there; it may be a plaintext listener";

/// Tells a broker that is not trusted from one that does not trust us, and both from one that can't be reached.
pub fn explain(error: io::Error) -> OpenError {
    match rustls_error(&error) {
        Some(rustls::Error::InvalidCertificate(why)) => {
            OpenError::Trust(format!("its certificate is not trusted ({})", doubt(why)))
        }
        Some(rustls::Error::AlertReceived(
            alert @ (AlertDescription::BadCertificate | AlertDescription::CertificateRequired),
        )) => OpenError::ShowCertificate(format!("it wants a client certificate of a CA that it trusts ({alert:?})")),
        Some(rustls::Error::AlertReceived(alert)) => {
            OpenError::BeTrusted(format!("it ends the TLS handshake ({alert:?})"))
        }
        Some(rustls::Error::InvalidMessage(_)) => OpenError::Connect(io::Error::other(NO_TLS)),
        Some(other) => OpenError::Connect(io::Error::other(other.to_string())),
        None if error.kind() == io::ErrorKind::UnexpectedEof => OpenError::Connect(io::Error::other(NO_TLS)),
        None => OpenError::Connect(error),
    }
}

/// What is wrong with a certificate. Of one that is out of its time rustls tells the present time too, which is never the same.
fn doubt(why: &CertificateError) -> String {
    match why {
        CertificateError::ExpiredContext { not_after, .. } => format!("it expired at {}", time(*not_after)),
        CertificateError::NotValidYetContext { not_before, .. } => format!("it is valid from {}", time(*not_before)),
        CertificateError::UnknownIssuer => "no CA that is trusted has signed it".into(),
        CertificateError::NotValidForNameContext { expected, .. } => {
            format!("its subjectAltName does not have {}; the common name does not count", expected.to_str())
        }
        CertificateError::UnsupportedSignatureAlgorithmContext { signature_algorithm_id: id, .. }
        | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { public_key_algorithm_id: id, .. } => {
            format!(
                "its signature{} can't be checked; it has to be by {ALGORITHMS}, with SHA-256 or more",
                on_curve(id)
            )
        }
        other => match trust::cause(other) {
            Some(webpki::Error::CaUsedAsEndEntity) => {
                "it is a CA's certificate, and not itself among those that are trusted".into()
            }
            Some(webpki::Error::UnsupportedCertVersion) => {
                "it is of X.509 version 1; issue it with a subjectAltName".into()
            }
            _ => other.to_string(),
        },
    }
}

fn time(of: UnixTime) -> jiff::Timestamp {
    let told = i64::try_from(of.as_secs()).ok().and_then(|seconds| jiff::Timestamp::from_second(seconds).ok());
    told.unwrap_or(jiff::Timestamp::MAX)
}

/// What TLS has to say of a stream that broke.
pub fn rustls_error(error: &io::Error) -> Option<&rustls::Error> {
    error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::Hidden;
    use std::time::Duration;

    #[test]
    fn what_is_told_of_a_certificate_out_of_its_time_stays_the_same() {
        let at = |seconds| UnixTime::since_unix_epoch(Duration::from_secs(seconds));
        let told = |why| explain(io::Error::other(rustls::Error::InvalidCertificate(why))).to_string();
        let (time, new_year) = (at(1_777_777_777), at(1_767_225_600));
        let table = [
            (CertificateError::ExpiredContext { time, not_after: new_year }, "it expired at 2026-01-01T00:00:00Z"),
            (
                CertificateError::NotValidYetContext { time, not_before: new_year },
                "it is valid from 2026-01-01T00:00:00Z",
            ),
            (CertificateError::UnknownIssuer, "no CA that is trusted has signed it"),
        ];
        for (why, words) in table {
            assert_eq!(told(why), format!("its certificate is not trusted ({words})"));
        }
    }

    #[test]
    fn what_is_no_certificate_is_told_without_showing_it() {
        assert!(matches!(check_ca("my password"), Err(TlsError::FindCertificate(_))));
        let broken = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
        assert_eq!(check_ca(broken), Err(TlsError::ReadCertificate));
        let identity = Identity { certificates: "none".into(), key: Hidden::new("none") };
        assert!(matches!(check_identity(&identity), Err(TlsError::FindCertificate(_))));
    }
}
