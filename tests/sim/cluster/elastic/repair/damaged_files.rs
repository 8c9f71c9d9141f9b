//! A changed bit anywhere in the files of `sstable` gives no wrong response, and repair undoes it.

use std::path::Path;
use std::sync::atomic::AtomicBool;

use backend_memory::EngineKind;
use cql_types::Consistency::{All, One};
use node_env::Deadline;
use tokio::time::sleep;

use super::super::{Cluster, SECOND, TABLE};
use crate::machine::run;

const PERIOD_S: u32 = 1_000_000;

#[test]
fn repair_restores_what_a_damaged_file_held() {
    let mut restored = 0;
    for seed in 0..64 {
        // Which seeds hit the table's rows changes with the layout of the files.
        if seed >= test_seeds::by_length(1, 4) && restored > 0 {
            break;
        }
        run(seed, async {
            // A block can span the space of Paxos state, which is restored after this delay.
            let table =
                format!("{TABLE} WITH tombstone_gc = {{'propagation_delay_in_seconds': 0}}");
            let cluster = Cluster::for_repair_on(EngineKind::Sstable, &table).await;
            let member = cluster.node(2);
            let (storage, store) = (
                &member.node.shared.storage,
                member.node.shards[0].replica.store(),
            );
            for p in 0..300 {
                let insert = format!("INSERT INTO k.t (p, v) VALUES ({}, {p})", p % 200);
                member.run(All, &insert).await;
                if p % 100 == 0 {
                    store.flush().await.unwrap();
                }
            }
            member.node.purge().await.unwrap();
            let before = member.fragments().await;
            let engine = storage.engine();
            assert!(member.machine.disk.damage(Path::new("/node/engine"), seed));
            let report = engine.verify(&AtomicBool::new(false)).unwrap();
            assert!(!report.damage.is_empty(), "seed {seed}: {report:?}");
            // The compaction that finds the damage may fail.
            for _ in 0..3 {
                drop(storage.compact().await);
            }
            let lost = engine.damage().lost;
            restored += usize::from(!lost.is_empty());
            cluster.repair_automatically(PERIOD_S);
            let deadline = Deadline::after(900 * SECOND);
            while let [lost, ..] = &engine.damage().lost[..] {
                assert!(!deadline.has_passed(), "seed {seed}: {lost:?} stays lost");
                sleep(SECOND).await;
            }
            assert_eq!(member.fragments().await, before, "seed {seed}");
            assert_eq!(member.run(One, "SELECT v FROM k.t").await.len(), 200);
        });
    }
    assert!(restored > 0, "no seed lost rows");
}
