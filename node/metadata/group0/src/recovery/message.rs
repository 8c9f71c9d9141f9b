//! The bodies of `group0_state` and `group0_recovery`. Names of fields and variants are wire format.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use node_rpc::body::{self, BadBody};
use serde::{Deserialize, Serialize};

use super::markers::{Id, MarkerWrite, Markers, Regrouping, UpgradeState};

/// Where a node stands in group 0.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberReport {
    /// Its group, or the one that it was detached from.
    pub group: Id,
    /// Its effective state.
    pub state: UpgradeState,
    /// Its stored markers.
    pub markers: Markers,
    /// Its applied index.
    pub applied: u64,
    /// The state id and digest of its tables; `None` while they are incomplete.
    pub tables: Option<(u128, u128)>,
    /// The members that it knows, without the excluded ones.
    pub members: BTreeMap<Id, Option<IpAddr>>,
    /// The sets of voters of which a leader needs a majority.
    pub(crate) voters: [BTreeSet<Id>; 2],
    pub(crate) is_leader: bool,
    /// The nodes whose heartbeats it gets.
    pub hears: BTreeSet<Id>,
    /// Whether it has `consistent_cluster_management` on, or roles at version 2, which show that the upgrade is behind it.
    pub may_upgrade: bool,
    /// Its option `recovery_leader`.
    pub recovery_leader: Option<Id>,
    /// Whether it has started with neither a group id nor a state.
    pub seeks_group: bool,
}

impl MemberReport {
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, BadBody> {
        body::from_bytes(bytes)
    }
}

/// What a node does to itself, without a quorum. Each is answered with a [`MemberReport`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum RecoveryStep {
    /// Nothing.
    Report,
    /// Enters recovery mode, if it is still in this group.
    Suspend(Id),
    /// Notes that these nodes are not waited for.
    MarkRemoved(BTreeSet<Id>),
    /// Founds a new group from its tables.
    Found(Regrouping),
    /// Becomes a learner of that group.
    Follow(Regrouping),
    /// The write of a client.
    #[serde(skip)]
    Write(MarkerWrite),
    /// Truncates `system.discovery`.
    #[serde(skip)]
    ForgetDiscovery,
}

impl RecoveryStep {
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, BadBody> {
        body::from_bytes(bytes)
    }
}
