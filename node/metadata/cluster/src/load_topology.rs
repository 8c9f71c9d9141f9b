//! From rows to nodes, tablets and spaces; see [`crate::load`].

use std::collections::BTreeSet;
use std::sync::Arc;

use cql_schema::{Replication, Table};
use cql_types::{HostId, Seconds, ShardId, Space, Token, Uuid, WriteTime};
use system_tables::system;
use system_tables::types::{NodeState, SpaceState, TabletReplica as TabletReplicaRow};

use crate::conversion::Conversion;
use crate::healing::Healing;
use crate::load_error::{LoadError, invalid, non_negative};
use crate::raft_group::{Founding, MERGE_TASK, Merged, RaftGroup};
use crate::state::{ClusterState, SpaceAssignment};
use crate::system_cache::SystemTableCache;
use crate::tablet::{RepairTimes, Tablet, TabletMap, TabletReplica};
use crate::topology::{ClusterNode, NodeAddresses, ReplicationChange, Topology, topology_key};
use crate::transition::Transition;

/// The `rebuild_option` of a node whose request was forced.
pub const FORCED: &str = "force";

/// The `rebuild_option` of a node whose removal was cancelled.
pub const CANCELLED: &str = "cancelled";

fn tablets_key(table: &Table) -> system::tablets::Key {
    system::tablets::Key {
        table_id: table.id.0,
    }
}

fn tablets_name(table: &Table) -> String {
    format!("the tablets of {}.{}", table.keyspace, table.name)
}

pub(crate) fn load_tablets(
    system_cache: &SystemTableCache,
    table: &Table,
) -> Result<TabletMap, LoadError> {
    let (statics, rows) = system::tablets::extended::read(system_cache, &tablets_key(table))?
        .ok_or_else(|| invalid(tablets_name(table), "no tablets found"))?;
    let rows = rows.into_iter().map(|row| load_tablet(table, row));
    let map = TabletMap::of_rows(rows.collect::<Result<_, LoadError>>()?);
    let map = map.map_err(|error| invalid(tablets_name(table), error))?;
    Ok(with_statics(map, &statics))
}

/// Reads again the static row of a table's tablets, and the rows with these last tokens.
pub(crate) fn reload_tablets(
    system_cache: &SystemTableCache,
    table: &Table,
    before: &TabletMap,
    changed: &BTreeSet<i64>,
) -> Result<TabletMap, LoadError> {
    let key = tablets_key(table);
    let statics = system::tablets::extended::read_static(system_cache, &key)?
        .ok_or_else(|| invalid(tablets_name(table), "no tablets found"))?;
    let (mut removed, mut rows) = (Vec::new(), Vec::new());
    for &last_token in changed {
        let clustering = system::tablets::Clustering { last_token };
        match system::tablets::extended::read_row(system_cache, &key, &clustering)? {
            Some(row) => rows.push(load_tablet(table, row)?),
            None => removed.push(Token(last_token)),
        }
    }
    let map = before.with_rows(&removed, rows);
    let map = map.map_err(|error| invalid(tablets_name(table), error))?;
    Ok(with_statics(map, &statics))
}

fn with_statics(map: TabletMap, statics: &system::tablets::extended::Static) -> TabletMap {
    map.with_ballot_floor(statics.ballot_floor.map_or(WriteTime::MIN, WriteTime))
        .with_conversion(Conversion::of_row(statics))
}

