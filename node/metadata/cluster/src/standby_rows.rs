//! The standby states of tables, as `system.messina_standby_tables` says.

use cql_schema::{Diff, Standby, StandbyState, Table};
use cql_types::{TableId, WriteTime};
use system_tables::system::messina_standby_tables as standbys;
use system_tables::{Change, Group0, TableReader, Timestamp};

use crate::load_error::{LoadError, invalid};

/// A table that never had a standby state gets no rows, so that its changes need no cluster feature.
pub(crate) fn standby_rows(diff: &Diff<Table>, at: WriteTime) -> Change<Group0> {
    let (_, table) = diff.outcome();
    let Some(standby) = table.standby() else {
        return Change::new();
    };
    let key = standbys::Key {
        table_id: table.id.0,
    };
    if diff.after().is_none() {
        return standbys::delete_partition(&key, at);
    }
    let row = standbys::Row {
        cause: standby.cause.clone(),
        fenced_at: standby.fenced_at.0,
        follower: standby.follower,
        keyspace_name: table.keyspace.to_string(),
        read_only: standby.is_read_only,
        since: standby.since.0,
        source: standby.source.clone(),
        source_table: standby.source_table,
        state: standby.state.name().to_owned(),
        table_name: table.name.to_string(),
        whole_until: standby.whole_until.map(Timestamp),
    };
    standbys::upsert(&key, &row, at)
}

pub(crate) fn load_standby(
    system_cache: &impl TableReader,
    table: TableId,
) -> Result<Option<Standby>, LoadError> {
    let Some(row) = standbys::read(system_cache, &standbys::Key { table_id: table.0 })? else {
        return Ok(None);
    };
    let state = StandbyState::from_name(&row.state).ok_or_else(|| {
        let name = format!("table {}.{}", row.keyspace_name, row.table_name);
        invalid(name, format!("{:?} is no standby state", row.state))
    })?;
    Ok(Some(Standby {
        state,
        since: WriteTime(row.since),
        fenced_at: WriteTime(row.fenced_at),
        follower: row.follower,
        source: row.source,
        source_table: row.source_table,
        is_read_only: row.read_only,
        whole_until: row.whole_until.map(|time| time.0),
        cause: row.cause,
    }))
}
