//! The storage of a node: opens, replays, hands out stores, and looks after spaces.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use backend::{CompactionGoal, Engine, Factory, Snapshot};
use cql_mutation::Mutation;
use cql_schema::Table;
use cql_types::{ShardId, Space, TableId, Token, WriteTime};
use node_env::spawn::{LoopEnd, offload};
use node_env::{Deadline, Env, Metric, injected_bug, metrics};

use crate::commitlog::{LogId, count_plain_segments};
use crate::damage_at_start::isolate;
use crate::disk::DiskSpace;
use crate::disk::directories::{FINALIZED_VERSION, copies};
use crate::error::StorageError;
use crate::index::catalog::IndexStatus;
use crate::layout::long_keys::Reader;
use crate::layout::metadata_keys::MetadataKey;
use crate::losses::keys_of;
use crate::metrics::compaction_log::CompactionLog;
use crate::metrics::request_samples::RequestSamples;
use crate::metrics::stats::{NodeCounters, engine_metrics};
use crate::metrics::table_activity::TableActivity;
use crate::node::Node;
use crate::options::StorageOptions;
use crate::read::export::{ExportChunk, ExportCursor, SmallRows, export_snapshot};
use crate::read::long_reads::in_turn;
use crate::space::SpaceRange;
use crate::spaces::rules::{SpaceOptions, key_bounds};
use crate::spaces::tablets::TabletLookup;
use crate::spaces::watermark::PurgeWatermarks;
use crate::statistics::estimate::{Sample, disk_bytes, sample};
use crate::statistics::large_data::record::{LargeRecord, LargeThresholds};
use crate::statistics::large_rows::is_worth_compacting;
use crate::store::ShardStore;
use crate::store::replay::{Owner, ReplayReport, Replayed, replay};
use crate::system_losses::SystemLosses;
use crate::transfer::file_stream::FileStorage;
use crate::transfer::import::ImportBatch;
use crate::transfer::log_capture::ShardLogs;
use crate::transfer::passed_deletions::add_passed_deletions;
use crate::transfer::repair::RepairStorage;
use crate::verification::Verifier;

/// For so long a major compaction waits until tombstone GC has looked at the large rows that it has noted.
const GC_WAIT_MAX: Duration = Duration::from_secs(60);

/// The storage of a node. Cloning shares it; it may be used from any thread.
///
/// ```text
/// open ─► open_local ─► (read the local tables) ─► replay ─► open_shard, on each shard
/// ```
#[derive(Clone)]
pub struct Storage {
    node: Arc<Node>,
    verifier: Verifier,
}

impl Storage {
    /// Takes the directories into use, opens the engine and starts the flush workers. Blocks.
    ///
    /// # Errors
    /// [`StorageError::Foreign`], [`StorageError::Format`], [`StorageError::OtherEngine`], [`StorageError::OtherLog`],
    /// [`StorageError::LogsMissing`] and [`StorageError::EngineMissing`] for directories that are not one node's, or not this
    /// one's; [`StorageError::Replay`] for logs that are missing; the engine's; the files'.
    pub fn open(
        env: &Env,
        options: StorageOptions,
        factory: &dyn Factory,
    ) -> Result<Self, StorageError> {
        let node = Node::open(env, options, factory)?;
        Ok(Self {
            verifier: Verifier::new(&node),
            node: Arc::new(node),
        })
    }

    /// Undoes a flipped bit in one of the two format files. It comes before anything else reads them. Blocks.
    ///
    /// # Errors
    /// The files'.
    pub fn repair_format_files(
        env: &Env,
        options: &StorageOptions,
        factory: &dyn Factory,
    ) -> Result<(), StorageError> {
        copies::repair(&*env.files, options, factory.name())
    }

    /// What the metadata and the system tables have lost by now.
    #[must_use]
    pub fn system_losses(&self) -> SystemLosses {
        SystemLosses::of(&self.node)
    }

