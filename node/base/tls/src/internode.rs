//! TLS between nodes. Both ends show a certificate, so only members get as far as a hello.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;

use node_env::FairOffload;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::rustls::ClientConfig;
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

use crate::credentials::Credentials;
use crate::errors::TlsError;
use crate::handshake::offloaded;
use crate::identity::Identity;
use crate::verifier::Verifier;

/// Encryption at both ends of a node's connections.
pub struct NodeTls {
    connector: TlsConnector,
    acceptor: TlsAcceptor,
    identity: Identity,
    /// Whether the connections that this node opens are encrypted. Not yet, while a running cluster turns it on.
    pub encrypts_outbound: bool,
    /// Whether connections without encryption are rejected.
    pub is_required: bool,
}

impl NodeTls {
    /// For all connections, in both directions. Whoever has a certificate that the truststore covers is a node; if it
    /// `checks_address`, the certificate of one that is dialed must name its IP address.
    ///
    /// # Errors
    /// Which of the credentials is not what it should be, or what other nodes would reject.
    pub fn new(credentials: Credentials<'_>, checks_address: bool) -> Result<Self, TlsError> {
        let identity = credentials.identity()?;
        let verifier = Arc::new(Verifier {
            truststore: credentials.truststore()?,
            requires_certificate: true,
            checks_address,
        });
        let acceptor = credentials.acceptor(&identity, Some(Arc::clone(&verifier)))?;
        identity.check_for_nodes(&verifier.truststore)?;
        let client = ClientConfig::builder_with_provider(credentials.provider())
            .with_safe_default_protocol_versions()?
            .dangerous()
            .with_custom_certificate_verifier(verifier)
            .with_client_cert_resolver(identity.resolver());
        Ok(Self {
            connector: Arc::new(client).into(),
            acceptor,
            identity,
            encrypts_outbound: true,
            is_required: true,
        })
    }

    /// Whether nodes that check addresses will accept this one at that address.
    ///
    /// # Errors
    /// Its certificate does not name it.
    pub fn check_own_address(&self, address: IpAddr) -> Result<(), TlsError> {
        Ok(self.identity.check_name(&address.into())?)
    }

    /// Performs the handshake: as the client of the node at an address, or without one as the server.
    ///
    /// # Errors
    /// Why the handshake failed.
    ///
    /// # Cancel safety
    /// Cancelling closes the socket.
    pub async fn handshake<S: AsyncRead + AsyncWrite + Send + Unpin + 'static>(
        &self,
        dialed: Option<IpAddr>,
        socket: S,
        lane: &FairOffload,
    ) -> io::Result<TlsStream<S>> {
        let (connector, acceptor) = (self.connector.clone(), self.acceptor.clone());
        offloaded(lane, None, async move {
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
