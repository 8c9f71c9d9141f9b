//! One replica's side of a session.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_mutation::{CounterFold, Mutation, PurgePolicy};
use cql_types::{HostId, Seconds, TableId, Token, WriteTime, length_usize};
use futures_util::future::{join_all, try_join_all};
use node_cluster::{ClusterState, SpaceAssignment, Tablet};
use node_env::spawn::OffloadError;
use node_env::{Deadline, Stopwatch, Throttle, injected_bug};
use node_replica::{Fence, Origin, WriteBatch, WriteError};
use node_storage::{
    ExportCursor, RepairChunk, RepairRead, RepairSnapshot, SpaceRange, StorageError, TombstoneHold,
};
use serde_bytes::ByteBuf;

use crate::context::{CHUNK_BYTES_MAX, RepairContext};
use crate::error::NodeError;
use crate::marks::{SessionMarks, StoredTokens};
use crate::message::{
    Cursor, Fold, Fragments, Mark, Open, PaxosPage, Read, Selection, Summary, Tokens,
    decode_hashes, encode_mutation,
};
use crate::newest_writes::PartialRead;
use crate::undecided::{Undecided, undecided_page};

/// Mutations of about so many bytes are applied in one poll, and so many such frames share a sync.
const FRAME_BYTES: usize = 4 << 10;
const FRAMES_IN_FLIGHT: usize = 16;
/// How long a write waits for an overloaded shard.
const OVERLOAD_TIMEOUT: Duration = Duration::from_secs(20);
/// A snapshot keeps the files of its tablets that compaction has replaced, so an older one is renewed.
const SNAPSHOT_AGE_MAX: Duration = Duration::from_secs(600);
/// A throttled replica delays a read by at most this, which is far below the timeout of a step.
const READ_DELAY_MAX: Duration = Duration::from_secs(2);
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// The nodes of a tablet, ascending.
pub(crate) fn hosts_of(tablet: &Tablet) -> Vec<HostId> {
    let mut hosts = Vec::from_iter(tablet.replicas.iter().map(|replica| replica.host));
    hosts.sort_unstable();
    hosts
}

/// The nodes among which each acknowledged write of a tablet has reached its level, in any stage of a transition; ascending.
pub(crate) fn written_hosts(tablet: &Tablet) -> Vec<HostId> {
    let written = tablet.replica_sets().write.iter();
    let mut hosts = Vec::from_iter(written.map(|replica| replica.host));
    hosts.sort_unstable();
    hosts
}

/// Where some tokens are stored completely.
pub(crate) fn stored_ranges(
    spaces: &[SpaceAssignment],
    (first, last): Tokens,
) -> impl Iterator<Item = SpaceRange> {
    let touched = spaces
        .iter()
        .filter(move |one| !one.is_pending && one.first.0 <= last && first <= one.last.0);
    touched.map(move |one| SpaceRange {
        space: one.space,
        first: one.first.max(Token(first)),
        last: one.last.min(Token(last)),
    })
}

/// The chunk that was read last.
#[derive(Clone)]
struct CurrentChunk {
    tokens: Tokens,
    chunk: Arc<RepairChunk>,
    end: Option<ExportCursor>,
}

pub(crate) struct LocalSession {
    pub(crate) node: Rc<RepairContext>,
    pub(crate) id: u64,
    pub(crate) table: TableId,
    pub(crate) open: Open,
    /// A tablet that leaves and comes back gets another space.
    spaces: Arc<[SpaceAssignment]>,
    current: RefCell<Option<CurrentChunk>>,
    snapshot: RefCell<Option<(RepairSnapshot, Deadline)>>,
    marks: SessionMarks,
    /// For a conversion.
    partial_read: RefCell<Option<PartialRead>>,
    has_written: Cell<bool>,
    /// For each range, when the oldest deletion was made that this node has stored, and that the snapshot may lack.
    pending_deletions: RefCell<BTreeMap<Tokens, Seconds>>,
    holds: Vec<TombstoneHold>,
    throttle: Throttle,
    /// The coordinator knows only its own load, so every other replica delays its reads itself.
    is_remote: bool,
    /// The CPU time of its offloaded steps that is not charged yet.
    cpu_time: Cell<Duration>,
    /// The time that writes have taken since the last read, which pays for them.
    applying: Cell<Duration>,
    next_read: Cell<Option<Deadline>>,
}

