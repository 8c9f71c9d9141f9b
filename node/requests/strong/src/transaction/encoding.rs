//! The steps of transactions and their outcomes, in the verb `tablet_operation`.

use std::num::NonZeroU8;
use std::sync::Arc;

use bytes::{Buf as _, Bytes};
use cql_mutation::{ReadCommand, ReadResult};
use cql_types::{HostId, TableId, Uuid, WriteTime};
use node_replica::MessageError;
use node_transactions::{Decision, Grant, Mode, Status, Ticket};

use crate::sized::{put_mutations, put_sized, take_partition_mutations, take_sized};
use crate::transaction::records::{put_partitions, take_partitions};
use crate::transaction::step::{Lock, READS_MAX, Step, StepOutcome};

const LOCK: u8 = 1;
const READ: u8 = 2;
const RELEASE: u8 = 3;
const AWAIT_WRITES: u8 = 4;
const CONFIRM: u8 = 5;
const WRITE: u8 = 6;
const PREPARE: u8 = 7;
const QUERY: u8 = 8;
const COMMIT: u8 = 9;
const ABORT: u8 = 10;
pub(crate) const FORGET: u8 = 11;
const PAUSE: u8 = 12;
const CONFIRMING_LOCK: u8 = 13;

const GRANTED: u8 = 1;
const BUSY: u8 = 2;
const REFUSED: u8 = 3;
const PREPARED: u8 = 4;
const COMMITTED: u8 = 5;
const ABSENT: u8 = 6;
const FORGOTTEN: u8 = 7;

fn put_time(out: &mut Vec<u8>, kind: u8, time: WriteTime) {
    out.push(kind);
    out.extend(time.0.to_le_bytes());
}

fn take_time(bytes: &mut &[u8]) -> Result<WriteTime, MessageError> {
    Ok(WriteTime(bytes.try_get_i64_le()?))
}

fn put_ticket(out: &mut Vec<u8>, kind: u8, ticket: Ticket) {
    out.push(kind);
    out.extend(ticket.group.to_be_bytes());
    out.extend(ticket.term.to_le_bytes());
    out.extend(ticket.number.to_le_bytes());
}

fn take_ticket(bytes: &mut &[u8]) -> Result<Ticket, MessageError> {
    Ok(Ticket {
        group: bytes.try_get_u128()?,
        term: bytes.try_get_u64_le()?,
        number: bytes.try_get_u64_le()?,
    })
}

fn put_grant(out: &mut Vec<u8>, kind: u8, grant: Grant) {
    put_ticket(out, kind, grant.ticket);
    out.extend(grant.time.0.to_le_bytes());
    out.extend(grant.archive_time.to_le_bytes());
    out.push(grant.has_uncommitted.into());
}

fn take_grant(bytes: &mut &[u8]) -> Result<Grant, MessageError> {
    Ok(Grant {
        ticket: take_ticket(bytes)?,
        time: take_time(bytes)?,
        archive_time: bytes.try_get_i64_le()?,
        has_uncommitted: bytes.try_get_u8()? != 0,
    })
}

fn put_reads(out: &mut Vec<u8>, reads: &[ReadCommand]) {
    for command in reads {
        put_sized(out, |out| command.encode(out));
        out.push(command.bypass_cache.into());
    }
}

fn take_reads(mut bytes: &[u8]) -> Result<Arc<[ReadCommand]>, MessageError> {
    let mut reads = Vec::with_capacity(1);
    while !bytes.is_empty() {
        if reads.len() == READS_MAX {
            return Err(MessageError::Inconsistent);
        }
        let mut command = ReadCommand::decode(take_sized(&mut bytes)?)?;
        command.bypass_cache = bytes.try_get_u8()? != 0;
        reads.push(command);
    }
    Ok(reads.into())
}

pub(crate) fn encode_step(step: &Step, out: &mut Vec<u8>) {
    match step {
        Step::Lock(lock) => {
            let is_exclusive = lock.mode == Mode::Exclusive;
            let kind = if lock.confirms { CONFIRMING_LOCK } else { LOCK };
            out.extend([kind, is_exclusive.into(), lock.may_wait.into()]);
            out.push(lock.queue_max.map_or(0, NonZeroU8::get));
            out.extend(lock.coordinator.0.as_bytes());
            out.extend(lock.timeout_millis.to_le_bytes());
            out.extend(lock.age_millis.to_le_bytes());
            out.extend(lock.bytes_max.to_le_bytes());
        }
        Step::Read(ticket, _) => put_ticket(out, READ, *ticket),
        Step::Release(ticket) => put_ticket(out, RELEASE, *ticket),
        Step::AwaitWrites(ticket) => put_ticket(out, AWAIT_WRITES, *ticket),
        Step::Confirm(ticket) => put_ticket(out, CONFIRM, *ticket),
        Step::Write(ticket, _) => put_ticket(out, WRITE, *ticket),
        Step::Prepare(grant, partitions, _) => {
            put_grant(out, PREPARE, *grant);
            put_partitions(out, partitions);
        }
        Step::Pause(tables) => {
            out.push(PAUSE);
            out.extend(tables.iter().flat_map(|table| table.0.as_bytes()));
        }
        Step::Query(since) => put_time(out, QUERY, *since),
        Step::Resolve(Decision::Commit(time)) => put_time(out, COMMIT, *time),
        Step::Resolve(Decision::Abort) => out.push(ABORT),
        Step::Forget { is_known } => out.extend([FORGET, u8::from(*is_known)]),
    }
    put_reads(out, step.reads());
    put_mutations(out, step.mutations());
}

