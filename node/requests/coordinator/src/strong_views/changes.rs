//! What one transaction does to views, and whether unique indexes allow it. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cql_mutation::{
    ClusteringKey, ConditionalUpdate, Deletion, Mutation, PartitionUpdate, PartitionUpdateBuilder,
    Partitions, PrimaryKey, ReadCommand, ReadResult, RowBuf, RowBuilder, RowRef, Slice, Slices,
    Statics, StrongView, ViewRow, ViewRowError, flat_row,
};
use cql_schema::ColumnNumber;
use cql_types::{KeyError, PartitionKey, Seconds, TableId, Token, WriteTime, length_u32};
use node_cluster::{ClusterState, ViewRebuild};
use node_replica::{WriteCause, WriteError};
use node_strong::{LockSet, TRANSACTION_WRITE_BYTES_MAX};

/// Stands for the commit time while a write is merged with stored rows: it is later than all of them.
const AFTER_STORED: WriteTime = WriteTime(1 << 62);

/// Cells are copied and retracted until so long after they expire, because a node whose clock is behind still shows them.
const CLOCK_SKEW_SECONDS: i64 = 10;

/// Why a transaction cannot change its views. Each but the last has the name of the view.
#[derive(Debug)]
pub(super) enum Violation {
    /// The row with this entry of a unique index has the value already.
    Duplicate(Box<str>, PrimaryKey),
    Expiring(Box<str>),
    Key(Box<str>, KeyError),
    TooLarge,
}

impl From<Violation> for WriteError {
    fn from(violation: Violation) -> Self {
        Self::Rejected(match violation {
            Violation::Duplicate(index, _) => WriteCause::Duplicate(index),
            Violation::Expiring(index) => WriteCause::ExpiringUniqueValue(index),
            Violation::Key(view, error) => WriteCause::ViewKey(Box::new((view.into(), error))),
            Violation::TooLarge => WriteCause::ViewsTooLarge(
                length_u32(TRANSACTION_WRITE_BYTES_MAX),
                "bytes of writes",
            ),
        })
    }
}

/// Refuses a write that gives a row a value of a unique index which is not rebuilt yet. Deletions and nulls claim no value,
/// so they can put an end to a violation.
pub(super) fn check_rebuilt(state: &ClusterState, index: &StrongView) -> Result<(), WriteError> {
    let cause = match state.view_rebuild(index.view().id) {
        None => return Ok(()),
        // The source has checked the values, and the follower must not fall behind for a build.
        // The values of other writers are refused before it is told of them.
        Some(_) if index.base().is_followed() => return Ok(()),
        Some(ViewRebuild::AwaitsRestore | ViewRebuild::Running) => {
            WriteCause::UniqueIndexNotRebuilt(index.name().into())
        }
        Some(ViewRebuild::Violated) => WriteCause::UniqueIndexViolated(index.name().into()),
    };
    Err(WriteError::Rejected(cause))
}

/// The second at which base rows are read and view rows are derived.
pub(super) const fn with_skew(now: Seconds) -> Seconds {
    Seconds(now.0.saturating_sub(CLOCK_SKEW_SECONDS))
}

/// Deletes all that is stored, and nothing of the same transaction.
pub(super) fn deletion_of_stored(now: Seconds) -> Deletion {
    Deletion {
        timestamp: ConditionalUpdate::UNASSIGNED.previous(),
        deleted_at: now,
    }
}

/// The rows that an update writes or deletes.
pub(super) fn slices_of(update: &PartitionUpdate) -> Slices {
    let named = update.rows.iter().map(|(key, _)| Slice::row(key));
    let ranges = update.tombstones.iter().map(|range| Slice {
        start: range.start.into(),
        end: range.end.into(),
    });
    Slices::new(
        named
            .chain(ranges)
            .chain(update.deletion.map(|_| Slice::all())),
    )
}

