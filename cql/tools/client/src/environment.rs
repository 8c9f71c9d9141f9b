//! The clock, threads and sockets of a command. The program passes them in; the driver opens its own connections.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;

use crate::kafka::{KafkaError, KafkaOptions, KafkaTopic};
use crate::options::{Options, Tls};

/// Work for another thread.
pub type Job = Box<dyn FnOnce() + Send>;

/// What a command needs from the operating system, besides files and the terminal.
#[async_trait::async_trait]
pub trait Environment: Sync {
    /// The time since some fixed moment; never goes back.
    fn monotonic(&self) -> Duration;

    /// Microseconds since the Unix epoch.
    fn wall_micros(&self) -> i64;

    /// Starts a thread that nothing waits for.
    ///
    /// # Errors
    /// The system has none to spare.
    fn spawn_thread(&self, name: &str, job: Job) -> io::Result<()>;

    /// Runs a job in the thread pool of the caller's runtime.
    fn spawn_blocking(&self, job: Job);

    /// The addresses of a host.
    async fn resolve(&self, host: &str, port: u16) -> io::Result<Vec<SocketAddr>>;

    /// Opens a connection, and closes it.
    async fn probe(&self, address: SocketAddr) -> io::Result<()>;

    /// TLS for the cluster of the options. It ends when it is dropped.
    ///
    /// # Errors
    /// Why a certificate or key is unusable.
    fn tunnels(&self, tls: &Tls, options: &Options) -> Result<Arc<dyn Tunnels>, String>;

    /// Connects to the leaders of a topic.
    async fn kafka_topic(&self, options: &KafkaOptions) -> Result<Box<dyn KafkaTopic>, KafkaError>;
}

/// Loopback ports that lead to the nodes of one cluster, over TLS.
#[async_trait::async_trait]
pub trait Tunnels: Send + Sync {
    /// What the driver must dial to reach `node`. Only the contact point is known by name.
    async fn entrance(&self, node: SocketAddr, is_contact_point: bool) -> io::Result<SocketAddr>;

    /// Why a tunnel failed. The driver sees only that its connection was closed.
    fn first_error(&self) -> Option<&TunnelError>;
}

/// Why a tunnel failed. Each variant has a remedy of its own.
#[derive(Debug)]
pub enum TunnelError {
    /// No trusted authority has signed the node's certificate.
    Untrusted,
    /// The certificate is for another name; the message lists its names.
    WrongName(String),
    /// The certificate has the flaw that the message names.
    InvalidCertificate(String),
    /// The node has ended the handshake without a reason.
    HandshakeFailure,
    /// The node has sent the fatal alert of this name.
    Alert(String),
    /// Anything else has failed, as the message says.
    Other(String),
}

/// Starts `work` in the thread pool. The future fails if it panics.
pub fn offload<T: Send + 'static, F: FnOnce() -> T + Send + 'static>(
    environment: &dyn Environment,
    work: F,
) -> impl Future<Output = Result<T, String>> + use<T, F> {
    let (sender, receiver) = oneshot::channel();
    environment.spawn_blocking(Box::new(move || drop(sender.send(work()))));
    async { (receiver.await).map_err(|_| "a worker thread has crashed".to_owned()) }
}
