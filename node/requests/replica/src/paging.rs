//! Paging: a page is assembled from the small responses of shards or replicas, until it is full or half of its time is over.
//!
//! ```text
//!  command ─► permit ─► part of the partitions ─► responses of its target ─► next part ─► page
//!          (read_memory)   (read_routing)           └ again, from where the last one ended
//! ```
//!
//! Parts that lie wholly within the page are read in parallel, as a [wave](crate::wave).

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use cql_mutation::{
    IndexedCondition, PageLimit, Partitions, Position, ReadCommand, ReadResult, ReadStats,
};
use cql_schema::{Index, Table};
use node_cluster::ClusterFeature;
use node_env::Deadline;
use node_storage::{LogPosition, StorageError};
use system_tables::system::{batchlog_v2, messina_hints};
use tokio::task::yield_now;

use crate::error::{FetchError, ReadCause, ReadError};
use crate::local_shards::LocalShards;
use crate::prefetch::Prefetch;
use crate::read_memory::{PART_BYTES_MAX, ReadMemory, ReadMode, ReadPermit};
use crate::read_routing::{
    ReadHosts, ReadTarget, RoutedAt, RoutedPart, RoutedParts, Scope, route_read,
    route_read_by_shards,
};
use crate::wave::{Outcome, PartResponse, Wave, WaveLimits};

/// Rows and partitions that storage looks at before the coordinator looks at the time. Their response is encoded in one poll.
const VISITS_PER_RESPONSE: u64 = 2_048;

/// A page of a scan splits a range by shards after so many visits. A smaller table costs fewer round trips as one range.
const VISITS_BEFORE_SPLIT: u64 = 4 * VISITS_PER_RESPONSE;

/// It must also have found less than one row in so many visits, or the page is likely to end before the next shard.
const SPARSE_VISITS_PER_ROW: u64 = 4;

/// Storage yields within a long part, but short parts of this shard would all be read in one poll.
const PARTS_PER_POLL: u32 = 32;

/// No commit log takes a longer write, whatever its options are.
const LONGEST_WRITE: u64 = 256 << 20;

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
    /// It is released when this is dropped; a response made of the page may keep its part.
    pub permit: Option<ReadPermit>,
}

impl ReadPage {
    /// A page that was found at once.
    #[must_use]
    #[inline]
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

    /// The rows as one response.
    #[must_use]
    pub fn into_result(mut self) -> ReadResult {
        let mut whole = ReadResult::whole(std::mem::take(&mut self.parts));
        whole.more = self.more.take();
        // Also of parts without a row.
        whole.stats = self.stats;
        whole
    }

    /// How many rows it has.
    #[must_use]
    pub fn row_count(&self) -> u64 {
        self.parts.iter().map(ReadResult::row_count).sum()
    }

    /// Adds the rows and the cost of a page that follows it.
    pub fn append(&mut self, mut next: Self) {
        self.stats.add(next.stats);
        self.depends_on = self.depends_on.max(next.depends_on);
        self.parts.append(&mut next.parts);
    }

    fn add(&mut self, part: ReadResult, depends_on: LogPosition) {
        self.stats.add(part.stats);
        self.depends_on = self.depends_on.max(depends_on);
        if part.row_count() > 0 {
            self.parts.push(part);
        }
    }

    /// The limit of the next part if the page has reached `limit` without a row, which only visits
    /// can do. Such a page has no position yet to end at, so it goes on to one more partition.
    fn extended_limit(&self, limit: PageLimit) -> Option<PageLimit> {
        self.parts.is_empty().then(|| PageLimit {
            visits: 1,
            tombstones: limit.tombstones.saturating_sub(self.stats.tombstones),
            ..limit
        })
    }

    /// The position behind the last partition that has a row in the page.
    fn behind_last_partition(&self, remaining_rows: Option<u64>) -> Option<Box<Position>> {
        self.parts.last()?.behind_last_partition(remaining_rows)
    }
}

/// By when a page must be complete.
#[derive(Clone, Copy)]
pub struct ReadDeadline {
    /// The point in time.
    pub at: Deadline,
    /// The time that the page had in all.
    pub timeout: Duration,
}

impl ReadDeadline {
    /// For a page that begins now.
    #[must_use]
    pub fn after(timeout: Duration) -> Self {
        Self {
            at: Deadline::after(timeout),
            timeout,
        }
    }

    /// The error of a page that has missed it.
    #[must_use]
    pub fn timed_out(self) -> ReadError {
        ReadError::Timeout(ReadCause::Deadline(self.timeout))
    }

    /// Whether a page that may end anywhere should end here, so that it arrives in time.
    #[must_use]
    pub fn is_half_over(self) -> bool {
        self.at.remaining() < self.timeout / 2
    }
}