    /// Reads some ascending spaces, and has their damaged blocks isolated at once, also while compactions are paused. Blocks.
    ///
    /// # Errors
    /// The engine's, also for damage that it cannot isolate.
    pub fn isolate_damage(&self, spaces: &[Space]) -> Result<(), StorageError> {
        for neighbours in spaces.chunk_by(|a, b| a.0 + 1 == b.0) {
            if let Some((first, last)) = neighbours.first().zip(neighbours.last()) {
                isolate(&*self.node.engine, &keys_of(first.0..last.0 + 1))?;
            }
        }
        Ok(())
    }

    /// Writes the positions of the commit logs once more, after the last flush. The next start can then do without the file
    /// of that flush.
    ///
    /// # Errors
    /// The engine's.
    ///
    /// # Cancel safety
    /// Safe; it goes on.
    pub async fn repeat_log_positions(&self) -> Result<(), StorageError> {
        let (start, end) = MetadataKey::all();
        self.node.flush_workers.rewrite_metadata(start..end).await
    }

    /// Whether the directories have the data format of this release. Until then, nothing may be stored that the previous
    /// release cannot read.
    #[must_use]
    pub fn is_finalized(&self) -> bool {
        self.node.format.is_at_least(FINALIZED_VERSION)
    }

    /// Gives the directories the data format of this release, durably. The previous release refuses them from then on.
    ///
    /// # Errors
    /// The files'; asking again is right.
    ///
    /// # Cancel safety
    /// Safe; it goes on.
    pub async fn finalize(&self) -> Result<(), StorageError> {
        let format = Arc::clone(&self.node.format);
        let raise = move || format.raise(FINALIZED_VERSION);
        offload(&self.node.env.spawn, "raise the data format", raise).await?
    }

    /// Replays the logs of the local store and opens it. Comes before everything else.
    ///
    /// # Errors
    /// [`StorageError::Replay`] for a damaged log, the files', the engine's.
    ///
    /// # Cancel safety
    /// Not safe: begin again with [`Storage::open`].
    pub async fn open_local(&self) -> Result<(ShardStore, ReplayReport), StorageError> {
        let logs = self.old_logs(|log| log.shard == LogId::LOCAL);
        let (mut replayed, report) = replay(
            &self.node,
            logs,
            1,
            Box::new(|_, _, _| Owner::Shard(ShardId(0))),
        )
        .await?;
        let limit_bytes = self.node.options.memtable_bytes / 8;
        let log = self.node.options.local_log();
        let mine = replayed.pop();
        let store = ShardStore::open(&self.node, LogId::LOCAL, log, limit_bytes, mine);
        Ok((store, report))
    }

    /// Replays the logs of all shards of older runs; `owner` says who gets a mutation of a table in a space. The result has one
    /// entry a shard.
    ///
    /// Mutations of dead spaces are skipped without asking. Until this has returned nothing is purged anywhere.
    ///
    /// # Errors
    /// [`StorageError::Replay`] for a damaged log, the files', the engine's.
    ///
    /// # Cancel safety
    /// Not safe: begin again with [`Storage::open`].
    pub async fn replay(
        &self,
        owner: impl Fn(Space, TableId, Token) -> Owner + Send + Sync + 'static,
    ) -> Result<(Vec<Replayed>, ReplayReport), StorageError> {
        self.node.ranges.set_ready();
        self.node.compactor.release();
        let logs = self.old_logs(|log| log.shard != LogId::LOCAL);
        let shards = self.node.options.shards as usize;
        let replayed = replay(&self.node, logs, shards, Box::new(owner)).await?;
        // Those of the local store came first, so from here on the watermarks know of everything.
        self.node.catalogs.watermarks.replayed();
        Ok(replayed)
    }

    fn old_logs(&self, wanted: impl Fn(&LogId) -> bool) -> Vec<LogId> {
        self.node.old_logs.keys().copied().filter(wanted).collect()
    }

    /// Opens the store of a shard, on that shard, with what the replay found for it. Its log takes nothing of the disk before
    /// the first write.
    #[must_use]
    pub fn open_shard(&self, shard: ShardId, replayed: Replayed) -> ShardStore {
        let limit_bytes = self.node.options.memtable_bytes / u64::from(self.node.options.shards);
        let log = self.node.options.log;
        ShardStore::open(&self.node, shard, log, limit_bytes, Some(replayed))
    }