fn load_tablet(
    table: &Table,
    row: system::tablets::extended::Row,
) -> Result<(Tablet, RepairTimes), LoadError> {
    let name = || tablets_name(table);
    let replica = |replica: TabletReplicaRow| -> Result<TabletReplica, LoadError> {
        Ok(TabletReplica {
            host: HostId(replica.host_id),
            shard: ShardId(non_negative(replica.shard, || {
                format!("a shard in {}", name())
            })?),
        })
    };
    let repair_times = RepairTimes {
        repaired: row
            .repair_time
            .map(|time| Seconds(time.0.div_euclid(1_000))),
        held_repair: row
            .held_repair_time
            .map(|time| Seconds(time.0.div_euclid(1_000))),
        paxos_settled_before: row.paxos_settled_before.map(WriteTime),
    };
    let replicas = |rows: Vec<TabletReplicaRow>| -> Result<Vec<TabletReplica>, LoadError> {
        // Every node keeps one for each tablet, so it has no spare capacity.
        let mut replicas = Vec::with_capacity(rows.len());
        for row in rows {
            replicas.push(replica(row)?);
        }
        Ok(replicas)
    };
    let raft_group = load_raft_group(&row).map(Arc::new);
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
                started: WriteTime(task.request_time.map_or(0, |at| at.0.saturating_mul(1_000))),
                reason: task.request_type.unwrap_or_default().into(),
            }))
        }
        None => None,
    };
    let tablet = Tablet {
        last_token: Token(row.last_token),
        replicas: replicas(row.replicas)?,
        transition,
        raft_group,
    };
    Ok((tablet, repair_times))
}

fn load_raft_group(row: &system::tablets::extended::Row) -> Option<RaftGroup> {
    let (id, members) = (row.raft_group_id?, row.raft_members.as_ref()?);
    let members = members.iter();
    let merged = row.raft_first_founder.zip(row.raft_founding_time);
    let founding = row.raft_founders.zip(row.raft_first_token);
    let task = row.migration_task_info.as_ref();
    let merge =
        task.filter(|task| row.stage.is_none() && task.request_type.as_deref() == Some(MERGE_TASK));
    Some(RaftGroup {
        id,
        members: members
            .map(|(host, id)| (HostId(*host), id.cast_unsigned()))
            .collect(),
        founding: founding.map(|(members, first)| Founding {
            members: members.unsigned_abs(),
            first: Token(first),
            merged: merged.map(|(first_member, last_time)| Merged {
                first_member: first_member.cast_unsigned(),
                last_time: WriteTime(last_time),
            }),
        }),
        merge: merge.and_then(|task| task.tablet_task_id),
    })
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
        let is_pending = pending
            .binary_search_by_key(&(row.first_token, row.space), |one| {
                (one.first_token, one.space)
            })
            .is_ok();
        places.extend(load_space(table, &row, is_pending)?);
    }
    places.sort_by_key(|place| place.first);
    Ok(places.into())
}

/// Reads again the rows of a table's spaces with these first tokens and numbers.
pub(crate) fn reload_spaces(
    system_cache: &SystemTableCache,
    table: &Table,
    before: &Arc<[SpaceAssignment]>,
    changed: &BTreeSet<(i64, i64)>,
) -> Result<Arc<[SpaceAssignment]>, LoadError> {
    if changed.is_empty() {
        return Ok(Arc::clone(before));
    }
    let table_id = table.id.0;
    let place_of = |one: &SpaceAssignment| (one.first.0, i64::from(one.space.0));
    let (mut places, mut rest) = (Vec::with_capacity(before.len() + 2), &**before);
    for &(first_token, space) in changed {
        let (lower, upper) =
            rest.split_at(rest.partition_point(|one| place_of(one) < (first_token, space)));
        places.extend_from_slice(lower);
        rest = match upper {
            [old, others @ ..] if place_of(old) == (first_token, space) => others,
            others => others,
        };
        let row = system::messina_spaces::read_row(
            system_cache,
            &system::messina_spaces::Key { table_id },
            &system::messina_spaces::Clustering { first_token, space },
        )?;
        let pending = system::messina_pending_spaces::read_row(
            system_cache,
            &system::messina_pending_spaces::Key { table_id },
            &system::messina_pending_spaces::Clustering { first_token, space },
        )?;
        if let Some(row) = row {
            places.extend(load_space(table, &row, pending.is_some())?);
        }
    }
    places.extend_from_slice(rest);
    Ok(places.into())
}

