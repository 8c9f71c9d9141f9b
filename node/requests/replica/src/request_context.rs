//! What every stage of a request needs to know of it.

use cql_types::Consistency;
use node_cluster::ClusterState;
use node_env::Deadline;

/// The consistency level, deadline and topology version of a request.
///
/// A deadline costs a read of the clock, so a request gets its context only when it leaves the
/// inline path. Retries and fallbacks keep the level and the deadline.
#[derive(Debug, Clone, Copy)]
pub struct RequestContext {
    /// How many replicas must respond.
    pub level: Consistency,
    /// When the request times out.
    pub deadline: Deadline,
    /// The version of the topology in which its replicas were chosen. Replicas fence it by this.
    pub version: i64,
}

impl RequestContext {
    /// The context of a request that is routed in `state`.
    #[must_use]
    #[inline]
    pub fn new(state: &ClusterState, level: Consistency, deadline: Deadline) -> Self {
        Self {
            level,
            deadline,
            version: state.topology.version,
        }
    }

    /// The context of the same request after it was routed in another topology.
    #[must_use]
    #[inline]
    pub const fn at_version(self, version: i64) -> Self {
        Self { version, ..self }
    }
}
