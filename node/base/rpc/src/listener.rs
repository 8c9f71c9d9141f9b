//! Accepts internode connections and dispatches each to the thread that its preamble selects.

use std::fmt;
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use node_env::Deadline;
use tokio::io::AsyncReadExt as _;
use tokio::sync::mpsc;

use crate::endpoint::Endpoint;
use crate::handshake::{BadPreamble, HANDSHAKE_TIMEOUT, PREAMBLE_BYTES, Preamble};
use crate::network::{DetachedSocket, Listener, Socket};
use crate::verb::Class;

/// Connections that may wait for their preamble. Further ones wait in the operating system.
const PENDING_MAX: usize = 64;

/// After the operating system had no socket to give.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// A connection that has come from another node, on its way to the thread that serves it.
pub struct IncomingConnection {
    pub(crate) preamble: Preamble,
    pub(crate) from: SocketAddr,
    pub(crate) socket: DetachedSocket,
}

impl fmt::Debug for IncomingConnection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Arrival")
            .field("opening", &self.preamble)
            .field("from", &self.from)
            .finish_non_exhaustive()
    }
}

/// The threads that serve inbound connections.
#[derive(Clone, Debug)]
pub struct ServerThreads {
    /// For [`Class::Control`].
    pub control: mpsc::Sender<IncomingConnection>,
    /// For the other classes, by shard.
    pub shards: Vec<mpsc::Sender<IncomingConnection>>,
}

impl ServerThreads {
    /// A peer that has more shards than this node shares some of them.
    fn of(&self, preamble: Preamble) -> &mpsc::Sender<IncomingConnection> {
        let shard = match preamble.class {
            Class::Control => return &self.control,
            Class::Data | Class::Background => usize::from(preamble.shard) % self.shards.len(),
        };
        match self.shards.get(shard) {
            Some(shard) => shard,
            None => unreachable!("shard index is below the shard count"),
        }
    }
}

impl Endpoint {
    /// Takes connections of other nodes; never ends.
    ///
    /// # Panics
    /// Without shards.
    ///
    /// # Cancel safety
    /// Connections that have not said yet what they want are closed.
    pub fn listen(
        &self,
        listener: Box<dyn Listener>,
        threads: ServerThreads,
    ) -> LocalBoxFuture<'_, ()> {
        Box::pin(self.accept_connections(listener, threads))
    }

    async fn accept_connections(&self, mut listener: Box<dyn Listener>, threads: ServerThreads) {
        assert!(!threads.shards.is_empty(), "a node has at least one shard");
        let mut pending = FuturesUnordered::new();
        loop {
            tokio::select! {
                biased;
                Some(opened) = pending.next(), if !pending.is_empty() => {
                    let (from, opened) = opened;
                    if let Err(error) = dispatch(from, opened, &threads) {
                        self.counters().connections_rejected.add(1);
                        tracing::info!(%from, why = error.to_string(), "closed connection to the internode port");
                    } else {
                        self.inner.accepted_count.add(1);
                    }
                }
                accepted = poll_fn(|context| listener.poll_accept(context)), if pending.len() < PENDING_MAX => {
                    match accepted {
                        Ok((socket, from)) => pending.push(async move { (from, open(socket).await) }),
                        Err(error) => {
                            tracing::warn!(%error, "failed to accept internode connection");
                            tokio::time::sleep(ACCEPT_BACKOFF).await;
                        }
                    }
                }
            }
        }
    }
}

/// What a connection wants, and its socket.
type Opened = Result<(Box<dyn Socket>, Result<Preamble, BadPreamble>), io::Error>;

async fn open(mut socket: Box<dyn Socket>) -> Opened {
    let mut bytes = [0; PREAMBLE_BYTES];
    let read = Deadline::after(HANDSHAKE_TIMEOUT).run(socket.read_exact(&mut bytes));
    read.await.map_err(|_| io::ErrorKind::TimedOut)??;
    Ok((socket, Preamble::from_bytes(bytes)))
}

/// Why an accepted connection did not reach a server thread.
#[derive(Debug, thiserror::Error)]
enum DispatchError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Preamble(#[from] BadPreamble),
    #[error("the server thread is busy or shutting down")]
    Busy,
}

fn dispatch(
    from: SocketAddr,
    opened: Opened,
    threads: &ServerThreads,
) -> Result<(), DispatchError> {
    let (socket, preamble) = opened?;
    let preamble = preamble?;
    let incoming = IncomingConnection {
        preamble,
        from,
        socket: socket.detach()?,
    };
    let sent = threads.of(preamble).try_send(incoming);
    sent.map_err(|_| DispatchError::Busy)
}
