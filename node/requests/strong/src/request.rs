//! The requests and responses of the verb `tablet_operation`, and the header that `tablet_read` shares with it.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::{Buf, Bytes};
use cql_mutation::{
    ConditionError, ConditionalResult, ConditionalUpdate, CounterUpdate, Mutation, PARTITION_END,
    PartitionUpdate, ReadResult,
};
use cql_schema::Table;
use cql_types::{
    HostId, PartitionKey, Partitioner, TableId, Token, Uuid, WriteTime, length_u32, timeuuid_micros,
};
use node_replica::messages::response::{decode_write, encode_write};
use node_replica::{MessageError, WriteCause, WriteError};
use node_transactions::TransactionId;

use crate::operation::{
    Evaluation, FlushRequest, FrozenLog, LogEnd, MergeRequest, Operation, Outcome, Refusal,
    Response, Standing,
};
use crate::transaction::encoding::{
    FORGET, decode_outcome, decode_step, encode_outcome, encode_step,
};
use crate::transaction::step::only_key;

/// What the coordinator knew of a table. A replica waits until it knows as much.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Header {
    pub(crate) table: TableId,
    pub(crate) truncation: WriteTime,
    /// The time of the table's version. An older one would hide the columns that were added since.
    pub(crate) schema_time: i64,
}

pub(crate) fn schema_time(table: &Table) -> i64 {
    timeuuid_micros(&table.version).unwrap_or(i64::MIN)
}

impl Header {
    pub(crate) fn new(table: &Table, truncation: WriteTime) -> Self {
        Self {
            table: table.id,
            truncation,
            schema_time: schema_time(table),
        }
    }

    pub(crate) fn encode(self, out: &mut Vec<u8>) {
        out.extend(self.table.0.as_bytes());
        out.extend(self.truncation.0.to_le_bytes());
        out.extend(self.schema_time.to_le_bytes());
    }

    pub(crate) fn decode(bytes: &mut &[u8]) -> Result<Self, MessageError> {
        Ok(Self {
            table: TableId(Uuid::from_u128(bytes.try_get_u128()?)),
            truncation: WriteTime(bytes.try_get_i64_le()?),
            schema_time: bytes.try_get_i64_le()?,
        })
    }
}

const WRITE: u8 = 1;
const CONDITIONAL: u8 = 2;
const INCREMENT: u8 = 3;
const LOGGED: u8 = 4;
const REPLAY: u8 = 5;
const BARRIER: u8 = 6;
const FLUSH: u8 = 7;
const LOG_END: u8 = 8;
const ADVANCE: u8 = 16;
const RAISE: u8 = 17;
const ASK_STANDING: u8 = 18;
const ASK_FROZEN: u8 = 19;
const TRANSACTION: u8 = 20;
const ADVANCE_TO: u8 = 21;
const AWAIT_WRITE: u8 = 22;
const FENCE: u8 = 32;
const FORWARDED: u8 = 33;
const SETTLE: u8 = 34;

/// Most steps of transactions and their outcomes fit into so many bytes, apart from their writes.
const STEP_BYTES: usize = 256;

