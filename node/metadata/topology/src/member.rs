//! The Raft member id of a node.

use cql_types::HostId;
use node_raft::MemberId;

/// The first half of the host id; `None` if that is zero. The second half is ignored, so a joining node whose first half is
/// taken must be rejected.
#[must_use]
pub fn member_id(host: HostId) -> Option<MemberId> {
    let (first, _) = host.0.as_u64_pair();
    MemberId::new(first)
}
