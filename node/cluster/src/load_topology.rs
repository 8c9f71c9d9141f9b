//! From rows to nodes, tablets and spaces; see [`crate::load`].

use std::collections::BTreeSet;
use std::sync::Arc;

use cql_schema::{Replication, Table};
use cql_types::{HostId, Seconds, ShardId, Space, Token, Uuid, WriteTime};
use system_tables::system;
use system_tables::types::{NodeState, SpaceState, TabletReplica as TabletReplicaRow};

use crate::load_error::{LoadError, invalid, non_negative};
use crate::raft_group::{Founding, RaftGroup};
use crate::state::SpaceAssignment;
use crate::system_cache::SystemTableCache;
use crate::tablet::{RepairTimes, Tablet, TabletMap, TabletReplica};
use crate::topology::{ClusterNode, NodeAddresses, ReplicationChange, Topology, topology_key};
use crate::transition::Transition;

/// The `rebuild_option` of a node whose request was forced.
pub const FORCED: &str = "force";

/// The `rebuild_option` of a node whose removal was cancelled.
pub const CANCELLED: &str = "cancelled";

pub(crate) fn load_tablets(
    system_cache: &SystemTableCache,
    table: &Table,
) -> Result<TabletMap, LoadError> {
    let key = system::tablets::Key {
        table_id: table.id.0,
    };
    let name = || format!("the tablets of {}.{}", table.keyspace, table.name);
    let (statics, rows) = system::tablets::read(system_cache, &key)?
        .ok_or_else(|| invalid(name(), "no tablets found"))?;
    let replica = |replica: TabletReplicaRow| {
        Ok(TabletReplica {
            host: HostId(replica.host_id),
            shard: ShardId(non_negative(replica.shard, || {
                format!("a shard in {}", name())
            })?),
        })
    };
    let repair_times = Vec::from_iter(rows.iter().map(|row| {
        RepairTimes {
            repaired: row
                .repair_time
                .map(|time| Seconds(time.0.div_euclid(1_000))),
            paxos_settled_before: row.paxos_settled_before.map(WriteTime),
        }
    }));
    let tablets = rows.into_iter().map(|row| {
        let replicas = |rows: Vec<TabletReplicaRow>| {
            rows.into_iter()
                .map(replica)
                .collect::<Result<Vec<_>, LoadError>>()
        };
        let raft_group = row
            .raft_group_id
            .zip(row.raft_members)
            .map(|(id, members)| {
                let founding = row.raft_founders.zip(row.raft_first_token);
                Arc::new(RaftGroup {
                    id,
                    members: members
                        .into_iter()
                        .map(|(host, id)| (HostId(host), id.cast_unsigned()))
                        .collect(),
                    founding: founding.map(|(members, first)| Founding {
                        members: members.unsigned_abs(),
                        first: Token(first),
                    }),
                })
            });
        if raft_group.is_some() != table.is_strongly_consistent {
            return Err(invalid(
                name(),
                "a tablet has a Raft group if, and only if, its table is strongly consistent",
            ));
        }
        let transition = match row.stage.zip(row.new_replicas) {
            Some((stage, new)) => {
                let incomplete = || invalid(name(), "a transition lacks its kind, id or version");
                let task = row.migration_task_info.ok_or_else(incomplete)?;
                Some(Box::new(Transition {
                    stage,
                    new_replicas: replicas(new)?,
                    kind: row.transition.ok_or_else(incomplete)?,
                    id: task.tablet_task_id.ok_or_else(incomplete)?,
                    version: task.sched_nr.ok_or_else(incomplete)?,
                    started: WriteTime(
                        task.request_time.map_or(0, |at| at.0.saturating_mul(1_000)),
                    ),
                    reason: task.request_type.unwrap_or_default().into(),
                }))
            }
            None => None,
        };
        Ok(Tablet {
            last_token: Token(row.last_token),
            replicas: replicas(row.replicas)?,
            transition,
            raft_group,
        })
    });
    let tablets = tablets.collect::<Result<_, LoadError>>()?;
    let map = TabletMap::new(tablets).map_err(|error| invalid(name(), error))?;
    Ok(map
        .with_repair_times(repair_times)
        .with_ballot_floor(statics.ballot_floor.map_or(WriteTime::MIN, WriteTime)))
}

