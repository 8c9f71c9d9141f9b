//! TLS of the client commands, such as `messina cql` and `messina nodetool`.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use tokio_rustls::rustls::crypto::{
    WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature,
};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::{
    self, ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme,
};

use crate::pem;

/// Where Debian, Red Hat and SUSE, and Alpine and macOS keep the system's authorities.
pub const SYSTEM_BUNDLES: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

/// A file in PEM, with its name for messages.
pub type PemFile<'a> = (&'a str, &'a [u8]);

/// How much of a node's certificate is verified.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verification {
    /// Its chain, and that it names the contact point or the node's address.
    Full,
    /// Its chain.
    Chain,
    /// Nothing.
    None,
}

/// Connects to the nodes of one cluster.
#[derive(Debug, Clone)]
pub struct CqlClientTls {
    config: Arc<ClientConfig>,
    host: Option<ServerName<'static>>,
}

fn certificates((name, file): PemFile<'_>) -> Result<Vec<CertificateDer<'static>>, String> {
    pem::certificates(&format!("file {name}"), file)
}

impl CqlClientTls {
    /// `host` is the contact point; `identity` is the client's certificate and its key.
    ///
    /// # Errors
    /// Which file is unusable, and why.
    pub fn new(
        host: &str,
        verify: Verification,
        authorities: Option<PemFile<'_>>,
        identity: Option<[PemFile<'_>; 2]>,
    ) -> Result<Self, String> {
        #[expect(deprecated, reason = "the alternative takes minutes to build")]
        let provider = rustls::crypto::ring::default_provider();
        let trusted = authorities
            .map(certificates)
            .transpose()?
            .unwrap_or_default();
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(trusted.iter().cloned());
        let host = ServerName::try_from(host.to_owned()).ok();
        let verifier = Verifier {
            trusted,
            roots,
            host: host.clone(),
            verify,
            algorithms: provider.signature_verification_algorithms,
        };
        let builder = ClientConfig::builder_with_provider(Arc::new(provider))
            .with_safe_default_protocol_versions()
            .map_err(|error| error.to_string())?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));
        let config = match identity {
            None => builder.with_no_client_auth(),
            Some([certificate, (name, key)]) => {
                let key =
                    pem::private_key(key).map_err(|why| format!("cannot use {name}: {why}"))?;
                let config = builder.with_client_auth_cert(certificates(certificate)?, key);
                config.map_err(|error| match error {
 rustls::Error::InconsistentKeys(_) => format!("{name} is not the key of {}; give the key that the certificate was made with", certificate.0),
 error => format!("cannot use {name} with {}: {error}", certificate.0),
})?
            }
        };
        Ok(Self {
            config: Arc::new(config),
            host,
        })
    }

    /// Performs the handshake. The server name is the host's for the contact point, and otherwise the address.
    ///
    /// # Errors
    /// The socket's; the certificate is not trusted, or not for this node.
    ///
    /// # Cancel safety
    /// Safe; the socket is closed.
    pub async fn connect<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        address: IpAddr,
        is_contact_point: bool,
        socket: S,
    ) -> io::Result<impl AsyncRead + AsyncWrite + Unpin + use<S>> {
        let host = self.host.clone().filter(|_| is_contact_point);
        TlsConnector::from(Arc::clone(&self.config))
            .connect(host.unwrap_or_else(|| address.into()), socket)
            .await
    }
}

/// Peers are known only by their IP addresses, while a cluster often shares a certificate with the name that the user gave.
#[derive(Debug)]
struct Verifier {
    trusted: Vec<CertificateDer<'static>>,
    roots: RootCertStore,
    host: Option<ServerName<'static>>,
    verify: Verification,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        address: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        // A certificate that is itself trusted is pinned: neither its names nor its dates count.
        if self.verify != Verification::None && !self.trusted.contains(certificate) {
            let parsed = ParsedCertificate::try_from(certificate)?;
            let algorithms = self.algorithms.all;
            verify_server_cert_signed_by_trust_anchor(
                &parsed,
                &self.roots,
                intermediates,
                now,
                algorithms,
            )?;
            let names = |host| verify_server_name(&parsed, host).is_ok();
            if self.verify == Verification::Full && !self.host.as_ref().is_some_and(names) {
                verify_server_name(&parsed, address)?;
            }
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(message, certificate, signed, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, certificate, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
