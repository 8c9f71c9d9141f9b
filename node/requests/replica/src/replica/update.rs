//! Read-modify-write: reads a partition under its lock, and appends what follows from that as one frame.
//!
//! The lock is held from the read to the append, not until the sync. What can be done in one poll needs no lock, only that
//! nobody holds it. Plain writes take no lock.

use std::slice;
use std::sync::Arc;
use std::time::Duration;

use cql_mutation::{
    ConditionalUpdate, CounterWriter, Mutation, PageLimit, PartitionUpdate, Partitions,
    ReadCommand, ReadResult,
};
use cql_schema::Table;
use cql_types::{Consistency, PartitionKey, Seconds, Space, Token};
use node_cluster::TabletMap;
use node_env::{Deadline, injected_bug};
use node_paxos::{AcceptorState, Ballot, ProposerId, state_row};
use node_storage::{BareRow, LiveRows, LogPosition, ReadOutput, SpaceRange, StorageError};

use super::Replica;
use super::views::ViewWriter;
use crate::error::{ApplyError, FetchError, WriteCause, WriteError};
use crate::fencing::{FencingToken, Origin};
use crate::update::{Change, Found, Operation, ReplicaContext, Update, Updated};
use crate::view_updates::{Applied, Extent};

/// So many state rows are looked at in one page of a search for undecided values.
const STATE_PAGE: PageLimit = PageLimit {
    rows: 256,
    bytes: 256 << 10,
    visits: 1_024,
    ..PageLimit::NONE
};

/// The response to an update, which may leave when the position is durable. `None` if its tablet is not on this shard.
pub type UpdateResult = Result<Option<(Updated, LogPosition)>, WriteError>;

/// Where a partition is stored. An update starts again if that changes between its read and its append.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Place {
    space: Space,
    moves: u64,
    is_single: bool,
    /// It has been the only replica, and every majority includes it.
    was_single: bool,
    ballot_floor: Ballot,
}

/// What an update is about to write, and to respond.
struct Modification {
    response: Updated,
    mutations: Vec<Mutation>,
    origin: Origin,
    unstored_ballot: Option<Ballot>,
}

fn failed(error: StorageError) -> WriteError {
    WriteError::Failed(WriteCause::Fetch(Box::new(FetchError::Storage(error))))
}

impl Replica {
    /// The first 8 bytes of the counter writer ids of this run of the node.
    #[must_use]
    pub const fn process_id(&self) -> u64 {
        self.process_id
    }

    /// Runs an update in this poll; `Ok(None)` if it must wait or takes longer, and nothing was done.
    ///
    /// # Errors
    /// As [`Replica::update`].
    pub fn update_now(&self, update: &Update) -> UpdateResult {
        let can_write = update
            .operation
            .write_bytes(&update.key)
            .is_none_or(|bytes| self.store.can_admit(bytes));
        if !can_write
            || self.unknown_value(update)?.is_some()
            || self.locks.is_locked(update.table.id, update.token)
            || injected_bug!(self.store.bugs(), UnlockBeforeAppend)
        {
            return Ok(None);
        }
        let Some(place) = self.place(update)? else {
            return Ok(None);
        };
        let (range, now) = (SpaceRange::whole(place.space), self.clock.expiry_seconds());
        let (mut found, mut depends_on) = (Found::default(), LogPosition::NONE);
        if let Some(whole) = update.operation.read(&update.table, now) {
            let mut test = update.operation.element_test(&update.table);
            loop {
                let command = test.as_ref().map_or(&*whole, |test| &test.read);
                let token = command
                    .only_slice()
                    .and_then(|(key, _)| (*key == update.key).then_some(update.token));
                let read = self
                    .store
                    .try_read_inline(&update.table, command, token, &[range]);
                let output = match read.transpose() {
                    None => return Ok(None),
                    Some(Err(error)) if error.is_would_block() => return Ok(None),
                    Some(output) => output,
                };
                (found.rows, depends_on) = complete_rows(output, command)?;
                if is_last_read(test.take(), &update.table, found.rows.as_ref()) {
                    break;
                }
            }
        }
        if let Some(proposer) = update.operation.state_reader() {
            let state =
                self.store
                    .read_bare_row(place.space.companion(), update.token, &update.key);
            let Some(BareRow {
                row,
                depends_on: position,
            }) = state.map_err(failed)?
            else {
                return Ok(None);
            };
            if let Some(row) = row {
                found.state = state_row::parse(row.as_ref(), proposer)?;
            }
            depends_on = depends_on.max(position);
        }
        let modification = self.modify(update, place, found, now)?;
        self.apply_modification(modification, depends_on)
    }

