//! An example of each message, entry and snapshot of transactions, which must survive its encoding.

use std::sync::Arc;

use cql_mutation::{Mutation, Partitions, ReadCommand, ReadResult};
use cql_schema::Table;
use cql_types::{HostId, Seconds, TableId, Token, Uuid, WriteTime};
use node_transactions::{
    Command as Change, Decision, Grant, Mode, Partition, Prepared, Status, Ticket, TransactionId,
};

use crate::command::{Command, Machine, Writes};
use crate::operation::{Operation, Outcome};
use crate::request::{self, Header};
use crate::transaction::records::{
    RecordChange, Records, WriteIntent, partitions_bytes, record_bytes,
};
use crate::transaction::step::{Lock, Step, StepOutcome};

const TIME: WriteTime = WriteTime(5);

fn partitions() -> Arc<[Partition]> {
    Arc::from([(1, -3), (1, 4), (2, 0)].map(|(table, token)| Partition {
        table: TableId(Uuid::from_u128(table)),
        token: Token(token),
    }))
}

fn messages(table: &Table, mutation: &Mutation) -> Vec<Vec<u8>> {
    let ticket = Ticket {
        group: 1,
        term: 2,
        number: 3,
    };
    let grant = Grant {
        archive_time: 6,
        ticket,
        time: TIME,
        has_uncommitted: true,
    };
    let read = ReadCommand::all_of(
        table,
        Partitions::Keys(vec![mutation.key.clone()]),
        Seconds(1),
    );
    let lock = Lock {
        mode: Mode::Exclusive,
        may_wait: false,
        confirms: false,
        coordinator: HostId(Uuid::from_u128(9)),
        timeout_millis: 2_000,
        queue_max: std::num::NonZeroU8::new(3),
        age_millis: 7,
        bytes_max: 4_096,
        reads: [read.clone(), read.clone()].into(),
    };
    let confirming = Lock {
        confirms: true,
        ..lock.clone()
    };
    let (writes, status) = (vec![mutation.clone()], |one| {
        StepOutcome::Status(one).into()
    });
    let granted = StepOutcome::Granted(grant, vec![ReadResult::default(); 2]);
    let pairs: [(Step, Outcome); _] = [
        (Step::Lock(confirming), granted.clone().into()),
        (Step::Lock(lock.clone()), granted.into()),
        (Step::Lock(lock), StepOutcome::Busy.into()),
        (
            Step::Read(ticket, [read].into()),
            StepOutcome::Refused.into(),
        ),
        (
            Step::Pause(Arc::new([table.id].into())),
            StepOutcome::Busy.into(),
        ),
        (Step::Release(ticket), Outcome::Done),
        (Step::AwaitWrites(ticket), Outcome::Done),
        (Step::Confirm(ticket), Outcome::Done),
        (Step::Write(ticket, writes.clone()), Outcome::Done),
        (
            Step::Prepare(grant, partitions(), writes),
            status(Status::Prepared(TIME)),
        ),
        (Step::Query(TIME), status(Status::Committed(TIME))),
        (Step::Query(TIME), status(Status::Absent)),
        (Step::Query(TIME), status(Status::Forgotten)),
        (Step::Resolve(Decision::Commit(TIME)), Outcome::Done),
        (Step::Resolve(Decision::Abort), Outcome::Done),
        (Step::Forget { is_known: true }, Outcome::Done),
    ];
    let (header, token) = (Header::new(table, WriteTime(1)), mutation.token);
    Vec::from_iter(pairs.into_iter().flat_map(|(step, outcome)| {
        let operation = Operation::Transaction(TransactionId::new(TIME, 7), step);
        let response = request::encode_response(Ok(outcome.clone()));
        assert_eq!(
            request::decode_response(&response, &operation).unwrap(),
            outcome
        );
        let bytes = request::encode(header, token, &operation);
        assert_eq!(request::decode(&bytes), Ok((header, token, operation)));
        [bytes, response.to_vec()]
    }))
}

pub(crate) fn encoded(table: &Table, mutation: &Mutation) -> Vec<Vec<u8>> {
    let intent = Arc::new(WriteIntent {
        truncation: WriteTime(1),
        time: TIME,
        mutations: vec![mutation.clone()],
    });
    let prepare = |mode, write| {
        Change::Prepare(Prepared {
            archive_time: 6,
            partitions: partitions(),
            mode,
            write,
            time: TIME,
        })
    };
    let changes = [
        (1, prepare(Mode::Exclusive, Some(intent))),
        (2, prepare(Mode::Shared, None)),
        (2, prepare(Mode::Shared, None)),
        (2, Change::Resolve(Decision::Commit(TIME))),
        (3, Change::Resolve(Decision::Abort)),
        (4, Change::Forget { is_known: false }),
    ];
    let machine = Machine::new(Token(1));
    let mut records = Records::restore(Vec::new(), machine.last_time);
    records.archive_time = 6;
    let changes = changes.map(|(id, command)| {
        let (token, id) = (mutation.token, TransactionId(id));
        records.apply(token, id, command.clone());
        RecordChange { token, id, command }
    });
    let writes = Writes {
        truncation: WriteTime(1),
        time: TIME,
        replicated: 3,
        records: changes.into(),
        mutations: vec![mutation.clone()],
    };
    let (entry, snapshot) = (writes.encode(0), machine.encode(&records));
    let counted: usize = records.iter().map(|(_, _, one)| record_bytes(one)).sum();
    assert!(Machine::records_in(&snapshot).len() <= counted + 2 * partitions_bytes(&partitions()));
    assert_eq!(Command::decode(&entry), Ok(Command::Write(writes)));
    assert_eq!(
        Machine::decode_with_records(&snapshot),
        Ok((machine, records))
    );
    let mut all = messages(table, mutation);
    all.extend([entry.to_vec(), snapshot.to_vec()]);
    all
}
