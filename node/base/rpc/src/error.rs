//! Errors of calls and handshakes, and whether a failed call may have been executed anyway.

use std::borrow::Cow;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use cql_types::{HostId, Uuid};
use node_env::injection::Injected;

use crate::body::BadBody;
use crate::connection_error::ConnectionError;

/// Why a call returned no response.
#[derive(Clone, Debug, thiserror::Error)]
pub enum CallError {
    /// The request was not sent, so it was not executed.
    #[error("request not sent: {0}")]
    NotSent(SendError),
    /// The request exceeds the peer's limit. It was not sent, and a retry fails too.
    #[error("request not sent: {0}")]
    TooLarge(RequestTooLarge),
    /// The peer responded with an error.
    #[error(transparent)]
    Remote(RemoteError),
    /// No response arrived by the deadline.
    #[error("{TIMED_OUT}")]
    Timeout,
    /// The connection ended before the response arrived.
    #[error(
        "connection lost before the response arrived ({0}); the request may have been executed"
    )]
    ConnectionLost(Arc<ConnectionError>),
    /// The caller could not decode the response.
    #[error("invalid response ({0}); the request may have been executed")]
    BadResponse(Arc<BadBody>),
}

const TIMED_OUT: &str = "request timed out; it may have been executed";

impl CallError {
    /// Whether the peer may have executed the request.
    #[must_use]
    pub fn may_have_executed(&self) -> bool {
        match self {
            Self::NotSent(_)
            | Self::TooLarge(_)
            | Self::Remote(
                RemoteError::UnknownVerb | RemoteError::Rejected(_) | RemoteError::Overloaded,
            ) => false,
            Self::Remote(RemoteError::Timeout | RemoteError::TooLarge(_))
            | Self::Timeout
            | Self::ConnectionLost(_)
            | Self::BadResponse(_) => true,
        }
    }

    /// Whether the peer has refused the connection because it has another `cluster_name`.
    #[must_use]
    pub fn is_other_cluster_name(&self) -> bool {
        self.rejection_has(" belongs to the cluster \"")
    }

    /// Whether the peer has refused the connection because it hears this node's host ID from another address.
    #[must_use]
    pub fn is_duplicate_host_id(&self) -> bool {
        self.rejection_has(" have the same host ID ")
    }

    /// A peer sends its [`Rejection`] as text, so these words are wire format.
    fn rejection_has(&self, words: &str) -> bool {
        let Self::NotSent(SendError::Connect(error)) = self else {
            return false;
        };
        matches!(&**error, ConnectError::RejectedByPeer(why) if why.contains(words))
    }
}

/// Why a request was not sent. A retry may succeed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum SendError {
    /// The caller has no address for the node.
    #[error("the address of the node is unknown")]
    UnknownAddress,
    /// The requests in flight fill the peer's flow control window.
    #[error("too many requests to the peer are in flight")]
    Backpressure,
    /// The unsent requests to all peers have reached the memory limit of this node.
    #[error("this node has no memory left for unsent requests; a peer or the network is slow")]
    OutOfMemory,
    /// The last attempt to connect failed.
    #[error(transparent)]
    Connect(Arc<ConnectError>),
    /// The connection ended while the request waited for it.
    #[error("connection closed before the request was sent")]
    Closed,
    /// An injection point failed the call.
    #[error(transparent)]
    Injected(Arc<Injected>),
}

/// A request that is larger than the peer accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a request of {bytes} bytes exceeds the peer's limit of {max} bytes")]
pub struct RequestTooLarge {
    /// The size of its body.
    pub bytes: usize,
    /// The peer's limit.
    pub max: usize,
}

/// A response that is larger than the caller accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a response of {bytes} bytes, which exceeds the requester's limit of {max} bytes")]
pub struct ResponseTooLarge {
    /// The size of its body.
    pub bytes: usize,
    /// The caller's limit.
    pub max: usize,
}

impl ResponseTooLarge {
    /// It has no error code of its own: all versions send it as a rejection with these words around the two sizes.
    const WIRE_TEXT: [&str; 2] = ["an answer of ", " bytes, and the node that asks takes "];

    fn to_wire(self) -> String {
        let [prefix, infix] = Self::WIRE_TEXT;
        format!("{prefix}{}{infix}{}", self.bytes, self.max)
    }

    fn from_wire(text: &str) -> Option<Self> {
        let [prefix, infix] = Self::WIRE_TEXT;
        let (bytes, max) = text.strip_prefix(prefix)?.split_once(infix)?;
        Some(Self {
            bytes: bytes.parse().ok()?,
            max: max.parse().ok()?,
        })
    }
}

/// The error with which a peer responds to a request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RemoteError {
    /// The peer runs an older version, which lacks the verb. The request was not executed.
    #[error("the peer runs an older version that does not support this request; upgrade it")]
    UnknownVerb,
    /// The handler rejected the request, for the reason in the peer's words. It was not executed.
    #[error("request rejected by the peer: {0}")]
    Rejected(String),
    /// The response exceeds the caller's limit, and will again on a retry.
    #[error("the peer cannot send {0}")]
    TooLarge(ResponseTooLarge),
    /// The deadline passed before the handler finished.
    #[error("{TIMED_OUT}")]
    Timeout,
    /// The peer has no memory for the request or its response. Nothing was changed, and a retry may
    /// succeed. Older versions take it for a timeout.
    #[error(
        "the peer has no memory left for requests from other nodes; lower the load, or raise its option `memory`"
    )]
    Overloaded,
}

