//! One tablet moves to another node, and something happens meanwhile.

use cql_types::Consistency::{All, One, Quorum, Serial};
use messina_sim::tablets::{replicas, tablet, token};
use node_env::injection::Action;
use rstest::rstest;
use system_tables::types::TabletStage;
use tokio::time::{Instant, sleep};

use super::super::hints::are_delivered;
use super::super::{Member, address};
use super::{Cluster, HOLD, KEYS, SECOND, TABLE, all_keys, begin_move, end_move, move_tablet};
use crate::machine::run;

#[test]
fn a_move_survives_the_death_of_the_leader_in_each_stage() {
    run(1, async {
        let mut cluster = Cluster::new(3, 2, TABLE).await;
        cluster.stop_balancer().await;
        cluster.fill(All).await;
        for stage in [
            TabletStage::AllowWriteBothReadOld,
            TabletStage::WriteBothReadOld,
            TabletStage::Streaming,
            TabletStage::WriteBothReadNew,
            TabletStage::UseNew,
            TabletStage::Cleanup,
            TabletStage::EndMigration,
        ] {
            let (leader, (old, others)) = (cluster.leader().await, cluster.replicas(0));
            let to = others[0].number;
            tokio::select! {
                biased;
                () = cluster.node(leader).reach(0, Some(stage)) => {}
                () = async { begin_move(0, old[0], others[0]).await; std::future::pending().await } => {}
            }
            let machine = cluster.kill(leader).await;
            cluster.leader().await;
            cluster.start(leader, machine).await;
            cluster
                .node(to)
                .node
                .shared
                .group0
                .read_barrier(10 * SECOND)
                .await
                .unwrap();
            end_move(0, cluster.node(to)).await;
            cluster.settle(2).await;
            sleep(SECOND).await;
            cluster.assert_all_have(&all_keys()).await;
        }
    });
}

#[rstest]
fn an_end_of_a_move_dies_for_good(
    #[values(
        TabletStage::Streaming,
        TabletStage::WriteBothReadNew,
        TabletStage::UseNew
    )]
    stage: TabletStage,
    #[values(false, true)] is_source: bool,
) {
    run(1, async {
        let mut cluster = Cluster::new(3, 2, TABLE).await;
        cluster.stop_balancer().await;
        cluster.fill(All).await;
        let (old, others) = cluster.replicas(0);
        let victim = if is_source { old[0] } else { others[0] };
        tokio::select! {
            biased;
            () = victim.reach(0, Some(stage)) => {}
            () = async { begin_move(0, old[0], others[0]).await; std::future::pending().await } => {}
        }
        let victim = victim.number;
        let (dead, _) = cluster.lose(victim).await;
        let leader = cluster.node(cluster.leader().await);
        leader.complete(leader.removal(dead, false)).await.unwrap();
        cluster.settle(2).await;
        cluster.assert_all_have(&all_keys()).await;
    });
}

#[test]
fn a_paused_stream_blocks_neither_other_moves_nor_barriers() {
    run(1, async {
        let cluster = Cluster::new(3, 1, TABLE).await;
        cluster.stop_balancer().await;
        cluster.fill(One).await;
        cluster
            .node(1)
            .run(One, "CREATE TABLE k.other (p int PRIMARY KEY)")
            .await;
        let (old, others) = cluster.replicas(0);
        let (from, paused, free) = (old[0], others[0], others[1]);
        paused.inject("stream_before_fetch", HOLD);
        begin_move(0, from, paused).await;
        paused.hit("stream_before_fetch").await;

        let state = from.state();
        let is_elsewhere = |key: &i32| {
            tablet(&state, *key).transition.is_none() && replicas(&state, *key) != [free.host()]
        };
        let key = (0..KEYS).find(is_elsewhere).unwrap();
        let began = Instant::now();
        move_tablet(key, cluster.replicas(key).0[0], free).await;
        free.run(One, "TRUNCATE k.other").await;
        assert!(began.elapsed() < SECOND, "{:?}", began.elapsed());
        paused.reach(0, Some(TabletStage::Streaming)).await;
        paused.end_injections();
        end_move(0, paused).await;
        cluster.assert_all_have(&all_keys()).await;
    });
}

