//! The sizes of the caches follow the reads and the resident size, in both directions.

use std::ops::Bound::Unbounded;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use backend::{Engine, Factory, Feature, GcHooks, OpenOptions};
use backend_memory::{EngineKind, SimulatedSstableFactory};
use cql_mutation::{ClusteringKey, Liveness, PartitionUpdate, Partitions, ReadCommand, RowBuilder};
use cql_schema::{ColumnNumber, Table};
use cql_types::{CqlType, Seconds, WriteTime};
use node_env::ProcessMemory;
use node_env::simulation::run;
use node_storage::StorageOptions;
use rstest::rstest;
use tempfile::TempDir;
use tokio::time::sleep;

use crate::row_cache::{row_command, write};
use crate::world::{Instance, World};

const MEMTABLE_BYTES: u64 = 1 << 20;
const CACHE_BYTES: u64 = 2 << 20;
const MEMORY_BYTES: u64 = 5 << 20;

/// Each takes about 260 bytes in the row cache.
const ROWS: i32 = 24_000;

/// These rows fit into the row cache only with most of the block cache's share.
const HOT_ROWS: i32 = 7_000;

/// The caches are sized at least once in this time.
const TICK: Duration = Duration::from_millis(110);

/// Boots a node with `rows` flushed rows.
async fn loaded(world: &mut World, rows: i32) -> Instance {
    // The indexes and filters of the usual 4 KiB files would take the whole block cache.
    let factory: Box<dyn Factory> = match world.engine {
        EngineKind::Sstable => Box::new(SimulatedSstableFactory::with_sizes(
            world.disk.clone(),
            Default::default(),
        )),
        EngineKind::Memory => world.factory(),
    };
    loaded_on(world, &*factory, rows).await
}

async fn loaded_on(world: &mut World, factory: &dyn Factory, rows: i32) -> Instance {
    let table = Table::builder("ks", "t").partition_key("pk", CqlType::Int);
    let mut table = table.regular("v", CqlType::Text).build().unwrap();
    table.options.caching.insert("keys".into(), "ALL".into());
    (world.table, world.segment_bytes) = (Arc::new(table), 1 << 20);
    let options = StorageOptions {
        memtable_bytes: MEMTABLE_BYTES,
        cache_bytes: CACHE_BYTES,
        resident_bytes_max: MEMORY_BYTES,
        ..world.options(1)
    };
    let instance = world.boot_on(options, factory).await.unwrap();
    for pk in 0..rows {
        let mut row = RowBuilder::new();
        row.liveness(Liveness::non_expiring(WriteTime(1)));
        row.set(
            ColumnNumber(0),
            WriteTime(1),
            format!("{pk:>200}").as_bytes(),
        );
        let update = PartitionUpdate::of_row(ClusteringKey::default(), row.take());
        write(&instance, pk, update).await;
    }
    instance.shards[0].flush().await.unwrap();
    // Compactions end meanwhile.
    sleep(Duration::from_secs(5)).await;
    instance
}

/// Reads the first `rows` keys in each pass, and returns the row cache hits of the last one.
async fn read_points(instance: &Instance, rows: i32, passes: u32) -> i32 {
    let hits = || instance.shards[0].counters().row_cache_hits.get();
    let mut before = 0;
    for _ in 0..passes {
        before = hits();
        for pk in 0..rows {
            let command = row_command(&instance.table, pk, &[]);
            let found = instance.read(0, &command).await.unwrap().result;
            assert_eq!(found.row_count(), 1);
            if pk % 500 == 0 {
                sleep(TICK).await;
            }
        }
    }
    i32::try_from(hits() - before).unwrap()
}

/// Scans the first `rows` rows of the table in pages.
async fn scan(instance: &Instance, rows: i32) {
    let range = Partitions::Range {
        start: Unbounded,
        end: Unbounded,
    };
    let mut command = ReadCommand::all_of(&instance.table, range, Seconds(0));
    command.page.rows = 1_000;
    for _ in 0..rows / 1_000 {
        let page = instance.read(0, &command).await.unwrap().result;
        assert_eq!(page.row_count(), 1_000);
        command.resume = page.more;
        sleep(TICK).await;
    }
}

