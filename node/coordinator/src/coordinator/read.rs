//! The coordinator's entry points for reads.

use std::rc::Rc;
use std::sync::Arc;

use cql_mutation::{PageLimit, Partitions, ReadCommand};
use cql_schema::Table;
use cql_types::{Consistency, PartitionKey};
use node_env::Deadline;
use node_replica::{
    FetchError, LogPosition, Read, ReadError, ReadPage, ReplicaRequest, ShardResult, ShardView,
    check_tombstones, read_owner,
};

use super::Coordinator;
use crate::options::RequestOptions;
use crate::paxos::Paxos;
use crate::quorum::needs_one_replica;
use crate::read::{PendingRead, ReadOutcome, check_level, fragments};
use crate::system_tables::SystemRead;

impl Coordinator {
    /// Reads a page; inline if this shard can do it by a few look-ups.
    ///
    /// # Errors
    /// As [`Coordinator::read_async`].
    pub fn read(
        &self,
        state: &Rc<ShardView>,
        table: &Arc<Table>,
        command: &ReadCommand,
        options: RequestOptions,
    ) -> Result<ReadOutcome, ReadError> {
        self.local.tracer().note_table(table.id);
        if command.nearest.is_some() {
            let page = self.reader.read_async(
                Rc::clone(state),
                Arc::clone(table),
                command.clone(),
                options,
            );
            return Ok(ReadOutcome::Pending(page));
        }
        // A table with a route is kept in shards, and its keyspace need not be looked up.
        let route = state.route(table.id);
        if route.is_none()
            && let Some(read) = self.reader.read_system(state, table, command, options)?
        {
            return Ok(match read {
                SystemRead::Cached(result) => ReadOutcome::Local(result, LogPosition::NONE),
                SystemRead::Virtual(page) => ReadOutcome::Pending(page),
            });
        }
        if let Some(page) = self.read_serial(state, table, command, options) {
            return Ok(ReadOutcome::Pending(page));
        }
        check_level(state, table, options.level)?;
        let owner = read_owner(table, command, |token| {
            // A replica here is the nearest one.
            if needs_one_replica(options.level) {
                route.as_ref()?.read_owner(token)
            } else {
                route.as_ref()?.sole_owner(token)
            }
        });
        if owner == Some(self.local.shard())
            && let Some(response) = self
                .local
                .replica()
                .read_now(table, command, state.tablets.moves())
                .map_err(|error| ReadError::from_fetch(error, &command.page))?
        {
            self.local
                .tracer()
                .note_read(self.local.shard(), &response.result);
            check_tombstones(&response.result.stats, &command.page)?;
            return Ok(ReadOutcome::Local(response.result, response.depends_on));
        }
        // A traced read takes the slow path, which records the shard that responded.
        if let Some(other) = owner.filter(|owner| *owner != self.local.shard())
            && self.local.tracer().current().is_none()
        {
            let read = Read {
                table: Arc::clone(table),
                command: command.clone(),
                moves: state.tablets.moves(),
            };
            let deadline = Deadline::after(self.reader.page_timeout(command, options));
            let request = ReplicaRequest::ReadNow(Box::new(read));
            if let Ok(request_id) = self.local.shard_client().send(other, request, deadline) {
                return Ok(ReadOutcome::OtherShard(request_id));
            }
        }
        if owner.is_none()
            && let Some(key) = key_of_one_row(command)
            && route.is_some()
        {
            return Ok(ReadOutcome::Pending(self.reader.read_short_row(
                table.token(key),
                table,
                command,
                options,
            )));
        }
        Ok(ReadOutcome::Pending(self.read_async(
            Rc::clone(state),
            Arc::clone(table),
            command.clone(),
            options,
        )))
    }

