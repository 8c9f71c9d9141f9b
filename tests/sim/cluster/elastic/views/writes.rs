//! Every kind of write reaches the views, whatever fails meanwhile.

use std::time::Duration;

use cql_mutation::{Mutation, PartitionUpdate, RowBuilder, ViewUpdater, ViewUpdates};
use cql_protocol::{ErrorCode, ErrorKind, OutgoingParameters, WriteType};
use cql_types::Consistency::{All, One, Quorum};
use cql_types::{PartitionKey, WriteTime, encode_clustering};
use messina_tests::client::ClientError;
use node_env::injection::Action;
use node_env::{InjectedBugs, Rng as _, SeededRng};
use node_group0::NodeOperation;
use rstest::rstest;
use tokio::time::{sleep, timeout};

use super::super::super::{cluster_of, cluster_with, disturb, nodes_of};
use super::super::{Cluster, HOLD, SECOND, TIMEOUT, begin_move, end_move, until};
use super::{BASE, BY_A, BY_C, INDEX, VALUES, insert};
use crate::machine::{Machine, run};

const NONE: InjectedBugs = InjectedBugs::NONE;
const ALL_VIEWS: [&str; 3] = [BY_A, BY_C, INDEX];

fn random_write(rng: &mut SeededRng) -> String {
    let [p, c, a, b] = [4, 4, VALUES.unsigned_abs().into(), 100]
        .map(|bound| i32::try_from(rng.below(bound)).unwrap());
    let row = format!("WHERE p = {p} AND c = {c}");
    match rng.below(14) {
        0..3 => insert(p, c, a),
        3..6 => format!("UPDATE k.t SET a = {a} {row}"),
        6 => format!("UPDATE k.t SET b = {b} {row}"),
        7 => format!("UPDATE k.t SET x = '{}' {row}", "x".repeat(rng.index(900))),
        8 => format!("DELETE {} FROM k.t {row}", ["a", "b", "x"][rng.index(3)]),
        9 => format!("DELETE FROM k.t {row}"),
        10 => format!(
            "DELETE FROM k.t WHERE p = {p}{}",
            if rng.one_in(2) { " AND c > 1" } else { "" }
        ),
        11 => format!("UPDATE k.t SET a = {a} {row} IF b != {b}"),
        _ => format!(
            "BEGIN BATCH {}; UPDATE k.t SET b = {b} WHERE p = {c} AND c = {p} APPLY BATCH",
            insert(p, c, a)
        ),
    }
}

#[test]
fn views_converge_through_crashes_and_partitions() {
    for seed in crate::seeds(4) {
        run(seed, async {
            let (mut rng, nodes) = (SeededRng::new(seed).fork("views"), nodes_of(seed));
            let (network, members) = cluster_of(nodes, seed, &[BASE, BY_A, BY_C, INDEX]).await;
            let mut cluster = Cluster {
                engine: None,
                network,
                members,
                bugs: NONE,
                seed,
            };
            for _ in 0..40 {
                let writes = [0; 3].map(|_| {
                    let (member, level) = (
                        &cluster.members[rng.index(nodes.into())],
                        [One, Quorum][rng.index(2)],
                    );
                    let write = random_write(&mut rng);
                    async move {
                        let mut client = member.node.connect(write.len()).await?;
                        client
                            .query_with(&write, &OutgoingParameters::new(level))
                            .await
                    }
                });
                futures_util::future::join_all(writes).await;
                sleep(Duration::from_millis(rng.below(300))).await;
                match rng.below(12) {
                    0 => disturb(&cluster.network, nodes, &mut rng),
                    1..4 => cluster.network.heal(),
                    4 => {
                        // A coordinator that dies before the time of its write is over promises no hint.
                        sleep(3 * SECOND).await;
                        let member = cluster.members.remove(rng.index(nodes.into()));
                        cluster.members.push(member.crash_and_start(&mut rng).await);
                    }
                    _ => {}
                }
            }
            cluster.network.heal();
            // Until logged batches are replayed, and Paxos values decided.
            sleep(130 * SECOND).await;
            cluster.await_hints().await;
            assert_eq!(cluster.divergence().await, None, "seed {seed}");
        });
    }
}

