//! Recoveries whose survivors lag: in group 0, or in the logs of their tablets.

use std::collections::BTreeSet;

use cql_protocol::OutgoingParameters;
use cql_types::Consistency::{All, One, Quorum};
use cql_types::HostId;
use messina_sim::tablets;
use node_env::injection::Action;
use node_env::{Deadline, InjectedBugs};
use node_group0::NodeOperation;
use node_topology::TabletRecovery;
use system_tables::types::TabletStage;
use tokio::time::sleep;

use super::super::Member;
use super::injected_bugs::assert_needed;
use super::strong_loss::{flush_shards, restart_without_logs};
use super::{
    Cluster, HOLD, KEYS, SECOND, TABLE, TIMEOUT, all_keys, begin_move, end_move, replication, until,
};
use crate::machine::run;

const GROUP0: &str = "rpc_receive_group0";
const TABLET_RAFT: &str = "rpc_receive_tablet_raft";
const SPLIT: &str = "ALTER TABLE k.t WITH tablets = {'min_tablet_count': 16}";

/// So many nodes, each with a replica of all tablets.
async fn cluster(bugs: InjectedBugs, nodes: u8, is_strong: bool, definitions: &[&str]) -> Cluster {
    let cluster = Cluster::with_bugs(bugs, nodes, 1, "DROP KEYSPACE k").await;
    let consistency = if is_strong {
        "AND consistency = 'global'"
    } else {
        ""
    };
    let keyspace = format!(
        "CREATE KEYSPACE k WITH {} AND tablets = {{'initial': 2}} {consistency}",
        replication(nodes.into())
    );
    for definition in [&[&*keyspace], definitions].concat() {
        cluster.node(1).run(One, definition).await;
    }
    sleep(SECOND).await;
    cluster
}

/// Kills nodes, heals the others, and excludes the dead: by a recovery, unless group 0 has kept its quorum.
pub(super) async fn give_up(cluster: &mut Cluster, numbers: [u8; 2]) {
    let dead = BTreeSet::from(numbers.map(|number| cluster.node(number).host()));
    for number in numbers {
        cluster.kill(number).await;
    }
    cluster.members.iter().for_each(Member::end_injections);
    sleep(5 * SECOND).await;
    let survivor = &cluster.members[0];
    let names = dead.iter().map(HostId::to_string).collect();
    if let Err(error) = survivor.node.shared.recovery.recover(names).await {
        assert!(error.to_string().contains("has a quorum"), "{error}");
        let down = dead.clone();
        survivor
            .operate(NodeOperation::Exclude { dead, down })
            .await
            .unwrap();
    }
}

pub(super) async fn recover_tablets(member: &Member) {
    messina::recover_tablets(member.node.shared.clone(), true)
        .await
        .unwrap();
    sleep(3 * SECOND).await;
}

/// Repeats a statement while its tablet elects a leader.
async fn insist(member: &Member, statement: &str) {
    let deadline = Deadline::after(TIMEOUT);
    let mut client = member.node.connect(0).await.unwrap();
    let parameters = OutgoingParameters::new(Quorum);
    while let Err(error) = client.query_with(statement, &parameters).await {
        assert!(!deadline.has_passed(), "{statement}: {error}");
        sleep(SECOND).await;
    }
}

/// Whether node 3 has stored nothing of columns and fields that it does not know, and all that needs none.
async fn shows_no_lost_values(bugs: InjectedBugs, is_strong: bool) -> bool {
    let definitions = [
        "CREATE TYPE k.u (a int)",
        "CREATE TABLE k.t (p int PRIMARY KEY, v int, u u, f frozen<u>, s set<frozen<u>>, m map<int, frozen<list<u>>>)",
        "CREATE TABLE k.keyed (p int, c frozen<u>, PRIMARY KEY (p, c))",
    ];
    let mut cluster = cluster(bugs, 3, is_strong, &definitions).await;
    let (first, behind) = (cluster.node(1), cluster.node(3));
    behind.inject(GROUP0, Action::Fail);
    for change in [
        "ALTER TABLE k.t ADD card int",
        "ALTER TYPE k.u ADD card int",
    ] {
        first.run(One, change).await;
    }
    first.run(All, "INSERT INTO k.t (p, v) VALUES (0, 0)").await;
    sleep(SECOND).await;
    assert_eq!(
        behind.keys("k.t").await,
        [0],
        "it takes what needs nothing new"
    );
    for write in [
        "INSERT INTO k.t (p, card) VALUES (1, 7)",
        "INSERT INTO k.t (p, card) VALUES (2, 7) IF NOT EXISTS",
        "BEGIN BATCH INSERT INTO k.t (p, card) VALUES (3, 7); INSERT INTO k.t (p, card) VALUES (4, 7) APPLY BATCH",
        "UPDATE k.t SET u.card = 7 WHERE p = 5",
        "INSERT INTO k.t (p, f) VALUES (6, {card: 7})",
        "INSERT INTO k.t (p, s) VALUES (7, {{card: 7}})",
        "INSERT INTO k.t (p, m) VALUES (8, {1: [{card: 7}]})",
        "INSERT INTO k.keyed (p, c) VALUES (9, {card: 7})",
    ] {
        insist(first, write).await;
    }
    // Until hints were tried.
    sleep(15 * SECOND).await;
    let is_clean = behind.keys("k.t").await == [0] && behind.keys("k.keyed").await.is_empty();
    // Its own read repair would bring it rows that are newer than its schema.
    drop(
        behind
            .request(Quorum, "SELECT v FROM k.t WHERE p = 1")
            .await,
    );

    give_up(&mut cluster, [1, 2]).await;
    let survivor = cluster.node(3);
    recover_tablets(survivor).await;
    for change in [
        "ALTER TABLE k.t ADD nickname int",
        "ALTER TYPE k.u ADD nickname int",
    ] {
        survivor.run(One, change).await;
    }
    let shown = survivor
        .run(One, "SELECT nickname, u.nickname, f.nickname FROM k.t")
        .await;
    assert_eq!(shown.is_empty(), is_clean, "{shown:?}");
    is_clean
}

