//! The bodies of the Paxos, conditional and counter verbs, for their target in `tests/fuzz`, and the examples that pin their bytes.

use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use cql_mutation::{CounterWriter, RowRef};
use cql_schema::Table;
use cql_types::{ComponentOrder, CqlType, Seconds, WriteTime};
use node_paxos::{AcceptorState, ProposerId, state_row};

use super::update::{decode, decode_response, encode_response};
use crate::update::{Found, Operation, ReplicaContext, Updated, Vote};

static TABLE: LazyLock<Arc<Table>> = LazyLock::new(|| {
    let (text, int) = (Arc::new(CqlType::Text), Arc::new(CqlType::Int));
    let table = Table::builder("k", "t")
        .partition_key("p", CqlType::Blob)
        .clustering("c", CqlType::Int, ComponentOrder::Asc)
        .regular("v", CqlType::Decimal)
        .regular(
            "l",
            CqlType::List {
                element: Arc::clone(&int),
                frozen: false,
            },
        )
        .regular(
            "m",
            CqlType::Map {
                key: text,
                value: int,
                frozen: false,
            },
        )
        .regular("n", CqlType::Counter);
    Arc::new(
        table
            .build()
            .unwrap_or_else(|error| unreachable!("{error}")),
    )
});

/// The bytes are a verb (1), the length of a request (1), that request, and a response to it.
///
/// The operation is run on the rows in the response, if that has any, and its own response must decode.
///
/// # Panics
/// If a replica has a fault.
pub fn updates(bytes: &Bytes) {
    drop(RowRef::parse(bytes).map(|row| state_row::parse(row, ProposerId(1))));
    let &[verb, length, ..] = &bytes[..] else {
        return;
    };
    let end = bytes.len().min(2 + usize::from(length));
    let Ok(request) = decode(verb.into(), &bytes.slice(2..end)) else {
        return;
    };
    let (state, rows) = match decode_response(&bytes.slice(end..), &request.operation) {
        Ok(Updated::Vote(Vote::Promised(state, rows))) => (state, rows),
        Ok(Updated::Conditional(Some(cql_mutation::ConditionalResult::NotApplied(rows)))) => {
            (AcceptorState::default(), Some(rows))
        }
        Ok(_) | Err(_) => (AcceptorState::default(), None),
    };
    if let Operation::Propose(proposal) = &request.operation {
        drop(proposal.value.as_ref().map(node_paxos::Value::update));
    }
    let rows = request
        .operation
        .read(&TABLE, Seconds(5))
        .map(|_| rows.unwrap_or_default());
    if let Some(test) = request.operation.element_test(&TABLE)
        && let Some(rows) = &rows
    {
        std::hint::black_box(test.holds(&TABLE, rows));
    }
    let replica = ReplicaContext {
        may_omit_ballot: &|_| true,
        writer: CounterWriter {
            id: [1; 12],
            is_only_replica: true,
        },
        now: Seconds(5),
        floor: node_paxos::Ballot::NONE,
        table_floor: node_paxos::Ballot::NONE,
        write_time: &|| Some(WriteTime(5_000_000)),
    };
    if let Ok((updated, _)) = request
        .operation
        .modify(&TABLE, Found { state, rows }, &replica)
    {
        let sent = decode_response(&encode_response(Ok(updated.clone())), &request.operation);
        assert_eq!(sent.ok(), Some(updated));
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use cql_mutation::{
        Calculation, CellRef, ClusteringKey, ColumnCondition, Condition, ConditionalResult,
        ConditionalUpdate, CounterUpdate, ListChange, ListOperation, Mutation, Operator, PageLimit,
        PartitionRows, PartitionUpdate, Partitions, ReadCommand, ReplicaRows, RowBuilder, RowTest,
        Sign, ValueTest, reconcile,
    };
    use cql_schema::ColumnNumber;
    use cql_types::PartitionKey;
    use node_env::{Rng as _, SeededRng};
    use node_paxos::{Ballot, Proposal, Value};

    use super::*;
    use crate::fencing::{Fence, FencingToken};
    use crate::messages::update::encode;
    use crate::update::Update;

    const FENCE: Fence = Fence {
        version: 7,
        truncation: Some(WriteTime(9)),
    };

    /// Each operation, with one of its responses.
    fn examples() -> Vec<(Update, Updated)> {
        let (key, row) = (
            PartitionKey::from_components(&[b"p"]).unwrap(),
            ClusteringKey::new(b"\x40\x81\x38"),
        );
        let element = |column| {
            let mut cells = RowBuilder::new();
            cells.element(
                ColumnNumber(column),
                &[0x80; 16],
                CellRef::live(WriteTime(0), &3_i64.to_be_bytes()),
            );
            PartitionUpdate::of_row(row.clone(), cells.finish())
        };
        let page = PageLimit {
            rows: 9,
            bytes: 99,
            tombstones: 9,
            visits: 9,
            row_bytes: 99,
        };
        let read = ReadCommand {
            page,
            ..ReadCommand::all_of(&TABLE, Partitions::Keys(vec![key.clone()]), Seconds(5))
        };
        let token = TABLE.token(&key);
        let stored = PartitionRows {
            token,
            key: key.clone(),
            update: element(1),
            narrowed: Default::default(),
            complete_to: None,
        };
        let rows = reconcile(
            &read,
            &TABLE,
            &[ReplicaRows {
                partitions: vec![stored],
                complete_to: None,
            }],
        )
        .result;
        let conditional = Arc::new(ConditionalUpdate {
            is_transaction: false,
            returns_rows: false,
            tests_not_null: false,
            read: read.clone(),
            key: key.clone(),
            conditions: vec![Condition {
                row: Some(row.clone()),
                test: RowTest::Column(ColumnCondition {
                    column: ColumnNumber(0),
                    part: None,
                    test: ValueTest::Compare(Operator::Eq, None),
                }),
            }],
            calculations: vec![Calculation {
                row: None,
                column: ColumnNumber(0),
                ttl: 0,
                sign: Sign::Minus,
                operand: vec![0, 0, 0, 1].into(),
                default: None,
            }],
            lists: vec![ListChange {
                statement: 0,
                row: Some(row.clone()),
                column: ColumnNumber(1),
                preceding: None,
                ttl: 0,
                operation: ListOperation::Delete(0),
            }],
            update: element(1),
        });
        let (ballot, proposer) = (Ballot(WriteTime(11)), ProposerId(1));
        let proposal = Proposal {
            ballot,
            value: Some(Value::new(ballot, proposer, &element(1))),
        };
        let state = AcceptorState {
            promised: ballot,
            accepted: Some(proposal.clone()),
            ..AcceptorState::default()
        };
        let prepare = |ballot, element_test| Operation::Prepare {
            ballot,
            proposer,
            read: Some(Arc::new(read.clone())),
            element_test,
        };
        let pairs = [
            (
                prepare(None, None),
                Updated::Vote(Vote::Promised(state, Some(rows.clone()))),
            ),
            (
                prepare(Some(ballot), None),
                Updated::Vote(Vote::Rejected(ballot)),
            ),
            (Operation::Propose(proposal), Updated::Vote(Vote::Accepted)),
            (
                Operation::Conditional(Arc::clone(&conditional)),
                Updated::Conditional(None),
            ),
            (
                Operation::Conditional(Arc::clone(&conditional)),
                Updated::Conditional(Some(ConditionalResult::Applied {
                    has_newer_cells: true,
                })),
            ),
            (
                Operation::Conditional(Arc::clone(&conditional)),
                Updated::Conditional(Some(ConditionalResult::NotApplied(rows))),
            ),
            (
                Operation::Increment(CounterUpdate(Mutation::new(
                    &TABLE,
                    key.clone(),
                    element(3),
                ))),
                Updated::Totals(element(3)),
            ),
            (
                prepare(Some(ballot), Some(conditional)),
                Updated::Vote(Vote::Rejected(ballot)),
            ),
        ];
        let update = |operation| Update {
            table: Arc::clone(&TABLE),
            key: key.clone(),
            token,
            fencing_token: FencingToken::Fenced(FENCE),
            operation,
        };
        pairs
            .map(|(operation, response)| (update(operation), response))
            .into()
    }

    /// In the form that [`updates`] takes.
    fn input(update: &Update, response: &Updated) -> Vec<u8> {
        let (verb, request) = encode(update, FENCE);
        let header = [
            u8::try_from(verb.number).unwrap(),
            u8::try_from(request.len()).unwrap(),
        ];
        [
            &header,
            &request[..],
            &encode_response(Ok(response.clone())),
        ]
        .concat()
    }

    #[test]
    fn updates_have_these_bytes_and_come_back() {
        let mut mint = goldenfile::Mint::new("testdata");
        let mut file = mint.new_goldenfile("updates.txt").unwrap();
        for (update, response) in examples() {
            let (verb, request) = encode(&update, FENCE);
            let decoded = decode(verb.number, &request.into()).unwrap();
            assert_eq!(
                (decoded.fence, &decoded.key, &decoded.operation),
                (FENCE, &update.key, &update.operation)
            );
            assert_eq!(
                decode_response(&encode_response(Ok(response.clone())), &update.operation).unwrap(),
                response
            );
            writeln!(
                file,
                "{}: {:x}",
                verb.name,
                Bytes::from(input(&update, &response))
            )
            .unwrap();
        }
    }

    #[test]
    fn damaged_updates_do_no_harm() {
        let (mut rng, mut refused) = (SeededRng::new(1), 0);
        for (update, response) in examples() {
            for _ in 0..2_000 {
                let mut bytes = input(&update, &response);
                for _ in 0..=rng.below(3) {
                    let at = 2 + rng.index(bytes.len() - 2);
                    rng.fill(&mut bytes[at..=at]);
                }
                let bytes = Bytes::from(bytes);
                updates(&bytes);
                refused += usize::from(
                    decode(bytes[0].into(), &bytes.slice(2..2 + usize::from(bytes[1]))).is_err(),
                );
            }
        }
        assert!((1_000..15_000).contains(&refused), "{refused}");
    }
}