#[rstest]
fn a_single_node_has_each_write_in_its_views_when_it_responds(#[values(1, 2)] shards: u32) {
    run(1, async {
        let mut cluster = Cluster::with_views(NONE, 1, 1, &ALL_VIEWS).await;
        let mut machine = cluster.kill(1).await;
        let node = machine.boot(shards).await.unwrap();
        cluster.members.push(super::Member {
            number: 1,
            machine,
            node,
        });
        let (member, mut rng) = (cluster.node(1), SeededRng::new(1));
        for _ in 0..100 {
            let write = random_write(&mut rng);
            member.select(One, &write).await;
            let base = member.select(One, "SELECT p, c, b FROM k.t").await;
            assert_eq!(
                member.select(One, "SELECT p, c, b FROM k.by_c").await,
                base,
                "{write}"
            );
        }
        assert_eq!(cluster.divergence().await, None);
        assert_eq!(
            member.metric("scylla_database_total_view_updates_pushed_remote") > 0,
            shards > 1
        );
        assert_eq!(member.own_rows("messina_view_updates").await, 0);
    });
}

#[test]
fn a_quorum_write_is_seen_by_a_quorum_read_of_the_view_with_a_node_down() {
    run(1, async {
        let mut cluster = Cluster::with_views(NONE, 5, 3, &[BY_A]).await;
        cluster.stop_hints();
        for round in 0..2 {
            for (p, member) in (0..20).zip(cluster.members.iter().cycle()) {
                let a = (p + round) % VALUES;
                member.run(Quorum, &insert(p, 0, a)).await;
                let found = cluster.members[0]
                    .run(
                        Quorum,
                        &format!("SELECT a FROM k.by_a WHERE p = {p} ALLOW FILTERING"),
                    )
                    .await;
                assert_eq!(found, [a]);
            }
            if round == 0 {
                // The first round after this begins before the others notice.
                cluster.kill(5).await;
            }
        }
    });
}

#[test]
fn without_its_view_replica_a_write_succeeds_at_one_and_is_delivered_later() {
    run(1, async {
        let mut cluster = Cluster::with_views(NONE, 3, 1, &[BY_A]).await;
        cluster.stop_balancer().await;
        let (base, value) = cluster.apart_from_view();
        base.inject("rpc_send_write", Action::Fail);
        base.run(One, &insert(0, 0, value)).await;
        // The second derives nothing, but must not say that the first has arrived.
        for _ in 0..2 {
            let Err(ClientError::Server(error)) = base
                .request(Quorum, "DELETE a FROM k.t WHERE p = 0 AND c = 0")
                .await
            else {
                panic!("a write at QUORUM was acknowledged without its view")
            };
            assert!(
                matches!(
                    error.error.kind,
                    ErrorKind::WriteTimeout {
                        write_type: WriteType::View,
                        ..
                    }
                ),
                "{error:?}"
            );
        }
        base.run(One, &insert(0, 1, value)).await;
        assert!(base.metric("messina_view_updates_postponed_bytes") > 0);
        // With another number of shards.
        let number = base.number;
        let mut machine = cluster.kill(number).await;
        let node = machine.boot(2 - u32::from(number) % 2).await.unwrap();
        cluster.members.push(super::Member {
            number,
            machine,
            node,
        });
        cluster.assert_views_equal_base().await;
        assert_eq!(
            cluster.node(number).run(One, "SELECT c FROM k.by_a").await,
            [1]
        );
        assert_eq!(
            cluster.node(number).own_rows("messina_view_updates").await,
            0
        );
    });
}

#[test]
fn an_asynchronous_view_does_not_hold_up_its_base() {
    run(1, async {
        let view = format!("{BY_A} WITH synchronous_updates = false");
        let cluster = Cluster::with_views(NONE, 2, 1, &[&view]).await;
        cluster.stop_balancer().await;
        let (base, value) = cluster.apart_from_view();
        base.inject("view_update_send", Action::Delay(5 * SECOND));
        timeout(SECOND / 10, base.run(All, &insert(0, 0, value)))
            .await
            .unwrap();
        cluster.assert_views_equal_base().await;
    });
}

