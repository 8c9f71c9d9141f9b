//! Which rows a flush may write without reading their stored versions.
//!
//! No merge of operands may outgrow a whole row, since only a flush can divide one into parts. The properties bound what is
//! stored for a key: it is at most the sum of the largest rows of the SSTables around it. That bound is worked out once for a
//! stretch of tokens, as a list of the positions at which it changes.
//!
//! A row of an indexed table is an operand only if it leaves the postings as they are. A view row is never one, but it is put
//! unread if its generation is later than all that is stored around it.

use std::sync::Arc;

use backend::Sstable;
use cql_mutation::{RowRef, view_generation};
use cql_schema::{ColumnId, ColumnNumber};
use cql_types::Space;
use node_env::{InjectedBugs, injected_bug};

use super::write_times::{Span, WriteTimes};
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

/// How a row is written without a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BlindWrite {
    Operand,
    /// Merging it with the stored version would give its own bytes.
    Put,
}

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
    write_times: WriteTimes,
    /// The indexed columns of the stretch's space; `None` if all its rows must be read.
    indexed: Option<Vec<ColumnNumber>>,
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
            write_times: WriteTimes::default(),
            indexed: None,
        }
    }

    /// How a row may be written; `None` if its stored version must be read.
    #[inline]
    pub(crate) fn admits(&mut self, key: &[u8], row: RowRef<'_>) -> Option<BlindWrite> {
        let position = position_of(key);
        if position >= self.stretch_end {
            self.begin_stretch(space_of(key), position);
        }
        while let Some((_, change)) = self.steps.pop_if(|(at, _)| *at <= position) {
            self.stored_bytes_max += change;
        }
        let own_bytes = row.as_bytes().len() as u64;
        if own_bytes > self.row_bytes_max || key.len() >= CUT_KEY_BYTES || self.needs_older(row) {
            return None;
        }
        let RowSummary {
            needs_put, rows, ..
        } = RowSummary::of(row);
        let (write, bytes) = if needs_put {
            self.write_times.advance_to(position);
            let put = self.is_later_generation(row).then_some(BlindWrite::Put)?;
            (put, own_bytes)
        } else {
            let bytes = self.stored_bytes_max.unsigned_abs() + own_bytes;
            (BlindWrite::Operand, bytes)
        };
        let fits = bytes <= self.row_bytes_max
            && (rows.complex_columns == 0 || bytes <= self.collection_bytes_max);
        (fits && rows.min_timestamp <= rows.max_timestamp).then_some(write)
    }

    /// A guess whether a row that closely follows the last one in its space will be read. It ignores sizes, since large
    /// rows are rare.
    pub(crate) fn expects_read(&self, row: RowRef<'_>) -> bool {
        let is_among_view_rows = self.stored_bytes_max >= i64::from(u32::MAX);
        self.needs_older(row)
            || (row.deletion().is_some() && is_among_view_rows)
            || (view_generation(row).is_some() && !self.is_later_generation(row))
    }

    /// Postings follow from the difference of the older and the newer row.
    #[inline]
    fn needs_older(&self, row: RowRef<'_>) -> bool {
        match self.indexed.as_deref() {
            None => true,
            Some([]) => false,
            Some(columns) => {
                row.deletion().is_some() || row.cells().any(|(number, _)| columns.contains(&number))
            }
        }
    }

    /// Whether it is a view row that replaces whatever is stored for its key.
    fn is_later_generation(&self, row: RowRef<'_>) -> bool {
        self.indexed.as_ref().is_some_and(Vec::is_empty)
            && !row.is_head()
            && view_generation(row).is_some_and(|own| own > self.write_times.latest_here())
    }

    fn begin_stretch(&mut self, space: Space, position: u128) {
        self.stretch_end = (position | STRETCH_MASK) + 1;
        self.steps.clear();
        self.stored_bytes_max = 0;
        let (start, end) = (key_at(position), key_at(self.stretch_end));
        let (steps, bugs, mut times) = (&mut self.steps, self.bugs, Vec::new());
        let indexed = indexed_columns(&self.indexes, space);
        let is_known = indexed.is_some()
            && space.primary() >= Space::FIRST_DYNAMIC
            && self.reader.visit_sstables(&start, &end, &mut |_, sstable| {
                add_steps(&sstable, space, bugs, steps);
                times.push(Span::of(&sstable, space));
            });
        self.indexed = indexed.filter(|_| is_known);
        self.write_times = WriteTimes::new(times);
        self.steps.sort_unstable_by(|a, b| b.cmp(a));
    }
}

/// The columns that have attached indexes. `None` if each row of the space may change postings or marks: a key column is
/// indexed, whose postings expire with the whole row, or an index is dropped, outdated or not described yet.
fn indexed_columns(indexes: &Indexes, space: Space) -> Option<Vec<ColumnNumber>> {
    let mut marks = indexes.marks_of(space);
    if !marks.all(|(id, mark)| mark.is_current() && indexes.definition(*id).is_some()) {
        return None;
    }
    let Some(table) = indexes.table(space) else {
        return Some(Vec::new());
    };
    let columns = attached(table).map(|index| match index.column {
        ColumnId::Cell(number) => Some(number),
        ColumnId::PartitionKey(_) | ColumnId::Clustering(_) => None,
    });
    columns.collect()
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
