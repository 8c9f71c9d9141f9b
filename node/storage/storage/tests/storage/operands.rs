//! Which rows a flush writes as operands, and what becomes of them beside compactions and damage.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use backend::{
    Age, Capability, CompactionGoal, Engine, Error, Factory, Feature, Gc, GcHooks, GcRun,
    MergeOperator, OpenOptions, OtherVersions, PrefixExtractor, PropertyHooks,
};
use backend_memory::{EngineKind, Operation};
use cql_mutation::{
    CellRef, ClusteringKey, Deletion, Mutation, PartitionUpdateBuilder, RowBuf, RowBuilder, RowRef,
};
use cql_schema::ColumnNumber;
use cql_types::{Seconds, Space, WriteTime};
use node_env::simulation::run;
use node_env::{InjectedBugs, Rng as _};
use node_layout::key::PartitionPrefix;
use node_storage::{SpaceOptions, SpaceRange, Storage, WriteBatch};
use parking_lot::Mutex;
use rstest::rstest;

use crate::expiry::{pass, rows};
use crate::model::Col;
use crate::world::{Instance, SPACE, World, clustering, key, number, table, token};

async fn boot(world: &mut World) -> Instance {
    let instance = world.boot(1).await.unwrap();
    instance.storage.pause_compactions(true);
    instance
}

fn mutation(space: Space, pk: i32, row: RowBuf) -> (Space, Mutation) {
    let mut update = PartitionUpdateBuilder::new();
    update.row(ClusteringKey::new(&clustering(0)), row);
    (space, Mutation::new(&table(), key(pk), update.finish()))
}

fn cell(column: Col, time: i64, value: &[u8]) -> RowBuf {
    RowBuilder::new()
        .set(number(column), WriteTime(time), value)
        .take()
}

fn engine_key(space: Space, pk: i32) -> Vec<u8> {
    PartitionPrefix::new(space, token(pk), &key(pk))
        .row(&clustering(0))
        .to_vec()
}

/// Returns how many of the rows became operands.
async fn import(instance: &Instance, mutations: Vec<(Space, Mutation)>) -> u64 {
    let before = instance.storage.counters().operands.get();
    instance.storage.import(mutations).await.unwrap();
    instance.storage.counters().operands.get() - before
}

#[test]
fn a_flush_of_ordinary_rows_reads_no_file() {
    run(async {
        let mut world = World::on(EngineKind::Sstable, 1);
        (world.memtable_bytes, world.segment_bytes) = (4 << 20, 256 << 10);
        let instance = boot(&mut world).await;
        let all = |instance: &Instance| {
            Vec::from_iter((0..200).map(|pk| rows(instance, pk, 0..2, 50, 0)))
        };
        import(&instance, all(&instance)).await;
        // A restart empties the caches.
        world.cut_power(Some(instance));
        let instance = boot(&mut world).await;
        let batch = WriteBatch {
            mutations: all(&instance),
            assigned: None,
        };
        instance.shards[0].admit(batch.encoded_len()).await.unwrap();
        instance.shards[0].apply(batch).unwrap();
        pass(1).await;
        let reads = Arc::new(AtomicU64::new(0));
        let counted = Arc::clone(&reads);
        world.disk.observe(move |operation| {
            counted.fetch_add((operation == Operation::Read).into(), Ordering::Relaxed);
        });
        instance.shards[0].flush().await.unwrap();
        assert_eq!(instance.storage.counters().operands.get(), 400);
        assert_eq!(reads.load(Ordering::Relaxed), 0);
        assert_eq!(instance.scan().await.unwrap().len(), 200);
        assert!(reads.load(Ordering::Relaxed) > 0);
    });
}