/// `None` if the range is dead.
fn load_space(
    table: &Table,
    row: &system::messina_spaces::Row,
    is_pending: bool,
) -> Result<Option<SpaceAssignment>, LoadError> {
    if row.state == SpaceState::Dead {
        return Ok(None);
    }
    Ok(Some(SpaceAssignment {
        first: Token(row.first_token),
        last: Token(row.last_token),
        is_pending,
        space: u32::try_from(row.space).map(Space).map_err(|_| {
            invalid(
                format!("space {} of {}.{}", row.space, table.keyspace, table.name),
                "its number does not fit in 32 bits",
            )
        })?,
    }))
}

pub(crate) fn load_topology(system_cache: &SystemTableCache) -> Result<Arc<Topology>, LoadError> {
    let Some((statics, rows)) = system::topology::extended::read(system_cache, &topology_key())?
    else {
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
    let known = Topology {
        nodes,
        cancelled_removals,
        ..Topology::default()
    };
    with_topology_statics(system_cache, statics.into(), &known)
}

/// Reads again the static row of the topology, and the rows of these nodes. Only a removal or a
/// replacement, which may concern other nodes too, reads them all.
pub(crate) fn reload_topology(
    system_cache: &SystemTableCache,
    before: &ClusterState,
    changed: &BTreeSet<Uuid>,
    have_requests_changed: bool,
) -> Result<Arc<Topology>, LoadError> {
    let key = topology_key();
    let old = system::topology::read_static(&*before.system_cache, &key)?;
    let statics = match old.zip(system::topology::read_static(system_cache, &key)?) {
        Some((old, new)) if old.ignore_nodes == new.ignore_nodes => new,
        Some(_) | None => return load_topology(system_cache),
    };
    let mut known = Topology::clone(&before.topology);
    for &host_id in changed {
        let (host, clustering) = (HostId(host_id), system::topology::Clustering { host_id });
        let replaces = known.nodes.get(&host).and_then(|node| node.replaces);
        let row =
            system::topology::extended::read_row(system_cache, &key, &clustering)?.filter(|row| {
                row.rebuild_option.as_deref() != Some(CANCELLED)
                    && !known.cancelled_removals.contains(&host)
                    && row.replaced_id.map(HostId) == replaces
            });
        let Some(row) = row else {
            return load_topology(system_cache);
        };
        let is_ignored = statics.ignore_nodes.contains(&host_id);
        known.nodes.insert(host, load_node(row, is_ignored)?);
    }
    if have_requests_changed {
        known.replication_changes.clear();
    }
    with_topology_statics(system_cache, statics, &known)
}

/// The topology with the nodes of `known`, whose changes of replication need not be read again.
fn with_topology_statics(
    system_cache: &SystemTableCache,
    statics: system::topology::Static,
    known: &Topology,
) -> Result<Arc<Topology>, LoadError> {
    let changes = statics.ongoing_rf_changes.iter().map(|id| {
        let mut loaded = known.replication_changes.iter();
        match loaded.find(|(_, change)| change.request == *id) {
            Some((keyspace, change)) => Ok((keyspace.clone(), change.clone())),
            None => load_replication_change(system_cache, *id),
        }
    });
    Ok(Arc::new(Topology {
        is_balancing_disabled: statics.tablet_balancing_enabled == Some(false),
        replication_changes: changes.collect::<Result<_, LoadError>>()?,
        cancelled_removals: known.cancelled_removals.clone(),
        healing: Healing::load(system_cache)?,
        version: statics.version,
        fence_version: statics.fence_version,
        requests: statics.global_requests,
        session: statics.session,
        features: statics.enabled_features,
        nodes: known.nodes.clone(),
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
fn load_tokens(row: &system::topology::extended::Row) -> Result<Vec<Token>, LoadError> {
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

fn load_node(
    row: system::topology::extended::Row,
    is_ignored: bool,
) -> Result<ClusterNode, LoadError> {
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
        name: row.node_name,
        is_decommissioned: row.decommissioned == Some(true),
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
        match load_tokens(&row.clone().into()) {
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
