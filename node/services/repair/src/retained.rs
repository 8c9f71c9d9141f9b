//! Delivers the rows of replicas that self-healing has rebuilt while their node was out.
//!
//! ```text
//! sender: for each chunk of a retained range ── hashes ──► each replica of its tablet
//!                                            ◄─ those that it lacks
//!                                            ── these rows ──► written, or reported as too old
//! then the purge hold ends in group 0, and the range is discarded
//! ```
//!
//! Rows go one way only, and never through hints: the hold ends when every replica has them.
//! `docs/internals/self-healing.md` explains why nothing deleted comes back.

mod context;
pub(crate) mod message;
mod replica;
mod sender;

use std::rc::Rc;

use cql_types::HostId;
use futures_util::future::{LocalBoxFuture, join_all};
use node_cluster::ClusterState;
use node_env::{ColdSort as _, Deadline};
use node_rpc::{Handlers, Peers, Reply, verb};

use self::message::{Request, Standing, call};

pub use self::context::DeliveryContext;

/// How many peers a starting node asks whether it is out.
const PEERS_ASKED: usize = 16;

/// The delivery of retained rows, on shard 0 of a node.
pub struct DeliveryService {
    node: Rc<DeliveryContext>,
}

impl DeliveryService {
    /// One that sends nothing until it [runs](Self::run).
    #[must_use]
    pub fn new(node: DeliveryContext) -> Self {
        Self {
            node: Rc::new(node),
        }
    }

    /// Adds the verb by which this node takes the rows of others.
    #[must_use]
    pub fn register_handlers(&self, handlers: Handlers) -> Handlers {
        let node = Rc::clone(&self.node);
        handlers.with(&verb::DELIVERY, move |request| {
            let node = Rc::clone(&node);
            Reply::later(async move {
                Ok(replica::serve(&node, request.from.host_id, &request.body).await)
            })
        })
    }

    /// Delivers what this node retains; never ends.
    ///
    /// # Cancel safety
    /// Safe: a table is delivered again from its beginning.
    pub fn run(self) -> LocalBoxFuture<'static, ()> {
        // With the box, this is compiled here, and not in each crate that awaits it.
        Box::pin(async move {
            sender::run(&self.node).await;
        })
    }
}

/// Whether a peer with a newer topology than `state` says that this node is marked out. The
/// tablets of that state may then be on other nodes.
///
/// # Cancel safety
/// Safe.
pub async fn is_marked_out(peers: &Peers, state: &ClusterState, deadline: Deadline) -> bool {
    let (topology, voters) = (&state.topology, state.voters());
    let others = topology.present().map(|(host, _)| host);
    let mut hosts = Vec::from_iter(others.filter(|host| *host != state.local.host_id));
    hosts.cold_sort_by_key(|host| !voters.iter().any(|set| set.contains(host)));
    hosts.truncate(PEERS_ASKED);
    let ask = async |host| says_marked_out(peers, state, host, deadline).await;
    let answers = join_all(hosts.into_iter().map(ask)).await;
    answers.contains(&Some(true))
}

/// The same of one peer; `None` if it does not answer.
///
/// # Cancel safety
/// Safe.
pub fn says_marked_out<'a>(
    peers: &'a Peers,
    state: &'a ClusterState,
    host: HostId,
    deadline: Deadline,
) -> LocalBoxFuture<'a, Option<bool>> {
    Box::pin(ask_standing(peers, state, host, deadline))
}

async fn ask_standing(
    peers: &Peers,
    state: &ClusterState,
    host: HostId,
    deadline: Deadline,
) -> Option<bool> {
    let answer = call::<Standing>(peers, state, host, &Request::Standing, deadline).await;
    answer
        .ok()
        .map(|one| one.is_out && one.version > state.topology.version)
}