impl LocalSession {
    pub(crate) fn open(
        node: &Rc<RepairContext>,
        id: u64,
        table: TableId,
        open: Open,
        coordinator: HostId,
    ) -> Result<Self, NodeError> {
        let spaces = node
            .states
            .load()
            .space_assignments(table)
            .cloned()
            .ok_or(NodeError::TabletChanged)?;
        let is_remote = coordinator != node.states.load().local.host_id;
        let mut session = Self {
            throttle: node.throttle(&open),
            is_remote,
            cpu_time: Cell::default(),
            applying: Cell::default(),
            next_read: Cell::new(None),
            node: Rc::clone(node),
            id,
            table,
            open,
            spaces,
            current: RefCell::default(),
            snapshot: RefCell::default(),
            marks: SessionMarks::default(),
            partial_read: RefCell::default(),
            has_written: Cell::new(false),
            pending_deletions: RefCell::default(),
            holds: Vec::new(),
        };
        let storage = node.storage.for_repair();
        // A damaged block may have held tombstones, so this replica could spread rows that were
        // deleted.
        let losses = storage.lost_ranges();
        let within = |range| losses.iter().filter_map(move |lost| lost.within(range));
        let lost = session
            .ranges()
            .flat_map(within)
            .min_by_key(|one| one.first);
        if let Some(lost) = lost.filter(|_| !session.open.restores) {
            return Err(if session.open.serves_restore {
                NodeError::DamagedAt(lost.first.0, lost.last.0)
            } else {
                NodeError::Damaged
            });
        }
        // A tombstone that was purged between the session's read and its write would no longer
        // shadow the older row that another replica sends.
        if !injected_bug!(node.env.bugs, PurgeDuringRepair) {
            let spaces = BTreeSet::from_iter(session.ranges().map(|range| range.space));
            session.holds = spaces
                .into_iter()
                .map(|space| storage.hold_tombstones(space))
                .collect();
        }
        Ok(session)
    }

    fn ranges(&self) -> impl Iterator<Item = SpaceRange> {
        self.open
            .ranges
            .iter()
            .flat_map(|tokens| stored_ranges(&self.spaces, *tokens))
    }

    /// The newest state, if these tokens have stayed on the replicas of the session.
    fn check(&self, tokens: Tokens) -> Result<Arc<ClusterState>, NodeError> {
        let state = self.node.states.load();
        // A fold of half the saved totals would delete the newer ones that are still to come.
        if state.restore_by_id(self.table).is_some() {
            return Err(NodeError::Restoring);
        }
        let is_in_place = |tablet: &Tablet| {
            // A restore records no time, so a pending replica need not get what it writes.
            let hosts = written_hosts(tablet).into_iter();
            (tablet.transition.is_none() || self.open.serves_restore)
                && (hosts.map(|host| host.0.as_u128())).eq(self.open.replicas.iter().copied())
        };
        let is_unchanged = self.open.ranges.contains(&tokens)
            && state.truncation(self.table).0 == self.open.truncation
            && state.tablets.get(self.table).is_some_and(|map| {
                map.overlapping(Token(tokens.0), Token(tokens.1))
                    .all(is_in_place)
            })
            && state.space_assignments(self.table).is_some_and(|now| {
                stored_ranges(now, tokens).eq(stored_ranges(&self.spaces, tokens))
            });
        if is_unchanged || injected_bug!(self.node.env.bugs, IgnoreClosedSession) {
            Ok(state)
        } else {
            Err(NodeError::TabletChanged)
        }
    }

    /// The space that has a cursor, and the cursor behind that: a tablet that was merged lies in several.
    fn range_at(
        &self,
        tokens: Tokens,
        cursor: &ExportCursor,
    ) -> Result<(SpaceRange, Option<ExportCursor>), NodeError> {
        self.check(tokens)?;
        let range = stored_ranges(&self.spaces, tokens)
            .find(|range| range.contains(range.space, cursor.token))
            .ok_or(NodeError::TabletChanged)?;
        Ok((
            range,
            range
                .last
                .next()
                .filter(|next| next.0 <= tokens.1)
                .map(ExportCursor::before),
        ))
    }

