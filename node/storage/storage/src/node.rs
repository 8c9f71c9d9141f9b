//! State shared by all stores of a node: the engine, its flush workers, spaces, watermarks, and the folder of logs.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU32, AtomicUsize, Ordering};

use backend::{Direction, Engine, Factory, Feature, OpenOptions};
use cql_types::{Space, WriteTime};
use node_env::files::FileLock;
use node_env::{Env, FileError, Files, LoopHandle, Rng as _, offload};
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use crate::catalogs::Catalogs;
use crate::commitlog::reader::{
    KnownLog, ReplayError, list_logs, list_logs_aside, remove_logs, set_aside_logs,
};
use crate::commitlog::{
    Capture, DirectoryId, LogId, LogLocation, SYNC_LOG_REMOVALS, SegmentAllocator,
};
use crate::conversion::files::ConversionFiles;
use crate::damage_at_start::{isolating, recover_metadata};
use crate::disk::directories::{self, Directories, FormatVersion};
use crate::disk::{DiskSpace, watcher};
use crate::engine::compression::engine::CompressingEngine;
use crate::engine::panic_safe::{PanicSafeEngine, catch_panic};
use crate::error::StorageError;
use crate::flush::offload::{OffloadThreads, OffloadedTime};
use crate::flush::stored_metadata::StoredMetadata;
use crate::flush::{FlushContext, LocalLog, MetadataChange};
use crate::garbage::compaction_filter::CompactionFilter;
use crate::garbage::context::FilterContext;
use crate::index::catalog::IndexCatalog;
use crate::index::mark::load_marks;
use crate::layout::long_keys::Reader;
use crate::layout::metadata_keys::{MetadataKey, RETIRED};
use crate::layout::value::decode_number;
use crate::memtable::{Memtable, Origin};
use crate::metrics::request_samples::RequestSamples;
use crate::metrics::stats::NodeCounters;
use crate::metrics::table_activity::TableActivity;
use crate::options::StorageOptions;
use crate::read::cache_sizing::CacheSizing;
use crate::read::row_cache::RowCache;
use crate::scheduling::backpressure::CompactionBacklog;
use crate::scheduling::cpu_priority::CpuPriority;
use crate::space::SpaceRange;
use crate::spaces::range_options::KeyRanges;
use crate::spaces::rules::{PurgeRules, key_bounds};
use crate::spaces::watermark::{PurgeWatermarks, WatermarkPin};
use crate::statistics::shared::Statistics;
use crate::workers::compaction::{CompactionContext, Compactor};
use crate::workers::flush::FlushWorkers;
use crate::workers::statistics::StatisticsWorker;

/// Numbers of spaces are made durable in blocks of this many.
const SPACE_BLOCK: u32 = 64;

/// The most reads that are on a read thread or in its queue, which takes twice as many. Further
/// reads wait on their shards, before they copy anything.
const THREAD_READS_MAX: usize = 512;

/// The local store has places of its own, so that group 0 does not wait behind all reads of clients.
const LOCAL_THREAD_READS_MAX: usize = 256;

/// One read at a time may load long blocks for so much of the node's memory, and at least one.
const BYTES_PER_LONG_READ: u64 = 256 << 20;

