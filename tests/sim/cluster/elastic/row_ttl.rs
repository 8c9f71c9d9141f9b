//! Rows expire by their TTL column, and no other row does.

mod model;

use cql_types::Consistency::{All, LocalQuorum, One, Quorum};
use node_config::{Config, TtlPeriod};
use node_env::injection::Action;
use node_env::{Clock as _, Deadline, InjectedBugs};
use node_storage::Reserve;
use rstest::rstest;
use tokio::time::sleep;

use super::super::{Member, isolate};
use super::injected_bugs::assert_needed;
use super::restore_records::mark_restoring;
use super::{Cluster, HOLD, KEYS, SECOND, TIMEOUT, all_keys, until};
use crate::machine::run;

const EVENTUAL: &str = "CREATE TABLE k.t (p int PRIMARY KEY, v int, e bigint TTL)";
const STRONG: &str =
    "CREATE TABLE k.t (p int PRIMARY KEY, v int, e bigint TTL) WITH transactional_mode = 'full'";
const SELECT: &str = "SELECT p FROM k.t";
const BEFORE_DELETE: &str = "row_ttl_before_delete";
const HOUR: i64 = 3_600;

fn set_expiry(member: &Member, is_enabled: bool) {
    let mut config = Config::clone(&member.node.shared.config.load());
    config.options.row_ttl_period_in_seconds = TtlPeriod(1);
    config.options.row_ttl_enabled = is_enabled;
    member.node.shared.config.publish(config);
}

fn in_seconds(member: &Member, seconds: i64) -> i64 {
    member.machine.sim.clock.wall_micros() / 1_000_000 + seconds
}

async fn insert_expiring(member: &Member, key: i32, seconds: i64) {
    let time = in_seconds(member, seconds);
    member
        .run(
            All,
            &format!("INSERT INTO k.t (p, v, e) VALUES ({key}, 7, {time})"),
        )
        .await;
}

fn renewal(member: &Member, key: i32) -> String {
    format!(
        "UPDATE k.t SET e = {} WHERE p = {key}",
        in_seconds(member, HOUR)
    )
}

async fn await_cells(member: &Member, select: &str, wanted: &[i32]) {
    let deadline = Deadline::after(TIMEOUT);
    while member.request(Quorum, select).await.ok().as_deref() != Some(wanted) {
        let (found, tasks) = (
            member.request(Quorum, select).await,
            member.node.shared.row_expiry.list(),
        );
        assert!(
            !deadline.has_passed(),
            "{select}: {found:?}; {:?}",
            tasks.last()
        );
        sleep(SECOND).await;
    }
}

/// Each node has all rows. After the first scan, which finds none, the next is a day away.
async fn replicated(bugs: InjectedBugs, nodes: u8, table: &str) -> Cluster {
    let cluster = Cluster::with_bugs(bugs, nodes, nodes.into(), table).await;
    cluster.stop_balancer().await;
    sleep(3 * SECOND).await;
    cluster
}

async fn scan(cluster: &Cluster) {
    cluster.members.iter().for_each(|one| set_expiry(one, true));
    sleep(4 * SECOND).await;
}

/// Returns the node that is about to delete an expired row.
async fn hold_deletion(cluster: &Cluster) -> &Member {
    cluster
        .members
        .iter()
        .for_each(|one| one.inject(BEFORE_DELETE, HOLD));
    scan(cluster).await;
    let hits = |one: &Member| {
        one.node
            .shared
            .env
            .injections
            .state(BEFORE_DELETE)
            .unwrap()
            .hits
    };
    let holders = Vec::from_iter(cluster.members.iter().filter(|one| hits(one) > 0));
    assert_eq!(holders.len(), 1);
    holders[0]
}

async fn release(holder: &Member) {
    holder.end_injections();
    sleep(3 * SECOND).await;
}