#[test]
fn an_update_older_than_the_grace_is_not_sent_but_repaired() {
    run(1, async {
        let cluster =
            Cluster::with_views(NONE, 2, 1, &[&format!("{BY_A} WITH gc_grace_seconds = 20")]).await;
        cluster.stop_balancer().await;
        let (base, value) = cluster.apart_from_view();
        base.inject("view_update_send", Action::Fail);
        base.run(One, &insert(0, 0, value)).await;
        until("the update has expired", || {
            !base.has_pending_view_updates()
        })
        .await;
        let checks = &base.node.shared.view_checks;
        until("the view is repaired", || {
            checks.counters.repaired.get() == 1
        })
        .await;
        let [check] = &checks.list()[..] else {
            panic!("{:?}", checks.list())
        };
        assert!(check.description.contains("older than gc_grace_seconds"));
        cluster.assert_views_equal_base().await;
    });
}

#[test]
fn truncation_empties_the_views_and_voids_their_pending_updates() {
    run(1, async {
        let cluster = Cluster::with_views(NONE, 3, 2, &ALL_VIEWS).await;
        let first = cluster.node(1);
        for p in 0..20 {
            if p == 10 {
                cluster
                    .members
                    .iter()
                    .for_each(|member| member.inject("view_update_send", Action::Fail));
            }
            first.run(One, &insert(p, 0, p % VALUES)).await;
        }
        first.run(One, "TRUNCATE k.t").await;
        assert_eq!(first.run(All, "SELECT p FROM k.by_c").await, [0; 0]);
        cluster
            .members
            .iter()
            .for_each(super::Member::end_injections);
        first.run(One, &insert(7, 7, 1)).await;
        cluster.assert_views_equal_base().await;
        assert_eq!(first.run(All, "SELECT p FROM k.by_a").await, [7]);
    });
}

#[test]
fn a_value_that_is_too_long_for_the_key_of_a_view_is_refused() {
    run(1, async {
        let mut cluster = Cluster::with_bugs(NONE, 1, 1, BASE).await;
        let mut machine = cluster.kill(1).await;
        machine.options.storage.log = node_storage::LogOptions::with_segments(1 << 20);
        machine.options.storage.memtable_bytes = 4 << 20;
        cluster.start(1, machine).await;
        let (member, long) = (cluster.node(1), "x".repeat(65_536));
        let update = |p| format!("UPDATE k.t SET x = '{long}' WHERE p = {p} AND c = 0");
        member.run(One, &update(0)).await;
        let view = "CREATE MATERIALIZED VIEW k.by_x AS SELECT x, p, c FROM k.t \
                    WHERE x IS NOT NULL AND p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (x, p, c)";
        cluster.create_views(&[view]).await;
        assert_eq!(member.metric("messina_view_rows_skipped_total"), 1);
        for write in [update(1), format!("{} IF a = null", update(1))] {
            assert_eq!(
                member.request(One, &write).await.unwrap_err().code(),
                Some(ErrorCode::Invalid)
            );
        }
        member
            .run(One, "UPDATE k.t SET x = '' WHERE p = 0 AND c = 0")
            .await;
        assert_eq!(member.run(One, "SELECT p FROM k.t").await, [0]);
        member.node.purge().await.unwrap();
        assert_eq!(member.run(One, "SELECT p FROM k.by_x").await, [0]);
    });
}

#[test]
fn views_stay_complete_while_a_node_is_replaced() {
    run(1, async {
        let mut cluster = Cluster::with_views(NONE, 4, 3, &ALL_VIEWS).await;
        let mut rng = SeededRng::new(1);
        let mut write = async |cluster: &Cluster| {
            for member in cluster.members.iter().cycle().take(24) {
                member.select(Quorum, &random_write(&mut rng)).await;
            }
        };
        write(&cluster).await;
        let (dead, _) = cluster.lose(4).await;
        write(&cluster).await;
        let mut machine = cluster.machine(5);
        machine.set_replaced(dead);
        cluster
            .members
            .iter()
            .for_each(|member| member.inject("rpc_receive_stream", Action::Fail));
        cluster.start(5, machine).await;
        sleep(5 * SECOND).await;
        write(&cluster).await;
        cluster
            .members
            .iter()
            .for_each(super::Member::end_injections);
        write(&cluster).await;
        cluster.settle(3).await;
        write(&cluster).await;
        cluster.assert_views_equal_base().await;
        for member in &cluster.members {
            assert_eq!(
                member.metric("scylla_column_family_total_view_updates_failed_pairing"),
                0
            );
        }
    });
}

