//! What a lost block covers, what may be written beside it, and how the loss ends.

use std::collections::BTreeMap;
use std::ops::{Bound, Range};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use backend::{Direction, Error};
use backend_memory::EngineKind;
use cql_mutation::{
    CellRef, ClusteringKey, Deletion, Mutation, PARTITION_START, PartitionUpdate,
    PartitionUpdateBuilder, RangeTombstone, RowBuilder,
};
use cql_schema::ColumnNumber;
use cql_types::{BoundKind, Space, WriteTime};
use node_env::simulation::run;
use node_env::{InjectedBugs, Keyring, Rng as _};
use node_layout::key::PartitionPrefix;
use node_storage::{SpaceOptions, SpaceRange, WriteBatch, bugs};
use rstest::rstest;

use crate::expiry::pass;
use crate::large_rows::{self, FIXED, MAP, elements, import, read, seen};
use crate::model::Col;
use crate::world::{Instance, SPACE, World, bound, clustering, key, number, table, token};

const ENGINE: &str = "/node/engine";

async fn boot(world: &mut World) -> Instance {
    let instance = world.boot(1).await.unwrap();
    let options = SpaceOptions {
        is_replicated: true,
        ..SpaceOptions::with_grace(world.gc_grace_s)
    };
    instance.storage.set_space_options([(SPACE, options)]);
    instance
}

/// Flips a bit of some file, and returns what the engine has lost once it has isolated that.
async fn damage(world: &World, instance: &Instance, seed: u64) -> Vec<Range<Vec<u8>>> {
    assert!(world.disk.damage(Path::new(ENGINE), seed));
    let engine = instance.storage.engine();
    engine.verify(&AtomicBool::new(false)).unwrap();
    instance.storage.pause_compactions(false);
    drop(instance.storage.for_repair().lost_ranges());
    pass(10).await;
    assert!(!engine.damage().awaits_compaction, "seed {seed}");
    engine.damage().lost
}

/// Ends the losses of the table as a repair does, which brings these updates from the other replicas.
pub(crate) async fn restore(instance: &Instance, updates: Vec<PartitionUpdate>) {
    let (repair, whole) = (instance.storage.for_repair(), SpaceRange::whole(SPACE));
    let mut lost = repair.lost_ranges();
    lost.retain(|lost| lost.within(whole).is_some());
    for lost in &lost {
        repair.erase_outdated(lost, whole).await.unwrap();
    }
    for update in updates {
        import(instance, update).await;
    }
    for lost in &lost {
        repair.mark_restored(lost, whole).unwrap();
    }
}

fn row(space: Space, pk: i32, column: Col, time: i64) -> (Space, Mutation) {
    let mut row = RowBuilder::new();
    row.set(number(column), WriteTime(time), b"v");
    let update = PartitionUpdate::of_row(ClusteringKey::new(&clustering(0)), row.finish());
    (space, Mutation::new(&table(), key(pk), update))
}

fn prefix(space: Space, pk: i32) -> PartitionPrefix {
    PartitionPrefix::new(space, token(pk), &key(pk))
}

fn count(instance: &Instance, (start, end): (Vec<u8>, Vec<u8>)) -> Result<usize, Error> {
    let (start, end) = (Bound::Included(&*start), Bound::Excluded(&*end));
    let snapshot = instance.storage.engine().snapshot();
    let mut scan = snapshot.scan(start, end, Direction::Forward)?;
    let entries = std::iter::from_fn(|| scan.next().transpose());
    entries.map(|entry| entry.map(|_| 1)).sum()
}

