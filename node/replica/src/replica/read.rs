//! Reads: of tables whose tablets are here, wherever their data lies.

use std::sync::Arc;

use cql_mutation::{ReadCommand, ReadResult, ReplicaRows};
use cql_schema::Table;
use node_cluster::SpaceAssignment;
use node_storage::{ReadOutput, SpaceRange};

use super::Replica;
use crate::error::FetchError;
use crate::request::Read;

impl Replica {
    /// Serves a read of a few single rows inline; `None` if it asks for more or must wait for its tablets.
    ///
    /// `moves` are those of the tablets by which this shard was found.
    ///
    /// # Errors
    /// [`FetchError`] if the table is gone or storage cannot read it.
    pub fn read_now(
        &self,
        table: &Arc<Table>,
        command: &ReadCommand,
        moves: u64,
    ) -> Result<Option<ReadOutput>, FetchError> {
        let state = self.state();
        if state.tablets.moves() != moves || self.pending_tablets.borrow().any_pending() {
            return Ok(None);
        }
        let route = state
            .route(table.id)
            .filter(|route| !route.has_replaced(table));
        let route = route.ok_or(FetchError::NoTable(table.id))?;
        if let [one] = route.spaces() {
            return Ok(self.store.read_now(table, command, &[range(one)])?);
        }
        let ranges: Vec<SpaceRange> = route.spaces().iter().map(range).collect();
        Ok(self.store.read_now(table, command, &ranges)?)
    }

    /// Serves a read, a page at most.
    ///
    /// `moves` are those of the tablets by which this shard was found.
    ///
    /// # Errors
    /// [`FetchError`] if tablets have moved, the table is gone, or storage cannot read it.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn read(
        &self,
        table: &Arc<Table>,
        command: &ReadCommand,
        moves: u64,
    ) -> Result<ReadOutput, FetchError> {
        let ranges = self.await_ranges(table, command, moves).await?;
        Ok(self.store.read(table, command, &ranges).await?)
    }

    /// Where the table is, once all partitions of the read are on this shard.
    async fn await_ranges(
        &self,
        table: &Table,
        command: &ReadCommand,
        moves: u64,
    ) -> Result<Vec<SpaceRange>, FetchError> {
        loop {
            let arrived = self.arrived.notified();
            match self.ranges(table, command, moves)? {
                Some(ranges) => return Ok(ranges),
                None => arrived.await,
            }
        }
    }

    /// Where the table is; `None` while partitions of the read are on their way to this shard.
    fn ranges(
        &self,
        table: &Table,
        command: &ReadCommand,
        moves: u64,
    ) -> Result<Option<Vec<SpaceRange>>, FetchError> {
        let state = self.state();
        if state.tablets.moves() != moves {
            return Err(FetchError::Moved);
        }
        let pending_tablets = self.pending_tablets.borrow();
        let is_served = !pending_tablets.any_pending()
            || pending_tablets.holds_all(table, &command.partitions, self.address(&state));
        if !is_served {
            return Ok(None);
        }
        let is_replaced = state
            .route(table.id)
            .is_some_and(|route| route.has_replaced(table));
        let ranges = state.space_assignments(table.id).filter(|_| !is_replaced);
        let ranges = ranges.ok_or(FetchError::NoTable(table.id))?;
        Ok(Some(ranges.iter().map(range).collect()))
    }

    /// As [`Replica::read`], until what was read is durable.
    pub(super) async fn read_durable(&self, read: &Read) -> Result<ReadResult, FetchError> {
        let response = self.read(&read.table, &read.command, read.moves).await?;
        let durable = self.store.durable(response.depends_on).await;
        durable.map_err(FetchError::Log)?;
        Ok(response.result)
    }

    /// The rows that a read finds, dead or alive, once they are durable.
    ///
    /// # Errors
    /// [`FetchError`] if tablets have moved, the table is gone, storage cannot read it, or the log has failed.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn read_mutations(&self, read: &Read) -> Result<ReplicaRows, FetchError> {
        let Read {
            table,
            command,
            moves,
        } = read;
        let ranges = self.await_ranges(table, command, *moves).await?;
        let (rows, depends_on) = self.store.read_rows(table, command, &ranges).await?;
        let durable = self.store.durable(depends_on).await;
        durable.map_err(FetchError::Log)?;
        Ok(rows)
    }
}

fn range(assignment: &SpaceAssignment) -> SpaceRange {
    SpaceRange {
        space: assignment.space,
        first: assignment.first,
        last: assignment.last,
    }
}
