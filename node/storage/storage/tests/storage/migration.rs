//! A shard reads what another one has accepted: it is there before the flush, meanwhile and afterwards.

use cql_mutation::{Partitions, ReadCommand};
use cql_types::{Seconds, Space, Token};
use node_env::simulation::run;
use node_storage::{LiveRows, LogPosition, ShardStore, SpaceOptions, SpaceRange};

use crate::injected_bugs::both;
use crate::model::{Batch, Col, Write};
use crate::world::{Instance, SPACE, World, as_shard, key, seen, write_batch};

const PK: i32 = 1;

fn insert(time: i64, ck: i32) -> Batch {
    let cells = vec![(Col::V, Some("value".to_owned()))];
    let write = Write::Insert { ck, cells };
    Batch {
        time,
        writes: vec![(PK, write)],
    }
}

/// How many rows of the partition another shard than its first owner finds. None of them depends on its log.
async fn found_by_another(instance: &Instance) -> usize {
    let owner = instance.owner(PK);
    let command = ReadCommand::all_of(&instance.table, Partitions::Keys(vec![key(PK)]), Seconds(0));
    let owned_ranges = instance.owned_ranges(owner);
    let output =
        instance.shards[1 - owner].read(&instance.table, &command, &owned_ranges, LiveRows);
    let output = as_shard(output).await.unwrap();
    assert_eq!(output.depends_on, LogPosition::NONE);
    seen(&output.result)
        .remove(&PK)
        .map_or(0, |partition| partition.rows.len())
}

#[test]
fn what_is_shared_is_read_before_and_after_its_flush() {
    run(async {
        let mut world = World::new(1);
        let instance = world.boot(2).await.unwrap();
        let first = instance.shards[instance.owner(PK)].clone();
        let second = instance.shards[1 - instance.owner(PK)].clone();
        let tablets = instance.owned_ranges(instance.owner(PK));
        for ck in 0..20 {
            let batch = write_batch(&instance.table, &insert(i64::from(ck) + 1, ck), 0);
            first.apply(batch).unwrap();
            let before = ck as usize;
            assert!(found_by_another(&instance).await <= before);
            // Now and then the flush comes first, and sometimes it runs beside.
            let handed = if ck % 3 == 0 {
                let (flushed, handed) = both(first.flush(), first.share_unflushed(&tablets)).await;
                flushed.unwrap();
                handed
            } else {
                first.share_unflushed(&tablets).await
            };
            second.attach_unflushed(handed.unwrap());
            assert_eq!(found_by_another(&instance).await, before + 1);
        }
        first.flush().await.unwrap();
        assert_eq!(found_by_another(&instance).await, 20);
    });
}

/// What the first shard has sealed so far.
fn seals(store: &ShardStore) -> u64 {
    store.counters().seals.get()
}

#[test]
fn a_shard_shares_what_holds_something_of_the_tablet_and_nothing_else() {
    run(async {
        let mut world = World::new(2);
        let instance = world.boot(2).await.unwrap();
        let first = &instance.shards[instance.owner(PK)];
        first
            .apply(write_batch(&instance.table, &insert(1, 1), 0))
            .unwrap();
        let token = instance.table.token(&key(PK));
        let here = instance.owned_ranges(instance.owner(PK))[0];
        let before = SpaceRange {
            last: Token(token.0 - 1),
            ..here
        };
        let behind = SpaceRange {
            first: token.next().unwrap(),
            ..here
        };
        let elsewhere = SpaceRange::whole(Space(SPACE.0 + 1));
        let others = first.share_unflushed(&[before, behind, elsewhere]).await;
        assert_eq!((others.unwrap().memtables(), seals(first)), (0, 0));
        let its_own = SpaceRange {
            first: token,
            last: token,
            ..here
        };
        let handed = first.share_unflushed(&[before, its_own]).await.unwrap();
        assert_eq!((handed.memtables(), seals(first)), (1, 1));
    });
}

#[test]
fn tablets_move_no_quicker_than_flushes() {
    run(async {
        let mut world = World::new(3);
        let instance = world.boot(2).await.unwrap();
        let first = &instance.shards[instance.owner(PK)];
        let second = &instance.shards[1 - instance.owner(PK)];
        let tablets = instance.owned_ranges(instance.owner(PK));
        let mut most = 0;
        for ck in 0..200 {
            let batch = write_batch(&instance.table, &insert(i64::from(ck) + 1, ck), 0);
            first.apply(batch).unwrap();
            second.attach_unflushed(first.share_unflushed(&tablets).await.unwrap());
            most = most.max(first.status().sealed_memtables);
        }
        assert!(most <= 4, "{most} memtables wait for their flush");
        assert_eq!(found_by_another(&instance).await, 200);
    });
}

#[test]
fn a_memtable_is_not_read_beside_the_flush_that_purged_what_hid_it() {
    for seed in 0..20 {
        run(async {
            let mut world = World::new(seed);
            world.gc_grace_s = u32::MAX;
            world.disk.miss_cache_every((seed % 2 == 1).then_some(1));
            let instance = world.boot(2).await.unwrap();
            let (first, second) = (
                &instance.shards[instance.owner(PK)],
                &instance.shards[1 - instance.owner(PK)],
            );
            let deletion = Batch {
                time: 10,
                writes: vec![(PK, Write::DeleteRow { ck: 1 })],
            };
            first
                .apply(write_batch(&instance.table, &deletion, 0))
                .unwrap();
            first.flush().await.unwrap();
            let late = first.apply(write_batch(&instance.table, &insert(5, 1), 0));
            first.durable(late.unwrap()).await.unwrap();
            instance
                .storage
                .set_space_options([(SPACE, SpaceOptions::with_grace(0))]);
            second.attach_unflushed(
                first
                    .share_unflushed(&instance.owned_ranges(instance.owner(PK)))
                    .await
                    .unwrap(),
            );
            for _ in 0..50 {
                assert_eq!(found_by_another(&instance).await, 0);
                tokio::time::sleep(std::time::Duration::from_millis(1)).await;
            }
            // A flush of operands purges nothing.
            let dropped = u64::from(!backend::Feature::Merge.is_supported_by(&*world.factory()));
            assert_eq!(instance.storage.counters().rows_dropped.get(), dropped);
        });
    }
}

also_on_sstable!(
    what_is_shared_is_read_before_and_after_its_flush,
    a_shard_shares_what_holds_something_of_the_tablet_and_nothing_else,
    tablets_move_no_quicker_than_flushes,
    a_memtable_is_not_read_beside_the_flush_that_purged_what_hid_it,
);