/// How many of the deleted elements of a large map are back after its block was lost and restored; `None` without a loss.
async fn revived_elements(seed: u64, column: ColumnNumber, bugs: InjectedBugs) -> Option<usize> {
    let mut world = large_rows::world(seed, 200);
    (world.gc_grace_s, world.bugs) = (0, bugs);
    let instance = boot(&mut world).await;
    let mut live = BTreeMap::from_iter((0..200).map(|at| {
        let value = world.rng.next_u64().to_le_bytes().repeat(3);
        (2 * at, value)
    }));
    let all = |live: &BTreeMap<i32, Vec<u8>>| {
        let all = Vec::from_iter(live.iter().map(|(key, value)| (*key, &value[..])));
        elements(1, column, &all)
    };
    import(&instance, all(&live)).await;
    instance.storage.compact().await.unwrap();
    instance.storage.pause_compactions(true);
    let (mut row, mut update) = (RowBuilder::new(), PartitionUpdateBuilder::new());
    for key in (0..400_i32).step_by(10) {
        let tombstone = CellRef::tombstone(WriteTime(2), instance.env.clock.expiry_seconds());
        row.element(column, &key.to_be_bytes(), tombstone);
        live.remove(&key);
    }
    match column {
        FIXED => update.static_row(row.take()),
        _ => update.row(ClusteringKey::new(&clustering(1)), row.take()),
    };
    import(&instance, update.finish()).await;
    let lost = damage(&world, &instance, seed).await;
    lost.iter()
        .find(|keys| keys.start >= SPACE.0.to_be_bytes().to_vec())?;

    let later = Vec::from_iter((0..40).map(|at| (10 * at + 1, &b"later"[..])));
    import(&instance, elements(3, column, &later)).await;
    assert!(read(&instance, None).await.is_err(), "seed {seed}");
    restore(&instance, vec![all(&live)]).await;
    live.extend(later.iter().map(|(key, value)| (*key, value.to_vec())));
    let mut found = seen(&read(&instance, None).await.unwrap(), column);
    let revived = found.extract_if(.., |key, _| key % 10 == 0).count();
    assert_eq!(found, live, "seed {seed}");
    Some(revived)
}

#[rstest]
fn a_write_beside_a_loss_revives_no_element(#[values(FIXED, MAP)] column: ColumnNumber) {
    let revived = |bugs| {
        let seeds = (0..16).filter_map(|seed| {
            let mut revived = None;
            let test = || revived = run(revived_elements(seed, column, bugs));
            crate::engines::run_on(EngineKind::Sstable, test);
            revived
        });
        seeds.sum::<usize>()
    };
    assert_eq!(revived(InjectedBugs::default()), 0);
    assert!(revived(InjectedBugs::only(bugs::FlushReadsSupersededVersions)) > 0);
}

#[rstest]
fn the_intact_parts_of_a_row_outlive_its_head(#[values(FIXED, MAP)] column: ColumnNumber) {
    run(async {
        let mut world = large_rows::world(1, 200);
        world.engine = EngineKind::Memory;
        let instance = boot(&mut world).await;
        let all = Vec::from_iter((0..100).map(|key| (key, &[7; 30][..])));
        import(&instance, elements(1, column, &all)).await;
        let head = match column {
            FIXED => prefix(SPACE, 1).header(),
            _ => prefix(SPACE, 1).row(&clustering(1)),
        };
        let keys = head.to_vec()..[&head[..], &[0]].concat();
        world.disk.lose(Path::new(ENGINE), keys);
        restore(&instance, vec![elements(2, column, &[(100, b"new")])]).await;
        let found = seen(&read(&instance, None).await.unwrap(), column);
        assert_eq!(found.len(), 101);
    });
}

#[test]
fn the_intact_range_tombstones_of_a_partition_outlive_its_header() {
    run(async {
        let mut world = large_rows::world(1, 200);
        world.engine = EngineKind::Memory;
        let instance = boot(&mut world).await;
        let mut update = PartitionUpdateBuilder::new();
        update.delete_range(RangeTombstone {
            start: PARTITION_START.into(),
            end: bound(9, BoundKind::EndInclusive),
            deletion: Deletion {
                timestamp: WriteTime(5),
                deleted_at: instance.env.clock.expiry_seconds(),
            },
        });
        import(&instance, update.finish()).await;
        let header = prefix(SPACE, 1).header().to_vec();
        let first_chunk = [prefix(SPACE, 1).chunks().0, vec![0]].concat();
        world.disk.lose(Path::new(ENGINE), header..first_chunk);
        restore(&instance, Vec::new()).await;
        import(&instance, elements(1, MAP, &[(1, b"deleted")])).await;
        assert_eq!(seen(&read(&instance, None).await.unwrap(), MAP).len(), 0);
    });
}

#[rstest]
fn a_deletion_outlives_the_rows_that_a_loss_hides(#[values(false, true)] is_range: bool) {
    run(async {
        let mut world = large_rows::world(1, 200);
        world.engine = EngineKind::Memory;
        let instance = boot(&mut world).await;
        instance.storage.pause_compactions(true);
        import(&instance, elements(1, MAP, &[(1, b"lost")])).await;
        let (start, end) = prefix(SPACE, 1).rows();
        let lost = start..end;
        world.disk.lose(Path::new(ENGINE), lost.clone());
        // This engine keeps no older versions of lost keys, but it hides the later ones.
        import(&instance, elements(2, MAP, &[(2, b"hidden")])).await;
        let deletion = Deletion {
            timestamp: WriteTime(5),
            deleted_at: instance.env.clock.expiry_seconds(),
        };
        let mut update = PartitionUpdateBuilder::new();
        if is_range {
            update.delete_range(RangeTombstone {
                start: PARTITION_START.into(),
                end: bound(9, BoundKind::EndInclusive),
                deletion,
            });
        } else {
            update.delete_partition(deletion);
        }
        import(&instance, update.finish()).await;
        let purged = || instance.storage.counters().tombstones_purged.get();
        pass(300).await;
        assert_eq!(purged(), 0);

        // Accepting a loss erases nothing.
        let engine = instance.storage.engine();
        engine.mark_restored(&lost, &lost).unwrap();
        pass(300).await;
        assert_eq!(purged(), 1);
        assert_eq!(seen(&read(&instance, None).await.unwrap(), MAP).len(), 0);
    });
}

