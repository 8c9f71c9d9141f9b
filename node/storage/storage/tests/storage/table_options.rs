//! Table options and tablets, on the engine that follows them.

use std::sync::Arc;
use std::time::Duration;

use backend_memory::{EngineKind, SimulatedSstableFactory};
use cql_schema::{Table, TableOptions};
use cql_types::{Token, encode_token};
use node_env::simulation::run;
use node_storage::SpaceRange;

use crate::model::{Batch, Col, Write};
use crate::world::{Instance, SPACE, World, table, write_batch};

const MINUTE: Duration = Duration::from_secs(60);

fn table_with(change: impl FnOnce(&mut TableOptions)) -> Arc<Table> {
    let mut table = Table::clone(&table());
    change(&mut table.options);
    Arc::new(table)
}

fn compressed_with(compressor: &str) -> Arc<Table> {
    let class = format!("org.apache.cassandra.io.compress.{compressor}Compressor");
    table_with(|options| _ = options.compression.insert("class".to_owned(), class))
}

/// Writes a row into each of 200 partitions; they go into the engine only if the memtable is flushed.
async fn write_rows(instance: &Instance, ck: i32, time: i64) {
    let row = |pk: i32| {
        let text = format!("{pk} is the key of this row, which says so again: {pk}. ");
        let cells = vec![(Col::V, Some(text.repeat(2 + pk as usize % 3)))];
        (pk, Write::Insert { ck, cells })
    };
    let store = &instance.shards[0];
    for first in (0..200).step_by(10) {
        let writes = (first..first + 10).map(row).collect();
        let batch = write_batch(&instance.table, &Batch { time, writes }, 0);
        store.admit(batch.encoded_len()).await.unwrap();
        let position = store.apply(batch).unwrap();
        store.durable(position).await.unwrap();
    }
}

async fn flush_rows(instance: &Instance, ck: i32, time: i64) {
    write_rows(instance, ck, time).await;
    instance.shards[0].flush().await.unwrap();
}

fn world_with(table: Arc<Table>) -> World {
    let mut world = World::on(EngineKind::Sstable, 1);
    (world.table, world.memtable_bytes, world.segment_bytes) = (table, 4 << 20, 1 << 20);
    world
}

/// Boots with files of the real size, in which the rows outweigh the indexes.
async fn boot_with_large_files(world: &mut World) -> Instance {
    #[expect(
        clippy::default_trait_access,
        reason = "the type is of a crate that is no dependency"
    )]
    let factory = SimulatedSstableFactory::with_sizes(world.disk.clone(), Default::default());
    world.boot_on(world.options(1), &factory).await.unwrap()
}

fn disk_bytes(instance: &Instance) -> u64 {
    instance.storage.engine().stats().disk_bytes
}

#[test]
fn compression_applies_to_the_replay_and_after_a_change_to_all_files() {
    run(async {
        let mut world = world_with(compressed_with("Noop"));
        let instance = boot_with_large_files(&mut world).await;
        write_rows(&instance, 1, 1).await;
        let rows = instance.scan().await.unwrap();
        world.cut_power(Some(instance));
        let instance = boot_with_large_files(&mut world).await;
        instance.shards[0].flush().await.unwrap();
        let mut sizes = vec![disk_bytes(&instance)];
        for compressor in ["LZ4", "Zstd", "Noop"] {
            instance
                .storage
                .set_indexes([(SPACE, compressed_with(compressor))]);
            instance.storage.compact().await.unwrap();
            sizes.push(disk_bytes(&instance));
            assert_eq!(instance.scan().await.unwrap(), rows);
        }
        let [replayed, lz4, zstd, plain] = sizes[..] else {
            unreachable!()
        };
        assert!(zstd < lz4 && lz4 * 2 < plain.min(replayed), "{sizes:?}");
        let metrics = instance.storage.metrics();
        let dictionaries = metrics
            .iter()
            .find(|one| one.name.ends_with("_dictionaries"));
        assert_eq!(
            dictionaries.unwrap().reading,
            node_env::metrics::Reading::Gauge(0_u64.into())
        );
    });
}

