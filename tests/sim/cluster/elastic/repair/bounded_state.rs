//! Repair keeps counters and Paxos state from growing.

use cql_types::Consistency::{All, One, Quorum, Serial};
use cql_types::Token;
use node_api::RepairRequest;
use node_env::InjectedBugs;
use node_env::injection::Action;
use tokio::time::sleep;

use super::super::injected_bugs::assert_needed;
use super::super::restore_records::mark_restoring;
use super::super::{Cluster, SECOND, TABLE};
use super::whole;
use crate::machine::run;

const OPTIONS: &str =
    "WITH gc_grace_seconds = 0 AND tombstone_gc = {'propagation_delay_in_seconds': 0}";

#[test]
fn a_counter_keeps_its_value_and_its_size_over_restarts() {
    let restarts = std::env::var("MESSINA_SIM_RESTARTS").map_or(9, |text| text.parse().unwrap());
    run(1, async {
        let table = format!(
            "CREATE TABLE k.t (p int, c int, s counter STATIC, n counter, PRIMARY KEY (p, c)) {OPTIONS}"
        );
        let (mut cluster, mut sizes) = (
            Cluster::for_repair(InjectedBugs::NONE, 3, &table).await,
            Vec::new(),
        );
        for (total, number) in (1..=restarts).zip((1..=3).cycle()) {
            cluster
                .node(number)
                .run(
                    All,
                    "UPDATE k.t SET n = n + 1, s = s + 2 WHERE p = 1 AND c = 0",
                )
                .await;
            let machine = cluster.kill(number).await;
            cluster.start(number, machine).await;
            sleep(3 * SECOND).await;
            if total % 3 > 0 {
                continue;
            }
            // The first fold misses a replica.
            let (node, missed) = (cluster.node(1), cluster.node(2));
            node.inject("repair_before_write", Action::Delay(SECOND / 10));
            let (outcome, ()) = tokio::join!(node.try_repair(whole()), async {
                node.hit("repair_before_write").await;
                missed.inject("rpc_receive_repair", Action::Fail);
            });
            outcome.unwrap_err();
            cluster
                .members
                .iter()
                .for_each(|member| member.end_injections());
            for _ in 0..2 {
                node.repair_all().await;
                sleep(2 * SECOND).await;
            }
            cluster.purge_all().await;
            for member in &cluster.members {
                assert_eq!(
                    member
                        .run(One, "SELECT CAST(n AS int), CAST(s AS int) FROM k.t")
                        .await,
                    [total, 2 * total]
                );
            }
            let state = missed.state();
            let space = state
                .space(
                    state.schema.table("k", "t").unwrap().id,
                    messina_sim::tablets::token(&state, 1),
                )
                .unwrap();
            let (range, from) = (
                node_storage::SpaceRange::whole(space),
                node_storage::ExportCursor::before(Token::MIN),
            );
            let stored = missed.node.shared.storage.export(
                state.schema.table("k", "t").unwrap().id,
                range,
                &from,
                usize::MAX,
                node_storage::SmallRows::Decoded,
            );
            sizes.push(
                stored
                    .unwrap()
                    .mutations
                    .iter()
                    .map(|one| one.encoded_len())
                    .sum::<usize>(),
            );
        }
        assert_eq!(sizes, vec![sizes[0]; sizes.len()]);
    });
}

#[test]
fn settled_paxos_state_is_purged_and_an_undecided_value_is_not() {
    for is_committed in [true, false] {
        run(1, async {
            let cluster =
                Cluster::for_repair(InjectedBugs::NONE, 3, &format!("{TABLE} {OPTIONS}")).await;
            let node = cluster.node(1);
            let cas = async |statement| {
                node.node
                    .connect(0)
                    .await
                    .unwrap()
                    .query_with(statement, &cql_protocol::OutgoingParameters::new(Quorum))
                    .await
            };
            for member in cluster.members.iter().filter(|_| !is_committed) {
                member.inject("rpc_receive_paxos_propose", Action::Fail);
            }
            assert_eq!(
                cas("INSERT INTO k.t (p, v) VALUES (1, 7) IF NOT EXISTS")
                    .await
                    .is_ok(),
                is_committed
            );
            for member in cluster.members.iter().filter(|_| !is_committed) {
                member.inject("rpc_receive_paxos_prepare", Action::Fail);
            }
            let written = node.node.shared.env.clock.expiry_seconds();
            sleep(65 * SECOND).await;
            // The first raises the ballot floor, and the second finds nothing undecided below it.
            for is_purged in [false, is_committed] {
                node.repair_all().await;
                cluster.purge_all().await;
                assert_eq!(node.stored("t").await.unwrap().0.is_empty(), is_purged);
            }
            assert_eq!(
                node.stored("t").await.unwrap().0.is_undecided(),
                !is_committed
            );
            assert_eq!(
                node.repair_times().into_iter().min().flatten() > Some(written),
                is_committed
            );
            cluster
                .members
                .iter()
                .for_each(|member| member.end_injections());
            cas("UPDATE k.t SET v = 8 WHERE p = 1 IF v = 7")
                .await
                .unwrap();
            assert_eq!(node.run(Serial, "SELECT v FROM k.t WHERE p = 1").await, [8]);
        });
    }
}

