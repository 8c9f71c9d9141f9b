//! Pulls the tablets that a shard must receive, and reports their sessions as done or failed.

mod files;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cql_mutation::Mutation;
use cql_types::{HostId, ShardId, Token, Uuid, WriteTime, length_usize};
use futures_util::future::LocalBoxFuture;
use node_cluster::{ClusterFeature, ClusterState, Completeness, LocalProgress, NodeLoad};
use node_env::spawn::{OffloadError, offload};
use node_env::{Deadline, Env, InjectionPoint, Published, injected_bug};
use node_paxos::state_row;
use node_replica::{Replica, WriteBatch, WriteError};
use node_rpc::{CallError, Peer, Peers, RemoteError, body, verb};
use node_storage::{ExportCursor, ImportBatch, Storage, StorageError, StoredRows};
use tokio::time::sleep;

use self::files::CopiedFiles;
use crate::compare::Comparison;
use crate::copy::{CoverTime, TabletCopy};
use crate::job::StreamJob;
use crate::message::{
    ChunkError, ChunkRequest, FileStep, Known, LOSS_PREFIX, decode_chunk, schema_time,
};
use crate::streams::{ActiveStream, StreamStatus, Streams};
use crate::write::write_rows;

const BEFORE_FETCH: InjectionPoint = InjectionPoint::new(
    "stream_before_fetch",
    "the receiver of a tablet is about to request a chunk; a failure is retried",
);
const BEFORE_IMPORT: InjectionPoint = InjectionPoint::new(
    "stream_before_import",
    "the receiver of a tablet is about to import what it has fetched; a failure rolls the move back",
);

const CHUNK_BYTES: u64 = 1 << 20;

/// The bounds of an import. Each costs syncs and a run in the engine, and delays the flushes behind it.
const BATCH_BYTES_MIN: u64 = 64 << 10;
const BATCH_BYTES_MAX: u64 = 32 << 20;

/// The first request of a stream may wait for a flush.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(30);

const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// The pause after a copy that this node could not store.
const COPY_RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// How often a stream that waits for compactions looks again.
const BACKLOG_INTERVAL: Duration = Duration::from_millis(20);

/// After so many failed requests in a row, a stream makes way for others that wait, and begins again later.
const RETRIES_BEFORE_YIELDING: u32 = 6;

/// A stream fails when its source has refused so many requests in a row.
const REFUSALS_MAX: u32 = 60;

/// So much of a source's error is reported to the other nodes.
const ERROR_CHARS_MAX: usize = 300;

/// The bytes that the data disk has left; `None` if that is not known. It may block.
pub type FreeSpace = Arc<dyn Fn() -> Option<u64> + Send + Sync>;

