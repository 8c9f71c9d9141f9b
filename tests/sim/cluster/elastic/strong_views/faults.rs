//! Views stay exact under contention and faults, and are repaired after a loss of data.

use std::cell::Cell;
use std::collections::BTreeSet;

use cql_mutation::{CellRef, ClusteringKey, Mutation, PartitionUpdate, RowBuilder};
use cql_types::Consistency::{One, Quorum};
use cql_types::{PartitionKey, Seconds, WriteTime};
use futures_util::future::join_all;
use node_env::injection::Action;
use node_env::{Rng as _, SeededRng};
use node_group0::NodeOperation;
use tokio::time::{sleep, timeout};

use super::super::super::disturb;
use super::super::super::view_check::{await_builds, store};
use super::super::strong::answer;
use super::super::{Cluster, SECOND, all_keys, until};
use super::random::{DEFINITIONS, VIEWS, assert_views_match, statement};
use super::{DUPLICATE, UNIQUE, VIEW, assert_exact, cluster_with, set};
use crate::machine::run;

#[test]
fn one_of_many_claims_succeeds_and_readers_always_find_an_owner() {
    run(1, async {
        let cluster = cluster_with(3, 3, &[UNIQUE]).await;
        let claims = (0..64).zip(cluster.members.iter().cycle());
        let results =
            join_all(claims.map(async |(p, member)| member.request(One, &set(p, 1)).await)).await;
        let errors = Vec::from_iter(results.into_iter().filter_map(Result::err));
        assert_eq!(errors.len(), 63);
        assert!(
            errors
                .iter()
                .all(|error| error.to_string().contains(DUPLICATE)),
            "{errors:?}"
        );

        let (node, is_done) = (cluster.node(1), Cell::new(false));
        let owners = node.run(Quorum, "SELECT p FROM k.t").await;
        let readers = cluster.members.iter().map(async |member| {
            while !is_done.get() {
                assert_eq!(
                    member.run(Quorum, "SELECT v FROM k.t WHERE v = 1").await,
                    [1]
                );
                sleep(SECOND / 1_000).await;
            }
        });
        tokio::join!(join_all(readers), async {
            for from in (owners[0]..).take(20) {
                let to = set(from + 1, 1);
                node.run(
                    One,
                    &format!("BEGIN BATCH DELETE FROM k.t WHERE p = {from}; {to} APPLY BATCH"),
                )
                .await;
            }
            is_done.set(true);
        });
    });
}

#[test]
fn views_are_built_and_stay_exact_through_power_cuts_partitions_and_a_join() {
    for seed in crate::seeds(1) {
        run(seed, async {
            let (mut cluster, mut rng) = (
                cluster_with(3, 3, &DEFINITIONS[..2]).await,
                SeededRng::new(seed),
            );
            let applied = Cell::new(0);
            for round in 0..6 {
                let seeds = Vec::from_iter(cluster.members.iter().map(|_| rng.next_u64()));
                let writers = cluster
                    .members
                    .iter()
                    .zip(seeds)
                    .map(async |(member, seed)| {
                        let mut rng = SeededRng::new(seed);
                        for _ in 0..1_000 {
                            let is_applied = answer(member, &statement(&mut rng, "")).await.is_ok();
                            applied.set(applied.get() + usize::from(is_applied));
                            sleep(SECOND / 50).await;
                        }
                    });
                let event = async {
                    sleep(SECOND / 4).await;
                    match round {
                        1 => _ = answer(cluster.node(1), "TRUNCATE k.r").await,
                        2 => _ = cluster.node(1).run(One, DEFINITIONS[2]).await,
                        3 => _ = cluster.node(1).run(One, DEFINITIONS[3]).await,
                        _ => disturb(&cluster.network, 3, &mut rng),
                    }
                };
                // Requests are in flight when the power fails.
                tokio::join!(timeout(SECOND, join_all(writers)), event)
                    .0
                    .unwrap_err();
                let number = cluster.members[rng.index(3)].number;
                let machine = cluster.kill(number).await;
                cluster.network.heal();
                cluster.start(number, machine).await;
                sleep(5 * SECOND).await;
                if round == 3 {
                    cluster.join(4).await;
                }
            }
            cluster.settle(3).await;
            await_builds(&cluster.members).await;
            assert!(
                applied.get() > 30,
                "only {} writes were applied",
                applied.get()
            );
            assert_views_match(cluster.node(1), &format!("seed {seed}")).await;
            assert_exact(cluster.node(1), &VIEWS).await;
        });
    }
}

