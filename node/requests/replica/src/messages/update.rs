//! The requests and responses of the Paxos, conditional and counter verbs; see `docs/internals/storage-format.md`.

use std::sync::Arc;

use bytes::{Buf as _, Bytes};
use cql_mutation::{
    ConditionalResult, ConditionalUpdate, CounterUpdate, Mutation, PARTITION_END, PartitionUpdate,
    Partitions, ReadCommand, ReadResult,
};
use cql_types::{PartitionKey, TableId, Uuid, WriteTime, length_u32, timeuuid_micros};
use node_paxos::{AcceptorState, Ballot, Proposal, ProposerId, Value};
use node_rpc::{Verb, verb};

use super::response::{OK, decode_write, encode_write};
use crate::error::{MessageError, WriteCause, WriteError};
use crate::fencing::Fence;
use crate::update::{Operation, Update, Updated, Vote};

/// The verbs whose bodies these are.
pub(crate) const VERBS: [&Verb; 5] = [
    &verb::PAXOS_READ,
    &verb::PAXOS_PREPARE,
    &verb::PAXOS_PROPOSE,
    &verb::CONDITIONAL_UPDATE,
    &verb::COUNTER_UPDATE,
];

/// Begins the element test of a prepare request. No read command has this format.
const ELEMENT_TEST: u8 = 0;

/// An update as it arrives, before its table is looked up.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct UpdateRequest {
    pub(crate) fence: Fence,
    pub(crate) table: TableId,
    /// The time of the table's version at the coordinator. An older one would hide the columns that were added since.
    pub(crate) schema_time: i64,
    pub(crate) key: PartitionKey,
    pub(crate) operation: Operation,
}

pub(crate) fn schema_time(version: &Uuid) -> i64 {
    timeuuid_micros(version).unwrap_or(i64::MIN)
}

/// The verb and body of the request for an update.
#[must_use]
pub fn encode(update: &Update, fence: Fence) -> (&'static Verb, Vec<u8>) {
    let mut out = Vec::with_capacity(update.operation.write_bytes(&update.key).unwrap_or(256));
    out.extend(fence.version.to_le_bytes());
    out.extend(fence.truncation.unwrap_or(WriteTime::MIN).0.to_le_bytes());
    out.extend(update.table.id.0.as_bytes());
    out.extend(schema_time(&update.table.version).to_le_bytes());
    put_bytes(update.key.as_bytes(), &mut out);
    let verb = match &update.operation {
        Operation::Prepare {
            ballot,
            proposer,
            read,
            element_test,
        } => {
            put_ballot(ballot.unwrap_or(Ballot::NONE), &mut out);
            out.extend(proposer.0.to_le_bytes());
            if let Some(test) = element_test {
                let mut bytes = Vec::new();
                test.encode(&mut bytes);
                out.push(ELEMENT_TEST);
                put_bytes(&bytes, &mut out);
            }
            read.iter().for_each(|read| read.encode(&mut out));
            if ballot.is_some() {
                &verb::PAXOS_PREPARE
            } else {
                &verb::PAXOS_READ
            }
        }
        Operation::Propose(proposal) => {
            put_proposal(proposal, &mut out);
            &verb::PAXOS_PROPOSE
        }
        Operation::Conditional(conditional) => {
            conditional.encode(&mut out);
            &verb::CONDITIONAL_UPDATE
        }
        Operation::Increment(increments) => {
            increments.0.update.encode(&mut out);
            &verb::COUNTER_UPDATE
        }
    };
    (verb, out)
}

