//! Partitions whose keys are above 32 KiB: all their entries share one key in the engine, and lie there in pieces.

use std::ops::Bound;
use std::time::Duration;

use backend::Direction;
use bytes::Bytes;
use cql_mutation::{
    ClusteringKey, Deletion, Mutation, Order, PartitionUpdate, PartitionUpdateBuilder, Partitions,
    RangeTombstone, ReadCommand, RowBuilder, Slice, Slices,
};
use cql_types::{BoundKind, PartitionKey, Seconds, WriteTime};
use node_env::simulation::run;
use node_storage::WriteBatch;

use crate::model::Col;
use crate::world::{Instance, SPACE, World, bound, clustering, number};

const ROWS: i32 = 30;
const VALUE_BYTES: usize = 40_000;
/// A piece is at most this long.
const PIECE_BYTES: usize = 256 << 10;

async fn boot(world: &mut World) -> Instance {
    world.memtable_bytes = 64 << 20;
    let mut options = world.options(1);
    options.log.segment_bytes = 4 << 20;
    options.log.first_segment_bytes = 4 << 20;
    world.boot_with(options).await.unwrap()
}

fn key() -> PartitionKey {
    PartitionKey::from_bytes(Bytes::from(vec![b'k'; 40_000])).unwrap()
}

fn insert(ck: i32) -> PartitionUpdate {
    let mut row = RowBuilder::new();
    row.set(number(Col::V), WriteTime(5), &vec![b'v'; VALUE_BYTES]);
    PartitionUpdate::of_row(ClusteringKey::new(&clustering(ck)), row.finish())
}

async fn write(instance: &Instance, update: PartitionUpdate) {
    let mutation = Mutation::new(&instance.table, key(), update);
    instance.shards[0]
        .apply(WriteBatch::of(SPACE, mutation))
        .unwrap();
}

/// Length of each piece; their keys must count up.
fn pieces(instance: &Instance) -> Vec<usize> {
    let snapshot = instance.storage.engine().snapshot();
    let start = SPACE.0.to_be_bytes();
    let end = (SPACE.0 + 1).to_be_bytes();
    let bounds = (Bound::Included(&start[..]), Bound::Excluded(&end[..]));
    let mut scan = snapshot
        .scan(bounds.0, bounds.1, Direction::Forward)
        .unwrap();
    let mut found = Vec::new();
    while let Some((key, value)) = scan.next().unwrap() {
        let number = (found.len() as u32).to_be_bytes();
        let expected: &[u8] = if found.is_empty() { &[] } else { &number };
        assert_eq!(&key[32_768..], expected);
        assert_eq!(value[0], 65);
        found.push(value.len());
    }
    found
}

async fn rows(instance: &Instance, order: Order, slices: Slices) -> Vec<i32> {
    let command = ReadCommand {
        order,
        slices,
        ..ReadCommand::all_of(&instance.table, Partitions::Keys(vec![key()]), Seconds(0))
    };
    let output = instance.read(0, &command).await.unwrap();
    let types = instance.table.clustering_types();
    let clustering = output.result.iter().filter_map(|row| row.clustering);
    clustering
        .map(|key| cql_types::decode_clustering(types, key).unwrap().remove(0))
        .map(|ck| i32::from_be_bytes(ck.try_into().unwrap()))
        .collect()
}

async fn check(instance: &Instance, expected: &[i32]) {
    let mut reverse = expected.to_vec();
    reverse.reverse();
    assert_eq!(
        rows(instance, Order::Forward, Slices::all()).await,
        expected
    );
    assert_eq!(rows(instance, Order::Reverse, Slices::all()).await, reverse);
    for ck in (0..ROWS).step_by(7) {
        let one = Slices::new(vec![Slice::row(&clustering(ck))]);
        let found = rows(instance, Order::Forward, one).await;
        assert_eq!(found.contains(&ck), expected.contains(&ck), "{ck}");
        let behind = Slices::new(vec![Slice {
            start: clustering(ck).into(),
            end: clustering(ck + 3).into(),
        }]);
        let wanted = expected
            .iter()
            .filter(|found| (ck..ck + 3).contains(*found));
        let wanted: Vec<i32> = wanted.copied().collect();
        assert_eq!(rows(instance, Order::Forward, behind.clone()).await, wanted);
        assert_eq!(
            rows(instance, Order::Reverse, behind).await.len(),
            wanted.len()
        );
    }
}

#[test]
fn they_lie_in_pieces_that_are_rewritten_one_by_one() {
    run(async {
        let mut world = World::new(1);
        let instance = boot(&mut world).await;
        // Every third row in each of three flushes, so that all pieces change each time.
        for first in [1, 0, 2] {
            for ck in (first..ROWS).step_by(3) {
                write(&instance, insert(ck)).await;
            }
            instance.shards[0].flush().await.unwrap();
        }
        let found = pieces(&instance);
        assert!(found.len() >= 5, "{found:?}");
        assert!(found.iter().all(|bytes| *bytes <= PIECE_BYTES), "{found:?}");
        check(&instance, &(0..ROWS).collect::<Vec<_>>()).await;

        let deletion = Deletion {
            timestamp: WriteTime(9),
            deleted_at: Seconds(0),
        };
        let mut range = PartitionUpdateBuilder::new();
        range.delete_range(RangeTombstone {
            start: bound(5, BoundKind::StartInclusive),
            end: bound(24, BoundKind::EndInclusive),
            deletion,
        });
        write(&instance, range.finish()).await;
        instance.shards[0].flush().await.unwrap();
        assert!(pieces(&instance).len() < found.len());
        check(&instance, &(0..5).chain(25..ROWS).collect::<Vec<_>>()).await;
    });
}

