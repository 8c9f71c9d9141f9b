//! Vector searches across nodes: with stale replicas, dead ones, and tablets that move.

use cql_protocol::OutgoingParameters;
use cql_types::Consistency::{All, One, Quorum};
use node_env::Counter;
use node_env::injection::Action;
use node_storage::ShardCounters;
use rstest::rstest;
use tokio::task::yield_now;
use tokio::time::{advance, sleep};

use super::injected_bugs::assert_needed;
use super::{Cluster, Consistency, Member, SECOND, replication};
use crate::cluster::cluster_with;
use crate::machine::{Machine, run};

const TABLE: &str = "CREATE TABLE k.t (p int PRIMARY KEY, odd int, v vector<float, 2>)";

/// More than a shard scores without its index.
const ROWS: i32 = 900;

/// Row `p` lies at `p` on a line.
async fn fill(cluster: &Cluster, rows: i32) {
    let node = cluster.node(1);
    node.run(
        One,
        "CREATE INDEX ON k.t (v) USING 'sai' WITH OPTIONS = {'similarity_function': 'euclidean'}",
    )
    .await;
    node.run(One, "CREATE INDEX ON k.t (odd) USING 'sai'").await;
    for first in (0..rows).step_by(20) {
        let inserts = (first..first + 20).map(|p| {
            format!(
                "INSERT INTO k.t (p, odd, v) VALUES ({p}, {}, [{p}, 1]);",
                p % 2
            )
        });
        node.run(
            All,
            &format!(
                "BEGIN UNLOGGED BATCH {} APPLY BATCH",
                String::from_iter(inserts)
            ),
        )
        .await;
    }
}

async fn nearest(member: &Member, level: Consistency, condition: &str, to: f32) -> Vec<i32> {
    member
        .run(
            level,
            &format!("SELECT p FROM k.t {condition} ORDER BY v ANN OF [{to}, 1] LIMIT 3"),
        )
        .await
}

async fn assert_searches(cluster: &Cluster, levels: &[Consistency]) {
    for (member, level) in cluster
        .members
        .iter()
        .flat_map(|member| levels.iter().map(move |level| (member, *level)))
    {
        assert_eq!(nearest(member, level, "", 400.2).await, [399, 400, 401]);
        assert_eq!(
            nearest(member, level, "WHERE odd = 1", 30.2).await,
            [29, 31, 33]
        );
        assert_eq!(
            nearest(member, level, "WHERE p IN (1, 5, 9, 700, 800)", 600.0).await,
            [9, 700, 800]
        );
    }
}

#[rstest]
fn searches_are_right_while_nodes_join_and_after_one_dies(#[values(1, 3)] factor: usize) {
    run(1, async {
        let mut cluster = Cluster::new(3, factor, TABLE).await;
        fill(&cluster, ROWS).await;
        for number in 4..=5 {
            cluster.join(number).await;
            let searching = async {
                loop {
                    assert_searches(&cluster, &[One, Quorum]).await;
                    sleep(SECOND / 4).await;
                }
            };
            tokio::select! {
                biased;
                () = async { cluster.settle(factor).await; sleep(3 * SECOND).await } => {}
                () = searching => {}
            }
        }
        assert_searches(&cluster, &[One, Quorum, All]).await;
        if factor > 1 {
            // Nobody knows yet that it is down.
            cluster.kill(2).await;
            assert_searches(&cluster, &[One, Quorum]).await;
        }
    });
}

#[test]
fn a_quorum_finds_no_row_that_a_stale_replica_still_has() {
    assert_needed(
        node_coordinator::bugs::TrustNearestCandidates,
        async |bugs| {
            let cluster = Cluster::with_bugs(bugs, 3, 3, TABLE).await;
            fill(&cluster, 60).await;
            cluster.stop_hints();
            // Each replica misses a third of the changes, so each ranks rows first that are gone.
            for p in 0..30_u8 {
                let (coordinator, deaf) = (cluster.node(1 + p % 3), cluster.node(1 + (p + 1) % 3));
                deaf.inject("rpc_receive_write", Action::Fail);
                let change = match p % 2 {
                    0 => format!("DELETE FROM k.t WHERE p = {p}"),
                    _ => format!("UPDATE k.t SET v = [999, 1] WHERE p = {p}"),
                };
                coordinator.run(Quorum, &change).await;
                sleep(SECOND / 50).await;
                deaf.node
                    .shared
                    .env
                    .injections
                    .disable("rpc_receive_write")
                    .unwrap();
            }
            nearest(cluster.node(1), Quorum, "", 0.0).await == [30, 31, 32]
        },
    );
}

#[test]
fn a_strongly_consistent_table_is_searched_behind_read_barriers() {
    run(1, async {
        let cluster = Cluster::new(4, 3, "DROP KEYSPACE k").await;
        let keyspace = format!(
            "CREATE KEYSPACE k WITH {} AND tablets = {{'initial': 8}} AND consistency = 'global'",
            replication(3)
        );
        let index = "CREATE INDEX ON k.t (v) USING 'sai' WITH OPTIONS = {'similarity_function': 'euclidean'}";
        for definition in [&keyspace, TABLE, index] {
            cluster.node(1).run(One, definition).await;
        }
        sleep(SECOND).await;
        for p in 0..24 {
            cluster
                .node(1)
                .run(
                    Quorum,
                    &format!("INSERT INTO k.t (p, v) VALUES ({p}, [{p}, 1])"),
                )
                .await;
            let reader = &cluster.members[usize::try_from(p).unwrap() % 4];
            assert_eq!(
                nearest(reader, Quorum, "", 99.0).await,
                Vec::from_iter((p - 2).max(0)..=p)
            );
        }
    });
}

