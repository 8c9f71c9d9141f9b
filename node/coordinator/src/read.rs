//! Reads: a page is put together from the answers of storage, which are small, until it is full or its time is half over.
//!
//! ```text
//!  command ─► room ─► part of the partitions ─► answers of its shard ─► next part ─► page
//!             (memory)   (split)                 └ again, from where the last one ended
//! ```

use std::collections::VecDeque;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_mutation::{PageLimit, Partitions, Position, ReadCommand, ReadResult, ReadStats};
use cql_schema::{KeyspaceKind, Table};
use cql_types::{Consistency, HostId, PartitionKey, ShardId, Token};
use futures_util::FutureExt as _;
use node_env::Deadline;
use node_replica::{
    Answer, FetchError, LogPosition, NoAnswer, Read, ReplicaRequest, ShardView, StorageError,
    Ticket,
};
use smallvec::SmallVec;
use system_tables::system::{batchlog_v2, messina_hints};

use crate::coordinator::{Coordinator, check_alive, wants_one};
use crate::error::ReadError;
use crate::memory::{PART_BYTES_MAX, ReadMemory, ReadRoom, SHORT_ROW_BYTES};
use crate::split::{Keeper, Part, Scope, split};
use crate::terms::Terms;

/// Rows and partitions that storage looks at before the coordinator looks at the time. Their answer is encoded in one turn.
const VISITS_PER_ANSWER: u64 = 2_048;

/// No commit log takes a longer write, whatever its options are.
const LONGEST_WRITE: u64 = 256 << 20;

/// A read under way.
pub type PendingRead = Pin<Box<dyn Future<Output = Result<ReadPage, ReadError>>>>;

/// What became of a read.
pub enum ReadOutcome {
    /// Answered here; the answer may leave when this position of the shard's log is durable.
    Here(ReadResult, LogPosition),
    /// Sent to the one shard that owns everything; its answer is for [`Coordinator::read_there`].
    Sent(Ticket),
    /// Under way.
    Elsewhere(PendingRead),
}

/// A page of rows, and the memory that it takes.
#[derive(Debug, Default)]
pub struct ReadPage {
    /// The rows, in order. None of them says where to go on.
    pub parts: Vec<ReadResult>,
    /// Where to go on; `None` if nothing is left.
    pub more: Option<Box<Position>>,
    /// What the page cost.
    pub stats: ReadStats,
    /// It may leave when this position of the shard's log is durable.
    pub depends_on: LogPosition,
    /// It is given back when this is dropped; an answer made of the page may keep its part.
    pub room: Option<ReadRoom>,
}

impl ReadPage {
    /// A page that was found at once.
    #[must_use]
    pub fn of(mut result: ReadResult, depends_on: LogPosition) -> Self {
        let mut page = Self {
            more: result.more.take(),
            ..Self::default()
        };
        page.add(result, depends_on);
        page
    }

    /// Bytes of the rows.
    #[must_use]
    pub fn byte_count(&self) -> u64 {
        let bytes = self.parts.iter().map(|part| part.byte_count() as u64);
        bytes.sum()
    }

    /// The rows as one answer.
    #[must_use]
    pub fn into_result(mut self) -> ReadResult {
        let mut whole = ReadResult::whole(std::mem::take(&mut self.parts));
        whole.more = self.more.take();
        // Also of parts without a row.
        whole.stats = self.stats;
        whole
    }

    fn add(&mut self, part: ReadResult, depends_on: LogPosition) {
        self.stats.add(part.stats);
        self.depends_on = self.depends_on.max(depends_on);
        if part.row_count() > 0 {
            self.parts.push(part);
        }
    }

    /// The position behind the last partition that has a row in the page.
    fn behind_last_partition(&self, remaining_rows: Option<u64>) -> Option<Box<Position>> {
        let part = self.parts.last()?;
        let last = part.iter().last()?;
        Some(Box::new(Position {
            token: last.partition.token,
            key: part.partition_key(&last.partition)?,
            clustering: None,
            partition_has_rows: true,
            remaining_rows,
            remaining_in_partition: None,
        }))
    }
}

/// How a page is read.
#[derive(Clone, Copy)]
struct Reading {
    scope: Scope,
    level: Consistency,
    /// Whether somebody can go on where it ends.
    may_end: bool,
}

