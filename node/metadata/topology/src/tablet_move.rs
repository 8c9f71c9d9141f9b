//! Moves of tablets that an operator requests.

use cql_types::{HostId, ShardId, TableId, Token};
use node_cluster::{ClusterFeature, ClusterNode, ClusterState, Tablet, TabletReplica};
use system_tables::catalog;

use crate::balance::moves_between_shards;
use crate::plan::ReplicaChange;

/// A request to move a tablet to another shard or node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TabletMove {
    /// The table that the tablet belongs to.
    pub table: TableId,
    /// A token that the tablet owns.
    pub token: Token,
    /// The source.
    pub from: TabletReplica,
    /// The destination.
    pub to: TabletReplica,
    /// Also to another data center, or to the rack of another replica.
    pub force: bool,
}

/// Why a tablet cannot be moved as requested.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TabletMoveError {
    /// The table has no tablet map.
    #[error("the table has no tablets or was dropped")]
    NoTablets,
    /// The table is a CDC log.
    #[error("a CDC log shares the tablets of its base table; move the tablet of that table")]
    CdcLog,
    /// The tablets of system tables follow from the shard count.
    #[error("the tablets of a system table cannot be moved")]
    SystemTable,
    /// Source or destination is not in the topology.
    #[error("there is no node {0} in this cluster")]
    UnknownNode(HostId),
    /// The cluster has not enabled migrations.
    #[error("tablets move between nodes only when all nodes run this release; upgrade them first")]
    BetweenNodes,
    /// The tablet is moving.
    #[error("the tablet is in transition, in stage {0}; wait until that has ended")]
    InTransition(&'static str),
    /// The destination is joining, leaving or marked out, or has no tokens.
    #[error("node {0} is not a normal node that owns tablets")]
    NotNormal(HostId),
    /// The source is being removed.
    #[error("node {0} is being removed; its replicas are rebuilt by themselves")]
    Excluded(HostId),
    /// The destination has another replica.
    #[error("node {0} already has a replica of the tablet")]
    AlreadyReplica(HostId),
    /// The move would change the replicas of a data center.
    #[error(
        "the destination is in data center {0}, and the source is not; pass force=true to move it all the same"
    )]
    OtherDataCenter(String),
    /// The move would put two replicas into one rack.
    #[error("rack {0} has another replica of the tablet; pass force=true to move it all the same")]
    SharedRack(String),
    /// The ring alone places its table.
    #[error("the tablets of a keyspace with vnodes stay where the ring puts them")]
    Vnodes,
    /// The cluster has not enabled moves of Raft state between shards.
    #[error(
        "a tablet of a strongly consistent table moves within a node only when all nodes run this release; upgrade them first"
    )]
    StronglyConsistent,
    /// The move is within this other node.
    #[error("a node moves only its own tablets; send the request to node {0}")]
    NotLocal(HostId),
    /// The source node does not own the tablet.
    #[error("node {0} has no replica of the tablet")]
    NotAReplica(HostId),
    /// The source shard does not own the tablet.
    #[error("the tablet is on shard {actual}, not on shard {requested}")]
    WrongSource {
        /// The owner.
        actual: ShardId,
        /// The source in the request.
        requested: ShardId,
    },
    /// The destination shard does not exist.
    #[error("there is no shard {shard}: the node has {shards}, numbered from 0")]
    NoSuchShard {
        /// The destination in the request.
        shard: ShardId,
        /// The shard count of the node.
        shards: u32,
    },
    /// The destination owns the tablet.
    #[error("the tablet is already on shard {0}")]
    AlreadyThere(ShardId),
}

