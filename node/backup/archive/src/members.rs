//! The document that says whose writes a restore needs. Field names are file format.

use std::collections::BTreeMap;

use cql_schema::{KeyspaceKind, Replication};
use node_cluster::backups::BackupState;
use node_cluster::{ClusterFeature, ClusterState, HexId};
use node_env::ColdCollect as _;
use serde::{Deserialize, Serialize};
use system_tables::types::NodeState;

use crate::placement::{Placement, PlacementCache};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Members {
    /// The nodes that may take writes, with their addresses.
    pub(crate) nodes: BTreeMap<HexId, String>,
    /// For each keyspace, how many nodes may be missing while every QUORUM write is still on another. It counts only
    /// without a placement.
    pub(crate) spare: BTreeMap<String, usize>,
    /// The tables into which a restore has loaded rows that no node has logged, and when it ended.
    pub(crate) imports: BTreeMap<HexId, i64>,
    /// Which nodes share tablets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) placement: Option<Placement>,
}

/// A write at LOCAL_QUORUM is on a majority of one data center.
fn spare_nodes(replication: &Replication) -> usize {
    let factor = match replication {
        Replication::Local | Replication::Everywhere => 0,
        Replication::Simple { rf } => *rf,
        Replication::NetworkTopology { per_dc } => {
            let factors = per_dc.values().copied().filter(|factor| *factor > 0);
            factors.min().unwrap_or(0)
        }
    };
    factor as usize / 2
}

impl Members {
    pub(crate) fn of(state: &ClusterState, cache: &mut PlacementCache) -> Self {
        // One has no tablets yet, and the other has none any more.
        let without_tablets = [NodeState::None, NodeState::Decommissioning];
        let nodes = state.topology.present();
        let nodes =
            nodes.filter(|(_, node)| !node.is_excluded && !without_tablets.contains(&node.state));
        let nodes = nodes.map(|(host, node)| {
            let address = node.addresses.map(|all| all.internal.to_string());
            (HexId::from(host.0), address.unwrap_or_default())
        });
        let keyspaces = state.schema.keyspaces();
        let spare = keyspaces
            .filter(|one| one.kind == KeyspaceKind::User)
            .map(|one| (one.name.to_string(), spare_nodes(&one.replication)));
        let backups = BackupState::from_tables(&state.system_cache).ok().flatten();
        let imports = backups.into_iter().flat_map(|backups| backups.imports);
        // A node of release 0.5 would not replace the document when a tablet moves.
        let has_placement = state.feature_enabled(ClusterFeature::FINALIZED);
        Self {
            placement: has_placement.then(|| cache.placement_of(state)).flatten(),
            nodes: nodes.cold_collect(),
            spare: spare.cold_collect(),
            imports: imports
                .map(|(table, since)| (HexId::from(table.0), since.0))
                .cold_collect(),
        }
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let Ok(json) = serde_json::to_vec(self) else {
            unreachable!("its maps have text keys")
        };
        json
    }
}