pub(crate) fn load_spaces(
    system_cache: &SystemTableCache,
    table: &Table,
) -> Result<Arc<[SpaceAssignment]>, LoadError> {
    let key = system::messina_spaces::Key {
        table_id: table.id.0,
    };
    let pending_key = system::messina_pending_spaces::Key {
        table_id: table.id.0,
    };
    let pending = system::messina_pending_spaces::read(system_cache, &pending_key)?;
    let mut places = Vec::new();
    for row in system::messina_spaces::read(system_cache, &key)? {
        if row.state == SpaceState::Dead {
            continue;
        }
        places.push(SpaceAssignment {
            first: Token(row.first_token),
            last: Token(row.last_token),
            is_pending: pending
                .binary_search_by_key(&(row.first_token, row.space), |one| {
                    (one.first_token, one.space)
                })
                .is_ok(),
            space: u32::try_from(row.space).map(Space).map_err(|_| {
                invalid(
                    format!("space {} of {}.{}", row.space, table.keyspace, table.name),
                    "its number does not fit in 32 bits",
                )
            })?,
        });
    }
    places.sort_by_key(|place| place.first);
    Ok(places.into())
}

pub(crate) fn load_topology(system_cache: &SystemTableCache) -> Result<Arc<Topology>, LoadError> {
    let Some((statics, rows)) = system::topology::read(system_cache, &topology_key())? else {
        return Ok(Arc::default());
    };
    let cancelled = rows
        .iter()
        .filter(|row| row.rebuild_option.as_deref() == Some(CANCELLED))
        .map(|row| row.host_id)
        .filter(|host| rows.iter().all(|row| row.replaced_id != Some(*host)));
    let cancelled_removals = BTreeSet::from_iter(cancelled.map(HostId));
    let nodes = rows.into_iter().map(|row| {
        let host = HostId(row.host_id);
        let is_ignored = statics.ignore_nodes.contains(&row.host_id);
        Ok((host, load_node(row, is_ignored)?))
    });
    let nodes = nodes.collect::<Result<_, LoadError>>()?;
    let changes = statics.ongoing_rf_changes.iter();
    let changes = changes.map(|id| load_replication_change(system_cache, *id));
    Ok(Arc::new(Topology {
        is_balancing_disabled: statics.tablet_balancing_enabled == Some(false),
        replication_changes: changes.collect::<Result<_, LoadError>>()?,
        cancelled_removals,
        version: statics.version,
        fence_version: statics.fence_version,
        requests: statics.global_requests,
        session: statics.session,
        features: statics.enabled_features,
        nodes,
    }))
}

fn load_replication_change(
    system_cache: &SystemTableCache,
    request: Uuid,
) -> Result<(String, ReplicationChange), LoadError> {
    let name = || format!("the replication change {request}");
    let key = system::topology_requests::Key { id: request };
    let row = system::topology_requests::read(system_cache, &key)?;
    let started = row.as_ref().and_then(|row| row.start_time);
    let (keyspace, goal) = row
        .and_then(|row| {
            row.new_keyspace_rf_change_ks_name
                .zip(row.new_keyspace_rf_change_data)
        })
        .ok_or_else(|| invalid(name(), "it has no request"))?;
    let goal = goal
        .iter()
        .map(|(key, value)| (key.as_str(), value.as_str()));
    let goal = Replication::from_map(goal).map_err(|error| invalid(name(), error))?;
    // One command has ended the other and begun this one.
    let replaces_another =
        system::topology_requests::scan(system_cache)?
            .iter()
            .any(|(_, other)| {
                other.new_keyspace_rf_change_ks_name.as_ref() == Some(&keyspace)
                    && other.error.is_some()
                    && other.end_time == started
            });
    let change = ReplicationChange {
        request,
        goal,
        replaces_another,
    };
    Ok((keyspace, change))
}