/// Deletes a large row during a loss, fills it again, and accepts the loss. Returns how many of its entries were hidden.
async fn hidden_parts_of_deleted_row(seed: u64, shrinks: bool, has_long_keys: bool) -> usize {
    let mut world = large_rows::world(seed, 200);
    world.gc_grace_s = 0;
    let instance = boot(&mut world).await;
    let values = Vec::from_iter((0..200).map(|_| world.rng.next_u64().to_le_bytes().repeat(3)));
    let written = |time, keys: Range<i32>| {
        let all = Vec::from_iter(keys.zip(values.iter().map(Vec::as_slice)));
        elements(time, MAP, &all)
    };
    // The keys of all parts but the first are then long, and fill one piece of a list.
    let common = Vec::from_iter((0..4_125).flat_map(|_| world.rng.next_u64().to_le_bytes()));
    let deleted = |time| {
        if !has_long_keys {
            return written(time, 0..200);
        }
        let mut row = RowBuilder::new();
        for last in 0..8_u8 {
            let path = [&common[..], &[last]].concat();
            row.element(MAP, &path, CellRef::live(WriteTime(time), b"v"));
        }
        PartitionUpdate::of_row(ClusteringKey::new(&clustering(1)), row.finish())
    };
    import(&instance, deleted(1)).await;
    instance.storage.compact().await.unwrap();
    instance.storage.pause_compactions(true);
    import(&instance, deleted(2)).await;
    let lost = damage(&world, &instance, seed).await;
    let (engine, (start, end)) = (instance.storage.engine(), prefix(SPACE, 1).parts());
    let hidden = {
        let (start, end) = (Bound::Included(&*start), Bound::Excluded(&*end));
        let survivors = engine.survivors();
        let mut scan = survivors.scan(start, end, Direction::Forward).unwrap();
        let parts = std::iter::from_fn(|| scan.next().unwrap());
        parts.filter(|(key, _)| engine.get(key).is_err()).count()
    };
    if hidden == 0 {
        return 0;
    }

    let (mut row, mut update) = (RowBuilder::new(), PartitionUpdateBuilder::new());
    row.delete_row(Deletion {
        timestamp: WriteTime(5),
        deleted_at: instance.env.clock.expiry_seconds(),
    });
    if !shrinks {
        for (key, value) in (200..400_i32).zip(&values) {
            row.element(MAP, &key.to_be_bytes(), CellRef::live(WriteTime(6), value));
        }
    }
    update.row(ClusteringKey::new(&clustering(1)), row.take());
    import(&instance, update.finish()).await;
    if shrinks {
        import(&instance, written(6, 200..400)).await;
    }
    for keys in &lost {
        engine.mark_restored(keys, keys).unwrap();
    }
    instance.storage.compact().await.unwrap();
    let found = seen(&read(&instance, None).await.unwrap(), MAP);
    assert!(found.into_keys().eq(200..400), "seed {seed}");
    hidden
}

#[rstest]
fn an_accepted_loss_revives_no_part_of_a_deleted_row(
    #[values(false, true)] shrinks: bool,
    #[values(false, true)] has_long_keys: bool,
) {
    let mut hidden = 0;
    for seed in 0..16 {
        let test = || hidden += run(hidden_parts_of_deleted_row(seed, shrinks, has_long_keys));
        crate::engines::run_on(EngineKind::Sstable, test);
    }
    assert!(hidden > 0);
}

