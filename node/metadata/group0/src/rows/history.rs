//! The history: one row for each command, the newest first.
//!
//! Its rows follow from the command and the rows before, so every node has the same.
//! It is bounded: by an hour, by the bytes of a description and by the bytes of all rows.

use cql_types::{Uuid, compare_timeuuid, timeuuid_min};
use node_cluster::{SystemTableCache, history_key};
use system_tables::{Change, Group0, TableError, system::group0_history};

use crate::state_id::write_time;

/// Commands are remembered for this long, in µs.
const MICROS: i64 = 3_600 * 1_000_000;

/// The bytes of all rows.
const BYTES: usize = 256 << 10;

/// The bytes of a description.
const DESCRIPTION_BYTES: usize = 1 << 10;

/// The part of a statement that the history keeps: its beginning.
pub(crate) fn description(statement: &str) -> String {
    let (beginning, _) = statement.split_at(statement.floor_char_boundary(DESCRIPTION_BYTES));
    beginning.to_owned()
}

/// The state that the tables are in.
pub(crate) fn newest(system_cache: &SystemTableCache) -> Result<Option<Uuid>, TableError> {
    let rows = group0_history::read(system_cache, &history_key())?;
    let ids = rows.into_iter().map(|row| row.state_id);
    Ok(ids.max_by(compare_timeuuid))
}

/// Whether a state is remembered.
pub(crate) fn contains(
    system_cache: &SystemTableCache,
    state_id: Uuid,
) -> Result<bool, TableError> {
    let place = group0_history::Clustering { state_id };
    Ok(group0_history::read_row(system_cache, &history_key(), &place)?.is_some())
}

/// The row of a command, and the end of those that are too old or too much.
pub(crate) fn rows(
    system_cache: &SystemTableCache,
    state_id: Uuid,
    description: &str,
) -> Result<Change<Group0>, TableError> {
    let at = write_time(state_id);
    let row = group0_history::Row {
        state_id,
        description: Some(description.to_owned()),
    };
    let key = history_key();
    let mut rows = group0_history::upsert(&key, &row, at);
    let hour_ago = group0_history::Clustering {
        state_id: timeuuid_min((at.0 - MICROS).div_euclid(1_000)),
    };
    rows.add(group0_history::delete_range(&key, hour_ago.., at));
    if let Some(oldest) = first_too_many(system_cache)? {
        rows.add(group0_history::delete_range(&key, oldest.., at));
    }
    Ok(rows)
}

/// Whether a former version, which had no bound, has left far too much: the next command removes it.
pub(crate) fn is_far_too_long(system_cache: &SystemTableCache) -> Result<bool, TableError> {
    let table = &group0_history::TABLE;
    Ok(system_cache.partition_bytes(table.schema(), &table.key(&history_key())?) > 2 * BYTES)
}

/// The newest of the old rows that must go so that the others are few enough.
fn first_too_many(
    system_cache: &SystemTableCache,
) -> Result<Option<group0_history::Clustering>, TableError> {
    let table = &group0_history::TABLE;
    let partition = table.key(&history_key())?;
    let mut bytes = system_cache.partition_bytes(table.schema(), &partition);
    let mut first = None;
    for (place, size) in system_cache.row_sizes_from_end(table.schema(), &partition) {
        if bytes <= BYTES {
            break;
        }
        bytes -= size;
        first = Some(place);
    }
    first.map(|place| table.place(place)).transpose()
}
