//! What a path depends on beside its request.

use cql_types::{ShardId, TableId};
use node_replica::ShardView;

/// The shard that plans a request, and what it knows of the cluster.
#[derive(Clone, Copy)]
pub(crate) struct Planner<'p> {
    pub(crate) state: &'p ShardView,
    pub(crate) shard: ShardId,
    pub(crate) uses_fast_paths: bool,
    /// Whether a table is a virtual one.
    pub(crate) is_virtual: &'p dyn Fn(TableId) -> bool,
}

impl Planner<'_> {
    /// The same planner, restricted to general paths.
    pub(crate) fn general(self) -> Self {
        Self {
            uses_fast_paths: false,
            ..self
        }
    }
}
