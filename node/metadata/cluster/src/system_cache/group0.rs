//! The group 0 part of the cache: its digest, and the diff by which a snapshot is installed.
//!
//! Write times are not compared: a node that installed a snapshot has rewritten them.

use std::collections::BTreeSet;

use cql_mutation::{
    CellRef, ColumnRef, Deletion, Liveness, Mutation, PartitionUpdate, RowBuf, RowBuilder,
};
use cql_types::{PartitionKey, TableId, WriteTime};
use node_env::ColdCollect as _;
use system_tables::{AnyTable, catalog};

use super::digest::values;
use super::{CachedPartition, PartitionPosition, SystemTableCache, row_bytes};
use crate::system_keyspaces::group0_tables;

/// About so many bytes of rows are in one mutation of a difference. A mutation cannot span commit
/// log frames, so it must fit into a small one.
const CHUNK_BYTES: usize = 16 << 10;

impl SystemTableCache {
    /// The rows that all nodes have: those of group 0 tables, without the definitions of the node's system keyspaces, which
    /// follow from its program.
    #[must_use]
    pub fn group0_part(&self) -> Self {
        self.part(|is_system| !is_system)
    }

    /// The other rows: those of the node's system tables, and the definitions of its own keyspaces.
    #[must_use]
    pub fn without_group0(&self) -> Self {
        let mut rest = self.clone();
        rest.tables.extend(self.part(|is_system| is_system).tables);
        rest
    }

    /// The group 0 tables with the partitions that are wanted; that question gets whether one is the node's own.
    fn part(&self, is_wanted: impl Fn(bool) -> bool) -> Self {
        let tables = group0_tables().filter_map(|table| {
            let mut rows = self.tables.get(&table.id())?.clone();
            let partitions = self.partitions(table.id());
            let unwanted =
                partitions.filter(|(_, partition)| !is_wanted(partition.is_system_keyspace()));
            for (place, _) in unwanted {
                rows.put(table.id(), place.clone(), CachedPartition::default());
            }
            Some((table.id(), rows))
        });
        Self {
            tables: tables.cold_collect(),
        }
    }

    /// A digest of all keys and values; equal caches have equal ones.
    ///
    /// Costs a look at each partition, and at the rows of those for which nobody has asked before.
    #[must_use]
    pub fn digest(&self) -> u128 {
        let tables = self.tables.keys();
        let partitions = tables.flat_map(|id| self.partitions(*id).map(move |one| (id, one)));
        let digests = partitions.map(|(id, ((_, key), partition))| partition.digest_at(*id, key));
        digests.fold(0, |all, one| all ^ one)
    }

    /// The [digest](Self::digest) of the [group 0 part](Self::group0_part). Only the first call
    /// looks at the rows: the caches that are made from this one keep it current.
    #[must_use]
    pub fn group0_digest(&self) -> u128 {
        let digests = group0_tables().filter_map(|table| {
            let (id, table) = (table.id(), self.tables.get(&table.id())?);
            Some(*table.digest.get_or_init(|| {
                let partitions = table.partitions.iter();
                let digests = partitions.map(|((_, key), one)| one.group0_digest(id, key));
                digests.fold(0, |all, one| all ^ one)
            }))
        });
        digests.fold(0, |all, one| all ^ one)
    }

    /// The writes that turn these rows into those of another cache: what that lacks is deleted, what is different there
    /// is rewritten, all of it at `at`, which must be above every write time here.
    ///
    /// # Panics
    /// If a cache has a table that is none of this node's.
    #[must_use]
    pub fn difference(&self, other: &Self, at: WriteTime) -> Vec<Mutation> {
        self.difference_in_chunks(other, at, CHUNK_BYTES)
    }

    /// Like [`Self::difference`], with about `chunk_bytes` of rows in one mutation.
    ///
    /// # Panics
    /// If a cache has a table that is none of this node's.
    #[must_use]
    pub fn difference_in_chunks(
        &self,
        other: &Self,
        at: WriteTime,
        chunk_bytes: usize,
    ) -> Vec<Mutation> {
        let ids: BTreeSet<&TableId> = self.tables.keys().chain(other.tables.keys()).cold_collect();
        let mut chunks = Vec::new();
        for id in ids {
            let Some(table) = catalog::find(*id) else {
                unreachable!("table {} is cached but not in the catalog", id.0)
            };
            let mut writer = Writer {
                table,
                at,
                chunk_bytes,
                chunks: &mut chunks,
            };
            for (place, partition) in self.partitions(*id) {
                if other.find_at(*id, place).is_none() && !partition.is_empty() {
                    let deletion = Some(writer.deletion());
                    let update = PartitionUpdate {
                        deletion,
                        ..PartitionUpdate::default()
                    };
                    writer.push_chunk(&place.1, update);
                }
            }
            for (place, partition) in other.partitions(*id) {
                writer.partition(place, self.find_at(*id, place), partition);
            }
        }
        chunks
    }
}

/// Writes the difference of one table.
struct Writer<'a> {
    table: &'static dyn AnyTable,
    at: WriteTime,
    chunk_bytes: usize,
    chunks: &'a mut Vec<Mutation>,
}

