//! The unapplied writes to a partition, merged, so that a condition behind them need not wait for their commit.

use std::borrow::Cow;
use std::collections::BTreeMap;

use cql_mutation::{
    Mutation, PartitionRows, PartitionUpdate, PartitionUpdateBuilder, ReadCommand, ReadResult,
    ReplicaRows, reconcile,
};
use cql_schema::Table;
use cql_types::{PartitionKey, Token, WriteTime};

/// Each write is merged into all of it. Beyond so many bytes, reads wait until the writes are applied.
const BYTES_MAX: usize = 32 << 10;

/// It may also have writes that were applied since, which changes nothing: merging is idempotent.
pub(crate) struct Overlay {
    token: Token,
    key: PartitionKey,
    /// The last truncation of the table, which all of its writes follow.
    truncation: WriteTime,
    update: PartitionUpdate,
}

impl Overlay {
    /// Of those among some writes that are to a partition; `None` if they are too large.
    pub(crate) fn of<'m>(
        (token, key): (Token, &PartitionKey),
        truncation: WriteTime,
        writes: impl Iterator<Item = Cow<'m, Mutation>>,
    ) -> Option<Box<Self>> {
        let (mut builder, mut bytes) = (PartitionUpdateBuilder::new(), 0);
        for write in writes.filter(|write| write.token == token && write.key == *key) {
            bytes += write.update.encoded_len();
            if bytes > BYTES_MAX {
                return None;
            }
            builder.add(write.update.clone());
        }
        let update = builder.finish();
        Some(Box::new(Self {
            token,
            key: key.clone(),
            truncation,
            update,
        }))
    }

    pub(crate) fn is_for(&self, key: &PartitionKey, truncation: WriteTime) -> bool {
        self.key == *key && self.truncation == truncation
    }

    /// With one more write; `None` if that does not belong in it, or does not fit.
    pub(crate) fn with(
        mut self: Box<Self>,
        write: &Mutation,
        truncation: WriteTime,
    ) -> Option<Box<Self>> {
        let bytes = self.update.encoded_len() + write.update.encoded_len();
        if bytes > BYTES_MAX || !self.is_for(&write.key, truncation) {
            return None;
        }
        self.update = self.update.merge(write.update.clone());
        Some(self)
    }

    /// The result of a read of single rows once the writes are applied to what is stored of these.
    pub(crate) fn read(
        &self,
        stored: PartitionUpdate,
        table: &Table,
        command: &ReadCommand,
    ) -> ReadResult {
        let (rows, slices) = (&self.update.rows, command.slices_of(&self.key).as_slice());
        let find = |key: &[u8]| {
            rows.get(
                rows.binary_search_by(|(one, _)| one.as_bytes().cmp(key))
                    .ok()?,
            )
        };
        let unapplied = PartitionUpdate {
            deletion: self.update.deletion,
            static_row: self.update.static_row.clone(),
            tombstones: self.update.tombstones.clone(),
            rows: slices
                .iter()
                .filter_map(|slice| find(slice.single_row()?).cloned())
                .collect(),
            capture: None,
        };
        let sources = [stored, unapplied].map(|update| ReplicaRows {
            partitions: vec![PartitionRows {
                token: self.token,
                key: self.key.clone(),
                update,
                narrowed: BTreeMap::new(),
                complete_to: None,
            }],
            complete_to: None,
        });
        reconcile(command, table, &sources).result
    }
}
