//! TLS for clients, and what their certificates say of them.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;

use node_env::FairOffload;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use x509_cert::der::Decode as _;
use x509_cert::ext::pkix::SubjectAltName;
use x509_cert::ext::pkix::name::GeneralName;

use crate::certificate::Certificate;
use crate::credentials::{Credentials, names};
use crate::errors::TlsError;
use crate::handshake::offloaded;
use crate::verifier::Verifier;

/// The node's end of the connections of clients.
pub struct ClientTls(TlsAcceptor);

/// What a handshake has negotiated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TlsSession {
    /// `TLSv1.2` or `TLSv1.3`.
    pub protocol: &'static str,
    /// By its name at IANA.
    pub cipher_suite: String,
    /// Those of a client that has proved them.
    pub names: Option<CertificateNames>,
}

/// Whom a certificate names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CertificateNames {
    /// The first one of its subject.
    pub common_name: Option<String>,
    /// The URIs among its alternative names, such as `spiffe://example.com/shop`.
    pub identities: Vec<String>,
}

impl CertificateNames {
    /// Reads a certificate in DER, without verifying it; `None` if it is none.
    #[must_use]
    pub fn of(certificate: &[u8]) -> Option<Self> {
        let certificate = Certificate::parse(certificate).ok()?;
        let alternatives = match certificate.extension::<SubjectAltName>() {
            Some(names) => SubjectAltName::from_der(names).ok()?.0,
            None => Vec::new(),
        };
        let identities = alternatives.into_iter().filter_map(|name| match name {
            GeneralName::UniformResourceIdentifier(uri) => Some(uri.to_string()),
            _ => None,
        });
        let subject = certificate.subject_name().ok()?;
        Some(Self {
            common_name: subject.common_name().ok()?.map(String::from),
            identities: identities.collect(),
        })
    }
}

impl ClientTls {
    /// With these credentials, for clients that must show a certificate or need not.
    ///
    /// # Errors
    /// Which of them is not what it should be.
    pub fn new(credentials: Credentials<'_>, requires_certificate: bool) -> Result<Self, TlsError> {
        let identity = credentials.identity()?;
        let verifier = if requires_certificate || credentials.authorities.is_some() {
            Some(Arc::new(Verifier {
                truststore: credentials.truststore()?,
                requires_certificate,
                checks_address: false,
            }))
        } else {
            None
        };
        let acceptor = credentials.acceptor(&identity, verifier)?;
        if let Err(why) = identity.check_for_clients() {
            tracing::warn!(
                why,
                "clients that verify this node's certificate will reject it"
            );
        }
        Ok(Self(acceptor))
    }

    /// Performs the handshake with a client, for as long as that takes.
    ///
    /// # Errors
    /// Why the handshake failed; the client was sent an alert.
    ///
    /// # Cancel safety
    /// Cancelling closes the socket.
    pub async fn accept<S: AsyncRead + AsyncWrite + Send + Unpin + 'static>(
        &self,
        socket: S,
        client: IpAddr,
        lane: &FairOffload,
    ) -> io::Result<(TlsStream<S>, TlsSession)> {
        let stream = offloaded(lane, Some(client), self.0.accept(socket)).await?;
        let (_, session) = stream.get_ref();
        let Some((protocol, cipher_suite)) = session.negotiated_cipher_suite().map(names) else {
            unreachable!("a completed handshake has a cipher suite")
        };
        let names = session
            .peer_certificates()
            .and_then(|chain| CertificateNames::of(chain.first()?));
        Ok((
            stream,
            TlsSession {
                protocol,
                cipher_suite,
                names,
            },
        ))
    }
}
