//! What one member does, and what three do under injected faults.

mod cluster;
mod codec;
mod edge_cases;
mod faults;
mod invariants;
mod retired;
mod single;

use crate::*;

/// The group of the tests.
const GROUP: GroupId = GroupId(7);

fn member(id: u64) -> MemberId {
    MemberId::new(id).unwrap()
}

fn voters(ids: impl IntoIterator<Item = u64>) -> Members {
    Members::of_voters(ids.into_iter().map(member))
}
