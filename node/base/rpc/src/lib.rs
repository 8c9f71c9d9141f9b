//! Internode RPC: verbs, calls with deadlines, connections.
//!
//! ```text
//!  Peers::call(peer, verb, body, deadline)              Handlers: verb ─► response
//!        │                                                      ▲
//!   outbound: connect, back off, poll               listener ─► inbound: handshake, poll
//!        │                                                      │
//!   client: calls in flight        (no I/O)         server: requests in flight
//!        │ frames                                               ▲ frames
//!        └──────── Network: TCP, or memory in a simulation ─────┘
//! ```
//!
//! A connection carries requests in one direction: each node connects to the peers that it calls. There is one per peer, verb
//! class and thread, so that urgent traffic never queues behind bulk traffic, and shard talks to shard.
//!
//! # Cost
//! A call takes a slot, a copy of its body into the buffer of the connection, and an allocation for the waiter. All calls of
//! one poll share one write, and their responses one read. Deadlines need no timers of their own.
//!
//! The requests of [`Peers::try_send`] take no allocation, and share a message with those of the
//! same verb and a close deadline that are sent before the connection's task next runs. A message
//! has one header, slot and timer entry. Each of its requests gets its response when it finishes.
//!
//! # Failures
//! * A failed call says whether it may have been executed ([`CallError::may_have_executed`]).
//! * A dead, partitioned or stuck peer is detected within two seconds while a call to it is in flight.
//! * A peer that violates the protocol is disconnected and logged. No memory is allocated for a length that it only announces,
//!   nor beyond its flow control window; it is not read from while it does not read.
//! * The inbound connections of all shards share a memory limit, beyond which requests are rejected
//!   with [`RemoteError::Overloaded`]. Control connections are exempt.
//! * The outbound ones share another, beyond which requests fail with [`SendError::OutOfMemory`].
//! * A verb that only a newer version knows is rejected, and the connection stays open.
//!
//! Without TLS, anyone who can reach the port and knows the cluster name is trusted.

pub mod body;
mod client;
mod connection_error;
mod counters;
mod endpoint;
mod error;
mod frame;
mod framed_socket;
#[doc(hidden)]
pub mod fuzz;
mod handlers;
mod handshake;
mod handshake_thread;
mod inbound;
mod inbound_memory;
mod lineage;
mod link_watch;
mod listener;
mod membership;
mod message;
mod network;
mod open_messages;
mod outbound;
mod outbound_memory;
mod packer;
mod peers;
mod server;
#[cfg(any(test, feature = "simulation"))]
pub mod simulation;
mod tcp;
mod timer_queue;
pub mod verb;

#[cfg(test)]
mod tests;

pub use connection_error::ConnectionError;
pub use counters::RpcCounters;
pub use endpoint::{ConnectionOptions, Endpoint};
pub use error::{
    CallError, ConnectError, Rejection, RemoteError, RequestTooLarge, ResponseTooLarge, SendError,
};
pub use frame::{BadFrame, FrameKind};
pub use handlers::{HandlerResult, Handlers, Reply, Request, echo};
pub use handshake::Hello;
pub use lineage::{Generation, Lineage};
pub use link_watch::LinkWatch;
pub use listener::{IncomingConnection, ServerThreads};
pub use membership::{Claims, LostGeneration, Membership, MisdirectedCall, cluster_id_of};
pub use network::{DetachedSocket, Listener, Network, Socket};
pub use outbound::ResponseCallback;
pub use peers::{Peer, Peers};
pub use tcp::TcpNetwork;
pub use verb::{Class, Verb};
