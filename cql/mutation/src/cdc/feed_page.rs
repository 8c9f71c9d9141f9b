//! A page of a feed, as rows of [`feed_table`](cql_schema::cdc::feed_table).

use cql_schema::Table;
use cql_schema::cdc::{BATCH_SEQ_NO, END_OF_BATCH, STREAM_ID, TIME};
use cql_types::{Token, WriteTime};

use super::expand::{ExpandError, Expander};
use super::key::{FeedKey, change_time};
use super::log_row::{LogRows, Operation, TRUE};
use super::merge::{MergedRecords, RecordMerge};
use super::position::FeedPosition;
use super::record::Record;
use crate::read::{OwnedItems, ReadResult};
use crate::row::{Liveness, RowBuf, RowBuilder};

/// The rows of one response. A reader may resume from the position of any of them, because only
/// the last row of a write or transaction has a position behind it.
pub struct FeedPage {
    position: FeedPosition,
    items: OwnedItems,
    /// The last row waits for the position that it leads up to.
    last: Option<RowBuf>,
}

impl FeedPage {
    /// An empty page after a position.
    #[must_use]
    pub fn new(position: FeedPosition) -> Self {
        Self {
            position,
            items: OwnedItems::default(),
            last: None,
        }
    }

    /// Up to where it has all changes.
    #[must_use]
    pub const fn position(&self) -> &FeedPosition {
        &self.position
    }

    /// Whether it has no change.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.last.is_none()
    }

    fn push(&mut self, row: Option<RowBuf>) {
        if let Some(last) = std::mem::replace(&mut self.last, row) {
            let row = Some((&[][..], last.as_ref()));
            self.items.push(Token(0), &self.position.encode(), row);
        }
    }

    /// Reports the table's last truncation.
    pub fn add_truncation(&mut self, time: WriteTime) {
        let (mut rows, id) = (LogRows::default(), change_time(time, 0));
        rows.begin(Operation::Truncate, &[]);
        rows.set(END_OF_BATCH, TRUE);
        let key: [(_, &[u8]); 2] = [(TIME, id.as_bytes()), (BATCH_SEQ_NO, &[0; 4])];
        self.push(Some(rows.row(0, Liveness::non_expiring(time), &key)));
        self.position.truncation = time;
    }

    /// Ends the page with a row that has only a position, so that its last change keeps its own.
    pub fn end_at(&mut self, key: FeedKey) {
        self.push(None);
        self.position.key = key;
    }

    /// Adds the records that follow its position up to `frontier`, until it has `limit` rows, and
    /// returns whether it has got all of them.
    /// `feed` is the feed table of this version of `base`.
    ///
    /// # Errors
    /// A record cannot be shown.
    pub fn add(
        &mut self,
        (base, feed): (&Table, &Table),
        merged: &MergedRecords,
        frontier: FeedKey,
        limit: u64,
    ) -> Result<bool, ExpandError> {
        let (expander, mut rows) = (Expander::new(base, feed)?, LogRows::default());
        for transaction in merged.records.chunk_by(|a, b| a.key == b.key) {
            let is_full = self.items.rows() + 1 >= limit
                || self.items.bytes() >= 2 * RecordMerge::BYTES as u64;
            if is_full && !self.is_empty() {
                return Ok(false);
            }
            let mut is_shown = false;
            for stored in transaction {
                let record = Record::decode(&stored.bytes)?;
                let has_copy = record.header.is_copied && record.original_time.is_none();
                let generation = self.position.generation;
                let lacks_values = record.header.options.keys_only && !base.options.cdc.keys_only;
                if lacks_values && record.header.generation > generation {
                    return Err(ExpandError::NewerSchema);
                }
                // A coordinator that lags behind group 0 still names the former generation.
                let precedes_gap = record.header.generation < generation
                    && (base.is_strongly_consistent
                        || stored.key.time <= generation
                        || lacks_values);
                if has_copy || precedes_gap {
                    continue;
                }
                expander.expand(&record, &mut rows)?;
                is_shown = true;
                let time = record.original_time.unwrap_or(stored.key.time);
                let (id, stream) = (
                    change_time(time, stored.time.as_u64_pair().1),
                    stored.stream.id(),
                );
                for (index, number) in (0..rows.len()).zip(0_i32..) {
                    let key: [(_, &[u8]); 3] = [
                        (STREAM_ID, &stream),
                        (TIME, id.as_bytes()),
                        (BATCH_SEQ_NO, &number.to_be_bytes()),
                    ];
                    self.push(Some(rows.row(index, Liveness::non_expiring(time), &key)));
                }
            }
            if let Some(stored) = transaction.first().filter(|_| is_shown || self.is_empty()) {
                self.position.key = stored.key;
            }
        }
        // The position of a change tells when it was made, so only an empty page goes further.
        if !merged.has_more && self.is_empty() {
            self.position.key = frontier;
        }
        Ok(!merged.has_more)
    }

    /// The rows. Without a change there is one, which has only a position.
    #[must_use]
    pub fn finish(mut self) -> ReadResult {
        let marker = Liveness::non_expiring(self.position.key.time);
        self.last
            .get_or_insert_with(|| RowBuilder::row_of_values(marker, true, &[]));
        self.push(None);
        self.items.finish()
    }
}
