//! The pool of compaction threads, on the engine that compacts concurrently.

use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Waker};
use std::time::Duration;

use backend::{
    Bytes, Capability, CompactionGoal, Engine, Error, Factory, Feature, GcHooks, Health, Ingest,
    OpenOptions, Progress, Snapshot, Stats,
};
use backend_memory::{EngineKind, Fault};
use node_env::keep_busy;
use node_env::simulation::run;
use node_env::spawn::{Job, OffloadError, StartShard};
use node_env::{FailStop, Loop, LoopHandle, LoopPoll, Phase, Priority, Spawn, Stopwatch};
use node_storage::{Owner, Storage};
use parking_lot::Mutex;

use crate::model::{Batch, Col, Write};
use crate::world::{SPACE, World, write_batch};

const MINUTE: Duration = Duration::from_secs(60);

/// The virtual time that a step of a [`FaultyEngine`] takes.
const STEP: Duration = Duration::from_millis(100);

/// Notes the name of a compaction thread at each of its polls.
#[derive(Debug)]
struct WatchedSpawn(Arc<dyn Spawn>, Polls);

type Polls = Arc<Mutex<Vec<String>>>;

struct WatchedLoop(Box<dyn Loop>, String, Polls);

impl Loop for WatchedLoop {
    fn poll(&mut self, phase: Phase) -> LoopPoll {
        if self.1.starts_with("compaction") {
            self.2.lock().push(self.1.clone());
        }
        self.0.poll(phase)
    }
}

impl Spawn for WatchedSpawn {
    fn dedicated(&self, name: &str, priority: Priority, body: Box<dyn Loop>) -> LoopHandle {
        let body = WatchedLoop(body, name.to_owned(), Arc::clone(&self.1));
        self.0.dedicated(name, priority, Box::new(body))
    }

    fn shard(&self, name: &str, start: StartShard) -> LoopHandle {
        self.0.shard(name, start)
    }

    fn offload_job(&self, name: &'static str, job: Job) -> Result<(), OffloadError> {
        self.0.offload_job(name, job)
    }

    fn fail_stop(&self) -> &FailStop {
        self.0.fail_stop()
    }
}

/// A storage of three shards that has not replayed its logs.
fn open(world: &mut World, factory: &dyn Factory) -> (Storage, Polls) {
    let (mut env, polls) = (world.machine.boot(), Polls::default());
    env.spawn = Arc::new(WatchedSpawn(env.spawn, Arc::clone(&polls)));
    let storage = Storage::open(&env, world.options(3), factory).unwrap();
    storage.set_indexes([(SPACE, Arc::clone(&world.table))]);
    (storage, polls)
}

async fn replay(storage: &Storage) {
    storage.replay(|_, _, _| Owner::Gone).await.unwrap();
}

/// Makes six sorted runs of 200 partitions.
async fn load(world: &World, storage: &Storage) {
    for time in 1..=6 {
        let row = |pk: i32| {
            let cells = vec![(Col::V, Some(format!("{pk} at {time}")))];
            (pk, Write::Insert { ck: 1, cells })
        };
        let writes = (0..200).map(row).collect();
        let batch = write_batch(&world.table, &Batch { time, writes }, 0);
        storage.import(batch.mutations).await.unwrap();
    }
}

/// The threads that poll within the next minute, or have since the last call.
async fn active_threads(polls: &Polls) -> Vec<String> {
    tokio::time::sleep(MINUTE).await;
    let mut names = std::mem::take(&mut *polls.lock());
    names.sort();
    names.dedup();
    names
}

#[test]
fn threads_start_with_the_work_and_only_the_first_one_ticks() {
    let pool = ["compaction-0", "compaction-1", "compaction-2"];
    let cases = [
        (EngineKind::Sstable, &pool[..], &pool[..1]),
        (EngineKind::Memory, &["compaction"], &[]),
    ];
    for (engine, threads, ticking) in cases {
        run(async {
            let mut world = World::on(engine, 1);
            let factory = world.factory();
            let (storage, polls) = open(&mut world, &*factory);
            replay(&storage).await;
            storage.new_space().await.unwrap();
            assert_eq!(active_threads(&polls).await, threads[..1]);
            assert_eq!(
                active_threads(&polls).await,
                [""; 0],
                "an empty node sleeps"
            );
            load(&world, &storage).await;
            assert_eq!(active_threads(&polls).await, threads);
            assert_eq!(active_threads(&polls).await, ticking);
        });
    }
}

#[test]
fn compactions_wait_until_the_options_of_all_tables_are_known() {
    run(async {
        let mut world = World::on(EngineKind::Sstable, 2);
        let factory = world.factory();
        let (storage, _) = open(&mut world, &*factory);
        load(&world, &storage).await;
        tokio::time::sleep(MINUTE).await;
        assert_eq!(storage.counters().compactions.get(), 0);
        replay(&storage).await;
        tokio::time::sleep(MINUTE).await;
        assert!(storage.counters().compactions.get() > 0);
    });
}

#[test]
fn a_major_compaction_goes_in_steps_although_compactions_are_paused() {
    run(async {
        let mut world = World::on(EngineKind::Sstable, 3);
        let factory = world.factory();
        let (storage, _) = open(&mut world, &*factory);
        storage.pause_compactions(true);
        replay(&storage).await;
        load(&world, &storage).await;
        assert_eq!(storage.engine().stats().runs, 6);
        let (first, second) = tokio::join!(storage.compact(), storage.compact());
        first.and(second).unwrap();
        assert_eq!(storage.engine().stats().runs, 1);
        let history = storage.compaction_log().history();
        assert!(history.len() > 1 && history.iter().all(|step| step.is_major));
        assert!(storage.compaction_log().in_progress().is_empty());
    });
}

