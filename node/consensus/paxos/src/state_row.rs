//! The acceptor's state as a row, one for each partition, in the companion space of its table.
//!
//! Each cell has its ballot as its write time, so the ordinary merge keeps the highest, and changes need no read.
//! In a mutation of the table the row is the last one, under a key that no other row can have. So a commit is one mutation,
//! which no hint or retry takes apart; the replica moves the row to its space.

use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use cql_mutation::{
    CellRef, ClusteringKey, ColumnRef, PARTITION_END, PartitionUpdate, Partitions, ReadCommand,
    RowBuf, RowBuilder, RowRef, Slice, Slices,
};
use cql_schema::{ColumnNumber, Table};
use cql_types::{CqlType, Seconds, WriteTime};

use crate::acceptor::AcceptorState;
use crate::proposal::{Ballot, FormatError, Proposal, ProposerId, Value};

const PROMISED: ColumnNumber = ColumnNumber(0);
const ACCEPTED: ColumnNumber = ColumnNumber(1);
const COMMITTED: ColumnNumber = ColumnNumber(2);
/// A set of proposer ids; the write time of each is the origin of a value.
const RECOVERED: ColumnNumber = ColumnNumber(3);

/// How long the ballot of a write without Paxos is kept: longer than clocks differ and requests take.
const DIRECT_BALLOT_TTL_S: u32 = 86_400;

/// About what an expiry or a deletion takes.
const SMALL_CELLS_BYTES: usize = 6;

/// The schema of state rows. Their partition keys are those of the table.
pub static TABLE: LazyLock<Arc<Table>> = LazyLock::new(|| {
    let recovered = CqlType::Set {
        element: Arc::new(CqlType::SmallInt),
        frozen: false,
    };
    let table = Table::builder("system", "paxos")
        .partition_key("key", CqlType::Blob)
        .regular("promised", CqlType::Blob)
        .regular("accepted", CqlType::Blob)
        .regular("committed", CqlType::Blob)
        .regular("recovered", recovered);
    let mut table = table
        .build()
        .unwrap_or_else(|error| unreachable!("the schema of Paxos state is invalid: {error}"));
    // Most reads of the state overwrite it, and the row cache would keep what compactions have purged.
    table.options.caching.clear();
    Arc::new(table)
});

/// Reads state rows.
#[must_use]
pub fn read(partitions: Partitions, now: Seconds) -> ReadCommand {
    ReadCommand {
        slices: Slices::new([Slice::row(&[])]),
        ..ReadCommand::all_of(&TABLE, partitions, now)
    }
}

/// The state in a row, as `proposer` is told it. A ballot that has expired counts while it is there.
///
/// # Errors
/// The accepted value has an unknown format.
pub fn parse(row: RowRef<'_>, proposer: ProposerId) -> Result<AcceptorState, FormatError> {
    let mut state = AcceptorState::default();
    for (number, column) in row.cells() {
        match (number, column) {
            (PROMISED, ColumnRef::Simple(cell)) => state.promised = Ballot(cell.timestamp),
            (COMMITTED, ColumnRef::Simple(cell)) => state.committed = Ballot(cell.timestamp),
            (ACCEPTED, ColumnRef::Simple(cell)) => {
                if let Some(bytes) = cell.live_value(Seconds::MIN) {
                    let value = Value::parse(Bytes::copy_from_slice(bytes))?;
                    state.accepted = Some(Proposal {
                        ballot: Ballot(cell.timestamp),
                        value,
                    });
                }
            }
            (RECOVERED, ColumnRef::Complex(ids)) => {
                let own = ids
                    .elements()
                    .find(|(id, _)| *id == proposer.0.to_be_bytes());
                state.recovered = own.map_or(Ballot::NONE, |(_, cell)| Ballot(cell.timestamp));
            }
            _ => {}
        }
    }
    Ok(state)
}

/// What a change of a state row does to undecided values: its ballot, and whether it adds one or ends those up to there.
#[must_use]
pub fn undecided_change(row: RowRef<'_>) -> Option<(Ballot, bool)> {
    let cells = row
        .cells()
        .filter_map(|(number, column)| match (number, column) {
            (COMMITTED, ColumnRef::Simple(cell)) => Some((Ballot(cell.timestamp), false)),
            (ACCEPTED, ColumnRef::Simple(cell)) => Some((
                Ballot(cell.timestamp),
                !cell.live_value(Seconds::MIN)?.is_empty(),
            )),
            _ => None,
        });
    cells.last()
}

fn with_state(mut update: PartitionUpdate, row: RowBuilder) -> PartitionUpdate {
    update.rows.reserve_exact(1);
    update
        .rows
        .push((ClusteringKey::new(PARTITION_END), row.finish()));
    update
}

