//! Folds the totals of writers that have ended into one element, so that a counter does not grow with every restart.

use cql_types::{Seconds, WriteTime};

use super::stored_totals;
use crate::row::{CellRef, RowBuf, RowBuilder, RowRef};

/// The path of the element that has the sum of all folded totals.
const FOLDED: [u8; 12] = [0; 12];

/// Which totals a repair folds. Folds must not overlap in time, and each must see the merged row of all replicas: the sum of
/// a later one replaces that of an earlier one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CounterFold {
    /// The first 8 bytes of the writer ids that can still write.
    pub running: Vec<u64>,
    /// Later totals stay: a deletion between two of them may be in flight.
    pub before: Seconds,
    /// The time of the tombstones. It is above that of any total that an ended writer has left in a hint.
    pub now: WriteTime,
}

impl CounterFold {
    /// The change to a row; `None` if no counter of it would get shorter.
    #[must_use]
    pub fn of_row(&self, row: RowRef<'_>) -> Option<RowBuf> {
        let (mut change, now) = (RowBuilder::new(), self.now.seconds());
        for (number, _) in row.cells() {
            let ended = || {
                stored_totals(Some(row), number, now).filter(|(id, _, written)| {
                    *id == FOLDED || written.seconds() < self.before && !self.is_running(id)
                })
            };
            if ended().nth(1).is_none() {
                continue;
            }
            let sum = ended()
                .map(|(_, total, _)| total)
                .fold(0, i64::wrapping_add);
            let times =
                ended().map(|(id, _, written)| written.0.saturating_add((id == FOLDED).into()));
            change.element(
                number,
                &FOLDED,
                CellRef::live(WriteTime(times.max()?), &sum.to_be_bytes()),
            );
            for (id, _, written) in ended().filter(|(id, ..)| *id != FOLDED) {
                change.element(number, id, CellRef::tombstone(written.max(self.now), now));
            }
        }
        change.last_column().map(|_| change.finish())
    }

    fn is_running(&self, id: &[u8]) -> bool {
        self.running
            .iter()
            .any(|process| id.starts_with(&process.to_be_bytes()))
    }
}
