//! The consistency levels of a node whose replicas self-healing may have rebuilt behind its back.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::Arc;

use cql_types::{Consistency, TableId};
use node_cluster::ClusterState;
use node_env::Reader;

use crate::quorum::total_factor;

/// The keyspaces in which this node's requests need a quorum at every level; usually none.
pub(crate) struct QuorumKeyspaces(pub(crate) RefCell<Reader<BTreeSet<Arc<str>>>>);

impl QuorumKeyspaces {
    /// The level at which a request to these tables runs.
    #[inline]
    pub(crate) fn level(
        &self,
        state: &ClusterState,
        tables: impl Iterator<Item = TableId>,
        level: Consistency,
    ) -> Consistency {
        let mut reader = self.0.borrow_mut();
        let names = reader.load();
        if names.is_empty() {
            level
        } else {
            raised(names, state, tables, level)
        }
    }
}

#[cold]
fn raised(
    names: &BTreeSet<Arc<str>>,
    state: &ClusterState,
    tables: impl Iterator<Item = TableId>,
    level: Consistency,
) -> Consistency {
    let factors = tables.filter_map(|id| {
        let name = names.get(&state.schema.table_by_id(id)?.keyspace)?;
        Some(total_factor(&state.schema.keyspace(name)?.replication))
    });
    let Some(factor) = factors.max() else {
        return level;
    };
    match level {
        Consistency::LocalOne => Consistency::LocalQuorum,
        Consistency::Any | Consistency::One | Consistency::Two => Consistency::Quorum,
        Consistency::Three if factor > 5 => Consistency::Quorum,
        Consistency::Three
        | Consistency::Quorum
        | Consistency::All
        | Consistency::LocalQuorum
        | Consistency::EachQuorum
        | Consistency::Serial
        | Consistency::LocalSerial => level,
    }
}