    /// Takes the response of the shard that a read was sent to: it has the rows, or the read takes the slow path
    /// until its first `deadline`.
    ///
    /// # Errors
    /// As [`Coordinator::read_async`].
    pub fn on_shard_read(
        &self,
        response: ShardResult,
        level: Consistency,
        deadline: Deadline,
    ) -> Result<ReadOutcome, ReadError> {
        let response = response.map_err(|error| {
            ReadError::from_fetch(FetchError::NoResponse(error), &PageLimit::NONE)
        })?;
        let (read, found) = response.read_now();
        match found {
            Ok(Some(result)) => {
                check_tombstones(&result.stats, &read.command.page)?;
                // The other shard responds when what it read is durable there.
                Ok(ReadOutcome::Local(result, LogPosition::NONE))
            }
            Ok(None) => {
                let Read { table, command, .. } = *read;
                let timeout = Some(deadline.remaining());
                let options = RequestOptions { level, timeout };
                let page = self.read_async(self.local.state(), table, command, options);
                Ok(ReadOutcome::Pending(page))
            }
            Err(error) => Err(ReadError::from_fetch(error, &read.command.page)),
        }
    }

    /// Waits until a page is there, wherever it is read.
    ///
    /// # Errors
    /// As [`Coordinator::read_async`].
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn page(
        &self,
        mut outcome: ReadOutcome,
        options: RequestOptions,
    ) -> Result<ReadPage, ReadError> {
        loop {
            outcome = match outcome {
                ReadOutcome::Local(result, position) => return Ok(ReadPage::of(result, position)),
                ReadOutcome::OtherShard(request_id) => {
                    let deadline = request_id.deadline();
                    let response = self.shard_response(request_id).await;
                    self.on_shard_read(response, options.level, deadline)?
                }
                ReadOutcome::Pending(page) => return page.await,
            }
        }
    }

    /// Reads a page, wherever the partitions are.
    ///
    /// A page with a limit of rows may end earlier when half of its time is over, even without a row. Without such a
    /// limit nobody could go on, so the response is whole.
    ///
    /// # Errors
    /// [`ReadError::Tombstones`] if it comes over as many tombstones as the page may have, [`ReadError::Overloaded`] if there
    /// is no memory for it in time, and the others.
    ///
    /// # Cancel safety
    /// Safe.
    pub fn read_async(
        &self,
        state: Rc<ShardView>,
        table: Arc<Table>,
        command: ReadCommand,
        options: RequestOptions,
    ) -> PendingRead {
        match self.read_serial(&state, &table, &command, options) {
            Some(page) => page,
            None => self.reader.read_async(state, table, command, options),
        }
    }

    /// Reads a page of `table`, the mutation fragments of `base`, from this node alone.
    #[cold]
    pub fn read_fragments(
        &self,
        base: &Arc<Table>,
        table: &Arc<Table>,
        command: &ReadCommand,
        options: RequestOptions,
    ) -> PendingRead {
        Box::pin(fragments::read(
            Rc::clone(&self.reader),
            Arc::clone(base),
            Arc::clone(table),
            command.clone(),
            options,
        ))
    }

    /// `None` unless the read takes Paxos. A scan at SERIAL is one of a majority.
    #[inline]
    fn read_serial(
        &self,
        state: &ShardView,
        table: &Arc<Table>,
        command: &ReadCommand,
        options: RequestOptions,
    ) -> Option<PendingRead> {
        match (options.level, &command.partitions) {
            (Consistency::Serial | Consistency::LocalSerial, Partitions::Keys(keys))
                if Paxos::applies_to(state, table) && command.nearest.is_none() =>
            {
                Some(
                    self.paxos
                        .read(Arc::clone(table), keys.clone(), command.clone(), options),
                )
            }
            _ => None,
        }
    }
}

fn key_of_one_row(command: &ReadCommand) -> Option<&PartitionKey> {
    let Partitions::Keys(keys) = &command.partitions else {
        return None;
    };
    match (&keys[..], command.slices_of(keys.first()?).as_slice()) {
        ([key], [slice]) if slice.single_row().is_some() && command.resume.is_none() => Some(key),
        _ => None,
    }
}
