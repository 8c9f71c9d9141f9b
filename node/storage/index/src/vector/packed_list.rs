//! The members of a list in memory.

use std::ops::Range;
use std::sync::Arc;

use cql_mutation::Posting;
use cql_types::{Seconds, Token, decode_token, length_u32};
use cql_vector::Codes;
use node_layout::error::StorageError;
use node_layout::long_keys::Reader;
use node_layout::space::SpaceRange;

use super::layout::visit_members;
use super::row_set::{RowSet, clustering_hash};
use crate::layout::{IndexId, RowKey};

/// A member is left out so long after it has expired, since reads bring their own time.
const EXPIRY_MARGIN_S: i64 = 300;

/// The rows of some vectors.
#[derive(Debug, Default)]
pub(super) struct Positions {
    tokens: Vec<Token>,
    /// For each the [`clustering_hash`], and where its position ends.
    rows: Vec<(u32, u32)>,
    bytes: Vec<u8>,
}

impl Positions {
    /// `None` if it is no position.
    pub(super) fn push(&mut self, position: &[u8]) -> Option<()> {
        let row = RowKey::of_position(position)?;
        self.tokens.push(decode_token(*position.first_chunk()?));
        self.bytes.extend_from_slice(position);
        self.rows.push((
            clustering_hash(row.clustering),
            length_u32(self.bytes.len()),
        ));
        Some(())
    }

    pub(super) const fn len(&self) -> usize {
        self.tokens.len()
    }

    pub(super) const fn heap_bytes(&self) -> usize {
        (self.tokens.capacity() + self.rows.capacity()) * size_of::<u64>() + self.bytes.capacity()
    }

    pub(super) fn get(&self, at: usize) -> &[u8] {
        let end = |at: usize| self.rows.get(at).map_or(0, |(_, end)| *end as usize);
        let start = at.checked_sub(1).map_or(0, end);
        self.bytes.get(start..end(at)).unwrap_or_default()
    }

    #[inline]
    pub(super) fn is_in_ranges(&self, at: usize, ranges: &[SpaceRange]) -> bool {
        self.tokens.get(at).is_some_and(|token| {
            let range = ranges.get(ranges.partition_point(|range| range.last < *token));
            range.is_some_and(|range| range.first <= *token)
        })
    }

    #[inline]
    pub(super) fn is_in_sets(&self, at: usize, sets: &[Arc<RowSet>]) -> bool {
        let row = self.tokens.get(at).zip(self.rows.get(at));
        row.is_some_and(|(token, (clustering, _))| {
            sets.iter().all(|set| set.contains(*token, *clustering))
        })
    }

    /// The stretches that lie in ascending ranges, if the positions ascend.
    pub(super) fn in_ranges<'a>(
        &'a self,
        ranges: &'a [SpaceRange],
    ) -> impl Iterator<Item = Range<usize>> {
        let mut start = 0;
        ranges.iter().map(move |range| {
            let rest = self.tokens.get(start..).unwrap_or_default();
            // A bisection misses the processor's cache at most steps, so it is left out if the range has all tokens.
            let has_all = rest.first().is_some_and(|first| range.first <= *first)
                && rest.last().is_some_and(|last| *last <= range.last);
            let found = if has_all {
                start..self.tokens.len()
            } else {
                start + rest.partition_point(|token| *token < range.first)
                    ..start + rest.partition_point(|token| *token <= range.last)
            };
            start = found.end;
            found
        })
    }
}

/// One version of a list, in the order of the table.
#[derive(Debug)]
pub(super) struct PackedList {
    pub(super) codes: Codes,
    pub(super) positions: Positions,
    /// From then on it should be read again, without the members that have expired.
    pub(super) outdated_at: Seconds,
}

impl PackedList {
    pub(super) fn read(
        reader: &Reader,
        (id, list): (IndexId, u64),
        dimension: usize,
        now: Seconds,
    ) -> Result<Self, StorageError> {
        let (mut codes, mut positions) = (Codes::new(dimension), Positions::default());
        let mut first_expiry = Posting::NEVER;
        visit_members(reader, id, list, |stored, code| {
            let expires_at = stored.posting.expires_at;
            if expires_at.0.saturating_add(EXPIRY_MARGIN_S) > now.0 {
                first_expiry = first_expiry.min(expires_at);
                codes.push(code).then_some(())?;
                positions.push(stored.position)?;
            }
            Some(())
        })?;
        codes.shrink_to_fit();
        positions.tokens.shrink_to_fit();
        positions.rows.shrink_to_fit();
        positions.bytes.shrink_to_fit();
        Ok(Self {
            codes,
            positions,
            outdated_at: Seconds(first_expiry.0.saturating_add(2 * EXPIRY_MARGIN_S)),
        })
    }

    pub(super) const fn bytes(&self) -> usize {
        size_of::<Self>() + self.codes.heap_bytes() + self.positions.heap_bytes()
    }
}
