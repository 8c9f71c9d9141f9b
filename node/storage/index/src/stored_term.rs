//! The postings of one term in the engine, read in batches.

use std::ops::{ControlFlow, Range};

use backend::Direction;
use cql_mutation::prefix_end;
use node_layout::error::StorageError;
use node_layout::long_keys::{KeyScan, Reader};

use super::cursor::{Meter, SEEK_WORK};
use super::layout::{IndexId, RowKey, StoredPosting, damaged_posting};
use super::segment::Segment;

/// A batch ends after so many postings, or so many bytes of their positions.
const BATCH: (usize, usize) = (64, 8 << 10);

pub(super) struct StoredTerm {
    id: IndexId,
    term: Vec<u8>,
    /// `None` before the first seek.
    scan: Option<KeyScan>,
    has_ended: bool,
    /// The positions of the batch, one behind the other.
    bytes: Vec<u8>,
    /// The token of each, which decides most comparisons, and its bytes.
    batch: Vec<(u64, Range<usize>)>,
    /// The next of them.
    at: usize,
}

/// Orders as the front of the position does.
pub(super) fn token_of(position: &[u8]) -> u64 {
    position
        .first_chunk()
        .map_or(0, |token| u64::from_be_bytes(*token))
}

/// A token before which two terms share none. Each comes with the token that it stands on, and passes by smaller ones of its batch.
#[inline]
pub(super) fn first_shared_token(
    (mut a, of_a): (u64, &mut StoredTerm),
    (mut b, of_b): (u64, &mut StoredTerm),
    meter: &mut Meter,
) -> u64 {
    let (mut next_a, mut next_b) = (of_a.at, of_b.at);
    while a != b {
        let (Some((behind_a, _)), Some((behind_b, _))) =
            (of_a.batch.get(next_a), of_b.batch.get(next_b))
        else {
            break;
        };
        // Without a branch: the order of the two is random.
        let is_a_behind = a < b;
        a = std::hint::select_unpredictable(is_a_behind, *behind_a, a);
        b = std::hint::select_unpredictable(is_a_behind, b, *behind_b);
        (next_a, next_b) = (
            next_a + usize::from(is_a_behind),
            next_b + usize::from(!is_a_behind),
        );
    }
    // The seeks that follow take the postings of `a` and `b`.
    for (term, next) in [(of_a, next_a), (of_b, next_b)] {
        let at = next.saturating_sub(1).max(term.at);
        meter.work += (at - term.at) as u64;
        term.at = at;
    }
    a.max(b)
}

impl StoredTerm {
    pub(super) const fn new(id: IndexId, term: Vec<u8>) -> Self {
        Self {
            id,
            term,
            scan: None,
            has_ended: false,
            bytes: Vec::new(),
            batch: Vec::new(),
            at: 0,
        }
    }

    /// Takes the first position at or behind `target`, if there is one.
    #[inline]
    pub(super) fn seek(
        &mut self,
        target: &[u8],
        segment: &Segment,
        reader: &Reader,
        meter: &mut Meter,
    ) -> Result<Option<&[u8]>, StorageError> {
        let (wanted, mut steps) = (token_of(target), 0_usize);
        loop {
            while let Some((token, range)) = self.batch.get(self.at).cloned() {
                (self.at, steps, meter.work) = (self.at + 1, steps + 1, meter.work + 1);
                if token > wanted
                    || token == wanted && self.bytes.get(range.clone()) >= Some(target)
                {
                    return Ok(self.bytes.get(range));
                }
            }
            if self.has_ended {
                return Ok(None);
            }
            if self.scan.is_none() || steps >= BATCH.0 {
                (steps, meter.work) = (0, meter.work + SEEK_WORK);
                self.open(target, segment, reader)?;
            }
            self.read_batch()?;
        }
    }

    fn open(
        &mut self,
        target: &[u8],
        segment: &Segment,
        reader: &Reader,
    ) -> Result<(), StorageError> {
        // The postings of the last row may sort behind the target by their paths.
        let last = self
            .batch
            .last()
            .and_then(|(_, range)| self.bytes.get(range.clone()));
        let behind = match last {
            Some(last) => prefix_end(
                RowKey::of_position(last)
                    .and(Some(last))
                    .ok_or_else(damaged_posting)?,
            ),
            None => Vec::new(),
        };
        let start = self.id.key(&[&self.term, target.max(&behind)]);
        let end = match &segment.end {
            Some(end) => self.id.key(&[&self.term, end]),
            None => prefix_end(&self.id.key(&[&self.term])),
        };
        self.scan = Some(reader.scan(start, end, Direction::Forward)?);
        Ok(())
    }

    fn read_batch(&mut self) -> Result<(), StorageError> {
        let Self {
            scan: Some(scan),
            bytes,
            batch,
            ..
        } = self
        else {
            unreachable!("a seek opens the scan first")
        };
        bytes.clear();
        batch.clear();
        let mut is_damaged = false;
        let has_more = scan.visit(|key, value| {
            let Some(StoredPosting { position, .. }) = StoredPosting::parse(key, value) else {
                is_damaged = true;
                return ControlFlow::Break(());
            };
            batch.push((
                token_of(position),
                bytes.len()..bytes.len() + position.len(),
            ));
            bytes.extend_from_slice(position);
            if batch.len() < BATCH.0 && bytes.len() < BATCH.1 {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            }
        })?;
        (self.at, self.has_ended) = (0, !has_more);
        if is_damaged {
            Err(damaged_posting())
        } else {
            Ok(())
        }
    }
}
