//! Gives a full page a paging state although no row follows it.
//!
//! Cassandra does not look beyond a full page, so applications read on while their pages are full. Without a paging state they
//! would begin again.

use cql_mutation::{ClusteringKey, Partitions, Position, ReadCommand, ReadResult};
use cql_types::PartitionKey;

/// What a read asks for, as far as it decides whether its last page has a paging state.
pub(super) struct FullPage {
    page_rows: u64,
    /// What LIMIT still allows.
    rows_left: Option<u64>,
    /// Whether other partitions could follow any.
    is_scan: bool,
    /// Apart, because most reads need none of it.
    partitions: Option<Box<PartitionLimits>>,
}

struct PartitionLimits {
    /// The last of several named partitions.
    last: Option<PartitionKey>,
    /// PER PARTITION LIMIT, which is 1 for DISTINCT.
    rows: Option<u64>,
    resumed: Option<Box<Position>>,
}

impl FullPage {
    /// `None` if LIMIT ends the read no later than its page does.
    #[inline]
    pub(super) fn of(command: &ReadCommand) -> Option<Self> {
        if command.rows_left() <= command.page.rows {
            return None;
        }
        let (is_scan, last) = match &command.partitions {
            Partitions::Keys(keys) => (false, keys.last().filter(|_| keys.len() > 1)),
            Partitions::Range { .. } => (true, None),
        };
        let rows = command
            .distinct
            .then_some(1)
            .or(command.per_partition_limit);
        let limits = || PartitionLimits {
            last: last.cloned(),
            rows,
            resumed: command.resume.clone(),
        };
        Some(Self {
            page_rows: command.page.rows,
            rows_left: command.row_limit.map(|_| command.rows_left()),
            is_scan,
            partitions: (last.is_some() || rows.is_some()).then(|| Box::new(limits())),
        })
    }

    /// The position behind the last of so many rows, if they fill the page and the statement allows another.
    #[inline]
    pub(super) fn end(&self, parts: &[ReadResult], rows: u64) -> Option<Position> {
        if rows < self.page_rows {
            return None;
        }
        self.behind_last_row(parts, rows)
    }

    #[cold]
    fn behind_last_row(&self, parts: &[ReadResult], rows: u64) -> Option<Position> {
        let part = parts.last()?;
        let last = part.iter().last()?;
        let key = part.partition_key(&last.partition)?;
        let limits = self.partitions.as_deref();
        let in_partition = limits.and_then(|limits| limits.rows_left_in(&key, parts));
        let clustering = (last.clustering).filter(|key| !key.is_empty() && in_partition != Some(0));
        let is_last_partition = limits.is_none_or(|limits| limits.is_last(&key));
        let remaining_rows = self.rows_left.map(|left| left.saturating_sub(rows));
        if remaining_rows == Some(0) || (clustering.is_none() && is_last_partition && !self.is_scan)
        {
            return None;
        }
        Some(Position {
            token: last.partition.token,
            key,
            clustering: clustering.map(ClusteringKey::new),
            partition_has_rows: true,
            remaining_rows,
            remaining_in_partition: in_partition.filter(|_| clustering.is_some()),
        })
    }
}

impl PartitionLimits {
    fn is_last(&self, key: &PartitionKey) -> bool {
        self.last.as_ref().is_none_or(|last| last == key)
    }

    fn rows_left_in(&self, key: &PartitionKey, parts: &[ReadResult]) -> Option<u64> {
        let resumed = self.resumed.as_ref().filter(|one| one.key == *key);
        let limit = resumed.and_then(|one| one.remaining_in_partition);
        let limit = limit.or(self.rows)?;
        let rows = parts.iter().flatten();
        let shown = rows.filter(|row| row.partition.key == key.as_bytes());
        Some(limit.saturating_sub(shown.count() as u64))
    }
}
