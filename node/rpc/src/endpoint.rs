//! This node, as one end of all its connections.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use node_env::{Env, Injections, NodeClock, SeededRng};
use tokio::sync::broadcast;
use tokio::sync::broadcast::error::RecvError;

use crate::hello::Hello;
use crate::network::Network;
use crate::verb;

node_env::counters! {
    /// What a node says to others and hears from them, over all its threads.
    pub struct RpcCounters {
        /// Calls to other nodes that were sent.
        calls: node_env::Counter = "messina_rpc_calls_total",
        /// Calls to other nodes that had no answer, or another one than what they asked for.
        calls_failed: node_env::Counter = "messina_rpc_calls_failed_total",
        /// Messages to other nodes that were not sent, because no connection took them.
        notices_dropped: node_env::Counter = "messina_rpc_notices_dropped_total",
        /// Requests and messages that came from other nodes.
        requests: node_env::Counter = "messina_rpc_requests_total",
        /// Connections to other nodes that were opened.
        connections_opened: node_env::Counter = "messina_rpc_connections_opened_total",
        /// Connections that other nodes, or programs that are none, tried to open and that were refused.
        connections_refused: node_env::Counter = "messina_rpc_connections_refused_total",
        /// Connections that ended because the other node broke the protocol.
        protocol_errors: node_env::Counter = "messina_rpc_protocol_errors_total",
    }
}

/// Cuts that a connection may be late to hear of; one that misses more is cut to be on the safe side.
const CUTS: usize = 16;

/// This node, as others know it. A clone is the same; all threads share it.
#[derive(Clone)]
pub struct Endpoint {
    pub(crate) shared: Arc<Shared>,
}

pub(crate) struct Shared {
    hello: Hello,
    pub(crate) network: Arc<dyn Network>,
    pub(crate) clock: Arc<NodeClock>,
    pub(crate) injections: Injections,
    pub(crate) chance: SeededRng,
    pub(crate) counters: RpcCounters,
    /// How many connections other nodes have opened.
    pub(crate) arrivals: node_env::Counter,
    cuts: broadcast::Sender<IpAddr>,
}

impl fmt::Debug for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Endpoint")
            .field("hello", &self.shared.hello)
            .finish_non_exhaustive()
    }
}

impl Endpoint {
    /// A node that introduces itself like that; `time` is filled in whenever it does.
    #[must_use]
    pub fn new(hello: Hello, network: Arc<dyn Network>, env: &Env) -> Self {
        env.injections.register(&verb::points());
        let (cuts, _) = broadcast::channel(CUTS);
        let shared = Shared {
            hello,
            network,
            clock: Arc::clone(&env.clock),
            injections: env.injections.clone(),
            chance: env.rng("connections to other nodes"),
            counters: RpcCounters::default(),
            arrivals: node_env::Counter::default(),
            cuts,
        };
        Self {
            shared: Arc::new(shared),
        }
    }

    /// The endpoint's RPC counters.
    #[must_use]
    pub fn counters(&self) -> &RpcCounters {
        &self.shared.counters
    }

    /// Cuts all connections with the nodes at that address, whichever side opened them. Calls under way fail; the next
    /// ones open new connections.
    pub fn disconnect(&self, address: IpAddr) {
        // Nobody listens when there is no connection.
        let _ = self.shared.cuts.send(address);
    }

    /// The endpoint's current hello message.
    pub(crate) fn hello(&self) -> Hello {
        Hello {
            time: self.shared.clock.newest_time().0,
            ..self.shared.hello.clone()
        }
    }

    pub(crate) fn now(&self) -> Duration {
        self.shared.clock.monotonic()
    }

    /// Waits until connections with that address are cut.
    pub(crate) async fn cut(&self, address: IpAddr) {
        let mut cuts = self.shared.cuts.subscribe();
        loop {
            match cuts.recv().await {
                Ok(cut) if cut != address => {}
                Ok(_) | Err(RecvError::Lagged(_)) => return,
                Err(RecvError::Closed) => unreachable!("the endpoint has the sending half"),
            }
        }
    }
}
