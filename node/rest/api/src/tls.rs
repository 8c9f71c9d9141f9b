//! Admits an HTTP connection with or without TLS.
//!
//! The first byte tells TLS from HTTP, so one port serves both where encryption is optional, and each is refused in its own protocol.

use std::future::ready;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use axum::Router;
use axum::http::header::CONNECTION;
use node_env::{Deadline, FairOffload, Published};
use node_tls::{ClientTls, TLS_HANDSHAKE, TLS_HANDSHAKE_FAILURE};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::error::ApiError;

/// How long a client of a TLS port may take for its first byte and its handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// The most that is read from a client whose handshake is refused.
const REFUSED_BYTES_MAX: u64 = 64 << 10;

/// The TLS of one port.
pub struct HttpTls {
    /// The option that enables it, for messages.
    pub option: &'static str,
    /// Each new connection takes the current certificates.
    pub certificates: Published<ClientTls>,
    /// Whether connections without encryption are served too.
    pub is_optional: bool,
    /// Where the steps of handshakes run.
    pub handshakes: FairOffload,
    /// Counts a connection that has failed its handshake, or lacks TLS where it is required.
    pub count_failure: Box<dyn Fn() + Send>,
}

/// A connection, encrypted or not.
pub(crate) trait Stream: AsyncRead + AsyncWrite + Unpin {}

impl<S: AsyncRead + AsyncWrite + Unpin> Stream for S {}

fn boxed(stream: impl Stream + 'static) -> Box<dyn Stream> {
    Box::new(stream)
}

/// A connection, and the router that answers its requests.
pub(crate) type Admitted = (Box<dyn Stream>, Router);

/// Waits until the client sends something, and returns whether that is TLS. Probes of load balancers close without a byte.
async fn begins_with_tls(socket: &TcpStream, deadline: Deadline) -> Option<bool> {
    let mut first = [0];
    let count = deadline.run(socket.peek(&mut first)).await.ok()?.ok()?;
    (count > 0).then_some(first == [TLS_HANDSHAKE])
}

/// Admits a connection to a port without TLS, if its client begins with HTTP by `deadline`.
pub(crate) async fn admit_plain(
    socket: TcpStream,
    peer: SocketAddr,
    router: Router,
    deadline: Deadline,
) -> Option<Admitted> {
    if !begins_with_tls(&socket, deadline).await? {
        return Some((boxed(socket), router));
    }
    tracing::info!(
        %peer,
        port = socket.local_addr().map_or(0, |address| address.port()),
        "an HTTP client begins with TLS, but this port has none; use http://, or enable \
         api_encryption_options for REST or prometheus_encryption_options for metrics"
    );
    let refusal = Deadline::after(HANDSHAKE_TIMEOUT).run(refuse_handshake(socket));
    // The connection ends whether or not the client hears why.
    drop(refusal.await);
    None
}

async fn refuse_handshake(mut socket: TcpStream) -> io::Result<u64> {
    socket.write_all(&TLS_HANDSHAKE_FAILURE).await?;
    socket.shutdown().await?;
    // A close with unread bytes resets the connection, and the client could lose the alert.
    tokio::io::copy(&mut socket.take(REFUSED_BYTES_MAX), &mut tokio::io::sink()).await
}

impl HttpTls {
    /// Admits a connection. A client that lacks the required TLS gets a router that only says so.
    pub(crate) async fn admit(
        &self,
        socket: TcpStream,
        peer: SocketAddr,
        router: Router,
    ) -> Option<Admitted> {
        let deadline = Deadline::after(HANDSHAKE_TIMEOUT);
        if !begins_with_tls(&socket, deadline).await? {
            if self.is_optional {
                return Some((boxed(socket), router));
            }
            self.record_failure(peer, "the client sent plain HTTP");
            return Some((boxed(socket), refusing_router(self.option)));
        }
        // TLS sends several small records in a row, and each would wait for the acknowledgment of the last.
        drop(socket.set_nodelay(true));
        let certificates = self.certificates.load();
        let handshake = deadline.run(certificates.accept(socket, peer.ip(), &self.handshakes));
        let why = match handshake.await {
            Ok(Ok((stream, _))) => return Some((boxed(stream), router)),
            Ok(Err(error)) => error.to_string(),
            Err(_) => "timed out".to_owned(),
        };
        self.record_failure(peer, &why);
        None
    }

    fn record_failure(&self, peer: SocketAddr, why: &str) {
        (self.count_failure)();
        let option = self.option;
        tracing::info!(%peer, option, why, "TLS handshake failed; closing the HTTP connection");
    }
}

/// Answers any request with the remedy. It does not redirect, because a client that followed would go on sending its
/// credentials in the clear first.
fn refusing_router(option: &str) -> Router {
    let why = format!(
        "this port takes only TLS connections ({option}); use https://, or pass --ssl to messina \
         nodetool, backup or restore"
    );
    let refusal = ([(CONNECTION, "close")], ApiError::bad(why));
    Router::new().fallback(move || ready(refusal))
}
