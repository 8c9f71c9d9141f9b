//! Repeats the writes to tables with CDC whose time a feed may have passed.

use std::rc::Rc;
use std::time::Duration;

use cql_mutation::Mutation;
use cql_mutation::cdc::{MAX_DELAY_MICROS, copy_if_late};
use cql_types::WriteTime;
use node_env::{Deadline, injected_bug};
use node_replica::truncation::check_same_tables;
use node_replica::{RequestContext, WriteCause, WriteError};

use super::replicated::ReplicatedWriter;
use super::response_handler::Derived;
use crate::quorum::Quorum;

/// Further copies of a late write would only add to the load of slow replicas.
const COPIES_MAX: u32 = 2;

/// Until then a write surely needs no copy; `None` unless it is captured.
#[inline]
pub(super) fn in_time_until(writer: &ReplicatedWriter, write: &Mutation) -> Option<Deadline> {
    write.update.capture.as_ref()?;
    let now = writer.local.replica().clock().newest_time();
    let distance = write.update.min_timestamp()?.0.abs_diff(now.0);
    let left = MAX_DELAY_MICROS.unsigned_abs().saturating_sub(distance);
    Some(Deadline::after(Duration::from_micros(left)))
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
