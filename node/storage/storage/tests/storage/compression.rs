//! Tables with Zstandard, compared with the model.

use std::collections::BTreeSet;
use std::ops::{Bound, Range};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use backend::{Direction, Factory, OpenOptions};
use backend_memory::{Fault, MemoryFactory, Operation};
use cql_types::Space;
use node_env::files::{Access, read_all};
use node_env::simulation::run;
use node_env::{Files, Rng, SeededRng};
use node_storage::{SpaceRange, with_decompression};
use rstest::rstest;

use crate::model::{Batch, Col, Write, partition};
use crate::row_cache::row_command;
use crate::world::{Instance, SPACE, World, clustering, seen, write_batch};

const PARTITIONS: i32 = 8;
const ENGINE: &str = "/node/engine";

fn set_compression(world: &mut World, class: &str, level: i32) {
    let options = &mut Arc::make_mut(&mut world.table).options.compression;
    let class = format!("org.apache.cassandra.io.compress.{class}");
    options.insert("class".into(), class);
    options.insert("compression_level".into(), level.to_string());
}

fn alter(world: &mut World, instance: &Instance, class: &str, level: i32) {
    set_compression(world, class, level);
    instance
        .storage
        .set_indexes([(SPACE, Arc::clone(&world.table))]);
}

fn world_with(class: &str, seed: u64) -> World {
    let mut world = World::new(seed);
    (world.memtable_bytes, world.segment_bytes) = (8 << 20, 1 << 20);
    world.gc_grace_s = 0;
    set_compression(&mut world, class, 3);
    world
}

/// Words of a vocabulary that is larger than a block.
fn text(rng: &mut SeededRng) -> String {
    let word = |_| {
        format!(
            "{:x} ",
            (rng.below(200) + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15)
        )
    };
    (0..20).map(word).collect()
}

async fn apply(instance: &Instance, batches: &mut Vec<Batch>, pk: i32, write: Write) {
    let (time, writes) = (batches.len() as i64 + 1, vec![(pk, write)]);
    batches.push(Batch { time, writes });
    let batch = write_batch(&instance.table, batches.last().unwrap(), 0);
    let store = &instance.shards[0];
    store.admit(batch.encoded_len()).await.unwrap();
    store.durable(store.apply(batch).unwrap()).await.unwrap();
}

async fn load(
    world: &mut World,
    instance: &Instance,
    batches: &mut Vec<Batch>,
    rows: Range<i32>,
    col: Col,
) {
    for ck in rows {
        let cells = vec![(col, Some(text(&mut world.rng)))];
        apply(
            instance,
            batches,
            ck % PARTITIONS,
            Write::Insert { ck, cells },
        )
        .await;
    }
    instance.shards[0].flush().await.unwrap();
}

async fn check(instance: &Instance, batches: &[Batch]) {
    let mut all = instance.scan().await.unwrap();
    for pk in 0..PARTITIONS {
        let expected = partition(pk, batches.iter());
        assert_eq!(all.remove(&pk).unwrap_or_default(), expected);
        let command = row_command(&instance.table, pk, &clustering(pk));
        let found = seen(&instance.read(0, &command).await.unwrap().result);
        let found = found.get(&pk).and_then(|found| found.rows.get(&pk));
        assert_eq!(found, expected.rows.get(&pk));
    }
}

async fn compacted_bytes(instance: &Instance) -> u64 {
    instance.storage.compact().await.unwrap();
    instance.storage.engine().stats().disk_bytes
}

const COPIES: [&[u8]; 2] = [&[0, 0, 0, 0, 7], &[255, 255, 255, 254, 0, 0, 0, 0, 7]];

fn dictionary_keys(instance: &Instance) -> Vec<Vec<u8>> {
    let snapshot = instance.storage.engine().survivors();
    let keys = COPIES.iter().flat_map(|prefix| {
        let end = [prefix, &[255][..]].concat();
        let scan = snapshot.scan(
            Bound::Excluded(prefix),
            Bound::Excluded(&end),
            Direction::Forward,
        );
        let mut scan = scan.unwrap();
        std::iter::from_fn(move || Some(scan.next().unwrap()?.0.to_vec()))
    });
    keys.collect()
}

fn format_version(world: &World) -> u8 {
    let file = world
        .machine
        .files
        .open(Path::new("/node/FORMAT"), Access::Read);
    read_all(&*file.unwrap(), 1_000).unwrap()["messina data ".len()]
}