/// The parts that the stores of a node share.
pub(crate) struct Node {
    pub(crate) env: Env,
    pub(crate) options: StorageOptions,
    pub(crate) engine: Arc<dyn Engine>,
    /// A read holds one while it has a blocking snapshot.
    pub(crate) thread_read_permits: Arc<Semaphore>,
    pub(crate) local_thread_read_permits: Arc<Semaphore>,
    /// A read holds one while it may load [long blocks](backend::long_blocks).
    pub(crate) long_read_permits: Arc<Semaphore>,
    pub(crate) row_cache: Arc<RowCache>,
    pub(crate) cache_sizing: CacheSizing,
    /// How often counters were restored after damage since the start.
    pub(crate) counter_epoch: AtomicU32,
    pub(crate) backlog: Arc<CompactionBacklog>,
    pub(crate) cpu_priority: Arc<CpuPriority>,
    pub(crate) catalogs: Catalogs,
    pub(crate) ranges: Arc<KeyRanges>,
    pub(crate) is_persistent: bool,
    /// Whether the engine follows the options in `ranges`.
    pub(crate) has_range_options: bool,
    /// Whether Zstandard is applied to each row. An engine that merges or compresses by itself needs plain rows.
    pub(crate) compresses_rows: bool,
    /// The format of the engine's files, if other nodes can take them.
    pub(crate) file_format: Option<&'static str>,
    pub(crate) counters: Arc<NodeCounters>,
    pub(crate) table_activity: TableActivity,
    pub(crate) request_samples: RequestSamples,
    pub(crate) flush_workers: FlushWorkers,
    /// That of the local store, for the flush workers.
    pub(crate) local_log: LocalLog,
    pub(crate) compactor: Compactor,
    statistics_worker: LoopHandle,
    pub(crate) segments: SegmentAllocator,
    pub(crate) capture: Arc<Capture>,
    pub(crate) disk: Arc<DiskSpace>,
    disk_watcher: Option<LoopHandle>,
    /// The identity of the directories.
    directory: DirectoryId,
    pub(crate) format: Arc<FormatVersion>,
    /// Of the directories.
    locks: Mutex<Vec<Box<dyn FileLock>>>,
    /// This run of the process.
    pub(crate) generation: u32,
    /// Logs of older runs, and up to where the engine knows them.
    pub(crate) old_logs: BTreeMap<LogId, KnownLog>,
    /// Entries of logs whose files are gone.
    stale: Mutex<Vec<LogId>>,
    /// Logs of which everything is in the engine, and that could not go yet.
    done: Mutex<Vec<RetiredLogs>>,
    /// Numbers that may be handed out, and the first that may not.
    numbers: Mutex<(u32, u32)>,
    pub(crate) assigned: Arc<AtomicI64>,
}

/// The store's own entries, as they were found.
struct StoredEntries {
    next_space: u32,
    logs: BTreeMap<LogId, KnownLog>,
    dead: Vec<SpaceRange>,
    assigned: WriteTime,
    /// All of them, by their keys.
    numbers: BTreeMap<Vec<u8>, u64>,
}

