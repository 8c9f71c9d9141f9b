//! Single rows through the row cache, and from the disk, compared with the model.

use std::sync::Arc;
use std::time::Duration;

use backend_memory::EngineKind;
use cql_mutation::{
    CellRef, ClusteringKey, Deletion, Liveness, Mutation, PartitionUpdate, Partitions, ReadCommand,
    RowBuilder, Slice, Slices,
};
use cql_schema::{ColumnNumber, Table};
use cql_types::{CqlType, Seconds, WriteTime};
use node_env::simulation::run;
use node_env::{InjectedBugs, Rng};
use node_storage::WriteBatch;
use rstest::rstest;

use crate::model::{Batch, Col, Write, partition};
use crate::world::{Instance, SPACE, World, clustering, key, seen, write_batch};

pub(crate) fn row_command(table: &Table, pk: i32, row: &[u8]) -> ReadCommand {
    ReadCommand {
        slices: Slices::new([Slice::row(row)]),
        ..ReadCommand::all_of(table, Partitions::Keys(vec![key(pk)]), Seconds(0))
    }
}

#[rstest]
fn cached_rows_follow_writes_deletions_and_flushes(#[values(None, Some(5))] misses: Option<u64>) {
    run(async {
        let mut world = World::new(3);
        (world.memtable_bytes, world.gc_grace_s) = (1 << 20, 0);
        world.disk.miss_cache_every(misses);
        let instance = world.boot(1).await.unwrap();
        let (store, mut rng) = (&instance.shards[0], world.rng.fork("rows"));
        let mut batches = Vec::new();
        for time in 1..600 {
            let (pk, ck) = (rng.below(3) as i32, rng.below(4) as i32);
            let write = match rng.below(12) {
                0 => Write::DeletePartition,
                1 => Write::DeleteRow { ck },
                2 => Write::DeleteRange {
                    from: ck,
                    to: ck + 1,
                },
                other => Write::Insert {
                    ck,
                    cells: vec![([Col::V, Col::W][other as usize % 2], Some(time.to_string()))],
                },
            };
            let writes = vec![(pk, write)];
            batches.push(Batch { time, writes });
            let batch = write_batch(&instance.table, batches.last().unwrap(), 0);
            store.admit(batch.encoded_len()).await.unwrap();
            store.apply(batch).unwrap();
            let reads = async {
                for _ in 0..4 {
                    let (pk, ck) = (rng.below(3) as i32, rng.below(4) as i32);
                    let command = row_command(&instance.table, pk, &clustering(ck));
                    let found = seen(&instance.read(0, &command).await.unwrap().result);
                    let found = found.get(&pk).and_then(|found| found.rows.get(&ck));
                    assert_eq!(found, partition(pk, batches.iter()).rows.get(&ck), "{time}");
                    tokio::time::sleep(Duration::from_micros(300)).await;
                }
            };
            let flush = async {
                if time % 5 == 0 {
                    store.flush().await.unwrap();
                }
            };
            tokio::join!(reads, flush);
        }
        assert!(store.counters().row_cache_hits.get() > 300);
        assert_eq!(store.counters().disk_reads.get() > 0, misses.is_some());
    });
}

/// A node with a table without clustering columns.
pub(crate) async fn key_value_node(world: &mut World, keys: &str) -> Instance {
    let table = Table::builder("ks", "t").partition_key("pk", CqlType::Int);
    let mut table = table.regular("v", CqlType::Text).build().unwrap();
    table.options.caching.insert("keys".into(), keys.into());
    (world.table, world.memtable_bytes) = (Arc::new(table), 1 << 20);
    world.boot(1).await.unwrap()
}

async fn write_and_flush(instance: &Instance, pk: i32, update: PartitionUpdate) {
    write(instance, pk, update).await;
    instance.shards[0].flush().await.unwrap();
}

fn insert(time: i64) -> PartitionUpdate {
    let (mut row, time) = (RowBuilder::new(), WriteTime(time));
    row.liveness(Liveness::non_expiring(time));
    row.set(ColumnNumber(0), time, b"value");
    PartitionUpdate::of_row(ClusteringKey::default(), row.take())
}

#[test]
fn a_cached_row_knows_of_its_partitions_deletion() {
    run(async {
        let mut world = World::new(1);
        let instance = key_value_node(&mut world, "ALL").await;
        let command = row_command(&instance.table, 1, &[]);
        let deletion = |time| PartitionUpdate {
            deletion: Some(Deletion {
                timestamp: WriteTime(time),
                deleted_at: Seconds(i64::from(i32::MAX)),
            }),
            ..PartitionUpdate::default()
        };
        // These deletions change only the header, and the row must be read again all the same.
        for update in [insert(5), deletion(3), deletion(4)] {
            write_and_flush(&instance, 1, update).await;
            for _ in 0..2 {
                let found = instance.read(0, &command).await.unwrap().result;
                assert_eq!(found.row_count(), 1);
            }
        }
        assert_eq!(instance.shards[0].counters().row_cache_hits.get(), 3);
        write_and_flush(&instance, 1, deletion(7)).await;
        assert_eq!(
            instance.read(0, &command).await.unwrap().result.row_count(),
            0
        );
    });
}