/// The read of the base rows that [`ViewChanges::derive`] needs; `None` if the update affects no view.
pub(super) fn read_of_old_rows(
    views: &[StrongView],
    key: &PartitionKey,
    update: &PartitionUpdate,
    now: Seconds,
) -> Option<ReadCommand> {
    let affected = || views.iter().filter(|view| view.is_affected_by(update));
    let base = affected().next()?.base();
    let has_content = |row: RowRef<'_>| row.liveness().is_some() || row.cells().next().is_some();
    // A deletion needs no cells but those in the keys of views, so that even the largest row can be deleted.
    let columns = if update.rows.iter().any(|(_, row)| has_content(row.as_ref())) {
        affected().flat_map(|view| view.columns().iter()).collect()
    } else {
        affected()
            .flat_map(StrongView::key_cells)
            .copied()
            .collect()
    };
    Some(ReadCommand {
        slices: if base.clustering().is_empty() {
            Slices::row(&[])
        } else {
            slices_of(update)
        },
        columns,
        statics: Statics::Skip,
        ..ReadCommand::all_of(base, Partitions::Keys(vec![key.clone()]), with_skew(now))
    })
}

/// The changes of one partition of a view. A row that is deleted and written is replaced.
struct PartitionChanges<'v> {
    view: &'v StrongView,
    token: Token,
    deleted: BTreeSet<ClusteringKey>,
    written: BTreeMap<ClusteringKey, RowBuf>,
}

impl PartitionChanges<'_> {
    fn claims_value(&self) -> bool {
        self.view.is_unique() && !self.written.is_empty()
    }

    /// An entry that would remain beside the first written one. Only the end counts, so two rows can swap their values.
    fn other_entry(&self, stored: &ReadResult) -> Option<ClusteringKey> {
        let mut written = self.written.keys().map(ClusteringKey::as_bytes);
        let own = written.next()?;
        let stored = stored.iter().filter_map(|row| row.clustering);
        let kept = stored.filter(|entry| *entry != own && !self.deleted.contains(*entry));
        written.chain(kept).next().map(ClusteringKey::new)
    }
}

/// The view rows that a transaction deletes and writes.
pub(super) struct ViewChanges<'v> {
    partitions: BTreeMap<(TableId, PartitionKey), PartitionChanges<'v>>,
    /// The unique indexes whose values it writes, even if a row has its value already.
    written_indexes: BTreeMap<TableId, &'v StrongView>,
    bytes: usize,
    now: Seconds,
}

impl<'v> ViewChanges<'v> {
    pub(super) const fn new(now: Seconds) -> Self {
        Self {
            partitions: BTreeMap::new(),
            written_indexes: BTreeMap::new(),
            bytes: 0,
            now,
        }
    }

    /// Adds what follows from the only write to a base partition. `old` is the result of [`read_of_old_rows`].
    pub(super) fn derive(
        &mut self,
        views: &'v [StrongView],
        write: &Mutation,
        old: &ReadResult,
    ) -> Result<(), Violation> {
        let views = Vec::from_iter(
            views
                .iter()
                .filter(|view| view.is_affected_by(&write.update)),
        );
        let Some(first) = views.first() else {
            return Ok(());
        };
        let update = write.update.at_time(first.base(), AFTER_STORED);
        let mut rows =
            BTreeMap::from_iter(update.rows.iter().map(|(key, _)| (key.as_bytes(), None)));
        rows.extend(
            old.iter()
                .filter_map(|one| Some((one.clustering?, one.row))),
        );
        for (clustering, old) in rows {
            let key = PrimaryKey {
                token: write.token,
                partition: write.key.clone(),
                clustering: clustering.into(),
            };
            let written = flat_row(&update, clustering);
            let merged = old.map(|old| old.to_buf().merged(&written));
            let new = merged.as_ref().unwrap_or(&written);
            for view in &views {
                // A row that the view cannot take has never been in it.
                let before = old.and_then(|old| self.row_of(view, &key, old).ok()?);
                let after = self.row_of(view, &key, new.as_ref())?;
                let is_named = |number: &ColumnNumber| written.as_ref().cell(*number).is_some();
                if view.is_unique()
                    && after.is_some()
                    && (before != after || view.key_cells().iter().any(is_named))
                {
                    self.written_indexes.insert(view.view().id, *view);
                }
                if before != after {
                    before.map_or(Ok(()), |before| self.delete(view, before.key))?;
                    after.map_or(Ok(()), |after| self.write(view, after))?;
                }
            }
        }
        Ok(())
    }