/// Validates a move between nodes, and returns the new replicas.
///
/// # Errors
/// The tablet is not at the source, or cannot go to the destination.
pub fn plan_migration(
    state: &ClusterState,
    request: &TabletMove,
) -> Result<ReplicaChange, TabletMoveError> {
    let TabletMove {
        table,
        token,
        from,
        to,
        force,
    } = *request;
    let tablet = movable_tablet(state, table, token)?;
    let node = |host| {
        state
            .topology
            .nodes
            .get(&host)
            .ok_or(TabletMoveError::UnknownNode(host))
    };
    let (source, destination) = (node(from.host)?, node(to.host)?);
    if !state.feature_enabled(ClusterFeature::TabletMigration) {
        return Err(TabletMoveError::BetweenNodes);
    }
    let on = |host| tablet.replicas.iter().find(|replica| replica.host == host);
    let actual = on(from.host)
        .ok_or(TabletMoveError::NotAReplica(from.host))?
        .shard_of(source.shards);
    let keyspace = state
        .schema
        .table_by_id(table)
        .and_then(|table| state.schema.keyspace(&table.keyspace));
    let is_in_rack = |host, rack: &ClusterNode| {
        node(host)
            .is_ok_and(|node| (&node.data_center, &node.rack) == (&rack.data_center, &rack.rack))
    };
    let shares_rack = !is_in_rack(from.host, destination)
        && tablet
            .replicas
            .iter()
            .any(|replica| is_in_rack(replica.host, destination));
    let refusal = if actual != from.shard {
        TabletMoveError::WrongSource {
            actual,
            requested: from.shard,
        }
    } else if source.is_excluded {
        TabletMoveError::Excluded(from.host)
    } else if !destination.accepts_tablets() || state.topology.is_out(to.host) {
        TabletMoveError::NotNormal(to.host)
    } else if on(to.host).is_some() {
        TabletMoveError::AlreadyReplica(to.host)
    } else if to.shard.0 >= destination.shards {
        TabletMoveError::NoSuchShard {
            shard: to.shard,
            shards: destination.shards,
        }
    } else if keyspace.is_some_and(|keyspace| keyspace.uses_vnodes()) {
        TabletMoveError::Vnodes
    } else if !force && source.data_center != destination.data_center {
        TabletMoveError::OtherDataCenter(destination.data_center.clone())
    } else if !force && shares_rack {
        TabletMoveError::SharedRack(destination.rack.clone())
    } else {
        let replicas = tablet.replicas.iter();
        return Ok(ReplicaChange {
            last_token: tablet.last_token,
            from: tablet.replicas.clone(),
            to: replicas
                .map(|one| if one.host == from.host { to } else { *one })
                .collect(),
        });
    };
    Err(refusal)
}

fn movable_tablet(
    state: &ClusterState,
    table: TableId,
    token: Token,
) -> Result<&Tablet, TabletMoveError> {
    let map = state.tablets.get(table);
    let tablet = map
        .and_then(|map| map.tablet(token))
        .ok_or(TabletMoveError::NoTablets)?;
    if catalog::find(table).is_some() {
        return Err(TabletMoveError::SystemTable);
    }
    if state.tablets.base_of(table) != table {
        return Err(TabletMoveError::CdcLog);
    }
    match &tablet.transition {
        Some(transition) => Err(TabletMoveError::InTransition(transition.stage.stored())),
        None => Ok(tablet),
    }
}

/// Validates a move between the shards of this node, and returns the tablets that change with their new replicas.
///
/// # Errors
/// The tablet is not at the source, or cannot go to the destination.
pub fn plan_move(
    state: &ClusterState,
    request: &TabletMove,
) -> Result<Vec<Tablet>, TabletMoveError> {
    let TabletMove {
        table,
        token,
        from,
        to,
        ..
    } = *request;
    let map = state.tablets.get(table).ok_or(TabletMoveError::NoTablets)?;
    movable_tablet(state, table, token)?;
    check_hosts(state, from.host, to.host)?;
    if !moves_between_shards(state, map) {
        return Err(TabletMoveError::StronglyConsistent);
    }
    let local = &state.local;
    // Other nodes have their own shard counts.
    let effective = |replica: &TabletReplica| TabletReplica {
        shard: if replica.host == local.host_id {
            replica.shard_of(local.shards)
        } else {
            replica.shard
        },
        ..*replica
    };
    let moved = map.tablet(token);
    let mut replicas = moved.into_iter().flat_map(|tablet| &tablet.replicas);
    let source = replicas.find(|replica| replica.host == from.host);
    let source = effective(source.ok_or(TabletMoveError::NotAReplica(from.host))?);
    if source != from {
        let (actual, requested) = (source.shard, from.shard);
        return Err(TabletMoveError::WrongSource { actual, requested });
    }
    if to.shard.0 >= local.shards {
        let (shard, shards) = (to.shard, local.shards);
        return Err(TabletMoveError::NoSuchShard { shard, shards });
    }
    if to == source {
        return Err(TabletMoveError::AlreadyThere(to.shard));
    }
    // Shards that no longer exist leave the map with this move, or the next start would balance the table again.
    let mut shards = state.tablets.counts_on(local.host_id);
    let tablets = if shards.any(|(shard, _)| shard.0 >= local.shards) {
        map.tablets().iter()
    } else {
        map.overlapping(token, token)
    };
    let changed = tablets.filter_map(|tablet| {
        let is_moved = |replica| Some(tablet) == moved && replica == source;
        let replicas = tablet.replicas.iter().map(effective);
        let replicas = Vec::from_iter(replicas.map(|one| if is_moved(one) { to } else { one }));
        (replicas != tablet.replicas && tablet.transition.is_none()).then_some(Tablet {
            replicas,
            ..tablet.clone()
        })
    });
    Ok(changed.collect())
}