pub(crate) fn encode(header: Header, token: Token, operation: &Operation) -> Vec<u8> {
    let overhead = if operation.is_transaction() {
        STEP_BYTES
    } else {
        64
    };
    let mut out = Vec::with_capacity(overhead + operation.write_bytes());
    header.encode(&mut out);
    out.extend(token.0.to_le_bytes());
    let mut with_mutation = |front: &[u8], mutation: &Mutation| {
        out.extend(front);
        mutation.encode(&mut out);
    };
    match operation {
        Operation::Write(mutation) => with_mutation(&[WRITE], mutation),
        Operation::Increment(CounterUpdate(mutation)) => with_mutation(&[INCREMENT], mutation),
        Operation::Replay(mutation) => with_mutation(&[REPLAY], mutation),
        Operation::Logged(mutation, time) => {
            with_mutation(&[&[LOGGED][..], &time.0.to_le_bytes()].concat(), mutation);
        }
        Operation::Conditional(conditional) => {
            out.push(CONDITIONAL);
            conditional.encode(&mut out);
        }
        Operation::Advance(time) => out.extend([&[ADVANCE][..], &time.0.to_le_bytes()].concat()),
        Operation::Raise(time) => out.extend([&[RAISE][..], &time.0.to_le_bytes()].concat()),
        Operation::AdvanceTo(time) => {
            out.extend([ADVANCE_TO].into_iter().chain(time.0.to_le_bytes()))
        }
        Operation::AwaitWrite(time) => {
            out.extend([AWAIT_WRITE].into_iter().chain(time.0.to_le_bytes()))
        }
        Operation::Fence(time) => out.extend([FENCE].into_iter().chain(time.to_le_bytes())),
        Operation::Standing => out.push(ASK_STANDING),
        Operation::Barrier => out.push(BARRIER),
        Operation::Settle(last) => out.extend([SETTLE].into_iter().chain(last.0.to_le_bytes())),
        Operation::ReadBarrier(_) => unreachable!("the barrier of a read is sent to another node"),
        Operation::Transaction(id, step) => {
            out.push(TRANSACTION);
            out.extend(id.0.to_be_bytes());
            encode_step(step, &mut out);
        }
        Operation::Flush(FlushRequest { index, log }) => {
            out.push(FLUSH);
            out.extend(index.to_le_bytes());
            if let Some((group, first)) = log {
                out.extend(group.as_bytes());
                out.extend(first.0.to_le_bytes());
            }
        }
        Operation::LogEnd => out.push(LOG_END),
        Operation::Frozen(asked) => {
            out.push(ASK_FROZEN);
            out.extend(asked.merge.as_bytes());
            // Release 0.5 reads no further, and stays frozen.
            if asked.attempt != 0 || asked.is_withdrawn {
                out.extend(asked.attempt.to_le_bytes());
                out.push(asked.is_withdrawn.into());
            }
        }
    }
    out
}

/// Whether an encoded operation gets no response. Only the step that forgets a transaction does not.
pub(crate) fn is_one_way(mut bytes: &[u8]) -> bool {
    Header::decode(&mut bytes).is_ok()
        && matches!(bytes.get(size_of::<Token>()..), Some([TRANSACTION, rest @ ..]) if rest.get(size_of::<TransactionId>()) == Some(&FORGET))
}

/// The request that forwards the statement of a transaction. No group sees it, so it is no [`Operation`].
pub(crate) fn encode_forwarded(header: Header, token: Token, statement: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(64 + statement.len());
    header.encode(&mut out);
    out.extend(token.0.to_le_bytes());
    out.push(FORWARDED);
    out.extend_from_slice(statement);
    out
}

/// Returns `None` for any other request.
pub(crate) fn decode_forwarded(body: &Bytes) -> Option<(Header, Token, Bytes)> {
    let mut rest = &body[..];
    let header = Header::decode(&mut rest).ok()?;
    let token = Token(rest.try_get_i64_le().ok()?);
    let statement = rest.strip_prefix(&[FORWARDED])?;
    Some((header, token, body.slice_ref(statement)))
}

