//! What a damaged block held comes back without an operator.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use backend_memory::EngineKind;
use cql_types::Consistency::{All, One, Quorum, Serial};
use cql_types::Space;
use messina::health::HealthMonitor;
use node_api::Mode;
use node_env::injection::Action;
use node_env::{InjectedBugs, Stopwatch};
use node_group0::NodeOperation;
use node_monitor::MonitorContext;
use node_monitor::metrics::{LocalStatus, node_status};
use node_snapshot::Names;
use tokio::time::sleep;

use super::super::super::Member;
use super::super::nodes::assert_refused;
use super::super::{Cluster, SECOND, TABLE, all_keys, begin_move, replication, until};
use crate::machine::run;

const PERIOD_S: u32 = 1_000_000;
const DECOMMISSION: NodeOperation = NodeOperation::Decommission { force: false };

pub(super) fn keys(first: Space, end: Space) -> Range<Vec<u8>> {
    first.0.to_be_bytes().to_vec()..end.0.to_be_bytes().to_vec()
}

fn empty_in_memory() -> Cluster {
    Cluster {
        engine: Some(EngineKind::Memory),
        ..Cluster::empty(InjectedBugs::NONE)
    }
}

pub(super) async fn lose(member: &Member, keys: Range<Vec<u8>>) {
    member.node.purge().await.unwrap();
    member.machine.disk.lose(Path::new("/node/engine"), keys);
}

pub(super) fn has_losses(member: &Member) -> bool {
    !member.node.shared.storage.engine().damage().lost.is_empty()
}

pub(super) async fn cas(member: &Member, statement: &str) -> bool {
    let parameters = cql_protocol::OutgoingParameters::new(Quorum);
    let mut client = member.node.connect(0).await.unwrap();
    client.query_with(statement, &parameters).await.is_ok()
}

#[test]
fn lost_rows_are_restored_and_later_tables_are_not_lost() {
    run(1, async {
        let cluster = Cluster::for_repair_on(EngineKind::Memory, TABLE).await;
        let node = cluster.node(2);
        for p in 0..20 {
            node.run(All, &format!("INSERT INTO k.t (p) VALUES ({p})"))
                .await;
        }
        let before = node.fragments().await;
        lose(node, keys(Space::FIRST_DYNAMIC, Space::DYNAMIC_END)).await;
        cluster.repair_automatically(PERIOD_S);
        until("the rows are restored", || !has_losses(node)).await;
        assert_eq!(node.fragments().await, before);
    });
}

/// What the health of a node says.
async fn problems(member: &Member) -> String {
    let context = Arc::<MonitorContext>::from(member.node.shared.clone());
    let monitor = HealthMonitor::new(Arc::clone(&context));
    let (local, health) = (
        LocalStatus::from(&member.node.local),
        (monitor.now(), monitor.data()),
    );
    let status = node_status(
        &context,
        &local,
        &health,
        0,
        Mode::Normal,
        SECOND,
        "/node".into(),
    );
    Box::pin(status).await.problems.join("\n")
}

#[test]
fn health_names_the_snapshot_that_has_a_loss_and_clearing_it_ends_the_loss() {
    run(1, async {
        let cluster = Cluster::for_repair_on(EngineKind::Memory, TABLE).await;
        let node = cluster.node(2);
        let mut config = node_config::Config::clone(&node.node.shared.config.load());
        config.options.auto_snapshot = true;
        node.node.shared.config.publish(config);
        cluster.fill(All).await;
        node.run(All, "TRUNCATE k.t").await;
        lose(node, keys(Space::FIRST_DYNAMIC, Space::DYNAMIC_END)).await;
        cluster.repair_automatically(PERIOD_S);
        sleep(100 * SECOND).await;

        let snapshots = &node.node.shared.snapshots;
        let tag = snapshots.tags_with_prefix("truncated-").pop().unwrap();
        let (said, remedy) = (problems(node).await, format!("clearsnapshot -t {tag}`"));
        assert!(said.contains(&remedy), "{said}");
        snapshots.clear(Some(tag), Names::default()).await.unwrap();
        until("the loss ends", || !has_losses(node)).await;
    });
}

