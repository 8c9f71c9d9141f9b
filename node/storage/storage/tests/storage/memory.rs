//! Merges hold a row in memory, and not what they write.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use backend_memory::Operation;
use node_env::simulation::run;

use crate::model::{Batch, Col, Write};
use crate::world::{Instance, World, write_batch};

const ROWS: i32 = 2_000;

async fn update_all(instance: &Instance, time: i64, col: Col, text: &str) {
    let store = &instance.shards[0];
    for ck in 0..ROWS {
        let cells = vec![(col, Some(text.to_owned()))];
        let batch = Batch {
            time,
            writes: vec![(1, Write::Update { ck, cells })],
        };
        let batch = write_batch(&instance.table, &batch, 0);
        store.admit(batch.encoded_len()).await.unwrap();
        store.apply(batch).unwrap();
    }
    store.flush().await.unwrap();
}

#[test]
fn what_a_flush_has_merged_goes_to_the_engine_before_it_reads_on() {
    run(async {
        let mut world = World::new(1);
        world.memtable_bytes = 64 << 20;
        let instance = world.boot(1).await.unwrap();
        update_all(&instance, 1, Col::V, &"v".repeat(1_000)).await;

        let waiting = Arc::new(AtomicU64::new(0));
        let most = Arc::new(AtomicU64::new(0));
        let (now, highest) = (Arc::clone(&waiting), Arc::clone(&most));
        world.disk.observe(move |operation| match operation {
            Operation::Read => {
                let rows = now.fetch_add(1, Ordering::Relaxed) + 1;
                highest.fetch_max(rows, Ordering::Relaxed);
            }
            Operation::Put => now.store(0, Ordering::Relaxed),
            _ => {}
        });
        update_all(&instance, 2, Col::W, "w").await;
        assert_eq!(
            instance.storage.counters().rows_with_older.get(),
            ROWS as u64
        );
        let most = most.load(Ordering::Relaxed);
        assert!(
            most <= 2,
            "{most} older rows were read before one was written"
        );
    });
}
