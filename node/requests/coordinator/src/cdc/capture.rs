//! Captures the writes to eventually consistent tables.

use std::sync::Arc;

use cql_mutation::cdc::{CaptureError, Capturer, old_rows, read_for_images};
use cql_mutation::{Mutation, PageLimit, ReadCommand};
use cql_schema::Table;
use cql_types::Consistency;
use node_env::NodeClock;
use node_replica::{ReadError, ReadPage, WriteCause, WriteError};

/// The most bytes of the rows from which the images of one partition are made.
const OLD_ROWS_BYTES_MAX: u64 = 4 << 20;

/// A client's write to one partition of a table with CDC.
pub(crate) struct CapturedWrite<'w> {
    pub(crate) table: &'w Arc<Table>,
    pub(crate) write: &'w mut Mutation,
    pub(crate) clock: &'w NodeClock,
}

impl CapturedWrite<'_> {
    /// The level at which the old rows of a write are read.
    pub(crate) fn read_level(level: Consistency) -> Consistency {
        if level == Consistency::Any {
            return Consistency::One;
        }
        level
    }

    /// The read that its images need.
    pub(crate) fn read(&self) -> Option<ReadCommand> {
        if !self.table.options.cdc.has_images() {
            return None;
        }
        let now = self.clock.expiry_seconds();
        let mut command = read_for_images(self.table, &self.write.key, &self.write.update, now)?;
        command.page = PageLimit {
            bytes: OLD_ROWS_BYTES_MAX,
            row_bytes: OLD_ROWS_BYTES_MAX,
            ..PageLimit::NONE
        };
        Some(command)
    }

    /// Captures it, with the result of that read if it has one.
    pub(crate) fn capture(
        self,
        id: u64,
        found: Option<Result<ReadPage, ReadError>>,
    ) -> Result<(), WriteError> {
        let Self {
            table,
            write,
            clock,
        } = self;
        let page = found.transpose().map_err(read_failed)?;
        if page
            .as_ref()
            .is_some_and(|page| page.byte_count() >= OLD_ROWS_BYTES_MAX)
        {
            return Err(CaptureError::TooLarge.into());
        }
        let old = page.map(|page| old_rows(table, &write.update, &page.into_result()));
        let (time, now) = (clock.newest_time(), clock.expiry_seconds());
        let capturer = Capturer {
            table,
            id,
            time,
            now,
        };
        Ok(capturer.capture(&write.key, &mut write.update, old)?)
    }
}

fn read_failed(error: ReadError) -> WriteError {
    let kind = match error {
        ReadError::Unavailable(unavailable) => return WriteError::Unavailable(unavailable),
        ReadError::Rejected(_) | ReadError::RowOutgrowsPage => WriteError::Rejected,
        ReadError::Overloaded(_) => WriteError::Overloaded,
        ReadError::Timeout(_) | ReadError::TooFewResponses { .. } => WriteError::Unreachable,
        ReadError::Failed(_) | ReadError::Tombstones(_) => WriteError::Failed,
    };
    kind(WriteCause::CdcImages(error.to_string().into()))
}
