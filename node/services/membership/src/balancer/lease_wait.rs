//! Holds the balancer back until the lease of a node that is excluded or marked out has ended.
//!
//! Rebuilds and the ends of removals and replacements all come from the balancer, so this one wait
//! covers them. Every node measures it, so a new leader need not begin again.

use std::collections::BTreeMap;
use std::time::Duration;

use cql_types::HostId;
use node_cluster::ClusterState;
use node_env::{Deadline, injected_bug};
use system_tables::types::NodeState;

/// For how long a node may answer alone after it has last found itself in touch with the leader.
pub(crate) const LEASE: Duration = Duration::from_secs(4);

/// A node notices a cut within 2.5 s, and then has its lease. The rest allows for a monotonic clock
/// that is up to a sixth slower than the leader's.
const WAIT: Duration = LEASE.saturating_add(Duration::from_secs(4));

/// For each node that is excluded or marked out, when it has surely lost its lease.
#[derive(Default)]
pub(super) struct LeaseWait(BTreeMap<HostId, Deadline>);

impl LeaseWait {
    /// Takes note of a state, and returns whether such a node may still answer alone. Group 0 names
    /// no holders before an upgrade is finalized, so with `assumes_lease` every node counts as one.
    pub(super) fn is_waiting(&mut self, state: &ClusterState, assumes_lease: bool) -> bool {
        let topology = &*state.topology;
        let is_lost = |host: HostId| topology.is_excluded(host) || topology.is_out(host);
        self.0.retain(|host, _| is_lost(*host));
        for (host, node) in &topology.nodes {
            let may_hold = assumes_lease || topology.healing.lease_holders.contains(host);
            if may_hold && is_lost(*host) && !self.0.contains_key(host) {
                // Nothing depends on a node that was decommissioned, or removed long ago.
                let is_gone = node.state == NodeState::Left
                    && node.request.is_none()
                    && state.tablets_naming(*host) == 0;
                let wait = if is_gone { Duration::ZERO } else { WAIT };
                self.0.insert(*host, Deadline::after(wait));
            }
        }
        self.0.values().any(|end| !end.has_passed())
            && !injected_bug!(state.local.bugs, SkipLeaseWait)
    }
}