    /// Hands out a space that was never used and never will be again, durably.
    ///
    /// # Errors
    /// The engine's; [`StorageError::NoMoreSpaces`].
    ///
    /// # Cancel safety
    /// Safe; a number may be lost.
    pub async fn new_space(&self) -> Result<Space, StorageError> {
        self.node.new_space().await
    }

    /// Declares tokens of a space dead, durably: nobody will ever read or write them again. Takes one small ingest, whatever
    /// the space holds; what it holds is reclaimed afterwards.
    ///
    /// # Errors
    /// The engine's; asking again is right.
    ///
    /// # Cancel safety
    /// Safe; the mark may or may not be there.
    pub async fn drop_range(&self, range: SpaceRange) -> Result<(), StorageError> {
        self.node.drop_ranges(&[range]).await
    }

    /// As [`Storage::drop_range`], with one ingest for all.
    ///
    /// # Errors
    /// As [`Storage::drop_range`].
    ///
    /// # Cancel safety
    /// Safe; the marks may or may not be there.
    pub async fn drop_ranges(&self, ranges: &[SpaceRange]) -> Result<(), StorageError> {
        self.node.drop_ranges(ranges).await
    }

    /// Whether a token of a space is dead.
    #[must_use]
    pub fn is_dead(&self, space: Space, token: Token) -> bool {
        self.node.catalogs.spaces.rules().is_dead(space, token)
    }

    /// The ranges that are dead and not forgotten.
    #[must_use]
    pub fn dead_ranges(&self) -> Vec<SpaceRange> {
        self.node.catalogs.spaces.rules().dead_ranges().collect()
    }

    /// Says what the tables of some spaces want. Tombstones of a space that was never described are never purged.
    pub fn set_space_options(&self, options: impl IntoIterator<Item = (Space, SpaceOptions)>) {
        self.node.catalogs.spaces.set_options(options);
    }

    /// Says where the tablets of some spaces end: their last tokens, ascending, up to the largest token.
    pub fn set_tablets(&self, spaces: impl IntoIterator<Item = (Space, Arc<[Token]>)>) {
        self.node.ranges.tablets.set(spaces);
    }

    /// As [`Storage::set_tablets`], for tablets that change: a lookup is asked whenever the engine
    /// wants to know, on any thread.
    pub fn set_tablet_lookups(&self, spaces: impl IntoIterator<Item = (Space, TabletLookup)>) {
        self.node.ranges.tablets.set_lookups(spaces);
    }

    /// Says which attached indexes some spaces have. New ones are built and dropped ones removed, in the background.
    /// These tables also give the options of compaction, compression and filters, and the names and key types in records of large data.
    ///
    /// Call it before [`Storage::replay`]: an index whose rows are flushed while it is not known must be built again.
    pub fn set_indexes(&self, tables: impl IntoIterator<Item = (Space, Arc<Table>)>) {
        let tables = Vec::from_iter(tables);
        for (space, table) in &tables {
            self.node
                .catalogs
                .statistics
                .large_data
                .lock()
                .define_table(*space, table);
            (self.node.catalogs.statistics).define_deadline(*space, &table.options);
            (self.node.catalogs.statistics.large_rows).define(*space, table);
            if self.node.compresses_rows {
                self.node.catalogs.compression.define(*space, table);
            }
        }
        let options = tables.iter().map(|(space, table)| (*space, &table.options));
        if self.node.has_range_options && self.node.ranges.define(options) {
            self.node.compactor.wake();
        }
        self.node.catalogs.statistics.wake_worker();
        self.node.catalogs.indexes.define(tables);
        if self.node.catalogs.indexes.is_changed()
            || self.node.catalogs.compression.next_due().is_some()
        {
            self.node.flush_workers.wake();
        }
    }

    /// The interval within which deleted data leaves a space, as the size of the node allows it; `None` without a deadline.
    #[must_use]
    pub fn erasure_interval_s(&self, space: Space) -> Option<u32> {
        self.node.catalogs.statistics.deadlines.interval_s(space)
    }

    /// How far the attached index with this number is built, over all spaces of its table. Without any it counts as built.
    #[must_use]
    pub fn index_status(&self, table: TableId, index: u32) -> IndexStatus {
        self.node.catalogs.indexes.load().status(table, index)
    }

