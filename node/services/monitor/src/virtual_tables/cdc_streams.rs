//! The tables in which ScyllaDB's consumers find the streams of CDC logs.
//!
//! They read those of `system` for a keyspace with `initial_tablets`, and those of
//! `system_distributed` for any other. Both list the same streams.

use cql_schema::Table;
use cql_types::CdcStream;
use node_cluster::{cdc_streams_timestamp, topology_key};
use system_tables::system::{cdc_streams, cdc_timestamps, topology};
use system_tables::system_distributed::{
    cdc_generation_timestamps as generations, cdc_streams_descriptions_v2 as descriptions,
};
use system_tables::{TableError, Timestamp};

use super::view::{NodeView, Rows, RowsResult};

/// The values of `stream_state` for a stream that is in use at a timestamp, and that began at it.
const CURRENT_AND_OPENED: [i8; 2] = [0, 2];

fn tables_with_log(view: &NodeView) -> impl Iterator<Item = (&Table, Timestamp)> {
    view.state.schema.tables().filter_map(|table| {
        Some((
            &**table,
            cdc_streams_timestamp(table.dependents.cdc_log?.created_at),
        ))
    })
}

pub(super) fn add_timestamps(view: &NodeView, rows: &mut Rows<'_>) -> RowsResult {
    for (table, timestamp) in tables_with_log(view) {
        let key = cdc_timestamps::Key {
            keyspace_name: table.keyspace.to_string(),
            table_name: table.name.to_string(),
        };
        rows.add(cdc_timestamps::insert(
            &key,
            &cdc_timestamps::Row { timestamp },
            view.now,
        ))?;
    }
    Ok(())
}

pub(super) fn add_streams(view: &NodeView, rows: &mut Rows<'_>) -> RowsResult {
    for (table, timestamp) in tables_with_log(view) {
        let key = cdc_streams::Key {
            keyspace_name: table.keyspace.to_string(),
            table_name: table.name.to_string(),
        };
        if !rows.want(&cdc_streams::TABLE.key(&key)?) {
            continue;
        }
        for stream in CdcStream::all() {
            for stream_state in CURRENT_AND_OPENED {
                let row = cdc_streams::Row {
                    timestamp,
                    stream_state,
                    stream_id: stream.id().to_vec(),
                };
                rows.add(cdc_streams::insert(&key, &row, view.now))?;
            }
        }
    }
    Ok(())
}

fn generation_time(view: &NodeView) -> Result<Option<Timestamp>, TableError> {
    let statics = topology::read_static(&*view.state.system_cache, &topology_key())?;
    Ok(statics.and_then(|row| Some(row.committed_cdc_generations.first()?.at)))
}

pub(super) fn add_generations(view: &NodeView, rows: &mut Rows<'_>) -> RowsResult {
    let Some(time) = generation_time(view)? else {
        return Ok(());
    };
    let key = generations::Key {
        key: "timestamps".to_owned(),
    };
    rows.add(generations::insert(
        &key,
        &generations::Row {
            time,
            expired: None,
        },
        view.now,
    ))
}

pub(super) fn add_descriptions(view: &NodeView, rows: &mut Rows<'_>) -> RowsResult {
    let Some(time) = generation_time(view)? else {
        return Ok(());
    };
    for stream in CdcStream::all() {
        let row = descriptions::Row {
            range_end: stream.last_token().0,
            streams: [stream.id().to_vec()].into(),
        };
        rows.add(descriptions::insert(
            &descriptions::Key { time },
            &row,
            view.now,
        ))?;
    }
    Ok(())
}