/// Why a tablet cannot be received.
#[derive(Debug, thiserror::Error)]
enum ReceiveError {
    #[error("its disk has only {} MiB left", .0 >> 20)]
    DiskFull(u64),
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error("the source has sent an invalid chunk: {0}")]
    Chunk(#[from] ChunkError),
    #[error(transparent)]
    Offload(#[from] OffloadError),
    #[error(transparent)]
    Injected(#[from] node_env::Injected),
    #[error(transparent)]
    Write(WriteError),
    #[error("the session is closed")]
    SessionClosed,
    #[error("the source does not respond")]
    SourceSilent,
    #[error("{0}")]
    Refused(CallError),
    #[error("{0}")]
    SourceDamaged(String),
}

/// Receives the tablets of one shard.
pub struct StreamReceiver {
    /// That shard.
    pub shard: ShardId,
    /// Threads, injection points.
    pub env: Env,
    /// Where the data goes.
    pub storage: Storage,
    /// The replica of that shard, for the rows of tables with views.
    pub replica: Rc<Replica>,
    /// The states of the cluster.
    pub states: Arc<Published<ClusterState>>,
    /// Connections to the sources.
    pub peers: Peers,
    /// Shared by all shards.
    pub streams: Streams,
    /// What group 0 reports to its leader.
    pub progress: Published<LocalProgress>,
    /// The bytes per second that the node may receive now; 0 is no limit.
    pub rate: Box<dyn Fn() -> u64>,
    /// Whether the node may ask for files now.
    pub takes_files: Box<dyn Fn() -> bool>,
    /// Asked before each import.
    pub free_space: FreeSpace,
}

/// The sessions whose streams have made way for others.
type Postponed = RefCell<BTreeSet<Uuid>>;

/// One table's rows of a tablet on their way in.
struct Stream<'s> {
    receiver: &'s StreamReceiver,
    postponed: &'s Postponed,
    job: Arc<StreamJob>,
    active: &'s ActiveStream,
    batch: Option<ImportBatch>,
    /// For the copy of a strongly consistent tablet.
    cover: Option<&'s CoverTime>,
    covered: Option<WriteTime>,
}

impl StreamReceiver {
    /// Never ends.
    ///
    /// # Cancel safety
    /// Safe: the next start streams again.
    pub fn run(self: Rc<Self>) -> LocalBoxFuture<'static, ()> {
        self.env.injections.register(&[BEFORE_FETCH, BEFORE_IMPORT]);
        Box::pin(async move {
            let postponed = Postponed::default();
            tokio::join!(
                self.receive_in_turn(&postponed),
                self.receive_in_turn(&postponed),
                self.forget_closed_sessions(),
                self.expire_exports()
            );
        })
    }

    async fn receive_in_turn(&self, postponed: &Postponed) {
        let mut states = self.states.subscribe();
        loop {
            let Some((job, active)) = self.next_job(states.load(), postponed) else {
                states.changed().await;
                continue;
            };
            let job = Arc::new(job);
            match self.receive(&job, active, postponed, None).await {
                Some(received) => self.report(&job, received),
                None => {
                    tracing::debug!(session = %job.session, "the session of a stream is closed")
                }
            }
        }
    }

    /// Receives a table's rows, and then those of its CDC log; `None` if the session is closed first.
    async fn receive(
        &self,
        job: &Arc<StreamJob>,
        mut active: ActiveStream,
        postponed: &Postponed,
        cover: Option<&CoverTime>,
    ) -> Option<Result<(), ReceiveError>> {
        if self.states.load().cdc_log(job.table).is_some() {
            active.span = (0.0, 0.5);
        }
        let received = self.receive_table(job, &active, postponed, cover).await?;
        // A source refuses a receiver with an older definition of the table, so this node now knows
        // any log that has rows from before the stream. Later rows come with their writes.
        let log = job.of_log(&self.states.load()).map(Arc::new);
        let is_wanted = received.is_ok() && !injected_bug!(self.env.bugs, CdcMoveWithoutLog);
        let Some(log) = log.filter(|_| is_wanted) else {
            return Some(received);
        };
        active.span = (active.span.1, 1.0);
        let received = self.receive_table(&log, &active, postponed, cover).await;
        let state = self.states.load();
        if state.cdc_log(job.table) == Some(log.table) {
            return received;
        }
        // The log was dropped, which is no reason to stream its base again.
        self.is_open(job, &state).then_some(Ok(()))
    }

    async fn receive_table(
        &self,
        job: &Arc<StreamJob>,
        active: &ActiveStream,
        postponed: &Postponed,
        cover: Option<&CoverTime>,
    ) -> Option<Result<(), ReceiveError>> {
        // Rows that no write time covers would shadow the later writes of a tablet's leader.
        assert_eq!(
            cover.is_some(),
            job.members.is_some(),
            "exactly the copies of strongly consistent tablets cover their write times"
        );
        let mut states = self.states.subscribe();
        let stream = Stream {
            receiver: self,
            postponed,
            job: Arc::clone(job),
            active,
            batch: None,
            cover,
            covered: None,
        };
        let closed = async {
            while self.is_open(job, states.load()) {
                states.changed().await;
            }
        };
        tokio::select! {
            biased;
            () = closed => None,
            received = stream.receive() => Some(received),
        }
    }

    /// Merges the rows of another replica into those of this one; returns whether all are durable.
    ///
    /// # Cancel safety
    /// Safe: some of the rows may be in.
    pub async fn copy_tablet(&self, copy: &TabletCopy, cover: &CoverTime) -> bool {
        let job = StreamJob::of_copy(&self.states.load(), copy).map(Arc::new);
        let Some((job, active)) = job.and_then(|job| Some((Arc::clone(&job), self.begin(&job)?)))
        else {
            return false;
        };
        let error = match self
            .receive(&job, active, &Postponed::default(), Some(cover))
            .await
        {
            Some(Ok(())) => {
                self.streams.counters().completed.add(1);
                return true;
            }
            None
            | Some(Err(
                ReceiveError::SourceSilent | ReceiveError::SessionClosed | ReceiveError::Refused(_),
            )) => return false,
            Some(Err(error)) => error,
        };
        self.streams.counters().failed.add(1);
        tracing::warn!(table = %job.table, last_token = job.last.0, %error, "failed to copy a strongly consistent tablet");
        let state = self.states.load();
        let tablet = state
            .tablets
            .get(job.table)
            .and_then(|map| map.tablet(job.last));
        if let Some((_, Completeness::Pending(session))) =
            tablet.and_then(|tablet| tablet.storage_on(state.local.host_id))
        {
            self.change_progress(|progress| {
                progress.failed.insert(session, error.to_string());
            });
        }
        drop(state);
        sleep(COPY_RETRY_INTERVAL).await;
        false
    }

    fn is_open(&self, job: &StreamJob, state: &ClusterState) -> bool {
        job.is_current(state) || injected_bug!(self.env.bugs, IgnoreClosedSession)
    }

    /// The first jobs of this shard that are neither done nor being received, `most` at most.
    fn waiting_jobs(&self, state: &ClusterState, most: usize) -> Vec<StreamJob> {
        let progress = self.progress.load();
        let is_waiting = |session: Uuid| {
            !progress.streamed.contains(&session)
                && !progress.failed.contains_key(&session)
                && !self.streams.is_active(session)
        };
        StreamJob::incoming(state, self.shard, is_waiting)
            .take(most)
            .collect()
    }

    fn next_job(
        &self,
        state: &ClusterState,
        postponed: &Postponed,
    ) -> Option<(StreamJob, ActiveStream)> {
        let mut postponed = postponed.borrow_mut();
        // Unless a stream has made way, the first job is taken, and the others need not be built.
        let most = if postponed.is_empty() { 1 } else { usize::MAX };
        let jobs = self.waiting_jobs(state, most);
        postponed.retain(|session| jobs.iter().any(|job| job.session == *session));
        if postponed.len() == jobs.len() {
            // All have had their turn.
            postponed.clear();
        }
        let job = jobs
            .into_iter()
            .find(|job| !postponed.contains(&job.session))?;
        let active = self.begin(&job)?;
        Some((job, active))
    }

    fn begin(&self, job: &StreamJob) -> Option<ActiveStream> {
        let StreamJob {
            table, first, last, ..
        } = *job;
        let status = StreamStatus {
            table,
            first,
            last,
            source: *job.sources.first()?,
            bytes: 0,
            elapsed: Duration::ZERO,
            fraction: 0.0,
        };
        Some(self.streams.begin(job.session, status))
    }

    fn report(&self, job: &StreamJob, received: Result<(), ReceiveError>) {
        match received {
            Ok(()) => {
                self.streams.counters().completed.add(1);
                self.change_progress(|progress| {
                    progress.streamed.insert(job.session);
                });
            }
            Err(ReceiveError::SourceSilent) => {}
            Err(ReceiveError::SessionClosed) => {
                tracing::info!(session = %job.session, "dropping streamed data: its session is closed");
            }
            Err(error) => {
                self.streams.counters().failed.add(1);
                tracing::warn!(table = %job.table, last_token = job.last.0, %error, "failed to receive a tablet; its move is rolled back");
                self.change_progress(|progress| {
                    progress.failed.insert(job.session, error.to_string());
                });
            }
        }
    }

    /// Tells the operator why a source cannot be read, or with `None` that it can again.
    pub fn report_source(&self, source: HostId, error: Option<&str>) {
        let error = error.map(|error| format!("{error:.ERROR_CHARS_MAX$}"));
        if self.progress.load().failing_sources.get(&source) != error.as_ref() {
            self.change_progress(|progress| match error {
                Some(error) => drop(progress.failing_sources.insert(source, error)),
                None => drop(progress.failing_sources.remove(&source)),
            });
        }
    }

    fn change_progress(&self, change: impl FnOnce(&mut LocalProgress)) {
        self.progress.publish_with(|old| {
            let mut progress = LocalProgress::clone(old);
            change(&mut progress);
            Arc::new(progress)
        });
    }

    /// One shard does it for all.
    async fn forget_closed_sessions(&self) {
        let mut states = self.states.subscribe();
        while self.shard == ShardId(0) {
            states.changed().await;
            // Before the state: a session that another shard reports later may be in a newer one.
            let progress = self.progress.load();
            if !progress.failing_sources.is_empty() && !states.load().tablets.has_transitions() {
                self.change_progress(|progress| progress.failing_sources.clear());
            }
            let mut closed = BTreeSet::from_iter(
                progress
                    .streamed
                    .iter()
                    .chain(progress.failed.keys())
                    .copied(),
            );
            let mut ended = progress.reconfigured.clone();
            if closed.is_empty() && ended.is_empty() {
                continue;
            }
            let state = states.load();
            for (.., transition) in state.tablets.transitions_on(state.local.host_id) {
                ended.remove(&transition.id);
                transition.session().inspect(|session| {
                    closed.remove(session);
                });
            }
            if !closed.is_empty() || !ended.is_empty() {
                self.change_progress(|progress| {
                    progress.reconfigured.retain(|id| !ended.contains(id));
                    progress
                        .streamed
                        .retain(|session| !closed.contains(session));
                    progress
                        .failed
                        .retain(|session, _| !closed.contains(session));
                });
            }
        }
    }

    /// One shard does it for all.
    async fn expire_exports(&self) {
        if self.shard == ShardId(0) {
            let exports = self.streams.exports();
            exports.expire(&self.states, &self.env.clock).await;
        }
    }

    /// All streams of a node together take a quarter of what its memtables may.
    fn batch_bytes(&self) -> u64 {
        let streams = 2 * u64::from(self.states.load().local.shards);
        (self.storage.memtable_bytes() / 4 / streams).clamp(BATCH_BYTES_MIN, BATCH_BYTES_MAX)
    }
}

