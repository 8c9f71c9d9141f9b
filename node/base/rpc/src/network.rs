//! The network interface: byte streams between two addresses, over TCP or, in a simulation, through memory.

use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll};

use futures_util::future::LocalBoxFuture;
use tokio::io::{AsyncRead, AsyncWrite};

/// A connection, on the runtime of one thread.
pub trait Socket: AsyncRead + AsyncWrite + Unpin + Send {
    /// Takes it off its runtime, so that another thread can have it.
    ///
    /// # Errors
    /// Of the operating system; the connection is closed.
    fn detach(self: Box<Self>) -> io::Result<DetachedSocket>;
}

/// A connection on its way to another thread: call it there, inside of the runtime.
pub type DetachedSocket = Box<dyn FnOnce() -> io::Result<Box<dyn Socket>> + Send>;

/// Opens connections.
pub trait Network: fmt::Debug + Send + Sync {
    /// Connects to the listener at that address.
    ///
    /// # Cancel safety
    /// Safe: there is no connection then.
    fn dial(&self, to: SocketAddr) -> LocalBoxFuture<'_, io::Result<Box<dyn Socket>>>;
}

/// Takes connections.
pub trait Listener {
    /// The next one, and where it comes from.
    ///
    /// # Errors
    /// Of the operating system, such as too many open files; it can be tried again.
    fn poll_accept(
        &mut self,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<(Box<dyn Socket>, SocketAddr)>>;
}