#[test]
fn lost_paxos_state_is_unreadable_until_repair_has_settled_it() {
    for is_committed in [true, false] {
        run(1, async {
            let table =
                format!("{TABLE} WITH tombstone_gc = {{'propagation_delay_in_seconds': 0}}");
            let cluster = Cluster::for_repair_on(EngineKind::Memory, &table).await;
            let (other, node) = (cluster.node(1), cluster.node(2));
            for member in cluster.members.iter().filter(|_| !is_committed) {
                member.inject("rpc_receive_paxos_propose", Action::Fail);
            }
            let insert = "INSERT INTO k.t (p, v) VALUES (1, 7) IF NOT EXISTS";
            assert_eq!(cas(other, insert).await, is_committed);
            // Its value stays undecided.
            for member in cluster.members.iter().filter(|_| !is_committed) {
                member.inject("rpc_receive_paxos_prepare", Action::Fail);
            }
            lose(
                node,
                keys(Space::FIRST_DYNAMIC.companion(), Space::POSTINGS),
            )
            .await;
            cluster.repair_automatically(PERIOD_S);
            sleep(if is_committed { 100 } else { 300 } * SECOND).await;
            assert!(node.stored("t").await.is_err());
            cluster.members.iter().for_each(Member::end_injections);
            assert!(cas(node, "UPDATE k.t SET v = 8 WHERE p = 1 IF v = 7").await);
            sleep(300 * SECOND).await;
            assert!(!has_losses(node));
            other.inject("rpc_receive_paxos_prepare", Action::Fail);
            assert!(cas(node, "UPDATE k.t SET v = 9 WHERE p = 1 IF v = 8").await);
            assert_eq!(node.run(Serial, "SELECT v FROM k.t WHERE p = 1").await, [9]);
            assert_eq!(node.run(One, "SELECT v FROM k.t").await, [9]);
        });
    }
}

#[test]
fn a_decommission_has_lost_rows_restored_although_automatic_repair_is_off() {
    run(1, async {
        let mut cluster = Cluster::found_for_repair(empty_in_memory(), 4, TABLE).await;
        cluster.fill(All).await;
        let node = cluster.replicas(0).0[0];
        lose(node, keys(Space::FIRST_DYNAMIC, Space::DYNAMIC_END)).await;
        sleep(20 * SECOND).await;
        assert!(has_losses(node));
        node.complete(DECOMMISSION).await.unwrap();
        let number = node.number;
        cluster.kill(number).await;
        cluster.settle(3).await;
        for member in &cluster.members {
            assert_eq!(member.keys("k.t").await, all_keys());
        }
    });
}

#[test]
fn the_moves_of_an_only_replica_start_no_restore() {
    run(1, async {
        let cluster = Cluster::found(empty_in_memory(), 3, 1, TABLE).await;
        cluster.stop_balancer().await;
        cluster.fill(One).await;
        // A restore would bring this table back.
        let keyspace = format!("CREATE KEYSPACE r WITH {}", replication(3));
        for definition in [keyspace.as_str(), "CREATE TABLE r.t (p int PRIMARY KEY)"] {
            cluster.node(1).run(One, definition).await;
        }
        sleep(SECOND).await;
        let (old, others) = cluster.replicas(0);
        lose(old[0], keys(Space::FIRST_DYNAMIC, Space::DYNAMIC_END)).await;
        sleep(20 * SECOND).await;
        begin_move(0, old[0], others[0]).await;
        sleep(30 * SECOND).await;
        assert!(has_losses(old[0]));
        let counters = &old[0].node.shared.repairs.counters;
        assert_eq!(counters.restored_ranges.get(), 0);
    });
}

#[test]
fn a_decommission_names_lost_paxos_state_and_lets_repair_settle_it() {
    run(1, async {
        let table = format!("{TABLE} WITH tombstone_gc = {{'propagation_delay_in_seconds': 0}}");
        let mut cluster = Cluster::found_for_repair(empty_in_memory(), 4, &table).await;
        let node = cluster.replicas(1).0[0];
        assert!(cas(node, "INSERT INTO k.t (p, v) VALUES (1, 7) IF NOT EXISTS").await);
        // The rows and the Paxos state, as with a truncated file.
        lose(node, keys(Space::FIRST_DYNAMIC, Space::POSTINGS)).await;
        cluster.repair_automatically(PERIOD_S);

        let began = Stopwatch::start();
        assert_refused(
            node.complete(DECOMMISSION).await,
            "has lost Paxos state of k.t",
        );
        assert!(began.elapsed() < 60 * SECOND);
        assert!(has_losses(node));

        sleep(400 * SECOND).await;
        assert!(!has_losses(node));
        node.complete(DECOMMISSION).await.unwrap();
        let number = node.number;
        cluster.kill(number).await;
        cluster.settle(3).await;
        let other = &cluster.members[0];
        assert!(cas(other, "UPDATE k.t SET v = 8 WHERE p = 1 IF v = 7").await);
        assert_eq!(
            other.run(Serial, "SELECT v FROM k.t WHERE p = 1").await,
            [8]
        );
    });
}

#[test]
fn a_read_of_lost_rows_names_the_table() {
    run(1, async {
        let cluster = Cluster::found(empty_in_memory(), 1, 1, TABLE).await;
        let node = cluster.node(1);
        cluster.fill(One).await;
        lose(node, keys(Space::FIRST_DYNAMIC, Space::DYNAMIC_END)).await;
        let read = node.request(One, "SELECT p FROM k.t").await;
        assert_refused(
            read.map_err(|error| error.to_string()),
            "stored data is lost: table k.t: ",
        );
    });
}