#[rstest]
#[case::plain(3, EVENTUAL, "", &[1])]
#[case::paxos(3, EVENTUAL, "IF EXISTS", &[1, 7])]
#[case::only_replica(1, EVENTUAL, "IF EXISTS", &[1, 7])]
#[case::strong(3, STRONG, "", &[1, 7])]
fn a_renewal_just_before_the_deletion_survives(
    #[case] nodes: u8,
    #[case] table: &str,
    #[case] condition: &str,
    #[case] cells: &[i32],
) {
    assert_needed(node_expiry::bugs::ExpireAtCurrentTime, async |bugs| {
        let cluster = replicated(bugs, nodes, table).await;
        let node = cluster.node(1);
        insert_expiring(node, 1, -5).await;
        let holder = hold_deletion(&cluster).await;
        node.warnings(&format!("{} {condition}", renewal(node, 1)))
            .await;
        sleep(SECOND).await;
        release(holder).await;
        node.run(Quorum, "SELECT p, v FROM k.t").await == cells
    });
}

#[test]
fn a_renewal_on_one_replica_keeps_its_whole_row() {
    assert_needed(node_expiry::bugs::ExpireByOneReplica, async |bugs| {
        let cluster = replicated(bugs, 3, EVENTUAL).await;
        cluster.stop_hints();
        for (key, number) in (0..KEYS).zip((1..=3).cycle()) {
            let node = cluster.node(number);
            insert_expiring(node, key, -5).await;
            node.inject("rpc_send_write", Action::Fail);
            node.run(One, &renewal(node, key)).await;
            node.node
                .shared
                .env
                .injections
                .disable("rpc_send_write")
                .unwrap();
        }
        scan(&cluster).await;
        let whole = "SELECT p FROM k.t WHERE v = 7 ALLOW FILTERING";
        cluster.node(1).run(All, whole).await == all_keys()
    });
}

#[test]
fn rows_wait_for_a_data_center_that_may_renew_them() {
    run(1, async {
        let mut cluster = replicated(InjectedBugs::NONE, 2, "DROP KEYSPACE k").await;
        let mut machine = cluster.machine(3);
        machine.options.identity.data_center = "far".to_owned();
        cluster.start(3, machine).await;
        let (near, far) = (cluster.node(1), cluster.node(3));
        let keyspace = "CREATE KEYSPACE k WITH tablets = {'enabled': false} \
            AND replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': 2, 'far': 1}";
        for statement in [keyspace, EVENTUAL] {
            sleep(SECOND).await;
            near.run(One, statement).await;
        }
        for key in 1..=2 {
            insert_expiring(near, key, 5).await;
        }
        isolate(&cluster.network, 3);
        far.run(LocalQuorum, &renewal(far, 1)).await;
        sleep(8 * SECOND).await;
        scan(&cluster).await;
        assert_eq!(near.run(Quorum, SELECT).await, [1, 2]);
        cluster.network.heal();
        await_cells(near, "SELECT p, v FROM k.t", &[1, 7]).await;
    });
}

#[rstest]
fn a_start_with_a_clock_that_is_ahead_deletes_nothing(#[values(1, 3)] nodes: u8) {
    assert_needed(node_expiry::bugs::ExpireByUnprovenClock, async |bugs| {
        let mut cluster = replicated(bugs, nodes, EVENTUAL).await;
        insert_expiring(cluster.node(1), 1, -5).await;
        let number = hold_deletion(&cluster).await.number;
        insert_expiring(cluster.node(1), 1, HOUR).await;
        let machine = cluster.kill(number).await;
        machine.sim.clock.jump_wall_micros(2 * HOUR * 1_000_000);
        cluster.start(number, machine).await;
        sleep(3 * SECOND).await;
        scan(&cluster).await;
        cluster.members[0].run(Quorum, SELECT).await == [1]
    });
}