    /// Builds an attached index again, in the background, and then deletes its surplus postings. Reads scan until it is built.
    pub fn rebuild_index(&self, table: TableId, index: u32) {
        self.node.catalogs.indexes.rebuild(table, index);
        self.node.flush_workers.wake();
    }

    /// Begins to record large data, or changes what counts as large. Call it after [`Storage::set_indexes`] has named all tables.
    pub fn set_large_thresholds(&self, thresholds: LargeThresholds) {
        self.node
            .catalogs
            .statistics
            .large_data
            .lock()
            .set_thresholds(thresholds);
        self.node.catalogs.statistics.wake_worker();
    }

    /// The large data of this node, from memory: at most 1,000 records.
    #[must_use]
    pub fn large_records(&self) -> Vec<LargeRecord> {
        self.large_records_in(&|_| true)
    }

    /// As [`Storage::large_records`], of some spaces only.
    #[must_use]
    pub fn large_records_in(&self, is_wanted: &dyn Fn(Space) -> bool) -> Vec<LargeRecord> {
        let large_data = self.node.catalogs.statistics.large_data.lock();
        large_data
            .records()
            .filter(|(partition, _)| is_wanted(partition.space()))
            .map(|(_, record)| record.clone())
            .collect()
    }

    /// Waits, for at most 10 s, until the records of large data reflect all finished flushes and compactions, and are saved.
    ///
    /// # Cancel safety
    /// Safe; it goes on.
    pub async fn refresh_statistics(&self) {
        self.node.catalogs.statistics.refresh().await;
    }

    /// Limits the memory of Bloom filters, in the background. `false` if the engine cannot.
    #[must_use]
    pub fn set_filter_memory_limit(&self, bytes: u64) -> bool {
        self.node.catalogs.statistics.request_filter_limit(bytes)
    }

    /// About how many bytes of data files wait for compaction.
    #[must_use]
    pub fn compaction_backlog_bytes(&self) -> u64 {
        match self.node.catalogs.statistics.compaction_goal() {
            CompactionGoal::Due => self.node.engine.compaction_backlog_bytes(),
            CompactionGoal::Everything => self.node.engine.cached_stats().disk_bytes,
        }
    }

    /// Where others pin the purge watermark, for writes that they hold back.
    #[must_use]
    pub fn watermarks(&self) -> &Arc<PurgeWatermarks> {
        &self.node.catalogs.watermarks
    }

    /// Merges mutations that no log has, from a stream or a repair, into the engine; durable and visible when it returns.
    ///
    /// # Errors
    /// The engine's; then nothing of it is visible, and giving it again is right.
    ///
    /// # Cancel safety
    /// Safe; the rows may or may not come in.
    pub async fn import(&self, mutations: Vec<(Space, Mutation)>) -> Result<(), StorageError> {
        let mut batch = self.import_batch();
        for (space, mutation) in mutations {
            batch.add(space, mutation);
        }
        self.install(batch).await
    }

    /// An empty batch, to be filled on any thread.
    #[must_use]
    pub fn import_batch(&self) -> ImportBatch {
        ImportBatch::new(&self.node)
    }

    /// As [`Storage::import`].
    ///
    /// # Errors
    /// The engine's; then some of it may be visible, and giving it again is right. [`StorageError::Refused`] by a full node.
    ///
    /// # Cancel safety
    /// Safe; the rows may or may not come in.
    pub async fn install(&self, batch: ImportBatch) -> Result<(), StorageError> {
        batch.install(&self.node).await
    }

    /// Reads about `bytes` of what the engine has of a range of a table, from a cursor on. Blocks.
    ///
    /// # Errors
    /// The engine's; an entry is damaged.
    pub fn export(
        &self,
        table: TableId,
        range: SpaceRange,
        from: &ExportCursor,
        bytes: usize,
        small_rows: SmallRows,
    ) -> Result<ExportChunk, StorageError> {
        let rows = self.node.engine.snapshot();
        self.export_from(&rows, table, range, from, bytes, small_rows)
    }