#[test]
fn the_pieces_behind_a_lost_one_stay_readable() {
    run(async {
        let mut world = World::on(backend_memory::EngineKind::Memory, 1);
        let instance = boot(&mut world).await;
        for ck in 0..ROWS {
            write(&instance, insert(ck)).await;
        }
        instance.shards[0].flush().await.unwrap();
        let before = pieces(&instance).len();
        let token = Mutation::new(&instance.table, key(), insert(0)).token;
        let prefix = node_layout::key::PartitionPrefix::new(SPACE, token, &key());
        let piece = |number: u32| [&prefix.as_bytes()[..32_768], &number.to_be_bytes()].concat();
        world.disk.lose("/node/engine".as_ref(), piece(1)..piece(2));
        crate::losses::restore(&instance, Vec::new()).await;
        assert_eq!(pieces(&instance).len(), before - 1);
        let left = rows(&instance, Order::Forward, Slices::all()).await;
        assert_eq!(left.last(), Some(&(ROWS - 1)));
        check(&instance, &left).await;
    });
}

#[test]
fn a_list_of_one_long_value_is_read_and_becomes_pieces() {
    run(async {
        let mut world = World::new(1);
        let instance = boot(&mut world).await;
        for ck in 0..ROWS {
            write(&instance, insert(ck)).await;
        }
        instance.shards[0].flush().await.unwrap();
        // The same entries, in one value at the first key.
        let engine = instance.storage.engine();
        let snapshot = engine.snapshot();
        let all = (
            Bound::Included(&SPACE.0.to_be_bytes()[..]),
            Bound::Unbounded,
        );
        let mut scan = snapshot.scan(all.0, all.1, Direction::Forward).unwrap();
        let (mut keys, mut value, mut count) = (Vec::new(), vec![65, 0, 0, 0, 0], 0);
        while let Some((key, piece)) = scan.next().unwrap() {
            if key.len() >= 32_768 {
                count += u32::from_le_bytes(piece[1..5].try_into().unwrap());
                value.extend_from_slice(&piece[5..]);
                keys.push(key);
            }
        }
        value[1..5].copy_from_slice(&u32::to_le_bytes(count));
        assert!(value.len() > 4 * PIECE_BYTES);
        let mut ingest = engine.ingest().unwrap();
        ingest.put(&keys[0], &value).unwrap();
        for key in &keys[1..] {
            ingest.delete(key).unwrap();
        }
        ingest.finish().unwrap();
        assert_eq!(pieces(&instance), [value.len()]);
        check(&instance, &(0..ROWS).collect::<Vec<_>>()).await;

        write(&instance, insert(ROWS)).await;
        instance.shards[0].flush().await.unwrap();
        assert!(pieces(&instance).iter().all(|bytes| *bytes <= PIECE_BYTES));
        check(&instance, &(0..=ROWS).collect::<Vec<_>>()).await;
    });
}

#[test]
fn large_rows_lie_there_in_parts() {
    run(async {
        let mut world = World::new(1);
        world.part_bytes = 4_000;
        let instance = boot(&mut world).await;
        for ck in [1, 0, 2] {
            write(&instance, insert(ck)).await;
            instance.shards[0].flush().await.unwrap();
        }
        check(&instance, &[0, 1, 2]).await;
    });
}

/// Each kind of key of a large row ends exactly at the cut for one of these lengths.
#[test]
fn large_rows_are_stored_under_keys_of_every_length_around_the_cut() {
    run(async {
        let mut world = World::new(1);
        world.part_bytes = 200;
        let instance = boot(&mut world).await;
        for length in 32_725..32_760 {
            let key = PartitionKey::from_bytes(Bytes::from(vec![b'k'; length])).unwrap();
            for (time, columns) in [(1, &[Col::V][..]), (2, &[Col::W]), (3, &[Col::V, Col::W])] {
                let mut row = RowBuilder::new();
                for column in columns {
                    row.set(number(*column), WriteTime(time), &[b'v'; 1_000]);
                }
                let update =
                    PartitionUpdate::of_row(ClusteringKey::new(&clustering(1)), row.finish());
                let batch =
                    WriteBatch::of(SPACE, Mutation::new(&instance.table, key.clone(), update));
                instance.shards[0].admit(40_000).await.unwrap();
                instance.shards[0].apply(batch).unwrap();
                let flush =
                    tokio::time::timeout(Duration::from_secs(60), instance.shards[0].flush());
                flush.await.unwrap().unwrap();
            }
            let command =
                ReadCommand::all_of(&instance.table, Partitions::Keys(vec![key]), Seconds(0));
            let output = instance.read(0, &command).await.unwrap();
            let row = output.result.iter().next().unwrap().row.unwrap();
            assert_eq!(
                (row.cells().count(), row.min_timestamp()),
                (2, Some(WriteTime(3))),
                "{length}"
            );
        }
    });
}
