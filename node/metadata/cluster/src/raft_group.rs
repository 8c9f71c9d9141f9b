//! The Raft group of a strongly consistent tablet, as group 0 records it.

use std::collections::BTreeMap;
use std::ops::Range;

use cql_types::{HostId, Token, Uuid, WriteTime, length_u32};

/// The ids of members that join later begin here, above those of the founders of an empty tablet.
const JOINERS_FROM: u64 = 1 << 16;

/// The `request_type` in `migration_task_info` of a tablet that is frozen for a merge.
pub const MERGE_TASK: &str = "merge";

/// The group of a tablet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RaftGroup {
    /// It stays with the last token of the tablet.
    pub id: Uuid,
    /// The member id of each old and new replica. None is used twice: a replica that starts empty under the id of another
    /// would have forgotten its votes and entries.
    pub members: BTreeMap<HostId, u64>,
    /// `None` if a split began it.
    pub founding: Option<Founding>,
    /// The merge that its tablet is frozen for. Until that ends, no member takes a write.
    pub merge: Option<Uuid>,
}

/// How a group began on replicas that all had the same rows: none, or those of a merge.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Founding {
    /// How many voters it had.
    pub members: u32,
    /// The first token of its tablet.
    pub first: Token,
    /// `None` if its tablet was empty.
    pub merged: Option<Merged>,
}

/// What a group begins with that a merge or a conversion has founded on existing rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Merged {
    /// The lowest id of its founders.
    pub first_member: u64,
    /// No row of the merged tablets is later.
    pub last_time: WriteTime,
}

impl Founding {
    /// The member ids of the founders.
    #[must_use]
    pub fn voters(self) -> Range<u64> {
        let first = self.merged.map_or(1, |merged| merged.first_member);
        first..first.saturating_add(self.members.into())
    }

    /// The last write time that the group begins with.
    #[must_use]
    pub fn last_time(self) -> WriteTime {
        self.merged.map_or(WriteTime(0), |merged| merged.last_time)
    }
}

impl RaftGroup {
    /// That of a new, empty tablet.
    #[must_use]
    pub fn founded(id: Uuid, first: Token, hosts: impl Iterator<Item = HostId>) -> Self {
        Self::founded_with(id, first, hosts, None)
    }

    /// That of a tablet that is empty, or comes from a merge.
    #[must_use]
    pub fn founded_with(
        id: Uuid,
        first: Token,
        hosts: impl Iterator<Item = HostId>,
        merged: Option<Merged>,
    ) -> Self {
        let first_member = merged.map_or(1, |merged| merged.first_member);
        let members = BTreeMap::from_iter(hosts.zip(first_member..));
        Self {
            id,
            founding: Some(Founding {
                members: length_u32(members.len()),
                first,
                merged,
            }),
            members,
            merge: None,
        }
    }

    /// The id for a replica that is added in a version of the topology.
    #[must_use]
    pub const fn new_member(version: i64) -> u64 {
        JOINERS_FROM + version.unsigned_abs()
    }

    /// The id of a node's replica.
    #[must_use]
    pub fn member(&self, host: HostId) -> Option<u64> {
        self.members.get(&host).copied()
    }

    /// Whether the replica of a member has left the tablet. An id that is newer than the `version` of the topology is merely not
    /// known yet.
    #[must_use]
    pub fn is_retired(&self, member: u64, version: i64) -> bool {
        member <= Self::new_member(version) && self.host(member).is_none()
    }

    /// The node of a member.
    #[must_use]
    pub fn host(&self, member: u64) -> Option<HostId> {
        self.members
            .iter()
            .find_map(|(host, id)| (*id == member).then_some(*host))
    }
}
