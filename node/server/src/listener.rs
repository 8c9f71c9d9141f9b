//! Admits client connections: connection limits and the TLS handshake.
//!
//! The first byte tells TLS from CQL, so one port serves both where encryption is optional, and each is refused in its own language.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_protocol::{ErrorBody, ErrorKind};
use node_auth::Login;
use node_config::{Config, Limit};
use node_env::{Deadline, Env, FairOffload, Published};
use node_query::{AccessCounters, CloseReason, Service, reject_connection, serve, serve_as};
use node_tls::{ClientTls, TLS_HANDSHAKE};
use parking_lot::Mutex;
use tokio::io::DuplexStream;
use tokio::net::TcpStream;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_util::sync::CancellationToken;

use crate::open_files::ClientBudget;

/// How long a client may take for its first byte and its handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// Connection limits and TLS, shared by all shards.
pub(crate) struct ClientListener {
    tls: Option<Published<ClientTls>>,
    handshakes: FairOffload,
    config: Published<Config>,
    counters: Arc<AccessCounters>,
    open: Mutex<OpenConnections>,
    /// How many clients the limit of open files allows.
    clients_max: u32,
    /// A permit for each socket, from `accept` on: those that wait for their shard or are being refused count too.
    descriptors: Arc<Semaphore>,
}

/// A client's connection on its way to a shard.
pub(crate) enum Accepted {
    Socket(AcceptedSocket),
    Rest(Box<RestConnection>),
}

/// The connection in memory that carries one query of the console.
pub(crate) struct RestConnection {
    pub(crate) stream: DuplexStream,
    /// The address of the HTTP client.
    pub(crate) peer: SocketAddr,
    /// `None` on a node without an authenticator.
    pub(crate) login: Option<Login>,
    /// Cancelled when the node stops serving clients.
    pub(crate) closing: CancellationToken,
}

pub(crate) struct AcceptedSocket {
    pub(crate) socket: std::net::TcpStream,
    /// To be kept for as long as the socket.
    pub(crate) descriptor: OwnedSemaphorePermit,
    /// Cancelled when its port is closed.
    pub(crate) closing: CancellationToken,
}

#[derive(Default)]
struct OpenConnections {
    all: u32,
    by_address: BTreeMap<IpAddr, u32>,
}

/// A connection that is counted until it is dropped.
struct ConnectionSlot<'d>(&'d ClientListener, IpAddr);

impl Drop for ConnectionSlot<'_> {
    fn drop(&mut self) {
        let mut open = self.0.open.lock();
        open.all -= 1;
        if let Some(count @ 2..) = open.by_address.remove(&self.1) {
            open.by_address.insert(self.1, count - 1);
        }
    }
}

/// The handles that the listener uses.
pub(crate) struct ListenerContext {
    pub(crate) env: Env,
    pub(crate) config: Published<Config>,
    pub(crate) counters: Arc<AccessCounters>,
}

impl ClientListener {
    pub(crate) fn new(node: ListenerContext, tls: Option<Published<ClientTls>>) -> Self {
        let budget = ClientBudget::now(node.config.load().shards());
        Self {
            clients_max: budget.served,
            descriptors: Arc::new(Semaphore::new(
                budget.served as usize + budget.refused as usize,
            )),
            tls,
            handshakes: FairOffload::new("client TLS handshake", &node.env.spawn),
            config: node.config,
            counters: node.counters,
            open: Mutex::default(),
        }
    }

    /// Counts a new socket, or closes it without a response if there is no file descriptor to spare even for that.
    pub(crate) fn admit(
        &self,
        socket: std::net::TcpStream,
        closing: &CancellationToken,
    ) -> Option<Accepted> {
        let Ok(descriptor) = Arc::clone(&self.descriptors).try_acquire_owned() else {
            self.counters.connections_shed.add(1);
            return None;
        };
        Some(Accepted::Socket(AcceptedSocket {
            socket,
            descriptor,
            // One of its own: every wait of the connection takes its lock.
            closing: closing.child_token(),
        }))
    }