/// A write of any kind to a table without clustering columns. Its time may be older than those before.
pub(crate) fn random_update(rng: &mut impl Rng, now: i64) -> PartitionUpdate {
    let (mut row, time) = (RowBuilder::new(), WriteTime(now - rng.below(30) as i64));
    let deletion = Deletion {
        timestamp: time,
        deleted_at: Seconds(i64::from(i32::MAX)),
    };
    let value = format!("{now:>200}");
    match rng.below(24) {
        0 => {
            return PartitionUpdate {
                deletion: Some(deletion),
                ..PartitionUpdate::default()
            };
        }
        1 => row.delete_row(deletion),
        2 => row.cell(
            ColumnNumber(0),
            CellRef::tombstone(time, deletion.deleted_at),
        ),
        3 | 4 => row.set(ColumnNumber(0), time, value.as_bytes()),
        _ => {
            row.liveness(Liveness::non_expiring(time))
                .set(ColumnNumber(0), time, value.as_bytes())
        }
    };
    PartitionUpdate::of_row(ClusteringKey::default(), row.take())
}

pub(crate) async fn write(instance: &Instance, pk: i32, update: PartitionUpdate) {
    let batch = WriteBatch {
        mutations: vec![(SPACE, Mutation::new(&instance.table, key(pk), update))],
        assigned: None,
    };
    instance.shards[0].admit(batch.encoded_len()).await.unwrap();
    instance.shards[0].apply(batch).unwrap();
}

#[rstest]
fn rows_that_flushes_update_in_the_cache_equal_those_of_the_engine(#[values(1, 2, 3)] seed: u64) {
    run(async {
        let mut world = World::new(seed);
        let instance = key_value_node(&mut world, "ALL").await;
        let mut rng = world.rng.fork("rows");
        for round in 1..40 {
            // More than a step of a flush, so that reads come in between.
            for time in 0..400 {
                let update = random_update(&mut rng, round * 20 + time / 20);
                write(&instance, rng.below(600) as i32, update).await;
            }
            let reads = async {
                for _ in 0..12 {
                    for _ in 0..25 {
                        let cached = row_command(&instance.table, rng.below(600) as i32, &[]);
                        let stored = ReadCommand {
                            bypass_cache: true,
                            ..cached.clone()
                        };
                        let cached = instance.read(0, &cached).await.unwrap().result;
                        let stored = instance.read(0, &stored).await.unwrap().result;
                        assert!(cached.has_same_rows(&stored), "round {round}");
                    }
                    tokio::time::sleep(Duration::from_micros(200)).await;
                }
            };
            tokio::join!(reads, instance.shards[0].flush()).1.unwrap();
        }
        assert!(instance.shards[0].counters().row_cache_hits.get() > 5_000);
    });
}

#[test]
fn a_flushed_operand_is_merged_into_the_cached_row() {
    let is_current = |bugs| {
        run(async {
            let mut world = World::on(EngineKind::Sstable, 1);
            world.bugs = bugs;
            let instance = key_value_node(&mut world, "ALL").await;
            let cached = row_command(&instance.table, 1, &[]);
            write_and_flush(&instance, 1, insert(1)).await;
            // A read that needs the disk fills only the block cache.
            for _ in 0..2 {
                instance.read(0, &cached).await.unwrap();
            }
            let mut row = RowBuilder::new();
            row.set(ColumnNumber(0), WriteTime(2), b"newer");
            let update = PartitionUpdate::of_row(ClusteringKey::default(), row.take());
            write_and_flush(&instance, 1, update).await;
            assert_eq!(instance.storage.cached_rows(), 1);
            let found = instance.read(0, &cached).await.unwrap().result;
            let stored = ReadCommand {
                bypass_cache: true,
                ..cached
            };
            found.has_same_rows(&instance.read(0, &stored).await.unwrap().result)
        })
    };
    assert!(is_current(InjectedBugs::NONE));
    assert!(!is_current(InjectedBugs::only(
        node_storage::bugs::RowCacheWithoutOperand
    )));
}

#[test]
fn an_overwritten_row_stays_cached() {
    run(async {
        let mut world = World::new(1);
        let instance = key_value_node(&mut world, "ALL").await;
        let command = row_command(&instance.table, 1, &[]);
        for time in 1..=4 {
            write_and_flush(&instance, 1, insert(time)).await;
            let found = instance.read(0, &command).await.unwrap().result;
            let row = found.iter().next().unwrap().row.unwrap();
            assert_eq!(row.max_timestamp(), Some(WriteTime(time)));
        }
        assert_eq!(instance.shards[0].counters().row_cache_misses.get(), 1);
    });
}

#[rstest]
#[case("ALL", false, 2)]
#[case("NONE", false, 0)]
#[case("ALL", true, 0)]
fn a_table_or_a_read_can_do_without_the_cache(
    #[case] keys: &str,
    #[case] bypass_cache: bool,
    #[case] hits: u64,
) {
    run(async {
        let mut world = World::new(1);
        let instance = key_value_node(&mut world, keys).await;
        write_and_flush(&instance, 1, insert(5)).await;
        let command = ReadCommand {
            bypass_cache,
            ..row_command(&instance.table, 1, &[])
        };
        for _ in 0..3 {
            assert_eq!(
                instance.read(0, &command).await.unwrap().result.row_count(),
                1
            );
        }
        assert_eq!(instance.shards[0].counters().row_cache_hits.get(), hits);
        assert_eq!(instance.storage.cached_rows(), usize::from(hits > 0));
    });
}