#[test]
fn compactions_follow_the_option_and_rows_stay_the_same() {
    run(async {
        let (mut world, mut batches) = (world_with("LZ4Compressor", 1), Vec::new());
        let instance = world.boot(1).await.unwrap();
        load(&mut world, &instance, &mut batches, 0..800, Col::V).await;
        let plain = compacted_bytes(&instance).await;
        assert_eq!(
            (dictionary_keys(&instance).len(), format_version(&world)),
            (0, b'3')
        );

        alter(&mut world, &instance, "ZstdCompressor", -5);
        let fast = compacted_bytes(&instance).await;
        let keys = COPIES.map(|prefix| [prefix, &[0, 0, 4, 1, 0]].concat());
        assert_eq!(
            (dictionary_keys(&instance), format_version(&world)),
            (keys.to_vec(), b'4')
        );
        alter(&mut world, &instance, "ZstdCompressor", 19);
        let best = compacted_bytes(&instance).await;
        assert!(best < fast && fast < plain * 3 / 4, "{best} {fast} {plain}");
        check(&instance, &batches).await;

        alter(&mut world, &instance, "LZ4Compressor", 0);
        world.cut_power(Some(instance));
        let instance = world.boot(1).await.unwrap();
        check(&instance, &batches).await;
        assert!(compacted_bytes(&instance).await > plain);
        check(&instance, &batches).await;
    });
}

#[rstest]
fn compressed_rows_are_merged_and_purged_through_crashes(#[values(1, 2, 3)] seed: u64) {
    run(async {
        let (mut world, mut batches) = (world_with("ZstdCompressor", seed), Vec::new());
        let mut instance = world.boot(1).await.unwrap();
        // The ingest of the dictionary fails, and may be durable all the same.
        world.disk.inject(Operation::Install, 1, Fault::Io);
        load(&mut world, &instance, &mut batches, 0..400, Col::V).await;
        for round in 0..6 {
            let first = world.rng.below(300) as i32;
            let deletion = match round % 3 {
                0 => Write::DeleteRow { ck: first },
                1 => Write::DeleteRange {
                    from: first,
                    to: first + 40,
                },
                _ => Write::Update {
                    ck: first,
                    cells: vec![(Col::V, None)],
                },
            };
            apply(&instance, &mut batches, first % PARTITIONS, deletion).await;
            load(
                &mut world,
                &instance,
                &mut batches,
                first + 20..first + 120,
                Col::W,
            )
            .await;
            if world.rng.below(2) == 0 {
                instance.storage.purge_tombstones().await.unwrap();
                instance.storage.compact().await.unwrap();
            }
            check(&instance, &batches).await;
            world.cut_power(Some(instance));
            instance = world.boot(1).await.unwrap();
            check(&instance, &batches).await;
        }
        assert_eq!(dictionary_keys(&instance).len(), 2);
    });
}

#[test]
fn flushes_compress_once_there_is_a_dictionary() {
    run(async {
        let (mut world, mut batches) = (world_with("ZstdCompressor", 1), Vec::new());
        let instance = world.boot(1).await.unwrap();
        instance.storage.pause_compactions(true);
        let mut sizes = vec![0];
        for first in [0, 400, 800] {
            load(
                &mut world,
                &instance,
                &mut batches,
                first..first + 400,
                Col::V,
            )
            .await;
            sizes.push(instance.storage.engine().stats().disk_bytes);
        }
        assert!(sizes[3] - sizes[2] < sizes[1] / 2, "{sizes:?}");
    });
}

#[test]
fn rows_get_a_dictionary_only_once_it_beats_lz4() {
    run(async {
        let (mut world, mut batches) = (world_with("ZstdCompressor", 1), Vec::new());
        let instance = world.boot(1).await.unwrap();
        for ck in 0..1_000 {
            let cells = vec![(
                Col::V,
                Some(
                    "the same words in every row of this table, again and again, and once more"
                        .into(),
                ),
            )];
            apply(&instance, &mut batches, 0, Write::Insert { ck, cells }).await;
        }
        instance.shards[0].flush().await.unwrap();
        instance.storage.compact().await.unwrap();
        assert_eq!(
            (dictionary_keys(&instance).len(), format_version(&world)),
            (0, b'3')
        );
        load(&mut world, &instance, &mut batches, 0..400, Col::W).await;
        instance.storage.compact().await.unwrap();
        assert_eq!(dictionary_keys(&instance).len(), 2);
    });
}