#[test]
fn the_compaction_option_decides_which_runs_are_merged() {
    const DAY_MICROS: i64 = 86_400_000_000;
    let windows = "org.apache.cassandra.db.compaction.TimeWindowCompactionStrategy";
    let cases = [
        ("min_threshold", "2", true),
        ("enabled", "false", false),
        ("class", windows, false),
    ];
    for (key, value, is_merged) in cases {
        run(async {
            let set = |options: &mut TableOptions| {
                options.compaction.insert(key.to_owned(), value.to_owned());
            };
            let mut world = world_with(table_with(set));
            let instance = world.boot(1).await.unwrap();
            for day in 1..=6 {
                flush_rows(&instance, 1, day * DAY_MICROS).await;
            }
            tokio::time::sleep(MINUTE).await;
            let versions = instance.storage.engine().stats().entries / 200;
            assert_eq!(
                versions < 6,
                is_merged,
                "{key}: {versions} versions of each row"
            );
        });
    }
}

#[test]
fn a_filter_takes_the_bytes_that_its_false_positive_rate_needs() {
    let [none, coarse, fine] = [1.0, 0.1, 0.000_1].map(|chance| {
        run(async {
            let mut world = world_with(table_with(|options| {
                options.bloom_filter_fp_chance = chance
            }));
            let instance = world.boot(1).await.unwrap();
            flush_rows(&instance, 1, 1).await;
            disk_bytes(&instance)
        })
    });
    assert!(none < coarse && coarse < fine, "{none} {coarse} {fine}");
}

#[test]
fn a_tablet_and_a_table_give_their_space_back_without_a_rewrite() {
    run(async {
        let mut world = world_with(compressed_with("Noop"));
        let instance = world.boot(1).await.unwrap();
        let storage = &instance.storage;
        // They are no powers of two, so the engine cuts here only if it knows the tablets.
        let boundaries =
            [-6, -5, -4, -3, -2, -1, 1, 2, 3, 4, 5, 6].map(|at| Token(i64::MAX / 7 * at));
        let last_tokens = boundaries.into_iter().chain([Token::MAX]);
        storage.set_tablets([(SPACE, last_tokens.collect())]);
        for ck in 1..=4 {
            flush_rows(&instance, ck, 1).await;
            tokio::time::sleep(MINUTE).await;
        }
        storage.compact().await.unwrap();
        let starts = boundaries.map(|last| {
            [
                &SPACE.0.to_be_bytes()[..],
                &encode_token(last.next().unwrap()),
            ]
            .concat()
        });
        let snapshot = storage.engine().snapshot();
        let has_properties = snapshot.visit_sstables(&[0], &[0xff], &mut |_, sstable| {
            let is_inside =
                |key: &Vec<u8>| sstable.first_key < &key[..] && &key[..] <= sstable.last_key;
            assert!(
                !starts.iter().any(is_inside),
                "an SSTable has rows of two tablets"
            );
        });
        drop(snapshot);
        assert!(has_properties);
        let (whole, full) = (SpaceRange::whole(SPACE), disk_bytes(&instance));
        let tablet = SpaceRange {
            last: boundaries[6],
            ..whole
        };
        let written = || storage.engine().stats().compaction_written_bytes;
        let written_before = written();
        for (range, left_max) in [(tablet, full / 2), (whole, full / 50)] {
            let used = world.disk.used_bytes();
            storage.drop_range(range).await.unwrap();
            assert!(world.disk.used_bytes() + full / 4 < used);
            assert!(
                disk_bytes(&instance) < left_max,
                "{} of {full}",
                disk_bytes(&instance)
            );
        }
        tokio::time::sleep(MINUTE).await;
        // Only the entries of the store itself may be merged.
        assert!(written() - written_before < 1_000);
        assert_eq!(storage.engine().stats().pending_discards, 0);
    });
}