    /// Replicas flush at different times, so their newest files would differ in all recent writes.
    /// With `reads_changes`, it returns the mark of each range from which its changes can be read.
    pub(crate) async fn take_snapshot(
        &self,
        reads_changes: bool,
    ) -> Result<Vec<Option<Mark>>, NodeError> {
        let table = self
            .node
            .states
            .load()
            .schema
            .table_by_id(self.table)
            .cloned();
        if table.is_some_and(|table| table.derives_view_updates())
            && !injected_bug!(self.node.env.bugs, AcknowledgeDeferredDeletion)
        {
            // First, so that one which is no longer pending is in the snapshot.
            let mut oldest = BTreeMap::new();
            let note = |token: Token, second: Seconds| {
                let ranges = self.open.ranges.iter();
                for tokens in ranges.filter(|(first, last)| (*first..=*last).contains(&token.0)) {
                    let known = oldest.entry(*tokens).or_insert(second);
                    *known = second.min(*known);
                }
            };
            let visited = self
                .node
                .coordinator
                .visit_pending_deletions(self.table, note);
            visited.await.map_err(NodeError::Failed)?;
            self.pending_deletions.replace(oldest);
        }
        self.flush().await?;
        let stored = |tokens: &Tokens| -> StoredTokens {
            (*tokens, stored_ranges(&self.spaces, *tokens).collect())
        };
        let ranges = self.open.ranges.iter().filter(|_| reads_changes);
        let ranges = Vec::from_iter(ranges.map(stored));
        self.marks.begin(&self.node, &ranges);
        self.snapshot.take();
        self.snapshot();
        if ranges.is_empty() {
            return Ok(Vec::new());
        }
        self.marks
            .usable(&self.node, ranges, self.open.is_urgent)
            .await
    }

    fn snapshot(&self) -> RepairSnapshot {
        let mut kept = self.snapshot.borrow_mut();
        kept.take_if(|(_, expiry)| expiry.has_passed());
        let take = || {
            let stored = |tokens| stored_ranges(&self.spaces, tokens).collect();
            self.marks.take_changes(&self.node, stored);
            let whole = self.node.storage.for_repair().snapshot(self.open.restores);
            let ranges = self.ranges().flat_map(|range| [range, range.companion()]);
            (
                whole.restricted_to(&Vec::from_iter(ranges)),
                Deadline::after(SNAPSHOT_AGE_MAX),
            )
        };
        kept.get_or_insert_with(take).0.clone()
    }

    async fn flush(&self) -> Result<(), NodeError> {
        let ranges = Arc::from_iter(self.ranges().flat_map(|range| [range, range.companion()]));
        try_join_all(
            self.node
                .shards
                .iter()
                .map(|shard| shard.flush_ranges(Arc::clone(&ranges))),
        )
        .await?;
        Ok(())
    }

    pub(crate) async fn scan_paxos(
        &self,
        tokens: Tokens,
        from: Cursor,
    ) -> Result<PaxosPage, NodeError> {
        let (from, state) = (ExportCursor::from(from), self.check(tokens)?);
        let (mut range, mut behind) = self.range_at(tokens, &from)?;
        // Like an undecided value, it is an old write that the replicas may still get.
        let pending = self.pending_deletions.borrow().get(&tokens).copied();
        let pending = pending.map(|second| second.0.saturating_mul(1_000_000));
        // Lost state is passed by: another replica has each value that a majority has accepted.
        range.first = from.token;
        let losses = self.node.storage.for_repair().lost_ranges();
        let lost = losses
            .iter()
            .filter_map(|lost| lost.within(range.companion()));
        if let Some(lost) = lost.min_by_key(|lost| lost.first) {
            if lost.first == from.token {
                let after = lost.last.next().filter(|next| *next <= range.last);
                let next = after.map(ExportCursor::before).or(behind).map(Cursor::from);
                return Ok(PaxosPage {
                    undecided: pending,
                    next,
                });
            }
            (range.last, behind) = (
                Token(lost.first.0 - 1),
                Some(ExportCursor::before(lost.first)),
            );
        }
        let (snapshot, table) = (self.snapshot(), self.table);
        let storage = self.node.storage.clone();
        let scan = move || undecided_page(&storage, &snapshot, (&state, table), range, &from);
        let (found, next) = self.offload("scan Paxos state", scan).await??;
        let next = next.or(behind).map(Cursor::from);
        let undecided = found.iter().map(|one| one.origin.0.0).chain(pending).min();
        // Nobody else may know of a value that was streamed here.
        for Undecided { key, ballot, .. } in found {
            self.node
                .coordinator
                .local_shards()
                .replica()
                .undecided()
                .add(table, key, ballot);
        }
        Ok(PaxosPage { undecided, next })
    }