impl Node {
    /// Takes the directories into use, opens the engine and starts flush workers and compactor. Blocks.
    ///
    /// One thing: the wiring, with each component after those that it uses.
    pub(crate) fn open(
        env: &Env,
        options: StorageOptions,
        factory: &dyn Factory,
    ) -> Result<Self, StorageError> {
        let mut rng = env.rng("directories");
        let Directories { id, version, locks } =
            directories::claim(&*env.files, &options, factory, &mut rng)?;
        let format = Arc::new(FormatVersion::new(&env.files, &options, version));
        ConversionFiles::new(&*env.files, &options).settle(factory.name())?;
        let is_persistent = Feature::Persistent.is_supported_by(factory);
        if !is_persistent {
            forget_logs(env, &options, factory.name())?;
        }
        let disk = DiskSpace::open(env, &options);
        let hooks = Arc::new(CompactionFilter::default());
        let engine = open_engine(env, factory, &options, &hooks, &disk)?;
        recover_metadata(&*engine, env, &options)?;
        let found = read_entries(&Reader::new(&*engine))?;
        let logs = found.find_logs(env, &options)?;
        hooks.ranges.repair_marks.load(&*engine, &found.dead);

        let watermarks = Arc::new(PurgeWatermarks::before_replay());
        let spaces = found.purge_rules(env, &*engine)?;
        let statistics = Statistics::open(env, &options, factory, &spaces, &watermarks);
        let marks = load_marks(&*engine)?;
        spaces.check_losses(&*engine);
        let flush_workers = options.shard_workers(factory);
        let indexes = IndexCatalog::new(marks, options.index_budget(flush_workers));
        let catalogs = Catalogs {
            spaces,
            watermarks,
            indexes: Arc::new(indexes),
            compression: Arc::clone(&hooks.compression),
            statistics,
        };
        let counters = Arc::new(NodeCounters::default());
        let cpu_priority = Arc::new(CpuPriority::default());
        let backlog = Arc::new(CompactionBacklog::default());
        let filter = FilterContext {
            format: Arc::clone(&format),
            bugs: env.bugs,
            backlog: Arc::clone(&backlog),
            cpu_priority: Arc::clone(&cpu_priority),
            catalogs: catalogs.clone(),
            clock: Arc::clone(&env.clock),
            counters: Arc::clone(&counters),
        };
        let compactor = Compactor::start(
            env,
            &options,
            factory,
            compaction_context(&hooks, &engine, &disk, filter),
        );
        let assigned = Arc::new(AtomicI64::new(found.assigned.0));
        let local_log = LocalLog::default();
        let row_cache = Arc::new(RowCache::new(
            options.memtable_bytes,
            rng.next_u64(),
            env.bugs,
        ));
        let context = FlushContext {
            is_concurrent: flush_workers > 0,
            row_cache: Arc::clone(&row_cache),
            cpu_priority: Arc::clone(&cpu_priority),
            local_log: Arc::clone(&local_log),
            metadata: Arc::new(StoredMetadata::new(found.numbers)),
            engine: Arc::clone(&engine),
            backlog: Arc::clone(&backlog),
            compaction_log: Arc::clone(&hooks.log),
            catalogs: catalogs.clone(),
            dictionaries_max: options.dictionaries_max(),
            format: Arc::clone(&format),
            clock: Arc::clone(&env.clock),
            counters: Arc::clone(&counters),
            background: env.background.clone(),
            memory: env.memory.clone(),
            compactor: compactor.threads().clone(),
            disk: Arc::clone(&disk),
            assigned: found.assigned,
            part_bytes: options.part_bytes,
            bugs: env.bugs,
            tombstone_gc: Arc::default(),
            marks: Arc::default(),
            vector_threads: Arc::new(OffloadThreads::new(&env.spawn, options.shards)),
            offloaded: OffloadedTime::new(&env.background),
        };
        let statistics_worker = StatisticsWorker::start(env, &options.directory, &context);
        let segments = SegmentAllocator::start(env, &disk, flush_workers);
        let flush_workers = FlushWorkers::start(&env.spawn, options.shards, context);
        let actions = disk_actions(&catalogs.statistics, &flush_workers, &compactor);
        let disk_watcher = watcher::start(env, &disk, &engine, actions);
        let cache_sizing = CacheSizing::new(env, &options, &engine, &row_cache, &catalogs.indexes);
        Ok(Self {
            env: env.clone(),
            cache_sizing,
            counter_epoch: AtomicU32::new(0),
            capture: Capture::new(Arc::clone(&env.clock), options.capture_bytes()),
            table_activity: TableActivity::default(),
            request_samples: RequestSamples::default(),
            long_read_permits: long_read_permits(&options),
            options,
            engine,
            thread_read_permits: Arc::new(Semaphore::new(THREAD_READS_MAX)),
            local_thread_read_permits: Arc::new(Semaphore::new(LOCAL_THREAD_READS_MAX)),
            row_cache,
            backlog,
            cpu_priority,
            catalogs,
            ranges: Arc::clone(&hooks.ranges),
            is_persistent,
            has_range_options: Feature::RangeOptions.is_supported_by(factory),
            compresses_rows: !Feature::RangeOptions.is_supported_by(factory)
                && !Feature::Merge.is_supported_by(factory),
            // Without properties, a flush would not know what the files have.
            file_format: factory.file_format().filter(|_| {
                Feature::Files.is_supported_by(factory) && Feature::Merge.is_supported_by(factory)
            }),
            counters,
            flush_workers,
            local_log,
            compactor,
            statistics_worker,
            segments,
            disk,
            disk_watcher,
            directory: id,
            format,
            locks: Mutex::new(locks),
            generation: logs.generation,
            old_logs: logs.old_logs,
            stale: Mutex::new(logs.stale),
            done: Mutex::default(),
            numbers: Mutex::new((found.next_space, found.next_space)),
            assigned,
        })
    }

