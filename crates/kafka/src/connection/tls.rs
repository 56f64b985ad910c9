//! TLS as the wire client speaks it: by rustls, which the Kubernetes client brings along.

use std::io;
use std::sync::Arc;
use tokio_rustls::rustls::crypto::aws_lc_rs;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use tokio_rustls::rustls::{self, CertificateError, ClientConfig, RootCertStore};

use super::open_error::OpenError;
use crate::settings::{Identity, Tls};

/// What of the settings can't be used. Says nothing of what they hold.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TlsError {
    #[error("the CA holds no certificate in PEM")]
    FindCa,
    #[error("the CA is no PEM: each BEGIN and each END needs a line of its own, with base64 between them")]
    ReadCa,
    #[error("the CA can't be used: {0}")]
    UseCa(String),
    #[error("the system has no root certificates")]
    FindRoots,
    #[error("the client certificate is none in PEM")]
    FindCertificate,
    #[error("the private key is none in PEM, or is protected by a password")]
    FindKey,
    #[error("the client certificate and its key can't be used together: {0}")]
    UseIdentity(String),
}

/// Whether the settings can be used at all; what a broker says to them is seen when it is asked.
pub fn check(tls: &Tls) -> Result<(), TlsError> {
    config(tls).map(drop)
}

pub fn config(tls: &Tls) -> Result<Arc<ClientConfig>, TlsError> {
    let roots = match &tls.ca {
        Some(pem) => given(pem)?,
        None => of_the_system()?,
    };
    let builder = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .map_err(|error| TlsError::UseCa(error.to_string()))?
        .with_root_certificates(roots);
    let config = match &tls.identity {
        Some(identity) => {
            let (certificates, key) = shown(identity)?;
            builder
                .with_client_auth_cert(certificates, key)
                .map_err(|error| TlsError::UseIdentity(error.to_string()))?
        }
        None => builder.with_no_client_auth(),
    };
    Ok(Arc::new(config))
}

fn given(pem: &str) -> Result<RootCertStore, TlsError> {
    let mut roots = RootCertStore::empty();
    for certificate in CertificateDer::pem_slice_iter(pem.as_bytes()) {
        // What the reader says of it shows bytes of it, which may be a key's.
        let certificate = certificate.map_err(|_| TlsError::ReadCa)?;
        roots.add(certificate).map_err(|error| TlsError::UseCa(error.to_string()))?;
    }
    if roots.is_empty() { Err(TlsError::FindCa) } else { Ok(roots) }
}

fn of_the_system() -> Result<RootCertStore, TlsError> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    if roots.is_empty() { Err(TlsError::FindRoots) } else { Ok(roots) }
}

fn shown(identity: &Identity) -> Result<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>), TlsError> {
    let certificates = CertificateDer::pem_slice_iter(identity.certificates.as_bytes()).collect::<Result<Vec<_>, _>>();
    let certificates = certificates.ok().filter(|all| !all.is_empty()).ok_or(TlsError::FindCertificate)?;
    let key = PrivateKeyDer::from_pem_slice(identity.key.reveal().as_bytes()).map_err(|_| TlsError::FindKey)?;
    Ok((certificates, key))
}

const NO_TLS: &str = "it does not speak TLS there; it may be a plaintext listener";

/// Tells a broker that is not trusted from one that does not trust us, and both from one that can't be reached.
pub fn explain(error: io::Error) -> OpenError {
    match rustls_error(&error) {
        Some(rustls::Error::InvalidCertificate(why)) => {
            OpenError::Trust(format!("its certificate is not trusted ({})", doubt(why)))
        }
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
        other => format!("{other:?}"),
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
            (CertificateError::UnknownIssuer, "UnknownIssuer"),
        ];
        for (why, words) in table {
            assert_eq!(told(why), format!("its certificate is not trusted ({words})"));
        }
    }

    #[test]
    fn what_is_no_certificate_is_told_without_showing_it() {
        let tls = |ca: &str| Tls { ca: Some(ca.into()), identity: None };
        assert_eq!(config(&tls("my password")).err(), Some(TlsError::FindCa));
        let broken = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
        assert!(matches!(config(&tls(broken)), Err(TlsError::UseCa(_))));
        let key_on_one_line = "-----BEGIN PRIVATE KEY-----\\nMIGHAgEA\\n-----END PRIVATE KEY-----\\n";
        assert_eq!(config(&tls(key_on_one_line)).err(), Some(TlsError::ReadCa));
        let identity = Identity { certificates: "none".into(), key: Hidden::new("none") };
        assert_eq!(shown(&identity).err(), Some(TlsError::FindCertificate));
    }
}