/// The tokens of a node, checked against its state.
fn load_tokens(row: &system::topology::Row) -> Result<Vec<Token>, LoadError> {
    let name = || format!("node {} in state {}", row.host_id, row.node_state.stored());
    let tokens = row.tokens.iter().map(|text| {
        let token = text.parse().map(Token);
        token.map_err(|_| invalid(name(), format!("{text:?} is not a token")))
    });
    let mut tokens = tokens.collect::<Result<Vec<_>, _>>()?;
    tokens.sort_unstable();
    match row.node_state {
        NodeState::None if !tokens.is_empty() => Err(invalid(name(), "it must have no tokens")),
        // A node that an earlier release has admitted asks for none until it has written its own.
        NodeState::Normal | NodeState::Bootstrapping
            if tokens.is_empty() && row.num_tokens > 0 && row.replaced_id.is_none() =>
        {
            Err(invalid(
                name(),
                format!("it must have {} tokens, and has none", row.num_tokens),
            ))
        }
        _ => Ok(tokens),
    }
}

fn load_node(row: system::topology::Row, is_ignored: bool) -> Result<ClusterNode, LoadError> {
    let named = |what: &str| format!("the {what} of node {}", row.host_id);
    let shards = non_negative(row.shard_count, || named("shards"))?;
    let addresses = match (row.broadcast_address, row.rpc_address, row.rpc_port) {
        (Some(internal), Some(clients), Some(port)) => Some(NodeAddresses {
            internal,
            clients,
            native_port: u16::try_from(port)
                .map_err(|_| invalid(named("port"), format!("{port} is not a valid port")))?,
        }),
        (_, _, _) => None,
    };
    Ok(ClusterNode {
        tokens: load_tokens(&row)?,
        num_tokens: non_negative(row.num_tokens, || named("num_tokens"))?,
        initial_token: row.tokens_string,
        replaces: row.replaced_id.map(HostId),
        is_excluded: is_ignored || row.node_state == NodeState::Left,
        is_forced: row.rebuild_option.as_deref() == Some(FORCED),
        state: row.node_state,
        request: row.topology_request,
        request_id: row.request_id,
        data_center: row.datacenter,
        rack: row.rack,
        release: row.release_version,
        shards,
        features: row.supported_features,
        addresses,
    })
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case(NodeState::Normal, 2, &["7", "-1"], "[-1, 7]")]
    #[case(NodeState::Normal, 0, &[], "[]")]
    #[case(NodeState::None, 2, &[], "[]")]
    #[case(NodeState::Left, 2, &[], "[]")]
    #[case(NodeState::None, 2, &["7"], "in state none: it must have no tokens")]
    #[case(NodeState::Normal, 2, &[], "in state normal: it must have 2 tokens, and has none")]
    #[case(NodeState::Bootstrapping, 2, &[], "in state bootstrapping: it must have 2 tokens")]
    #[case(NodeState::Normal, 1, &["x"], "in state normal: \"x\" is not a token")]
    fn the_tokens_of_a_node_must_fit_its_state(
        #[case] node_state: NodeState,
        #[case] num_tokens: i32,
        #[case] tokens: &[&str],
        #[case] expected: &str,
    ) {
        let row = system::topology::Row {
            host_id: Uuid::from_u128(1),
            broadcast_address: None,
            cleanup_status: None,
            datacenter: "dc".to_owned(),
            ignore_msb: 0,
            intended_storage_mode: None,
            node_state,
            num_tokens,
            rack: "rack".to_owned(),
            rebuild_option: None,
            release_version: "1".to_owned(),
            replaced_id: None,
            request_id: None,
            rpc_address: None,
            rpc_port: None,
            shard_count: 1,
            supported_features: [].into(),
            tokens: tokens.iter().map(ToString::to_string).collect(),
            tokens_string: None,
            topology_request: None,
        };
        match load_tokens(&row) {
            Ok(tokens) => {
                let numbers = Vec::from_iter(tokens.iter().map(|token| token.0));
                assert_eq!(format!("{numbers:?}"), expected);
            }
            Err(error) => {
                let expected = format!("node {} {expected}", row.host_id);
                assert!(error.to_string().contains(&expected), "{error}");
            }
        }
    }
}
