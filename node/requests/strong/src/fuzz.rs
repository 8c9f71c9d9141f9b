//! The fuzz target of all that a strongly consistent tablet reads from other nodes and from its log.

#[cfg(test)]
mod transactions;

use std::sync::Arc;

use bytes::Bytes;
use cql_mutation::{ConditionalUpdate, PartitionUpdate, Partitions, ReadCommand};
use cql_schema::Table;
use cql_types::{CqlType, PartitionKey, Seconds, Token, WriteTime};
use node_transactions::TransactionId;

use crate::command::{Command, Machine};
use crate::envelope::Envelope;
use crate::operation::{FlushRequest, MergeRequest, Operation};
use crate::request;
use crate::transaction::step::Step;

/// A transaction whose response has rows. No bytes are both a request and its response.
fn returning_transaction() -> Option<Operation> {
    let table = Table::builder("k", "t")
        .partition_key("p", CqlType::Int)
        .build()
        .ok()?;
    let key = PartitionKey::from_components(&[b"key"]).ok()?;
    Some(Operation::Conditional(Arc::new(ConditionalUpdate {
        read: ReadCommand::all_of(&table, Partitions::Keys(vec![key.clone()]), Seconds(1)),
        key,
        conditions: Vec::new(),
        lists: Vec::new(),
        calculations: Vec::new(),
        update: PartitionUpdate::default(),
        is_transaction: true,
        returns_rows: true,
        tests_not_null: false,
    })))
}

