//! The certificate verifier of both ends of a handshake: the peer's chain, and its proof of the key.

use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::crypto::{verify_tls12_signature, verify_tls13_signature};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use tokio_rustls::rustls::{DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use webpki::KeyUsage;

use crate::algorithms::ALGORITHMS;
use crate::end_entity::EndEntity;
use crate::truststore::Truststore;

/// Verifies peers at either end of a connection.
#[derive(Debug)]
pub(crate) struct Verifier {
    pub(crate) truststore: Truststore,
    /// Whether one that dials must show a certificate.
    pub(crate) requires_certificate: bool,
    /// Whether one that is dialed must name its address. Otherwise nodes may move, and the hello says which one is there.
    pub(crate) checks_address: bool,
}

impl Verifier {
    fn verify_chain<'c>(
        &self,
        certificate: &'c CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        usage: KeyUsage,
        now: UnixTime,
    ) -> Result<EndEntity<'c>, Error> {
        let certificate = EndEntity::new(certificate)?;
        self.truststore
            .verify(&certificate, intermediates, usage, now)?;
        Ok(certificate)
    }
}

/// The methods that rustls declares alike in its client and its server verifier.
macro_rules! handshake_signature_methods {
    () => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            let certificate = EndEntity::new(certificate)?;
            verify_tls12_signature(message, &certificate.der, signed, &ALGORITHMS)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            let certificate = EndEntity::new(certificate)?;
            verify_tls13_signature(message, &certificate.der, signed, &ALGORITHMS)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            ALGORITHMS.supported_schemes()
        }
    };
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let certificate =
            self.verify_chain(certificate, intermediates, KeyUsage::server_auth(), now)?;
        if self.checks_address {
            certificate.verify_name(name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    handshake_signature_methods!();
}

impl ClientCertVerifier for Verifier {
    fn client_auth_mandatory(&self) -> bool {
        self.requires_certificate
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.truststore.subjects
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.verify_chain(certificate, intermediates, KeyUsage::client_auth(), now)?;
        Ok(ClientCertVerified::assertion())
    }

    handshake_signature_methods!();
}