#[test]
fn a_large_row_sends_only_itself_to_the_reading_path() {
    run(async {
        let mut world = World::on(EngineKind::Sstable, 2);
        world.part_bytes = 2 << 10;
        let instance = boot(&mut world).await;
        let small =
            |time| Vec::from_iter((0..100).map(|pk| mutation(SPACE, pk, cell(Col::V, time, b"v"))));
        let mut first = small(1);
        first.push(mutation(SPACE, 7, cell(Col::W, 1, &[b'w'; 20_000])));
        first.push(mutation(Space(1_026), 8, cell(Col::W, 1, &[b'w'; 20_000])));
        assert_eq!(import(&instance, first).await, 99);
        assert_eq!(import(&instance, small(2)).await, 99);
        let row = instance
            .partition(7)
            .await
            .unwrap()
            .0
            .rows
            .remove(&0)
            .unwrap();
        assert_eq!((row.0.unwrap().len(), row.1.unwrap().len()), (1, 20_000));
    });
}

#[test]
fn operands_never_add_up_to_more_than_a_whole_row() {
    run(async {
        let mut world = World::on(EngineKind::Sstable, 3);
        world.part_bytes = 256;
        let instance = boot(&mut world).await;
        let mut operands = 0;
        for column in 1..20 {
            let row = RowBuilder::new()
                .set(ColumnNumber(column), WriteTime(1), &[7; 100])
                .take();
            operands += import(&instance, vec![mutation(SPACE, 0, row)]).await;
            let stored = instance
                .storage
                .engine()
                .get(&engine_key(SPACE, 0))
                .unwrap()
                .unwrap();
            assert!(stored.len() <= 1_024, "column {column}");
            assert!(column < 12 || RowRef::trusted(&stored).is_head());
        }
        assert_eq!(operands, 9);
    });
}

#[test]
fn view_rows_and_system_tables_get_no_operands() {
    run(async {
        let instance = boot(&mut World::on(EngineKind::Sstable, 4)).await;
        let mut view_row = RowBuilder::new();
        view_row.element(
            ColumnNumber::VIEW_LIVENESS,
            b"k",
            CellRef::live(WriteTime(1), b""),
        );
        let deletion = Deletion {
            timestamp: WriteTime(2),
            deleted_at: Seconds(0),
        };
        for (space, row) in [
            (SPACE, view_row.take()),
            (SPACE, RowBuilder::new().delete_row(deletion).take()),
            (Space(20), cell(Col::V, 1, b"v")),
        ] {
            assert_eq!(import(&instance, vec![mutation(space, 0, row)]).await, 0);
        }
    });
}

#[test]
fn settled_paxos_state_stays_while_it_hides_older_state() {
    run(async {
        let instance = boot(&mut World::on(EngineKind::Sstable, 5)).await;
        let (storage, space) = (&instance.storage, SPACE.companion());
        // The last run is so much larger that the others are merged without it.
        let (mut update, mut rng) = (PartitionUpdateBuilder::new(), instance.env.rng("values"));
        update.row(ClusteringKey::new(&clustering(0)), cell(Col::V, 1, b"old"));
        for ck in 1..100 {
            let value = Vec::from_iter((0..400).map(|_| rng.next_u64() as u8));
            update.row(
                ClusteringKey::new(&clustering(ck)),
                cell(Col::W, 100, &value),
            );
        }
        let last_run = Mutation::new(&table(), key(0), update.finish());
        import(&instance, vec![(space, last_run)]).await;
        storage.compact().await.unwrap();
        for time in 2..8 {
            import(
                &instance,
                vec![mutation(space, 0, cell(Col::V, time, b"new"))],
            )
            .await;
        }
        // The imports drop their pins.
        pass(1).await;
        let options = SpaceOptions {
            paxos_settled_before: WriteTime(50),
            ..SpaceOptions::with_grace(0)
        };
        storage.set_space_options([(SPACE, options)]);
        let (stored, runs) = (
            || storage.engine().get(&engine_key(space, 0)).unwrap(),
            storage.engine().stats().runs,
        );
        while storage.engine().compact(CompactionGoal::Due).unwrap() != backend::Progress::Idle {}
        assert!(storage.engine().stats().runs < runs);
        assert_eq!(stored().unwrap(), cell(Col::V, 7, b"new").as_bytes());
        storage.compact().await.unwrap();
        assert_eq!(stored(), None);
    });
}