    /// As [`Replica::update`], with a deadline.
    pub(crate) async fn update_until(&self, update: &Update, deadline: Deadline) -> UpdateResult {
        let done = deadline.run(self.update_locked(update)).await;
        let done = done.map_err(|_| WriteError::Overloaded(WriteCause::PartitionBusy))?;
        await_views(done?, deadline).await
    }

    /// Runs an update as soon as its partition is free, its tablet has arrived and storage admits it. The caller sets the deadline.
    ///
    /// # Errors
    /// [`WriteError`] says whether it may have been applied.
    ///
    /// # Cancel safety
    /// It may have been applied, if its table has views.
    pub async fn update(&self, update: &Update) -> UpdateResult {
        await_views(self.update_locked(update).await?, Deadline::never()).await
    }

    /// Cancel safe: nothing was applied.
    async fn update_locked(
        &self,
        update: &Update,
    ) -> Result<Option<(Updated, Applied)>, WriteError> {
        if let Some(value) = self.unknown_value(update)? {
            let table = update.table.id;
            let unknown = || {
                let is_known = self.state().knows_columns_of(table, &value);
                (!is_known).then_some(table).into_iter().collect()
            };
            Box::pin(self.await_known(&unknown)).await?;
        }
        let mut guard = Some(self.locks.lock(update.table.id, update.token).await?);
        if let Some(bytes) = update.operation.write_bytes(&update.key) {
            self.store.admit(bytes).await.map_err(ApplyError::from)?;
        }
        loop {
            self.await_tablet(update.table.id, update.token).await;
            let Some(place) = self.place(update)? else {
                return Ok(None);
            };
            let now = self.clock.expiry_seconds();
            let Some((found, depends_on)) = self.read_for(update, place, now).await? else {
                continue;
            };
            if injected_bug!(self.store.bugs(), UnlockBeforeAppend) {
                guard = None;
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            if guard.is_some() && self.place(update)? != Some(place) {
                continue;
            }
            let modification = self.modify(update, place, found, now)?;
            if matches!(modification.response, Updated::Conditional(_))
                && !modification.mutations.is_empty()
                && self.state().has_views(update.table.id)
            {
                return Box::pin(self.apply_with_views(update, place, modification)).await;
            }
            let done = self.apply_modification(modification, depends_on)?;
            return Ok(done.map(|(response, position)| {
                (
                    response,
                    Applied {
                        position,
                        ticket: None,
                    },
                )
            }));
        }
    }

    /// For a conditional update on the only replica. `None` if it must begin again.
    async fn apply_with_views(
        &self,
        update: &Update,
        place: Place,
        mut modification: Modification,
    ) -> Result<Option<(Updated, Applied)>, WriteError> {
        let writer = ViewWriter::new(self, modification.origin);
        let prepared = writer
            .prepare_admitted(&modification.mutations, Extent::Bounded)
            .await?;
        if prepared.is_deferred() {
            // Only Paxos keeps later conditional updates from seeing a part of it.
            return Ok(Some((
                Updated::Conditional(None),
                Applied {
                    position: LogPosition::NONE,
                    ticket: None,
                },
            )));
        }
        if self.place(update)? != Some(place) {
            return Ok(None);
        }
        match writer.commit(prepared, std::mem::take(&mut modification.mutations)) {
            Ok(applied) => {
                self.require_sync_of(&modification, applied.position);
                Ok(Some((modification.response, applied)))
            }
            Err(ApplyError::Moved(_)) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// `None` if a commit came in between, which takes no lock: then rows and state may not belong together.
    async fn read_for(
        &self,
        update: &Update,
        place: Place,
        now: Seconds,
    ) -> Result<Option<(Found, LogPosition)>, WriteError> {
        let range = SpaceRange::whole(place.space);
        let read_state = async || match update.operation.state_reader() {
            None => Ok::<_, WriteError>((AcceptorState::default(), LogPosition::NONE)),
            Some(proposer) => {
                let output = self
                    .read_space(
                        &state_row::TABLE,
                        &state_read(&update.key, now),
                        range.companion(),
                    )
                    .await
                    .map_err(failed)?;
                Ok((parse_state(&output.result, proposer)?, output.depends_on))
            }
        };
        let (state, state_position) = read_state().await?;
        let Some(whole) = update.operation.read(&update.table, now) else {
            return Ok(Some((Found { state, rows: None }, state_position)));
        };
        let mut test = update.operation.element_test(&update.table);
        let (rows, position) = loop {
            let command = test.as_ref().map_or(&*whole, |test| &test.read);
            let output = self.read_space(&update.table, command, range).await;
            let (rows, position) = complete_rows(output, command)?;
            if is_last_read(test.take(), &update.table, rows.as_ref()) {
                break (rows, position);
            }
        };
        let is_consistent = read_state().await?.0.committed == state.committed;
        Ok(is_consistent.then_some((Found { state, rows }, position.max(state_position))))
    }

    /// Boxed, so that the futures of updates stay small.
    async fn read_space(
        &self,
        table: &Arc<Table>,
        command: &ReadCommand,
        range: SpaceRange,
    ) -> Result<ReadOutput, StorageError> {
        Box::pin(
            self.store
                .read(table, command, slice::from_ref(&range), LiveRows),
        )
        .await
    }

    /// A value that its proposer has found on another replica, if it is newer than the schemas of both.
    #[inline]
    fn unknown_value(&self, update: &Update) -> Result<Option<Box<PartitionUpdate>>, WriteError> {
        if let Operation::Propose(proposal) = &update.operation
            && let Some(value) = &proposal.value
            && value.origin != proposal.ballot
        {
            let value = value.update()?;
            let is_known = self.state().knows_columns_of(update.table.id, &value);
            return Ok((!is_known).then(|| Box::new(value)));
        }
        Ok(None)
    }

    /// `None` unless this shard serves the partition now.
    fn place(&self, update: &Update) -> Result<Option<Place>, WriteError> {
        let (view, id) = (self.state(), update.table.id);
        let route = view
            .route(id)
            .filter(|route| !route.has_replaced(&update.table));
        let route = route.ok_or_else(|| WriteError::no_table(id))?;
        if matches!(update.fencing_token, FencingToken::Planned(time) if route.is_fenced_since(time))
        {
            return Err(WriteError::standby_changed());
        }
        let is_shared = matches!(update.fencing_token, FencingToken::Planned(_))
            && !route.is_local(update.token);
        if is_shared || route.is_frozen() || !view.permits(update.fencing_token, [id]) {
            return Err(WriteError::Stale);
        }
        let pending_tablets = self.pending_tablets.borrow();
        let is_served = route.owner(update.token) == Some(self.shard)
            && (!pending_tablets.any_pending()
                || pending_tablets.holds(id, update.token, self.address(&view)));
        if !is_served {
            return Ok(None);
        }
        let sets = route.replica_sets(update.token);
        Ok(Some(Place {
            space: route
                .space(update.token)
                .ok_or_else(|| WriteError::no_table(id))?,
            moves: view.tablets.moves(),
            is_single: sets.is_single,
            was_single: sets.write.len() == 1,
            ballot_floor: Ballot(route.ballot_floor()),
        }))
    }

    fn modify(
        &self,
        update: &Update,
        place: Place,
        mut found: Found,
        now: Seconds,
    ) -> Result<Modification, WriteError> {
        let Update {
            table,
            key,
            token,
            fencing_token,
            operation,
        } = update;
        // With the space: a replica that lost the table's data and has it again must not continue its totals.
        // Spaces differ in their low bits, so the epoch goes into the high ones.
        let epoch = self.store().counter_epoch().reverse_bits();
        let replica = place.space.0 ^ self.host_hash ^ epoch;
        let id = (u128::from(self.process_id) << 32 | u128::from(replica)).to_be_bytes();
        let [_, _, _, _, id @ ..] = id;
        let context = ReplicaContext {
            writer: CounterWriter {
                id,
                is_only_replica: place.is_single,
            },
            now,
            floor: if place.was_single && operation.state_reader().is_some() {
                let own = self.ballot_floors.get(*token, self.clock.newest_time());
                own.max(place.ballot_floor)
            } else {
                Ballot::NONE
            },
            table_floor: place.ballot_floor,
            write_time: &|| (!self.clock.is_outvoted()).then(|| self.clock.request_time()),
            may_omit_ballot: &|time| self.clock.conditional_times().try_use(time),
        };
        // A stream or a replay can bring a value back whose commit was purged here.
        found.state.accepted.take_if(|proposal| {
            let is_settled = |map: &TabletMap| {
                Some(proposal.ballot.0) < map.repair_times(*token).paxos_settled_before
            };
            proposal.ballot < place.ballot_floor
                && self
                    .state_seen()
                    .tablets
                    .get(table.id)
                    .is_some_and(is_settled)
        });
        let (response, change) = operation.modify(table, found, &context)?;
        let unstored_ballot = change.as_ref().and_then(|change| change.unstored_ballot);
        if let Some(Ballot(time)) = unstored_ballot {
            self.ballot_floors.raise(*token, time);
        }
        let mutations = change.map_or_else(Vec::new, |Change { update, .. }| {
            vec![Mutation {
                table: table.id,
                key: key.clone(),
                token: *token,
                partitioner: table.partitioner,
                update,
            }]
        });
        // Ballots of other nodes must not move this node's clock at its next start.
        let assigned = match response {
            // Its write time came from `request_time`, so the clock need not be read again.
            Updated::Conditional(_) => Some(self.clock.last_request_time()),
            Updated::Totals(_) => Some(self.clock.newest_time()),
            Updated::Vote(_) => None,
        };
        let origin = Origin {
            assigned,
            fencing_token: *fencing_token,
            level: Some(Consistency::One),
            is_repair: false,
        };
        Ok(Modification {
            response,
            mutations,
            origin,
            unstored_ballot,
        })
    }

    fn apply_modification(
        &self,
        mut modification: Modification,
        depends_on: LogPosition,
    ) -> UpdateResult {
        if modification.mutations.is_empty() {
            return Ok(Some((modification.response, depends_on)));
        }
        let is_vote = matches!(modification.response, Updated::Vote(_));
        match self.apply(
            std::mem::take(&mut modification.mutations),
            modification.origin,
        ) {
            Ok(_) if is_vote && injected_bug!(self.store.bugs(), SkipPaxosSync) => {
                Ok(Some((modification.response, LogPosition::NONE)))
            }
            Ok(position) => {
                self.require_sync_of(&modification, position);
                Ok(Some((modification.response, position)))
            }
            Err(ApplyError::Moved(_) | ApplyError::MustWait(_)) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    fn require_sync_of(&self, modification: &Modification, position: LogPosition) {
        if modification.unstored_ballot.is_some()
            && !injected_bug!(self.store.bugs(), SkipPaxosSync)
        {
            self.store.require_sync(position);
        }
    }

    /// The first and last tokens of each part of a space whose Paxos state was lost with a damaged block.
    #[must_use]
    pub fn lost_paxos_tokens(&self, space: Space) -> Vec<(Token, Token)> {
        let (state, losses) = (
            SpaceRange::whole(space).companion(),
            self.store.lost_ranges(),
        );
        let parts = losses.iter().filter_map(|lost| lost.within(state));
        parts.map(|part| (part.first, part.last)).collect()
    }

    /// One page of the search for undecided Paxos values in a table: their partitions and ballots, and how the search goes on.
    ///
    /// `command` reads state rows of tablets that this shard owns.
    ///
    /// # Errors
    /// The table is gone, or its state cannot be read.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn find_undecided(
        &self,
        space: Space,
        command: &mut Option<ReadCommand>,
    ) -> Result<Vec<(PartitionKey, Ballot)>, WriteError> {
        let Some(page) = command.take().map(|command| ReadCommand {
            page: STATE_PAGE,
            ..command
        }) else {
            return Ok(Vec::new());
        };
        let output = self
            .read_space(
                &state_row::TABLE,
                &page,
                SpaceRange::whole(space).companion(),
            )
            .await;
        let mut rows = output.map_err(failed)?.result;
        let mut undecided = Vec::new();
        for row in &rows {
            let state = row
                .row
                .map(|cells| state_row::parse(cells, ProposerId(0)))
                .transpose()?;
            let ballot = state
                .filter(AcceptorState::is_undecided)
                .map(|state| state.latest());
            undecided.extend(rows.partition_key(&row.partition).zip(ballot));
        }
        *command = rows.more.take().map(|position| ReadCommand {
            resume: Some(position),
            ..page
        });
        Ok(undecided)
    }
}

async fn await_views(done: Option<(Updated, Applied)>, deadline: Deadline) -> UpdateResult {
    let Some((response, applied)) = done else {
        return Ok(None);
    };
    let position = applied.position;
    applied.await_views(deadline).await?;
    Ok(Some((response, position)))
}

fn state_read(key: &PartitionKey, now: Seconds) -> ReadCommand {
    state_row::read(Partitions::Keys(vec![key.clone()]), now)
}

fn parse_state(rows: &ReadResult, proposer: ProposerId) -> Result<AcceptorState, WriteError> {
    match rows.iter().next().and_then(|row| row.row) {
        Some(row) => Ok(state_row::parse(row, proposer)?),
        None => Ok(AcceptorState::default()),
    }
}

/// Whether an operation keeps the rows that it has just read: they are not those of an element test, or that holds.
#[inline]
fn is_last_read(
    test: Option<Arc<ConditionalUpdate>>,
    table: &Table,
    rows: Option<&ReadResult>,
) -> bool {
    test.is_none_or(|test| rows.is_some_and(|rows| test.holds(table, rows)))
}

/// The rows, unless they end before their page does for any other limit than that of rows.
fn complete_rows(
    output: Result<ReadOutput, StorageError>,
    command: &ReadCommand,
) -> Result<(Option<ReadResult>, LogPosition), WriteError> {
    match output {
        Ok(ReadOutput { result, depends_on }) => {
            let is_complete = result.more.is_none()
                || result.row_count() >= command.page.rows.min(command.rows_left());
            let is_short = result.byte_count() as u64 <= command.page.bytes;
            Ok(((is_complete && is_short).then_some(result), depends_on))
        }
        Err(StorageError::RowOutgrowsPage) => Ok((None, LogPosition::NONE)),
        Err(error) => Err(failed(error)),
    }
}
