//! On `sstable`, expired and deleted rows give their space back without further writes. All time is simulated.

use std::ops::{Bound, Range};

use backend::Direction;
use backend_memory::{EngineKind, SimulatedSstableFactory};
use cql_mutation::{
    CellRef, ClusteringKey, Deletion, Liveness, Mutation, PartitionUpdateBuilder, RowBuilder,
};
use cql_types::{Seconds, Space, WriteTime};
use node_env::Rng as _;
use node_env::simulation::run;
use node_storage::{SpaceOptions, WriteBatch};
use rstest::rstest;

use crate::expiry::{pass, rows};
use crate::model::{Batch, Col, Write};
use crate::world::{Instance, SPACE, World, clustering, key, number, write_batch};

const TTL_S: u32 = 1_000;
const ROWS: i32 = 1_000;

#[derive(Clone, Copy)]
enum Rows {
    /// Values that do not compress, with a TTL.
    Written(u32),
    Deleted,
}

async fn boot(gc_grace_s: u32) -> (World, Instance) {
    let mut world = World::on(EngineKind::Sstable, 1);
    world.gc_grace_s = gc_grace_s;
    let instance = world.boot(1).await.unwrap();
    (world, instance)
}

/// One ingest, of rows of one partition.
async fn store(instance: &Instance, space: Space, batches: &[(Range<i32>, Rows)]) {
    let (clock, mut rng) = (&instance.env.clock, instance.env.rng("values"));
    let (timestamp, now) = (clock.write_time(), clock.expiry_seconds());
    let mut update = PartitionUpdateBuilder::new();
    for (range, kind) in batches {
        for ck in range.clone() {
            let mut row = RowBuilder::new();
            match *kind {
                Rows::Written(ttl) => {
                    let value = Vec::from_iter((0..400).map(|_| b'0' + rng.below(64) as u8));
                    row.liveness(Liveness::expiring(timestamp, ttl, now.after(ttl)));
                    row.cell(
                        number(Col::V),
                        CellRef::expiring(timestamp, ttl, now.after(ttl), &value),
                    );
                }
                Rows::Deleted => {
                    _ = row.delete_row(Deletion {
                        timestamp,
                        deleted_at: now,
                    })
                }
            }
            update.row(ClusteringKey::new(&clustering(ck)), row.take());
        }
    }
    let mutation = Mutation::new(&instance.table, key(0), update.finish());
    instance
        .storage
        .import(vec![(space, mutation)])
        .await
        .unwrap();
    pass(10).await;
}

/// The entries of user tables and of tombstone GC, live or dead, and the KiB on disk.
fn stored(instance: &Instance) -> (usize, u64) {
    let (engine, start) = (instance.storage.engine(), SPACE.0.to_be_bytes());
    let scan = engine.snapshot().scan(
        Bound::Included(&start),
        Bound::Unbounded,
        Direction::Forward,
    );
    let mut scan = scan.unwrap();
    (
        std::iter::from_fn(|| scan.next().unwrap()).count(),
        engine.stats().disk_bytes >> 10,
    )
}

async fn assert_compaction_has_ended(instance: &Instance) {
    let steps = || instance.storage.engine().stats().compactions;
    let before = steps();
    pass(700).await;
    assert_eq!(steps(), before);
}

#[rstest]
fn older_writes_keep_no_expired_rows_of_an_append_only_space(
    #[values(false, true)] is_append_only: bool,
) {
    run(async {
        let (_world, instance) = boot(0).await;
        let options = SpaceOptions {
            is_append_only,
            ..SpaceOptions::with_grace(0)
        };
        instance.storage.set_space_options([(SPACE, options)]);
        let _backfill = instance.storage.watermarks().pin(SPACE, WriteTime(1));
        store(&instance, SPACE, &[(0..1, Rows::Written(100 * TTL_S))]).await;
        store(&instance, SPACE, &[(1..ROWS, Rows::Written(TTL_S))]).await;
        pass(TTL_S + 200).await;
        assert_eq!(stored(&instance).0 == 1, is_append_only);
    });
}

#[rstest]
fn an_expired_sstable_goes_unread(#[values(false, true)] restarts: bool) {
    run(async {
        let (mut world, mut instance) = boot(0).await;
        store(&instance, SPACE, &[(0..ROWS, Rows::Written(TTL_S))]).await;
        if restarts {
            world.cut_power(Some(instance));
            instance = world.boot(1).await.unwrap();
        }
        pass(TTL_S - 20).await;
        assert!(stored(&instance).1 > 300);
        pass(120).await;
        assert_eq!(stored(&instance).0, 0);
        assert_eq!(
            instance.storage.counters().rows_purged_by_compaction.get(),
            0
        );
        assert_compaction_has_ended(&instance).await;
    });
}

#[test]
fn values_go_at_expiry_and_the_rest_after_grace_hold_and_repair() {
    run(async {
        let (_world, instance) = boot(1_500).await;
        store(&instance, SPACE, &[(0..ROWS, Rows::Written(TTL_S))]).await;
        pass(TTL_S + 100).await;
        assert_eq!(stored(&instance).0, 1_000);
        assert!(stored(&instance).1 < 150, "{:?}", stored(&instance));
        let set = |repaired_before| {
            let options = SpaceOptions {
                repaired_before,
                ..SpaceOptions::with_grace(1_500)
            };
            instance.storage.set_space_options([(SPACE, options)]);
        };
        set(Seconds(0));
        assert_compaction_has_ended(&instance).await;
        let hold = instance.storage.for_repair().hold_tombstones(SPACE);
        set(Seconds(i64::MAX));
        assert_compaction_has_ended(&instance).await;
        assert_eq!(stored(&instance).0, 1_000);
        drop(hold);
        pass(10).await;
        assert_eq!(stored(&instance).0, 0);
    });
}