/// The lost block may have deleted what lies beneath it, but not what was written after it.
#[rstest]
#[case::without_a_flush(false, false)]
#[case::flush_after_the_salvage(false, true)]
#[case::flush_that_meets_the_damage(true, false)]
fn operands_that_are_newer_than_a_loss_are_kept(
    #[case] flushes_before: bool,
    #[case] flushes_again: bool,
) {
    let mut losses = 0;
    for seed in 0..10 {
        run(async {
            let mut world = World::on(EngineKind::Sstable, seed);
            let all = |column, time, value: &dyn Fn(i32) -> Vec<u8>| {
                Vec::from_iter(
                    (0..40).map(|pk| mutation(SPACE, pk, cell(column, time, &value(pk)))),
                )
            };
            let instance = boot(&mut world).await;
            import(
                &instance,
                all(Col::V, 1, &|pk| token(pk).0.to_le_bytes().repeat(20)),
            )
            .await;
            world.cut_power(Some(instance));
            assert!(world.disk.damage(Path::new("/node/engine"), seed));
            let Ok(instance) = world.boot(1).await else {
                return;
            };
            let (storage, repair) = (&instance.storage, instance.storage.for_repair());
            let options = SpaceOptions {
                is_replicated: true,
                ..SpaceOptions::with_grace(1_000)
            };
            storage.set_space_options([(SPACE, options)]);
            import(&instance, all(Col::W, 2, &|_| b"acknowledged".to_vec())).await;
            if flushes_before {
                // A row under a deletion is merged with its older version, though this one shadows nothing.
                let under_deletion = |pk| {
                    let mut update = PartitionUpdateBuilder::new();
                    update.delete_partition(Deletion {
                        timestamp: WriteTime(0),
                        deleted_at: Seconds(i64::from(i32::MAX)),
                    });
                    update.row(
                        ClusteringKey::new(&clustering(0)),
                        cell(Col::V, 3, b"later"),
                    );
                    (SPACE, Mutation::new(&table(), key(pk), update.finish()))
                };
                let import = || storage.import(Vec::from_iter((0..40).map(under_deletion)));
                storage.pause_compactions(true);
                if let Err(error) = import().await {
                    assert!(
                        error.to_string().contains("once the block is isolated"),
                        "{error}"
                    );
                    pass(10).await;
                    import().await.unwrap();
                }
                storage.pause_compactions(false);
            }
            drop(storage.compact().await);
            pass(10).await;
            let lost = repair.lost_ranges();
            losses += lost.len();
            if flushes_again {
                import(&instance, all(Col::V, 3, &|_| b"later".to_vec())).await;
            }
            for lost in &lost {
                repair
                    .erase_outdated(lost, SpaceRange::whole(SPACE))
                    .await
                    .unwrap();
                repair
                    .mark_restored(lost, SpaceRange::whole(SPACE))
                    .unwrap();
            }
            for pk in 0..40 {
                let stored = storage.engine().get(&engine_key(SPACE, pk)).unwrap();
                let has_it = |row: &[u8]| RowRef::trusted(row).cell(number(Col::W)).is_some();
                assert!(
                    stored.is_some_and(|row| has_it(&row)),
                    "seed {seed}, partition {pk}"
                );
            }
        });
    }
    assert!(losses > 0, "{losses}");
}

/// What another thread does once, in the middle of a compaction step.
type Interruption = Arc<Mutex<Option<Box<dyn FnOnce() + Send>>>>;

/// Wraps each of the interfaces between the storage and its engine, down to the questions about other versions.
struct Interrupting<T> {
    inner: T,
    interruption: Interruption,
    /// Whether it comes before the hooks see a row, or right after they have asked for newer versions.
    is_early: bool,
}

impl<T> Interrupting<T> {
    fn around<U>(&self, inner: U) -> Interrupting<U> {
        Interrupting {
            inner,
            interruption: Arc::clone(&self.interruption),
            is_early: self.is_early,
        }
    }

    fn interrupt(&self) {
        if let Some(interruption) = self.interruption.lock().take() {
            interruption();
        }
    }
}

impl Factory for Interrupting<Box<dyn Factory>> {
    fn name(&self) -> &'static str {
        self.inner.name()
    }

    fn features(&self) -> Vec<Feature> {
        let basic = Capability::ALL.iter().copied().map(Feature::from);
        basic.chain([Feature::Merge]).collect()
    }

    fn open(
        &self,
        options: &OpenOptions,
        hooks: Arc<dyn GcHooks>,
    ) -> Result<Arc<dyn Engine>, Error> {
        self.inner.open(options, Arc::new(self.around(hooks)))
    }
}

