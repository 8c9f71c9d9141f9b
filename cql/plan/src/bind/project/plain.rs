//! The usual result, which shows columns as they are stored. Its rows need no evaluation of terms.

use cql_mutation::{ColumnRef, ResultRow, ResultRows, RowRef};
use cql_schema::Table;
use cql_types::{ClusteringDecoder, Seconds};

use crate::bind::row_sink::RowSink;
use crate::expr::Term;
use crate::plan::{PLAIN_COLUMNS_MAX, Projection, Source};

/// Writes the rows of a plain projection.
pub(super) struct PlainRows<'r> {
    projection: &'r Projection,
    table: &'r Table,
    now: Seconds,
    /// The clustering values of a row, back to back.
    clustering: Vec<u8>,
}

impl<'r> PlainRows<'r> {
    #[inline]
    pub(super) fn of(projection: &'r Projection, table: &'r Table, now: Seconds) -> Option<Self> {
        let splits_key = projection.reads_partition && table.partition_key().len() > 1;
        (projection.is_plain && !splits_key).then(|| Self {
            projection,
            table,
            now,
            clustering: Vec::new(),
        })
    }

    /// Stops at a row with a collection, or with a clustering that its key cannot give back, and returns it.
    #[inline]
    pub(super) fn write<'a>(
        &mut self,
        rows: &mut ResultRows<'a>,
        sink: &mut impl RowSink,
    ) -> Option<ResultRow<'a>> {
        let mut values = [None; PLAIN_COLUMNS_MAX];
        let values = values
            .get_mut(..self.projection.slots.len())
            .unwrap_or_default();
        // Where each clustering value begins, and the last one ends.
        let mut bounds = [0; PLAIN_COLUMNS_MAX + 1];
        for row in rows {
            let (Some(key), Some(cells)) = (row.clustering, row.row) else {
                return Some(row);
            };
            if !(self.find_values(cells, values) && self.decode_clustering(key, &mut bounds)) {
                return Some(row);
            }
            sink.begin_row();
            for item in &self.projection.items {
                sink.cell(match item.term {
                    Term::Column(Source::Cell(slot)) => values.get(slot).copied().flatten(),
                    Term::Column(Source::Clustering(index)) => match bounds.get(index..) {
                        Some([start, end, ..]) => self.clustering.get(*start..*end),
                        _ => None,
                    },
                    Term::Column(Source::Partition(_)) => Some(row.partition.key),
                    _ => unreachable!("a plain projection computes something"),
                });
            }
        }
        None
    }

    #[inline(always)]
    fn find_values<'a>(&self, row: RowRef<'a>, values: &mut [Option<&'a [u8]>]) -> bool {
        values.fill(None);
        let is_usual = row.plain_values(|number, value| {
            let slot = self.projection.slot_of.get(usize::from(number.0));
            if let Some(slot) = slot.and_then(|slot| values.get_mut(usize::from(*slot))) {
                *slot = Some(value);
            }
        });
        is_usual || self.find_values_by_cell(row, values)
    }

    #[inline(never)]
    fn find_values_by_cell<'a>(&self, row: RowRef<'a>, values: &mut [Option<&'a [u8]>]) -> bool {
        for (number, column) in row.cells() {
            let slot = self.projection.slot_of.get(usize::from(number.0));
            match (
                slot.and_then(|slot| values.get_mut(usize::from(*slot))),
                column,
            ) {
                (Some(value), ColumnRef::Simple(cell)) => *value = cell.live_value(self.now),
                (Some(_), ColumnRef::Complex(_)) => return false,
                (None, _) => {}
            }
        }
        !self.projection.reads_clustering || row.written_clustering().is_none()
    }

    #[inline(always)]
    fn decode_clustering(
        &mut self,
        key: &[u8],
        bounds: &mut [usize; PLAIN_COLUMNS_MAX + 1],
    ) -> bool {
        if !self.projection.reads_clustering {
            return true;
        }
        let types = self.table.clustering_types();
        let mut decoder = ClusteringDecoder::new(types, key);
        self.clustering.clear();
        bounds.iter_mut().skip(1).take(types.len()).all(|end| {
            let is_decoded = matches!(decoder.next_into(&mut self.clustering), Ok(true));
            *end = self.clustering.len();
            is_decoded
        })
    }
}