#[test]
fn paused_compactions_isolate_damage_once_a_flush_fails() {
    run(async {
        let mut world = World::on(EngineKind::Sstable, 5);
        let factory = world.factory();
        let (storage, _) = open(&mut world, &*factory);
        storage.pause_compactions(true);
        replay(&storage).await;
        load(&world, &storage).await;
        assert!(world.disk.damage(Path::new("/node/engine"), 5));
        storage.engine().verify(&AtomicBool::new(false)).unwrap();
        tokio::time::sleep(MINUTE).await;
        assert!(storage.engine().damage().awaits_compaction);

        // The simulated disk has no bad sectors, so the flush fails for another reason.
        world.disk.refuse_writes(Some(Fault::Io));
        let writes = vec![(0, Write::DeleteRow { ck: 1 })];
        let batch = write_batch(&world.table, &Batch { time: 7, writes }, i64::MAX / 2);
        assert!(storage.import(batch.mutations).await.is_err());
        world.disk.refuse_writes(None);
        tokio::time::sleep(MINUTE).await;
        assert!(!storage.engine().damage().awaits_compaction);
        assert_eq!(storage.counters().compactions.get(), 1, "the pause goes on");
    });
}

/// The engines of this factory panic in their first `schedule_rewrite`, and report so many runs of at most 100, if given.
struct FaultyFactory(Box<dyn Factory>, Option<u64>);

struct FaultyEngine(Arc<dyn Engine>, AtomicBool, Option<u64>);

impl Factory for FaultyFactory {
    fn name(&self) -> &'static str {
        self.0.name()
    }

    fn features(&self) -> Vec<Feature> {
        let basic = Capability::ALL.iter().copied().map(Feature::from);
        basic.chain([Feature::Concurrency]).collect()
    }

    fn open(
        &self,
        options: &OpenOptions,
        hooks: Arc<dyn GcHooks>,
    ) -> Result<Arc<dyn Engine>, Error> {
        let engine = self.0.open(options, hooks)?;
        Ok(Arc::new(FaultyEngine(
            engine,
            AtomicBool::new(true),
            self.1,
        )))
    }
}

impl Engine for FaultyEngine {
    fn schedule_rewrite(&self) {
        assert!(
            !self.1.swap(false, Ordering::Relaxed),
            "a bug of the engine"
        );
        self.0.schedule_rewrite();
    }

    fn rewrite_backlog_bytes(&self) -> Option<u64> {
        self.0.rewrite_backlog_bytes()
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.0.get(key)
    }

    fn snapshot(&self) -> Arc<dyn Snapshot> {
        self.0.snapshot()
    }

    fn ingest(&self) -> Result<Box<dyn Ingest>, Error> {
        self.0.ingest()
    }

    fn compact(&self, goal: CompactionGoal) -> Result<Progress, Error> {
        let progress = self.0.compact(goal)?;
        if matches!(progress, Progress::Worked { .. }) {
            // The first poll moves the clock.
            let advancing = pin!(tokio::time::advance(STEP));
            let _yields = advancing.poll(&mut Context::from_waker(Waker::noop()));
        }
        Ok(progress)
    }

    fn stats(&self) -> Stats {
        let mut stats = self.0.stats();
        if let Some(runs) = self.2 {
            (stats.runs, stats.runs_limit) = (runs, Some(100));
        }
        stats
    }

    fn health(&self) -> Health {
        self.0.health()
    }

    fn close(&self) -> Result<(), Error> {
        self.0.close()
    }
}

#[test]
fn a_rewrite_that_was_never_scheduled_does_not_pass_for_finished() {
    run(async {
        let mut world = World::on(EngineKind::Sstable, 4);
        let factory = FaultyFactory(world.factory(), None);
        let (storage, _) = open(&mut world, &factory);
        replay(&storage).await;
        load(&world, &storage).await;
        let error = storage.compact().await.unwrap_err().to_string();
        assert!(error.contains("see the log"), "{error}");
        storage.compact().await.unwrap();
    });
}

#[test]
fn a_major_compaction_keeps_to_the_budget_unless_runs_pile_up() {
    for (runs, pauses) in [(10, true), (30, false)] {
        run(async {
            let mut world = World::on(EngineKind::Sstable, 7);
            let (options, factory) = (world.options(1), FaultyFactory(world.factory(), Some(runs)));
            let instance = world.boot_on(options, &factory).await.unwrap();
            let (storage, budget) = (&instance.storage, &instance.env.background);
            storage.pause_compactions(true);
            load(&world, storage).await;
            // This one meets the engine's panic.
            storage.compact().await.unwrap_err();
            keep_busy(budget, 10).await;
            let watch = Stopwatch::start();
            storage.compact().await.unwrap();
            let work = Duration::from_micros(budget.counters().work_micros.get());
            assert!(work >= 2 * STEP, "{work:?}");
            let elapsed = watch.elapsed();
            assert_eq!(elapsed >= 5 * work, pauses, "{work:?} in {elapsed:?}");
        });
    }
}

#[test]
fn compactions_stay_urgent_after_a_flush_while_they_delay_writes() {
    for (runs, stays_urgent) in [(45, false), (90, true)] {
        run(async {
            let mut world = World::on(EngineKind::Sstable, 6);
            let (options, factory) = (world.options(1), FaultyFactory(world.factory(), Some(runs)));
            let instance = world.boot_on(options, &factory).await.unwrap();
            load(&world, &instance.storage).await;
            instance.shards[0].admit(1).await.unwrap();
            assert!(instance.shards[0].is_flush_urgent());
            load(&world, &instance.storage).await;
            assert_eq!(instance.shards[0].is_flush_urgent(), stays_urgent);
        });
    }
}