pub(crate) fn decode(mut bytes: &[u8]) -> Result<(Header, Token, Operation), MessageError> {
    let (header, token) = (Header::decode(&mut bytes)?, Token(bytes.try_get_i64_le()?));
    // A last row with that key would be taken for Paxos state.
    let check = |table: TableId, update: &PartitionUpdate| {
        let last = update.rows.last();
        (table == header.table && last.is_none_or(|(key, _)| key.as_bytes() < PARTITION_END))
            .then_some(())
            .ok_or(MessageError::Inconsistent)
    };
    let mutation = |bytes: &[u8]| {
        let mutation = Mutation::decode(bytes)?;
        check(mutation.table, &mutation.update).map(|()| mutation)
    };
    let has_token = |key: &PartitionKey| Partitioner::Murmur3.token(key.as_bytes()) == token;
    let operation = match bytes.try_get_u8()? {
        WRITE => Operation::Write(mutation(bytes)?),
        INCREMENT => Operation::Increment(CounterUpdate(mutation(bytes)?)),
        REPLAY => Operation::Replay(mutation(bytes)?),
        LOGGED => {
            let time = WriteTime(bytes.try_get_i64_le()?);
            Operation::Logged(mutation(bytes)?, time)
        }
        CONDITIONAL => {
            let conditional = ConditionalUpdate::decode(bytes)?;
            check(conditional.read.table, &conditional.update)?;
            Operation::Conditional(Arc::new(conditional))
        }
        ADVANCE => Operation::Advance(WriteTime(bytes.try_get_i64_le()?)),
        RAISE => Operation::Raise(WriteTime(bytes.try_get_i64_le()?)),
        ADVANCE_TO => Operation::AdvanceTo(WriteTime(bytes.try_get_i64_le()?)),
        AWAIT_WRITE => Operation::AwaitWrite(WriteTime(bytes.try_get_i64_le()?)),
        TRANSACTION => {
            let (id, step) = (TransactionId(bytes.try_get_u128()?), decode_step(bytes)?);
            let (mut reads, mut writes) = (step.reads().iter(), step.mutations().iter());
            if !reads.all(|one| one.table == header.table && only_key(one).is_some_and(has_token))
                || !writes.all(|one| check(one.table, &one.update).is_ok() && has_token(&one.key))
            {
                return Err(MessageError::Inconsistent);
            }
            Operation::Transaction(id, step)
        }
        FENCE => Operation::Fence(bytes.try_get_i64_le()?),
        ASK_STANDING => Operation::Standing,
        BARRIER => Operation::Barrier,
        SETTLE => Operation::Settle(Token(bytes.try_get_i64_le()?)),
        FLUSH => Operation::Flush(decode_flush(bytes)?),
        LOG_END => Operation::LogEnd,
        ASK_FROZEN => Operation::Frozen(decode_merge(bytes)?),
        other => return Err(MessageError::UnknownVersion(other.into())),
    };
    if !operation.key().is_none_or(has_token)
        || matches!(operation, Operation::Settle(last) if last < token)
    {
        return Err(MessageError::Inconsistent);
    }
    Ok((header, token, operation))
}

fn decode_merge(mut bytes: &[u8]) -> Result<MergeRequest, MessageError> {
    let merge = Uuid::from_u128(bytes.try_get_u128()?);
    let (attempt, is_withdrawn) = if bytes.is_empty() {
        (0, false)
    } else {
        (bytes.try_get_u64_le()?, bytes.try_get_u8()? != 0)
    };
    Ok(MergeRequest {
        merge,
        attempt,
        is_withdrawn,
    })
}

fn decode_flush(mut bytes: &[u8]) -> Result<FlushRequest, MessageError> {
    let (index, mut log) = (bytes.try_get_u64_le()?, None);
    if !bytes.is_empty() {
        let group = Uuid::from_u128(bytes.try_get_u128()?);
        log = Some((group, Token(bytes.try_get_i64_le()?)));
    }
    Ok(FlushRequest { index, log })
}

/// The first byte of a response that is no error of a write.
const OK: u8 = 0;

/// It follows the leader in a `RETRY` response that is a [`Refusal::NoRoom`].
const NO_ROOM: u8 = 1;

const DONE: u8 = 0;
const RETRY: u8 = 1;
const APPLIED: u8 = 2;
const NOT_APPLIED: u8 = 3;
const DROPPED_COLUMN: u8 = 4;
const SET_IN_NULL_LIST: u8 = 5;
const DELETE_FROM_NULL_LIST: u8 = 6;
const LIST_INDEX: u8 = 7;
const TIME: u8 = 8;
const END: u8 = 9;
const COVERED: u8 = 16;
const STANDING: u8 = 17;
const FROZEN: u8 = 18;
const STEP: u8 = 19;
const CALCULATION_FAILED: u8 = 20;
const CONSTRAINT_VIOLATED: u8 = 21;
const EVALUATED: u8 = 22;
const FORWARDED_RESULT: u8 = 23;
const SETTLED: u8 = 24;