fn row_cache_capacity(instance: &Instance) -> u64 {
    instance.storage.row_cache_usage().1
}

#[rstest]
#[case(EngineKind::Sstable, HOT_ROWS)]
#[case(EngineKind::Memory, 2_000)]
fn a_scan_larger_than_memory_leaves_the_row_cache_as_it_was(
    #[case] engine: EngineKind,
    #[case] hot_rows: i32,
) {
    run(async {
        let mut world = World::on(engine, 1);
        let instance = loaded(&mut world, ROWS).await;
        assert_eq!(read_points(&instance, hot_rows, 4).await, hot_rows);
        let (bytes, capacity) = instance.storage.row_cache_usage();
        scan(&instance, ROWS).await;
        assert_eq!(read_points(&instance, hot_rows, 1).await, hot_rows);
        assert_eq!(instance.storage.row_cache_usage().0, bytes);
        assert!(row_cache_capacity(&instance) + CACHE_BYTES / 8 > capacity);
    });
}

#[test]
fn memory_goes_to_repeated_scans_and_returns_to_point_reads() {
    run(async {
        let mut world = World::on(EngineKind::Sstable, 1);
        let instance = loaded(&mut world, HOT_ROWS).await;
        assert_eq!(read_points(&instance, HOT_ROWS, 4).await, HOT_ROWS);
        for _ in 0..10 {
            scan(&instance, HOT_ROWS).await;
        }
        let blocks = instance.storage.engine().cache_bytes().unwrap();
        let rows = instance.storage.row_cache_usage().0;
        assert!(blocks > CACHE_BYTES / 3 * 2, "{blocks}");
        assert!(rows + blocks <= MEMTABLE_BYTES + CACHE_BYTES, "{rows}");
        assert!(instance.storage.cached_rows() < usize::try_from(HOT_ROWS).unwrap());

        let hits = read_points(&instance, HOT_ROWS, 10).await;
        assert!(hits > HOT_ROWS / 10 * 9, "{hits}");
    });
}

/// An engine that has no simulated disk, with real files.
struct OnRealFiles(Box<dyn Factory>, TempDir);

impl OnRealFiles {
    /// With tmpfs, no read depends on the page cache.
    fn new(name: &str) -> Self {
        let mut engines = backend_engines::engines().into_iter();
        let folder = TempDir::new_in("/dev/shm").or_else(|_| TempDir::new());
        let factory = engines.find(|factory| factory.name() == name);
        Self(factory.unwrap(), folder.unwrap())
    }
}

impl Factory for OnRealFiles {
    fn name(&self) -> &'static str {
        self.0.name()
    }

    fn features(&self) -> Vec<Feature> {
        self.0.features()
    }

    fn open(
        &self,
        options: &OpenOptions,
        hooks: Arc<dyn GcHooks>,
    ) -> Result<Arc<dyn Engine>, backend::Error> {
        let options = OpenOptions {
            directory: self.1.path().join("engine"),
            ..options.clone()
        };
        self.0.open(&options, hooks)
    }
}

#[rstest]
fn no_scan_shrinks_the_row_cache_for_good(#[values("lsm", "fjall")] engine: &str) {
    let factory = OnRealFiles::new(engine);
    run(async {
        let mut world = World::on(EngineKind::Memory, 1);
        let instance = loaded_on(&mut world, &factory, ROWS).await;
        let most = HOT_ROWS / 10 * 9;
        assert!(read_points(&instance, HOT_ROWS, 6).await > most);
        scan(&instance, ROWS).await;
        assert!(read_points(&instance, HOT_ROWS, 1).await > most);

        for _ in 0..20 {
            scan(&instance, HOT_ROWS).await;
        }
        let blocks = instance.storage.engine().cache_bytes().unwrap();
        assert!(blocks > CACHE_BYTES / 2, "{blocks}");
        let hits = read_points(&instance, HOT_ROWS, 10).await;
        assert!(hits > most, "{hits}");
    });
}

