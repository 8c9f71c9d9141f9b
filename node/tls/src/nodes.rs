//! TLS between nodes. Both ends show a certificate, so only members get as far as a hello.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;

use node_env::Lane;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::rustls::client::WebPkiServerVerifier;
use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, SignatureScheme,
};
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

use crate::credentials::{Credentials, TlsError};
use crate::handshake::offloaded;

/// Encryption at both ends of a node's connections.
pub struct NodeTls {
    connector: TlsConnector,
    acceptor: TlsAcceptor,
    /// Whether the connections that this node opens are encrypted. Not yet, while a running cluster turns it on.
    pub dials: bool,
    /// Whether connections without encryption are refused.
    pub is_required: bool,
}

impl NodeTls {
    /// For all connections, in both directions. Whoever has a certificate of the authorities is a node; if it
    /// `checks_address`, the certificate of one that is dialed must name its IP address.
    ///
    /// # Errors
    /// Which of the credentials is not what it should be.
    pub fn new(credentials: Credentials<'_>, checks_address: bool) -> Result<Self, TlsError> {
        let acceptor = credentials.acceptor(true)?;
        let verifier = WebPkiServerVerifier::builder_with_provider(
            credentials.roots()?,
            credentials.provider(),
        )
        .build()?;
        let client = ClientConfig::builder_with_provider(credentials.provider())
            .with_safe_default_protocol_versions()?;
        let client = if checks_address {
            client.with_webpki_verifier(verifier)
        } else {
            client
                .dangerous()
                .with_custom_certificate_verifier(Arc::new(AnyAddress(verifier)))
        };
        let client =
            client.with_client_auth_cert(credentials.chain()?, credentials.private_key()?)?;
        Ok(Self {
            connector: Arc::new(client).into(),
            acceptor,
            dials: true,
            is_required: true,
        })
    }

    /// Shakes hands with the node at an address, or without one with a node that has dialed.
    ///
    /// # Errors
    /// Why there is no agreement.
    ///
    /// # Cancel safety
    /// Cancelling closes the socket.
    pub async fn handshake<S: AsyncRead + AsyncWrite + Send + Unpin + 'static>(
        &self,
        dialed: Option<IpAddr>,
        socket: S,
        lane: &Lane,
    ) -> io::Result<TlsStream<S>> {
        let (connector, acceptor) = (self.connector.clone(), self.acceptor.clone());
        offloaded(lane, async move {
            match dialed {
                Some(address) => connector
                    .connect(address.into(), socket)
                    .await
                    .map(TlsStream::from),
                None => acceptor.accept(socket).await.map(TlsStream::from),
            }
        })
        .await
    }
}

/// Checks everything but the address: nodes move, and the hello says which one is there.
#[derive(Debug)]
struct AnyAddress(Arc<WebPkiServerVerifier>);

impl ServerCertVerifier for AnyAddress {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        match self
            .0
            .verify_server_cert(certificate, between, name, ocsp, now)
        {
            // The name is checked last; `only_members_get_through_tls` would notice another order.
            Err(Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
            )) => Ok(ServerCertVerified::assertion()),
            verified => verified,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_verify_schemes()
    }
}
