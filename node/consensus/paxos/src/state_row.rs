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
use cql_types::{Seconds, WriteTime};
use system_tables::system::paxos;

use crate::acceptor::AcceptorState;
use crate::proposal::{Ballot, FormatError, Proposal, ProposerId, Value};

const PROMISED: ColumnNumber = paxos::cell::PROMISED.number();
const ACCEPTED: ColumnNumber = paxos::cell::ACCEPTED.number();
const COMMITTED: ColumnNumber = paxos::cell::COMMITTED.number();
const RECOVERED: ColumnNumber = paxos::cell::RECOVERED.number();

/// How long the ballot of a write without Paxos is kept: longer than clocks differ and requests take.
const DIRECT_BALLOT_TTL_S: u32 = 86_400;

/// About what an expiry or a deletion takes.
const SMALL_CELLS_BYTES: usize = 6;

/// The schema of state rows. Their partition keys are those of the table.
pub static TABLE: LazyLock<Arc<Table>> = LazyLock::new(|| Arc::clone(paxos::TABLE.schema()));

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

#[cfg(test)]
mod tests {
    use cql_types::{Partitioner, table_id_for};

    use super::*;

    #[test]
    fn the_schema_is_that_of_every_release() {
        let id = table_id_for("system", "paxos");
        assert_eq!((TABLE.id.0, TABLE.version), (id, id));
        assert_eq!(TABLE.partitioner, Partitioner::Murmur3);
        assert!(!TABLE.options.caches_rows());
        let columns = [PROMISED, ACCEPTED, COMMITTED, RECOVERED].map(|number| {
            let column = TABLE.column_by_number(number).unwrap();
            format!("{} {} {}", number.0, column.name, column.ty)
        });
        assert_eq!(
            columns,
            [
                "0 promised blob",
                "1 accepted blob",
                "2 committed blob",
                "3 recovered set<smallint>"
            ]
        );
        assert_eq!(TABLE.regulars().len(), columns.len());
        assert!(system_tables::catalog::find(TABLE.id).is_none());
    }

    #[test]
    fn the_rows_are_those_of_every_release() {
        let (ballot, now) = (Ballot(WriteTime(5)), Seconds(1));
        let (state, empty) = (AcceptorState::default(), PartitionUpdate::default);
        let proposal = Proposal {
            ballot,
            value: None,
        };
        let recovered = Value::new(Ballot(WriteTime(3)), ProposerId(0x0102), &empty());
        let cases: [(PartitionUpdate, &[u8]); 5] = [
            (promise(ballot, &state), &[0x00, 0]),
            (accept(&proposal, &state), &[0x01, 0]),
            (
                commit(ballot, &recovered, empty()),
                &[0x02, 0, 0x40, 6, 0, 0, 0, 0x20, 2, 1, 2, 3, 0],
            ),
            (
                commit_directly(ballot, &state, empty(), now),
                &[0x0a, 0x80, 0xa3, 0x05, 2, 0],
            ),
            (prune(ballot, now), &[0x11, 2]),
        ];
        // The format, the flags, and the ballot as the base time.
        let front = [1, 0, 5, 0, 0, 0, 0, 0, 0];
        for (mut update, columns) in cases {
            let row = take(&mut update).unwrap();
            assert_eq!(row.as_bytes(), [&front[..], columns].concat());
        }
    }
}
