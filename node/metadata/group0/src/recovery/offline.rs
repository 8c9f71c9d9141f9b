//! Edits of the system tables of a stopped node. Pure.

use std::collections::BTreeSet;

use cql_types::{HostId, Uuid, WriteTime, timeuuid_micros};
use node_cluster::{SystemTableCache, topology_key};
use node_local::LocalFrame;
use system_tables::system::{tablets, topology};
use system_tables::types::TabletReplica;
use system_tables::{TableError, system_schema};

use super::markers::{Id, MarkerWrite, UpgradeState};
use crate::error::StartError;
use crate::rows::history;
use crate::rows::markers::{stored_clock, stored_group};

/// What `messina local edit` changes.
#[derive(Debug)]
pub enum OfflineEdit {
    /// As by CQL.
    Marker(MarkerWrite),
    /// Replaces a row of `system.tablets`.
    Tablet {
        /// `keyspace.table`.
        table: String,
        /// The key of the row.
        last_token: i64,
        /// Hosts and shards; none deletes the row.
        replicas: Vec<(HostId, u16)>,
    },
}

/// Why an edit is refused.
#[derive(Debug, thiserror::Error)]
pub enum OfflineError {
    /// The node has never joined.
    #[error("the data directory belongs to no cluster")]
    NoGroup,
    /// The schema lacks it.
    #[error("there is no table {0}; name it as KEYSPACE.TABLE")]
    UnknownTable(String),
    /// There is no row to delete.
    #[error("no tablet ends at token {0}; `messina local tablets` lists them")]
    UnknownTablet(i64),
    /// The topology lacks it.
    #[error("replica {0}:{1} is named twice, or the cluster has no such node or shard")]
    InvalidReplica(HostId, u16),
    /// Its Raft group would not follow the edit.
    #[error("the tablet is strongly consistent; use `nodetool recovertablets` on a running node")]
    StronglyConsistent,
    /// A table cannot be read.
    #[error(transparent)]
    Table(Box<TableError>),
    /// A marker cannot be read.
    #[error(transparent)]
    Marker(#[from] Box<StartError>),
}

impl From<TableError> for OfflineError {
    fn from(error: TableError) -> Self {
        Self::Table(Box::new(error))
    }
}

fn tablets_key(tables: &SystemTableCache, name: &str) -> Result<tablets::Key, OfflineError> {
    let (keyspace, table) = name
        .split_once('.')
        .ok_or_else(|| OfflineError::UnknownTable(name.to_owned()))?;
    let keyspace_name = keyspace.to_owned();
    let rows = system_schema::tables::read(tables, &system_schema::tables::Key { keyspace_name })?;
    let row = rows.into_iter().find(|row| row.table_name == table);
    // Views are not among the tables, and a scan may fail on the damaged row.
    let table_id: Option<Uuid> = match row {
        Some(row) => Some(row.id),
        None => {
            let key = system_schema::views::Key {
                keyspace_name: keyspace.to_owned(),
            };
            let mut views = system_schema::views::read(tables, &key)?.into_iter();
            views.find(|row| row.view_name == table).map(|row| row.id)
        }
    };
    let unknown = || OfflineError::UnknownTable(name.to_owned());
    let table_id = table_id.ok_or_else(unknown)?;
    let statics = tablets::read_static(tables, &tablets::Key { table_id })?.ok_or_else(unknown)?;
    // The tablets of a CDC log are those of its base.
    let table_id = statics.base_table.unwrap_or(table_id);
    Ok(tablets::Key { table_id })
}

/// A line for each stored tablet of a table: last token, replicas, and any transition.
///
/// # Errors
/// There is no such table, or a row cannot be decoded.
pub fn describe_tablets(
    tables: &SystemTableCache,
    name: &str,
) -> Result<Vec<String>, OfflineError> {
    let list = |replicas: &[TabletReplica]| {
        Vec::from_iter(
            replicas
                .iter()
                .map(|one| format!("{}:{}", one.host_id, one.shard)),
        )
        .join(",")
    };
    let rows = tablets::read(tables, &tablets_key(tables, name)?)?;
    let lines = rows.into_iter().flat_map(|(_, rows)| rows).map(|row| {
        let new = list(&row.new_replicas.unwrap_or_default());
        let transition = row.stage.map(|stage| format!(" {} {new}", stage.stored()));
        format!(
            "{} {}{}",
            row.last_token,
            list(&row.replicas),
            transition.unwrap_or_default()
        )
    });
    Ok(lines.collect())
}

impl OfflineEdit {
    /// The frame that makes the edit. Edited group 0 tables must not meet the old log, so they detach the node from its group.
    ///
    /// # Errors
    /// It names something that does not exist.
    pub fn frame(
        &self,
        tables: &SystemTableCache,
        now: WriteTime,
    ) -> Result<LocalFrame, OfflineError> {
        let group = stored_group(tables)
            .map_err(Box::new)?
            .ok_or(OfflineError::NoGroup)?;
        let newest = history::newest(tables)?.and_then(|id| timeuuid_micros(&id));
        let last = newest
            .max(stored_clock(tables).map_err(Box::new)?)
            .unwrap_or(0)
            .max(now.0);
        // A deletion goes in between.
        let (at, mut frame) = (WriteTime(last + 2), LocalFrame::on(tables));
        let (key, last_token, replicas) = match self {
            Self::Marker(write) => {
                frame.write(write.rows(Id(group.0), at))?;
                return Ok(frame);
            }
            Self::Tablet {
                table,
                last_token,
                replicas,
            } => (tablets_key(tables, table)?, *last_token, replicas),
        };
        let row = tablets::Clustering { last_token };
        if matches!(tablets::read(tables, &key), Ok(Some((_, rows))) if rows.iter().any(|row| row.raft_group_id.is_some()))
        {
            return Err(OfflineError::StronglyConsistent);
        }
        let mut rows = tablets::delete_row(&key, &row, at.previous());
        if !replicas.is_empty() {
            rows.add(tablets::set_replicas(
                &key,
                &row,
                &checked_replicas(tables, replicas)?,
                at,
            ));
        } else if matches!(tablets::read_row(tables, &key, &row), Ok(None)) {
            return Err(OfflineError::UnknownTablet(last_token));
        }
        frame.apply(&rows.try_into()?);
        if let Ok(Some((_, rows))) = tablets::read(frame.system_cache(), &key) {
            let count = i32::try_from(rows.len()).unwrap_or(i32::MAX);
            frame.apply(&tablets::set_tablet_count(&key, count, at).try_into()?);
        }
        frame.write(UpgradeState::Recovery.rows(at))?;
        frame.write(MarkerWrite::Detach.rows(Id(group.0), at))?;
        Ok(frame)
    }
}

fn checked_replicas(
    tables: &SystemTableCache,
    replicas: &[(HostId, u16)],
) -> Result<Vec<TabletReplica>, OfflineError> {
    let mut seen = BTreeSet::new();
    let checked = replicas.iter().map(|&(host, shard)| {
        let host_id = host.0;
        let node = topology::read_row(tables, &topology_key(), &topology::Clustering { host_id })?;
        if !seen.insert(host) || node.is_none_or(|node| node.shard_count <= shard.into()) {
            return Err(OfflineError::InvalidReplica(host, shard));
        }
        Ok(TabletReplica {
            host_id,
            shard: shard.into(),
        })
    });
    checked.collect()
}
