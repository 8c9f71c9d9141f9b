//! The TLS configuration of a client.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use tokio_rustls::rustls::crypto::{
    WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature,
};
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::{
    self, ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme,
};

/// Where Debian, Red Hat and SUSE, and Alpine and macOS keep the system's authorities.
const SYSTEM_BUNDLES: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

/// What a node's certificate must satisfy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Verify {
    /// It is one of the trusted certificates itself, or it is signed by one and names the contact point or the node's IP address.
    #[default]
    Full,
    /// It is one of the trusted certificates, or signed by one.
    Certificate,
    /// Nothing.
    None,
}

/// Files in PEM.
#[derive(Clone, Debug, Default)]
pub struct Tls {
    /// The trusted certificates; `None` for the system's.
    pub authorities: Option<PathBuf>,
    /// The client's certificate and its key.
    pub identity: Option<(PathBuf, PathBuf)>,
    /// What to check.
    pub verify: Verify,
}

fn read(path: &Path) -> Result<Vec<u8>, String> {
    let mut bytes =
        std::fs::read(path).map_err(|error| format!("cannot read {}: {error}", path.display()))?;
    // Byte order marks and the zeros of UTF-16 are no part of PEM.
    bytes.retain(|byte| (1..0x80).contains(byte));
    Ok(bytes)
}

fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&read(path)?).collect();
    all.ok().filter(|all| !all.is_empty()).ok_or_else(|| {
        format!(
            "{} is not a PEM certificate: it needs a complete block from -----BEGIN CERTIFICATE----- to its END",
            path.display()
        )
    })
}

impl Tls {
    /// For connections to the cluster of `host`.
    pub(crate) fn config(&self, host: &str) -> Result<Arc<ClientConfig>, String> {
        #[expect(deprecated, reason = "the alternative takes minutes to build")]
        let provider = rustls::crypto::ring::default_provider();
        let system = || {
            SYSTEM_BUNDLES
                .iter()
                .map(Path::new)
                .find(|path| path.exists())
        };
        let trusted = self.authorities.as_deref().or_else(system);
        let trusted = trusted.map(certificates).transpose()?.unwrap_or_default();
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(trusted.iter().cloned());
        let verifier = Verifier {
            trusted,
            roots,
            host: ServerName::try_from(host.to_owned()).ok(),
            verify: self.verify,
            algorithms: provider.signature_verification_algorithms,
        };
        let builder = ClientConfig::builder_with_provider(Arc::new(provider))
            .with_safe_default_protocol_versions()
            .map_err(|error| error.to_string())?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));
        let Some((certificate, key)) = &self.identity else {
            return Ok(Arc::new(builder.with_no_client_auth()));
        };
        let name = key.display();
        let key = PrivateKeyDer::from_pem_slice(&read(key)?).map_err(|_| {
            format!("{name} has no unencrypted PEM key; `openssl pkey -in OLD -out NEW` removes a password")
        })?;
        let config = builder.with_client_auth_cert(certificates(certificate)?, key);
        config
            .map(Arc::new)
            .map_err(|error| format!("cannot use {name} with {}: {error}", certificate.display()))
    }
}

/// Peers are known only by their IP addresses, while a cluster often shares a certificate with the name that the user gave.
#[derive(Debug)]
struct Verifier {
    trusted: Vec<CertificateDer<'static>>,
    roots: RootCertStore,
    host: Option<ServerName<'static>>,
    verify: Verify,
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
        if self.verify != Verify::None && !self.trusted.contains(certificate) {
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
            if self.verify == Verify::Full && !self.host.as_ref().is_some_and(names) {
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
