//! Captures the writes to eventually consistent tables, and repeats those that a feed may have passed.

use std::rc::Rc;
use std::sync::Arc;

use cql_mutation::cdc::{CaptureError, Capturer, copy_if_late, old_rows, read_for_images};
use cql_mutation::{Mutation, PageLimit, ReadCommand};
use cql_schema::Table;
use cql_types::{Consistency, WriteTime};
use node_env::{NodeClock, injected_bug};
use node_replica::truncation::check_same_tables;
use node_replica::{ReadError, ReadPage, RequestContext, WriteCause, WriteError};

use crate::quorum::Quorum;
use crate::write::{Derived, ReplicatedWriter};

/// The most bytes of the rows from which the images of one partition are made.
const OLD_ROWS_BYTES_MAX: u64 = 4 << 20;

/// Further copies of a late write would only add to the load of slow replicas.
const COPIES_MAX: u32 = 2;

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

fn is_late(writer: &ReplicatedWriter, write: &mut Mutation) -> bool {
    let now = writer.local.replica().clock().newest_time();
    !injected_bug!(writer.local.state().local.bugs, CdcWithoutLateCopy)
        && copy_if_late(&mut write.update, now)
}

const fn count_copy(copies: &mut u32) -> Result<(), WriteError> {
    *copies += 1;
    if *copies > COPIES_MAX {
        return Err(WriteError::Unknown(WriteCause::CdcTooLate));
    }
    Ok(())
}

/// To be called before writes are acknowledged. They were planned in the state of that time.
pub(crate) async fn copy_late_writes(
    writer: &Rc<ReplicatedWriter>,
    mut writes: Vec<Mutation>,
    planned: WriteTime,
    context: RequestContext,
) -> Result<(), WriteError> {
    let mut copies = 0;
    loop {
        writes.retain_mut(|write| is_late(writer, write));
        if writes.is_empty() {
            return Ok(());
        }
        count_copy(&mut copies)?;
        let state = writer.local.state();
        check_same_tables(&state, &writes, planned)?;
        let targets = writer.targets(&state, writes.clone(), context.level)?;
        let writing = writer.write(&state, targets, None, context.deadline);
        drop(state);
        writing.await?;
    }
}

/// The same for the update of a Paxos commit, which a truncation after this one has voided.
pub(crate) async fn copy_late_commit(
    writer: &Rc<ReplicatedWriter>,
    mut write: Mutation,
    truncation: WriteTime,
    context: RequestContext,
) -> Result<(), WriteError> {
    let mut copies = 0;
    while is_late(writer, &mut write) {
        count_copy(&mut copies)?;
        let state = writer.local.state();
        let table = state.schema.table_by_id(write.table);
        let table = table.filter(|table| state.last_truncation([table.id]) == truncation);
        let quorum =
            table.and_then(|table| Quorum::for_write(&state, table, context.level, write.token));
        let Some(quorum) = quorum else { break };
        writer.check_available(&state, &quorum)?;
        let (copy, derived) = (write.clone(), Derived::default());
        let writing = writer.write_derived(&state, quorum, copy, derived, context.deadline);
        drop(state);
        writing.await?;
    }
    Ok(())
}
