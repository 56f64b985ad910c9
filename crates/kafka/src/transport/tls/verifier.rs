//! Verifies server certificates. Like Java, it accepts one that is in the trust store itself, as
//! well as one signed by a trusted CA.

use super::{Tls, TlsError, pem};
use std::sync::Arc;
use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::client::{WebPkiServerVerifier, verify_server_name};
use tokio_rustls::rustls::crypto::aws_lc_rs;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::{
    CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
};

#[derive(Debug)]
pub struct Verifier {
    standard: Arc<WebPkiServerVerifier>,
    trusted: Vec<CertificateDer<'static>>,
}

impl Verifier {
    pub fn new(tls: &Tls) -> Result<Self, TlsError> {
        let trusted = tls
            .ca
            .as_deref()
            .map(pem::certificates)
            .transpose()?
            .unwrap_or_default();
        let mut roots = RootCertStore::empty();
        for certificate in &trusted {
            roots
                .add(certificate.clone())
                .map_err(|_| TlsError::InvalidCertificate)?;
        }
        if tls.ca.is_none() || tls.with_system_roots {
            roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        }
        let standard = WebPkiServerVerifier::builder_with_provider(
            roots.into(),
            aws_lc_rs::default_provider().into(),
        );
        Ok(Self {
            standard: standard.build().map_err(|_| TlsError::NoRoots)?,
            trusted,
        })
    }
}

/// Extracts a webpki error for which rustls has no variant.
pub fn webpki_error(error: &CertificateError) -> Option<&webpki::Error> {
    let CertificateError::Other(other) = error else {
        return None;
    };
    other.0.downcast_ref()
}

/// webpki reports both errors only after it has checked the validity period.
fn is_issuer_error(error: &CertificateError) -> bool {
    *error == CertificateError::UnknownIssuer
        || matches!(webpki_error(error), Some(webpki::Error::CaUsedAsEndEntity))
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        presented: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let is_trusted = || {
            self.trusted
                .iter()
                .any(|trusted| trusted[..] == presented[..])
        };
        match self
            .standard
            .verify_server_cert(presented, intermediates, name, ocsp, now)
        {
            Err(Error::InvalidCertificate(error)) if is_issuer_error(&error) && is_trusted() => {
                verify_server_name(&ParsedCertificate::try_from(presented)?, name)
                    .map(|()| ServerCertVerified::assertion())
            }
            result => result,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.standard
            .verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.standard
            .verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.standard.supported_verify_schemes()
    }
}
