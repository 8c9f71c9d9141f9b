//! The base rows that a write changes, each before and after it.

use std::borrow::Cow;

use cql_types::{PartitionKey, Token};

use crate::clustering::{ClusteringKey, PARTITION_END};
use crate::mutation::Mutation;
use crate::row::{Deletion, RowBuf, RowBuilder, RowRef};
use crate::update::PartitionUpdate;

pub(crate) const NOTHING: RowRef<'static> = RowRef::trusted(&[]);

/// One base row under a write. A deletion of its partition or of a range around it appears as a row deletion.
#[derive(Clone, Copy)]
pub(super) struct RowChange<'a> {
    pub(super) key: &'a PartitionKey,
    pub(super) token: Token,
    pub(super) clustering: &'a [u8],
    /// The clustering values as written, where the encoded key cannot give them back.
    pub(super) spelling: Option<&'a [u8]>,
    pub(super) old: RowRef<'a>,
    pub(super) written: RowRef<'a>,
    /// The merge of the two.
    pub(super) new: RowRef<'a>,
}

/// Visits the rows that `write` has, and the `stored` ones under its deletions.
pub(super) fn for_each_change(
    write: &Mutation,
    stored: &PartitionUpdate,
    mut visit: impl FnMut(&RowChange<'_>),
) {
    let update = &write.update;
    let mut change = |clustering: &[u8], old: Option<&RowBuf>, written: Option<&RowBuf>| {
        let old = under(old, stored.deletion_at(clustering));
        let written = under(written, update.deletion_at(clustering));
        let merged = old.as_ref().zip(written.as_ref());
        let merged = merged.map(|(old, written)| old.merged(written));
        let written = written.as_deref().map_or(NOTHING, RowBuf::as_ref);
        let old = old.as_deref().map_or(NOTHING, RowBuf::as_ref);
        // Not of the merged row: its deletion takes this away, too.
        let spelling = old.written_clustering().max(written.written_clustering());
        visit(&RowChange {
            key: &write.key,
            token: write.token,
            clustering,
            spelling: spelling.map(|written| written.bytes),
            old,
            written,
            new: merged.as_ref().map_or(written, RowBuf::as_ref),
        });
    };
    for (clustering, row) in written_rows(update) {
        change(clustering, find(stored, clustering), Some(row));
    }
    for (clustering, row) in &stored.rows {
        if update.deletion_at(clustering) > stored.deletion_at(clustering)
            && find(update, clustering).is_none()
        {
            change(clustering, Some(row), None);
        }
    }
}

/// Without the Paxos state, which lies behind all rows.
pub(super) fn written_rows(
    update: &PartitionUpdate,
) -> impl Iterator<Item = &(ClusteringKey, RowBuf)> {
    update
        .rows
        .iter()
        .filter(|(key, _)| key.as_bytes() != PARTITION_END)
}

pub(super) fn find<'u>(update: &'u PartitionUpdate, clustering: &[u8]) -> Option<&'u RowBuf> {
    let rows = &update.rows;
    let at = rows.binary_search_by(|(key, _)| key.as_bytes().cmp(clustering));
    rows.get(at.ok()?).map(|(_, row)| row)
}

/// A row with the deletion around it as its own.
pub(crate) fn under(row: Option<&RowBuf>, deletion: Option<Deletion>) -> Option<Cow<'_, RowBuf>> {
    let Some(deletion) = deletion else {
        return row.map(Cow::Borrowed);
    };
    let deleted = RowBuilder::new().delete_row(deletion).take();
    Some(Cow::Owned(match row {
        Some(row) => row.merged(&deleted),
        None => deleted,
    }))
}