    /// As [`Self::export`], from a snapshot of any engine. Blocks.
    ///
    /// # Errors
    /// The engine's; an entry is damaged.
    pub fn export_from(
        &self,
        rows: &Arc<dyn Snapshot>,
        table: TableId,
        range: SpaceRange,
        from: &ExportCursor,
        bytes: usize,
        small_rows: SmallRows,
    ) -> Result<ExportChunk, StorageError> {
        in_turn(&self.node.env.memory, || {
            export_snapshot(Arc::clone(rows), table, range, from, bytes, small_rows)
        })
    }

    /// Completes a chunk that was read from a cursor within a partition, with the deletions before
    /// the cursor that can cover its rows. If those have more than about `bytes`, the next chunk
    /// begins earlier. Blocks.
    ///
    /// # Errors
    /// The engine's; an entry is damaged.
    pub fn add_passed_deletions(
        &self,
        (table, space): (TableId, Space),
        from: &ExportCursor,
        bytes: usize,
        chunk: &mut ExportChunk,
    ) -> Result<(), StorageError> {
        if injected_bug!(self.node.env.bugs, SkipPassedDeletions) {
            return Ok(());
        }
        let reader = Reader::new(&*self.node.engine);
        add_passed_deletions(&reader, (table, space), from, bytes, chunk)
    }

    /// What it takes to send and receive ranges as files.
    #[must_use]
    pub fn for_files(&self) -> FileStorage {
        FileStorage(Arc::clone(&self.node))
    }

    /// What the archive of writes needs of it.
    #[must_use]
    pub fn for_archive(&self) -> ShardLogs {
        ShardLogs(Arc::clone(&self.node))
    }

    /// What repair needs of it.
    #[must_use]
    pub fn for_repair(&self) -> RepairStorage {
        RepairStorage(Arc::clone(&self.node))
    }

    /// Whether the compactions of one of these ranges, or of its postings, are so far behind that its writes are delayed.
    #[must_use]
    pub fn is_compaction_behind(&self, ranges: impl IntoIterator<Item = SpaceRange>) -> bool {
        let backlog = &self.node.backlog;
        backlog.delays_writes() && ranges.into_iter().any(|it| backlog.delays_writes_to(it))
    }

    /// The directory of the engine.
    #[must_use]
    pub fn data_directory(&self) -> &std::path::Path {
        &self.node.options.directory
    }

    /// Counts the commit log segments that are not encrypted. With a keyring, those of earlier runs go once they are flushed,
    /// and those that `start_without_commitlog` has set aside stay until an operator deletes them. Blocks.
    ///
    /// # Errors
    /// The commit log directory cannot be read.
    pub fn plain_log_segments(&self) -> Result<usize, StorageError> {
        let Node { env, options, .. } = &*self.node;
        Ok(count_plain_segments(&*env.files, &options.log_directory)?)
    }

    /// The first files that may be in the clear, outside of the engine, the snapshots and the commit log's segments. Blocks.
    ///
    /// # Errors
    /// The data directory or that of the commit log cannot be read.
    pub fn other_plain_files(&self) -> Result<Vec<std::path::PathBuf>, StorageError> {
        let Node { env, options, .. } = &*self.node;
        Ok(crate::disk::plain_files::find(&*env.files, options)?)
    }

    /// The damaged files that the engine has kept for inspection. Blocks.
    ///
    /// # Errors
    /// The engine's directory cannot be read.
    pub fn damaged_files(&self) -> Result<Vec<std::path::PathBuf>, StorageError> {
        let directory = self.node.options.engine_directory();
        let entries = match self.node.env.files.list(&directory) {
            Err(error) if error.kind == node_env::FileErrorKind::NotFound => Vec::new(),
            listed => listed?,
        };
        let damaged = entries.iter().filter(|one| one.name.ends_with(".damaged"));
        Ok(damaged.map(|one| directory.join(&one.name)).collect())
    }

    /// What verifies the data files.
    #[must_use]
    pub const fn verifier(&self) -> &Verifier {
        &self.verifier
    }

    /// The free space of the node's disks, and its reserve.
    #[must_use]
    pub fn disk(&self) -> &DiskSpace {
        &self.node.disk
    }

    /// The bytes that memtables may take on this node.
    #[must_use]
    pub fn memtable_bytes(&self) -> u64 {
        self.node.options.memtable_bytes
    }