    pub(crate) async fn read(
        &self,
        Read {
            tokens,
            from,
            bytes,
            gc_before,
            now,
            selection,
        }: Read,
    ) -> Result<Summary, NodeError> {
        let sessions = self.node.repairs.claims.count(self.open.is_automatic);
        if let Some(due) = self.next_read.take().filter(|due| !due.has_passed()) {
            tokio::time::sleep_until(due.instant()).await;
        }
        let (from, watch) = (ExportCursor::from(from), Stopwatch::start());
        let (range, behind) = self.range_at(tokens, &from)?;
        let read = RepairRead {
            table: self.table,
            range,
            from: from.clone(),
            bytes: length_usize(bytes.min(CHUNK_BYTES_MAX)),
            policy: PurgePolicy {
                gc_before: Seconds(gc_before),
                floor: WriteTime::MAX,
                now: Seconds(now),
            },
            seed: self.id,
        };
        let (is_incremental, sequence) = (selection != Selection::All, self.marks.sequence());
        let chunk = self.read_chunk(tokens, read, selection).await?;
        let (counters, bytes) = (&self.node.repairs.counters, chunk.byte_count() as u64);
        counters.read_bytes.add(bytes);
        if is_incremental {
            counters.incremental_read_bytes.add(bytes);
        } else if let Some(sequence) = sequence.filter(|_| self.open.converts) {
            let (writes, before) = (&self.node.repairs.newest_writes, self.partial_read.take());
            self.partial_read
                .replace(writes.note(before, (range, &from), sequence, &chunk));
        }
        self.current.replace(Some(CurrentChunk {
            tokens,
            end: chunk.next.clone().or(behind),
            chunk: Arc::new(chunk),
        }));
        let (work, elapsed) = (self.cpu_time.take(), watch.elapsed() + self.applying.take());
        let weighted = if self.is_remote {
            elapsed * sessions
        } else {
            Duration::ZERO
        };
        let pause = self.throttle.charge_weighted(work, weighted);
        if self.is_remote && !self.open.is_urgent {
            let pause = pause.min(READ_DELAY_MAX);
            self.next_read.set(Some(Deadline::after(pause)));
        }
        Ok(Summary {
            busy: watch.elapsed() * sessions,
            ..self.shorten(None)?
        })
    }

    /// Runs a step on an offload thread. The next read pays for it.
    async fn offload<T: Send + 'static>(
        &self,
        name: &'static str,
        step: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, OffloadError> {
        if self.open.is_urgent {
            return self.node.offload(true, name, step).await;
        }
        let env = &self.node.env;
        let (output, work) = env.background.measure(&env.spawn, name, step).await?;
        self.cpu_time.update(|time| time + work);
        Ok(output)
    }

    /// Drops the current chunk, and reads another.
    async fn read_chunk(
        &self,
        tokens: Tokens,
        read: RepairRead,
        selection: Selection,
    ) -> Result<RepairChunk, NodeError> {
        let (last, snapshot) = (self.current.take(), self.snapshot());
        let last = last.filter(|_| injected_bug!(self.node.env.bugs, CompareOnlyOwnChanges));
        let changes = self.marks.changes_of(tokens);
        let verifier = self.node.storage.verifier().clone();
        let work = move || -> Result<RepairChunk, NodeError> {
            Ok(match (selection, changes) {
                (Selection::All, _) => {
                    let chunk = snapshot.read_chunk(&read)?;
                    verifier.note_repaired(&read, &chunk);
                    chunk
                }
                (Selection::Changes, Some((_, changes))) => changes.read_chunk(&read)?,
                (Selection::Changes, None) => {
                    let why = "it has no repair mark for the tablet";
                    return Err(NodeError::Failed(why.to_owned()));
                }
                (Selection::Rows(rows), _) => {
                    let mut rows = BTreeSet::from_iter(rows.into_iter().map(ExportCursor::from));
                    if let Some(CurrentChunk { chunk, .. }) = last {
                        let own = snapshot.changed_rows(&chunk, &chunk.hashes(None).collect())?;
                        rows.retain(|row| own.iter().any(|(_, own)| own == row));
                    }
                    snapshot.read_rows(&read, &rows)?
                }
            })
        };
        self.offload("read a chunk for repair", work).await?
    }

