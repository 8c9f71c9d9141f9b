//! A conditional batch over several partitions of strongly consistent tables, as a transaction.

use std::sync::Arc;

use cql_mutation::{ConditionalResult, ConditionalUpdate, Mutation, ReadResult};
use cql_plan::BoundConditional;
use cql_protocol::{ErrorBody, WriteType};
use node_coordinator::{LockSet, WriteCause, WriteError};

use super::write::WriteExecution;
use crate::failure;

/// The index of the partition that the result shows, and the result.
type Decision = Result<(usize, ConditionalResult), WriteError>;

/// Counts the keys of a batch, and rejects it as it would be rejected without conditions.
pub(super) fn admit(
    writing: &mut WriteExecution,
    parts: &[BoundConditional],
) -> Result<(), ErrorBody> {
    let mutations =
        Vec::from_iter(parts.iter().map(|BoundConditional { table, update, .. }| {
            Mutation::new(table, update.key.clone(), update.update.clone())
        }));
    writing.recorder.writes(&mutations);
    writing
        .coordinator
        .check_clock(parts.iter().map(|part| part.table.id))
        .map_err(failure::clock)?;
    let warnings = writing.check_batch(&mutations, WriteType::Cas)?;
    writing.reply.warnings.extend(warnings);
    writing.reply.is_limited = true;
    writing.check_limits(&mutations)
}

pub(super) fn locks(parts: &[BoundConditional]) -> LockSet {
    let mut locks = LockSet {
        reads: Vec::new(),
        writes: Vec::with_capacity(parts.len()),
        queue_max: None,
    };
    for BoundConditional { table, update, .. } in parts {
        locks
            .writes
            .push((Arc::clone(table), table.token(&update.key)));
        if update.needs_rows() {
            locks.reads.push((Arc::clone(table), update.read.clone()));
        }
    }
    locks
}

/// Tests all conditions against the results of the reads of [`locks`]. The first partition in which one fails is shown.
pub(super) fn evaluate(
    parts: &[BoundConditional],
    found: Vec<ReadResult>,
) -> (Decision, Vec<Mutation>) {
    let (mut found, mut mutations, mut failure) = (found.into_iter(), Vec::new(), None);
    for (index, BoundConditional { table, update, .. }) in parts.iter().enumerate() {
        let rows = if update.needs_rows() {
            found.next()
        } else {
            Some(ReadResult::default())
        };
        let rows = rows.unwrap_or_else(|| unreachable!("a read of a batch has no result"));
        match update.evaluate(table, rows, ConditionalUpdate::UNASSIGNED) {
            Ok((not_applied, None)) => return (Ok((index, not_applied)), Vec::new()),
            Ok((_, Some(written))) => {
                mutations.push(Mutation::new(table, update.key.clone(), written))
            }
            // A list index or a calculation matters only if all conditions hold.
            Err(error) => failure = failure.or(Some(error)),
        }
    }
    match failure {
        Some(error) => (
            Err(WriteError::Rejected(WriteCause::Condition(error))),
            Vec::new(),
        ),
        None => (
            Ok((
                0,
                ConditionalResult::Applied {
                    has_newer_cells: false,
                },
            )),
            mutations,
        ),
    }
}