    /// Purges range and partition tombstones whose time has come, and forgets dead spaces of which nothing is left.
    /// Runs by itself every minute.
    ///
    /// # Errors
    /// The storage engine failed.
    ///
    /// # Cancel safety
    /// Safe; it goes on.
    pub async fn purge_tombstones(&self) -> Result<(), StorageError> {
        self.node.flush_workers.purge_tombstones().await
    }

    /// The largest write time that this node's clock ever assigned, as far as the engine and the logs that were replayed know.
    #[must_use]
    pub fn largest_assigned(&self) -> Option<WriteTime> {
        let assigned = self.node.assigned.load(Ordering::Acquire);
        (assigned != i64::MIN).then_some(WriteTime(assigned))
    }

    /// Counters of the flush workers, replay and compactions.
    #[must_use]
    pub fn counters(&self) -> &NodeCounters {
        &self.node.counters
    }

    /// The bytes in the row cache, and the most that it may have now.
    #[must_use]
    pub fn row_cache_usage(&self) -> (u64, u64) {
        self.node.row_cache.usage()
    }

    /// The bytes that the caches have given up to keep the resident size within its limit.
    #[must_use]
    pub fn reclaimed_cache_bytes(&self) -> u64 {
        self.node.cache_sizing.reclaimed_bytes()
    }

    /// How many rows the row cache has.
    #[must_use]
    pub fn cached_rows(&self) -> usize {
        self.node.row_cache.len()
    }

    /// The metrics of the storage that all shards share.
    #[must_use]
    pub fn metrics(&self) -> Vec<Metric> {
        let disk = self.node.disk.status();
        let pending = metrics! {
            /// Bytes that can still be written before the node rejects writes for a full disk.
            Gauge "messina_disk_writable_bytes" = disk.writable_bytes,
            /// Bytes that the reserve files hold for getting out of a full disk.
            Gauge "messina_disk_reserve_bytes" = disk.reserved_bytes,
            /// 1 while the node rejects writes because a disk is full.
            Gauge "messina_disk_full" = self.node.disk.is_full(),
            /// Bytes of data files that wait for compaction.
            Gauge "messina_compaction_backlog_bytes" = self.compaction_backlog_bytes(),
            /// Compactions in progress.
            Gauge "messina_compactions_running" = self.compaction_log().in_progress().len() as u64,
            /// Bytes in the row cache.
            Gauge "messina_row_cache_bytes" = self.row_cache_usage().0,
            /// Bytes that the caches have given up to keep the resident size within `memory`.
            Gauge "messina_cache_reclaimed_bytes" = self.reclaimed_cache_bytes(),
            /// Attached indexes that are not built yet, counted once for each space of their table.
            Gauge "messina_index_builds_pending" = self.node.catalogs.indexes.load().unbuilt(),
            /// Zstandard dictionaries of compressed tables.
            Gauge "messina_compression_dictionaries" = self.node.catalogs.compression.dictionary_count() as u64,
            /// Bytes of the cached lists of vector indexes, and of the rows that pass filters.
            Gauge "messina_vector_cache_bytes" = self.node.catalogs.indexes.vectors.bytes(),
        };
        [
            engine_metrics(&*self.node.engine),
            pending,
            self.counters().counts(),
            self.verifier.metrics(),
        ]
        .concat()
    }

    /// Whether the engine's data outlives the process.
    #[must_use]
    pub fn is_persistent(&self) -> bool {
        self.node.is_persistent
    }

    /// The engine, for statistics, checkpoints and verification. Only the flush workers write it.
    #[must_use]
    pub fn engine(&self) -> &Arc<dyn Engine> {
        &self.node.engine
    }

    /// About how much the engine holds of a space, found by reading about so many bytes. Blocks.
    ///
    /// # Errors
    /// The engine's error if the space cannot be read.
    pub fn sample(&self, space: Space, bytes_max: u64) -> Result<Sample, StorageError> {
        self.sample_range(SpaceRange::whole(space), bytes_max)
    }

    /// About the bytes on disk of a space and its attached indexes; `None` if the engine cannot tell. It may block for the disk.
    #[must_use]
    pub fn disk_bytes(&self, space: Space) -> Option<u64> {
        disk_bytes(&*self.node.engine, space)
    }