/// By when a page has to be there.
#[derive(Clone, Copy)]
struct Patience {
    deadline: Deadline,
    wait: Duration,
}

impl Patience {
    fn late(self) -> ReadError {
        ReadError::Timeout {
            why: format!("no answer within {} ms", self.wait.as_millis()),
        }
    }

    /// Whether a page that may end anywhere should end here, so that it arrives in time.
    fn is_half_over(self) -> bool {
        self.deadline.remaining() < self.wait / 2
    }
}

impl Coordinator {
    /// Reads a page; in this turn if this shard can do it by a few look-ups.
    ///
    /// # Errors
    /// As [`Coordinator::read_later`].
    pub fn read(
        self: &Rc<Self>,
        state: &Rc<ShardView>,
        table: &Arc<Table>,
        command: &ReadCommand,
        terms: Terms,
    ) -> Result<ReadOutcome, ReadError> {
        self.nodes.tracer.note_table(table.id);
        // A table with a route is kept in shards, and its keyspace need not be looked up.
        let route = state.route(table.id);
        if route.is_none()
            && let Some(outcome) = self.read_own(state, table, command, terms)?
        {
            return Ok(outcome);
        }
        check_level(state, table, terms.level)?;
        let owner = one_owner(table, command, |token| {
            // A replica here is the nearest one.
            if wants_one(terms.level) {
                route.as_ref()?.owner(token)
            } else {
                route.as_ref()?.sole_owner(token)
            }
        });
        if owner == Some(self.shard())
            && let Some(answer) = self
                .replica
                .read_now(table, command, state.tablets.moves())
                .map_err(|error| read_error(error, &command.page))?
        {
            self.nodes.tracer.note_read(self.shard(), &answer.result);
            check_tombstones(&answer.result.stats, &command.page)?;
            return Ok(ReadOutcome::Here(answer.result, answer.depends_on));
        }
        // The long way knows which shard has answered.
        if let Some(other) = owner.filter(|owner| *owner != self.shard())
            && self.nodes.tracer.current().is_none()
        {
            let read = Read {
                table: Arc::clone(table),
                command: command.clone(),
                moves: state.tablets.moves(),
            };
            let deadline = Deadline::after(self.page_timeout(command, terms));
            let request = ReplicaRequest::ReadNow(Box::new(read));
            if let Ok(ticket) = self.siblings.send(other, request, deadline) {
                return Ok(ReadOutcome::Sent(ticket));
            }
        }
        if owner.is_none()
            && let Some(key) = key_of_one_row(command)
            && let Some(route) = route
        {
            let hosts = route.hosts(table.token(key)).collect();
            return Ok(ReadOutcome::Elsewhere(self.read_short_row(
                hosts,
                Arc::clone(table),
                command.clone(),
                terms,
            )));
        }
        Ok(ReadOutcome::Elsewhere(self.read_later(
            Rc::clone(state),
            Arc::clone(table),
            command.clone(),
            terms,
        )))
    }

    /// What became of a read that another shard was sent: it is there, or takes longer.
    ///
    /// # Errors
    /// As [`Coordinator::read_later`].
    pub fn read_there(
        self: &Rc<Self>,
        answer: Answer,
        terms: Terms,
    ) -> Result<ReadOutcome, ReadError> {
        let answer =
            answer.map_err(|error| read_error(FetchError::NoAnswer(error), &PageLimit::NONE))?;
        let (read, found) = answer.read_now();
        match found {
            Ok(Some(result)) => {
                check_tombstones(&result.stats, &read.command.page)?;
                // The other shard answers when what it read is durable there.
                Ok(ReadOutcome::Here(result, LogPosition::NONE))
            }
            Ok(None) => {
                let Read { table, command, .. } = *read;
                let page = self.read_later(self.state(), table, command, terms);
                Ok(ReadOutcome::Elsewhere(page))
            }
            Err(error) => Err(read_error(error, &read.command.page)),
        }
    }

    /// Waits until a page is there, wherever it is read.
    ///
    /// # Errors
    /// As [`Coordinator::read_later`].
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn page(
        self: &Rc<Self>,
        mut outcome: ReadOutcome,
        terms: Terms,
    ) -> Result<ReadPage, ReadError> {
        loop {
            outcome = match outcome {
                ReadOutcome::Here(result, position) => return Ok(ReadPage::of(result, position)),
                ReadOutcome::Sent(ticket) => {
                    self.read_there(self.answer_to(ticket).await, terms)?
                }
                ReadOutcome::Elsewhere(page) => return page.await,
            }
        }
    }