#[test]
fn a_column_or_field_that_a_recovery_takes_back_leaves_no_values() {
    assert_needed(node_replica::bugs::StoreAheadOfGroup0, async |bugs| {
        shows_no_lost_values(bugs, false).await
    });
}

#[test]
fn nor_does_it_in_the_log_of_a_tablet() {
    assert_needed(node_replica::bugs::StoreAheadOfGroup0, async |bugs| {
        shows_no_lost_values(bugs, true).await
    });
}

#[test]
fn a_replica_gets_what_it_has_refused_once_it_has_caught_up() {
    for is_strong in [false, true] {
        run(1, async {
            let cluster = cluster(InjectedBugs::NONE, 3, is_strong, &[TABLE]).await;
            let (first, behind) = (cluster.node(1), cluster.node(3));
            behind.inject(GROUP0, Action::Fail);
            first.run(One, "ALTER TABLE k.t ADD card int").await;
            insist(first, "INSERT INTO k.t (p, card) VALUES (1, 7)").await;
            sleep(5 * SECOND).await;
            assert_eq!(behind.keys("k.t").await, [0; 0]);
            behind.end_injections();
            sleep(30 * SECOND).await;
            assert_eq!(behind.run(One, "SELECT card FROM k.t").await, [7]);
        });
    }
}

#[test]
fn a_truncation_that_a_recovery_takes_back_stops_no_tablet() {
    assert_needed(node_replica::bugs::StoreAheadOfGroup0, async |bugs| {
        let mut cluster = cluster(bugs, 3, true, &[TABLE]).await;
        cluster.fill(One).await;
        cluster.node(3).inject(GROUP0, Action::Fail);
        // It is committed, though node 3 never confirms it.
        drop(cluster.node(1).request(One, "TRUNCATE k.t").await);
        insist(cluster.node(1), "UPDATE k.t SET v = 1 WHERE p = 0").await;
        sleep(SECOND).await;
        give_up(&mut cluster, [1, 2]).await;
        let survivor = cluster.node(3);
        recover_tablets(survivor).await;
        survivor.insert(One, "k.t", 0).await.is_ok() && survivor.keys("k.t").await == all_keys()
    });
}

#[test]
fn a_stream_waits_until_its_receiver_knows_the_columns() {
    assert_needed(node_replica::bugs::StoreAheadOfGroup0, async |bugs| {
        let cluster = Cluster::with_bugs(bugs, 3, 1, TABLE).await;
        cluster.stop_balancer().await;
        let (leader, (old, others)) = (cluster.leader().await, cluster.replicas(0));
        let (from, to) = (
            old[0],
            *others.iter().find(|one| one.number != leader).unwrap(),
        );
        to.inject("stream_before_fetch", HOLD);
        begin_move(0, from, to).await;
        to.reach(0, Some(TabletStage::Streaming)).await;
        to.inject(GROUP0, Action::Fail);
        from.run(One, "ALTER TABLE k.t ADD card int").await;
        drop(
            from.request(One, "INSERT INTO k.t (p, card) VALUES (0, 7)")
                .await,
        );
        to.end_injections();
        to.inject(GROUP0, Action::Fail);
        sleep(5 * SECOND).await;
        let has_waited = !to.node.shared.streams.active().is_empty();
        to.end_injections();
        end_move(0, to).await;
        has_waited && to.run(One, "SELECT card FROM k.t").await == [7]
    });
}

