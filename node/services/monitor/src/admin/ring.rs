//! The nodes and keyspaces of the cluster, and the placement of their data, for operators.

use std::sync::Arc;

use cql_schema::{KeyspaceKind, Replication, Table};
use cql_types::{PartitionKey, Token, Uuid, parse_scalar};
use node_api::{
    AdminError, Endpoint, Keyspace, KeyspaceOwner, Liveness, Placement, RingApi, Tablet,
};
use node_cluster::{ClusterState, Ring};
use node_membership::node_states::{listed_nodes, membership, own_membership};
use system_tables::types::NodeState;

use crate::context::MonitorContext;
use crate::table_storage::disk_bytes_of;

/// The handles that requests about nodes, keyspaces and tokens use.
pub struct RingAdmin {
    pub node: Arc<MonitorContext>,
}

impl RingApi for RingAdmin {
    fn endpoints(&self) -> Result<Vec<Endpoint>, AdminError> {
        let state = self.node.published.load();
        let (local, down, reports) = (
            &state.local,
            self.node.liveness.down.load(),
            self.node.liveness.reports.load(),
        );
        let others = listed_nodes(&state.topology);
        let others = others.filter(|(host, _)| *host != local.host_id);
        let others = others.filter_map(|(host, node)| {
            let version = reports.get(&host).and_then(|report| report.schema_version);
            Some(Endpoint {
                address: node.addresses?.internal,
                host_id: host.0.to_string(),
                name: node.name.clone(),
                data_center: node.data_center.clone(),
                rack: node.rack.clone(),
                membership: membership(node),
                tokens: node.tokens.clone(),
                rpc_address: node.addresses?.clients,
                disk_bytes: disk_bytes_of(
                    host,
                    &self.node.published,
                    &self.node.storage,
                    &self.node.liveness.reports,
                ),
                schema_version: version
                    .map(|(high, low)| Uuid::from_u64_pair(high, low).to_string()),
                liveness: if down.contains(&host) || node.state == NodeState::Left {
                    Liveness::Down
                } else {
                    Liveness::Up
                },
            })
        });
        let own = state.topology.nodes.get(&local.host_id);
        let local = Endpoint {
            address: local.listen_address,
            host_id: local.host_id.0.to_string(),
            name: own.and_then(|own| own.name.clone()),
            data_center: local.data_center.clone(),
            rack: local.rack.clone(),
            membership: own_membership(&state),
            tokens: own.map(|own| own.tokens.clone()).unwrap_or_default(),
            rpc_address: local.rpc_address,
            disk_bytes: Some(self.node.storage.engine().cached_stats().disk_bytes),
            schema_version: Some(state.schema.version().to_string()),
            liveness: Liveness::Up,
        };
        Ok(std::iter::once(local).chain(others).collect())
    }

    fn keyspaces(&self) -> Result<Vec<Keyspace>, AdminError> {
        let state = self.node.published.load();
        Ok(state
            .schema
            .keyspaces()
            .map(|keyspace| Keyspace {
                name: keyspace.name.to_string(),
                owner: match keyspace.kind {
                    KeyspaceKind::User => KeyspaceOwner::User,
                    KeyspaceKind::System | KeyspaceKind::Virtual => KeyspaceOwner::System,
                },
                placement: match (&keyspace.replication, keyspace.kind) {
                    (_, KeyspaceKind::User) if keyspace.uses_vnodes() => Placement::Vnodes,
                    (Replication::Everywhere, KeyspaceKind::User) => Placement::Tablets,
                    (Replication::Everywhere, _) => Placement::Everywhere,
                    (Replication::Local, _) => Placement::Local,
                    (Replication::Simple { .. } | Replication::NetworkTopology { .. }, _) => {
                        Placement::Tablets
                    }
                },
                tables: keyspace.tables.keys().map(ToString::to_string).collect(),
            })
            .collect())
    }

    fn tablets(&self, keyspace: &str, table: &str) -> Result<Vec<Tablet>, AdminError> {
        let state = self.node.published.load();
        let map = state.tablets.get(find_table(&state, keyspace, table)?.id);
        let map = map.ok_or_else(|| AdminError::Rejected {
            why: format!("{keyspace}.{table} has no tablets: every node stores all of it"),
        })?;
        let tablets = map.tablets().iter().map(|tablet| Tablet {
            last_token: tablet.last_token,
            hosts: tablet.replicas.iter().map(|replica| replica.host).collect(),
        });
        Ok(tablets.collect())
    }

    fn vnodes(&self, name: &str) -> Result<Vec<Tablet>, AdminError> {
        let state = self.node.published.load();
        let keyspace = state.schema.keyspace(name);
        let keyspace = keyspace.ok_or_else(|| AdminError::UnknownKeyspace(name.to_owned()))?;
        if !keyspace.uses_vnodes() {
            return Err(AdminError::Rejected {
                why: format!("keyspace {name} has no vnodes; name one of its tables"),
            });
        }
        let ring = Ring::of_members(&state.topology);
        let ranges = ring.tokens().map(|(last_token, _)| Tablet {
            last_token,
            hosts: ring.replicas(&keyspace.replication, last_token),
        });
        Ok(ranges.collect())
    }

    fn token(&self, keyspace: &str, table: &str, key: &str) -> Result<Token, AdminError> {
        let state = self.node.published.load();
        let table = find_table(&state, keyspace, table)?;
        let key = parse_key(table, key).map_err(|error| AdminError::Rejected {
            why: format!(
                "`{key}` is not a valid partition key of {}: {error}",
                table.name
            ),
        })?;
        Ok(table.token(&key))
    }
}

fn find_table<'s>(
    state: &'s ClusterState,
    keyspace: &str,
    table: &str,
) -> Result<&'s Table, AdminError> {
    let found = state.schema.table(keyspace, table).map(|table| &**table);
    found.ok_or_else(|| AdminError::UnknownTable {
        keyspace: keyspace.to_owned(),
        table: table.to_owned(),
    })
}

/// A partition key with colons between its columns; the last one may have colons of its own.
fn parse_key(table: &Table, text: &str) -> Result<PartitionKey, Box<dyn std::error::Error>> {
    let columns = table.partition_key();
    let values = columns
        .iter()
        .zip(text.splitn(columns.len(), ':'))
        .map(|(column, text)| parse_scalar(&column.ty, text));
    let values: Vec<Vec<u8>> = values.collect::<Result<_, _>>()?;
    if values.len() < columns.len() {
        return Err(format!("expected {} values separated by colons", columns.len()).into());
    }
    Ok(PartitionKey::from_components(&Vec::from_iter(
        values.iter().map(Vec::as_slice),
    ))?)
}
