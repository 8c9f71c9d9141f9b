//! Which rows a flush may write as operands.
//!
//! No merge of operands may outgrow a whole row, since only a flush can divide one into parts. The properties bound what is
//! stored for a key: it is at most the sum of the largest rows of the SSTables around it. That bound is worked out once for a
//! stretch of tokens, as a list of the positions at which it changes.

use std::sync::Arc;

use backend::Sstable;
use cql_mutation::RowRef;
use cql_types::Space;
use node_env::{InjectedBugs, injected_bug};

use crate::engine::properties::format::{Properties, key_at, position_of, space_of};
use crate::index::catalog::{Indexes, attached};
use crate::layout::long_keys::{CUT_KEY_BYTES, Reader};
use crate::memtable::large_row_bytes;
use crate::statistics::large_data::record::LargeThresholds;
use crate::statistics::row_summary::RowSummary;

/// A stretch is a 64th of the tokens of a space, so that a shard hardly looks at the SSTables of others.
const STRETCH_MASK: u128 = (1 << 58) - 1;

/// An element of a collection takes at least so much.
const ELEMENT_BYTES_MIN: u64 = 3;

/// It is good for one job, which must hold the range lock of its keys and ask in their order.
pub(crate) struct OperandRule {
    reader: Reader,
    indexes: Arc<Indexes>,
    bugs: InjectedBugs,
    /// Above these a row must be read: it may need parts, or a record of large data.
    row_bytes_max: u64,
    collection_bytes_max: u64,
    stretch_end: u128,
    /// Where the bound rises or falls in the rest of the stretch, the next position last.
    steps: Vec<(u128, i64)>,
    stored_bytes_max: i64,
}

impl OperandRule {
    pub(crate) fn new(
        reader: Reader,
        indexes: Arc<Indexes>,
        part_bytes: usize,
        thresholds: Option<LargeThresholds>,
        bugs: InjectedBugs,
    ) -> Self {
        let (reported_bytes, elements) = thresholds.map_or((u64::MAX, u64::MAX), |limits| {
            (limits.row_bytes.min(limits.cell_bytes), limits.elements)
        });
        Self {
            reader,
            indexes,
            bugs,
            row_bytes_max: reported_bytes.min(large_row_bytes(part_bytes) as u64),
            collection_bytes_max: elements.saturating_mul(ELEMENT_BYTES_MIN),
            stretch_end: 0,
            steps: Vec::new(),
            stored_bytes_max: 0,
        }
    }

    #[inline]
    pub(crate) fn admits(&mut self, key: &[u8], row: RowRef<'_>) -> bool {
        let position = position_of(key);
        if position >= self.stretch_end {
            self.begin_stretch(space_of(key), position);
        }
        while let Some((_, change)) = self.steps.pop_if(|(at, _)| *at <= position) {
            self.stored_bytes_max += change;
        }
        let bytes = self.stored_bytes_max.unsigned_abs() + row.as_bytes().len() as u64;
        if bytes > self.row_bytes_max || key.len() >= CUT_KEY_BYTES {
            return false;
        }
        let RowSummary {
            needs_put, rows, ..
        } = RowSummary::of(row);
        !needs_put
            && rows.min_timestamp <= rows.max_timestamp
            && (rows.complex_columns == 0 || bytes <= self.collection_bytes_max)
    }

    fn begin_stretch(&mut self, space: Space, position: u128) {
        self.stretch_end = (position | STRETCH_MASK) + 1;
        self.steps.clear();
        // Postings follow from the difference of the older and the newer row.
        let is_indexed = is_indexed(&self.indexes, space);
        let (start, end) = (key_at(position), key_at(self.stretch_end));
        let (steps, bugs) = (&mut self.steps, self.bugs);
        let is_known = !is_indexed
            && space.primary() >= Space::FIRST_DYNAMIC
            && self.reader.visit_sstables(&start, &end, &mut |_, sstable| {
                add_steps(&sstable, space, bugs, steps);
            });
        if !is_known {
            self.steps.clear();
        }
        self.stored_bytes_max = if is_known { 0 } else { i64::MAX };
        self.steps.sort_unstable_by(|a, b| b.cmp(a));
    }
}

/// Whether the rows of a space have postings, or are about to get them.
pub(crate) fn is_indexed(indexes: &Indexes, space: Space) -> bool {
    let table = indexes.table(space);
    indexes.has_postings(space) || table.is_some_and(|table| attached(table).next().is_some())
}

fn add_steps(
    sstable: &Sstable<'_>,
    space: Space,
    bugs: InjectedBugs,
    steps: &mut Vec<(u128, i64)>,
) {
    let (first, last) = (
        position_of(sstable.first_key),
        position_of(sstable.last_key),
    );
    let mut add = |first: u128, last: u128, bytes: u32| {
        if first <= last && bytes > 0 {
            steps.extend([(first, i64::from(bytes)), (last + 1, -i64::from(bytes))]);
        }
    };
    let Some(properties) = Properties::parse(sstable.properties) else {
        return add(first, last, u32::MAX);
    };
    for record in properties.spaces(space..=space) {
        add(first, last, record.largest_row);
    }
    if !injected_bug!(bugs, OperandOnLargeRow) {
        for large in properties.large() {
            add(
                large.first.max(first),
                large.last.min(last),
                large.largest_row,
            );
        }
    }
}
