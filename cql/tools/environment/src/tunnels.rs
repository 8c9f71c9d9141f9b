//! TLS beside the driver, whose own needs aws-lc and sends no server name. The driver dials a loopback port for each node, and a task relays.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use cql_client::{Options, Tls, TunnelError, Tunnels};
use node_tls::{ClientFailure, CqlClientTls};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Mutex;
use tokio::task::JoinSet;

use crate::tls::client_tls;

const BUFFER_BYTES: usize = 64 << 10;

/// The tunnels to the nodes of one cluster.
pub(crate) struct TlsTunnels {
    relay: Arc<Relay>,
    /// The entrance for each node, and the tasks that listen there.
    entrances: Mutex<(BTreeMap<SocketAddr, SocketAddr>, JoinSet<()>)>,
}

struct Relay {
    tls: CqlClientTls,
    has_identity: bool,
    timeout: Duration,
    first_error: OnceLock<TunnelError>,
}

impl TlsTunnels {
    pub(crate) fn new(tls: &Tls, options: &Options) -> Result<Self, String> {
        let relay = Relay {
            tls: client_tls(tls, &options.host)?,
            has_identity: tls.identity.is_some(),
            timeout: options.connect_timeout,
            first_error: OnceLock::new(),
        };
        Ok(Self {
            relay: Arc::new(relay),
            entrances: Mutex::default(),
        })
    }
}

#[async_trait::async_trait]
impl Tunnels for TlsTunnels {
    async fn entrance(&self, node: SocketAddr, is_contact_point: bool) -> io::Result<SocketAddr> {
        let (entrances, tasks) = &mut *self.entrances.lock().await;
        if let Some(entrance) = entrances.get(&node) {
            return Ok(*entrance);
        }
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let entrance = listener.local_addr()?;
        entrances.insert(node, entrance);
        tasks.spawn(Arc::clone(&self.relay).serve(listener, node, is_contact_point));
        Ok(entrance)
    }

    fn first_error(&self) -> Option<&TunnelError> {
        self.relay.first_error.get()
    }
}

impl Relay {
    async fn serve(
        self: Arc<Self>,
        listener: TcpListener,
        node: SocketAddr,
        is_contact_point: bool,
    ) {
        let mut connections = JoinSet::new();
        loop {
            let Ok((mut driver, _)) = listener.accept().await else {
                // Out of file descriptors, until a connection ends.
                tokio::time::sleep(Duration::from_millis(100)).await;
                continue;
            };
            while connections.try_join_next().is_some() {}
            let this = Arc::clone(&self);
            connections.spawn(async move {
                if let Err(error) = this.relay(&mut driver, node, is_contact_point).await {
                    this.first_error.get_or_init(|| tunnel_error(&error));
                }
            });
        }
    }

    async fn relay(
        &self,
        driver: &mut TcpStream,
        node: SocketAddr,
        is_contact_point: bool,
    ) -> io::Result<()> {
        // Other programs on the machine must not borrow the client certificate.
        if self.has_identity && !is_from_this_process(driver)? {
            return Err(io::Error::other("another process dialed the tunnel"));
        }
        let handshake = async {
            let socket = TcpStream::connect(node).await?;
            socket.set_nodelay(true)?;
            self.tls.connect(node.ip(), is_contact_point, socket).await
        };
        let mut node = tokio::time::timeout(self.timeout, handshake).await??;
        driver.set_nodelay(true)?;
        tokio::io::copy_bidirectional_with_sizes(driver, &mut node, BUFFER_BYTES, BUFFER_BYTES)
            .await?;
        Ok(())
    }
}

fn tunnel_error(error: &io::Error) -> TunnelError {
    match ClientFailure::of(error) {
        ClientFailure::Untrusted => TunnelError::Untrusted,
        ClientFailure::WrongName => TunnelError::WrongName(error.to_string()),
        ClientFailure::OutsideValidity | ClientFailure::InvalidCertificate => {
            TunnelError::InvalidCertificate(error.to_string())
        }
        ClientFailure::HandshakeFailure => TunnelError::HandshakeFailure,
        ClientFailure::Alert(alert) => TunnelError::Alert(alert),
        ClientFailure::NoCertificate | ClientFailure::Other => {
            TunnelError::Other(error.to_string())
        }
    }
}

/// Whether the other end of an accepted connection is among this process's files.
fn is_from_this_process(accepted: &TcpStream) -> io::Result<bool> {
    Ok(platform::owns_connection(
        accepted.peer_addr()?,
        accepted.local_addr()?,
    ))
}
