//! This node, as one end of all its connections.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;

use cql_types::HostId;
use node_env::{Env, FairOffload, Injections, NodeClock, Published, SeededRng};
use node_tls::NodeTls;
use parking_lot::Mutex;
use tokio::sync::broadcast;
use tokio::sync::broadcast::error::RecvError;

use crate::counters::RpcCounters;
use crate::error::Rejection;
use crate::handshake::Hello;
use crate::handshake_thread::HandshakeThread;
use crate::link_watch::LinkWatch;
use crate::membership::Membership;
use crate::network::Network;
use crate::packer::Packer;
use crate::verb;

/// Disconnect requests that a connection may lag behind; one that misses more closes, to be safe.
const DISCONNECT_BACKLOG: usize = 16;

/// The feature of nodes that read compressed frames.
const LZ4: &str = "lz4";

/// The feature of nodes that read messages with several requests.
pub(crate) const SHARED_MESSAGES: &str = "shared_messages";

/// A node that was heard so recently still runs.
const ALIVE_WINDOW: Duration = Duration::from_millis(1_500);

/// What is done to the bytes of connections.
#[derive(Clone, Default)]
pub struct ConnectionOptions {
    /// Without it nothing is encrypted.
    pub tls: Option<Published<NodeTls>>,
    /// Whether what goes to nodes of this data center is compressed.
    pub compress_local_dc: bool,
    /// The same for other data centers.
    pub compress_remote_dc: bool,
}

/// This node, as others know it. A clone is the same; all threads share it.
#[derive(Clone)]
pub struct Endpoint {
    pub(crate) inner: Arc<EndpointInner>,
}

pub(crate) struct EndpointInner {
    hello: Hello,
    membership: Membership,
    link_watch: LinkWatch,
    pub(crate) network: Arc<dyn Network>,
    pub(crate) clock: Arc<NodeClock>,
    pub(crate) injections: Injections,
    pub(crate) rng: SeededRng,
    pub(crate) counters: RpcCounters,
    /// How many connections other nodes have opened.
    pub(crate) accepted_count: node_env::Counter,
    /// The bytes of inbound connections that count against the limit of the node.
    pub(crate) inbound_bytes: Arc<AtomicUsize>,
    /// The bytes of outbound connections that count against their own limit.
    pub(crate) outbound_bytes: Arc<AtomicUsize>,
    pub(crate) options: ConnectionOptions,
    pub(crate) handshakes: FairOffload,
    /// Where each node was last heard, and when.
    last_seen: Mutex<BTreeMap<HostId, (SocketAddr, Duration)>>,
    /// The reasons of the rejections that were logged lately, and when.
    logged_rejections: Mutex<BTreeMap<String, Duration>>,
    disconnects: broadcast::Sender<IpAddr>,
}

impl fmt::Debug for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Endpoint")
            .field("hello", &self.inner.hello)
            .finish_non_exhaustive()
    }
}

impl Endpoint {
    /// A node that introduces itself like that; `time` and `claims` are filled in whenever it does.
    #[must_use]
    pub fn new(
        mut hello: Hello,
        network: Arc<dyn Network>,
        options: ConnectionOptions,
        env: &Env,
    ) -> Self {
        hello.features.insert(LZ4.to_owned());
        hello.features.insert(SHARED_MESSAGES.to_owned());
        env.injections.register(&verb::points());
        let (disconnects, _) = broadcast::channel(DISCONNECT_BACKLOG);
        let spawn = if options.tls.is_some() {
            HandshakeThread::start(&env.spawn)
        } else {
            Arc::clone(&env.spawn)
        };
        let inner = EndpointInner {
            hello,
            membership: Membership::default(),
            link_watch: LinkWatch::default(),
            network,
            clock: Arc::clone(&env.clock),
            injections: env.injections.clone(),
            rng: env.rng("connections to other nodes"),
            counters: RpcCounters::default(),
            accepted_count: node_env::Counter::default(),
            inbound_bytes: Arc::default(),
            outbound_bytes: Arc::default(),
            options,
            handshakes: FairOffload::serial("internode TLS handshake", &spawn),
            last_seen: Mutex::default(),
            logged_rejections: Mutex::default(),
            disconnects,
        };
        Self {
            inner: Arc::new(inner),
        }
    }

    /// The endpoint's RPC counters.
    #[must_use]
    pub fn counters(&self) -> &RpcCounters {
        &self.inner.counters
    }