#[test]
fn a_stream_that_was_given_up_brings_no_purged_rows_back() {
    run(1, async {
        let cluster = Cluster::new(
            3,
            1,
            &format!("{TABLE} WITH gc_grace_seconds = 0 AND tombstone_gc = {{'mode': 'timeout'}}"),
        )
        .await;
        cluster.stop_balancer().await;
        cluster.fill(One).await;
        let (old, others) = cluster.replicas(0);
        let (from, to, third) = (old[0], others[0], others[1]);
        to.inject("stream_before_import", HOLD);
        begin_move(0, from, to).await;
        to.hit("stream_before_import").await;
        let cut = |is_cut| {
            [from, third].map(|other| {
                cluster
                    .network
                    .set_cut(address(to.number), address(other.number), is_cut)
            })
        };
        cut(true);
        from.reach(0, None).await;
        assert_eq!(replicas(&from.state(), 0), [from.host()]);

        from.run(One, "DELETE FROM k.t WHERE p = 0").await;
        sleep(2 * SECOND).await;
        from.node.purge().await.unwrap();
        // It has not heard that its session is closed, and imports what it has fetched.
        to.end_injections();
        sleep(SECOND).await;
        cut(false);
        sleep(5 * SECOND).await;
        move_tablet(0, from, to).await;
        assert_eq!(to.run(One, "SELECT p FROM k.t WHERE p = 0").await, [0; 0]);
    });
}

#[test]
fn a_scan_merges_all_rows_of_spaces_that_descend_with_their_tokens() {
    run(1, async {
        let cluster = Cluster::new(2, 1, TABLE).await;
        cluster.stop_balancer().await;
        cluster.fill(One).await;
        let (from, to, mut keys) = (cluster.node(1), cluster.node(2), all_keys());
        keys.sort_by_key(|key| std::cmp::Reverse(token(&to.state(), *key)));
        for key in keys {
            if replicas(&to.state(), key) == [from.host()] {
                move_tablet(key, from, to).await;
            }
        }
        to.node.purge().await.unwrap();
        for key in 1..KEYS {
            to.run(One, &format!("DELETE FROM k.t WHERE p = {key}"))
                .await;
        }
        cluster.assert_all_have(&[0]).await;
    });
}

async fn contents(member: &Member) -> Vec<Vec<Option<Vec<u8>>>> {
    let select = "SELECT c, s, v, writetime(v), ttl(v) / 1000, l, m FROM k.t WHERE p = 0";
    let mut client = member.node.connect(0).await.unwrap();
    client.query(select).await.unwrap().cells()
}

#[test]
fn all_kinds_of_cells_and_tombstones_survive_a_move() {
    run(1, async {
        let table = "CREATE TABLE k.t (p int, c int, s text STATIC, v text, l list<int>, m map<int, text>, PRIMARY KEY (p, c))";
        let cluster = Cluster::new(2, 1, table).await;
        cluster.stop_balancer().await;
        let (old, others) = cluster.replicas(0);
        let (from, to, text) = (old[0], others[0], "x".repeat(20 << 10));
        from.run(One, "DELETE FROM k.t USING TIMESTAMP 10 WHERE p = 0")
            .await;
        // One row takes several chunks.
        for key in 0..8 {
            from.run(
                One,
                &format!("UPDATE k.t SET m[{key}] = '{text}' WHERE p = 0 AND c = 1"),
            )
            .await;
            from.run(One, &format!("UPDATE k.t USING TTL 9900 SET v = 'v', l = l + [{key}, 0] WHERE p = 0 AND c = {key}")).await;
        }
        from.node.purge().await.unwrap();
        for statement in [
            &format!("UPDATE k.t SET s = '{text}' WHERE p = 0"),
            "DELETE FROM k.t WHERE p = 0 AND c > 2 AND c <= 4",
            "DELETE FROM k.t WHERE p = 0 AND c = 6",
            "DELETE m[3], v FROM k.t WHERE p = 0 AND c = 1",
            "UPDATE k.t SET l = [9] WHERE p = 0 AND c = 7",
        ] {
            from.run(One, statement).await;
        }
        let before = contents(from).await;
        assert_eq!(before.len(), 5);
        move_tablet(0, from, to).await;
        // Each of these is covered by another tombstone.
        for (time, change, row) in [
            (5, "v = 'old'", 9),
            (20, "v = 'old'", 4),
            (20, "v = 'old'", 6),
            (20, "v = 'old', m[3] = 'old'", 1),
            (20, "l = l + [1]", 7),
        ] {
            to.run(
                One,
                &format!(
                    "UPDATE k.t USING TIMESTAMP {time} SET {change} WHERE p = 0 AND c = {row}"
                ),
            )
            .await;
        }
        assert!(contents(to).await == before);
    });
}

