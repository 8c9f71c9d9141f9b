//! The unapplied writes to a partition, merged, so that a condition behind them need not wait for their commit.

use std::collections::BTreeMap;

use cql_mutation::{
    Mutation, PartitionRows, PartitionUpdate, ReadCommand, ReadResult, ReplicaRows, reconcile,
};
use cql_schema::Table;
use cql_types::{PartitionKey, Token, WriteTime};
use node_replica::Replica;

/// Each read copies it. Beyond so many bytes, reads wait until the writes are applied.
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
        writes: impl Iterator<Item = &'m Mutation>,
    ) -> Option<Box<Self>> {
        let empty = Box::new(Self {
            token,
            key: key.clone(),
            truncation,
            update: PartitionUpdate::default(),
        });
        let mut own = writes.filter(|write| write.token == token && write.key == *key);
        own.try_fold(empty, |overlay, write| overlay.with(write, truncation))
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

    /// The rows as they will be once the writes are applied; `None` if the stored ones cannot be read in this turn.
    pub(crate) fn read(
        &self,
        replica: &Replica,
        table: &Table,
        command: &ReadCommand,
    ) -> Option<ReadResult> {
        // An error comes again in the read that follows the wait.
        let stored = replica.read_raw_now(self.token, command).ok()??;
        let sources = [stored, self.update.clone()].map(|update| ReplicaRows {
            partitions: vec![PartitionRows {
                token: self.token,
                key: self.key.clone(),
                update,
                narrowed: BTreeMap::new(),
                complete_to: None,
            }],
            complete_to: None,
        });
        Some(reconcile(command, table, &sources).result)
    }
}