/// No Raft group has more members.
const VOTERS_MAX: u32 = 1_024;

fn encode_end(end: LogEnd) -> Vec<u8> {
    let own = [end.term.to_le_bytes(), end.index.to_le_bytes()].concat();
    match end.ancestor {
        None => own,
        // Release 0.4 reads only the empty log in front.
        Some(last) => [&[0; 16][..], &last.0.to_le_bytes(), &own].concat(),
    }
}

/// It is the last part of its response.
fn decode_end(body: &mut impl Buf) -> Result<LogEnd, bytes::TryGetError> {
    let own = (body.try_get_u64_le()?, body.try_get_u64_le()?);
    let ancestor = body.try_get_i64_le().ok().map(Token);
    let (term, index) = match ancestor {
        None => own,
        Some(_) => (body.try_get_u64_le()?, body.try_get_u64_le()?),
    };
    Ok(LogEnd {
        term,
        index,
        ancestor,
    })
}

/// Each set follows its length, and an empty one ends the list.
fn encode_voters(sets: &[BTreeSet<u64>]) -> Vec<u8> {
    let mut out = Vec::new();
    for set in sets.iter().chain([&BTreeSet::new()]) {
        out.extend(length_u32(set.len()).to_le_bytes());
        out.extend(set.iter().flat_map(|id| id.to_le_bytes()));
    }
    out
}

fn decode_voters(body: &mut impl Buf) -> Result<Vec<BTreeSet<u64>>, MessageError> {
    let mut sets = Vec::new();
    while let length @ 1.. = body.try_get_u32_le()? {
        if sets.len() == 2 || length > VOTERS_MAX {
            return Err(MessageError::Inconsistent);
        }
        let ids = (0..length).map(|_| body.try_get_u64_le());
        sets.push(ids.collect::<Result<_, _>>()?);
    }
    Ok(sets)
}

pub(crate) fn encode_response(response: Response) -> Bytes {
    let with = |kind: u8, parts: &[&[u8]]| [&[OK, kind][..], &parts.concat()].concat().into();
    match response {
        Err(Refusal::Failed(error)) => encode_write(Err(error)),
        Err(Refusal::Retry(None)) => with(RETRY, &[]),
        Err(Refusal::Retry(Some(leader))) => with(RETRY, &[leader.0.as_bytes()]),
        Err(Refusal::NoRoom(leader)) => with(RETRY, &[leader.0.as_bytes(), &[NO_ROOM]]),
        Ok(Outcome::Done) => Bytes::from_static(&[OK, DONE]),
        Ok(Outcome::Covered(time, last)) => {
            with(COVERED, &[&time.0.to_le_bytes(), &last.0.to_le_bytes()])
        }
        Ok(Outcome::Standing(one)) => {
            let (voters, end) = (encode_voters(&one.voters), encode_end(one.end));
            let flags = u8::from(one.is_suspended) | (u8::from(one.may_spare) << 1);
            with(STANDING, &[&[flags], &voters, &end])
        }
        Ok(Outcome::Frozen(log)) => {
            let (term, index) = (log.term.to_le_bytes(), log.index.to_le_bytes());
            with(FROZEN, &[&term, &index, &log.last_time.0.to_le_bytes()])
        }
        Ok(Outcome::Step(outcome)) => {
            let mut out = Vec::with_capacity(STEP_BYTES);
            out.extend([OK, STEP]);
            encode_outcome(&outcome, &mut out);
            out.into()
        }
        Ok(Outcome::Time(time)) => with(TIME, &[&time.0.to_le_bytes()]),
        Ok(Outcome::Settled(time, has_prepared)) => {
            with(SETTLED, &[&time.0.to_le_bytes(), &[has_prepared.into()]])
        }
        Ok(Outcome::Readable(_)) => {
            unreachable!("the barrier of a read has come from another node")
        }
        Ok(Outcome::LogEnd(end)) => with(END, &[&encode_end(end)]),
        Ok(Outcome::Evaluated(one)) => {
            let counts = [one.rows, one.rows_scanned, one.tombstones].map(u64::to_le_bytes);
            let mut out = Vec::with_capacity(STEP_BYTES);
            out.extend([OK, EVALUATED, u8::from(one.is_applied)]);
            out.extend(counts.as_flattened());
            if let Some(found) = one.found {
                found.encode(&mut out);
            }
            out.into()
        }
        Ok(Outcome::Conditional(result)) => match result {
            Ok(ConditionalResult::Applied { has_newer_cells }) => {
                with(APPLIED, &[&[has_newer_cells.into()]])
            }
            Ok(ConditionalResult::NotApplied(rows)) => {
                let mut out = vec![OK, NOT_APPLIED];
                rows.encode(&mut out);
                out.into()
            }
            Err(ConditionError::DroppedColumn) => with(DROPPED_COLUMN, &[]),
            Err(ConditionError::SetInNullList) => with(SET_IN_NULL_LIST, &[]),
            Err(ConditionError::DeleteFromNullList) => with(DELETE_FROM_NULL_LIST, &[]),
            Err(ConditionError::Calculation(why)) => with(CALCULATION_FAILED, &[why.as_bytes()]),
            Err(ConditionError::Constraint(why)) => with(CONSTRAINT_VIOLATED, &[why.as_bytes()]),
            Err(ConditionError::ListIndex(index, size)) => {
                with(LIST_INDEX, &[&index.to_le_bytes(), &size.to_le_bytes()])
            }
        },
    }
}