/// Has group 0 split the tablets twice while their groups are cut off, and then gives up nodes 3 and 4. With `suspends`, the
/// survivors then start without their commit logs, which have nothing that is not flushed.
async fn lose_majority_in_a_split(cluster: &mut Cluster, suspends: bool) {
    for member in &cluster.members {
        member.inject(TABLET_RAFT, Action::Fail);
    }
    for (statement, count) in [(SPLIT.replace("16", "4"), 4), (SPLIT.to_owned(), 16)] {
        cluster.node(1).run(One, &statement).await;
        let is_split = |member: &Member| tablets::tablets(&member.state()).len() >= count;
        until("the tablets are split", || {
            cluster.members.iter().all(is_split)
        })
        .await;
    }
    // Until no survivor leads any more, and could bring the other up to date.
    sleep(5 * SECOND).await;
    give_up(cluster, [3, 4]).await;
    if suspends {
        flush_shards(cluster).await;
        restart_without_logs(cluster, &[1, 2]).await;
        let is_suspended = |member: &Member| member.node.shared.strong.suspended_groups() > 0;
        until("the survivors are suspended", || {
            cluster.members.iter().all(is_suspended)
        })
        .await;
    }
}

async fn goes_on_from_the_best_parent(bugs: InjectedBugs, suspends: bool) -> bool {
    let mut cluster = cluster(bugs, 4, true, &[TABLE]).await;
    cluster.fill(One).await;
    let mut survivors = [cluster.node(1), cluster.node(2)];
    survivors.sort_by_key(|member| member.host());
    let [fresh, stale] = survivors;
    stale.inject(TABLET_RAFT, Action::Fail);
    for key in 0..KEYS {
        insist(fresh, &format!("UPDATE k.t SET v = {key} WHERE p = {key}")).await;
    }
    lose_majority_in_a_split(&mut cluster, suspends).await;
    recover_tablets(cluster.node(1)).await;
    sleep(30 * SECOND).await;
    cluster.node(1).run(One, "SELECT v FROM k.t").await == all_keys()
}

#[test]
fn a_tablet_that_was_split_off_goes_on_from_the_best_log_of_its_parent() {
    assert_needed(
        node_cluster::bugs::RecoverChildOnAnySurvivor,
        async |bugs| goes_on_from_the_best_parent(bugs, false).await,
    );
}

#[test]
fn the_log_of_a_suspended_parent_counts_too() {
    run(1, async {
        assert!(goes_on_from_the_best_parent(InjectedBugs::NONE, true).await);
    });
}

async fn inherits_the_log(bugs: InjectedBugs, suspends: bool) -> bool {
    let mut cluster = cluster(bugs, 4, true, &[TABLE]).await;
    cluster.fill(One).await;
    let state = cluster.node(1).state();
    let (table, token) = (
        state.schema.table("k", "t").unwrap().id,
        tablets::token(&state, 0),
    );
    let parents = Vec::from_iter(tablets::tablets(&state).iter().map(|one| one.last_token));
    // Every log gets the write, and no member learns that it is committed.
    let leader = state
        .tablets
        .get(table)
        .unwrap()
        .preferred_leader(table, token)
        .unwrap();
    let leader = cluster
        .members
        .iter()
        .find(|one| one.host() == leader.host)
        .unwrap();
    leader.inject(TABLET_RAFT, Action::Fail);
    let cut = async {
        sleep(SECOND / 10).await;
        cluster
            .members
            .iter()
            .for_each(|member| member.inject(TABLET_RAFT, Action::Fail));
    };
    let (written, ()) = tokio::join!(leader.request(One, "UPDATE k.t SET v = 7 WHERE p = 0"), cut);
    written.unwrap_err();
    lose_majority_in_a_split(&mut cluster, suspends).await;

    let (first, state) = (cluster.node(1), cluster.node(1).state());
    assert!(!parents.contains(&tablets::tablet(&state, 0).last_token));
    let recoveries = tablets::tablets(&state)
        .iter()
        .map(|tablet| TabletRecovery {
            table,
            last_token: tablet.last_token,
            survivor: cluster
                .node(1 + u8::from(parents.contains(&tablet.last_token)))
                .host(),
        });
    let recovered = first
        .node
        .shared
        .group0
        .recover_tablets(recoveries.collect());
    recovered.await.unwrap();
    sleep(30 * SECOND).await;
    assert_eq!(first.keys("k.t").await, all_keys());
    first.run(One, "SELECT v FROM k.t").await == [7]
}

#[test]
fn it_gets_the_log_of_a_parent_that_goes_on_elsewhere() {
    assert_needed(
        node_cluster::bugs::RecoverChildOnAnySurvivor,
        async |bugs| inherits_the_log(bugs, false).await,
    );
}

#[test]
fn a_suspended_parent_leaves_its_log_too() {
    run(1, async {
        assert!(inherits_the_log(InjectedBugs::NONE, true).await);
    });
}

#[test]
fn a_tablet_without_its_majority_is_split_only_after_its_recovery() {
    assert_needed(
        node_cluster::bugs::RecoverChildOnAnySurvivor,
        async |bugs| {
            let mut cluster = cluster(bugs, 4, true, &[TABLE]).await;
            give_up(&mut cluster, [3, 4]).await;
            let first = cluster.node(1);
            let count = || tablets::tablets(&first.state()).len();
            let before = count();
            first.run(One, SPLIT).await;
            sleep(30 * SECOND).await;
            let has_waited = count() == before;
            recover_tablets(first).await;
            until("the tablets are split", || count() >= 16).await;
            has_waited
        },
    );
}
