//! The rows of a read that has more pages, until they are read.
//!
//! Without them each page would make the rows of the whole table. There are those of one read, of the reader that got a
//! page last: others rebuild theirs.

use std::time::Duration;

use cql_mutation::{Partitions, Position, ReadCommand};
use cql_types::TableId;
use node_cluster::SystemTableCache;
use node_env::Deadline;
use parking_lot::Mutex;

/// Bytes of rows that are kept; in memory they take a few times as much.
const BYTES_MAX: usize = 2 << 20;

/// How old the rows of a page may be.
const AGE_MAX: Duration = Duration::from_secs(10);

/// The rows of a table that a read asked for.
pub(super) struct CachedRows {
    table: TableId,
    partitions: Partitions,
    /// Partitions before this position are not among them.
    from: Option<Box<Position>>,
    until: Deadline,
    bytes: usize,
    pub(super) rows: SystemTableCache,
}

impl CachedRows {
    /// The rows that were made for a read, and how many bytes they have.
    pub(super) fn new(command: &ReadCommand, (rows, bytes): (SystemTableCache, usize)) -> Self {
        Self {
            table: command.table,
            partitions: command.partitions.clone(),
            from: command.resume.clone(),
            until: Deadline::after(AGE_MAX),
            bytes,
            rows,
        }
    }

    /// Whether these are rows for a later page of a read.
    fn are_for(&self, command: &ReadCommand) -> bool {
        let place = |position: &Position| (position.token, position.key.clone());
        let Some(resume) = &command.resume else {
            return false;
        };
        let from = self.from.as_deref();
        !self.until.has_passed()
            && self.table == command.table
            && self.partitions == command.partitions
            && from.is_none_or(|from| place(from) <= place(resume))
    }
}

/// Where they are between two pages.
#[derive(Default)]
pub(super) struct PageCache(Mutex<Option<CachedRows>>);

impl PageCache {
    /// Takes out the rows for a page, if they are there.
    pub(super) fn take(&self, command: &ReadCommand) -> Option<CachedRows> {
        let mut cache = self.0.lock();
        cache.take_if(|cached| cached.are_for(command))
    }

    /// Keeps rows for the next page, unless they are many.
    pub(super) fn put(&self, cached: CachedRows) {
        if cached.bytes <= BYTES_MAX {
            let mut cache = self.0.lock();
            *cache = Some(cached);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Bound;

    use cql_types::{PartitionKey, Seconds};
    use node_env::simulation::run;
    use system_tables::system;

    use super::*;

    #[test]
    fn rows_are_kept_for_later_pages_of_the_same_read() {
        run(async {
            let read = |start| {
                let end = Bound::Unbounded;
                let partitions = Partitions::Range { start, end };
                ReadCommand::all_of(system::clients::TABLE.schema(), partitions, Seconds(0))
            };
            let first = read(Bound::Unbounded);
            let key = PartitionKey::from_components(&[&[127, 0, 0, 1]]).unwrap();
            let token = system::clients::TABLE.schema().token(&key);
            let mut next = first.clone();
            next.resume = Some(Box::new(Position {
                token,
                key: key.clone(),
                clustering: None,
                partition_has_rows: true,
                remaining_rows: None,
                remaining_in_partition: None,
            }));
            let mut other = next.clone();
            other.partitions = read(Bound::Included(token)).partitions;

            let cache = PageCache::default();
            let cached = |bytes| CachedRows::new(&first, (SystemTableCache::default(), bytes));
            cache.put(cached(BYTES_MAX + 1));
            assert!(cache.take(&next).is_none(), "too many");
            cache.put(cached(1));
            assert!(
                cache.take(&first).is_none(),
                "a read begins with what there is now"
            );
            assert!(cache.take(&other).is_none());
            assert!(cache.take(&next).is_some());
            assert!(cache.take(&next).is_none(), "nobody has put them back");
            cache.put(cached(1));
            tokio::time::sleep(AGE_MAX * 2).await;
            assert!(cache.take(&next).is_none(), "too old");
        });
    }
}