/// A response that is malformed, or not one to this operation, leaves the outcome unknown.
pub(crate) fn decode_response(response: &Bytes, operation: &Operation) -> Response {
    decode_write(response).map_err(Refusal::Failed)?;
    decode_content(response.slice(1..), operation).unwrap_or_else(|error| {
        Err(Refusal::Failed(WriteError::Unknown(WriteCause::Malformed(
            error,
        ))))
    })
}

/// The response to a forwarded transaction that has ended. One that is declined or unknown gets a [`Refusal`].
pub(crate) fn encode_forwarded_result(leader: Option<HostId>, result: &[u8]) -> Bytes {
    let leader = leader.map_or(Uuid::nil(), |leader| leader.0);
    let parts: [&[u8]; 3] = [&[OK, FORWARDED_RESULT], leader.as_bytes(), result];
    parts.concat().into()
}

/// The leader that the other node knows of, and the result. A malformed response leaves the outcome unknown.
pub(crate) fn decode_forwarded_response(
    response: &Bytes,
) -> Result<(Option<HostId>, Bytes), Refusal> {
    decode_write(response).map_err(Refusal::Failed)?;
    let mut body = response.slice(1..);
    match (body.try_get_u8(), body.try_get_u128()) {
        (Ok(RETRY), _) => Err(Refusal::Retry(None)),
        (Ok(FORWARDED_RESULT), Ok(leader)) => {
            let leader = (leader != 0).then_some(HostId(Uuid::from_u128(leader)));
            Ok((leader, body))
        }
        _ => {
            let cause = WriteCause::Malformed(MessageError::Inconsistent);
            Err(Refusal::Failed(WriteError::Unknown(cause)))
        }
    }
}

fn decode_standing(body: &mut Bytes) -> Result<Standing, MessageError> {
    let flags = body.try_get_u8()?;
    Ok(Standing {
        is_suspended: flags & 1 != 0,
        may_spare: flags & 2 != 0,
        voters: decode_voters(body)?,
        end: decode_end(body)?,
    })
}