/// Loses a block that has a few rows of two tables. Returns whether the table between them can still be scanned.
async fn spares_other_table(seed: u64, is_encrypted: bool, bugs: InjectedBugs) -> Option<bool> {
    let [first, between, last] = [0, 1, 2].map(|at| Space(SPACE.0 + at));
    let mut world = World::on(EngineKind::Sstable, seed);
    world.bugs = bugs;
    world.keyring = is_encrypted.then(|| Arc::new(Keyring::seeded(seed)));
    let instance = boot(&mut world).await;
    instance.storage.pause_compactions(true);
    let old = (0..20).map(|pk| row(first, pk, Col::V, 1));
    let old = old.chain([row(between, 0, Col::V, 1)]).collect();
    instance.storage.import(old).await.unwrap();
    let new = (0..3).map(|pk| row(first, pk, Col::W, 2));
    let new = new.chain([row(last, 0, Col::W, 2)]).collect();
    instance.storage.import(new).await.unwrap();
    damage(&world, &instance, seed).await;
    let last_row = prefix(last, 0).row(&clustering(0));
    instance.storage.engine().get(&last_row).err()?;

    // Only the lost row has to be read.
    let operands = instance.storage.counters().operands.get();
    let later = (2..20).map(|pk| row(first, pk, Col::W, 3)).collect();
    instance.storage.import(later).await.unwrap();
    let operands = instance.storage.counters().operands.get() - operands;
    assert!((15..=17).contains(&operands), "seed {seed}: {operands}");
    world.cut_power(Some(instance));
    let instance = boot(&mut world).await;
    let mut refused = Vec::new();
    for pk in 0..20 {
        let is_refused = instance.partition(pk).await.is_err();
        let rows = count(&instance, prefix(first, pk).rows());
        assert_eq!(rows.is_err(), is_refused, "seed {seed}, partition {pk}");
        refused.extend(is_refused.then_some(pk));
    }
    // A filter has false positives.
    assert!(
        refused.starts_with(&[0, 1, 2]) && refused.len() <= 5,
        "seed {seed}: {refused:?}"
    );
    let [start, end] = [between, last].map(|space| space.0.to_be_bytes().to_vec());
    Some(count(&instance, (start, end)).is_ok_and(|rows| rows == 1))
}

#[rstest]
fn a_loss_covers_only_what_its_block_may_have_had(#[values(false, true)] is_encrypted: bool) {
    let spared = |bugs| {
        let seeds = (0..64).filter_map(|seed| run(spares_other_table(seed, is_encrypted, bugs)));
        Vec::from_iter(seeds.take(2))
    };
    assert_eq!(spared(InjectedBugs::default()), [true; 2]);
    assert_eq!(
        spared(InjectedBugs::only(bugs::LossSpansOtherSpaces)),
        [false; 2]
    );
}

/// Whether a node has all its metadata back after a loss, and starts again; `None` without such a loss.
async fn starts_again(engine: EngineKind, seed: u64, bugs: InjectedBugs) -> Option<bool> {
    let mut world = World::on(engine, seed);
    world.bugs = bugs;
    let instance = boot(&mut world).await;
    instance.storage.pause_compactions(true);
    let dropped = instance.storage.new_space().await.unwrap();
    let dead = SpaceRange {
        last: token(0),
        ..SpaceRange::whole(dropped)
    };
    instance.storage.drop_range(dead).await.unwrap();
    for pk in 0..2 {
        let (space, mutation) = row(SPACE, pk, Col::V, 1);
        let shard = &instance.shards[0];
        shard.apply(WriteBatch::of(space, mutation)).unwrap();
        shard.flush().await.unwrap();
    }
    let metadata = (vec![0], 1_u32.to_be_bytes().to_vec());
    let entries = count(&instance, metadata.clone()).unwrap();
    match engine {
        EngineKind::Sstable => drop(damage(&world, &instance, seed).await),
        EngineKind::Memory => world
            .disk
            .lose(Path::new(ENGINE), vec![0]..metadata.1.clone()),
    }
    count(&instance, metadata.clone()).err()?;
    instance
        .storage
        .for_repair()
        .restore_metadata()
        .await
        .unwrap();
    // A start would get over some of these losses by itself.
    if count(&instance, metadata).ok() != Some(entries) {
        return Some(false);
    }
    world.cut_power(Some(instance));
    let Ok(instance) = world.boot(1).await else {
        return Some(false);
    };
    assert!(instance.storage.is_dead(dropped, token(0)), "seed {seed}");
    assert!(instance.storage.new_space().await.unwrap() > dropped);
    Some(true)
}

#[rstest]
fn lost_metadata_is_written_again_from_memory(
    #[values(EngineKind::Sstable, EngineKind::Memory)] engine: EngineKind,
) {
    let started = |bugs| {
        let seeds = (0..64).filter_map(|seed| run(starts_again(engine, seed, bugs)));
        Vec::from_iter(seeds.take(4))
    };
    assert_eq!(started(InjectedBugs::default()), [true; 4]);
    assert_eq!(
        started(InjectedBugs::only(bugs::MetadataLossStays)),
        [false; 4]
    );
}
