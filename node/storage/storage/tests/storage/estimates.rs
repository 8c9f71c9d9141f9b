//! Estimates of sizes: exact where there is little, near where there is much.

use cql_types::Token;
use node_env::simulation::run;
use node_storage::Estimate;

use crate::model::{Batch, Write};
use crate::world::{Instance, SPACE, World, write_batch};

/// Inserts a row into each partition.
async fn insert(instance: &Instance, rows: impl Iterator<Item = (i32, i32)>) {
    let rows: Vec<(i32, i32)> = rows.collect();
    for part in rows.chunks(50) {
        let insert = |&(pk, ck): &(i32, i32)| (pk, Write::Insert { ck, cells: vec![] });
        let writes = part.iter().map(insert).collect();
        let batch = write_batch(&instance.table, &Batch { time: 1, writes }, 0);
        instance.shards[0].admit(batch.encoded_len()).await.unwrap();
        instance.shards[0].apply(batch).unwrap();
    }
    instance.shards[0].flush().await.unwrap();
}

#[test]
fn few_partitions_are_counted_and_many_are_estimated() {
    run(async {
        let mut world = World::new(1);
        world.memtable_bytes = 64 << 20;
        let instance = world.boot(1).await.unwrap();
        let estimate = |first| {
            let sample = instance.storage.sample(SPACE, u64::MAX).unwrap();
            sample.estimate(first, Token::MAX)
        };
        let whole = Token::MIN;
        assert_eq!(estimate(whole), Estimate::default());

        insert(&instance, (0..10).map(|pk| (pk, 1))).await;
        let few = estimate(whole);
        assert_eq!(few.partitions, 10);
        // One of them has more rows than are looked at.
        insert(&instance, (0..3_000).map(|ck| (7, ck))).await;
        let wide = estimate(whole);
        assert_eq!(wide.partitions, 10);
        assert!(wide.partition_bytes > few.partition_bytes * 50);

        insert(&instance, (0..5_000).map(|pk| (pk, 1))).await;
        let many = estimate(whole).partitions;
        assert!((3_500..7_000).contains(&many), "{many} of 5,000");
        let half = estimate(Token(0)).partitions;
        assert!((1_700..3_500).contains(&half), "{half} of 2,500");
    });
}

#[test]
fn estimates_read_no_more_than_they_may() {
    run(async {
        let mut world = World::new(1);
        world.memtable_bytes = 64 << 20;
        let instance = world.boot(1).await.unwrap();
        // Wide partitions: 64 of them would be 60,000 entries.
        insert(
            &instance,
            (0..200).flat_map(|pk| (0..100).map(move |ck| (pk, ck))),
        )
        .await;
        let sample = |bytes_max| {
            let sample = instance.storage.sample(SPACE, bytes_max).unwrap();
            sample.estimate(Token::MIN, Token::MAX)
        };
        let (all, little) = (sample(u64::MAX), sample(1_000));
        assert!((140..300).contains(&all.partitions), "{all:?}");
        assert!((60..600).contains(&little.partitions), "{little:?}");
        // What was read of the first one.
        assert!(all.partition_bytes > 2 * little.partition_bytes, "{all:?}");
        assert!(
            (1_000..1_500).contains(&little.partition_bytes),
            "{little:?}"
        );
    });
}