#[rstest]
fn a_table_is_emptied_during_a_stream(
    #[values(false, true)] is_dropped: bool,
    #[values("stream_before_fetch", "stream_before_import")] point: &str,
) {
    run(1, async {
        let cluster = Cluster::new(2, 1, TABLE).await;
        cluster.stop_balancer().await;
        cluster.fill(One).await;
        let (old, others) = cluster.replicas(0);
        let (from, to) = (old[0], others[0]);
        to.inject(point, HOLD);
        begin_move(0, from, to).await;
        to.hit(point).await;
        if is_dropped {
            from.run(One, "DROP TABLE k.t").await;
            from.run(One, TABLE).await;
        } else {
            from.run(One, "TRUNCATE k.t").await;
        }
        from.insert(One, "k.t", KEYS).await.unwrap();
        to.end_injections();
        cluster.settle(1).await;
        assert!(is_dropped || replicas(&to.state(), 0) == [to.host()]);
        cluster.assert_all_have(&[KEYS]).await;
    });
}

#[test]
fn a_failed_import_rolls_the_move_back() {
    run(1, async {
        let cluster = Cluster::new(2, 1, TABLE).await;
        cluster.stop_balancer().await;
        cluster.fill(One).await;
        let (old, others) = cluster.replicas(0);
        others[0].inject("stream_before_import", Action::Fail);
        begin_move(0, old[0], others[0]).await;
        cluster.settle(1).await;
        assert_eq!(replicas(&old[0].state(), 0), [old[0].host()]);
        cluster.assert_all_have(&all_keys()).await;
    });
}

#[test]
fn hints_follow_a_moved_tablet() {
    run(1, async {
        let cluster = Cluster::new(3, 2, TABLE).await;
        cluster.stop_balancer().await;
        let (old, others) = cluster.replicas(0);
        let (coordinator, from, to) = (old[0], old[1], others[0]);
        cluster.stop_hints();
        from.inject("rpc_receive_write", Action::Fail);
        coordinator.insert(One, "k.t", 0).await.unwrap();
        sleep(3 * SECOND).await;
        move_tablet(0, from, to).await;
        assert_eq!(to.keys("k.t").await, [0; 0]);
        coordinator.end_injections();
        assert!(are_delivered(coordinator).await);
        assert_eq!(to.keys("k.t").await, [0]);
    });
}

/// The only replica stores no ballot, so the next one cannot tell from the partition how late its writes were.
#[rstest]
#[case::conditional("v int", "UPDATE k.t SET v = {new} WHERE p = 0 IF v != 9")]
#[case::counter("v counter", "UPDATE k.t SET v = v + 1 WHERE p = 0")]
fn updates_continue_on_a_node_with_a_slower_clock(#[case] column: &str, #[case] update: &str) {
    run(1, async {
        let cluster = Cluster::new(
            2,
            1,
            &format!("CREATE TABLE k.t (p int PRIMARY KEY, {column})"),
        )
        .await;
        cluster.stop_balancer().await;
        let (old, others) = cluster.replicas(0);
        let (fast, slow) = (old[0], others[0]);
        fast.machine.sim.clock.jump_wall_micros(5_000_000);
        fast.node.shared.env.clock.follow_wall();
        let level = if column == "v int" { Serial } else { Quorum };
        for (new, (from, to)) in (1..).zip([(fast, slow), (slow, fast), (fast, slow), (slow, fast)])
        {
            let mut client = from.node.connect(0).await.unwrap();
            client
                .query(&update.replace("{new}", &new.to_string()))
                .await
                .unwrap();
            move_tablet(0, from, to).await;
            assert_eq!(
                to.run(level, "SELECT cast(v AS int) FROM k.t WHERE p = 0")
                    .await,
                [new]
            );
        }
    });
}
