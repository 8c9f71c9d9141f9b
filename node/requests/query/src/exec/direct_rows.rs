//! Writes the rows of a direct read into a connection's output buffer, as storage finds them.
//!
//! The paging state and the warnings precede the rows in a frame, but are known only after them. So
//! the rows are written first, and the head of the frame is then moved in front of them.

use bytes::BytesMut;
use cql_mutation::{LiveRowSink, PlainRow, RowRef};
use cql_plan::{PlainRows, RowSink};
use cql_protocol::put_cell;
use cql_types::PartitionKey;

/// The rows of one partition at the end of an output buffer, without a frame.
pub(super) struct DirectRows<'r> {
    projection: PlainRows<'r>,
    partition: &'r [u8],
    out: &'r mut BytesMut,
    start: usize,
}

impl<'r> DirectRows<'r> {
    #[inline]
    pub(super) fn new(
        projection: PlainRows<'r>,
        partition: &'r PartitionKey,
        out: &'r mut BytesMut,
    ) -> Self {
        Self {
            projection,
            partition: partition.as_bytes(),
            start: out.len(),
            out,
        }
    }
}

impl LiveRowSink for DirectRows<'_> {
    fn write_plain(&mut self, clustering: &[u8], row: PlainRow<'_>) -> usize {
        let cells = &mut BareCells(self.out);
        self.projection
            .write_plain(self.partition, clustering, row, cells);
        self.out.len() - self.start
    }

    fn write(&mut self, clustering: &[u8], row: RowRef<'_>) -> usize {
        let cells = &mut BareCells(self.out);
        self.projection
            .write(self.partition, clustering, row, cells);
        self.out.len() - self.start
    }
}

/// Appends cells. The direct read counts the rows, and bounds their bytes.
struct BareCells<'o>(&'o mut BytesMut);

impl RowSink for BareCells<'_> {
    #[inline(always)]
    fn begin_row(&mut self) {}

    #[inline(always)]
    fn cell(&mut self, value: Option<&[u8]>) {
        put_cell(self.0, value);
    }
}
