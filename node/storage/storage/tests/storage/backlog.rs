//! Compactions that do not keep up: writers slow down long before flushes have to wait.

use std::time::Duration;

use backend_memory::{Fault, Operation};
use node_env::simulation::run;

use crate::model::{Batch, Col, Write};
use crate::world::{Instance, World, write_batch};

const COMPACTION_WAIT: Duration = Duration::from_secs(3_600);

/// Writes a row and flushes it. Says how long the write was held up.
async fn write_and_flush(instance: &Instance, ck: i32) -> Duration {
    let cells = vec![(Col::V, Some("x".to_owned()))];
    let batch = Batch {
        time: i64::from(ck),
        writes: vec![(1, Write::Insert { ck, cells })],
    };
    let batch = write_batch(&instance.table, &batch, 0);
    let store = &instance.shards[0];
    let before = tokio::time::Instant::now();
    store.admit(batch.encoded_len()).await.unwrap();
    let held_up = before.elapsed();
    store.apply(batch).unwrap();
    store.flush().await.unwrap();
    held_up
}

#[test]
fn writes_are_delayed_more_and_more_while_runs_pile_up() {
    run(async {
        let mut world = World::with_compactions_in(1, COMPACTION_WAIT..COMPACTION_WAIT * 2);
        let instance = world.boot(1).await.unwrap();
        let engine = instance.storage.engine();
        let limit = engine.stats().runs_limit.unwrap();
        let mut held_up = Vec::new();
        // The last one would find the limit reached, and its flush would compact by itself.
        for ck in 1.. {
            if engine.stats().runs + 1 >= limit {
                break;
            }
            held_up.push(write_and_flush(&instance, ck).await);
        }
        assert_eq!(engine.stats().compactions, 0, "nothing was compacted");
        assert!(held_up.is_sorted(), "{held_up:?}");
        assert_eq!(held_up[held_up.len() / 3], Duration::ZERO);
        assert!(held_up[held_up.len() * 2 / 3] > Duration::from_millis(1));
        assert!(held_up[held_up.len() - 1] > Duration::from_millis(30));

        tokio::time::sleep(COMPACTION_WAIT * 3).await;
        assert!(engine.stats().compactions > 0, "it is compacted by now");
        let after = write_and_flush(&instance, 1_000).await;
        assert_eq!(after, Duration::ZERO);
    });
}

#[test]
fn compactions_that_fail_are_tried_less_and_less_whatever_is_flushed() {
    run(async {
        let mut world = World::new(2);
        let instance = world.boot(1).await.unwrap();
        let failures = || instance.storage.counters().compaction_failures.get();
        for step in 0..1_000 {
            world.disk.inject(Operation::Compact, step, Fault::NoSpace);
        }
        // Fewer than the engine takes without any compaction.
        for ck in 0..60 {
            write_and_flush(&instance, ck).await;
            tokio::time::sleep(Duration::from_secs(5)).await;
        }
        // After 5, 10, 20 and 40 seconds, and then every 80.
        assert!((5..=8).contains(&failures()), "{} failures", failures());
        assert_eq!(instance.storage.engine().stats().compactions, 0);
    });
}
