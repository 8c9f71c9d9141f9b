//! Joins the rounds in which a replica reads one page.
//!
//! Where a round ends depends on the memtables, which differ from replica to replica. A round that
//! resumes within a partition counts that partition again, and repeats its item. Neither may show
//! in the page or move its end, or replicas with the same rows would have different digests.

use bytes::Buf as _;
use cql_types::PartitionKey;

use super::result::put_partition;
use super::{PageLimit, Position, ReadResult};

/// The results of the rounds of one page so far.
#[derive(Debug)]
pub struct Rounds {
    /// A later part may begin with a row, so only the concatenation of the parts is a result.
    parts: Vec<ReadResult>,
    left: PageLimit,
    open: Option<OpenPartition>,
}

/// The partition within which the last round has ended.
#[derive(Debug)]
struct OpenPartition {
    key: PartitionKey,
    /// The partition's item in the page, which is empty until the partition has a row there.
    item: Vec<u8>,
}

impl Rounds {
    /// Begins a page.
    #[must_use]
    pub fn new(limit: PageLimit) -> Self {
        Self {
            parts: Vec::with_capacity(1),
            left: limit,
            open: None,
        }
    }

    /// Adds the result of a round. Returns the position and the limit of the next one, unless the
    /// page is complete. `charge` takes other work from what is left of the page.
    pub fn push(
        &mut self,
        mut result: ReadResult,
        charge: impl FnOnce(PageLimit) -> Option<PageLimit>,
    ) -> Option<(Box<Position>, PageLimit)> {
        let open = self.open.take();
        // The item differs if the static row was written between the rounds, and then it stays.
        let repeated = open.as_ref().map(|open| {
            let is_same = result.items.starts_with(&open.item);
            if is_same { open.item.len() } else { 0 }
        });
        let next = result.more.as_ref().and_then(|end| {
            let left = charge(with_repetition(self.left, repeated).remaining_after(&result)?)?;
            Some((end.clone(), left))
        });
        if let Some((end, left)) = &next {
            self.left = *left;
            self.open = OpenPartition::at(end, &result, open);
        }
        if let Some(bytes) = repeated {
            result.items.advance(bytes);
            result.stats.partitions = result.stats.partitions.saturating_sub(1);
        }
        self.parts.push(result);
        let repeats = self.open.as_ref().map(|open| open.item.len());
        next.map(|(end, left)| (end, with_repetition(left, repeats)))
    }

    /// Joins the results of all rounds into the page.
    #[must_use]
    pub fn finish(self) -> ReadResult {
        ReadResult::whole(self.parts)
    }
}

impl OpenPartition {
    /// The partition that the round after `result` resumes, if any. `earlier` is the one that
    /// `result` has resumed.
    fn at(end: &Position, result: &ReadResult, earlier: Option<Self>) -> Option<Self> {
        end.clustering.as_ref()?;
        let mut item = Vec::new();
        let mut partitions = result.iter().map(|row| row.partition);
        if let Some(found) = partitions.find(|one| one.key == end.key.as_bytes()) {
            let static_row = found.static_row.map_or(&[][..], |row| row.as_bytes());
            put_partition(&mut item, found.token, found.key, static_row);
        } else if let Some(earlier) = earlier.filter(|earlier| earlier.key == end.key) {
            item = earlier.item;
        }
        let key = end.key.clone();
        Some(Self { key, item })
    }
}

/// The limit of a round that resumes a partition, if it does, and repeats so many bytes of it.
fn with_repetition(left: PageLimit, bytes: Option<usize>) -> PageLimit {
    bytes.map_or(left, |bytes| PageLimit {
        bytes: left.bytes.saturating_add(bytes as u64),
        visits: left.visits.saturating_add(1),
        ..left
    })
}
