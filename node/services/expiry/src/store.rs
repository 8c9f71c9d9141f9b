//! Keeps the progress of scans over restarts, in `system.messina_row_ttl_scans`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cql_mutation::{Partitions, ReadCommand};
use cql_types::{Consistency, TableId};
use node_coordinator::Coordinator;
use node_env::Deadline;
use node_replica::{Origin, SystemTablePager};
use system_tables::system::messina_row_ttl_scans::{self as table, Row, TABLE};

use crate::error::ExpiryError;

const PAGE_BYTES: u64 = 64 << 10;
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);

/// The stored scans, by table.
pub(crate) type Checkpoints = BTreeMap<TableId, Row>;

fn key() -> table::Key {
    table::Key {
        key: "scans".to_owned(),
    }
}

pub(crate) async fn load(coordinator: &Coordinator) -> Result<Checkpoints, ExpiryError> {
    let (schema, now) = (TABLE.schema(), coordinator.clock().expiry_seconds());
    let mut command = ReadCommand::all_of(schema, Partitions::Keys(vec![TABLE.key(&key())?]), now);
    command.page.bytes = PAGE_BYTES;
    let mut pages = SystemTablePager::new(command, |command| {
        let (state, level) = (coordinator.state(), Consistency::One.into());
        coordinator.read_async(state, Arc::clone(schema), command, level)
    });
    let mut stored = Checkpoints::new();
    while let Some(rows) = pages.next(|page| table::read(page, &key())).await? {
        stored.extend(rows?.into_iter().map(|row| (TableId(row.table_id), row)));
    }
    Ok(stored)
}

/// Writes the difference between two sets of checkpoints.
pub(crate) async fn save(
    coordinator: &Coordinator,
    stored: &Checkpoints,
    current: &Checkpoints,
) -> Result<(), ExpiryError> {
    let (at, mut mutations) = (coordinator.clock().write_time(), Vec::new());
    for id in stored.keys().filter(|id| !current.contains_key(id)) {
        let row = table::Clustering { table_id: id.0 };
        mutations.extend(table::delete_row(&key(), &row, at).into_mutations()?);
    }
    for (_, row) in current
        .iter()
        .filter(|(id, row)| stored.get(id) != Some(row))
    {
        mutations.extend(table::insert(&key(), row, at).into_mutations()?);
    }
    let (origin, deadline) = (Origin::local(Some(at)), Deadline::after(WRITE_TIMEOUT));
    Ok(coordinator
        .local_shards()
        .write_in_frames(mutations, origin, deadline)
        .await?)
}