/// Reads any bytes as an entry, a snapshot, a message, a request and a response. What is accepted must survive another encoding.
///
/// # Panics
/// If it does not.
pub fn tablet_raft(bytes: &[u8]) {
    if let Ok(command) = Command::decode(bytes) {
        let again = match &command {
            Command::Write(writes) => writes.encode(0),
            Command::Split(split) => split.encode(),
            Command::Fence(fence) => fence.encode(),
        };
        assert_eq!(Command::decode(&again), Ok(command));
    }
    if let Ok((machine, records)) = Machine::decode_with_records(bytes) {
        let again = Machine::decode_with_records(&machine.encode(&records));
        assert_eq!(again, Ok((machine, records)));
    }
    if let Ok(envelope) = Envelope::decode(&mut &*bytes) {
        let mut again = Vec::new();
        envelope.encode(&mut again);
        assert_eq!(Envelope::decode(&mut &again[..]), Ok(envelope));
    }
    let body = Bytes::copy_from_slice(bytes);
    if let Some((header, token, statement)) = request::decode_forwarded(&body) {
        assert_eq!(request::encode_forwarded(header, token, &statement), bytes);
    }
    if let Ok((leader, result)) = request::decode_forwarded_response(&body) {
        assert_eq!(request::encode_forwarded_result(leader, &result), body);
    }
    let flush = Operation::Flush(FlushRequest::default());
    let mut operations = vec![Operation::Barrier, flush, Operation::LogEnd];
    operations.push(Operation::Settle(Token(7)));
    operations.extend([Operation::Advance(WriteTime(0)), Operation::Standing]);
    operations.push(Operation::Frozen(MergeRequest::default()));
    operations.push(Operation::Transaction(
        TransactionId(1),
        Step::Query(WriteTime(0)),
    ));
    operations.extend(returning_transaction());
    let is_one_way = request::is_one_way(bytes);
    if let Ok((header, token, operation)) = request::decode(bytes) {
        let is_forget = matches!(operation, Operation::Transaction(_, Step::Forget { .. }));
        assert_eq!(is_one_way, is_forget);
        let again = request::decode(&request::encode(header, token, &operation));
        assert_eq!(again, Ok((header, token, operation.clone())));
        operations.push(operation);
    }
    for operation in &operations {
        if let Ok(outcome) = request::decode_response(&body, operation) {
            let again = request::encode_response(Ok(outcome.clone()));
            assert_eq!(
                request::decode_response(&again, operation).ok(),
                Some(outcome)
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use cql_mutation::{ClusteringKey, CounterUpdate, Mutation, RowBuilder};
    use cql_schema::ColumnNumber;
    use cql_types::{Token, Uuid};
    use node_env::{Rng as _, SeededRng};
    use node_raft::GroupId;

    use super::*;
    use crate::command::{Fence, Split, Writes};
    use crate::envelope::{Content, Versions};
    use crate::operation::{Evaluation, FrozenLog, LogEnd, Outcome};
    use crate::request::Header;

    fn examples() -> Vec<Vec<u8>> {
        let table = Table::builder("k", "t")
            .partition_key("p", CqlType::Int)
            .build()
            .unwrap();
        let mut row = RowBuilder::new();
        row.set(ColumnNumber(0), WriteTime(5), b"v");
        let update = PartitionUpdate::of_row(ClusteringKey::new(&[]), row.finish());
        let mutation = Mutation::new(
            &table,
            PartitionKey::from_components(&[b"key"]).unwrap(),
            update,
        );
        let writes = Writes {
            truncation: WriteTime(1),
            time: WriteTime(5),
            replicated: 3,
            records: Vec::new(),
            mutations: vec![mutation.clone(); 2],
        };
        let split = Split {
            version: 4,
            children: vec![(GroupId(1), Token(-5)), (GroupId(2), Token(5))],
        };
        let mut quiesce = Vec::new();
        let content = Content::Quiesce {
            term: 2,
            index: 9,
            replicated: 8,
        };
        Envelope {
            group: GroupId(1),
            truncation: WriteTime(0),
            versions: Some(Versions {
                topology: 7,
                schema_time: 8,
            }),
            content,
        }
        .encode(&mut quiesce);
        let operations = [
            Operation::Write(mutation.clone()),
            Operation::Increment(CounterUpdate(mutation.clone())),
            Operation::Logged(mutation.clone(), WriteTime(5)),
            Operation::Replay(mutation.clone()),
            Operation::Advance(WriteTime(5)),
            Operation::AdvanceTo(WriteTime(5)),
            Operation::AwaitWrite(WriteTime(5)),
            Operation::Raise(WriteTime(5)),
            Operation::Fence(5),
            Operation::Standing,
            Operation::Barrier,
            Operation::Settle(Token::MAX),
            Operation::Flush(FlushRequest {
                index: 7,
                log: None,
            }),
            Operation::Flush(FlushRequest {
                index: 7,
                log: Some((Uuid::from_u128(3), Token(-4))),
            }),
            Operation::LogEnd,
            Operation::Frozen(MergeRequest {
                merge: Uuid::from_u128(3),
                ..MergeRequest::default()
            }),
            Operation::Frozen(MergeRequest {
                merge: Uuid::from_u128(3),
                attempt: 4,
                is_withdrawn: true,
            }),
        ];
        let header = Header::new(&table, WriteTime(1));
        let requests = operations.iter().map(|operation| {
            let bytes = request::encode(header, mutation.token, operation);
            assert_eq!(
                request::decode(&bytes),
                Ok((header, mutation.token, operation.clone()))
            );
            bytes
        });
        let outcomes = [
            Outcome::Done,
            Outcome::Covered(WriteTime(5), Token(7)),
            Outcome::Standing(crate::Standing {
                voters: vec![[1, 2].into(), [1, 2, 3].into()],
                may_spare: true,
                ..crate::Standing::default()
            }),
            Outcome::Time(WriteTime(5)),
            Outcome::Settled(WriteTime(5), true),
            Outcome::Frozen(FrozenLog {
                term: 2,
                index: 9,
                last_time: WriteTime(5),
            }),
            Outcome::LogEnd(LogEnd {
                term: 2,
                index: 9,
                ancestor: None,
            }),
            Outcome::LogEnd(LogEnd {
                term: 2,
                index: 9,
                ancestor: Some(Token(4)),
            }),
        ];
        let responses = outcomes.map(|outcome| request::encode_response(Ok(outcome)).to_vec());
        assert_eq!(
            Command::decode(&writes.encode(0)),
            Ok(Command::Write(writes.clone()))
        );
        assert_eq!(
            Command::decode(&split.encode()),
            Ok(Command::Split(split.clone()))
        );
        let others = [
            Fence { schema_time: 5 }.encode().to_vec(),
            writes.encode(0).to_vec(),
            split.encode().to_vec(),
            Machine::new(Token(1)).join(&[]).to_vec(),
            quiesce,
            request::encode_forwarded(header, mutation.token, b"statement"),
            request::encode_forwarded_result(None, b"result").to_vec(),
        ];
        let transactions = transactions::encoded(&table, &mutation);
        requests
            .chain(responses)
            .chain(others)
            .chain(transactions)
            .collect()
    }

    /// The response to a transaction that returns rows.
    fn returned_rows() -> Vec<u8> {
        let operation = returning_transaction().unwrap();
        let outcome = Outcome::Evaluated(Evaluation {
            is_applied: true,
            rows: 1,
            rows_scanned: 2,
            tombstones: 3,
            found: Some(Box::default()),
        });
        let response = request::encode_response(Ok(outcome.clone()));
        let decoded = request::decode_response(&response, &operation);
        assert_eq!(decoded.unwrap(), outcome);
        response.to_vec()
    }

    #[test]
    fn damaged_bytes_are_refused_or_survive_another_encoding() {
        let mut rng = SeededRng::new(1);
        for example in examples().into_iter().chain([returned_rows()]) {
            for length in 0..=example.len() {
                tablet_raft(&example[..length]);
            }
            for _ in 0..500 {
                let mut damaged = example.clone();
                for _ in 0..=rng.index(3) {
                    let at = rng.index(damaged.len());
                    damaged[at] = rng.next_u64().to_le_bytes()[0];
                }
                tablet_raft(&damaged);
            }
        }
    }

    #[test]
    fn a_write_to_another_token_than_its_key_has_is_refused() {
        let mut write = examples().remove(0);
        write[32] ^= 1;
        assert_eq!(
            request::decode(&write),
            Err(node_replica::MessageError::Inconsistent)
        );
    }
}