    /// The loops that serve the whole node, in the order in which they end after the flush workers.
    pub(crate) fn workers(&self) -> impl Iterator<Item = &LoopHandle> {
        self.disk_watcher
            .iter()
            .chain(self.cache_sizing.thread())
            .chain(self.segments.threads())
            // Before the compactor, which may outlast the deadline.
            .chain([&self.statistics_worker])
            .chain(self.compactor.threads().started())
    }

    /// Lets another process use the directories.
    pub(crate) fn unlock(&self) {
        self.locks.lock().clear();
    }

    /// An empty memtable.
    pub(crate) fn memtable(&self, origin: Origin) -> Memtable {
        let memtable = Memtable::new(
            Arc::clone(&self.catalogs.watermarks),
            self.options.part_bytes,
            origin,
        );
        match origin {
            Origin::Log(_) | Origin::Replay => memtable.with_postings(&self.catalogs.indexes),
            Origin::Import => memtable,
        }
    }

    /// Where a log of this node lives.
    pub(crate) fn log_location(&self, id: LogId) -> LogLocation {
        LogLocation {
            files: Arc::clone(&self.env.files),
            directory: self.options.log_directory.clone(),
            owner: self.directory,
            id,
            keyring: self.env.keyring.clone(),
        }
    }

    /// Changes entries of the store, and removes those of logs that are gone.
    pub(crate) async fn change_metadata(
        &self,
        entries: Vec<(MetadataKey, Option<u64>)>,
    ) -> Result<(), StorageError> {
        let change = self.metadata_change(entries);
        self.flush_workers.store(change).await
    }

    fn metadata_change(&self, entries: Vec<(MetadataKey, Option<u64>)>) -> MetadataChange {
        let stale = std::mem::take(&mut *self.stale.lock());
        let removed = stale
            .iter()
            .flat_map(|log| {
                [
                    MetadataKey::Flushed,
                    MetadataKey::Durable,
                    MetadataKey::FirstSegment,
                ]
                .map(|key| key(*log))
            })
            .map(|key| (key, None));
        MetadataChange::new(entries.into_iter().chain(removed))
    }

    /// Makes the repair marks durable as they are now.
    pub(crate) async fn save_repair_marks(&self) -> Result<(), StorageError> {
        let marks = &self.ranges.repair_marks;
        let _alone = marks.saving.lock().await;
        let unsaved = marks.unsaved();
        if !unsaved.entries.is_empty() {
            let change = MetadataChange::of_repair_marks(unsaved.entries);
            self.flush_workers.store(change).await?;
            marks.saved(unsaved.change);
        }
        Ok(())
    }

    /// A number that no space ever had and none will have again, durably.
    pub(crate) async fn new_space(&self) -> Result<Space, StorageError> {
        loop {
            let reserved = {
                let (next, end) = &mut *self.numbers.lock();
                if *next < *end {
                    *next += 1;
                    return Ok(Space(*next - 1));
                }
                *end
            };
            // Larger numbers are companions, and the store's own.
            let end = reserved
                .saturating_add(SPACE_BLOCK)
                .min(Space::DYNAMIC_END.0);
            if end == reserved {
                return Err(StorageError::NoMoreSpaces);
            }
            self.change_metadata(vec![(MetadataKey::NextSpace, Some(u64::from(end)))])
                .await?;
            let (_, known) = &mut *self.numbers.lock();
            *known = end.max(*known);
        }
    }