#[test]
fn a_change_of_the_table_stops_a_deletion() {
    run(1, async {
        let cluster = replicated(InjectedBugs::NONE, 1, EVENTUAL).await;
        let node = cluster.node(1);
        for (is_restore, resume) in [(false, "TTL e"), (true, "WITH comment = ''")] {
            set_expiry(node, false);
            insert_expiring(node, 1, -5).await;
            sleep(3 * SECOND).await;
            hold_deletion(&cluster).await;
            if is_restore {
                mark_restoring(node, node_snapshot::Id(1)).await;
            } else {
                node.run(One, "ALTER TABLE k.t TTL NULL").await;
            }
            release(node).await;
            assert_eq!(node.run(One, SELECT).await, [1], "{resume}");
            node.run(One, &format!("ALTER TABLE k.t {resume}")).await;
            await_cells(node, SELECT, &[]).await;
        }
    });
}

#[test]
fn a_node_that_has_missed_the_removal_of_the_ttl_deletes_nothing() {
    run(1, async {
        let cluster = replicated(InjectedBugs::NONE, 3, EVENTUAL).await;
        insert_expiring(cluster.node(1), 1, -5).await;
        let holder = hold_deletion(&cluster).await;
        isolate(&cluster.network, holder.number);
        sleep(8 * SECOND).await;
        let other = cluster.node(1 + holder.number % 3);
        other.run(One, "ALTER TABLE k.t TTL NULL").await;
        holder.inject("rpc_receive_group0", Action::Fail);
        cluster.network.heal();
        until("it hears the others", || {
            holder.node.shared.liveness.down.load().is_empty()
        })
        .await;
        assert!(
            holder
                .state()
                .schema
                .table("k", "t")
                .unwrap()
                .ttl_column()
                .is_some()
        );
        holder
            .node
            .shared
            .env
            .injections
            .disable(BEFORE_DELETE)
            .unwrap();
        sleep(3 * SECOND).await;
        release(holder).await;
        assert_eq!(other.run(All, SELECT).await, [1]);
    });
}

#[rstest]
fn views_and_the_cdc_log_follow_while_a_replica_is_dead(#[values("off", "full")] mode: &str) {
    run(1, async {
        let table = format!(
            "CREATE TABLE k.t (p int, c int, v int NOT NULL, e timestamp TTL, PRIMARY KEY (p, c)) \
             WITH transactional_mode = '{mode}' AND cdc = {{'enabled': true, 'preimage': true}}"
        );
        let mut cluster = replicated(InjectedBugs::NONE, 3, &table).await;
        let node = cluster.node(1);
        let view = "CREATE MATERIALIZED VIEW k.m AS SELECT p, c, v FROM k.t \
            WHERE p IS NOT NULL AND c IS NOT NULL AND v IS NOT NULL PRIMARY KEY (v, p, c)";
        node.run(One, view).await;
        let (past, future) = (in_seconds(node, -5) * 1_000, in_seconds(node, HOUR) * 1_000);
        for (p, c, time, condition) in [
            (1, 1, past, ""),
            (1, 2, future, ""),
            (2, 3, past, "IF NOT EXISTS"),
            (2, 4, 0, ""),
        ] {
            node.warnings(&format!(
                "INSERT INTO k.t (p, c, v, e) VALUES ({p}, {c}, {c}, {time}) {condition}"
            ))
            .await;
        }
        let (written, number) = (in_seconds(node, 1) * 1_000, cluster.leader().await % 3 + 1);
        cluster.lose(number).await;
        scan(&cluster).await;
        let node = &cluster.members[0];
        await_cells(node, "SELECT c FROM k.t", &[2, 4]).await;
        await_cells(node, "SELECT c FROM k.m", &[2, 4]).await;
        for (operation, column) in [(0, "v"), (3, "c")] {
            let logged = format!(
                "SELECT {column} FROM k.t_scylla_cdc_log WHERE \"cdc$operation\" = {operation} \
                 AND \"cdc$time\" > maxTimeuuid({written}) ALLOW FILTERING"
            );
            assert_eq!(node.run(Quorum, &logged).await, [1, 3]);
        }
    });
}

