//! Chooses the path of each read and write. Pure.
//!
//! A path follows from the request, the shard and one state of the cluster. `coordinator` executes
//! it in one `match`, and `EXPLAIN` and traces print it. Planning allocates nothing.
//!
//! What only the execution can find out, such as a block that is not cached or a full queue, is a
//! [`Fallback`](node_replica::Fallback): the request then takes a general path.

mod planner;
mod read;
#[cfg(test)]
mod tests;
mod view_keys;
mod write;

pub(crate) use planner::Planner;
pub use read::{GlobalIndex, InlineRows, ReadPath, Replicas};
pub(crate) use read::{may_have_paxos_state, plan_global_index, plan_read};
pub(crate) use view_keys::{SHORT_WRITE_BYTES, check_view_keys};
pub use write::{CasPath, WriteKind, WritePath, plan_list_write};
pub(crate) use write::{plan_cas, plan_write};