    /// The error is the option or limit that allows no more.
    fn acquire_slot(&self, address: IpAddr) -> Result<ConnectionSlot<'_>, &'static str> {
        let (config, mut open) = (self.config.load(), self.open.lock());
        let is_reached = |Limit(most), count| most.is_some_and(|most| count >= most);
        let own = open.by_address.get(&address).copied().unwrap_or(0);
        if is_reached(
            config.options.native_transport_max_concurrent_connections,
            open.all,
        ) {
            return Err("native_transport_max_concurrent_connections");
        }
        if is_reached(
            config
                .options
                .native_transport_max_concurrent_connections_per_ip,
            own,
        ) {
            return Err("native_transport_max_concurrent_connections_per_ip");
        }
        if open.all >= self.clients_max {
            return Err("the node's open file limit: ulimit -n, LimitNOFILE");
        }
        open.all += 1;
        open.by_address.insert(address, own + 1);
        Ok(ConnectionSlot(self, address))
    }

    /// Counts a client that the limit `option` keeps out, and returns the error for it.
    fn shed(&self, peer: SocketAddr, option: &'static str) -> ErrorBody {
        self.counters.connections_shed.add(1);
        tracing::warn!(%peer, option, "rejected a client: too many connections");
        ErrorBody::new(
            ErrorKind::Overloaded,
            format!("too many connections (configured via {option})"),
        )
    }

    /// Serves a query of the console, within the limits of all connections.
    pub(crate) async fn serve_rest(&self, connection: RestConnection, service: Rc<Service>) {
        let RestConnection {
            stream,
            peer,
            login,
            closing,
        } = connection;
        match self.acquire_slot(peer.ip()) {
            Ok(_slot) => {
                let ended = serve_as(stream, peer, None, login, service, closing).await;
                tracing::debug!(%peer, ?ended, "the connection of a console query closed");
            }
            Err(option) => reject_connection(stream, &self.shed(peer, option)).await,
        }
    }

    /// Serves a client until its connection ends; `None` if it is refused, which is logged.
    pub(crate) async fn serve(
        &self,
        socket: TcpStream,
        peer: SocketAddr,
        service: Rc<Service>,
        stop: CancellationToken,
    ) -> Option<CloseReason> {
        let _slot = match self.acquire_slot(peer.ip()) {
            Ok(acquire_slot) => acquire_slot,
            Err(option) => {
                reject_connection(socket, &self.shed(peer, option)).await;
                return None;
            }
        };
        let Some(tls) = &self.tls else {
            return Some(serve(socket, peer, None, service, stop).await);
        };
        let (deadline, mut first) = (Deadline::after(HANDSHAKE_TIMEOUT), [0]);
        let is_optional = self
            .config
            .load()
            .options
            .client_encryption_options
            .tls
            .as_ref()
            .is_some_and(|tls| tls.optional);
        let why = match with_deadline(deadline, &stop, socket.peek(&mut first)).await? {
            Ok(0) => return Some(CloseReason::ByClient),
            Ok(_) if first == [TLS_HANDSHAKE] => match Box::pin(with_deadline(
                deadline,
                &stop,
                tls.load().accept(socket, peer.ip(), &self.handshakes),
            ))
            .await?
            {
                Ok((stream, encrypted)) => {
                    return Some(
                        Box::pin(serve(stream, peer, Some(encrypted), service, stop)).await,
                    );
                }
                Err(error) => error.to_string(),
            },
            Ok(_) if is_optional => return Some(serve(socket, peer, None, service, stop).await),
            Ok(_) => {
                let why = "this port takes only TLS connections (client_encryption_options); enable TLS in the \
                 driver, or pass --ssl to the shell";
                reject_connection(socket, &ErrorBody::new(ErrorKind::ProtocolError, why)).await;
                why.to_owned()
            }
            Err(error) => error.to_string(),
        };
        self.counters.failed_handshakes.add(1);
        tracing::info!(%peer, why, "TLS handshake failed; closing the client connection");
        None
    }
}

/// `None` if the node stops.
async fn with_deadline<T>(
    deadline: Deadline,
    stop: &CancellationToken,
    work: impl Future<Output = io::Result<T>>,
) -> Option<io::Result<T>> {
    Some(
        stop.run_until_cancelled(deadline.run(work))
            .await?
            .unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())),
    )
}