    /// Marks tokens of a space and of its companion dead, durably, and begins to reclaim them.
    pub(crate) async fn drop_ranges(&self, ranges: &[SpaceRange]) -> Result<(), StorageError> {
        let ranges = Vec::from_iter(ranges.iter().flat_map(|range| [*range, range.companion()]));
        // No merge that does not know of the mark may run after it.
        let spaces = Arc::clone(&self.catalogs.spaces);
        let change = self.metadata_change(
            ranges
                .iter()
                .map(|range| (MetadataKey::Dead(*range), Some(0)))
                .collect(),
        );
        let (marked, indexes) = (ranges.clone(), Arc::clone(&self.catalogs.indexes));
        let statistics = Arc::clone(&self.catalogs.statistics);
        let mark = move || {
            for range in marked {
                spaces.mark_dead(range);
                statistics.range_died(range);
                if range == SpaceRange::whole(range.space) {
                    indexes.drop_space(range.space);
                }
            }
        };
        self.flush_workers.store(change.then(mark)).await?;
        let whole = ranges
            .iter()
            .filter(|range| **range == SpaceRange::whole(range.space));
        let whole = Vec::from_iter(whole.map(|range| range.space));
        self.ranges.forget(&whole);
        self.ranges.repair_marks.forget(&ranges);
        // Index builds discard these too, but they wait while the disk is full.
        let indexes = self.catalogs.indexes.load();
        let marks = whole.iter().flat_map(|space| indexes.marks_of(*space));
        let postings = Vec::from_iter(marks.map(|(id, _)| id.bounds()));
        let (engine, disk) = (Arc::clone(&self.engine), Arc::clone(&self.disk));
        offload(&self.env.spawn, "discard a dead range", move || {
            // The engine records a discard before it frees anything.
            disk.make_room_for_record(0);
            let mut bounds = ranges.into_iter().map(key_bounds).chain(postings);
            bounds.try_for_each(|(start, end)| engine.discard_range(&start, Some(&end)).map(drop))
        })
        .await??;
        self.compactor.wake();
        Ok(())
    }

    /// Everything of some old logs is in the engine: they go, and so do those that could not go before.
    pub(crate) async fn retire(&self, logs: Option<RetiredLogs>) -> Result<(), StorageError> {
        self.done.lock().extend(logs);
        loop {
            let Some(next) = self.done.lock().pop() else {
                return Ok(());
            };
            if let Err(error) = self.remove_old(&next.logs).await {
                self.done.lock().push(next);
                return Err(error);
            }
        }
    }

    /// Removes old logs. Those that were replayed although something was missing stay, under other names.
    async fn remove_old(&self, logs: &[LogId]) -> Result<(), StorageError> {
        if logs.is_empty() {
            return Ok(());
        }
        let is_damaged = |log: &LogId| self.options.start_without.contains(log);
        let (damaged, done): (Vec<_>, Vec<_>) = logs.iter().copied().partition(is_damaged);
        if !damaged.is_empty() {
            self.on_logs(move |files, folder| set_aside_logs(files, folder, &damaged))
                .await?;
        }
        // The mark comes first: with half of the files gone a replay would find holes.
        self.change_metadata(
            logs.iter()
                .map(|log| (MetadataKey::Flushed(*log), Some(RETIRED)))
                .collect(),
        )
        .await?;
        self.on_logs(move |files, folder| remove_logs(files, folder, &done))
            .await
    }

    /// Changes the folder of the logs, off the shard.
    async fn on_logs(
        &self,
        change: impl FnOnce(&dyn Files, &Path) -> Result<(), FileError> + Send + 'static,
    ) -> Result<(), StorageError> {
        let files = Arc::clone(&self.env.files);
        let folder = self.options.log_directory.clone();
        let disk = Arc::clone(&self.disk);
        let changed = offload(&self.env.spawn, "old logs", move || {
            change(&*files, &folder).inspect(|()| disk.files_removed())
        });
        Ok(changed.await??)
    }
}

fn disk_actions(
    statistics: &Arc<Statistics>,
    flush_workers: &FlushWorkers,
    compactor: &Compactor,
) -> watcher::Actions {
    let (statistics, flush_workers) = (Arc::clone(statistics), flush_workers.clone());
    watcher::Actions {
        flush: Box::new(move || statistics.flush_wanted.notify_waiters()),
        probe: Box::new(move || flush_workers.probe()),
        compactor: compactor.threads().clone(),
    }
}

fn compaction_context(
    hooks: &CompactionFilter,
    engine: &Arc<dyn Engine>,
    disk: &Arc<DiskSpace>,
    filter: FilterContext,
) -> CompactionContext {
    hooks.set(filter.clone());
    CompactionContext {
        log: Arc::clone(&hooks.log),
        engine: Arc::clone(engine),
        disk: Arc::clone(disk),
        statistics: filter.catalogs.statistics,
        backlog: filter.backlog,
        counters: filter.counters,
        clock: filter.clock,
    }
}