/// Reads one page, for a client or for a coordinator.
pub struct Pager<'p, R> {
    /// Serves the parts that a shard of this node can serve alone.
    pub local: &'p LocalShards,
    /// Reads a part from these nodes. Never called in [`Scope::Node`].
    pub read_replicas: R,
    /// The budget that the permit is from.
    pub memory: &'p ReadMemory,
    /// The table, in the schema that the command was bound with.
    pub table: &'p Arc<Table>,
    /// Whose partitions are read.
    pub scope: Scope,
    /// Whether the caller can resume where the page ends.
    pub may_end: bool,
    /// Whether the caller begins again if the read gives up because its flow [is blocked](ReadMemory::is_blocked).
    pub can_restart: bool,
    /// The caller enforces it; the pager only ends a page early.
    pub deadline: ReadDeadline,
}

impl<R: AsyncFn(&ReadHosts, &ReadCommand, ReadMode) -> Result<ReadResult, ReadError>> Pager<'_, R> {
    /// Reads the parts in their order, alone or in waves, until the page is full.
    ///
    /// One thing: the loop over the parts, whose steps all change what is left of the page.
    ///
    /// # Errors
    /// That of a part, too many tombstones, or no memory in time. [`ReadError::RowOutgrowsPage`] also if the permit cannot grow
    /// because its flow [is blocked](ReadMemory::is_blocked).
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn read_page(
        &self,
        mut command: ReadCommand,
        RoutedParts(mut parts): RoutedParts,
        mut permit: ReadPermit,
    ) -> Result<ReadPage, ReadError> {
        let (memory, table, may_end) = (self.memory, self.table, self.may_end);
        let mut limit = command.page;
        if may_end {
            limit.bytes = limit.bytes.min(permit.page_bytes());
        }
        let limited = command.row_limit.is_some();
        let mut rows_left = command.rows_left();
        let mut left = Some(limit);
        let mut page = ReadPage::default();
        let is_by_index = is_by_index(table, &command);
        if is_by_index {
            // A wave divides the permit among its parts.
            self.grow(&mut permit, &page).await?;
        }
        let mut prefetch = (parts.len() > 1).then(|| Box::new(Prefetch::new(&command, limit)));
        let mut parts_read = 0_u32;
        while !parts.is_empty() {
            parts_read = parts_read.wrapping_add(1);
            if parts_read.is_multiple_of(PARTS_PER_POLL) {
                yield_now().await;
            }
            let Some(mut page_left) = left.or_else(|| page.extended_limit(limit)) else {
                page.more = page.behind_last_partition(limited.then_some(rows_left));
                break;
            };
            command.row_limit = limited.then_some(rows_left);
            // A permit that is full grows when the next part is read alone.
            if let Some(prefetch) = prefetch.as_deref_mut()
                && left.is_some()
                && (limit.bytes - page_left.bytes < permit.response_bytes() || permit.is_large())
            {
                // A wave clones the command for each request.
                (command.partitions, command.resume) = (Partitions::Keys(Vec::new()), None);
                command.page = self.response_limit(page_left, &permit);
                let wave = self.read_wave(
                    &command,
                    page_left,
                    rows_left,
                    is_by_index,
                    &mut parts,
                    prefetch,
                );
                if let Some((rows, position)) = Box::pin(wave).await? {
                    left = page_left.remaining_after(&rows);
                    debug_assert!(left.is_some(), "a wave has filled its page");
                    rows_left -= rows.row_count();
                    page.add(rows, position);
                    continue;
                }
            }
            let Some(RoutedPart { part, routed_at }) = parts.pop_front() else {
                break;
            };
            if let Some(prefetch) = &mut prefetch {
                prefetch.note_part(&part);
            }
            command.partitions = part.partitions;
            command.resume = part.resume;
            if let Some(position) = &mut command.resume {
                position.remaining_rows = limited.then_some(rows_left);
            }
            loop {
                debug_assert!(page_left.bytes <= limit.bytes, "the page has grown");
                let filled = limit.bytes - page_left.bytes;
                if filled >= permit.response_bytes() {
                    self.grow(&mut permit, &page).await?;
                }
                if filled >= permit.response_bytes() {
                    self.acquire_large(&mut permit, &page).await?;
                }
                command.page = self.response_limit(page_left, &permit);
                let response = self
                    .read_part(&part.target, &command, routed_at, ReadMode::Paged)
                    .await?;
                if let Err(FetchError::Moved) = response {
                    // What is left of this part may be elsewhere now. The parts behind it find out when it is their turn.
                    let RoutedParts(mut again) =
                        route_read(&self.local.state(), table, &command, self.scope)?;
                    again.append(&mut parts);
                    prefetch = None;
                    (parts, left) = (again, Some(page_left));
                    break;
                }
                let is_too_long = matches!(
                    response,
                    Err(FetchError::Storage(StorageError::RowOutgrowsPage))
                );
                if is_too_long && command.page.row_bytes == limit.row_bytes {
                    // The limit is that of the coordinator that sent the read, which must get a larger permit itself.
                    return Err(ReadError::RowOutgrowsPage);
                }
                let is_cut = response.as_ref().is_ok_and(|(rows, _)| {
                    let bytes = rows.byte_count() as u64;
                    bytes >= permit.response_bytes()
                        && !(scans_single_rows(table, &command)
                            && memory.can_keep(&permit, filled + bytes))
                });
                if (is_too_long || is_cut) && permit.can_grow() {
                    // The part is read again and not resumed, so that it still sees a write to a partition whole or not at all.
                    drop(response);
                    self.grow(&mut permit, &page).await?;
                    continue;
                }
                if is_too_long && !permit.is_large() {
                    // Storage does not wait for memory itself: two shards could wait for each other.
                    self.acquire_large(&mut permit, &page).await?;
                    continue;
                }
                let response =
                    response.map_err(|error| ReadError::from_fetch(error, &command.page));
                let (mut response, position) = response?;
                let more = response.more.take();
                left = page_left.remaining_after(&response);
                rows_left = rows_left.saturating_sub(response.row_count());
                page.add(response, position);
                check_tombstones(&page.stats, &limit)?;
                if more.is_some() && page.parts.is_empty() {
                    memory.release_unused(&mut permit);
                }
                match (more, left) {
                    (None, _) => break,
                    (Some(more), Some(left)) if !(may_end && self.deadline.is_half_over()) => {
                        command.resume = Some(more);
                        page_left = left;
                        if let Some(mut rest) = self.split_sparse(&part.target, &command, &page) {
                            rest.append(&mut parts);
                            parts = rest;
                            prefetch
                                .get_or_insert_with(|| Box::new(Prefetch::new(&command, limit)));
                            break;
                        }
                    }
                    (more, _) => {
                        page.more = more;
                        page.permit = Some(permit);
                        return Ok(page);
                    }
                }
            }
            if rows_left == 0 {
                break;
            }
        }
        page.permit = Some(permit);
        Ok(page)
    }

    /// The rest of a range as one part for each shard of its replicas, if the page is likely to need several of them.
    /// A replica cannot read ahead on its other shards, because its response ends after [`VISITS_PER_RESPONSE`].
    fn split_sparse(
        &self,
        target: &ReadTarget,
        command: &ReadCommand,
        page: &ReadPage,
    ) -> Option<VecDeque<RoutedPart>> {
        let visits = page.stats.visits();
        let is_sparse_scan = visits >= VISITS_BEFORE_SPLIT
            && matches!(target, ReadTarget::Nodes(_))
            && matches!(command.partitions, Partitions::Range { .. })
            && page.row_count() < visits / SPARSE_VISITS_PER_ROW;
        if !is_sparse_scan {
            return None;
        }
        let RoutedParts(rest) =
            route_read_by_shards(&self.local.state(), self.table, command, self.scope).ok()?;
        // The first two are read alone.
        (rest.len() > 2).then_some(rest)
    }

    async fn grow(&self, permit: &mut ReadPermit, page: &ReadPage) -> Result<(), ReadError> {
        let (bytes, deadline) = (page.byte_count(), self.deadline.at);
        // On the heap, so that short reads do not carry it.
        Box::pin(self.memory.grow(permit, bytes, deadline)).await
    }

    async fn acquire_large(
        &self,
        permit: &mut ReadPermit,
        page: &ReadPage,
    ) -> Result<(), ReadError> {
        let (bytes, deadline) = (page.byte_count(), self.deadline.at);
        self.memory
            .acquire_slot(permit, bytes, deadline, self.can_restart)
            .await
    }

    /// Reads the next parts in parallel if that is worthwhile, and removes from `parts` what it returns. `command` has the
    /// limits of one response, and `left` remains of the page.
    async fn read_wave(
        &self,
        command: &ReadCommand,
        left: PageLimit,
        rows_left: u64,
        is_by_index: bool,
        parts: &mut VecDeque<RoutedPart>,
        prefetch: &mut Prefetch,
    ) -> Result<Option<(ReadResult, LogPosition)>, ReadError> {
        let room = PageLimit {
            rows: left.rows.min(rows_left),
            visits: left.visits,
            ..command.page
        };
        let Some(size) = prefetch.next_wave(left, room, command.page.visits) else {
            return Ok(None);
        };
        // With only a share of the page, storage might read a partition in several rounds, and see a part of a write.
        // It refuses to if the request is tentative, which a replica of 0.5 does not know.
        let has_keys = |next: &RoutedPart| matches!(next.part.partitions, Partitions::Keys(_));
        let is_tentative =
            room.is_tentative() || (!is_by_index && parts.front().is_some_and(has_keys));
        let is_understood = || {
            let state = self.local.state();
            self.scope == Scope::Node || state.feature_enabled(ClusterFeature::FINALIZED)
        };
        if is_tentative && (room.row_bytes < PageLimit::TENTATIVE_ROW_BYTES || !is_understood()) {
            return Ok(None);
        }
        let ReadDeadline { at, timeout } = self.deadline;
        let limits = WaveLimits {
            room,
            is_tentative,
            counts_visits: prefetch.counts_visits(),
            page_end: if self.may_end {
                Deadline::after(at.remaining().saturating_sub(timeout / 2))
            } else {
                at
            },
            deadline: at,
        };
        let Some(wave) = Wave::plan(parts, size, limits) else {
            return Ok(None);
        };
        let Some(_excess) = self.memory.try_acquire_spare(wave.excess_bytes()) else {
            prefetch.note_wave(Outcome::Cut, 0);
            return Ok(None);
        };
        let send = async |routed: &RoutedPart, command: &ReadCommand| {
            self.read_part(
                &routed.part.target,
                command,
                routed.routed_at,
                ReadMode::Wave,
            )
            .await
        };
        let mut gathered = wave.gather(command, &send).await?;
        let complete = parts.drain(..gathered.parts);
        prefetch.note_wave(gathered.outcome, complete.map(|one| one.part.size()).sum());
        if let Some(next) = parts.front_mut() {
            next.part.resume = gathered.rows.more.take();
        }
        Ok(Some((gathered.rows, gathered.depends_on)))
    }

    /// The limits of the next response: what is left of the page, as far as the permit allows.
    fn response_limit(&self, left: PageLimit, permit: &ReadPermit) -> PageLimit {
        PageLimit {
            bytes: left.bytes.min(permit.response_bytes()).min(PART_BYTES_MAX),
            visits: left.visits.min(VISITS_PER_RESPONSE),
            row_bytes: row_bytes(self.memory, permit, self.table).min(left.row_bytes),
            ..left
        }
    }

    /// Reads a part once.
    async fn read_part(
        &self,
        target: &ReadTarget,
        command: &ReadCommand,
        RoutedAt { moves, version }: RoutedAt,
        mode: ReadMode,
    ) -> PartResponse {
        let hosts = match target {
            ReadTarget::Shard(shard) => {
                let read = self
                    .local
                    .read_shard(*shard, self.table, command, moves, self.deadline.at)
                    .await;
                return Ok(read.inspect(|(rows, _)| self.local.tracer().note_read(*shard, rows)));
            }
            ReadTarget::Nodes(_) if self.local.state().topology.version != version => {
                return Ok(Err(FetchError::Moved));
            }
            ReadTarget::Nodes(hosts) => hosts,
        };
        // On the heap, so that a single node does not carry it in every read.
        match Box::pin((self.read_replicas)(hosts, command, mode)).await {
            Err(ReadError::RowOutgrowsPage) => {
                Ok(Err(FetchError::Storage(StorageError::RowOutgrowsPage)))
            }
            Err(error) if error.is_stale() => Ok(Err(FetchError::Moved)),
            found => Ok(Ok((found?, LogPosition::NONE))),
        }
    }
}