impl Stream<'_> {
    async fn receive(mut self) -> Result<(), ReceiveError> {
        let (job, bugs) = (Arc::clone(&self.job), self.receiver.env.bugs);
        // A tombstone that is written meanwhile must stay until the rows that it covers are in.
        let watermarks = self.receiver.storage.watermarks();
        let pinned = job
            .spaces()
            .filter(|_| !injected_bug!(bugs, PurgePendingSpace));
        let _pins = Vec::from_iter(pinned.map(|space| watermarks.pin(space, WriteTime::MIN)));
        let sources = if job.is_replica && injected_bug!(bugs, DropWithoutStreaming) {
            0
        } else if injected_bug!(bugs, RebuildFromOneSource) {
            1
        } else {
            job.sources.len()
        };
        let has_paxos_state = job.members.is_none() && !job.is_log;
        // The Paxos state first, so that a ballot that arrives as committed has its rows behind it.
        let parts: &[bool] = if !has_paxos_state || injected_bug!(bugs, SkipPaxosStream) {
            &[false]
        } else if injected_bug!(bugs, StreamPaxosLast) {
            &[false, true]
        } else {
            &[true, false]
        };
        // Every source is read, because any one of them may lack a write that a quorum has
        // acknowledged.
        for index in 0..sources {
            // A comparison sees only what is in the engine.
            if self.compares(index) && self.batch.as_ref().is_some_and(|batch| batch.bytes() > 0) {
                self.import().await?;
            }
            for is_paxos_state in parts {
                let copied = if index == 0 && !*is_paxos_state {
                    self.pull_files().await?
                } else {
                    CopiedFiles::default()
                };
                self.pull(index, *is_paxos_state, &copied).await?;
            }
        }
        self.import().await?;
        // The caller reports the stream as done, after which the source may delete its rows.
        assert!(
            self.batch.is_none(),
            "stream {} ends with rows that are not imported",
            job.session
        );
        Ok(())
    }

    /// Whether this node has most of what a source has, and so asks it only for the rest.
    fn compares(&self, index: usize) -> bool {
        let state = self.receiver.states.load();
        (index > 0 || self.job.is_replica)
            && state.feature_enabled(ClusterFeature::StreamComparison)
    }

    /// What this node has of the chunk that a request begins; `None` if it cannot read that.
    async fn known(
        &self,
        comparison: Comparison,
        request: &ChunkRequest,
    ) -> Result<Option<Known>, ReceiveError> {
        let (receiver, request) = (self.receiver, request.clone());
        let token = ExportCursor::from(request.cursor.clone()).token;
        let range = self.job.part_at(token, request.is_paxos_state);
        let range = range.ok_or(ChunkError::Foreign)?;
        if comparison.needs_flush() {
            receiver.replica.store().flush_ranges(&[range]).await?;
        }
        let (env, storage) = (receiver.env.clone(), receiver.storage.clone());
        let describe = move || comparison.describe((&env, &storage), &request, range);
        let describing = self.job.offload(&receiver.env, "hash a chunk", describe);
        match describing.await? {
            Ok((known, bytes)) => {
                receiver.streams.counters().compared_bytes.add(bytes);
                Ok(Some(known))
            }
            Err(error) => {
                tracing::info!(table = %self.job.table, %error, "cannot compare a tablet with its source; receiving all its rows");
                Ok(None)
            }
        }
    }

    /// Asks for the rows from a cursor on, in a chunk that suits the rate.
    fn request(&self, cursor: ExportCursor, is_paxos_state: bool, rate: u64) -> ChunkRequest {
        let job = &self.job;
        // A throttled stream takes small steps, so that a new rate soon counts.
        let bytes = CHUNK_BYTES
            .min(self.receiver.batch_bytes() / 2)
            .min(if rate == 0 { u64::MAX } else { rate / 4 });
        ChunkRequest {
            session: job.session.as_u128(),
            table: job.table.0.as_u128(),
            first: job.first.0,
            last: job.last.0,
            truncation: job.truncation.0,
            schema_time: None,
            is_paxos_state,
            cursor: cursor.into(),
            bytes: u32::try_from(bytes).unwrap_or(u32::MAX),
            // The Paxos state may have to be changed on its way in.
            row_format: (!is_paxos_state && !job.has_views).then_some(StoredRows::FORMAT),
            member: job.members.map(|(_, source)| source),
            known: None,
            files: None,
        }
    }

    /// Copies the Paxos state of one source, or those of its rows that files have not brought.
    async fn pull(
        &mut self,
        index: usize,
        is_paxos_state: bool,
        copied: &CopiedFiles,
    ) -> Result<(), ReceiveError> {
        let (receiver, job) = (self.receiver, Arc::clone(&self.job));
        let Some(&source) = job.sources.get(index) else {
            unreachable!("a stream has no source {index}")
        };
        // The files of another replica have most rows of the source, as those of a first source do.
        let compares = self.compares(index + usize::from(copied.has_other_replica));
        let mut comparison = compares.then(Comparison::new);
        let mut next = Some(ExportCursor::before(job.first));
        while let Some(cursor) = next.and_then(|next| copied.skip(next, job.last)) {
            let (rate, batch_bytes) = ((receiver.rate)(), receiver.batch_bytes());
            let mut request = self.request(cursor.clone(), is_paxos_state, rate);
            if let Some(current) = comparison {
                request.known = self.known(current, &request).await?;
                if request.known.is_none() {
                    // Within a partition, an export has other cursors than a comparison.
                    (comparison, next) = (None, Some(ExportCursor::before(cursor.token)));
                    continue;
                }
            }
            let chunk = self.fetch(source, &request).await?;
            if let Some((comparison, known)) = comparison.as_mut().zip(request.known.take())
                && comparison.must_repeat(&known, &chunk)?
            {
                next = Some(cursor);
                continue;
            }
            let received = chunk.len() as u64;
            next = self.add(chunk, request).await?;
            // `decode_chunk` rejects a response that would break this.
            assert!(
                next.as_ref()
                    .is_none_or(|next| *next > cursor && next.token <= job.last),
                "the cursor of stream {} does not advance within its tablet",
                job.session
            );
            let done = if is_paxos_state {
                0.0
            } else {
                next.as_ref().map_or(1.0, |next| fraction(&job, next.token))
            };
            self.active.note_chunk(
                source,
                received,
                (index as f64 + done) / job.sources.len() as f64,
            );
            if self
                .batch
                .as_ref()
                .is_some_and(|batch| batch.bytes() >= length_usize(batch_bytes))
            {
                self.import().await?;
            }
            let pause = receiver.streams.throttle(received, rate);
            if !pause.is_zero() {
                sleep(pause).await;
            }
        }
        Ok(())
    }

    /// Asks until the source responds.
    async fn fetch(&self, source: HostId, request: &ChunkRequest) -> Result<Bytes, ReceiveError> {
        let (receiver, mut request) = (self.receiver, request.clone());
        let (mut retries, mut refusals) = (0, 0);
        let step = request.files.as_ref().map(|files| &files.step);
        let fetches_chunk = !matches!(step, Some(FileStep::Open { .. }));
        loop {
            let state = receiver.states.load();
            // With each attempt, since one that was refused for an older version succeeds when this node has caught up.
            request.schema_time = schema_time(&state, self.job.table)
                .filter(|_| !injected_bug!(receiver.env.bugs, StoreAheadOfGroup0));
            let request = body::to_bytes(&request);
            let addresses = state
                .topology
                .nodes
                .get(&source)
                .and_then(|node| node.addresses);
            let peer = addresses.map(|at| Peer {
                address: (at.internal, state.local.storage_port).into(),
                host_id: Some(source),
            });
            drop(state);
            let may_ask =
                !fetches_chunk || receiver.env.injections.pass(BEFORE_FETCH).await.is_ok();
            if let Some(peer) = peer.filter(|_| may_ask) {
                match receiver
                    .peers
                    .call(
                        peer,
                        &verb::STREAM,
                        &request,
                        Deadline::after(CHUNK_TIMEOUT),
                    )
                    .await
                {
                    Ok(chunk) => {
                        receiver.report_source(source, None);
                        return Ok(chunk);
                    }
                    // Asking again would only keep the tablet in transition, and so keep repair from ending the loss.
                    Err(CallError::Remote(RemoteError::Rejected(why)))
                        if why.starts_with(LOSS_PREFIX) =>
                    {
                        return Err(ReceiveError::SourceDamaged(why));
                    }
                    Err(error @ CallError::Remote(_)) if refusals == REFUSALS_MAX => {
                        return Err(ReceiveError::Refused(error));
                    }
                    Err(error) => {
                        tracing::debug!(%source, table = %self.job.table, %error, "failed to fetch a chunk; retrying");
                        // One failure is usual while the nodes apply a stage, unless it has taken long.
                        if retries > 0 || matches!(error, CallError::Timeout) {
                            receiver.report_source(source, Some(&error.to_string()));
                        }
                        let is_overloaded =
                            matches!(error, CallError::Remote(RemoteError::Overloaded));
                        refusals +=
                            u32::from(matches!(error, CallError::Remote(_)) && !is_overloaded);
                    }
                }
            }
            receiver.streams.counters().retries.add(1);
            retries += 1;
            // Another member may lead by now, and offers its own snapshot. Nor does a stream wait for
            // a replica that only stands in for a source.
            if (self.job.members.is_some() || !self.job.sources.contains(&source)) && retries > 1 {
                return Err(ReceiveError::SourceSilent);
            }
            if retries - refusals >= RETRIES_BEFORE_YIELDING {
                // Those with this source would fare no better.
                let others = receiver.waiting_jobs(&receiver.states.load(), usize::MAX);
                if others.iter().any(|job| !job.sources.contains(&source)) {
                    self.postponed.borrow_mut().insert(self.job.session);
                    return Err(ReceiveError::SourceSilent);
                }
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    /// Adds a chunk to the batch; returns the next cursor.
    async fn add(
        &mut self,
        chunk: Bytes,
        request: ChunkRequest,
    ) -> Result<Option<ExportCursor>, ReceiveError> {
        let mut batch = self
            .batch
            .take()
            .unwrap_or_else(|| self.receiver.storage.import_batch());
        let job = Arc::clone(&self.job);
        let frame_max = self.receiver.replica.store().batch_max();
        let add = move || {
            let mut to_write = Vec::new();
            let mut chunk = decode_chunk(&chunk, &request)?;
            let newest = job.members.and_then(|_| {
                let times = chunk.mutations.iter().map(|one| one.update.max_timestamp());
                times.fold(chunk.rows.max_timestamp(), Ord::max)
            });
            for mut mutation in chunk.mutations {
                let mut space = job
                    .range_of(mutation.token)
                    .ok_or(ChunkError::Foreign)?
                    .space;
                if request.is_paxos_state {
                    space = space.companion();
                }
                // A replica that votes must not claim a commit whose rows come later, or never.
                if request.is_paxos_state && job.is_replica {
                    state_row::remove_commit(&mut mutation.update);
                }
                if job.has_views
                    && !request.is_paxos_state
                    && WriteBatch::bytes_of([&mutation]) <= frame_max
                {
                    to_write.push(mutation);
                } else if !mutation.update.is_empty() {
                    batch.add(space, mutation);
                }
            }
            while let Some((first, _)) = chunk.rows.tokens() {
                let range = job.range_of(first).ok_or(ChunkError::Foreign)?;
                batch.add_stored(range.space, chunk.rows.split_to(range.last));
            }
            Ok::<_, ChunkError>((batch, to_write, chunk.next, newest))
        };
        let env = &self.receiver.env;
        let decoding = self.job.offload(env, "decode a chunk", add);
        let (batch, to_write, next, newest) = decoding.await??;
        self.cover_time(newest).await?;
        self.batch = Some(batch);
        if !to_write.is_empty() {
            self.write(to_write).await?;
        }
        Ok(next)
    }

    /// A strongly consistent replica raises its last write time before it stores rows. Otherwise it
    /// could lead after a crash, and assign times that these rows shadow.
    async fn cover_time(&mut self, newest: Option<WriteTime>) -> Result<(), ReceiveError> {
        if let Some((cover, time)) = self.cover.zip(newest).filter(|_| newest > self.covered) {
            if !cover(time).await {
                return Err(ReceiveError::SessionClosed);
            }
            self.covered = newest;
        }
        Ok(())
    }

    async fn write(&self, mutations: Vec<Mutation>) -> Result<(), ReceiveError> {
        let receiver = self.receiver;
        receiver.env.injections.pass(BEFORE_IMPORT).await?;
        self.await_disk(WriteBatch::bytes_of(&mutations)).await?;
        let is_open = |state: &ClusterState| receiver.is_open(&self.job, state);
        let writing = write_rows(&receiver.replica, &self.job, mutations, &is_open);
        match writing.await {
            Err(_) if !is_open(&receiver.states.load()) => Err(ReceiveError::SessionClosed),
            written => written.map_err(ReceiveError::Write),
        }
    }

    /// Waits for the compactions of the tablet, and checks that the disk has room for so many bytes.
    async fn await_disk(&self, bytes: usize) -> Result<(), ReceiveError> {
        let receiver = self.receiver;
        let ranges = self.job.ranges.iter();
        let written = ranges.flat_map(|range| [*range, range.companion()]);
        while receiver.storage.is_compaction_behind(written.clone()) {
            sleep(BACKLOG_INTERVAL).await;
        }
        let free_space = Arc::clone(&receiver.free_space);
        let free = offload(&receiver.env.spawn, "measure the free space", move || {
            free_space()
        })
        .await?;
        // Half of the reserve, so that the balancer stops first.
        let needed = (NodeLoad::RESERVE_BYTES / 2).saturating_add(bytes as u64);
        if let Some(free) = free.filter(|free| *free < needed) {
            return Err(ReceiveError::DiskFull(free));
        }
        Ok(())
    }

    async fn import(&mut self) -> Result<(), ReceiveError> {
        let receiver = self.receiver;
        receiver.env.injections.pass(BEFORE_IMPORT).await?;
        let Some(batch) = self.batch.take().filter(|batch| batch.bytes() > 0) else {
            return Ok(());
        };
        self.await_disk(batch.bytes()).await?;
        // Rows that were fetched under a closed session may have been deleted since, and their
        // tombstones purged. So the session is checked in the poll that queues the import, and the
        // batch keeps tombstones from being purged until it is in.
        if !receiver.is_open(&self.job, &receiver.states.load()) {
            return Err(ReceiveError::SessionClosed);
        }
        let bytes = batch.bytes();
        receiver.storage.install(batch).await?;
        self.job.pause_after_import(&receiver.env, bytes).await;
        Ok(())
    }
}

/// How much of a tablet's tokens lies before this one.
fn fraction(job: &StreamJob, token: Token) -> f64 {
    let offset = |token: Token| token.unsigned().saturating_sub(job.first.unsigned()) as f64;
    offset(token) / (offset(job.last) + 1.0)
}