#[rstest]
#[case::unused(Some(0), true)]
#[case::not_reported(None, false)]
#[case::full(Some(CACHE_BYTES), false)]
fn the_row_cache_borrows_what_a_block_cache_of_fixed_size_leaves(
    #[case] block_cache_bytes: Option<u64>,
    #[case] borrows: bool,
) {
    run(async {
        let mut world = World::on(EngineKind::Memory, 1);
        world.disk.set_cache_bytes(block_cache_bytes);
        let instance = loaded(&mut world, HOT_ROWS).await;
        let hits = read_points(&instance, HOT_ROWS, 3).await;
        assert_eq!(hits == HOT_ROWS, borrows, "{hits}");
        world.disk.set_cache_bytes(Some(CACHE_BYTES));
        sleep(TICK).await;
        assert!(instance.storage.row_cache_usage().0 <= MEMTABLE_BYTES);
        world.disk.set_cache_bytes(Some(0));
        sleep(TICK).await;
        assert!(row_cache_capacity(&instance) > MEMTABLE_BYTES + CACHE_BYTES / 2);
    });
}

/// A process whose resident size the test sets.
#[derive(Default)]
struct FakeProcess {
    used_bytes: AtomicU64,
    free_bytes: AtomicU64,
}

impl ProcessMemory for FakeProcess {
    fn resident_bytes(&self) -> Option<u64> {
        Some(self.used_bytes.load(Ordering::Relaxed) + self.free_bytes.load(Ordering::Relaxed))
    }

    fn release_free_pages(&self) {
        self.free_bytes.store(0, Ordering::Relaxed);
    }
}

#[test]
fn the_caches_yield_to_the_resident_size_and_grow_back() {
    run(async {
        let (mut world, process) = (
            World::on(EngineKind::Sstable, 1),
            Arc::new(FakeProcess::default()),
        );
        world.process_memory = Some(Arc::clone(&process) as Arc<dyn ProcessMemory>);
        let instance = loaded(&mut world, HOT_ROWS).await;
        // While memory is free, the first pass admits every row that it reads on the shard.
        let misses = HOT_ROWS - read_points(&instance, HOT_ROWS, 2).await;
        let on_threads = instance.shards[0].counters().disk_reads.get();
        assert_eq!(u64::try_from(misses), Ok(on_threads));
        assert_eq!(read_points(&instance, HOT_ROWS, 1).await, HOT_ROWS);
        let storage = &instance.storage;

        process.free_bytes.store(MEMORY_BYTES, Ordering::Relaxed);
        sleep(TICK).await;
        assert_eq!(process.resident_bytes(), Some(0));
        assert_eq!(storage.reclaimed_cache_bytes(), 0);

        // The row cache has to give up half of its rows for these bytes.
        let other_bytes = MEMORY_BYTES - storage.row_cache_usage().0 * 3 / 4;
        for _ in 0..500 {
            let used = other_bytes + storage.row_cache_usage().0;
            process.used_bytes.store(used, Ordering::Relaxed);
            sleep(Duration::from_millis(1)).await;
        }
        let resident = process.resident_bytes().unwrap();
        let expected = MEMORY_BYTES / 100 * 80..MEMORY_BYTES / 100 * 92;
        assert!(expected.contains(&resident), "{resident}");
        assert!(storage.reclaimed_cache_bytes() > 0);

        process.used_bytes.store(0, Ordering::Relaxed);
        sleep(Duration::from_secs(120)).await;
        assert_eq!(storage.reclaimed_cache_bytes(), 0);
        assert_eq!(read_points(&instance, HOT_ROWS, 3).await, HOT_ROWS);
    });
}
