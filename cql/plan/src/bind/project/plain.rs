//! The usual result, which shows columns as they are stored. Its rows need no evaluation of terms.

use cql_mutation::{ColumnRef, ResultRow};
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

    /// Writes nothing and returns `false` for a row with a collection, or with a clustering that its key cannot give back.
    #[inline]
    pub(super) fn write(&mut self, row: &ResultRow<'_>, sink: &mut impl RowSink) -> bool {
        let (Some(key), Some(cells)) = (row.clustering, row.row) else {
            return false;
        };
        let mut values = [None; PLAIN_COLUMNS_MAX];
        for (number, column) in cells.cells() {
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
        // Where each clustering value begins, and the last one ends.
        let mut bounds = [0; PLAIN_COLUMNS_MAX + 1];
        if self.projection.reads_clustering {
            if cells.written_clustering().is_some() {
                return false;
            }
            let types = self.table.clustering_types();
            let mut decoder = ClusteringDecoder::new(types, key);
            self.clustering.clear();
            for end in bounds.iter_mut().skip(1).take(types.len()) {
                if decoder.next_into(&mut self.clustering) != Ok(true) {
                    return false;
                }
                *end = self.clustering.len();
            }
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
        true
    }
}
