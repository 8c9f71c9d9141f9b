//! The other nodes, as one thread of this one talks to them.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::rc::{Rc, Weak};
use std::time::Duration;

use bytes::Bytes;
use cql_types::{HostId, ShardId};
use node_env::{Deadline, TaskGroup};

use crate::endpoint::Endpoint;
use crate::error::CallError;
use crate::hello::Opening;
use crate::link::{Link, Recipient};
use crate::verb::{Class, Verb};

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

/// Connections of one thread to other nodes. They are opened when they are needed.
///
/// A connection belongs to an address and a host id: after a node has moved, nothing goes to its former address.
pub struct Peers {
    endpoint: Endpoint,
    /// The shard that talks; its connections go to the one with the same number, as far as there is one.
    shard: u16,
    links: RefCell<BTreeMap<(Peer, Class), Rc<Link>>>,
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
            links: RefCell::default(),
            tasks: TaskGroup::new("connections to other nodes"),
        }
    }

    /// Asks a peer for something.
    ///
    /// # Errors
    /// [`CallError::may_be_done`] says whether it may have been done all the same.
    ///
    /// # Cancel safety
    /// The answer is lost, and the peer is told that nobody waits: it breaks off what changes nothing.
    pub async fn call(
        &self,
        peer: Peer,
        verb: &'static Verb,
        body: &[u8],
        deadline: Deadline,
    ) -> Result<Bytes, CallError> {
        let counters = self.endpoint.counters();
        let injected = self.endpoint.shared.injections.pass(verb.sending).await;
        let answer = match injected {
            Ok(()) => {
                counters.calls.add(1);
                self.link(peer, verb.class).call(verb, body, deadline).await
            }
            Err(injected) => Err(CallError::NotSent(injected.to_string())),
        };
        if answer.is_err() {
            counters.calls_failed.add(1);
        }
        answer
    }

    /// Asks a peer for something without an allocation; the answer goes to the recipient, with the tag.
    ///
    /// Gives `false` if it cannot go at once. Then nothing is sent, and [`Peers::call`] waits or says why.
    #[must_use]
    pub fn try_send(
        &self,
        peer: Peer,
        verb: &Verb,
        body: &[u8],
        wait: Duration,
        to: Weak<dyn Recipient>,
        tag: usize,
    ) -> bool {
        let is_sent = !self.endpoint.shared.injections.is_enabled(verb.sending)
            && self
                .link(peer, verb.class)
                .try_send(verb, body, wait, to, tag);
        self.endpoint.counters().calls.add(is_sent.into());
        is_sent
    }

    /// Tells a peer something, if a connection takes it or is about to.
    pub fn notify(&self, peer: Peer, verb: &'static Verb, body: &[u8]) {
        let injected = self.endpoint.shared.injections.check(verb.sending);
        if injected.is_err() || !self.link(peer, verb.class).notify(verb, body) {
            self.endpoint.counters().notices_dropped.add(1);
        }
    }

    /// Ends the connections with a node that has left or moved; calls under way fail.
    pub fn forget(&self, address: IpAddr) {
        self.links
            .borrow_mut()
            .retain(|(peer, _), _| peer.address.ip() != address);
        self.endpoint.disconnect(address);
    }

    /// Ends all connections and waits until they are closed, until the deadline.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn close(&self, deadline: Deadline) {
        self.tasks.close(deadline).await;
    }

    fn link(&self, peer: Peer, class: Class) -> Rc<Link> {
        let mut links = self.links.borrow_mut();
        let link = links.entry((peer, class)).or_insert_with(|| {
            let opening = Opening {
                class,
                shard: self.shard,
                is_encrypted: self.endpoint.dialing_tls().is_some(),
            };
            Rc::new(Link::new(self.endpoint.clone(), peer, opening))
        });
        let link = Rc::clone(link);
        drop(links);
        if link.begins_to_dial() {
            let stop = self.tasks.stop_token();
            let running = Rc::clone(&link).run();
            // A node that stops opens no connections; the link says so when it is dropped.
            let _ = self.tasks.spawn(format!("to {peer}"), async move {
                stop.run_until_cancelled_owned(running).await;
            });
        }
        link
    }
}
