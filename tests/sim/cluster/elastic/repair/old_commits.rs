//! An old Paxos commit reaches the replicas that lack it with its effect, and undoes no later delete.

use cql_protocol::OutgoingParameters;
use cql_types::Consistency::{One, Serial};
use node_env::InjectedBugs;
use node_env::injection::Action;
use rstest::rstest;
use tokio::time::sleep;

use super::super::injected_bugs::assert_needed;
use super::super::{Cluster, SECOND};
use crate::machine::run;

const OUTAGE_MICROS: i64 = 4 * 3_600_000_000;

const TRANSACTION: &str = "BEGIN BATCH INSERT INTO k.t (p, c, v, s) VALUES (0, 1, 10, 7) IF NOT EXISTS; \
                           INSERT INTO k.t (p, c, v) VALUES (0, 2, 20); APPLY BATCH";

/// Node 2 accepts a transaction and dies before its commit, which only node 1 gets; then node 1 runs `later` alone. Gives
/// what the other two agree on when they have returned after hours.
async fn after_outage(
    bugs: InjectedBugs,
    mode: &str,
    transaction: &str,
    later: &[&str],
) -> Vec<i32> {
    let table = format!(
        "CREATE TABLE k.t (p int, c int, v int, s int STATIC, PRIMARY KEY (p, c)) \
         WITH gc_grace_seconds = 3600 AND tombstone_gc = {{{mode}}}"
    );
    let mut cluster = Cluster::for_repair(bugs, 3, &table).await;
    let (_, third) = cluster.lose(3).await;
    cluster.node(2).inject("rpc_receive_write", Action::Fail);
    let mut client = cluster.node(1).node.connect(0).await.unwrap();
    let response = client
        .query_with(transaction, &OutgoingParameters::new(One))
        .await;
    assert_eq!(response.unwrap().cells()[0][0], Some(vec![1]));
    let (_, second) = cluster.lose(2).await;
    let first = cluster.node(1);
    for statement in later {
        first.run(One, statement).await;
    }
    first.machine.sim.clock.jump_wall_micros(OUTAGE_MICROS);
    first.node.shared.env.clock.trust_wall();
    first.node.purge().await.unwrap();
    for (number, machine) in [(2, second), (3, third)] {
        machine.sim.clock.jump_wall_micros(OUTAGE_MICROS);
        cluster.start(number, machine).await;
    }
    cluster.node(2).end_injections();
    // Until node 2 has found its undecided value.
    sleep(30 * SECOND).await;
    assert!(!cluster.node(2).stored("t").await.unwrap().0.is_undecided());
    cluster.lose(1).await;
    cluster
        .node(2)
        .run(Serial, "SELECT s, v FROM k.t WHERE p = 0")
        .await
}

#[test]
fn an_old_commit_is_sent_again_with_its_update() {
    assert_needed(node_coordinator::bugs::CommitWithoutUpdate, async |bugs| {
        after_outage(bugs, "", TRANSACTION, &[]).await == [7, 7, 10, 20]
    });
}

#[rstest]
fn an_old_commit_undoes_no_delete(
    #[values("repair", "timeout", "immediate", "disabled")] mode: &str,
) {
    let (mode, delete) = (
        format!("'mode': '{mode}'"),
        "DELETE FROM k.t WHERE p = 0 AND c = 1",
    );
    let left = run(
        1,
        after_outage(InjectedBugs::NONE, &mode, TRANSACTION, &[delete]),
    );
    assert_eq!(left, [7, 20]);
}

#[test]
fn an_old_commit_keeps_its_static_cells() {
    let transaction = "UPDATE k.t SET s = 7 WHERE p = 0 IF s = null";
    let outage = after_outage(InjectedBugs::NONE, "'mode': 'timeout'", transaction, &[]);
    assert_eq!(run(1, outage), [7]);
}
