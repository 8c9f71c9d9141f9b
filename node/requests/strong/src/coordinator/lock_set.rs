//! The partitions that a transaction asks for at once. Pure.

use std::num::NonZeroU8;
use std::sync::Arc;

use cql_mutation::{ConditionalUpdate, PageLimit, ReadCommand};
use cql_schema::Table;
use cql_types::Token;
use node_transactions::Partition;

use crate::transaction::step::only_key;

/// What a transaction reads, and where it may write.
#[derive(Debug, Clone, Default)]
pub struct LockSet {
    /// Each command reads one partition. Its page limit is replaced, except that of tombstones.
    pub reads: Vec<(Arc<Table>, ReadCommand)>,
    /// The partitions that it may write.
    pub writes: Vec<(Arc<Table>, Token)>,
    /// If so many transactions hold or await one of its locks, it fails as overloaded instead of waiting.
    /// It then also fails so if it still waits after a quarter of its timeout.
    pub queue_max: Option<NonZeroU8>,
}

/// One read or write of a [`LockSet`].
pub(super) struct Use<'l> {
    pub(super) partition: Partition,
    pub(super) table: &'l Arc<Table>,
    /// A read has its position in the set, and its command.
    pub(super) read: Option<(usize, &'l ReadCommand)>,
}

impl LockSet {
    /// Whether it reads one partition, and writes none.
    pub(super) fn only_reads_one_partition(&self) -> bool {
        let mut keys = self
            .reads
            .iter()
            .map(|(table, read)| (table.id, only_key(read)));
        self.writes.is_empty()
            && keys
                .next()
                .is_some_and(|first| keys.all(|key| key == first))
    }

    /// Sorts the reads and writes by partition. The writes of each come before its reads.
    pub(super) fn by_partition(&self) -> Vec<Use<'_>> {
        let writes = self
            .writes
            .iter()
            .map(|(table, token)| (table, *token, None));
        let reads = self
            .reads
            .iter()
            .enumerate()
            .map(|(position, (table, command))| {
                let Some(key) = only_key(command) else {
                    unreachable!("a read of a transaction does not name one partition")
                };
                (table, table.token(key), Some((position, command)))
            });
        let mut uses = Vec::from_iter(writes.chain(reads).map(|(table, token, read)| Use {
            partition: Partition {
                table: table.id,
                token,
            },
            table,
            read,
        }));
        uses.sort_by_key(|one| one.partition);
        uses
    }
}

/// Finds the reads of a partition in the result of [`LockSet::by_partition`].
pub(super) fn reads_of<'u>(
    uses: &'u [Use<'_>],
    partition: Partition,
) -> impl ExactSizeIterator<Item = (usize, &'u ReadCommand)> {
    let start = uses.partition_point(|one| (one.partition, one.read.is_some()) < (partition, true));
    let end = uses.partition_point(|one| one.partition <= partition);
    let reads = uses.get(start..end).unwrap_or_default().iter();
    reads.map(|one| {
        one.read
            .unwrap_or_else(|| unreachable!("a write is sorted behind a read"))
    })
}

/// A leader reads within these limits at once, and raises them for rows that are larger.
pub(super) fn short_read(command: &ReadCommand) -> ReadCommand {
    ReadCommand {
        page: PageLimit {
            bytes: ConditionalUpdate::SHORT_READ_BYTES,
            row_bytes: ConditionalUpdate::SHORT_READ_BYTES,
            tombstones: command.page.tombstones,
            ..PageLimit::NONE
        },
        ..command.clone()
    }
}