#[test]
fn a_replica_that_is_never_repaired_hides_no_row_from_a_quorum() {
    run(1, async {
        let cluster = Cluster::new(3, 3, TABLE).await;
        cluster
            .node(1)
            .run(One, "ALTER TABLE k.t WITH read_repair = 'NONE'")
            .await;
        // With LIMIT 600, the second round is the last one that replicas are asked for.
        fill(&cluster, 2_500).await;
        cluster.stop_hints();
        cluster.node(3).inject("rpc_receive_write", Action::Fail);
        for first in (0..2_490).step_by(30) {
            let keys = Vec::from_iter((first..first + 30).map(|p| p.to_string())).join(", ");
            cluster
                .node(1)
                .run(Quorum, &format!("DELETE FROM k.t WHERE p IN ({keys})"))
                .await;
        }
        let search = "SELECT p FROM k.t ORDER BY v ANN OF [0, 1] LIMIT 600";
        assert_eq!(
            cluster.node(3).run(Quorum, search).await,
            Vec::from_iter(2_490..2_500)
        );
    });
}

#[test]
fn every_shard_ends_a_search_that_has_timed_out() {
    run(1, async {
        let cluster = Cluster::new(1, 1, TABLE).await;
        let member = cluster.node(1);
        // So many that the runtime looks at its timers before a search ends.
        fill(&cluster, 20_000).await;
        member.run(One, "DROP INDEX k.t_odd_idx").await;
        let counts = |count: fn(&ShardCounters) -> &Counter| {
            let shards = member.node.shards.iter();
            Vec::from_iter(shards.map(|shard| count(shard.replica.store().counters()).get()))
        };
        // No row passes, so each shard would score all of its own.
        let search =
            "SELECT p FROM k.t WHERE odd = 2 ORDER BY v ANN OF [0, 1] LIMIT 3 ALLOW FILTERING";
        let expire = async {
            while counts(|all| &all.vector_searches).contains(&0) {
                yield_now().await;
            }
            advance(60 * SECOND).await;
        };
        let (response, ()) = tokio::join!(member.request(One, search), expire);
        assert!(response.is_err(), "{:?}", counts(|all| &all.vector_rows));
        sleep(SECOND).await;
        let scored = counts(|all| &all.vector_rows);
        assert!(
            scored.len() == 2 && scored.iter().all(|rows| *rows < 8_000),
            "{scored:?}"
        );
    });
}

#[test]
fn only_the_rows_of_the_result_must_fit_its_page() {
    run(1, async {
        let table = "CREATE TABLE k.t (p int PRIMARY KEY, odd int, pad text, v vector<float, 2>)";
        let small_pages =
            |_, machine: &mut Machine| machine.options.query.limits.unpaged_bytes = 20_000;
        let (_network, members) = cluster_with(3, 1, &[table], small_pages).await;
        let index = "CREATE INDEX ON k.t (v) USING 'sai' WITH OPTIONS = {'similarity_function': 'euclidean'}";
        members[0].run(One, index).await;
        let pad = "x".repeat(4_000);
        for p in 0..30 {
            let insert = format!("INSERT INTO k.t (p, pad, v) VALUES ({p}, '{pad}', [{p}, 1])");
            members[0].run(All, &insert).await;
        }
        // The stale replica names a deleted row, so the search widens to twenty.
        members[2].inject("rpc_receive_write", Action::Fail);
        members[0].run(Quorum, "DELETE FROM k.t WHERE p = 0").await;
        members[2].end_injections();
        let mut client = members[2].node.connect(0).await.unwrap();
        let search = "SELECT p, pad FROM k.t ORDER BY v ANN OF [0, 1] LIMIT 3";
        let response = client
            .query_with(search, &OutgoingParameters::new(All))
            .await;
        let keys = response
            .unwrap()
            .cells()
            .into_iter()
            .map(|row| row[0].clone().unwrap());
        assert_eq!(Vec::from_iter(keys), [1, 2, 3].map(i32::to_be_bytes));
    });
}

#[test]
fn explain_names_the_vector_index() {
    run(1, async {
        let cluster = Cluster::new(1, 1, TABLE).await;
        fill(&cluster, 20).await;
        let mut client = cluster.node(1).node.connect(0).await.unwrap();
        let explain = "EXPLAIN SELECT p FROM k.t WHERE odd = 1 ORDER BY v ANN OF [1, 1] LIMIT 2";
        let lines = client
            .query(explain)
            .await
            .unwrap()
            .cells()
            .into_iter()
            .flatten()
            .flatten();
        let plan = String::from_utf8(lines.flatten().collect()).unwrap();
        for expected in [
            "index: t_odd_idx (attached) serves the equality on odd",
            "vector index: t_v_idx proposes the nearest rows by v, which are scored exactly",
            "filter: odd (tested on every row read)",
            "stops at LIMIT",
        ] {
            assert!(plan.contains(expected), "{plan}");
        }
    });
}