    /// What hellos say and reveal about this node's membership.
    #[must_use]
    pub fn membership(&self) -> &Membership {
        &self.inner.membership
    }

    /// Which peers do not respond on the connections of this node.
    #[must_use]
    pub fn link_watch(&self) -> &LinkWatch {
        &self.inner.link_watch
    }

    /// See [`Hello::incarnation`].
    #[must_use]
    pub fn incarnation(&self) -> u64 {
        self.inner.hello.incarnation
    }

    /// The features in this node's hello.
    #[must_use]
    pub fn features(&self) -> &BTreeSet<String> {
        &self.inner.hello.features
    }

    /// This node's flow control window.
    pub(crate) fn window(&self) -> usize {
        self.inner.hello.max_in_flight_bytes
    }

    /// The hello for a peer, or for whoever is at an address.
    pub(crate) fn hello_to(&self, peer: Option<HostId>) -> Hello {
        Hello {
            claims: self.membership().claims(peer),
            ..self.hello()
        }
    }

    /// Cuts all connections with the nodes at that address, whichever side opened them. Calls in flight fail; the next
    /// ones open new connections.
    pub fn disconnect(&self, address: IpAddr) {
        // Nobody listens when there is no connection.
        let _ = self.inner.disconnects.send(address);
    }

    /// The endpoint's current hello message.
    pub(crate) fn hello(&self) -> Hello {
        Hello {
            time: self.inner.clock.newest_time().0,
            ..self.inner.hello.clone()
        }
    }

    /// Each end decides for what it sends, so the two need not have the same option.
    pub(crate) fn packer(&self, peer: &Hello) -> Packer {
        let EndpointInner { hello, options, .. } = &*self.inner;
        let is_cross_dc = peer.data_center != hello.data_center;
        let is_wanted = if is_cross_dc {
            options.compress_remote_dc
        } else {
            options.compress_local_dc
        };
        Packer::new(is_wanted && peer.features.contains(LZ4), is_cross_dc)
    }

    /// The encryption of the connections that this node opens.
    pub(crate) fn dialing_tls(&self) -> Option<Arc<NodeTls>> {
        self.inner
            .options
            .tls
            .as_ref()
            .map(Published::load)
            .filter(|tls| tls.encrypts_outbound)
    }

    /// Records that a node is alive at its address.
    ///
    /// # Errors
    /// It still runs at another address, so this one is a copy.
    pub(crate) fn mark_seen(&self, peer: &Hello, now: Duration) -> Result<(), Box<Rejection>> {
        let mut last_seen = self.inner.last_seen.lock();
        // Every read of a control connection comes here, so only a new peer prunes the others.
        let is_recent = |at: &Duration| now < *at + ALIVE_WINDOW;
        if !last_seen
            .get(&peer.host_id)
            .is_some_and(|(_, at)| is_recent(at))
        {
            last_seen.retain(|_, (_, at)| is_recent(at));
        }
        let (address, at) = last_seen.entry(peer.host_id).or_insert((peer.address, now));
        if *address != peer.address {
            return Err(Box::new(peer.duplicate_of(*address)));
        }
        *at = now;
        Ok(())
    }

    /// Rate limit for logging a rejection: a rejected peer keeps retrying.
    pub(crate) fn should_log(&self, why: &str) -> bool {
        const LOG_INTERVAL: Duration = Duration::from_secs(30);
        const REASONS_MAX: usize = 32;
        let (mut logged_rejections, now) = (self.inner.logged_rejections.lock(), self.now());
        logged_rejections.retain(|_, at| now < *at + LOG_INTERVAL);
        let should_log =
            logged_rejections.len() < REASONS_MAX && !logged_rejections.contains_key(why);
        if should_log {
            logged_rejections.insert(why.to_owned(), now);
        }
        should_log
    }

    pub(crate) fn now(&self) -> Duration {
        self.inner.clock.monotonic()
    }

    /// Waits until connections with that address are cut.
    pub(crate) async fn disconnected(&self, address: IpAddr) {
        let mut disconnects = self.inner.disconnects.subscribe();
        loop {
            match disconnects.recv().await {
                Ok(cut) if cut != address => {}
                Ok(_) | Err(RecvError::Lagged(_)) => return,
                Err(RecvError::Closed) => unreachable!("the endpoint holds the sender"),
            }
        }
    }
}