    /// About the bytes on disk of the rows in a range; `None` if the engine cannot tell. It may
    /// block for the disk.
    #[must_use]
    pub fn range_bytes(&self, range: SpaceRange) -> Option<u64> {
        let (start, end) = key_bounds(range);
        self.node.engine.approximate_size(&start, &end)
    }

    /// The samples of the tokens that are read and written.
    #[must_use]
    pub fn request_samples(&self) -> &RequestSamples {
        &self.node.request_samples
    }

    /// The reads and writes of each table.
    #[must_use]
    pub fn table_activity(&self) -> &TableActivity {
        &self.node.table_activity
    }

    /// As [`Storage::sample`], of some tokens only.
    ///
    /// # Errors
    /// As [`Storage::sample`].
    pub fn sample_range(&self, range: SpaceRange, bytes_max: u64) -> Result<Sample, StorageError> {
        sample(&*self.node.engine, range, bytes_max)
    }

    /// Rewrites everything that is stored, so that what is dead gives back its disk space. One such compaction runs at a
    /// time, on the compaction threads; a caller that asks meanwhile waits for the next. In a pool of threads, or without
    /// room for a second copy, it goes file by file.
    ///
    /// # Errors
    /// [`StorageError::Compaction`]; [`StorageError::Stopped`] when the node is going down.
    ///
    /// # Cancel safety
    /// Safe; it goes on.
    pub async fn compact(&self) -> Result<(), StorageError> {
        for _ in 0..self.node.catalogs.compression.schedule_written() {
            self.node.flush_workers.train_dictionary().await?;
        }
        let notes = &self.node.catalogs.statistics.large_rows;
        let noted = notes.note_count.load(Ordering::Relaxed);
        let before = notes.removed_bytes.load(Ordering::Relaxed);
        self.node.compactor.compact_everything().await?;
        if notes.note_count.load(Ordering::Relaxed) != noted {
            // Tombstone GC logs its failures and tries again, so it neither fails a compaction nor holds it up for long.
            drop(tokio::time::timeout(GC_WAIT_MAX, self.purge_tombstones()).await);
            let removed_bytes = notes.removed_bytes.load(Ordering::Relaxed) - before;
            if is_worth_compacting(removed_bytes, self.node.engine.stats().disk_bytes) {
                self.node.compactor.compact_everything().await?;
            }
        }
        self.refresh_statistics().await;
        Ok(())
    }

    /// The running and the latest compactions.
    #[must_use]
    pub fn compaction_log(&self) -> &CompactionLog {
        self.node.compactor.log()
    }

    /// Pauses or resumes automatic compactions; see [`CompactionLog::is_paused`]. A running one completes.
    pub fn pause_compactions(&self, is_paused: bool) {
        self.node.compactor.log().set_paused(is_paused);
        self.node.compactor.wake();
    }

    /// Stops flush workers and compactor after the work they have begun, closes the engine and lets go of the directories. Close the
    /// stores first.
    ///
    /// # Errors
    /// The engine's; [`StorageError::Timeout`] when the deadline passes first: then the process may end all the same, and
    /// nothing is lost.
    ///
    /// # Cancel safety
    /// Safe to call again.
    pub async fn close(&self, deadline: Deadline) -> Result<(), StorageError> {
        if self.node.ranges.repair_marks.has_unsaved() {
            // Without them, the next repairs are merely full ones.
            drop(deadline.run(self.node.save_repair_marks()).await);
        }
        let (verifiers, flush_workers) = (self.verifier.stop(), self.node.flush_workers.stop());
        let workers = self.node.workers().inspect(|worker| worker.stop());
        for worker in flush_workers.chain(workers).chain(&verifiers) {
            match deadline.run(worker.ended()).await {
                Ok(LoopEnd::Done | LoopEnd::Killed) => {}
                Ok(LoopEnd::Panicked(text)) => {
                    tracing::error!(worker = worker.name(), panic = %text, "a storage worker panicked")
                }
                Err(_) => {
                    return Err(StorageError::Timeout {
                        what: worker.name().to_owned(),
                    });
                }
            }
        }
        self.node.engine.close()?;
        self.node.unlock();
        Ok(())
    }
}