fn open_engine(
    env: &Env,
    factory: &dyn Factory,
    options: &StorageOptions,
    hooks: &Arc<CompactionFilter>,
    disk: &DiskSpace,
) -> Result<Arc<dyn Engine>, StorageError> {
    /// The size of the data is not known yet, so this is enough for the manifest of the largest node.
    const MANIFEST_BYTES: u64 = 256 << 20;
    let options = OpenOptions {
        directory: options.engine_directory(),
        cache_bytes: options.cache_bytes,
    };
    let open = || {
        let keyring = env.keyring.clone();
        catch_panic(|| factory.open_with_keyring(&options, Arc::clone(hooks) as Arc<_>, keyring))
    };
    let engine = match open() {
        // The first start with a keyring writes the manifest anew, and by then the node cannot start without the key either.
        Err(error) if env.keyring.is_some() && error.is_no_space() => {
            disk.make_room(MANIFEST_BYTES);
            open()?
        }
        opened => opened?,
    };
    let engine: Arc<dyn Engine> = Arc::new(PanicSafeEngine::new(engine));
    // The dictionaries are the first thing that a start reads.
    isolating(&*engine, || {
        CompressingEngine::open(Arc::clone(&engine), Arc::clone(&hooks.compression))
    })
}

/// An engine that keeps nothing has forgotten what the logs of earlier runs go on from.
fn forget_logs(env: &Env, options: &StorageOptions, engine: &str) -> Result<(), StorageError> {
    tracing::warn!(
        engine,
        "this storage engine is not persistent: all data is lost when the node stops"
    );
    let logs = list_logs(&*env.files, &options.log_directory)?;
    Ok(remove_logs(&*env.files, &options.log_directory, &logs)?)
}

/// The logs of earlier runs; see the fields of [`Node`].
struct FoundLogs {
    generation: u32,
    old_logs: BTreeMap<LogId, KnownLog>,
    stale: Vec<LogId>,
}

impl StoredEntries {
    /// Rules that know the dead ranges, of which the engine is told again.
    fn purge_rules(&self, env: &Env, engine: &dyn Engine) -> Result<Arc<PurgeRules>, StorageError> {
        // The clock of an earlier run may have been ahead.
        let spaces = PurgeRules::new(env.clock.expiry_seconds().max(self.assigned.seconds()));
        for range in &self.dead {
            spaces.mark_dead(*range);
            discard(engine, *range)?;
        }
        Ok(Arc::new(spaces))
    }

    fn find_logs(&self, env: &Env, options: &StorageOptions) -> Result<FoundLogs, StorageError> {
        let logs = list_logs(&*env.files, &options.log_directory)?;
        let aside = list_logs_aside(&*env.files, &options.log_directory)?;
        let stale = self.check_logs(&logs, &aside, options)?;
        if !stale.is_empty() {
            // Their entries go soon; from here on the files must not come back.
            env.files
                .sync_dir(&options.log_directory, SYNC_LOG_REMOVALS)?;
        }
        let known = logs.iter().chain(&aside).chain(self.logs.keys());
        let generation = known.map(|log| log.generation).max().unwrap_or(0) + 1;
        let known = |log: &LogId| self.logs.get(log).copied().unwrap_or_default();
        let old_logs = logs.iter().map(|log| (*log, known(log))).collect();
        Ok(FoundLogs {
            generation,
            old_logs,
            stale,
        })
    }

    /// Checks that engine and logs are complete, as far as each knows of the other. The logs that are gone and done with.
    fn check_logs(
        &self,
        logs: &[LogId],
        aside: &[LogId],
        options: &StorageOptions,
    ) -> Result<Vec<LogId>, StorageError> {
        let is_new = self.logs.is_empty() && self.next_space == Space::FIRST_DYNAMIC.0;
        // Before the logs of the first run go, the engine notes it.
        if is_new && logs.first().is_some_and(|log| log.generation > 1) {
            return Err(StorageError::EngineMissing {
                directory: options.engine_directory(),
            });
        }
        let gone = self.logs.iter().filter(|(log, _)| !logs.contains(log));
        let mut stale = Vec::new();
        for (log, known) in gone {
            let is_done = known.flushed == RETIRED || aside.contains(log);
            if !is_done && !options.start_without.contains(log) {
                return Err(ReplayError::Gone {
                    log: log.to_string(),
                    directory: options.log_directory.clone(),
                }
                .into());
            }
            stale.push(*log);
        }
        Ok(stale)
    }
}

