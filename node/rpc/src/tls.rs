//! TLS 1.3 between nodes. Both ends show a certificate, so only members get as far as a hello.
//!
//! A handshake signs and verifies for up to some milliseconds, so its steps run on the offload pool. Records are
//! encrypted on the thread of their connection, one for all frames of a turn.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use node_env::{Spawn, offload};
use tokio::sync::Notify;
use tokio_rustls::rustls::client::WebPkiServerVerifier;
use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, ServerConfig,
    SignatureScheme,
};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::line::Line;
use crate::network::Socket;

/// What a node proves itself with and whom it believes; all in PEM.
#[derive(Clone, Copy)]
pub struct Credentials<'c> {
    /// Its certificate, and those between it and the authority.
    pub certificate: &'c [u8],
    /// The key of that certificate, without a password.
    pub key: &'c [u8],
    /// Whoever has a certificate of one of these authorities is a node.
    pub authorities: &'c [u8],
    /// Whether the certificate of a node that is dialed must name its IP address.
    pub checks_address: bool,
}

/// Encryption at both ends of a node's connections.
#[derive(Clone)]
pub struct Tls {
    connector: TlsConnector,
    acceptor: TlsAcceptor,
    /// Whether the connections that this node opens are encrypted. Not yet, while a running cluster turns it on.
    pub dials: bool,
    /// Whether connections without encryption are refused.
    pub is_required: bool,
}

impl Tls {
    /// For all connections, in both directions.
    ///
    /// # Errors
    /// Which of the three is not what it should be, or that the key is of another certificate.
    pub fn new(credentials: Credentials<'_>) -> Result<Self, Box<dyn std::error::Error>> {
        let chain = certificates("certificate", credentials.certificate)?;
        let key = PrivateKeyDer::from_pem_slice(credentials.key).map_err(|error| {
            format!("the keyfile has no key in PEM without a password: {error}")
        })?;
        let mut authorities = RootCertStore::empty();
        for authority in certificates("truststore", credentials.authorities)? {
            authorities.add(authority)?;
        }
        let authorities = Arc::new(authorities);
        #[expect(
            deprecated,
            reason = "it lacks post-quantum key exchange; the other provider takes minutes to build"
        )]
        let ring = Arc::new(tokio_rustls::rustls::crypto::ring::default_provider());
        let server = ServerConfig::builder_with_provider(Arc::clone(&ring))
            .with_safe_default_protocol_versions()?
            .with_client_cert_verifier(
                WebPkiClientVerifier::builder_with_provider(
                    Arc::clone(&authorities),
                    Arc::clone(&ring),
                )
                .build()?,
            )
            .with_single_cert(chain.clone(), key.clone_key())
            .map_err(|error| format!("the keyfile does not fit the certificate: {error}"))?;
        let verifier =
            WebPkiServerVerifier::builder_with_provider(authorities, Arc::clone(&ring)).build()?;
        let client =
            ClientConfig::builder_with_provider(ring).with_safe_default_protocol_versions()?;
        let client = if credentials.checks_address {
            client.with_webpki_verifier(verifier)
        } else {
            client
                .dangerous()
                .with_custom_certificate_verifier(Arc::new(AnyAddress(verifier)))
        };
        Ok(Self {
            connector: Arc::new(client.with_client_auth_cert(chain, key)?).into(),
            acceptor: Arc::new(server).into(),
            dials: true,
            is_required: true,
        })
    }

    pub(crate) async fn connect(
        &self,
        to: IpAddr,
        socket: Box<dyn Socket>,
        spawn: &Arc<dyn Spawn>,
    ) -> io::Result<Line> {
        let connector = self.connector.clone();
        let handshake = async move { connector.connect(to.into(), socket).await };
        offloaded(spawn, handshake).await.map(Line::new)
    }

    pub(crate) async fn accept(
        &self,
        socket: Box<dyn Socket>,
        spawn: &Arc<dyn Spawn>,
    ) -> io::Result<Line> {
        offloaded(spawn, self.acceptor.accept(socket))
            .await
            .map(Line::new)
    }
}

fn certificates(name: &str, pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, String> {
    let all = CertificateDer::pem_slice_iter(pem).collect::<Result<Vec<_>, _>>();
    all.ok()
        .filter(|all| !all.is_empty())
        .ok_or_else(|| format!("the {name} is no certificate in PEM"))
}

/// Polls a handshake on the offload pool, and waits for its socket here.
async fn offloaded<T: Send + 'static>(
    spawn: &Arc<dyn Spawn>,
    handshake: impl Future<Output = io::Result<T>> + Send + 'static,
) -> io::Result<T> {
    struct Readiness(Notify);
    impl Wake for Readiness {
        fn wake(self: Arc<Self>) {
            self.0.notify_one();
        }
    }

    let (mut handshake, ready) = (Box::pin(handshake), Arc::new(Readiness(Notify::new())));
    loop {
        let waker = Waker::from(Arc::clone(&ready));
        let step = move || {
            (
                handshake.as_mut().poll(&mut Context::from_waker(&waker)),
                handshake,
            )
        };
        match offload(spawn, "TLS handshake", step)
            .await
            .map_err(io::Error::other)?
        {
            (Poll::Ready(stream), _) => return stream,
            (Poll::Pending, rest) => handshake = rest,
        }
        ready.0.notified().await;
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
