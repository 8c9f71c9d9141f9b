//! From the rows of an answer to the cells of a result: columns, and what is computed of them.
//!
//! The cells that a result needs are looked up in one walk over a row, into a slot each; then every selector reads its
//! slot.
//! Nothing is allocated for a row that shows columns but what a collection or a decoded clustering value needs, in
//! buffers that are kept.

mod groups;
mod plain;
mod row;

pub(super) use groups::GroupLimits;
pub use groups::Groups;
pub use plain::PlainRows;

use cql_mutation::{ReadResult, ResultRow};
use cql_schema::Table;
use cql_types::{Seconds, WriteTime};

use crate::bind::row_sink::RowSink;
use crate::error::PlanError;
use crate::expr::{BindContext, BindValues, KeyLimits, OwnedValues};
use crate::plan::Projection;
use row::{RowCells, View};

/// The inputs for computing result cells, other than the rows: the node's clock and randomness, and the values that the
/// client bound in the selection.
#[derive(Debug, Clone)]
pub struct RowContext {
    ctx: BindContext,
    values: OwnedValues,
}

impl RowContext {
    /// Goes on behind a part of a page with so many rows, so that `uuid()` does not repeat itself in the next part.
    pub fn advance(&mut self, rows: u64) {
        self.ctx.unique = self.ctx.unique.wrapping_add(rows);
    }
}

impl Projection {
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
        let ctx = RowContext {
            ctx: BindContext {
                timestamp: WriteTime(0),
                node_time: 0,
                now,
                unique: 0,
                statement: 0,
                key_limits: KeyLimits::DEFAULT,
            },
            values: OwnedValues::default(),
        };
        let mut cells = RowCells::new(self);
        let mut view = View::new(self, table, &ctx, &mut cells);
        for row in rows {
            view.enter(row);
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

    /// Writes the result rows of an answer; not for an aggregate, whose rows [`Groups`] takes.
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
        let mut rows = result.iter();
        let mut other = rows.next();
        if let Some(mut plain) = PlainRows::of(self, table, ctx.ctx.now) {
            // A partition that stands alone has neither clustering nor row.
            while let Some(ResultRow {
                partition,
                clustering: Some(clustering),
                row: Some(row),
            }) = other
            {
                plain.write(partition.key, clustering, row, sink);
                other = rows.next();
            }
        }
        let Some(other) = other else { return Ok(()) };
        let mut cells = RowCells::new(self);
        let mut view = View::new(self, table, ctx, &mut cells);
        for row in std::iter::once(other).chain(rows) {
            view.enter(&row);
            sink.begin_row();
            for item in &self.items {
                view.emit(&item.term, |value| {
                    sink.cell(value);
                    Ok(())
                })?;
            }
        }
        Ok(())
    }
}