fn discard(engine: &dyn Engine, range: SpaceRange) -> Result<(), StorageError> {
    let (start, end) = key_bounds(range);
    engine.discard_range(&start, Some(&end))?;
    Ok(())
}

fn read_entries(reader: &Reader) -> Result<StoredEntries, StorageError> {
    let mut found = StoredEntries {
        next_space: Space::FIRST_DYNAMIC.0,
        logs: BTreeMap::new(),
        dead: Vec::new(),
        assigned: WriteTime::MIN,
        numbers: BTreeMap::new(),
    };
    let (start, end) = MetadataKey::all();
    let mut scan = reader.scan(start, end, Direction::Forward)?;
    while let Some((key, value)) = scan.next()? {
        let number = decode_number(&value)?;
        found.numbers.insert(key.to_vec(), number);
        match MetadataKey::decode(&key).ok_or(StorageError::corrupt("a storage metadata key"))? {
            MetadataKey::NextSpace => {
                found.next_space = u32::try_from(number)
                    .map_err(|_| StorageError::corrupt("the next space number"))?;
            }
            MetadataKey::Flushed(log) => found.logs.entry(log).or_default().flushed = number,
            MetadataKey::Durable(log) => found.logs.entry(log).or_default().durable = number,
            MetadataKey::FirstSegment(log) => {
                found.logs.entry(log).or_default().first_segment = Some(number);
            }
            MetadataKey::Dead(range) => found.dead.push(range),
            MetadataKey::Assigned => found.assigned = WriteTime(number.cast_signed()),
        }
    }
    Ok(found)
}

/// Logs of which everything is in the engine.
pub(crate) struct RetiredLogs {
    logs: Vec<LogId>,
    /// Until the engine knows that they are done with they may be replayed again, so what they hold keeps the watermarks down.
    _pins: Vec<WatermarkPin>,
}

/// Memtables made from old logs; when all of them are flushed, the logs go.
pub(crate) struct ReplayGroup {
    node: Arc<Node>,
    logs: Vec<LogId>,
    /// Memtables that are not flushed, and one for a replay that is not at its end.
    left: AtomicUsize,
    /// Of what the logs hold.
    pins: Mutex<Vec<WatermarkPin>>,
}

impl ReplayGroup {
    pub(crate) fn new(node: Arc<Node>, logs: Vec<LogId>) -> Arc<Self> {
        Arc::new(Self {
            node,
            logs,
            left: AtomicUsize::new(1),
            pins: Mutex::default(),
        })
    }

    /// One memtable more, and what it pins.
    pub(crate) fn add(&self, pins: Vec<WatermarkPin>) {
        self.left.fetch_add(1, Ordering::AcqRel);
        self.pins.lock().extend(pins);
    }

    /// Keeps a pin until the logs are done with.
    pub(crate) fn pin(&self, pin: WatermarkPin) {
        self.pins.lock().push(pin);
    }

    /// One memtable is flushed, or the replay has ended.
    pub(crate) async fn done(&self) -> Result<(), StorageError> {
        let left = self.left.fetch_sub(1, Ordering::AcqRel);
        assert!(
            left > 0,
            "more memtables were flushed than the replay produced"
        );
        if left == 1 {
            let done = RetiredLogs {
                logs: self.logs.clone(),
                _pins: std::mem::take(&mut *self.pins.lock()),
            };
            return self.node.retire(Some(done)).await;
        }
        Ok(())
    }
}

fn long_read_permits(options: &StorageOptions) -> Arc<Semaphore> {
    let permits = usize::try_from(options.resident_bytes_max / BYTES_PER_LONG_READ);
    let permits = permits.unwrap_or(usize::MAX).clamp(1, THREAD_READS_MAX);
    Arc::new(Semaphore::new(permits))
}