/// Rejects a move that is not between the shards of this node.
fn check_hosts(state: &ClusterState, from: HostId, to: HostId) -> Result<(), TabletMoveError> {
    let is_unknown = |host: &HostId| !state.topology.nodes.contains_key(host);
    if let Some(host) = [from, to].into_iter().find(is_unknown) {
        Err(TabletMoveError::UnknownNode(host))
    } else if from != to {
        Err(TabletMoveError::BetweenNodes)
    } else if from != state.local.host_id {
        Err(TabletMoveError::NotLocal(from))
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use cql_types::Uuid;
    use node_cluster::{RaftGroup, TabletMap};
    use system_tables::types::NodeState;

    use super::*;
    use crate::fixtures::{cluster, host};

    /// Moves the first tablet of a table that node 1 placed when it had `shards` shards; returns the changed tablets' shards.
    fn plan(shards: u32, from: (u64, u32), to: (u64, u32)) -> Result<Vec<u32>, TabletMoveError> {
        let table = TableId(Uuid::from_u128(9));
        let mut state = cluster(&[(1, NodeState::Normal), (2, NodeState::Normal)]);
        state.tablets = [(table, TabletMap::even(host(1, 1), shards, 1))]
            .into_iter()
            .collect();
        let [from, to] = [from, to].map(|(id, shard)| TabletReplica {
            host: host(id, 1),
            shard: ShardId(shard),
        });
        let token = Token(i64::MIN);
        let changed = plan_move(
            &state,
            &TabletMove {
                force: false,
                table,
                token,
                from,
                to,
            },
        )?;
        Ok(changed.iter().map(|one| one.replicas[0].shard.0).collect())
    }

    #[test]
    fn a_move_changes_its_tablet_and_those_of_missing_shards() {
        assert_eq!(plan(2, (1, 0), (1, 1)), Ok(vec![1]));
        assert_eq!(plan(4, (1, 0), (1, 1)), Ok(vec![1, 0, 1]));
    }

    #[test]
    fn a_tablet_with_a_raft_group_changes_its_shard_only_with_the_feature() {
        let (table, here) = (TableId(Uuid::from_u128(9)), host(1, 1));
        let mut tablets = TabletMap::even(here, 1, 1).tablets().to_vec();
        let group = RaftGroup::founded(Uuid::nil(), Token::MIN, [here].into_iter());
        tablets[0].raft_group = Some(Arc::new(group));
        let from = tablets[0].replicas[0];
        let mut state = cluster(&[(1, NodeState::Normal)]);
        state.tablets = [(table, TabletMap::new(tablets).unwrap())]
            .into_iter()
            .collect();
        let request = TabletMove {
            force: false,
            table,
            token: Token::MIN,
            from,
            to: TabletReplica {
                shard: ShardId(1),
                ..from
            },
        };
        let refusal = TabletMoveError::StronglyConsistent;
        assert_eq!(plan_move(&state, &request), Err(refusal));
        let feature = ClusterFeature::StrongTabletBalancing.name().to_owned();
        Arc::make_mut(&mut state.topology).features.insert(feature);
        let moved = plan_move(&state, &request).unwrap();
        assert_eq!(moved[0].replicas, [request.to]);
    }

    #[test]
    fn only_moves_between_local_shards_are_accepted() {
        use TabletMoveError::{BetweenNodes, NotLocal, UnknownNode};
        assert_eq!(plan(2, (1, 0), (2, 0)), Err(BetweenNodes));
        assert_eq!(plan(2, (2, 0), (1, 0)), Err(BetweenNodes));
        assert_eq!(plan(2, (2, 0), (2, 1)), Err(NotLocal(host(2, 1))));
        assert_eq!(plan(2, (1, 0), (3, 0)), Err(UnknownNode(host(3, 1))));
    }
}