/// Takes the state row out of an update, if it has one.
#[inline]
pub fn take(update: &mut PartitionUpdate) -> Option<RowBuf> {
    let (_, row) = update
        .rows
        .pop_if(|(key, _)| key.as_bytes() == PARTITION_END)?;
    Some(row)
}

/// Stores the promise of an acceptor whose state is `state`.
///
/// # Panics
/// If the acceptor knows a ballot that is not lower. The caller must reject such a request.
#[must_use]
pub fn promise(ballot: Ballot, state: &AcceptorState) -> PartitionUpdate {
    assert!(
        state.may_promise(ballot),
        "Paxos invariant violated: promises rise; {ballot:?} is promised after {:?}",
        state.highest()
    );
    let mut row = RowBuilder::with_capacity([0].into_iter());
    row.set(PROMISED, ballot.0, &[]);
    with_state(PartitionUpdate::default(), row)
}

/// Stores an accepted proposal. It never expires: no clock may make an acceptor forget a value.
///
/// # Panics
/// If `state` rules the proposal out. The caller must reject such a request.
#[must_use]
pub fn accept(proposal: &Proposal, state: &AcceptorState) -> PartitionUpdate {
    assert!(
        state.may_accept(proposal.ballot),
        "Paxos invariant violated: an acceptor keeps its promises; {:?} is accepted after {:?}",
        proposal.ballot,
        state.highest()
    );
    let mut row = RowBuilder::with_capacity([proposal.value_bytes().len()].into_iter());
    row.set(ACCEPTED, proposal.ballot.0, proposal.value_bytes());
    with_state(PartitionUpdate::default(), row)
}

/// Applies a value that was decided under `ballot`; `update` is the value's.
#[must_use]
pub fn commit(ballot: Ballot, value: &Value, update: PartitionUpdate) -> PartitionUpdate {
    let mut row = RowBuilder::with_capacity([0].into_iter());
    row.set(COMMITTED, ballot.0, &[]);
    // A value that was decided under a later ballot may have been finished by another proposer.
    // Without this record, its own proposer could evaluate again and apply the update twice.
    if ballot != value.origin {
        row.element(
            RECOVERED,
            &value.proposer.0.to_be_bytes(),
            CellRef::live(value.origin.0, &[]),
        );
    }
    with_state(update, row)
}

/// Applies an update on the only replica, without Paxos. Its ballot keeps later write times above it.
///
/// # Panics
/// If a value is undecided, or the ballot is too low.
#[must_use]
pub fn commit_directly(
    ballot: Ballot,
    state: &AcceptorState,
    update: PartitionUpdate,
    now: Seconds,
) -> PartitionUpdate {
    assert!(
        !state.is_undecided() && state.may_promise(ballot),
        "{ballot:?} is committed directly over {state:?}"
    );
    let mut row = RowBuilder::with_capacity([SMALL_CELLS_BYTES].into_iter());
    if let Some(accepted) = &state.accepted {
        // It would look undecided when this ballot expires.
        row.tombstone(ACCEPTED, accepted.ballot.0, now);
    }
    let expires_at = now.max(ballot.0.seconds()).after(DIRECT_BALLOT_TTL_S);
    row.cell(
        COMMITTED,
        CellRef::expiring(ballot.0, DIRECT_BALLOT_TTL_S, expires_at, &[]),
    );
    with_state(update, row)
}

/// Takes the committed ballot out of a state row that was exported from its space. The value stays accepted until it is pruned,
/// which is when all replicas have its commit.
pub fn remove_commit(update: &mut PartitionUpdate) {
    for (_, row) in &mut update.rows {
        let mut rest = RowBuilder::with_capacity([row.as_bytes().len()].into_iter());
        for (number, column) in row.as_ref().cells() {
            match column {
                ColumnRef::Simple(_) if number == COMMITTED => {}
                ColumnRef::Simple(cell) => {
                    rest.cell(number, cell);
                }
                ColumnRef::Complex(ids) => {
                    for (id, cell) in ids.elements() {
                        rest.element(number, id, cell);
                    }
                }
            }
        }
        *row = rest.finish();
    }
    update.rows.retain(|(_, row)| !row.as_ref().is_empty());
}

/// Whether a bound on the ballots of writes without Paxos is to be honoured: such a ballot is kept no longer than a day either.
#[must_use]
pub fn is_plausible(floor: Ballot, now: WriteTime) -> bool {
    floor <= Ballot(now).plus(i64::from(DIRECT_BALLOT_TTL_S) * 1_000_000)
}

/// Deletes the accepted value once all replicas have committed it under `ballot`.
#[must_use]
pub fn prune(ballot: Ballot, now: Seconds) -> PartitionUpdate {
    let mut row = RowBuilder::with_capacity([SMALL_CELLS_BYTES].into_iter());
    row.tombstone(ACCEPTED, ballot.0, now);
    with_state(PartitionUpdate::default(), row)
}
