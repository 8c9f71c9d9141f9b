//! From certificates and keys in PEM to the end that accepts connections.

use std::sync::Arc;

use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::crypto::CryptoProvider;
use tokio_rustls::rustls::{ProtocolVersion, ServerConfig, SupportedCipherSuite};

use crate::algorithms::ALGORITHMS;
use crate::errors::TlsError;
use crate::identity::Identity;
use crate::truststore::Truststore;
use crate::verifier::Verifier;

const NO_CIPHER_SUITE: &str = "accepted_protocols and cipher_suites allow no cipher suite; supported are TLSv1.3, and TLSv1.2 with ECDHE and GCM or CHACHA20";

/// What a node proves itself with, whom it trusts, and what it agrees to.
#[derive(Clone, Copy)]
pub struct Credentials<'c> {
    /// Its certificate, and those between it and the authority, in PEM and in any order.
    pub certificate: &'c [u8],
    /// The key of that certificate, in PEM without a password.
    pub key: &'c [u8],
    /// The authorities and single certificates that it trusts, in PEM. Without any, nobody is asked for one.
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

/// Checks the fields of the same names in [`Credentials`], for a caller that has no certificate.
///
/// # Errors
/// They allow no cipher suite.
pub fn check_cipher_suites(protocols: &[String], cipher_suites: &[String]) -> Result<(), TlsError> {
    let credentials = Credentials {
        certificate: &[],
        key: &[],
        authorities: None,
        protocols,
        cipher_suites,
    };
    if credentials.provider().cipher_suites.is_empty() {
        return Err(NO_CIPHER_SUITE.into());
    }
    Ok(())
}

impl Credentials<'_> {
    pub(crate) fn identity(&self) -> Result<Identity, String> {
        Identity::new(&self.provider(), self.certificate, self.key)
    }

    pub(crate) fn truststore(&self) -> Result<Truststore, String> {
        Truststore::from_pem(self.authorities.unwrap_or_default())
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
        ring.signature_verification_algorithms = ALGORITHMS;
        Arc::new(ring)
    }

    /// Without a verifier, nobody is asked for a certificate.
    pub(crate) fn acceptor(
        &self,
        identity: &Identity,
        verifier: Option<Arc<Verifier>>,
    ) -> Result<TlsAcceptor, TlsError> {
        let provider = self.provider();
        let versions = Vec::from_iter(
            provider
                .cipher_suites
                .iter()
                .map(SupportedCipherSuite::version),
        );
        let server = ServerConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(&versions)
            .map_err(|_| NO_CIPHER_SUITE)?;
        let server = match verifier {
            Some(verifier) => server.with_client_cert_verifier(verifier),
            None => server.with_no_client_auth(),
        };
        Ok(Arc::new(server.with_cert_resolver(identity.resolver())).into())
    }
}