#[test]
fn views_stay_complete_while_nodes_join() {
    run(1, async {
        let mut cluster = Cluster::with_views(NONE, 2, 2, &ALL_VIEWS).await;
        let mut rng = SeededRng::new(2);
        for number in 3..=4 {
            cluster.join(number).await;
            for member in cluster.members.iter().cycle().take(60) {
                member.select(Quorum, &random_write(&mut rng)).await;
                sleep(SECOND / 20).await;
            }
        }
        cluster.settle(2).await;
        cluster.assert_views_equal_base().await;
    });
}

#[test]
fn a_decommission_waits_for_pending_view_updates() {
    run(1, async {
        let mut cluster = Cluster::with_views(NONE, 3, 1, &[BY_A]).await;
        let (base, value) = cluster.apart_from_view();
        base.inject("view_update_send", Action::Fail);
        base.run(One, &insert(0, 0, value)).await;
        let id = base
            .operate(NodeOperation::Decommission { force: false })
            .await
            .unwrap()
            .unwrap();
        let group0 = &base.node.shared.group0;
        timeout(60 * SECOND, group0.await_request(id))
            .await
            .unwrap_err();
        base.end_injections();
        timeout(TIMEOUT, group0.await_request(id))
            .await
            .unwrap()
            .unwrap();
        let number = base.number;
        cluster.kill(number).await;
        cluster.settle(1).await;
        cluster.assert_views_equal_base().await;
    });
}

#[test]
fn a_stream_of_a_base_table_writes_nothing_after_its_session() {
    run(1, async {
        let cluster = Cluster::with_views(NONE, 3, 1, &[BY_A]).await;
        cluster.stop_balancer().await;
        let (old, others) = cluster.replicas(0);
        let (from, to) = (old[0], others[0]);
        from.run(One, &insert(0, 0, 1)).await;
        to.inject("stream_before_import", Action::Delay(10 * SECOND));
        begin_move(0, from, to).await;
        to.hit("stream_before_import").await;
        from.run(One, "TRUNCATE k.t").await;
        end_move(0, to).await;
        sleep(20 * SECOND).await;
        assert_eq!(to.run(One, "SELECT p FROM k.t").await, [0; 0]);
        cluster.assert_views_equal_base().await;
    });
}

#[test]
fn columns_that_come_and_go_break_no_write_and_no_repair() {
    run(1, async {
        let cluster = Cluster::with_views(NONE, 3, 3, &[BY_A, INDEX]).await;
        let (first, second) = (cluster.node(1), cluster.node(2));
        for round in 0..8 {
            first.run(One, "ALTER TABLE k.t ADD y int").await;
            // Its hints arrive when the column is gone.
            second.inject("rpc_receive_write", Action::Fail);
            second.inject("rpc_receive_hints", HOLD);
            first
                .run(
                    One,
                    &format!("UPDATE k.t SET y = 1 WHERE p = 1 AND c = {round}"),
                )
                .await;
            first.run(One, "ALTER TABLE k.t DROP y").await;
            second.end_injections();
            first.run(All, "SELECT p FROM k.t").await;
            first
                .select(
                    Quorum,
                    &format!("DELETE FROM k.t WHERE p = 1 AND c = {round} IF EXISTS"),
                )
                .await;
            first
                .select(Quorum, &format!("{} IF NOT EXISTS", insert(2, round, 1)))
                .await;
        }
        cluster.assert_views_equal_base().await;
    });
}

