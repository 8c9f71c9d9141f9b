//! Single rows of the engine, through the row cache.

use std::ops::Deref;

use cql_mutation::{Deletion, RowRef, Shadowed, shadow};
use cql_schema::Table;

use super::row_cache::{AdmissionSampler, Epoch, RowCache, StoredRow};
use crate::error::StorageError;
use crate::layout::key::PartitionPrefix;
use crate::layout::long_keys::Reader;
use crate::metrics::stats::ShardCounters;

/// One read's use of the row cache.
#[derive(Clone, Copy)]
pub(crate) struct CacheAccess<'a> {
    pub(crate) cache: &'a RowCache,
    pub(crate) epoch: Epoch,
    pub(crate) sampler: &'a AdmissionSampler,
    pub(crate) counters: &'a ShardCounters,
}

/// Looks a row up. Rows that the engine lacks are not cached: its filters tell that cheaply.
///
/// `deletion` is that of the partition, if the row does not come with the header.
#[inline]
pub(super) fn stored_row(
    table: &Table,
    (prefix, clustering): (&PartitionPrefix, &[u8]),
    deletion: Option<Deletion>,
    access: Option<CacheAccess<'_>>,
    reader: &dyn Deref<Target = Reader>,
) -> Result<StoredRow, StorageError> {
    let key = prefix.row(clustering);
    if let Some(access) = access
        && let Some(entry) = access.cache.get(&key)
    {
        access.counters.row_cache_hits.add(1);
        return Ok(StoredRow::Cached(entry));
    }
    let reader: &Reader = reader;
    let header = match clustering {
        [] => reader.get(&prefix.header())?,
        _ => None,
    };
    let row = reader.get(&key)?;
    if let (Some(access), Some(row)) = (access, &row)
        && table.options.caches_rows()
    {
        access.counters.row_cache_misses.add(1);
        let spares_row =
            |deletion| matches!(shadow(RowRef::trusted(row), deletion), Shadowed::Untouched);
        if access.sampler.admits(access.cache, table, row) && deletion.is_none_or(spares_row) {
            let header = header.as_deref();
            access.cache.insert(access.epoch, &key, header, row);
        }
    }
    Ok(StoredRow::Read { header, row })
}
