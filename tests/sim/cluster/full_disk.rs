//! Nodes whose disk is full: group 0 without a reserve, and the snapshots and flushes that a reserve allows.

use std::time::Duration;

use backend_memory::EngineKind;
use cql_types::Consistency::{All, One};
use node_env::files::Crash;
use node_storage::Reserve;
use tokio::time::{sleep, timeout};

use super::cluster;
use crate::machine::{Machine, Node, run};

const TABLE: &str = "CREATE TABLE k.t (p int PRIMARY KEY)";
const SECOND: Duration = Duration::from_secs(1);

#[test]
fn a_follower_without_space_for_its_raft_log_serves_reads_and_catches_up() {
    run(1, async {
        let (_network, members) = cluster(1, &[TABLE]).await;
        members[0].insert(All, "k.t", 1).await.unwrap();
        let (full, files) = (&members[2], &members[2].machine.sim.files);
        files.set_quota(Some(files.used()));
        let comment = "x".repeat(16 << 10);
        for number in 0..40 {
            let alter = format!("ALTER TABLE k.t WITH comment = '{number}{comment}'");
            members[0].request(One, &alter).await.unwrap();
        }
        sleep(150 * SECOND).await;
        let shared = &full.node.shared;
        assert_eq!(shared.env.fail_stop.reason(), None);
        assert!(shared.group0.writing_since().load().is_some());
        assert_eq!(full.request(One, "SELECT p FROM k.t").await.unwrap(), [1]);
        files.set_quota(None);
        sleep(20 * SECOND).await;
        full.request(One, "DROP TABLE k.t").await.unwrap();
    });
}

/// With one row, and a reserve that has grown to its size.
async fn single(reserve: Reserve) -> (Machine, Node) {
    single_on(Machine::new(1), reserve).await
}

async fn single_on(mut machine: Machine, reserve: Reserve) -> (Machine, Node) {
    machine.options.config.options.auto_snapshot = true;
    machine.options.storage.reserve = reserve;
    machine.options.storage.local_segment_bytes = 1 << 20;
    let node = machine.boot(1).await.unwrap();
    let mut client = node.connect(0).await.unwrap();
    for statement in [
        "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}",
        TABLE,
        "INSERT INTO k.t (p) VALUES (1)",
    ] {
        client.query(statement).await.unwrap();
    }
    sleep(10 * SECOND).await;
    (machine, node)
}

async fn assert_snapshot_survives(mut machine: Machine, node: Node) {
    machine.crash(Some(node), Crash::Power { seed: 1 }, 1).await;
    machine.sim.files.set_quota(None);
    let node = machine.boot(1).await.unwrap();
    assert_eq!(node.shared.snapshots.count(), 1);
}

#[rstest::rstest]
fn a_statement_waits_for_its_snapshot(
    #[values("DROP TABLE k.t", "TRUNCATE k.t")] statement: &str,
    #[values(false, true)] is_cleared: bool,
) {
    run(1, async {
        let (machine, node) = single(Reserve::Off).await;
        let files = machine.sim.files.clone();
        files.set_quota(Some(files.used()));
        let mut client = node.connect(0).await.unwrap();
        let mut running = Box::pin(client.query(statement));
        timeout(5 * SECOND, &mut running).await.unwrap_err();
        let mut reader = node.connect(0).await.unwrap();
        let rows = reader.query("SELECT p FROM k.t").await.unwrap();
        assert_eq!(rows.cells().len(), 1);
        if is_cleared {
            let cleared = node.shared.snapshots.clear(None, Default::default());
            assert_eq!(cleared.await.unwrap().len(), 1);
            running.await.unwrap();
        } else {
            files.set_quota(None);
            running.await.unwrap();
            assert_snapshot_survives(machine, node).await;
        }
    });
}

#[test]
fn the_floor_of_the_reserve_outlasts_a_program_that_takes_all_that_is_released() {
    run(1, async {
        let (machine, node) = single(Reserve::Fixed(4 << 20)).await;
        let (files, disk) = (machine.sim.files.clone(), node.shared.storage.disk());
        for _ in 0..20 {
            files.set_quota(Some(files.used()));
            disk.make_room(1 << 20);
        }
        files.set_quota(Some(files.used()));
        let mut client = node.connect(0).await.unwrap();
        client.query("DROP TABLE k.t").await.unwrap();
        assert_snapshot_survives(machine, node).await;
    });
}

#[rstest::rstest]
fn the_reserve_gives_the_engine_room_for_a_flush(
    #[values(EngineKind::Memory, EngineKind::Sstable)] engine: EngineKind,
    #[values(Reserve::Off, Reserve::Fixed(4 << 20))] reserve: Reserve,
) {
    run(1, async {
        let mut machine = Machine::new(1);
        machine.engine = engine;
        let (machine, node) = single_on(machine, reserve).await;
        let mut client = node.connect(0).await.unwrap();
        let insert = client.query("INSERT INTO k.t (p) VALUES (2)");
        insert.await.unwrap();
        machine.disk.set_capacity(Some(machine.disk.used_bytes()));
        let flushed = timeout(5 * SECOND, node.shards[0].replica.store().flush()).await;
        assert_eq!(matches!(flushed, Ok(Ok(()))), reserve != Reserve::Off);
    });
}