    /// The unique indexes to which [`Self::derive`] has found values written.
    pub(super) fn written_indexes(&self) -> impl Iterator<Item = &'v StrongView> {
        self.written_indexes.values().copied()
    }

    /// The view row that a base row must have.
    pub(super) fn row_of(
        &self,
        view: &StrongView,
        key: &PrimaryKey,
        row: RowRef<'_>,
    ) -> Result<Option<ViewRow>, Violation> {
        // A unique index copies nothing that expires, so it need not allow for other clocks.
        let now = if view.is_unique() {
            self.now
        } else {
            with_skew(self.now)
        };
        view.row_of(key, row, now).map_err(|error| match error {
            ViewRowError::Key(error) => Violation::Key(view.name().into(), error),
            ViewRowError::Expiring(_) => Violation::Expiring(view.name().into()),
        })
    }

    pub(super) fn delete(
        &mut self,
        view: &'v StrongView,
        key: PrimaryKey,
    ) -> Result<(), Violation> {
        self.partition(view, &key, 0)?
            .deleted
            .insert(key.clustering);
        Ok(())
    }

    pub(super) fn write(
        &mut self,
        view: &'v StrongView,
        ViewRow { key, row }: ViewRow,
    ) -> Result<(), Violation> {
        let partition = self.partition(view, &key, row.as_bytes().len())?;
        partition.written.insert(key.clustering, row);
        Ok(())
    }

    /// The commit checks the exact size. This only bounds the memory, which many views would multiply.
    fn partition(
        &mut self,
        view: &'v StrongView,
        key: &PrimaryKey,
        row_bytes: usize,
    ) -> Result<&mut PartitionChanges<'v>, Violation> {
        self.bytes += key.partition.as_bytes().len() + key.clustering.len() + row_bytes;
        if self.bytes > 2 * TRANSACTION_WRITE_BYTES_MAX {
            return Err(Violation::TooLarge);
        }
        let entry = self
            .partitions
            .entry((view.view().id, key.partition.clone()));
        Ok(entry.or_insert_with(|| PartitionChanges {
            view,
            token: key.token,
            deleted: BTreeSet::new(),
            written: BTreeMap::new(),
        }))
    }

    /// Its partitions, with a read of each value that it claims in a unique index.
    pub(super) fn locks(&self) -> LockSet {
        let mut locks = LockSet::default();
        for ((_, key), partition) in &self.partitions {
            let table = partition.view.view();
            locks.writes.push((Arc::clone(table), partition.token));
            if partition.claims_value() {
                let read =
                    ReadCommand::all_of(table, Partitions::Keys(vec![key.clone()]), self.now);
                locks.reads.push((Arc::clone(table), read));
            }
        }
        locks
    }

    /// The mutations, given the results of the reads of [`Self::locks`].
    pub(super) fn finish(self, found: Vec<ReadResult>) -> Result<Vec<Mutation>, Violation> {
        let (deletion, mut found) = (deletion_of_stored(self.now), found.into_iter());
        let mut mutations = Vec::with_capacity(self.partitions.len());
        for ((_, key), changes) in self.partitions {
            let mut update = PartitionUpdateBuilder::new();
            if changes.claims_value() {
                let Some(stored) = found.next() else {
                    unreachable!(
                        "a value of {} is claimed without a read",
                        changes.view.name()
                    )
                };
                if let Some(clustering) = changes.other_entry(&stored) {
                    let entry = PrimaryKey {
                        token: changes.token,
                        partition: key,
                        clustering,
                    };
                    return Err(Violation::Duplicate(changes.view.name().into(), entry));
                }
                // One tombstone replaces those of all former owners, which would stay until a repair.
                if stored.stats.rows_scanned > stored.row_count() {
                    update.delete_partition(deletion);
                }
            }
            for clustering in changes.deleted {
                update.row(clustering, RowBuilder::new().delete_row(deletion).take());
            }
            for (clustering, row) in changes.written {
                update.row(clustering, row);
            }
            mutations.push(Mutation::new(changes.view.view(), key, update.finish()));
        }
        Ok(mutations)
    }
}