impl RemoteError {
    /// The longest reason that is sent, in bytes.
    const REASON_MAX: usize = 512;

    pub(crate) fn too_large(bytes: usize, max: usize) -> Self {
        Self::TooLarge(ResponseTooLarge { bytes, max })
    }

    /// Its error code on the wire, and the body of the frame.
    pub(crate) fn to_parts(&self) -> (u16, Cow<'_, [u8]>) {
        match self {
            Self::UnknownVerb => (1, Cow::default()),
            Self::Rejected(reason) => {
                let end = reason.floor_char_boundary(Self::REASON_MAX);
                (2, reason.as_bytes().get(..end).unwrap_or_default().into())
            }
            Self::TooLarge(sizes) => (2, sizes.to_wire().into_bytes().into()),
            Self::Timeout => (3, Cow::default()),
            Self::Overloaded => (4, Cow::default()),
        }
    }

    /// A code of a later version counts as a timeout, which promises least.
    pub(crate) fn from_parts(code: u16, body: &[u8]) -> Self {
        match code {
            1 => Self::UnknownVerb,
            2 => {
                let reason = String::from_utf8_lossy(body);
                match ResponseTooLarge::from_wire(&reason) {
                    Some(sizes) => Self::TooLarge(sizes),
                    None => Self::Rejected(reason.into_owned()),
                }
            }
            4 => Self::Overloaded,
            _ => Self::Timeout,
        }
    }
}

/// Why an outbound connection could not be established.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    #[error("failed to connect to {address}: {error}")]
    Unreachable {
        address: SocketAddr,
        error: ConnectionError,
    },
    #[error("timed out connecting to {0}")]
    Timeout(SocketAddr),
    #[error("TLS handshake with {address} failed: {error}")]
    Tls {
        address: SocketAddr,
        error: io::Error,
    },
    #[error(
        "TLS handshake with {address} failed: {error}; check that this is its storage_port and that it has a \
         certificate in server_encryption_options"
    )]
    TlsUnsupported {
        address: SocketAddr,
        error: io::Error,
    },
    /// The text is the peer's [`Rejection`].
    #[error("{0}")]
    RejectedByPeer(String),
    #[error(transparent)]
    Rejected(Box<Rejection>),
    #[error("another node is at {address}: expected host ID {expected}, found {found}")]
    WrongNode {
        address: SocketAddr,
        expected: HostId,
        found: HostId,
    },
}

/// Why a node rejects a peer after its hello. The operators of both nodes read the message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Rejection {
    #[error("only encrypted connections are accepted; set server_encryption_options on all nodes")]
    EncryptionRequired,
    #[error("{0} is this node itself")]
    SelfConnection(SocketAddr),
    #[error(
        "the nodes at {first} and {second} have the same host ID {host_id}, which passes within seconds if the node has \
         just moved; if both run, one has a copy of the other's data, so start that one with an empty workdir"
    )]
    DuplicateHostId {
        first: SocketAddr,
        second: SocketAddr,
        host_id: HostId,
    },
    #[error(
        "cluster name mismatch: the node at {local} belongs to the cluster {local_name:?}, the node at {remote} to \
         {remote_name:?}; check cluster_name and seeds on both"
    )]
    ClusterNameMismatch {
        local: SocketAddr,
        local_name: String,
        remote: SocketAddr,
        remote_name: String,
    },
    #[error(
        "the nodes at {local} and {remote} belong to two different clusters that are both named {cluster_name:?} \
         (group 0 IDs {local_group} and {remote_group}); clusters cannot merge, so correct the seeds, or rejoin one \
         node with an empty workdir"
    )]
    GroupMismatch {
        local: SocketAddr,
        remote: SocketAddr,
        cluster_name: String,
        local_group: Uuid,
        remote_group: Uuid,
    },
    #[error(
        "the nodes at {local} and {remote} were recovered apart, and belong to two different clusters now, which cannot \
         merge; stop the nodes of one, remove them from the other, and copy over any rows that only they have"
    )]
    RecoveredApart {
        local: SocketAddr,
        remote: SocketAddr,
    },
    #[error(
        "the cluster was recovered without the node at {0}; it can only rejoin with an empty workdir"
    )]
    FormerGroup(SocketAddr),
    #[error(
        "the node at {node} runs on an older copy of its data directory than the node at {witness} has seen; see its \
         log for what to do"
    )]
    StaleDataDirectory {
        node: SocketAddr,
        witness: SocketAddr,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_that_is_too_large_has_the_bytes_of_older_versions() {
        let said = b"an answer of 30 bytes, and the node that asks takes 20";
        let error = RemoteError::too_large(30, 20);
        assert_eq!(error.to_parts(), (2, said[..].into()));
        assert_eq!(RemoteError::from_parts(2, said), error);
    }
}
