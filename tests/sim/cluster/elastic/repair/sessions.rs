//! Where the sessions of a repair run, and which way their rows take.

use backend_memory::EngineKind;
use cql_types::Consistency::One;
use node_env::InjectedBugs;
use tokio::time::sleep;

use super::super::injected_bugs::assert_needed;
use super::super::{Cluster, HOLD, SECOND, until};
use super::{TEXTS, whole};
use crate::machine::run;

#[test]
fn large_tablets_are_repaired_side_by_side_on_all_shards() {
    run(1, async {
        let mut cluster = Cluster {
            engine: Some(EngineKind::Memory),
            ..Cluster::empty(InjectedBugs::NONE)
        };
        // Nodes with odd numbers have two shards, which take the sessions in turn.
        for number in [1, 3, 5] {
            cluster.join(number).await;
        }
        let cluster = Cluster::found_for_repair(cluster, 0, TEXTS).await;
        cluster.write_texts(0..1_000).await;
        cluster.purge_all().await;
        let inserts =
            Vec::from_iter((1_000..1_020).map(|p| format!("INSERT INTO k.t (p) VALUES ({p})")));
        let inserts = Vec::from_iter(inserts.iter().map(String::as_str));
        cluster.node(3).run_alone(&inserts).await;

        let node = cluster.node(1);
        let injections = &node.node.shared.env.injections;
        node.inject("repair_before_close", HOLD);
        let (written, ()) = tokio::join!(node.repair_all(), async {
            let held = || injections.state("repair_before_close").unwrap().hits;
            until("two sessions are open", || held() >= 2).await;
            node.end_injections();
        });
        assert_eq!(written, 40);
        assert_eq!(cluster.node(5).keys("k.t").await.len(), 1_020);
        assert!(node.repair_times().iter().all(Option::is_some));
    });
}

#[test]
fn a_row_crosses_between_data_centers_once() {
    const ROWS: u64 = 20;
    const ROW_BYTES: u64 = 6_000;
    run(1, async {
        let mut cluster = Cluster::empty(InjectedBugs::NONE);
        cluster.join(1).await;
        for number in 2..=4 {
            let mut machine = cluster.machine(number);
            machine.options.identity.data_center = "far".to_owned();
            cluster.start(number, machine).await;
        }
        let keyspace = "CREATE KEYSPACE k WITH replication = {'class': 'NetworkTopologyStrategy', \
                        'datacenter1': 1, 'far': 3} AND tablets = {'initial': 2}";
        for definition in [keyspace, TEXTS] {
            cluster.node(1).run(One, definition).await;
        }
        sleep(SECOND).await;
        cluster.stop_balancer().await;
        cluster.set_hint_window(0);

        let node = cluster.node(1);
        let crossed = || node.node.shared.repairs.counters.inter_dc_bytes.get();
        let text = "x".repeat(usize::try_from(ROW_BYTES).unwrap());
        // From the coordinator to three replicas; from one of those to the coordinator and the other two.
        for (holder, first) in [(1, 0), (4, ROWS)] {
            for p in first..first + ROWS {
                let insert = format!("INSERT INTO k.t (p, v) VALUES ({p}, '{text}')");
                cluster.node(holder).run_alone(&[&insert]).await;
            }
            let before = crossed();
            assert_eq!(node.repair_all().await, 3 * ROWS);
            let bytes = crossed() - before;
            let once = ROWS * ROW_BYTES;
            assert!((once..once * 7 / 4).contains(&bytes), "{bytes} for {once}");
        }
        assert_eq!(node.repair_all().await, 0);
    });
}

/// A batch that the flush has missed would be given up, since the repair time claims to cover it.
#[test]
fn no_shard_flushes_the_batchlog_beside_its_replay() {
    assert_needed(
        node_coordinator::bugs::FlushBesideBatchlogReplay,
        async |bugs| {
            let mut cluster = Cluster::empty(bugs);
            for number in [1, 3, 5] {
                cluster.join(number).await;
            }
            let table = format!("{TEXTS} WITH tombstone_gc = {{'mode': 'repair'}}");
            let cluster = Cluster::found_for_repair(cluster, 0, &table).await;
            let node = cluster.node(1);
            node.inject("skip_batch_replay", HOLD);
            node.hit("skip_batch_replay").await;
            // One repair for each of the two shards.
            for _ in 0..2 {
                drop(node.try_repair(whole()).await);
            }
            let has_waited = node.repair_times().iter().all(Option::is_none);
            node.end_injections();
            node.repair_all().await;
            has_waited && node.repair_times().iter().all(Option::is_some)
        },
    );
}