#[test]
fn a_feed_shows_the_write_time_of_an_expiry_and_static_cells_stay() {
    run(1, async {
        let table = "CREATE TABLE k.t (p int, c int, s int STATIC, e int TTL, PRIMARY KEY (p, c)) WITH cdc = true";
        let cluster = replicated(InjectedBugs::NONE, 1, table).await;
        let (node, time) = (cluster.node(1), in_seconds(cluster.node(1), -5));
        for statement in [
            &format!("UPDATE k.t USING TIMESTAMP 1000 SET e = {time} WHERE p = 1 AND c = 1"),
            "INSERT INTO k.t (p, c) VALUES (1, 1) USING TIMESTAMP 2000",
            "INSERT INTO k.t (p, s) VALUES (1, 9) USING TIMESTAMP 0",
        ] {
            node.run(One, statement).await;
        }
        scan(&cluster).await;
        assert_eq!(node.run(One, "SELECT c, s FROM k.t").await, [9]);
        let times = "SELECT CAST(toUnixTimestamp(\"cdc$time\") AS int) FROM CHANGES(k.t)";
        await_cells(node, times, &[0, 1, 2, 2]).await;
    });
}

#[rstest]
fn rows_expire_on_a_full_disk(#[values(EVENTUAL, STRONG)] table: &str) {
    run(1, async {
        let mut cluster = replicated(InjectedBugs::NONE, 1, table).await;
        let mut machine = cluster.kill(1).await;
        machine.options.storage.reserve = Reserve::Fixed(4 << 20);
        cluster.start(1, machine).await;
        let (node, files) = (cluster.node(1), &cluster.node(1).machine.sim.files);
        set_expiry(node, false);
        insert_expiring(node, 1, -5).await;
        sleep(5 * SECOND).await;
        files.set_quota(Some(files.used()));
        until("the disk is full", || {
            node.node.shared.storage.disk().is_full()
        })
        .await;
        scan(&cluster).await;
        assert_eq!(node.run(Quorum, SELECT).await, [0; 0]);
    });
}

#[test]
fn a_scan_resumes_after_a_restart() {
    run(1, async {
        let table = "CREATE TABLE k.t (p int PRIMARY KEY, v int, e bigint)";
        let mut cluster = replicated(InjectedBugs::NONE, 1, table).await;
        let node = cluster.node(1);
        for key in 0..KEYS {
            insert_expiring(node, key, if key == 0 { -5 } else { HOUR }).await;
        }
        node.inject(BEFORE_DELETE, HOLD);
        node.run(One, "ALTER TABLE k.t TTL e").await;
        sleep(12 * SECOND).await;
        let machine = cluster.kill(1).await;
        cluster.start(1, machine).await;
        let node = cluster.node(1);
        await_cells(node, SELECT, &all_keys()[1..]).await;
        let scanned = node.node.shared.row_expiry.counters.scanned_rows.get();
        assert!(scanned < KEYS.unsigned_abs().into(), "{scanned} rows");
    });
}

#[test]
fn a_row_that_cannot_be_deleted_is_reported_and_left_to_the_next_scan() {
    run(1, async {
        let cluster = replicated(InjectedBugs::NONE, 1, EVENTUAL).await;
        let (node, expiry) = (cluster.node(1), &cluster.node(1).node.shared.row_expiry);
        insert_expiring(node, 1, -5).await;
        node.inject(BEFORE_DELETE, Action::Fail);
        scan(&cluster).await;
        let has_failed =
            |task: &node_api::Task| matches!(task.state, node_api::TaskState::Failed(_));
        until("a scan fails", || expiry.list().iter().any(has_failed)).await;
        assert_eq!(expiry.counters.failed_rows.get(), 1);
        node.end_injections();
        await_cells(node, SELECT, &[]).await;
    });
}