pub(crate) fn decode_step(mut body: &[u8]) -> Result<Step, MessageError> {
    let bytes = &mut body;
    Ok(match bytes.try_get_u8()? {
        kind @ (LOCK | CONFIRMING_LOCK) => Step::Lock(Lock {
            confirms: kind == CONFIRMING_LOCK,
            mode: match bytes.try_get_u8()? {
                0 => Mode::Shared,
                1.. => Mode::Exclusive,
            },
            may_wait: bytes.try_get_u8()? != 0,
            queue_max: NonZeroU8::new(bytes.try_get_u8()?),
            coordinator: HostId(Uuid::from_u128(bytes.try_get_u128()?)),
            timeout_millis: bytes.try_get_u32_le()?,
            age_millis: bytes.try_get_u32_le()?,
            bytes_max: bytes.try_get_u32_le()?,
            reads: take_reads(bytes)?,
        }),
        READ => Step::Read(take_ticket(bytes)?, take_reads(bytes)?),
        RELEASE => Step::Release(take_ticket(bytes)?),
        AWAIT_WRITES => Step::AwaitWrites(take_ticket(bytes)?),
        CONFIRM => Step::Confirm(take_ticket(bytes)?),
        WRITE => Step::Write(take_ticket(bytes)?, take_partition_mutations(bytes)?),
        PREPARE => {
            let (grant, partitions) = (take_grant(bytes)?, take_partitions(bytes)?);
            Step::Prepare(grant, partitions, take_partition_mutations(bytes)?)
        }
        PAUSE => {
            let (ids, []) = bytes.as_chunks() else {
                return Err(MessageError::Truncated);
            };
            Step::Pause(Arc::new(
                ids.iter()
                    .map(|id| TableId(Uuid::from_bytes(*id)))
                    .collect(),
            ))
        }
        QUERY => Step::Query(take_time(bytes)?),
        COMMIT => Step::Resolve(Decision::Commit(take_time(bytes)?)),
        ABORT => Step::Resolve(Decision::Abort),
        FORGET => Step::Forget {
            is_known: bytes.try_get_u8()? != 0,
        },
        other => return Err(MessageError::UnknownVersion(other.into())),
    })
}

pub(crate) fn encode_outcome(outcome: &StepOutcome, out: &mut Vec<u8>) {
    match outcome {
        StepOutcome::Granted(grant, results) => {
            put_grant(out, GRANTED, *grant);
            for rows in results {
                put_sized(out, |out| rows.encode(out));
            }
        }
        StepOutcome::Busy => out.push(BUSY),
        StepOutcome::Refused => out.push(REFUSED),
        StepOutcome::Status(Status::Prepared(time)) => put_time(out, PREPARED, *time),
        StepOutcome::Status(Status::Committed(time)) => put_time(out, COMMITTED, *time),
        StepOutcome::Status(Status::Absent) => out.push(ABSENT),
        StepOutcome::Status(Status::Forgotten) => out.push(FORGOTTEN),
    }
}

pub(crate) fn decode_outcome(body: &Bytes, step: &Step) -> Result<StepOutcome, MessageError> {
    let bytes = &mut &body[..];
    Ok(match bytes.try_get_u8()? {
        GRANTED => {
            let (grant, mut results) = (take_grant(bytes)?, Vec::with_capacity(step.reads().len()));
            for command in step.reads() {
                let rows = body.slice_ref(take_sized(bytes)?);
                results.push(ReadResult::decode_response(&rows, command)?);
            }
            StepOutcome::Granted(grant, results)
        }
        BUSY => StepOutcome::Busy,
        REFUSED => StepOutcome::Refused,
        PREPARED => StepOutcome::Status(Status::Prepared(take_time(bytes)?)),
        COMMITTED => StepOutcome::Status(Status::Committed(take_time(bytes)?)),
        ABSENT => StepOutcome::Status(Status::Absent),
        FORGOTTEN => StepOutcome::Status(Status::Forgotten),
        other => return Err(MessageError::UnknownVersion(other.into())),
    })
}