#[test]
fn views_are_repaired_after_tablets_have_lost_writes_with_their_majority() {
    run(1, async {
        let mut cluster = cluster_with(5, 3, &[UNIQUE, VIEW]).await;
        cluster.stop_balancer().await;
        let (replicas, others) = cluster.replicas(0);
        let (survivor, lost) = (replicas[0].number, [replicas[1].number, replicas[2].number]);
        for key in all_keys() {
            others[0].run(One, &set(key, key)).await;
        }
        sleep(SECOND).await;
        for point in ["rpc_receive_tablet_raft", "rpc_send_tablet_raft"] {
            replicas[0].inject(point, Action::Fail);
        }
        for key in all_keys() {
            // The first writes have to wake the groups that the survivor has led.
            while others[0].request(One, &set(key, key + 100)).await.is_err() {
                sleep(SECOND).await;
            }
        }
        sleep(SECOND).await;
        let hosts = [cluster.lose(lost[0]).await.0, cluster.lose(lost[1]).await.0];
        let node = cluster.node(survivor);
        node.end_injections();
        sleep(5 * SECOND).await;
        // The first removal excludes both nodes, and may have ended when the second is asked for.
        for (host, ignore) in [(hosts[0], Some(hosts[1])), (hosts[1], None)] {
            let removal = NodeOperation::Remove {
                host,
                ignore: BTreeSet::from_iter(ignore),
                force: true.into(),
                down: hosts.into(),
            };
            node.operate(removal).await.unwrap();
        }
        sleep(15 * SECOND).await;
        messina::recover_tablets(node.node.shared.clone(), true)
            .await
            .unwrap();
        let checks = || {
            cluster
                .members
                .iter()
                .map(|member| &member.node.shared.view_checks)
        };
        until("the checks have ended", || {
            checks().all(|one| one.required() == 0)
        })
        .await;
        assert!(checks().any(|one| one.counters.repaired.get() > 0));
        assert_exact(node, &["one_v", "by_v"]).await;
        assert_eq!(node.run(Quorum, "SELECT p FROM k.t WHERE v = 0").await, [0]);
    });
}

#[test]
fn a_check_misses_the_entry_of_a_value_with_a_ttl() {
    run(1, async {
        let cluster = cluster_with(1, 1, &[UNIQUE, &set(1, 7)]).await;
        let (shared, state) = (&cluster.node(1).node.shared, cluster.node(1).state());
        let (table, value) = (state.schema.table("k", "t").unwrap(), 8_i32.to_be_bytes());
        let expires_at = Seconds(shared.env.clock.expiry_seconds().0 + 3_600);
        let cell = CellRef::expiring(WriteTime(1), 3_600, expires_at, &value);
        let number = table.column("v").unwrap().number;
        let row = RowBuilder::new().cell(number, cell).take();
        let key = PartitionKey::from_components(&[&2_i32.to_be_bytes()]).unwrap();
        let update = PartitionUpdate::of_row(ClusteringKey::default(), row);
        store(&cluster.members, &Mutation::new(table, key, update), 1).await;
        let found = messina::check_view(shared, "k", "one_v", true)
            .await
            .unwrap();
        assert_eq!((found.missing, found.repaired), (1, 0));
    });
}

#[test]
fn a_duplicate_that_a_check_finds_is_a_problem_until_it_is_gone() {
    run(1, async {
        let mut cluster = cluster_with(1, 1, &[UNIQUE, &set(1, 7)]).await;
        let (node, state) = (cluster.node(1), cluster.node(1).state());
        let table = state.schema.table("k", "t").unwrap();
        let row = RowBuilder::new()
            .set(
                table.column("v").unwrap().number,
                WriteTime(1),
                &7_i32.to_be_bytes(),
            )
            .take();
        let key = PartitionKey::from_components(&[&2_i32.to_be_bytes()]).unwrap();
        let duplicate = Mutation::new(
            table,
            key,
            PartitionUpdate::of_row(ClusteringKey::default(), row),
        );
        store(&cluster.members, &duplicate, 1).await;
        let is_reported = |cluster: &Cluster| {
            let checks = &cluster.node(1).node.shared.view_checks;
            !checks.problems(&state.schema).is_empty()
        };
        node.node.shared.view_checks.require(None, "a test").await;
        until("the duplicate is found", || is_reported(&cluster)).await;
        sleep(SECOND).await;
        let machine = cluster.kill(1).await;
        cluster.start(1, machine).await;
        until("it is found again", || is_reported(&cluster)).await;
        let node = cluster.node(1);
        let problems = async || {
            messina::check_view(&node.node.shared, "k", "one_v", true)
                .await
                .unwrap();
            node.node
                .shared
                .view_checks
                .problems(&state.schema)
                .concat()
        };
        assert!(problems().await.starts_with("k.one_v differs"));
        node.run(One, &set(1, 8)).await;
        assert_eq!(problems().await, "");
        assert_eq!(node.run(Quorum, "SELECT p FROM k.t WHERE v = 7").await, [2]);
    });
}