#[test]
fn deleted_rows_go_at_once_and_their_tombstones_after_the_grace() {
    run(async {
        let (_world, instance) = boot(2_000).await;
        store(&instance, SPACE, &[(0..2 * ROWS, Rows::Written(0))]).await;
        let full = stored(&instance).1;
        store(&instance, SPACE, &[(0..2 * ROWS - 100, Rows::Deleted)]).await;
        assert_eq!(stored(&instance).0, 2_000);
        assert!(stored(&instance).1 < full / 3, "{:?}", stored(&instance));
        assert_compaction_has_ended(&instance).await;
        pass(1_400).await;
        assert_eq!(stored(&instance).0, 100);
        assert_compaction_has_ended(&instance).await;
        assert_eq!(instance.partition(0).await.unwrap().0.rows.len(), 100);
    });
}

#[rstest]
fn time_windows_expire_although_the_first_has_more_than_rows(
    #[values(false, true)] has_static_row: bool,
) {
    run(async {
        let mut world = World::on(EngineKind::Sstable, 1);
        let mut table = cql_schema::Table::clone(&world.table);
        let class = "org.apache.cassandra.db.compaction.TimeWindowCompactionStrategy";
        for (key, value) in [("class", class), ("compaction_window_unit", "MINUTES")] {
            let compaction = &mut table.options.compaction;
            compaction.insert(key.to_owned(), value.to_owned());
        }
        (world.table, world.gc_grace_s) = (table.into(), 0);
        let instance = world.boot(1).await.unwrap();
        let write = if has_static_row {
            Write::Static {
                value: Some("stays".to_owned()),
            }
        } else {
            Write::DeletePartition
        };
        let batch = Batch {
            time: 1,
            writes: vec![(0, write)],
        };
        let mutations = write_batch(&instance.table, &batch, i64::MAX / 2).mutations;
        instance.storage.import(mutations).await.unwrap();
        for window in 0..4 {
            let rows = window * ROWS..(window + 1) * ROWS;
            store(&instance, SPACE, &[(rows, Rows::Written(TTL_S))]).await;
            pass(60).await;
        }
        // A row that outlives the others keeps the newest window open.
        store(&instance, SPACE, &[(-1..0, Rows::Written(100 * TTL_S))]).await;
        pass(TTL_S + 300).await;
        let (entries, kib) = stored(&instance);
        // The row and the partition's header stay, and a deletion also has an entry in the index of tombstone GC.
        assert_eq!(entries, 2 + usize::from(!has_static_row));
        assert!(kib < 20, "{kib} KiB");
        let purged = instance.storage.counters().rows_purged_by_compaction.get();
        assert!(
            purged <= ROWS as u64,
            "{purged} rows were not dropped unread"
        );
        assert_compaction_has_ended(&instance).await;
    });
}

#[test]
fn a_small_share_waits_for_its_turn() {
    run(async {
        let (_world, instance) = boot(0).await;
        let ttl = |ck| if ck % 10 == 0 { 10 } else { 0 };
        let all = Vec::from_iter((0..ROWS).map(|ck| (ck..ck + 1, Rows::Written(ttl(ck)))));
        store(&instance, SPACE, &all).await;
        pass(250).await;
        assert_eq!(stored(&instance).0, 1_000);
        pass(100).await;
        assert_eq!(stored(&instance).0, 900);
        assert_compaction_has_ended(&instance).await;
    });
}

#[test]
fn an_idle_memtable_is_flushed_for_the_sake_of_purging() {
    run(async {
        let (_world, instance) = boot(0).await;
        let batch = WriteBatch {
            mutations: vec![rows(&instance, 1, 0..1, 1, 0)],
            assigned: None,
        };
        instance.shards[0].apply(batch).unwrap();
        store(&instance, SPACE, &[(0..10 * ROWS, Rows::Deleted)]).await;
        pass(400).await;
        assert_eq!(stored(&instance).0, 1);
        assert_eq!(instance.partition(1).await.unwrap().0.rows.len(), 1);
    });
}

/// The tables are so many that they share records of the properties with those that are described.
#[test]
fn tables_that_nobody_has_described_are_not_compacted_for_ever() {
    run(async {
        let mut world = World::on(EngineKind::Sstable, 1);
        // Tiny SSTables would have a record for each table.
        #[expect(clippy::default_trait_access, reason = "the type is the engine's")]
        let factory = SimulatedSstableFactory::with_sizes(world.disk.clone(), Default::default());
        let instance = world.boot_on(world.options(1), &factory).await.unwrap();
        let spaces = || (1_030..1_430).map(Space);
        let describe = |space| (space, SpaceOptions::with_grace(0));
        instance
            .storage
            .set_space_options(spaces().step_by(2).map(describe));
        let expiring = spaces().map(|space| (space, rows(&instance, 0, 0..1, 500, 10).1));
        instance.storage.import(expiring.collect()).await.unwrap();
        pass(400).await;
        assert_compaction_has_ended(&instance).await;
        assert_eq!(stored(&instance).0, 200);
        instance.storage.set_space_options(spaces().map(describe));
        pass(40).await;
        assert_eq!(stored(&instance).0, 0);
    });
}
