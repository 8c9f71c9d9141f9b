//! The consistency levels of a node that may have lost its replicas behind its back.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use cql_schema::Replication;
use cql_types::{Consistency, TableId};
use node_cluster::ClusterState;
use node_env::{NodeClock, Reader, Setting};

use crate::quorum::total_factor;

/// The keyspaces in which this node's requests need a quorum at every level; usually none.
pub(crate) struct QuorumKeyspaces {
    /// Those in which self-healing may have rebuilt its replicas.
    pub(crate) names: RefCell<Reader<BTreeSet<Arc<str>>>>,
    /// From this time of the monotonic clock on, all replicated keyspaces need one.
    pub(crate) lease: Setting<Option<Duration>>,
}

impl QuorumKeyspaces {
    /// The level at which a request to these tables runs.
    #[inline]
    pub(crate) fn level(
        &self,
        state: &ClusterState,
        clock: &NodeClock,
        tables: impl Iterator<Item = TableId>,
        level: Consistency,
    ) -> Consistency {
        if self
            .lease
            .get()
            .is_some_and(|until| until <= clock.monotonic())
        {
            return without_lease(state, tables, level);
        }
        let mut reader = self.names.borrow_mut();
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
    factors.max().map_or(level, |factor| quorum(level, factor))
}

/// A quorum that is a single replica may be this node, so it is not enough either.
#[cold]
fn without_lease(
    state: &ClusterState,
    tables: impl Iterator<Item = TableId>,
    level: Consistency,
) -> Consistency {
    let (mut largest, mut has_one, mut has_one_here) = (None::<u32>, false, false);
    for table in tables.filter_map(|id| state.schema.table_by_id(id)) {
        let Some(keyspace) = state.schema.keyspace(&table.keyspace) else {
            continue;
        };
        let factor = total_factor(&keyspace.replication);
        let here = match &keyspace.replication {
            Replication::Local | Replication::Everywhere => continue,
            Replication::Simple { .. } => factor,
            Replication::NetworkTopology { per_dc } => {
                per_dc.get(&*state.local.data_center).copied().unwrap_or(0)
            }
        };
        largest = largest.max(Some(factor));
        // A Raft group needs its majority, whatever the level.
        if !table.is_strongly_consistent {
            has_one |= factor == 1;
            has_one_here |= here == 1;
        }
    }
    let level = largest.map_or(level, |factor| quorum(level, factor));
    if has_one && !matches!(level, Consistency::Serial | Consistency::LocalSerial) {
        Consistency::Two
    } else if has_one_here && level == Consistency::LocalQuorum {
        Consistency::Quorum
    } else {
        level
    }
}

fn quorum(level: Consistency, factor: u32) -> Consistency {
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