#[test]
fn an_undecided_value_takes_back_no_repair_time_of_another_tablet() {
    assert_needed(node_repair::bugs::RepairTimeOfOtherTablet, async |bugs| {
        let cluster = Cluster::for_repair(bugs, 3, &format!("{TABLE} {OPTIONS}")).await;
        let node = cluster.node(1);
        for member in &cluster.members {
            member.inject("rpc_receive_paxos_propose", Action::Fail);
        }
        let mut client = node.node.connect(0).await.unwrap();
        let insert = "INSERT INTO k.t (p, v) VALUES (1, 7) IF NOT EXISTS";
        let parameters = cql_protocol::OutgoingParameters::new(Quorum);
        client.query_with(insert, &parameters).await.unwrap_err();
        for member in &cluster.members {
            member.inject("rpc_receive_paxos_prepare", Action::Fail);
        }
        let written = node.node.shared.env.clock.expiry_seconds();
        sleep(65 * SECOND).await;
        let state = node.state();
        let stuck = messina_sim::tablets::tablet(&state, 1).last_token;
        let map = state.tablets.get(state.schema.table("k", "t").unwrap().id);
        let others = map.unwrap().ranges().filter(|it| it.1.last_token != stuck);
        let ranges = others.map(|(first, it)| (Token(first.0.saturating_sub(1)), it.last_token));
        let request = RepairRequest {
            ranges: ranges.collect(),
            ..whole()
        };
        node.try_repair(request).await.unwrap();
        let before = node.repair_times();
        assert!(before.iter().any(|time| *time > Some(written)));
        node.repair_all().await;
        assert!(node.stored("t").await.unwrap().0.is_undecided());
        let mut pairs = before.iter().zip(node.repair_times());
        pairs.all(|(before, after)| *before <= after)
    });
}

#[test]
fn a_fold_revives_no_total_under_a_deletion_of_an_earlier_chunk() {
    run(1, async {
        let table =
            format!("CREATE TABLE k.t (p int, c int, n counter, PRIMARY KEY (p, c)) {OPTIONS}");
        let mut cluster = Cluster::for_repair(InjectedBugs::NONE, 3, &table).await;
        let rows = Vec::from_iter((0..90).map(|row| row.to_string())).join(",");
        for amount in [100, 1] {
            cluster
                .node(2)
                .run(
                    All,
                    &format!("UPDATE k.t SET n = n + {amount} WHERE p = 1 AND c IN ({rows})"),
                )
                .await;
            if amount == 100 {
                cluster
                    .node(2)
                    .run_alone(&["DELETE FROM k.t WHERE p = 1"])
                    .await;
            }
            let machine = cluster.kill(2).await;
            cluster.start(2, machine).await;
            sleep(3 * SECOND).await;
        }
        cluster.node(1).repair_all().await;
        assert_eq!(
            cluster
                .node(3)
                .run(One, "SELECT CAST(n AS int) FROM k.t")
                .await,
            [1; 90]
        );
    });
}

#[test]
fn counters_are_not_folded_while_they_are_restored() {
    run(1, async {
        let table = format!("CREATE TABLE k.t (p int PRIMARY KEY, n counter) {OPTIONS}");
        let cluster = Cluster::for_repair(InjectedBugs::NONE, 3, &table).await;
        let node = cluster.node(1);
        mark_restoring(node, node_snapshot::Id(1)).await;
        let why = node.try_repair(whole()).await.unwrap_err();
        assert!(why.contains("is restoring the table"), "{why}");
        node.run(One, "ALTER TABLE k.t WITH comment = ''").await;
        node.repair_all().await;
    });
}
