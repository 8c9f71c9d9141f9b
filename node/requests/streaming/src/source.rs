//! The handler of the verb `stream`: exports a chunk, if its session is open here.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cql_types::{HostId, TableId, Token, Uuid, WriteTime};
use futures_util::future::try_join_all;
use node_cluster::{ClusterState, RepairTimes};
use node_env::spawn::OffloadError;
use node_env::{Deadline, Env, Published, injected_bug};
use node_replica::{FetchError, ShardHandle};
use node_rpc::body::{self, BadBody};
use node_rpc::{Handlers, Reply, Request, verb};
use node_storage::{
    ExportChunk, ExportCursor, SmallRows, SpaceRange, Storage, StorageError, StoredRows,
};

use crate::compare;
use crate::copy::TabletCopy;
use crate::file_source::{BAD_FILE, BAD_OFFER, FileSource};
use crate::job::StreamJob;
use crate::message::{ChunkRequest, FileStep, Flush, LOSS_PREFIX, encode_chunk, schema_time};
use crate::streams::Streams;

/// The receiver may have applied the stage a moment earlier.
const STAGE_TIMEOUT: Duration = Duration::from_secs(2);

/// Whatever the receiver asks for.
const CHUNK_BYTES_MAX: u32 = 4 << 20;

#[derive(Debug, thiserror::Error)]
enum SourceError {
    #[error("the request is malformed: {0}")]
    Malformed(#[from] BadBody),
    #[error(
        "the session is not open on the source, or its table was truncated on only one of the nodes so far"
    )]
    NoSession,
    #[error("the receiver has not applied the latest change of the table yet")]
    ReceiverBehind,
    #[error("the cursor is outside of the tablet")]
    Cursor,
    #[error("{prefix}{0}; see docs/operations/repair.md#damaged-blocks", prefix = LOSS_PREFIX)]
    Lost(String),
    #[error("the source cannot flush: {0}")]
    Flush(#[from] FetchError),
    #[error("the source cannot read the tablet: {0}")]
    Storage(#[from] StorageError),
    #[error(transparent)]
    Offload(#[from] OffloadError),
}

/// Takes the tokens of a table whose lost Paxos state a stream passes by, and a node that it does without.
pub type NoteIncomplete = Box<dyn Fn(&ClusterState, TableId, (Token, Token), HostId)>;

/// Serves the streams that read this node.
pub struct StreamSource {
    /// Threads for exports.
    pub env: Env,
    /// Where the data is.
    pub storage: Storage,
    /// The states of the cluster.
    pub states: Arc<Published<ClusterState>>,
    /// All shards of the node: any may have unflushed rows of a tablet.
    pub shards: Vec<ShardHandle>,
    /// For the counters and the open exports.
    pub streams: Streams,
    /// For health.
    pub note_incomplete: NoteIncomplete,
}

impl StreamSource {
    /// Adds its verb to the handlers of a shard.
    #[must_use]
    pub fn register_handlers(self, handlers: Handlers) -> Handlers {
        self.env.injections.register(&[BAD_FILE, BAD_OFFER]);
        let source = Rc::new(self);
        handlers.with(&verb::STREAM, move |Request { body, .. }| {
            let source = Rc::clone(&source);
            Reply::later(
                async move { source.serve(&body).await.map_err(|error| error.to_string()) },
            )
        })
    }

    async fn serve(&self, request: &[u8]) -> Result<Bytes, SourceError> {
        let request: ChunkRequest = body::from_bytes(request)?;
        let job = Deadline::after(STAGE_TIMEOUT)
            .run(self.await_session(&request))
            .await;
        let job = job.map_err(|_| SourceError::NoSession)?;
        // A copy with a gap would become a replica that does not know what it lacks.
        let absent = absent_replicas(&self.states.load(), &job);
        if let Some(loss) = self.describe_loss(&job, absent.is_some()) {
            return Err(SourceError::Lost(loss));
        }
        // An open export sees no later flush. A replica that stands in for the sources of two
        // streams would otherwise flush for each chunk, since each flush forgets the other's session.
        let step = request.files.as_ref().map(|files| &files.step);
        let reads_open_export = matches!(step, Some(FileStep::Read(_)));
        // An export reads only the engine, so it would miss the writes that are still in memtables.
        // The Raft group of a strongly consistent tablet has flushed it already.
        if job.members.is_none()
            && !reads_open_export
            && !self.streams.is_flushed(job.session)
            && !injected_bug!(self.env.bugs, ExportWithoutFlush)
        {
            self.flush(&job).await?;
        }
        let cursor = ExportCursor::from(request.cursor.clone());
        let range = job.part_at(cursor.token, request.is_paxos_state);
        let mut range = range.ok_or(SourceError::Cursor)?;
        if let Some(absent) = absent.filter(|_| request.is_paxos_state)
            && let Some(lost) = self.first_loss(SpaceRange {
                first: cursor.token,
                ..range
            })
        {
            if lost.first == cursor.token {
                return Ok(self.pass_by(&job, lost, &absent));
            }
            range.last = Token(lost.first.0 - 1);
        }
        if (request.known.as_ref()).is_some_and(|known| known.flush == Flush::First) {
            self.flush_ranges(Arc::from([range])).await?;
        }
        let (env, their_schema) = (self.env.clone(), request.schema_time);
        let (storage, table, last) = (self.storage.clone(), job.table, job.last);
        let bytes = request.bytes.min(CHUNK_BYTES_MAX) as usize;
        let small_rows = if request.row_format == Some(StoredRows::FORMAT) {
            SmallRows::Stored
        } else {
            SmallRows::Decoded
        };
        let (streams, own_job) = (self.streams.clone(), job.clone());
        let export = move || {
            if let Some(files) = &request.files {
                let source = FileSource {
                    env: &env,
                    storage: storage.for_files(),
                    exports: streams.exports(),
                    job: &own_job,
                    request: files,
                };
                let first = cursor.token;
                return Ok(source.respond(SpaceRange { first, ..range }, bytes));
            }
            if let Some(known) = &request.known {
                return compare::respond((&env, &storage), (&request, known), range, bytes);
            }
            let mut chunk = storage.export(table, range, &cursor, bytes, small_rows)?;
            storage.add_passed_deletions((table, range.space), &cursor, bytes, &mut chunk)?;
            // A tablet that was merged lies in several spaces.
            let next_range = range.last.next().filter(|token| *token <= last);
            chunk.next = chunk.next.or(next_range.map(ExportCursor::before));
            Ok::<_, StorageError>(encode_chunk(chunk))
        };
        let chunk = job.offload(&self.env, "export a chunk", export).await??;
        // A range that was discarded meanwhile may have returned anything.
        let state = self.states.load();
        if !job.is_current(&state) {
            return Err(SourceError::NoSession);
        }
        // After the export, so that this state has every column of the chunk. A recovery may take back what the receiver lacks.
        if their_schema.is_some() && their_schema < schema_time(&state, table) {
            return Err(SourceError::ReceiverBehind);
        }
        self.streams.counters().sent_bytes.add(chunk.len() as u64);
        Ok(chunk.into())
    }

    fn first_loss(&self, range: SpaceRange) -> Option<SpaceRange> {
        let losses = self.storage.for_repair().lost_ranges();
        let within = losses.iter().filter_map(|lost| lost.within(range));
        within.min_by_key(|lost| lost.first)
    }

    /// The empty chunk that stands for lost Paxos state. This replica does not vote there, so to the
    /// receiver it is one more that is down. A value that only it and an absent one had accepted is lost.
    fn pass_by(&self, job: &StreamJob, lost: SpaceRange, absent: &[HostId]) -> Bytes {
        let state = self.states.load();
        for host in absent {
            (self.note_incomplete)(&state, job.table, (lost.first, lost.last), *host);
        }
        let next = lost.last.next().filter(|token| *token <= job.last);
        let chunk = ExportChunk {
            next: next.map(ExportCursor::before),
            ..ExportChunk::default()
        };
        encode_chunk(chunk).into()
    }

    /// What this node has lost of a tablet, and until when it cannot send it. The move is rolled back, because only a tablet at
    /// rest has its Paxos state settled, or its rows restored from release 0.5.
    fn describe_loss(&self, job: &StreamJob, passes_by_paxos_state: bool) -> Option<String> {
        // The copy of a strongly consistent tablet fails at the lost rows, and its leader offers it again.
        if job.members.is_some() {
            return None;
        }
        let losses = self.storage.for_repair().lost_ranges();
        let is_lost = |range: SpaceRange| losses.iter().any(|lost| lost.within(range).is_some());
        let has_lost_paxos_state =
            !passes_by_paxos_state && job.ranges.iter().any(|range| is_lost(range.companion()));
        if !has_lost_paxos_state && !job.ranges.iter().copied().any(is_lost) {
            return None;
        }
        let state = self.states.load();
        let table = state.schema.table_by_id(job.table)?;
        let node = state.topology.format_addresses([state.local.host_id])?;
        let (what, end) = if has_lost_paxos_state {
            let seconds = RepairTimes::ballot_age_s(table);
            let end = format!(
                "settled that state of lightweight transactions, which takes more than {seconds} s from the damage or the \
                 node's last start"
            );
            ("Paxos state", end)
        } else {
            ("rows", "restored them".to_owned())
        };
        Some(format!(
            "{what} of {}.{} to a damaged block, and the tablet cannot move until repair has {end}; try again when \
             `nodetool health` on {node} no longer reports the loss",
            table.keyspace, table.name
        ))
    }

    /// Gets the writes that only the old replicas have into the engine. Each flush slows reads down until it is compacted, so one
    /// serves all tablets that wait to be sent.
    async fn flush(&self, asked: &StreamJob) -> Result<(), FetchError> {
        let _alone = self.streams.lock_flushes().await;
        if self.streams.is_flushed(asked.session) {
            return Ok(());
        }
        let jobs = {
            let state = self.states.load();
            let bases = StreamJob::outgoing(&state).chain([asked.clone()]);
            Vec::from_iter(bases.flat_map(|job| job.of_log(&state).into_iter().chain([job])))
        };
        let ranges = jobs.iter().flat_map(|job| &job.ranges);
        let ranges = Arc::from_iter(ranges.flat_map(|range| [*range, range.companion()]));
        self.flush_ranges(ranges).await?;
        self.streams
            .set_flushed(jobs.iter().map(|job| job.session).collect());
        Ok(())
    }

    async fn flush_ranges(&self, ranges: Arc<[SpaceRange]>) -> Result<(), FetchError> {
        let flushes = self
            .shards
            .iter()
            .map(|shard| shard.flush_ranges(Arc::clone(&ranges)));
        try_join_all(flushes).await.map(drop)
    }

    async fn await_session(&self, request: &ChunkRequest) -> StreamJob {
        let (table, mut states) = (
            TableId(Uuid::from_u128(request.table)),
            self.states.subscribe(),
        );
        let (first, last) = (Token(request.first), Token(request.last));
        loop {
            let state = states.load();
            let job = match request.member {
                None => StreamJob::find(state, table, first, last),
                Some(member) => StreamJob::of_copy(
                    state,
                    &TabletCopy {
                        group: Uuid::from_u128(request.session),
                        table,
                        first,
                        last,
                        truncation: WriteTime(request.truncation),
                        member,
                        source: state.local.host_id,
                        source_member: member,
                    },
                ),
            };
            // Any replica stands in for a source whose files were refused.
            if let Some(job) = job
                && (job.session.as_u128(), job.truncation.0)
                    == (request.session, request.truncation)
                && (job.is_source || job.is_replica && request.files.is_some())
            {
                return job;
            }
            states.changed().await;
        }
    }
}

/// If a stream reads every replica that is neither bypassed nor excluded: the others. It then passes by lost Paxos state, because
/// the repairs that settle it would wait for those.
fn absent_replicas(state: &ClusterState, job: &StreamJob) -> Option<Vec<HostId>> {
    let (topology, tablet) = (
        &state.topology,
        state.tablets.get(job.table)?.tablet(job.last)?,
    );
    let sources = tablet.stream_plan(topology).sources;
    let hosts = tablet.replicas.iter().map(|replica| replica.host);
    let unread = Vec::from_iter(hosts.filter(|host| !sources.contains(host)));
    let is_absent = |host: &HostId| tablet.bypasses(*host, topology) || topology.is_excluded(*host);
    let reads_all = tablet.replicas.len() > 1 && unread.iter().all(is_absent);
    (reads_all && !injected_bug!(state.local.bugs, RebuildWaitsForPaxosState)).then_some(unread)
}
