//! What the cells of a result depend on beside their rows.

use cql_types::{Seconds, WriteTime};

use crate::expr::{BindContext, KeyLimits, OwnedValues};

/// The inputs for computing result cells, other than the rows: the node's clock and randomness, and the values that the
/// client bound in the selection.
#[derive(Debug, Clone)]
pub struct RowContext {
    pub(super) ctx: BindContext,
    pub(super) values: OwnedValues,
}

impl RowContext {
    /// For a projection without markers, outside of the request that has bound it.
    pub(super) fn at(now: Seconds) -> Self {
        Self {
            ctx: BindContext {
                timestamp: WriteTime(0),
                node_time: now.0.saturating_mul(1_000_000),
                now,
                // It seeds the random numbers of a mask, which must not be the same for good.
                unique: now.0.cast_unsigned(),
                statement: 0,
                key_limits: KeyLimits::DEFAULT,
            },
            values: OwnedValues::default(),
        }
    }

    /// Goes on behind a part of a page with so many rows, so that `uuid()` does not repeat itself in the next part.
    pub fn advance(&mut self, rows: u64) {
        self.ctx.unique = self.ctx.unique.wrapping_add(rows);
    }
}
