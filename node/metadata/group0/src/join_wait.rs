//! What a joining node waits for. Pure.
//!
//! # Invariant
//! Every wait of a join has a text that names the node that is waited for, and the reason. Until the new node is admitted, only
//! its seed knows the reason, so it asks that node.

use std::collections::BTreeSet;

use cql_types::HostId;
use node_cluster::Topology;

/// A node asks why after so many ticks, and then at this interval. An ordinary join is over before.
const ASK_TICKS: u64 = 10;

/// A reason counts for so many ticks; after that the seed is silent.
const REASON_TICKS: u64 = 3 * ASK_TICKS;

/// Whether the join request of this tick asks for the reason.
pub(crate) fn asks_why(tick: u64) -> bool {
    tick > ASK_TICKS && tick.is_multiple_of(ASK_TICKS)
}

/// The reason for which a node asks again although its time was rejected.
pub(crate) const LATE_REQUEST: &str = "the time in its request was too old on arrival; check the load of both nodes, the network \
    between them and their clocks";

/// The last reason that the seed has given, and the tick at which it came.
#[derive(Debug, Default)]
pub(crate) struct SeedReason(pub(crate) Option<(String, u64)>);

impl SeedReason {
    /// The wait of a node that is not admitted yet.
    pub(crate) fn describe(&self, seed: &str, tick: u64) -> String {
        match &self.0 {
            Some((reason, at)) if tick < at + REASON_TICKS => {
                format!("node {seed} has not admitted this node yet: {reason}")
            }
            Some(_) | None => format!(
                "node {seed} does not answer the join request; check that it runs and can connect to this node, and read its log"
            ),
        }
    }
}

/// How far the seed has applied its log. While that advances, a join only waits for its turn.
#[derive(Debug, Default)]
pub(crate) struct SeedProgress {
    applied: Option<u64>,
    /// The tick at which it last advanced.
    pub(crate) advanced_at: Option<u64>,
}

impl SeedProgress {
    /// Notes the applied index of a response that tells this node to wait.
    pub(crate) fn record(&mut self, applied: u64, tick: u64) {
        if self.applied.is_some_and(|before| before < applied) {
            self.advanced_at = Some(tick);
        }
        self.applied = self.applied.max(Some(applied));
    }

    pub(crate) fn is_advancing(&self, tick: u64) -> bool {
        self.advanced_at.is_some_and(|at| tick < at + REASON_TICKS)
    }
}

/// Adds the leader and the nodes that are down to a reason: each step of a join needs the leader, and a quorum.
pub(crate) fn with_group(
    reason: &str,
    topology: &Topology,
    leader: Option<HostId>,
    down: BTreeSet<HostId>,
) -> String {
    let leader = topology
        .format_addresses(leader)
        .map_or("group 0 has no leader".to_owned(), |leader| {
            format!("node {leader} leads group 0")
        });
    match topology.format_addresses(down) {
        Some(down) => format!("{reason}; {leader}, and these nodes are down: {down}"),
        None => format!("{reason}; {leader}"),
    }
}
