//! `system.batchlog`: a virtual table whose rows come from a table in the shards.

use cql_mutation::{Partitions, ReadCommand};
use cql_types::Seconds;
use node_cluster::SystemTableCache;
use node_replica::batchlog_entry::{VERSION_1, keys};
use node_replica::{LogPosition, ReadCause, ReadError, ReadPage, SystemTablePager};
use system_tables::TableError;
use system_tables::system::{batchlog, batchlog_v2};
use system_tables::types::BatchStage;

use super::outcome::PendingRead;

/// The two tables have different keys, so a page needs all entries in memory.
const BYTES_MAX: usize = 16 << 20;
const ENTRIES_PER_PAGE: u64 = 128;

/// Serves a read from the pages that `read_stored` gives of `system.batchlog_v2`.
pub(crate) async fn read(
    command: &ReadCommand,
    read_stored: impl Fn(ReadCommand) -> PendingRead,
) -> Result<ReadPage, ReadError> {
    let failed = |error| ReadError::Failed(ReadCause::SystemTable(error));
    let mut pages = SystemTablePager::new(all_entries().map_err(failed)?, read_stored);
    let (mut rows, mut bytes) = (SystemTableCache::default(), 0);
    while let Some(added) = pages.next(|page| convert(page, &mut rows)).await? {
        bytes += added.map_err(failed)?;
        if bytes > BYTES_MAX {
            let why = format!(
                "system.batchlog has more than {BYTES_MAX} bytes; read the rows of version 1 in system.batchlog_v2"
            );
            return Err(ReadError::Failed(ReadCause::VirtualTable(why.into())));
        }
    }
    Ok(ReadPage::of(
        rows.read(command, batchlog::TABLE.schema()),
        LogPosition::NONE,
    ))
}

fn all_entries() -> Result<ReadCommand, TableError> {
    let table = &batchlog_v2::TABLE;
    let keys = keys(BatchStage::Initial).chain(keys(BatchStage::FailedReplay));
    let keys = keys.map(|key| {
        table.key(&batchlog_v2::Key {
            version: VERSION_1,
            ..key
        })
    });
    let mut keys = keys.collect::<Result<Vec<_>, _>>()?;
    // So that each shard is asked once.
    keys.sort_by_cached_key(|key| table.schema().token(key));
    let mut command = ReadCommand::all_of(table.schema(), Partitions::Keys(keys), Seconds(0));
    command.page.rows = ENTRIES_PER_PAGE;
    Ok(command)
}

/// Adds the entries of a page to `rows`, and returns their bytes.
fn convert(page: &SystemTableCache, rows: &mut SystemTableCache) -> Result<usize, TableError> {
    let mut bytes = 0;
    for entry in batchlog_v2::scan(page)?
        .into_iter()
        .flat_map(|partition| partition.rows)
    {
        let at = cql_types::WriteTime(entry.written_at.0.saturating_mul(1_000));
        let row = batchlog::Row {
            data: entry.data,
            version: VERSION_1,
            written_at: entry.written_at,
        };
        for mutation in
            batchlog::insert(&batchlog::Key { id: entry.id }, &row, at).into_mutations()?
        {
            bytes += mutation.encoded_len();
            rows.apply(&mutation);
        }
    }
    Ok(bytes)
}
