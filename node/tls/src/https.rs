//! TLS to servers outside of the cluster, such as an object store.

use std::io;
use std::sync::Arc;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

use crate::errors::TlsError;
use crate::pem;

/// Verifies servers by their names, as browsers do.
#[derive(Debug, Clone)]
pub struct HttpsTls(Arc<ClientConfig>);

impl HttpsTls {
    /// Trusts the authorities of a PEM file.
    ///
    /// # Errors
    /// It has no certificates.
    pub fn new(authorities: &[u8]) -> Result<Self, TlsError> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(pem::certificates("the CA bundle", authorities)?);
        #[expect(deprecated, reason = "the alternative takes minutes to build")]
        let provider = tokio_rustls::rustls::crypto::ring::default_provider();
        let config = ClientConfig::builder_with_provider(Arc::new(provider))
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots)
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
