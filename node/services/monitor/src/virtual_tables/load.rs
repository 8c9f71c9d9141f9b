//! `system.load_per_node` and `system.tablet_sizes`: what the balancer goes by.

use std::collections::{BTreeMap, BTreeSet};

use cql_types::{HostId, TableId, Token};
use node_api::Membership;
use node_cluster::{LoadProfiles, Measure, NodeLoad, load_profiles};
use node_membership::node_states::membership;
use system_tables::system::{load_per_node, tablet_sizes};

use super::view::{NodeView, Rows, RowsResult};

/// A tablet's bytes by the profile of its table, or else its token share.
fn tablet_bytes(
    profiles: &LoadProfiles,
    load: &NodeLoad,
    table: TableId,
    first: Token,
    last: Token,
) -> u64 {
    match profiles.get(&(table, Measure::Bytes)) {
        Some(profile) => profile.amount(first, last),
        None => token_share(load, table, first, last),
    }
}

/// A tablet's token share of its table, by the report of one node.
fn token_share(load: &NodeLoad, table: TableId, first: Token, last: Token) -> u64 {
    let whole = load.table_bytes.get(&table).copied().unwrap_or(0);
    let width = u128::from(last.0.abs_diff(first.0)) + 1;
    u64::try_from((u128::from(whole) * width) >> 64).unwrap_or(whole)
}

fn bigint(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

pub(super) fn add_nodes(view: &NodeView, rows: &mut Rows<'_>) -> RowsResult {
    let (state, down, loads) = (
        &view.state,
        view.node.liveness.down.load(),
        view.node.group0.reports().loads.load(),
    );
    let profiles = load_profiles(&state.system_cache);
    let mut allocated = BTreeMap::<HostId, (u64, u64)>::new();
    for (table, map) in state.user_tablets() {
        for (first, tablet) in map.ranges() {
            for replica in &tablet.replicas {
                let (count, bytes) = allocated.entry(replica.host).or_default();
                let load = loads.get(&replica.host);
                *count += 1;
                *bytes = bytes.saturating_add(load.map_or(0, |load| {
                    tablet_bytes(&profiles, load, table, first, tablet.last_token)
                }));
            }
        }
    }
    for (host, node) in state.topology.present() {
        let (count, bytes) = allocated.get(&host).copied().unwrap_or_default();
        let load = loads.get(&host);
        let capacity = load.map(NodeLoad::capacity_bytes);
        let share = |bytes: u64| {
            capacity
                .filter(|capacity| *capacity > 0)
                .map(|capacity| bytes as f64 / capacity as f64)
        };
        let row = load_per_node::Row {
            dc: node.data_center.clone(),
            draining: membership(node) == Membership::Leaving,
            effective_capacity: capacity
                .map(|capacity| bigint(capacity.saturating_sub(NodeLoad::RESERVE_BYTES))),
            excluded: node.is_excluded,
            ip: node.addresses.map(|addresses| addresses.internal),
            rack: node.rack.clone(),
            storage_allocated_load: load.map(|_| bigint(bytes)),
            storage_allocated_utilization: share(bytes),
            storage_capacity: capacity.map(bigint),
            storage_load: load.map(|load| bigint(load.used_bytes)),
            storage_utilization: load.and_then(|load| share(load.used_bytes)),
            tablets_allocated: bigint(count),
            tablets_allocated_per_shard: count as f64 / f64::from(node.shards.max(1)),
            up: !down.contains(&host),
        };
        rows.add(load_per_node::insert(
            &load_per_node::Key { node: host.0 },
            &row,
            view.now,
        ))?;
    }
    Ok(())
}

pub(super) fn add_tablets(view: &NodeView, rows: &mut Rows<'_>) -> RowsResult {
    let loads = view.node.group0.reports().loads.load();
    let profiles = load_profiles(&view.state.system_cache);
    for (table, map) in view.state.user_tablets() {
        let key = tablet_sizes::Key { table_id: table.0 };
        if !rows.want(&tablet_sizes::TABLE.key(&key)?) {
            continue;
        }
        for (first, tablet) in map.ranges() {
            let mut row = tablet_sizes::Row {
                last_token: tablet.last_token.0,
                missing_replicas: BTreeSet::new(),
                replicas: BTreeMap::new(),
            };
            for replica in &tablet.replicas {
                if let Some(load) = loads.get(&replica.host) {
                    row.replicas.insert(
                        replica.host.0,
                        bigint(tablet_bytes(
                            &profiles,
                            load,
                            table,
                            first,
                            tablet.last_token,
                        )),
                    );
                } else {
                    row.missing_replicas.insert(replica.host.0);
                }
            }
            rows.add(tablet_sizes::insert(&key, &row, view.now))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use cql_types::Uuid;

    use super::*;

    #[test]
    fn a_tablet_has_its_token_share_of_the_table() {
        let table = TableId(Uuid::from_u128(1));
        let load = NodeLoad {
            table_bytes: [(table, 1_000)].into(),
            ..NodeLoad::default()
        };
        assert_eq!(
            token_share(&load, table, Token(i64::MIN), Token::MAX),
            1_000
        );
        assert_eq!(
            token_share(&load, table, Token(0), Token(i64::MAX / 2)),
            250
        );
        assert_eq!(
            token_share(&load, TableId(Uuid::nil()), Token(0), Token::MAX),
            0
        );
    }
}
