//! TLS to servers outside of the cluster, such as an object store.

use std::io;
use std::sync::Arc;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::client::WebPkiServerVerifier;
use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::{
    ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
};
use webpki::KeyUsage;
use x509_cert::ext::pkix::SubjectAltName;

use crate::certificate::Certificate;
use crate::end_entity::EndEntity;
use crate::errors::TlsError;
use crate::pem;

/// Verifies servers by their names, as browsers do.
#[derive(Debug, Clone)]
pub struct HttpsTls(Arc<ClientConfig>);

impl HttpsTls {
    /// Trusts the authorities of a PEM file, and a server that has one of its certificates as its own.
    ///
    /// # Errors
    /// It has no certificates.
    pub fn new(authorities: &[u8]) -> Result<Self, TlsError> {
        let pinned = pem::certificates("CA bundle", authorities)?;
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(pinned.iter().cloned());
        #[expect(deprecated, reason = "the alternative takes minutes to build")]
        let provider = Arc::new(tokio_rustls::rustls::crypto::ring::default_provider());
        let others =
            WebPkiServerVerifier::builder_with_provider(roots.into(), Arc::clone(&provider))
                .build()
                .map_err(|_| "no certificate of the CA bundle can be used".to_owned())?;
        let config = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(PinningVerifier { pinned, others }))
            .with_no_client_auth();
        Ok(Self(Arc::new(config)))
    }

    /// Performs the handshake.
    ///
    /// # Errors
    /// The socket's; the certificate is not trusted, or not for `host`.
    ///
    /// # Cancel safety
    /// Safe; the socket is closed.
    pub async fn connect<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        host: &str,
        socket: S,
    ) -> io::Result<impl AsyncRead + AsyncWrite + Unpin + use<S>> {
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        TlsConnector::from(Arc::clone(&self.0))
            .connect(name, socket)
            .await
    }
}

/// `openssl req -x509` makes certificates with `CA:TRUE`, which the rules of the public web forbid to a server.
#[derive(Debug)]
struct PinningVerifier {
    pinned: Vec<CertificateDer<'static>>,
    others: Arc<WebPkiServerVerifier>,
}

impl PinningVerifier {
    /// The certificate in a form from which webpki takes the key.
    fn readable<'c>(
        &self,
        certificate: &'c CertificateDer<'_>,
    ) -> Result<CertificateDer<'c>, Error> {
        Ok(if self.pinned.contains(certificate) {
            EndEntity::new(certificate)?.der
        } else {
            certificate.as_ref().into()
        })
    }
}

/// OpenSSL adds no `subjectAltName` by default, and curl then takes the common name. With no name at all, the key of one
/// server, or of a CA with name constraints, would pass for every host.
fn has_only_common_name(certificate: &[u8], host: &str) -> bool {
    let name = || {
        let parsed = Certificate::parse(certificate).ok()?;
        let subject = parsed.subject_name().ok()?;
        let name = String::from(subject.common_name().ok()??);
        parsed
            .extension::<SubjectAltName>()
            .is_none()
            .then_some(name)
    };
    name().is_some_and(|name| name.eq_ignore_ascii_case(host))
}

impl ServerCertVerifier for PinningVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if !self.pinned.contains(certificate) {
            return self
                .others
                .verify_server_cert(certificate, intermediates, name, ocsp, now);
        }
        let own = EndEntity::new(certificate)?;
        own.verify_without_issuer(KeyUsage::server_auth(), now)?;
        if !has_only_common_name(certificate, &name.to_str()) {
            own.verify_name(name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.others
            .verify_tls12_signature(message, &self.readable(certificate)?, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.others
            .verify_tls13_signature(message, &self.readable(certificate)?, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.others.supported_verify_schemes()
    }
}
