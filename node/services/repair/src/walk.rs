//! The order in which a session compares the chunks of one range.
//!
//! A full repair compares one chunk of rows after the other. An incremental one compares a chunk of
//! changes, then the whole rows of those that differ, and then goes on to the next changes.

use std::collections::{BTreeSet, VecDeque};

use crate::compare::{ChunkOutcome, Comparison};
use crate::error::RepairError;
use crate::message::{Cursor, Read, Selection};

/// About the most bytes of keys in one request.
const BATCH_BYTES: usize = 256 << 10;
/// About the most bytes of keys that are remembered as compared.
const COMPARED_BYTES_MAX: usize = 4 << 20;

pub(crate) struct Walk {
    /// All reads differ from this one only in their cursors and selections.
    first: Read,
    /// Where the next chunk of its selection begins.
    next: Option<Cursor>,
    rows: ChangedRows,
}

impl Walk {
    pub(crate) fn new(first: Read) -> Self {
        Self {
            next: Some(first.from.clone()),
            first,
            rows: ChangedRows::default(),
        }
    }

    /// Compares one chunk. Returns `None` when the range is done.
    pub(crate) async fn step(
        &mut self,
        comparison: &Comparison<'_>,
    ) -> Result<Option<ChunkOutcome>, RepairError> {
        if let Some((from, rows)) = self.rows.next_read() {
            let read = Read {
                from,
                selection: Selection::Rows(rows),
                ..self.first.clone()
            };
            let outcome = comparison.repair_chunk(read).await?;
            self.rows.advance(outcome.next.clone());
            return Ok(Some(outcome));
        }
        let Some(from) = self.next.clone() else {
            return Ok(None);
        };
        let read = Read {
            from,
            ..self.first.clone()
        };
        let outcome = if read.selection == Selection::Changes {
            let (outcome, rows) = comparison.find_changed_rows(read).await?;
            self.rows.add(rows);
            outcome
        } else {
            comparison.repair_chunk(read).await?
        };
        // The comparison rejects a response that would break this.
        assert!(
            outcome.next.is_none() || outcome.next > self.next,
            "the cursor of a repair does not advance in {:?}",
            self.first.tokens
        );
        self.next.clone_from(&outcome.next);
        Ok(Some(outcome))
    }
}

/// The rows whose changes differ. A cursor before a token stands for all its rows.
#[derive(Default)]
struct ChangedRows {
    /// They ascend, and none includes another.
    waiting: VecDeque<Cursor>,
    /// The rest of those that are being compared, and how far they are.
    batch: Option<(Cursor, Vec<Cursor>)>,
    /// Those of the last token. The parts of a large row can fill many chunks of changes, and it is
    /// compared only for the first.
    compared: BTreeSet<Cursor>,
}

impl ChangedRows {
    fn add(&mut self, rows: BTreeSet<Cursor>) {
        let Some(last_token) = rows.last().map(Cursor::token) else {
            return;
        };
        for row in rows {
            let is_included = self.compared.contains(&Cursor::before(row.token()));
            if !is_included && self.compared.insert(row.clone()) {
                self.waiting.push_back(row);
            }
        }
        self.compared.retain(|row| row.token() == last_token);
        if self.compared.iter().map(Cursor::byte_count).sum::<usize>() > COMPARED_BYTES_MAX {
            self.compared.clear();
        }
    }

    /// The cursor and the rows of the next read, if any are left.
    fn next_read(&mut self) -> Option<(Cursor, Vec<Cursor>)> {
        if self.batch.is_none() {
            let (from, mut rows, mut bytes) = (self.waiting.front()?.clone(), Vec::new(), 0);
            while bytes < BATCH_BYTES
                && let Some(row) = self.waiting.pop_front()
            {
                bytes += row.byte_count();
                rows.push(row);
            }
            self.batch = Some((from, rows));
        }
        self.batch.clone()
    }

    /// Notes where that read has ended.
    fn advance(&mut self, next: Option<Cursor>) {
        self.batch = self.batch.take().zip(next).map(|((_, mut rows), next)| {
            // The last row before the cursor may reach beyond it.
            let begun = rows.partition_point(|row| *row <= next);
            rows.drain(..begun.saturating_sub(1));
            (next, rows)
        });
    }
}

#[cfg(test)]
mod tests {
    use cql_types::Token;
    use node_storage::ExportCursor;

    use super::*;

    fn row(token: i64, key: &[u8]) -> Cursor {
        Cursor::from(ExportCursor {
            token: Token(token),
            key: key.to_vec(),
            cell: Vec::new(),
        })
    }

    #[test]
    fn a_row_is_compared_once_and_to_its_end() {
        let mut rows = ChangedRows::default();
        rows.add([row(1, b"a"), row(2, b""), row(2, b"b"), row(3, b"c")].into());
        let batch = vec![row(1, b"a"), row(2, b""), row(3, b"c")];
        assert_eq!(rows.next_read(), Some((row(1, b"a"), batch.clone())));
        rows.advance(Some(row(2, b"x")));
        assert_eq!(rows.next_read(), Some((row(2, b"x"), batch[1..].to_vec())));
        rows.advance(None);
        rows.add([row(3, b"c")].into());
        assert_eq!(rows.next_read(), None);
    }

    /// The read of a batch can end at the next space, far behind the rows of the following batch.
    #[test]
    fn a_batch_skips_no_row_of_the_next() {
        let mut rows = ChangedRows::default();
        rows.add([row(1, &vec![7; BATCH_BYTES]), row(2, b"b")].into());
        assert_eq!(rows.next_read().unwrap().1.len(), 1);
        rows.advance(Some(Cursor::before(9)));
        rows.advance(None);
        assert_eq!(rows.next_read(), Some((row(2, b"b"), vec![row(2, b"b")])));
    }
}
