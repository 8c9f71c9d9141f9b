//! Fencing tokens: why a write that arrives late may still be applied.

use cql_types::{Consistency, WriteTime};

/// What a replica must know of the past of a write.
#[derive(Debug, Clone, Copy)]
pub struct Origin {
    /// The write time, if this node assigned it.
    pub assigned: Option<WriteTime>,
    /// Checked in the poll that applies it.
    pub fencing_token: FencingToken,
    /// The level at which its views must have it before it is acknowledged. `None` for a hint or repair: that waits for no view,
    /// and cannot count on the other base replicas to serve their partners.
    pub level: Option<Consistency>,
    /// Whether a repair brings it from another replica, which a [frozen](node_cluster::ClusterState::is_frozen) table allows.
    pub is_repair: bool,
}

/// Why a write may be applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FencingToken {
    /// It does not leave its node, and its client still waits: it may as well come after whatever has happened since.
    Local,
    /// The same, but it was planned in the state of this time, and is rejected by a later table with the same id.
    Planned(WriteTime),
    /// Its coordinator knew this much of the cluster.
    Fenced(Fence),
}

/// What a coordinator knew when it began a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Fence {
    /// The version of the topology by which it found the replicas; rejected once the fence of the cluster is above it.
    pub version: i64,
    /// The last truncation of its tables; rejected after a later one. `None` while some node is too old to read this.
    pub truncation: Option<WriteTime>,
}

impl From<Fence> for Origin {
    /// Of a write whose times were not assigned just now by this node.
    fn from(fence: Fence) -> Self {
        Self {
            assigned: None,
            fencing_token: FencingToken::Fenced(fence),
            level: None,
            is_repair: false,
        }
    }
}

impl Origin {
    /// Of a client's write that does not leave its node, and was planned in the state of that time.
    #[must_use]
    pub const fn planned(assigned: Option<WriteTime>, state: WriteTime) -> Self {
        Self {
            assigned,
            fencing_token: FencingToken::Planned(state),
            level: Some(Consistency::One),
            is_repair: false,
        }
    }

    /// Of a write that does not leave its node.
    #[must_use]
    pub const fn local(assigned: Option<WriteTime>) -> Self {
        Self {
            assigned,
            fencing_token: FencingToken::Local,
            level: Some(Consistency::One),
            is_repair: false,
        }
    }

    /// Of the rows that a repair brings.
    #[must_use]
    pub fn repair(fence: Fence) -> Self {
        Self {
            is_repair: true,
            ..fence.into()
        }
    }

    /// The same at the level of its client.
    #[must_use]
    pub const fn at(self, level: Consistency) -> Self {
        Self {
            level: Some(level),
            ..self
        }
    }
}

impl FencingToken {
    /// Whether its sender writes to the other replicas, too.
    #[must_use]
    #[inline]
    pub const fn is_replicated(self) -> bool {
        matches!(self, Self::Fenced(_))
    }
}
