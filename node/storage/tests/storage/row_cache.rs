//! Single rows through the row cache, and from the disk, compared with the model.

use std::sync::Arc;

use cql_mutation::{
    ClusteringKey, Deletion, Liveness, Mutation, PartitionUpdate, Partitions, ReadCommand,
    RowBuilder, Slice, Slices,
};
use cql_schema::{ColumnNumber, Table};
use cql_types::{CqlType, Seconds, WriteTime};
use node_env::Rng;
use node_env::simulation::run;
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
                    tokio::time::sleep(std::time::Duration::from_micros(300)).await;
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
async fn key_value_node(world: &mut World, keys: &str) -> Instance {
    let table = Table::builder("ks", "t").partition_key("pk", CqlType::Int);
    let mut table = table.regular("v", CqlType::Text).build().unwrap();
    table.options.caching.insert("keys".into(), keys.into());
    (world.table, world.memtable_bytes) = (Arc::new(table), 1 << 20);
    world.boot(1).await.unwrap()
}

async fn write_and_flush(instance: &Instance, pk: i32, update: PartitionUpdate) {
    let batch = WriteBatch {
        mutations: vec![(SPACE, Mutation::new(&instance.table, key(pk), update))],
        assigned: None,
    };
    instance.shards[0].admit(batch.encoded_len()).await.unwrap();
    instance.shards[0].apply(batch).unwrap();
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