impl Writer<'_> {
    fn push_chunk(&mut self, key: &PartitionKey, update: PartitionUpdate) {
        if !update.is_empty() {
            let mutation = Mutation::new(self.table.schema(), key.clone(), update);
            self.chunks.push(mutation);
        }
    }

    /// Shadows everything that was there, and nothing that is written now.
    fn deletion(&self) -> Deletion {
        Deletion {
            timestamp: self.at.previous(),
            deleted_at: self.at.seconds(),
        }
    }

    fn partition(
        &mut self,
        (_, key): &PartitionPosition,
        old: Option<&CachedPartition>,
        new: &CachedPartition,
    ) {
        if old.is_some_and(|old| old.digest() == new.digest()) {
            return;
        }
        let statics = |partition: &CachedPartition| {
            let row = partition.static_row.as_ref();
            row.map(|row| values(row.as_ref()))
        };
        // A static row cannot be deleted by itself: then the whole partition is rewritten.
        let kept = old.filter(|old| statics(old) == statics(new));
        let mut update = PartitionUpdate::default();
        if kept.is_none() {
            update.deletion = old.map(|_| self.deletion());
            let row = new.static_row.as_ref();
            update.static_row = row.map(|row| self.row(row, None));
        }
        let old = kept;
        let gone = old.into_iter().flat_map(|old| &old.rows);
        let mut bytes = 0;
        for (place, _) in gone.filter(|(place, _)| new.rows.get(*place).is_none()) {
            let mut row = RowBuilder::new();
            row.delete_row(self.deletion());
            let row = row.finish();
            bytes += row_bytes(place, &row);
            update.rows.push((place.clone(), row));
            if bytes > self.chunk_bytes {
                self.push_chunk(key, std::mem::take(&mut update));
                bytes = 0;
            }
        }
        self.push_chunk(key, std::mem::take(&mut update));
        bytes = 0;
        for (place, row) in &new.rows {
            let before = old.and_then(|old| old.rows.get(place));
            if before.is_some_and(|old| values(old.as_ref()) == values(row.as_ref())) {
                continue;
            }
            bytes += row_bytes(place, row);
            let deletion = before.map(|_| self.deletion());
            update.rows.push((place.clone(), self.row(row, deletion)));
            if bytes > self.chunk_bytes {
                self.push_chunk(key, std::mem::take(&mut update));
                bytes = 0;
            }
        }
        self.push_chunk(key, update);
    }

    /// A row as if it was written now, over what was there.
    fn row(&self, row: &RowBuf, deletion: Option<Deletion>) -> RowBuf {
        let (row, timestamp) = (row.as_ref(), self.at);
        let mut new = RowBuilder::new();
        if let Some(marker) = row.liveness() {
            new.liveness(Liveness {
                timestamp,
                ..marker
            });
        }
        if let Some(deletion) = deletion {
            new.delete_row(deletion);
        }
        if let Some(written) = row.written_clustering() {
            new.written_clustering(timestamp, written.bytes);
        }
        for (number, column) in row.cells() {
            match column {
                ColumnRef::Simple(cell) => {
                    new.cell(number, CellRef { timestamp, ..cell });
                }
                ColumnRef::Complex(complex) => {
                    for (path, cell) in complex.elements() {
                        new.element(number, path, CellRef { timestamp, ..cell });
                    }
                }
            }
        }
        new.finish()
    }
}

#[cfg(test)]
mod tests {
    use cql_types::Uuid;
    use system_tables::system::tablets;
    use system_tables::{Change, Group0};

    use super::*;

    const KEY: tablets::Key = tablets::Key {
        table_id: Uuid::nil(),
    };

    fn rows(last_tokens: std::ops::Range<i64>, ballot: i64) -> Vec<Mutation> {
        let rows = last_tokens.map(|last_token| {
            let clustering = tablets::Clustering { last_token };
            tablets::set_paxos_settled_before(&KEY, &clustering, ballot, WriteTime(ballot))
        });
        Change::<Group0>::from_iter(rows).into_mutations().unwrap()
    }

    #[test]
    fn the_tombstones_of_a_large_partition_are_spread_over_mutations() {
        let [old, new] = [20_000, 1].map(|end| SystemTableCache::default().with(&rows(0..end, 10)));
        let chunks = old.difference(&new, WriteTime(20));
        let sizes = chunks.iter().map(Mutation::encoded_len);
        assert!(sizes.max().unwrap() < 2 * CHUNK_BYTES);
        assert_eq!(old.with(&chunks).digest(), new.digest());
    }

    #[test]
    fn the_digest_and_the_bytes_follow_every_kind_of_change() {
        let clustering = tablets::Clustering { last_token: 3 };
        let changes = [
            tablets::set_tablet_count(&KEY, 1, WriteTime(30)),
            tablets::set_tablet_count(&KEY, 2, WriteTime(31)),
            tablets::delete_row(&KEY, &clustering, WriteTime(32)),
            tablets::delete_partition(&KEY, WriteTime(15)),
            tablets::delete_partition(&KEY, WriteTime(40)),
        ];
        let changes = changes.map(|change| change.into_mutations().unwrap());
        let (mut cache, mut all) = (SystemTableCache::default(), Vec::new());
        for change in [rows(0..9, 10), rows(5..12, 20)].into_iter().chain(changes) {
            cache = cache.with(&change);
            let is_known = cache.tables[&tablets::TABLE.id()].digest.get().is_some();
            assert_eq!(is_known, !all.is_empty(), "only the first call reads rows");
            all.extend(change);
            let anew = SystemTableCache::default().with(&all);
            assert_eq!(cache.group0_digest(), anew.group0_part().digest());
            let partitions = anew.partitions(tablets::TABLE.id());
            let bytes: usize = partitions.map(|(_, one)| one.bytes).sum();
            assert_eq!(cache.table_bytes(tablets::TABLE.id()), bytes);
        }
    }
}
