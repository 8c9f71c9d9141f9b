//! A view has one row for a base row whose clustering key is written in several spellings, in any order on any replica.

use cql_types::Consistency::{All, One};
use node_env::{InjectedBugs, Rng as _, SeededRng};
use tokio::time::sleep;

use super::super::{Cluster, SECOND};
use crate::machine::run;

const TABLE: &str = "CREATE TABLE k.t (p int, c decimal, a int, b int, PRIMARY KEY (p, c))";
const SPELLINGS: [&str; 4] = ["9.5", "9.50", "9.500", "9.5000"];

/// Each view's name and key, and the base rows that it has.
const VIEWS: [(&str, &str, &str); 3] = [
    ("by_c", "c, p", ""),
    ("by_c_and_a", "(c, a), p", "AND a IS NOT NULL"),
    ("by_a", "a, c, p", "AND a IS NOT NULL"),
];

async fn with_views(nodes: u8) -> Cluster {
    let cluster = Cluster::with_bugs(InjectedBugs::NONE, nodes, nodes.into(), TABLE).await;
    cluster.set_hint_window(0);
    for (name, key, condition) in VIEWS {
        let view = format!(
            "CREATE MATERIALIZED VIEW k.{name} AS SELECT * FROM k.t WHERE p IS NOT NULL AND c IS NOT NULL {condition} \
             PRIMARY KEY ({key})"
        );
        cluster.node(1).run(One, &view).await;
    }
    cluster.node(1).run(One, "CREATE INDEX ON k.t (a)").await;
    sleep(10 * SECOND).await;
    cluster
}

/// Each write has its own time and values; `a` is 0 or 1.
fn random_write(rng: &mut SeededRng, p: u64, time: u64) -> String {
    let (c, a) = (SPELLINGS[rng.index(SPELLINGS.len())], rng.below(2));
    let (using, row) = (
        format!("USING TIMESTAMP {time}"),
        format!("WHERE p = {p} AND c = {c}"),
    );
    match rng.below(12) {
        0 => format!("DELETE FROM k.t {using} WHERE p = {p}"),
        1 => format!("DELETE FROM k.t {using} {row}"),
        2 => format!("DELETE b FROM k.t {using} {row}"),
        3..6 => format!("UPDATE k.t {using} SET a = {a} {row}"),
        6..9 => format!("UPDATE k.t {using} SET b = {time} {row}"),
        _ => format!("INSERT INTO k.t (p, c, a, b) VALUES ({p}, {c}, {a}, {time}) {using}"),
    }
}

async fn assert_views_equal_base(cluster: &Cluster, history: &[String]) {
    let node = cluster.node(1);
    let select = async |from: &str| {
        node.run(All, &format!("SELECT p, a, b FROM k.{from}"))
            .await
    };
    let mut with_a = [select("t WHERE a = 0").await, select("t WHERE a = 1").await].concat();
    with_a.sort_unstable();
    let (all, filtered) = (
        select("t").await,
        select("t WHERE a >= 0 ALLOW FILTERING").await,
    );
    assert_eq!(with_a, filtered, "the index after {history:#?}");
    for (name, _, condition) in VIEWS {
        let expected = if condition.is_empty() {
            &all
        } else {
            &filtered
        };
        assert_eq!(select(name).await, *expected, "{name} after {history:#?}");
    }
}

#[test]
fn a_view_row_follows_the_spelling_of_its_base_row() {
    for seed in crate::seeds(1) {
        run(seed, async {
            let (cluster, mut rng) = (with_views(1).await, SeededRng::new(seed).fork("spellings"));
            let mut history = Vec::new();
            for step in 10..130 {
                // Some writes are older than the one before.
                let time = (step - rng.below(4)) * 1_000 + step;
                history.push(random_write(&mut rng, step / 10, time));
                cluster.node(1).run(One, history.last().unwrap()).await;
                assert_views_equal_base(&cluster, &history).await;
            }
        });
    }
}

#[test]
fn replicas_that_saw_other_spellings_agree_after_repair() {
    for seed in crate::seeds(1) {
        run(seed, async {
            let (cluster, mut rng) = (with_views(3).await, SeededRng::new(seed).fork("spellings"));
            let mut history = Vec::new();
            for time in 1_000..1_080 {
                let (node, p) = (&cluster.members[rng.index(3)], rng.below(12));
                history.push(random_write(&mut rng, p, time));
                node.run_alone(&[history.last().unwrap()]).await;
            }
            for _ in 0..2 {
                sleep(5 * SECOND).await;
                cluster.node(1).repair_all().await;
            }
            sleep(5 * SECOND).await;
            cluster.node(1).repair_all().await;
            assert_eq!(cluster.node(1).repair_all().await, 0);
            assert_views_equal_base(&cluster, &history).await;
        });
    }
}
