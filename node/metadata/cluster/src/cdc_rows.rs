//! The rows that tie a table to its CDC log. The log itself is derived when its table is loaded.

use cql_schema::cdc::{CdcLog, LOG_SUFFIX};
use cql_schema::{Diff, Table};
use cql_types::{TableId, Uuid, WriteTime};
use system_tables::system::messina_cdc_logs as logs;
use system_tables::system_schema::scylla_tables;
use system_tables::{Change, Group0, TableReader, Timestamp};

use crate::load_error::{LoadError, non_negative};

/// Consumers skip what is older than the streams, and the clock that stamps the first write may be
/// behind the one that has created the log.
const CLOCK_SKEW_MICROS: i64 = 5_000_000;

/// The time that consumers see as the beginning of streams that were created at this time.
#[must_use]
pub fn cdc_streams_timestamp(created_at: WriteTime) -> Timestamp {
    WriteTime(created_at.0.saturating_sub(CLOCK_SKEW_MICROS)).into()
}

fn key(keyspace: &str, table: &str) -> logs::Key {
    logs::Key {
        keyspace_name: keyspace.to_owned(),
        table_name: table.to_owned(),
    }
}

/// A table that never had a log gets no rows, so that its changes need no cluster feature.
pub(crate) fn cdc_rows(diff: &Diff<Table>, at: WriteTime) -> Change<Group0> {
    if let Some(table) = diff.after()
        && let Some(log) = table.dependents.cdc_log
    {
        let row = logs::Row {
            log_id: log.table.0,
            created_at: log.created_at.0,
            generation: log.generation.0,
            former_ttl: log.former_ttl.map(|(ttl, _)| ttl.cast_signed()),
            ttl_raised_at: log.former_ttl.map(|(_, time)| time.0),
        };
        return logs::upsert(&key(&table.keyspace, &table.name), &row, at);
    }
    match diff
        .before()
        .filter(|table| table.dependents.cdc_log.is_some())
    {
        Some(table) => logs::delete_partition(&key(&table.keyspace, &table.name), at),
        None => Change::new(),
    }
}

/// Ends all feed positions of a table with CDC, whose rows have changed without being captured.
/// `at` is the time of its new `version`.
pub fn cdc_generation_rows(table: &Table, version: Uuid, at: WriteTime) -> Change<Group0> {
    if table.active_cdc_log().is_none() {
        return Change::new();
    }
    let rows = logs::set_generation(&key(&table.keyspace, &table.name), at.0, at);
    rows.and(version_rows(table, version, at))
}

/// Gives a table and its log a new version, so that nodes load them again.
pub(crate) fn version_rows(table: &Table, version: Uuid, at: WriteTime) -> Change<Group0> {
    let (mut rows, log) = (Change::new(), table.dependents.cdc_log);
    let key = scylla_tables::Key {
        keyspace_name: table.keyspace.to_string(),
    };
    for suffix in std::iter::once("").chain(log.map(|_| LOG_SUFFIX)) {
        let table_name = format!("{}{suffix}", table.name);
        rows.add(scylla_tables::set_version(
            &key,
            &scylla_tables::Clustering { table_name },
            version,
            at,
        ));
    }
    rows
}

pub(crate) fn load_cdc_log(
    system_cache: &impl TableReader,
    keyspace: &str,
    table: &str,
) -> Result<Option<CdcLog>, LoadError> {
    let Some(row) = logs::read(system_cache, &key(keyspace, table))? else {
        return Ok(None);
    };
    let name = || format!("the former CDC TTL of {keyspace}.{table}");
    let former_ttl = row.former_ttl.map(|ttl| non_negative(ttl, name));
    Ok(Some(CdcLog {
        table: TableId(row.log_id),
        created_at: WriteTime(row.created_at),
        generation: WriteTime(row.generation),
        former_ttl: former_ttl
            .transpose()?
            .zip(row.ttl_raised_at.map(WriteTime)),
    }))
}
