//! From certificates and keys in PEM to the end that accepts connections.

use std::sync::Arc;

use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::crypto::CryptoProvider;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::{ProtocolVersion, RootCertStore, ServerConfig, SupportedCipherSuite};

/// Why credentials cannot be used; it shows nothing of them.
pub type TlsError = Box<dyn std::error::Error + Send + Sync>;

/// What a node proves itself with, whom it believes, and what it agrees to.
#[derive(Clone, Copy)]
pub struct Credentials<'c> {
    /// Its certificate, and those between it and the authority, in PEM.
    pub certificate: &'c [u8],
    /// The key of that certificate, in PEM without a password.
    pub key: &'c [u8],
    /// Those whose certificates it believes, in PEM. Without any, nobody is asked for one.
    pub authorities: Option<&'c [u8]>,
    /// Such as `TLSv1.3`; all that there are if empty.
    pub protocols: &'c [String],
    /// By their names at IANA; all that there are if empty.
    pub cipher_suites: &'c [String],
}

/// The version of a suite and its name, as options and tables have them.
pub(crate) fn names(suite: SupportedCipherSuite) -> (&'static str, String) {
    let protocol = if suite.version().version == ProtocolVersion::TLSv1_3 {
        "TLSv1.3"
    } else {
        "TLSv1.2"
    };
    (
        protocol,
        format!("{:?}", suite.suite()).replace("TLS13_", "TLS_"),
    )
}

impl Credentials<'_> {
    pub(crate) fn chain(&self) -> Result<Vec<CertificateDer<'static>>, String> {
        certificates("certificate", self.certificate)
    }

    pub(crate) fn private_key(&self) -> Result<PrivateKeyDer<'static>, &'static str> {
        // The library's error may quote a line of the file.
        PrivateKeyDer::from_pem_slice(self.key).map_err(|_| "the keyfile has no key in PEM without a password; `openssl pkey -in OLD -out NEW` removes one")
    }

    pub(crate) fn roots(&self) -> Result<Arc<RootCertStore>, TlsError> {
        let mut roots = RootCertStore::empty();
        for authority in certificates("truststore", self.authorities.unwrap_or_default())? {
            roots.add(authority)?;
        }
        Ok(Arc::new(roots))
    }

    pub(crate) fn provider(&self) -> Arc<CryptoProvider> {
        #[expect(
            deprecated,
            reason = "it lacks post-quantum key exchange; the other provider takes minutes to build"
        )]
        let mut ring = tokio_rustls::rustls::crypto::ring::default_provider();
        let allows =
            |list: &[String], name: &str| list.is_empty() || list.iter().any(|one| one == name);
        ring.cipher_suites.retain(|suite| {
            let (protocol, name) = names(*suite);
            allows(self.protocols, protocol) && allows(self.cipher_suites, &name)
        });
        Arc::new(ring)
    }

    pub(crate) fn acceptor(&self, requires_certificate: bool) -> Result<TlsAcceptor, TlsError> {
        let provider = self.provider();
        let versions = Vec::from_iter(
            provider
                .cipher_suites
                .iter()
                .map(SupportedCipherSuite::version),
        );
        let server = ServerConfig::builder_with_provider(Arc::clone(&provider)).with_protocol_versions(&versions)
            .map_err(|_| "accepted_protocols and cipher_suites leave nothing: there are TLSv1.3, and TLSv1.2 with ECDHE and GCM or CHACHA20")?;
        let verifier = || {
            self.roots()
                .map(|roots| WebPkiClientVerifier::builder_with_provider(roots, provider))
        };
        let verifier = match self.authorities {
            _ if requires_certificate => verifier()?.build()?,
            Some(_) => verifier()?.allow_unauthenticated().build()?,
            None => WebPkiClientVerifier::no_client_auth(),
        };
        let server = server
            .with_client_cert_verifier(verifier)
            .with_single_cert(self.chain()?, self.private_key()?);
        Ok(Arc::new(
            server.map_err(|error| format!("the keyfile does not fit the certificate: {error}"))?,
        )
        .into())
    }
}

fn certificates(name: &str, pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, String> {
    let all = CertificateDer::pem_slice_iter(pem).collect::<Result<Vec<_>, _>>();
    all.ok()
        .filter(|all| !all.is_empty())
        .ok_or_else(|| format!("the {name} is no certificate in PEM"))
}