#[rstest]
#[case::first(&[0], true)]
#[case::second(&[1], true)]
#[case::both(&[0, 1], false)]
fn one_copy_of_a_dictionary_is_enough(#[case] damaged: &[usize], #[case] is_readable: bool) {
    run(async {
        let (mut world, mut batches) = (world_with("ZstdCompressor", 1), Vec::new());
        let instance = world.boot(1).await.unwrap();
        load(&mut world, &instance, &mut batches, 0..400, Col::V).await;
        instance.storage.compact().await.unwrap();
        let keys = dictionary_keys(&instance);
        world.cut_power(Some(instance));
        for copy in damaged {
            assert!(world.disk.damage_key(Path::new(ENGINE), &keys[*copy]));
        }
        let instance = world.boot(1).await.unwrap();
        if is_readable {
            check(&instance, &batches).await;
            // It is written again, so the other one may go next.
            tokio::time::sleep(Duration::from_secs(1)).await;
            world.cut_power(Some(instance));
            assert!(
                world
                    .disk
                    .damage_key(Path::new(ENGINE), &keys[1 - damaged[0]])
            );
            check(&world.boot(1).await.unwrap(), &batches).await;
        } else {
            let error = instance.scan().await.unwrap_err().to_string();
            assert!(error.contains("its dictionary is missing"), "{error}");
        }
    });
}

#[test]
fn a_checkpoint_keeps_the_dictionary_that_goes_with_its_table() {
    run(async {
        let (mut world, mut batches) = (world_with("ZstdCompressor", 1), Vec::new());
        let instance = world.boot(1).await.unwrap();
        load(&mut world, &instance, &mut batches, 0..400, Col::V).await;
        instance.storage.compact().await.unwrap();
        let rows = |engine: &dyn backend::Engine| {
            let start = SPACE.0.to_be_bytes();
            let scan = engine.snapshot().scan(
                Bound::Included(&start),
                Bound::Unbounded,
                Direction::Forward,
            );
            let mut scan = scan.unwrap();
            Vec::from_iter(std::iter::from_fn(|| scan.next().unwrap()))
        };
        let expected = rows(&**instance.storage.engine());
        instance
            .storage
            .engine()
            .checkpoint(Path::new("/checkpoint"))
            .unwrap();

        instance
            .storage
            .drop_range(SpaceRange::whole(SPACE))
            .await
            .unwrap();
        world.cut_power(Some(instance));
        let instance = world.boot(1).await.unwrap();
        instance.storage.compact().await.unwrap();
        tokio::time::sleep(Duration::from_secs(200)).await;
        assert_eq!(dictionary_keys(&instance).len(), 0);

        let factory = MemoryFactory::new(world.disk.clone());
        let stored = factory
            .open(
                &OpenOptions::new("/checkpoint"),
                node_storage::offline_hooks(),
            )
            .unwrap();
        assert_ne!(rows(&*stored), expected);
        assert_eq!(rows(&*with_decompression(stored).unwrap()), expected);
    });
}

#[test]
fn the_spaces_of_a_table_share_a_dictionary() {
    run(async {
        let (mut world, other) = (world_with("ZstdCompressor", 1), Space(1026));
        let instance = world.boot(1).await.unwrap();
        load(&mut world, &instance, &mut Vec::new(), 0..400, Col::V).await;
        instance
            .storage
            .set_indexes([(other, Arc::clone(&world.table))]);
        let streamed = (0..400).map(|ck| {
            let cells = vec![(Col::V, Some(text(&mut world.rng)))];
            let batch = Batch {
                time: 1,
                writes: vec![(0, Write::Insert { ck, cells })],
            };
            (
                other,
                write_batch(&instance.table, &batch, 0)
                    .mutations
                    .remove(0)
                    .1,
            )
        });
        instance.storage.import(streamed.collect()).await.unwrap();
        instance.storage.compact().await.unwrap();
        let keys = dictionary_keys(&instance);
        let values = BTreeSet::from_iter(
            keys.iter()
                .map(|key| instance.storage.engine().get(key).unwrap()),
        );
        assert_eq!((keys.len(), values.len()), (4, 1));
    });
}
