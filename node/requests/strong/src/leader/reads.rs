//! A leader's reads of the applied rows: at once if they are short, and otherwise beside its other work.

use std::rc::Rc;
use std::sync::Arc;

use cql_mutation::{ConditionalUpdate, PageLimit, ReadCommand, ReadResult};
use node_raft::GroupId;
use node_replica::{FetchError, Replica, WriteCause, WriteError};

use crate::context::{Completed, CompletedRead, Context};
use crate::handle::Request;
use crate::operation::Operation;
use crate::transaction::step::READ_BYTES_MAX;

/// Whether the rows end only where the command wants them to.
pub(super) fn is_complete(rows: &ReadResult, command: &ReadCommand) -> bool {
    let has_all =
        rows.more.is_none() || rows.row_count() >= command.page.rows.min(command.rows_left());
    has_all && rows.byte_count() as u64 <= command.page.bytes
}

/// The test of a conditional update whose rows replace those of its `command` if it holds.
#[inline]
fn element_test(request: &Request, command: &ReadCommand) -> Option<Arc<ConditionalUpdate>> {
    let Operation::Conditional(conditional) = &*request.operation else {
        return None;
    };
    let mut test = conditional.element_test(&request.table)?;
    Arc::make_mut(&mut test).read.now = command.now;
    Some(test)
}

/// The rows, if they can be had without waiting.
pub(super) fn read_now(
    request: &Request,
    command: &ReadCommand,
    cx: &Context,
) -> Option<ReadResult> {
    if let Some(test) = element_test(request, command) {
        let rows = read_short(request, &test.read, cx)?;
        if test.holds(&request.table, &rows) {
            return Some(rows);
        }
    }
    read_short(request, command, cx)
}

#[inline]
fn read_short(request: &Request, command: &ReadCommand, cx: &Context) -> Option<ReadResult> {
    let found = (cx.replica).read_now(&request.table, command, cx.state.tablets.moves());
    // An error comes again in the long read, unless it was that of the short limit.
    let rows = found.ok()??.result;
    is_complete(&rows, command).then_some(rows)
}

/// Begins the reads of a request, which end with [`Completed::Read`].
pub(super) fn begin(
    request: Request,
    commands: Vec<ReadCommand>,
    (group, term): (GroupId, u64),
    cx: &Context,
) {
    let (replica, permits) = (Rc::clone(&cx.replica), Rc::clone(&cx.large_reads));
    let truncation = cx.state.last_truncation([request.table.id]);
    let (scheduler, share) = (Rc::clone(&cx.scheduler), request.share.clone());
    cx.work.push(Box::pin(async move {
        let _permit = permits.acquire().await;
        // Other requests for the partition wait for this one, so it takes no turns in its level.
        let reading = read_all(&replica, &request, commands);
        let rows = scheduler.spend_on(share, reading).await;
        Completed::Read(Box::new(CompletedRead {
            group,
            term,
            request,
            truncation,
            rows,
        }))
    }));
}

async fn read_all(
    replica: &Replica,
    request: &Request,
    commands: Vec<ReadCommand>,
) -> Result<Option<Vec<ReadResult>>, WriteError> {
    let (moves, max) = (replica.state().tablets.moves(), READ_BYTES_MAX as u64);
    let too_large = || WriteError::Rejected(WriteCause::ConditionTooLarge(max));
    let (mut results, mut bytes_left) = (Vec::new(), max);
    for mut command in commands {
        // An error comes again in the read of all elements, unless it was that of the short limit.
        if let Some(test) = element_test(request, &command)
            && let Ok(output) = replica.read(&request.table, &test.read, moves).await
            && is_complete(&output.result, &test.read)
            && test.holds(&request.table, &output.result)
        {
            results.push(output.result);
            continue;
        }
        command.page = PageLimit {
            bytes: bytes_left.max(1),
            row_bytes: max,
            ..command.page
        };
        let rows = match replica.read(&request.table, &command, moves).await {
            Ok(output) if is_complete(&output.result, &command) => output.result,
            Ok(_) => return Err(too_large()),
            Err(error) if error.is_row_too_large() => return Err(too_large()),
            Err(FetchError::Moved | FetchError::NoTable(_)) => return Ok(None),
            Err(error) => return Err(WriteError::Failed(WriteCause::Fetch(Box::new(error)))),
        };
        bytes_left = bytes_left.saturating_sub(rows.byte_count() as u64);
        results.push(rows);
    }
    Ok(Some(results))
}