pub(crate) fn decode(verb: u16, body: &Bytes) -> Result<UpdateRequest, MessageError> {
    let body = &mut body.clone();
    let (version, truncation) = (body.try_get_i64_le()?, WriteTime(body.try_get_i64_le()?));
    let (table, schema_time) = (
        TableId(Uuid::from_u128(body.try_get_u128()?)),
        body.try_get_i64_le()?,
    );
    // Copied: a memtable keeps the key, and must not keep the connection's buffer with it.
    let key = PartitionKey::from_bytes(Bytes::copy_from_slice(&take_bytes(body)?))
        .map_err(|_| MessageError::Inconsistent)?;
    let check_read = |read: &ReadCommand| {
        let is_short =
            read.page.bytes.max(read.page.row_bytes) <= ConditionalUpdate::SHORT_READ_BYTES;
        let is_own =
            matches!(&read.partitions, Partitions::Keys(keys) if keys[..] == [key.clone()]);
        (is_short && is_own && read.table == table)
            .then_some(())
            .ok_or(MessageError::Inconsistent)
    };
    // A state row comes only from the operation itself.
    let check_rows = |update: &PartitionUpdate| match update.rows.last() {
        Some((last, _)) if last.as_bytes() >= PARTITION_END => Err(MessageError::Inconsistent),
        _ => Ok(()),
    };
    let operation = if verb == verb::PAXOS_PROPOSE.number {
        Operation::Propose(take_proposal(body)?)
    } else if verb == verb::CONDITIONAL_UPDATE.number {
        let conditional = ConditionalUpdate::decode(body)?;
        check_read(&conditional.read).and(check_rows(&conditional.update))?;
        Operation::Conditional(Arc::new(conditional))
    } else if verb == verb::COUNTER_UPDATE.number {
        let (update, partitioner) = (
            PartitionUpdate::from_bytes(body)?,
            cql_types::Partitioner::Murmur3,
        );
        check_rows(&update)?;
        let token = partitioner.token(key.as_bytes());
        Operation::Increment(CounterUpdate(Mutation {
            table,
            key: key.clone(),
            token,
            partitioner,
            update,
        }))
    } else {
        let (ballot, proposer) = (take_ballot(body)?, ProposerId(body.try_get_u16_le()?));
        let mut element_test = None;
        if body.first() == Some(&ELEMENT_TEST) {
            body.advance(1);
            let test = ConditionalUpdate::decode(&take_bytes(body)?)?;
            check_read(&test.read)?;
            element_test = Some(Arc::new(test));
        }
        let read = (!body.is_empty())
            .then(|| ReadCommand::decode(body))
            .transpose()?;
        read.iter().try_for_each(check_read)?;
        Operation::Prepare {
            ballot: (verb == verb::PAXOS_PREPARE.number).then_some(ballot),
            proposer,
            read: read.map(Arc::new),
            element_test,
        }
    };
    let fence = Fence {
        version,
        truncation: (truncation != WriteTime::MIN).then_some(truncation),
    };
    Ok(UpdateRequest {
        fence,
        table,
        schema_time,
        key,
        operation,
    })
}

const PROMISED: u8 = 0;
const ACCEPTED: u8 = 1;
const REJECTED: u8 = 2;
const NEEDS_PAXOS: u8 = 3;
const APPLIED: u8 = 4;
const NOT_APPLIED: u8 = 5;
const TOTALS: u8 = 6;

pub(crate) fn encode_response(response: Result<Updated, WriteError>) -> Bytes {
    let mut out = Vec::new();
    match response {
        Err(error) => return encode_write(Err(error)),
        Ok(Updated::Vote(Vote::Accepted)) => return Bytes::from_static(&[OK, ACCEPTED]),
        Ok(Updated::Conditional(None)) => return Bytes::from_static(&[OK, NEEDS_PAXOS]),
        Ok(Updated::Vote(Vote::Promised(state, rows))) => {
            out.reserve(64 + rows.as_ref().map_or(0, ReadResult::byte_count));
            out.extend([OK, PROMISED, u8::from(state.accepted.is_some())]);
            for ballot in [state.promised, state.committed, state.recovered] {
                put_ballot(ballot, &mut out);
            }
            state
                .accepted
                .iter()
                .for_each(|proposal| put_proposal(proposal, &mut out));
            rows.iter().for_each(|rows| rows.encode(&mut out));
        }
        Ok(Updated::Vote(Vote::Rejected(ballot))) => {
            out.extend([OK, REJECTED]);
            put_ballot(ballot, &mut out);
        }
        Ok(Updated::Conditional(Some(ConditionalResult::Applied { has_newer_cells }))) => {
            out.extend([OK, APPLIED, has_newer_cells.into()])
        }
        Ok(Updated::Conditional(Some(ConditionalResult::NotApplied(rows)))) => {
            out.extend([OK, NOT_APPLIED]);
            rows.encode(&mut out);
        }
        Ok(Updated::Totals(totals)) => {
            out.extend([OK, TOTALS]);
            totals.encode(&mut out);
        }
    }
    out.into()
}