    /// Checks the tablet again: a range that was discarded during the read may have returned anything.
    fn current_chunk(&self) -> Result<CurrentChunk, NodeError> {
        let current = self
            .current
            .borrow()
            .clone()
            .ok_or(NodeError::SessionClosed)?;
        self.check(current.tokens).map(|_| current)
    }

    pub(crate) fn shorten(&self, end: Option<Cursor>) -> Result<Summary, NodeError> {
        let mut current = self.current_chunk()?;
        current.end = current
            .end
            .into_iter()
            .chain(end.map(ExportCursor::from))
            .min();
        self.current.replace(Some(current.clone()));
        let hashes = current.chunk.hashes(current.end.as_ref());
        Ok(Summary {
            next: current.end.clone().map(Cursor::from),
            count: hashes.len(),
            digest: hashes.fold(0, |digest, hash| digest ^ hash),
            busy: Duration::ZERO,
        })
    }

    /// Works on the current chunk, up to its end, on another thread.
    pub(crate) async fn with_chunk<T: Send + 'static>(
        &self,
        work: impl FnOnce(&RepairChunk, Option<&ExportCursor>) -> T + Send + 'static,
    ) -> Result<T, NodeError> {
        let CurrentChunk { chunk, end, .. } = self.current_chunk()?;
        Ok(self
            .offload("compare a chunk", move || work(&chunk, end.as_ref()))
            .await?)
    }

    pub(crate) async fn fetch(&self, hashes: ByteBuf) -> Result<Fragments, NodeError> {
        self.with_chunk(move |chunk, _| {
            encode_fragments(chunk.mutations(&decode_hashes(&hashes).collect()))
        })
        .await?
    }

    pub(crate) async fn changed_rows(
        &self,
        hashes: ByteBuf,
    ) -> Result<Vec<(u64, Cursor)>, NodeError> {
        let snapshot = self.snapshot();
        let found = self
            .with_chunk(move |chunk, _| {
                snapshot.changed_rows(chunk, &decode_hashes(&hashes).collect())
            })
            .await??;
        let rows = found
            .into_iter()
            .map(|(hash, row)| (hash, Cursor::from(row)));
        Ok(rows.collect())
    }

    pub(crate) async fn fetch_counters(&self, fold: Fold) -> Result<Fragments, NodeError> {
        let fold = CounterFold::from(fold);
        self.with_chunk(move |chunk, end| {
            encode_fragments(chunk.rows(end, &|row| fold.of_row(row).is_some()))
        })
        .await?
    }

    /// Rows take the write path, so that views and indexes follow.
    pub(crate) async fn apply(&self, mutations: &[ByteBuf]) -> Result<(), NodeError> {
        let watch = Stopwatch::start();
        let written = self.write_frames(mutations).await;
        self.applying.update(|time| time + watch.elapsed());
        written
    }

    async fn write_frames(&self, mutations: &[ByteBuf]) -> Result<(), NodeError> {
        let (tokens, mut bytes) = (self.current_chunk()?.tokens, 0);
        // A chunk was read from one of the session's ranges, and `open` has a hold for each.
        assert!(
            !self.holds.is_empty() || self.node.env.bugs.any(),
            "a repair writes to {tokens:?} while tombstones can be purged"
        );
        self.has_written.set(true);
        let frames = Vec::from_iter(mutations.chunk_by(|last, next| {
            bytes += last.len();
            let fits = self.open.restores || bytes + next.len() <= FRAME_BYTES;
            bytes *= usize::from(fits);
            fits
        }));
        for frames in frames.chunks(FRAMES_IN_FLIGHT) {
            let writes = frames.iter().enumerate().map(async |(turn, frame)| {
                // Clients get the shard between two frames.
                for _ in 0..turn {
                    tokio::task::yield_now().await;
                }
                self.write_frame(tokens, frame).await
            });
            // None is cancelled: the session must outlast its writes.
            join_all(writes)
                .await
                .into_iter()
                .collect::<Result<(), _>>()?;
        }
        self.node
            .repairs
            .counters
            .rows_written
            .add(mutations.len() as u64);
        Ok(())
    }

    /// Rows of a strongly consistent tablet may be newer than this replica's Raft log.
    async fn cover(&self, tokens: Tokens, mutations: &[Mutation]) -> Result<(), WriteError> {
        let state = self.node.states.load();
        let table = state.schema.table_by_id(self.table);
        let is_strong = table.is_some_and(|table| table.is_strongly_consistent);
        let times = mutations.iter().filter(|_| is_strong);
        let Some(newest) = times.filter_map(|one| one.update.max_timestamp()).max() else {
            return Ok(());
        };
        let (ranges, rows) = (
            [(Token(tokens.0), Token(tokens.1))].into(),
            (newest, node_strong::Origin::Replica),
        );
        let groups = self.node.coordinator.strong().handle();
        let base = state.tablets.base_of(self.table);
        Box::pin(groups.cover(&state, base, &ranges, rows)).await
    }

    async fn write_frame(&self, tokens: Tokens, frame: &[ByteBuf]) -> Result<(), NodeError> {
        let (shards, retries) = (
            self.node.coordinator.local_shards(),
            Deadline::after(OVERLOAD_TIMEOUT),
        );
        loop {
            let mutations = frame
                .iter()
                .map(|bytes| Mutation::decode(bytes))
                .collect::<Result<Vec<_>, _>>()?;
            if mutations
                .iter()
                .any(|one| one.table != self.table || !(tokens.0..=tokens.1).contains(&one.token.0))
            {
                return Err(NodeError::Failed(
                    "a mutation lies outside of the tablet".to_owned(),
                ));
            }
            // A recovery of group 0 may take back a column that this node has not applied, and a
            // new column would then show its values.
            let known = shards.replica().await_columns(&mutations).await;
            known.map_err(WriteError::from)?;
            self.cover(tokens, &mutations).await?;
            // The tablet may have moved or been truncated during the waits above, and these rows
            // would then come back.
            let state = self.check(tokens)?;
            if self.open.restores
                || mutations
                    .iter()
                    .any(|one| WriteBatch::bytes_of([one]) > shards.batch_max())
            {
                return self.import(&state, mutations).await;
            }
            let fence = Fence {
                version: state.topology.version,
                truncation: Some(WriteTime(self.open.truncation)),
            };
            match shards
                .write_in_frames(mutations, Origin::repair(fence), Deadline::never())
                .await
            {
                Err(error) if error.is_full_disk() => return Err(error.into()),
                Err(WriteError::Overloaded(_) | WriteError::Stale) if !retries.has_passed() => {
                    tokio::time::sleep(RETRY_INTERVAL).await
                }
                written => return Ok(written?),
            }
        }
    }

    /// For a row that no frame of the commit log holds, and for a lost range, in which the write path could not read.
    async fn import(
        &self,
        state: &ClusterState,
        mutations: Vec<Mutation>,
    ) -> Result<(), NodeError> {
        let placed = mutations
            .into_iter()
            .map(|one| Some((state.space(one.table, one.token)?, one)));
        self.node
            .storage
            .import(
                placed
                    .collect::<Option<_>>()
                    .ok_or(NodeError::TabletChanged)?,
            )
            .await?;
        if !self.open.restores
            && state
                .schema
                .table_by_id(self.table)
                .is_some_and(|table| table.derives_view_updates())
        {
            self.node
                .coordinator
                .view_backlog()
                .losses
                .note(Some(self.table), node_replica::LossCause::TooLarge);
        }
        Ok(())
    }

    /// A tablet that has not begun to move here will take along what the session has written.
    /// The ranges to be `marked` come with the second of their last full repair.
    pub(crate) async fn close(
        &self,
        mut repaired: Vec<Tokens>,
        marked: Vec<(Tokens, i64)>,
    ) -> Result<Vec<Tokens>, NodeError> {
        let skips_flush = injected_bug!(self.node.env.bugs, RepairMarkBeforeFlush);
        if self.has_written.get() && !(skips_flush || repaired.is_empty() && marked.is_empty()) {
            // The commit log may sync only periodically.
            self.flush().await?;
        }
        // The check follows the flush, so that a move which begins later streams the rows that the
        // session has written.
        repaired.retain(|tokens| self.check(*tokens).is_ok());
        for (tokens, full_repair) in marked {
            if self.check(tokens).is_ok() {
                let (stored, session) = (stored_ranges(&self.spaces, tokens), self.id);
                let mark = Mark {
                    session,
                    full_repair,
                };
                self.marks.leave(&self.node, stored, mark);
            }
        }
        Ok(repaired)
    }
}

fn encode_fragments(
    found: Result<Vec<(u64, Mutation)>, StorageError>,
) -> Result<Fragments, NodeError> {
    Ok(found?
        .iter()
        .map(|(hash, mutation)| (*hash, encode_mutation(mutation)))
        .collect())
}
