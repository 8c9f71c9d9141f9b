//! Shadowing of already stored rows by partition and range deletions.

use std::collections::VecDeque;

use backend::{Direction, Entry};
use cql_mutation::{Deletion, RangeTombstones, RowBuf, RowRef, Shadowed, shadow};

use super::sink::Sink;
use crate::error::StorageError;
use crate::layout::key::{Kind, PartitionPrefix, STATIC_ROW};
use crate::layout::long_keys::{KeyScan, Reader};
use crate::layout::parts::StoredParts;

/// A walk over stored rows, and parts of large ones, in ranges of one partition, for what a deletion shadows there.
pub(crate) struct ShadowWalk {
    ranges: VecDeque<(Vec<u8>, Vec<u8>)>,
    /// All parts of the partition, until it is known whether there is any.
    parts: Option<(Vec<u8>, Vec<u8>)>,
    scan: Option<KeyScan>,
    peeked: Option<Entry>,
}

impl ShadowWalk {
    pub(crate) fn new(
        prefix: &PartitionPrefix,
        deletion: Option<Deletion>,
        tombstones: &RangeTombstones,
    ) -> Self {
        let ranges = match deletion {
            Some(_) => VecDeque::from([(prefix.rows().0, prefix.end())]),
            None => {
                let rows = tombstones
                    .iter()
                    .map(|range| prefix.rows_between(range.start, Some(range.end)));
                let parts = tombstones
                    .iter()
                    .map(|range| prefix.parts_between(range.start, range.end));
                rows.chain(parts).collect()
            }
        };
        Self {
            ranges,
            parts: Some(prefix.parts()),
            scan: None,
            peeked: None,
        }
    }

    /// Leaves out what lies before a key.
    pub(crate) fn starting_at(mut self, position: &[u8]) -> Self {
        self.ranges.retain(|(_, end)| end.as_slice() > position);
        if let Some((start, _)) = self.ranges.front_mut()
            && start.as_slice() < position
        {
            *start = position.to_vec();
        }
        self
    }

    pub(crate) fn peek(&mut self, reader: &Reader) -> Result<Option<&Entry>, StorageError> {
        while self.peeked.is_none() {
            if let Some(scan) = &mut self.scan
                && let Some(entry) = scan.next()?
            {
                self.peeked = Some(entry);
                break;
            }
            let Some((start, end)) = self.ranges.pop_front() else {
                return Ok(None);
            };
            // Few partitions have large rows, and some have very many ranges.
            if let Some((first, end)) = self.parts.take_if(|(first, _)| *first <= start)
                && reader
                    .scan(first, end, Direction::Forward)?
                    .next()?
                    .is_none()
            {
                self.ranges.clear();
                return Ok(None);
            }
            self.scan = Some(reader.scan(start, end, Direction::Forward)?);
        }
        Ok(self.peeked.as_ref())
    }

    pub(crate) fn take(&mut self) -> Option<Entry> {
        self.peeked.take()
    }

    pub(crate) fn stop(&mut self) {
        *self = Self {
            ranges: VecDeque::new(),
            parts: None,
            scan: None,
            peeked: None,
        };
    }
}

/// Takes away what the deletions of its partition shadow in a stored row; says whether there was anything.
pub(crate) fn shadow_entry(
    prefix: &PartitionPrefix,
    deletion: Option<Deletion>,
    tombstones: &RangeTombstones,
    (key, value): &Entry,
    sink: &mut Sink,
) -> Result<bool, StorageError> {
    let (clustering, of_range) = match prefix.split(key) {
        // A range that begins with the partition lies around the parts of its static row, and does not delete them.
        Some((Kind::Part, place)) if place.starts_with(STATIC_ROW) => (place, None),
        Some((Kind::Row | Kind::Part, clustering)) => (clustering, tombstones.covering(clustering)),
        Some((Kind::Header | Kind::Chunk, _)) | None => return Ok(false),
    };
    let Some(deletion) = deletion.max(of_range) else {
        return Ok(false);
    };
    let row = RowRef::trusted(value);
    let shadowed = shadow(row, deletion);
    let rest = match &shadowed {
        Shadowed::Untouched => Some(row),
        Shadowed::Partly(rest) => Some(rest.as_ref()),
        Shadowed::Gone => None,
    };
    match rest {
        Some(rest) if !is_empty_head(rest, prefix, clustering, &sink.reader)? => {
            if shadowed == Shadowed::Untouched {
                return Ok(false);
            }
            sink.replace(key, Some(value), Some(rest.as_bytes()))?;
        }
        Some(_) | None => sink.replace(key, Some(value), None)?,
    }
    sink.stats.shadowed += 1;
    Ok(true)
}

/// The rest of a row under the deletion around it.
pub(crate) fn remaining(row: RowRef<'_>, deletion: Option<Deletion>) -> Option<RowBuf> {
    match deletion.map(|deletion| shadow(row, deletion)) {
        Some(Shadowed::Gone) => None,
        Some(Shadowed::Partly(rest)) => Some(rest),
        Some(Shadowed::Untouched) | None => Some(row.to_buf()),
    }
}

/// Whether a row is the head of a large one of which nothing is left.
pub(crate) fn is_empty_head(
    row: RowRef<'_>,
    prefix: &PartitionPrefix,
    clustering: &[u8],
    reader: &Reader,
) -> Result<bool, StorageError> {
    let may = row.is_head() && row.is_empty();
    Ok(may && !StoredParts::new(reader, prefix, clustering).exist()?)
}
