//! Why a connection between nodes ended.

use std::io;
use std::net::SocketAddr;

use crate::body::BadBody;
use crate::counters::RpcCounters;
use crate::frame::{BadFrame, FrameKind};

/// Why a connection ended.
#[derive(Debug, thiserror::Error)]
pub enum ConnectionError {
    /// The peer closed it, or its process died.
    #[error("connection closed by peer")]
    Closed,
    /// The socket failed.
    #[error(transparent)]
    Io(io::Error),
    /// Bytes that no node of this version sends.
    #[error("the peer sent {0}")]
    Frame(#[from] BadFrame),
    /// A hello that cannot be decoded.
    #[error("the peer sent an invalid hello: {0}")]
    BadHello(#[from] BadBody),
    /// A frame that is not valid in this direction or phase.
    #[error("the peer sent an unexpected {0:?} frame")]
    Unexpected(FrameKind),
    /// A response without a request, or two requests with one ID.
    #[error("the peer sent an unknown or duplicate call ID {0}")]
    BadCallId(u32),
    /// More requests in flight than this node has allowed.
    #[error("the peer exceeded its flow control window")]
    WindowExceeded,
    /// A keepalive or a response is overdue.
    #[error("timed out waiting for the peer")]
    Timeout,
    /// An operator or a test closed it.
    #[error("disconnected on request")]
    Disconnected,
    /// It has carried nothing but keepalives for long.
    #[error("closed because it was unused")]
    Unused,
    /// The task of the connection was dropped.
    #[error("this node is shutting down")]
    Shutdown,
}

impl From<io::Error> for ConnectionError {
    fn from(error: io::Error) -> Self {
        Self::Io(node_tls::explain_error(error))
    }
}

impl ConnectionError {
    /// Counts and logs the end of a connection with the node at that address.
    pub(crate) fn report(&self, address: SocketAddr, counters: &RpcCounters) {
        match self {
            Self::Frame(_)
            | Self::BadHello(_)
            | Self::Unexpected(_)
            | Self::BadCallId(_)
            | Self::WindowExceeded => {
                counters.protocol_errors.add(1);
                tracing::warn!(%address, why = %self, "closed internode connection after a protocol error");
            }
            Self::Closed
            | Self::Io(_)
            | Self::Timeout
            | Self::Disconnected
            | Self::Unused
            | Self::Shutdown => {
                tracing::debug!(%address, why = %self, "internode connection ended");
            }
        }
    }
}