    /// Reads a page, wherever the partitions are.
    ///
    /// A page with a limit of rows may end earlier when half of its time is over, even without a row. Without such a
    /// limit nobody could go on, so the answer is whole.
    ///
    /// # Errors
    /// [`ReadError::Tombstones`] if it comes over as many tombstones as the page may have, [`ReadError::Overloaded`] if there
    /// is no memory for it in time, and the others.
    ///
    /// # Cancel safety
    /// Safe.
    pub fn read_later(
        self: &Rc<Self>,
        state: Rc<ShardView>,
        table: Arc<Table>,
        command: ReadCommand,
        terms: Terms,
    ) -> PendingRead {
        let coordinator = Rc::clone(self);
        Box::pin(async move {
            coordinator.nodes.tracer.note_table(table.id);
            if let Some(found) = coordinator.read_own(&state, &table, &command, terms)? {
                drop(state);
                return coordinator.page(found, terms).await;
            }
            if state
                .route(table.id)
                .is_some_and(|route| route.has_replaced(&table))
            {
                let why = format!("unconfigured table {}", table.name);
                return Err(ReadError::Refused { why });
            }
            check_level(&state, &table, terms.level)?;
            let reading = Reading {
                scope: if wants_one(terms.level) {
                    Scope::Nearest
                } else {
                    Scope::Several
                },
                level: terms.level,
                // Without a limit of rows nobody could go on, so the answer is whole.
                may_end: command.page.rows != u64::MAX,
            };
            let parts = route(&state, &table, &command, reading.scope)?;
            // A read may take long, and the state is large.
            drop(state);
            let wait = coordinator.page_timeout(&command, terms);
            let patience = Patience {
                deadline: Deadline::after(wait),
                wait,
            };
            let _place = coordinator
                .memory
                .place(
                    coordinator.scheduler(),
                    command.page.bytes,
                    patience.deadline,
                )
                .await?;
            let room = coordinator
                .memory
                .room(command.page.bytes, patience.deadline);
            let room = room.await?;
            let page = coordinator.read_parts(&table, command, parts, reading, patience, room);
            patience
                .deadline
                .run(page)
                .await
                .map_err(|_| patience.late())?
        })
    }

    /// How long a page of a read may take, whatever table it is of.
    pub(crate) fn page_timeout(&self, command: &ReadCommand, terms: Terms) -> Duration {
        terms.timeout.unwrap_or_else(|| match command.partitions {
            Partitions::Keys(_) => self.options.get().read_timeout,
            Partitions::Range { .. } => self.options.get().range_timeout,
        })
    }

    /// Reads a part of a page from what this node keeps, for a coordinator here or elsewhere, and waits until it is durable.
    /// It may end anywhere.
    ///
    /// # Errors
    /// As [`Coordinator::read_later`], and [`ReadError::RowOutgrowsPage`] for a row above the command's limit.
    pub(crate) async fn read_here(
        self: &Rc<Self>,
        table: &Arc<Table>,
        command: &ReadCommand,
        deadline: Deadline,
    ) -> Result<ReadResult, ReadError> {
        let (result, depends_on) = match self.read_here_now(table, command)? {
            Some(answer) => answer,
            // On the heap, so that the reads that need none of it stay small.
            None => {
                self.read_shards(table, command, deadline)
                    .boxed_local()
                    .await?
            }
        };
        let durable = self.durable_at(depends_on).await;
        durable.map_err(|error| ReadError::Failed {
            why: error.to_string(),
        })?;
        Ok(result)
    }

    /// As [`Coordinator::read_here`], if this shard can do it by a few look-ups.
    pub(crate) fn read_here_now(
        &self,
        table: &Arc<Table>,
        command: &ReadCommand,
    ) -> Result<Option<(ReadResult, LogPosition)>, ReadError> {
        let state = self.state();
        if one_owner(table, command, |token| state.owner(table.id, token)) != Some(self.shard()) {
            return Ok(None);
        }
        let answer = self.replica.read_now(table, command, state.tablets.moves());
        let answer = answer.map_err(|error| read_error(error, &command.page))?;
        answer
            .inspect(|answer| self.nodes.tracer.note_read(self.shard(), &answer.result))
            .map(|answer| Ok((fitting(answer.result, &command.page)?, answer.depends_on)))
            .transpose()
    }

