//! Reads: of tables whose tablets are here, wherever their data lies.

use std::rc::Rc;
use std::sync::Arc;

use cql_mutation::{DirectRead, PartitionUpdate, ReadCommand, ReadResult, ReplicaRows};
use cql_schema::Table;
use cql_types::Token;
use node_storage::{
    LiveRows, LogPosition, ReadOutput, SpaceRange, StorageError, WithTombstones,
    keys_of_single_rows,
};

use super::Replica;
use crate::error::FetchError;
use crate::fallback::{Fallback, PointError};
use crate::request::Read;
use crate::view::{Route, ShardView};

impl Replica {
    /// Serves a read of a few single rows or of a short slice inline; `None` if it asks for more or must wait for its tablets.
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
        Ok(self
            .store
            .read_now(table, command, route.ranges(), LiveRows)?)
    }

    /// Serves a [point read](crate::keys_of_single_rows) or a short slice that this shard has routed
    /// to itself in the state `planned`. `token` is that of the first partition.
    ///
    /// # Errors
    /// [`PointError`] says whether the general read can serve it.
    #[inline]
    pub fn read_inline(
        &self,
        planned: &ShardView,
        route: &Route,
        table: &Table,
        command: &ReadCommand,
        token: Token,
    ) -> Result<ReadOutput, PointError> {
        if std::ptr::eq(&*self.state(), planned) {
            self.read_routed(route, table, command, token)
        } else {
            self.read_point(table, command, token, planned.tablets.moves())
        }
    }

    /// As [`Replica::read_inline`], for a read whose rows go to its sink. Returns the position of the
    /// log that they depend on.
    ///
    /// # Errors
    /// As [`Replica::read_inline`].
    #[inline]
    pub fn read_direct(
        &self,
        planned: &ShardView,
        route: &Route,
        read: &mut DirectRead<'_>,
    ) -> Result<LogPosition, PointError> {
        let (table, command) = (read.table(), read.command());
        let newest;
        let route = if std::ptr::eq(&*self.state(), planned) {
            route
        } else {
            newest = self.newest_route(table, planned.tablets.moves())?;
            &*newest
        };
        self.read_if_served(route, table, || {
            self.store.read_direct(read, route.ranges())
        })
        .map_err(|error| name_long_slice(error, command))
    }

    /// As [`Replica::read_inline`], for a read that was routed after so many `moves` of tablets.
    pub(super) fn read_point(
        &self,
        table: &Table,
        command: &ReadCommand,
        token: Token,
        moves: u64,
    ) -> Result<ReadOutput, PointError> {
        let route = self.newest_route(table, moves)?;
        self.read_routed(&route, table, command, token)
    }

    /// The route in the newest state, unless tablets have moved since a read was routed.
    fn newest_route(&self, table: &Table, moves: u64) -> Result<Rc<Route>, PointError> {
        let state = self.state();
        if state.tablets.moves() != moves {
            return Err(PointError::Declined(Fallback::TabletMoved));
        }
        let route = state.route(table.id);
        route.ok_or(PointError::Failed(FetchError::NoTable(table.id)))
    }

    /// `route` is of the newest state, and leads to this shard.
    fn read_routed(
        &self,
        route: &Route,
        table: &Table,
        command: &ReadCommand,
        token: Token,
    ) -> Result<ReadOutput, PointError> {
        self.read_if_served(route, table, || {
            self.store
                .try_read_inline(table, command, Some(token), route.ranges())
        })
        .map_err(|error| name_long_slice(error, command))
    }

    /// Runs a point read of storage, unless a tablet has yet to arrive or the table was replaced.
    #[inline]
    fn read_if_served<T>(
        &self,
        route: &Route,
        table: &Table,
        read: impl FnOnce() -> Result<Option<T>, StorageError>,
    ) -> Result<T, PointError> {
        if self.pending_tablets.borrow().any_pending() {
            return Err(PointError::Declined(Fallback::TabletMoved));
        }
        if route.has_replaced(table) {
            return Err(PointError::Failed(FetchError::NoTable(table.id)));
        }
        match read() {
            Ok(Some(output)) => Ok(output),
            Ok(None) => Err(PointError::Declined(Fallback::LongRow)),
            Err(error) if error.is_would_block() => Err(PointError::Declined(Fallback::NeedsDisk)),
            Err(error) => Err(PointError::Failed(error.into())),
        }
    }

    /// As [`Replica::read_now`], for one partition as it is stored, with its deletions.
    ///
    /// # Errors
    /// [`FetchError`] if storage cannot read it.
    pub fn read_mutations_now(
        &self,
        table: &Table,
        command: &ReadCommand,
    ) -> Result<Option<PartitionUpdate>, FetchError> {
        match self.state().route(table.id) {
            Some(route) if !self.pending_tablets.borrow().any_pending() => Ok(self
                .store
                .read_now(table, command, route.ranges(), WithTombstones)?),
            Some(_) | None => Ok(None),
        }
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
        let route = self.await_route(table, command, moves).await?;
        let output = match command.nearest {
            None => {
                self.store
                    .read(table, command, route.ranges(), LiveRows)
                    .await
            }
            // On the heap, so that other reads do not carry it.
            Some(_) => Box::pin(self.store.search(table, command, route.ranges())).await,
        };
        self.check_still_stored(table, &route)?;
        Ok(output?)
    }

    /// A range that was discarded during a read may have returned anything.
    fn check_still_stored(&self, table: &Table, before: &Rc<Route>) -> Result<(), FetchError> {
        let now = self
            .state()
            .route(table.id)
            .ok_or(FetchError::NoTable(table.id))?;
        let is_kept = |old: &SpaceRange| {
            now.ranges()
                .binary_search_by_key(&old.first, |new| new.first)
                .is_ok_and(|index| now.ranges().get(index) == Some(old))
        };
        if std::ptr::eq(now.ranges(), before.ranges()) || before.ranges().iter().all(is_kept) {
            return Ok(());
        }
        Err(FetchError::Moved)
    }

    /// Where the table is, once all partitions of the read are on this shard.
    async fn await_route(
        &self,
        table: &Table,
        command: &ReadCommand,
        moves: u64,
    ) -> Result<Rc<Route>, FetchError> {
        loop {
            let arrived = self.arrived.notified();
            match self.served_route(table, command, moves)? {
                Some(route) => return Ok(route),
                None => arrived.await,
            }
        }
    }

    /// Where the table is; `None` while partitions of the read are on their way to this shard.
    fn served_route(
        &self,
        table: &Table,
        command: &ReadCommand,
        moves: u64,
    ) -> Result<Option<Rc<Route>>, FetchError> {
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
        let route = state
            .route(table.id)
            .filter(|route| !route.has_replaced(table));
        route.map(Some).ok_or(FetchError::NoTable(table.id))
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
        let route = self.await_route(table, command, *moves).await?;
        let output = self
            .store
            .read(table, command, route.ranges(), WithTombstones)
            .await;
        self.check_still_stored(table, &route)?;
        let (rows, depends_on) = output?;
        let durable = self.store.durable(depends_on).await;
        durable.map_err(FetchError::Log)?;
        Ok(rows)
    }
}

/// Storage declines a slice as it does a long row, but a trace should tell them apart.
#[cold]
fn name_long_slice(error: PointError, command: &ReadCommand) -> PointError {
    match error {
        PointError::Declined(Fallback::LongRow) if keys_of_single_rows(command).is_none() => {
            PointError::Declined(Fallback::LongSlice)
        }
        PointError::Declined(_) | PointError::Failed(_) => error,
    }
}