impl GcHooks for Interrupting<Arc<dyn GcHooks>> {
    fn run(&self, last_level: bool) -> Box<dyn GcRun> {
        Box::new(self.around(self.inner.run(last_level)))
    }

    fn merge_operator(&self) -> Option<Arc<dyn MergeOperator>> {
        self.inner.merge_operator()
    }

    fn property_hooks(&self) -> Option<Arc<dyn PropertyHooks>> {
        self.inner.property_hooks()
    }

    fn prefix_extractor(&self) -> Option<PrefixExtractor> {
        self.inner.prefix_extractor()
    }
}

impl GcRun for Interrupting<Box<dyn GcRun>> {
    fn visit(&mut self, key: &[u8], value: &[u8]) -> Gc {
        self.inner.visit(key, value)
    }

    fn visit_partial(&mut self, key: &[u8], value: &[u8], others: &mut dyn OtherVersions) -> Gc {
        if self.is_early {
            self.interrupt();
        }
        let mut others = self.around(others);
        let verdict = self.inner.visit_partial(key, value, &mut others);
        if key == engine_key(SPACE, 0) {
            self.interrupt();
        }
        verdict
    }
}

impl OtherVersions for Interrupting<&mut dyn OtherVersions> {
    fn any(&mut self, age: Age, matches: &mut dyn FnMut(&[u8]) -> bool) -> bool {
        let found = self.inner.any(age, matches);
        if age == Age::Newer {
            self.interrupt();
        }
        found
    }
}

/// A memtable has a write that a purgeable tombstone shadows. It is flushed, and drops its pin, while the tombstone is compacted.
#[rstest]
#[case::before_the_row(true, InjectedBugs::NONE, false)]
#[case::between_the_two_checks(false, InjectedBugs::NONE, false)]
#[case::without_the_rule(
    true,
    InjectedBugs::only(node_storage::bugs::PurgeWithoutNewerSstables),
    true
)]
fn a_flush_lands_in_the_middle_of_a_compaction(
    #[case] is_early: bool,
    #[case] bugs: InjectedBugs,
    #[case] comes_back: bool,
) {
    run(async {
        let mut world = World::on(EngineKind::Sstable, 6);
        let mut env = world.machine.boot();
        env.bugs = bugs;
        let factory = Interrupting {
            inner: world.factory(),
            interruption: Interruption::default(),
            is_early,
        };
        let storage = Storage::open(&env, world.options(1), &factory).unwrap();
        storage.pause_compactions(true);
        storage.set_space_options([(SPACE, SpaceOptions::with_grace(0))]);
        let _local = storage.open_local().await.unwrap();
        drop(
            storage
                .replay(|_, _, _| node_storage::Owner::Foreign)
                .await
                .unwrap(),
        );
        let deletion = Deletion {
            timestamp: WriteTime(10),
            deleted_at: Seconds(0),
        };
        let tombstone = RowBuilder::new().delete_row(deletion).take();
        storage
            .import(vec![mutation(SPACE, 0, tombstone)])
            .await
            .unwrap();
        pass(1).await;
        let (engine, pin) = (
            Arc::clone(storage.engine()),
            storage.watermarks().pin(SPACE, WriteTime(5)),
        );
        *factory.interruption.lock() = Some(Box::new(move || {
            let mut ingest = engine.ingest().unwrap();
            ingest
                .merge(&engine_key(SPACE, 0), cell(Col::V, 5, b"old").as_bytes())
                .unwrap();
            ingest.finish().unwrap();
            drop(pin);
        }));
        storage
            .engine()
            .compact(CompactionGoal::Everything)
            .unwrap();
        assert!(factory.interruption.lock().is_none());
        let stored = storage.engine().get(&engine_key(SPACE, 0)).unwrap();
        assert_eq!(
            stored.is_some_and(|row| RowRef::trusted(&row).is_live(Seconds(0))),
            comes_back
        );
    });
}