/// Decodes the response to an operation.
///
/// # Errors
/// The error of the replica; [`WriteError::Unknown`] for a response that is malformed or not one to this operation.
pub fn decode_response(response: &Bytes, operation: &Operation) -> Result<Updated, WriteError> {
    decode_write(response)?;
    decode_content(&mut response.slice(1..), operation)
        .map_err(|error| WriteError::Unknown(WriteCause::Malformed(error)))
}

fn decode_content(body: &mut Bytes, operation: &Operation) -> Result<Updated, MessageError> {
    Ok(match (body.try_get_u8()?, operation) {
        (PROMISED, Operation::Prepare { read, .. }) => {
            let has_accepted = body.try_get_u8()? != 0;
            let state = AcceptorState {
                promised: take_ballot(body)?,
                committed: take_ballot(body)?,
                recovered: take_ballot(body)?,
                accepted: has_accepted.then(|| take_proposal(body)).transpose()?,
            };
            let rows = read
                .as_ref()
                .filter(|_| !body.is_empty())
                .map(|read| ReadResult::decode_response(body, read));
            Updated::Vote(Vote::Promised(state, rows.transpose()?))
        }
        (ACCEPTED, Operation::Propose(_)) => Updated::Vote(Vote::Accepted),
        (
            REJECTED,
            Operation::Prepare {
                ballot: Some(_), ..
            }
            | Operation::Propose(_),
        ) => Updated::Vote(Vote::Rejected(take_ballot(body)?)),
        (NEEDS_PAXOS, Operation::Conditional(_)) => Updated::Conditional(None),
        (APPLIED, Operation::Conditional(_)) => {
            Updated::Conditional(Some(ConditionalResult::Applied {
                has_newer_cells: body.try_get_u8()? != 0,
            }))
        }
        (NOT_APPLIED, Operation::Conditional(conditional)) => Updated::Conditional(Some(
            ConditionalResult::NotApplied(ReadResult::decode_response(body, &conditional.read)?),
        )),
        (TOTALS, Operation::Increment(_)) => Updated::Totals(PartitionUpdate::from_bytes(body)?),
        _ => return Err(MessageError::Inconsistent),
    })
}

fn put_ballot(ballot: Ballot, out: &mut Vec<u8>) {
    out.extend(ballot.0.0.to_le_bytes());
}

fn take_ballot(body: &mut Bytes) -> Result<Ballot, MessageError> {
    Ok(Ballot(WriteTime(body.try_get_i64_le()?)))
}

fn put_bytes(bytes: &[u8], out: &mut Vec<u8>) {
    out.extend(length_u32(bytes.len()).to_le_bytes());
    out.extend(bytes);
}

fn take_bytes(body: &mut Bytes) -> Result<Bytes, MessageError> {
    let length = body.try_get_u32_le()? as usize;
    (length <= body.len())
        .then(|| body.split_to(length))
        .ok_or(MessageError::Truncated)
}

fn put_proposal(proposal: &Proposal, out: &mut Vec<u8>) {
    put_ballot(proposal.ballot, out);
    put_bytes(proposal.value_bytes(), out);
}

fn take_proposal(body: &mut Bytes) -> Result<Proposal, MessageError> {
    Ok(Proposal {
        ballot: take_ballot(body)?,
        value: Value::parse(take_bytes(body)?)?,
    })
}
