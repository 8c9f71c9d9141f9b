//! Rows of several partitions in one order, as ORDER BY asks for it when the partitions are chosen by IN.

use std::collections::BTreeMap;
use std::ops::Range;

use cql_schema::Table;
use cql_types::{
    BoundKind, bound_bytes, decode_clustering, encode_clustering_prefix, length_usize,
};

use super::items::Items;
use super::{Order, ReadResult, ResultRow, ResultRows};

/// How the rows of several partitions are ordered and limited together.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CrossPartitionOrder {
    /// By how many clustering columns, from the first on.
    pub columns: usize,
    /// The clustering order or its reverse.
    pub order: Order,
    /// LIMIT, which counts from the first row of this order.
    pub limit: Option<u64>,
}

impl ReadResult {
    /// The rows of a whole answer in that order. Equal ones stay as they are.
    #[must_use]
    pub fn sort_across_partitions(&self, table: &Table, across: CrossPartitionOrder) -> Self {
        let mut rows: Vec<(Vec<u8>, ResultRow<'_>)> = self
            .iter()
            .map(|row| (row.prefix_range(table, across.columns).start, row))
            .collect();
        rows.sort_by(|(a, _), (b, _)| match across.order {
            Order::Forward => a.cmp(b),
            Order::Reverse => b.cmp(a),
        });
        if let Some(limit) = across.limit.map(length_usize) {
            rows.truncate(limit);
        }
        let mut items = Items::default();
        rows.iter().for_each(|(_, row)| items.push(row));
        Self {
            stats: self.stats,
            ..items.finish()
        }
    }
}

/// Merges answers that are in one order each into parts that are in it together.
#[derive(Debug)]
pub struct CrossPartitionMerge<'a> {
    table: &'a Table,
    across: CrossPartitionOrder,
    responses: Vec<ResultRows<'a>>,
    /// The next row of each answer, by its key and the rank of the answer.
    next: BTreeMap<(Vec<u8>, usize), ResultRow<'a>>,
    left: u64,
}

impl<'a> CrossPartitionMerge<'a> {
    /// Begins with what [`ReadResult::sort_across_partitions`] made of the parts of one answer.
    #[must_use]
    pub fn new(responses: &'a [ReadResult], table: &'a Table, across: CrossPartitionOrder) -> Self {
        let mut parts = Self {
            table,
            across,
            responses: responses.iter().map(ReadResult::iter).collect(),
            next: BTreeMap::new(),
            left: across.limit.unwrap_or(u64::MAX),
        };
        (0..responses.len()).for_each(|response| parts.advance(response));
        parts
    }

    /// The next part, which ends behind the row with which it has `bytes`; `None` behind the last row.
    pub fn next_part(&mut self, bytes: usize) -> Option<ReadResult> {
        let mut items = Items::default();
        while self.left > 0 && items.bytes.len() < bytes {
            let next = match self.across.order {
                Order::Forward => self.next.pop_first(),
                Order::Reverse => self.next.pop_last(),
            };
            let Some(((_, rank), row)) = next else { break };
            items.push(&row);
            self.left -= 1;
            self.advance(self.tie_rank(rank));
        }
        (items.rows > 0).then(|| items.finish())
    }

    fn advance(&mut self, response: usize) {
        if let Some(row) = self.responses.get_mut(response).and_then(Iterator::next) {
            let key = row.prefix_range(self.table, self.across.columns).start;
            self.next.insert((key, self.tie_rank(response)), row);
        }
    }

    /// From the number of an answer to its rank among equals, or back: the first answer comes first in either order.
    fn tie_rank(&self, number: usize) -> usize {
        match self.across.order {
            Order::Forward => number,
            Order::Reverse => usize::MAX - number,
        }
    }
}

impl ResultRow<'_> {
    /// The positions around all rows with the same first clustering columns; their starts compare as the columns do.
    /// The encoded columns alone would not do: those of `0x` are the beginning of those of `0x00`.
    ///
    /// # Panics
    /// What was decoded cannot be encoded again: a defect.
    #[must_use]
    pub fn prefix_range(&self, table: &Table, columns: usize) -> Range<Vec<u8>> {
        let types = table.clustering_types();
        let mut key = Vec::new();
        let Some(encoded) = self.clustering else {
            return Range::default();
        };
        // It came from a disk: a damaged one sorts as if it was empty, and costs nobody but its row.
        let values = decode_clustering(types, encoded).unwrap_or_default();
        let first: Vec<&[u8]> = values.iter().take(columns).map(Vec::as_slice).collect();
        let encoded = encode_clustering_prefix(types, &first, &mut key);
        assert!(
            encoded.is_ok(),
            "a stored clustering key cannot be encoded: {encoded:?}"
        );
        bound_bytes(&key, BoundKind::StartInclusive)..bound_bytes(&key, BoundKind::EndInclusive)
    }
}
