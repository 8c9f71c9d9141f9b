//! TLS beside the driver, whose own needs aws-lc and sends no server name. The driver dials a loopback port for each node, and a task relays.

#![expect(
    clippy::disallowed_methods,
    reason = "the tasks end with the command's runtime"
)]

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Mutex;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::ClientConfig;
use tokio_rustls::rustls::pki_types::ServerName;

use crate::options::Options;

const BUFFER_BYTES: usize = 64 << 10;

/// The tunnels to the nodes of one cluster.
pub(crate) struct Tunnels {
    connector: TlsConnector,
    contact_point: SocketAddr,
    host: String,
    has_identity: bool,
    timeout: Duration,
    entrances: Mutex<BTreeMap<SocketAddr, SocketAddr>>,
    first_error: OnceLock<String>,
}

impl Tunnels {
    pub(crate) fn new(
        config: Arc<ClientConfig>,
        options: &Options,
        contact_point: SocketAddr,
    ) -> Self {
        Self {
            has_identity: config.client_auth_cert_resolver.has_certs(),
            connector: config.into(),
            contact_point,
            host: options.host.clone(),
            timeout: options.connect_timeout,
            entrances: Mutex::default(),
            first_error: OnceLock::new(),
        }
    }

    /// The driver sees only that its connection was closed.
    pub(crate) fn first_error(&self) -> Option<&str> {
        self.first_error.get().map(String::as_str)
    }

    /// The loopback address that leads to `node`.
    pub(crate) async fn entrance(self: &Arc<Self>, node: SocketAddr) -> io::Result<SocketAddr> {
        let mut entrances = self.entrances.lock().await;
        if let Some(entrance) = entrances.get(&node) {
            return Ok(*entrance);
        }
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let entrance = listener.local_addr()?;
        entrances.insert(node, entrance);
        tokio::spawn(Arc::clone(self).serve(listener, node));
        Ok(entrance)
    }

    async fn serve(self: Arc<Self>, listener: TcpListener, node: SocketAddr) {
        loop {
            let Ok((mut driver, _)) = listener.accept().await else {
                // Out of file descriptors, until a connection ends.
                tokio::time::sleep(Duration::from_millis(100)).await;
                continue;
            };
            let tunnels = Arc::clone(&self);
            tokio::spawn(async move {
                if let Err(error) = tunnels.relay(&mut driver, node).await {
                    tunnels.first_error.get_or_init(|| error.to_string());
                }
            });
        }
    }

    async fn relay(&self, driver: &mut TcpStream, node: SocketAddr) -> io::Result<()> {
        // Other programs on the machine must not borrow the client certificate.
        if self.has_identity && !is_from_this_process(driver)? {
            return Err(io::Error::other("another process dialed the tunnel"));
        }
        let host = ServerName::try_from(self.host.clone()).ok();
        let name = host
            .filter(|_| node == self.contact_point)
            .unwrap_or_else(|| node.ip().into());
        let handshake = async {
            let socket = TcpStream::connect(node).await?;
            socket.set_nodelay(true)?;
            self.connector.connect(name, socket).await
        };
        let mut node = tokio::time::timeout(self.timeout, handshake).await??;
        driver.set_nodelay(true)?;
        tokio::io::copy_bidirectional_with_sizes(driver, &mut node, BUFFER_BYTES, BUFFER_BYTES)
            .await?;
        Ok(())
    }
}

/// Whether the other end of an accepted connection is among this process's files.
fn is_from_this_process(accepted: &TcpStream) -> io::Result<bool> {
    let spell = |address: SocketAddr| match address {
        SocketAddr::V4(address) => {
            format!(
                "{:08X}:{:04X}",
                u32::from_ne_bytes(address.ip().octets()),
                address.port()
            )
        }
        SocketAddr::V6(_) => unreachable!("tunnels listen on IPv4"),
    };
    let ends = format!(
        " {} {} ",
        spell(accepted.peer_addr()?),
        spell(accepted.local_addr()?)
    );
    let table = std::fs::read_to_string("/proc/self/net/tcp")?;
    let rows = table.lines().filter(|row| row.contains(&ends));
    let inodes = rows.filter_map(|row| row.split_whitespace().nth(9));
    let sockets: Vec<_> = inodes.map(|inode| format!("socket:[{inode}]")).collect();
    let files = std::fs::read_dir("/proc/self/fd")?.flatten();
    let mut targets = files.filter_map(|file| std::fs::read_link(file.path()).ok());
    Ok(targets.any(|target| {
        sockets
            .iter()
            .any(|socket| target.as_os_str() == socket.as_str())
    }))
}