#[test]
fn tablets_and_build_status_go_with_their_view_or_index() {
    run(1, async {
        let cluster = Cluster::with_views(NONE, 2, 2, &ALL_VIEWS).await;
        let first = cluster.node(1);
        let counts = async || {
            let tablets = first
                .select(One, "SELECT table_id FROM system.tablets")
                .await
                .len();
            (
                tablets,
                first
                    .select(One, "SELECT view_id FROM system.messina_view_builds")
                    .await
                    .len(),
            )
        };
        assert_eq!(counts().await, (4, 3));
        for (statement, left) in [
            ("DROP MATERIALIZED VIEW k.by_c", (3, 2)),
            ("ALTER TABLE k.t ADD y int", (3, 2)),
            ("DROP INDEX k.on_a", (2, 1)),
            (INDEX, (3, 2)),
            ("DROP MATERIALIZED VIEW k.by_a", (2, 1)),
            ("DROP TABLE k.t", (0, 0)),
            (BASE, (1, 0)),
            (BY_A, (2, 1)),
            ("DROP KEYSPACE k", (0, 0)),
        ] {
            first.run(One, statement).await;
            if statement.starts_with("CREATE") {
                cluster.await_builds().await;
            }
            assert_eq!(counts().await, left, "{statement}");
        }
    });
}

/// The base deletes a cell while its row has another key in the view, and has purged the tombstone when the key returns.
#[rstest]
fn a_large_view_row_keeps_no_cell_of_an_earlier_key(
    #[values(0b000, 0b001, 0b101, 0b111)] view_flushes: u8,
    #[values("b", "x")] deleted: &str,
    #[values([0, 1, 2], [2, 1, 0])] arrivals: [usize; 3],
) {
    run(1, async {
        let small_parts = |_, machine: &mut Machine| machine.options.storage.part_bytes = 512;
        let (_network, members) = cluster_with(3, 1, &[BASE, BY_A], small_parts).await;
        let (member, long) = (&members[0], "x".repeat(5_000));
        let [base, view] =
            ["t", "by_a"].map(|name| member.state().schema.table("k", name).cloned().unwrap());
        let updater = ViewUpdater::new(base.clone(), view).unwrap();
        // Written past the base table, which then has no tombstone.
        let (mut stored, key) = (
            PartitionUpdate::default(),
            PartitionKey::from_components(&[&0_i32.to_be_bytes()]).unwrap(),
        );
        let mut clustering = Vec::new();
        encode_clustering(
            base.clustering_types(),
            &[&0_i32.to_be_bytes()],
            &mut clustering,
        )
        .unwrap();
        let row = |a: i32, time, without| {
            let mut row = RowBuilder::new();
            row.set(
                base.column("a").unwrap().number,
                WriteTime(time),
                &a.to_be_bytes(),
            );
            for (name, value) in [("b", &7_i32.to_be_bytes()[..]), ("x", long.as_bytes())] {
                if name != without {
                    row.set(base.column(name).unwrap().number, WriteTime(1), value);
                }
            }
            PartitionUpdate::of_row(clustering.clone().into(), row.finish())
        };
        let updates = [row(1, 1, ""), row(2, 2, deleted), row(1, 3, deleted)].map(|update| {
            let (mut derived, now) = (
                ViewUpdates::default(),
                member.node.shared.env.clock.expiry_seconds(),
            );
            updater.derive(
                &Mutation::new(&base, key.clone(), update.clone()),
                &stored,
                now,
                &mut derived,
            );
            stored = update;
            derived.updates
        });
        for (step, update) in arrivals.into_iter().enumerate() {
            let mutations = updates[update].iter().map(|update| update.mutation.clone());
            let delivery = member.node.shards[0]
                .service
                .executor
                .coordinator()
                .view_delivery();
            delivery
                .deliver(mutations.collect(), WriteTime::MAX)
                .await
                .unwrap();
            let shards = members.iter().flat_map(|member| &member.node.shards);
            for shard in shards.filter(|_| view_flushes >> step & 1 == 1) {
                shard.replica.store().flush().await.unwrap();
            }
        }
        let rows = member.select(All, "SELECT b, x FROM k.by_a").await;
        let lengths = rows
            .iter()
            .map(|row| Vec::from_iter(row.iter().map(|cell| cell.as_ref().map(Vec::len))));
        let expected = [
            (deleted != "b").then_some(4),
            (deleted != "x").then_some(long.len()),
        ];
        assert_eq!(Vec::from_iter(lengths), [expected]);
    });
}
