//! The other nodes, as one thread of this one talks to them.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::net::{IpAddr, SocketAddr};
use std::rc::{Rc, Weak};

use bytes::Bytes;
use cql_types::{HostId, ShardId};
use hashbrown::HashMap;
use node_env::{Deadline, TaskGroup};

use crate::client::CALL_OVERHEAD;
use crate::endpoint::Endpoint;
use crate::error::{CallError, SendError};
use crate::handshake::Preamble;
use crate::outbound::{OutboundConnection, ResponseCallback};
use crate::verb::{Class, ECHO, Verb};

/// Another node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Peer {
    /// Where it is.
    pub address: SocketAddr,
    /// Who it is; `None` for whichever node is there, when a node looks for its cluster.
    pub host_id: Option<HostId>,
}

impl fmt::Display for Peer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.host_id {
            Some(host_id) => write!(f, "{host_id} at {}", self.address),
            None => self.address.fmt(f),
        }
    }
}

/// Identifies a connection among those of its thread.
#[derive(PartialEq, Eq)]
struct ConnectionKey(Peer, Class);

impl Hash for ConnectionKey {
    /// Each request looks its connection up, and the host ID alone is cheaper than the address.
    #[inline]
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        match self.0.host_id {
            Some(host_id) => hasher.write_u128(host_id.0.as_u128()),
            None => self.0.address.hash(hasher),
        }
        hasher.write_u8(self.1.number());
    }
}

/// Connections of one thread to other nodes. They are opened when they are needed.
///
/// A connection belongs to an address and a host id: after a node has moved, nothing goes to its former address.
pub struct Peers {
    endpoint: Endpoint,
    /// The shard that talks; its connections go to the one with the same number, as far as there is one.
    shard: u16,
    connections: RefCell<HashMap<ConnectionKey, Rc<OutboundConnection>>>,
    tasks: TaskGroup,
}

impl Peers {
    /// Without connections; made inside of the thread's runtime.
    #[must_use]
    pub fn new(endpoint: Endpoint, shard: ShardId) -> Self {
        // It is a hint: the other node decides who answers.
        let [low, high, ..] = shard.0.to_le_bytes();
        Self {
            endpoint,
            shard: u16::from_le_bytes([low, high]),
            connections: RefCell::default(),
            tasks: TaskGroup::new("outbound internode connections"),
        }
    }

    /// The longest request that this node takes, and so any peer with as much memory.
    #[must_use]
    pub fn request_max(&self) -> usize {
        self.endpoint.window().saturating_sub(CALL_OVERHEAD)
    }

    /// Asks a peer for something.
    ///
    /// # Errors
    /// [`CallError::may_have_executed`] says whether it may have been done all the same.
    ///
    /// # Cancel safety
    /// The response is lost, and the peer is told that nobody waits: it cancels a read-only request.
    pub async fn call(
        &self,
        peer: Peer,
        verb: &'static Verb,
        body: &[u8],
        deadline: Deadline,
    ) -> Result<Bytes, CallError> {
        let counters = self.endpoint.counters();
        let injected = self.endpoint.inner.injections.pass(verb.send_point).await;
        let response = match injected {
            Ok(()) => {
                counters.calls.add(1);
                self.connection(peer, verb.class)
                    .call(verb, body, deadline)
                    .await
            }
            Err(injected) => Err(CallError::NotSent(SendError::Injected(injected.into()))),
        };
        if response.is_err() {
            counters.calls_failed.add(1);
        }
        response
    }

    /// The features in the hello of the process that runs as this peer now, as an echo proves.
    ///
    /// # Errors
    /// As [`Peers::call`].
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn current_features(
        &self,
        peer: Peer,
        deadline: Deadline,
    ) -> Result<BTreeSet<String>, CallError> {
        self.call(peer, &ECHO, &[], deadline).await?;
        let connection = self.connection(peer, ECHO.class);
        Ok(connection.peer_features.borrow().clone())
    }

    /// Asks a peer for something without an allocation; the response goes to the callback, with the tag.
    ///
    /// The request shares a message with those of its verb that are sent before the connection's
    /// task next runs and whose deadlines are within the same 10 ms. Each gets its own response, as
    /// soon as the peer has it. It may overtake an earlier `try_send` of another verb or deadline,
    /// and cannot be cancelled.
    ///
    /// Gives `false` if it cannot go immediately. Then nothing is sent, and [`Peers::call`] waits or says why.
    #[must_use]
    pub fn try_send(
        &self,
        peer: Peer,
        verb: &Verb,
        body: &[u8],
        deadline: Deadline,
        to: Weak<dyn ResponseCallback>,
        tag: usize,
    ) -> bool {
        let is_sent = !self.endpoint.inner.injections.is_enabled(verb.send_point)
            && self
                .connection(peer, verb.class)
                .try_send(verb, body, deadline, to, tag);
        self.endpoint.counters().calls.add(is_sent.into());
        is_sent
    }

    /// Tells a peer something, if a connection takes it or is about to.
    pub fn notify(&self, peer: Peer, verb: &'static Verb, body: &[u8]) {
        let injected = self.endpoint.inner.injections.check(verb.send_point);
        if injected.is_err() || !self.connection(peer, verb.class).notify(verb, body) {
            self.endpoint.counters().one_way_dropped.add(1);
        }
    }

    /// Ends the connections with a node that has left or moved; calls in flight fail.
    pub fn forget(&self, address: IpAddr) {
        self.connections
            .borrow_mut()
            .retain(|ConnectionKey(peer, _), _| peer.address.ip() != address);
        self.endpoint.disconnect(address);
    }

    /// Ends all connections and waits until they are closed, until the deadline.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn close(&self, deadline: Deadline) {
        self.tasks.close(deadline).await;
    }

    fn connection(&self, peer: Peer, class: Class) -> Rc<OutboundConnection> {
        let mut connections = self.connections.borrow_mut();
        let connection = connections
            .entry(ConnectionKey(peer, class))
            .or_insert_with(|| {
                let preamble = Preamble {
                    class,
                    shard: self.shard,
                    is_encrypted: self.endpoint.dialing_tls().is_some(),
                };
                Rc::new(OutboundConnection::new(
                    self.endpoint.clone(),
                    peer,
                    preamble,
                ))
            });
        let connection = Rc::clone(connection);
        drop(connections);
        if connection.start_connecting() {
            let stop = self.tasks.stop_token();
            let running = Rc::clone(&connection).run();
            // A node that stops opens no connections; the connection says so when it is dropped.
            let _ = self.tasks.spawn(format!("to {peer}"), async move {
                stop.run_until_cancelled_owned(running).await;
            });
        }
        connection
    }
}