    async fn read_shards(
        self: &Rc<Self>,
        table: &Arc<Table>,
        command: &ReadCommand,
        deadline: Deadline,
    ) -> Result<(ReadResult, LogPosition), ReadError> {
        let reading = Reading {
            scope: Scope::Node,
            level: Consistency::One,
            may_end: true,
        };
        let parts = route(&self.state(), table, command, reading.scope)?;
        let patience = Patience {
            deadline,
            wait: deadline.remaining(),
        };
        let room = self
            .served_memory
            .room(command.page.bytes, deadline)
            .await?;
        let page = self.read_parts(table, command.clone(), parts, reading, patience, room);
        let page = deadline.run(page).await.map_err(|_| patience.late())??;
        let depends_on = page.depends_on;
        Ok((fitting(page.into_result(), &command.page)?, depends_on))
    }

    /// Reads one row from its replicas, in the hope that it is short. There is room for a few pages at a time only, and
    /// so few would be on their way between nodes; a short row takes no more than its request, which is counted.
    fn read_short_row(
        self: &Rc<Self>,
        hosts: SmallVec<[HostId; 3]>,
        table: Arc<Table>,
        mut command: ReadCommand,
        terms: Terms,
    ) -> PendingRead {
        let (coordinator, limit) = (Rc::clone(self), command.page);
        let deadline = Deadline::after(self.page_timeout(&command, terms));
        command.page.bytes = limit.bytes.min(2 * SHORT_ROW_BYTES);
        command.page.row_bytes = limit.row_bytes.min(SHORT_ROW_BYTES);
        Box::pin(async move {
            match coordinator
                .read_from_nodes(&hosts, &table, &command, terms.level, deadline)
                .await
            {
                Ok(row) if row.more.is_none() => {
                    check_tombstones(&row.stats, &limit)?;
                    return Ok(ReadPage::of(row, LogPosition::NONE));
                }
                Ok(_) | Err(ReadError::RowOutgrowsPage) => command.page = limit,
                Err(error) => return Err(error),
            }
            let terms = Terms {
                timeout: Some(deadline.remaining()),
                ..terms
            };
            coordinator
                .read_later(coordinator.state(), table, command, terms)
                .await
        })
    }

    /// Asks one part after the other until the page is full.
    async fn read_parts(
        self: &Rc<Self>,
        table: &Arc<Table>,
        mut command: ReadCommand,
        mut parts: VecDeque<Routed>,
        reading: Reading,
        patience: Patience,
        mut room: ReadRoom,
    ) -> Result<ReadPage, ReadError> {
        let (level, may_end, deadline) = (reading.level, reading.may_end, patience.deadline);
        let memory = match reading.scope {
            Scope::Node => &self.served_memory,
            Scope::Nearest | Scope::Several => &self.memory,
        };
        let mut limit = command.page;
        if may_end {
            limit.bytes = limit.bytes.min(room.answer_bytes());
        }
        let limited = command.row_limit.is_some();
        let mut rows_left = command.rows_left();
        let mut left = Some(limit);
        let mut page = ReadPage::default();
        while let Some(Routed { part, moves }) = parts.pop_front() {
            let Some(mut page_left) = left else {
                page.more = page.behind_last_partition(limited.then_some(rows_left));
                break;
            };
            command.partitions = part.partitions;
            command.row_limit = limited.then_some(rows_left);
            command.resume = part.resume;
            if let Some(position) = &mut command.resume {
                position.remaining_rows = limited.then_some(rows_left);
            }
            loop {
                if limit.bytes - page_left.bytes >= room.answer_bytes() {
                    memory
                        .outgrow(&mut room, page.byte_count(), deadline)
                        .await?;
                }
                command.page = PageLimit {
                    bytes: page_left.bytes.min(room.answer_bytes()).min(PART_BYTES_MAX),
                    visits: VISITS_PER_ANSWER,
                    row_bytes: row_bytes(memory, &room, table).min(limit.row_bytes),
                    ..page_left
                };
                let answer = self
                    .read_part(&part.keeper, table, &command, moves, level, deadline)
                    .await?;
                if let Err(FetchError::Moved) = answer {
                    // What is left of this part may be elsewhere now. The parts behind it find out when it is their turn.
                    let mut again = route(&self.state(), table, &command, reading.scope)?;
                    again.append(&mut parts);
                    (parts, left) = (again, Some(page_left));
                    break;
                }
                let is_too_long = matches!(
                    answer,
                    Err(FetchError::Storage(StorageError::RowOutgrowsPage))
                );
                if is_too_long && command.page.row_bytes == limit.row_bytes {
                    // The limit is that of the coordinator that asks, and it is for that one to find more room.
                    return Err(ReadError::RowOutgrowsPage);
                }
                if is_too_long && !room.may_outgrow() {
                    // Storage does not wait for memory itself: two shards could wait for each other.
                    memory
                        .outgrow(&mut room, page.byte_count(), deadline)
                        .await?;
                    continue;
                }
                let answer = answer.map_err(|error| read_error(error, &command.page));
                let (mut answer, position) = answer?;
                let more = answer.more.take();
                left = page_left.remaining_after(&answer);
                rows_left = rows_left.saturating_sub(answer.row_count());
                page.add(answer, position);
                check_tombstones(&page.stats, &limit)?;
                match (more, left) {
                    (None, _) => break,
                    (Some(more), Some(left)) if !(may_end && patience.is_half_over()) => {
                        command.resume = Some(more);
                        page_left = left;
                    }
                    (more, _) => {
                        page.more = more;
                        page.room = Some(room);
                        return Ok(page);
                    }
                }
            }
            if rows_left == 0 {
                break;
            }
        }
        page.room = Some(room);
        Ok(page)
    }