/// Whether an index finds the rows, which are then few and lie in many tablets.
#[inline]
fn is_by_index(table: &Table, command: &ReadCommand) -> bool {
    command.rows.is_some()
        || (!table.indexes().is_empty()
            && IndexedCondition::of(table, command, Index::is_attached).is_some())
}

/// Whether a command scans partitions of one row. No response ends within one of those, so it can be resumed anywhere.
fn scans_single_rows(table: &Table, command: &ReadCommand) -> bool {
    matches!(command.partitions, Partitions::Range { .. }) && table.clustering().is_empty()
}

/// The most bytes of one row in a response with this permit.
fn row_bytes(memory: &ReadMemory, permit: &ReadPermit, table: &Table) -> u64 {
    // A row of a queue is one write, of a run that may have had higher limits. Unread, it would block those behind it.
    let is_queue = || {
        [
            messina_hints::TABLE.schema().id,
            batchlog_v2::TABLE.schema().id,
        ]
        .contains(&table.id)
    };
    if permit.is_large() && is_queue() {
        return LONGEST_WRITE;
    }
    memory.row_bytes(permit)
}

/// Fails a page that has scanned as many tombstones as its limit.
///
/// # Errors
/// [`ReadError::Tombstones`].
#[inline]
pub fn check_tombstones(stats: &ReadStats, limit: &PageLimit) -> Result<(), ReadError> {
    if stats.tombstones < limit.tombstones {
        return Ok(());
    }
    Err(ReadError::Tombstones(stats.tombstones))
}
