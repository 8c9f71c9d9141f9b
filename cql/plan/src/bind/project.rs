//! From the rows of an answer to the cells of a result: columns, and what is computed of them.
//!
//! The cells that a result needs are looked up in one walk over a row, into a slot each; then every selector reads its
//! slot.
//! Nothing is allocated for a row that shows columns but what a collection or a decoded clustering value needs, in
//! buffers that are kept.

mod calls;
mod context;
mod cursor;
mod groups;
mod memos;
mod partial;
mod plain;
mod row;
mod totals;

pub use context::RowContext;
pub use cursor::RowCursor;
pub(super) use groups::GroupLimits;
pub use groups::Groups;
pub use partial::{PartialStates, RangeAggregates};
pub use plain::PlainRows;

use cql_mutation::{ReadResult, ResultRow, RowRef};
use cql_schema::Table;
use cql_types::{Seconds, length_usize};

use crate::bind::row_sink::RowSink;
use crate::error::PlanError;
use crate::expr::{BindContext, BindValues, Meter, OwnedValues, without_pause};
use crate::plan::Projection;
use calls::RowCalls;
use row::{RowCells, View};

/// A row takes as long as so many more bytes.
const ROW_BYTES: usize = 64;

/// A function takes about so many times as long for a byte as a copy does.
const FUNCTION_WEIGHT: usize = 8;

/// The bytes of a row with the static cells of its partition.
fn row_bytes(row: &ResultRow<'_>) -> usize {
    let bytes = |row: Option<RowRef<'_>>| row.map_or(0, |row| row.as_bytes().len());
    let keys = row.partition.key.len() + row.clustering.map_or(0, <[u8]>::len);
    ROW_BYTES + keys + bytes(row.row) + bytes(row.partition.static_row)
}

impl Projection {
    /// The work that a byte of a row takes at most, in bytes that are copied.
    #[inline]
    fn weight(&self) -> usize {
        length_usize(self.repeats).max(self.passes.saturating_mul(FUNCTION_WEIGHT))
    }

    /// Whether a single row may take more work than copying so many bytes.
    #[must_use]
    #[inline]
    pub fn has_row_above(&self, result: &ReadResult, work: usize) -> bool {
        let is_above = |bytes: usize| bytes.saturating_mul(self.weight()) > work;
        is_above(ROW_BYTES + result.byte_count())
            && result.iter().any(|row| is_above(row_bytes(&row)))
    }

    /// Clock, randomness and bound values for the rows of one request.
    pub(crate) fn context<V: BindValues + ?Sized>(
        &self,
        values: &V,
        ctx: &BindContext,
    ) -> RowContext {
        RowContext {
            ctx: *ctx,
            values: if self.has_marker {
                OwnedValues::copy(values)
            } else {
                OwnedValues::default()
            },
        }
    }

    /// Writes some rows of a result that computes nothing.
    pub(crate) fn columns_of(
        &self,
        table: &Table,
        rows: &[ResultRow<'_>],
        now: Seconds,
        sink: &mut dyn RowSink,
    ) {
        let ctx = RowContext::at(now);
        let mut cells = RowCells::new(self);
        let mut view = View::new(self, table, &ctx, &mut cells);
        let (mut calls, mut meter) = (RowCalls::default(), Meter::unpaused());
        for row in rows {
            view.enter(row);
            // The client must learn the outcome of its write, so a mask that fails shows null.
            if self.has_calls() {
                drop(without_pause(calls.run(self, &mut view, &mut meter)));
            }
            sink.begin_row();
            for item in &self.items {
                let emitted = view.emit(&item.term, |value| {
                    sink.cell(value);
                    Ok(())
                });
                // Only a mask can fail, when its user type has grown too large for it.
                if emitted.is_err() {
                    sink.cell(None);
                }
            }
        }
    }

    /// As [`Projection::rows`], with the calls of user-defined functions.
    ///
    /// # Errors
    /// The same, and `FUNCTION_FAILURE`.
    pub async fn rows_with_calls<S: RowSink>(
        &self,
        table: &Table,
        result: &ReadResult,
        ctx: &RowContext,
        sink: &mut S,
        meter: &mut Meter,
    ) -> Result<(), PlanError> {
        let (mut cells, mut calls) = (RowCells::new(self), RowCalls::default());
        let mut view = View::new(self, table, ctx, &mut cells);
        for row in result.iter() {
            view.enter(&row);
            calls.run(self, &mut view, meter).await?;
            sink.begin_row();
            for item in &self.items {
                if meter.is_due() {
                    meter.pause(view.results.byte_count()).await?;
                }
                view.emit(&item.term, |value| {
                    let bytes = size_of::<i32>() + value.map_or(0, <[u8]>::len);
                    meter.count_value(bytes);
                    meter.kept_bytes += bytes;
                    sink.cell(value);
                    Ok(())
                })?;
            }
        }
        meter.report(0);
        Ok(())
    }

    /// Writes the result rows of an answer; not for an aggregate, whose rows [`Groups`] takes, nor if it
    /// [has calls](Self::has_calls).
    ///
    /// # Errors
    /// `INVALID` when a function cannot be evaluated for a row; the rows before it are written.
    pub fn rows<S: RowSink>(
        &self,
        table: &Table,
        result: &ReadResult,
        ctx: &RowContext,
        sink: &mut S,
    ) -> Result<(), PlanError> {
        self.rows_until(table, &mut RowCursor::new(result), ctx, sink, |_| false)
    }

    /// As [`Projection::rows`], but stops before a row for which `should_yield` holds. That is told the work of the row, in
    /// bytes that are copied. Another call with the same cursor goes on there.
    ///
    /// # Errors
    /// The same.
    pub fn rows_until<'r, S: RowSink>(
        &'r self,
        table: &'r Table,
        cursor: &mut RowCursor<'r>,
        ctx: &'r RowContext,
        sink: &mut S,
        mut should_yield: impl FnMut(usize) -> bool,
    ) -> Result<(), PlanError> {
        debug_assert!(!self.has_calls(), "calls need a meter");
        let weight = self.weight();
        if let Some(mut plain) = PlainRows::of(self, table, ctx.ctx.now) {
            // A partition that stands alone has neither clustering nor row.
            while let Some(ResultRow {
                partition,
                clustering: Some(clustering),
                row: Some(row),
            }) = cursor.next
            {
                if should_yield((ROW_BYTES + row.as_bytes().len()).saturating_mul(weight)) {
                    return Ok(());
                }
                plain.write(partition.key, clustering, row, sink);
                cursor.next = cursor.rest.next();
            }
        }
        if cursor.is_done() {
            return Ok(());
        }
        let mut cells = RowCells::new(self);
        let mut view = View::new(self, table, ctx, &mut cells);
        (view.rows, view.memos) = (cursor.computed, std::mem::take(&mut cursor.memos));
        // Constants and bound values are no part of a row, but they count once they are written.
        let mut written = 0;
        while let Some(row) = cursor.next {
            let work = row_bytes(&row).saturating_mul(weight);
            if should_yield(work.max(std::mem::take(&mut written))) {
                break;
            }
            view.enter(&row);
            sink.begin_row();
            for item in &self.items {
                view.emit(&item.term, |value| {
                    written += value.map_or(0, <[u8]>::len);
                    sink.cell(value);
                    Ok(())
                })?;
            }
            cursor.next = cursor.rest.next();
        }
        (cursor.computed, cursor.memos) = (view.rows, view.memos);
        Ok(())
    }
}