    /// Asks the keeper of a part once. The inner error is that of a replica, with which the page may be able to go on.
    async fn read_part(
        self: &Rc<Self>,
        keeper: &Keeper,
        table: &Arc<Table>,
        command: &ReadCommand,
        moves: u64,
        level: Consistency,
        deadline: Deadline,
    ) -> Result<Result<(ReadResult, LogPosition), FetchError>, ReadError> {
        let hosts = match keeper {
            Keeper::Shard(shard) => {
                let read = self
                    .read_shard(*shard, table, command, moves, deadline)
                    .await;
                return Ok(read.inspect(|(rows, _)| self.nodes.tracer.note_read(*shard, rows)));
            }
            Keeper::Nodes(hosts) => hosts,
        };
        // On the heap, so that a node alone does not carry it in every read.
        match self
            .read_from_nodes(hosts, table, command, level, deadline)
            .boxed_local()
            .await
        {
            Err(ReadError::RowOutgrowsPage) => {
                Ok(Err(FetchError::Storage(StorageError::RowOutgrowsPage)))
            }
            found => Ok(Ok((found?, LogPosition::NONE))),
        }
    }

    async fn read_shard(
        &self,
        shard: ShardId,
        table: &Arc<Table>,
        command: &ReadCommand,
        moves: u64,
        deadline: Deadline,
    ) -> Result<(ReadResult, LogPosition), FetchError> {
        if shard == self.shard() {
            let answer = self.replica.read(table, command, moves).await?;
            return Ok((answer.result, answer.depends_on));
        }
        let read = ReplicaRequest::Read(Box::new(Read {
            table: Arc::clone(table),
            command: command.clone(),
            moves,
        }));
        let answer = self.siblings.ask(shard, read, deadline).await;
        let rows = answer.map_err(FetchError::NoAnswer)?.rows()?;
        // The other shard answers when what it read is durable there.
        Ok((rows, LogPosition::NONE))
    }
}

fn key_of_one_row(command: &ReadCommand) -> Option<&PartitionKey> {
    let Partitions::Keys(keys) = &command.partitions else {
        return None;
    };
    match (&keys[..], command.slices.as_slice()) {
        ([key], [slice]) if slice.single_row().is_some() && command.resume.is_none() => Some(key),
        _ => None,
    }
}

