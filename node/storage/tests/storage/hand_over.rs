//! A shard reads what another one has accepted: it is there before the flush, meanwhile and afterwards.

use cql_mutation::{Partitions, ReadCommand};
use cql_types::{Seconds, Space, Token};
use node_env::simulation::run;
use node_storage::{LogPosition, ShardStore, SpaceOptions, SpaceRange};

use crate::model::{Batch, Col, Write};
use crate::rules::both;
use crate::world::{Life, SPACE, World, key, seen, write_batch};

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
async fn found_by_another(life: &Life) -> usize {
    let owner = life.owner(PK);
    let command = ReadCommand::all_of(&life.table, Partitions::Keys(vec![key(PK)]), Seconds(0));
    let places = life.places(owner);
    let answer = life.shards[1 - owner].read(&life.table, &command, &places);
    let answer = answer.await.unwrap();
    assert_eq!(answer.depends_on, LogPosition::NONE);
    seen(&answer.result)
        .remove(&PK)
        .map_or(0, |partition| partition.rows.len())
}

#[test]
fn what_is_handed_over_is_read_before_and_after_its_flush() {
    run(async {
        let mut world = World::new(1);
        let life = world.boot(2).await.unwrap();
        let first = life.shards[life.owner(PK)].clone();
        let second = life.shards[1 - life.owner(PK)].clone();
        let tablets = life.places(life.owner(PK));
        for ck in 0..20 {
            let batch = write_batch(&life.table, &insert(i64::from(ck) + 1, ck), 0);
            first.apply(batch).unwrap();
            let before = ck as usize;
            assert!(found_by_another(&life).await <= before);
            // Now and then the flush comes first, and sometimes it runs beside.
            let handed = if ck % 3 == 0 {
                let (flushed, handed) = both(first.flush(), first.hand_over(&tablets)).await;
                flushed.unwrap();
                handed
            } else {
                first.hand_over(&tablets).await
            };
            second.take_over(handed.unwrap());
            assert_eq!(found_by_another(&life).await, before + 1);
        }
        first.flush().await.unwrap();
        assert_eq!(found_by_another(&life).await, 20);
    });
}

/// What the first shard has sealed so far.
fn seals(store: &ShardStore) -> u64 {
    store.counters().seals.get()
}

#[test]
fn a_shard_hands_over_what_holds_something_of_the_tablet_and_nothing_else() {
    run(async {
        let mut world = World::new(2);
        let life = world.boot(2).await.unwrap();
        let first = &life.shards[life.owner(PK)];
        first
            .apply(write_batch(&life.table, &insert(1, 1), 0))
            .unwrap();
        let token = life.table.token(&key(PK));
        let here = life.places(life.owner(PK))[0];
        let before = SpaceRange {
            last: Token(token.0 - 1),
            ..here
        };
        let behind = SpaceRange {
            first: token.next().unwrap(),
            ..here
        };
        let elsewhere = SpaceRange::whole(Space(SPACE.0 + 1));
        let others = first.hand_over(&[before, behind, elsewhere]).await;
        assert_eq!((others.unwrap().memtables(), seals(first)), (0, 0));
        let its_own = SpaceRange {
            first: token,
            last: token,
            ..here
        };
        let handed = first.hand_over(&[before, its_own]).await.unwrap();
        assert_eq!((handed.memtables(), seals(first)), (1, 1));
    });
}

#[test]
fn tablets_move_no_quicker_than_flushes() {
    run(async {
        let mut world = World::new(3);
        let life = world.boot(2).await.unwrap();
        let first = &life.shards[life.owner(PK)];
        let second = &life.shards[1 - life.owner(PK)];
        let tablets = life.places(life.owner(PK));
        let mut most = 0;
        for ck in 0..200 {
            let batch = write_batch(&life.table, &insert(i64::from(ck) + 1, ck), 0);
            first.apply(batch).unwrap();
            second.take_over(first.hand_over(&tablets).await.unwrap());
            most = most.max(first.status().sealed_memtables);
        }
        assert!(most <= 4, "{most} memtables wait for their flush");
        assert_eq!(found_by_another(&life).await, 200);
    });
}

#[test]
fn a_memtable_is_not_read_beside_the_flush_that_purged_what_hid_it() {
    for seed in 0..20 {
        run(async {
            let mut world = World::new(seed);
            world.gc_grace_s = u32::MAX;
            let life = world.boot(2).await.unwrap();
            let (first, second) = (
                &life.shards[life.owner(PK)],
                &life.shards[1 - life.owner(PK)],
            );
            let deletion = Batch {
                time: 10,
                writes: vec![(PK, Write::DeleteRow { ck: 1 })],
            };
            first.apply(write_batch(&life.table, &deletion, 0)).unwrap();
            first.flush().await.unwrap();
            let late = first.apply(write_batch(&life.table, &insert(5, 1), 0));
            first.durable(late.unwrap()).await.unwrap();
            life.storage
                .set_space_options([(SPACE, SpaceOptions::with_grace(0))]);
            second.take_over(first.hand_over(&life.places(life.owner(PK))).await.unwrap());
            for _ in 0..50 {
                assert_eq!(found_by_another(&life).await, 0);
                tokio::time::sleep(std::time::Duration::from_millis(1)).await;
            }
            assert_eq!(life.storage.counters().rows_dropped.get(), 1);
        });
    }
}