fn decode_evaluation(
    mut body: Bytes,
    update: &ConditionalUpdate,
) -> Result<Evaluation, MessageError> {
    let mut evaluation = Evaluation {
        is_applied: body.try_get_u8()? != 0,
        rows: body.try_get_u64_le()?,
        rows_scanned: body.try_get_u64_le()?,
        tombstones: body.try_get_u64_le()?,
        found: None,
    };
    if update.returns_rows {
        let found = ReadResult::decode_response(&body, &update.read)?;
        evaluation.found = Some(Box::new(found));
    }
    Ok(evaluation)
}

fn decode_content(mut body: Bytes, operation: &Operation) -> Result<Response, MessageError> {
    let failed = |error| Outcome::Conditional(Err(error));
    Ok(Ok(match (body.try_get_u8()?, operation) {
        (RETRY, _) => {
            let leader = body.try_get_u128().ok();
            return Ok(Err(match leader.map(|id| HostId(Uuid::from_u128(id))) {
                Some(leader) if body.first() == Some(&NO_ROOM) => Refusal::NoRoom(leader),
                leader => Refusal::Retry(leader),
            }));
        }
        (
            DONE,
            Operation::Write(_)
            | Operation::Frozen(_)
            | Operation::Increment(_)
            | Operation::Logged(..)
            | Operation::Replay(_)
            | Operation::Transaction(..)
            | Operation::Flush(_),
        ) => Outcome::Done,
        (STEP, Operation::Transaction(_, step)) => decode_outcome(&body, step)?.into(),
        (
            COVERED,
            Operation::Advance(_)
            | Operation::AdvanceTo(_)
            | Operation::Fence(_)
            | Operation::Raise(_),
        ) => Outcome::Covered(
            WriteTime(body.try_get_i64_le()?),
            Token(body.try_get_i64_le()?),
        ),
        (STANDING, Operation::Standing) => Outcome::Standing(decode_standing(&mut body)?),
        (FROZEN, Operation::Frozen(_)) => Outcome::Frozen(FrozenLog {
            term: body.try_get_u64_le()?,
            index: body.try_get_u64_le()?,
            last_time: WriteTime(body.try_get_i64_le()?),
        }),
        (TIME, Operation::Barrier | Operation::AwaitWrite(_)) => {
            Outcome::Time(WriteTime(body.try_get_i64_le()?))
        }
        (SETTLED, Operation::Settle(_)) => {
            Outcome::Settled(WriteTime(body.try_get_i64_le()?), body.try_get_u8()? != 0)
        }
        (END, Operation::LogEnd) => Outcome::LogEnd(decode_end(&mut body)?),
        (EVALUATED, Operation::Conditional(one)) if one.is_transaction => {
            Outcome::Evaluated(decode_evaluation(body, one)?)
        }
        (APPLIED, Operation::Conditional(one)) if !one.is_transaction => {
            Outcome::Conditional(Ok(ConditionalResult::Applied {
                has_newer_cells: body.try_get_u8()? != 0,
            }))
        }
        (NOT_APPLIED, Operation::Conditional(one)) if !one.is_transaction => {
            let rows = ReadResult::decode_response(&body, &one.read)?;
            Outcome::Conditional(Ok(ConditionalResult::NotApplied(rows)))
        }
        (DROPPED_COLUMN, Operation::Conditional(_)) => failed(ConditionError::DroppedColumn),
        (SET_IN_NULL_LIST, Operation::Conditional(_)) => failed(ConditionError::SetInNullList),
        (DELETE_FROM_NULL_LIST, Operation::Conditional(_)) => {
            failed(ConditionError::DeleteFromNullList)
        }
        (CALCULATION_FAILED, Operation::Conditional(_)) => failed(ConditionError::Calculation(
            String::from_utf8_lossy(&body).into(),
        )),
        (CONSTRAINT_VIOLATED, Operation::Conditional(_)) => failed(ConditionError::Constraint(
            String::from_utf8_lossy(&body).into(),
        )),
        (LIST_INDEX, Operation::Conditional(_)) => failed(ConditionError::ListIndex(
            body.try_get_i32_le()?,
            body.try_get_u32_le()?,
        )),
        _ => return Err(MessageError::Inconsistent),
    }))
}
