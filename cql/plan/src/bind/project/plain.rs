//! The usual result, which shows columns as they are stored. Its rows need no evaluation of terms.

use cql_mutation::{Cells, ColumnRef, PlainRow, RowRef, assemble_collection};
use cql_schema::{ColumnNumber, Table};
use cql_types::{ClusteringDecoder, NumberClustering, Seconds, TupleIter, key_component};

use crate::bind::row_sink::RowSink;
use crate::plan::{PLAIN_CLUSTERING_MAX, PlainItem, Projection};

/// Writes the rows of a projection that only shows key columns and regular columns.
#[derive(Debug)]
pub struct PlainRows<'r> {
    projection: &'r Projection,
    items: &'r [PlainItem],
    table: &'r Table,
    now: Seconds,
    has_composite_key: bool,
    /// How to decode a clustering that is shown and is one number.
    number: Option<NumberClustering>,
    /// Any other clustering: its values back to back, where each ends, and how many they are.
    clustering: Vec<u8>,
    ends: [usize; PLAIN_CLUSTERING_MAX],
    decoded: usize,
    /// The value of a collection.
    assembled: Vec<u8>,
}

impl<'r> PlainRows<'r> {
    /// Returns `None` if the projection computes something, or shows a static column.
    #[must_use]
    #[inline]
    pub fn of(projection: &'r Projection, table: &'r Table, now: Seconds) -> Option<Self> {
        let items = projection.plain_items.as_deref()?;
        let number = NumberClustering::of(table.clustering_types());
        Some(Self {
            projection,
            items,
            table,
            now,
            has_composite_key: table.partition_key().len() > 1,
            number: number.filter(|_| projection.reads_clustering),
            clustering: Vec::new(),
            ends: [0; PLAIN_CLUSTERING_MAX],
            decoded: 0,
            assembled: Vec::new(),
        })
    }

    /// Writes a plain row, given the keys of its partition and of its clustering.
    #[inline(always)]
    pub fn write_plain(
        &mut self,
        partition: &[u8],
        clustering: &[u8],
        row: PlainRow<'_>,
        sink: &mut impl RowSink,
    ) {
        let number = self.number.and_then(|number| number.decode(clustering));
        if number.is_none() && self.projection.reads_clustering {
            self.decode_clustering(clustering, None);
        }
        let mut values = row.values();
        sink.begin_row();
        for item in self.items {
            match (*item, number) {
                (PlainItem::Cell { column, .. }, _) => sink.cell(values.find(column)),
                (PlainItem::Clustering(_), Some(number)) => sink.cell(Some(&number.to_be_bytes())),
                (PlainItem::Clustering(index), None) => sink.cell(self.clustering_value(index)),
                (PlainItem::Partition(index), _) => sink.cell(self.key_value(partition, index)),
            }
        }
    }

    /// As [`PlainRows::write_plain`], for any row of a result.
    #[inline]
    pub fn write(
        &mut self,
        partition: &[u8],
        clustering: &[u8],
        row: RowRef<'_>,
        sink: &mut impl RowSink,
    ) {
        match PlainRow::of(row, self.now) {
            Some(plain) => self.write_plain(partition, clustering, plain, sink),
            None => self.write_by_cell(partition, clustering, row, sink),
        }
    }

    #[inline(never)]
    fn write_by_cell(
        &mut self,
        partition: &[u8],
        clustering: &[u8],
        row: RowRef<'_>,
        sink: &mut impl RowSink,
    ) {
        if self.projection.reads_clustering {
            let written = row.written_clustering().map(|written| written.bytes);
            self.decode_clustering(clustering, written);
        }
        let mut columns = Columns::of(row);
        sink.begin_row();
        for item in self.items {
            sink.cell(match *item {
                PlainItem::Cell { column, slot } => match columns.find(column) {
                    Some(ColumnRef::Simple(cell)) => cell.live_value(self.now),
                    Some(ColumnRef::Complex(complex)) => {
                        let (slot, out) = (self.projection.slots.get(slot), &mut self.assembled);
                        out.clear();
                        let now = self.now;
                        let has_value = slot
                            .is_some_and(|slot| assemble_collection(&slot.ty, &complex, now, out));
                        has_value.then_some(self.assembled.as_slice())
                    }
                    None => None,
                },
                PlainItem::Clustering(index) => self.clustering_value(index),
                PlainItem::Partition(index) => self.key_value(partition, index),
            });
        }
    }

    /// `written` is the clustering as the client wrote it, if its key cannot give it back.
    #[inline(never)]
    fn decode_clustering(&mut self, key: &[u8], written: Option<&[u8]>) {
        self.clustering.clear();
        self.decoded = 0;
        if let Some(written) = written {
            for (end, value) in self.ends.iter_mut().zip(TupleIter::trusted(written)) {
                self.clustering.extend_from_slice(value.unwrap_or_default());
                (*end, self.decoded) = (self.clustering.len(), self.decoded + 1);
            }
            return;
        }
        let types = self.table.clustering_types();
        let mut decoder = ClusteringDecoder::new(types, key);
        for end in self.ends.iter_mut().take(types.len()) {
            if !matches!(decoder.next_into(&mut self.clustering), Ok(true)) {
                return;
            }
            (*end, self.decoded) = (self.clustering.len(), self.decoded + 1);
        }
    }

    #[inline]
    fn clustering_value(&self, index: usize) -> Option<&[u8]> {
        let ends = self.ends.get(..self.decoded)?;
        let start = match index.checked_sub(1) {
            None => 0,
            Some(before) => *ends.get(before)?,
        };
        self.clustering.get(start..*ends.get(index)?)
    }

    #[inline]
    fn key_value<'k>(&self, partition: &'k [u8], index: usize) -> Option<&'k [u8]> {
        if self.has_composite_key {
            key_component(partition, index)
        } else {
            Some(partition)
        }
    }
}

/// Finds the columns of any row. Ascending numbers cost one walk in all.
struct Columns<'a> {
    row: RowRef<'a>,
    rest: Cells<'a>,
    /// The first column whose number is not below `sought`.
    next: Option<(ColumnNumber, ColumnRef<'a>)>,
    sought: ColumnNumber,
}

impl<'a> Columns<'a> {
    #[inline]
    fn of(row: RowRef<'a>) -> Self {
        let mut rest = row.cells();
        Self {
            row,
            next: rest.next(),
            rest,
            sought: ColumnNumber(0),
        }
    }

    #[inline]
    fn find(&mut self, number: ColumnNumber) -> Option<ColumnRef<'a>> {
        if number < self.sought {
            *self = Self::of(self.row);
        }
        self.sought = number;
        while self.next.is_some_and(|(found, _)| found < number) {
            self.next = self.rest.next();
        }
        let (found, column) = self.next?;
        (found == number).then_some(column)
    }
}