/// The most bytes of one row in an answer with this room.
fn row_bytes(memory: &ReadMemory, room: &ReadRoom, table: &Table) -> u64 {
    // A row of a queue is one write, of a run that may have had higher limits. Unread, it would block those behind it.
    let is_queue = || {
        [
            messina_hints::TABLE.schema().id,
            batchlog_v2::TABLE.schema().id,
        ]
        .contains(&table.id)
    };
    if room.may_outgrow() && is_queue() {
        return LONGEST_WRITE;
    }
    memory.row_bytes(room)
}

/// Storage measures only the rows that it keeps in parts, and a coordinator may want a shorter one.
fn fitting(result: ReadResult, limit: &PageLimit) -> Result<ReadResult, ReadError> {
    if limit.row_bytes == SHORT_ROW_BYTES && result.byte_count() as u64 > SHORT_ROW_BYTES {
        return Err(ReadError::RowOutgrowsPage);
    }
    Ok(result)
}

/// The shard that owns all partitions that a read names, if one does.
fn one_owner(
    table: &Table,
    command: &ReadCommand,
    owner: impl Fn(Token) -> Option<ShardId>,
) -> Option<ShardId> {
    let Partitions::Keys(keys) = &command.partitions else {
        return None;
    };
    let mut owners = keys.iter().map(|key| owner(table.token(key)));
    let first = owners.next()??;
    owners.all(|owner| owner == Some(first)).then_some(first)
}

/// A part of a read on its way to a shard.
struct Routed {
    part: Part,
    /// The moves of the tablets by which the shard was found.
    moves: u64,
}

fn route(
    state: &ShardView,
    table: &Table,
    command: &ReadCommand,
    scope: Scope,
) -> Result<VecDeque<Routed>, ReadError> {
    let parts = split(state, table, command, scope).ok_or_else(|| ReadError::Refused {
        why: format!("unconfigured table {}", table.name),
    })?;
    let moves = state.tablets.moves();
    let parts = parts.into_iter().map(|part| Routed { part, moves });
    Ok(parts.collect())
}

/// Answers reads of the node's own tables from the image, which has no rows of virtual ones.
pub(crate) fn read_image(
    state: &ShardView,
    table: &Table,
    command: &ReadCommand,
) -> Result<Option<ReadResult>, ReadError> {
    let kind = state
        .schema
        .keyspace(&table.keyspace)
        .map(|keyspace| keyspace.kind);
    match kind {
        Some(KeyspaceKind::User) => Ok(None),
        // Some of the node's own tables are kept in shards, like those of users.
        Some(KeyspaceKind::System) if state.tablets.get(table.id).is_some() => Ok(None),
        Some(KeyspaceKind::System | KeyspaceKind::Virtual) => {
            Ok(Some(state.read_system_table(table, command)))
        }
        None => Err(ReadError::Refused {
            why: format!("unconfigured table {}", table.name),
        }),
    }
}

fn check_level(state: &ShardView, table: &Table, level: Consistency) -> Result<(), ReadError> {
    match level {
        Consistency::Any => Err(ReadError::Refused {
            why: format!("{level} ConsistencyLevel is only supported for writes"),
        }),
        // Where other nodes have replicas, those that live are counted for each partition.
        _ if wants_one(level) || state.is_shared(table.id) => Ok(()),
        _ => check_alive(state, table, level).map_err(ReadError::Unavailable),
    }
}

/// A page that comes over as many tombstones as it may have is none.
fn check_tombstones(stats: &ReadStats, limit: &PageLimit) -> Result<(), ReadError> {
    if stats.tombstones < limit.tombstones {
        return Ok(());
    }
    Err(ReadError::Tombstones(stats.tombstones))
}

fn read_error(error: FetchError, page: &PageLimit) -> ReadError {
    let why = error.to_string();
    match error {
        FetchError::NoTable(_) => ReadError::Refused { why },
        FetchError::Storage(StorageError::RowOutgrowsPage) => ReadError::Refused {
            why: format!(
                "a row has more than {} bytes in the columns that are asked for, and an answer can hold no more of one \
                 row; select fewer of its columns, or single elements, such as m['key']",
                page.row_bytes
            ),
        },
        FetchError::NoAnswer(NoAnswer::NotSent | NoAnswer::Late) => ReadError::Timeout { why },
        FetchError::Storage(_)
        | FetchError::Log(_)
        | FetchError::Moved
        | FetchError::NoAnswer(NoAnswer::Stopping | NoAnswer::Dropped) => ReadError::Failed { why },
    }
}
